//! Chooses the moves of the next episode: each gets its share of the effort.

use super::fault::Fault;
use super::moves::{self, Move, audits, openings};
use super::script::{ClusterProfile, Script};
use super::step::{Nodes, Packets, Step};
use fastrand::Rng;
use raftq_common::Error;
use raftq_common::text::shown;
use std::collections::{BTreeMap, BTreeSet};

/// How often a move is written with other random choices before it counts as impossible.
const ATTEMPTS: usize = 12;

/// How often each move was chosen, by its name and the size of the cluster.
pub(super) type Chosen = BTreeMap<String, BTreeMap<u64, u32>>;

/// How moves are chosen.
#[derive(Debug, Default)]
pub struct MoveSelection {
    /// Only moves whose names contain one of these are made; all if there is none.
    pub only: Vec<String>,
    /// Whether earlier choices are ignored.
    pub is_random: bool,
}

impl MoveSelection {
    pub(super) fn includes(&self, one: &Move) -> bool {
        self.includes_name(&one.name)
    }

    pub(super) fn includes_name(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|part| is_named(name, part))
    }

    /// Whether a hunt begins with its fixed episodes.
    pub(super) fn has_openings(&self) -> bool {
        !self.is_random && self.only.is_empty()
    }

    /// Refuses words that are in the name of no move, and of none of these pairs.
    pub(super) fn check(&self, pairs: &[String]) -> Result<(), Error> {
        let mut all = moves::all();
        all.push(openings::at_start());
        let names = || all.iter().map(|one| &one.name).chain(pairs);
        let unknown = self.only.iter().find(|part| !names().any(|name| is_named(name, part)));
        unknown.map_or(Ok(()), |part| {
            let names: Vec<&str> = all.iter().map(|one| one.name.as_str()).collect();
            let (part, names) = (shown(part), names.join(", "));
            Err(Error::input(format!(
                "no move has `{part}` in its name; the moves are: {names}, and pairs such as \
                 `kill at a restart` (see docs/hunt.md)"
            )))
        })
    }
}

fn is_named(name: &str, part: &str) -> bool {
    name.contains(&part.trim().to_lowercase())
}

/// Picks among the moves that a cluster allows.
pub(super) struct MovePicker<'s> {
    profile: &'s ClusterProfile,
    moves: Vec<Move>,
    /// Whether earlier choices are ignored.
    is_random: bool,
}

/// Moves that follow each other until the next `heal`.
pub(super) struct Episode {
    pub(super) moves: Vec<String>,
    pub(super) faults: BTreeSet<Fault>,
    pub(super) steps: Vec<Step>,
}

impl<'s> MovePicker<'s> {
    /// The moves that are chosen and possible, if there are others without those in `spent`.
    pub(super) fn new(
        profile: &'s ClusterProfile,
        choice: &MoveSelection,
        spent: &BTreeSet<String>,
    ) -> Self {
        let is_possible =
            |one: &Move| (0..ATTEMPTS as u64).any(|seed| write(profile, &[one], 0, seed).is_some());
        let moves = moves::all().into_iter().filter(|one| choice.includes(one));
        let mut moves: Vec<Move> = moves.filter(is_possible).collect();
        if moves.iter().any(|one| !spent.contains(&one.name)) {
            moves.retain(|one| !spent.contains(&one.name));
        }
        Self { profile, moves, is_random: choice.is_random }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.moves.is_empty()
    }

    /// The next episode, after `first` steps of its scenario. `None` if no move is possible.
    pub(super) fn episode(
        &self,
        chosen: &mut Chosen,
        first: usize,
        rng: &mut Rng,
    ) -> Option<Episode> {
        let mut moves = vec![self.draw(chosen, false, rng)?];
        // The second move meets a cluster that has not recovered from the first.
        if !moves[0].is_alone && rng.u8(0..3) == 0 {
            moves.extend(self.draw(chosen, true, rng));
        }
        // Some moves exclude each other.
        loop {
            let mut seeds = std::iter::repeat_with(|| rng.u64(..)).take(ATTEMPTS * ATTEMPTS);
            if let Some(episode) = seeds.find_map(|seed| write(self.profile, &moves, first, seed)) {
                return Some(episode);
            }
            let unmade = moves.pop().filter(|_| !moves.is_empty())?;
            *chosen.get_mut(&unmade.name)?.get_mut(&self.profile.nodes)? -= 1;
        }
    }

    /// The episode of this very move. `None` if the cluster does not allow it.
    pub(super) fn fixed(&self, one: &Move, first: usize, rng: &mut Rng) -> Option<Episode> {
        (0..ATTEMPTS).find_map(|_| {
            let mut script = Script::new(self.profile, first, rng.u64(..));
            one.write(&mut script);
            finish(script, &[one])
        })
    }

    /// The move that is furthest behind its share.
    fn draw(&self, chosen: &mut Chosen, is_second: bool, rng: &mut Rng) -> Option<&Move> {
        let nodes = self.profile.nodes;
        let due = |one: &Move| {
            let times = chosen.get(&one.name).and_then(|it| it.get(&nodes)).copied().unwrap_or(0);
            let turn =
                if self.is_random { -(1.0 - rng.f64()).ln() } else { f64::from(times) + rng.f64() };
            turn / one.weight(nodes)
        };
        let possible = self.moves.iter().filter(|one| !(is_second && one.is_alone));
        let turns: Vec<f64> = possible.clone().map(due).collect();
        let (next, _) = possible.zip(turns).min_by(|a, b| a.1.total_cmp(&b.1))?;
        *chosen.entry(next.name.clone()).or_default().entry(nodes).or_default() += 1;
        Some(next)
    }
}

fn write(profile: &ClusterProfile, moves: &[&Move], first: usize, seed: u64) -> Option<Episode> {
    let mut script = Script::new(profile, first, seed);
    // On slow links more is under way at any time, and one slow node is always a little behind.
    if profile.nodes > 1 && script.allows(Fault::Delay) && script.chance(0.2) {
        let delay = if script.chance(0.6) {
            script.delay(Packets::default(), 0.005, 0.04)
        } else {
            let slow = script.name(Nodes::FOLLOWER);
            script.delay(Packets::default().sent_to(slow), 0.02, 0.1)
        };
        drop(script.begin(delay));
    }
    for one in moves {
        one.write(&mut script);
    }
    audits::after_any_move(&mut script);
    finish(script, moves)
}

fn finish(script: Script<'_>, moves: &[&Move]) -> Option<Episode> {
    let (moves, faults) = (moves.iter().map(|one| one.name.clone()).collect(), script.used.clone());
    Some(Episode { moves, faults, steps: script.finish()? })
}

#[cfg(test)]
mod tests {
    use super::super::step::{self, Action, Event, Wait};
    use super::super::survivable::Harm;
    use super::super::yaml;
    use super::*;
    use raftq_core::wire::Kind;
    use serde_json::json;

    fn profile(nodes: u64, has_protocol: bool, faults: &[Fault]) -> ClusterProfile {
        let (kinds, faults) =
            (has_protocol.then(|| Kind::ALL.into()), faults.iter().copied().collect());
        let (is_measured, stretches) = (true, BTreeMap::new());
        ClusterProfile {
            nodes,
            election_ms: 400,
            is_measured,
            stretches,
            recovery_ms: 10_000,
            kinds,
            background: Harm::None,
            workloads: BTreeSet::new(),
            faults,
        }
    }

    fn episodes(profile: &ClusterProfile, count: usize) -> Vec<Episode> {
        let (picker, mut chosen, mut rng) = (
            MovePicker::new(profile, &MoveSelection::default(), &BTreeSet::new()),
            Chosen::new(),
            Rng::with_seed(1),
        );
        (0..count).filter_map(|_| picker.episode(&mut chosen, 0, &mut rng)).collect()
    }

    #[test]
    fn every_episode_is_a_scenario_that_names_no_node() {
        for (nodes, has_protocol) in
            [(1, true), (2, true), (3, true), (4, false), (5, true), (7, false)]
        {
            let all =
                episodes(&profile(nodes, has_protocol, &Fault::all().collect::<Vec<_>>()), 150);
            assert_eq!(all.len(), 150);
            for Episode { moves, steps, .. } in all {
                let steps: Vec<_> = step::episode(&steps).collect();
                let cluster = json!({ "adapter": "etcd", "nodes": nodes, "upgrade_to": "v3.5" });
                let scenario =
                    json!({ "cluster": cluster, "load": { "workload": "set" }, "steps": steps });
                let (text, loaded) = (yaml::text(&scenario), yaml::load(&scenario));
                assert!(!text.contains("n1"), "{text}");
                loaded.unwrap_or_else(|report| panic!("{moves:?}: {}", report.render(false)));
            }
        }
    }

    #[test]
    fn a_commit_is_expected_only_of_a_majority_that_has_no_other_fault() {
        let expects = |nodes, steps: fn(&mut Script<'_>)| {
            let profile = profile(nodes, true, &Fault::all().collect::<Vec<_>>());
            let mut script = Script::new(&profile, 0, 1);
            steps(&mut script);
            script.wait_for(Event::Commit);
            script
                .finish()
                .expect("possible")
                .iter()
                .any(|step| matches!(step.wait, Some(Wait::Expect(_))))
        };
        assert!(expects(3, |it| drop(it.isolate(Nodes::Leader))));
        assert!(!expects(4, |it| drop(it.isolate(Nodes::Minority))));
        assert!(!expects(3, |it| drop([it.isolate(Nodes::Leader), it.isolate(Nodes::ONE)])));
        assert!(!expects(3, |it| {
            it.step(Step::on(Nodes::ONE, Action::Replace));
            drop(it.isolate(Nodes::Leader));
        }));
    }

    #[test]
    fn a_move_without_an_audit_of_its_own_is_followed_by_one_at_times() {
        for has_protocol in [true, false] {
            let profile = profile(3, has_protocol, &Fault::all().collect::<Vec<_>>());
            let names = ["cut off the leader", "cut off followers", "hold append_entries"];
            let all = moves::all().into_iter().filter(|one| names.contains(&one.name.as_str()));
            let counts = all.map(|one| {
                let episodes = (0..40).filter_map(|seed| write(&profile, &[&one], 0, seed));
                episodes.filter(|it| it.faults.contains(&Fault::Audit)).count()
            });
            let is_right = |count| if has_protocol { (1..40).contains(&count) } else { count == 0 };
            assert_eq!(counts.map(is_right).collect::<Vec<_>>(), [true; 3]);
        }
    }

    #[test]
    fn every_move_gets_its_share() {
        let profile = profile(5, true, &Fault::all().collect::<Vec<_>>());
        let made: Vec<String> =
            episodes(&profile, 600).into_iter().flat_map(|it| it.moves).collect();
        let times = |one: &Move| made.iter().filter(|name| **name == one.name).count() as f64;
        // The next turn of each move is random, and one that has to be alone may wait for another.
        let all = MovePicker::new(&profile, &MoveSelection::default(), &BTreeSet::new()).moves;
        assert_eq!(all.len() + 1, moves::all().len(), "five nodes have no halves");
        for (one, other) in all.iter().flat_map(|one| all.iter().map(move |other| (one, other))) {
            let (least, most) = (times(one) - 1.0, times(other) + 2.0);
            let is_fair = least / one.weight(5) <= most / other.weight(5);
            assert!(is_fair, "{} is ahead of {}", one.name, other.name);
        }
    }

    #[test]
    fn only_the_moves_that_are_named_are_made() {
        let profile = profile(3, true, &Fault::all().collect::<Vec<_>>());
        let choice =
            MoveSelection { only: vec!["Late snapshot".into(), "rotate".into()], is_random: false };
        let (picker, mut chosen, mut rng) = (
            MovePicker::new(&profile, &choice, &BTreeSet::new()),
            Chosen::new(),
            Rng::with_seed(1),
        );
        let all = (0..40).filter_map(|_| picker.episode(&mut chosen, 0, &mut rng));
        let made: BTreeSet<String> = all.flat_map(|it| it.moves).collect();
        let expected = ["late snapshot", "late snapshot_answer", "rotate the minority"];
        assert_eq!(made, expected.map(String::from).into());
    }

    #[test]
    fn faults_that_are_left_out_do_not_occur() {
        let actions = |faults: &[Fault]| -> BTreeSet<String> {
            let steps =
                episodes(&profile(3, true, faults), 200).into_iter().flat_map(|it| it.steps);
            steps.filter_map(|step| Some(yaml::flow(step.json().get("do")?))).collect()
        };
        assert_eq!(actions(&[]), BTreeSet::new());
        for fault in ["cut", "kill", "pause", "late", "hold", "stop", "power_failure", "transfer"] {
            assert_eq!(
                actions(&[Fault::named(fault).expect("a fault")]),
                [fault.to_owned()].into(),
                "{fault}"
            );
        }
    }
}
