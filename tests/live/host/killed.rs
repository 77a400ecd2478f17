//! Helpers that are killed or stuck, and nodes that end just before they are killed.

use super::{Host, LIMIT, RAFTQ, STEP, begin, request};
use nix::sys::signal::Signal;
use raftq_common::clock::Deadline;
use raftq_common::clock::wait_for;
use raftq_common::process::{self, Stat};
use raftq_core::rules::host_faults::Request;
use raftq_harness::adapter::{Adapter, Joining, NodePlace};
use raftq_harness::cluster::{LocalNode, Machine, NodeAction};
use raftq_harness::helper::{Helper, Holds};
use raftq_harness::owner::Scratch;
use raftq_testkit::network::{Family, Net, Raftq, Shape};
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const FREEZE: &str = "{ cpu: { pause: 50m, every: 1h } }";

impl Host {
    fn kill_helper(&mut self) {
        self.helper.0.kill().and_then(|()| self.helper.0.wait()).expect("it ends");
    }

    /// Whether `raftq clean` has succeeded, and what it has printed.
    fn clean(&self) -> (bool, String) {
        let mut clean = Command::new(RAFTQ);
        let output = clean.arg("clean").env("RAFTQ_RUN_DIR", self.records.path()).output();
        let output = output.expect("it runs");
        (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn state(&self) -> [String; 2] {
        let pid = self.node.0.id();
        ["cgroup", "limits"].map(|it| fs::read_to_string(format!("/proc/{pid}/{it}")).expect(it))
    }
}

#[test]
fn clean_undoes_the_faults_of_a_killed_helper_and_spares_a_living_one() {
    let mut host = Host::new(None);
    let (before, wall) = (host.state(), host.node.number("ahead()"));
    let log = host.directory.path().join("log");
    let command = format!(
        "{{ command: 'sleep 600 & echo $!', undo: 'echo $NODE_PID >> {}' }}",
        log.display()
    );
    let background = host.begin(&command).parse().expect("a pid");
    let background = process::open(background).expect("it runs");
    let faults = ["{ clock: { jump: +1h } }", "{ files: 99 }", "{ cpu: 50% }", "{ memory: 1GB }"];
    for action in faults.into_iter().chain([FREEZE]) {
        request(&mut host.helper, &begin(action, action, 1)).expect(action);
    }
    assert_eq!(host.clean(), (true, "nothing to clean\n".into()));
    host.kill_helper();
    assert!(host.state().iter().zip(&before).all(|(now, before)| now != before));

    let (is_clean, said) = host.clean();
    for words in ["removed the cgroup", "clocks right", "open files", "ran `undo` of rule \"it\""] {
        assert!(is_clean && said.contains(words), "{words}: {said}");
    }
    assert_eq!(host.state(), before);
    assert!((host.node.number("ahead()") - wall).abs() < 1.0);
    assert!(process::ends_before(&background, Deadline::after(LIMIT)));
    assert_eq!(host.clean(), (true, "nothing to clean\n".into()));
    assert_eq!(fs::read_to_string(log).expect("it ran"), format!("{}\n", host.node.0.id()));
}

#[test]
fn clean_reaches_a_child_that_was_forked_after_the_helper_was_killed() {
    let mut host = Host::new(None);
    let [_, before] = host.state();
    host.begin("{ files: 99 }");
    host.kill_helper();
    let child = host.node.ask("(child := subprocess.Popen('cat', stdin=subprocess.PIPE)).pid");
    let limits = || fs::read_to_string(format!("/proc/{child}/limits")).expect("it runs");
    assert_ne!(limits(), before);
    assert!(host.clean().0);
    assert_eq!(limits(), before);
}

#[test]
fn the_guardian_thaws_the_node_of_a_raftq_that_was_killed_with_its_helper() {
    let net = Net::new(Shape::Namespaces, 2);
    let _server = net.serve(0, "tcp", Family::V4);
    let node = raftq_harness::process::inside_namespace(&net.node(0).path())[0];
    let groups = || fs::read_to_string(format!("/proc/{node}/cgroup")).expect("it runs");
    let before = groups();
    let rules = format!(
        "rules:
  - {{ node: n1, do: {FREEZE}, for: 1h }}
  - {{ node: n1, do: {{ command: echo helper $PPID }} }}"
    );
    let mut raftq = Raftq::attach(&net, &rules, &["--allow-process-faults", "--for=1h"]);
    raftq.await_nth(" done", 1);
    let line = raftq.await_line("done: helper ");
    let helper = line.rsplit(' ').next().and_then(|pid| pid.parse().ok()).expect("a pid");
    let group = groups().lines().find(|it| it.contains("/raftq-")).expect("a group").to_owned();
    let (controller, path) = group.split_once(':').and_then(|it| it.1.split_once(':')).expect("3");
    let is_frozen = || {
        let (hierarchy, file) = if controller.is_empty() {
            ("unified", "cgroup.freeze")
        } else {
            ("freezer", "freezer.state")
        };
        let state = ["", hierarchy].map(|it| format!("/sys/fs/cgroup/{it}{path}/{file}"));
        let state = state.iter().find_map(|it| fs::read_to_string(it).ok()).expect("its state");
        !["0", "THAWED"].contains(&state.trim())
    };
    wait_for("the pause", LIMIT, STEP, || is_frozen().then_some(())).expect("it is frozen");
    // Stopped, raftq cannot undo the faults itself.
    raftq.process().signal(Signal::SIGSTOP).expect("it runs");
    let pid = raftq.process().pid();
    wait_for("its stop", LIMIT, STEP, || Stat::of(pid).filter(|it| it.is_stopped())).expect("it");
    let helper = process::open(helper).expect("it runs");
    process::send(&helper, process::Signal::KILL).expect("it is killed");
    assert!(process::ends_before(&helper, Deadline::after(LIMIT)));
    raftq.process().kill().expect("it is killed");
    wait_for("the thaw", LIMIT, STEP, || (!is_frozen()).then_some(())).expect("it is thawed");
    let mut clean = Command::new(RAFTQ);
    clean.arg("clean").env("RAFTQ_RUN_DIR", raftq.file("run"));
    // The guardian may still hold the record of the freezer.
    let is_back = || clean.output().ok().filter(|_| groups() == before);
    wait_for("its former cgroups", LIMIT, STEP, is_back).expect("it is put back");
}

#[test]
fn a_record_that_another_user_can_write_is_not_followed() {
    let mut host = Host::new(None);
    let ran = host.directory.path().join("ran");
    host.begin(&format!("{{ command: 'true', undo: [touch, '{}'] }}", ran.display()));
    host.kill_helper();
    let directory = host.records.path();
    let record = fs::read_dir(directory).expect("it").flatten().next().expect("a record").path();
    let set = |path: &Path, owner, mode| {
        chown(path, Some(owner), None).expect("an owner");
        fs::set_permissions(path, Permissions::from_mode(mode)).expect("a mode");
    };
    for path in [directory, &record] {
        for (owner, mode) in [(65_534, 0o700), (0, 0o770), (0, 0o1707)] {
            set(path, owner, mode);
            let (is_clean, said) = host.clean();
            assert!(!is_clean && said.contains("not trusted") && !ran.exists(), "{said}");
        }
        set(path, 0, 0o700);
    }
    assert!(host.clean().0 && ran.exists());
}

#[test]
fn a_stuck_helper_is_killed_and_its_node_is_thawed() {
    let mut host = Host::new(None);
    let (before, limit) = (host.state(), Duration::from_secs(3));
    let net = Path::new("/proc/self/ns/net");
    let mut helper = Helper::start_with(RAFTQ.as_ref(), limit, "n1", net, net, Holds::default())
        .expect("it starts");
    helper.ask(&Request::Adopt(vec![host.node.0.id()])).expect("it is adopted");
    helper.ask(&begin("frozen", FREEZE, 1)).expect("it is frozen");
    assert_ne!(host.state(), before);
    let stuck = helper.ask(&begin("stuck", "{ command: kill -STOP $PPID, timeout: 1s }", 1));
    let why = stuck.expect_err("it is stopped").to_string();
    assert!(why.contains("did not respond within 4s, and was killed"), "{why}");
    assert!(helper.ask(&Request::Release).expect_err("gone").to_string().contains("has ended"));
    wait_for("the thaw", LIMIT, STEP, || (host.state() == before).then_some(())).expect("thawed");
    assert_eq!(host.node.ask("1"), 1);

    // This one stops while it ends.
    let mut helper = Helper::start_with(RAFTQ.as_ref(), limit, "n1", net, net, Holds::default())
        .expect("it starts");
    helper.ask(&Request::Adopt(vec![host.node.0.id()])).expect("it is adopted");
    helper.ask(&begin("last", FREEZE, 1)).expect("it is frozen");
    let stops = "{ command: 'echo $PPID > FILE', timeout: 1s,
        undo: '[ $PPID != $(cat FILE) ] || kill -STOP $PPID' }";
    let stops = stops.replace("FILE", &host.directory.path().join("pid").to_string_lossy());
    helper.ask(&begin("first", &stops, 1)).expect("it runs");
    drop(helper);
    wait_for("the thaw", LIMIT, STEP, || (host.state() == before).then_some(())).expect("thawed");
}

#[test]
fn a_node_that_has_ended_before_a_kill_or_stop_keeps_its_status() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let own = fs::read_to_string(
        raftq_testkit::experiment::root().join("adapters/embedded/adapter.yaml"),
    );
    let script = directory.path().join("node.sh");
    let text = own.expect("it").replace("program: \"{{ raftq }}\"", "program: sh");
    let path = directory.path().join("script.yaml");
    fs::write(&path, text.replace("    - node\n", &format!("    - {}\n", script.display())))
        .expect("an adapter");
    let adapter = Adapter::load(path.to_str().expect("a path")).expect("an adapter");
    let place = NodePlace {
        name: "n1".into(),
        address: [127, 0, 0, 1].into(),
        ports: [("peer".into(), 1), ("client".into(), 2)].into(),
        data: directory.path().join("data"),
        netns: None,
        url: None,
    };
    let mut node = LocalNode::new(&adapter, &[place], 0);
    for (line, status) in [("exit 3", Some("exit status: 3")), ("exec sleep 600", None)] {
        fs::write(&script, line).expect("a script");
        for by_kill in [true, false] {
            node.act(&NodeAction::Start(Joining::new(1))).expect("it starts");
            if status.is_some() {
                let pidfd = node.pidfd().expect("a process");
                assert!(process::ends_before(pidfd, Deadline::after(LIMIT)));
            }
            node.act(&if by_kill { NodeAction::Kill } else { NodeAction::Stop })
                .expect("it is down");
            assert_eq!(node.ended().as_deref(), status, "by kill: {by_kill}");
        }
    }
}
