//! A hunt gives a part of its time to each new find: it reduces the find, so that only necessary
//! faults are blamed, and measures its rate, so that a fix can be proved.

use super::Hunt;
use crate::finds::{self, Reduced};
use crate::runs::rename_find;
use crate::shrink::Shrink;
use crate::state::find_story::{SHRUNK, best_run};
use crate::state::{State, whole_line};
use raftq_common::Error;
use raftq_common::clock::{interrupted, now, since};
use raftq_control::status::Status;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The time for one find, and the least that is worth trying. A system that starts slowly needs
/// the time of so many starts instead.
const USUAL: (Duration, u32) = (Duration::from_secs(60), 10);
const LEAST: (Duration, u32) = (Duration::from_secs(15), 3);

/// The runs that measure a rate.
const RUNS: u64 = 5;

pub(super) struct Reductions {
    /// The time that is left for them. `None` if the hunt makes none.
    left: Option<Duration>,
    /// The finds that were tried, and the names that they have got.
    tried: BTreeSet<String>,
    names: BTreeMap<String, String>,
}

/// All reductions get a third of a short hunt, and about a tenth of a long one.
fn share(lasts: Duration) -> Duration {
    (lasts / 3).min(USUAL.0.saturating_add(lasts / 10))
}

impl Reductions {
    pub(super) fn new(hunt: &Hunt) -> Self {
        // `raftq shrink` starts clusters of its own, on this host.
        let is_possible = hunt.running.is_none() && hunt.fleet.is_none();
        let left = (hunt.reduces && is_possible).then(|| share(hunt.lasts));
        Self { left, tried: BTreeSet::new(), names: BTreeMap::new() }
    }

    /// The time for the next find. `None` if that is only enough for a run without faults.
    fn time(&self, state: &State) -> Option<Duration> {
        let time = |(least, starts): (Duration, u32)| least.max(state.start_time() * starts);
        Some(self.left?.min(time(USUAL))).filter(|own| *own >= time(LEAST))
    }

    /// Whether the hunt has to pause for a reduction.
    pub(super) fn is_due(&self, hunt: &Hunt, state: &State) -> bool {
        self.time(state).is_some() && self.next(hunt, state).is_some()
    }

    /// The name of the next find, and the directory of its best run.
    fn next(&self, hunt: &Hunt, state: &State) -> Option<(String, String)> {
        let is_long = self.time(state).is_some();
        let all = finds::by_bug(&state.found).into_iter().filter(|(name, all)| {
            let is_open = |found: &&finds::ViolatingRun| found.reduced.is_none();
            !self.tried.contains(name) && all.iter().all(is_open)
        });
        let mut all = all.map(|(name, all)| (name, best_run(&all, &hunt.out)));
        let (name, best) = all.find(|(_, best)| {
            let run = hunt.out.join(&best.name);
            let is_new = best.run() > state.earlier && !best.faults.is_empty();
            !state.known.has(best)
                && (is_long || is_new)
                && run.is_dir()
                && !run.join(SHRUNK).exists()
        })?;
        self.left.filter(|_| !interrupted() && !state.is_rebuilt).map(|_| (name, best.name.clone()))
    }

    /// Gives later runs of a find the name that its reduction has given to it.
    pub(super) fn rename_runs(&self, state: &mut State) {
        for found in state.found.iter_mut().filter(|found| found.reduced.is_none()) {
            self.names.get(&found.key()).inspect(|name| found.rename(name));
        }
    }

    /// Reduces the next find, while no other run is under way. Returns whether there was one.
    pub(super) fn make_next(
        &mut self,
        hunt: &Hunt,
        state: &mut State,
        (status, is_late): (&mut Status, bool),
    ) -> Result<bool, Error> {
        let Some((old, directory)) = self.next(hunt, state) else { return Ok(false) };
        let (run, time, began) = (hunt.out.join(&directory), self.time(state), now());
        let what = time.map_or_else(
            || format!("trying {directory} without faults"),
            |time| format!("reducing and measuring {directory}, for up to {} s", time.as_secs()),
        );
        let late = if is_late { ", although --for is over" } else { "" };
        status.say(&format!("{what}{late} (see --no-shrink)"));
        let shrink = Shrink {
            out: run.join(SHRUNK),
            run,
            program: None,
            check: None,
            runs: RUNS,
            jobs: hunt.jobs,
            lasts: time.unwrap_or_default(),
            run_timeout: hunt.run_timeout,
        };
        let result = if time.is_some() {
            shrink.for_hunt(status).map(|shrunk| Some((shrunk.name, shrunk.reduced)))
        } else {
            let reduced = Reduced { faults: Some(Vec::new()), ..Reduced::default() };
            shrink.name_without_faults(status).map(|name| name.map(|name| (name, reduced)))
        };
        self.left = self.left.map(|left| left.saturating_sub(since(began)));
        self.tried.insert(old.clone());
        let (name, reduced) = match result {
            Ok(Some(result)) => result,
            Ok(None) => return Ok(true),
            Err(error) => {
                status.say(&format!("{directory} stays as it is: {}", whole_line(&error.message)));
                return Ok(true);
            }
        };
        let own = state.found.iter_mut().find(|found| found.name == directory);
        let own = own.expect("it was chosen among these");
        // The known bug may only have taken the place of a new one, so this stays a find.
        if state.known.has_name(&name) {
            own.reduced = Some(Reduced { known: Some(name), ..Reduced::default() });
            let _ = std::fs::remove_dir_all(&shrink.out);
            return Ok(true);
        }
        let seen_as = Some(own.key()).filter(|seen| *seen != name);
        own.reduced = Some(Reduced { seen_as, ..reduced });
        own.rename(&name);
        rename_find(&shrink.run, &name)?;
        self.names.insert(old, name);
        self.rename_runs(state);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_of_reductions_falls_with_the_length_of_a_hunt() {
        let seconds = [0, 120, 600, 3600].map(|it| share(Duration::from_secs(it)).as_secs());
        assert_eq!(seconds, [0, 40, 120, 420]);
    }
}
