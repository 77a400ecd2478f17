//! Accusations wait here until the reader has confirmed that no message is missing before them, and
//! the messages have shown that a description reads them rightly. One that is left makes its
//! invariant undecided.

use super::Judge;
use super::bounds::Cluster;
use super::checks::{self, Act, Charge, Check, Facts, Judgement, Reads};
use crate::observe::alarm::{ALARMS_MAX, Alarm, Context};
use crate::observe::{Seen, alarm_text};
use crate::rules::table::CLIENTS;
use crate::time::Nanos;
use crate::wire::{Invariant, Kind, Message, Quirks};
use raftq_common::ledger::Outcome;
use std::sync::Arc;

/// How long it may take to notice a gap, or a restart that raftq did not make.
const NOTICING: Nanos = Nanos::from_millis(200);

/// So many more appends are accepted than refused before a description is believed about that.
const ACCEPTED_MIN: i64 = 5;

/// So many responses name the end of entries that are not committed yet before a description is
/// believed about their index.
const MATCHED_MIN: u8 = 5;

/// They have so many different indexes. A constant or a term is such an end once, at each follower.
const RISES_MIN: u8 = 4;

/// An index that acknowledges only committed entries so many times as often as it acknowledges new
/// ones, although there were some, is another field.
const STALE_MAX: i64 = 20;

const MEMBERS: &str = "violated, unless members were removed, which a description does not show; \
                       see the warning, and use `raftq run`";
const VOTES: &str = "violated, unless `granted` of `vote_answer` is wrong; see the warning";
const APPENDS: &str = "violated, unless `granted` of `append_answer` is wrong; see the warning";

#[derive(Debug)]
struct Accusation {
    check: &'static Check,
    /// Its evidence ends with the message that is not justified.
    charge: Charge,
    /// Whether no message is missing before it, so that a later gap does not excuse it.
    is_confirmed: bool,
}

/// The responses with an index that only a match index explains.
#[derive(Clone, Copy, Debug, Default)]
struct Matches {
    count: u8,
    rises: u8,
    highest: u64,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an observation of its own")]
pub(super) struct Accusations {
    waiting: Vec<Accusation>,
    /// For each invariant, how many a gap has discarded.
    withdrawn: [u64; Invariant::ALL.len()],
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
    /// For each kind of response, because a description has a path for each.
    matches: [Matches; Kind::ALL.len()],
    /// The indexes that were stale, less [`STALE_MAX`] for each one that was new.
    stale: i64,
    /// By how many the acknowledgements of unknown entries outnumber the others.
    pub(super) unsure: i64,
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

    /// Counts a response if it has a `matched` index. Returns whether the indexes of its kind are
    /// known to be match indexes.
    pub(super) fn note_index(&mut self, kind: Kind, matched: Option<u64>) -> bool {
        let Matches { count, rises, highest } = &mut self.matches[kind as usize];
        if let Some(index) = matched {
            *count = count.saturating_add(1);
            *rises = rises.saturating_add((index > *highest).into());
            *highest = index.max(*highest);
        }
        *count >= MATCHED_MIN && *rises >= RISES_MIN
    }

    /// Counts an index that a follower sends while it has entries that are not committed.
    pub(super) const fn note_progress(&mut self, is_new: bool) {
        self.stale = self.stale.saturating_add(if is_new { -STALE_MAX } else { 1 });
    }

    /// Whether the indexes follow the commits, instead of coming before them.
    pub(super) const fn has_stale_indexes(&self) -> bool {
        self.stale > STALE_MAX
    }

    /// Whether a response has had a match index.
    pub(super) fn has_indexes(&self) -> bool {
        self.matches.iter().any(|matches| matches.count > 0)
    }

    pub(super) const fn has_marks(&self) -> bool {
        self.has_marks
    }

    /// Why a check cannot be made.
    pub(super) fn obstacle(&self, check: &Check) -> Option<&'static str> {
        Some(match check.reads {
            _ if self.has_gap && !self.has_marks => "the record has gaps",
            Reads::Votes if !self.has_vote_responses => "no `vote_answer` was read",
            Reads::Votes => return None,
            _ if !self.has_entries => "no `entries` with their `previous` were read",
            _ if !self.has_append_responses => "no `append_answer` was read",
            _ => return None,
        })
    }

    /// Why an accusation proves nothing so far.
    fn doubt(&self, Accusation { check, charge, .. }: &Accusation) -> Option<&'static str> {
        Some(match check.reads {
            _ if charge.doubt.is_some() => return charge.doubt,
            _ if check.needs_members && self.has_unknown_members => MEMBERS,
            Reads::Votes | Reads::Both if !self.has_votes && !charge.is_unanswered => VOTES,
            Reads::Appends | Reads::Both if self.has_refusals && !self.has_acknowledgements => {
                APPENDS
            }
            _ => return None,
        })
    }

    /// The accusations that are in doubt, each with the reason.
    pub(super) fn doubtful(
        &self,
        quirks: Quirks,
    ) -> impl Iterator<Item = (Alarm, &'static str)> + '_ {
        let is_checked = move |one: &&Accusation| {
            quirks.checks(one.check.invariant) && self.obstacle(one.check).is_none()
        };
        self.waiting.iter().filter(is_checked).filter_map(|one| {
            let evidence = one.charge.evidence.iter().map(|seen| Seen::clone(seen)).collect();
            let alarm = Alarm::new(one.check.invariant, evidence, one.charge.said.clone());
            Some((alarm, self.doubt(one)?))
        })
    }

    /// The number of accusations that are neither raised nor in doubt.
    pub(super) fn unconfirmed(&self, invariant: Invariant) -> u64 {
        let waiting = self.waiting.iter().filter(|one| one.check.invariant == invariant);
        self.withdrawn[invariant as usize]
            + waiting.filter(|one| self.doubt(one).is_none()).count() as u64
    }

    /// Keeps a charge against a message, unless its violation is known.
    fn add(&mut self, check: &'static Check, mut charge: Charge, seen: &Arc<Seen>) {
        let mut alike = self.waiting.iter().filter(|known| {
            known.check.invariant == check.invariant && known.charge.doubt == charge.doubt
        });
        if (alike.clone().count() as u64) < ALARMS_MAX
            && alike.all(|it| it.charge.key != charge.key)
        {
            charge.evidence.push(Arc::clone(seen));
            charge.said.push(&alarm_text::group(seen.message.group));
            charge.said.push(charge.hint);
            self.waiting.push(Accusation { check, charge, is_confirmed: false });
        }
    }

    pub(super) fn withdraw(&mut self) {
        for one in self.waiting.extract_if(.., |one| !one.is_confirmed) {
            self.withdrawn[one.check.invariant as usize] += 1;
        }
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
            let is_due = one.charge.evidence.last().is_some_and(|seen| seen.at <= until);
            one.is_confirmed |= is_due;
            if !one.is_confirmed || self.obstacle(one.check).or_else(|| self.doubt(&one)).is_some()
            {
                self.waiting.push(one);
                continue;
            }
            let Charge { key, evidence, said, .. } = one.charge;
            let evidence: Vec<&Seen> = evidence.iter().map(AsRef::as_ref).collect();
            context.alarms.raise(one.check.invariant, key, &evidence, || said);
        }
    }
}

const IMPOSSIBLE_QUORUM: &str = "the `quorums` need more nodes than the cluster has; correct them";

/// Whether no cluster of this size can keep an invariant, with the quorums that were declared.
fn needs_impossible_quorum(invariant: Invariant, facts: &Facts<'_>) -> bool {
    let needed = match (invariant, facts.quirks.quorums) {
        (Invariant::MajorityElects, Some(quorums)) => quorums.elect,
        (Invariant::MajorityCommits | Invariant::CommitsOwnTerm, Some(quorums)) => quorums.commit,
        _ => return false,
    };
    let nodes = facts.names.nodes.iter().filter(|name| *name != CLIENTS).count();
    (1..needed as usize).contains(&nodes)
}

impl Judge<'_, '_> {
    /// Makes all checks on what the sender does.
    pub(super) fn check(&mut self, cluster: &Cluster, act: Act<'_>) {
        let Self { sent, requests, damaged, .. } = *self;
        let Context { names, lives, quirks, .. } = *self.context;
        let facts = Facts { cluster, sent, requests, names, lives, quirks, damaged };
        for check in checks::ALL.iter().filter(|check| check.fits(quirks)) {
            let outcome = match (check.run)(&facts, act) {
                Judgement::NotApplicable => continue,
                Judgement::Passed => Outcome::Passed,
                Judgement::Excused => Outcome::Excused,
                Judgement::Unknown => Outcome::Unknown,
                Judgement::Accused(mut charge) => {
                    if needs_impossible_quorum(check.invariant, &facts) {
                        charge.doubt = Some(IMPOSSIBLE_QUORUM);
                    }
                    self.accusations.add(check, charge, &sent.seen);
                    Outcome::Violated
                }
            };
            let worst = &mut self.outcomes[check.invariant as usize];
            if outcome == Outcome::Violated || matches!(worst, None | Some(Outcome::Passed)) {
                *worst = Some(outcome);
            }
        }
    }

    /// Notes that an invariant is about this message. It is unknown unless a check has judged it.
    pub(super) fn require(&mut self, invariant: Invariant) {
        self.outcomes[invariant as usize].get_or_insert(Outcome::Unknown);
    }

    /// Records the outcomes of the message. An accusation counts once it is decided.
    pub(super) fn record(&mut self) {
        for (invariant, outcome) in Invariant::ALL.into_iter().zip(self.outcomes) {
            if let Some(outcome) = outcome.filter(|outcome| *outcome != Outcome::Violated) {
                self.context.alarms.record(invariant, outcome);
            }
        }
    }
}
