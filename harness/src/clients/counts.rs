//! Counts the results of clients' operations.

use crate::history::{Function, Kind};
use crate::workloads::Outcome;
use hdrhistogram::Histogram;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The most different errors that are counted separately. A system may put a new number into each
/// error.
const ERRORS_MAX: usize = 32;

/// The name for all further errors.
const OTHERS: &str = "other errors";

/// The results of all calls so far.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Counts {
    /// Operations by function: answered, certainly not done, unknown.
    pub calls: BTreeMap<String, [u64; 3]>,
    /// The median time of answered calls, in microseconds.
    pub p50_us: u64,
    /// The 99th percentile, in microseconds.
    pub p99_us: u64,
    /// The slowest answered call, in microseconds.
    pub max_us: u64,
    /// The reasons for failed calls, and how often each occurred, including failed connections to
    /// nodes.
    pub errors: BTreeMap<String, u64>,
    /// Lines that are missing from the history because they could not be written.
    pub unrecorded: u64,
}

impl Counts {
    /// The number of operations that were answered, certainly not done, and unknown, over all
    /// functions.
    #[must_use]
    pub fn totals(&self) -> [u64; 3] {
        self.calls
            .values()
            .fold([0; 3], |sum, one| [sum[0] + one[0], sum[1] + one[1], sum[2] + one[2]])
    }

    /// The most frequent error.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        self.errors.iter().max_by_key(|(_, count)| **count).map(|(why, _)| why.as_str())
    }
}

/// The counts of one client, or of all that have ended.
#[derive(Debug)]
pub(super) struct Tally {
    calls: BTreeMap<String, [u64; 3]>,
    latency: Histogram<u64>,
    errors: BTreeMap<String, u64>,
}

impl Tally {
    pub(super) fn new() -> Self {
        let latency = Histogram::new(3).expect("three digits are possible");
        Self { calls: BTreeMap::new(), latency, errors: BTreeMap::new() }
    }

    /// Counts an operation with its duration, unless its client chose that. Returns whether it was
    /// answered.
    pub(super) fn call(&mut self, f: Function, outcome: &Outcome, took: Option<Duration>) -> bool {
        let column = match outcome.kind {
            Kind::Ok | Kind::Invoke => 0,
            Kind::Fail => 1,
            Kind::Info => 2,
        };
        self.calls.entry(f.word().to_owned()).or_default()[column] += 1;
        if let Some(why) = &outcome.error {
            self.error(why, 1);
        }
        if let Some(took) = took.filter(|_| column == 0) {
            // Cannot fail in practice: the histogram grows as needed.
            let _ = self.latency.record(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
        }
        column == 0
    }

    /// Counts an error that occurred `times` times.
    pub(super) fn error(&mut self, why: &str, times: u64) {
        let known = self.errors.len() < ERRORS_MAX || self.errors.contains_key(why);
        *self.errors.entry(if known { why } else { OTHERS }.to_owned()).or_default() += times;
    }

    pub(super) fn add(&mut self, other: Self) {
        for (name, counts) in other.calls {
            let sum = self.calls.entry(name).or_default();
            for (sum, count) in sum.iter_mut().zip(counts) {
                *sum += count;
            }
        }
        for (why, times) in other.errors {
            self.error(&why, times);
        }
        let _ = self.latency.add(&other.latency);
    }

    pub(super) fn counts(&self, unrecorded: u64) -> Counts {
        let at = |quantile| self.latency.value_at_quantile(quantile);
        Counts {
            calls: self.calls.clone(),
            p50_us: at(0.5),
            p99_us: at(0.99),
            max_us: self.latency.max(),
            errors: self.errors.clone(),
            unrecorded,
        }
    }
}
