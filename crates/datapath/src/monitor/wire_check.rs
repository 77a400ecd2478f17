//! Checks `wire.jsonl`, the recorded messages of a run, again.
//!
//! If raftq was killed, the last line is incomplete, and the result reports it. Any other line that
//! cannot be parsed is an error with its number.

use super::WatcherResults;
use raftq_common::time::Nanos;
use raftq_common::{input, text};
use raftq_results::stored_run::{End, Lines, MessageFile, decompressed};
use raftq_results::wire_outcome::WireOutcome;
use std::io::{self, BufRead, Cursor, Read};
use std::path::Path;

/// The key that only the first line of a record has.
const MARK: &str = "\"raftq_wire\"";

/// In how many bytes from the start the key is searched.
const FRONT: u64 = 64 << 10;

/// Whether this file is such a record. False for a file that cannot be read, and for a pipe, which
/// cannot be read twice.
#[must_use]
pub fn is_record(path: &Path) -> bool {
    let begins = || -> io::Result<bool> {
        let mut front = Vec::new();
        // A killed raftq leaves a compressed file without its end.
        let _ = decompressed(input::open(path)?)?.take(FRONT).read_to_end(&mut front);
        let front = text::beginning(&front);
        let first = front.lines().next().unwrap_or_default();
        Ok(first.starts_with('{') && first.contains(MARK))
    };
    path.is_file() && begins().unwrap_or(false)
}

/// The lines of a file in UTF-8. Only files in other encodings are read whole, because records are
/// large.
fn lines(path: &Path) -> Result<Box<dyn BufRead>, String> {
    let mut file = input::open(path).and_then(decompressed).map_err(|e| e.to_string())?;
    let front = file.fill_buf().map_err(|e| e.to_string())?;
    if front.starts_with(b"{") && front.get(1) != Some(&0) {
        return Ok(file);
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).map_err(|e| e.to_string())?;
    Ok(Box::new(Cursor::new(text::decode(bytes).map_err(|e| e.to_string())?)))
}

/// Checks a record. The error names the file, and the line if there is one.
pub fn check(path: &Path) -> Result<WireOutcome, String> {
    let wrong = |why: &dyn std::fmt::Display| format!("{}: {why}", path.display());
    let file = lines(path).map(Lines::new).and_then(MessageFile::new).map_err(|e| wrong(&e))?;
    let header = file.header().clone();
    let mut observer = header.observer().map_err(|why| wrong(&format!("line 1: {why}")))?;
    observer.set_rules_start(Nanos(header.lead_ns));
    let unread = match file.read(|event| observer.see(event)) {
        End::Complete => None,
        End::Truncated(line) => Some(format!("line {line}, the last, is cut off and was left out")),
        End::Invalid(why) => return Err(wrong(&why)),
        End::Unreadable(line, e) => return Err(wrong(&format!("line {line}: {e}"))),
    };
    Ok(WatcherResults::of(&observer, &header.protocol, unread).outcome(&header.nodes))
}
