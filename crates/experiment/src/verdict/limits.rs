//! The obligation to apply each limit of a scenario as it was written.

use super::Recording;
use raftq_common::check::CheckName;
use raftq_common::time::Nanos;
use raftq_results::gap::Gap;
use raftq_results::obligations::{Declared, Obligations};
use raftq_results::run_record::Checked;
use raftq_results::verdicts::CheckVerdict;

impl Recording<'_> {
    /// A gap for each limit whose check was not made, or was made with another limit.
    pub(super) fn unapplied_limits(&self, checked: &[Checked]) -> Vec<Gap> {
        let (scenario, found) = (&self.run.scenario, self.found);
        let mut all: Obligations = scenario.limits().map(|(key, _)| Declared::Limit(key)).collect();
        for one in checked.iter().filter(|one| one.verdict() != CheckVerdict::NotMade) {
            let recovery = found.recovery.map(|it| Nanos(it.limit_ns));
            let outage = Some(Nanos(found.availability.limit.ns));
            let key = match one.check {
                CheckName::Recovers if recovery.is_none_or(|it| it == scenario.recovers_within) => {
                    "recovers_within"
                }
                CheckName::Available if outage == scenario.available_within => "available_within",
                CheckName::Progress => "progress",
                CheckName::Elections => "elections",
                _ => continue,
            };
            all.observe(&Declared::Limit(key), Ok(()));
        }
        all.into_gaps((0.0, Nanos(self.end).seconds_since(self.start)))
    }
}
