//! Points in time for the page. Pure.

use super::clocks::signed;
use super::events::Event;
use super::story::{Micros, MomentInfo};
use raftq_results::event::ON_WIRE;
use raftq_results::facts::{Fact, ReportedRole};
use raftq_results::recorder::{ASKED, PROCESSES, RUN};

/// The most points in time of a page.
const MOMENTS_MAX: usize = 5_000;

/// Returns the points in time among events, and how many were left out. `on_wire` is the period in
/// which messages were recorded. Within it, leaders are taken from messages, otherwise from the
/// nodes' own reports.
pub(super) fn of(
    events: &[Event],
    nodes: &[String],
    on_wire: Option<(Micros, Micros)>,
) -> (Vec<MomentInfo>, u64) {
    let mut moments = Vec::new();
    let mut left_out = 0;
    let is_on_wire = |at| on_wire.is_some_and(|(first, last)| first <= at && at <= last);
    for event in events {
        let Some(kind) = kind(event, is_on_wire(event.at)) else { continue };
        if moments.len() == MOMENTS_MAX {
            left_out += 1;
            continue;
        }
        let text = match event.rule.as_str() {
            ON_WIRE | ASKED | PROCESSES | RUN | "invariants" => event.what.clone(),
            rule => format!("\"{rule}\" {}", event.what),
        };
        let node = event.nodes.first().and_then(|name| nodes.iter().position(|one| one == name));
        let node = node.map_or(-1, signed);
        moments.push(MomentInfo { at: event.at, kind, node, text });
    }
    (moments, left_out)
}

/// The kind of point in time that an event is; none if the page shows the event in another way.
fn kind(event: &Event, is_on_wire: bool) -> Option<&'static str> {
    match &event.fact {
        Some(Fact::Violated { .. }) => Some("alarm"),
        Some(Fact::Done { .. }) => Some("done"),
        Some(Fact::Role { role: ReportedRole::Leader, .. }) if !is_on_wire => Some("leader"),
        Some(Fact::LeaderElected { .. }) => Some("leader"),
        Some(Fact::Exited { .. }) => Some("died"),
        Some(Fact::Switched) => Some("switched"),
        // The page shows these as bands, lanes, phases or elections.
        Some(_) => None,
        None => Some("told"),
    }
}

/// The time of the last event.
pub(super) fn last(events: &[Event]) -> Micros {
    events.last().map_or(0, |event| event.at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(at: Micros, rule: &str, what: &str, node: &str, fact: Option<Fact>) -> Event {
        let nodes = if node.is_empty() { Vec::new() } else { vec![node.to_owned()] };
        Event { at, rule: rule.into(), what: what.into(), nodes, fact }
    }

    #[test]
    fn moments_are_what_is_shown_as_nothing_else() {
        let done = Fact::Done {
            action: "kill".into(),
            undo: false,
            failed: false,
            missed: false,
            disk: None,
        };
        let phase = Fact::Phase { phase: "faults".into() };
        let violated = Fact::Violated { invariant: "election_safety".into() };
        let leads = Some(Fact::Role { role: ReportedRole::Leader, term: Some(2) });
        let events = [
            event(0, ASKED, "n1 reports that it leads in term 2", "n1", leads.clone()),
            event(1, RUN, "faults", "", Some(phase)),
            event(2, ON_WIRE, "n2 leads in term 3", "n2", Some(Fact::LeaderElected { term: 3 })),
            event(3, ON_WIRE, "n1 stands", "n1", Some(Fact::ElectionStarted { term: 4 })),
            event(3, ASKED, "n2 reports that it leads in term 3", "n2", leads),
            event(4, "cut", "active", "", Some(Fact::active(Vec::new()))),
            event(5, "cut", "waits for a leader", "", None),
            event(6, "gone", "n2 kill done", "n2", Some(done)),
            event(7, "cut", "switched on by uid 0", "", Some(Fact::Switched)),
            event(8, PROCESSES, "n1 exited", "n1", Some(Fact::Exited { excused: false })),
            event(9, "invariants", "two leaders in term 3", "", Some(violated)),
        ];
        let nodes = ["n1".to_owned(), "n2".to_owned()];
        let (moments, left_out) = of(&events, &nodes, Some((2, 8)));
        let found: Vec<_> = moments.iter().map(|one| (one.at, one.kind, one.node)).collect();
        let expected = [
            (0, "leader", 0),
            (2, "leader", 1),
            (5, "told", -1),
            (6, "done", 1),
            (7, "switched", -1),
            (8, "died", 0),
            (9, "alarm", -1),
        ];
        assert_eq!((found.as_slice(), left_out), (&expected[..], 0));
        assert_eq!(moments[3].text, "\"gone\" n2 kill done");
        assert_eq!(moments[1].text, "n2 leads in term 3");
    }
}
