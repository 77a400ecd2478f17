//! Reads histories of Jepsen and Knossos, in every format that they write.
//!
//! ```text
//! history.edn    {:process 0, :type :invoke, :f :write, :value 1}     a map per operation
//! history.json   {"process": 0, "type": "invoke", "f": "write", "value": 1}
//! history.txt    0  :invoke  :write  1                                tabs between the fields
//! jepsen.log     INFO [...] jepsen worker 0 - jepsen.util 0  :invoke  :write  1
//! ```
//!
//! ```text
//! record     files to operations
//! pair       pairs invocations with their completions
//! family     detects the workload
//! workload   converts operations to calls for the checkers
//! txn        transactions
//! queue      queues
//! bank       transfers between accounts
//! value      EDN to the values of operations
//! ```
//!
//! The types of operations follow Jepsen's convention: `:fail` means that the operation had no
//! effect, and `:info` that its result is unknown. A process that is not a number is not a client
//! but the nemesis. The order of operations is that of the file, and times are ignored, as in
//! Knossos.

mod bank;
mod family;
mod pair;
mod queue;
mod record;
#[cfg(test)]
mod tests;
mod txn;
mod value;
mod workload;

pub(super) use record::{is_operation, read_edn, read_json, read_lines};

use super::edn::{Edn, Reader};
use super::{Calls, Kind, Place};
use serde_json::Value;

/// The function of an operation, as written in `:f`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Word {
    Read,
    Write,
    Cas,
    Add,
    Append,
    Get,
    Put,
    Txn,
    Acquire,
    Release,
    Enqueue,
    Dequeue,
    Drain,
    Generate,
    Transfer,
}

impl Word {
    const ALL: [(Self, &'static str); 15] = [
        (Self::Read, "read"),
        (Self::Write, "write"),
        (Self::Cas, "cas"),
        (Self::Add, "add"),
        (Self::Append, "append"),
        (Self::Get, "get"),
        (Self::Put, "put"),
        (Self::Txn, "txn"),
        (Self::Acquire, "acquire"),
        (Self::Release, "release"),
        (Self::Enqueue, "enqueue"),
        (Self::Dequeue, "dequeue"),
        (Self::Drain, "drain"),
        (Self::Generate, "generate"),
        (Self::Transfer, "transfer"),
    ];

    /// Whether the operation is invoked without a value, and returns one.
    fn reads(self) -> bool {
        matches!(self, Self::Read | Self::Get | Self::Dequeue | Self::Drain | Self::Generate)
    }

    fn text(self) -> &'static str {
        Self::ALL.iter().find(|(word, _)| *word == self).map_or("", |(_, text)| text)
    }
}

/// One operation of a client, as written in the file.
#[derive(Debug)]
struct Operation {
    line: usize,
    /// `None` in a file of one sequential client.
    process: Option<u64>,
    kind: Kind,
    word: Word,
    /// The value of `:key`, if the operation has one.
    key: Option<Edn>,
    value: Edn,
}

/// The result of reading a file.
pub(super) type Read = Result<Calls, Place>;

/// Parses a value that a user wrote: EDN, or a word without quotes.
pub(super) fn value(text: &str) -> Result<Value, String> {
    let mut reader = Reader::new(text);
    let value = reader.value().map_err(|wrong| wrong.what)?;
    match reader.peek() {
        Ok(None) => {}
        _ => return Err("it has more than one word; put it in quotes".into()),
    }
    Ok(match value {
        Edn::Symbol(word) => Value::String(word.into()),
        other => value::json(&other),
    })
}
