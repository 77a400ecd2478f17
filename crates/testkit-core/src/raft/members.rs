//! The members of the simulated cluster: their quorums, their changes, and how a change looks.

use super::member;
use super::parts::{Bug, Look, MEMBERS, Role};
use super::world::{World, time};
use raftq_core::membership::TakesEffect;
use raftq_core::observe::Event;
use raftq_core::wire::change::{Change, Form, Suffrage, Tag};
use raftq_core::wire::{Entry, Invariant};

impl World {
    /// The highest value that a quorum has reached, as a node with this bug counts. Without a
    /// `size`, a quorum is a majority.
    pub(super) fn agreed(
        &self,
        node: usize,
        bug: Option<Bug>,
        size: Option<u32>,
        value: impl Fn(usize) -> u64,
    ) -> u64 {
        let me = &self.nodes[node];
        let [voters, outgoing, learners] = me.sets();
        let is_small = bug == Some(Bug::SmallQuorum)
            || (bug == Some(Bug::SmallQuorumAfterChange) && voters != me.founders);
        let of = |set: u64| {
            let counted = if bug == Some(Bug::CountLearners) { set | learners } else { set };
            let mut values: Vec<u64> =
                (0..8).filter(|it| counted >> it & 1 == 1).map(&value).collect();
            values.sort_unstable_by(|a, b| b.cmp(a));
            let others = size.map_or(set.count_ones() / 2, |size| size - 1);
            values[(others as usize).saturating_sub(is_small.into())]
        };
        if outgoing == 0 || bug == Some(Bug::IgnoreOutgoing) {
            of(voters)
        } else {
            of(voters).min(of(outgoing))
        }
    }

    /// A leader changes the members.
    pub(super) fn change_members(&mut self, node: usize) {
        let other = self.dice.below(self.nodes.len() as u64) as usize;
        let [voters, outgoing, learners] = self.next_sets(node, other);
        let me = &self.nodes[node];
        let (index, _) = me.configuration(u64::MAX);
        let is_free = index <= me.applied.unwrap_or(me.commit) || self.has(Bug::OverlapChanges);
        let may = me.up && me.role == Role::Leader && me.at(me.commit).term == me.term && is_free;
        if !may || (other == node && self.effect.is_none()) || voters.count_ones() < 2 {
            return;
        }
        if index > me.commit {
            self.truth.broken.insert((node, Invariant::OneChange));
        }
        if self.looks(Look::Described) || self.looks(Look::Announced) {
            let at = time(self.now);
            self.events.push((self.now, Event::Members { at, are_changing: true }));
        }
        self.write(node, MEMBERS | learners << 16 | outgoing << 8 | voters);
    }

    fn next_sets(&mut self, node: usize, other: usize) -> [u64; 3] {
        let ([voters, outgoing, learners], bit) = (self.nodes[node].sets(), 1 << other);
        match self.effect {
            _ if outgoing != 0 => [voters, 0, learners],
            Some(TakesEffect::Applied) if self.dice.percent(30) => {
                let incoming = self.dice.below(1 << self.nodes.len());
                [incoming, voters, learners & !incoming]
            }
            Some(_) if learners & bit == 0 && self.dice.percent(40) => {
                [voters & !bit, 0, learners | bit]
            }
            _ => [voters ^ bit, 0, learners & !bit],
        }
    }

    /// What a decoder reads in an entry of a node's log.
    pub(super) fn content(&self, node: usize, entry: &Entry) -> Option<Change> {
        let (_, before) = self.nodes[node].configuration(entry.at.index - 1);
        let (form, before) = match self.effect? {
            TakesEffect::Appended => (Form::Whole, 0),
            TakesEffect::Applied if entry.hash & 0xff00 != 0 => (Form::EnterJoint, before),
            TakesEffect::Applied if before & 0xff00 != 0 => (Form::LeaveJoint, before),
            TakesEffect::Applied => (Form::Single, before),
        };
        let suffrage = |hash: u64, node: usize| match hash >> node & 0x1_0001 {
            0 => Suffrage::Removed,
            1 => Suffrage::Voter,
            _ => Suffrage::Learner,
        };
        let mut changed = (0..8).filter(|it| suffrage(before, *it) != suffrage(entry.hash, *it));
        changed.try_fold(Change::new(form), |change, it| {
            change.with(Tag::of(member(it).0), suffrage(entry.hash, it))
        })
    }
}
