//! Where a watcher writes its events: to a file, or in parts to another host.

use super::SendPart;
use super::record::Record;
use super::retention::{Cause, Retention};
use raftq_common::time::Nanos;
use raftq_core::observe::Event;
use raftq_core::observe::file::{self, Header};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// How often a file is flushed.
const FLUSHED: Nanos = Nanos::from_millis(500);

/// How often parts are sent, also empty ones: they show that nothing was read.
const EVERY: Nanos = Nanos::from_millis(250);

/// The largest part. A message to another host may have a megabyte, but lines are packed.
const PART: usize = 1 << 20;

/// The most messages per second that are sent to another host. Further ones are counted.
const MESSAGES_MAX: u64 = 20_000;

/// Where events are written, one line each.
pub(super) enum Sink {
    File { record: Box<Record>, retention: Option<Retention>, flushed: Nanos },
    Host(Parts),
}

/// Lines for another host.
pub(super) struct Parts {
    send: SendPart,
    part: Vec<u8>,
    /// The time up to which the lines are complete.
    last: Nanos,
    sent: Nanos,
    /// A second of the events' clock, and the messages in it.
    second: (u64, u64),
    left_out: u64,
}

impl Sink {
    pub(super) fn create(path: &Path, header: Header) -> io::Result<Self> {
        let retention = header.bytes_max.map(Retention::new);
        let record = Box::new(Record::create(path, header)?);
        Ok(Self::File { record, retention, flushed: Nanos::ZERO })
    }

    pub(super) fn to_host(send: &SendPart) -> Self {
        let send = Arc::clone(send);
        Self::Host(Parts {
            send,
            part: Vec::new(),
            last: Nanos::ZERO,
            sent: Nanos::ZERO,
            second: (0, 0),
            left_out: 0,
        })
    }

    pub(super) fn put(&mut self, event: &Event) {
        match self {
            Self::File { record, retention: Some(retention), .. } => retention.put(event, record),
            Self::File { record, .. } => record.put(event),
            Self::Host(parts) => parts.put(event),
        }
    }

    /// Keeps the messages around this time, if not all are kept.
    pub(super) fn keep(&mut self, at: Nanos, cause: Cause) {
        if let Self::File { record, retention: Some(retention), .. } = self {
            retention.keep(at, cause, record);
        }
    }

    /// The rules' clock has started so long after reading began.
    pub(super) fn set_lead(&mut self, lead: Nanos) {
        if let Self::File { record, .. } = self {
            record.set_lead(lead.0);
        }
    }

    /// Passes on what was written so far, if it is time to. All events up to `t` are in it.
    pub(super) fn pass_on(&mut self, now: Nanos, t: Nanos) {
        match self {
            Self::Host(parts) if now >= parts.sent + EVERY => {
                parts.sent = now;
                parts.flush(t);
            }
            Self::File { record, flushed, .. } if now >= *flushed + FLUSHED => {
                *flushed = now;
                record.flush();
            }
            _ => {}
        }
    }

    /// Why the file is incomplete, if it is.
    pub(super) fn finish(self) -> Option<String> {
        match self {
            Self::File { mut record, retention, .. } => {
                if let Some(retention) = retention {
                    retention.finish(&mut record);
                }
                record.finish()
            }
            Self::Host(mut parts) => {
                parts.flush(Nanos::MAX);
                None
            }
        }
    }
}

impl Parts {
    fn put(&mut self, event: &Event) {
        self.last = self.last.max(event.at().unwrap_or_default());
        if let Event::Seen(_) = event {
            let second = self.last.0 / 1_000_000_000;
            self.second = (second, if second == self.second.0 { self.second.1 + 1 } else { 1 });
            if self.second.1 > MESSAGES_MAX {
                self.left_out += 1;
                return;
            }
        }
        self.write_gap();
        self.write(event);
        if self.part.len() >= PART {
            self.flush(self.last);
        }
    }

    fn write_gap(&mut self) {
        let messages = std::mem::take(&mut self.left_out);
        if messages > 0 {
            self.write(&Event::Missed { at: self.last, messages });
        }
    }

    fn write(&mut self, event: &Event) {
        self.part.extend_from_slice(file::line(event).as_bytes());
        self.part.push(b'\n');
    }

    fn flush(&mut self, until: Nanos) {
        self.write_gap();
        (self.send)(until.max(self.last), &self.part);
        self.part.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_beyond_the_limit_are_counted_instead_of_sent() {
        let header = Header::new("etcd", Vec::new()).line();
        let read = |lines: &str| file::read(&format!("{header}\n{lines}")).expect("lines").1;
        let seen = |at: u64| {
            read(&format!(r#"{{"event":"seen","at":{at},"flow":1,"way":0,"kind":"other"}}"#))
                .remove(0)
        };
        let (to, parts) = crossbeam_channel::unbounded();
        let send: SendPart = Arc::new(move |_, part| to.send(part.to_vec()).expect("it is read"));
        let mut sink = Sink::to_host(&send);
        let (first, later) = (seen(5), seen(1_000_000_000));
        (0..MESSAGES_MAX + 7).for_each(|_| sink.put(&first));
        sink.put(&later);
        assert_eq!(sink.finish(), None);
        let events = read(&String::from_utf8(parts.try_iter().flatten().collect()).expect("text"));
        assert_eq!(events.len() as u64, MESSAGES_MAX + 2);
        assert!(events.ends_with(&[Event::Missed { at: Nanos::from_secs(1), messages: 7 }, later]));
    }
}
