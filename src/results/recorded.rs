//! Reads the lines of `events.jsonl`. Readers act on an event's `fact`, and only show its words.

pub use super::event::Recorded;
use super::old_events::OldEvents;
use raftq_harness::input;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;

/// The events of a run's directory, in the order of the file, with `None` for a damaged line. Those
/// of an older raftq have the facts that this one would have recorded.
pub fn read(directory: &Path) -> io::Result<impl Iterator<Item = Option<Recorded>> + use<>> {
    let file = input::open(&directory.join(super::recorder::EVENTS))?;
    let lines = BufReader::new(file.take(2 * super::recorder::BYTES_MAX)).split(b'\n');
    let mut old = OldEvents::default();
    Ok(lines.map_while(Result::ok).filter(|line| !line.is_empty()).filter_map(move |line| {
        match serde_json::from_slice(&line) {
            Ok(event) => old.complete(event).map(Some),
            Err(_) => Some(None),
        }
    }))
}
