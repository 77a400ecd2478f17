//! What a violation means to the users of a system, and which of several is the worst.

use raftq_core::wire::Invariant;

/// The checks and invariants with their harm, the worst first: what clients have lost, what they
/// have seen, what only messages show, and what may pass with time.
const HARMS: &[(&str, &str)] = &[
    ("nothing_stored", "the nodes store nothing, so a restart loses their data"),
    ("data", "all data was lost"),
    ("durable", "acknowledged writes were lost"),
    ("replicas", "the nodes ended with different data"),
    ("lock", "two clients held a lock at once, or a lease ended early"),
    ("isolation", "transactions were not isolated"),
    ("ids", "ids were not unique, or not in order"),
    ("queue", "a queue lost, repeated, reordered or invented elements"),
    ("linearizable", "clients saw stale or impossible values"),
    ("set", "a read missed acknowledged writes, or had impossible ones"),
    ("append", "a list lost, repeated or reordered its elements"),
    ("counter", "a counter had an impossible value"),
    ("stale-reads", "a read returned a value that was never written"),
    ("watch", "a watch missed, repeated or reordered changes"),
    ("leader_completeness", "committed entries were lost"),
    ("log_matching", "two nodes have different entries at the same index and term"),
    ("election_safety", "two nodes led in the same term"),
    ("leader_append_only", "a leader replaced entries of its own log"),
    ("keeps_entries", "a node lost entries that it had acknowledged"),
    ("majority_commits", "a leader committed entries without a majority"),
    ("majority_elects", "a node led without the votes of a majority"),
    ("commits_own_term", "a leader committed an entry of an earlier term by counting its copies"),
    ("one_vote", "a node voted twice in one term"),
    ("votes_up_to_date", "a node voted for a candidate whose log was behind"),
    ("accepts_match", "a follower accepted entries that do not follow its log"),
    ("accepts_leader", "a follower accepted entries from a node that was not its leader"),
    ("terms_hold", "a node went back to an earlier term"),
    ("one_change", "a leader changed the members before its last change was committed"),
    ("invariants", "the nodes broke a rule of Raft"),
    ("processes", "a node crashed"),
    ("settings", "a node did not start with a setting that its adapter lists"),
    ("recovers", "the cluster did not take writes again after the faults had ended"),
    ("rejoins", "a node did not rejoin the cluster"),
    ("progress", "a majority that was connected took no writes"),
    ("leader_reacts", "a leader ignored refusals or a later term"),
    ("available", "writes failed for longer than the scenario allows"),
    ("downtime", "the application was down for longer than its limit"),
    ("elections", "there were more elections than the scenario allows"),
];

/// For the check of a workload that the table does not have.
const OTHER: &str = "clients saw results that the system's promises rule out";

/// What a violation means. Worse ones are smaller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Harm {
    rank: usize,
    /// A clause, such as `acknowledged writes were lost`.
    pub text: &'static str,
}

impl Harm {
    /// The harm of a check or an invariant. Its name may go on, as in `processes:server.py:apply`.
    #[must_use]
    pub fn of(name: &str) -> Self {
        let name = name.split(':').next().unwrap_or(name).replace(' ', "-");
        let rank_of = |name: &str| HARMS.iter().position(|(own, _)| *own == name);
        rank_of(&name).map_or_else(
            || Self { rank: rank_of("watch").unwrap_or_default(), text: OTHER },
            |rank| Self { rank, text: HARMS[rank].1 },
        )
    }

    /// The worst harm of these checks and invariants.
    pub fn worst<'n>(names: impl IntoIterator<Item = &'n str>) -> Option<Self> {
        names.into_iter().map(Self::of).min()
    }

    /// Whether only the messages between the nodes show a violation with this name.
    #[must_use]
    pub fn is_on_wire(name: &str) -> bool {
        name == "invariants" || Invariant::ALL.iter().any(|invariant| invariant.word() == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_invariant_and_each_workload_has_its_own_harm() {
        let workloads = raftq_harness::workloads::ALL.iter();
        let checks = workloads.map(|workload| workload.description().check.word());
        for name in checks.chain(Invariant::ALL.map(Invariant::word)) {
            assert_ne!(Harm::of(name).text, OTHER, "{name}");
        }
    }

    #[test]
    fn lost_data_is_worse_than_the_invariant_that_shows_it_first() {
        let worst = Harm::worst(["one_vote", "processes:a.py:load", "data", "stale reads"]);
        assert_eq!(worst.map(|harm| harm.text), Some("all data was lost"));
        assert!(Harm::of("processes:a.py:load") < Harm::of("recovers"));
    }
}
