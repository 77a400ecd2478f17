//! One round of each experiment: starts each engine with its load in a world of its own, lets them
//! take turns, and ends them.
//!
//! Two cores are assumed. For UDP and bulk the source has core 0 and the reader core 1. Round trips
//! stay on one core, including the reader: across cores they would mainly measure how long a
//! virtual machine takes to wake an idle core.

use crate::Fault;
use crate::child::Child;
use crate::engine::{self, Binaries, Engine, Hook, Rules};
use crate::etcd;
use crate::turns::{self, Measured, Setup};
use crate::world::World;
use serde_json::Value;
use std::path::Path;

pub(crate) const SOURCE_CPU: usize = 0;
pub(crate) const READER_CPU: usize = 1;
/// The share of the reader's core that is taken away in a saturated flood.
const TAKEN_PERCENT: u8 = 80;
/// With at least this many waiting packets, the reader is the bottleneck. The pauses of the
/// saturated flood alone leave a fifth of that.
const BACKLOG: u64 = 1_000;
const READY_MS: u64 = 10_000;
/// The number of connections of a crowd.
const CONNECTIONS: usize = 64;
pub(crate) const DELAY_RATE: u32 = 20_000;

/// How long each part of a sample takes, in milliseconds.
#[derive(Clone, Copy)]
pub(crate) struct Lengths {
    /// While counting.
    pub(crate) run: u64,
    /// While delaying.
    pub(crate) delay: u64,
}

/// Everything a sample needs.
pub(crate) struct Bench<'a> {
    pub(crate) worlds: &'a [World],
    pub(crate) binaries: &'a Binaries,
    pub(crate) lengths: Lengths,
    pub(crate) node_rules: Vec<String>,
    pub(crate) bridge_rules: Vec<String>,
    pub(crate) loopback_rules: Vec<String>,
}

/// What is compared with others.
pub(crate) type Contender = (Engine, Rules);

/// A UDP flood.
#[derive(Clone, Copy)]
pub(crate) struct Flood {
    /// Whether it comes from a process that is no node, on a loopback that two nodes share.
    pub(crate) is_from_stranger: bool,
    /// Whether the reader gets only 20 % of its core, so that the source is not the bottleneck.
    pub(crate) saturates: bool,
}

impl Bench<'_> {
    /// Starts the engine of each contender, and the load that `load` returns for its world: the
    /// meter, and other processes. Returns what they did, and what `look` has seen at the end.
    fn compare<T>(
        &self,
        (contenders, hook, cpu): (&[Contender], Hook, Option<usize>),
        mut load: impl FnMut(&World) -> Result<(Child, Vec<Child>), Fault>,
        look: impl Fn(&World) -> Result<T, Fault>,
    ) -> Result<Vec<(Measured, T)>, Fault> {
        let rules = match hook {
            Hook::Nodes => self.node_rules.as_slice(),
            Hook::Bridge => &self.bridge_rules,
            Hook::Loopback => &self.loopback_rules,
            Hook::Etcd => &[],
        };
        let mut engines = Vec::new();
        for (&(engine, table), world) in contenders.iter().zip(self.worlds) {
            engines.push(engine::start(engine, world, self.binaries, hook, (table, rules), cpu)?);
        }
        let mut setups = Vec::new();
        for (engine, world) in engines.into_iter().zip(self.worlds) {
            let (mut meter, others) = load(world)?;
            meter.wait_for(world, "ready", READY_MS)?;
            setups.push(Setup { meter, others, engine });
        }
        // The work of etcd varies most.
        let ms = self.lengths.run * if hook == Hook::Etcd { 4 } else { 1 };
        let measured = turns::take(&self.worlds[0], &mut setups, ms)?;
        let looked = self.worlds[..setups.len()].iter().map(look).collect::<Result<Vec<_>, _>>()?;
        let engines: Vec<_> = setups.into_iter().map(|setup| setup.engine).collect();
        for (engine, world) in engines.into_iter().zip(self.worlds) {
            engine.stop(world)?;
        }
        if measured.iter().any(|it| it.after[0] == 0) {
            return Err("a load has got nothing through".into());
        }
        Ok(measured.into_iter().zip(looked).collect())
    }

    /// A flood at full speed: thousand packets a second that reached the sink, the engine's CPU
    /// time for each in microseconds, and 1 if packets queued up before the reader.
    pub(crate) fn flood(&self, all: &[Contender], flood: Flood) -> Result<Vec<[f64; 3]>, Fault> {
        let (hook, source) = if flood.is_from_stranger {
            (Hook::Loopback, "127.0.0.9")
        } else {
            (Hook::Nodes, "10.77.0.1")
        };
        let ends = |world: &World| {
            let [from, to] =
                if flood.is_from_stranger { [&world.n3; 2] } else { [&world.n1, &world.n2] };
            [from.clone(), to.clone()]
        };
        let at = |number| format!("{}.{number}:9000", hook.network());
        let load = |world: &World| {
            let [from, to] = ends(world);
            // On the loopback a process is known to be no node only if each node listens.
            let other = server(world, SOURCE_CPU, &from, &format!("sink {}", at(1)))?;
            let sink = server(world, SOURCE_CPU, &to, &format!("sink {}", at(2)))?;
            let source = format!("flood {source}:39000 {} 600", at(2));
            Ok((sink, vec![Child::load(world, SOURCE_CPU, &from, &source)?, other]))
        };
        let _taken = flood.saturates.then(|| self.take_core()).transpose()?;
        let waiting = |world: &World| World::waiting_packets(&ends(world)[1]);
        let measured = self.compare((all, hook, Some(READER_CPU)), load, waiting)?;
        if measured.iter().any(|(it, _)| it.after[2] > it.before[2]) {
            return Err("the sink itself lost packets: the machine is too busy to measure".into());
        }
        let figures = |(it, waiting): (Measured, u64)| {
            let cpu_us = it.engine_cpu_ns as f64 / it.count() / 1e3;
            [it.per_second() / 1e3, cpu_us, (waiting >= BACKLOG).into()]
        };
        Ok(measured.into_iter().map(figures).collect())
    }

    /// TCP round trips of 200 bytes: p50 and p99 in microseconds. Each core in `busy` gets a
    /// process that never sleeps; then the reader has another core than client and server.
    pub(crate) fn ping(&self, all: &[Contender], busy: &[usize]) -> Result<Vec<[f64; 2]>, Fault> {
        let world = &self.worlds[0];
        let spin = |cpu: &usize| Child::load(world, *cpu, &world.n1, "spin 100");
        let _busy = busy.iter().map(spin).collect::<Result<Vec<_>, _>>()?;
        let load = |world: &World| {
            let echo = server(world, SOURCE_CPU, &world.n2, "echo 10.77.0.2:9000")?;
            Ok((Child::load(world, SOURCE_CPU, &world.n1, "ping 10.77.0.2:9000")?, vec![echo]))
        };
        let cpu = if busy.is_empty() { SOURCE_CPU } else { READER_CPU };
        let measured = self.compare((all, Hook::Nodes, Some(cpu)), load, |_| Ok(()))?;
        Ok(measured.iter().map(|(it, ())| [1, 2].map(|i| it.after[i] as f64 / 1e3)).collect())
    }

    /// Thousand round trips of 200 bytes a second on 64 connections.
    pub(crate) fn crowd(&self, all: &[Contender]) -> Result<Vec<[f64; 1]>, Fault> {
        let load = |world: &World| {
            let [audience, crowd] =
                ["audience", "crowd"].map(|it| format!("{it} 10.77.0.2:9000 {CONNECTIONS}"));
            let audience = server(world, READER_CPU, &world.n2, &audience)?;
            Ok((Child::load(world, SOURCE_CPU, &world.n1, &crowd)?, vec![audience]))
        };
        Ok(rates(&self.compare((all, Hook::Nodes, Some(READER_CPU)), load, |_| Ok(()))?, 1e3))
    }

    /// Puts a second of etcd.
    pub(crate) fn puts(&self, all: &[Contender], etcd: &Path) -> Result<Vec<[f64; 1]>, Fault> {
        let started = self.worlds[..all.len()].iter().map(|world| etcd::start(world, etcd));
        let (nodes, _data): (Vec<_>, Vec<_>) = started.collect::<Result<_, Fault>>()?;
        let mut nodes = nodes.into_iter();
        let load = |world: &World| Ok((etcd::clients(world)?, nodes.next().unwrap_or_default()));
        Ok(rates(&self.compare((all, Hook::Etcd, None), load, |_| Ok(()))?, 1.0))
    }

    /// One TCP stream over the bridge, in Gbit/s.
    pub(crate) fn bulk(&self, all: &[Contender]) -> Result<Vec<[f64; 1]>, Fault> {
        let load = |world: &World| {
            let drain = server(world, READER_CPU, &world.n2, "drain 10.78.0.2:9000")?;
            Ok((drain, vec![Child::load(world, SOURCE_CPU, &world.n1, "pour 10.78.0.2:9000")?]))
        };
        Ok(rates(
            &self.compare((all, Hook::Bridge, Some(READER_CPU)), load, |_| Ok(()))?,
            1e9 / 8.0,
        ))
    }

    /// Lateness of a 10 ms delay at 20,000 packets a second, as raftq reports it: p50 and p99 in
    /// microseconds. `disturbed` puts a program that never sleeps on the reader's core.
    pub(crate) fn lateness(&self, of: Engine, disturbed: bool) -> Result<[f64; 2], Fault> {
        let world = &self.worlds[0];
        let table = engine::delay_table(world);
        let running =
            engine::start_raftq(world, self.binaries.of(of), Hook::Nodes, &table, READER_CPU)?;
        let _sink = server(world, SOURCE_CPU, &world.n2, "sink 10.77.0.2:9000")?;
        let hog = || Child::load(world, READER_CPU, &world.n1, "spin 100");
        let _other = disturbed.then(hog).transpose()?;
        let seconds = self.lengths.delay as f64 / 1e3;
        let source = format!("flood 10.77.0.1:39000 10.77.0.2:9000 {seconds} --rate {DELAY_RATE}");
        let mut source = Child::load(world, SOURCE_CPU, &world.n1, &source)?;
        source.finish(world, self.lengths.delay + 5_000)?;
        let printed = running.stop(world)?;
        let document: Value = serde_json::from_str(&printed)
            .map_err(|error| format!("raftq --json printed no JSON ({error}): {printed}"))?;
        find_lateness(&document)
            .ok_or_else(|| format!("no lateness of the delayed link in: {printed}").into())
    }

    /// Takes most of the reader's core, with priority over any scheduling class of the reader.
    fn take_core(&self) -> Result<Child, Fault> {
        let exe = std::env::current_exe()?;
        let exe = exe.to_str().ok_or("the path of raftq-bench is not UTF-8")?;
        let percent = TAKEN_PERCENT.to_string();
        Child::spawn(&self.worlds[0], READER_CPU, &["chrt", "--fifo", "99", exe, "spin", &percent])
    }
}

/// Starts a load program, and waits until it listens.
fn server(world: &World, cpu: usize, netns: &str, words: &str) -> Result<Child, Fault> {
    let mut server = Child::load(world, cpu, netns, words)?;
    server.wait_for(world, "ready", READY_MS).map(|()| server)
}

fn rates(measured: &[(Measured, ())], unit: f64) -> Vec<[f64; 1]> {
    measured.iter().map(|(it, ())| [it.per_second() / unit]).collect()
}

/// Finds the lateness in raftq's JSON document: the numbers `p50_us` and `p99_us` of one object.
/// Only one direction is delayed; links without a delay have no such numbers, or null.
pub(crate) fn find_lateness(value: &Value) -> Option<[f64; 2]> {
    match value {
        Value::Object(map) => {
            let number = |key: &str| map.get(key).and_then(Value::as_f64);
            match (number("p50_us"), number("p99_us")) {
                (Some(p50), Some(p99)) if p99 > 0.0 => Some([p50, p99]),
                _ => map.values().find_map(find_lateness),
            }
        }
        Value::Array(values) => values.iter().find_map(find_lateness),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn lateness_is_found_on_the_link_that_has_one() {
        let document = json!({ "links": [
            { "from": "n2", "to": "n1", "lateness": null },
            { "from": "n1", "to": "n2", "lateness": { "p50_us": 8, "p99_us": 72.5 } },
        ]});
        assert_eq!(find_lateness(&document), Some([8.0, 72.5]));
        assert_eq!(find_lateness(&json!({ "links": [] })), None);
    }
}
