//! Selects the links whose packets are queued: those that a rule can affect soon, or could until a
//! moment ago.
//!
//! A packet that passes at once would overtake one that still waits in the queue, and the firewall
//! cannot be changed in one step with emptying the queue. So a link stays selected until it pauses.

use super::context::Context;
use raftq_attach::attached::Attached;
use raftq_attach::selecting::AHEAD;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_core::packet::LinkId;
use raftq_core::rules::Table;
use raftq_core::rules::table::Rule;
use raftq_core::rules::table::affected::{Always, Links};
use raftq_datapath::mailbox::Order;
use std::fmt::Write as _;
use std::sync::Arc;

/// How long links stay selected after the last rule that affected them has ended. Rules that repeat
/// quickly then do not change the firewall each time.
const AFTER: Nanos = Nanos::from_millis(500);

/// How long no packet of a link must have been queued before it is no longer selected. With a
/// shorter time, the next packets of a sender that was only short of CPU meet the change.
const PAUSE: Nanos = Nanos::from_secs(1);

/// When to try again after the firewall could not be changed.
const AGAIN: Nanos = Nanos::from_secs(1);

/// The most rules that are named at the start.
const SHOWN_MAX: usize = 3;

/// The state of the selection, in times of the rules' clock.
#[derive(Default)]
pub(super) struct Selecting {
    /// When the links were last compared with the rules.
    since: Nanos,
    /// Until then the result is the same.
    again: Nanos,
    /// Since when fewer links would be enough.
    idle: Option<Nanos>,
    /// While links wait for a pause: a time, and the packets of each link that were judged by then.
    judged: Option<(Nanos, Vec<u64>)>,
    /// In a fleet: until when the hosts select all links.
    all_until: Nanos,
}

/// What determines the links.
pub(super) struct Needs {
    /// The table in force, and those that will be next.
    pub(super) tables: Vec<Arc<Table>>,
    /// When the nemesis is due. A rule that depends on roles gets its links only then.
    pub(super) next_start: Option<Nanos>,
}

/// Which packets are queued, for people.
pub(super) fn how_queued(attached: &Attached) -> String {
    if let Some(why) = &attached.queues_all {
        return format!("all packets are queued ({why})");
    }
    let mut said = "only packets that a rule can affect are queued".to_owned();
    let rules = &attached.table.rules;
    let always: Vec<_> = rules.iter().filter_map(|rule| Some((rule, rule.always()?))).collect();
    for (rule, why) in always.iter().take(SHOWN_MAX) {
        let _ = write!(said, "; on the links of \"{}\" all are ({})", rule.name, why.why());
    }
    if always.len() > SHOWN_MAX {
        said += "; `raftq lint` shows more such rules";
    }
    said
}

impl Selecting {
    /// Selects all links until a time.
    pub(super) fn select_all(&mut self, until: Nanos) {
        self.all_until = until;
        self.look_again();
    }

    /// Compares the links with the rules as soon as possible.
    pub(super) fn look_again(&mut self) {
        self.again = Nanos::ZERO;
    }

    /// The state after all links were selected.
    pub(super) fn after(t: Nanos) -> Self {
        Self { since: t, ..Self::default() }
    }

    /// Adapts the selection to the time. If a rule has begun before its links were selected, the
    /// result is undecided.
    pub(super) fn adapt(&mut self, cx: &mut Context<'_>, needs: &Needs) {
        let now = cx.t();
        let is_near = |at: Nanos| at <= now + AHEAD && self.all_until <= at.max(now);
        if cx.attached.is_elsewhere() && needs.next_start.is_some_and(is_near) {
            self.all_until = now + AHEAD + AFTER;
            // Without this, the hosts select the links when the rule comes, which takes longer.
            let _ = cx.attached.order(Order::QueueAll(self.all_until));
        }
        let is_started = cx.attached.start > Nanos::ZERO;
        let Some(selected) = cx.attached.selected().filter(|_| is_started).cloned() else {
            return;
        };
        if now < self.again {
            return;
        }
        let since = std::mem::replace(&mut self.since, now);
        let judged = self.judged.take();
        let mut needed = Links::none(selected.nodes());
        self.again = Nanos::MAX;
        for table in &needs.tables {
            let (links, again) = cx.attached.needed(table, since, now);
            needed.add(links.iter());
            self.again = self.again.min(again);
        }
        if let Some(at) = needs.next_start {
            if at <= now + AHEAD {
                needed = Links::all(selected.nodes());
            }
            self.again = self.again.min(at.saturating_sub(AHEAD).max(now));
        }
        if now < self.all_until {
            needed = Links::all(selected.nodes());
            self.again = self.again.min(self.all_until);
        }
        if !needed.is_within(&selected) {
            self.idle = None;
            needed.add(selected.iter());
            match cx.attached.select(needed) {
                Ok(()) => Self::look_for_late_rules(cx, since, &selected),
                Err(error) => self.not_selected(cx, now, &error),
            }
            return;
        }
        if selected.is_within(&needed) {
            self.idle = None;
            return;
        }
        let idle = *self.idle.get_or_insert(now);
        if Self::is_still_affected(cx) || now < idle + AFTER {
            self.again = self.again.min(idle + AFTER);
            return;
        }
        self.deselect(cx, needed, &selected, judged);
    }

    /// Stops queuing the links that are not `needed`, and have paused since they were `judged`.
    fn deselect(
        &mut self,
        cx: &mut Context<'_>,
        mut needed: Links,
        selected: &Links,
        judged: Option<(Nanos, Vec<u64>)>,
    ) {
        // Read first: a packet that leaves the queue after this is in the counters.
        let is_empty = cx.attached.losses().waiting == 0;
        let links = cx.attached.counters.links.iter();
        let counts: Vec<u64> = links.map(|link| link.packets.get()).collect();
        let now = cx.t();
        let (since, before) = judged.unwrap_or_else(|| (now, counts.clone()));
        if now < since + PAUSE {
            self.again = self.again.min(since + PAUSE);
            self.judged = Some((since, before));
            return;
        }
        needed.add((0..counts.len()).filter(|i| counts[*i] != before[*i]).map(LinkId::at));
        // The firewall may queue more links than are selected, and those depend on all others.
        let is_fewer = needed.is_within(selected) && !selected.is_within(&needed);
        if is_empty && is_fewer && cx.attached.select(needed).is_err() {
            return self.look_again();
        }
        self.again = self.again.min(now + PAUSE);
        self.judged = Some((now, counts));
    }

    /// Whether ended rules still affect packets: some are held, or connections are stalled until
    /// they are closed.
    fn is_still_affected(cx: &Context<'_>) -> bool {
        let Attached { table, counters, .. } = &cx.attached;
        let mut rules = table.rules.iter().zip(&counters.rules);
        let stalls = |rule: &Rule| rule.always() == Some(Always::Stall);
        counters.totals.held.get() > 0 || rules.any(|(r, count)| stalls(r) && count.acted.get() > 0)
    }

    /// Another program may have removed or locked raftq's rules.
    fn not_selected(&mut self, cx: &mut Context<'_>, now: Nanos, error: &Error) {
        self.again = now + AGAIN;
        if !cx.attached.is_broken() {
            cx.passed_unseen(format!(
                "{:.3} s after the start packets of a rule could not be queued, and may have \
                 passed it: {error}",
                now.as_secs_f64()
            ));
        }
    }

    /// Selects what another table needs, before it is ordered.
    pub(super) fn select_for(&mut self, cx: &mut Context<'_>, table: &Table) {
        self.look_again();
        let now = cx.t();
        if let Err(error) = cx.attached.prepare_for(table, now) {
            self.not_selected(cx, now, &error);
        }
    }

    /// Reports a rule that was active since `since` on links that were not selected yet.
    fn look_for_late_rules(cx: &mut Context<'_>, since: Nanos, selected: &Links) {
        let now = cx.t();
        let (due, _) = cx.attached.table.affected(since, now, Nanos::ZERO);
        if !due.is_within(selected) {
            cx.passed_unseen(format!(
                "{:.3} s after the start a rule was active before its packets were queued, because \
                 raftq was too slow: they passed it",
                now.as_secs_f64()
            ));
        }
    }
}
