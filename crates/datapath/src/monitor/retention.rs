//! Keeps the record of a long session within its size limit. All messages are checked all the same.
//!
//! The first quarter of the limit is for the start. After that, messages wait in memory, and are
//! written only around a fault or a violation, and at the end. Each such window gets a share of the
//! room that is left, so windows become shorter, and a late fault still has one.

use super::record::Record;
use raftq_common::time::Nanos;
use raftq_core::observe::Event;
use std::collections::VecDeque;

/// The longest time before and after a fault of which messages are kept.
const AROUND: Nanos = Nanos::from_secs(10);

/// The most messages and entries on each side of a fault.
const WINDOW_MAX: u64 = 32_768;

/// About the compressed size of a message or an entry.
const BYTES_EACH: u64 = 16;

/// Room for what is buffered when the limit is noticed, and for the last lines.
const MARGIN: u64 = 256 << 10;

/// Why messages are kept.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// A rule, a fault or an election. These get no share of the last eighth of the limit.
    Event,
    /// A violation, or the end.
    Result,
}

pub(super) struct Retention {
    bytes_max: u64,
    /// The latest events, which are written if a cause comes soon, and their weight.
    waiting: VecDeque<Event>,
    weight: u64,
    /// The messages since the last written one, and the time of the latest.
    left_out: (u64, Nanos),
    /// The end of the present window, and how much it may still take.
    window: (Nanos, u64),
    windows: u64,
}

fn weight(event: &Event) -> u64 {
    if let Event::Seen(seen) = event { 1 + seen.entries.len() as u64 } else { 1 }
}

impl Retention {
    pub(super) fn new(bytes_max: u64) -> Self {
        let (left_out, window) = ((0, Nanos::ZERO), (Nanos::ZERO, 0));
        Self { bytes_max, waiting: VecDeque::new(), weight: 0, left_out, window, windows: 0 }
    }

    fn is_at_start(&self, record: &Record) -> bool {
        record.bytes() < self.bytes_max / 4
    }

    pub(super) fn put(&mut self, event: &Event, record: &mut Record) {
        let (at, (until, room)) = (event.at().unwrap_or_default(), self.window);
        if self.is_at_start(record) || (at <= until && room > 0) {
            self.window.1 = room.saturating_sub(weight(event));
            return self.write(event, record);
        }
        self.window.1 = 0;
        self.weight += weight(event);
        self.waiting.push_back(event.clone());
        self.forget(at.saturating_sub(AROUND), WINDOW_MAX, record);
    }

    /// Keeps the messages around this time.
    pub(super) fn keep(&mut self, at: Nanos, cause: Cause, record: &mut Record) {
        self.windows += u64::from(self.window.1 == 0 && !self.is_at_start(record));
        let (limit, shares) = match cause {
            Cause::Event => (self.bytes_max / 8 * 7, 256 + 4 * self.windows),
            Cause::Result => (self.bytes_max, 16),
        };
        let room = (limit.saturating_sub(record.bytes()) / BYTES_EACH / shares).min(WINDOW_MAX);
        self.forget(Nanos::ZERO, room, record);
        while let Some(event) = self.waiting.pop_front() {
            self.write(&event, record);
        }
        (self.weight, self.window) = (0, (at + AROUND, room.max(self.window.1)));
    }

    pub(super) fn finish(mut self, record: &mut Record) {
        self.keep(Nanos::ZERO, Cause::Result, record);
        self.write_gap(record);
    }

    /// Leaves out the oldest messages, until the others are recent and few enough.
    fn forget(&mut self, before: Nanos, weight_max: u64, record: &mut Record) {
        while let Some(oldest) = self.waiting.front()
            && (self.weight > weight_max || oldest.at().is_none_or(|at| at < before))
            && let Some(oldest) = self.waiting.pop_front()
        {
            self.weight -= weight(&oldest);
            match oldest {
                Event::Seen(seen) => self.left_out = (self.left_out.0 + 1, seen.at),
                Event::Delivered { at, .. } => self.left_out = (self.left_out.0.max(1), at),
                Event::ReadAll { .. } => {}
                // Without the restarts of nodes, later messages would be misjudged.
                other => self.write(&other, record),
            }
        }
    }

    fn write(&mut self, event: &Event, record: &mut Record) {
        if record.bytes() + MARGIN < self.bytes_max
            || matches!(event, Event::Fit(_) | Event::Balance(_) | Event::Coverage(_))
        {
            self.write_gap(record);
            record.put(event);
        } else if let Event::Seen(seen) = event {
            self.left_out = (self.left_out.0 + 1, seen.at);
        }
    }

    fn write_gap(&mut self, record: &mut Record) {
        if let (messages @ 1.., at) = std::mem::take(&mut self.left_out) {
            record.put(&Event::Missed { at, messages });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_core::observe::Seen;
    use raftq_core::observe::file::{self, Header};
    use raftq_core::packet::NodeId;
    use raftq_core::wire::{Kind, Message, Way};
    use raftq_results::stored_run::decompressed;
    use std::io::Read as _;

    const LIMIT: u64 = 1 << 20;
    const MESSAGES: u64 = 300_000;

    /// Records a message every 2 ms, with a cause at some. Returns the file's size and events.
    fn recorded(cause: impl Fn(u64) -> Option<Cause>) -> (u64, Vec<Event>) {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("wire.jsonl.gz");
        let mut record = Record::create(&path, Header::new("etcd", vec!["n1".into()])).expect("it");
        let (mut retention, mut dice) = (Retention::new(LIMIT), fastrand::Rng::with_seed(1));
        for n in 0..MESSAGES {
            let at = Nanos::from_millis(2 * n);
            let message = Message { commit: Some(dice.u64(..)), ..Message::new(Kind::Heartbeat) };
            let (way, opened, from, to, entries) = (Way::There, None, None, None, Vec::new());
            let (flow, is_withheld) = (n, false);
            let seen = Seen { at, flow, way, opened, from, to, message, entries, is_withheld };
            retention.put(&Event::Seen(seen), &mut record);
            if n == MESSAGES / 3 {
                retention.put(&Event::Wiped { at, node: NodeId(0) }, &mut record);
            }
            if let Some(cause) = cause(n) {
                retention.keep(at, cause, &mut record);
            }
            assert!(retention.waiting.len() <= 5_002, "ten seconds");
        }
        retention.finish(&mut record);
        assert_eq!(record.finish(), None);
        let mut text = String::new();
        let file = std::fs::File::open(&path).and_then(decompressed);
        file.and_then(|mut it| it.read_to_string(&mut text)).expect("its lines");
        (path.metadata().expect("it exists").len(), file::read(&text).expect("events").1)
    }

    #[test]
    fn the_start_each_fault_a_violation_and_the_end_are_kept_and_the_rest_is_counted() {
        let violation = MESSAGES - 20_500;
        let (bytes, events) = recorded(|n| match n {
            _ if n == violation => Some(Cause::Result),
            _ => n.is_multiple_of(1_000).then_some(Cause::Event),
        });
        assert!(bytes <= LIMIT, "{bytes}");
        let (mut kept, mut next) = (std::collections::BTreeSet::new(), 0);
        for event in &events {
            match event {
                Event::Seen(seen) => {
                    assert_eq!(seen.flow, next, "each gap has its count");
                    next += 1;
                    kept.insert(seen.flow);
                }
                Event::Missed { messages, .. } => next += messages,
                _ => {}
            }
        }
        assert_eq!(next, MESSAGES);
        assert!(kept.len() < 100_000 && events.iter().any(|it| matches!(it, Event::Wiped { .. })));
        let has = |from: u64, to: u64| kept.range(from..to).count() as u64 == to - from;
        assert!(has(0, 10_000) && has(violation - 400, violation + 400));
        assert!(has(MESSAGES - 500, MESSAGES));
        assert!((1_000..MESSAGES).step_by(1_000).all(|fault| has(fault - 5, fault + 5)));
    }

    #[test]
    fn the_limit_holds_if_everything_is_a_violation() {
        let (bytes, _) = recorded(|_| Some(Cause::Result));
        assert!((LIMIT / 2..=LIMIT).contains(&bytes), "{bytes}");
    }
}
