//! The obligation to see each situation in a scenario's `require`.

use super::Recording;
use raftq_common::time::Nanos;
use raftq_core::observe::Event;
use raftq_core::wire::{Kind, Message};
use raftq_results::facts::ReportedRole;
use raftq_results::gap::Gap;
use raftq_results::obligations::{Declared, Obligations};
use raftq_results::outcome::Outcome;
use raftq_results::sampler::Reported;
use raftq_results::stored_run::StoredRun;
use raftq_scenario::Situation;
use std::collections::{HashMap, HashSet};

impl Recording<'_> {
    /// A gap for each required situation that was not seen.
    pub(super) fn missed_situations(&self, network: &Outcome) -> Vec<Gap> {
        let mut all = Obligations::default();
        for &situation in &self.run.scenario.require {
            let word = situation.word();
            let seen = self.find(situation, network);
            let seen = seen.map_err(|why| format!("the scenario requires `{word}`, but {why}"));
            all.declare(Declared::Situation(word));
            all.observe(&Declared::Situation(word), seen);
        }
        all.into_gaps((0.0, Nanos(self.end).seconds_since(self.start)))
    }

    fn find(&self, situation: Situation, network: &Outcome) -> Result<(), String> {
        let Situation::Message(kind) = situation else {
            let mut elections = network.wire.iter().flat_map(|wire| &wire.elections);
            let is_seen = elections
                .any(|election| election.at_s > 0.0 && election.leader.is_some())
                || has_new_leader(self.found.reported.as_deref().unwrap_or_default(), self.start);
            let why = "no new leader was seen; keep the leader away for longer";
            return if is_seen { Ok(()) } else { Err(why.into()) };
        };
        if network.wire.is_none() {
            return Err("raftq cannot see messages without a `protocol`".into());
        }
        let file = StoredRun::at(&self.run.directory).messages()?;
        let start = Nanos(file.header().lead_ns);
        if has_arrived(kind, file.valid_events(), start) {
            return Ok(());
        }
        let is_sent = |event| match event {
            Event::Seen(seen) => seen.message.kind == kind && seen.at >= start,
            _ => false,
        };
        if StoredRun::at(&self.run.directory).messages()?.valid_events().any(is_sent) {
            return Err("none of those that were sent was seen to arrive; let its receiver run \
                        for longer without a fault"
                .into());
        }
        let adapter = &self.run.adapter;
        let advice = match kind {
            Kind::Snapshot if adapter.variants().any(|name| name == "small-log") => {
                "; use the variant `small-log`, or keep a follower away for longer"
            }
            Kind::Snapshot => {
                "; the protocol has to have that kind, and the log has to be compacted"
            }
            _ => "",
        };
        Err(format!("no such message was seen to arrive{advice}"))
    }
}

/// Whether a node reports to lead after `start` in a new term, or without terms as a new leader.
fn has_new_leader(reported: &[Reported], start: Nanos) -> bool {
    let claims = reported.iter().filter(|claim| claim.role == ReportedRole::Leader);
    let (before, after): (Vec<&Reported>, Vec<_>) = claims.partition(|claim| claim.at < start);
    before.last().is_some_and(|old| {
        after.iter().any(|new| new.node != old.node || old.term.is_some() && new.term > old.term)
    })
}

/// Whether a message of this kind was sent after `start`, raftq has let it through, and the process
/// that it was for has gone on after that. A node that is down or paused reads nothing.
fn has_arrived(kind: Kind, events: impl Iterator<Item = Event>, start: Nanos) -> bool {
    let (mut withheld, mut receivers) = (HashMap::new(), HashSet::new());
    for event in events {
        match event {
            Event::Seen(seen)
                if seen.from.is_some_and(|it| receivers.contains(&it))
                    && shows_arrival(kind, &seen.message) =>
            {
                return true;
            }
            Event::Seen(seen) if seen.message.kind == kind && seen.at >= start => {
                if seen.is_withheld {
                    withheld.extend(seen.to.map(|to| ((seen.flow, seen.way), to)));
                } else {
                    receivers.extend(seen.to);
                }
            }
            Event::Delivered { flow, way, .. } => receivers.extend(withheld.remove(&(flow, way))),
            Event::Started { node, .. }
            | Event::Ended { node, .. }
            | Event::Wiped { node, .. }
            | Event::Replaced { node, .. } => {
                withheld.retain(|_, to| *to != node);
                receivers.remove(&node);
            }
            _ => {}
        }
    }
    false
}

/// Whether this later message of a receiver shows that one of a kind has arrived. A snapshot is
/// seen when its transfer begins, so the receiver has to accept it, or entries after it.
fn shows_arrival(kind: Kind, later: &Message) -> bool {
    let is_response = matches!(later.kind, Kind::SnapshotResponse | Kind::AppendResponse);
    kind != Kind::Snapshot || (is_response && later.granted != Some(false))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_core::observe::Seen;
    use raftq_core::packet::NodeId;
    use raftq_core::wire::Way;

    #[test]
    fn a_message_arrives_only_at_a_process_that_goes_on() {
        let (at, flow, way, node) = (Nanos(1), 7, Way::There, NodeId(1));
        let seen = |kind, [from, to]: [u16; 2], is_withheld| {
            let (from, to, message) = (Some(NodeId(from)), Some(NodeId(to)), Message::new(kind));
            let (opened, entries) = (None, Vec::new());
            Event::Seen(Seen { at, flow, way, opened, from, to, message, entries, is_withheld })
        };
        let [sent, held] = [false, true].map(|is_held| seen(Kind::Snapshot, [0, 1], is_held));
        let reply = seen(Kind::AppendResponse, [1, 0], false);
        let released = Event::Delivered { at, flow, way };
        let (ended, started) = (Event::Ended { at, node }, Event::Started { at, node });
        let arrives = |events: &[&Event]| {
            has_arrived(Kind::Snapshot, events.iter().copied().cloned(), Nanos::ZERO)
        };
        assert!(arrives(&[&sent, &reply]) && arrives(&[&held, &released, &reply]));
        assert!(!arrives(&[&sent]) && !arrives(&[&held, &reply]));
        assert!(!arrives(&[&held, &ended, &started, &released, &reply]));
        assert!(!arrives(&[&ended, &sent, &started, &reply]));
        assert!(!arrives(&[&sent, &seen(Kind::HeartbeatResponse, [1, 0], false)]));
        let mut response = seen(Kind::SnapshotResponse, [1, 0], false);
        assert!(arrives(&[&sent, &response]));
        if let Event::Seen(seen) = &mut response {
            seen.message.granted = Some(false);
        }
        assert!(!arrives(&[&sent, &response]));
    }

    #[test]
    fn a_leader_that_reports_again_was_not_elected() {
        let claim = |at, node, term| Reported {
            at: Nanos(at),
            node,
            role: ReportedRole::Leader,
            term,
            times: 3,
        };
        let is_new =
            |old, node, new| has_new_leader(&[claim(1, 0, old), claim(9, node, new)], Nanos(5));
        assert!(is_new(Some(2), 0, Some(3)) && is_new(None, 1, None));
        assert!(!is_new(Some(2), 0, Some(2)) && !is_new(None, 0, None));
        assert!(!has_new_leader(&[claim(1, 0, None), claim(2, 1, None)], Nanos(5)));
    }
}
