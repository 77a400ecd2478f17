//! The checks of the clients' histories, as results of the run.

use super::{Judged, Recording, adapter_paths};
use raftq_common::check::CheckName;
use raftq_common::ledger::Outcome;
use raftq_common::time::Nanos;
use raftq_harness::adapter::{Explains, NotFound};
use raftq_harness::check::{Check, Verdict};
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
                all.push(Checked::not_made(CheckName::Durable, why));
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
        let mut all = Vec::new();
        for check in &load.judgement.checks {
            let name = check.name;
            let is_wanted = self.run.wants(name.asked_as())
                || (finds_lost_writes(load, name) && self.run.wants(CheckName::Durable));
            if !is_wanted && check.ledger().violated == 0 {
                continue;
            }
            let checked = self.of_check(load, check);
            if name != CheckName::Durable
                && finds_lost_writes(load, name)
                && self.run.scenario.checks.contains(&CheckName::Durable)
                && checked.verdict() != CheckVerdict::Violated
            {
                let detail = format!("as `{name}`, which finds lost writes, too");
                all.push(Checked::new(CheckName::Durable, checked.ledger, detail));
            }
            all.push(Checked { history: Some(load.history.clone()), ..checked });
        }
        all
    }

    fn of_check(&self, load: &Judged, check: &Check) -> Checked {
        let Check { name, operations, objects, .. } = *check;
        let (detail, from, to) = match &check.verdict {
            Verdict::Violated { evidence } => {
                let from = evidence.lines.iter().map(|line| line.begin).min().unwrap_or_default();
                let to = evidence.lines.iter().map(|line| line.end.unwrap_or(self.end)).max();
                (evidence.text(self.start.0).trim_end().to_owned(), from, to.unwrap_or(self.end))
            }
            _ if load.counts.totals()[0] == 0 => {
                let why = format!("no operation was ever answered: {}", why_not(&load.counts));
                return Checked::new(name, Outcome::Missing, why);
            }
            Verdict::Undecided { why } => return Checked::new(name, check.ledger(), why),
            Verdict::Holds if operations == 0 => {
                return Checked::not_made(name, "there was nothing to judge");
            }
            Verdict::Holds => {
                (format!("{operations} operations on {objects} objects"), 0, self.end)
            }
        };
        // Leases cannot be judged for a time in which raftq made a clock run fast.
        let on_rules = |ns| Nanos(ns).saturating_sub(self.start);
        let fast = self.found.fast_clocks.during(on_rules(from), on_rules(to));
        let workload = load.workload.description();
        let Some((rule, node)) =
            fast.filter(|_| workload.needs_true_clocks && name == workload.check)
        else {
            return Checked::new(name, check.ledger(), detail);
        };
        let why = format!("`{rule}` made the clock of {node} run fast, which ends leases early");
        let detail = format!("{why}. {detail}");
        Checked { doubt: Some(why), ..Checked::new(name, Outcome::Missing, detail) }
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
