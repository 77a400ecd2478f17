//! Two nodes that exchange packets, a raftq between them, and its control socket.

use crate::api::call;
use crate::network::{Family, LIMIT, Net, Raftq, STEP, Shape, await_more, between, now_us};
use crate::probe::{Probe, What};
use raftq_common::clock::wait_for;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

pub const UDP: (&str, Family) = ("udp", Family::V4);
pub const ASK: &str = "--count 60000 --every 10ms --timeout 100ms";

/// A rule that does nothing until it is switched on.
pub const WAITS: &str = "rules: [{ name: cut it, at: switch, from: n1, to: n2, do: drop }]\n";

pub fn pair() -> (Net, Probe) {
    let net = Net::new(Shape::Namespaces, 2);
    let server = net.serve(1, "udp", Family::V4);
    (net, server)
}

pub fn asker(net: &Net) -> Probe {
    let mut asker = net.talk("ask", UDP, (0, 1), ASK);
    await_more(&mut asker, What::Answered, 3, 0);
    asker
}

pub fn must_be_cut(asker: &mut Probe) {
    let from_us = now_us();
    let events = await_more(asker, What::TimedOut, 3, from_us);
    let answered = between(&events, What::Answered, from_us, u64::MAX);
    assert!(answered.len() <= 1, "{answered:?} were answered");
}

pub fn must_be_healed(asker: &mut Probe) {
    await_more(asker, What::Answered, 5, now_us());
}

/// The control socket of a raftq that has just attached.
pub fn socket(raftq: &Raftq<'_>) -> PathBuf {
    wait_for("the control socket", LIMIT, STEP, || sockets(&raftq.file("run")).pop())
        .expect("it exists")
}

pub fn sockets(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    paths.filter(|path| path.extension().is_some_and(|e| e == "sock")).collect()
}

pub fn switch(socket: &Path, rule: &str, body: &Value) -> (u16, Value) {
    call(socket, "POST", &format!("/v1/rules/{rule}"), Some(&body.to_string()))
}

pub fn must_switch(socket: &Path, rule: &str, body: &Value) -> Value {
    let (status, answer) = switch(socket, rule, body);
    assert_eq!(status, 200, "{answer}");
    answer
}
