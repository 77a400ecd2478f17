//! An invocation with its completion.

use super::shape::Format;
use super::{Function, Header, Kind};
use crate::system::Promise;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// One operation of a client.
#[derive(Debug, Clone, PartialEq)]
pub struct Call {
    /// The process that called.
    pub process: u64,
    /// The function that was called.
    pub f: Function,
    /// The key that it was called on.
    pub key: Arc<str>,
    /// The value in its invocation.
    pub asked: Value,
    /// The value in its completion, if it was answered.
    pub answer: Value,
    /// How the operation ended. [`Kind::Info`] means that the result is unknown.
    pub kind: Kind,
    /// For [`Kind::Ok`], whether the condition of the operation held.
    pub done: bool,
    /// When the operation began: nanoseconds, or a line number if the file has no times.
    pub begin: u64,
    /// When the operation was answered. `None` if it was not.
    pub end: Option<u64>,
    /// Whether the operation is one of the final reads.
    pub is_final: bool,
    /// The node that was called.
    pub node: Option<Arc<str>>,
    /// What the system promises for this response, if that differs from its promise for the
    /// operation in the header.
    pub promise: Option<Promise>,
}

/// All calls of a history.
#[derive(Debug, Clone)]
pub struct Calls {
    /// The header of the history.
    pub header: Header,
    /// The operations, in order of their invocation.
    pub calls: Vec<Call>,
    /// Problems of the file, such as an incomplete last line.
    pub notes: Vec<String>,
    /// The reason why the history cannot be proved correct, even if no violation is found.
    pub unsure: Option<String>,
    /// The initial value of registers. `None` if the history does not contain it.
    pub initial: Option<Value>,
    /// Whether registers contain texts that can be appended to, and are empty at first.
    pub are_texts: bool,
}

/// An [`Event`](super::Event) as it is parsed: it borrows from its line, and leaves out fields that
/// are only for human readers.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Line<'l> {
    pub(super) t: u64,
    pub(super) process: u64,
    #[serde(rename = "type")]
    pub(super) kind: Kind,
    pub(super) f: Function,
    #[serde(default, borrow)]
    pub(super) key: Option<Cow<'l, str>>,
    #[serde(default)]
    pub(super) value: Value,
    #[serde(default = "super::event::yes")]
    pub(super) done: bool,
    #[serde(default, rename = "final")]
    pub(super) is_final: bool,
    #[serde(default, borrow)]
    pub(super) node: Option<Cow<'l, str>>,
    #[serde(default)]
    pub(super) promise: Option<Promise>,
    #[serde(default, rename = "client")]
    _client: IgnoredAny,
    #[serde(default, rename = "error")]
    _error: IgnoredAny,
}

/// The pending call of each process, as an index into all calls.
#[derive(Debug, Default)]
pub(super) struct Open(HashMap<u64, usize>);

impl Open {
    /// Registers a pending call. If the process already has one, the error is the index of that
    /// operation.
    pub(super) fn begin(&mut self, process: u64, call: usize) -> Result<(), usize> {
        self.0.insert(process, call).map_or(Ok(()), Err)
    }

    pub(super) fn end(&mut self, process: u64) -> Option<usize> {
        self.0.remove(&process)
    }
}

/// Pairs invocations with completions, line by line. The lines of one process must be in order of
/// time. Lines of different processes may be in any order.
#[derive(Debug, Default)]
pub(super) struct Pairing {
    calls: Vec<Call>,
    open: Open,
    texts: HashSet<Arc<str>>,
}

impl Pairing {
    /// Adds a line. The error describes what is wrong with it.
    pub(super) fn take(&mut self, format: &Format, line: Line<'_>) -> Result<(), String> {
        let key = line.key.unwrap_or_default();
        if line.kind == Kind::Invoke {
            self.open.begin(line.process, self.calls.len()).map_err(|under_way| {
                format!(
                    "process {} starts an operation before its operation of {} has ended; after an \
                     operation with an unknown outcome a client continues as another process",
                    line.process, self.calls[under_way].begin
                )
            })?;
            let call = Call {
                process: line.process,
                f: line.f,
                key: self.shared(&key),
                asked: line.value,
                answer: Value::Null,
                kind: Kind::Info,
                done: true,
                begin: line.t,
                end: None,
                is_final: line.is_final,
                node: line.node.map(|node| self.shared(&node)),
                promise: None,
            };
            self.calls.push(call);
            return Ok(());
        }
        let open = self.open.end(line.process);
        let open = open.ok_or_else(|| {
            format!("this response has no operation: process {} did not start one", line.process)
        })?;
        let call = &mut self.calls[open];
        if call.f != line.f || *call.key != *key {
            let (called, answered) = (called(call.f, &call.key), called(line.f, &key));
            return Err(format!("process {} called {called}, not {answered}", line.process));
        }
        call.kind = line.kind;
        if line.kind == Kind::Ok {
            if line.t < call.begin {
                return Err(format!(
                    "this response is earlier than its operation, at {}",
                    call.begin
                ));
            }
            if format.with_result.contains(&call.f) {
                call.answer = line.value;
                // Long reads are most of the memory of a set's history.
                call.answer.as_array_mut().map(Vec::shrink_to_fit);
            }
            call.done = line.done;
            call.promise = line.promise;
            call.end = Some(line.t);
        }
        Ok(())
    }

    /// Returns all calls in order of their invocation. Calls that were never answered are unknown.
    pub(super) fn finish(mut self) -> Vec<Call> {
        self.calls.sort_by_key(|call| call.begin);
        self.calls
    }

    /// Stores each name of a key or node once, because there are few different ones.
    fn shared(&mut self, text: &str) -> Arc<str> {
        if let Some(known) = self.texts.get(text) {
            return Arc::clone(known);
        }
        let text: Arc<str> = text.into();
        self.texts.insert(Arc::clone(&text));
        text
    }
}

fn called(f: Function, key: &str) -> String {
    format!("{} of {key:?}", f.word())
}
