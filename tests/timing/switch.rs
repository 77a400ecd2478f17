//! How soon a switch is in force, and how long it lasts.

use nix::sys::signal::Signal;
use raftq_common::clock::{now, since, wait_for};
use raftq_testkit::api::call;
use raftq_testkit::network::{LIMIT, Raftq, STEP, await_more, now_us};
use raftq_testkit::probe::What;
use raftq_testkit::switching::{
    WAITS, asker, must_be_cut, must_be_healed, must_switch, pair, socket, switch,
};
use serde_json::{Value, json};
use std::io::Write as _;
use std::os::unix::net::UnixStream;
use std::time::Duration;

#[test]
fn for_a_time_and_back_to_what_the_file_says() {
    let (net, _server) = pair();
    let mut asker = asker(&net);
    let rules = "rules:\n  - { name: always, to: n2, do: drop }\n  \
                 - { name: later, at: 1h, for: 1s, to: n2, do: drop }\n  \
                 - { name: asked, at: switch, for: 300ms, to: n2, do: drop }\n";
    let mut raftq = Raftq::attach(&net, rules, &["--json"]);
    let socket = socket(&raftq);
    must_be_cut(&mut asker);
    must_switch(&socket, "always", &json!({ "switch": "off" }));
    must_be_healed(&mut asker);
    must_switch(&socket, "always", &json!({ "switch": "auto" }));
    must_be_cut(&mut asker);
    must_switch(&socket, "always", &json!({ "switch": "off" }));
    must_be_healed(&mut asker);
    for (rule, body, lasts) in [
        ("asked", json!({ "switch": "on" }), 0.3),
        ("asked", json!({ "switch": "on", "for": "500ms" }), 0.5),
        ("later", json!({ "switch": "on", "for": "400ms" }), 0.4),
    ] {
        let before = raftq.stderr().matches(&format!("rule \"{rule}\" ended")).count();
        let from_us = now_us();
        let answer = must_switch(&socket, rule, &body);
        let until = answer["until_s"].as_f64().expect("it ends");
        let since = answer["in_force_s"].as_f64().expect("it began");
        assert!((until - since - lasts).abs() < 0.1, "{answer}");
        // The cut is too short for several requests in a row, and may be over by now.
        await_more(&mut asker, What::TimedOut, 1, from_us);
        wait_for("its end", LIMIT, STEP, || {
            let times = raftq.stderr().matches(&format!("rule \"{rule}\" ended")).count();
            (times > before).then_some(())
        })
        .expect("it ends by itself");
        must_be_healed(&mut asker);
        let (_, rule) = call(&socket, "GET", &format!("/v1/rules/{rule}"), None);
        assert_eq!(rule["state"], "ended", "{rule}");
    }
    let refused = switch(&socket, "asked", &json!({ "switch": "off", "for": "1s" }));
    assert_eq!(refused.0, 400);
    raftq.process().signal(Signal::SIGINT).expect("SIGINT");
    raftq.end().must_be_clean(0);
}

/// raftq ends by itself with the last rule, whether the file or a switch ends it.
#[test]
fn what_is_switched_on_is_waited_for() {
    let (net, _server) = pair();
    let mut asker = asker(&net);
    let rules = "rules: [{ name: cut, to: n2, do: drop, for: 2s }]\n";
    let raftq = Raftq::attach(&net, rules, &["--json"]);
    let socket = socket(&raftq);
    let answer = must_switch(&socket, "cut", &json!({ "switch": "on", "for": "2500ms" }));
    let (_, status) = call(&socket, "GET", "/v1/status", None);
    assert!(answer["until_s"].as_f64() >= Some(2.5), "{answer}");
    let number = |of: &Value, key: &str| of[key].as_f64().unwrap_or_else(|| panic!("{key}: {of}"));
    let ends = number(&status, "t_s") + number(&status, "ends_in_s");
    assert!((ends - number(&answer, "until_s")).abs() < 0.1, "{status} {answer}");
    must_be_cut(&mut asker);
    let ending = raftq.end();
    ending.must_be_clean(0);
    let seconds = ending.json["seconds"].as_f64().expect("a time");
    assert!(seconds >= answer["until_s"].as_f64().expect("a time"), "{ending}");
    assert!(seconds < 5.0, "{ending}");
    must_be_healed(&mut asker);
}

#[test]
fn a_stuck_client_delays_neither_others_nor_the_end() {
    let (net, _server) = pair();
    let mut asker = asker(&net);
    let mut raftq = Raftq::attach(&net, WAITS, &["--json"]);
    let socket = socket(&raftq);
    let half = b"POST /v1/rules/cut%20it HTTP/1.1\r\nContent-Length: 50\r\n\r\n{";
    let stuck: Vec<UnixStream> = (0..40)
        .map(|i| {
            let mut stream = UnixStream::connect(&socket).expect("it listens");
            let said = if i % 2 == 0 { &b""[..] } else { &half[..] };
            // Writing may fail: the oldest connections were closed to make room for others.
            let _ = stream.write_all(said);
            stream
        })
        .collect();
    let start = now();
    must_switch(&socket, "cut%20it", &json!({ "switch": "on" }));
    // Waiting for a stuck client would take 5 s.
    assert!(since(start) < Duration::from_secs(1), "{:?}", since(start));
    must_be_cut(&mut asker);
    let start = now();
    raftq.process().signal(Signal::SIGINT).expect("SIGINT");
    raftq.process().wait(LIMIT).expect("it ends");
    // Before the firewalls are compared, which takes its own time.
    assert!(since(start) < Duration::from_secs(3), "{:?}", since(start));
    raftq.end().must_be_clean(0);
    must_be_healed(&mut asker);
    drop(stuck);
}
