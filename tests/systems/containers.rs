//! A cluster in three podman containers: found by name and by id, cut, delayed, paused, killed and
//! restarted.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_common::clock::wait_for;
use raftq_harness::process::running;
use raftq_testkit::containers::{Attached, CONTAINERS, LIMIT, Pod, STEP, cluster};
use serde_json::Value;
use std::fs;
use std::path::Path;

const ALLOW: &str = "--allow-process-faults";

/// A counter of a link or a rule in the result.
fn count(list: &Value, is: impl Fn(&Value) -> bool, what: &str) -> u64 {
    let found = list.as_array().and_then(|list| list.iter().find(|one| is(one)));
    found.and_then(|one| one[what].as_u64()).unwrap_or(0)
}

fn state(pid: &str) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.chars().next()
}

#[test]
fn nodes_are_found_by_name_and_by_full_and_short_id() {
    let pod = Pod::new(&[]);
    let ids = CONTAINERS.map(|name| pod.inspect(name, ".Id"));
    let short = ids.each_ref().map(|id| id[..12].to_owned());
    for names in [CONTAINERS.map(str::to_owned), ids, short] {
        let mut text = cluster(", container: \"NAME{i}\"") + "rules: []\n";
        for (i, name) in names.iter().enumerate() {
            text = text.replace(&format!("NAME{}", i + 1), name);
        }
        let rules = pod.file("found.yaml");
        fs::write(&rules, text).expect("a file");
        // Also without the podman client, as for containers of another user's podman.
        for path in [std::env::var("PATH").expect("a PATH"), "/usr/sbin".into()] {
            let args = ["doctor", "--rules", rules.to_str().expect("UTF-8")];
            let output = pod.raftq(&args).env("PATH", path).output().expect("raftq can be run");
            let said = String::from_utf8_lossy(&output.stdout);
            let place = format!("n1 in container {}", names[0]);
            assert!(said.contains(&place), "{place}\n{said}");
        }
    }
}

#[test]
fn a_cluster_in_containers_is_delayed_and_cut() {
    let pod = Pod::new(&[]);
    let rules = cluster(", container: raft{i}")
        + "rules:\n\
           - { name: slow, between: [n1, rest], do: { delay: 20ms }, for: 2s }\n\
           - { name: cut, between: [leader, rest], do: drop, at: 2s, for: 3s }\n";
    let (code, result, said) = pod.attach(&rules, &[]).end();
    assert_eq!(code, 0, "{said}\n{result:#}");
    for (rule, what) in [("slow", "matched"), ("cut", "matched")] {
        let acted = count(&result["rules"], |one| one["name"] == rule, what);
        assert!(acted > 0, "{rule}\n{said}\n{result:#}");
    }
    let is_elected = |line: &&str| line.contains(" leads in term ") && !line.contains("bound");
    assert!(said.lines().filter(is_elected).count() >= 2, "a new leader is elected\n{said}");
}

#[test]
fn a_container_that_was_killed_for_a_while_runs_again() {
    let pod = Pod::new(&[]);
    let before = pod.inspect("raft2", ".State.Pid");
    let rules =
        cluster(", container: raft{i}") + "rules: [{ node: n2, do: kill, at: 1s, for: 1s }]";
    let (_, _, said) = pod.attach(&rules, &[ALLOW]).end();
    assert_eq!(pod.inspect("raft2", ".State.Status"), "running", "{said}");
    assert_ne!(pod.inspect("raft2", ".State.Pid"), before, "{said}");
}

/// Starts the killed container of n2 again, and switches on the rule `alone` for a while.
fn start_again_and_cut(pod: &Pod, raftq: &mut Attached) {
    // If it started before podman has removed its network namespace, it would get the same one
    // again.
    wait_for("the container and its network to end", LIMIT, STEP, || {
        pod.inspect("raft2", ".NetworkSettings.SandboxKey").is_empty().then_some(())
    })
    .expect("its only process was killed");
    pod.ask(&["start", "raft2"]);
    raftq.await_line("n2 has started again");
    let switched = pod.raftq(&["rules", "on", "alone", "--for", "2s"]).output();
    assert!(switched.expect("raftq can be run").status.success());
    raftq.await_line("\"alone\" ended");
}

#[test]
fn a_node_in_a_container_is_paused_killed_and_followed_when_it_starts_again() {
    let pod = Pod::new(&[]);
    let rules = cluster(", container: raft{i}")
        + "rules:\n\
           - { name: still, node: n3, do: pause, for: 1s }\n\
           - { name: dead, node: n2, do: kill, at: 2s }\n\
           - { name: alone, between: [n2, rest], do: drop, at: switch }\n";
    let pid = pod.inspect("raft3", ".State.Pid");
    let mut raftq = pod.attach(&rules, &[ALLOW, "--for", "60s"]);
    raftq.await_line("n3 pause done");
    assert_eq!(state(&pid), Some('T'));
    raftq.await_line("n3 resumed");
    raftq.await_line("n2 kill done");
    start_again_and_cut(&pod, &mut raftq);
    let (_, result, said) = raftq.interrupt();
    let to_n2 = |from| {
        count(&result["links"], |link| link["from"] == from && link["to"] == "n2", "dropped")
    };
    assert!(to_n2("n1") + to_n2("n3") > 0, "in its new namespace\n{said}\n{result:#}");
}

/// Packets are not queued before the rule is switched on, also in the container's new namespace.
#[test]
fn a_container_that_starts_again_is_observed_and_cut_in_its_new_namespace() {
    let pod = Pod::new(&[]);
    let rules = cluster(", container: raft{i}")
        + "rules: [{ name: alone, between: [n2, rest], do: drop, at: switch }]\n";
    let mut raftq = pod.attach(&rules, &["--for", "60s"]);
    raftq.await_line("only packets that a rule can affect are queued");
    pod.ask(&["kill", "raft2"]);
    raftq.await_line("n2 has ended");
    start_again_and_cut(&pod, &mut raftq);
    let (_, result, said) = raftq.interrupt();
    let to_n2 = |what| {
        let of =
            |from| count(&result["links"], |link| link["from"] == from && link["to"] == "n2", what);
        of("n1") + of("n3")
    };
    assert!(to_n2("dropped") > 0, "in its new namespace\n{said}\n{result:#}");
    assert!(to_n2("packets") > to_n2("judged"), "{said}\n{result:#}");
}

/// The nodes by the names of their containers, and by their addresses alone.
const PLACES: [&str; 2] = [", container: raft{i}", ""];
const CUT_N2: &str = "  - { name: alone, between: [n2, rest], do: drop }\n";

#[test]
fn a_container_that_is_created_again_at_its_address_stays_cut_off() {
    let pod = Pod::new(&[]);
    for place in PLACES {
        let mut raftq = pod.attach(&(cluster(place) + "rules:\n" + CUT_N2), &[]);
        raftq.await_line("\"alone\" active");
        pod.ask(&["rm", "--force", "--time=0", "raft2"]);
        raftq.await_line("n2 has ended");
        pod.run(2, 2, &[]);
        raftq.await_line("n2 has started again");
        let (code, result, said) = raftq.interrupt();
        assert_eq!(code, 0, "{said}\n{result:#}");
        assert!(!said.contains("former address"), "{said}");
    }
}

#[test]
fn a_stranger_at_the_address_of_a_node_is_not_taken_for_it() {
    let pod = Pod::new(&[]);
    for place in PLACES {
        let kill = "  - { name: dead, node: n2, do: kill, at: switch }\n";
        let mut raftq = pod.attach(&(cluster(place) + "rules:\n" + CUT_N2 + kill), &[ALLOW]);
        raftq.await_line("\"alone\" active");
        pod.ask(&["rm", "--force", "--time=0", "raft2"]);
        pod.run_stranger(2);
        // A named container is not looked for at its former address.
        let is_named = place == PLACES[0];
        raftq.await_line(if is_named { "n2 has ended" } else { "was not recognized as n2" });
        pod.raftq(&["rules", "on", "dead"]).output().expect("raftq can be run");
        let refusal = raftq.await_line("\"dead\" n2: ");
        assert!(is_named || refusal.contains("was not found at its address again"), "{refusal}");
        assert_eq!(pod.inspect("stranger", ".State.Running"), "true");
        pod.ask(&["rm", "--force", "--time=0", "stranger"]);
        pod.run(2, 2, &[]);
        raftq.await_line("n2 has started again");
        let (code, result, said) = raftq.interrupt();
        assert_eq!(code, 2, "{said}\n{result:#}");
    }
}

#[test]
fn the_named_container_decides_when_two_swap_their_addresses() {
    let pod = Pod::new(&[]);
    let rules = cluster(PLACES[0])
        + "rules: [{ name: alone, between: [n2, rest], do: drop, at: switch, optional: true }]\n";
    let trace = pod.file("trace.jsonl").display().to_string();
    let mut raftq = pod.attach(&rules, &["--trace", &trace]);
    pod.ask(&["rm", "--force", "--time=0", "raft1", "raft2"]);
    pod.run(1, 2, &[]);
    pod.run(2, 1, &[]);
    assert!(raftq.await_line("n1 has started again in container raft1").ends_with(".12"));
    assert!(raftq.await_line("n2 has started again in container raft2").ends_with(".11"));
    let switched = pod.raftq(&["rules", "on", "alone", "--for", "1s"]).output();
    assert!(switched.expect("raftq can be run").status.success());
    raftq.await_line("\"alone\" ended");
    let (code, result, said) = raftq.interrupt();
    let links = result["links"].as_array().expect("links");
    let dropped = |of_n2: bool| -> u64 {
        let own = links.iter().filter(|link| (link["from"] == "n2" || link["to"] == "n2") == of_n2);
        own.filter_map(|link| link["dropped"].as_u64()).sum()
    };
    assert!(dropped(true) > 0, "{said}\n{result:#}");
    // Packets of a node are dropped until its new address is known, but not by the rule.
    let trace = fs::read_to_string(trace).expect("a trace");
    let cut: Vec<&str> = trace.lines().filter(|line| line.contains("\"alone\"")).collect();
    let is_of_n2 = |line: &&str| line.contains("\"n2\"") && line.contains(".11:");
    assert!(!cut.is_empty() && cut.iter().all(is_of_n2), "{cut:#?}");
    let silenced = result["totals"]["silenced"].as_u64().expect("a count");
    assert!(dropped(false) <= silenced, "{said}\n{result:#}");
    assert_eq!(code, 0, "{said}\n{result:#}");
}

#[test]
fn a_killed_node_is_judged_again_when_its_runtime_has_started_it() {
    let pod = Pod::new(&["--restart=always"]);
    let rules = cluster(PLACES[0]) + "rules: [{ name: dead, node: n2, do: kill, at: switch }]\n";
    let wire = pod.file("wire.jsonl").display().to_string();
    let mut raftq = pod.attach(&rules, &[ALLOW, "--wire", &wire]);
    let of_n2 = |lines: &str| lines.lines().filter(|line| line.contains("\"from\":1,")).count();
    let read = || fs::read_to_string(&wire).unwrap_or_default();
    wait_for("messages of n2", LIMIT, STEP, || (of_n2(&read()) > 5).then_some(())).expect("some");
    // A connection that is older than raftq's notice of the end is attributed to no process. So
    // the runtime has to wait until then.
    let conmon = Pid::from_raw(pod.inspect("raft2", ".State.ConmonPid").parse().expect("a pid"));
    kill(conmon, Signal::SIGSTOP).expect("it runs");
    assert!(pod.raftq(&["rules", "on", "dead"]).output().expect("it runs").status.success());
    let noticed =
        wait_for("its end", LIMIT, STEP, || read().contains("\"replaced\"").then_some(()));
    kill(conmon, Signal::SIGCONT).expect("it runs");
    noticed.expect("it was killed");
    raftq.await_line("n2 kill done");
    let again = || read().split_once("\"replaced\"").is_some_and(|(_, after)| of_n2(after) > 20);
    wait_for("messages of the next process", LIMIT, STEP, || again().then_some(())).expect("some");
    let (code, result, said) = raftq.interrupt();
    assert_eq!(code, 0, "{said}\n{result:#}");
    let is_it = |one: &Value| one["invariant"] == "terms_hold" && one["verdict"] == "holds";
    assert!(count(&result["wire"]["invariants"], is_it, "times") > 0, "{said}\n{result:#}");
}

#[test]
fn a_published_port_never_leads_to_a_signal_for_the_runtimes_helper() {
    let pod = Pod::new(&["--publish=1238{i}:2380"]);
    let conmon = || running(Path::new("/usr/bin/conmon")).len();
    assert_eq!(conmon(), 3);
    let rules = "cluster:\n  nodes:\n    n1: 10.88.0.1:12381\n    n2: 10.88.0.1:12382\n    \
                 n3: 10.88.0.1:12383\nrules: [{ name: dead, node: n3, do: kill }]\n";
    let mut raftq = pod.attach(rules, &[ALLOW, "--for", "60s"]);
    let file = pod.file("rules.yaml").display().to_string();
    let doctor = pod.raftq(&["doctor", "--rules", &file]).output().expect("raftq can be run");
    let said = String::from_utf8_lossy(&doctor.stdout);
    assert!(said.contains("MISSING  node n3: conmon"), "{said}");
    let warned = raftq.await_line("listens at the address of n1");
    assert!(warned.contains("container: raft1"), "{warned}");
    let refused = raftq.await_line("and not the node");
    assert!(refused.contains("conmon") && refused.contains("container: raft3"), "{refused}");
    let (code, _, said) = raftq.interrupt();
    assert_ne!(code, 0, "{said}");
    assert_eq!(conmon(), 3, "{said}");
    assert_eq!(pod.inspect("raft3", ".State.Running"), "true", "{said}");
}
