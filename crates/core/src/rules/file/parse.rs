//! Reads the parts of a [`RuleFile`] from the tree of a text.
//!
//! Checks each value by itself: keys, types, words, durations. `compile/` checks values in
//! combination. A wrong value is reported and left out, and reading continues.

use super::{
    At, Between, Cluster, Group, Named, NodeEntry, NodeFields, NodeSet, PhaseEntry, Range,
    RuleEntry, RuleFile, SWITCH,
};
use crate::rules::model::names::{NAME_MAX, unfit_name};
use crate::rules::table::Window;
use crate::rules::{actions, conditions};
use crate::yaml::diagnostic::{Diagnostic, quote};
use crate::yaml::document::{Node, Value};
use crate::yaml::reader::{Object, Reader, kind};
use crate::yaml::validate::is_word;
use std::collections::HashMap;
use std::net::SocketAddr;

/// The keys of a rule file.
pub const FILE_KEYS: &[&str] = &[
    "cluster",
    "groups",
    "nodes",
    "seed",
    "phases",
    "rules",
    "steps",
    "rounds",
    "optional_steps",
    "short_waits",
    "require_steady_state",
    "probe",
];
pub(crate) const CLUSTER_FILE_KEYS: &[&str] = &["cluster", "groups"];
pub(crate) const CLUSTER_KEYS: &[&str] = &[
    "nodes",
    "compose",
    "statefulset",
    "selector",
    "namespace",
    "port",
    "optional",
    "learners",
    "max_rate",
    "unattributed",
    "protocol",
    "group",
];
pub(crate) const NODE_KEYS: &[&str] =
    &["at", "netns", "pid", "container", "service", "pod", "unit"];
pub(crate) const RULE_KEYS: &[&str] = &[
    "name", "from", "to", "between", "node", "where", "do", "in", "at", "on", "after", "for",
    "every", "times", "optional",
];
pub(crate) const PHASE_KEYS: &[&str] = &["name", "for", "at", "overlap"];

/// Reads a cluster file: `cluster`, and optionally `groups`.
pub(crate) fn cluster_file(reader: &mut Reader<'_>, root: &Node) -> Option<RuleFile> {
    let object = reader.object(root, "a cluster file", CLUSTER_FILE_KEYS)?;
    reader.require(&object, "cluster", "a cluster file", "write `cluster:` and its `nodes:`");
    Some(RuleFile {
        cluster: reader.field(&object, "cluster", cluster),
        groups: reader.field(&object, "groups", groups).unwrap_or_default(),
        ..RuleFile::default()
    })
}

pub(super) fn cluster(reader: &mut Reader<'_>, node: &Node) -> Option<Cluster> {
    let object = reader.object(node, "`cluster`", CLUSTER_KEYS)?;
    let ways = ["nodes", "compose", "statefulset", "selector"].map(|key| object.key(key));
    let keys: Vec<_> = CLUSTER_KEYS.iter().filter(|key| object.key(key).is_some()).collect();
    match ways.into_iter().flatten().collect::<Vec<_>>()[..] {
        // The nodes come from the command line.
        [] if !keys.is_empty() && keys.iter().all(|key| ["optional", "learners"].contains(key)) => {
        }
        [] => {
            reader.require(&object, "nodes", "`cluster`", "write `nodes: { n1: 10.77.0.1:2380 }`");
        }
        [first, second, ..] => {
            let wrong = Diagnostic::error("the nodes of the cluster are given twice").at(second);
            let help = "keep one of nodes, compose, statefulset and selector";
            reader.report(wrong.first(first).help(help));
        }
        _ => {}
    }
    if let (Some(at), [.., None, None]) = (object.key("namespace"), ways) {
        let wrong = Diagnostic::error("`namespace` belongs to `statefulset` or `selector`");
        reader.report(wrong.at(at).help("for a single pod write `pod: NAMESPACE/NAME`"));
    }
    Some(Cluster {
        span: node.span,
        compose: reader.field(&object, "compose", Reader::text),
        statefulset: reader.field(&object, "statefulset", Reader::text),
        selector: reader.field(&object, "selector", Reader::text),
        namespace: reader.field(&object, "namespace", Reader::text),
        port: reader.field(&object, "port", |r, node| r.whole(node, 1, u16::MAX.into())),
        nodes: reader.field(&object, "nodes", nodes).unwrap_or_default(),
        optional: reader.field(&object, "optional", Reader::node_set),
        learners: reader.field(&object, "learners", Reader::node_set),
        max_rate: reader.field(&object, "max_rate", Reader::whole_u32),
        unattributed: reader.field(&object, "unattributed", Reader::word),
        protocol: reader.field(&object, "protocol", super::protocol::protocol),
        has_no_protocol: object.get("protocol").is_none(),
        group: reader.field(&object, "group", Reader::text),
    })
}

fn nodes(reader: &mut Reader<'_>, node: &Node) -> Option<Named<NodeEntry>> {
    let entries = reader.entries(node, "`nodes`", &[])?;
    let read = |(key, node): &(_, Node)| {
        let name: At<String> = name_of(reader, key, "a node");
        let before = reader.sink.errors();
        reader.path.push(name.value.clone().into());
        let fields = node_fields(reader, node, &name.value);
        reader.path.pop();
        let fields = fields.filter(|_| reader.sink.errors() == before);
        (name, NodeEntry { fields })
    };
    Some(entries.iter().map(read).collect())
}

fn node_fields(reader: &mut Reader<'_>, node: &Node, name: &str) -> Option<NodeFields> {
    const HELP: &str = "write its peer address and port, such as 10.77.0.1:2380";
    let without = || Diagnostic::error(format!("node {} has no address", quote(name))).help(HELP);
    let empty = matches!(&node.value, Value::List(items) if items.is_empty());
    if node.is_null() || empty {
        reader.report(without().at(node.span));
        return None;
    }
    if !matches!(node.value, Value::Map(_)) {
        let at = reader.one_or_list(node, address)?;
        return Some(NodeFields { at, ..NodeFields::default() });
    }
    let object = reader.object(node, "a node", NODE_KEYS)?;
    let at = object.get("at");
    let is_named =
        ["container", "service", "pod", "unit"].iter().any(|key| object.get(key).is_some());
    if at.map_or(!is_named, |at| {
        at.is_null() || matches!(&at.value, Value::List(items) if items.is_empty())
    }) {
        reader.report(without().at(object.key("at").unwrap_or(node.span)));
        return None;
    }
    let at = reader.field(&object, "at", |r, node| r.one_or_list(node, address));
    let fields = NodeFields {
        at: at.unwrap_or_default(),
        netns: reader.field(&object, "netns", Reader::text),
        pid: reader.field(&object, "pid", Reader::whole_u32),
        container: reader.field(&object, "container", Reader::text),
        service: reader.field(&object, "service", Reader::text),
        pod: reader.field(&object, "pod", Reader::text),
        unit: reader.field(&object, "unit", Reader::text),
    };
    let places = ["netns", "pid", "container", "service", "pod", "unit"].map(|key| object.key(key));
    let said: Vec<_> = places.into_iter().flatten().collect();
    if let [first, second, ..] = said.as_slice() {
        let message = format!("node {} is in two places", quote(name));
        let help = "keep one of netns, pid, container, service, pod and unit";
        reader.report(Diagnostic::error(message).at(*second).first(*first).help(help));
    }
    Some(fields)
}

fn address(reader: &mut Reader<'_>, node: &Node) -> Option<At<String>> {
    if let Value::List(_) | Value::Map(_) = node.value {
        let message = format!("expected an address, found {}", kind(node));
        let help = "an IPv6 address in brackets needs quotes: \"[fd00::1]:2380\"";
        reader.report(Diagnostic::error(message).at(node.span).help(help));
        return None;
    }
    reader.text(node)
}

/// The sets of `groups` and of `nodes`, which mean the same.
pub(crate) fn named_sets(reader: &mut Reader<'_>, object: &Object<'_>) -> Named<Group> {
    let mut all = reader.field(object, "groups", groups).unwrap_or_default();
    let taken: HashMap<_, _> =
        all.iter().map(|(name, _)| (name.value.clone(), name.span)).collect();
    for (name, group) in reader.field(object, "nodes", groups).unwrap_or_default() {
        let has_address =
            |set: &NodeSet| set.names.iter().any(|it| it.value.parse::<SocketAddr>().is_ok());
        if matches!(&group, Group::Nodes(set) if has_address(set)) {
            let wrong = Diagnostic::error("addresses of nodes belong into `cluster`");
            reader.report(wrong.at(name.span).help("indent `nodes:` below `cluster:`"));
            break;
        }
        if let Some(first) = taken.get(&name.value) {
            let wrong = Diagnostic::error(format!("{} is also in `groups`", quote(&name.value)));
            reader.report(wrong.at(name.span).first(*first).help("keep one of the two"));
            continue;
        }
        all.push((name, group));
    }
    all
}

fn groups(reader: &mut Reader<'_>, node: &Node) -> Option<Named<Group>> {
    let entries = reader.entries(node, "`groups`", &[])?;
    let read = |(key, node): &(_, Node)| {
        let name = name_of(reader, key, "a group");
        reader.path.push(name.value.clone().into());
        let group = match &node.value {
            _ if node.is_null() => Group::Asked,
            _ => reader.node_set(node).map_or(Group::Broken, Group::Nodes),
        };
        reader.path.pop();
        (name, group)
    };
    Some(entries.iter().map(read).collect())
}

/// The name of a node or group, which must be valid in a set and in `--set`.
pub(super) fn name_of(
    reader: &mut Reader<'_>,
    key: &crate::yaml::document::Key,
    what: &str,
) -> At<String> {
    if let Some(why) = unfit_name(&key.text) {
        let message = format!("{} cannot be the name of {what}: {why}", quote(&key.text));
        let help = "use up to 64 letters, digits, `-`, `_` and `.`";
        reader.report(Diagnostic::error(message).at(key.span).help(help));
    }
    At { value: key.text.clone(), span: key.span }
}

pub(crate) fn rules(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<RuleEntry>> {
    let Value::List(items) = &node.value else {
        let message = format!("`rules` is a list, not {}", kind(node));
        let help = "begin each rule with `- name: ...`";
        reader.report(Diagnostic::error(message).at(node.span).help(help));
        return None;
    };
    let path = std::mem::take(&mut reader.path);
    let rules = items.iter().enumerate().filter_map(|(i, item)| rule(reader, item, i)).collect();
    reader.path = path;
    reader.rule = None;
    Some(rules)
}

pub(crate) fn phases(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<PhaseEntry>> {
    let Value::List(items) = &node.value else {
        let message = format!("`phases` is a list, not {}", kind(node));
        let help = "begin each phase with `- name: ...` and its length: `for: 10s`";
        reader.report(Diagnostic::error(message).at(node.span).help(help));
        return None;
    };
    Some(items.iter().filter_map(|item| phase(reader, item)).collect())
}

fn phase(reader: &mut Reader<'_>, node: &Node) -> Option<PhaseEntry> {
    let object = reader.object(node, "a phase", PHASE_KEYS)?;
    reader.require(&object, "name", "a phase", "write `name: before`");
    reader.require(&object, "for", "a phase", "write how long it lasts, such as for: 10s");
    Some(PhaseEntry {
        span: node.span,
        name: reader.field(&object, "name", |r, node| checked_name(r, node, "a phase")),
        r#for: reader.field(&object, "for", Reader::range),
        at: reader.field(&object, "at", Reader::range),
        overlap: reader.field(&object, "overlap", Reader::duration),
    })
}

fn rule(reader: &mut Reader<'_>, node: &Node, index: usize) -> Option<RuleEntry> {
    reader.rule = Some(rule_name(node, index));
    let before = reader.sink.errors();
    let object = reader.object(node, "a rule", RULE_KEYS)?;
    reader.require(&object, "do", "a rule", "write `do: drop`, or `do: { delay: 20ms }`");
    let entry = rule_fields(reader, &object, node);
    Some(RuleEntry { broken: reader.sink.errors() > before, ..entry })
}

/// Reads the keys that `object` has.
pub(super) fn rule_fields(reader: &mut Reader<'_>, object: &Object<'_>, node: &Node) -> RuleEntry {
    let entry = RuleEntry {
        span: node.span,
        broken: false,
        name: reader.field(object, "name", |r, node| checked_name(r, node, "a rule")),
        from: reader.field(object, "from", Reader::node_set),
        to: reader.field(object, "to", Reader::node_set),
        between: reader.field(object, "between", between),
        node: reader.field(object, "node", Reader::node_set),
        r#where: reader.field(object, "where", conditions::read),
        r#do: reader.field(object, "do", actions::read).unwrap_or_default(),
        r#in: reader.field(object, "in", Reader::text),
        at: reader.field(object, "at", start),
        on: reader.field(object, "on", Reader::word),
        after: reader.field(object, "after", Reader::duration),
        r#for: reader.field(object, "for", Reader::range),
        every: reader.field(object, "every", Reader::range),
        times: reader.field(object, "times", Reader::times),
        optional: reader.field(object, "optional", Reader::boolean),
    };
    directions(reader, object);
    entry
}

/// A time, or the word for a rule that waits to be switched on.
fn start(reader: &mut Reader<'_>, node: &Node) -> Option<At<Range>> {
    match &node.value {
        Value::Scalar { text, .. } if is_word(text, SWITCH) => {
            let switch = Range { low: Window::SWITCH, high: Window::SWITCH };
            Some(At { value: switch, span: node.span })
        }
        _ => reader.range(node),
    }
}

/// The name of a rule in messages, before it is known to be well-formed.
fn rule_name(node: &Node, index: usize) -> String {
    let Value::Map(entries) = &node.value else { return format!("rule {}", index + 1) };
    match entries.iter().find(|(key, _)| is_word(&key.text, "name")).map(|(_, node)| &node.value) {
        Some(Value::Scalar { text, .. }) if !text.is_empty() => text.clone(),
        _ => format!("rule {}", index + 1),
    }
}

fn checked_name(reader: &mut Reader<'_>, node: &Node, what: &str) -> Option<At<String>> {
    let name = reader.text(node)?;
    let bad = name.value.trim().is_empty() || name.value.chars().any(char::is_control);
    if bad || name.value.chars().count() > NAME_MAX {
        let help = "use up to 64 characters on one line";
        let message = format!("this cannot name {what}");
        reader.report(Diagnostic::error(message).at(node.span).help(help));
        return None;
    }
    Some(name)
}

/// Reports `between` together with `from` or `to`.
pub(super) fn directions(reader: &mut Reader<'_>, object: &Object<'_>) {
    let Some(between) = object.key("between") else { return };
    if let Some(other) = object.key("from").or(object.key("to")) {
        let (first, second) = (between.min(other), between.max(other));
        let help = "`between` means both directions; `from` and `to` mean one";
        reader.report(
            Diagnostic::error("`between` cannot be combined with `from` or `to`")
                .at(second)
                .first(first)
                .help(help),
        );
    }
}

pub(super) fn between(reader: &mut Reader<'_>, node: &Node) -> Option<Between> {
    let two = match &node.value {
        Value::List(items) => <&[Node; 2]>::try_from(items.as_slice()).ok(),
        _ => None,
    };
    let Some(two) = two else {
        let help = "write between: [a, b]; a side may be a list: between: [a, [b, c]]";
        reader.report(
            Diagnostic::error("`between` takes exactly two node sets").at(node.span).help(help),
        );
        return None;
    };
    let [one, other]: [Option<NodeSet>; 2] = two.each_ref().map(|side| reader.node_set(side));
    Some(Between { sides: [one?, other?], span: node.span })
}
