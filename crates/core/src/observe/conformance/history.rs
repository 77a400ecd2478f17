//! The configurations in the log of one leader, and which of them it may be using.
//!
//! A leader appends a change only after the previous one is committed and has taken effect. So of
//! the configurations A, B and C, with an entry between those of B and C:
//!
//! | takes effect when | elects a log that ends with the entry | commits the entry |
//! | --- | --- | --- |
//! | appended | B | B or C |
//! | applied | A or B | A or B |

use super::configuration::Configuration;
use super::roster::{Members, Roster};
use crate::membership::TakesEffect;
use crate::time::Nanos;
use crate::wire::MemberChanges;
use crate::wire::change::{Change, Form, Suffrage};

/// Limit of the configurations, and of the appends that wait for earlier ones. The oldest
/// configuration is forgotten, and further appends are not read.
const KEPT_MAX: usize = 64;

/// A new learner may be a voter that was never seen, to which the leader sends anyway. The leader
/// then applies that change within so many entries.
const DEMOTION_LAG: u64 = 16;

/// A configuration in a log.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Step {
    pub(super) configuration: Configuration,
    /// The index of its entry; 0 if that was not seen.
    pub(super) index: u64,
    /// The members that it adds, and that no message had named before.
    newcomers: Members,
    /// The highest index that the leader may have committed with it, once it uses a later one.
    used_until: Option<u64>,
}

/// The entries of an append: those after `previous`, up to `end`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) previous: u64,
    pub(super) end: u64,
    pub(super) changes: MemberChanges,
}

#[derive(Debug)]
pub(super) struct History {
    pub(super) effect: TakesEffect,
    /// Never empty.
    steps: Vec<Step>,
    /// All changes up to this index are known.
    pub(super) read: u64,
    /// The removed members that an entry adds again, until the leader sends to them. etcd commits
    /// such an entry, and then rejects it.
    pub(super) returning: Members,
    /// Appends that have overtaken earlier ones.
    early: Vec<Span>,
    /// When the leader first committed as if it had a further change, and `read` at that time.
    pub(super) short_since: Option<(Nanos, u64)>,
}

impl History {
    /// That of a log with this end, which has one unknown configuration.
    pub(super) fn new(effect: TakesEffect, read: u64) -> Self {
        let steps = vec![Step::default()];
        Self { effect, steps, read, returning: 0, early: Vec::new(), short_since: None }
    }

    /// That of another node, which has this log up to an index.
    pub(super) fn up_to(&self, last: u64) -> Option<Self> {
        let count = self.steps.partition_point(|step| step.index <= last);
        let first = count.checked_sub(1)?;
        let is_applied = self.effect == TakesEffect::Applied && self.steps[first].index > 0;
        let steps = self.steps[first.checked_sub(is_applied.into())?..count].iter();
        let steps = steps.map(|step| Step { used_until: None, ..*step }).collect();
        Some(Self {
            steps,
            returning: self.returning,
            ..Self::new(self.effect, self.read.min(last))
        })
    }

    /// Notes the members that its node has asked for votes, with a log that ended at `last`.
    pub(super) fn ask(&mut self, asked: Members, last: u64) {
        if self.read < last {
            return;
        }
        if let [old, new, ..] = &mut self.steps[..]
            && new.index <= last
            && asked & old.configuration.excluded() != 0
        {
            old.used_until = Some(0);
        }
        let unchanged = self.steps.iter().fold(asked, |rest, it| rest & !it.configuration.known());
        self.steps.iter_mut().for_each(|step| step.configuration.include(unchanged));
    }

    /// Notes all voters, which a leader lists after its election.
    pub(super) fn list(&mut self, voters: Change, roster: &mut Roster) {
        if let [only @ Step { index: 0, .. }] = &mut self.steps[..]
            && let Some(listed) = only.configuration.after(voters, roster)
        {
            only.configuration = listed;
        }
    }

    /// Reads an append. `None` if it has a change whose result is unknown.
    pub(super) fn append(&mut self, span: Span, roster: &mut Roster) -> Option<()> {
        if span.end > self.read && (span.previous <= self.read || self.early.len() < KEPT_MAX) {
            self.early.push(span);
        }
        while let Some(next) = self.early.iter().position(|it| it.previous <= self.read) {
            let Span { end, changes, .. } = self.early.swap_remove(next);
            let read = self.read;
            let mut new = changes.indexes().filter(|index| *index > read);
            if let Some(index) = new.next() {
                let change = changes.last().filter(|_| new.next().is_none())?;
                self.push(index, change, roster)?;
            }
            self.read = read.max(end);
        }
        Some(())
    }

    fn push(&mut self, index: u64, change: Change, roster: &mut Roster) -> Option<()> {
        // A whole configuration also lists old members.
        let is_added = |suffrage| {
            change.form != Form::Whole && matches!(suffrage, Suffrage::Voter | Suffrage::Learner)
        };
        let added = change.members().filter(|it| is_added(it.1));
        let added = added.fold(0, |all, (tag, _)| all | roster.only(tag));
        let newcomers = self
            .steps
            .iter()
            .fold(added & roster.unseen(), |rest, it| rest & !it.configuration.known());
        let new_voters = newcomers & !self.last().configuration.after(change, roster)?.non_voters();
        self.steps.iter_mut().for_each(|step| step.configuration.exclude(new_voters));
        let configuration = self.last().configuration.after(change, roster)?;
        self.returning |= added & roster.removed;
        let removed = change.members().filter(|it| it.1 == Suffrage::Removed);
        roster.removed |= removed.fold(0, |all, (tag, _)| all | roster.only(tag));
        self.steps.drain(..(self.steps.len() + 1).saturating_sub(KEPT_MAX));
        self.steps.push(Step { configuration, index, newcomers, used_until: None });
        self.short_since = None;
        Some(())
    }

    /// Notes an append to a member. A leader sends to a new member only after it has applied the
    /// change, so later commits need the new configuration. `end` is the highest index it has sent.
    pub(super) fn reach(&mut self, member: Members, commit: u64, end: u64) {
        self.returning &= !member;
        if let [.., old, new] = &mut self.steps[..]
            && new.newcomers & member != 0
            && new.index <= commit
        {
            let lag = if old.configuration.excluded() & member == 0 { DEMOTION_LAG } else { 0 };
            old.used_until.get_or_insert(commit.max(end).saturating_add(lag));
        }
    }

    pub(super) fn last(&self) -> &Step {
        &self.steps[self.steps.len() - 1]
    }

    /// Whether it knows the change at an index, or a later one.
    pub(super) fn has_change_from(&self, index: u64) -> bool {
        self.last().index >= index
    }

    /// The configurations with which the leader may have first committed an index. Before it has
    /// sent anything, those for its next index are also those that may have elected it.
    pub(super) fn in_use(&self, index: u64) -> impl Iterator<Item = Configuration> + Clone {
        let before = self.steps.partition_point(|step| step.index < index);
        let end = before + usize::from(self.effect == TakesEffect::Appended);
        let is_kept = end >= 2 || self.steps[0].index == 0;
        let steps =
            self.steps.iter().take(if is_kept { end } else { 0 }).skip(end.saturating_sub(2));
        steps
            .filter(move |it| it.used_until.is_none_or(|until| index <= until))
            .map(|it| it.configuration)
    }
}
