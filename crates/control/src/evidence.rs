//! Waits for what a short run has not seen yet: an idle cluster sends only heartbeats.

use raftq_attach::attached::Attached;
use raftq_attach::outcome::Circumstances;
use raftq_attach::peer_traffic::PeerTraffic;
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_controller::EVIDENCE_MAX;
use raftq_kernel::poll;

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
