//! The values of histories: what a workload allows, and the types that Jepsen's histories share.

use super::{Function, Kind};
use raftq_common::keyword::Keyword;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The lines that the history of a workload may have.
#[derive(Debug, Clone, Copy)]
pub struct Format {
    /// Its functions.
    pub functions: &'static [Function],
    /// Those of them whose response has a value of its own.
    pub with_result: &'static [Function],
    /// What the value of a line should be, if it is something else.
    pub expected: fn(&Entry<'_>) -> Option<&'static str>,
}

/// What [`Format::expected`] gets of a line.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'v> {
    /// Its `type`.
    pub kind: Kind,
    /// Its `f`.
    pub f: Function,
    /// Its `value`. Of the numbers and texts in a list it may have only the first four.
    pub value: &'v Value,
    /// Its `done`.
    pub done: bool,
}

impl Entry<'_> {
    /// Requires a value at the invocation of `change`.
    #[must_use]
    pub fn value_of(&self, change: Function) -> Option<&'static str> {
        let is_missing = (self.kind, self.f) == (Kind::Invoke, change) && self.value.is_null();
        is_missing.then_some("what is written or added")
    }

    /// Requires a list, or null, as the result of a read.
    #[must_use]
    pub fn list_of_read(&self) -> Option<&'static str> {
        let is_read = (self.kind, self.f) == (Kind::Ok, Function::Read);
        (is_read && !self.value.is_null() && !self.value.is_array()).then_some("a list")
    }
}

/// Reads and changes several keys at once.
pub const TXN: Function = Function::of_workload("txn");

/// Gets a new id.
pub const GENERATE: Function = Function::of_workload("generate");

/// The workload of Jepsen's bank histories, which raftq judges and does not run.
pub const BANK: Keyword = Keyword::new("bank");

/// Adds an element at the end of a queue.
pub const ENQUEUE: Function = Function::of_workload("enqueue");

/// Takes the first element out of a queue.
pub const DEQUEUE: Function = Function::of_workload("dequeue");

/// The value with which a read of a queue is invoked if it also takes the elements out.
pub const DRAIN: &str = "drain";

/// One step of a transaction: `read`, `append` or `write`, a key, and a value.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Step(pub Function, pub Value, pub Value);

/// Reads a value as a type.
#[must_use]
pub fn of<'v, T: Deserialize<'v>>(value: &'v Value) -> Option<T> {
    T::deserialize(value).ok()
}

/// A key or value as text, without quotes.
#[must_use]
pub fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
