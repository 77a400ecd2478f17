//! `disk`: the node's disk is full, hangs, is slow or fails, or its files are damaged.

use super::{
    Context, Fault, HostFault, Impact, Limit, Needs, NodeHost, Observed, Properties, Remark, refuse,
};
use crate::rules::actions::{Grammar, ValueForm, WithoutValue, Written, is_short};
use crate::rules::model::format::share;
use crate::rules::values::scalar::{self, show};
use crate::rules::values::schema_forms::forms;
use crate::rules::values::{Chance, Size};
use crate::time::Nanos;
use crate::yaml::document::Node;
use crate::yaml::reader::{Object, Reader};
use crate::yaml::word::{Word, all_words};
use raftq_common::Result;
use raftq_common::file_operations::FilePoint;
use raftq_common::host_fault::{Damage, Effect, FileDamage, IoFault, Operation};
use schemars::json_schema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "disk",
    alone: WithoutValue::Needs("disk: full"),
    value: Some(ValueForm {
        about: "Fills, blocks, slows, fails or damages the node's disk.",
        read,
        schema: |all| json_schema!({ "anyOf": [{ "enum": all_words::<Kind>() }, schema(all)] }),
        keys: &[DISK, HANG, HOLD, SLOW, ERROR, DAMAGE],
    }),
};

/// A fault of a disk that lasts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskFault {
    /// The disk has no free space.
    Full,
    /// Some operations are disturbed.
    Io(IoFault),
}

/// The most bits or pages of a file that are damaged.
const DAMAGE_MAX: u64 = 100_000;

/// A limit of FUSE.
const LOCKED_BY_SYNC: &str = "changes of a file wait for its sync, unlike on ext4";

const EACH: &str = "each";

const EVERYTHING: [Operation; 3] = [Operation::Read, Operation::Write, Operation::Sync];

fields!(DISK, schema:
    "hang": HangForm = "Writes and syncs wait, from some operation on.",
    "hold": HoldForm = "One operation waits, and causes the event `disk_held`.",
    "slow": SlowForm = "Operations take longer.",
    "error": ErrorForm = "Operations fail with EIO.",
    "damage": DamageForm = "Changes stored files, once.",
);
fields!(HANG, hang_schema:
    "after": Operations = "The kind of the last operation that passes.",
    "count": u32 = "How many of that kind pass. Default: 1.",
    "files": String = "A pattern for the files of these operations, such as `*.snap`.",
);
fields!(HOLD, hold_schema:
    "before": Operations = "The kind of operation that waits before it is carried out.",
    "after": Operations = "The kind of operation that is carried out, but does not return.",
    "count": u32 = "Which of the matching operations waits. Default: 1, the first.",
    "except": Vec<String> = "Holds at each point but these, such as `before sync wal/*`.",
    "files": String = "A pattern for names or paths in the data directory, such as `*.snap`.",
);
fields!(SLOW, slow_schema:
    "by": Nanos = "The delay of each operation.",
    "jitter": Nanos = "How much shorter or longer a delay may be.",
    "rate": String = "Bytes per second, such as `1MB/s`.",
    "of": Operations = "Which operations. Default: all.",
    "files": String = "A pattern for names or paths in the data directory, such as `*.wal`.",
    "chance": Chance = "The share of these operations that is slow. Default: 100%.",
);
fields!(ERROR, error_schema:
    "of": Operations = "Which operations. Default: all.",
    "files": String = "A pattern for names or paths in the data directory, such as `*.wal`.",
    "chance": Chance = "The share of these operations that fails. Default: 100%.",
    "times": u32 = "How many operations fail in each activation. Default: all.",
);
fields!(DAMAGE, damage_schema:
    "how": FileDamageForm = "Flip bits, overwrite pages, or cut off the end. Default: `flip`.",
    "files": String = "A pattern for names or paths in the data directory, such as `*.wal`.",
    "count": Size = "Bits, pages or bytes of each file. Default: 1, or a drawn number of bytes.",
);

// These represent values with several forms in the schema.
struct HangForm;
struct HoldForm;
struct SlowForm;
struct ErrorForm;
struct DamageForm;
struct FileDamageForm;
struct Operations;

forms!(HangForm, "HangingDisk", |all| hang_schema(all));
forms!(HoldForm, "HeldOperation", |all| json_schema!({
    "anyOf": [{ "const": EACH }, hold_schema(all)],
}));
forms!(SlowForm, "SlowDisk", |all| json_schema!({
    "anyOf": [all.subschema_for::<Nanos>(), slow_schema(all)],
}));
forms!(ErrorForm, "DiskError", |all| json_schema!({
    "anyOf": [{ "enum": all_words::<Operation>() }, error_schema(all)],
}));
forms!(DamageForm, "Damage", |all| json_schema!({
    "anyOf": [all.subschema_for::<FileDamageForm>(), damage_schema(all)],
}));
forms!(FileDamageForm, "Harm", |_all| json_schema!({ "enum": all_words::<FileDamage>() }));
forms!(Operations, "Operations", |_all| {
    let one = json_schema!({ "enum": all_words::<Operation>() });
    json_schema!({ "anyOf": [one, { "type": "array", "items": one, "minItems": 1 }] })
});

/// What `disk` can be without settings.
#[derive(Clone, Copy)]
enum Kind {
    Full,
    Hang,
    Error,
    Damage,
    Trace,
}

impl Word for Kind {
    const WORDS: &'static [(&'static str, Self)] = &[
        ("full", Self::Full),
        ("hang", Self::Hang),
        ("error", Self::Error),
        ("damage", Self::Damage),
        ("trace", Self::Trace),
    ];
}

impl Word for Operation {
    const WORDS: &'static [(&'static str, Self)] = &[
        ("read", Self::Read),
        ("write", Self::Write),
        ("sync", Self::Sync),
        ("rename", Self::Rename),
        ("create", Self::Create),
        ("remove", Self::Remove),
        ("truncate", Self::Truncate),
        ("reads", Self::Read),
        ("writes", Self::Write),
        ("syncs", Self::Sync),
        ("renames", Self::Rename),
    ];
}

impl Word for FileDamage {
    const WORDS: &'static [(&'static str, Self)] =
        &[("flip", Self::Flip), ("overwrite", Self::Overwrite), ("truncate", Self::Truncate)];
}

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    if is_short(node) {
        if reader.text(node)?.value.eq_ignore_ascii_case("slow") {
            return refuse(reader, node, "`slow` needs a value", "write { disk: { slow: 20ms } }");
        }
        if reader.text(node)?.value.eq_ignore_ascii_case("hold") {
            let help = "write { disk: { hold: { after: sync } } }";
            return refuse(reader, node, "`hold` needs an operation", help);
        }
        return Some(Written::Host(match reader.word(node)?.value {
            Kind::Full => HostFault::Disk(DiskFault::Full),
            Kind::Hang => io(Some(vec![Operation::Write, Operation::Sync]), None, Effect::Hang),
            Kind::Trace => io(Some(vec![Operation::Write, Operation::Sync]), None, Effect::Trace),
            Kind::Error => io(None, None, Effect::Error(u64::MAX)),
            Kind::Damage => {
                HostFault::Damage(Damage { how: FileDamage::Flip, files: None, count: None })
            }
        }));
    }
    let before = reader.sink.errors();
    let object = reader.object(node, "`disk`", DISK)?;
    let all = [
        reader.field(&object, "hang", hang),
        reader.field(&object, "hold", hold),
        reader.field(&object, "slow", slow),
        reader.field(&object, "error", error),
        reader.field(&object, "damage", damage),
    ];
    if reader.sink.errors() == before && all.iter().flatten().count() != 1 {
        return refuse(reader, node, "`disk` takes exactly one fault", "write a rule for each");
    }
    all.into_iter().flatten().next().map(Written::Host)
}

fn hang(reader: &mut Reader<'_>, node: &Node) -> Option<HostFault> {
    let object = reader.object(node, "`hang`", HANG)?;
    reader.require(&object, "after", "`hang`", "write `after: sync`, or only `disk: hang`");
    let count = reader.field(&object, "count", |reader, node| reader.whole(node, 1, u64::MAX));
    let effect = Effect::HangAfter(count.map_or(1, |count| count.value));
    let of = reader.field(&object, "after", operations);
    Some(io(of, reader.field(&object, "files", pattern), effect))
}

fn hold(reader: &mut Reader<'_>, node: &Node) -> Option<HostFault> {
    let each = |except| {
        io(Some(vec![Operation::Write, Operation::Sync]), None, Effect::HoldEach { except })
    };
    if is_short(node) {
        if reader.text(node)?.value.eq_ignore_ascii_case(EACH) {
            return Some(each(Vec::new()));
        }
        let help = "write `hold: { after: sync }`, or `hold: each`";
        return refuse(reader, node, "`hold` needs `before`, `after` or `each`", help);
    }
    let object = reader.object(node, "`hold`", HOLD)?;
    if object.get("except").is_some() {
        if HOLD.iter().filter(|key| object.get(key).is_some()).count() > 1 {
            let help = "leave out the other keys: it holds at each point that is not listed";
            return refuse(reader, node, "`except` has to be the only key of `hold`", help);
        }
        return reader.field(&object, "except", |it, list| it.one_or_list(list, point)).map(each);
    }
    let is_after = object.get("after").is_some();
    if is_after == object.get("before").is_some() {
        let why = "`hold` takes either `before` or `after`";
        return refuse(reader, node, why, "write one of them, such as `after: rename`");
    }
    let count = reader.field(&object, "count", |reader, node| reader.whole(node, 1, u64::MAX));
    let effect = Effect::Hold { nth: count.map_or(1, |count| count.value), is_after };
    let of = reader.field(&object, if is_after { "after" } else { "before" }, operations);
    Some(io(of, reader.field(&object, "files", pattern), effect))
}

fn point(reader: &mut Reader<'_>, node: &Node) -> Option<String> {
    let Some(point) = FilePoint::parse(&reader.text(node)?.value) else {
        let help = "copy one from the events of `hold: each`, such as `after sync raft/log`";
        return refuse(reader, node, "this is not a file point", help);
    };
    Some(point.to_string())
}

fn slow(reader: &mut Reader<'_>, node: &Node) -> Option<HostFault> {
    if is_short(node) {
        let by = reader.duration(node)?.value.into();
        return Some(io(None, None, Effect::Slow { by, jitter: Duration::ZERO, rate: None }));
    }
    let object = reader.object(node, "`slow`", SLOW)?;
    if object.get("rate").is_none() {
        reader.require(&object, "by", "`slow`", "write `by: 20ms`, or `rate: 1MB/s`");
    }
    let [by, jitter] = ["by", "jitter"].map(|key| {
        reader.field(&object, key, Reader::duration).map_or(Duration::ZERO, |it| it.value.into())
    });
    let rate = reader.field(&object, "rate", |reader, node| {
        let size = |text: &str| scalar::size(text.trim_end_matches("/s").trim_end_matches("/S"));
        Some(reader.scalar(node, "bytes per second, such as 1MB/s", size)?.value)
    });
    Some(of_some(reader, &object, Effect::Slow { by, jitter, rate }))
}

fn error(reader: &mut Reader<'_>, node: &Node) -> Option<HostFault> {
    if is_short(node) {
        return Some(io(operations(reader, node), None, Effect::Error(u64::MAX)));
    }
    let object = reader.object(node, "`error`", ERROR)?;
    let times = reader.field(&object, "times", Reader::whole_u32);
    let effect = Effect::Error(times.map_or(u64::MAX, |times| times.value.into()));
    Some(of_some(reader, &object, effect))
}

/// The fault with this effect on the operations that `of`, `files` and `chance` select.
fn of_some(reader: &mut Reader<'_>, object: &Object<'_>, effect: Effect) -> HostFault {
    HostFault::Disk(DiskFault::Io(IoFault {
        of: reader.field(object, "of", operations).unwrap_or_else(|| EVERYTHING.into()),
        files: reader.field(object, "files", pattern),
        effect,
        chance: reader.field(object, "chance", Reader::chance).map(|it| it.value.0),
    }))
}

fn damage(reader: &mut Reader<'_>, node: &Node) -> Option<HostFault> {
    if is_short(node) {
        return Some(HostFault::Damage(Damage {
            how: reader.word(node)?.value,
            files: None,
            count: None,
        }));
    }
    let object = reader.object(node, "`damage`", DAMAGE)?;
    let how = reader.field(&object, "how", Reader::word).map_or(FileDamage::Flip, |how| how.value);
    let count = reader.field(&object, "count", |reader, node| match how {
        FileDamage::Truncate => Some(reader.size(node)?.value.0),
        _ => Some(reader.whole(node, 1, DAMAGE_MAX)?.value),
    });
    Some(HostFault::Damage(Damage { how, files: reader.field(&object, "files", pattern), count }))
}

fn io(of: Option<Vec<Operation>>, files: Option<String>, effect: Effect) -> HostFault {
    HostFault::Disk(DiskFault::Io(IoFault {
        of: of.unwrap_or_else(|| EVERYTHING.into()),
        files,
        effect,
        chance: None,
    }))
}

fn operations(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<Operation>> {
    reader.one_or_list(node, |reader, node| Some(reader.word(node)?.value))
}

fn pattern(reader: &mut Reader<'_>, node: &Node) -> Option<String> {
    Some(reader.text(node)?.value)
}

fn io_shown(IoFault { of, files, effect, chance }: &IoFault) -> String {
    let of: Vec<&str> = of.iter().map(|it| it.word()).collect();
    let of = format!("{} of {}", of.join(", "), files.as_deref().unwrap_or("all files"));
    let what = match *effect {
        Effect::Trace => return "trace".into(),
        Effect::Hang => return "hang".into(),
        Effect::HangAfter(count) => return format!("hang after {count}x {of}"),
        Effect::Hold { nth, is_after } => {
            return format!(
                "hold {} {of}, number {nth}",
                if is_after { "after" } else { "before" }
            );
        }
        Effect::HoldEach { ref except } if except.is_empty() => return "hold at each point".into(),
        Effect::HoldEach { ref except } => {
            return format!("hold at each point except {}", except.len());
        }
        Effect::Error(u64::MAX) => "EIO".into(),
        Effect::Error(times) => format!("EIO {times}x"),
        Effect::Slow { by, jitter, rate } => {
            let time = |word, time: Duration| {
                (!time.is_zero()).then(|| format!(" {word} {}", show(time.into())))
            };
            let parts = [time("by", by), time("±", jitter), rate.map(|it| format!(" at {it} B/s"))];
            "slow".to_owned() + &parts.map(Option::unwrap_or_default).concat()
        }
    };
    let part =
        chance.map_or(String::new(), |it| format!("{}% of ", (share(it) * 1e6).round() / 1e4));
    format!("{what} for {part}{of}")
}

fn damage_shown(Damage { how, files, count }: &Damage) -> String {
    let count = count.map_or(String::new(), |count| format!(" {count}x"));
    format!(
        "{}{count} in {}",
        FileDamage::WORDS[*how as usize].0,
        files.as_deref().unwrap_or("all files")
    )
}

impl HostFault {
    /// Whether it holds one file operation.
    #[must_use]
    pub const fn is_hold(&self) -> bool {
        matches!(
            self,
            Self::Disk(DiskFault::Io(IoFault {
                effect: Effect::Hold { .. } | Effect::HoldEach { .. },
                ..
            }))
        )
    }
}

impl Fault for DiskFault {
    fn properties(&self) -> Properties {
        let Self::Io(IoFault { effect, .. }) = self else {
            // Only the layer sees whether an operation has failed.
            return Properties {
                needs: Needs::Layer,
                may_be_fatal: true,
                impact: Impact::Doubtful,
            };
        };
        let impact = match *effect {
            Effect::Hang | Effect::HangAfter(_) | Effect::Hold { .. } | Effect::HoldEach { .. } => {
                Impact::Out
            }
            Effect::Slow { by, jitter, rate: None } => Impact::Slow((by + jitter).into()),
            Effect::Slow { .. } => Impact::Slow(Nanos::MAX),
            Effect::Trace => Impact::Slow(Nanos::ZERO),
            Effect::Error(_) => Impact::Doubtful,
        };
        Properties { needs: Needs::Layer, may_be_fatal: matches!(effect, Effect::Error(_)), impact }
    }

    fn shown(&self) -> Option<String> {
        Some(match self {
            Self::Full => "full".into(),
            Self::Io(fault) => io_shown(fault),
        })
    }

    fn inject(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Remark> {
        match self {
            Self::Full => host.limit(context.rule, Limit::DiskFull)?,
            Self::Io(fault) => host.disturb_io(context.rule, fault, context.seed)?,
        }
        let delays_syncs = |it: &IoFault| {
            it.of.contains(&Operation::Sync)
                && !matches!(it.effect, Effect::Error(_) | Effect::Trace)
        };
        Ok(matches!(self, Self::Io(it) if delays_syncs(it)).then(|| LOCKED_BY_SYNC.into()))
    }

    fn heal(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Observed> {
        match self {
            Self::Full => host.lift(context.rule),
            Self::Io(_) => host.heal_io(context.rule),
        }
    }
}

impl Fault for Damage {
    fn lasts() -> bool {
        false
    }

    fn properties(&self) -> Properties {
        Properties { needs: Needs::Disk, may_be_fatal: true, impact: Impact::Doubtful }
    }

    fn shown(&self) -> Option<String> {
        Some(damage_shown(self))
    }

    fn inject(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Remark> {
        context.acted(host.damage(self, context.seed)?, "no file with data matches")
    }

    fn heal(&self, _: &mut dyn NodeHost, _: Context<'_>) -> Result<Observed> {
        Ok(Observed::DONE)
    }
}
