//! Whether a cluster or its host is to blame for a time over a limit. Pure.

use raftq_common::ledger::Outcome;
use raftq_harness::starvation::Starved;

/// A time over the limit is a violation, unless a starved host can explain it.
pub(super) fn weigh(
    sentence: String,
    took: u64,
    limit: u64,
    starved: &Starved,
) -> (Outcome, String) {
    if starved.starved_ns > 0 && starved.explains(took, limit) {
        return (Outcome::Missing, format!("{sentence}, but {starved}"));
    }
    (Outcome::Violated, sentence)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Outcome::{Missing, Violated};

    #[test]
    fn the_host_is_blamed_only_if_it_was_starved_for_all_the_time_over_the_limit() {
        for (took, starved_ns, expected) in [
            (10, 0, Violated),
            (20, 0, Violated),
            (20, 9, Violated),
            (20, 10, Missing),
            (20, 20, Missing),
        ] {
            let starved = Starved { of_ns: took, starved_ns, ..Starved::default() };
            let (verdict, detail) = weigh("late".into(), took, 10, &starved);
            assert_eq!(verdict, expected, "{starved:?}");
            let has_figures = detail.starts_with("late, but the host was starved for");
            assert_eq!(has_figures, expected == Missing, "{detail}");
        }
    }
}
