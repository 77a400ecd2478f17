//! `mark`: the packet gets a netfilter mark.

use super::{
    Action, Describe, Grammar, Properties, RuleNames, ValueForm, WithoutValue, Written, is_short,
};
use crate::rules::values::schema_forms::short_or_long;
use crate::rules::values::{At, scalar};
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const KEYS: &[&str] = &["set", "mask"];

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "mark",
    alone: WithoutValue::Needs("mark: 0x10"),
    value: Some(ValueForm {
        about: "Sets the firewall mark of the packet.",
        read,
        schema: short_or_long::<u32, MarkFields>,
        keys: &[KEYS],
    }),
};

/// The packet mark, and which of its bits are set.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct MarkFields {
    /// The mark, such as `0x10`.
    #[schemars(with = "u32", required)]
    set: At<u32>,
    /// The bits of the mark that are set. The others stay unchanged. Default: all.
    #[schemars(with = "Option<u32>")]
    mask: Option<At<u32>>,
}

/// The netfilter mark that a packet has on the rest of its way through the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Mark {
    /// Its bits.
    pub value: u32,
    /// Which of them are set; the others stay as they were.
    pub mask: u32,
}

impl Mark {
    /// The new mark of a packet that has the mark `former`.
    #[must_use]
    pub const fn of(self, former: u32) -> u32 {
        (former & !self.mask) | (self.value & self.mask)
    }

    /// This mark, with another one applied after it.
    #[must_use]
    pub const fn and(self, next: Self) -> Self {
        Self { value: next.of(self.value & self.mask), mask: self.mask | next.mask }
    }
}

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let number = |reader: &mut Reader<'_>, node: &Node| {
        reader.scalar(node, "a mark such as 0x10", scalar::mark)
    };
    if is_short(node) {
        let value = number(reader, node)?.value;
        return Some(Written::Done(Action::Mark(Mark { value, mask: u32::MAX })));
    }
    let object = reader.object(node, "`mark`", KEYS)?;
    reader.require(&object, "set", "`mark`", "write { mark: 0x10 }");
    let set = reader.field(&object, "set", number);
    let fields = MarkFields { mask: reader.field(&object, "mask", number), set: set? };
    let mask = fields.mask.map_or(u32::MAX, |at| at.value);
    if let Some(written) = fields.mask.filter(|at| fields.set.value & !at.value != 0) {
        let wrong = Diagnostic::error("the mark has bits outside its mask");
        reader.report(wrong.at(written.span).help("extend the mask to cover the mark"));
    }
    Some(Written::Done(Action::Mark(Mark { value: fields.set.value, mask })))
}

impl Describe for Mark {
    fn properties(&self) -> Properties {
        Properties::default()
    }

    fn short(&self) -> String {
        format!("mark {:#x}", self.value)
    }

    fn long(&self, _: RuleNames<'_>) -> String {
        match self.mask {
            u32::MAX => self.short(),
            mask => format!("mark {:#x}/{mask:#x}", self.value),
        }
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "mark": { "set": self.value, "mask": self.mask } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_lie_on_top_of_each_other() {
        let (low, high) = (Mark { value: 1, mask: 0xff }, Mark { value: 0x200, mask: 0xff00 });
        assert_eq!(low.and(high).of(0xdead_beef), 0xdead_0201);
        assert_eq!(low.and(Mark { value: 4, mask: 4 }).of(0), 5);
    }
}
