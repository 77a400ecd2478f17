//! A probability whose outcomes may be correlated, which several actions have.

use crate::rules::model::format::{percent, share};
use crate::rules::model::random::ALWAYS;
use crate::rules::values::{At, Chance};
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt::Write as _;

/// A probability whose outcomes may be correlated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Probability {
    /// The probability, of 2^32.
    pub share: u64,
    /// How often the last draw of this direction of the connection is used again, of 2^32: outcomes
    /// that are `k` draws apart are correlated by its `k`-th power.
    pub correlation: u64,
}

impl Probability {
    /// Always.
    pub const ALWAYS: Self = Self { share: ALWAYS, correlation: 0 };

    /// What is left out: always, and independent.
    pub(super) fn of(chance: Option<At<Chance>>, correlation: Option<At<Chance>>) -> Self {
        let share = |at: Option<At<Chance>>, else_: u64| at.map_or(else_, |at| at.value.0);
        Self { share: share(chance, ALWAYS), correlation: share(correlation, 0) }
    }

    /// As text.
    pub(super) fn shown(self) -> String {
        let mut words = percent(self.share);
        if self.correlation > 0 {
            let _ = write!(words, " with correlation {}", percent(self.correlation));
        }
        words
    }

    /// Its fields and further ones, as JSON.
    pub(super) fn json(self, more: Value) -> Value {
        let mut fields =
            json!({ "chance": share(self.share), "correlation": share(self.correlation) });
        if let (Value::Object(fields), Value::Object(more)) = (&mut fields, more) {
            fields.extend(more);
        }
        fields
    }
}

/// Reads a correlation. It may not be 100%, since the first draw would then be used for ever.
pub(super) fn correlation(reader: &mut Reader<'_>, node: &Node) -> Option<At<Chance>> {
    let share = reader.share(node)?;
    if share.value.0 >= ALWAYS {
        let wrong = "with a correlation of 100% the first draw decides everything";
        reader.report(Diagnostic::error(wrong).at(node.span).help("write at most 99.9%"));
        return None;
    }
    Some(share)
}
