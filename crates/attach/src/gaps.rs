//! Gaps that counters show, and when these counters grew.

use raftq_core::engine::counters::Counters;
use raftq_datapath::arrived::Arrived;
use raftq_kernel::queue::losses::Losses;

/// A counter of packets or reports that raftq missed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Counter {
    Lost,
    Overflow,
    Leaked,
    SilenceLeaked,
    Unreported,
    NotCopied,
}

const COUNTERS: usize = Counter::NotCopied as usize + 1;

/// When each counter grew, as far as regular readings show. Times are seconds on the rules' clock.
#[derive(Clone, Debug, Default)]
pub struct Growth {
    /// The time of the last reading.
    read_s: f64,
    /// The last value of each counter, the last time at which it was 0, and the first time at which
    /// it had that value.
    counters: [(u64, f64, f64); COUNTERS],
}

impl Growth {
    /// For counters that were 0 at this time.
    #[must_use]
    pub fn since(read_s: f64) -> Self {
        Self { read_s, ..Self::default() }
    }

    /// Reads the counters.
    pub fn read(&mut self, now_s: f64, all: &Counters, losses: Losses, copies: Option<&Arrived>) {
        let values: [u64; COUNTERS] = [
            losses.queue_dropped + losses.user_dropped,
            all.totals.overflow.get(),
            all.rules.iter().map(|rule| rule.leaked.get()).sum(),
            all.totals.silence_leaked.get(),
            all.totals.unreported.get(),
            copies.map_or(0, Arrived::missed),
        ];
        for ((last, from_s, to_s), value) in self.counters.iter_mut().zip(values) {
            if value != *last {
                *from_s = if *last == 0 { self.read_s } else { *from_s };
                (*last, *to_s) = (value, now_s);
            }
        }
        self.read_s = now_s;
    }

    /// The times between which a counter grew.
    pub(super) fn span(&self, counter: Counter) -> (f64, f64) {
        let (_, from_s, to_s) = self.counters[counter as usize];
        (from_s, to_s)
    }
}
