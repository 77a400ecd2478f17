//! The rules in force: sends the verdict loop each table that the nemesis makes, and follows what
//! the loop reports of its rules.

use super::activations::Activations;
use super::context::Context;
use super::edited_rules::EditedRules;
use super::event_log::of_raftq;
use super::event_rules::Awaited;
use super::healing::Healing;
use super::selecting::{Needs, Selecting};
use crate::attach::attached::Pending;
use crate::attach::outcome::{self, Circumstances, idle_rules};
use crate::engine::{Edge, Prepared};
use crate::nemesis::activation::Leader;
use crate::nemesis::{Happened, Nemesis};
use crate::results::gap::{Gap, Missing};
use crate::rules::Table;
use crate::rules::table::Rule;
use crate::time::Nanos;
use raftq_common::Error;
use raftq_harness::number::to_u16;
use std::collections::{BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

/// Identifies a table that was ordered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Ticket(u64);

/// A table that was ordered and is not in force yet.
struct Ordered<'a> {
    ticket: Ticket,
    pending: Pending,
    replacement: Option<Box<Replacement<'a>>>,
}

/// Other rules. Their nemesis takes over with their table: until then, reports are about the old.
struct Replacement<'a> {
    nemesis: Nemesis<'a>,
    end: Option<Nanos>,
    source: RuleSource,
}

/// Where other rules come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RuleSource {
    /// The rule file, after SIGHUP.
    File,
    /// A client of the API.
    Client,
}

/// A table has come into force.
pub(super) struct Adopted {
    pub(super) ticket: Ticket,
    pub(super) t: Nanos,
    /// If it has replaced the rules: where it is from, and when it ends by itself.
    pub(super) replaced: Option<(RuleSource, Option<Nanos>)>,
}

pub(super) struct ActiveRules<'a> {
    pub(super) nemesis: Nemesis<'a>,
    pub(super) awaited: Awaited,
    pub(super) selecting: Selecting,
    ordered: VecDeque<Ordered<'a>>,
    last_ticket: Ticket,
    /// The indices of the active rules in the table in force.
    active: BTreeSet<u16>,
    activations: Activations,
    healing: Healing,
    edited: EditedRules,
    has_steps_left: bool,
}

impl<'a> ActiveRules<'a> {
    pub(super) fn new(nemesis: Nemesis<'a>) -> Self {
        Self {
            has_steps_left: !nemesis.file().steps.is_empty(),
            nemesis,
            awaited: Awaited::default(),
            selecting: Selecting::default(),
            ordered: VecDeque::new(),
            last_ticket: Ticket::default(),
            active: BTreeSet::new(),
            activations: Activations::default(),
            healing: Healing::default(),
            edited: EditedRules::default(),
        }
    }

    /// The active rules of the table in force.
    pub(super) fn active<'t>(&self, table: &'t Table) -> impl Iterator<Item = &'t Rule> {
        self.active.iter().filter_map(|i| table.rules.get(usize::from(*i)))
    }

    /// Their names.
    pub(super) fn names<'t>(&self, table: &'t Table) -> impl Iterator<Item = &'t str> {
        self.active(table).map(|rule| rule.name.as_str())
    }

    /// The names of the active rules and faults.
    pub(super) fn all_names(&self, table: &Table) -> Vec<String> {
        self.names(table).map(str::to_owned).chain(self.nemesis.active()).collect()
    }

    /// The leader, as far as it is known. `None` if the last leader has moved to a higher term.
    pub(super) fn leader(&self, cx: &Context<'_>) -> Option<Leader> {
        self.nemesis.leader().filter(|leader| {
            let spoke = cx.attached.tally().and_then(|tally| tally.node(leader.node).1);
            leader.term.zip(spoke).is_none_or(|(led, spoke)| spoke <= led)
        })
    }

    /// Whether the verdict loop has adopted all tables.
    pub(super) fn is_adopted(&self) -> bool {
        self.ordered.is_empty()
    }

    /// Whether all rules and faults that have started apply to packets.
    pub(super) fn is_in_force(&self) -> bool {
        !self.nemesis.rules().is_changed()
            && self.is_adopted()
            && !self.nemesis.awaits_isolation()
            && !self.nemesis.awaits_host()
    }

    /// Whether other rules are about to come into force. Until they have, nothing is started.
    pub(super) fn is_being_replaced(&self) -> bool {
        self.ordered.iter().any(|ordered| ordered.replacement.is_some())
    }

    /// Starts and ends what is due, and reports what the nemesis has done.
    pub(super) fn follow_schedule(&mut self, cx: &mut Context<'_>) -> Result<(), Error> {
        let Some(t) = cx.t_if_started().filter(|_| !self.is_being_replaced()) else {
            return Ok(());
        };
        self.nemesis.work(t);
        self.send_orders(cx)?;
        for happened in self.nemesis.happened() {
            cx.status.event(&happened);
            cx.record(&happened);
        }
        self.note_healed(cx);
        if self.nemesis.rules().is_changed() {
            // This may take a while, which must not count against the length of a rule.
            self.selecting.select_for(cx, &self.nemesis.rules().table());
            self.nemesis.bound_at(cx.t());
            self.apply(cx)?;
        }
        Ok(())
    }

    /// Sends the verdict loop the isolations that the nemesis wants.
    pub(super) fn send_orders(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        self.nemesis.orders().into_iter().try_for_each(|order| cx.attached.order(order))
    }

    fn note_healed(&mut self, cx: &Context<'_>) {
        if let Some(t) = self.nemesis.undone() {
            self.healing.ended(cx.attached.start + t);
        }
    }

    /// Orders the table that results from what has started and ended.
    pub(super) fn apply(&mut self, cx: &mut Context<'_>) -> Result<Ticket, Error> {
        let table = self.nemesis.take_table();
        self.order(cx, table)
    }

    /// Orders a table.
    pub(super) fn order(
        &mut self,
        cx: &mut Context<'_>,
        table: Arc<Table>,
    ) -> Result<Ticket, Error> {
        self.selecting.select_for(cx, &table);
        let former = self.ordered.back().map_or(&cx.attached.table, |last| &last.pending.table);
        let pending = cx.attached.adopt(table, former)?;
        self.last_ticket.0 += 1;
        self.ordered.push_back(Ordered { ticket: self.last_ticket, pending, replacement: None });
        Ok(self.last_ticket)
    }

    /// Replaces all rules. After an error the old ones stay. The caller waits until no other
    /// replacement is pending.
    pub(super) fn replace(
        &mut self,
        cx: &mut Context<'_>,
        table: &Table,
        source: RuleSource,
    ) -> Result<Ticket, Error> {
        self.refuse_steps(table)?;
        let has_nemesis = |table: &Table| {
            !table.faults.is_empty() || table.rules.iter().any(|rule| rule.words.is_some())
        };
        if source == RuleSource::File && (has_nemesis(self.nemesis.file()) || has_nemesis(table)) {
            return Err(Error::with_hint(
                "SIGHUP does not replace rules that name a role or act on a node",
                "load them by `raftq rules load FILE`",
            ));
        }
        let mut named = table.clone();
        let has_moved = self.nemesis.rules().keep_names(&mut named);
        let mut nemesis = self.nemesis.successor(&named, cx.t())?;
        let ticket = self.order(cx, nemesis.take_table())?;
        if has_moved {
            cx.say(cx.t(), "unnamed rules keep their old numbers; `raftq rules list` shows them");
        }
        let replacement = Replacement { nemesis, end: cx.run.end_of(table, cx.lasts), source };
        self.ordered.back_mut().expect("it was just ordered").replacement =
            Some(replacement.into());
        Ok(ticket)
    }

    /// Appends the rules of `more`, which `all` has after the present ones. Those go on as they
    /// are, also after an error.
    pub(super) fn append(
        &mut self,
        cx: &mut Context<'_>,
        more: &Table,
        all: &Table,
    ) -> Result<(), Error> {
        self.refuse_steps(more)?;
        self.nemesis.admit(more)?;
        let mut rules = self.nemesis.rules().clone();
        rules.extend(all);
        self.order(cx, rules.take_table())?;
        self.nemesis.extend(rules)
    }

    /// All steps were taken, so the rules may be changed from now on.
    pub(super) fn steps_are_done(&mut self) {
        self.has_steps_left = false;
    }

    fn refuse_steps(&self, table: &Table) -> Result<(), Error> {
        if table.steps.is_empty() && !self.has_steps_left {
            return Ok(());
        }
        Err(Error::with_hint("steps are not replaced while raftq runs", "start another raftq"))
    }

    /// Queues the packets of the links that the rules can affect.
    pub(super) fn select_links(&mut self, cx: &mut Context<'_>) {
        let tables = self.ordered.iter().map(|ordered| &ordered.pending.table);
        let tables = tables.chain([&cx.attached.table]).map(Arc::clone).collect();
        self.selecting.adapt(cx, &Needs { tables, next_start: self.nemesis.poll_at() });
    }

    /// A rule became active, or ended.
    pub(super) fn edge(&mut self, cx: &mut Context<'_>, edge: Edge) {
        let (table, i) = (Arc::clone(&cx.attached.table), usize::from(edge.rule));
        let Some(rule) = table.rules.get(i) else { return };
        let what = if edge.active {
            self.active.insert(edge.rule);
            cx.run.failovers.inspect(|watch| watch.activated(edge.at, rule, &table));
            "active"
        } else {
            self.active.remove(&edge.rule);
            "ended"
        };
        let remark = if edge.active && edge.leaderless { "; no leader was seen yet" } else { "" };
        cx.say(edge.at, &format!("rule \"{}\" {what}{remark}", rule.name));
        self.awaited.edge(rule, edge.active);
        self.healing.edge(cx.attached.start + edge.at, &rule.name, edge.active);
        let fact = self.activations.edge(&table, &cx.attached.counters, i, edge.active);
        cx.record(&Happened::rule(edge.at, &rule.name, what).with(fact));
    }

    /// The first table that was ordered is in force since `at`, with these rules active.
    pub(super) fn adopted(
        &mut self,
        cx: &mut Context<'_>,
        at: Nanos,
        active: Vec<u16>,
        former: &Prepared,
    ) -> Adopted {
        let t = at.saturating_sub(cx.attached.start);
        let mut adopted = Adopted { ticket: Ticket::default(), t, replaced: None };
        let replacement = self.ordered.pop_front().and_then(|ordered| {
            cx.attached.take_over(ordered.pending);
            adopted.ticket = ordered.ticket;
            ordered.replacement
        });
        let table = Arc::clone(&cx.attached.table);
        let kept: HashSet<&str> = table.rules.iter().map(|rule| rule.name.as_str()).collect();
        self.report_removed(cx, t, former, &kept);
        if let Some(replacement) = replacement {
            // A rule that was active has to have acted, also if it is gone now.
            let mut gone = outcome::rules(former.table(), former.counters());
            gone.retain(|rule| rule.activations > 0 && !kept.contains(&*rule.name));
            cx.add_gaps(idle_rules(&gone, cx.t().as_secs_f64()));
            adopted.replaced = Some((replacement.source, replacement.end));
            let (old, new) = (self.nemesis.file(), replacement.nemesis.file());
            cx.add_gaps(self.edited.reloaded(old, former.counters(), new, t));
            self.nemesis.succeed(replacement.nemesis);
        }
        let is_rule = |i: &u16| !table.rules[usize::from(*i)].is_breakpoint();
        let breakpoints: BTreeSet<u16>;
        (self.active, breakpoints) = active.into_iter().partition(is_rule);
        for i in breakpoints {
            cx.say(t, &table.rules[usize::from(i)].name);
        }
        for happened in self.activations.adopted(t, former.table(), former.counters(), &table) {
            cx.record(&happened);
        }
        self.healing.adopted(at, self.names(&table).map(str::to_owned).collect());
        if matches!(adopted.replaced, Some((RuleSource::File, _))) {
            let what = format!("loaded {} rules", table.own_count());
            cx.say(t, &what);
            cx.events.show(&of_raftq(t, &what), false);
        }
        adopted
    }

    /// Prints the results of rules that a new table no longer has: they end at `t`, and are
    /// reported nowhere else.
    fn report_removed(
        &self,
        cx: &mut Context<'_>,
        t: Nanos,
        former: &Prepared,
        kept: &HashSet<&str>,
    ) {
        let all = former.table().rules.iter().zip(&former.counters().rules).enumerate();
        for (i, (Rule { name, .. }, counts)) in all.filter(|(_, it)| !kept.contains(&*it.0.name)) {
            if self.active.contains(&to_u16(i)) {
                cx.say(t, &format!("rule \"{name}\" ended (no longer in the file)"));
            }
            let [times, matched, acted, leaked] =
                [&counts.activations, &counts.matched, &counts.acted, &counts.leaked]
                    .map(crate::engine::counters::Count::get);
            if times > 0 {
                let counts = format!("{matched} matched, {acted} acted, {leaked} leaked");
                cx.say(t, &format!("rule \"{name}\" was active {times}x: {counts}"));
            }
            if leaked > 0 {
                let cause = format!(
                    "the cut `{name}`, which was removed from the file, leaked: packets of unknown \
                     senders passed it"
                );
                cx.add_gaps([Gap::new(Missing::Packets, &cause, (0.0, t.as_secs_f64()))]);
            }
        }
    }

    /// The run ends at `t`: reports what is still active, and adds what has failed to the result.
    pub(super) fn finish(
        &mut self,
        cx: &mut Context<'_>,
        t: Nanos,
        result: &mut Circumstances,
    ) -> Healing {
        self.nemesis.settle(t);
        let active = self.activations.finish(t, &cx.attached.table, &cx.attached.counters);
        for happened in self.nemesis.happened().into_iter().chain(active) {
            cx.record(&happened);
        }
        let idle = self.edited.gaps(&cx.attached.table, &cx.attached.counters, t);
        for failure in self.nemesis.failures().iter().chain(&idle) {
            result.warnings.push(failure.cause.clone());
            result.gaps.push(failure.clone());
        }
        self.note_healed(cx);
        std::mem::take(&mut self.healing)
    }
}
