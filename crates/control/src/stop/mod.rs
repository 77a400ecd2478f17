//! The stop condition: ends all faults in a user's cluster that has stopped committing, whatever
//! the cause. If the rules have to be obeyed all the same, it only warns.

mod progress;
mod steps;
mod waiting;

use super::active_rules::ActiveRules;
use super::context::Context;
use super::failover::FailoverWatch;
use progress::{LastCommit, Progress};
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_controller::quorum::{Damage, cuts, disturbs, may_cut};
use raftq_core::packet::NodeId;
use raftq_core::rules::table::{ProcessAction, Rule};
use raftq_datapath::monitor::counts::Tally;
use raftq_nemesis::host::Host;
use raftq_nemesis::steady::ReportedCommits;
use raftq_nemesis::stop::StopSettings;
use raftq_results::gap::{Gap, Missing};
use steps::Steps;
use waiting::Waiting;

/// How often the evidence is looked at.
const EVERY: Nanos = Nanos::from_millis(50);

/// After this long, each group of a cluster has sent a heartbeat.
const HEARTBEAT_MAX: Nanos = Nanos::from_millis(1_500);

/// After this long, a node without a message is reported.
const UNHEARD_MAX: Nanos = Nanos::from_secs(3);

/// Watches one cluster. Times are on the host's clock.
#[derive(Default)]
pub(super) struct StopCondition {
    /// `None` if the cluster is raftq's own, or if this is an agent.
    settings: Option<StopSettings>,
    progress: Progress,
    waiting: Waiting,
    steps: Steps,
    /// Since when raftq has watched without a break, and no step has asked for a failover.
    began: Nanos,
    /// The last commit, whenever the watch began.
    committed: Nanos,
    /// When it has last looked.
    looked: Nanos,
    /// When a fault was last in force.
    disturbed: Nanos,
    /// Whether an outage that began during a fault has outlasted it.
    is_outage_open: bool,
    can_tell: bool,
    /// The commit after which raftq has last warned.
    warned_after: Option<Nanos>,
    has_counted_nodes: bool,
}

impl StopCondition {
    pub(super) fn new(cx: &Context<'_>) -> Self {
        let settings = host(cx).and_then(|it| it.stop_settings(&cx.attached.table));
        Self { settings, ..Self::default() }
    }

    /// Whether raftq would notice that the cluster has stopped committing.
    pub(super) fn can_tell(&self) -> bool {
        self.can_tell
    }

    /// Whether it is not yet known if the outage of the last fault ends within the limit.
    pub(super) fn awaits_commit(&self) -> bool {
        self.is_outage_open
    }

    /// Whether faults have to wait until the wire has shown the groups of the undisturbed cluster.
    pub(super) fn is_unwatched(&self, cx: &Context<'_>) -> bool {
        let table = &cx.attached.table;
        self.settings.is_some_and(|it| it.stops(table))
            && cx.attached.tally().is_some()
            && cx.t() + cx.attached.lead < HEARTBEAT_MAX
            && (table.group.is_some() || !self.can_tell)
    }

    /// raftq has seen nothing for a while, as after Ctrl-Z.
    pub(super) fn begin_again(&mut self) {
        self.began = clock::now_ns();
    }

    /// Whether all faults have to end now. Then the run has a gap that says why.
    pub(super) fn is_met(
        &mut self,
        cx: &mut Context<'_>,
        rules: &ActiveRules<'_>,
        now: Nanos,
    ) -> bool {
        let Some(settings) =
            self.settings.filter(|_| now >= self.looked + EVERY && cx.has_started())
        else {
            return false;
        };
        let looked = std::mem::replace(&mut self.looked, now);
        let (reported, table) = (host(cx).and_then(Host::commits), &cx.attached.table);
        let leaves_quorum = |it: &Damage| it.leaves_quorum(&table.membership(), table.nodes.len());
        let silent = reported.as_ref().map_or(0, |it| it.silent);
        if !table.steps.all.is_empty()
            && self.steps.need_failover(damage(cx, rules, may_cut), leaves_quorum, silent)
            && self.waiting.since(self.committed, now) < settings.limit + settings.limit
        {
            self.began = now;
        }
        let damage = damage(cx, rules, cuts);
        let (stops, is_disturbed) = (settings.stops(table), damage.is_some());
        if stops && damage.is_some_and(|it| !leaves_quorum(&it)) {
            self.waiting.excuse(looked, now);
        }
        let last = self.last_commit(cx, reported, now);
        let table = &cx.attached.table;
        self.disturbed = if is_disturbed { now } else { self.disturbed };
        let downtime = cx.run.failovers.and_then(FailoverWatch::passed_max_downtime);
        if let Some(limit) = downtime.filter(|_| is_disturbed && settings.applies(table)) {
            let limit = limit.as_secs_f64();
            return stop(
                cx,
                true,
                &format!("the application was down for more than its limit of {limit} s"),
            );
        }
        // After faults that were meant to leave no quorum, TCP may take longer than any failover.
        self.is_outage_open = last.as_ref().is_some_and(|it| {
            stops && it.at + HEARTBEAT_MAX < self.disturbed && self.waiting.is_unbroken_since(it.at)
        });
        let is_overdue = |it: &LastCommit| self.waiting.since(it.at, now) >= settings.limit;
        let Some(last) = last.filter(|it| (is_disturbed || self.is_outage_open) && is_overdue(it))
        else {
            return false;
        };
        if stops {
            let hint = "if its failover takes longer, raise --failover-within";
            return stop(
                cx,
                is_disturbed,
                &format!("{}; {hint}", stall(cx, &last, settings.limit)),
            );
        }
        if self.warned_after.replace(last.at) != Some(last.at) {
            let hint = if settings.accepts_outage {
                ""
            } else {
                "; `require_steady_state: true` stops unintended outages"
            };
            cx.warn(format!(
                "the faults go on, although {}{hint}",
                stall(cx, &last, settings.limit)
            ));
        }
        false
    }

    /// The last commit, or the time since which raftq has watched for one.
    fn last_commit(
        &mut self,
        cx: &mut Context<'_>,
        reported: Option<ReportedCommits>,
        now: Nanos,
    ) -> Option<LastCommit> {
        let wire = cx.attached.tally().map_or_default(Tally::commits);
        let is_asked = reported.is_some();
        let last = self.progress.see(now, &wire, &reported.unwrap_or_default());
        self.can_tell = last.is_some();
        self.committed = last.as_ref().map_or(now, |it| it.at.max(cx.attached.start));
        if !is_asked {
            self.warn_of_unheard_nodes(cx);
        }
        last.map(|it| LastCommit { at: it.at.max(self.began).max(cx.attached.start), ..it })
    }

    /// Without an adapter, only the wire shows that a cluster is degraded.
    fn warn_of_unheard_nodes(&mut self, cx: &mut Context<'_>) {
        if cx.t() < UNHEARD_MAX || std::mem::replace(&mut self.has_counted_nodes, true) {
            return;
        }
        let (table, Some(tally)) = (&cx.attached.table, cx.attached.tally()) else { return };
        let silent = (0..table.members().len()).filter(|i| tally.node(NodeId::at(*i)).2 == 0);
        let silent = silent.fold(0, |all, node| all | 1 << node);
        let names = table.names(silent & table.membership().voters & !table.optional_nodes);
        if self.can_tell && !names.is_empty() {
            let names = names.join(", ");
            cx.warn(format!(
                "the cluster may be degraded, so a fault may take its majority: no message of \
                 {names} was seen"
            ));
        }
    }
}

fn host<'a>(cx: &Context<'a>) -> Option<&'a Host> {
    cx.run.host.as_ref().map(|it| &*it.host)
}

/// What the faults in force take from the cluster, with the links of each rule that `cuts`. `None`
/// if there is no fault.
fn damage(cx: &Context<'_>, rules: &ActiveRules<'_>, cuts: fn(&Rule) -> bool) -> Option<Damage> {
    let mut all: Option<Damage> = None;
    for rule in rules.active(&cx.attached.table).filter(|it| disturbs(it)) {
        all.get_or_insert_default().links.extend(rule.links.iter().filter(|_| cuts(rule)));
    }
    for (record, node) in rules.controller.victims() {
        let action = record.fault().action;
        let is_down = action.silences() || action == ProcessAction::Stop;
        all.get_or_insert_default().nodes |= if is_down { 1 << node } else { 0 };
    }
    all
}

/// What raftq has seen of a cluster that does not commit.
fn stall(cx: &Context<'_>, last: &LastCommit, limit: Nanos) -> String {
    let who = last.group.as_ref().map_or("the cluster".into(), |it| format!("the group {it}"));
    let voters = host(cx).and_then(Host::failed_voters).map(|it| format!(" ({it})"));
    format!("{who} has not committed for {} s{}", limit.as_secs_f64(), voters.unwrap_or_default())
}

/// Records why the rules end, and returns true.
fn stop(cx: &mut Context<'_>, is_disturbed: bool, why: &str) -> bool {
    cx.note("the stop condition ends all faults");
    let (t, what) = (
        cx.t().as_secs_f64(),
        if is_disturbed { "all faults were ended" } else { "the rules were ended" },
    );
    let cause = format!("{what} after {t:.1} s, since {why}");
    cx.add_gaps([Gap::new(Missing::Commits, cause, (t, t))]);
    true
}
