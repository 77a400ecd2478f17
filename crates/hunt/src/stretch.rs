//! A find with longer durations. `shrink` leaves only the time that the bug needed, so a change
//! that merely delays the bug would pass for a fix.

use crate::editable_scenario::{Count, EditableScenario, Time, Timed};
use crate::episodes;
use raftq_scenario::Scenario;
use std::time::Duration;

/// By how much a run is stretched.
#[derive(Clone, Copy, Debug)]
struct Stretch {
    /// What is added to each duration. All durations of a round together get about twice that.
    each: Duration,
    /// What is added to the timeouts of the clients.
    timeout: Duration,
    /// How often a run repeats the faults at most.
    rounds: u64,
}

/// Only clients that wait see a late response, and only those that give up reach other nodes.
const STRETCHES: [Stretch; COUNT] =
    [Stretch::new(3, 3, 5), Stretch::new(6, 0, 2), Stretch::new(12, 6, 1)];
pub(crate) const COUNT: usize = 3;

/// The scenario of each stretch, the shortest first.
pub(crate) fn scenarios(written: &EditableScenario, meant: &Scenario) -> [EditableScenario; COUNT] {
    STRETCHES.map(|stretch| stretch.apply(written, meant))
}

pub(crate) fn rounds_of(scenario: &EditableScenario) -> u64 {
    scenario.rounds.as_ref().and_then(Count::get).unwrap_or(1).max(1)
}

impl Stretch {
    /// The durations are in seconds.
    const fn new(each: u64, timeout: u64, rounds: u64) -> Self {
        Self { each: Duration::from_secs(each), timeout: Duration::from_secs(timeout), rounds }
    }

    /// Stretches a scenario. Its faults keep their order, and its checks their limits.
    fn apply(self, written: &EditableScenario, meant: &Scenario) -> EditableScenario {
        let mut scenario = written.clone();
        if scenario.rules.is_empty() && scenario.phases.is_empty() {
            self.lengthen_steps(&mut scenario);
        } else {
            self.slow_down(&mut scenario);
        }
        scenario.settle = Some(Time::exactly(Duration::from(meant.settle).max(self.each / 3)));
        for (load, meant) in scenario.load.iter_mut().zip(&meant.loads) {
            load.timeout = Some(Time::exactly(Duration::from(meant.timeout) + self.timeout));
        }
        scenario
    }

    fn lengthen_steps(self, scenario: &mut EditableScenario) {
        let waits = u32::try_from(episodes::waits(&scenario.steps).count()).unwrap_or(u32::MAX);
        let each = self.each * 2 / waits.max(2);
        episodes::change_waits(&mut scenario.steps, |wait| wait + each);
        // No run gets more rounds than the find has, since its steps may not allow that.
        let rounds = rounds_of(scenario).min(self.rounds);
        scenario.rounds = scenario.rounds.as_ref().map(|_| Count::of(rounds));
        let added = each * waits.max(1) * u32::try_from(rounds).unwrap_or(1);
        if let Some(lasts) = &mut scenario.lasts {
            lasts.change(|lasts| lasts + added);
        }
    }

    /// Rules have no order except by their times, so all times get one factor.
    fn slow_down(self, scenario: &mut EditableScenario) {
        let ms = |time: &Option<Time>| time.as_ref().and_then(Time::ms).unwrap_or(0);
        let end_of = |rule: &Timed| {
            let times = rule.times.as_ref().and_then(Count::get).unwrap_or(1);
            let period = ms(&rule.every).max(ms(&rule.after) + ms(&rule.lasts));
            period.saturating_mul(times).saturating_add(ms(&rule.at))
        };
        let rounds = rounds_of(scenario);
        let ends = [
            scenario.rules.iter().map(end_of).max().unwrap_or(0),
            scenario.phases.iter().map(end_of).sum(),
            rounds * episodes::waits(&scenario.steps).filter_map(|wait| wait.ms()).sum::<u64>(),
            ms(&scenario.lasts),
        ];
        let length = ends.into_iter().max().unwrap_or(0);
        let faults = scenario.rules.iter().map(|rule| ms(&rule.lasts)).filter(|ms| *ms > 0);
        let unit = faults.min().unwrap_or(length).max(length / 2).max(1);
        let factor = u32::try_from(1 + self.each.as_millis().div_ceil(unit.into())).unwrap_or(1);
        let longer = |time: Duration| time.saturating_mul(factor);
        let times = scenario.rules.iter_mut().chain(&mut scenario.phases);
        let times =
            times.flat_map(|Timed { at, lasts, every, after, .. }| [at, lasts, every, after]);
        times.chain([&mut scenario.lasts]).flatten().for_each(|time| time.change(longer));
        episodes::change_waits(&mut scenario.steps, longer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::yaml;
    use serde_json::{Value, json};

    fn stretched(mut tree: Value) -> Value {
        tree["cluster"] = json!({ "adapter": "embedded" });
        tree["load"] = json!({ "workload": "set", "timeout": "160ms" });
        let written = EditableScenario::read(&tree).expect("a scenario");
        STRETCHES[0].apply(&written, &yaml::load(&tree).expect("it is valid")).json()
    }

    #[test]
    fn waits_and_timeouts_grow_and_limits_stay() {
        let steps = |lasts, within| {
            json!([
                { "node": "n1", "do": "kill", "for": lasts },
                { "until": "leader_elected", "within": within },
                { "expect": "commit", "within": "2s" },
                "heal",
            ])
        };
        let longer = stretched(json!({ "steps": steps("210ms", "1s"), "rounds": 9 }));
        assert_eq!(longer["steps"], steps("3210ms", "4s"));
        assert_eq!([&longer["rounds"], &longer["load"][0]["timeout"]], ["5", "3160ms"]);
    }

    #[test]
    fn rules_that_followed_each_other_still_do() {
        let longer = stretched(json!({ "lasts": "2s", "rules": [
            { "node": "n1", "do": "kill", "at": "500us..1s", "for": "200ms" },
            { "node": "n2", "do": "kill", "at": "1200ms", "for": "300ms" },
        ] }));
        let [first, second] = [0, 1].map(|index| &longer["rules"][index]);
        assert_eq!(
            [&first["at"], &first["for"], &second["at"], &longer["lasts"]],
            ["2ms..4s", "800ms", "4800ms", "8s"]
        );
    }
}
