//! `clock`: the node reads a wrong time.

use super::{
    Context, Fault, HostFault, Impact, Needs, NodeHost, Observed, Properties, Remark, is_period,
    period, refuse,
};
use crate::rules::actions::{Grammar, ValueForm, WithoutValue, Written, is_short};
use crate::rules::model::format::percent;
use crate::rules::values::scalar::{self, show};
use crate::rules::values::schema_forms::forms;
use crate::time::Nanos;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use crate::yaml::validate::InvalidValue;
use crate::yaml::word::words;
use raftq_common::Result;
use raftq_common::host_fault::Skew;
use schemars::json_schema;
use std::time::Duration;

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "clock",
    alone: WithoutValue::Needs("clock: { jump: +30s }"),
    value: Some(ValueForm {
        about: "Makes the node's clock jump, drift or alternate between two times.",
        read,
        schema: |all| json_schema!({ "anyOf": [{ "const": "strobe" }, schema(all)] }),
        keys: &[KEYS, STROBE],
    }),
};

/// A strobe without settings.
const FLICKER: (i64, Duration) = (1_000_000_000, Duration::from_millis(10));

fields!(KEYS, schema:
    "jump": String = "A time that is added, such as `+30s` or `-2h`.",
    "drift": String = "How much faster the clock runs, such as `5%` or `-50%`.",
    "strobe": StrobeForm = "A time that is added and taken back by turns.",
    "which": ClockKind = "The clocks that are wrong. Default: `wall`.",
);
fields!(STROBE, strobe_schema:
    "by": String = "The time, such as `+1s`, which is the default.",
    "every": Nanos = "The time between two steps. Default: `10ms`.",
);

/// Represents the forms of `strobe` in the schema.
struct StrobeForm;

forms!(StrobeForm, "Strobe", |all| json_schema!({
    "anyOf": [{ "type": "string" }, strobe_schema(all)],
}));

#[derive(Clone, Copy, PartialEq)]
enum ClockKind {
    Wall,
    Monotonic,
    Both,
}

words!(ClockKind: "wall" => Wall, "monotonic" => Monotonic, "both" => Both);

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    if is_short(node) && reader.text(node)?.value.eq_ignore_ascii_case("strobe") {
        let skew = Skew { clocks: [true, false], jump: 0, drift: 0, strobe: Some(FLICKER) };
        return Some(Written::Host(HostFault::Clock(skew)));
    }
    let before = reader.sink.errors();
    let object = reader.object(node, "`clock`", KEYS)?;
    let which = reader.field(&object, "which", Reader::word).map_or(ClockKind::Wall, |it| it.value);
    let drift = |reader: &mut Reader<'_>, node: &Node| {
        signed(reader, node, "a percentage such as 5%", scalar::percentage)
    };
    let skew = Skew {
        clocks: [which != ClockKind::Monotonic, which != ClockKind::Wall],
        jump: reader.field(&object, "jump", leap).unwrap_or(0),
        drift: reader.field(&object, "drift", drift).unwrap_or(0),
        strobe: reader.field(&object, "strobe", strobe),
    };
    if reader.sink.errors() == before && (skew.jump, skew.drift, skew.strobe) == (0, 0, None) {
        return refuse(reader, node, "this changes no clock", "write `jump: +30s`, or `drift: 5%`");
    }
    if which != ClockKind::Wall && (skew.jump < 0 || skew.strobe.is_some()) {
        let help = "slow it down with `drift: -50%`, or leave `which` out";
        return refuse(reader, node, "the monotonic clock never goes back", help);
    }
    Some(Written::Host(HostFault::Clock(skew)))
}

fn strobe(reader: &mut Reader<'_>, node: &Node) -> Option<(i64, Duration)> {
    if is_short(node) {
        return Some((leap(reader, node)?, FLICKER.1));
    }
    let object = reader.object(node, "`strobe`", STROBE)?;
    let by = reader.field(&object, "by", leap).unwrap_or(FLICKER.0);
    Some((by, reader.field(&object, "every", period).unwrap_or(FLICKER.1)))
}

fn leap(reader: &mut Reader<'_>, node: &Node) -> Option<i64> {
    signed(reader, node, "a time such as +30s", |text| scalar::duration(text).map(|time| time.0))
}

fn signed(
    reader: &mut Reader<'_>,
    node: &Node,
    what: &str,
    amount: fn(&str) -> Result<u64, InvalidValue>,
) -> Option<i64> {
    let read = |text: &str| match text.strip_prefix('-') {
        Some(rest) => amount(rest.trim_start()).map(|it| -it.cast_signed()),
        None => amount(text.strip_prefix('+').unwrap_or(text).trim_start()).map(u64::cast_signed),
    };
    Some(reader.scalar(node, what, read)?.value)
}

fn shown(&Skew { clocks, jump, drift, strobe }: &Skew) -> String {
    let sign = |amount: i64| if amount < 0 { '-' } else { '+' };
    let time = |ns: i64| format!("{}{}", sign(ns), show(Nanos(ns.unsigned_abs())));
    let parts = [
        clocks[1].then(|| if clocks[0] { "wall and monotonic" } else { "monotonic" }.to_owned()),
        (jump != 0).then(|| format!("jump {}", time(jump))),
        (drift != 0).then(|| format!("drift {}{}", sign(drift), percent(drift.unsigned_abs()))),
        strobe.map(|(by, every)| format!("strobe {} every {}", time(by), show(every.into()))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

impl Fault for Skew {
    fn is_valid(&self) -> bool {
        self.strobe.is_none_or(|(_, every)| is_period(every))
    }

    fn properties(&self) -> Properties {
        Properties { needs: Needs::Nothing, may_be_fatal: false, impact: Impact::Doubtful }
    }

    fn shown(&self) -> Option<String> {
        Some(shown(self))
    }

    fn inject(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Remark> {
        host.skew_clocks(context.rule, *self).map(|()| None)
    }

    fn heal(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Observed> {
        host.heal_clocks(context.rule)
    }
}
