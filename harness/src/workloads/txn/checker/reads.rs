//! What each transaction has read from others and written, and the anomalies of single reads.

use super::steps::{Data, Step, Txn};
use crate::check::{Verdict, shortened};
use crate::history::shape::text;
use crate::history::{Call, Function};
use crate::system::Isolation;
use rustc_hash::{FxBuildHasher, FxHashMap};
use serde_json::Value;

type IndexMap<K, V> = indexmap::IndexMap<K, V, FxBuildHasher>;

/// The transactions, by the keys that they use.
pub(super) struct History<'t> {
    pub(super) txns: &'t [Txn<'t>],
    pub(super) keys: IndexMap<&'t Value, Key<'t>>,
    /// Whether each was acknowledged, or one of its writes was read.
    pub(super) committed: Vec<bool>,
    pub(super) has_lists: bool,
    /// Whether a read could have shown the write of another transaction.
    pub(super) has_reads: bool,
    /// A key and a value that is not unique in it.
    pub(super) repeated: Option<(&'t Value, &'t Value)>,
    pub(super) initial: &'t Value,
    is_initial_known: bool,
}

#[derive(Default)]
pub(super) struct Key<'t> {
    /// The values that each transaction writes, in order.
    pub(super) writes: IndexMap<usize, Vec<&'t Value>>,
    /// The transaction of each value, and its index among those values.
    pub(super) writers: FxHashMap<&'t Value, (usize, usize)>,
    /// Transactions, and what they saw of others. A register is a list of at most one value.
    pub(super) reads: Vec<(usize, &'t [Value])>,
    /// The longest list that was read, and by which transaction.
    pub(super) longest: (usize, &'t [Value]),
    /// Lists that are no prefix of the longest. Only read uncommitted allows them.
    pub(super) forks: Vec<(usize, &'t [Value])>,
}

impl<'t> History<'t> {
    pub(super) fn new(txns: &'t [Txn<'t>], initial: Option<&'t Value>) -> Self {
        let is_initial_known = initial.is_some();
        let initial = initial.unwrap_or(&Value::Null);
        let has_lists =
            txns.iter().flat_map(|txn| &txn.steps).all(|step| step.0 != Function::Write);
        let (mut keys, mut repeated) = (IndexMap::<_, Key<'_>>::default(), None);
        for (i, txn) in txns.iter().enumerate() {
            for Step(f, name, data) in &txn.steps {
                let key = keys.entry(&**name).or_default();
                if *f != Function::Read {
                    let (name, value) = (&**name, data.one());
                    let own = key.writes.entry(i).or_default();
                    if key.writers.insert(value, (i, own.len())).is_some() || value == initial {
                        repeated.get_or_insert((name, value));
                    }
                    own.push(value);
                }
            }
        }
        let committed = txns.iter().map(Txn::is_acknowledged).collect();
        let has_reads = false;
        Self { txns, keys, committed, has_lists, has_reads, repeated, initial, is_initial_known }
    }

    pub(super) fn anomaly(&self, name: &str, key: &Value, what: &str, txns: &[usize]) -> Verdict {
        let calls: Vec<&Call> = txns.iter().map(|&txn| self.txns[txn].call).collect();
        super::violated(name, &format!("{name} in key {}", text(key)), what, &calls)
    }

    /// Goes through the reads of all acknowledged transactions.
    pub(super) fn read(&mut self, level: Isolation) -> Result<(), Verdict> {
        for (i, txn) in self.txns.iter().enumerate().filter(|(_, txn)| txn.is_acknowledged()) {
            let mut written: FxHashMap<&Value, Vec<&Value>> = FxHashMap::default();
            let mut snapshot: FxHashMap<&Value, &[Value]> = FxHashMap::default();
            for Step(f, key, value) in &txn.steps {
                let own = written.entry(key).or_default();
                match f {
                    Function::Append => own.push(value.one()),
                    Function::Write => *own = vec![value.one()],
                    _ => {
                        if let Some(seen) = self.one_read(i, key, value, own, level)?
                            && level >= Isolation::SnapshotIsolation
                            && *snapshot.entry(key).or_insert(seen) != seen
                        {
                            let what = "a transaction read two versions of it.";
                            return Err(self.anomaly("internal", key, what, &[i]));
                        }
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns what the read saw of others, unless the transaction had overwritten that.
    fn one_read(
        &mut self,
        i: usize,
        name: &'t Value,
        data: &'t Data,
        own: &[&Value],
        level: Isolation,
    ) -> Result<Option<&'t [Value]>, Verdict> {
        let seen = data.list().unwrap_or_else(|| match data.one() {
            value if value == self.initial => &[],
            value => std::slice::from_ref(value),
        });
        let key = &self.keys[name];
        let is_own =
            |element: &&Value| key.writers.get(*element).is_some_and(|writer| writer.0 == i);
        if key.writes.contains_key(&i) && !seen.iter().filter(is_own).eq(own.iter().copied()) {
            let what = "a transaction did not read exactly the writes that it had made.";
            return Err(self.anomaly("internal", name, what, &[i]));
        }
        if !self.has_lists && !own.is_empty() {
            return Ok(None);
        }
        let of_others = &seen[..seen.len() - seen.iter().rev().take_while(is_own).count()];
        // Elements of the longest list were checked when it was read.
        let (other, longest) = key.longest;
        let common = if seen.as_ptr() == longest.as_ptr() {
            seen.len().min(longest.len())
        } else {
            seen.iter().zip(longest).take_while(|(a, b)| a == b).count()
        };
        for element in &seen[common..] {
            self.one_element(i, name, element, level)?;
        }
        let key = &self.keys[name];
        let is_fork = common < seen.len().min(longest.len());
        if level >= Isolation::ReadCommitted {
            if let Some(last) = of_others.last()
                && let (writer, nth) = key.writers[last]
                && nth + 1 < key.writes[&writer].len()
            {
                let what = was_read(last, "without the later write of the same transaction");
                return Err(self.anomaly("G1b", name, &what, &[writer, i]));
            }
            if is_fork {
                let what = "neither list is the beginning of the other.";
                return Err(self.anomaly("incompatible order", name, what, &[other, i]));
            }
        }
        self.has_reads = true;
        let key = &mut self.keys[name];
        key.reads.push((i, of_others));
        if is_fork {
            key.forks.push((i, seen));
        } else if self.has_lists && seen.len() >= longest.len() {
            key.longest = (i, seen);
        }
        Ok(Some(of_others))
    }

    fn one_element(
        &mut self,
        reader: usize,
        name: &Value,
        element: &Value,
        level: Isolation,
    ) -> Result<(), Verdict> {
        let Some(&(writer, _)) = self.keys[name].writers.get(element) else {
            let what = if self.is_initial_known || self.has_lists {
                "but never written"
            } else {
                "but never written; if registers did not begin as nil, add `--initial`"
            };
            return Err(self.anomaly("garbage read", name, &was_read(element, what), &[reader]));
        };
        if level >= Isolation::ReadCommitted {
            if self.txns[writer].has_failed() {
                let what = was_read(element, "but its transaction had failed");
                return Err(self.anomaly("G1a", name, &what, &[writer, reader]));
            }
            self.committed[writer] = true;
        }
        Ok(())
    }
}

fn was_read(element: &Value, what: &str) -> String {
    format!("{} was read, {what}.", shortened(text(element)))
}
