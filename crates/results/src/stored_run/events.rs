//! Reads `events.jsonl`. Readers act on an event's `fact`, and only show its words.

use super::StoredRun;
use super::lines::Lines;
use crate::directory::EVENTS;
use crate::facts::Fact;
use crate::old_events::OldEvents;
use crate::recorder::BYTES_MAX;
use raftq_common::input;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};

pub use crate::event::Recorded;

/// An event that has a fact, and a time on the run's clock.
#[derive(Clone, Debug)]
pub struct TimedFact {
    /// When, on the run's clock.
    pub run_ns: u64,
    /// The rule or step.
    pub rule: String,
    /// What happened, in words.
    pub what: String,
    /// The nodes that it is about.
    pub nodes: Vec<String>,
    /// What happened, for programs.
    pub fact: Fact,
}

impl StoredRun<'_> {
    /// The events in the order of the file, with `None` for a damaged line. Those of an older raftq
    /// have the facts that this one would have recorded.
    pub fn events(&self) -> io::Result<impl Iterator<Item = Option<Recorded>> + use<>> {
        let lines = Lines::of(input::open(&self.path(EVENTS))?.take(2 * BYTES_MAX));
        let mut old = OldEvents::default();
        Ok(lines.json().filter_map(move |line| match line {
            Some(event) => old.complete(event).map(Some),
            None => Some(None),
        }))
    }

    /// The events that have a fact, as far as they can be read.
    pub fn facts(&self) -> impl Iterator<Item = TimedFact> + use<> {
        self.events().into_iter().flatten().flatten().filter_map(|event| {
            let Recorded { run_ns, rule, what, nodes, fact, .. } = event;
            Some(TimedFact { run_ns: run_ns?, rule, what, nodes, fact: fact? })
        })
    }

    /// The events that a running raftq has written from this byte on. Moves `offset` past the last
    /// complete line.
    pub fn events_since(&self, offset: &mut u64) -> io::Result<Vec<Recorded>> {
        let (mut file, mut bytes) = (File::open(self.path(EVENTS))?, Vec::new());
        file.seek(SeekFrom::Start(*offset))?;
        file.read_to_end(&mut bytes)?;
        bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1));
        *offset += bytes.len() as u64;
        Ok(Lines::of(io::Cursor::new(bytes)).json().flatten().collect())
    }
}
