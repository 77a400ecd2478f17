//! `reorder`: some packets skip the delays that are listed before it.

use super::chance::{Probability, correlation};
use super::{
    Action, Describe, Grammar, Needs, Properties, RuleNames, State, ValueForm, WithoutValue,
    Written, is_short,
};
use crate::rules::values::schema_forms::short_or_long;
use crate::rules::values::{At, Chance};
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const KEYS: &[&str] = &["chance", "correlation", "gap"];

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "reorder",
    alone: WithoutValue::Needs("reorder: 25%"),
    value: Some(ValueForm {
        about: "Lets this share of the packets skip the earlier delays.",
        read,
        schema: short_or_long::<Chance, ReorderFields>,
        keys: &[KEYS],
    }),
};

/// Which packets skip the delays that are listed before this action.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct ReorderFields {
    /// The probability that a packet skips the delays. Default: `100%`, which needs a `gap`.
    #[schemars(with = "Option<Chance>")]
    chance: Option<At<Chance>>,
    /// How often the previous random value in the same direction of the connection is used again.
    #[schemars(with = "Option<Chance>")]
    correlation: Option<At<Chance>>,
    /// Only the last of every N packets in a row can skip the delays. Default: `1`.
    #[schemars(with = "Option<u32>", range(min = 1))]
    gap: Option<At<u32>>,
}

/// Packets that skip the delays of the steps before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Reorder {
    /// How often a packet that may overtake does so.
    pub lot: Probability,
    /// Of this many packets in a row, only the last may overtake; at least 1.
    pub gap: u32,
}

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let done = |reorder| Some(Written::Done(Action::Reorder(reorder)));
    if is_short(node) {
        let lot = Probability::of(Some(reader.chance(node)?), None);
        return done(Reorder { lot, gap: 1 });
    }
    let before = reader.sink.errors();
    let object = reader.object(node, "`reorder`", KEYS)?;
    let fields = ReorderFields {
        chance: reader.field(&object, "chance", Reader::chance),
        correlation: reader.field(&object, "correlation", correlation),
        gap: reader.field(&object, "gap", Reader::whole_u32),
    };
    let some = fields.chance.is_some() || fields.gap.is_some_and(|gap| gap.value > 1);
    if !some && reader.sink.errors() == before {
        let help = "write { reorder: 25% }, or { reorder: { gap: 5 } } for each fifth packet";
        let wrong = Diagnostic::error("if every packet overtakes, none is delayed");
        reader.report(wrong.at(node.span).help(help));
    }
    let gap = fields.gap.map_or(1, |gap| gap.value);
    done(Reorder { lot: Probability::of(fields.chance, fields.correlation), gap })
}

impl Describe for Reorder {
    fn properties(&self) -> Properties {
        Properties {
            is_random: true,
            needs: Needs { segments: true, ..Needs::default() },
            // How many packets have passed since the last one overtook, and the last draw.
            state: State { words: 2, per_link: false },
            ..Properties::default()
        }
    }

    fn short(&self) -> String {
        "reorder".to_owned()
    }

    fn long(&self, _: RuleNames<'_>) -> String {
        let gap = match self.gap {
            ..=1 => String::new(),
            gap => format!(" for every {gap}th packet"),
        };
        format!("let {}{gap} overtake", self.lot.shown())
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "reorder": self.lot.json(json!({ "gap": self.gap })) })
    }
}
