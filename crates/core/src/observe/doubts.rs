//! What the description of a protocol leaves in doubt, and the alarms that prove nothing then.
//!
//! An alarm is withheld while a path that its invariant depends on is in doubt in its own kinds of
//! messages. It counts as soon as that path is found. Doubts about anything else leave it alone.

use super::account::Account;
use super::alarm::{Alarm, Invariant};
use super::index_plausibility::IndexPlausibility;
use crate::wire::fit::{Fit, State};
use crate::wire::{Invariants, Kind, Message};
use raftq_common::ledger::Outcome;
use std::collections::BTreeMap;

/// Limit of the subjects that are kept. A description has fewer.
const SUBJECTS_MAX: usize = 8_192;

/// The states of a description's paths and values.
#[derive(Debug, Default)]
pub struct Doubts {
    subjects: BTreeMap<String, Fit>,
    /// The kinds of which a message was read that is no refusal.
    seen: [bool; Kind::ALL.len()],
    /// Whether a leader was seen that was elected while raftq read the messages.
    pub(super) has_election: bool,
    /// Alarms that a wrong description explains.
    pub(super) withheld: Vec<Alarm>,
    indexes: IndexPlausibility,
}

impl Doubts {
    /// Takes the new state of a path or a value, from any host.
    pub fn see(&mut self, fit: &Fit) {
        if let Some(known) = self.subjects.get_mut(&fit.subject) {
            let affects = Invariants::of(|word| known.affects.has(word) || fit.affects.has(word));
            if fit.state > known.state {
                known.clone_from(fit);
            }
            known.affects = affects;
        } else if self.subjects.len() < SUBJECTS_MAX {
            self.subjects.insert(fit.subject.clone(), fit.clone());
        }
    }

    /// Takes a message.
    pub fn read(&mut self, message: &Message) {
        self.seen[message.kind as usize] |= message.granted != Some(false);
    }

    /// Takes a message of a described protocol. Returns whether a doubt begins or ends with it.
    pub(super) fn read_indexes(&mut self, message: &Message) -> bool {
        let before = self.indexes.doubt();
        self.indexes.read(message);
        before != self.indexes.doubt()
    }

    /// Each reason why the description proves too little, with what to do.
    #[must_use]
    pub fn causes(&self) -> Vec<String> {
        let matters =
            |fit: &&Fit| self.hides(fit) || self.withheld.iter().any(|alarm| explains(fit, alarm));
        let sentence = |Fit { subject, instead, .. }: &Fit| match instead.as_str() {
            "" => subject.clone(),
            _ => format!(
                "{subject}, and nothing reads `{instead}`: correct it, or add it to `optional`"
            ),
        };
        self.subjects
            .values()
            .filter(matters)
            .map(|fit| sentence(fit).replace(char::is_control, "?"))
            .chain(self.indexes.doubt().map(str::to_owned))
            .collect()
    }

    /// Withholds the alarms from this index on that prove nothing, and puts back those that do.
    pub(super) fn sort(&mut self, list: &mut Vec<Alarm>, from: usize) {
        let doubts_indexes = self.indexes.doubt().is_some();
        let is_explained = |alarm: &Alarm| {
            (doubts_indexes && needs_indexes(alarm.invariant))
                || self.subjects.values().any(|fit| explains(fit, alarm))
        };
        list.extend(self.withheld.extract_if(.., |alarm| !is_explained(alarm)));
        self.withheld.extend(list.extract_if(from.., |alarm| is_explained(alarm)));
    }

    /// The same, if there are any from this index on.
    pub(super) fn sort_new(&mut self, list: &mut Vec<Alarm>, from: usize) {
        if list.len() > from {
            self.sort(list, from);
        }
    }

    /// Adds what is in doubt to the account of an invariant.
    pub(super) fn add_to(&self, account: &mut Account, invariant: Invariant) {
        let hides = |fit: &Fit| {
            self.hides(fit) && (fit.affects == Invariants::NONE || fit.affects.covers(invariant))
        };
        let only = Invariants::of(|word| word == Invariant::LogMatching.word());
        let content = self.subjects.values().filter(|fit| fit.affects == only).map(|fit| fit.state);
        let has_no_content =
            invariant == Invariant::LogMatching && content.max() == Some(State::Missing);
        if has_no_content && account.ledger.violated + account.ledger.suspect == 0 {
            *account = Account::not_made("no entry had content");
        }
        if self.subjects.values().any(hides)
            || (self.indexes.doubt().is_some() && needs_indexes(invariant))
        {
            account.doubt(Outcome::Missing, "the description does not fit");
        }
        for _ in self.withheld.iter().filter(|alarm| alarm.invariant == invariant) {
            let why = "violated, unless the description is wrong; see the warning";
            account.doubt(Outcome::Suspect, why);
        }
    }

    /// Whether it may hide a violation.
    fn hides(&self, fit: &Fit) -> bool {
        let is_due = |kind: &Kind| fit.kind.as_deref() == Some(kind.word()) && self.is_due(*kind);
        fit.state == State::Wrong || (fit.state == State::Unmatched && Kind::ALL.iter().any(is_due))
    }

    /// Whether no message of a kind was read, although the others show that there must be some.
    fn is_due(&self, kind: Kind) -> bool {
        let seen = |kind: Kind| self.seen[kind as usize];
        let is_led = seen(Kind::Append) || seen(Kind::Heartbeat);
        !seen(kind)
            && match kind {
                Kind::VoteRequest => self.has_election || seen(Kind::VoteResponse),
                // A candidate that is cut off gets no vote.
                Kind::VoteResponse => self.has_election || (seen(Kind::VoteRequest) && !is_led),
                Kind::Append => seen(Kind::AppendResponse) || !is_led,
                Kind::AppendResponse => seen(Kind::Append),
                _ => kind.response().is_some_and(seen),
            }
    }
}

/// Whether an invariant rests on committed or acknowledged indexes.
fn needs_indexes(invariant: Invariant) -> bool {
    matches!(invariant, Invariant::LeaderCompleteness | Invariant::CommitsOwnTerm)
        || invariant.needs_all_messages()
}

/// Whether a wrong description may be the cause of an alarm.
fn explains(fit: &Fit, alarm: &Alarm) -> bool {
    let is_evidence = |word: &str| alarm.evidence.iter().any(|it| it.message.kind.word() == word);
    let (is_affected, needs_all) =
        (fit.affects.covers(alarm.invariant), alarm.invariant.needs_all_messages());
    match fit.state {
        // A call that was not read may have been a snapshot, or an acknowledgement.
        State::Wrong if needs_all => is_affected || !fit.unlisted.is_empty(),
        State::Unsure | State::Wrong => {
            is_affected && (needs_all || fit.kind.as_deref().is_none_or(is_evidence))
        }
        _ => false,
    }
}
