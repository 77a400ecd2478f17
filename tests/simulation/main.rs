//! Runs the real compiler, control plane and engine in virtual time, and compares what the nodes
//! see with a model of the manual. `docs/contributing.md` says how to use it.
//!
//! ```text
//! seed --generate/--> Script --world/--> History --model/--> violations --reduce.rs--> Script
//!                            --real/--->
//! ```

mod flow;
mod generate;
mod history;
mod model;
mod outcomes;
mod real;
mod reduce;
mod script;
mod steady;
mod stop;
mod vocabulary;
mod world;

use history::History;
use model::{Property, Violation};
use raftq_common::clock::Deadline;
use raftq_kernel::process::capabilities;
use script::Script;
use std::fmt::Write as _;
use std::time::Duration;

#[test]
fn random_scripts_do_what_the_manual_says() {
    give_up_privileges();
    let setting = |name| std::env::var(name).ok().map(|it| it.parse::<u64>().expect("a number"));
    let first = setting("RAFTQ_SIMULATION_SEED").unwrap_or(0);
    let seconds = setting("RAFTQ_SIMULATION_SECONDS").unwrap_or(20);
    let deadline = Deadline::after(Duration::from_secs(seconds));
    for seed in first.. {
        let script = generate::script(seed);
        if let Some(found) = simulate(&script).1.first() {
            let is_same = |other: &Violation| other.property == found.property;
            let script = reduce::reduce(script, |it| simulate(it).1.iter().any(is_same));
            let (history, violations) = simulate(&script);
            panic!("seed {seed} fails; reduced:\n\n{}", describe(&script, &history, &violations));
        }
        if deadline.passed() {
            return println!("the seeds from {first} to {seed} have passed");
        }
    }
}

#[test]
fn kept_scripts_do_what_the_manual_says() {
    give_up_privileges();
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/simulation/scripts");
    let mut failures = String::new();
    for file in std::fs::read_dir(directory).expect("the scripts").flatten() {
        let script = Script::parse(&std::fs::read_to_string(file.path()).expect("a script"));
        let (name, (history, violations)) = (file.file_name(), simulate(&script));
        assert_eq!(history.refusal, None, "{}", name.display());
        if !violations.is_empty() {
            let failure = describe(&script, &history, &violations);
            let _ = write!(failures, "\n# {}\n{failure}", name.display());
        }
    }
    assert!(failures.is_empty(), "{failures}");
}

#[test]
fn a_printed_script_repeats_its_run() {
    give_up_privileges();
    for script in (0..20).map(generate::script) {
        let both = [&script, &Script::parse(&script.to_string())].map(|it| simulate(it).0);
        let [first, second] = both.map(|it| format!("{:?}", (it.packets, it.jobs, it.gaps)));
        assert!(first == second, "{script}");
    }
}

/// With them, the control plane would give this thread real-time priority.
fn give_up_privileges() {
    capabilities::keep_only(capabilities::NONE).expect("a thread may give them up");
}

fn simulate(script: &Script) -> (History, Vec<Violation>) {
    let table = match script::compile(&script.file) {
        Ok(compiled) => compiled.table,
        Err(errors) => {
            let refusal = Some(errors.render(false));
            return (History { refusal, ..History::default() }, Vec::new());
        }
    };
    let run = std::panic::AssertUnwindSafe(|| world::run(script, table));
    let Ok(history) = std::panic::catch_unwind(run) else {
        let what = "raftq has panicked".into();
        return (History::default(), vec![Violation { property: Property::Panic, at: 0, what }]);
    };
    let violations = model::check(script, &history);
    (history, violations)
}

/// The script, with the rest as comments.
fn describe(script: &Script, history: &History, violations: &[Violation]) -> String {
    let mut text = script.to_string();
    for Violation { property, at, what } in violations.iter().take(3) {
        let _ = writeln!(text, "# {property:?} at {at} ms: {what}");
    }
    text + &history.to_string()
}
