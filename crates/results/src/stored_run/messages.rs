//! Reads the record of Raft messages (`core/observe/file.rs` has its lines).

use super::StoredRun;
use super::lines::{End, Lines, decompressed};
use crate::directory::{WIRE, WIRE_PLAIN};
use raftq_common::input;
use raftq_core::observe::Event;
use raftq_core::observe::file::{Header, Reader};

/// A record of messages whose header was read.
pub struct MessageFile {
    reader: Reader,
    lines: Lines,
}

impl MessageFile {
    /// Reads the header. The error is one sentence.
    pub fn new(mut lines: Lines) -> Result<Self, String> {
        let first = lines.header().map_err(|e| e.to_string())?;
        Ok(Self { reader: Reader::new(&first).map_err(|e| e.to_string())?, lines })
    }

    /// The contents of the first line.
    #[must_use]
    pub fn header(&self) -> &Header {
        self.reader.header()
    }

    /// Passes each event to `see`, up to the first invalid line.
    pub fn read(self, mut see: impl FnMut(&Event)) -> End {
        let Self { mut reader, lines } = self;
        lines.parse(|_, line| {
            reader.event(line).map_err(|e| e.to_string())?.iter().for_each(&mut see);
            Ok(())
        })
    }

    /// The events of all valid lines. Checks must use [`Self::read`], which reports the others.
    pub fn valid_events(self) -> impl Iterator<Item = Event> {
        let Self { mut reader, lines } = self;
        lines.bytes().filter_map(move |line| reader.event(str::from_utf8(&line).ok()?).ok()?)
    }
}

impl StoredRun<'_> {
    /// The name of its record of messages, which version 1 of a directory does not compress.
    #[must_use]
    pub fn messages_name(&self) -> &'static str {
        if self.has(WIRE_PLAIN) { WIRE_PLAIN } else { WIRE }
    }

    /// Opens its record of messages. The error is one sentence.
    pub fn messages(&self) -> Result<MessageFile, String> {
        let file = input::open(&self.path(self.messages_name())).and_then(decompressed);
        MessageFile::new(Lines::new(file.map_err(|e| e.to_string())?))
    }
}
