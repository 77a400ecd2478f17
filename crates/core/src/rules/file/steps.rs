//! `steps` as they are written, and how they are read.

use super::parse::{between, directions, name_of, rule_fields};
use super::{At, Named, NodeSet, RuleEntry};
use crate::rules::actions::Actions;
use crate::rules::conditions::{self, Where};
use crate::rules::table::Event;
use crate::rules::table::steps::{LoadChange, STEPS_MAX};
use crate::rules::values::schema_forms::forms;
use crate::time::Nanos;
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::{Node, Value};
use crate::yaml::reader::{Object, Reader, kind};
use crate::yaml::validate::is_word;
use crate::yaml::word::Word;
use schemars::{Schema, json_schema};

pub(crate) const KEYS: &[&str] = &[
    "name", "end", "let", "from", "to", "between", "node", "via", "where", "do", "until", "expect",
    "within", "for", "optional", "load",
];

/// The keys of `until`, in addition to those of `where`.
pub(crate) const SIDES: &[&str] = &["from", "to", "between"];

/// The step that ends an episode.
const HEAL: &str = "heal";
const COMMIT: &str = "commit";
const DONE: &str = "done";
const COMPARED: &str = "compared";

/// One step.
#[derive(Clone, Debug)]
pub(in crate::rules) struct StepEntry {
    /// Its name, and what it does, if anything. Its `for` is the length of the step.
    pub(in crate::rules) rule: RuleEntry,
    pub(in crate::rules) end: Vec<At<String>>,
    pub(in crate::rules) names: Named<NodeSet>,
    pub(in crate::rules) via: Option<NodeSet>,
    pub(in crate::rules) load: Option<LoadChange>,
    pub(in crate::rules) until: Option<At<Awaited>>,
    pub(in crate::rules) within: Option<At<Nanos>>,
}

/// What a step waits for.
#[derive(Clone, Debug)]
pub(in crate::rules) enum Awaited {
    Event(Event),
    /// A packet that this rule without actions matches.
    Packet(Box<RuleEntry>),
    Commit,
    ExpectedCommit,
    Done,
    Compared,
    Healed,
}

pub(crate) fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<StepEntry>> {
    let Value::List(items) = &node.value else {
        let message = format!("`steps` is a list, not {}", kind(node));
        reader.report(Diagnostic::error(message).at(node.span).help("begin each step with `- `"));
        return None;
    };
    if let Some(item) = items.get(STEPS_MAX) {
        let message = format!("{} steps exceed the limit of {STEPS_MAX}", items.len());
        reader.report(Diagnostic::error(message).at(item.span).help("divide them among runs"));
        return None;
    }
    let path = std::mem::take(&mut reader.path);
    let steps = items.iter().zip(1..).filter_map(|(item, n)| step(reader, item, n)).collect();
    (reader.path, reader.rule) = (path, None);
    Some(steps)
}

fn step(reader: &mut Reader<'_>, node: &Node, number: usize) -> Option<StepEntry> {
    reader.rule = Some(format!("step {number}"));
    let mut entry = StepEntry {
        rule: RuleEntry::empty(node.span),
        end: Vec::new(),
        names: Vec::new(),
        via: None,
        load: None,
        until: None,
        within: None,
    };
    if matches!(node.value, Value::Scalar { .. }) {
        entry.until = Some(
            reader
                .one_of(node, [(HEAL, ())])
                .map(|at| At { value: Awaited::Healed, span: at.span })?,
        );
        return Some(entry);
    }
    let before = reader.sink.errors();
    let object = reader.object(node, "a step", KEYS)?;
    entry.rule = rule_fields(reader, &object, node);
    entry.end =
        reader.field(&object, "end", |r, it| r.one_or_list(it, Reader::text)).unwrap_or_default();
    entry.names = reader.field(&object, "let", names).unwrap_or_default();
    entry.via = reader.field(&object, "via", Reader::node_set);
    let changes = LoadChange::ALL.map(|change| (change.word(), change));
    entry.load = reader.field(&object, "load", |r, it| r.one_of(it, changes)).map(|at| at.value);
    entry.within = reader.field(&object, "within", Reader::duration);
    let expected = reader.field(&object, "expect", |r, it| r.one_of(it, [(COMMIT, ())]));
    let expected = expected.map(|at| At { value: Awaited::ExpectedCommit, span: at.span });
    entry.until = reader.field(&object, "until", until).or(expected);
    if let Some(within) = &entry.within
        && within.value == Nanos::ZERO
        && object.key("expect").is_some()
    {
        let error = Diagnostic::error("no cluster can commit within 0s").at(within.span);
        reader.report(error.help("allow for an election, as in `within: 10s`"));
    }
    if let (Some(within), Some(At { value: Awaited::Compared, .. })) = (&entry.within, &entry.until)
    {
        let error = Diagnostic::error("a comparison has no `within`").at(within.span);
        reader.report(error.help("remove it; the scenario's `recovers_within` is its limit"));
    }
    combinations(reader, &object, node);
    entry.rule.broken = reader.sink.errors() > before;
    Some(entry)
}

/// Reports keys that contradict each other, and those that need another one.
fn combinations(reader: &mut Reader<'_>, object: &Object<'_>, node: &Node) {
    let first = |keys: &[&str]| keys.iter().find_map(|key| object.key(key));
    let mut refuse = |at, message: &str, help: &str| {
        if let Some(span) = at {
            reader.report(Diagnostic::error(message).at(span).help(help));
        }
    };
    let (waits, acts) = (first(&["until", "expect"]).is_some(), object.key("do").is_some());
    refuse(
        object.key("until").and(object.key("expect")),
        "a step waits for one thing",
        "write another step for the other",
    );
    refuse(
        object.key("load").filter(|_| acts),
        "a step does one thing",
        "change the load in a step of its own, without `until` or `for`",
    );
    refuse(
        object.key("for").filter(|_| waits),
        "`for` is the length of a step that waits for nothing",
        "write its time limit as `within`",
    );
    refuse(
        object.key("within").filter(|_| !waits),
        "`within` needs `until` or `expect`",
        "write the length of a step as `for`",
    );
    refuse(
        object.key("expect").filter(|_| object.key("within").is_none()),
        "`expect` needs a time limit",
        "add `within: 10s`",
    );
    refuse(
        first(&["from", "to", "between", "node", "via", "where"]).filter(|_| !acts),
        "this step has no `do`",
        "add an action; what a step waits for belongs into `until`",
    );
    refuse(
        object.key("node").and(first(&["from", "to", "between", "where"])),
        "a fault of a step is done when the step begins",
        "wait for the packet in the step before, with `until`, and write `node: sender`",
    );
    refuse(
        first(&["do", "load", "end", "let", "until", "expect", "for"]).xor(Some(node.span)),
        "this step does nothing",
        "write `do`, `until`, `for`, `let` or `end`",
    );
}

fn names(reader: &mut Reader<'_>, node: &Node) -> Option<Named<NodeSet>> {
    let entries = reader.entries(node, "`let`", &[])?;
    let read =
        |(key, nodes): &(_, Node)| Some((name_of(reader, key, "nodes"), reader.node_set(nodes)?));
    Some(entries.iter().filter_map(read).collect())
}

fn until(reader: &mut Reader<'_>, node: &Node) -> Option<At<Awaited>> {
    let span = node.span;
    if let Value::Scalar { text, .. } = &node.value {
        if is_word(text, COMMIT) {
            return Some(At { value: Awaited::Commit, span });
        }
        if is_word(text, COMPARED) {
            return Some(At { value: Awaited::Compared, span });
        }
        if is_word(text, DONE) {
            return Some(At { value: Awaited::Done, span });
        }
        let events = Event::WORDS.iter().map(|(word, event)| (*word, Some(*event)));
        let event = reader
            .one_of(node, events.chain([COMMIT, DONE, COMPARED].map(|it| (it, None))))?
            .value?;
        return Some(At { value: Awaited::Event(event), span });
    }
    let object = reader.object(node, "`until`", &[SIDES, conditions::KEYS].concat())?;
    directions(reader, &object);
    let rule = RuleEntry {
        from: reader.field(&object, "from", Reader::node_set),
        to: reader.field(&object, "to", Reader::node_set),
        between: reader.field(&object, "between", between),
        r#where: Some(conditions::fields(reader, &object)),
        ..RuleEntry::empty(span)
    };
    Some(At { value: Awaited::Packet(Box::new(rule)), span })
}

forms!(StepEntry, "Step", |generator| {
    let nodes = generator.subschema_for::<NodeSet>();
    let sides = generator.subschema_for::<(NodeSet, NodeSet)>();
    let with = |of: &Schema, about: &str| json_schema!({ "description": about, "allOf": [of] });
    let from = with(&nodes, "The senders. Default: `any`.");
    let to = with(&nodes, "The receivers. Default: `any`.");
    let between = with(&sides, "Both directions between two sets. Replaces `from` and `to`.");
    let mut packet = Where::json_schema(generator).to_value();
    for (key, schema) in SIDES.iter().zip([&from, &to, &between]) {
        packet["properties"][*key] = schema.clone().to_value();
    }
    packet["description"] = "A packet or a message, with the conditions of `where`.".into();
    let (time, name) = (generator.subschema_for::<Nanos>(), json_schema!({ "type": "string" }));
    let fields = json_schema!({
        "type": "object",
        "additionalProperties": false,
        "properties": {
            "name": with(&name, "Its name in all output, and for `end`. Default: `step N`."),
            "end": {
                "description": "The steps whose rules and faults end now, or `all`.",
                "anyOf": [name, { "type": "array", "items": name }],
            },
            "let": {
                "description": "Names for nodes, such as `old: leader`, for all later steps.",
                "type": "object",
                "additionalProperties": nodes,
            },
            "from": from,
            "to": to,
            "between": between,
            "node": with(&nodes, "The nodes on which an action such as `kill` is performed."),
            "via": with(&nodes, "The node that is asked for the change, once."),
            "where": with(&generator.subschema_for::<Where>(), "Which packets. Default: all."),
            "do": {
                "description": "One action, or a list of actions in order. They end with the \
                                step if it waits, or else at an `end`, a `heal` or the end of all \
                                steps.",
                "allOf": [generator.subschema_for::<Actions>()],
            },
            "load": {
                "description": "The clients send no request, only reads, a burst, or only writes.",
                "enum": LoadChange::ALL.map(LoadChange::word),
            },
            "until": {
                "description": "What ends the step, and with it its rule or fault.",
                "anyOf": [
                    generator.subschema_for::<Event>(),
                    { "enum": [COMMIT, DONE, COMPARED] },
                    packet,
                ],
            },
            "expect": {
                "description": "As `until`, but `progress` is violated if it does not come.",
                "const": COMMIT,
            },
            "within": with(&time, "The time limit of `until` or `expect`."),
            "for": with(&time, "The length of a step without `until`."),
            "optional": {
                "description": "Whether the step may act on no packet or node. Default: `false`.",
                "type": "boolean",
            },
        },
    });
    let heal = "Ends everything, and waits until all members have caught up.";
    json_schema!({ "anyOf": [fields, { "const": HEAL, "description": heal }] })
});
