//! Pauses the clients and the probe. They wait before they stamp an operation, and the pauses are
//! recorded, so that none counts as a time in which the system did not respond.

use crate::clock::now;
use raftq_common::time::Nanos;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// No operation begins as long as any [`Closed`] of it exists.
#[derive(Clone, Debug, Default)]
pub struct Gate(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    holders: usize,
    /// At most one for each step of a run.
    pauses: Vec<(Duration, Duration)>,
}

/// Keeps a gate closed.
#[derive(Debug)]
pub struct Closed(Gate);

/// When a gate was closed, in order, in nanoseconds of the run's clock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pauses(pub Vec<(u64, u64)>);

impl Gate {
    /// Closes it until the result is dropped.
    #[must_use]
    pub fn close(&self) -> Closed {
        let mut state = self.state();
        if state.holders == 0 {
            state.pauses.push((now(), Duration::MAX));
        }
        state.holders += 1;
        Closed(self.clone())
    }

    /// Whether operations have to wait.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.state().holders > 0
    }

    pub(super) fn pauses(&self, epoch: Duration) -> Pauses {
        let t = |at: Duration| Nanos::from(at.saturating_sub(epoch)).0;
        Pauses(self.state().pauses.iter().map(|&(from, to)| (t(from), t(to))).collect())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Closed {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.holders -= 1;
        if let (0, Some((_, to))) = (state.holders, state.pauses.last_mut()) {
            *to = now();
        }
    }
}

impl Pauses {
    /// Their total length between two times.
    #[must_use]
    pub fn within(&self, from: u64, to: u64) -> u64 {
        self.0.iter().map(|&(begin, end)| end.min(to).saturating_sub(begin.max(from))).sum()
    }

    /// The parts of a period that are in no pause.
    pub(super) fn outside(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, u64)> {
        let begins = std::iter::once(from).chain(self.0.iter().map(move |it| it.1.max(from)));
        let ends = self.0.iter().map(move |it| it.0.min(to)).chain([to]);
        begins.zip(ends).filter(|(begin, end)| begin < end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_is_split_at_pauses() {
        let pauses = Pauses(vec![(1, 2), (4, 6), (7, 9), (20, u64::MAX)]);
        assert_eq!(pauses.outside(5, 12).collect::<Vec<_>>(), [(6, 7), (9, 12)]);
        assert_eq!((pauses.within(5, 12), pauses.within(19, 22)), (3, 2));
    }
}
