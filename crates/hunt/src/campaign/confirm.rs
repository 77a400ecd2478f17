//! A hunt fills its host, so a cluster that was too slow is only a suspicion. It becomes a find if
//! it is too slow again with the host to itself, and works there without faults.

use super::Hunt;
use crate::draft::{Draft, Time};
use crate::runs::{Runs, violated};
use crate::space::{Plan, Space};
use crate::state::State;
use crate::symptom::{self, Symptom};
use raftq_common::Error;
use raftq_common::check::CheckName;
use raftq_control::status::Status;
use raftq_harness::starvation::Starved;
use raftq_results::verdict_stored::Summary;
use std::time::Duration;

/// The doubt about a suspicion before it is repeated.
pub(super) const NOT_REPEATED: &str = "the hunt ended before it was repeated alone";

/// How often the last episode is repeated, and how long the control lasts.
const ROUNDS: u64 = 4;
const CONTROL_MS: u64 = 3_000;

/// No further episode of a repetition begins after this time.
const REPEAT_MAX: Duration = Duration::from_secs(120);

/// A suspicion that is to be repeated.
pub(super) struct Suspicion {
    key: String,
    /// Its last episode alone, and all episodes until then.
    repeats: Vec<Draft>,
}

impl Suspicion {
    /// The suspicion of the run that was recorded last, if it has one. Repeating stops the hunt, so
    /// only the first, second, fourth and so on of one name are repeated.
    pub(super) fn of_last(state: &State, plan: &Plan, begun: usize) -> Result<Option<Self>, Error> {
        let last = state.suspicions.last().filter(|it| it.run() == state.count());
        let count = |key: &String| state.suspicions.iter().filter(|it| it.key() == *key).count();
        let key = last.map(crate::finds::ViolatingRun::key);
        let Some(key) = key.filter(|key| count(key).is_power_of_two()) else { return Ok(None) };
        let whole = Draft::read(&plan.scenario)?;
        let repeats = if whole.can_repeat() && whole.rounds.is_none() {
            let begun = begun.clamp(1, whole.episodes().len());
            vec![whole.only(begun - 1..begun).with_rounds(ROUNDS), whole.only(0..begun)]
        } else {
            vec![whole]
        };
        Ok(Some(Self { key, repeats }))
    }
}

impl Hunt {
    /// Repeats a suspicion while no other run is under way. Returns why the hunt cannot go on.
    pub(super) fn confirm(
        &self,
        Suspicion { key, repeats }: &Suspicion,
        (space, state): (&Space, &mut State),
        runs: &mut Runs<Plan>,
        status: &mut Status,
    ) -> Result<Option<String>, Error> {
        status.say(&format!("repeating `{key}` alone, after a control without faults"));
        let control = repeats[0].control(Time::of(CONTROL_MS));
        let (mut doubt, mut end) = (Some(NOT_REPEATED), None);
        for (turn, scenario) in [&control].into_iter().chain(repeats).enumerate() {
            let plan = Plan { scenario: scenario.json(), ..Plan::default() };
            self.start(runs, &plan, (space, state), REPEAT_MAX)?;
            let Some((_, ended)) = runs.wait() else { break };
            end = self.spend(&ended).or_else(|| self.left_fault(&ended));
            let goes_on;
            (doubt, goes_on) = judge(ended.result.as_ref().ok(), turn == 0);
            if !goes_on || end.is_some() {
                break;
            }
        }
        status.say(&doubt.map_or(format!("`{key}` is confirmed"), |why| {
            format!("`{key}` stays a suspicion: {why}")
        }));
        match doubt {
            None => state.confirm(key),
            Some(why) => {
                let own = state.suspicions.iter_mut().filter(|it| it.key() == *key);
                own.for_each(|it| it.doubt = why.into());
            }
        }
        Ok(end)
    }
}

/// The doubt that is left after a run, and whether a further run may remove it.
fn judge(summary: Option<&Summary>, is_control: bool) -> (Option<&'static str>, bool) {
    let Some(summary) = summary else { return (Some("a repetition had no result"), false) };
    let works = violated(summary).next().is_none()
        && symptom::holds(summary, CheckName::Recovers.word()) == Some(true);
    match is_control {
        _ if summary.host.as_ref().is_some_and(Starved::is_full) => {
            (Some("the CPUs were full even without the hunt; repeat it on an idle host"), false)
        }
        true if works => (Some(NOT_REPEATED), true),
        true => (Some("the cluster fails under this load even without faults"), false),
        false if Symptom::all(summary).is_empty() => {
            (Some("it did not occur again with the host to itself"), true)
        }
        false => (None, false),
    }
}
