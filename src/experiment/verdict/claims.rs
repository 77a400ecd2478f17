//! What nodes have repeatedly reported about leading. One response alone proves nothing: it may mix
//! the role of one moment with the term of another.

use crate::results::facts::ReportedRole;
use crate::results::sampler::Reported;
use std::collections::BTreeMap;

/// A claim counts from this many responses in a row.
const REPEATED: u32 = 3;

fn is_claim(one: &Reported) -> bool {
    one.role == ReportedRole::Leader && one.times >= REPEATED
}

/// The node that began last to claim that it leads, and its term.
pub(crate) fn last_leader(reported: &[Reported]) -> Option<(usize, Option<u64>)> {
    reported.iter().rfind(|one| is_claim(one)).map(|one| (one.node, one.term))
}

/// Describes two nodes that have claimed to lead in one term, if there are any.
pub(super) fn two_leaders(reported: &[Reported]) -> Option<String> {
    let (mut leaders, mut terms) = (BTreeMap::new(), BTreeMap::new());
    for one in reported {
        let Some(term) = one.term.filter(|term| *term > 0) else { continue };
        // A node that has lost its data is not bound by its votes, and terms may be used again.
        if terms.insert(one.node, term).is_some_and(|before| before > term) {
            leaders.clear();
        }
        let first = if is_claim(one) { *leaders.entry(term).or_insert(one) } else { continue };
        if first.node != one.node {
            return Some(format!(
                "election_safety: n{} and n{} both led in term {term}, as they reported in {} and \
                 {} responses in a row when they were asked",
                first.node + 1,
                one.node + 1,
                first.times,
                one.times
            ));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Nanos;

    fn found(all: &[(usize, u64, u32)]) -> bool {
        let one = |&(node, term, times)| Reported {
            at: Nanos::ZERO,
            node,
            role: ReportedRole::Leader,
            term: Some(term),
            times,
        };
        two_leaders(&all.iter().map(one).collect::<Vec<_>>()).is_some()
    }

    #[test]
    fn only_repeated_claims_of_one_term_are_a_violation() {
        assert!(found(&[(0, 2, 9), (1, 2, 3)]));
        assert!(!found(&[(0, 2, 9), (1, 2, 2)]), "it may mix two moments");
        assert!(!found(&[(0, 2, 9), (1, 3, 9), (0, 2, 9)]));
        assert!(!found(&[(0, 2, 9), (1, 3, 9), (1, 2, 9)]), "it has lost its data");
    }
}
