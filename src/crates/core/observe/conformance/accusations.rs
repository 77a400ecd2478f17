//! Accusations wait here until the reader has confirmed that no message is missing before them.

use super::Judge;
use crate::observe::alarm::{ALARMS_MAX, Context, Key};
use crate::observe::{Invariant, Seen, alarm_text};
use crate::time::Nanos;
use crate::wire::{Kind, Message, Quirks};
use std::sync::Arc;

/// How long it may take to notice a gap, or a restart that raftq did not make.
const NOTICING: Nanos = Nanos::from_millis(200);

/// So many more appends are accepted than refused before a description is believed about that.
const ACCEPTED_MIN: i64 = 5;

#[derive(Debug)]
struct Accusation {
    invariant: Invariant,
    key: Key,
    /// The last one is the message that is not justified.
    evidence: Vec<Arc<Seen>>,
    said: String,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an observation of its own")]
pub(super) struct Accusations {
    waiting: Vec<Accusation>,
    /// Whether the reader confirms what it has read. In older records only the end mark does.
    has_marks: bool,
    /// Whether such a record has a gap.
    has_gap: bool,
    /// Whether votes, acknowledgements and entries were read as such. A description may leave each
    /// of them out, or take a refusal for the opposite.
    pub(super) has_votes: bool,
    has_acknowledgements: bool,
    has_entries: bool,
    /// By how many the accepted appends outnumber the refused ones.
    accepted: i64,
}

impl Accusations {
    /// Notes what a message shows to be described.
    pub(super) fn note(&mut self, message: &Message, quirks: Quirks) {
        if let (Kind::AppendResponse, Some(is_accepted)) = (message.kind, message.granted) {
            self.accepted += if is_accepted { 1 } else { -1 };
        }
        self.has_votes |= !quirks.is_described;
        self.has_acknowledgements |= !quirks.is_described || self.accepted >= ACCEPTED_MIN;
        self.has_entries |= message.entries > 0 && message.previous.is_some();
    }

    /// Why an invariant has no result.
    pub(super) fn obstacle(&self, invariant: Invariant) -> Option<&'static str> {
        let is_readable = match invariant {
            Invariant::MajorityElects => self.has_votes,
            _ => self.has_acknowledgements && self.has_entries,
        };
        match () {
            () if self.has_gap && !self.has_marks => Some("the record has gaps"),
            () => (!is_readable).then(|| invariant.unmet()),
        }
    }

    pub(super) fn withdraw(&mut self) {
        self.waiting.clear();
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
        for one in std::mem::take(&mut self.waiting) {
            let is_due = one.evidence.last().is_some_and(|seen| seen.at <= until);
            if !is_due || self.obstacle(one.invariant).is_some() {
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
        self.accusations.waiting.push(Accusation { invariant, key, evidence, said });
    }
}
