//! Accusations wait here until the reader has confirmed that no message is missing before them, and
//! the messages have shown that a description reads them rightly. One that is left makes its
//! invariant undecided.

use super::Judge;
use crate::observe::alarm::{ALARMS_MAX, Alarm, Context, Key};
use crate::observe::{Invariant, Seen, alarm_text};
use crate::time::Nanos;
use crate::wire::{Invariants, Kind, Message, Quirks};
use std::sync::Arc;

/// How long it may take to notice a gap, or a restart that raftq did not make.
const NOTICING: Nanos = Nanos::from_millis(200);

/// So many more appends are accepted than refused before a description is believed about that.
const ACCEPTED_MIN: i64 = 5;

/// So many responses name the end of entries that are not committed yet before a description is
/// believed about their index.
const MATCHED_MIN: u8 = 5;

const MEMBERS: &str = "violated, unless members were removed, which a description does not show; \
                       see the warning, and use `raftq run`";
const VOTES: &str = "violated, unless `granted` of `vote_answer` is wrong; see the warning";
const APPENDS: &str = "violated, unless `granted` of `append_answer` is wrong; see the warning";

#[derive(Debug)]
struct Accusation {
    invariant: Invariant,
    key: Key,
    /// The last one is the message that is not justified.
    evidence: Vec<Arc<Seen>>,
    said: String,
    /// Whether it would stand if each response to a vote request were a vote.
    is_unanswered: bool,
    /// Whether no message is missing before it, so that a later gap does not excuse it.
    is_confirmed: bool,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an observation of its own")]
pub(super) struct Accusations {
    waiting: Vec<Accusation>,
    /// Whether the reader confirms what it has read. In older records only the end mark does.
    has_marks: bool,
    /// Whether such a record has a gap.
    has_gap: bool,
    /// Whether the members may change without a message or an event that shows it.
    pub(super) has_unknown_members: bool,
    /// Which messages were read. A description may leave each of them out.
    has_vote_responses: bool,
    has_append_responses: bool,
    has_entries: bool,
    /// Whether votes and acknowledgements were read as such. A description may take a refusal for
    /// the opposite.
    pub(super) has_votes: bool,
    has_acknowledgements: bool,
    has_refusals: bool,
    /// By how many the accepted appends outnumber the refused ones.
    accepted: i64,
    /// How many responses had an index that only a match index explains.
    matched: u8,
}

impl Accusations {
    /// Notes what a message shows to be described.
    pub(super) fn note(&mut self, message: &Message, quirks: Quirks) {
        let is_refusal = message.granted == Some(false);
        if message.kind == Kind::AppendResponse {
            self.has_append_responses = true;
            self.has_refusals |= is_refusal;
            self.accepted += if is_refusal { -1 } else { 1 };
        }
        self.has_vote_responses |= message.kind == Kind::VoteResponse || !quirks.is_described;
        self.has_votes |= !quirks.is_described;
        self.has_acknowledgements |= !quirks.is_described || self.accepted >= ACCEPTED_MIN;
        self.has_append_responses |= !quirks.is_described;
        self.has_entries |= message.entries > 0 && message.previous.is_some();
    }

    /// Counts a response if it `is_match`. Returns whether indexes are known to be match indexes.
    pub(super) fn note_index(&mut self, is_match: bool) -> bool {
        self.matched = self.matched.saturating_add(is_match.into());
        self.matched >= MATCHED_MIN
    }

    pub(super) const fn has_marks(&self) -> bool {
        self.has_marks
    }

    /// Why an invariant cannot be checked.
    pub(super) fn obstacle(&self, invariant: Invariant) -> Option<&'static str> {
        Some(match invariant {
            _ if self.has_gap && !self.has_marks => "the record has gaps",
            Invariant::MajorityElects if !self.has_vote_responses => "no `vote_answer` was read",
            Invariant::MajorityElects => return None,
            _ if !self.has_entries => "no `entries` with their `previous` were read",
            _ if !self.has_append_responses => "no `append_answer` was read",
            _ => return None,
        })
    }

    /// Why an accusation proves nothing so far.
    fn doubt(&self, one: &Accusation) -> Option<&'static str> {
        use Invariant::{CommitsOwnTerm, MajorityCommits, MajorityElects, VotesUpToDate};
        match one.invariant {
            MajorityElects | MajorityCommits | CommitsOwnTerm if self.has_unknown_members => {
                Some(MEMBERS)
            }
            MajorityElects => (!self.has_votes && !one.is_unanswered).then_some(VOTES),
            VotesUpToDate if !self.has_votes => Some(VOTES),
            _ => (self.has_refusals && !self.has_acknowledgements).then_some(APPENDS),
        }
    }

    /// The accusations that are in doubt, each with the reason.
    pub(super) fn doubtful(
        &self,
        unchecked: Invariants,
    ) -> impl Iterator<Item = (Alarm, &'static str)> + '_ {
        let is_checked = move |one: &&Accusation| {
            !unchecked.covers(one.invariant) && self.obstacle(one.invariant).is_none()
        };
        self.waiting.iter().filter(is_checked).filter_map(|one| {
            let evidence = one.evidence.iter().map(|seen| Seen::clone(seen)).collect();
            Some((Alarm::new(one.invariant, evidence, one.said.clone()), self.doubt(one)?))
        })
    }

    pub(super) fn withdraw(&mut self) {
        self.waiting.retain(|one| one.is_confirmed);
        self.has_gap = true;
    }

    /// All messages until this time were read.
    pub(super) fn confirm(&mut self, until: Nanos, context: &mut Context<'_>) {
        self.has_marks = true;
        self.raise(until.saturating_sub(NOTICING), context);
    }

    /// The last message was read.
    pub(super) fn finish(&mut self, is_whole: bool, context: &mut Context<'_>) {
        self.has_gap |= !is_whole;
        self.raise(Nanos::MAX, context);
    }

    fn raise(&mut self, until: Nanos, context: &mut Context<'_>) {
        for mut one in std::mem::take(&mut self.waiting) {
            let is_due = one.evidence.last().is_some_and(|seen| seen.at <= until);
            one.is_confirmed |= is_due;
            if !one.is_confirmed
                || self.obstacle(one.invariant).or_else(|| self.doubt(&one)).is_some()
            {
                self.waiting.push(one);
                continue;
            }
            let evidence: Vec<&Seen> = one.evidence.iter().map(AsRef::as_ref).collect();
            context.alarms.raise(one.invariant, one.key, &evidence, || one.said.clone());
        }
    }
}

impl Judge<'_, '_> {
    /// Counts a test of an invariant.
    pub(super) fn test(&mut self, invariant: Invariant) {
        self.context.alarms.made(invariant);
    }

    /// Accuses the last message of the evidence.
    pub(super) fn accuse(
        &mut self,
        invariant: Invariant,
        key: Key,
        evidence: &[&Arc<Seen>],
        said: impl FnOnce(&alarm_text::Names) -> String,
    ) {
        let Some(group) = evidence.last().map(|seen| seen.message.group) else { return };
        let mut alike = self.accusations.waiting.iter().filter(|it| it.invariant == invariant);
        let is_hidden =
            self.context.quirks.hides_catch_up() && invariant != Invariant::MajorityElects;
        if is_hidden || alike.clone().count() as u64 >= ALARMS_MAX || alike.any(|it| it.key == key)
        {
            return;
        }
        let said = said(self.context.names) + &alarm_text::group(group);
        let evidence = evidence.iter().map(|seen| Arc::clone(seen)).collect();
        let (is_unanswered, is_confirmed) = (false, false);
        self.accusations.waiting.push(Accusation {
            invariant,
            key,
            evidence,
            said,
            is_unanswered,
            is_confirmed,
        });
    }

    /// Notes that the accused leader of a term had too few responses, even with the refusals.
    pub(super) fn note_unanswered(&mut self, key: Key) {
        let is_it =
            |it: &&mut Accusation| (it.invariant, it.key) == (Invariant::MajorityElects, key);
        self.accusations
            .waiting
            .iter_mut()
            .rfind(is_it)
            .into_iter()
            .for_each(|it| it.is_unanswered = true);
    }
}
