//! `slot`: packets are delivered in groups.

use super::delay::{Delay, Order};
use super::rate::GSO_MAX;
use super::{
    Action, Describe, Grammar, Needs, Properties, RuleNames, State, ValueForm, WithoutValue,
    Written, is_short,
};
use crate::rules::model::random::Distribution;
use crate::rules::values::scalar::show;
use crate::rules::values::schema_forms::short_or_long;
use crate::rules::values::{At, Range, Size};
use crate::time::Nanos;
use crate::yaml::diagnostic::{Diagnostic, Span};
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt::Write as _;

const KEYS: &[&str] = &["every", "jitter", "distribution", "packets", "bytes"];

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "slot",
    alone: WithoutValue::Needs("slot: 20ms"),
    value: Some(ValueForm {
        about: "Delivers packets in batches, each after a wait of this length.",
        read,
        schema: short_or_long::<Range, SlotFields>,
        keys: &[KEYS],
    }),
};

/// Delivery in batches: packets wait for the next slot.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct SlotFields {
    /// The time from one slot to the next: `20ms`, or a range such as `10ms..30ms` from which each
    /// time is drawn. With `jitter`, this is the center of the distribution.
    #[schemars(with = "Range", required)]
    every: At<Range>,
    /// Half the width of a uniform distribution, or the standard deviation of another. At most
    /// `every`.
    #[schemars(with = "Option<Nanos>")]
    jitter: Option<At<Nanos>>,
    /// The distribution of the jitter. Default: `uniform`.
    #[schemars(with = "Option<Distribution>")]
    distribution: Option<At<Distribution>>,
    /// The most packets in one slot. Default: unlimited.
    #[schemars(with = "Option<u32>", range(min = 1))]
    packets: Option<At<u32>>,
    /// The most bytes in one slot, such as `64KiB`. Default: unlimited.
    #[schemars(with = "Option<Size>")]
    bytes: Option<At<Size>>,
}

/// Packets that are delivered in groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Slot {
    /// Time from one slot to the next: `by - jitter` to `by + jitter`, or by a distribution.
    pub every: Delay,
    /// Limit of packets in one slot; `u32::MAX`: no limit.
    pub packets: u32,
    /// Limit of bytes in one slot; `u64::MAX`: no limit.
    pub bytes: u64,
}

impl Slot {
    /// Whether GSO packets must be split: one would count as a single packet, or overfill a slot.
    #[must_use]
    pub fn needs_segments(&self) -> bool {
        self.packets < u32::MAX || self.bytes < 10 * GSO_MAX
    }
}

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let fields = if is_short(node) {
        let every = reader.range(node)?;
        SlotFields { every, jitter: None, distribution: None, packets: None, bytes: None }
    } else {
        let object = reader.object(node, "`slot`", KEYS)?;
        reader.require(&object, "every", "`slot`", "write { slot: { every: 20ms } }");
        let every = reader.field(&object, "every", Reader::range);
        SlotFields {
            jitter: reader.field(&object, "jitter", Reader::duration),
            distribution: reader.field(&object, "distribution", Reader::word),
            packets: reader.field(&object, "packets", Reader::whole_u32),
            bytes: reader.field(&object, "bytes", Reader::size),
            every: every?,
        }
    };
    let At { value: Range { low, high }, span } = fields.every;
    let mut wrong = |span: Span, wrong: String, help: &str| {
        reader.report(Diagnostic::error(wrong).at(span).help(help));
    };
    if high == Nanos::ZERO {
        wrong(span, "a slot every 0s changes nothing".to_owned(), "write such as 20ms");
    }
    let ranged = fields.jitter.filter(|_| low < high);
    if let Some(jitter) = ranged {
        let help = "write a range, or one time with its jitter";
        wrong(jitter.span, "`jitter` cannot be combined with a range".to_owned(), help);
    } else if let Some(jitter) = fields.jitter.filter(|jitter| jitter.value > low) {
        let message = format!("a jitter of {} is larger than {}", show(jitter.value), show(low));
        wrong(
            jitter.span,
            message,
            "a slot cannot come before the previous one: write at most the value of `every`",
        );
    }
    // A range is a uniform distribution around its middle.
    let half = Nanos((high.0 - low.0) / 2);
    let every = Delay {
        by: low + half,
        jitter: fields.jitter.map_or(half, |at| at.value),
        distribution: fields.distribution.map_or(Distribution::Uniform, |at| at.value),
        order: Order::Flow,
        correlation: 0,
    };
    Some(Written::Done(Action::Slot(Slot {
        every,
        packets: fields.packets.map_or(u32::MAX, |at| at.value),
        bytes: fields.bytes.map_or(u64::MAX, |at| at.value.0),
    })))
}

impl Describe for Slot {
    fn properties(&self) -> Properties {
        Properties {
            is_random: self.every.jitter > Nanos::ZERO,
            delays: true,
            needs_flow: true,
            // If slots are full, a packet waits for several; how many is not known in advance.
            longest: self.every.longest(),
            needs: Needs { segments: self.needs_segments(), ..Needs::default() },
            // When the slot begins, its remaining packets and bytes, and its number.
            state: State { words: 4, per_link: true },
            ..Properties::default()
        }
    }

    fn short(&self) -> String {
        format!("slots {}", self.every.length())
    }

    fn long(&self, _: RuleNames<'_>) -> String {
        let (length, shape) = (self.every.length(), self.every.shape());
        let mut words = format!("deliver in slots every {length}{shape}");
        if self.packets < u32::MAX {
            let _ = write!(words, ", {} packets each", self.packets);
        }
        if self.bytes < u64::MAX {
            let _ = write!(words, ", {} bytes each", self.bytes);
        }
        words
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "slot": {
            "every": self.every.fields_json(),
            "packets": Some(self.packets).filter(|n| *n < u32::MAX),
            "bytes": Some(self.bytes).filter(|n| *n < u64::MAX),
        } })
    }
}
