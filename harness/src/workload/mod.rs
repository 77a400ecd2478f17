//! Chooses the next call of each client. The choices depend only on a seed, not on time or the
//! network.
//!
//! Each client has its own [`Generator`]. All clients share the keys, so that their calls conflict.
//! A key is replaced after a number of calls, which limits the cost of checking its history. Every
//! value is written only once, so that a read shows which write it observed.
//!
//! The workload `files` uses a set of small directory trees. Directories are created and never
//! removed. Files in them are written, read and removed. No call affects two trees.

mod keys;
mod revisions;

use crate::history::shape::{Lease, Step};
use crate::history::{Function, Workload};
use crate::system::{Extra, Operation};
use fastrand::Rng;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::Arc;

pub use keys::{Keys, Skew};

/// The number of different files in each directory of `files`.
const FILES: u32 = 3;

/// The directories in each tree of `files`, relative to its root.
const DIRECTORIES: [&str; 3] = ["", "/s0", "/s0/s1"];

/// The lease of a lock.
const TTL_MS: u64 = 3000;

/// One call, as recorded in the history.
#[derive(Debug, Clone, PartialEq)]
pub struct Call {
    /// The function that is called.
    pub f: Function,
    /// The key that it is called on.
    pub key: String,
    /// The value in its invocation.
    pub value: Value,
}

/// The operations that a workload needs. It cannot run on a system that does not have them all.
#[must_use]
pub fn needs(workload: Workload, mix: &[(Function, u32)]) -> Vec<Operation> {
    use Operation::{Cas, Create, List, Read, Remove, Write};
    let removes = mix.iter().any(|(f, weight)| *f == Function::Remove && *weight > 0);
    let mut needs = match workload {
        Workload::Register => vec![Read, Write, Cas, Create],
        Workload::Append | Workload::Counter | Workload::Queue => vec![Read, Cas, Create],
        Workload::Txn | Workload::Watch | Workload::Lock => Vec::new(),
        Workload::Set => vec![Write, List],
        Workload::Files => vec![Read, Write, Create, List, Remove],
    };
    if removes && workload == Workload::Register {
        needs.push(Remove);
    }
    if workload == Workload::Register && mix.iter().all(|(f, w)| *f != Function::Cas || *w == 0) {
        needs.retain(|operation| !matches!(operation, Cas | Create));
    }
    needs
}

/// The extra calls that a workload needs.
#[must_use]
pub fn extras(workload: Workload, mix: &[(Function, u32)]) -> Vec<Extra> {
    match workload {
        Workload::Txn => vec![Extra::Txn],
        Workload::Lock => vec![Extra::Grant, Extra::Lock, Extra::Renew, Extra::Revoke],
        Workload::Watch => {
            let mixed = mix.iter().filter_map(|mixed| match mixed {
                (Function::Read, 1..) => Some(Extra::ReadAt),
                (Function::Compact, 1..) => Some(Extra::CompactAt),
                _ => None,
            });
            mixed.chain([Extra::Change, Extra::Watch]).collect()
        }
        _ => Vec::new(),
    }
}

/// The default weights of a workload's functions.
#[must_use]
pub fn default_mix(workload: Workload) -> Vec<(Function, u32)> {
    use Function::{Add, Append, Cas, List, Make, Read, Remove, Write};
    match workload {
        Workload::Register => vec![(Read, 4), (Write, 4), (Cas, 2)],
        Workload::Append | Workload::Txn => vec![(Read, 1), (Append, 1)],
        Workload::Watch => vec![(Write, 6), (Remove, 2), (Read, 2)],
        Workload::Lock => vec![(Function::Renew, 3), (Function::Release, 1)],
        Workload::Queue => vec![(Function::Enqueue, 1), (Function::Dequeue, 1)],
        Workload::Set => vec![(Read, 1), (Add, 9)],
        Workload::Counter => vec![(Read, 1), (Add, 1)],
        Workload::Files => vec![(Make, 1), (Write, 4), (Read, 4), (List, 2), (Remove, 1)],
    }
}

/// Chooses the calls of one client.
#[derive(Debug)]
pub struct Generator {
    workload: Workload,
    client: u64,
    rng: Rng,
    mix: Vec<(Function, u32)>,
    keys: Arc<Keys>,
    written: u64,
    /// The value that this client last read from each key, for a compare-and-set that can succeed.
    seen: HashMap<String, Value>,
    /// The most steps of a transaction.
    pub(crate) txn_size: u32,
    /// The revision after the last one that this client has watched.
    next: u64,
    /// The call by which it has acquired its lock.
    held: Option<Call>,
}

impl Generator {
    /// Creates the generator of client number `client`. The same arguments and the same order of
    /// calls on shared keys produce the same choices.
    #[must_use]
    pub fn new(
        workload: Workload,
        mix: &[(Function, u32)],
        keys: &Arc<Keys>,
        seed: u64,
        client: u64,
    ) -> Self {
        let mix = if mix.is_empty() { default_mix(workload) } else { mix.to_vec() };
        let rng = Rng::with_seed(seed ^ client.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        Self {
            workload,
            client,
            rng,
            mix,
            keys: Arc::clone(keys),
            written: 0,
            seen: HashMap::new(),
            txn_size: 1,
            next: 0,
            held: None,
        }
    }

    /// Chooses the next call.
    pub fn call(&mut self) -> Call {
        let f = self.function();
        let key = self.keys.choose(&mut self.rng);
        match self.workload {
            Workload::Register => self.register(f, key),
            Workload::Txn => self.txn(f, &key),
            Workload::Watch => self.versioned(f, key),
            Workload::Lock => self.lock(f, key),
            Workload::Append | Workload::Set | Workload::Queue => {
                let value = if matches!(f, Function::Read | Function::Dequeue) {
                    Value::Null
                } else {
                    self.unique()
                };
                Call { f, key, value }
            }
            Workload::Counter => {
                let value = match f {
                    Function::Add => json!(self.rng.i64(-2..=5)),
                    _ => Value::Null,
                };
                Call { f, key, value }
            }
            Workload::Files => self.files(f, &key),
        }
    }

    /// Chooses the next watch.
    pub fn watch(&mut self) -> Call {
        let range = self.keys.revisions.watch(self.next, &mut self.rng);
        Call { f: Function::Watch, key: String::new(), value: json!(range) }
    }

    /// Takes note of the answer to a call, and whether its condition held.
    pub fn answered(&mut self, call: &Call, value: &Value, done: bool) {
        match call.f {
            Function::Renew if !done => self.held = None,
            _ if !done => {}
            Function::Acquire => self.held = Some(call.clone()),
            Function::Watch => {
                let last = value.as_array().and_then(|events| events.last()?[0].as_u64());
                self.next = last.map_or(self.next, |last| last.saturating_add(1));
            }
            Function::Write | Function::Remove if self.workload == Workload::Watch => {
                self.keys.revisions.saw(value.as_u64().unwrap_or(0));
            }
            Function::Cas => self.saw(&call.key, &value[1]),
            _ => self.saw(&call.key, value),
        }
    }

    /// Records a value that the client has read.
    fn saw(&mut self, key: &str, value: &Value) {
        if self.workload == Workload::Register {
            // A long run has a few thousand keys at most, and old keys are not used again.
            if self.seen.len() > 10_000 {
                self.seen.clear();
            }
            self.seen.insert(key.to_owned(), value.clone());
        }
    }

    fn function(&mut self) -> Function {
        let total: u32 = self.mix.iter().map(|(_, weight)| weight).sum();
        let mut at = self.rng.u32(0..total.max(1));
        for (f, weight) in &self.mix {
            if at < *weight {
                return *f;
            }
            at -= weight;
        }
        self.mix[0].0
    }

    fn unique(&mut self) -> Value {
        self.written += 1;
        json!(format!("c{}.{}", self.client, self.written))
    }

    fn register(&mut self, f: Function, key: String) -> Call {
        let value = match f {
            Function::Write => self.unique(),
            Function::Cas => {
                let from = self.seen.get(&key).cloned().unwrap_or(Value::Null);
                json!([from, self.unique()])
            }
            _ => Value::Null,
        };
        Call { f, key, value }
    }

    /// A transaction appends to a key at most once: some systems order changes only by their
    /// transactions.
    fn txn(&mut self, f: Function, key: &str) -> Call {
        let mut chosen = vec![(f, key.to_owned())];
        for _ in 0..self.rng.u32(0..self.txn_size) {
            let step = (self.function(), self.keys.choose(&mut self.rng));
            chosen.push(if chosen.contains(&step) { (Function::Read, step.1) } else { step });
        }
        let step = |(f, key): (Function, String)| {
            json!(Step(
                f,
                key.into(),
                if f == Function::Read { Value::Null } else { self.unique() }
            ))
        };
        Call { f: Function::Txn, key: String::new(), value: chosen.into_iter().map(step).collect() }
    }

    fn versioned(&mut self, f: Function, key: String) -> Call {
        let revisions = &self.keys.revisions;
        match f {
            Function::Read => {
                Call { f, key, value: json!({ "at": revisions.recent(&mut self.rng) }) }
            }
            Function::Compact => {
                Call { f, key: String::new(), value: revisions.compact(&mut self.rng).into() }
            }
            _ => self.register(f, key),
        }
    }

    /// A lease whose release fails is left to expire.
    fn lock(&mut self, f: Function, key: String) -> Call {
        let held = if f == Function::Release { self.held.take() } else { self.held.clone() };
        if let Some(held) = held {
            return Call { f, ..held };
        }
        self.written += 1;
        let lease =
            Lease { lease: (self.client + 1) * 1_000_000_000 + self.written, ttl_ms: TTL_MS };
        Call { f: Function::Acquire, key, value: json!(lease) }
    }

    fn files(&mut self, f: Function, tree: &str) -> Call {
        let directory = format!("{tree}{}", DIRECTORIES[self.rng.usize(0..DIRECTORIES.len())]);
        let file = format!("{directory}/f{}", self.rng.u32(0..FILES));
        match f {
            Function::Make | Function::List => Call { f, key: directory, value: Value::Null },
            Function::Write => Call { f, key: file, value: self.unique() },
            _ => Call { f, key: file, value: Value::Null },
        }
    }
}

/// The reads that fetch the final state after the workload.
#[must_use]
pub fn final_calls(workload: Workload, keys: &Keys) -> Vec<Call> {
    let call = |f, key| Call { f, key, value: Value::Null };
    let used = keys.used();
    match workload {
        Workload::Files => used
            .into_iter()
            .flat_map(|tree| DIRECTORIES.map(|below| format!("{tree}{below}")))
            .flat_map(|directory| {
                let files: Vec<Call> =
                    (0..FILES).map(|i| call(Function::Read, format!("{directory}/f{i}"))).collect();
                std::iter::once(call(Function::List, directory)).chain(files)
            })
            .collect(),
        Workload::Txn => {
            let read = |key: String| json!([Step(Function::Read, key.into(), Value::Null)]);
            used.into_iter()
                .map(|key| Call { f: Function::Txn, key: String::new(), value: read(key) })
                .collect()
        }
        Workload::Watch => {
            let watch =
                |range| Call { f: Function::Watch, key: String::new(), value: json!(range) };
            keys.revisions.last_watch().map(watch).into_iter().collect()
        }
        Workload::Lock => Vec::new(),
        _ => used.into_iter().map(|key| call(Function::Read, key)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    fn calls(workload: Workload, seed: u64, client: u64, n: usize) -> Vec<Call> {
        let keys = Arc::new(Keys::new("k", 3, Skew(0.0), 50));
        let mut generator = Generator::new(workload, &[], &keys, seed, client);
        (0..n).map(|_| generator.call()).collect()
    }

    #[test]
    fn the_same_seed_makes_the_same_choices_and_another_others() {
        let all = |seed| calls(Workload::Register, seed, 1, 200);
        assert_eq!(all(7), all(7));
        assert_ne!(all(7), all(8));
        assert_ne!(all(7), calls(Workload::Register, 7, 2, 200));
    }

    #[test]
    fn every_value_is_written_once_only() {
        for workload in [Workload::Register, Workload::Append, Workload::Set, Workload::Files] {
            let mut seen = HashSet::new();
            for client in 0..4 {
                for call in calls(workload, 1, client, 500) {
                    let value = match &call.value {
                        Value::Array(pair) => pair[1].clone(),
                        other => other.clone(),
                    };
                    assert!(value.is_null() || seen.insert(value), "{call:?}");
                }
            }
            assert!(seen.len() > 100);
        }
    }

    #[test]
    fn a_mix_is_kept_and_a_weight_of_zero_means_never() {
        let keys = Arc::new(Keys::new("k", 3, Skew(0.0), 50));
        let mix = [(Function::Read, 3), (Function::Write, 1), (Function::Cas, 0)];
        let mut generator = Generator::new(Workload::Register, &mix, &keys, 3, 0);
        let count = |calls: &[Call], f| calls.iter().filter(|call| call.f == f).count();
        let calls: Vec<Call> = (0..4000).map(|_| generator.call()).collect();
        assert_eq!(count(&calls, Function::Cas), 0);
        let reads = count(&calls, Function::Read);
        assert!((2850..3150).contains(&reads), "{reads} reads of about 3000");
    }

    #[test]
    fn clients_meet_in_directories_within_directories() {
        let all = calls(Workload::Files, 5, 1, 400);
        let made: HashSet<&str> =
            all.iter().filter(|c| c.f == Function::Make).map(|c| c.key.as_str()).collect();
        assert!(made.contains("k0.0") && made.contains("k0.0/s0"), "{made:?}");
        assert!(all.iter().any(|c| c.f == Function::Write && c.key.starts_with("k0.0/s0/s1/f")));
    }

    #[test]
    fn the_end_reads_every_key_that_was_called() {
        let keys = Arc::new(Keys::new("k", 2, Skew(0.0), 5));
        let mut generator = Generator::new(Workload::Files, &[], &keys, 3, 0);
        let called: HashSet<String> = (0..40)
            .map(|_| generator.call().key.split('/').next().expect("a name").to_owned())
            .collect();
        let read: HashSet<String> = final_calls(Workload::Files, &keys)
            .iter()
            .map(|call| call.key.split('/').next().expect("a name").to_owned())
            .collect();
        assert!(called.is_subset(&read), "{called:?} {read:?}");
    }
}
