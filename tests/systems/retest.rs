//! From a find to its fix: suspicions, `raftq retest`, and a hunt that goes on after a change.

use crate::hunt::must_say;
use raftq_testkit::experiment::root;
use std::fs;
use std::path::Path;
use tempfile::TempDir;

/// The example server, as an author has it.
pub(crate) fn project() -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    for name in ["server.py", "adapter.yaml"] {
        let from = root().join("examples/own-raft").join(name);
        fs::copy(from, directory.path().join(name)).expect("a copy");
    }
    directory
}

pub(crate) fn edit(path: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(path).expect("a file");
    assert!(text.contains(old), "{old} is not in\n{text}");
    fs::write(path, text.replace(old, new)).expect("a file");
}

pub(crate) const START: &str = "    asyncio.run(Server().run(args))";

const RESTART: &str = "cluster: { adapter: ./adapter.yaml, nodes: 1 }
load: { workload: set, clients: 1, rate: 20 }
warm_up: 300ms
settle: 100ms
";

#[test]
fn a_hunt_that_goes_on_after_a_fix_proves_it_first() {
    let directory = project();
    let (at, server) = (directory.path(), directory.path().join("server.py"));
    let crash = format!("    assert not os.path.exists(args.data + '/state')\n{START}");
    edit(&server, START, &crash);
    let steps = "steps: [{ name: end it, node: n1, do: kill, for: 50ms }, heal]";
    fs::write(at.join("s.yaml"), [RESTART, steps].concat()).expect("a scenario");
    must_say(at, "hunt s.yaml --first -j1 --out h", 1, "processes:server.py:main after kill");
    must_say(at, "shrink h", 4, "h is a hunt, not one of its runs");
    must_say(at, "retest h", 4, "h has no scenario with the key `find`");
    let finds = fs::read_to_string(at.join("h/finds.txt")).expect("the names");
    let run = format!("h/{}", finds.trim().rsplit(' ').next().expect("a run"));
    let name = "processes:server.py:main after kill";
    must_say(at, &format!("shrink {run} -j2"), 0, "trigger: [step 1 acted]");
    must_say(at, "retest h -j1 --out r", 1, &format!("still there: {name}"));
    let junit = fs::read_to_string(at.join("r/junit.xml")).expect("its results");
    assert!(junit.contains("failures=\"1\"") && at.join("r/1/report.html").is_file(), "{junit}");
    must_say(at, "hunt s.yaml --for 0s --out h --known h", 2, &format!("known: {name}"));

    edit(&server, &crash, START);
    must_say(at, "hunt s.yaml --for 0s -j3 --out h", 2, &format!("\nfixed: {name}"));
    must_say(at, "retest h --runs 1", 2, "in at least 5 runs");
    edit(&server, START, &crash);
    must_say(at, "hunt s.yaml --for 0s -j1 --out h", 1, &format!("name      {name} ("));
    let other = format!("    os.path.exists(args.data + '/state') and os._exit(3)\n{START}");
    edit(&server, &crash, &other);
    must_say(at, "retest h --runs 1 --out o", 1, "shrink o/1.also-1");
    must_say(at, "hunt s.yaml --for 0s -j5 --out h", 1, "name      processes after kill");
    edit(&server, &other, START);
    let find = at.join(run).join("shrunk/scenario.yaml");
    edit(&find, "step 1 acted", "step 1 came");
    must_say(at, "retest h --runs 1", 2, "the event of `step 1` did not occur");
    edit(&find, "step 1 came", "step 9 acted");
    must_say(at, "retest h", 4, "`step 9 acted` fits no step");
    edit(&find, "5 of 5", "6 of 5");
    must_say(at, "retest h", 4, "as in `3 of 5`");
}

#[test]
fn a_run_that_ends_before_a_restarted_node_responds_is_no_trial() {
    let directory = project();
    let at = directory.path();
    let hangs = format!(
        "    if os.path.exists(args.data + '/state'):
        asyncio.run(asyncio.sleep(600))\n{START}"
    );
    edit(&at.join("server.py"), START, &hangs);
    let find = "find: { violates: processes, failed: 5 of 5 }\nchecks: [durable]
rules: [{ node: random follower, do: kill, for: 50ms }]";
    fs::write(at.join("f.yaml"), RESTART.replace("nodes: 1", "nodes: 3") + find).expect("a find");
    must_say(at, "retest f.yaml --runs 1", 2, "was starting; add `rejoins`");
}

#[test]
fn a_check_that_is_listed_only_if_violated_has_to_be_made() {
    let directory = project();
    let at = directory.path();
    // Without `durable`, only a run with own disks writes the key of `data`.
    let find = "find: { violates: data, failed: 5 of 5 }
checks: [recovers]
rules: [{ node: n1, do: kill, for: 50ms }]";
    fs::write(at.join("f.yaml"), [RESTART, find].concat()).expect("a find");
    must_say(at, "retest f.yaml --runs 1", 2, "the run has not checked `data`");
    edit(&at.join("f.yaml"), "nodes: 1", "nodes: 1, disk: ext4");
    must_say(at, "retest f.yaml --runs 1", 2, "it did not occur in 1 trial of 1 run");
}

#[test]
fn a_read_that_fails_does_not_show_that_a_node_has_caught_up() {
    let directory = project();
    let (at, adapter) = (directory.path(), directory.path().join("adapter.yaml"));
    let text = fs::read_to_string(&adapter).expect("the adapter");
    fs::write(&adapter, text.split_once("\nextras:").expect("its extras").0).expect("a file");
    let find = "find: { violates: rejoins, evidence: [read], failed: 5 of 5 }
rules: [{ node: n1, do: kill, for: 50ms }]";
    fs::write(at.join("f.yaml"), RESTART.replace("set,", "register,") + find).expect("a find");
    must_say(at, "retest f.yaml --runs 1", 2, "it did not occur in 1 trial of 1 run");
    let answers = "answers: &value\n";
    let refusal = "      - { when: key == 'probe/rejoined', is: not done }\n";
    edit(&adapter, answers, &[answers, refusal].concat());
    must_say(at, "retest f.yaml --runs 1", 2, "cannot see whether they have caught up");
}

#[test]
fn a_node_that_starts_slowly_does_not_violate_recovers() {
    let directory = project();
    let at = directory.path();
    let slow = format!(
        "    if os.path.exists(args.data + '/state'):
        asyncio.run(asyncio.sleep(11))\n{START}"
    );
    edit(&at.join("server.py"), START, &slow);
    let rules = "rules: [{ node: n1, do: kill, for: 50ms }]";
    fs::write(at.join("s.yaml"), [RESTART, rules].concat()).expect("a scenario");
    must_say(at, "run s.yaml", 2, "undecided recovers");
}

#[test]
fn a_slow_recovery_counts_only_if_it_occurs_again() {
    for (times, code, words) in
        [(1, 2, "Suspicion: the cluster did not"), (9, 1, "1. The cluster did not take writes")]
    {
        let directory = project();
        let at = directory.path();
        // So many restarted nodes wait 4 s before they stand for election.
        let slow = format!(
            "    if os.path.exists(args.data + '/state'):
        with open(__file__ + '.starts.log', 'a') as starts:
            if starts.tell() < {times}:
                random.uniform = lambda *_: 4
            starts.write('x')\n{START}"
        );
        edit(&at.join("server.py"), START, &slow);
        let rules = "recovers_within: 2s\nrules: [{ node: n1, do: kill, for: 50ms }]";
        fs::write(at.join("s.yaml"), [RESTART, rules].concat()).expect("a scenario");
        must_say(at, "hunt s.yaml --for 1s -j1 --out h", code, words);
    }
}
