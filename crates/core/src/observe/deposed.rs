//! Deposed leaders that still replicate in their old term.
//!
//! A member that has adopted a later term must not send appends in an earlier one. hashicorp/raft
//! does: a replicator that wakes up from its back-off sends one, with the log entries and the
//! commit index that its node has since received from its successor. A follower that is still in
//! the old term accepts it. If it then commits entries of its own that lie after those of the
//! append, entries that no leader has confirmed count as committed, and acknowledged writes are
//! lost.
//!
//! ```text
//! n1 leads term 3 -- n5 leads term 5, n1 follows -- n1 -> n2: append of term 3, commit 688
//!                                                   n2 is still in term 3, and accepts it
//! ```
//!
//! Such an append proves nothing about the log that its sender had as a leader. Whether it is a
//! violation depends on whether the receiver accepted it, and on what the receiver then could
//! commit.
//!
//! It is a warning if the receiver rejected the append or was already in a later term, since
//! nothing was written. It is also a warning if the receiver's log ended within the append, since
//! all committed entries were compared. It is a violation if the receiver accepted the append and
//! its log was longer. Without a response, or without the end of the receiver's log, it is
//! undecided.
//!
//! On a connection from before the sender was deposed, such an append can look exactly like a wrong
//! commit from its time as leader: the sender had an entry of its own at that commit index. No
//! correct Raft sends either, so that is a violation, whatever the receiver did.

use super::alarm::{Alarm, Context, Invariant};
use super::alarm_text::{self, AT, Names, Sentence};
use super::{Seen, SharedMessage};
use crate::time::Nanos;
use crate::wire::{Kind, Position, Way};
use raftq_common::ledger::Outcome;
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// Limit of connection directions that are followed. When it is reached, all are forgotten.
const TALKS_MAX: usize = 16_384;

/// Limit of appends of deposed leaders that are kept for a group; the oldest are dropped first.
const KEPT_MAX: usize = 256;

/// One direction of a connection.
#[derive(Debug, Default)]
struct Direction {
    /// Appends, heartbeats and snapshots that were not answered yet.
    under_way: u32,
    /// The highest term that the sender used in this direction, and the first message of that term,
    /// kept without its entries.
    highest: Option<(u64, Arc<Seen>)>,
}

/// How the receiver answered an append.
#[derive(Debug)]
enum AppendResult {
    /// No response was seen yet. `alone`: the next answer on the connection is to this append.
    Awaited {
        alone: bool,
    },
    /// With the index up to which the receiver may commit, if the response has it.
    Accepted(Arc<Seen>, Option<u64>),
    Rejected(Arc<Seen>),
    /// A response was seen that may be to an earlier append.
    Unclear,
}

/// An append that a deposed leader sent in its old term.
#[derive(Debug)]
struct Late {
    append: Arc<Seen>,
    term: u64,
    /// Shows the sender in a later term before that. `None` if only the append itself shows it.
    before: Option<Arc<Seen>>,
    /// The append contains something that its sender learnt after it was deposed.
    has_learnt: bool,
    answer: AppendResult,
    /// A message that shows that the receiver was in a later term before the append arrived.
    beyond: Option<Arc<Seen>>,
}

/// The result of an append that contains something its sender learnt after it was deposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Rejected,
    /// The receiver accepted it, and can commit only entries that were compared with the append.
    Harmless,
    /// The receiver may commit entries that were not compared with the append.
    Dangerous,
    Unknown,
}

/// The deposed leaders of one group.
#[derive(Debug, Default)]
pub(super) struct Deposed {
    talks: FxHashMap<(u64, Way), Direction>,
    /// Requests may be missing here for connections that were opened before this time.
    since: Nanos,
    late: Vec<Late>,
}

impl Deposed {
    /// Follows a message of this term. Returns an earlier one in the same direction that has a
    /// later term, if any: then the sender was deposed before it sent this one.
    pub(super) fn follow(
        &mut self,
        term: u64,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) -> Option<Arc<Seen>> {
        let seen = keep.seen;
        if is_answer(seen.message.kind) {
            if let Some(asked) = self.talks.get_mut(&(seen.flow, seen.way.other())) {
                asked.under_way = asked.under_way.saturating_sub(1);
            }
            self.answered(term, keep, context);
        }
        if self.talks.len() >= TALKS_MAX {
            self.begin_again(seen.at);
        }
        let talk = self.talks.entry((seen.flow, seen.way)).or_default();
        talk.under_way = talk.under_way.saturating_add(u32::from(is_request(seen.message.kind)));
        match &talk.highest {
            Some((highest, before)) if *highest > term => return Some(Arc::clone(before)),
            Some((highest, _)) if *highest == term => {}
            _ => talk.highest = Some((term, Arc::new(seen.without_entries()))),
        }
        None
    }

    /// Forgets all connections, because messages were missed or may be missing for another reason.
    pub(super) fn begin_again(&mut self, at: Nanos) {
        self.talks.clear();
        self.since = at;
    }

    /// Records an append that a deposed leader sends. `has_learnt`: something in it comes from its
    /// successor. `beyond`: a message that shows that the receiver had left the term as well.
    pub(super) fn append(
        &mut self,
        term: u64,
        before: Option<Arc<Seen>>,
        beyond: Option<Arc<Seen>>,
        has_learnt: bool,
        keep: &mut SharedMessage<'_>,
    ) {
        let seen = keep.seen;
        let is_whole = seen.opened.is_some_and(|opened| opened >= self.since);
        let talk = self.talks.get(&(seen.flow, seen.way));
        let alone = is_whole && talk.is_some_and(|talk| talk.under_way == 1);
        if self.late.len() == KEPT_MAX {
            self.late.remove(0);
        }
        let (append, answer) = (keep.arc(), AppendResult::Awaited { alone });
        self.late.push(Late { append, term, before, has_learnt, answer, beyond });
    }

    /// Notes that the leader of a later term has this entry. An append of an earlier term that
    /// declares the entry committed has its commit index from that leader.
    #[inline]
    pub(super) fn learnt(&mut self, at: Position, context: &mut Context<'_>) {
        for late in &mut self.late {
            let committed = late.append.message.commit.is_some_and(|commit| commit >= at.index);
            if !late.has_learnt && at.term > late.term && committed {
                late.has_learnt = true;
                late.check(context);
            }
        }
    }

    fn answered(&mut self, term: u64, keep: &mut SharedMessage<'_>, context: &mut Context<'_>) {
        let seen = keep.seen;
        // A match index says nothing about the entries after it.
        let last = seen.message.index.filter(|_| context.quirks.guarantees.index_limits_commit);
        let may_be_match = context.quirks.is_described
            && context.quirks.guarantees.index_is_last
            && !context.alarms.last_indexes[seen.message.kind as usize].differs_from_match;
        for late in &mut self.late {
            let AppendResult::Awaited { alone } = late.answer else { continue };
            if (late.append.flow, late.append.way) != (seen.flow, seen.way.other()) {
                continue;
            }
            late.answer = match seen.message.granted {
                // A fetch from the same position shows that nothing was appended.
                _ if context.quirks.followers_pull
                    && seen.message.previous == late.append.message.previous =>
                {
                    AppendResult::Rejected(keep.arc())
                }
                // Terms only rise, so a rejection in a later term covers this append, too.
                Some(false) if alone || term > late.term => AppendResult::Rejected(keep.arc()),
                Some(true) if alone && term == late.term => {
                    let is_unsure = may_be_match && last == Some(late.end());
                    AppendResult::Accepted(keep.arc(), last.filter(|_| !is_unsure))
                }
                _ => AppendResult::Unclear,
            };
            late.check(context);
        }
    }

    /// Why the effect of such an append is unknown, if it is.
    pub(super) fn why_open(&self) -> Option<&'static str> {
        let open =
            self.late.iter().find(|late| late.has_learnt && late.effect() == Effect::Unknown)?;
        Some(match open.answer {
            AppendResult::Accepted(..) => {
                "a deposed leader's append was accepted, and `commit` or `last_index` is unknown"
            }
            _ => "a deposed leader sent an append, and no response to it was seen",
        })
    }

    /// Appends of deposed leaders that are no violation, but should be reported.
    pub(super) fn warnings<'a>(&'a self, names: &'a Names) -> impl Iterator<Item = Alarm> + 'a {
        let learnt = self.late.iter().filter(|late| late.has_learnt);
        let harmless = learnt.filter(|late| late.effect() != Effect::Dangerous);
        harmless.map(|late| {
            let evidence = late.evidence().into_iter().cloned().collect();
            Alarm::new(Invariant::LeaderCompleteness, evidence, late.said(names))
        })
    }
}

impl Late {
    /// The last index that the append covers.
    fn end(&self) -> u64 {
        let message = &self.append.message;
        let before = message.previous.map_or(0, |previous| previous.index);
        let has_entry_0 = self.append.entries.first().is_some_and(|it| it.at.index == 0);
        before.saturating_add(message.entries.into()).saturating_sub(has_entry_0.into())
    }

    fn effect(&self) -> Effect {
        match &self.answer {
            AppendResult::Rejected(_) => Effect::Rejected,
            AppendResult::Accepted(_, last) => {
                match [self.append.message.commit, *last].map(|index| Some(index? > self.end())) {
                    [Some(false), _] | [_, Some(false)] => Effect::Harmless,
                    [Some(true), Some(true)] => Effect::Dangerous,
                    _ => Effect::Unknown,
                }
            }
            _ if self.beyond.is_some() => Effect::Rejected,
            _ => Effect::Unknown,
        }
    }

    /// Raises the alarm as soon as it is certain.
    fn check(&self, context: &mut Context<'_>) {
        if !self.has_learnt || self.effect() == Effect::Unknown {
            return;
        }
        if self.effect() == Effect::Dangerous {
            // Each such append can lose different data, so each has a key. The highest bit
            // separates these keys from those that consist of two terms.
            let key = (self.term, self.append.at.0 | 1 << 63);
            let names = context.names;
            let evidence = self.evidence();
            context
                .alarms
                .raise(Invariant::LeaderCompleteness, key, &evidence, || self.said(names));
        } else {
            context.alarms.record(Invariant::LeaderCompleteness, Outcome::Passed);
        }
    }

    fn evidence(&self) -> Vec<&Seen> {
        let answer = match &self.answer {
            AppendResult::Accepted(answer, _) | AppendResult::Rejected(answer) => Some(answer),
            _ => self.beyond.as_ref(),
        };
        let all = [self.before.as_ref(), Some(&self.append), answer];
        all.into_iter().flatten().map(|seen| &**seen).collect()
    }

    fn said(&self, names: &Names) -> Sentence {
        let Seen { at, message, entries, .. } = &*self.append;
        let terms = entries.iter().map(|entry| entry.at.term);
        let latest = terms.chain(message.previous.map(|previous| previous.term)).max();
        let mut with: Vec<String> = Vec::new();
        with.extend(latest.filter(|t| *t > self.term).map(|t| format!("entries of term {t}")));
        with.extend(message.commit.map(|commit| format!("commit index {commit}")));
        let to = names.receiver(&self.append);
        let became = match (self.effect(), &self.answer) {
            (Effect::Rejected, _) => format!("{to} rejected it"),
            (Effect::Harmless, _) => {
                format!("{to} accepted it, and had no further entries that it could commit")
            }
            (Effect::Dangerous, AppendResult::Accepted(_, last)) => {
                let first = self.end().saturating_add(1);
                let last = last.zip(message.commit).map(|(i, c)| i.min(c));
                let last = last.map_or("on".into(), |last| format!("to {last}"));
                format!(
                    "{to} accepted it, and may have committed its own entries from {first} {last}, \
                     which no leader has confirmed"
                )
            }
            (_, AppendResult::Accepted(..)) => {
                format!("{to} accepted it, and may have had further entries")
            }
            _ => format!("whether {to} accepted it was not seen"),
        };
        let said = format!(
            "{}, deposed, still sent in its old term {} at {AT}: an append with {}, learnt from \
             its successor; {became}{}",
            names.sender(&self.append),
            self.term,
            with.join(" and "),
            alarm_text::group(message.group),
        );
        Sentence::new(said, &[*at])
    }
}

const fn is_request(kind: Kind) -> bool {
    matches!(kind, Kind::Append | Kind::Heartbeat | Kind::Snapshot)
}

const fn is_answer(kind: Kind) -> bool {
    matches!(kind, Kind::AppendResponse | Kind::HeartbeatResponse | Kind::SnapshotResponse)
}
