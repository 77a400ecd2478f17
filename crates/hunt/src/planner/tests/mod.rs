//! The runs that the planner makes, one after the other.

mod generated_plans;
mod step_model;

use super::*;
use crate::blame;
use crate::editable_scenario::EditableScenario;
use raftq_common::host_fault::FileSystem;
use serde_json::{Value, json};

/// A hunt whose runs never end.
struct Hunt {
    space: Space,
    selection: MoveSelection,
    seconds: f64,
    has_find: bool,
    election_ms: Option<u64>,
    kinds: BTreeSet<Kind>,
    planned: Vec<Plan>,
    coverage: Coverage,
    efforts: Efforts,
    reach: Reachability,
    rng: Rng,
}

impl Hunt {
    fn new(space: Space, only: &[&str]) -> Self {
        let only = only.iter().map(ToString::to_string).collect();
        let (selection, rng) = (MoveSelection { only, is_random: false }, Rng::with_seed(1));
        let (seconds, has_find, planned, coverage, efforts, reach) = Default::default();
        let (election_ms, kinds) = (Some(400), Kind::ALL.into());
        Self {
            space,
            selection,
            seconds,
            has_find,
            election_ms,
            kinds,
            planned,
            coverage,
            efforts,
            reach,
            rng,
        }
    }

    fn embedded(only: &[&str]) -> Self {
        Self::with_faults(only, Fault::all().filter(|fault| *fault != Fault::Upgrade))
    }

    fn with_faults(only: &[&str], faults: impl IntoIterator<Item = Fault>) -> Self {
        let mut space = Space::of_adapter("embedded", &[]).expect("a space");
        space.faults = faults.into_iter().collect();
        Self::new(space, only)
    }

    /// In a scenario with a lasting cut.
    fn of_scenario() -> Self {
        let scenario = json!({
            "cluster": { "adapter": "embedded" },
            "load": { "workload": "set" },
            "rules": [{ "between": ["n1", "rest"], "do": "drop" }],
            "checks": ["default", "available", { "elections": { "at_most": 1 } }],
            "available_within": "1s",
        });
        let scenario = yaml::load(&scenario).expect("it is valid");
        Self::new(Space::of_scenario(&scenario).expect("a space"), &[])
    }

    fn runs(&mut self, count: usize) -> Vec<Plan> {
        self.by_ref().take(count).collect()
    }
}

impl Iterator for Hunt {
    type Item = Plan;

    fn next(&mut self) -> Option<Plan> {
        let measured = Measured {
            seconds: self.seconds,
            has_find: self.has_find,
            election_ms: self.election_ms,
            response_ms: None,
            kinds: self.kinds.clone(),
            episodes: 4,
            run_seconds: None,
        };
        let history = History {
            runs: self.planned.len() as u64,
            pending: self.planned.iter().flat_map(|plan| plan.pairs.clone()).collect(),
            coverage: &mut self.coverage,
            efforts: &mut self.efforts,
            reach: &self.reach,
        };
        let mut planner =
            Planner { space: &self.space, selection: &self.selection, measured, history };
        let plan = planner.next_run(&mut self.rng).expect("it is valid")?;
        self.planned.push(plan.clone());
        Some(plan)
    }
}

fn steps(plans: &[Plan]) -> impl Iterator<Item = &Value> + Clone {
    plans.iter().flat_map(|plan| plan.scenario["steps"].as_array().into_iter().flatten())
}

fn names(plans: &[Plan]) -> Vec<String> {
    plans.iter().flat_map(|plan| plan.moves.concat()).collect()
}

#[test]
fn shrink_reads_the_faults_from_an_episode_that_the_hunt_has_planned() {
    for plan in Hunt::embedded(&[]).runs(30) {
        let mut scenario = EditableScenario::read(&plan.scenario).expect("a scenario");
        for (i, planned) in plan.faults.iter().enumerate() {
            let read = blame::of_scenario(&scenario.only(i..i + 1));
            assert_eq!(blame::family(&read), blame::family(planned), "{:?}", plan.moves[i]);
            scenario.cluster.sync_after_start = Some(true);
        }
    }
}

#[test]
fn a_single_node_comes_up_and_an_invariant_can_be_left_out() {
    let mut hunt = Hunt::embedded(&["end all nodes"]);
    hunt.space.leave_out_invariant("one_vote");
    let plan = hunt.take(20).find(|plan| plan.nodes() == Some(1)).expect("such a run");
    let protocol = yaml::load(&plan.scenario).expect("it is valid").protocol.expect("its own");
    assert_eq!(protocol.json()["unchecked"], json!(["one_vote"]));
}

#[test]
fn each_opening_gets_the_cluster_that_it_needs() {
    let plans = Hunt::embedded(&[]).runs(openings::all().len());
    for (plan, opening) in plans.iter().zip(openings::all()) {
        assert_eq!(plan.nodes(), Some(opening.setup.nodes.into()));
        assert_eq!(plan.variant().contains("small-log"), opening.setup.has_snapshots);
        let made = plan.moves.concat();
        assert!(opening.moves.last().is_none_or(|one| made.contains(&one.name)), "{made:?}");
    }
}

#[test]
fn the_first_start_meets_the_strict_disk_until_it_is_left_out() {
    let first_start =
        |plan: &Plan| plan.faults[0].contains(&Fault::FirstStart).then(|| plan.has_strict_disk());
    let plans = Hunt::embedded(&[]).runs(4);
    assert_eq!([&plans[0], &plans[3]].map(first_start), [Some(true), None]);
    let mut hunt = Hunt::embedded(&["first start"]);
    hunt.space.leave_out_faults(&[Fault::FirstStart]);
    assert_eq!(hunt.next(), None);
}

#[test]
fn the_disk_of_an_adapter_counts_for_a_find() {
    for (disk, is_strict) in [(FileSystem::Own, true), (FileSystem::Ext4Defaults, false)] {
        let mut hunt = Hunt::embedded(&["first start"]);
        hunt.space.own_disk = Some(disk);
        assert!(hunt.take(4).all(|plan| plan.has_strict_disk() == is_strict));
    }
}

#[test]
fn an_opening_that_has_missed_its_situation_is_made_again() {
    let name = "depose the leader";
    for came in [false, true] {
        let mut hunt = Hunt::embedded(&[]);
        let plans = hunt.runs(openings::all().len());
        hunt.reach.learn(plans[1].variant(), name, 1, came);
        let next = hunt.find(|plan| plan.pairs.is_empty()).expect("a plan");
        assert_eq!(next.moves[0] == [name], !came, "{:?}", next.moves);
    }
}

#[test]
fn generated_runs_ask_for_nothing_that_their_own_faults_prevent() {
    let all = Hunt::of_scenario().runs(20);
    let expects = |plans: &[Plan]| steps(plans).any(|step| step.get("expect").is_some());
    assert_eq!(all[0].scenario["checks"][1], "available");
    assert!(expects(&all));
    for plan in &all[1..] {
        let run = &plan.scenario;
        assert!(run["checks"] == json!(["default"]) && run["available_within"].is_null());
        let asks = expects(std::slice::from_ref(plan)) || !plan.pairs.is_empty();
        assert!(run["rules"].is_null() || !asks, "{run}");
    }
}

#[test]
fn only_a_disposable_cluster_has_all_its_nodes_killed() {
    let kills_all = |spares_majority| {
        let mut hunt = Hunt::of_scenario();
        hunt.space.spares_majority = spares_majority;
        steps(&hunt.runs(20)).any(|step| step["do"] == "kill" && step["node"] == "any")
    };
    assert_eq!([false, true].map(kills_all), [true, false]);
}

#[test]
fn a_running_cluster_never_gets_the_busy_load() {
    let is_busy = |place| {
        let mut hunt = Hunt::embedded(&[]);
        hunt.space.loads.iter_mut().for_each(|loads| loads.place = place);
        hunt.take(2).any(|plan| plan.scenario["load"].to_string().contains("\"rate\":400"))
    };
    assert_eq!(
        [crate::loads::Place::Own, crate::loads::Place::Running].map(is_busy),
        [true, false]
    );
}

#[test]
fn no_pair_is_repeated_while_its_situation_has_open_ones() {
    let names = names(&Hunt::embedded(&["at a restart"]).runs(5));
    assert_eq!((names.len(), BTreeSet::from_iter(&names).len()), (20, 20), "{names:?}");
}

#[test]
fn pairs_wait_for_the_openings_only_until_there_is_a_find_or_those_take_long() {
    for (has_find, seconds, has_pairs) in
        [(false, 0.0, false), (true, 0.0, true), (false, 100.0, true)]
    {
        let hunt = Hunt { seconds, has_find, ..Hunt::embedded(&[]) };
        assert_eq!(hunt.take(4).any(|plan| !plan.pairs.is_empty()), has_pairs);
    }
}

#[test]
fn pairs_get_five_sixths_of_the_time() {
    let mut hunt = Hunt { has_find: true, ..Hunt::embedded(&[]) };
    let plans = hunt.runs(40);
    let of_pairs = plans.iter().filter(|plan| !plan.pairs.is_empty());
    let seconds = |plan: &Plan| time_shares::expected_seconds(plan, &hunt.efforts);
    let (of_pairs, all): (f64, f64) =
        (of_pairs.map(seconds).sum(), plans.iter().map(seconds).sum());
    assert!((0.78..0.88).contains(&(of_pairs / all)), "{of_pairs} of {all}");
}

#[test]
fn a_pair_that_has_led_to_a_find_is_left_out_alone() {
    let mut hunt = Hunt::embedded(&["kill at a restart", "kill at a leader"]);
    hunt.space.spent.insert("kill at a restart".into());
    let made: BTreeSet<_> = names(&hunt.runs(3)).into_iter().collect();
    assert_eq!(made, ["kill at a leader".into()].into());
}

#[test]
fn procedures_are_slowed_down_only_with_the_faults_that_are_allowed() {
    let slows_with = |left_out: Fault| {
        let faults = Fault::all().filter(|fault| *fault != left_out);
        let all = Hunt::with_faults(&["at a node that catches up"], faults).runs(20);
        let has = |key| steps(&all).any(|step| step["do"].pointer(key).is_some());
        (has("/rate"), has("/disk/slow"))
    };
    assert_eq!(slows_with(Fault::Bandwidth), (false, true));
    assert_eq!(slows_with(Fault::SlowDisk), (true, false));
}

#[test]
fn the_names_of_released_moves_select_pairs() {
    let messages = crate::target_messages::MessageTarget::all();
    let names = "lose packets,cut one direction,add a learner,tidy a store,sync or rename";
    let names = names.split(',').map(String::from);
    for name in names.chain(messages.map(|message| format!("lose {}", message.word()))) {
        assert!(!Hunt::embedded(&[&name]).runs(1)[0].pairs.is_empty(), "{name}");
    }
}

#[test]
fn faults_that_are_left_out_are_in_no_pair() {
    for fault in [Fault::Cut, Fault::Kill, Fault::Pause, Fault::Reset, Fault::PowerFailure] {
        let all: Vec<_> = Hunt::with_faults(&[" at a"], [fault])
            .filter(|plan| !plan.pairs.is_empty())
            .take(3)
            .collect();
        let actions: BTreeSet<_> =
            steps(&all).filter_map(|step| step.get("do")).map(yaml::flow).collect();
        assert_eq!(actions, [fault.to_string()].into());
    }
}

#[test]
fn a_part_of_a_run_has_the_same_steps_for_its_pairs() {
    let space = Space::of_adapter("etcd", &[]).expect("a space");
    let hunt = Hunt { has_find: true, ..Hunt::new(space, &[]) };
    let steps_of_pairs = |plan: &Plan, episode: usize| -> Vec<Value> {
        let pairs = plan.pairs.iter().filter(|pair| pair.episode == episode);
        let shown_by = pairs.flat_map(|pair| [&pair.situation_shown_by, &pair.fault_shown_by]);
        let steps = plan.scenario["steps"].as_array().expect("steps");
        let step_of = |name: &str| match name.strip_prefix("step ") {
            Some(number) => steps.get(number.parse::<usize>().expect("a number") - 1),
            None => steps.iter().find(|step| step["name"] == name),
        };
        shown_by.map(|evidence| step_of(evidence.step()).expect("its step").clone()).collect()
    };
    let with_pairs = hunt.filter(|plan| !plan.pairs.is_empty());
    for plan in with_pairs.take(4) {
        let part = plan.first(2);
        assert_eq!(part.moves, plan.moves[..2]);
        assert!(part.check_adapter().is_ok() && !steps_of_pairs(&part, 1).is_empty());
        assert_eq!(steps_of_pairs(&part, 1), steps_of_pairs(&plan, 1));
        assert_eq!(steps_of_pairs(&part, 2), [] as [Value; 0]);
    }
}

#[test]
fn an_election_that_the_first_runs_have_missed_is_measured_once_and_costs_no_opening() {
    let mut hunt = Hunt { election_ms: None, ..Hunt::embedded(&[]) };
    hunt.runs(3);
    hunt.seconds = 10.0;
    let later = hunt.runs(4);
    assert_eq!(later[1].moves[0], [openings::all()[3].moves[0].name.clone()]);
    assert_eq!(later[0].moves, [[MEASURING]]);
    assert!(later[1..].iter().all(|plan| plan.moves != later[0].moves));
}

#[test]
fn slow_watchers_are_listed_as_a_value_and_their_run_outlasts_their_pause() {
    let mut space = Space::of_adapter("etcd", &[]).expect("a space");
    let label = loads::slow_watchers_label();
    assert!(space.setting_labels().contains(&label));
    space.faults.retain(|fault| fault.needs() != crate::fault::Needs::Root);
    let mut hunt = Hunt { has_find: true, ..Hunt::new(space, &[]) };
    let is_slow = |plan: &Plan| crate::settings::all_drawn(&plan.scenario).contains(&label);
    let slow = hunt.by_ref().take(40).find(is_slow).expect("a run with slow watchers");
    assert_eq!(slow.scenario["settle"], "5s");
    hunt.space.settings.as_mut().expect("they are drawn").leave_out(&label);
    assert!(!hunt.take(20).any(|plan| is_slow(&plan)));
}

#[test]
fn a_run_with_drawn_settings_begins_with_faults_at_a_follower_or_a_leader() {
    let mut space = Space::of_adapter("hashicorp", &[]).expect("a space");
    space.faults.retain(|fault| fault.needs() != crate::fault::Needs::Root);
    let plans = Hunt { has_find: true, ..Hunt::new(space, &[]) }.runs(30);
    let drawn = plans.iter().filter(|plan| plan.scenario["cluster"]["settings"].is_object());
    let first = drawn.filter_map(|plan| Some(plan.pairs.first()?.row()));
    assert_eq!(BTreeSet::from_iter(first), ["a follower", "a leader"].into());
}

#[test]
fn some_runs_after_the_openings_only_kill_nodes_under_a_busy_load() {
    let count = |mut hunt: Hunt| {
        hunt.planned = vec![Plan::default(); openings::all().len()];
        let is_busy = |plan: &Plan| plan.scenario["load"].to_string().contains(r#""per_key":1500"#);
        let only_kills = |plan: &Plan| plan.moves.concat().iter().all(|name| name == KILL_OFTEN);
        hunt.take(40).filter(|plan| is_busy(plan) && only_kills(plan)).count()
    };
    assert!(count(Hunt::embedded(&[])) > 0);
    let mut after_find = Hunt::embedded(&[]);
    after_find.space.spent.insert(KILL_OFTEN.into());
    assert_eq!(count(after_find), 0);
}
