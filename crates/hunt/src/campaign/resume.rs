//! What a hunt that goes on does with its earlier finds.

use super::Hunt;
use super::time_spent::TimeSpent;
use crate::find_file::FindFile;
use crate::finds::{self, Reduced, ViolatingRun};
use crate::plan::Plan;
use crate::retest::tally::Verdict;
use crate::retest::{Effort, Other};
use crate::runs::{Ended, Runs, first_line};
use crate::space::Space;
use crate::state::State;
use crate::state::find_story::SHRUNK;
use crate::{fault_words, survey};
use raftq_common::Error;
use raftq_common::clock::interrupted;
use raftq_common::text::shown;
use raftq_control::status::Status;
use raftq_results::directory::SCENARIO;
use raftq_scenario::{Find, Replacements, Scenario};
use std::collections::BTreeMap;
use std::time::Duration;

/// Each earlier find gets the time of the hunt, within these limits.
const RETEST_MIN: Duration = Duration::from_secs(60);
const RETEST_MAX: Duration = Duration::from_secs(300);

/// What a find that can become fixed gets in addition, for its stretched runs.
const STRETCHING: Duration = Duration::from_secs(120);

impl Hunt {
    /// Takes over the names that `shrink` has given, and retests all finds of another program.
    /// Returns the runs that have shown other violations.
    pub(super) fn resume(
        &self,
        (space, state): (&Space, &mut State),
        runs: &mut Runs<Plan>,
        (status, time): (&mut Status, &mut TimeSpent),
    ) -> Result<Vec<(Plan, Ended)>, Error> {
        let mut others = Vec::new();
        for found in &mut state.found {
            let Some(FindFile { find, scenario, .. }) = self.shrunk(found) else { continue };
            find.name.inspect(|name| found.rename(name));
            let faults = Some(fault_words::of_scenario(&scenario));
            let reduced = found.reduced.get_or_insert(Reduced { faults, ..Reduced::default() });
            reduced.is_measured = find.failed.is_some();
        }
        let is_local = self.running.is_none() && self.fleet.is_none();
        let mut changed = state.sources.changed();
        if changed.is_empty() || !is_local {
            return Ok(others);
        }
        let proposed = || survey::known(&self.out);
        if let Some(protocol) = space.protocol.map_or_else(proposed, |own| Ok(Some(own)))? {
            self.withdraw_misread(state, protocol, status);
        }
        let description = self.out.join(survey::FILE).canonicalize().ok();
        changed.retain(|file| Some(file) != description.as_ref());
        let Some(file) = changed.first() else {
            status.say("the description has changed, so the runs that held no longer count");
            state.outdate();
            state.sources.accept_all();
            return Ok(others);
        };
        let file = shown(&file.to_string_lossy()).into_owned();
        status.say(&format!("the program has changed ({file}), so earlier runs no longer count"));
        let mut results = BTreeMap::new();
        // A bug that was fixed may have come back.
        let lists = [&mut state.found, &mut state.suspicions, &mut state.fixed];
        let earlier: Vec<ViolatingRun> = lists.into_iter().flat_map(std::mem::take).collect();
        for (name, all) in finds::by_bug(&earlier) {
            time.add_extra("retested its earlier finds");
            let (verdict, why) = self.retest(&all, runs, &mut others, status)?;
            status.say(&format!("{}: {}; {why}", verdict.heading(), shown(&name)));
            results.extend(all.iter().map(|it| (it.run(), (verdict, why.clone()))));
        }
        if interrupted() {
            return Err(Error::interruption("interrupted before all finds were tested"));
        }
        for one in earlier {
            let (list, doubt) = match results[&one.run()].clone() {
                (Verdict::StillThere, _) => (&mut state.found, String::new()),
                (Verdict::Fixed, why) => (&mut state.fixed, why),
                (Verdict::NotReached, why) => {
                    (&mut state.suspicions, format!("since the change, {why}; or use a new --out"))
                }
            };
            list.push(ViolatingRun { doubt, ..one });
        }
        state.outdate();
        state.sources.accept_all();
        Ok(others)
    }

    fn retest_time(&self, file: &FindFile) -> Duration {
        self.lasts.clamp(RETEST_MIN, RETEST_MAX)
            + file.find.failed.map_or(Duration::ZERO, |_| STRETCHING)
    }

    /// The verdict on the find with these runs, and its reason.
    fn retest(
        &self,
        all: &[&ViolatingRun],
        runs: &mut Runs<Plan>,
        others: &mut Vec<(Plan, Ended)>,
        status: &mut Status,
    ) -> Result<(Verdict, String), Error> {
        // Runs with one name may show different bugs, so each that was reduced is tested.
        let mut files: Vec<_> = all.iter().filter_map(|found| self.shrunk(found)).collect();
        if files.is_empty() {
            files.extend(all.iter().find_map(|found| self.as_found(found).ok()));
        }
        let evidence = self.out.join(format!("{}-again", all[0].run()));
        let mut results = Vec::new();
        for file in &files {
            let plan = Plan { scenario: file.scenario.json(), ..Plan::default() };
            if let Err(error) = plan.check_adapter() {
                let why = first_line(&error.message);
                results.push((Verdict::NotReached, format!("its scenario no longer runs: {why}")));
                continue;
            }
            let (name, lasts) =
                (shown(&file.path.to_string_lossy()).into_owned(), self.retest_time(file));
            status.say(&format!("retesting {name} for up to {lasts:.0?}, on top of --for"));
            let effort = Effort { runs: None, jobs: self.jobs, lasts };
            let (tally, kept) = effort.test(file, runs, &evidence, status)?;
            for Other { scenario, ended, .. } in kept {
                others.push((Plan { scenario, ..Plan::default() }, ended));
            }
            results.push((tally.verdict(), tally.reason()));
            if tally.verdict() == Verdict::StillThere {
                break;
            }
        }
        let unread = || format!("{}.yaml cannot be read", shown(&all[0].name));
        Ok(results.into_iter().min().unwrap_or_else(|| (Verdict::NotReached, unread())))
    }

    /// What `raftq shrink` has made of a run.
    fn shrunk(&self, found: &ViolatingRun) -> Option<FindFile> {
        let path = self.out.join(&found.name).join(SHRUNK).join(SCENARIO);
        let file = FindFile::read(&path, &Replacements::default()).ok()??;
        (file.find.violates == [found.symptom()]).then_some(file)
    }

    /// The whole scenario of a run. Without a rate, it can only show that the bug is still there.
    pub(super) fn as_found(&self, found: &ViolatingRun) -> Result<FindFile, Error> {
        let path = self.out.join(format!("{}.yaml", found.name));
        let (scenario, _) = Scenario::load(&path, &Replacements::default())?;
        let find = Find { violates: vec![found.symptom().into()], ..Find::default() };
        FindFile::new(&path, find, scenario)
    }
}
