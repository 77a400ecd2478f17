//! Chooses the next call of a client. The choices depend only on a seed, not on time or the
//! network.
//!
//! Each client has its own [`Generator`] and [`Choices`]. All clients share the keys, so that their
//! operations conflict. Every value is written only once, so that a read shows which write it
//! observed.

use super::keys::Keys;
use crate::history::Function;
use fastrand::Rng;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The weight of each function.
pub type Mix = [(Function, u32)];

/// The values of a workload's own keys in a scenario.
pub type Settings = BTreeMap<&'static str, u64>;

/// One operation, as recorded in the history.
#[derive(Debug, Clone, PartialEq)]
pub struct Call {
    /// The function that is called.
    pub f: Function,
    /// The key that it is called on.
    pub key: String,
    /// The value in its invocation.
    pub value: Value,
}

impl Call {
    /// An operation whose value is null.
    #[must_use]
    pub fn without_value(f: Function, key: String) -> Self {
        Self { f, key, value: Value::Null }
    }
}

/// Chooses the operations of one client. A function is a generator without state.
///
/// This generator reads each key after writing it:
///
/// ```
/// use raftq_harness::history::Function;
/// use raftq_harness::workloads::{Call, Choices, Generator, Keys, Settings, Skew};
///
/// struct ReadBack(Option<String>);
///
/// impl Generator for ReadBack {
///     fn call(&mut self, choices: &mut Choices<'_>) -> Call {
///         if let Some(key) = self.0.take() {
///             return Call::without_value(Function::Read, key);
///         }
///         let key = choices.keys.choose(&mut choices.rng);
///         self.0 = Some(key.clone());
///         Call { f: Function::Write, key, value: choices.unique() }
///     }
/// }
///
/// let (keys, settings) = (Keys::new("k", 3, Skew(0.0), 100), Settings::new());
/// let (mut generator, mut choices) = (ReadBack(None), Choices::new(&[], &keys, &settings, 7, 0));
/// let write = generator.call(&mut choices);
/// assert_eq!(generator.call(&mut choices), Call::without_value(Function::Read, write.key));
/// ```
pub trait Generator {
    /// Chooses the next call.
    fn call(&mut self, choices: &mut Choices<'_>) -> Call;

    /// Receives the response to an operation whose condition held, or did not.
    fn answered(&mut self, _keys: &Keys, _call: &Call, _value: &Value, _done: bool) {}
}

impl<F: FnMut(&mut Choices<'_>) -> Call> Generator for F {
    fn call(&mut self, choices: &mut Choices<'_>) -> Call {
        self(choices)
    }
}

/// The random choices of one client.
#[derive(Debug)]
pub struct Choices<'l> {
    /// The number of the client.
    pub client: u64,
    /// Whether it is one of the workload's observers.
    pub observes: bool,
    /// Its random numbers.
    pub rng: Rng,
    /// The keys of its load.
    pub keys: &'l Keys,
    /// The settings of its load, defaults included.
    pub settings: &'l Settings,
    mix: &'l Mix,
    /// Whether only reads are chosen now, or only other functions.
    reads: Option<bool>,
    written: u64,
}

impl<'l> Choices<'l> {
    /// The same arguments and the same order of operations on shared keys produce the same choices.
    #[must_use]
    pub fn new(
        mix: &'l Mix,
        keys: &'l Keys,
        settings: &'l Settings,
        seed: u64,
        client: u64,
    ) -> Self {
        let rng = Rng::with_seed(seed ^ client.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        Self { client, observes: false, rng, keys, settings, mix, reads: None, written: 0 }
    }

    /// Chooses only reads from now on, only other functions, or all. Returns whether it has any.
    pub(crate) fn restrict(&mut self, reads: Option<bool>) -> bool {
        self.reads = reads;
        reads.is_none() || self.allowed().any(|(_, weight)| *weight > 0)
    }

    fn allowed(&self) -> impl Iterator<Item = &'l (Function, u32)> + use<'l> {
        let reads = self.reads;
        let is_read = |f: &Function| matches!(f, Function::Read | Function::List);
        self.mix.iter().filter(move |(f, _)| reads.is_none_or(|reads| reads == is_read(f)))
    }

    /// Chooses a function by the weights, and a key.
    pub fn operation(&mut self) -> (Function, String) {
        let total: u32 = self.allowed().map(|(_, weight)| weight).sum();
        let mut left = i64::from(self.rng.u32(0..total.max(1)));
        let chosen = self.allowed().find(|(_, weight)| {
            left -= i64::from(*weight);
            left < 0
        });
        (chosen.unwrap_or(&self.mix[0]).0, self.keys.choose(&mut self.rng))
    }

    /// Chooses an operation. If its function is `change`, it has a new value.
    pub fn call_with_value_for(&mut self, change: Function) -> Call {
        let (f, key) = self.operation();
        Call { f, key, value: if f == change { self.unique() } else { Value::Null } }
    }

    /// A number that this client has not used yet.
    pub fn serial(&mut self) -> u64 {
        self.written += 1;
        self.written
    }

    /// A value that no client has used yet.
    pub fn unique(&mut self) -> Value {
        let serial = self.serial();
        json!(format!("c{}.{serial}", self.client))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{ALL, Skew, Workload, files::Files, register::Register};
    use super::*;
    use std::collections::HashSet;

    fn generate(
        workload: &dyn Workload,
        mix: &Mix,
        keys: &Keys,
        (seed, client): (u64, u64),
    ) -> Vec<Call> {
        let description = workload.description();
        let settings = description.settings.iter().map(|it| (it.key, it.default)).collect();
        let mut choices = Choices::new(mix, keys, &settings, seed, client);
        let mut generator = workload.generator();
        (0..4000).map(|_| generator.call(&mut choices)).collect()
    }

    fn keys() -> Keys {
        Keys::new("k", 3, Skew(0.0), 50)
    }

    fn calls(workload: &dyn Workload, seed: u64, client: u64) -> Vec<Call> {
        generate(workload, workload.description().mix, &keys(), (seed, client))
    }

    #[test]
    fn every_workload_follows_its_seed_and_its_own_format() {
        use crate::history::{Kind, shape::Entry};
        let mut prefixes = HashSet::new();
        for &workload in ALL {
            let (description, all) = (workload.description(), calls(workload, 7, 1));
            assert!(prefixes.insert(description.key_prefix), "{workload:?}");
            assert!(all == calls(workload, 7, 1), "{workload:?}");
            assert!(all != calls(workload, 8, 1) && all != calls(workload, 7, 2), "{workload:?}");
            for Call { f, value, .. } in &all {
                let entry = Entry { kind: Kind::Invoke, f: *f, value, done: true };
                assert!(description.format.functions.contains(f), "{workload:?}: {f:?}");
                assert_eq!((description.format.expected)(&entry), None, "{workload:?}: {value}");
            }
        }
    }

    #[test]
    fn no_text_is_written_twice() {
        for &workload in ALL {
            let all = (0..4).flat_map(|client| calls(workload, 1, client));
            let values =
                all.map(|it| if it.f == Function::Cas { it.value[1].clone() } else { it.value });
            let mut seen = HashSet::new();
            assert!(
                values.filter(Value::is_string).all(|value| seen.insert(value)),
                "{workload:?}"
            );
        }
    }

    #[test]
    fn a_mix_is_kept_and_a_weight_of_zero_means_never() {
        let mix = [(Function::Read, 3), (Function::Write, 1), (Function::Cas, 0)];
        let calls = generate(&Register, &mix, &keys(), (3, 0));
        let count = |f| calls.iter().filter(|call| call.f == f).count();
        assert_eq!(count(Function::Cas), 0);
        assert!((2850..3150).contains(&count(Function::Read)), "about 3000 reads");
    }

    #[test]
    fn a_client_that_may_only_read_changes_nothing_in_any_workload() {
        for &workload in ALL {
            let (description, keys) = (workload.description(), keys());
            let settings = description.settings.iter().map(|it| (it.key, it.default)).collect();
            let mut choices = Choices::new(description.mix, &keys, &settings, 1, 0);
            let (mut generator, has_reads) = (workload.generator(), choices.restrict(Some(true)));
            for Call { f, value, .. } in
                (0..200).filter(|_| has_reads).map(|_| generator.call(&mut choices))
            {
                let is_read_only = |all: &Vec<Value>| all.iter().all(|part| part[0] == "read");
                let is_read = matches!(f, Function::Read | Function::List);
                assert!(is_read || value.as_array().is_some_and(is_read_only), "{f:?} {value}");
            }
        }
    }

    #[test]
    fn files_are_in_nested_directories_and_all_are_read_at_the_end() {
        let keys = keys();
        let all = generate(&Files, Files.description().mix, &keys, (5, 1));
        assert!(all.iter().any(|c| c.f == Function::Make && c.key == "k0.0/s0"));
        assert!(all.iter().any(|c| c.f == Function::Write && c.key.contains("/s0/s1/f")));
        let read: HashSet<String> = Files.final_calls(&keys).into_iter().map(|it| it.key).collect();
        assert!(all.iter().all(|call| read.contains(&call.key)));
    }
}
