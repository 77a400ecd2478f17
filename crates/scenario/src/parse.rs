//! Reads the values of a scenario from the tree of its text.

use super::file::{
    CheckWord, ClusterFields, CountedFrom, DISKS, ElectionLimits, RulesAt, ScenarioFile,
    TopologyWord, check_words,
};
use super::situation::Situation;
use super::{CLIENTS_MAX, Load, NODES_MAX};
use raftq_common::check::CheckName;
use raftq_common::number::to_u32;
use raftq_common::time::Nanos;
use raftq_core::rules::At;
use raftq_core::rules::FILE_KEYS;
use raftq_core::rules::values::scalar;
use raftq_core::yaml::diagnostic::{Diagnostic, quote};
use raftq_core::yaml::document::{Node, Value};
use raftq_core::yaml::reader::{Object, Reader};
use raftq_core::yaml::validate::{InvalidValue, did_you_mean, is_word};
use raftq_harness::adapter::ChosenSettings;
use raftq_harness::clients::Sticky;
use raftq_harness::history::Function;
use raftq_harness::workloads::{self, Settings, Unit, Workload};
use std::sync::LazyLock;

/// The keys that a scenario has besides those of a rule file.
const OWN_KEYS: &[&str] = &[
    "about",
    "find",
    "load",
    "warm_up",
    "lasts",
    "settle",
    "checks",
    "require",
    "recovers_within",
    "available_within",
    "progress",
    "elections",
];
static KEYS: LazyLock<Vec<&str>> = LazyLock::new(|| [OWN_KEYS, FILE_KEYS].concat());
const CLUSTER_KEYS: &[&str] = &[
    "adapter",
    "variant",
    "program",
    "upgrade_to",
    "group",
    "nodes",
    "topology",
    "disk",
    "sync_after_start",
    "args",
    "settings",
    "members",
    "optional",
    "protocol",
    "default_protocol",
];
const LOAD_KEYS: &[&str] = &[
    "workload",
    "clients",
    "rate",
    "keys",
    "skew",
    "mix",
    "think",
    "timeout",
    "per_key",
    "sticky",
    "value_size",
];

/// The largest `value_size`.
const VALUE_MAX: u64 = 8 << 20;

/// Limit of a phase, so that a typing mistake cannot take longer than a day.
const PHASE_MAX: Nanos = Nanos::from_secs(24 * 3600);

/// The shortest limit of a time without a write: two writes of the probe to each node.
const GAP_MIN: Nanos = Nanos::from_millis(100);

/// The default of `within` in `progress`.
const PROGRESS: Nanos = Nanos::from_secs(3);

/// The default of `elections`: no leader is elected once the rules have started.
const NO_ELECTION: ElectionLimits =
    ElectionLimits { at_most: Some(0), term_growth: None, from: CountedFrom::Time(Nanos::ZERO) };

/// The keys that are all in the scenario, or all in its rule file.
pub(super) fn fault_keys() -> impl Iterator<Item = &'static str> {
    FILE_KEYS.iter().copied().filter(|key| !["cluster", "seed", "probe"].contains(key))
}

/// Reads a whole scenario. Wrong values are reported and not used.
pub(super) fn scenario(reader: &mut Reader<'_>, root: &Node) -> Option<ScenarioFile> {
    let object = reader.object(root, "a scenario", &KEYS)?;
    reader.require(&object, "cluster", "a scenario", "write `cluster: { adapter: embedded }`");
    let cluster = reader.field(&object, "cluster", cluster);
    let loads = reader.field(&object, "load", loads).unwrap_or_default();
    let rules = rules_at(reader, &object);
    for key in fault_keys().filter(|key| *key != "rules") {
        let beside = matches!(rules, RulesAt::File(_));
        if let Some(at) = object.key(key).filter(|_| beside) {
            let message = format!("`{key}` cannot be combined with rules in another file");
            let help =
                format!("write the {key} into the rule file, or the rules into the scenario");
            reader.report(Diagnostic::error(message).at(at).help(help));
        }
    }
    let mut progress_within = reader.field(&object, "progress", progress);
    let mut election_limits = reader.field(&object, "elections", elections);
    let check = |reader: &mut Reader<'_>, node: &Node| {
        if !matches!(node.value, Value::Map(_)) {
            return Some(reader.one_of(node, check_words())?.value);
        }
        let object = reader.object(node, "a check", &["progress", "elections"])?;
        let limits = reader.field(&object, "elections", elections);
        set_once(reader, node, &mut election_limits, limits);
        if object.key("elections").is_some() && object.key("progress").is_none() {
            return limits.map(|_| CheckWord::Named(CheckName::Elections));
        }
        reader.require(&object, "progress", "this check", "write its name without braces");
        let within = reader.field(&object, "progress", progress)?;
        set_once(reader, node, &mut progress_within, Some(within));
        Some(CheckWord::Named(CheckName::Progress))
    };
    let checks =
        reader.field(&object, "checks", |r, node| r.one_or_list(node, check)).unwrap_or_default();
    let names = |check| checks.contains(&CheckWord::Named(check));
    let file = ScenarioFile {
        about: reader.field(&object, "about", Reader::text),
        find: reader.field(&object, "find", crate::find::read),
        seed: reader
            .field(&object, "seed", |r, node| r.whole(node, 0, u64::MAX))
            .map_or(0, |seed| seed.value),
        warm_up: reader.field(&object, "warm_up", phase),
        lasts: reader.field(&object, "lasts", phase),
        settle: reader.field(&object, "settle", phase),
        progress_within: progress_within.or(names(CheckName::Progress).then_some(PROGRESS)),
        elections: election_limits.or(names(CheckName::Elections).then_some(NO_ELECTION)),
        checks,
        require: reader.field(&object, "require", situations).unwrap_or_default(),
        recovers_within: reader.field(&object, "recovers_within", limit),
        available_within: reader.field(&object, "available_within", gap),
        probe: reader.field(&object, "probe", raftq_core::rules::read_probe),
        cluster: cluster?,
        loads,
        rules,
    };
    Some(file)
}

fn situations(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<Situation>> {
    reader.one_or_list(node, |reader, node| Some(reader.one_of(node, Situation::words())?.value))
}

/// Sets the limits of a check, and reports it if the check has others already.
fn set_once<T: Copy + PartialEq>(
    reader: &mut Reader<'_>,
    node: &Node,
    limits: &mut Option<T>,
    written: Option<T>,
) {
    if written.is_some_and(|written| *limits.get_or_insert(written) != written) {
        let wrong = Diagnostic::error("the scenario has other limits for this check, too");
        reader.report(wrong.at(node.span).help("write them in one place"));
    }
}

/// Whether the text contains what clients do.
pub(super) fn is_scenario(root: &Node) -> bool {
    let Value::Map(entries) = &root.value else { return false };
    let has = |node: &Node, word| match &node.value {
        Value::Map(all) => all.iter().any(|it| is_word(&it.0.text, word)),
        _ => false,
    };
    has(root, "load")
        || entries.iter().any(|it| is_word(&it.0.text, "cluster") && has(&it.1, "adapter"))
}

fn rules_at(reader: &mut Reader<'_>, object: &Object<'_>) -> RulesAt {
    match object.get("rules").map(|node| &node.value) {
        Some(Value::Scalar { .. }) => reader
            .field(object, "rules", Reader::text)
            .map_or(RulesAt::Here, |name| RulesAt::File(name.value.into())),
        _ => RulesAt::Here,
    }
}

fn phase(reader: &mut Reader<'_>, node: &Node) -> Option<At<Nanos>> {
    let length = reader.duration(node)?;
    if length.value > PHASE_MAX {
        let message = "this phase is longer than a day";
        reader.report(Diagnostic::error(message).at(node.span).help("write at most 24h"));
        return None;
    }
    Some(length)
}

/// The longest time without a write. raftq itself writes to each node every 50 ms.
fn gap(reader: &mut Reader<'_>, node: &Node) -> Option<At<Nanos>> {
    let length = phase(reader, node)?;
    if length.value < GAP_MIN {
        let message = "raftq cannot measure such short times without a write";
        reader.report(Diagnostic::error(message).at(node.span).help("write at least `100ms`"));
        return None;
    }
    Some(length)
}

fn progress(reader: &mut Reader<'_>, node: &Node) -> Option<Nanos> {
    let object = reader.object(node, "`progress`", &["within"])?;
    Some(reader.field(&object, "within", gap).map_or(PROGRESS, |within| within.value))
}

fn elections(reader: &mut Reader<'_>, node: &Node) -> Option<ElectionLimits> {
    let object = reader.object(node, "`elections`", &["at_most", "term_growth", "from"])?;
    let mut count = |key| {
        let count = reader.field(&object, key, |reader, node| reader.whole(node, 0, u64::MAX));
        count.map(|count| count.value)
    };
    let (at_most, term_growth) = (count("at_most"), count("term_growth"));
    let from = reader.field(&object, "from", |reader, node| match &node.value {
        Value::Scalar { text, .. } if is_word(text, "healing") => Some(CountedFrom::Healing),
        _ => phase(reader, node).map(|time| CountedFrom::Time(time.value)),
    });
    Some(ElectionLimits {
        at_most: at_most.or(NO_ELECTION.at_most.filter(|_| term_growth.is_none())),
        term_growth,
        from: from.unwrap_or(NO_ELECTION.from),
    })
}

/// The longest time that something may take; not zero.
fn limit(reader: &mut Reader<'_>, node: &Node) -> Option<At<Nanos>> {
    let length = phase(reader, node)?;
    if length.value == Nanos::ZERO {
        let message = "nothing can recover within 0s";
        reader.report(Diagnostic::error(message).at(node.span).help("write `10s`"));
        return None;
    }
    Some(length)
}

/// One load or several, whose clients together do not exceed the limit of threads.
fn loads(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<Load>> {
    let loads = reader.one_or_list(node, load)?;
    for workload in workloads::ALL.iter().filter(|it| it.description().is_exclusive) {
        if let Some(second) = loads.iter().filter(|it| it.workload.name() == workload.name()).nth(1)
        {
            let wrong = Diagnostic::error("a scenario can have this workload only once");
            reader.report(
                wrong.at(second.at.unwrap_or(node.span)).help("give the first more clients"),
            );
        }
    }
    let observers = |load: &Load| {
        load.workload.description().observers.map_or(0, |(count, _)| load.settings[count.key])
    };
    let clients: u64 = loads.iter().map(|load| u64::from(load.clients) + observers(load)).sum();
    if clients > u64::from(CLIENTS_MAX) {
        let message = format!("together these are {clients} clients");
        let help = format!("the limit is {CLIENTS_MAX}");
        reader.report(Diagnostic::error(message).at(node.span).help(help));
        return None;
    }
    Some(loads)
}

fn cluster(reader: &mut Reader<'_>, node: &Node) -> Option<ClusterFields> {
    let object = reader.object(node, "`cluster`", CLUSTER_KEYS)?;
    let help = "write `adapter: embedded`, or the name of another one in adapters/";
    reader.require(&object, "adapter", "`cluster`", help);
    let nodes = |r: &mut Reader<'_>, node: &Node| r.whole(node, 1, u64::from(NODES_MAX));
    let args = |r: &mut Reader<'_>, node: &Node| r.one_or_list(node, Reader::text);
    let topology: Option<At<TopologyWord>> = reader.field(&object, "topology", Reader::word);
    let fields = ClusterFields {
        nodes: reader.field(&object, "nodes", nodes).map_or(3, |nodes| to_u32(nodes.value)),
        topology: topology.map_or_else(TopologyWord::default, |word| word.value),
        args: reader.field(&object, "args", args).unwrap_or_default(),
        settings: reader.field(&object, "settings", chosen_settings).unwrap_or_default(),
        settings_at: node.get("settings").map(|settings| settings.span),
        members: reader.field(&object, "members", super::members::read).unwrap_or_default(),
        disk: reader.field(&object, "disk", |r, node| r.one_of(node, DISKS)).map(|disk| disk.value),
        sync_after_start: reader
            .field(&object, "sync_after_start", Reader::boolean)
            .is_some_and(|it| it.value),
        variant: reader.field(&object, "variant", Reader::text).map(|variant| variant.value),
        program: reader.field(&object, "program", Reader::text).map(|program| program.value),
        upgrade_to: reader.field(&object, "upgrade_to", Reader::text).map(|variant| variant.value),
        group: reader.field(&object, "group", Reader::text).map(|group| group.value),
        optional: reader.field(&object, "optional", Reader::node_names).unwrap_or_default(),
        default_protocol: reader
            .field(&object, "default_protocol", Reader::text)
            .map(|it| it.value),
        protocol: reader
            .field(&object, "protocol", raftq_core::rules::read_protocol)
            .map(|it| it.value),
        adapter: reader.field(&object, "adapter", Reader::text)?,
    };
    Some(fields)
}

fn chosen_settings(reader: &mut Reader<'_>, node: &Node) -> Option<ChosenSettings> {
    let all = serde_json::from_value::<ChosenSettings>(node.to_json()).ok();
    let is_plain = |it: &serde_json::Value| it.is_number() || it.is_string() || it.is_boolean();
    let all = all.filter(|all| all.values().all(is_plain));
    if all.is_none() {
        let wrong = Diagnostic::error("each setting needs one number, text or boolean");
        reader.report(wrong.at(node.span).help("write `settings: { pre-vote: true }`"));
    }
    all
}

fn load(reader: &mut Reader<'_>, node: &Node) -> Option<Load> {
    let own = workloads::ALL.iter().flat_map(|workload| workload.description().settings);
    let keys: Vec<_> = LOAD_KEYS.iter().copied().chain(own.map(|setting| setting.key)).collect();
    let object = reader.object(node, "`load`", &keys)?;
    reader.require(&object, "workload", "`load`", "write `workload: register`");
    let names = workloads::ALL.iter().map(|workload| (workload.description().name, *workload));
    let workload = reader.field(&object, "workload", |reader, node| reader.one_of(node, names));
    let whole = |reader: &mut Reader<'_>, key, most: u32, default: u32| {
        let read = |r: &mut Reader<'_>, node: &Node| r.whole(node, 1, u64::from(most));
        reader.field(&object, key, read).map_or(default, |number| to_u32(number.value))
    };
    let clients = whole(reader, "clients", CLIENTS_MAX, 5);
    let keys = whole(reader, "keys", 1_000_000, 5);
    let per_key = whole(reader, "per_key", 1_000_000, 200);
    let rate = reader.field(&object, "rate", Reader::whole_u32).map(|rate| rate.value);
    let skew = reader.field(&object, "skew", skew);
    let duration = |reader: &mut Reader<'_>, key, default| {
        reader.field(&object, key, phase).map_or(default, |at| at.value)
    };
    let think = duration(reader, "think", Nanos::ZERO);
    let timeout = duration(reader, "timeout", Nanos::from_secs(1));
    if timeout == Nanos::ZERO
        && let Some(at) = object.key("timeout")
    {
        let message = "without any time every operation fails";
        reader.report(Diagnostic::error(message).at(at).help("write `timeout: 1s`"));
    }
    let sticky = reader.field(&object, "sticky", sticky).unwrap_or_default();
    let at = workload.as_ref().map(|word| word.span);
    let workload = workload?.value;
    let mix = reader.field(&object, "mix", |r, node| mix(r, node, workload)).unwrap_or_default();
    let skew = skew.map_or(0.0, |skew| skew.value);
    Some(Load {
        value_size: reader.field(&object, "value_size", value_size).map_or(0, |size| size.value),
        settings: settings(reader, &object, workload),
        at,
        workload,
        clients,
        rate,
        keys,
        skew,
        mix,
        think,
        timeout,
        sticky,
        per_key,
    })
}

/// Reads the keys that only this workload has, and refuses those of others.
fn settings(reader: &mut Reader<'_>, load: &Object<'_>, workload: &dyn Workload) -> Settings {
    let own = workload.description().settings;
    for other in workloads::ALL.iter().map(|other| other.description()) {
        for key in other.settings.iter().map(|setting| setting.key) {
            if let Some(at) = load.key(key).filter(|_| own.iter().all(|it| it.key != key)) {
                let message = format!("`{key}` is only for the workload `{}`", other.name);
                reader.report(Diagnostic::error(message).at(at).help("leave it out"));
            }
        }
    }
    let values = own.iter().map(|setting| {
        let value = reader.field(load, setting.key, |reader, node| match setting.unit {
            Unit::Count(most) => Some(reader.whole(node, 1, most)?.value),
            Unit::Duration => Some(phase(reader, node)?.value.0),
        });
        (setting.key, value.unwrap_or(setting.default))
    });
    values.collect()
}

fn sticky(reader: &mut Reader<'_>, node: &Node) -> Option<Sticky> {
    match &node.value {
        Value::Scalar { text, .. } if is_word(text, "half") => Some(Sticky::Half),
        _ => Some(if reader.boolean(node)?.value { Sticky::All } else { Sticky::None }),
    }
}

fn value_size(reader: &mut Reader<'_>, node: &Node) -> Option<At<u32>> {
    reader.scalar(node, "a size such as 64KiB", |text| match scalar::size(text)? {
        size @ ..=VALUE_MAX => Ok(to_u32(size)),
        _ => Err(InvalidValue {
            why: "this value is too large".into(),
            help: "write at most 8MiB".into(),
        }),
    })
}

/// An exponent such as 1.1.
fn skew(reader: &mut Reader<'_>, node: &Node) -> Option<At<f64>> {
    reader.scalar(node, "an exponent such as 1.0", |text| match text.parse::<f64>() {
        Ok(skew) if (0.0..=5.0).contains(&skew) => Ok(skew),
        _ => Err(InvalidValue {
            why: format!("{} is not an exponent of Zipf's law", quote(text)),
            help: "write a number from 0 (evenly) to 5".into(),
        }),
    })
}

fn mix(
    reader: &mut Reader<'_>,
    node: &Node,
    workload: &dyn Workload,
) -> Option<Vec<(Function, u32)>> {
    let known: Vec<Function> = workload.description().mix.iter().map(|(f, _)| *f).collect();
    let mut mix = Vec::new();
    for (key, weight) in reader.entries(node, "`mix`", &[])? {
        let Some(function) = known.iter().find(|f| is_word(&key.text, f.word())) else {
            let words: Vec<&str> = known.iter().map(Function::word).collect();
            let message = format!("this workload has no operation {}", quote(&key.text));
            let help = did_you_mean(&key.text, words.iter().copied())
                .unwrap_or_else(|| format!("it has {}", words.join(", ")));
            reader.report(Diagnostic::error(message).at(key.span).help(help));
            continue;
        };
        if let Some(weight) = reader.whole(weight, 0, 1_000_000) {
            mix.push((*function, to_u32(weight.value)));
        }
    }
    if mix.iter().all(|(_, weight)| *weight == 0) {
        let message = "this mix has no operation";
        reader.report(Diagnostic::error(message).at(node.span).help("give at least one a weight"));
        return None;
    }
    Some(mix)
}
