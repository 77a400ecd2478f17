//! Chooses keys for clients. A limited number of keys is in use at a time, each for a limited
//! number of operations, so that clients access the same keys.

use fastrand::Rng;
use std::any::Any;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// The exponent of Zipf's law for choosing among the keys in use. 0 chooses evenly.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Skew(pub f64);

/// The keys of one workload, shared by its clients.
#[derive(Debug)]
pub struct Keys {
    name: String,
    /// The number of operations to each place so far. A place gets a new key after every `per_key`
    /// calls.
    calls: Vec<AtomicU64>,
    per_key: u64,
    /// The cumulative weight up to each place.
    weights: Vec<f64>,
    shared: OnceLock<Box<dyn Any + Send + Sync>>,
}

impl Keys {
    /// Creates `n` keys that are in use at a time, each for `per_key` calls. Every key begins with
    /// `name`.
    #[must_use]
    pub fn new(name: &str, n: usize, skew: Skew, per_key: u64) -> Self {
        let mut sum = 0.0;
        let weight = |i: usize| {
            sum += 1.0 / ((i + 1) as f64).powf(skew.0);
            sum
        };
        let weights = (0..n.max(1)).map(weight).collect();
        let calls = (0..n.max(1)).map(|_| AtomicU64::new(0)).collect();
        Self {
            name: name.to_owned(),
            calls,
            per_key: per_key.max(1),
            weights,
            shared: OnceLock::new(),
        }
    }

    /// What else the clients share. A workload always asks for the same type.
    pub fn shared<T: Any + Default + Send + Sync>(&self) -> &T {
        let shared = self.shared.get_or_init(|| Box::new(T::default()));
        shared.downcast_ref().expect("a workload shares one type")
    }

    /// Chooses the key of the next call.
    pub fn choose(&self, rng: &mut Rng) -> String {
        let total = self.weights.last().copied().unwrap_or(1.0);
        let at = rng.f64() * total;
        let place = self.weights.partition_point(|sum| *sum <= at).min(self.calls.len() - 1);
        let before = self.calls[place].fetch_add(1, Ordering::Relaxed);
        self.key(place, before / self.per_key)
    }

    /// A call on this key has had no effect, and does not count. So a key outlasts an outage, and
    /// clients then read what they have written before it.
    pub fn give_back(&self, key: &str) {
        let numbers = key.strip_prefix(&self.name).and_then(|rest| rest.split_once('.'));
        let Some((Ok(place), Ok(life))) = numbers.map(|it| (it.0.parse(), it.1.parse::<u64>()))
        else {
            return;
        };
        // Its first call stays, so that the key is among those that were used.
        let one_less = |calls: u64| {
            calls.checked_sub(1).filter(|it| it / self.per_key == life && it % self.per_key > 0)
        };
        if let Some(calls) = self.calls.get::<usize>(place) {
            let _ = calls.try_update(Ordering::Relaxed, Ordering::Relaxed, one_less);
        }
    }

    /// Every key that was chosen so far.
    #[must_use]
    pub fn used(&self) -> Vec<String> {
        let of_place = |(place, calls): (usize, &AtomicU64)| {
            let lives = calls.load(Ordering::Relaxed).div_ceil(self.per_key);
            (0..lives).map(move |life| self.key(place, life))
        };
        self.calls.iter().enumerate().flat_map(of_place).collect()
    }

    fn key(&self, place: usize, life: u64) -> String {
        format!("{}{place}.{life}", self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_makes_room_for_a_new_one_after_its_calls() {
        let keys = Keys::new("k", 1, Skew(0.0), 3);
        let mut rng = Rng::with_seed(1);
        let chosen: Vec<String> = (0..7).map(|_| keys.choose(&mut rng)).collect();
        assert_eq!(chosen, ["k0.0", "k0.0", "k0.0", "k0.1", "k0.1", "k0.1", "k0.2"]);
        assert_eq!(keys.used(), ["k0.0", "k0.1", "k0.2"]);
    }

    #[test]
    fn calls_without_an_effect_do_not_use_up_a_key() {
        let (keys, mut rng) = (Keys::new("k", 1, Skew(0.0), 3), Rng::with_seed(1));
        (0..50).for_each(|_| keys.give_back(&keys.choose(&mut rng)));
        assert_eq!([(); 3].map(|()| keys.choose(&mut rng)), ["k0.0", "k0.0", "k0.1"]);
    }

    #[test]
    fn skew_prefers_the_first_keys() {
        let keys = Keys::new("k", 10, Skew(1.0), u64::MAX);
        let mut rng = Rng::with_seed(1);
        for _ in 0..10_000 {
            keys.choose(&mut rng);
        }
        let of = |place: usize| keys.calls[place].load(Ordering::Relaxed);
        // Under Zipf's law, the first place gets 1/2.93 of all calls, and the last a tenth of that.
        assert!((3200..3650).contains(&of(0)), "{}", of(0));
        assert!((250..450).contains(&of(9)), "{}", of(9));
    }
}
