//! Finds the leader of a cluster from what its members answer at their URLs. Pure.

use raftq_harness::system::NodeStatus;
use std::collections::BTreeMap;

/// The latest answer from one URL.
#[derive(Debug, Clone, Default)]
pub(super) struct Claim {
    /// The members that name this URL to clients, counted from 0.
    pub(super) named_by: Vec<usize>,
    /// The id of the member that answered last.
    pub(super) member: Option<String>,
    /// The status in its response, if that came within the last second.
    pub(super) status: Option<NodeStatus>,
}

/// The latest answers from all URLs.
#[derive(Debug, Clone, Default)]
pub(super) struct Claims {
    /// The id of each member, as it is in the list of members.
    pub(super) ids: Vec<Option<String>>,
    pub(super) answers: Vec<Claim>,
}

impl Claims {
    /// The member that answers at a URL; `None` if that is not certain.
    pub(super) fn speaker(&self, url: usize) -> Option<usize> {
        let Claim { named_by, member, .. } = &self.answers[url];
        if let Some(known) = self.with_id(member.as_ref()) {
            return Some(known);
        }
        let [only] = named_by.as_slice() else { return None };
        // Without listed ids the URL identifies the member, unless the same one answers at another
        // URL.
        let is_elsewhere = |(i, other): (usize, &Claim)| i != url && other.member == *member;
        let is_twice = member.is_some() && self.answers.iter().enumerate().any(is_elsewhere);
        let is_listed = member.is_some() && self.ids[*only].is_some();
        (!is_twice && !is_listed).then_some(*only)
    }

    /// The leader of the highest term that a member reports. `None` if reports differ, or name an
    /// unknown member.
    pub(super) fn leader(&self) -> Option<usize> {
        let mut claims = Vec::new();
        for (url, answer) in self.answers.iter().enumerate() {
            let Some(status) = &answer.status else { continue };
            let term = status.term.unwrap_or(0);
            if status.leads {
                claims.push((term, self.speaker(url)));
                continue;
            }
            // A leader that can be asked has to report it itself: others follow a dead one for a
            // while.
            let leader = self.with_id(status.leader.as_ref());
            let is_asked = |leader| (0..self.answers.len()).any(|url| self.speaker(url) == leader);
            if leader.is_some() && !is_asked(leader) {
                claims.push((term, leader));
            }
        }
        let last = claims.iter().map(|(term, _)| *term).max()?;
        let mut of_last = claims.iter().filter(|(term, _)| *term == last).map(|(_, who)| *who);
        let first = of_last.next()?;
        first.filter(|_| of_last.all(|other| other == first)).or_else(|| self.leader_of_majority())
    }

    /// Without terms, only the others show which of two leaders is cut off.
    fn leader_of_majority(&self) -> Option<usize> {
        let all = self.answers.iter().enumerate();
        let known: BTreeMap<usize, &NodeStatus> =
            all.filter_map(|(url, it)| self.speaker(url).zip(it.status.as_ref())).collect();
        let has_majority = |own: &NodeStatus| {
            let follows = |it: &&&NodeStatus| it.leader.is_some() && it.leader == own.member;
            known.values().filter(follows).count() * 2 > self.ids.len()
        };
        let mut leaders = known.iter().filter(|(_, it)| it.leads && it.term.is_none());
        leaders.find(|(_, it)| has_majority(it)).map(|(member, _)| *member)
    }

    /// A URL at which a node responds that is no member, while members respond at others.
    pub(super) fn stranger(&self) -> Option<usize> {
        let is_member = |it: &Claim| self.with_id(it.member.as_ref()).is_some();
        let are_known = self.ids.iter().all(Option::is_some) && self.answers.iter().any(is_member);
        self.answers.iter().position(|it| are_known && it.member.is_some() && !is_member(it))
    }

    fn with_id(&self, id: Option<&String>) -> Option<usize> {
        id.and_then(|id| self.ids.iter().position(|own| own.as_ref() == Some(id)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The member `id` answers at a URL that the members `named_by` name: its leader, and its term.
    fn says(named_by: &[usize], id: &str, leader: &str, term: u64) -> Claim {
        let status = NodeStatus {
            response: String::new(),
            leads: id == leader,
            leader: Some(leader.into()),
            member: Some(id.into()),
            term: Some(term),
            index: None,
        };
        Claim { named_by: named_by.into(), member: Some(id.into()), status: Some(status) }
    }

    fn claims(ids: [Option<&str>; 3], answers: Vec<Claim>) -> Claims {
        Claims { ids: ids.map(|id| id.map(str::to_owned)).into(), answers }
    }

    const IDS: [Option<&str>; 3] = [Some("a"), Some("b"), Some("c")];

    const NONE: [Option<&str>; 3] = [None; 3];

    #[test]
    fn a_member_is_known_by_its_id_and_not_by_the_url() {
        let one_url = claims(IDS, vec![says(&[0, 1, 2], "a", "a", 2)]);
        assert_eq!((one_url.speaker(0), one_url.leader()), (Some(0), Some(0)));
        let swapped =
            vec![says(&[0], "b", "b", 2), says(&[1], "a", "b", 2), says(&[2], "c", "b", 2)];
        assert_eq!(claims(IDS, swapped).leader(), Some(1));
    }

    #[test]
    fn a_leader_that_cannot_be_asked_is_known_from_those_that_follow_it() {
        let local = claims(IDS, vec![says(&[0, 1, 2], "a", "c", 4)]);
        assert_eq!(local.leader(), Some(2));
        // A leader that answered before and does not any more may be dead.
        let mut gone = vec![says(&[0], "a", "c", 4), says(&[2], "c", "c", 4)];
        gone[1].status = None;
        assert_eq!(claims(IDS, gone).leader(), None);
    }

    #[test]
    fn of_two_leaders_without_terms_the_one_that_a_majority_follows_leads() {
        for (third, leader) in [("a", Some(0)), ("b", Some(1)), ("c", None)] {
            let mut all =
                vec![says(&[0], "a", "a", 0), says(&[1], "b", "b", 0), says(&[2], "c", third, 0)];
            all.iter_mut().flat_map(|it| &mut it.status).for_each(|it| it.term = None);
            assert_eq!(claims(NONE, all).leader(), leader);
        }
    }

    #[test]
    fn without_ids_one_member_at_two_urls_may_be_either() {
        assert_eq!(claims(NONE, vec![says(&[0, 1, 2], "a", "a", 2)]).leader(), None);
        let twice = vec![says(&[0], "a", "a", 2), says(&[1], "a", "a", 2), says(&[2], "c", "a", 2)];
        assert_eq!(claims(NONE, twice).leader(), None);
        let distinct = vec![says(&[0], "x", "y", 2), says(&[1], "y", "y", 2)];
        assert_eq!(claims(NONE, distinct).leader(), Some(1));
    }

    #[test]
    fn the_highest_term_counts_and_reports_that_differ_do_not() {
        let deposed =
            vec![says(&[0], "a", "a", 2), says(&[1], "b", "b", 3), says(&[2], "c", "b", 3)];
        assert_eq!(claims(IDS, deposed).leader(), Some(1));
        let both = vec![says(&[0], "a", "a", 0), says(&[1], "b", "b", 0)];
        assert_eq!(claims(IDS, both).leader(), None);
        let stranger = claims(IDS, vec![says(&[0], "x", "x", 9), says(&[1], "b", "b", 3)]);
        assert_eq!((stranger.leader(), stranger.stranger()), (None, Some(0)));
        assert_eq!(claims(IDS, Vec::new()).leader(), None);
    }
}
