//! What each transaction has read from others and written, and the anomalies of single reads.

use crate::Error;
use crate::check::{Verdict, shortened};
use crate::history::shape::{self, Step, text};
use crate::history::{Call, Calls, Function, Kind};
use crate::system::Isolation;
use indexmap::IndexMap;
use serde_json::Value;
use std::collections::HashMap;

/// A transaction.
pub(super) struct Txn<'c> {
    pub(super) call: &'c Call,
    pub(super) steps: Vec<Step>,
}

/// The transactions, by the keys that they use.
pub(super) struct History<'t> {
    pub(super) txns: &'t [Txn<'t>],
    pub(super) keys: IndexMap<&'t Value, Key<'t>>,
    /// Whether each was acknowledged, or one of its writes was read.
    pub(super) committed: Vec<bool>,
    pub(super) has_lists: bool,
    /// A key and a value that is not unique in it.
    pub(super) repeated: Option<(&'t Value, &'t Value)>,
    initial: &'t Value,
}

#[derive(Default)]
pub(super) struct Key<'t> {
    /// The values that each transaction writes, in order.
    pub(super) writes: IndexMap<usize, Vec<&'t Value>>,
    /// The transaction of each value, and its index among those values.
    pub(super) writers: HashMap<&'t Value, (usize, usize)>,
    /// Transactions, and what they saw of others. A register is a list of at most one value.
    pub(super) reads: Vec<(usize, &'t [Value])>,
    /// The longest list that was read, and by which transaction.
    pub(super) longest: (usize, &'t [Value]),
}

impl<'c> Txn<'c> {
    pub(super) fn all(calls: &'c Calls) -> crate::Result<Vec<Self>> {
        let steps = |value| shape::of::<Vec<Step>>(value).expect("checked when it was read");
        let mut change = None;
        let one = |call: &'c Call| {
            let wrong =
                |why| Err(Error::new(format!("process {} at {}: {why}", call.process, call.begin)));
            let asked = steps(&call.asked);
            let steps = if call.kind == Kind::Ok { steps(&call.answer) } else { asked.clone() };
            let fits = |(a, b): (&Step, &Step)| {
                a == b || (a.0, b.0, &a.1) == (Function::Read, Function::Read, &b.1)
            };
            if asked.len() != steps.len() || !asked.iter().zip(&steps).all(fits) {
                return wrong("the transaction completed with other steps");
            }
            if steps
                .iter()
                .any(|step| step.0 != Function::Read && *change.get_or_insert(step.0) != step.0)
            {
                return wrong("transactions append to lists or write registers, not both");
            }
            Ok(Self { call, steps })
        };
        calls.calls.iter().map(one).collect()
    }

    fn has_failed(&self) -> bool {
        self.call.kind == Kind::Fail || !self.call.done
    }
}

impl<'t> History<'t> {
    pub(super) fn new(txns: &'t [Txn<'t>], initial: Option<&'t Value>) -> Self {
        let initial = initial.unwrap_or(&Value::Null);
        let has_lists =
            txns.iter().flat_map(|txn| &txn.steps).all(|step| step.0 != Function::Write);
        let (mut keys, mut repeated) = (IndexMap::<_, Key<'_>>::new(), None);
        for (i, txn) in txns.iter().enumerate() {
            for Step(f, name, value) in &txn.steps {
                let key = keys.entry(name).or_default();
                if *f != Function::Read {
                    let own = key.writes.entry(i).or_default();
                    if key.writers.insert(value, (i, own.len())).is_some() || value == initial {
                        repeated.get_or_insert((name, value));
                    }
                    own.push(value);
                }
            }
        }
        let committed = txns.iter().map(|txn| txn.call.kind == Kind::Ok && txn.call.done).collect();
        Self { txns, keys, committed, has_lists, repeated, initial }
    }

    pub(super) fn anomaly(&self, name: &str, key: &Value, what: &str, txns: &[usize]) -> Verdict {
        let calls: Vec<&Call> = txns.iter().map(|&txn| self.txns[txn].call).collect();
        Verdict::violated(&format!("{name} in key {}", text(key)), what, &calls)
    }

    /// Goes through the reads of all acknowledged transactions.
    pub(super) fn read(&mut self, level: Isolation) -> Result<(), Verdict> {
        let all = self.txns.iter().enumerate();
        for (i, txn) in all.filter(|(_, txn)| txn.call.kind == Kind::Ok && txn.call.done) {
            let mut written: HashMap<&Value, Vec<Value>> = HashMap::new();
            for Step(f, key, value) in &txn.steps {
                let own = written.entry(key).or_default();
                match f {
                    Function::Read => self.one_read(i, key, value, own, level)?,
                    Function::Append => own.push(value.clone()),
                    _ => *own = vec![value.clone()],
                }
            }
        }
        Ok(())
    }

    fn one_read(
        &mut self,
        i: usize,
        name: &'t Value,
        value: &'t Value,
        own: &[Value],
        level: Isolation,
    ) -> Result<(), Verdict> {
        let seen = match value {
            Value::Array(list) if self.has_lists => list,
            _ if value == self.initial => &[][..],
            _ => std::slice::from_ref(value),
        };
        let Some(of_others) = seen.strip_suffix(own) else {
            return Err(self.anomaly(
                "internal",
                name,
                "a transaction did not read its own writes.",
                &[i],
            ));
        };
        let mut is_dirty = false;
        for (at, element) in of_others.iter().enumerate() {
            let wrong = |anomaly, what: &str, txns: &[usize]| {
                Err(self.anomaly(
                    anomaly,
                    name,
                    &format!("{} was read, {what}.", shortened(text(element))),
                    txns,
                ))
            };
            let key = &self.keys[name];
            let Some(&(writer, nth)) = key.writers.get(element) else {
                return wrong("garbage read", "but never written", &[i]);
            };
            let is_intermediate = at + 1 == of_others.len() && nth + 1 < key.writes[&writer].len();
            let has_failed = self.txns[writer].has_failed();
            if writer == i {
                return wrong("internal", "but not where this transaction wrote it", &[i]);
            } else if level == Isolation::ReadUncommitted {
                is_dirty |= !self.committed[writer];
            } else if has_failed {
                return wrong("G1a", "but its transaction had failed", &[writer, i]);
            } else if is_intermediate {
                return wrong(
                    "G1b",
                    "without the later write of the same transaction",
                    &[writer, i],
                );
            } else {
                self.committed[writer] = true;
            }
        }
        if is_dirty || !(self.has_lists || own.is_empty()) {
            return Ok(());
        }
        let key = &mut self.keys[name];
        key.reads.push((i, of_others));
        let (other, longest) = key.longest;
        if seen.starts_with(longest) {
            key.longest = (i, seen);
        } else if self.has_lists && !longest.starts_with(seen) {
            return Err(self.anomaly(
                "incompatible order",
                name,
                "neither list is the beginning of the other.",
                &[other, i],
            ));
        }
        Ok(())
    }
}
