//! The exact jobs, gaps and exit codes of scripts in which the model leaves room.

use crate::history::Process::{self, Down, Paused, Runs};
use crate::history::{History, Packet};
use crate::script::{self, Script};

fn run(text: &str) -> History {
    crate::give_up_privileges();
    let script = Script::parse(text);
    let (history, violations) = crate::simulate(&script);
    assert_eq!(history.refusal, None, "{text}");
    assert!(violations.is_empty(), "{}", crate::describe(&script, &history, &violations));
    history
}

/// Each change of the process of n2, with its second.
fn changes(history: &History) -> Vec<(i64, Process)> {
    let jobs = history.jobs.iter().filter(|job| job.node == 1);
    let mut all: Vec<_> = jobs.filter_map(|job| Some((job.done / 1_000, job.leaves?))).collect();
    all.dedup_by_key(|(_, process)| *process);
    all
}

fn must_name(history: &History, code: u8, words: &str) {
    let is_named = history.gaps.iter().any(|gap| gap.cause.contains(words));
    assert!(is_named && history.exit_code == code, "{words}\n{history}");
}

#[test]
fn overlapping_faults_of_a_node_last_until_the_last_one_ends() {
    let all = ["pause", "kill", "crash", "stop", "power_failure"];
    for (first, second) in all.iter().flat_map(|first| all.map(|second| (*first, second))) {
        let expected = match (first, second) {
            ("pause", "pause") => vec![(0, Paused), (4, Runs)],
            ("pause", _) => vec![(0, Paused), (1, Down), (4, Runs)],
            (_, "pause") => vec![(0, Down), (2, Paused), (4, Runs)],
            _ => vec![(0, Down), (4, Runs)],
        };
        let [a, b] = [first, second].map(|action| format!("node: n2, do: {action}"));
        for file in [
            format!("rules: [{{ {a}, for: 2s }}, {{ {b}, at: 1s, for: 3s }}]"),
            format!(
                "steps: [{{ name: a, {a} }}, {{ for: 1s }}, {{ {b} }}, {{ for: 1s }}, \
                 {{ end: a, for: 2s }}]"
            ),
        ] {
            let history = run(&format!("mode run\nfile {{ {file} }}"));
            assert_eq!(
                (&changes(&history), history.exit_code),
                (&expected, 0),
                "{file}\n{history}"
            );
        }
    }
}

#[test]
fn a_sudden_end_misses_a_node_that_a_stop_is_still_ending() {
    for action in ["kill", "crash", "power_failure"] {
        let history = run(&format!(
            "mode run\nfile {{ rules: [{{ node: n2, do: stop, at: 1s, for: 5s }}, \
             {{ node: n2, do: {action}, at: 2s, for: 1s }}] }}\n500ms slow n2 3s"
        ));
        must_name(&history, 2, "a `stop` was still ending it");
    }
}

#[test]
fn a_pause_goes_on_after_a_kill_but_needs_a_process() {
    let nested = |outer: &str, inner: &str| {
        run(&format!(
            "mode containers\nfile {{ rules: [{{ node: n2, do: {outer}, for: 4s }}, \
             {{ node: n2, do: {inner}, at: 1s, for: 1s }}] }}"
        ))
    };
    let history = nested("pause", "kill");
    assert_eq!(changes(&history), [(0, Paused), (1, Down), (2, Paused), (4, Runs)]);
    assert_eq!(history.exit_code, 0, "{history}");
    must_name(&nested("kill", "pause"), 2, "`rule 2` never paused n2");
}

#[test]
fn a_step_acts_on_a_paused_node_or_the_result_names_it() {
    let during_pause = |step: &str| {
        run(&format!(
            "mode run\nfile {{ steps: [{{ node: n2, do: pause }}, {{ for: 1s }}, \
             {{ node: [n1, n2], for: 1s, {step} }}] }}"
        ))
    };
    let killed = during_pause("do: kill");
    assert!(changes(&killed).contains(&(1, Down)) && killed.exit_code == 0, "{killed}");
    for step in ["do: wipe", "do: { cpu: 10% }"] {
        must_name(&during_pause(step), 3, "skipped n2");
    }
    let optional = during_pause("do: kill, optional: true");
    assert_eq!((changes(&optional), optional.exit_code), (vec![(0, Paused), (2, Runs)], 0));
}

#[test]
fn only_a_hold_that_ends_inside_a_later_partition_crosses_it() {
    let two = |a: &str, b: &str| run(&format!("file {{ rules: [{{ {a} }}, {{ {b} }}] }}"));
    for action in ["drop", "cut", "reject"] {
        let partition = format!("name: p, between: [n1, rest], do: {action}, at: 1s, for: 3s");
        let other = |action: &str, lasts| format!("from: n1, to: n2, do: {action}, for: {lasts}s");
        must_name(&two(&other("hold", 3), &partition), 2, "`p` did not stop");
        let slow = ["{ delay: 800ms }", "{ slot: 20ms }", "[{ delay: 10ms }, { reorder: 25% }]"];
        let tight = slow.into_iter().chain(["{ rate: 1mbit }"]);
        let tight = tight.map(|action| two(&other(action, 3), &partition));
        for history in
            tight.chain([two(&partition, &other("hold", 3)), two(&other("hold", 5), &partition)])
        {
            let crosses = |packet: &Packet| {
                (packet.from, packet.to) == (0, 1)
                    && packet.sent > 1_000
                    && packet.arrived.is_some_and(|at| at < 4_000)
            };
            assert!(!history.packets.iter().any(crosses) && history.exit_code == 0, "{history}");
        }
    }
}

#[test]
fn a_switch_excuses_only_what_it_has_caused() {
    for rule in ["from: n1, do: drop", "from: leader, do: drop", "node: n2, do: pause"] {
        let switched = |times: &str, inputs: &str| {
            run(&format!(
                "mode signals\nfor 4s\nfile {{ rules: [{{ name: a, {rule}, {times} }}] }}\n{inputs}"
            ))
        };
        let (long, repeated) = ("at: 2s, for: 60s", "at: 1s, for: 1s, every: 5s, times: 2");
        let earlier = "200ms off a\n400ms auto a";
        must_name(&switched(long, earlier), 2, "of its 60.0 s");
        must_name(&switched(repeated, earlier), 2, "came too seldom");
        must_name(&switched("at: switch", "1s on a --for 60s"), 2, "of its 60.0 s");
        for times in [long, repeated] {
            let history = switched(times, "3s off a");
            assert_eq!(history.exit_code, 0, "{history}");
        }
    }
}

#[test]
fn a_hold_with_a_role_waits_for_the_same_rule_after_a_load() {
    crate::give_up_privileges();
    let hold = "{ name: h, from: leader, do: { hold: { until: { end_of: b } } }, for: 9s }";
    let [a, b] = [("a", 2), ("b", 4)]
        .map(|(name, lasts)| format!("{{ name: {name}, from: n2, do: drop, for: {lasts}s }}"));
    let script = Script::parse(&format!(
        "file {{ rules: [{hold}, {a}, {b}] }}\n1s load {{ rules: [{hold}, {b}, {a}] }}"
    ));
    let table = script::compile(&script.file).expect("it is right").table;
    let history = crate::world::run(&script, table);
    let first = history.packets.iter().find(|packet| packet.from == 0 && packet.sent > 500);
    assert_eq!(first.and_then(|packet| packet.arrived), Some(4_000), "{history}");
}

#[test]
fn a_pause_without_a_length_needs_some_time_before_the_end() {
    let with_steps = |length: &str| {
        let rule = "{ node: n3, do: pause, at: 4s }";
        run(&format!(
            "mode run\nfile {{ rules: [{rule}], steps: [{{ do: drop, for: {length} }}] }}"
        ))
    };
    must_name(&with_steps("1s"), 2, "began only when the run ended");
    assert_eq!(with_steps("5s").exit_code, 0);
}
