//! Replies to each request once its change is in force.

use super::activation::{Cause, State};
use super::record::RuleId;
use super::table::Tables;
use super::{Confirmation, Controller, Effect, Refusal};
use raftq_common::time::Nanos;

/// How long the reply to a switch or a load waits for jobs. Their clients give up after 5 s.
const JOBS_MAX: Nanos = Nanos::from_secs(3);

/// A request that was carried out, and is not in force yet.
pub(super) struct Pending {
    call: u64,
    asked_at: Nanos,
    /// The rules whose faults it has started or ended.
    rules: Vec<RuleId>,
    /// The number of the table that has it, and since when that is in force.
    table: u64,
    adopted_at: Option<Nanos>,
    /// Until when it waits for jobs.
    limit: Nanos,
    failure: Option<String>,
    passed: Vec<String>,
}

impl Pending {
    pub(super) fn awaits_table(&self, tables: &Tables) -> bool {
        tables.adopted < self.table
    }
}

impl Controller {
    pub(super) fn await_switch(&mut self, call: u64, id: RuleId) {
        self.await_change(call, vec![id], JOBS_MAX, Vec::new());
    }

    pub(super) fn await_single_rule(&mut self, call: u64, id: RuleId) {
        self.await_change(call, vec![id], Nanos::MAX, Vec::new());
    }

    pub(super) fn await_load(&mut self, call: u64, rules: Vec<RuleId>, passed: Vec<String>) {
        self.await_change(call, rules, JOBS_MAX, passed);
    }

    fn await_change(&mut self, call: u64, rules: Vec<RuleId>, within: Nanos, passed: Vec<String>) {
        let (table, limit) = (self.tables.current(), self.t + within);
        let (asked_at, adopted_at, failure) = (self.t, None, None);
        self.pending.push(Pending {
            call,
            asked_at,
            rules,
            table,
            adopted_at,
            limit,
            failure,
            passed,
        });
    }

    /// Another table is in force since `at`.
    pub(super) fn confirm_table(&mut self, at: Nanos) {
        for pending in self.pending.iter_mut().filter(|it| it.table == self.tables.adopted) {
            pending.adopted_at = Some(at);
        }
    }

    /// A job of this rule has failed.
    pub(super) fn fail_requests(&mut self, id: RuleId, why: &str) {
        for pending in self.pending.iter_mut().filter(|it| it.rules.contains(&id)) {
            pending.failure.get_or_insert_with(|| why.to_owned());
        }
    }

    pub(super) fn send_replies(&mut self) {
        for pending in std::mem::take(&mut self.pending) {
            let mut open = pending.rules.iter().flat_map(|id| &self.records[*id].open);
            let is_under_way = open.any(|it| match it.state {
                State::Isolating => true,
                State::Injecting | State::Ending => it.is_on_nodes() && self.t < pending.limit,
                State::Ordered | State::Active => false,
            });
            if is_under_way || pending.awaits_table(&self.tables) {
                self.pending.push(pending);
            } else {
                self.effects.push(Effect::Reply(pending.call, self.reply(pending)));
            }
        }
    }

    fn reply(&self, pending: Pending) -> Result<Confirmation, Refusal> {
        if let Some(why) = pending.failure {
            let hint = "the result is undecided; see docs/attach.md for process faults";
            return Err(Refusal::new(why, hint));
        }
        let record = pending.rules.first().map(|id| &self.records[*id]);
        let is_on_nodes = record.is_some_and(|it| it.spec.rule.is_none());
        let mut all = record.into_iter().flat_map(|it| it.closed.iter().chain(&it.open));
        let started = all.rfind(|it| {
            it.cause == Cause::Switch
                && it.is_on_nodes() == is_on_nodes
                && it.plan.start == pending.asked_at
        });
        // A fault applies to packets from the isolation of its nodes on.
        let since = if is_on_nodes { started.map(|it| it.began) } else { pending.adopted_at };
        let since = since.unwrap_or(self.t);
        let until = started
            .filter(|it| it.is_finite())
            .map(|it| it.plan.end_from(it.since.unwrap_or(self.t)));
        Ok(Confirmation { since, until, passed: pending.passed })
    }
}
