//! Finds periods in which no write succeeded, from the writes of the probe.
//!
//! Only the times of acknowledgements count, not those of sending. A write may be sent before a
//! partition starts and be acknowledged after that, and then a client did get a response at that
//! time.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Sample {
    /// When the write was sent, in nanoseconds since the start of the run.
    pub sent: u64,
    /// When its result was known.
    pub known: u64,
    /// The node that it was sent to.
    pub node: usize,
    /// Whether the write was acknowledged.
    pub ok: bool,
}

/// A period without a successful write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Window {
    /// The start: when the last write before it was acknowledged, or the first of all was sent, in
    /// nanoseconds since the start of the run.
    pub from: u64,
    /// The end: when the next write was acknowledged, or the last of all was given up.
    pub to: u64,
    /// Whether a write succeeded afterwards.
    pub ended: bool,
}

/// The periods longer than `limit` in which no node acknowledged a write. If only some nodes are
/// cut off, there is none.
#[must_use]
pub fn windows(samples: &[Sample], limit: u64) -> Vec<Window> {
    let Some(first) = samples.iter().map(|sample| sample.sent).min() else { return Vec::new() };
    let mut acknowledged: Vec<u64> = samples.iter().filter(|s| s.ok).map(|s| s.known).collect();
    acknowledged.sort_unstable();
    let (mut windows, mut last, never) = (Vec::new(), first, acknowledged.is_empty());
    for known in acknowledged {
        if known.saturating_sub(last) > limit {
            windows.push(Window { from: last, to: known, ended: true });
        }
        last = last.max(known);
    }
    // The probe stops after its last write was sent, but the response to that write may take
    // longer.
    let asked = samples.iter().map(|sample| sample.sent).max().unwrap_or(last);
    let given_up = samples.iter().map(|sample| sample.known).max().unwrap_or(last);
    if asked.saturating_sub(last) > limit || never && given_up > last {
        windows.push(Window { from: last, to: given_up, ended: false });
    }
    windows
}

/// How long writes have to succeed, ns, and how many, to be steady.
const STEADY: u64 = 500_000_000;
const STEADY_WRITES: usize = 3;

/// Whether writes go on succeeding: one that was sent at `since` or later ends a series of
/// acknowledgements of which none came more than `pause` after the one before.
pub(super) fn is_steady(mut acknowledged: Vec<Sample>, since: u64, pause: u64) -> bool {
    acknowledged.sort_unstable_by_key(|sample| sample.known);
    let series = acknowledged.chunk_by(|one, next| next.known - one.known <= pause).next_back();
    series.is_some_and(|series| {
        series.len() >= STEADY_WRITES
            && series[series.len() - 1].known - series[0].known >= STEADY
            && series.iter().any(|sample| sample.sent >= since)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;
    const LIMIT: u64 = 150 * MS;

    fn at(sent: u64, known: u64, ok: bool) -> Sample {
        Sample { sent: sent * MS, known: known * MS, node: 0, ok }
    }

    fn window(from: u64, to: u64, ended: bool) -> Window {
        Window { from: from * MS, to: to * MS, ended }
    }

    /// A write every 50 ms. Those in `fails` are given up after 300 ms.
    fn steady(n: u64, fails: std::ops::Range<u64>) -> Vec<Sample> {
        let one = |i: u64| {
            if fails.contains(&i) {
                at(i * 50, i * 50 + 300, false)
            } else {
                at(i * 50, i * 50 + 2, true)
            }
        };
        (0..n).map(one).collect()
    }

    #[test]
    fn writes_are_steady_only_as_a_series_that_reaches_the_present() {
        let is = |times: &[u64], since: u64| {
            let all = times.iter().map(|sent| at(*sent, sent + 2, true)).collect();
            is_steady(all, since * MS, 1_000 * MS)
        };
        assert!(is(&[0, 300, 600], 500));
        assert!(!is(&[0, 300, 600], 700), "they have stopped");
        assert!(!is(&[600], 500) && !is(&[590, 600, 610], 500), "too few, or too short");
        assert!(!is(&[0, 300, 600, 2_000, 4_000, 6_000], 500), "single writes, seconds apart");
    }

    #[test]
    fn a_node_that_is_cut_off_alone_makes_nothing_unavailable() {
        let cut = steady(40, 0..40).into_iter().map(|sample| Sample { node: 1, ..sample });
        let samples: Vec<Sample> = steady(40, 0..0).into_iter().chain(cut).collect();
        assert_eq!(windows(&samples, LIMIT), []);
    }

    #[test]
    fn a_window_lasts_from_the_last_acknowledgement_to_the_next() {
        assert_eq!(windows(&steady(40, 10..20), LIMIT), [window(452, 1002, true)]);
    }

    #[test]
    fn a_write_sent_before_and_acknowledged_behind_ends_a_window_when_it_is_acknowledged() {
        let mut samples = steady(40, 10..20);
        // Sent 500 ms after the start, during a partition; delayed, and acknowledged at 780 ms.
        samples[10] = at(500, 780, true);
        assert_eq!(windows(&samples, LIMIT), [window(452, 780, true), window(780, 1002, true)]);
    }

    #[test]
    fn answers_that_are_late_but_steady_are_no_window() {
        let samples: Vec<Sample> = (0..40).map(|i| at(i * 50, i * 50 + 280, true)).collect();
        // The time before the first acknowledgement is still a window, although later ones are
        // regular.
        assert_eq!(windows(&samples, LIMIT), [window(0, 280, true)]);
    }

    #[test]
    fn a_window_that_never_ends_ends_with_the_last_attempt_and_says_so() {
        assert_eq!(windows(&steady(40, 10..40), LIMIT), [window(452, 2250, false)]);
    }

    #[test]
    fn where_nothing_ever_succeeded_the_whole_time_is_one_window_however_short() {
        assert_eq!(windows(&steady(40, 0..40), LIMIT), [window(0, 2250, false)]);
        assert_eq!(windows(&steady(1, 0..1), LIMIT), [window(0, 300, false)]);
        assert_eq!(windows(&[], LIMIT), []);
    }

    #[test]
    fn the_last_write_alone_says_nothing_when_asking_ended_before_its_answer() {
        assert_eq!(windows(&steady(40, 39..40), LIMIT), []);
    }
}
