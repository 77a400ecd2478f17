//! Waits for what a short run has not seen yet: an idle cluster sends only heartbeats.

use super::Control;
use crate::attach::attached::Attached;
use crate::attach::outcome::{Circumstances, idle_rules, rules};
use crate::attach::peer_traffic::PeerTraffic;
use crate::engine::Prepared;
use crate::kernel::poll;
use crate::results::gap::Gap;
use crate::time::Nanos;
use raftq_common::clock;
use std::collections::HashSet;

/// The longest wait. Usual systems send a heartbeat at least once a second.
pub(super) const EVIDENCE_MAX: Nanos = Nanos::from_millis(2_500);

/// How often the counters are read meanwhile.
const EVIDENCE_POLL: Nanos = Nanos::from_millis(5);

/// Whether packets of a node are missing, or messages that had no time to come.
pub(super) fn may_bring_evidence(attached: &Attached, run: &Circumstances) -> bool {
    let is_short = clock::now_ns() + attached.lead < attached.start + EVIDENCE_MAX;
    let is_unread = |node| {
        attached.tally().is_some_and(|tally| tally.node(node).2 == 0 || tally.term().is_none())
    };
    let misses_messages = is_short && PeerTraffic::of(attached).required().any(is_unread);
    !attached.is_broken() && (misses_messages || !run.unseen_nodes().is_empty())
}

/// Waits as long as that is so, after the rules were lifted.
pub(super) fn await_evidence(attached: &Attached, run: &mut Circumstances) {
    let limit = clock::now_ns() + EVIDENCE_MAX;
    run.sockets.look(attached, &PeerTraffic::of(attached).unused_ports());
    while clock::now_ns() < limit && may_bring_evidence(attached, run) {
        poll::pause(EVIDENCE_POLL);
    }
}

impl Control<'_> {
    /// Looks at the sockets of the nodes while they still run, less and less often.
    pub(super) fn look_at_sockets(&mut self, is_last: bool) {
        let t = self.t();
        if is_last || t >= self.look.sockets_at {
            self.look.sockets_at = t + t;
            self.look.sockets.look(&self.attached, &PeerTraffic::of(&self.attached).unused_ports());
            // An experiment knows all members, and an agent has only some.
            if self.run.beside.is_none()
                && self.run.controller.is_none()
                && let Err(e) = self.look.unlisted.look(&self.attached)
            {
                log::debug!("cannot look for further members ({e})");
            }
        }
        if is_last {
            self.record_open(self.look.unlisted.gaps(t.as_secs_f64()));
        }
    }

    /// Waits until the rules that a client has just added have met a packet.
    pub(super) fn await_added_rules(&self) {
        while self.status.active(&self.attached.table).any(|name| self.awaits_packet(name)) {
            poll::pause(EVIDENCE_POLL);
        }
    }

    /// A rule that was active has to have acted, also if the table in force no longer has it.
    pub(super) fn judge_replaced_rules(&mut self, former: &Prepared) {
        let kept: HashSet<&str> = self.attached.table.rules.iter().map(|it| &*it.name).collect();
        let mut replaced = rules(former.table(), former.counters());
        replaced.retain(|rule| rule.activations > 0 && !kept.contains(&*rule.name));
        self.record_open(idle_rules(&replaced, self.t().as_secs_f64()));
    }

    /// Warns of the rules that `--for` ends before their own time.
    pub(super) fn warn_of_cut_short(&mut self, written: Option<Nanos>) {
        if let Some((lasts, written)) = self.run.lasts.zip(written).filter(|it| it.0 < it.1) {
            let [lasts, written] = [lasts, written].map(Nanos::as_secs_f64);
            self.warn(format!("--for ends the rules after {lasts:.1} s of their {written:.1} s"));
        }
    }

    /// Adds the gaps of open obligations to the result.
    pub(super) fn record_open(&mut self, gaps: Vec<Gap>) {
        self.end.warnings.extend(gaps.iter().map(|gap| gap.cause.clone()));
        self.end.gaps.extend(gaps);
    }
}
