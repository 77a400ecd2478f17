//! What has happened in each round of a run, and which of that a bug needs.
//!
//! A round without a violation says something about a bug only if its faults have acted, and the
//! cluster has done what its steps wait for.

use raftq_core::rules::host_faults::HostAction;
use raftq_core::rules::table::ProcessAction;
use raftq_core::rules::table::steps::ROUND;
use raftq_results::facts::Fact;
use raftq_results::stored_run::{StoredRun, TimedFact};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// A wait that ends so shortly before a violation, in ns, may have waited for the bug's own effect.
const EFFECT_NS: u64 = 20_000_000;

/// What has happened in a round, such as `step 2 acted` and `step 3 came`.
pub(super) type Round = BTreeSet<String>;

/// Says that a part of a trigger has not happened.
pub(super) fn absence_of(part: &str) -> String {
    match part.rsplit_once(' ').unwrap_or((part, "")) {
        (step, "came") => format!("the event of `{step}` did not occur"),
        (step, _) => format!("the fault of `{step}` did not act"),
    }
}

/// The rounds of a run until a violation at this time. There is at least one.
pub(super) fn rounds(run: &Path, until_ns: Option<u64>) -> Vec<Round> {
    of_facts(StoredRun::at(run).facts(), until_ns.unwrap_or(u64::MAX))
}

/// The steps and rules whose fault has had no effect on any node, such as one of a disk that has
/// met no operation.
pub(super) fn missed_faults(facts: &[TimedFact]) -> BTreeSet<String> {
    let of_disk = ProcessAction::Host(HostAction::Disk).name();
    let (mut all, mut hits) = (BTreeSet::new(), BTreeMap::<_, u64>::new());
    for TimedFact { rule, nodes, fact, .. } in facts {
        let Fact::Done { action, undo, missed, disk, .. } = fact else { continue };
        let hits = hits.entry((rule, nodes)).or_default();
        *hits += u64::from(!undo);
        if *missed || *undo && action == of_disk && disk.is_none() {
            *hits = hits.saturating_sub(1);
            all.insert(rule.clone());
        }
    }
    for ((rule, _), _) in hits.into_iter().filter(|(_, hits)| *hits > 0) {
        all.remove(rule);
    }
    all
}

fn of_facts(facts: impl Iterator<Item = TimedFact>, until_ns: u64) -> Vec<Round> {
    let (mut all, mut begun) = (BTreeMap::from([(1, Round::new())]), BTreeSet::new());
    let facts: Vec<_> = facts.collect();
    let idle = missed_faults(&facts);
    for TimedFact { run_ns, rule, fact, .. } in facts {
        let is_before = run_ns <= until_ns;
        let word = match fact {
            Fact::Active { .. } | Fact::Ordered { undo: false, .. } if is_before => {
                begun.insert(rule.clone());
                None
            }
            Fact::Ended { acted: 1.., .. } | Fact::Done { undo: false, failed: false, .. }
                if begun.contains(&rule) && !idle.contains(&rule) =>
            {
                Some("acted")
            }
            Fact::Waited { what, came, took_ns, .. }
                if run_ns.saturating_sub(took_ns) <= until_ns =>
            {
                let is_event = !["time", "heal"].contains(&what.as_str());
                (came && is_event && run_ns.saturating_add(EFFECT_NS) < until_ns).then_some("came")
            }
            _ => continue,
        };
        let numbered = rule.rsplit_once(ROUND).and_then(|it| Some((it.0, it.1.parse().ok()?)));
        let (step, number): (&str, u32) = numbered.unwrap_or((&rule, 1));
        all.entry(number).or_default().extend(word.map(|word| format!("{step} {word}")));
    }
    all.into_values().collect()
}

/// The runs of one scenario.
#[derive(Clone, Debug, Default)]
pub(super) struct Sample {
    runs: u64,
    failed: Vec<Round>,
    passed: Vec<Round>,
}

impl Sample {
    /// Adds a run. If it `has_failed`, that was in its last round.
    pub(super) fn add(&mut self, mut rounds: Vec<Round>, has_failed: bool) {
        self.runs += 1;
        self.failed.extend(rounds.pop_if(|_| has_failed));
        self.passed.extend(rounds);
    }

    /// What has happened in each round that failed.
    pub(super) fn trigger(&self) -> Round {
        self.failed.iter().cloned().reduce(|all, one| &all & &one).unwrap_or_default()
    }

    /// How many trials have failed, and how many there were.
    pub(super) fn rate(&self) -> Option<(u64, u64)> {
        let (trigger, failed) = (self.trigger(), self.failed.len() as u64);
        let passed = self.passed.iter().filter(|it| it.is_superset(&trigger)).count() as u64;
        (failed > 0)
            .then_some((failed, if trigger.is_empty() { self.runs } else { failed + passed }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: u64 = 1_000_000_000;

    /// A round that cuts at second `10 * number`, and then waits for a leader for one second.
    fn round(number: u64, acted: u64, came: bool) -> [TimedFact; 3] {
        let fact = |at, step: &str, fact| TimedFact {
            run_ns: (10 * number + at) * S,
            rule: if number == 1 { step.into() } else { format!("{step}{ROUND}{number}") },
            what: String::new(),
            nodes: Vec::new(),
            fact,
        };
        let what = "leader_elected".into();
        [
            fact(0, "cut", Fact::active(Vec::new())),
            fact(1, "wait", Fact::Waited { what, took_ns: S, came, expected: false }),
            fact(5, "cut", Fact::Ended { matched: acted, acted, leaked: 0, cut_short: false }),
        ]
    }

    #[test]
    fn only_rounds_with_the_trigger_are_trials() {
        let all = || [(1, 0, true), (2, 1, false), (3, 1, true), (4, 1, true), (5, 1, true)];
        let facts = || all().into_iter().flat_map(|it| round(it.0, it.1, it.2));
        let mut sample = Sample::default();
        sample.add(of_facts(facts(), 43 * S), true);
        assert_eq!(Vec::from_iter(sample.trigger()), ["cut acted", "wait came"]);
        assert_eq!(sample.rate(), Some((1, 2)));
        // The new leader is the violation, so it will not come after the fix.
        sample.add(of_facts(facts(), 31 * S), true);
        assert_eq!(Vec::from_iter(sample.trigger()), ["cut acted"]);
        assert_eq!(sample.rate(), Some((2, 5)));
    }

    #[test]
    fn a_fault_has_acted_if_it_had_its_effect_on_one_node() {
        let done = |node: &str, undo, missed| TimedFact {
            run_ns: 0,
            rule: "skew".into(),
            what: String::new(),
            nodes: vec![node.into()],
            fact: Fact::Done { action: "clock".into(), undo, failed: false, missed, disk: None },
        };
        let facts = [done("n1", false, false), done("n1", true, true), done("n2", false, false)];
        assert!(missed_faults(&facts[..2]).contains("skew"));
        assert!(missed_faults(&facts).is_empty());
    }
}
