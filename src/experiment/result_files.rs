//! Writes the results of a run for programs: `summary.json` and `junit.xml`, the latter also for a
//! run that failed.

use super::verdict::{SUMMARY, Summary};
use crate::experiment::{Experiment, Failure};
use crate::results::junit::{self, JUNIT, Made, Unjudged};
use raftq_common::clock;
use std::time::Duration;

impl Experiment {
    /// Writes the files for programs. If that fails, the summary records it, because a verdict that
    /// programs cannot read is as good as none.
    pub(crate) fn write_for_programs(
        &self,
        result: Result<Summary, Failure>,
        epoch: Duration,
    ) -> Result<Summary, Failure> {
        let took = raftq_harness::clock::since(epoch);
        let made = Made { began: clock::day_at(epoch.into()), took };
        match result {
            Ok(mut summary) => {
                if let Err(why) = summary.write(&self.directory) {
                    summary.unwritten(SUMMARY, &why.to_string());
                }
                if let Err(why) = junit::write(&self.directory, junit::suite(&summary, &made)) {
                    summary.unwritten(JUNIT, &why);
                    // The returned summary contains the failure in any case.
                    let _ = summary.write(&self.directory);
                }
                Ok(summary)
            }
            Err(failure) => {
                if self.directory.exists() {
                    // The caller reports the error itself, also by the exit code.
                    let _ = junit::write(
                        &self.directory,
                        junit::failed(&self.unjudged(&failure), &made),
                    );
                }
                Err(failure)
            }
        }
    }

    fn unjudged(&self, failure: &Failure) -> Unjudged<'_> {
        let (kind, why) = match failure {
            Failure::Environment(why) => ("failed", why.clone()),
            Failure::Interrupted(why) => ("undecided", why.clone()),
            Failure::Input(report) => ("bad input", report.render(false)),
        };
        let scenario = &self.scenario;
        let (nodes, seed) = (scenario.nodes, scenario.seed);
        Unjudged { scenario: &scenario.name, adapter: self.adapter.name(), nodes, seed, kind, why }
    }
}
