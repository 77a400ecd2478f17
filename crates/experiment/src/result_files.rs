//! Writes the results of a run for programs: `summary.json` and `junit.xml`, the latter also for a
//! run that failed.

use super::verdict::{SUMMARY, Summary};
use crate::Experiment;
use raftq_common::exit_codes::{BAD_INPUT, UNDECIDED};
use raftq_common::{Error, clock};
use raftq_harness::history::record_doubts;
use raftq_results::junit::{self, JUNIT, Made, Unjudged};
use std::collections::BTreeMap;
use std::time::Duration;

impl Experiment {
    /// Writes the files for programs. If that fails, the summary records it, because a verdict that
    /// programs cannot read is as good as none.
    pub(crate) fn write_for_programs(
        &self,
        result: Result<Summary, Error>,
        epoch: Duration,
    ) -> Result<Summary, Error> {
        let took = raftq_common::clock::since(epoch);
        let made = Made { began: clock::day_at(epoch.into()), took };
        match result {
            Ok(mut summary) => {
                self.write_doubts(&mut summary);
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

    /// Adds to each history why the run has not trusted its checks.
    fn write_doubts(&self, summary: &mut Summary) {
        let mut histories = BTreeMap::<String, BTreeMap<String, String>>::new();
        for finding in &summary.findings {
            if let (Some(history), Some(doubt)) = (finding.history.clone(), finding.doubt.clone()) {
                histories.entry(history).or_default().insert(finding.check.clone(), doubt);
            }
        }
        for (history, doubts) in histories {
            if let Err(why) = record_doubts(&self.directory.join(&history), doubts) {
                summary.unwritten(&history, &why.to_string());
            }
        }
    }

    fn unjudged(&self, failure: &Error) -> Unjudged<'_> {
        let kind = match failure.code {
            BAD_INPUT => "bad input",
            UNDECIDED => "undecided",
            _ => "failed",
        };
        let why = failure.to_string();
        let scenario = &self.scenario;
        let (nodes, seed) = (scenario.nodes, scenario.seed);
        Unjudged { scenario: &scenario.name, adapter: self.adapter.name(), nodes, seed, kind, why }
    }
}
