//! Compares the content of entries with the same index and term.
//!
//! A witness gets entries without their content, and never stands for election. So where witnesses
//! are declared, a difference between two receivers counts as soon as both have stood or led.

use super::alarm::{Alarm, Context, Invariant};
use super::alarm_text::{AT, Names, Sentence};
use super::variations::Variation;
use super::{Excerpts, Seen, SharedMessage, alarm_text};
use crate::packet::NodeId;
use crate::wire::Position;
use crate::wire::described::may_be_one_entry;
use raftq_common::ledger::Outcome;
use rustc_hash::FxHashSet;
use std::collections::BTreeMap;
use std::sync::Arc;

const REORDERED: &str =
    "two entries differ only in an order that may be that of a map: add `proto`";
const UNLISTED: &str = "two entries differ in a field that may not be content; see the warning, \
                        and add that field to `hash` or `ignore` in the description (for a map \
                        in protobuf, add `proto`)";

const UNATTRIBUTED: &str =
    "two entries differ, and one is from a process that may have lost its data; see the warning";

/// Two appends with different content for one entry.
#[derive(Debug)]
struct Difference {
    at: Position,
    appends: [Arc<Seen>; 2],
}

/// The comparisons in one group.
#[derive(Debug, Default)]
pub(super) struct Contents {
    /// The nodes that are no witnesses.
    replicas: FxHashSet<NodeId>,
    /// The first difference between two receivers of which one may be a witness.
    excused: BTreeMap<[Option<NodeId>; 2], Difference>,
}

impl Contents {
    /// Notes that a node has stood for election, or led.
    pub(super) fn add_replica(&mut self, node: Option<NodeId>, context: &mut Context<'_>) {
        if node.is_some_and(|node| self.replicas.insert(node)) {
            let proven = self.excused.iter().filter(|(both, _)| !self.may_differ(**both));
            proven.for_each(|(_, difference)| difference.raise("", context));
        }
    }

    /// Compares the hashes of an entry in an earlier append and in this one.
    pub(super) fn compare(
        &mut self,
        at: Position,
        [known, hash]: [u64; 2],
        earlier: &Arc<Seen>,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        let receivers = [earlier.to, keep.seen.to];
        let is_excused = !context.quirks.guarantees.all_get_content && self.may_differ(receivers);
        if known == hash {
            let outcome = if is_excused { Outcome::Excused } else { Outcome::Passed };
            return context.alarms.record(Invariant::LogMatching, outcome);
        }
        let difference = Difference { at, appends: [Arc::clone(earlier), keep.arc()] };
        if context.quirks.hashes_show_order && may_be_one_entry(known, hash) {
            let why = if context.quirks.hashes_show_unlisted { UNLISTED } else { REORDERED };
            context.alarms.doubt(Invariant::LogMatching, Outcome::Suspect, why);
            difference.warn("; its content may be the same", context);
        } else if is_excused {
            context.alarms.record(Invariant::LogMatching, Outcome::Excused);
            self.excused.entry(receivers).or_insert(difference);
        } else if difference.may_be_of_lost_data(context) {
            context.alarms.doubt(Invariant::LogMatching, Outcome::Suspect, UNATTRIBUTED);
            difference.warn("; a sender had ended, and may have returned without data", context);
        } else {
            let hint = Variation::Witnesses.hint(self.may_differ(receivers), context.quirks);
            difference.raise(hint, context);
        }
    }

    /// Whether exactly one of two receivers may be a witness.
    fn may_differ(&self, receivers: [Option<NodeId>; 2]) -> bool {
        let [Some(one), Some(other)] = receivers else { return true };
        one != other && !(self.replicas.contains(&one) && self.replicas.contains(&other))
    }
}

impl Difference {
    fn raise(&self, hint: &str, context: &mut Context<'_>) {
        let Self { at: Position { index, term }, appends: [before, now] } = self;
        context.alarms.raise(Invariant::LogMatching, (*index, *term), &[before, now], || {
            self.text(context.names, hint)
        });
    }

    /// Whether a sender may have lost its data, although no such loss is known.
    fn may_be_of_lost_data(&self, context: &Context<'_>) -> bool {
        let appends = self.appends.each_ref().map(|seen| &**seen);
        appends.iter().any(|seen| context.lives.place(seen).life.is_none())
            && !context.alarms.losses.explain(Invariant::LogMatching, &appends)
    }

    fn warn(&self, end: &str, context: &mut Context<'_>) {
        let Context { alarms, names, .. } = context;
        if alarms.unproven.is_none() && alarms.quirks.checks(Invariant::LogMatching) {
            let evidence = self.appends.iter().map(|seen| Seen::clone(seen)).collect();
            let said = self.text(names, end);
            let alarm = Alarm::new(Invariant::LogMatching, evidence, said);
            alarms.unproven = Some(Alarm { key: (self.at.index, self.at.term), ..alarm });
        }
    }

    fn text(&self, names: &Names, end: &str) -> Sentence {
        let Self { at: Position { index, term }, appends: [before, now] } = self;
        let said = format!(
            "entry {index} of term {term} differs between two appends: one of {} at {AT}, and one \
             of {} at {AT}{}{end}",
            names.sender(before),
            names.sender(now),
            alarm_text::group(now.message.group),
        );
        Sentence::new(said, &[before.at, now.at])
    }
}

/// The lines of evidence, if an alarm of `log_matching` is about these copies.
pub(super) fn excerpt_lines(both: &Excerpts, alarm: &Alarm, names: &Names) -> Option<Vec<String>> {
    let Excerpts { index, term, .. } = *both;
    let mut lines = Vec::new();
    for seen in (alarm.key == (index, term)).then_some(&alarm.evidence)? {
        let entry = seen.entries.iter().find(|it| it.at == Position { index, term })?;
        let copy = both.hashes.iter().position(|it| *it == format!("{:x}", entry.hash))?;
        let (from, to) = (names.sender(seen), names.receiver(seen));
        lines.push(format!("entry {index}, {from} -> {to}: {}", both.copies[copy]));
    }
    if !both.fields.is_empty() {
        lines.push(format!("fields that differ: {}", both.fields));
    }
    // A record may have any text.
    Some(lines.iter().map(|line| line.replace(char::is_control, "?")).collect())
}
