//! Which panic of a log is chosen, and its place, for the output of each runtime.

use super::traces::TRACEBACK;
use super::*;

const START: &str = "--- raftq: start 1 of kvd\n";
const EXIT: &str = "--- raftq: exited by itself: exit status: 1\n";
const LOGGED: &str = "Traceback (most recent call last):\n  File \"/a/web.py\", line 3, \
    in get\n    f()\nTypeError: no key\n";
const RUST: &str = "thread 'raft' panicked at src/log.rs:23:5:\nno entry\n";

fn panic_in(log: &str) -> Option<Panic> {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), log).expect("a log");
    Panic::first_in("n1", file.path(), str::to_owned)
}

fn of(parts: &[&str]) -> Panic {
    panic_in(&[START, &parts.concat()].concat()).expect("a panic")
}

#[test]
fn the_first_panic_is_shown_with_its_place() {
    let python = |error| format!("{TRACEBACK}:\n  File \"a.py\", line 1\n    f()\n{error}\n");
    for (log, expected) in [
        ("all is well\n".to_owned(), None),
        (python("BrokenPipeError: 32"), None),
        ("up\nError: read ECONNRESET\nError: no entry\n".into(), Some((3, "Error: no entry"))),
        (
            python("BrokenPipeError: 32") + &python("KeyError: 7") + "panic: later\n",
            Some((5, "KeyError: 7 File \"a.py\", line 1")),
        ),
        (
            "up\npanic: no entry\n\nmain.f()\n\t/go/runtime/panic.go:8\n\t/raft.go:40\n".into(),
            Some((2, "panic: no entry /raft.go:40")),
        ),
        (
            "thread 'a' panicked at node.rs:4:1:\nassertion failed: led\n".into(),
            Some((1, "thread 'a' panicked at node.rs:4:1: assertion failed: led")),
        ),
    ] {
        let found = panic_in(&log).map(|it| (it.line, it.text));
        assert_eq!(found, expected.map(|(line, text)| (line, text.to_owned())));
    }
}

/// In the file, each output follows a line with its place.
#[test]
fn the_panic_that_ended_a_node_is_preferred_and_has_a_place() {
    for case in include_str!("outputs.txt").split("=== ").skip(1) {
        let (place, output) = case.split_once('\n').expect("a place");
        let panic = of(&[LOGGED, output, EXIT, START, LOGGED]);
        assert_eq!((panic.fatal, panic.place().as_deref()), (Some(true), Some(place)), "{panic}");
        assert_eq!(of(&[LOGGED, output]).place(), None);
    }
}

#[test]
fn an_exception_that_the_node_survived_is_not_the_cause_of_its_exit() {
    let (busy, served) = ("up\n".repeat(20), "Exception occurred during processing of request\n");
    for log in [
        [LOGGED, "", ""],
        [LOGGED, &busy, EXIT],
        [RUST, &busy, EXIT],
        [LOGGED, START, EXIT],
        [served, LOGGED, EXIT],
        [LOGGED, "--- raftq: exited by itself: signal: 9 (SIGKILL)\n", ""],
    ] {
        let panic = of(&log);
        assert!(panic.place().is_none() && panic.to_string().contains("kept running"), "{log:?}");
    }
    assert_eq!(of(&[LOGGED, "no disk left\n", EXIT]).fatal, None);
    assert_eq!(of(&[LOGGED, EXIT]).place().as_deref(), Some("web.py:get"));
    assert_eq!(of(&[LOGGED, RUST]).line, 6);
}

#[test]
fn an_exit_that_a_fault_excuses_has_no_place_and_hides_no_other() {
    let excused = format!("{RUST}{}{EXCUSED}\n", EXIT.trim_end());
    assert_eq!(of(&[&excused]).place(), None);
    assert_eq!(of(&[&excused, START, LOGGED, EXIT]).place().as_deref(), Some("web.py:get"));
}

#[test]
fn the_end_of_a_long_log_is_searched() {
    let long = LOGGED.repeat(300) + &("x".repeat(999) + "\n").repeat(17_000);
    let panic = of(&[&long, RUST, EXIT]);
    assert_eq!((panic.line, panic.byte), (18_202, (START.len() + long.len()) as u64));
}

#[test]
fn a_panic_of_an_older_release_is_read() {
    let old = r#"{"node":"n1","line":2,"byte":3,"text":"panic: a"}"#;
    let panic: Panic = serde_json::from_str(old).expect("a panic");
    assert_eq!((panic.place(), panic.to_string().as_str()), (None, "n1.log:2: panic: a"));
}
