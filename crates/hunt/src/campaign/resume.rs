//! What a hunt that goes on does with its earlier finds.

use super::Hunt;
use crate::draft::Draft;
use crate::finds::{self, ViolatingRun};
use crate::retest::Effort;
use crate::retest::files::FindFile;
use crate::retest::tally::Verdict;
use crate::runs::Runs;
use crate::space::Plan;
use crate::state::State;
use raftq_common::Error;
use raftq_common::clock::interrupted;
use raftq_common::text::shown;
use raftq_control::status::Status;
use raftq_results::directory::SCENARIO;
use raftq_scenario::{Find, Replacements, Scenario};
use std::collections::BTreeMap;
use std::time::Duration;

/// The most time for each earlier find.
const RETEST_MAX: Duration = Duration::from_secs(300);

impl Hunt {
    /// Takes over the names that `shrink` has given, and retests all finds of another program.
    pub(super) fn resume(
        &self,
        state: &mut State,
        runs: &mut Runs<Plan>,
        status: &mut Status,
    ) -> Result<(), Error> {
        for found in &mut state.found {
            if let Some(name) = self.shrunk(found).and_then(|it| it.find.name) {
                found.after = name.split_once(" after ").unwrap_or_default().1.into();
            }
        }
        let is_local = self.running.is_none() && self.fleet.is_none();
        let Some(file) = state.sources.changed().filter(|_| is_local) else { return Ok(()) };
        let file = shown(&file.to_string_lossy()).into_owned();
        status.say(&format!("{file} has changed; the earlier finds are tested first"));
        let (effort, mut results) =
            (Effort { runs: None, jobs: self.jobs, lasts: RETEST_MAX }, BTreeMap::new());
        for (name, all) in
            [&state.found, &state.suspicions].into_iter().flat_map(|it| finds::by_bug(it))
        {
            let shrunk = all.iter().find_map(|it| self.shrunk(it));
            let file = shrunk.map_or_else(|| self.as_found(all[0]), Ok)?;
            let tally =
                effort.test(&file, runs, &self.out.join(format!("{}-again", all[0].name)))?;
            status.say(&format!(
                "{}: {}; {}",
                tally.verdict().word(),
                shown(&name),
                tally.reason()
            ));
            results.extend(all.iter().map(|it| (it.run(), (tally.verdict(), tally.reason()))));
        }
        if interrupted() {
            return Err(Error::interruption("interrupted before all finds were tested"));
        }
        let earlier = [&mut state.found, &mut state.suspicions].map(std::mem::take);
        for mut one in earlier.into_iter().flatten() {
            let (list, doubt) = match results[&one.run()].clone() {
                (Verdict::StillThere, _) => (&mut state.found, String::new()),
                (Verdict::Fixed, why) => (&mut state.fixed, why),
                (Verdict::NotReached, why) => {
                    (&mut state.suspicions, format!("since the change, {why}; or use a new --out"))
                }
            };
            one.doubt = doubt;
            list.push(one);
        }
        state.outdate();
        state.sources.accept_all();
        Ok(())
    }

    /// What `raftq shrink` has made of a run.
    fn shrunk(&self, found: &ViolatingRun) -> Option<FindFile> {
        let path = self.out.join(&found.name).join("shrunk").join(SCENARIO);
        let file = FindFile::read(&path, &Replacements::default()).ok()??;
        (file.find.violates == [found.symptom()]).then_some(file)
    }

    /// The whole scenario of a run. Without a rate, it can only show that the bug is still there.
    fn as_found(&self, found: &ViolatingRun) -> Result<FindFile, Error> {
        let path = self.out.join(format!("{}.yaml", found.name));
        let scenario = Draft::read(&Scenario::load(&path, &Replacements::default())?.0.tree())?;
        let find = Find { violates: vec![found.symptom().into()], ..Find::default() };
        Ok(FindFile { path, find, scenario })
    }
}
