//! Whether a cluster or its host is to blame for a time over a limit. Pure.

use raftq_harness::starvation::Starved;
use raftq_results::verdicts::CheckVerdict;

/// A time over the limit is a violation, unless a starved host can explain it.
pub(super) fn weigh(
    sentence: String,
    took: u64,
    limit: u64,
    starved: &Starved,
) -> (CheckVerdict, String) {
    if starved.starved_ns > 0 && starved.explains(took, limit) {
        return (CheckVerdict::Undecided, format!("{sentence}, but {starved}"));
    }
    (CheckVerdict::Violated, sentence)
}
