//! Checks what comes from another host, which has not passed the parser of rule files here.
//!
//! Indexes have to exist, sizes and times have the parser's limits, and names and paths cannot be
//! taken for options or lead elsewhere. Each error names the value that is not valid.

use super::messages::{ControllerCommand, HostEvent, RequestBody, Step};
use raftq_common::text::is_hidden;
use raftq_common::time::Nanos;
use raftq_core::engine::SeenTransition;
use raftq_core::packet::{LinkId, NODES_MAX, NodeId};
use raftq_core::rules::host_faults::{HostFault, Needs};
use raftq_core::rules::table::{
    Action, COPIES_MAX, Corrupt, Delay, Distribution, Hold, Node, NodeBits, OpenSet, PATTERN_MAX,
    PATTERNS_MAX, Part, Place, RANDOM_RULES_MAX, RULE_LINKS_MAX, RULES_MAX, Rule, Slot,
    TRIGGERS_MAX, Until, Window,
};
use raftq_core::rules::{Table, VALUES_MAX};
use raftq_harness::cluster::NodeAction;
use raftq_nemesis::foreign::NodeRequest;
use std::collections::HashSet;
use std::net::IpAddr;
use std::path::{Component, Path};
use std::time::Duration;

/// The shortest `--fleet-timeout`.
pub const PATIENCE_MIN: Nanos = Nanos::from_millis(300);

/// The longest name or path, in bytes.
const TEXT_MAX: usize = 4_096;

/// The most addresses of a node that has moved.
const ADDRESSES_MAX: usize = 64;

/// The most actions of a rule.
const ACTIONS_MAX: usize = 16;

/// Longer times could overflow when they are added.
const TIME_MAX: Duration = Duration::from_hours(20 * 366 * 24);

/// The error says which value is not valid.
pub(super) type Valid = Result<(), String>;

/// A request to an agent. Indexes of nodes are checked where their number is known.
pub(super) fn request(asked: &RequestBody) -> Valid {
    match asked {
        RequestBody::Find { nodes: all, .. } => nodes(all),
        RequestBody::Join { timeout, .. } => must(*timeout >= PATIENCE_MIN, "the timeout"),
        RequestBody::Start(at) => must(Duration::from(*at) <= TIME_MAX, "the time of the start"),
        RequestBody::Attach(attach) => {
            let title = attach.capture.as_ref().map_or(0, |capture| capture.title.len());
            must(u16::try_from(title).is_ok(), "the title of the capture")
        }
        RequestBody::Node(_, NodeRequest::Act(_, NodeAction::Inject(fault))) => {
            let needs = fault.fault.get().properties().needs;
            must(needs == Needs::Nothing, "a disk fault of a node that raftq did not start")?;
            host_fault(&fault.fault)
        }
        RequestBody::Prepare { places, node, .. } => {
            must(places.len() <= NODES_MAX && *node < places.len(), "the node")?;
            places.iter().try_for_each(|place| {
                must(is_text(&place.name) && place.netns.is_none(), "the place of a node")?;
                directory(&place.data)
            })
        }
        RequestBody::Fetch { file, .. } => file_of_run(file),
        RequestBody::Experiment(Step::Act(NodeAction::Inject(fault))) => host_fault(&fault.fault),
        RequestBody::Experiment(Step::Call { limit, .. }) => {
            must(*limit <= TIME_MAX, "the timeout")
        }
        _ => Ok(()),
    }
}

/// An order in a run with so many nodes.
pub(super) fn order(order: &ControllerCommand, count: usize) -> Valid {
    match order {
        ControllerCommand::Adopt(next) => {
            must(next.nodes.len() == count, "the number of nodes")?;
            table(next)
        }
        ControllerCommand::Silence { nodes, .. } => node_set(*nodes, count),
        ControllerCommand::EndSilence { node: id, .. } | ControllerCommand::Called(_, id) => {
            node(*id, count)
        }
        ControllerCommand::Hear { seen, .. } => transition(seen, count),
        ControllerCommand::Moved(id, addresses) => moved(*id, addresses, count),
        ControllerCommand::StartAfter(time) => {
            must(Duration::from(*time) <= TIME_MAX, "the time of the start")
        }
        ControllerCommand::QueueAll(_)
        | ControllerCommand::AllWiped
        | ControllerCommand::Observe
        | ControllerCommand::End => Ok(()),
    }
}

/// An agent's news about this table.
pub(super) fn news(news: &HostEvent, table: &Table) -> Valid {
    let count = table.nodes.len();
    let rule = |rule: &u16| must(usize::from(*rule) < table.rules.len(), "the rule");
    let link = |link: LinkId| must(usize::from(link.0) < table.links(), "the link");
    match news {
        HostEvent::Edge(edge) => rule(&edge.rule),
        HostEvent::Adopted { active, .. } => active.iter().try_for_each(rule),
        HostEvent::Transition(seen) => transition(seen, count),
        HostEvent::Reached(reached) => {
            let has_leader = reached.needs.is_none_or(|it| usize::from(it.leader.0) < count);
            rule(&reached.rule).and(link(reached.link)).and(must(has_leader, "the leader"))
        }
        HostEvent::Moved(id, addresses) => moved(*id, addresses, count),
        HostEvent::Silenced(silenced) => {
            silenced.by.map_or(Ok(()), link)?;
            node_set(silenced.nodes, count)
        }
        HostEvent::SilenceOver(_, id, _) => node(*id, count),
        HostEvent::Warning(_)
        | HostEvent::Dropped(_)
        | HostEvent::Observes
        | HostEvent::Ended(_) => Ok(()),
    }
}

pub(super) fn table(table: &Table) -> Valid {
    nodes(&table.nodes)?;
    let (count, rules) = (table.nodes.len(), &table.rules);
    must(count > 0, "the number of nodes")?;
    must(rules.len() <= RULES_MAX && table.faults.len() <= RULES_MAX, "the number of rules")?;
    let fits = |len: usize, most: usize| (1..=most).contains(&len);
    let patterns = &table.patterns;
    must(patterns.len() <= PATTERNS_MAX, "the number of patterns")?;
    must(patterns.iter().all(|it| fits(it.bytes.len(), PATTERN_MAX)), "a pattern")?;
    let mut distributions = table.distributions.iter();
    must(distributions.all(|it| fits(it.values().len(), VALUES_MAX)), "a distribution")?;
    for (i, one) in rules.iter().enumerate() {
        rule(one, table).map_err(|what| format!("{what} of rule {}", i + 1))?;
    }
    let of_kind = |is: fn(&Rule) -> bool| rules.iter().filter(|rule| is(rule)).count();
    must(of_kind(Rule::is_random) <= RANDOM_RULES_MAX, "the number of random rules")?;
    must(of_kind(|rule| rule.trigger().is_some()) <= TRIGGERS_MAX, "the number of triggers")?;
    let links: usize = rules.iter().map(|rule| rule.links.len()).sum();
    must(links <= RULE_LINKS_MAX, "the number of links")?;
    table.faults.iter().try_for_each(|fault| {
        fault.nodes.iter().try_for_each(|id| node(*id, count))?;
        fault.words.iter().try_for_each(|set| node_set(set.named, count))?;
        fault.host.iter().try_for_each(host_fault)?;
        window(&fault.window)
    })
}

/// A directory on an agent's host. Adapters put it into command lines, so it has no character that
/// means something to a shell.
pub(super) fn directory(path: &Path) -> Valid {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+@".contains(c);
    let is_plain = path.to_str().is_some_and(|text| is_text(text) && text.chars().all(is_plain));
    let goes_up = path.components().any(|part| part == Component::ParentDir);
    must(is_plain && path.is_absolute() && !goes_up, "the directory of a node")
}

/// The name of a file in the directory of a run, or in its `nodes/`.
pub(super) fn file_of_run(name: &str) -> Valid {
    let name = name.strip_prefix("nodes/").unwrap_or(name);
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    must(is_plain && (1..=64).contains(&name.len()) && !name.starts_with('.'), "the name of a file")
}

pub(super) fn node(id: NodeId, count: usize) -> Valid {
    must(usize::from(id.0) < count, "the node")
}

/// Whether a name fits into a line of output.
pub(super) fn is_text(text: &str) -> bool {
    (1..=TEXT_MAX).contains(&text.len()) && !text.chars().any(|c| c.is_control() || is_hidden(c))
}

pub(super) fn must(is_valid: bool, what: &str) -> Valid {
    if is_valid { Ok(()) } else { Err(what.to_owned()) }
}

fn moved(id: NodeId, addresses: &[IpAddr], count: usize) -> Valid {
    let are_known = addresses.iter().all(|ip| !ip.is_unspecified());
    must(are_known && addresses.len() <= ADDRESSES_MAX, "the address").and(node(id, count))
}

fn nodes(all: &[Node]) -> Valid {
    must(all.len() <= NODES_MAX, "the number of nodes")?;
    let mut seen = HashSet::new();
    for (i, node) in all.iter().enumerate() {
        let is_unique = node.endpoints.iter().all(|end| end.port > 0 && seen.insert(*end));
        must(is_unique && !node.endpoints.is_empty(), "the address")
            .and_then(|()| must(node.name.len() <= TEXT_MAX, "the name"))
            .and_then(|()| place(&node.place))
            .map_err(|what| format!("{what} of node {}", i + 1))?;
    }
    Ok(())
}

fn place(place: &Place) -> Valid {
    match place {
        Place::Unsaid | Place::Pid(_) => Ok(()),
        Place::Container(name) => {
            let is_option = name.trim_start_matches('/').starts_with('-');
            must(is_text(name) && !is_option, "the container")
        }
        Place::Unit(name) => must(raftq_kernel::systemd::is_name(name), "the unit"),
        // Opening a pipe would wait, and opening a device can have effects.
        Place::Netns(name) => {
            let is_special =
                name.contains('/') && Path::new(name).metadata().is_ok_and(|it| !it.is_file());
            must(is_text(name) && !is_special, "the network namespace")
        }
    }
}

fn rule(rule: &Rule, table: &Table) -> Valid {
    let are_known = rule.links.iter().all(|link| usize::from(link.0) < table.links());
    must(are_known && rule.links.is_sorted_by(|a, b| a.0 < b.0), "a link")?;
    let pattern = rule.filter.narrow.pattern;
    must(pattern.is_none_or(|i| usize::from(i) < table.patterns.len()), "the pattern")?;
    must(rule.filter.every_nth != Some(0), "`every_nth`")?;
    for sides in rule.sides.iter().chain(&rule.words) {
        let known = |set: &OpenSet| node_set(set.named, table.nodes.len());
        [&sides.from, &sides.to, &sides.node].into_iter().try_for_each(known)?;
    }
    must((1..=ACTIONS_MAX).contains(&rule.actions.len()), "the number of actions")?;
    must(rule.actions.iter().all(|one| is_action(one, table)), "an action")?;
    window(&rule.window)
}

fn is_action(action: &Action, table: &Table) -> bool {
    match *action {
        Action::Delay(delay) | Action::Slot(Slot { every: delay, .. }) => {
            let Delay { by, jitter, distribution, .. } = delay;
            let is_known = match distribution {
                Distribution::Table { index, .. } => usize::from(index) < table.distributions.len(),
                _ => true,
            };
            is_known && Duration::from(by.max(jitter)) <= TIME_MAX
        }
        Action::Duplicate(duplicate) => duplicate.count <= COPIES_MAX,
        Action::Corrupt(Corrupt { part: Part::Bytes { from, to }, .. }) => from <= to,
        Action::Rate(rate) => rate.bits > 0,
        Action::Hold(Hold { until: Until::Rule(i), .. }) => usize::from(i) < table.rules.len(),
        Action::Trigger(trigger) => {
            usize::from(trigger.fault) < table.faults.len()
                && node_set(trigger.nodes, table.nodes.len()).is_ok()
        }
        _ => true,
    }
}

/// A shorter period would keep the verdict loop busy, at real-time priority.
fn window(window: &Window) -> Valid {
    must(window.every.is_none_or(|every| every >= Nanos::from_millis(1)), "`every`")
}

fn host_fault(fault: &HostFault) -> Valid {
    must(fault.get().is_valid(), "the setting of a fault")
}

fn transition(seen: &SeenTransition, count: usize) -> Valid {
    node(seen.transition.as_message(seen.group).0, count)
}

fn node_set(nodes: NodeBits, count: usize) -> Valid {
    must(nodes.bit_width() as usize <= count, "a node")
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_core::engine::Reached;
    use raftq_core::rules::Inputs;

    #[test]
    fn what_the_parser_accepts_is_valid() {
        let mut tables = 0;
        for directory in ["rules", "crates/core/tests/lint"] {
            let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(directory);
            for file in std::fs::read_dir(directory).expect("examples") {
                let path = file.expect("an entry").path();
                let compiled = Inputs::read(&path, None, &[]).map(Inputs::compile);
                if let Ok(Ok(compiled)) = compiled {
                    assert_eq!(table(&compiled.table), Ok(()), "{}", path.display());
                    tables += 1;
                }
            }
        }
        assert!(tables > 10, "only {tables} examples were read");
    }

    #[test]
    fn what_the_parser_cannot_produce_is_named() {
        let text = "cluster: { nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1 } }\n\
                    rules: [{ from: a, do: { rate: 1mbit } }]\n";
        let right = raftq_core::rules::compile("rules", text, &[]).expect("it is right").table;
        let refused = |change: fn(&mut Table)| {
            let mut changed = right.clone();
            change(&mut changed);
            order(&ControllerCommand::Adopt(Box::new(changed)), 2).expect_err("it is not valid")
        };
        assert_eq!(refused(|t| t.nodes.truncate(1)), "the number of nodes");
        assert_eq!(refused(|t| t.nodes[1].endpoints.clear()), "the address of node 2");
        let said = refused(|t| t.nodes[0].place = Place::Container("--help".into()));
        assert_eq!(said, "the container of node 1");
        let said = refused(|t| t.nodes[0].place = Place::Netns("/dev/null".into()));
        assert_eq!(said, "the network namespace of node 1");
        assert_eq!(refused(|t| t.rules[0].links.push(LinkId(4))), "a link of rule 1");
        assert_eq!(refused(|t| t.rules[0].window.every = Some(Nanos(0))), "`every` of rule 1");
        let said = refused(|t| t.rules[0].filter.narrow.pattern = Some(0));
        assert_eq!(said, "the pattern of rule 1");
        let said = refused(|t| {
            t.rules[0].actions =
                vec![Action::Hold(Hold { until: Until::Rule(1), reversed: false, is_late: false })];
        });
        assert_eq!(said, "an action of rule 1");
        let silence =
            ControllerCommand::Silence { fault: 0, nodes: 4, drops_held: false, except: None };
        assert_eq!(order(&silence, 2), Err("a node".into()));
        let said = news(&HostEvent::Adopted { at: Nanos(0), active: vec![1] }, &right);
        assert_eq!(said, Err("the rule".into()));
        let reached = Reached { rule: 0, link: LinkId(4), at: Nanos(0), needs: None };
        assert_eq!(news(&HostEvent::Reached(reached), &right), Err("the link".into()));
    }

    #[test]
    fn a_directory_is_a_plain_absolute_path() {
        assert_eq!(directory(Path::new("/dev/shm/rqagent-7-99-0/data")), Ok(()));
        for path in ["", "data", "/tmp/../etc", "/tmp/a b", "/tmp/$HOME", "/tmp/a\nb"] {
            assert!(directory(Path::new(path)).is_err(), "{path:?}");
        }
    }
}
