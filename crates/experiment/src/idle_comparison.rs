//! Compares the nodes while no client writes, for `until: compared`.
//!
//! Correct nodes may differ until the next write: not every leader announces its last commit, or
//! commits at the start of its term. So a difference counts only if all nodes have agreed before,
//! and their leader, its term and its data are still the same.

use super::member_lists;
use raftq_common::check::CheckName;
use raftq_common::ledger::{Ledger, Outcome, Source};
use raftq_common::text::shown;
use raftq_harness::check::shortened;
use raftq_harness::clients::{Probe, Sessions};
use raftq_harness::cluster::Cluster;
use raftq_harness::system::{Extra, Request, Response};
use raftq_results::run_record::Checked;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

const CALL: Duration = Duration::from_millis(500);

/// How long raftq waits for the nodes to agree, unless a difference could count.
const BRIEFLY: Duration = Duration::from_secs(2);

const UNREAD: &str = "not all nodes followed one leader and answered `digest` or `local_read`; end \
                      all faults before it";
const MAY_DIFFER: &str = "that counts only after an equal comparison under the same leader";

/// What a node has, by the name of each part.
type Data = Vec<(String, String)>;

/// One look at members that all follow one leader.
#[derive(Clone, PartialEq)]
pub(super) struct Sample {
    leader: String,
    term: u64,
    nodes: BTreeMap<String, Data>,
}

/// All such comparisons of a run.
#[derive(Clone, Default)]
pub(super) struct IdleComparisons {
    /// The last sample in which all nodes were equal.
    agreement: Option<Sample>,
    /// The present difference from it, and since when it is the same.
    differing: Option<(Sample, Duration)>,
    begun: usize,
    agreed: usize,
    /// Why the first one that was not equal has shown nothing.
    pub(super) doubt: Option<String>,
    pub(super) violation: Option<String>,
    /// Whether a `heal` step has waited in vain for equal digests of nodes that had caught up.
    pub(super) has_differed: bool,
}

impl Sample {
    /// `sessions` read locally. Call it in the namespace of the clients.
    pub(super) fn read(cluster: &Cluster, sessions: &Sessions, members: &[usize]) -> Option<Self> {
        cluster.roles().agreed(members)?;
        let ((leader, term), adapter) = (cluster.roles().leader()?, cluster.adapter());
        let keys = (0..cluster.size()).filter(|_| adapter.has(Extra::LocalRead)).map(Probe::key);
        let mut requests: Vec<_> = keys.map(|key| (key.clone(), Request::Read { key })).collect();
        let digest = ("the digest".to_owned(), Request::Extra(Extra::Digest, Value::Null));
        requests.extend(adapter.has(Extra::Digest).then_some(digest));
        let data = |&node: &usize| {
            let mut session = sessions(node).ok()?;
            let read = |(name, request): &(String, Request)| match session.call(request, CALL) {
                Ok(Response::Value(it)) => Some((name.clone(), it.unwrap_or("nothing".into()))),
                _ => None,
            };
            let mut data = requests.iter().map(read).collect::<Option<Data>>()?;
            data.extend(member_lists::of(cluster, node).map(|it| ("the members".into(), it)));
            (!data.is_empty()).then(|| (cluster.name(node).to_owned(), data))
        };
        let nodes = members.iter().map(data).collect::<Option<_>>()?;
        Some(Self { leader: cluster.name(leader).into(), term, nodes })
    }

    fn of_leader(&self) -> (&str, u64, Option<&Data>) {
        (&self.leader, self.term, self.nodes.get(&self.leader))
    }

    fn difference(&self) -> Option<String> {
        let (leader, usual) = (&self.leader, self.nodes.get(&self.leader)?);
        self.nodes.iter().find_map(|(node, data)| {
            let ((name, odd), (_, usual)) = data.iter().zip(usual).find(|(a, b)| a != b)?;
            let [odd, usual] = [odd, usual].map(|it| shortened(shown(it).into_owned()));
            Some(format!("{node} differs in {name}: it has {odd}, its leader {leader} has {usual}"))
        })
    }
}

impl IdleComparisons {
    pub(super) fn begin(&mut self) {
        (self.begun, self.differing) = (self.begun + 1, None);
    }

    /// Takes in a look after the comparison has `lasted` so long, and returns whether it is over.
    /// A node has the time `limit` to come back, and again to catch up.
    pub(super) fn see(
        &mut self,
        sample: Option<Sample>,
        lasted: Duration,
        limit: Duration,
    ) -> bool {
        let doubt = match &sample {
            None => Some(UNREAD.into()),
            Some(it) => it.difference().map(|what| format!("{what}; {MAY_DIFFER}")),
        };
        let is_over = self.advance(sample, lasted, limit);
        self.doubt = self.doubt.take().or(doubt.filter(|_| is_over));
        is_over
    }

    fn advance(&mut self, sample: Option<Sample>, lasted: Duration, limit: Duration) -> bool {
        let earlier = self.differing.take();
        let Some(sample) = sample else {
            return lasted >= if self.agreement.is_some() { limit } else { BRIEFLY };
        };
        let Some(difference) = sample.difference() else {
            (self.agreement, self.agreed) = (Some(sample), self.agreed + 1);
            return true;
        };
        self.agreement.take_if(|it| it.of_leader() != sample.of_leader());
        if self.agreement.is_none() {
            return lasted >= BRIEFLY;
        }
        let since = earlier.filter(|it| it.0 == sample).map_or(lasted, |it| it.1);
        self.differing = Some((sample, since));
        self.violation = (lasted >= since + limit).then(|| {
            format!(
                "{difference}. They had agreed before, and {limit:?} without a write have passed"
            )
        });
        self.violation.is_some() || since >= limit
    }

    /// Their part of the check `replicas`. One that showed nothing counts unless it `is_optional`.
    pub(super) fn checked(&self, is_optional: impl FnOnce() -> bool) -> Option<Checked> {
        let (Self { agreed, begun, .. }, check) = (self, CheckName::Replicas);
        if let Some(detail) = &self.violation {
            return Some(
                Checked::new(check, Outcome::Violated, detail).with_sources([Source::Compared]),
            );
        }
        if self.has_differed {
            let detail = "after a `heal` step all nodes had the last write, but other digests";
            return Some(Checked::new(check, Outcome::Suspect, detail));
        }
        if let Some(why) = self.doubt.as_ref().filter(|_| !is_optional()) {
            let detail = format!("a comparison without a write has shown nothing: {why}");
            return Some(Checked::new(check, Outcome::Missing, detail));
        }
        let unknown: Ledger = (*agreed..*begun).map(|_| Outcome::Unknown).collect();
        let detail = format!("{agreed} of {begun} comparisons without a write were equal");
        // Only a comparison that follows an equal one can show a violation.
        let source = (*agreed > 1).then_some(Source::Compared);
        (*begun > 0).then(|| Checked::new(check, unknown, detail).with_sources(source))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the last of these comparisons is a violation. Each has the term, and the data of the
    /// leader and of a follower.
    fn is_violated(all: &[(u64, [u8; 2])]) -> bool {
        let (mut state, limit) = (IdleComparisons::default(), Duration::from_secs(10));
        for &(term, data) in all {
            let data = data.map(|it| vec![("k".to_owned(), it.to_string())]);
            let nodes = ["n1", "n2"].map(String::from).into_iter().zip(data).collect();
            let sample = Sample { leader: "n1".into(), term, nodes };
            state.begin();
            assert!((0..=10).any(|t| state.see(
                Some(sample.clone()),
                Duration::from_secs(t),
                limit
            )));
        }
        state.violation.is_some()
    }

    #[test]
    fn only_a_node_that_leaves_an_agreement_with_an_unchanged_leader_is_blamed() {
        assert!(is_violated(&[(1, [5, 5]), (1, [5, 4])]));
        assert!(!is_violated(&[(1, [5, 4]), (1, [5, 4])]), "the commit was never announced");
        assert!(!is_violated(&[(1, [5, 5]), (2, [5, 4])]), "a new leader");
        assert!(!is_violated(&[(1, [5, 5]), (1, [6, 5])]), "a late write");
    }
}
