//! The episodes with which a hunt begins. They test what every Raft has to get right, which drawn
//! moves take several times as long to do.

use super::super::fault::Fault;
use super::super::script::Script;
use super::super::step::{Action, Event, Nodes, Step};
use super::super::target_messages::{self, MessageTarget};
use super::messages::Meanwhile;
use super::{
    ASK_AGAIN, CATCH_UP, COMPACTED, HALVES, KILL_OFTEN, LEADS_AGAIN, Move, REPLACE, RETURN,
    SLOW_ELECTION, audits, links, members, messages, nodes,
};
use crate::loads::Traffic::{self, Busy, Light, Usual};
use crate::setup::{Clients, Disks, Members, Setup};
use raftq_core::wire::Kind;
use std::collections::BTreeSet;

/// One of the first runs of a hunt.
pub(crate) struct Opening {
    pub(crate) setup: Setup,
    /// Without any, its moves are drawn.
    pub(crate) moves: Vec<Move>,
}

/// The name of the move that has to be the first of its run.
const POWER_AT_START: &str = "cut the power after the first start";

/// The move for a run whose first start is not synced.
pub(in super::super) fn at_start() -> Move {
    Move::new(POWER_AT_START, 0.0, nodes::end_after_first_start)
}

/// The run that only measures an election. A leader that is killed collects no entries that it has
/// to drop, so the cluster soon heals.
pub(in super::super) fn measuring() -> Opening {
    let replace_leader = |script: &mut Script<'_>| {
        let away = target_messages::depose(script, Nodes::Leader, true);
        script.wait_for(Event::Commit);
        script.end([away]);
    };
    plain(3, Disks::Shared, Light, vec![Move::new("measure an election", 0.0, replace_leader)])
}

/// The move after a change of members. A node with wrong members shows that only as a leader.
pub(in super::super) fn after_members() -> Move {
    Move::new("let each node lead", 0.0, audits::each_leads)
}

/// They are begun in this order, and several are under way at a time.
pub(crate) fn all() -> Vec<Opening> {
    use Disks::{Default, Shared, Strict};
    let new = |name, write| Move::new(name, 0.0, write);
    let with_snapshot = |name, write| Move { needs_snapshot: true, ..new(name, write) };
    let remove = || new("remove members during a cut", members::remove_during_cut);
    let return_later = || new(RETURN, audits::return_later);
    let hold_vote =
        || new("hold vote_answer", |it| messages::hold(it, MessageTarget::Of(Kind::VoteResponse)));
    let hand_over: Named = ("hand over", |it| {
        nodes::hand_over_and_lose(it, false, nodes::IsolatedNode::OldLeader);
    });
    let hold_response: Named = ("hold append_answer", |it| {
        messages::hold(it, MessageTarget::Of(Kind::AppendResponse));
    });
    vec![
        // It ends soon, and has measured an election then.
        compacting(3, Strict, Usual, vec![new("depose the leader", depose)]),
        plain(3, Shared, Busy, twice(&[(KILL_OFTEN, nodes::kill_often)])),
        plain(5, Shared, Light, vec![remove()]),
        plain(
            3,
            Default,
            Usual,
            vec![
                new("lose all that is not synced", lose_unsynced),
                new(messages::RESTART_VOTER, |it| messages::restart_voter_after(it, true)),
                remove(),
                new("let a node stand that is behind", stale_candidate),
                new(messages::RESTART_VOTER, |it| messages::restart_voter_after(it, false)),
            ],
        ),
        compacting(
            4,
            Shared,
            Light,
            vec![
                new(HALVES, links::split_in_halves),
                new(ASK_AGAIN, audits::ask_voter_again),
                return_later(),
            ],
        ),
        compacting(
            3,
            Strict,
            Light,
            vec![
                new("lose all that is not synced", lose_unsynced_snapshots),
                new(nodes::TO_ABSENT, nodes::hand_over_to_absent),
                with_snapshot(CATCH_UP, audits::catch_up_later),
                with_snapshot("crash at snapshot", restart_at_snapshot),
            ],
        ),
        // A stale read needs the usual rates.
        compacting(3, Shared, Usual, twice(&[hand_over, hold_response, hand_over])),
        plain(
            3,
            Shared,
            Light,
            vec![
                new("late append_entries", |it| {
                    messages::late(it, Kind::Append, Meanwhile::Appends);
                }),
                return_later(),
                new("late append_entries", |it| {
                    messages::late(it, Kind::Append, Meanwhile::Compaction);
                }),
                return_later(),
            ],
        ),
        compacting(5, Default, Light, twice(&[(SLOW_ELECTION, links::slow_election)])),
        plain(
            5,
            Shared,
            Usual,
            twice(&[
                (LEADS_AGAIN, |it| links::leader_returns_with(it, true)),
                (LEADS_AGAIN, |it| links::leader_returns_with(it, false)),
            ]),
        ),
        plain(2, Strict, Light, Vec::new()),
        compacting(
            3,
            Shared,
            Light,
            vec![
                new(COMPACTED, audits::after_compaction),
                hold_vote(),
                with_snapshot("late snapshot", |it| {
                    messages::late(it, Kind::Snapshot, Meanwhile::Appends);
                }),
                hold_vote(),
            ],
        ),
        compacting(3, Shared, Usual, twice(&[(REPLACE, members::replace_slowly)])),
    ]
}

fn plain(nodes: u8, disks: Disks, traffic: Traffic, moves: Vec<Move>) -> Opening {
    let clients = Clients::Shared(traffic);
    Opening {
        setup: Setup { nodes, has_snapshots: false, disks, clients, members: Members::Voters },
        moves,
    }
}

/// Its nodes make frequent snapshots.
fn compacting(nodes: u8, disks: Disks, traffic: Traffic, moves: Vec<Move>) -> Opening {
    let Opening { setup, moves } = plain(nodes, disks, traffic, moves);
    Opening { setup: Setup { has_snapshots: true, ..setup }, moves }
}

/// The openings that are no ordinary moves, and so are not drawn later.
pub(in super::super) fn never_drawn() -> impl Iterator<Item = Move> {
    let mut names: BTreeSet<String> = super::all().into_iter().map(|it| it.name).collect();
    let moves = all().into_iter().flat_map(|opening| opening.moves);
    moves.filter(move |one| names.insert(one.name.clone()))
}

/// The name of a move, and its steps.
type Named = (&'static str, fn(&mut Script<'_>));

/// Moves that depend on chance are made twice.
fn twice(all: &[Named]) -> Vec<Move> {
    all.iter().chain(all).map(|(name, write)| Move::new(name, 0.0, *write)).collect()
}

/// A deposed leader must not respond, whatever its clock says.
fn depose(script: &mut Script<'_>) {
    let cut = script.isolate(Nodes::Leader);
    let jump = Step::on(Nodes::Leader, Action::JumpClock(-1));
    let clock = script.allows(Fault::Clock).then(|| script.begin(jump));
    script.wait_for(Event::Commit);
    script.pause(0.6, 0.6);
    script.end(clock.into_iter().chain([cut]));
}

/// What was acknowledged is stored.
fn lose_unsynced(script: &mut Script<'_>) {
    if script.allows(Fault::FailedSync) && script.allows(Fault::PowerFailure) {
        return nodes::fail_syncs_of(script, Nodes::Any);
    }
    script.restart(Nodes::Any);
    script.wait_for_restart();
}

/// A snapshot is stored before the log is shortened.
fn lose_unsynced_snapshots(script: &mut Script<'_>) {
    script.compact(Nodes::Any);
    script.lasting(Step::on(Nodes::Any, Action::PowerFailure), 0.05, 0.05);
    script.wait_for_restart();
}

/// A snapshot that was lost is sent again.
fn restart_at_snapshot(script: &mut Script<'_>) {
    let stopped = MessageTarget::Of(Kind::Snapshot).stop_at(script);
    script.end(stopped.cause);
    script.restart(Nodes::Receiver);
    script.wait_for_restart();
}

/// A node that has missed writes must not lead, also if its term is from before a restart.
fn stale_candidate(script: &mut Script<'_>) {
    if script.allows(Fault::Pause) {
        script.until(Step::on(Nodes::Leader, Action::Pause), Event::Commit);
        script.pause(0.3, 0.3);
    }
    let (behind, others) = (script.name(Nodes::ONE), script.name(Nodes::Rest));
    let cut = script.isolate(behind);
    script.lasting(Step::on(Nodes::Any, Action::Kill), 0.05, 0.05);
    script.wait_for_restart();
    script.pause(0.4, 0.4);
    script.end([cut]);
    script.lasting(Step::on(others, Action::Kill), 0.3, 0.3);
    script.wait_for_restart();
}
