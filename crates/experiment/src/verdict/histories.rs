//! The checks of the clients' histories, as results of the run.

use super::{Judged, Recording, adapter_paths};
use raftq_common::check::CheckName;
use raftq_common::time::Nanos;
use raftq_harness::adapter::{Explains, NotFound};
use raftq_harness::check::{Check, Evidence, Verdict};
use raftq_harness::clients::Counts;
use raftq_harness::system::Promise;
use raftq_harness::workloads::Durability;
use raftq_results::gap::Gap;
use raftq_results::obligations::{Declared, Obligations};
use raftq_results::run_record::Checked;
use raftq_results::verdicts::CheckVerdict;

impl Recording<'_> {
    /// The checks that were asked for, and every violation.
    pub(super) fn histories(&self) -> Vec<Checked> {
        let loads = &self.found.loads;
        let mut all: Vec<Checked> = loads.iter().flat_map(|load| self.of_load(load)).collect();
        if !self.run.scenario.checks.contains(&CheckName::Durable) {
            return all;
        }
        for load in loads.iter().filter(|load| durability(load) != Durability::NoData) {
            if !load.judgement.checks.iter().any(|check| finds_lost_writes(load, check.name)) {
                let why = format!("{} has no final reads that have to be up to date", load.history);
                all.push(Checked::new(CheckName::Durable, (CheckVerdict::NotMade, why)));
            }
        }
        all
    }

    /// The paths of the adapter that were not found, and the writes that were not read.
    pub(super) fn gaps_of_clients(&self, checked: &mut [Checked]) -> Vec<Gap> {
        let (adapter, loads) = (&self.run.adapter, &self.found.loads);
        let seconds = |ns| Nanos(ns).seconds_since(self.start);
        let (span, mut paths) = ((seconds(0), seconds(self.end)), adapter.not_found());
        if let Some(cause) = self.found.several_leaders {
            paths.push(NotFound {
                path: "status.leads".into(),
                cause: cause.into(),
                is_needed: false,
                explains: Explains { data: false, nodes: true },
            });
        }
        adapter_paths::doubt(&paths, checked);
        let is_promised =
            self.run.wants(CheckName::Durable) && Promise::orders_changes(&adapter.promises());
        let mut writes: Obligations = is_promised.then_some(Declared::Writes).into_iter().collect();
        // Final reads that have failed are a gap already.
        let is_accounted_for = |load: &Judged| {
            durability(load) == Durability::NoData
                || load.unread.is_some()
                || load.judgement.checks.iter().any(|check| finds_lost_writes(load, check.name))
        };
        if loads.iter().all(is_accounted_for) {
            writes.observe(&Declared::Writes, Ok(()));
        }
        [adapter_paths::gaps(&paths, span), writes.into_gaps(span)].concat()
    }

    fn of_load(&self, load: &Judged) -> Vec<Checked> {
        let is_answered = load.counts.totals()[0] > 0;
        let mut all = Vec::new();
        for check in &load.judgement.checks {
            let name = check.name;
            let is_wanted = self.run.wants(name.asked_as())
                || (finds_lost_writes(load, name) && self.run.wants(CheckName::Durable));
            let result = match &check.verdict {
                Verdict::Violated { evidence } => self.violation(load, name, evidence),
                _ if !is_wanted => continue,
                _ if !is_answered => {
                    let why = format!("no operation was ever answered: {}", why_not(&load.counts));
                    (CheckVerdict::Undecided, why)
                }
                Verdict::Holds if check.operations == 0 => {
                    (CheckVerdict::NotMade, "there was nothing to judge".into())
                }
                Verdict::Holds => {
                    let Check { operations, objects, .. } = check;
                    let detail = format!("{operations} operations on {objects} objects");
                    self.unless_leases_were_short(
                        load,
                        name,
                        (0, self.end),
                        CheckVerdict::Holds,
                        detail,
                    )
                }
                Verdict::Undecided { why } => (CheckVerdict::Undecided, why.clone()),
            };
            if name != CheckName::Durable
                && finds_lost_writes(load, name)
                && self.run.scenario.checks.contains(&CheckName::Durable)
            {
                let (verdict, _) = result;
                let same = (verdict, format!("as `{name}`, which finds lost writes, too"));
                all.extend(
                    (verdict != CheckVerdict::Violated)
                        .then(|| Checked::new(CheckName::Durable, same)),
                );
            }
            all.push(Checked::new(name, result));
        }
        all
    }

    fn violation(
        &self,
        load: &Judged,
        check: CheckName,
        evidence: &Evidence,
    ) -> (CheckVerdict, String) {
        let detail = evidence.text(self.start.0).trim_end().to_owned();
        let from = evidence.lines.iter().map(|line| line.begin).min().unwrap_or_default();
        let to = evidence.lines.iter().map(|line| line.end.unwrap_or(self.end)).max();
        let span = (from, to.unwrap_or(self.end));
        self.unless_leases_were_short(load, check, span, CheckVerdict::Violated, detail)
    }

    /// Leases cannot be judged for a time in which raftq made a clock run fast.
    fn unless_leases_were_short(
        &self,
        load: &Judged,
        check: CheckName,
        (from, to): (u64, u64),
        verdict: CheckVerdict,
        detail: String,
    ) -> (CheckVerdict, String) {
        let on_rules = |ns| Nanos(ns).saturating_sub(self.start);
        let fast = self.found.fast_clocks.during(on_rules(from), on_rules(to));
        let workload = load.workload.description();
        match fast.filter(|_| workload.needs_true_clocks && check == workload.check) {
            Some((rule, node)) => (
                CheckVerdict::Undecided,
                format!(
                    "`{rule}` made the clock of {node} run fast, which ends leases early. {detail}"
                ),
            ),
            None => (verdict, detail),
        }
    }
}

fn durability(load: &Judged) -> Durability {
    load.workload.description().durability
}

fn finds_lost_writes(load: &Judged, check: CheckName) -> bool {
    check == CheckName::Durable
        || (durability(load) == Durability::MainCheck && check == load.workload.description().check)
}

fn why_not(counts: &Counts) -> String {
    let Some(why) = counts.error() else { return "none was made".into() };
    format!("{why} ({} times)", counts.errors.get(why).copied().unwrap_or_default())
}
