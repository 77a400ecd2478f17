//! `duplicate`: some packets arrive more than once.

use super::chance::{Probability, correlation};
use super::{
    Action, Describe, Grammar, Needs, Properties, RuleNames, State, ValueForm, WithoutValue,
    Written, is_short,
};
use crate::rules::values::scalar::show;
use crate::rules::values::schema_forms::short_or_long;
use crate::rules::values::{At, Chance};
use crate::time::Nanos;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use raftq_common::number::{to_u8, to_u32};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt::Write as _;

const KEYS: &[&str] = &["chance", "correlation", "count", "delay"];

/// Limit of copies of one packet.
pub const COPIES_MAX: u8 = 16;

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "duplicate",
    alone: WithoutValue::Needs("duplicate: 1%"),
    value: Some(ValueForm {
        about: "Delivers copies of this share of the packets.",
        read,
        schema: short_or_long::<Chance, DuplicateFields>,
        keys: &[KEYS],
    }),
};

/// Which packets arrive more than once.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct DuplicateFields {
    /// The probability that a packet is duplicated. Default: `100%`.
    #[schemars(with = "Option<Chance>")]
    chance: Option<At<Chance>>,
    /// How often the previous random value in the same direction of the connection is used again.
    #[schemars(with = "Option<Chance>")]
    correlation: Option<At<Chance>>,
    /// The number of copies in addition to the packet itself. Default: `1`.
    #[schemars(with = "Option<u32>", range(min = 1, max = 16))]
    count: Option<At<u32>>,
    /// How long after the packet its copies arrive. Default: `0s`.
    #[schemars(with = "Option<Nanos>")]
    delay: Option<At<Nanos>>,
}

/// Packets that arrive more than once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Duplicate {
    /// How often.
    pub lot: Probability,
    /// Copies in addition to the packet itself, at least 1.
    pub count: u8,
    /// How long after the packet they are sent.
    pub delay: Nanos,
}

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let done = |duplicate| Some(Written::Done(Action::Duplicate(duplicate)));
    if is_short(node) {
        let lot = Probability::of(Some(reader.chance(node)?), None);
        return done(Duplicate { lot, count: 1, delay: Nanos::ZERO });
    }
    let object = reader.object(node, "`duplicate`", KEYS)?;
    let count = |reader: &mut Reader<'_>, node: &Node| {
        let count = reader.whole(node, 1, u64::from(COPIES_MAX))?;
        Some(At { value: to_u32(count.value), span: count.span })
    };
    let fields = DuplicateFields {
        chance: reader.field(&object, "chance", Reader::chance),
        correlation: reader.field(&object, "correlation", correlation),
        count: reader.field(&object, "count", count),
        delay: reader.field(&object, "delay", Reader::duration),
    };
    done(Duplicate {
        lot: Probability::of(fields.chance, fields.correlation),
        count: fields.count.map_or(1, |count| to_u8(count.value)),
        delay: fields.delay.map_or(Nanos::ZERO, |delay| delay.value),
    })
}

impl Describe for Duplicate {
    fn properties(&self) -> Properties {
        Properties {
            is_random: true,
            needs: Needs { segments: true, bytes: true, injects: true },
            state: State::correlated(self.lot.correlation),
            ..Properties::default()
        }
    }

    fn short(&self) -> String {
        "duplicate".to_owned()
    }

    fn long(&self, _: RuleNames<'_>) -> String {
        let mut words = format!("duplicate {}", self.lot.shown());
        if self.count > 1 {
            let _ = write!(words, ", {} copies", self.count);
        }
        if self.delay > Nanos::ZERO {
            let _ = write!(words, ", {} later", show(self.delay));
        }
        words
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        let more = json!({ "count": self.count, "delay_ns": self.delay.0 });
        json!({ "duplicate": self.lot.json(more) })
    }
}
