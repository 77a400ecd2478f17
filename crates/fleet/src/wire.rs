//! The Raft messages that all hosts have read, in the order of their times.
//!
//! Each host sends its lines in parts (`datapath/monitor/sink.rs`), with the time up to which they
//! are complete. So the order is known up to the earliest of these times.

use super::messages::{compress, expand};
use crossbeam_channel::{Sender, TrySendError};
use raftq_common::time::Nanos;
use raftq_core::observe::Event;
use raftq_core::observe::file::{Header, Reader};
use raftq_core::rules::Table;
use raftq_core::wire::{Balance, Coverage};
use std::collections::VecDeque;

/// Numbers of connections are below this on each host.
const FLOWS: u32 = 48;

/// What comes before the lines of a part.
const HEAD: usize = 16;

/// Packs a part: the time up to which the lines are complete, how many lines were sent before, and
/// the lines.
pub(super) fn pack(until: Nanos, before: u64, lines: &[u8]) -> Vec<u8> {
    [&until.0.to_le_bytes()[..], &before.to_le_bytes(), &compress(lines.to_vec())].concat()
}

/// What one host has read.
#[derive(Debug, Default)]
struct Source {
    waiting: VecDeque<Event>,
    until: Nanos,
    lines: u64,
    /// Whether its balance has arrived.
    has_ended: bool,
}

/// The messages of all hosts.
pub(super) struct Merged {
    hosts: Vec<Source>,
    header: Header,
    coverage: Coverage,
    balance: Balance,
    to: Sender<Event>,
    /// Messages for which there was no room.
    missed: u64,
    error: Nanos,
    /// The time of the last event.
    last: Nanos,
}

impl Merged {
    pub(super) fn new(table: &Table, hosts: usize, to: Sender<Event>) -> Option<Self> {
        let nodes = table.nodes.iter().map(|node| node.name.clone()).collect();
        Some(Self {
            hosts: (0..hosts).map(|_| Source::default()).collect(),
            header: Header::of(table.protocol?, nodes),
            coverage: Coverage::default(),
            balance: Balance::default(),
            to,
            missed: 0,
            error: Nanos::ZERO,
            last: Nanos::ZERO,
        })
    }

    /// Takes a part. The error is a sentence.
    pub(super) fn take(&mut self, host: usize, part: &[u8]) -> Result<(), String> {
        let (head, packed) = part.split_at_checked(HEAD).ok_or("a part without its beginning")?;
        let number = |at: usize| {
            let bytes = head[at..at + 8].try_into().unwrap_or_default();
            u64::from_le_bytes(bytes)
        };
        let (until, before) = (Nanos(number(0)), number(8));
        let lines = expand(packed).map_err(|e| e.to_string())?;
        let lines = String::from_utf8_lossy(&lines);
        let mut reader = Reader::new(&self.header.line()).map_err(|e| e.to_string())?;
        let source = &mut self.hosts[host];
        if before > source.lines {
            let messages = before - source.lines;
            source.waiting.push_back(Event::Missed { at: source.until, messages });
        }
        source.lines = before;
        for line in lines.lines() {
            source.lines += 1;
            match reader.event(line).map_err(|e| e.to_string())? {
                Some(Event::Coverage(coverage)) => self.coverage.add(&coverage),
                Some(Event::Balance(balance)) => {
                    balance.unread.into_iter().for_each(|one| self.balance.add(one));
                    source.has_ended = true;
                }
                Some(Event::Seen(mut seen)) => {
                    seen.flow |= (host as u64 + 1) << FLOWS;
                    source.waiting.push_back(Event::Seen(seen));
                }
                event => source.waiting.extend(event),
            }
        }
        source.until = source.until.max(until);
        self.pass_on();
        Ok(())
    }

    /// A host sends nothing more.
    pub(super) fn lose(&mut self, host: usize) {
        self.hosts[host].until = Nanos::MAX;
        self.pass_on();
    }

    /// Sets the largest error of times between hosts.
    pub(super) fn trust(&mut self, error: Nanos) {
        if error > self.error {
            self.error = error;
            // Unlike a message, this must not be left out.
            let _ = self.to.send(Event::ClockError(error));
        }
    }

    /// Passes on what is left. The end mark follows only if each host has sent its own.
    pub(super) fn finish(mut self) {
        (0..self.hosts.len()).for_each(|host| self.lose(host));
        if self.missed > 0 {
            let _ = self.to.send(Event::Missed { at: self.last, messages: self.missed });
        }
        let _ = self.to.send(Event::Balance(self.balance));
        if self.hosts.iter().all(|host| host.has_ended) {
            let _ = self.to.send(Event::Coverage(self.coverage));
        }
    }

    fn pass_on(&mut self) {
        let until = self.hosts.iter().map(|host| host.until).min().unwrap_or(Nanos::MAX);
        loop {
            let first =
                |host: &Source| host.waiting.front().map(|event| event.at().unwrap_or_default());
            let next =
                self.hosts.iter().enumerate().filter_map(|(i, host)| Some((first(host)?, i)));
            let Some((at, i)) = next.min().filter(|(at, _)| *at <= until) else { return };
            let Some(event) = self.hosts[i].waiting.pop_front() else { return };
            if self.missed > 0 {
                let messages = std::mem::take(&mut self.missed);
                self.send(Event::Missed { at, messages });
            }
            self.last = at;
            self.send(event);
        }
    }

    /// Never waits: the thread has other work.
    fn send(&mut self, event: Event) {
        if let Err(TrySendError::Full(event)) = self.to.try_send(event) {
            self.missed += match event {
                Event::Missed { messages, .. } => messages,
                _ => 1,
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crossbeam_channel::unbounded;
    use raftq_core::observe::file::line;
    use raftq_core::packet::NodeId;

    fn part(until: u64, before: u64, times: &[u64]) -> Vec<u8> {
        let event = |at: &u64| Event::Started { at: Nanos(*at), node: NodeId(0) };
        let lines: Vec<String> = times.iter().map(|at| line(&event(at)) + "\n").collect();
        pack(Nanos(until), before, lines.concat().as_bytes())
    }

    #[test]
    fn events_wait_for_earlier_ones_of_other_hosts_and_gaps_are_reported() {
        let text =
            "cluster: { protocol: etcd, nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1 } }\nrules: []\n";
        let table = raftq_core::rules::compile("rules", text, &[]).expect("it is right").table;
        let (to, heard) = unbounded();
        let mut merged = Merged::new(&table, 2, to).expect("it has a protocol");
        let times = || {
            let at = |heard| match heard {
                Event::Missed { messages, .. } => format!("{messages} missed"),
                Event::ClockError(error) => format!("±{}", error.0),
                Event::Balance(_) => "balance".into(),
                event => event.at().map_or("end".into(), |at| at.0.to_string()),
            };
            heard.try_iter().map(at).collect::<Vec<_>>().join(" ")
        };
        merged.take(0, &part(20, 0, &[5, 15])).expect("a part");
        assert_eq!(times(), "", "the other host may have read something earlier");
        merged.take(1, &part(10, 0, &[3, 7])).expect("a part");
        assert_eq!(times(), "3 5 7");
        merged.take(1, &part(30, 6, &[28])).expect("a part");
        assert_eq!(times(), "4 missed 15");
        merged.lose(0);
        assert_eq!(times(), "28");
        merged.trust(Nanos(2));
        merged.finish();
        assert_eq!(times(), "±2 balance", "no host has sent its end mark");
    }

    #[test]
    fn what_is_no_part_is_an_error() {
        let text = "cluster: { protocol: etcd, nodes: { a: 10.0.0.1:1 } }\nrules: []\n";
        let table = raftq_core::rules::compile("rules", text, &[]).expect("it is right").table;
        let mut merged = Merged::new(&table, 1, unbounded().0).expect("it has a protocol");
        assert!(merged.take(0, b"short").is_err());
        assert!(merged.take(0, &[0x78; 40]).expect_err("no zlib").contains("not understood"));
        assert!(merged.take(0, &pack(Nanos(1), 0, b"{}\n")).is_err());
    }
}
