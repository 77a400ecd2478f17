//! A hunt fills its host, so a cluster that was too slow is only a suspicion. It becomes a find if
//! it is too slow again with the host to itself, and works there without faults.

use super::Hunt;
use crate::editable_scenario::{EditableScenario, Time};
use crate::finds::ViolatingRun;
use crate::plan::Plan;
use crate::runs::{Ended, Runs};
use crate::space::Space;
use crate::state::State;
use crate::symptom::{Symptom, violated};
use raftq_common::Error;
use raftq_common::check::CheckName;
use raftq_common::clock::now;
use raftq_common::ledger::CheckVerdict;
use raftq_control::status::Status;
use raftq_harness::starvation::Starved;
use raftq_results::verdict_stored::Summary;
use std::time::Duration;

/// The doubt about a suspicion before it is repeated.
pub(super) const NOT_REPEATED: &str = "the hunt had no time to repeat it alone";

/// How often the last episode is repeated, and how long the control lasts.
const ROUNDS: u64 = 4;
const CONTROL_MS: u64 = 3_000;

/// Episodes of a repetition begin for the rest of the hunt's time, within these limits.
const REPEAT_MIN: Duration = Duration::from_secs(20);
const REPEAT_MAX: Duration = Duration::from_secs(120);

/// Waiting for the other runs and repeating a suspicion take so many times as long as its run.
const COST: u32 = 3;

/// A hunt that has a find gives a suspicion at most one part in so many of its time.
const SHARE: u32 = 3;

/// A suspicion that is to be repeated.
pub(super) struct Suspicion {
    /// Its name in the result. A run that was undecided has none.
    key: Option<String>,
    symptom: String,
    /// How long its run has taken.
    took: Duration,
    /// Its last episode alone, and all episodes until then.
    repeats: Vec<EditableScenario>,
}

#[derive(Default)]
pub(super) struct Suspicions {
    pub(super) waiting: Vec<Suspicion>,
    /// How many runs have left open whether the cluster recovers.
    undecided: usize,
}

impl Suspicions {
    /// After its time, a hunt repeats only what its exit code depends on.
    pub(super) fn keep_decisive(&mut self, state: &State, is_running: bool) {
        self.waiting.retain(|it| it.key.is_some() && state.new_finds() == 0 && !is_running);
    }

    /// Repeating stops the hunt. So one that has a find already, and `lasts` so long, leaves out
    /// what would take much of its time.
    pub(super) fn keep_affordable(&mut self, has_find: bool, lasts: Duration) {
        self.waiting.retain(|it| !has_find || it.took * COST <= lasts / SHARE);
    }

    /// Takes in the run that was recorded last. Repeating stops the hunt, so only the first,
    /// second, fourth and so on of one name are repeated.
    pub(super) fn add(
        &mut self,
        state: &State,
        (plan, ended): (&Plan, &Ended),
        begun: usize,
    ) -> Result<(), Error> {
        let last = state.suspicions.last().filter(|it| it.run() == state.count());
        // The host does not explain a doubt about safety, and a wait for a node may take minutes.
        if last.is_some_and(|last| last.is_unproven) {
            return Ok(());
        }
        let (key, symptom, count) = if let Some(last) = last {
            let alike =
                state.suspicions.iter().filter(|one| !one.is_unproven && one.key() == last.key());
            (Some(last.key()), last.symptom(), alike.count())
        } else if ended.result.as_ref().is_ok_and(is_excused_by_host) {
            self.undecided += 1;
            (None, CheckName::Recovers.word(), self.undecided)
        } else {
            return Ok(());
        };
        if !count.is_power_of_two() {
            return Ok(());
        }
        let whole = EditableScenario::read(&plan.scenario)?;
        let repeats = if whole.can_repeat() && whole.rounds.is_none() {
            let begun = begun.clamp(1, whole.episodes().len());
            vec![whole.only(begun - 1..begun).with_rounds(ROUNDS), whole.only(0..begun)]
        } else {
            vec![whole]
        };
        let took =
            Duration::from_nanos(ended.result.as_ref().map_or(0, |it| it.timeline.length_ns));
        self.waiting.push(Suspicion { key, symptom: symptom.into(), took, repeats });
        Ok(())
    }
}

/// Whether a run may have hidden a cluster that is stuck, because the hunt had filled the CPUs.
fn is_excused_by_host(summary: &Summary) -> bool {
    violated(summary).next().is_none()
        && recovers(summary) == Some(CheckVerdict::Undecided)
        && summary.host.as_ref().is_some_and(Starved::is_full)
}

fn recovers(summary: &Summary) -> Option<CheckVerdict> {
    let mut all = summary.findings.iter();
    all.find(|finding| finding.check == CheckName::Recovers.word()).map(|finding| finding.verdict)
}

impl Hunt {
    /// Repeats a suspicion while no other run is under way. Returns why the hunt cannot go on.
    pub(super) fn confirm(
        &self,
        Suspicion { key, symptom, repeats, .. }: &Suspicion,
        ends_at: Duration,
        (space, state): (&Space, &mut State),
        runs: &mut Runs<Plan>,
        status: &mut Status,
    ) -> Result<Option<String>, Error> {
        let (name, mut key) = (key.as_ref().unwrap_or(symptom), key.clone());
        let late =
            if now() < ends_at { "" } else { "; the verdict needs that, although --for is over" };
        status
            .say(&format!("a busy host may have violated `{name}`, so it is repeated alone{late}"));
        let control = repeats[0].control(Time::of(CONTROL_MS));
        let (mut doubt, mut end) = (Some(NOT_REPEATED), None);
        for (turn, scenario) in [&control].into_iter().chain(repeats).enumerate() {
            let plan = Plan { scenario: scenario.json(), ..Plan::default() };
            let Some(time) = time_to_repeat(ends_at.saturating_sub(now()), self.running.is_some())
            else {
                break;
            };
            self.start(runs, &plan, (space, state), time)?;
            let Some((_, ended)) = runs.wait() else { break };
            end = self.spend(&ended).or_else(|| self.left_fault(&ended));
            let goes_on;
            (doubt, goes_on) = judge(ended.result.as_ref().ok(), symptom, turn == 0);
            let is_unsafe =
                ended.result.iter().flat_map(Symptom::all).any(|it| !it.is_about_time())
                    || ended.result.iter().any(|summary| !summary.suspects().is_empty());
            if is_unsafe || (doubt.is_none() && key.is_none()) {
                self.record(state, &plan, &ended, status)?;
                let own = state.suspicions.last().filter(|it| it.run() == state.count());
                key = key.or(own.filter(|own| !own.is_unproven).map(ViolatingRun::key));
            }
            if !goes_on || end.is_some() {
                break;
            }
        }
        let word = if key.is_some() { "a suspicion" } else { "undecided" };
        status.say(&doubt.map_or(format!("`{name}` is confirmed"), |why| {
            format!("`{name}` stays {word}: {why}")
        }));
        let Some(key) = &key else { return Ok(end) };
        match doubt {
            None => {
                state.confirm(key);
                self.announce(state, status);
            }
            Some(why) => {
                let own = state.suspicions.iter_mut().filter(|it| it.key() == *key);
                own.for_each(|it| it.doubt = why.into());
            }
        }
        Ok(end)
    }
}

/// For how long a repetition begins episodes. A running cluster gets no fault after `--for`.
fn time_to_repeat(left: Duration, is_running: bool) -> Option<Duration> {
    let least = if is_running { Duration::ZERO } else { REPEAT_MIN };
    Some(left.clamp(least, REPEAT_MAX)).filter(|it| !it.is_zero())
}

/// The doubt that is left after a run, and whether a further run may remove it.
fn judge(
    summary: Option<&Summary>,
    wanted: &str,
    is_control: bool,
) -> (Option<&'static str>, bool) {
    let Some(summary) = summary else { return (Some("a repetition had no result"), false) };
    let works =
        violated(summary).next().is_none() && recovers(summary) == Some(CheckVerdict::Holds);
    match is_control {
        _ if summary.host.as_ref().is_some_and(Starved::is_full) => {
            (Some("the CPUs were full even without the hunt; repeat it on an idle host"), false)
        }
        true if works => (Some(NOT_REPEATED), true),
        true => (Some("the cluster fails under this load even without faults"), false),
        false if Symptom::all(summary).is_empty() => {
            (Some("it did not occur again with the host to itself"), true)
        }
        false if Symptom::all(summary).iter().any(|it| it.name == wanted) => (None, false),
        false => (Some("its repetition had another violation"), true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generated_runs::{BUGS, Run};

    #[test]
    fn a_long_repetition_is_left_out_only_if_the_hunt_has_a_find() {
        let repeated = |has_find| {
            let waiting = [20, 160].map(Duration::from_secs).map(|took| Suspicion {
                key: None,
                symptom: String::new(),
                took,
                repeats: Vec::new(),
            });
            let mut all = Suspicions { waiting: waiting.into(), undecided: 0 };
            all.keep_affordable(has_find, Duration::from_secs(600));
            all.waiting.iter().map(|it| it.took.as_secs()).collect::<Vec<_>>()
        };
        assert_eq!([false, true].map(repeated), [vec![20, 160], vec![20]]);
    }

    #[test]
    fn only_a_cluster_of_raftq_gets_faults_after_the_time_of_the_hunt() {
        let times = |is_running| {
            [0, 5, 900]
                .map(|it| Some(time_to_repeat(Duration::from_secs(it), is_running)?.as_secs()))
        };
        assert_eq!(times(true), [None, Some(5), Some(120)]);
        assert_eq!(times(false), [Some(20), Some(20), Some(120)]);
    }

    #[test]
    fn only_the_same_violation_confirms_a_suspicion() {
        for bug in BUGS {
            let (doubt, _) = judge(Some(&Run::with(bug).summary()), "recovers", false);
            assert_eq!(doubt.is_none(), bug.name == "recovers", "{bug:?}");
        }
    }
}
