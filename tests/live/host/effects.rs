//! A fault counts only if it has met its node, and lasts while others begin and end.

use super::{Host, LIMIT, STEP, begin, observe, request};
use raftq_common::clock::wait_for;
use raftq_common::pause::Pause;
use raftq_common::process;
use raftq_core::rules::host_faults::{Observed, Request};

const OF_PROCESSES: [&str; 4] =
    ["{ clock: { jump: +1h } }", "{ cpu: 50% }", "{ memory: 1GB }", "{ files: 99 }"];

impl Host {
    fn has_missed(&mut self) -> bool {
        let ended = observe(&mut self.helper, &Request::End("it".into()));
        matches!(ended.expect("it is undone"), Observed::Missed(_))
    }
}

#[test]
fn a_fault_misses_a_node_that_is_paused_or_down() {
    let mut host = Host::new(None);
    let missed = |host: &mut Host| {
        OF_PROCESSES.map(|action| {
            host.begin(action);
            host.has_missed()
        })
    };
    assert_eq!(missed(&mut host), [false; 4]);
    let pid = host.node.0.id();
    let (mut pause, pidfd) = (Pause::new(pid), process::open(pid).expect("it runs"));
    wait_for("its stop", LIMIT, STEP, || pause.advance(&pidfd).ok()?.then_some(()))
        .expect("it stops");
    assert_eq!(missed(&mut host), [true; 4]);
    assert_eq!(pause.interruption(&pidfd), None, "no fault ends a pause");
    host.node.0.kill().and_then(|()| host.node.0.wait()).expect("it ends");
    assert_eq!(missed(&mut host), [true; 4]);
    host.restart(Some("{ files: 99 }"));
    assert!(!host.has_missed(), "it has started under the fault");
}

#[test]
fn a_full_disk_counts_for_the_rules_during_which_an_operation_fails() {
    let mut host = Host::with_layer();
    request(&mut host.helper, &begin("long", "{ disk: full }", 1)).expect("it is full");
    host.begin("{ disk: full }");
    assert!(host.has_missed());
    assert_eq!(host.node.ask("append('log', b'x' * 100_000)"), "ENOSPC");
    let remark = request(&mut host.helper, &Request::End("long".into())).expect("it has acted");
    assert!(remark.is_some_and(|remark| remark.starts_with("operations affected")));
}

#[test]
fn a_limit_stays_in_force_while_a_lower_one_begins_and_ends() {
    let mut host = Host::new(None);
    let pid = host.node.0.id();
    let state = || {
        let mut state = ["cgroup", "limits"].map(|file| process::read(pid, file).expect(file));
        for line in state[0].clone().lines().filter(|line| line.contains("/raftq-")) {
            let group = line.split(':').skip(1).collect::<String>();
            let files = ["cpu.max", "cpu.cfs_quota_us"]
                .map(|file| format!("/sys/fs/cgroup/{group}/{file}"));
            state[0].extend(files.into_iter().flat_map(std::fs::read_to_string));
        }
        state
    };
    let before = state();
    for action in &OF_PROCESSES[1..] {
        request(&mut host.helper, &begin(action, action, 1)).expect(action);
    }
    let limited = state();
    for lower in ["{ cpu: 20% }", "{ files: 50 }"] {
        host.begin(lower);
        assert_ne!(state(), limited, "{lower}");
        host.end();
        assert_eq!(state(), limited, "{lower}");
    }
    host.begin("{ memory: 30MB }");
    host.end();
    assert_eq!(state(), limited);
    assert_eq!(host.node.ask("len(b'x' * 40_000_000)"), 40_000_000);
    for action in &OF_PROCESSES[1..] {
        request(&mut host.helper, &Request::End((*action).into())).expect(action);
    }
    assert_eq!(state(), before);
}
