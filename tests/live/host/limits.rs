//! Pressure, and commands of the user.

use super::Host;

#[test]
fn a_node_gets_its_share_of_a_cpu_or_stands_still_in_between() {
    let mut host = Host::new(None);
    let groups = "read('/proc/self/cgroup').decode()";
    let before = host.node.ask(groups);
    host.begin("{ cpu: 3% }");
    let share = host.node.number("spin(1.5)[0]");
    assert!(share < 0.05, "{share}");
    host.end();
    host.begin("{ cpu: { pause: 50ms, every: 100ms } }");
    assert!(host.node.number("spin(1.5)[1]") >= 5.0);
    host.end();
    assert_eq!(host.node.ask(groups), before);
}

#[test]
fn a_node_above_its_memory_is_killed_and_that_is_reported() {
    let mut host = Host::new(None);
    host.node.ask("len(kept := b'x' * 40_000_000)");
    host.begin("{ memory: 80MB }");
    assert_eq!(host.node.ask("len(b'x' * 10_000_000)"), 10_000_000);
    assert!(host.node.ask("len(b'x' * 50_000_000)").is_null(), "what it had before counts");
    assert_eq!(host.end(), "killed by the OOM killer");
}

#[test]
fn a_limit_that_another_program_undoes_fails_the_fault() {
    let mut host = Host::new(None);
    host.begin("{ cpu: 50% }");
    let groups = std::fs::read_to_string(format!("/proc/{}/cgroup", host.node.0.id())).expect("it");
    let line = groups.lines().find(|line| line.contains("/raftq-")).expect("its own group");
    let (controllers, group) = line.split_once(':').and_then(|it| it.1.split_once(':')).expect("3");
    let (file, none) = if controllers.is_empty() { ("max", "max") } else { ("cfs_quota_us", "-1") };
    std::fs::write(format!("/sys/fs/cgroup/{controllers}{group}/cpu.{file}"), none).expect("set");
    let why = host.try_end().expect_err("it did not last");
    assert!(why.contains("another program has undone the fault"), "{why}");
}

#[test]
fn open_files_are_limited_also_after_a_restart() {
    let mut host = Host::new(None);
    let open = "len([open('/dev/null') for _ in range(400)])";
    host.begin("{ files: 300 }");
    assert_eq!(host.node.ask(open), "EMFILE");
    host.restart(None);
    assert_eq!(host.node.ask(open), "EMFILE");
    host.end();
    assert_eq!(host.node.ask(open), 400);
}

#[test]
fn output_and_failures_of_commands_are_reported() {
    let mut host = Host::new(None);
    let said = host.begin("{ command: 'sleep 100 & echo $NODE_PID $!', undo: [echo, $mended] }");
    let pids: Vec<u32> = said.split(' ').map(|pid| pid.parse().expect("a pid")).collect();
    assert!(pids[0] == host.node.0.id() && raftq_harness::owner::runs(pids[1]));
    let background = raftq_common::process::open(pids[1]).expect("it runs");
    assert_eq!(host.end(), "$mended");
    let limit = raftq_common::clock::Deadline::after(super::LIMIT);
    assert!(raftq_common::process::ends_before(&background, limit));
    for (action, words) in [
        ("{ command: 'echo broken >&2; exit 3' }", "exit code 3: broken"),
        ("{ command: [no-such-program] }", "cannot start no-such-program"),
        ("{ command: sleep 100, timeout: 100ms }", "killed after 100ms"),
    ] {
        let said = host.try_begin(action).expect_err(action);
        assert!(said.contains(words), "{said}");
    }
}
