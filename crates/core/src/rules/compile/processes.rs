//! Rules about processes: their nodes, actions and times.
//!
//! With links or `where`, a packet triggers the action. Then the entry becomes a fault and also a
//! packet rule, which is armed at its time and triggers the fault once.

use super::sets::{Known, Sets, Side};
use super::times::{self, Clock};
use crate::packet::NodeId;
use crate::rules::actions::Written;
use crate::rules::file::RuleEntry;
use crate::rules::table::{Action, Fault, OpenSet, ProcessAction, Rule, Trigger, Window};
use crate::time::Nanos;
use crate::yaml::diagnostic::{Diagnostic, Sink};
use raftq_common::number::to_u16;

/// Whether an entry is about processes, not packets.
pub(crate) fn is_meant(entry: &RuleEntry) -> bool {
    entry.node.is_some()
        || entry
            .r#do
            .iter()
            .any(|step| matches!(step.value, Written::Process(_) | Written::Host(_)))
}

/// Whether a packet triggers it.
pub(crate) fn is_triggered(entry: &RuleEntry) -> bool {
    let links = entry.from.is_some() || entry.to.is_some() || entry.between.is_some();
    is_meant(entry) && (links || entry.r#where.is_some() || entry.on.is_some())
}

/// The nodes of a fault as they are written; [`fault`] reports errors in them.
pub(crate) fn open_node(entry: &RuleEntry, sets: &mut Sets<'_>) -> OpenSet {
    let side = Side { set: entry.node.as_ref(), field: "node" };
    let known = entry.on.map_or(Known::AtStart, |on| Known::AtEvent(on.value));
    let node = side.set.and_then(|_| sets.open_side(side, known, "", &mut Sink::default()));
    node.unwrap_or_default()
}

/// The rule whose first packet triggers a fault, which has this index in the table.
pub(crate) fn trigger(entry: &RuleEntry, rule: Rule, fault: &Fault, index: usize) -> Rule {
    let named = |bits, node: &NodeId| bits | 1 << node.0;
    let trigger = Trigger {
        fault: to_u16(index),
        nodes: entry.node.as_ref().map_or(0, |_| fault.nodes.iter().fold(0, named)),
        drops_held: fault.action.takes_host_down(),
    };
    Rule { actions: vec![Action::Trigger(trigger)], ..rule }
}

/// Compiles a fault. `None` if there is an error, which is then reported.
pub(crate) fn fault(
    entry: &RuleEntry,
    name: String,
    sets: Option<&mut Sets<'_>>,
    clock: Clock<'_>,
    sink: &mut Sink,
) -> Option<Fault> {
    let before = sink.errors();
    let mut words = None;
    let nodes = sets.and_then(|sets| {
        if entry.node.is_none() && is_triggered(entry) {
            return Some(0);
        }
        let side = Side { set: Some(entry.node.as_ref()?), field: "node" };
        let (bits, rest) = if let Some(on) = entry.on {
            // The engine finds out which nodes the words mean.
            let open = sets.open_side(side, Known::AtEvent(on.value), &name, sink)?;
            (open.named, open.rest)
        } else {
            words = Some(open_node(entry, sets)).filter(|open| !open.words.is_empty());
            sets.side(side, &name, sink)?
        };
        if rest {
            let wrong = Diagnostic::error("`rest` has no other side here").help("name the nodes");
            sink.push(wrong.at(entry.node.as_ref()?.span).rule(name.as_str()).field("node"));
        }
        if bits & sets.clients() != 0 {
            let wrong = Diagnostic::error("`clients` have no process that a fault could act on")
                .help("name them in `from`, `to` or `between`");
            sink.push(wrong.at(entry.node.as_ref()?.span).rule(name.as_str()).field("node"));
        }
        Some(bits)
    });
    if entry.broken {
        return None;
    }
    let mut push = |wrong: Diagnostic| sink.push(wrong.rule(name.as_str()));
    let window = fault_window(entry, &name, clock, &mut push);
    let action = match entry.r#do.as_slice() {
        [step] => match &step.value {
            Written::Process(action) => Some((*action, None)),
            Written::Host(fault) => {
                Some((ProcessAction::Host(fault.action()), Some(fault.clone())))
            }
            _ => None,
        },
        _ => None,
    };
    let span = entry.r#do.first().map_or(entry.span, |step| step.span);
    if entry.r#do.len() > 1 && entry.r#do.iter().any(|step| matches!(step.value, Written::Host(_)))
    {
        let wrong = Diagnostic::error("a fault of a host cannot be combined with other actions");
        push(wrong.at(span).field("do").help("write a rule for each"));
        return None;
    }
    let Some((action, host)) = action else {
        let words = ProcessAction::words();
        let help =
            format!("write one of {words}; packets are for rules with `from`, `to` or `between`");
        push(
            Diagnostic::error("`node` is for faults of processes, and this acts on packets")
                .at(span)
                .field("do")
                .help(help),
        );
        return None;
    };
    if entry.node.is_none() && !is_triggered(entry) {
        let message = format!("`{}` acts on a process, and no `node` is given", action.name());
        push(
            Diagnostic::error(message)
                .at(span)
                .field("do")
                .help("add `node: leader`, or a name; or `from:`, for the sender of a packet"),
        );
    }
    let is_prompt = action.silences() || host.is_some();
    if !is_prompt && entry.on.is_some() {
        let message = format!("`{}` cannot follow an event", action.name());
        let help = "only faults that happen at once can: kill, crash, pause, restart, wipe, and \
                    those of hosts";
        push(Diagnostic::error(message).at(span).field("do").help(help));
    } else if !is_prompt && is_triggered(entry) {
        let message = format!("`{}` cannot be triggered by a packet", action.name());
        let help = "leave `from`, `to`, `between` and `where` out, and give it a time";
        push(Diagnostic::error(message).at(span).field("do").help(help));
    }
    if let Some(lasts) =
        entry.r#for.filter(|_| action.undone_by().is_none() && entry.every.is_none())
    {
        let message = format!("`{}` is done at once and has no length", action.name());
        let lasting = ProcessAction::ALL.into_iter().filter(|one| one.undone_by().is_some());
        let lasting: Vec<&str> = lasting.map(ProcessAction::name).collect();
        let help = format!("leave `for` out, or write one of {}", lasting.join(", "));
        push(Diagnostic::error(message).at(lasts.span).field("for").help(help));
    }
    let nodes = nodes.filter(|_| sink.errors() == before)?;
    let nodes = (0..128).filter(|i| nodes & (1 << i) != 0).map(NodeId).collect();
    let optional = entry.optional.is_some_and(|optional| optional.value);
    Some(Fault { name, action, host, nodes, window, words, optional })
}

/// When a fault is done and undone. For a rule with `on`, relative to the event.
fn fault_window(
    entry: &RuleEntry,
    name: &str,
    clock: Clock<'_>,
    push: &mut impl FnMut(Diagnostic),
) -> Window {
    let window = times::window(entry, name, clock, push);
    let lasts = entry.r#for.map(|lasts| lasts.value.low);
    if entry.on.is_some() { Window { lasts, at: Nanos::ZERO, ..window } } else { window }
}
