//! The states of nodes over time: whether their processes ran, and their roles. Pure.

use super::events::Event;
use super::story::{Micros, NodeLane, RoleSpan, StateSpan};
use raftq_core::observe::{self, Role};
use raftq_results::facts::{Fact, NodeState, ReportedRole};
use raftq_results::recorder::PROCESSES;

/// The most spans of states, and of roles, in a lane.
const SPANS_MAX: usize = 5_000;

/// How long before the change of a process an order may have been given to be its cause.
const ORDERED: Micros = 30_000_000;

/// The data from which lanes are built.
#[derive(Debug)]
pub(super) struct Sources<'a> {
    /// All events, in order of time.
    pub(super) events: &'a [Event],
    /// The nodes' names.
    pub(super) nodes: &'a [String],
    /// The roles of each node according to its own messages; empty if no messages were recorded.
    pub(super) on_wire: &'a [Vec<(Micros, observe::NodeState)>],
    /// When the first and the last message were recorded.
    pub(super) span: Option<(Micros, Micros)>,
    /// When each node sent its first message after each of its starts.
    pub(super) alive: &'a [Vec<Micros>],
    /// When all nodes were up for the first time; 0 for a cluster that already ran.
    pub(super) started: Micros,
    /// The length of the run.
    pub(super) length: Micros,
}

/// Returns a lane for each node.
pub(super) fn of(sources: &Sources<'_>) -> Vec<NodeLane> {
    let lane = |(i, name): (usize, &String)| {
        let states = states(sources, i);
        let roles = roles(sources, i, &states);
        NodeLane { name: name.clone(), roles, states }
    };
    sources.nodes.iter().enumerate().map(lane).collect()
}

/// The states of one node's process.
fn states(sources: &Sources<'_>, node: usize) -> Vec<StateSpan> {
    let name = &sources.nodes[node];
    let mut changes: Vec<(Micros, NodeState, String)> = Vec::new();
    if sources.started > 0 {
        changes.push((0, NodeState::Starting, "the cluster is started".into()));
    }
    changes.push((sources.started, NodeState::Up, String::new()));
    let ours = || sources.events.iter().filter(|event| event.nodes.contains(name));
    let by_record = ours().any(|event| matches!(event.fact, Some(Fact::State { .. })));
    for event in ours() {
        let (state, how) = match &event.fact {
            Some(Fact::State { state, how }) => (*state, how),
            // If raftq did not start the cluster, faults are the only known changes.
            Some(Fact::Done { action, undo, failed: false, .. }) if !by_record => {
                let Some(state) = done(action, *undo) else { continue };
                (state, &event.what)
            }
            _ => continue,
        };
        changes.push((event.at, state, why(sources.events, event, name, how)));
        if state == NodeState::Starting {
            let up = first_word(sources, node, event.at).unwrap_or(event.at);
            changes.push((up, NodeState::Up, String::new()));
        }
    }
    changes.sort_by_key(|(at, ..)| *at);
    let spans = changes.into_iter().take(SPANS_MAX).map(|(from, state, why)| StateSpan {
        from,
        to: 0,
        state: state.word(),
        why,
    });
    closed(spans.collect(), sources.length, |span| (&mut span.from, &mut span.to))
}

/// The state of a node after a fault, or after its undo.
fn done(action: &str, undo: bool) -> Option<NodeState> {
    Some(match (action, undo) {
        ("kill" | "crash" | "stop", false) => NodeState::Down,
        ("pause", false) => NodeState::Paused,
        ("remove", false) => NodeState::Removed,
        ("resume" | "start", _) | (_, true) => NodeState::Up,
        _ => return None,
    })
}

/// When a node that was started at `started` first sent a message or answered a request.
fn first_word(sources: &Sources<'_>, node: usize, started: Micros) -> Option<Micros> {
    let name = &sources.nodes[node];
    let says = |event: &&Event| {
        let answers =
            matches!(event.fact, Some(Fact::Role { role, .. }) if role != ReportedRole::Silent);
        answers && event.at >= started && event.nodes.contains(name)
    };
    let asked = sources.events.iter().find(says).map(|event| event.at);
    let alive = sources.alive.get(node).into_iter().flatten();
    let on_wire = alive.copied().find(|at| *at >= started);
    [asked, on_wire].into_iter().flatten().min()
}

/// Why a process changed: what happened, and the rule that caused it.
fn why(events: &[Event], event: &Event, name: &str, how: &str) -> String {
    let until = events.partition_point(|other| other.at <= event.at);
    let ordered = events[..until].iter().rev().take_while(|one| one.at >= event.at - ORDERED);
    for one in ordered.filter(|one| one.rule != PROCESSES && one.nodes.iter().any(|n| n == name)) {
        match one.fact {
            Some(Fact::Ordered { .. }) => return format!("\"{}\": {how}", one.rule),
            // That order was completed before, so it is not the cause.
            Some(Fact::Done { .. }) if one.at < event.at => break,
            _ => {}
        }
    }
    how.to_owned()
}

/// A change in what is known about a node's role.
#[derive(Clone, Copy, Debug)]
enum Word {
    /// Its process has ended.
    Gone,
    /// Its process runs again.
    Back,
    /// Its messages show this role.
    OnWire(observe::NodeState),
    /// It reported this role and term when it was asked.
    Asked(ReportedRole, Option<u64>),
}

/// The roles of one node, according to its latest message or answer. A node that does not answer
/// requests may still send messages, so its role remains valid while messages are recorded.
fn roles(sources: &Sources<'_>, node: usize, states: &[StateSpan]) -> Vec<RoleSpan> {
    let mut words: Vec<(Micros, Word)> = states
        .iter()
        .map(|state| {
            let runs = matches!(state.state, "up" | "paused" | "starting");
            (state.from, if runs { Word::Back } else { Word::Gone })
        })
        .collect();
    let on_wire = sources.on_wire.get(node).into_iter().flatten();
    words.extend(on_wire.map(|(at, role)| (*at, Word::OnWire(*role))));
    for event in sources.events {
        if let Some(Fact::Role { role, term }) = event.fact
            && event.nodes.contains(&sources.nodes[node])
        {
            words.push((event.at, Word::Asked(role, term)));
        }
    }
    // The sort is stable: at equal times the process comes first, then messages, then answers.
    words.sort_by_key(|(at, _)| *at);
    let is_on_wire = |at| sources.span.is_some_and(|(first, last)| first <= at && at <= last);
    let mut spans = vec![RoleSpan { from: 0, to: 0, role: "unknown", term: None }];
    let (mut now, mut runs) = (observe::NodeState::default(), true);
    for (at, word) in words {
        match word {
            Word::Gone => now = observe::NodeState::default(),
            Word::Back => {}
            _ if !runs => continue,
            Word::OnWire(state) => now = state,
            Word::Asked(ReportedRole::Silent, _) if !is_on_wire(at) => {
                now = observe::NodeState::default();
            }
            Word::Asked(role, term) => now.report(role, term),
        }
        runs = !matches!(word, Word::Gone);
        let is_known = matches!(now.role, Role::Leader | Role::Candidate | Role::Follower);
        let (role, term) = (if is_known { now.role } else { Role::Unknown }.word(), now.term);
        let is_new = spans.last().is_none_or(|last| (last.role, last.term) != (role, term));
        if is_new && spans.len() < SPANS_MAX {
            spans.push(RoleSpan { from: at, to: 0, role, term });
        }
    }
    closed(spans, sources.length, |span| (&mut span.from, &mut span.to))
}

/// Ends each span where the next one begins, and the last one at the end. Removes empty spans.
fn closed<T>(
    mut spans: Vec<T>,
    length: Micros,
    ends: impl Fn(&mut T) -> (&mut Micros, &mut Micros),
) -> Vec<T> {
    let mut next = length;
    for span in spans.iter_mut().rev() {
        let (from, to) = ends(span);
        *from = (*from).clamp(0, length);
        *to = next;
        next = *from;
    }
    spans.retain_mut(|span| {
        let (from, to) = ends(span);
        from < to
    });
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(at: Micros, rule: &str, what: &str, fact: Fact) -> Event {
        let nodes = vec!["n1".to_owned()];
        Event { at, rule: rule.into(), what: what.into(), nodes, fact: Some(fact) }
    }

    fn state(at: Micros, state: NodeState, how: &str) -> Event {
        event(at, PROCESSES, "", Fact::State { state, how: how.into() })
    }

    fn role(at: Micros, role: ReportedRole, term: Option<u64>) -> Event {
        event(at, "asked", "", Fact::Role { role, term })
    }

    fn lane(events: &[Event], on_wire: &[(Micros, Role, u64)], alive: Vec<Micros>) -> NodeLane {
        let state = |&(at, role, term): &(Micros, Role, u64)| {
            let term = Some(term).filter(|term| *term > 0);
            (at, observe::NodeState { role, term, ..observe::NodeState::default() })
        };
        let on_wire: Vec<_> = on_wire.iter().map(state).collect();
        let span = on_wire.first().map(|(first, _)| (*first, 800));
        let sources = Sources {
            events,
            nodes: &["n1".to_owned()],
            on_wire: &[on_wire],
            span,
            alive: &[alive],
            started: 100,
            length: 1_000,
        };
        of(&sources).remove(0)
    }

    type Parts<'a> = (Vec<(Micros, &'a str)>, Vec<(Micros, &'a str, Option<u64>)>);

    fn parts(lane: &NodeLane) -> Parts<'_> {
        for spans in lane.states.windows(2) {
            assert_eq!(spans[0].to, spans[1].from, "without gaps");
        }
        for spans in lane.roles.windows(2) {
            assert_eq!(spans[0].to, spans[1].from, "without gaps");
        }
        let states = lane.states.iter().map(|span| (span.from, span.state)).collect();
        (states, lane.roles.iter().map(|span| (span.from, span.role, span.term)).collect())
    }

    #[test]
    fn a_killed_leader_is_down_starts_and_follows() {
        let order = Fact::Ordered { action: "kill".into(), undo: false };
        let done = Fact::Done {
            action: "kill".into(),
            undo: false,
            failed: false,
            missed: false,
            disk: None,
        };
        let events = [
            role(60, ReportedRole::Follower, Some(1)),
            event(399, "kill the leader", "kill n1", order),
            state(400, NodeState::Down, "killed"),
            event(401, "kill the leader", "n1 kill done", done),
            role(420, ReportedRole::Silent, None),
            state(500, NodeState::Starting, "started again"),
            role(560, ReportedRole::Follower, Some(3)),
            role(900, ReportedRole::Leader, Some(4)),
        ];
        let on_wire = [(200, Role::Leader, 2), (500, Role::Unknown, 0), (540, Role::Follower, 3)];
        let lane = lane(&events, &on_wire, vec![530]);
        let (states, roles) = parts(&lane);
        assert_eq!(
            states,
            [(0, "starting"), (100, "up"), (400, "down"), (500, "starting"), (530, "up")]
        );
        assert_eq!(lane.states[2].why, "\"kill the leader\": killed");
        assert_eq!(lane.states[3].why, "started again");
        assert_eq!(
            roles,
            [
                (0, "unknown", None),
                (60, "follower", Some(1)),
                (200, "leader", Some(2)),
                (400, "unknown", None),
                (540, "follower", Some(3)),
                (900, "leader", Some(4)),
            ]
        );
        assert_eq!(lane.roles.last().map(|span| span.to), Some(1_000));
    }

    #[test]
    fn faults_give_the_states_of_a_cluster_that_raftq_did_not_start() {
        let done = |undo| Fact::Done {
            action: "pause".into(),
            undo,
            failed: false,
            missed: false,
            disk: None,
        };
        let events = [
            event(300, "still", "n1 pause done", done(false)),
            event(500, "still", "n1 resumed", done(true)),
        ];
        let lane = lane(&events, &[], Vec::new());
        let (states, roles) = parts(&lane);
        assert_eq!(states[1..], [(100, "up"), (300, "paused"), (500, "up")]);
        assert_eq!(roles, [(0, "unknown", None)]);
    }

    #[test]
    fn what_a_node_said_last_counts_unless_it_is_of_an_earlier_term() {
        let events = [
            // Cut off, it stepped down, and no message has shown it since.
            role(300, ReportedRole::Leaderless, Some(2)),
            role(420, ReportedRole::Silent, None),
            role(450, ReportedRole::Leader, Some(2)),
            role(900, ReportedRole::Silent, None),
        ];
        let on_wire = [(200, Role::Leader, 2), (430, Role::Follower, 3)];
        let lane = lane(&events, &on_wire, Vec::new());
        let (_, roles) = parts(&lane);
        let expected = [
            (0, "unknown", None),
            (200, "leader", Some(2)),
            (300, "unknown", Some(2)),
            (430, "follower", Some(3)),
            (900, "unknown", None),
        ];
        assert_eq!(roles, expected);
    }

    #[test]
    fn a_node_without_messages_is_up_from_its_start() {
        let events =
            [state(400, NodeState::Down, "killed"), state(500, NodeState::Starting, "again")];
        let (lane, expected) = (lane(&events, &[], Vec::new()), (500, "up"));
        let (states, _) = parts(&lane);
        assert_eq!(states.last(), Some(&expected));
    }
}
