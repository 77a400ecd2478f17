//! Sets that depend on the leader: `leader`, `followers`, `minority`, `majority`, and `random`
//! ones.
//!
//! They are determined when a rule becomes active, and stay the same until it ends (`binding.rs`).
//! A rule file is compiled with an example of a leader to find its mistakes.

use super::links::Bits;
use super::raft_conditions::{OpenSet, OpenWord, Pick, ResolvedSides, RoleWord};
use crate::packet::NodeId;

/// The word for the leader at any time.
pub(crate) const CURRENT_LEADER: &str = "current leader";

/// The lowest `n` of these bits.
pub(crate) fn lowest(n: u32, bits: Bits) -> Bits {
    bits & !(0..n.min(Bits::BITS)).fold(bits, |rest, _| rest & rest.wrapping_sub(1))
}

impl Pick {
    /// Draws `n` of these nodes; none if there are fewer.
    pub(crate) fn draw(self, from: Bits, n: u32) -> Bits {
        let count = from.count_ones();
        if n > count {
            return 0;
        }
        let first = lowest(n, Bits::MAX);
        let fits = (self.places & lowest(count, Bits::MAX)).count_ones() == n;
        let nodes = self.at(if fits { self.places } else { first }, from);
        // If there are not enough nodes for all groups, the groups share nodes.
        let free = from & !self.taken;
        if nodes & self.taken != 0 && free.count_ones() >= n { self.at(first, free) } else { nodes }
    }

    /// The nodes at these places of the order that the choice determines.
    fn at(self, places: Bits, mut from: Bits) -> Bits {
        let (mut chosen, mut choice) = (0, self.choice);
        for place in 0..places.bit_width() {
            let skip = choice % u64::from(from.count_ones());
            let mut rest = from;
            for _ in 0..skip {
                rest &= rest - 1;
            }
            let one = rest.isolate_lowest_one();
            chosen |= if places >> place & 1 == 1 { one } else { 0 };
            from &= !one;
            choice = choice.rotate_right(17).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        }
        chosen
    }
}

impl RoleWord {
    /// The nodes of the word if `leader` leads; `None` if only an event defines it.
    pub(crate) fn bits(
        self,
        leader: NodeId,
        pick: Pick,
        all: Bits,
        learners: Bits,
    ) -> Option<Bits> {
        let leader = all & (1 << leader.0);
        // The leader with as many other voters as still form no majority.
        let minority = || {
            let voters = all & !learners;
            let others = (voters.count_ones().saturating_sub(1) / 2).saturating_sub(1);
            leader | pick.draw(voters & !leader, others)
        };
        Some(match self {
            Self::Leader => leader,
            Self::Followers => all & !leader,
            Self::Minority => minority(),
            Self::Majority => all & !minority(),
            Self::Random(n) => pick.draw(all, n),
            Self::RandomFollowers(n) => pick.draw(all & !leader, n),
            Self::Candidate | Self::CurrentLeader => return None,
        })
    }

    /// Whether any nodes will do.
    pub(crate) fn is_drawn(self) -> bool {
        matches!(self, Self::Random(_) | Self::RandomFollowers(_))
    }

    /// Reads a word of rule files; `None` if it is not about roles.
    pub(crate) fn parse(word: &str) -> Option<Self> {
        Some(match word {
            "leader" => Self::Leader,
            "followers" => Self::Followers,
            "candidate" | "candidates" => Self::Candidate,
            "minority" => Self::Minority,
            "majority" => Self::Majority,
            CURRENT_LEADER => Self::CurrentLeader,
            "random" => Self::Random(1),
            "random follower" => Self::RandomFollowers(1),
            _ => {
                let (n, of) = match word.strip_prefix("random ")?.split_once(' ') {
                    Some((n, of)) => (n, Some(of)),
                    None => (word.strip_prefix("random ")?, None),
                };
                match of {
                    None | Some("of any") => Self::Random(n.parse().ok()?),
                    Some("followers" | "follower" | "of followers") => {
                        Self::RandomFollowers(n.parse().ok()?)
                    }
                    Some(_) => return None,
                }
            }
        })
    }

    /// The word as it is printed.
    pub(crate) fn shown(self) -> String {
        match self {
            Self::Leader => "leader".to_owned(),
            Self::Followers => "followers".to_owned(),
            Self::Candidate => "candidate".to_owned(),
            Self::Minority => "minority".to_owned(),
            Self::Majority => "majority".to_owned(),
            Self::CurrentLeader => CURRENT_LEADER.to_owned(),
            Self::Random(n) => format!("random {n}"),
            Self::RandomFollowers(n) => format!("random {n} followers"),
        }
    }
}

impl OpenWord {
    /// Whether it stands for a group of random followers.
    pub(crate) fn is_group(self) -> bool {
        matches!(self.word, RoleWord::RandomFollowers(_)) && self.pick.is_some()
    }
}

impl OpenSet {
    /// The nodes of the set, without `rest`. If the leader is unknown, words that depend on it mean
    /// no nodes.
    #[must_use]
    pub fn bits(&self, meant: &ResolvedSides, all: Bits) -> Bits {
        let (named, all) =
            (self.named & (all | self.clients), all & !self.clients & !meant.left_out);
        let one = |node: Option<NodeId>| node.map_or(0, |node| all & (1 << node.0));
        let word = |open: &OpenWord| match (open.word, meant.leader) {
            (RoleWord::Candidate, _) => one(meant.candidate),
            (RoleWord::CurrentLeader, _) => one(meant.current),
            (word, leader) => {
                // Words that do not depend on the leader get any node as leader.
                let needs_none = matches!(word, RoleWord::Random(_));
                let leader = leader.or(needs_none.then_some(NodeId(0)));
                let pick = open.pick.unwrap_or(Pick { choice: meant.choice, ..Pick::default() });
                leader.and_then(|leader| word.bits(leader, pick, all, meant.learners)).unwrap_or(0)
            }
        };
        self.words.iter().fold(named, |bits, one| bits | word(one))
    }

    /// All nodes that it may mean at any time.
    pub(crate) fn possible(&self, all: Bits) -> Bits {
        if self.rest || !self.words.is_empty() { all | self.named } else { self.named }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The nodes of a word if node 1 leads.
    fn word(text: &str, choice: u64, all: Bits) -> Option<Bits> {
        RoleWord::parse(text)?.bits(NodeId(1), Pick { choice, ..Pick::default() }, all, 0)
    }

    #[test]
    fn groups_share_nodes_only_where_there_are_too_few() {
        for choice in 0..50 {
            let drawn = |skip: u32, n| {
                let places = lowest(n, Bits::MAX << skip);
                Pick { choice, places, ..Pick::default() }.draw(0b11111, n)
            };
            assert_eq!(drawn(0, 2) & drawn(2, 3), 0);
            assert_eq!(drawn(0, 2) | drawn(2, 3), 0b11111);
            assert_eq!((drawn(4, 2).count_ones(), drawn(4, 6)), (2, 0));
        }
    }

    #[test]
    fn a_minority_has_the_leader_and_its_majority_has_the_rest() {
        for n in 3..9_u32 {
            let all: Bits = (1 << n) - 1;
            for choice in 0..50 {
                let minority = word("minority", choice, all).expect("a word");
                let majority = word("majority", choice, all).expect("a word");
                assert_eq!(minority.count_ones(), (n - 1) / 2);
                assert!(minority & 2 != 0, "the leader is in it");
                assert_eq!(minority | majority, all);
                assert_eq!(minority & majority, 0);
            }
        }
    }

    #[test]
    fn a_majority_is_one_of_the_voters() {
        for (all, learners) in [(0b1_1111, 0b1_0000), (0b1_1111, 0b1_1000), (0b111_1111, 0b101)] {
            for choice in 0..50 {
                let pick = Pick { choice, ..Pick::default() };
                let majority = RoleWord::Majority.bits(NodeId(1), pick, all, learners);
                let membership = crate::membership::Membership::of(all & !learners);
                assert!(membership.is_quorum(majority.expect("a word")), "{majority:?}");
            }
        }
    }

    #[test]
    fn as_many_random_nodes_as_are_asked_for() {
        for choice in 0..50 {
            let word = |text| word(text, choice, 0b11111);
            assert_eq!(word("random 3").map(Bits::count_ones), Some(3));
            let followers = word("random 2 followers").expect("a word");
            assert_eq!((followers.count_ones(), followers & 2), (2, 0));
            assert_eq!(word("random 4 followers"), Some(0b11101));
            assert_eq!(word("random 5 followers"), Some(0), "there are four");
            assert_eq!(word("random 0"), Some(0));
            for wrong in ["random x", "random 2 leaders", "randomly", "random 2 followers 1"] {
                assert_eq!(word(wrong), None, "{wrong}");
            }
        }
    }

    #[test]
    fn a_random_node_is_the_same_for_the_same_choice_and_any_for_others() {
        let random = |choice| word("random", choice, 0b111);
        assert_eq!(random(5), random(5));
        let all: std::collections::HashSet<_> = (0..20).map(random).collect();
        assert_eq!(all.len(), 3);
    }
}
