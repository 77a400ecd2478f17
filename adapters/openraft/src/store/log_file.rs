//! The file `log`: lines of JSON, first the ID of the last purged entry and then the entries.
//!
//! An empty line means that everything before it was synced. So only the lines after the last
//! empty one can be torn. Each change other than an append replaces the whole file.

use std::fs::File;
use std::io::{self, Write};

use openraft::type_config::alias::{EntryOf, LogIdOf};

use super::Directory;
use crate::Types;

const NAME: &str = "log";

#[derive(Clone, Default)]
pub(super) struct Content {
    pub(super) purged: Option<LogIdOf<Types>>,
    pub(super) entries: Vec<EntryOf<Types>>,
}

pub(super) struct LogFile(File);

impl LogFile {
    pub(super) fn open(directory: &Directory) -> io::Result<(Self, Content)> {
        let content = directory.read(NAME)?.map(|bytes| parse(&bytes)).transpose();
        let damaged = |error| io::Error::other(format!("the file `{NAME}` is damaged: {error}"));
        let content = content.map_err(damaged)?.unwrap_or_default();
        // Another sync is not enough: after a failed one, Linux returns data that it never writes.
        Ok((Self::replace(directory, &content)?, content))
    }

    pub(super) fn replace(directory: &Directory, content: &Content) -> io::Result<Self> {
        let mut bytes = serde_json::to_vec(&content.purged)?;
        bytes.push(b'\n');
        encode(&content.entries, &mut bytes)?;
        bytes.push(b'\n');
        directory.replace(NAME, &bytes).map(Self)
    }

    pub(super) fn append(&mut self, entries: &[EntryOf<Types>]) -> io::Result<()> {
        let mut bytes = vec![b'\n'];
        encode(entries, &mut bytes)?;
        self.0.write_all(&bytes)?;
        self.0.sync_data()
    }
}

fn encode(entries: &[EntryOf<Types>], bytes: &mut Vec<u8>) -> io::Result<()> {
    for entry in entries {
        serde_json::to_writer(&mut *bytes, entry)?;
        bytes.push(b'\n');
    }
    Ok(())
}

fn parse(bytes: &[u8]) -> serde_json::Result<Content> {
    let mut lines = bytes.split_inclusive(|byte| *byte == b'\n');
    let purged = serde_json::from_slice(lines.next().unwrap_or_default())?;
    let mut entries = Vec::new();
    while let Some(line) = lines.find(|line| *line != b"\n") {
        // A lost sector reads as zeros, which are invalid anywhere in JSON.
        match serde_json::from_slice(line) {
            Ok(entry) => entries.push(entry),
            Err(error) if lines.any(|line| line == b"\n") => return Err(error),
            Err(_) => break,
        }
    }
    Ok(Content { purged, entries })
}
