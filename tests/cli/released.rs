//! Files that earlier releases wrote and accepted work with this version: `tests/data/released/`.

use raftq_harness::adapter::Adapter;
use raftq_scenario::{Replacements, Scenario};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use tempfile::TempDir;

const HUNTS: [&str; 4] =
    ["hunt.tar.gz", "ae41ff31/hunt.tar.xz", "f521d40a/hunt.tar.xz", "c93dde14/hunt.tar.xz"];

fn released(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released").join(name)
}

fn raftq(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_raftq")).args(args).output().expect("raftq runs")
}

/// Unpacks a released archive into a scratch directory, and returns the directory that it had.
fn unpacked(archive: &str) -> (TempDir, String) {
    let scratch = tempfile::tempdir().expect("a directory");
    let archive = released(archive);
    let name = archive.with_extension("").file_stem().expect("a name").to_owned();
    let done = Command::new("tar").arg("-xf").arg(archive).arg("-C").arg(scratch.path()).status();
    assert!(done.expect("tar runs").success());
    let directory = scratch.path().join(name).display().to_string();
    (scratch, directory)
}

fn files(directory: &str) -> Vec<String> {
    let entries = fs::read_dir(released(directory)).expect("a directory").flatten();
    let paths = entries.map(|entry| entry.path());
    let yaml = paths.filter(|path| path.extension().is_some_and(|extension| extension == "yaml"));
    let mut files: Vec<String> = yaml.map(|path| path.display().to_string()).collect();
    files.sort();
    assert!(!files.is_empty(), "{directory}");
    files
}

#[test]
#[ignore = "needs xz; make test runs it"]
fn run_directories_are_judged_and_reported() {
    for (name, runs) in [
        ("attached.tar.gz", vec![""]),
        ("run-embedded.tar.gz", vec![""]),
        ("run-etcd.tar.gz", vec![""]),
        ("repeat-stale.tar.gz", vec!["/short-1", "/short-2"]),
        ("run-power.tar.gz", vec![""]),
        ("run-workloads.tar.gz", vec![""]),
        ("ae41ff31/run-steps.tar.xz", vec![""]),
        ("f521d40a/run-steps.tar.xz", vec![""]),
        ("c93dde14/run-steps.tar.xz", vec![""]),
    ] {
        let (_scratch, directory) = unpacked(name);
        for run in runs {
            let run = directory.clone() + run;
            let checked = raftq(&["check", &run]);
            assert_eq!(checked.status.code(), Some(0), "{run}: {checked:?}");
            let report = Path::new(&run).join("report.html");
            let reported = raftq(&["report", &run]);
            assert!(reported.status.success() && report.exists(), "{run}: {reported:?}");
        }
    }
}

#[test]
fn a_report_destroys_nothing_of_its_run() {
    let (_scratch, run) = unpacked("run-embedded.tar.gz");
    let (history, page) = (format!("{run}/history.jsonl"), format!("{run}/report.html"));
    assert!(raftq(&["report", &run]).status.success());
    let is_kept = |file: &str, args: &[&str]| {
        let before = fs::read(file).expect("a file");
        raftq(args).status.code() == Some(4) && fs::read(file).expect("a file") == before
    };
    assert!(is_kept(&history, &["report", &run, "--out", &history]));
    assert!(is_kept(&history, &["report", &run, &run, "--html", &history]));
    fs::remove_file(&history).expect("a history");
    assert!(is_kept(&page, &["report", &run]));
    assert!(raftq(&["report", &run, "--out", &page]).status.success());
}

#[test]
#[ignore = "needs xz; make test runs it"]
fn the_violation_of_a_hunt_is_judged_and_reported() {
    for archive in HUNTS {
        let (_scratch, hunt) = unpacked(archive);
        let run = hunt + "/1-linearizable";
        assert_eq!(raftq(&["check", &run]).status.code(), Some(1));
        assert!(raftq(&["report", &run]).status.success());
        assert!(raftq(&["lint", &(run + ".yaml")]).status.success());
    }
}

#[test]
#[ignore = "needs xz; make test runs it"]
fn the_scenario_of_a_hunt_gives_a_slow_system_its_time() {
    let slow = Adapter::load("rabbitmq").expect("an adapter");
    for archive in HUNTS {
        let (_scratch, hunt) = unpacked(archive);
        let path = Path::new(&hunt).join("1-linearizable.yaml");
        let (scenario, _) = Scenario::load(&path, &Replacements::default()).expect("a scenario");
        assert_eq!(scenario.recovery_limit(&slow), slow.recovers_within().into(), "{archive}");
    }
}

#[test]
#[ignore = "needs xz; make test runs it"]
fn a_find_and_the_run_of_its_retest_are_opened() {
    let (_scratch, retest) = unpacked("c93dde14/retest.tar.xz");
    let (run, find) = (format!("{retest}/1"), format!("{retest}/../finds/stale.yaml"));
    for (args, code) in [(["check", &run], 1), (["report", &run], 0), (["lint", &find], 0)] {
        let ended = raftq(&args);
        assert_eq!(ended.status.code(), Some(code), "{args:?}: {ended:?}");
    }
}

#[test]
fn repeated_runs_are_compared() {
    let (_scratch, directory) = unpacked("repeat-stale.tar.gz");
    let (_other, embedded) = unpacked("run-embedded.tar.gz");
    let compared = raftq(&["report", "--json", &directory, &embedded]);
    assert!(compared.status.success(), "{compared:?}");
    let groups: serde_json::Value = serde_json::from_slice(&compared.stdout).expect("JSON");
    assert!(groups.to_string().contains("short"), "{groups}");
}

#[test]
fn rule_and_scenario_files_are_accepted() {
    for directory in ["rules", "scenarios", "scenarios/bugs", "scenarios/wire"] {
        for file in files(directory) {
            // This file gets its cluster from --attach.
            let is_whole = !file.ends_with("rules/leader.yaml");
            let linted = raftq(&["lint", &file]);
            assert_eq!(linted.status.success(), is_whole, "{file}: {linted:?}");
        }
    }
}

#[test]
fn adapter_files_are_accepted() {
    for file in files("adapters") {
        let adapter = Adapter::load(&file).expect("an adapter");
        assert!(!adapter.promises().is_empty(), "{file}");
    }
}

#[test]
fn every_command_and_flag_is_there() {
    let read = |name| fs::read_to_string(released(name)).expect("a file");
    let text = [
        "help.txt",
        "help-with-hunt.txt",
        "ae41ff31/help.txt",
        "f521d40a/help.txt",
        "c93dde14/help.txt",
    ]
    .map(read)
    .join("\n");
    let mut seen = 0;
    for part in text.split("\n=== ") {
        let (command, help) = if part.starts_with("Puts") {
            ("", part)
        } else {
            part.split_once('\n').expect("help")
        };
        let mut args: Vec<&str> = command.split(' ').filter(|word| !word.is_empty()).collect();
        // The flags of raftq without a command are listed there.
        let is_root = args.is_empty();
        args.extend(is_root.then_some("attach"));
        args.push("--help");
        let now = raftq(&args);
        assert!(now.status.success(), "{command}: {now:?}");
        let now = String::from_utf8(now.stdout).expect("text");
        let has = |flag: &str| match flag {
            "-V" | "--version" if is_root => raftq(&[flag]).status.success(),
            _ => now.split([' ', '\n', ',', '=', '[']).any(|word| word == flag),
        };
        for line in help.lines().map(str::trim_start).filter(|line| line.starts_with('-')) {
            for flag in line.split([' ', ',', '=', '[', ':']).filter(|word| word.starts_with('-')) {
                assert!(has(flag), "`raftq {command}` has no {flag} any more");
                seen += 1;
            }
        }
    }
    assert!(seen > 60, "{seen} flags");
}

#[test]
fn a_directory_holds_only_if_it_is_whole_and_its_run_had_no_objection() {
    let check = |change: &dyn Fn(&Path), code, words: &str| {
        let (_scratch, run) = unpacked("run-embedded.tar.gz");
        change(Path::new(&run));
        let checked = raftq(&["check", &run]);
        assert_eq!(checked.status.code(), Some(code), "{checked:?}");
        assert!(String::from_utf8_lossy(&checked.stdout).contains(words), "{checked:?}");
    };
    for name in ["history.jsonl", "wire.jsonl", "summary.json"] {
        check(&|run| std::fs::remove_file(run.join(name)).expect("a file"), 2, "is missing");
    }
    for (finding, code) in [
        (r#""check": "available", "verdict": "violated""#, 1),
        (r#""check": "test", "verdict": "violated""#, 1),
        (r#""check": "invariants", "verdict": "undecided", "counts": { "missing": 1 }"#, 2),
    ] {
        let add = |run: &Path| {
            let text = std::fs::read_to_string(run.join("summary.json")).expect("a summary");
            let more = format!(r#""findings": [{{ {finding}, "detail": "its objection" }},"#);
            std::fs::write(run.join("summary.json"), text.replace(r#""findings": ["#, &more))
                .expect("a file");
        };
        check(&add, code, "its objection");
    }
}
