//! Whether packets pass a rule after its start, although they were not queued shortly before.
//!
//! A rule drops everything for a moment, again and again. In between, raftq stops queueing the
//! packets of its link. Each datagram has the time when it was sent, and the sink writes down those
//! that arrive.

use crate::Fault;
use crate::child::Child;
use crate::clock::now_ns;
use crate::engine::{Hook, start_raftq_with, two_nodes};
use crate::measure::{Bench, DELAY_RATE, READER_CPU, SOURCE_CPU};
use raftq_common::number::to_u64;
use serde_json::Value;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// From one start to the next. A link stays queued for half a second after a rule, and is queued
/// again half a second before it.
const EVERY_MS: u64 = 1_300;
/// How long the rule is active.
const ACTIVE_MS: u64 = 50;
/// Where raftq answers.
const CONTROL: &str = "127.0.0.1:9099";

/// Starts a rule this many times, at 20,000 packets a second. Returns how many packets passed it
/// after a start.
pub(crate) fn unjudged(bench: &Bench, starts: u64) -> Result<f64, Fault> {
    let (world, raftq) = (&bench.worlds[0], &bench.binaries.raftq);
    let table = two_nodes(world)
        + &format!(
            "rules:\n  - {{ name: cut, at: {EVERY_MS}ms, for: {ACTIVE_MS}ms, every: {EVERY_MS}ms, \
             times: {starts}, from: n1, to: n2, do: drop }}\n"
        );
    let log = world.directory().join("sent");
    let sink = format!("sink 10.77.0.2:9000 --log {}", log.display());
    let mut sink = Child::load(world, SOURCE_CPU, &world.n2, &sink)?;
    sink.wait_for(world, "ready", 2_000)?;
    let length = (starts + 1) * EVERY_MS;
    let lasts = format!("{}ms", length + 10_000);
    let options = ["--for", lasts.as_str(), "--listen", CONTROL];
    let running = start_raftq_with(world, raftq, Hook::Nodes, &table, READER_CPU, &options)?;
    let (earliest, latest) = clock_start()?;
    let seconds = length as f64 / 1e3;
    let source = format!("flood 10.77.0.1:39000 10.77.0.2:9000 {seconds} --rate {DELAY_RATE}");
    let mut source = Child::load(world, SOURCE_CPU, &world.n1, &source)?;
    source.finish(world, length + 5_000)?;
    world.wait(100)?;
    drop(sink);
    let printed = running.stop(world)?;
    let document: Value = serde_json::from_str(&printed)?;
    let rule = &document["rules"][0];
    if rule["activations"] != starts {
        return Err(format!("the rule did not start {starts} times: {rule}").into());
    }
    let ns = 1_000_000;
    let within = |sent: u64| {
        let begin = (1..=starts).map(|n| n * EVERY_MS * ns);
        // What was sent in the first half has arrived before the end.
        begin.into_iter().any(|t| (latest + t..earliest + t + ACTIVE_MS * ns / 2).contains(&sent))
    };
    let log = fs::read(log)?;
    let sent = log.as_chunks::<8>().0.iter().map(|bytes| u64::from_le_bytes(*bytes));
    Ok(sent.filter(|sent| within(*sent)).count() as f64)
}

/// The earliest and the latest moment at which the rules' clock may have started, ns.
fn clock_start() -> Result<(u64, u64), Fault> {
    let (mut earliest, mut latest) = (0, u64::MAX);
    for _ in 0..20 {
        let before = now_ns();
        let mut stream = TcpStream::connect(CONTROL)?;
        write!(stream, "GET /v1/status HTTP/1.1\r\nHost: {CONTROL}\r\nConnection: close\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        let after = now_ns();
        let body = answer.split_once("\r\n\r\n").map_or("", |(_, body)| body);
        let status: Value = serde_json::from_str(body).map_err(|e| format!("{e}: {answer}"))?;
        let t = status["t_s"].as_f64().ok_or("a status without a time")?;
        let t = to_u64(Duration::from_secs_f64(t).as_nanos());
        (earliest, latest) = (earliest.max(before - t), latest.min(after - t));
    }
    Ok((earliest, latest))
}
