//! The moves that episodes are made of. A correct system survives each of them, and any sequence of
//! them, so lost and damaged disks are not among them.
//!
//! A move goes on as soon as its last step has had its effect. Its times are multiples of the time
//! of an election, which the hunt measures in its first run.
//!
//! ```text
//! audits.rs    steps that make a node show its state
//! links.rs     cuts and delays
//! messages.rs  faults that aim at a message
//! rotation.rs  one minority after the other
//! members.rs   changes of members
//! nodes.rs     faults of processes and hosts
//! requests.rs  changes of the load
//! openings.rs  the first episodes of a hunt
//! ```

pub(super) mod audits;
mod links;
mod members;
mod messages;
mod nodes;
pub(super) mod openings;
mod requests;
mod rotation;

use super::attempts::SNAPSHOT;
use super::script::Script;
use super::target_messages::MessageTarget;
use raftq_core::wire::Kind;

/// Moves that are also openings.
const HALVES: &str = "split in halves";
const RETURN: &str = "let a leader return later";
const LEADS_AGAIN: &str = "let a leader return";
const REPLACE: &str = "replace a member";
const COMPACTED: &str = "audit a follower that has compacted";
const ASK_AGAIN: &str = "ask a voter again";
const SLOW_ELECTION: &str = "slow down an election";
pub(super) const KILL_OFTEN: &str = "kill often";
const CATCH_UP: &str = "send a snapshot of an earlier term";

/// One kind of move.
pub(super) struct Move {
    pub(super) name: String,
    /// Its share of the effort. Moves with more variations have more.
    weight: f64,
    /// Whether it does other things if a minority has several nodes.
    is_for_many: bool,
    /// Whether it needs a healthy cluster, and so an episode of its own.
    pub(super) is_alone: bool,
    /// Whether it waits for a snapshot to be sent.
    needs_snapshot: bool,
    /// The message without which it has not reached its situation.
    message: Option<Kind>,
    write: Box<dyn Fn(&mut Script<'_>)>,
}

impl Move {
    fn new(name: &str, weight: f64, write: fn(&mut Script<'_>)) -> Self {
        Self {
            name: name.to_owned(),
            weight,
            is_for_many: false,
            is_alone: false,
            needs_snapshot: false,
            message: None,
            write: Box::new(write),
        }
    }

    fn alone(self) -> Self {
        Self { is_alone: true, ..self }
    }

    fn for_many(self) -> Self {
        Self { is_for_many: true, ..self }
    }

    /// Its share of the effort in a cluster of this size. Large ones are slow, so they are used for
    /// what small ones cannot show.
    pub(super) fn weight(&self, nodes: u64) -> f64 {
        self.weight * if self.is_for_many && nodes > 4 { 3.0 } else { 1.0 }
    }

    /// What it has to reach.
    pub(super) fn situation(&self) -> &str {
        if self.needs_snapshot { SNAPSHOT } else { &self.name }
    }

    /// Adds its steps.
    pub(super) fn write(&self, script: &mut Script<'_>) {
        let stretch = script.profile.stretch(self.situation());
        script.require(stretch > 0);
        // Only the time in which a node falls behind leads to a snapshot.
        script.stretch = if self.needs_snapshot { 1 } else { stretch };
        (self.write)(script);
    }
}

/// The message without which a move has not reached its situation.
pub(super) fn message_of(name: &str) -> Option<Kind> {
    all().into_iter().find(|one| one.name == name)?.message
}

/// The moves that remove a node while it runs.
pub(super) const REMOVE_RUNNING: [&str; 2] =
    ["remove members during a cut", "let a removed member run"];

/// All moves.
pub(super) fn all() -> Vec<Move> {
    let mut all = vec![
        Move::new("cut off the leader", 1.0, links::cut_off_leader),
        Move::new("cut off followers", 0.5, links::cut_off_followers),
        Move::new("cut some links", 1.0, links::cut_some).for_many(),
        Move::new("heal some links", 2.0, links::heal_some).for_many(),
        Move::new(HALVES, 12.0, links::split_in_halves),
        Move::new(RETURN, 6.0, audits::return_later),
        Move {
            needs_snapshot: true,
            message: Some(Kind::Snapshot),
            ..Move::new(CATCH_UP, 6.0, audits::catch_up_later)
        },
        Move::new("let only a node stand that is behind", 3.0, audits::only_stale_candidate),
        Move::new("audit a follower", 1.0, audits::any_follower),
        Move::new(COMPACTED, 1.0, audits::after_compaction),
        Move::new(ASK_AGAIN, 1.0, audits::ask_voter_again),
        Move::new(SLOW_ELECTION, 3.0, links::slow_election).for_many(),
        Move::new("cut off each new leader", 2.5, links::each_new_leader).for_many(),
        Move::new(messages::RESTART_VOTER, 2.0, messages::restart_voter),
        Move::new(LEADS_AGAIN, 1.5, links::leader_returns).for_many(),
        Move::new("rotate the minority", 10.0, rotation::rotate).alone(),
        Move::new("expect progress", 1.0, links::expect_progress).alone(),
        Move::new(REMOVE_RUNNING[0], 2.5, members::remove_during_cut).for_many(),
        Move::new(REMOVE_RUNNING[1], 1.0, members::let_removed_run),
        Move::new(REPLACE, 3.0, members::replace),
        Move::new("end some nodes", 1.0, nodes::end_some),
        Move::new("end all nodes", 2.0, nodes::end_all),
        Move::new("end nodes after a write", 0.5, nodes::end_after_write),
        Move::new(KILL_OFTEN, 1.0, nodes::kill_often),
        Move::new("pause the leader", 1.5, nodes::pause_leader),
        Move::new("change a clock", 1.5, nodes::change_clock),
        Move::new("fail syncs", 1.5, nodes::fail_syncs),
        Move::new("slow down a host", 1.0, nodes::slow_host),
        Move::new("hand over", 2.0, nodes::hand_over),
        Move::new(nodes::TO_ABSENT, 0.5, nodes::hand_over_to_absent),
        Move::new("send a burst to a leader that is cut off", 1.5, requests::burst_at_cut_leader),
        Move::new("only read", 1.5, requests::only_reads).alone(),
        Move::new("only write", 0.5, requests::only_writes),
        Move::new("upgrade", 0.5, nodes::upgrade).alone(),
    ];
    all.extend(MessageTarget::all().flat_map(messages::targeting));
    all
}
