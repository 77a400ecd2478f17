//! `corrupt`: the payload of some packets is changed.

use super::chance::{Probability, correlation};
use super::{
    Action, Describe, Grammar, Needs, Properties, RuleNames, State, ValueForm, WithoutValue,
    Written, is_short,
};
use crate::rules::values::schema_forms::short_or_long;
use crate::rules::values::{At, Chance};
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use crate::yaml::validate::InvalidValue;
use crate::yaml::word::words;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const KEYS: &[&str] = &["chance", "correlation", "bytes", "checksum"];

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "corrupt",
    alone: WithoutValue::Needs("corrupt: 1%"),
    value: Some(ValueForm {
        about: "Changes the payload of this share of the packets.",
        read,
        schema: short_or_long::<Chance, CorruptFields>,
        keys: &[KEYS],
    }),
};

/// Which packets get a changed payload, and how.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct CorruptFields {
    /// The probability that a packet is changed. Default: `100%`.
    #[schemars(with = "Option<Chance>")]
    chance: Option<At<Chance>>,
    /// How often the previous random value in the same direction of the connection is used again.
    #[schemars(with = "Option<Chance>")]
    correlation: Option<At<Chance>>,
    /// The bytes of the payload that are changed, such as `0..4` for the first four. Default: one
    /// random bit.
    #[schemars(with = "Option<String>")]
    bytes: Option<At<(u16, u16)>>,
    /// `wrong`: the receiver's TCP drops the segment, and it is sent again. `right`: the checksum
    /// is corrected, and the program receives the changed bytes. Default: `wrong`.
    #[schemars(with = "Option<Checksum>")]
    checksum: Option<At<Checksum>>,
}

/// Whether a changed packet has a valid checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Checksum {
    Wrong,
    Right,
}

words!(Checksum: "wrong" => Wrong, "right" => Right);

/// Packets whose payload is changed. Headers stay as they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Corrupt {
    /// How often.
    pub lot: Probability,
    /// The part of the payload.
    pub part: Part,
    /// Whether the checksum is corrected, so that the receiving process gets the changed bytes.
    pub fixes_checksum: bool,
}

/// The part of a payload that is changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Part {
    /// One bit, anywhere.
    Bit,
    /// All bytes of a range, `from` included, `to` not, as far as the payload has them.
    Bytes {
        /// The first.
        from: u16,
        /// The one after the last; larger than `from`.
        to: u16,
    },
}

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let fields = if is_short(node) {
        let chance = Some(reader.chance(node)?);
        CorruptFields { chance, correlation: None, bytes: None, checksum: None }
    } else {
        let object = reader.object(node, "`corrupt`", KEYS)?;
        CorruptFields {
            chance: reader.field(&object, "chance", Reader::chance),
            correlation: reader.field(&object, "correlation", correlation),
            bytes: reader.field(&object, "bytes", |reader, node| {
                reader.scalar(node, "a range of bytes such as 0..4", byte_range)
            }),
            checksum: reader.field(&object, "checksum", Reader::word),
        }
    };
    let part =
        fields.bytes.map_or(Part::Bit, |at| Part::Bytes { from: at.value.0, to: at.value.1 });
    Some(Written::Done(Action::Corrupt(Corrupt {
        lot: Probability::of(fields.chance, fields.correlation),
        part,
        fixes_checksum: fields.checksum.is_some_and(|at| at.value == Checksum::Right),
    })))
}

/// Reads `0..4`, or `7` for `7..8`.
fn byte_range(text: &str) -> Result<(u16, u16), InvalidValue> {
    let refuse = |why: &str| InvalidValue {
        why: why.to_owned(),
        help: "write a range such as 0..4, from the first byte to the one after the last"
            .to_owned(),
    };
    let number = |text: &str| text.trim().parse::<u16>().ok();
    let (from, to) = match text.split_once("..") {
        Some((from, to)) => (number(from), number(to)),
        None => (number(text), number(text).and_then(|at| at.checked_add(1))),
    };
    match (from, to) {
        (Some(from), Some(to)) if from < to => Ok((from, to)),
        (Some(_), Some(_)) => Err(refuse("this range is empty")),
        _ => Err(refuse("this is not a range of bytes")),
    }
}

impl Corrupt {
    /// The shortest payload that it can change.
    pub(in crate::rules) fn least_payload(&self) -> u64 {
        match self.part {
            Part::Bit => 1,
            Part::Bytes { from, .. } => u64::from(from) + 1,
        }
    }
}

impl Describe for Corrupt {
    fn properties(&self) -> Properties {
        Properties {
            is_random: true,
            needs: Needs { segments: true, bytes: true, injects: false },
            state: State::correlated(self.lot.correlation),
            ..Properties::default()
        }
    }

    fn short(&self) -> String {
        "corrupt".to_owned()
    }

    fn long(&self, _: RuleNames<'_>) -> String {
        let part = match self.part {
            Part::Bit => "one bit".to_owned(),
            Part::Bytes { from, to } => format!("bytes {from}..{to}"),
        };
        let seen = if self.fixes_checksum { "checksum made right" } else { "checksum wrong" };
        format!("corrupt {part} of {}, {seen}", self.lot.shown())
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        let bytes = match self.part {
            Part::Bit => None,
            Part::Bytes { from, to } => Some([from, to]),
        };
        let checksum = if self.fixes_checksum { "right" } else { "wrong" };
        json!({ "corrupt": self.lot.json(json!({ "bytes": bytes, "checksum": checksum })) })
    }
}
