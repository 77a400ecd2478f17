//! The cost of reading a message by a description, in each framing and through TLS.
//!
//! Each row reads one made-up connection of heartbeats, from its first byte. It has no bare
//! acknowledgements.

use crate::Fault;
use crate::clock::cpu_ns;
use crate::stats::median;
use raftq_core::wire::tls::key_log::KeyLog;
use raftq_core::wire::{Protocol, Reader};
use raftq_testkit_traffic::{Framing, Write, ends, script, segments, tls};
use std::sync::Arc;

/// So many that the start of the connection does not count.
const HEARTBEATS: u64 = 5_000;

struct Row {
    title: String,
    protocol: Protocol,
    writes: Vec<Write>,
    secrets: Option<Arc<KeyLog>>,
    /// Of each round: nanoseconds a message, and those of etcd's heartbeats in that round.
    samples: Vec<(f64, f64)>,
}

pub(super) struct Rows(Vec<Row>);

impl Rows {
    pub(super) fn new() -> Self {
        let sent = script(HEARTBEATS, false);
        let plain = |(name, framing): (&str, Framing)| Row {
            title: format!("described, {name}"),
            protocol: framing.protocol(),
            writes: framing.encode(&sent),
            secrets: None,
            samples: Vec::new(),
        };
        let mut rows: Vec<Row> = Framing::ALL.map(plain).into();
        for suite in tls::suites().filter(|it| it.tls13().is_some()) {
            let row = plain((&format!("length in {suite:?}"), Framing::Length));
            let (writes, secrets) = tls::encrypt(&row.writes, suite);
            rows.push(Row { writes, secrets: Some(secrets.into()), ..row });
        }
        Self(rows)
    }

    /// Reads each row for this time.
    pub(super) fn sample(&mut self, ms: u32, etcd_ns: f64) -> Result<(), Fault> {
        for row in &mut self.0 {
            let all: Vec<_> = segments(&row.writes).collect();
            let (start, mut ns, mut messages) = (cpu_ns(std::process::id())?, 0, 0_u64);
            while ns < u64::from(ms) * 1_000_000 {
                let (mut reader, before) = (Reader::new(row.protocol, &ends()[1..]), messages);
                row.secrets.iter().for_each(|it| reader.decrypt(it.clone()));
                for segment in &all {
                    reader.take(segment, &mut |_, message, _| {
                        messages += 1;
                        std::hint::black_box(message);
                    });
                }
                if messages - before != 2 * HEARTBEATS + 2 {
                    return Err(format!("{}: {} messages", row.title, messages - before).into());
                }
                ns = cpu_ns(std::process::id())? - start;
            }
            row.samples.push((ns as f64 / messages as f64, etcd_ns));
        }
        Ok(())
    }

    pub(super) fn print(&self) {
        for Row { title, samples, .. } in &self.0 {
            let of = |value: fn(&(f64, f64)) -> f64| {
                median(&samples.iter().map(value).collect::<Vec<_>>()).unwrap_or(f64::NAN)
            };
            let (ns, ratio) = (of(|it| it.0), of(|it| it.0 / it.1));
            println!("{title}: {ns:.0} ns a message, {ratio:.1} times etcd's heartbeats");
        }
    }
}
