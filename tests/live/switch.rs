//! Rules that are switched by name while raftq runs, and the effect on packets.

use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use raftq_common::clock::wait_for;
use raftq_testkit::api::call;
use raftq_testkit::network::{Family, LIMIT, NOTHING, Net, Raftq, STEP, Shape, await_more};
use raftq_testkit::probe::{Probe, What};
use raftq_testkit::switching::{
    UDP, WAITS, asker, must_be_cut, must_be_healed, must_switch, pair, socket, switch,
};
use serde_json::{Value, json};
use std::fs;

#[test]
fn a_switched_rule_cuts_from_the_reported_time_until_it_is_switched_off() {
    let (net, _server) = pair();
    let mut asker = asker(&net);
    let trace = format!("{}.trace", std::env::temp_dir().join(net.node(0).name()).display());
    let raftq = Raftq::attach(&net, WAITS, &["--json", "--trace", &trace]);
    let socket = socket(&raftq);
    must_be_healed(&mut asker);
    let mut spans = Vec::new();
    for _ in 0..3 {
        let on = must_switch(&socket, "cut%20it", &json!({ "switch": "on" }));
        let (_, rule) = call(&socket, "GET", "/v1/rules/cut%20it", None);
        assert_eq!((&rule["state"], &rule["switched"]), (&json!("active"), &json!("on")));
        assert_eq!(rule["links"], json!(["n1 -> n2"]));
        must_be_cut(&mut asker);
        let off = must_switch(&socket, "cut%20it", &json!({ "switch": "off" }));
        must_be_healed(&mut asker);
        spans.push(span(&on, &off));
    }
    let (_, list) = call(&socket, "GET", "/v1/rules", None);
    let rule = &list["rules"][0];
    assert_eq!((&rule["state"], &rule["switched"]), (&json!("waiting"), &json!("off")));
    let ending = raftq.interrupt();
    ending.must_be_clean(0);
    assert_eq!(ending.of_rule("cut it", "activations"), 3, "{ending}");
    let switched = ending.stderr.matches("\"cut it\" switched on by uid 0, pid ").count();
    assert_eq!(switched, 3, "{ending}");
    // The rule acts on every packet from the reported time on, and on none before.
    let lines = fs::read_to_string(&trace).expect("a trace");
    fs::remove_file(&trace).expect("it exists");
    let (mut cut, mut passed) = (0, 0);
    for line in lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON")) {
        if line["from"] != "n1" || line.get("len").is_none() {
            continue;
        }
        let t = line["t"].as_f64().expect("a time");
        let inside = spans.iter().any(|(from, to)| t >= *from && t < *to);
        assert_eq!(line["verdict"] == "drop", inside, "{line} and {spans:?}");
        cut += usize::from(inside);
        passed += usize::from(!inside);
    }
    assert!(cut >= 9 && passed >= 15, "{cut} were cut and {passed} passed");
}

/// The time between two responses, in seconds on the rules' clock.
fn span(from: &Value, to: &Value) -> (f64, f64) {
    let at = |answer: &Value| answer["in_force_s"].as_f64().expect("a time");
    let span = (at(from), at(to));
    assert!(span.0 < span.1, "{span:?}");
    span
}

#[test]
fn what_is_held_when_its_rule_is_switched_off_keeps_its_due_time() {
    let net = Net::new(Shape::Namespaces, 2);
    let mut sink = Probe::listen(net.node(1), "sink", "udp", net.peer(1, Family::V4)).expect("up");
    // With `order: free`. Otherwise later packets of the flow would wait behind the held ones.
    let rules = "rules: [{ name: slow, from: n1, to: n2, do: { delay: { by: 3s, order: free } \
                 } }]\n";
    let trace = format!("{}.trace", std::env::temp_dir().join(net.node(0).name()).display());
    let raftq = Raftq::attach(&net, rules, &["--json", "--trace", &trace]);
    let socket = socket(&raftq);
    let held = || call(&socket, "GET", "/v1/status", None).1["held"].as_u64();
    let sender = net.talk("send", UDP, (0, 1), "--count 300 --every 2ms --size 64");
    wait_for("packets that are held", LIMIT, STEP, || (held() >= Some(50)).then_some(()))
        .expect("the rule holds them");
    let off = must_switch(&socket, "slow", &json!({ "switch": "off" }));
    assert!(held() > Some(0), "they are still held");
    sender.finish(LIMIT).expect("it sends");
    await_more(&mut sink, What::Got, 300, 0);
    let ending = raftq.interrupt();
    ending.must_be_clean(0);
    let off = off["in_force_s"].as_f64().expect("a time");
    let lines = fs::read_to_string(&trace).expect("a trace");
    fs::remove_file(&trace).expect("it exists");
    let (lines, answers): (Vec<Value>, Vec<Value>) = lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).expect("JSON"))
        .partition(|line| line.get("len").is_some());
    let t = |line: &Value| line["t"].as_f64().expect("a time");
    let mut left_late = 0;
    for line in lines.iter().filter(|line| line["from"] == "n1") {
        assert_eq!(line["verdict"] == "delay", t(line) < off, "{line}, off at {off}");
        if line["verdict"] == "delay" {
            let same = |a: &&Value| a["queue"] == line["queue"] && a["id"] == line["id"];
            let answer = answers.iter().find(same).expect("it left");
            assert!(t(answer) - t(line) >= 2.999_9, "{line} {answer}");
            left_late += usize::from(t(answer) > off);
        }
    }
    assert!(left_late >= 50, "{left_late} were held when it was switched off");
    assert_eq!(ending.of_rule("slow", "acted"), left_late as u64, "{ending}");
}

#[test]
fn other_rules_are_loaded_and_switches_stay_with_their_names() {
    let (net, _server) = pair();
    let mut asker = asker(&net);
    let raftq = Raftq::attach(&net, WAITS, &["--json"]);
    let socket = socket(&raftq);
    must_switch(&socket, "cut%20it", &json!({ "switch": "on" }));
    must_be_cut(&mut asker);
    let two = "rules:\n  - { name: slow, to: n1, do: { delay: 1ms }, optional: true }\n  \
               - { name: cut it, at: switch, from: n1, to: n2, do: drop }\n";
    let (status, answer) = call(&socket, "PUT", "/v1/rules", Some(two));
    assert_eq!((status, &answer["rules"]), (200, &json!(2)), "{answer}");
    must_be_cut(&mut asker);
    // An error is reported with its location, and changes nothing.
    let wrong = "rules: [{ name: cut it, between: [n1, n22], do: drop, fro: 1s }]\n";
    let (status, answer) = call(&socket, "PUT", "/v1/rules?name=my.yaml", Some(wrong));
    assert_eq!(status, 422, "{answer}");
    let diagnostics = answer["diagnostics"].as_array().expect("diagnostics");
    assert_eq!(diagnostics.len(), 2, "{answer}");
    let place = |d: &Value| d["file"] == "my.yaml" && d["line"] == 1 && d["column"].is_u64();
    assert!(diagnostics.iter().all(place), "{answer}");
    must_be_cut(&mut asker);
    let bound = "rules: [{ name: gone, node: n1, do: kill }]\n";
    assert_eq!(call(&socket, "PUT", "/v1/rules", Some(bound)).0, 409);
    let (status, answer) = call(&socket, "PUT", "/v1/rules", Some(NOTHING));
    assert_eq!((status, &answer["rules"]), (200, &json!(0)), "{answer}");
    must_be_healed(&mut asker);
    assert_eq!(switch(&socket, "cut%20it", &json!({ "switch": "off" })).0, 404);
    let ending = raftq.interrupt();
    ending.must_be_clean(0);
    assert!(ending.stderr.contains("\"rules\" replaced by"), "{ending}");
}

#[test]
fn many_switch_at_once_and_each_is_answered_when_it_is_in_force() {
    let (net, _server) = pair();
    let mut asker = asker(&net);
    let rule = |i| format!("  - {{ name: r{i}, at: switch, from: n1, to: n2, do: drop }}\n");
    let rules = (0..12).map(rule).collect::<Vec<_>>().concat();
    let raftq = Raftq::attach(&net, &format!("rules:\n{rules}"), &["--json"]);
    let socket = socket(&raftq);
    for to in ["on", "off"] {
        std::thread::scope(|scope| {
            let asks: Vec<_> = (0..12)
                .map(|i| {
                    let socket = &socket;
                    scope.spawn(move || {
                        let rule = format!("r{i}");
                        must_switch(socket, &rule, &json!({ "switch": to }));
                        call(socket, "GET", &format!("/v1/rules/{rule}"), None).1
                    })
                })
                .collect();
            for ask in asks {
                let rule = ask.join().expect("it is answered");
                assert_eq!(rule["switched"], to, "{rule}");
                assert_eq!(rule["state"] == "active", to == "on", "{rule}");
            }
        });
        if to == "on" { must_be_cut(&mut asker) } else { must_be_healed(&mut asker) }
    }
    let ending = raftq.interrupt();
    for i in 0..12 {
        assert_eq!(ending.of_rule(&format!("r{i}"), "activations"), 1, "{ending}");
    }
}

/// Whether a process is stopped, according to its state letter in `/proc`.
fn is_stopped(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("it lives");
    stat.rsplit_once(')').is_some_and(|(_, rest)| rest.trim_start().starts_with('T'))
}

/// Waits until a child has been stopped and continued. The kernel remembers that, however short it
/// was.
pub(crate) fn must_have_been_stopped(pid: u32) {
    let child = Pid::from_raw(i32::try_from(pid).expect("a pid"));
    let flags = WaitPidFlag::WNOHANG | WaitPidFlag::WCONTINUED;
    let continued = || matches!(waitpid(child, Some(flags)), Ok(WaitStatus::Continued(_)));
    wait_for("a stop and its end", LIMIT, STEP, || continued().then_some(())).expect("it was");
}

#[test]
fn what_is_done_to_a_process_is_done_and_undone_by_name() {
    let net = Net::new(Shape::Namespaces, 2);
    let (mut one, mut two) = (net.serve(0, "tcp", Family::V4), net.serve(1, "tcp", Family::V4));
    let (n1, n2) = (one.process().pid(), two.process().pid());
    let rules = "rules:\n  - { name: still, at: switch, node: n1, do: pause }\n  \
                 - { name: gone, at: switch, node: n1, do: kill, optional: true }\n";
    let raftq = Raftq::attach(&net, rules, &["--json", "--allow-process-faults"]);
    let socket = socket(&raftq);
    let is_installed = |wanted: bool| {
        wait_for("its state", LIMIT, STEP, || (is_stopped(n1) == wanted).then_some(()))
            .expect("it comes to that");
        assert!(!is_stopped(n2));
    };
    let state = || call(&socket, "GET", "/v1/rules/still", None).1["state"].clone();
    assert_eq!(state(), "waiting");
    must_switch(&socket, "still", &json!({ "switch": "on" }));
    is_installed(true);
    assert_eq!(state(), "active");
    assert_eq!(switch(&socket, "still", &json!({ "switch": "on" })).0, 409);
    must_switch(&socket, "still", &json!({ "switch": "off" }));
    is_installed(false);
    must_have_been_stopped(n1);
    assert_eq!(state(), "waiting");
    let answer = must_switch(&socket, "still", &json!({ "switch": "on", "for": "300ms" }));
    assert!(answer["until_s"].is_number(), "{answer}");
    must_have_been_stopped(n1);
    is_installed(false);
    // The node could not be started again.
    let (status, answer) = switch(&socket, "gone", &json!({ "switch": "on", "for": "1s" }));
    assert_eq!(status, 409, "{answer}");
    assert!(!is_stopped(n1));
    must_switch(&socket, "still", &json!({ "switch": "on" }));
    is_installed(true);
    let ending = raftq.interrupt();
    assert_eq!(ending.code, 0, "{ending}");
    // The process continues in any case.
    is_installed(false);
}

#[test]
fn each_switch_arms_a_trigger_again_or_sets_the_end_of_its_fault() {
    let (net, mut server) = pair();
    let (_asker, n2) = (asker(&net), server.process().pid());
    let rules = "rules: [{ name: still, at: switch, to: n2, node: n2, do: pause }]\n";
    let raftq = Raftq::attach(&net, rules, &["--json", "--allow-process-faults"]);
    let socket = socket(&raftq);
    must_switch(&socket, "still", &json!({ "switch": "on" }));
    wait_for("the pause", LIMIT, STEP, || is_stopped(n2).then_some(())).expect("it comes");
    must_switch(&socket, "still", &json!({ "switch": "on", "for": "200ms" }));
    must_have_been_stopped(n2);
    must_switch(&socket, "still", &json!({ "switch": "off" }));
    let short = rules.replace("pause", "pause, for: 200ms");
    let load = || (call(&socket, "PUT", "/v1/rules", Some(&short)).0 == 200).then_some(());
    wait_for("the end of the fault", LIMIT, STEP, load).expect("it is loaded");
    for _ in 0..2 {
        must_switch(&socket, "still", &json!({ "switch": "on" }));
        must_have_been_stopped(n2);
    }
    assert_eq!(raftq.interrupt().of_rule("still", "acted"), 3);
}

#[test]
fn a_rule_that_a_reload_has_changed_has_to_act_again() {
    let (net, _server) = pair();
    let mut asker = asker(&net);
    let changed = WAITS.replace("do:", "where: { proto: tcp }, do:");
    for files in [&[&*changed][..], &[&changed, NOTHING]] {
        let raftq = Raftq::attach(&net, WAITS, &["--json"]);
        let socket = socket(&raftq);
        must_switch(&socket, "cut%20it", &json!({ "switch": "on" }));
        must_be_cut(&mut asker);
        for file in files {
            assert_eq!(call(&socket, "PUT", "/v1/rules", Some(file)).0, 200);
        }
        must_be_healed(&mut asker);
        let ending = raftq.interrupt();
        assert_eq!(ending.code, 3, "{ending}");
        assert!(ending.to_string().contains("after a reload had changed it"), "{ending}");
    }
}
