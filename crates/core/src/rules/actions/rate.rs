//! `rate`: a limit on bandwidth; packets that come faster have to wait.

use super::{
    Action, Describe, Grammar, Needs, Properties, RuleNames, State, ValueForm, WithoutValue,
    Written, is_short,
};
use crate::rules::values::scalar::{self, show};
use crate::rules::values::schema_forms::short_or_long;
use crate::rules::values::{At, Bits, Size};
use crate::time::Nanos;
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use crate::yaml::validate::InvalidValue;
use crate::yaml::word::words;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt::Write as _;

const KEYS: &[&str] = &["bits", "overhead", "cell", "cell_overhead", "burst", "limit", "per"];

/// The longest time that a packet waits for its turn by default.
const RATE_LIMIT: Nanos = Nanos::from_secs(1);

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "rate",
    alone: WithoutValue::Needs("rate: 100mbit"),
    value: Some(ValueForm {
        about: "Limits the bandwidth.",
        read,
        schema: short_or_long::<Bits, RateFields>,
        keys: &[KEYS],
    }),
};

/// A limit on bandwidth.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct RateFields {
    /// Bits per second, such as `100mbit`.
    #[schemars(with = "Bits", required)]
    bits: At<Bits>,
    /// Bytes added to the size of each packet, such as `24` for Ethernet. Default: `0`. The size
    /// itself includes the IP header.
    #[schemars(with = "Option<i32>")]
    overhead: Option<At<i32>>,
    /// Each packet takes up whole cells of this many bytes, as with ATM. Default: no cells.
    #[schemars(with = "Option<u32>", range(min = 1))]
    cell: Option<At<u32>>,
    /// Bytes added to the size of each cell.
    #[schemars(with = "Option<i32>")]
    cell_overhead: Option<At<i32>>,
    /// How much can pass at once after an idle time, such as `16KiB`. Default: nothing.
    #[schemars(with = "Option<Size>")]
    burst: Option<At<Size>>,
    /// The longest time that a packet waits. Packets that would wait longer are dropped. Default:
    /// `1s`.
    #[schemars(with = "Option<Nanos>")]
    limit: Option<At<Nanos>>,
    /// `link`: all packets from one node to another share the rate. `flow`: each direction of each
    /// connection has its own. Default: `link`.
    #[schemars(with = "Option<Per>")]
    per: Option<At<Per>>,
}

/// A bottleneck: packets that come faster have to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Rate {
    /// Bits per second, at least 1.
    pub bits: u64,
    /// Additional bytes of every packet on the wire; negative to exclude headers.
    pub overhead: i32,
    /// Bytes of a cell, if packets are sent in whole cells; 0: no cells.
    pub cell: u32,
    /// Additional bytes of every cell.
    pub cell_overhead: i32,
    /// Bytes that pass at once after a pause.
    pub burst: u64,
    /// The longest time that a packet waits; a packet that would wait longer is dropped.
    pub limit: Nanos,
    /// Which packets share the bottleneck.
    pub per: Per,
}

impl Rate {
    /// The time for this many bytes in `segments` packets, each of them with its headers.
    #[must_use]
    pub fn takes(&self, bytes: u64, segments: u64) -> Nanos {
        let each = bytes / segments.max(1);
        let one = each.saturating_add_signed(i64::from(self.overhead)).max(1);
        let one = match u64::from(self.cell) {
            0 => one,
            cell => {
                let with = cell.saturating_add_signed(i64::from(self.cell_overhead)).max(1);
                one.div_ceil(cell) * with
            }
        };
        // The remainder of the division belongs to the last packet.
        let total = one.saturating_mul(segments.max(1)) + (bytes - each * segments.max(1));
        let ns = u128::from(total) * 8 * 1_000_000_000 / u128::from(self.bits);
        Nanos(u64::try_from(ns).unwrap_or(u64::MAX / 4))
    }

    /// Whether the largest GSO packet is too large to pass, or to be dropped, as a whole: it would
    /// take more than a tenth of `limit`.
    #[must_use]
    pub fn needs_segments(&self) -> bool {
        self.takes(GSO_MAX, 1).0 > self.limit.0 / 10
    }
}

/// Bytes of the largest GSO packet with the kernel's defaults.
pub(super) const GSO_MAX: u64 = 65_536;

/// Which packets share a bottleneck.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Per {
    /// All packets from one node to another.
    #[default]
    Link,
    /// Each direction of each connection has its own.
    Flow,
}

words!(Per: "link" => Link, "flow" => Flow);

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let fields = if is_short(node) {
        let bits = bits(reader, node)?;
        RateFields {
            bits,
            overhead: None,
            cell: None,
            cell_overhead: None,
            burst: None,
            limit: None,
            per: None,
        }
    } else {
        let object = reader.object(node, "`rate`", KEYS)?;
        reader.require(&object, "bits", "`rate`", "write { rate: { bits: 100mbit } }");
        let bits = reader.field(&object, "bits", bits);
        let fields = RateFields {
            overhead: reader.field(&object, "overhead", signed),
            cell: reader.field(&object, "cell", Reader::whole_u32),
            cell_overhead: reader.field(&object, "cell_overhead", signed),
            burst: reader.field(&object, "burst", Reader::size),
            limit: reader.field(&object, "limit", Reader::duration),
            per: reader.field(&object, "per", Reader::word),
            bits: bits?,
        };
        if let (Some(span), None) = (object.key("cell_overhead"), object.key("cell")) {
            let wrong = Diagnostic::error("`cell_overhead` needs `cell`");
            reader.report(wrong.at(span).help("write cell: 48, or leave it out"));
        }
        fields
    };
    let limit = fields.limit.map_or(RATE_LIMIT, |limit| limit.value);
    if let Some(written) = fields.limit.filter(|limit| limit.value == Nanos::ZERO) {
        let wrong = Diagnostic::error("without waiting, nearly everything is dropped");
        reader.report(wrong.at(written.span).help("write how long packets may wait: 1s"));
    }
    let rate = Rate {
        bits: fields.bits.value.0,
        overhead: fields.overhead.map_or(0, |at| at.value),
        cell: fields.cell.map_or(0, |at| at.value),
        cell_overhead: fields.cell_overhead.map_or(0, |at| at.value),
        burst: fields.burst.map_or(0, |at| at.value.0),
        limit,
        per: fields.per.map_or_default(|at| at.value),
    };
    let one = rate.takes(1_500, 1);
    let never = |at: &At<Nanos>| at.value > Nanos::ZERO && one > at.value && rate.burst < 1_500;
    if let Some(written) = fields.limit.filter(never) {
        let wrong = format!("a packet of 1500 bytes takes {}, so none ever passes", show(one));
        let help = "`limit` is the longest time that a packet may wait, including its own \
                    transmission";
        reader.report(Diagnostic::warning(wrong).at(written.span).help(help));
    }
    Some(Written::Done(Action::Rate(rate)))
}

fn bits(reader: &mut Reader<'_>, node: &Node) -> Option<At<Bits>> {
    reader.scalar(node, "a rate such as 100mbit", |text| scalar::bits(text).map(Bits))
}

fn signed(reader: &mut Reader<'_>, node: &Node) -> Option<At<i32>> {
    reader.scalar(node, "a number of bytes", |text| {
        text.parse::<i32>().ok().filter(|n| n.unsigned_abs() <= 65_535).ok_or_else(|| {
            InvalidValue {
                why: "this is not a number of bytes".to_owned(),
                help: "write a whole number from -65535 to 65535".to_owned(),
            }
        })
    })
}

/// Bits per second as text.
fn shown(bits: u64) -> String {
    let units = [(1_000_000_000, "gbit"), (1_000_000, "mbit"), (1_000, "kbit")];
    let unit = units.into_iter().find(|(size, _)| bits.is_multiple_of(*size));
    unit.map_or_else(|| format!("{bits}bit"), |(size, unit)| format!("{}{unit}", bits / size))
}

impl Describe for Rate {
    fn properties(&self) -> Properties {
        Properties {
            delays: true,
            needs_flow: true,
            longest: self.limit,
            needs: Needs { segments: self.needs_segments(), ..Needs::default() },
            state: State { words: 1, per_link: self.per == Per::Link },
            ..Properties::default()
        }
    }

    fn short(&self) -> String {
        shown(self.bits)
    }

    fn long(&self, _: RuleNames<'_>) -> String {
        let per = match self.per {
            Per::Link => "",
            Per::Flow => " for each flow",
        };
        let mut words = format!("rate {}{per}", shown(self.bits));
        if self.overhead != 0 {
            let _ = write!(words, ", {:+} bytes a packet", self.overhead);
        }
        if self.cell > 0 {
            let _ = write!(words, ", in cells of {}{:+} bytes", self.cell, self.cell_overhead);
        }
        if self.burst > 0 {
            let _ = write!(words, ", bursts of {} bytes", self.burst);
        }
        let _ = write!(words, ", drop what waits over {}", show(self.limit));
        words
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "rate": {
            "bits": self.bits,
            "overhead": self.overhead,
            "cell": self.cell,
            "cell_overhead": self.cell_overhead,
            "burst": self.burst,
            "limit_ns": self.limit.0,
            "per": match self.per {
                Per::Link => "link",
                Per::Flow => "flow",
            },
        } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_packet_takes_the_time_of_its_bits_and_its_overhead() {
        let rate = Rate {
            bits: 8_000_000,
            overhead: 0,
            cell: 0,
            cell_overhead: 0,
            burst: 0,
            limit: Nanos::from_secs(1),
            per: Per::Link,
        };
        assert_eq!(rate.takes(1_000, 1), Nanos::from_millis(1));
        assert_eq!(Rate { overhead: 24, ..rate }.takes(1_000, 1).0, 1_024_000);
        assert_eq!(Rate { overhead: -40, ..rate }.takes(1_000, 1).0, 960_000);
        // As in ADSL with ATM: 53 bytes on the wire for each 48, and the last cell is filled up.
        let atm = Rate { cell: 48, cell_overhead: 5, ..rate };
        assert_eq!(atm.takes(49, 1).0, 2 * 53 * 1_000);
        assert_eq!(Rate { overhead: 10, ..rate }.takes(3_000, 3).0, 3_030_000);
        assert_eq!(Rate { bits: 1, ..rate }.takes(u64::MAX / 16, 1).0, u64::MAX / 4);
    }
}
