//! No single mistake in a description, an adapter or a rule hides a bug, or accuses a correct
//! server. Each test tries a seeded sample of the mistakes, and with `RAFTQ_MISTAKES=all` each one.
//! The seed is the size of the changelog: the sample moves on, but a checkout repeats its result.

mod changes;

use raftq_testkit::experiment::root;
use raftq_testkit::{RAFTQ, cli};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// How many mistakes of each setup are run by default, not counting those that raftq rejects.
const SAMPLE: usize = 2;

/// The exit code for a file with errors.
const REJECTED: i32 = 4;

/// How many are tried at a time if all are. Most of the time they wait.
const THREADS: usize = 3;

/// The bugs of `played/two_terms.py`.
const PLAYED_BUGS: &[&str] = &["double-vote", "two-leaders", "changed-entry", "lost-commit"];

/// The exit code and the output.
type Ended = (i32, String);

/// Runs the files of `setup` with the correct server and each bug: as they are, and with mistakes
/// in these `parts`.
fn try_mistakes(
    setup: &Value,
    parts: &[&str],
    bugs: &[&str],
    run: impl Fn(&Value, Option<&str>) -> Ended + Sync,
) {
    let servers = || [None].into_iter().chain(bugs.iter().copied().map(Some));
    for bug in servers() {
        let (code, said) = run(setup, bug);
        assert_eq!(code, i32::from(bug.is_some()), "{bug:?} without a mistake: {said}");
    }
    let mut all = changes::of(setup);
    all.retain(|(place, _)| parts.iter().any(|part| place.starts_with(part)));
    assert!(all.len() > 50, "only {} mistakes", all.len());
    let wanted = std::env::var("RAFTQ_MISTAKES").ok();
    let count = wanted.as_ref().map_or(SAMPLE, |count| count.parse().unwrap_or(usize::MAX));
    let seed = fs::metadata(root().join("CHANGELOG.md")).expect("a changelog").len();
    fastrand::Rng::with_seed(seed).shuffle(&mut all);
    let (all, results) = (Mutex::new(all), Mutex::new(Vec::new()));
    let accepted = AtomicUsize::new(0);
    let next = || all.lock().expect("no panic").pop().filter(|_| accepted.load(Relaxed) < count);
    let work = || {
        while let Some((place, wrong)) = next() {
            let is_accepted = servers().all(|bug| {
                let (code, said) = run(&wrong, bug);
                results.lock().expect("no panic").push((place.clone(), bug, code, said));
                bug.is_some() || code != REJECTED
            });
            accepted.fetch_add(usize::from(is_accepted), Relaxed);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..wanted.map_or(1, |_| THREADS) {
            scope.spawn(work);
        }
    });
    let (mut counts, mut wrong) = (BTreeMap::<_, u32>::new(), Vec::new());
    for (place, bug, code, said) in results.into_inner().expect("no panic") {
        *counts.entry((bug.map_or("correct", |_| "bug"), code)).or_default() += 1;
        if code == i32::from(bug.is_none()) || code > 5 {
            wrong.push(format!("WRONG: exit code {code} with {bug:?} and {place}\n{said}"));
        }
    }
    println!("runs by server and exit code: {counts:?}");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(accepted.into_inner() >= count.min(SAMPLE), "too many were rejected: {counts:?}");
}

fn read(path: &str) -> Value {
    let text = fs::read_to_string(root().join(path)).expect("a file");
    serde_yaml::from_str(&text).expect("YAML")
}

/// Runs a command in a sandbox of its own, in a directory with these files.
fn run_with(files: &[(&str, String)], words: &[&str]) -> Ended {
    // The sandbox has a /dev/shm of its own.
    let directory = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        fs::write(directory.path().join(name), text).expect("a file");
    }
    let mut command = Command::new(root().join("tools/sandbox.sh"));
    command.args(words).env_remove("RAFTQ_SANDBOX").current_dir(directory.path());
    let (code, out, err) = cli::printed(&mut command);
    (code.expect("it was not killed"), out + &err)
}

fn try_played(format: &str, file: &str, is_exec: bool) {
    let setup = read(&format!("tests/systems/proof/mistakes/{file}"));
    let script = root().join("tests/systems/proof/played/two_terms.py");
    let own = rcgen::generate_simple_self_signed(["node".to_owned()]).expect("a certificate");
    let pem = own.cert.pem() + &own.signing_key.serialize_pem();
    try_mistakes(&setup, &[".cluster.", ".rules."], PLAYED_BUGS, |setup, bug| {
        let play = ["python3", "-BS", text_of(&script), format, bug.unwrap_or("none")];
        let words =
            if is_exec { [&[RAFTQ, "exec", "--"][..], &play] } else { [&play, &[RAFTQ][..]] };
        run_with(&[("setup.json", setup.to_string()), ("own.pem", pem.clone())], &words.concat())
    });
}

fn text_of(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

#[test]
fn json_under_exec() {
    try_played("json", "json.yaml", true);
}

#[test]
fn grpc_when_attached() {
    try_played("grpc", "grpc.yaml", false);
}

#[test]
fn tls_when_attached() {
    try_played("tls", "json.yaml", false);
}

#[test]
fn the_example_server_in_an_experiment() {
    let mut adapter = read("examples/own-raft/adapter.yaml");
    adapter["protocol"] = adapter["variants"]["described"]["protocol"].take();
    // Only what this scenario uses.
    let keys = adapter.as_object_mut().expect("a map");
    keys.retain(|key, _| !["admin", "variants"].contains(&key.as_str()));
    let operations = keys["operations"].as_object_mut().expect("a map");
    operations.retain(|key, _| key == "read" || key == "write");
    keys["extras"].as_object_mut().expect("a map").remove("local_list");
    keys["about"] = "example".into();
    keys["node"]["start_within"] = "10s".into();
    let scenario = read("tests/systems/proof/mistakes/scenario.yaml");
    let server = fs::read_to_string(root().join("examples/own-raft/server.py")).expect("a file");
    let setup = json!({ "adapter": adapter, "scenario": scenario });
    let (parts, bugs) = ([".adapter.", ".scenario.steps."], ["read-without-majority"]);
    try_mistakes(&setup, &parts, &bugs, |setup, bug| {
        let files = [
            ("adapter.yaml", setup["adapter"].to_string()),
            ("scenario.yaml", setup["scenario"].to_string()),
            ("server.py", server.clone()),
        ];
        let bug = bug.map(|bug| format!("--node-arg=--bug={bug}"));
        let words = [RAFTQ, "run", "--quiet", "scenario.yaml"].into_iter().chain(bug.as_deref());
        run_with(&files, &words.collect::<Vec<_>>())
    });
}
