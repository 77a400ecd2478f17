//! The rules that votes and copies are a majority in a configuration that the leader may be using.

use super::leaders::{acknowledgements, commit_text};
use super::{Act, Charge, Facts, Judgement, Tally};
use crate::observe::Seen;
use crate::observe::alarm_text::{AT, Sentence};
use crate::packet::NodeId;
use std::sync::Arc;

const UNSEEN: &str = "violated, unless a member agreed whose messages raftq does not see; see the \
                      warning, and add that member to the cluster";

pub(super) fn elects(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    let Act::CountsVotes { term, tally } = act else { return Judgement::NotApplicable };
    let request =
        facts.cluster.candidate(term, facts.sent.from).map(|candidate| &candidate.request);
    count(facts, term, tally, request, || {
        format!("{} led in term {term} at {AT} with the votes", facts.sender())
    })
}

pub(super) fn commits(facts: &Facts<'_>, act: Act<'_>) -> Judgement {
    let Act::CountsCopies { term, commit, tally } = act else { return Judgement::NotApplicable };
    let shown = facts.cluster.leader(term).map_or(0, |leader| leader.shown_by(commit));
    if tally.missed.is_none() && shown < tally.nodes.count() {
        return Judgement::Unknown;
    }
    let earlier = facts.cluster.leader(term).into_iter().flat_map(acknowledgements);
    count(facts, term, tally, earlier, || commit_text(facts, term, commit) + " with the copies")
}

/// Judges a tally. `what` has the act in words, with its time.
fn count<'s>(
    facts: &Facts<'_>,
    term: u64,
    tally: Tally,
    earlier: impl IntoIterator<Item = &'s Arc<Seen>>,
    what: impl Fn() -> String,
) -> Judgement {
    let Some(missed) = tally.missed else { return Judgement::Passed };
    // A command may have rewritten the members outside the log.
    if !facts.damaged.is_empty() {
        return Judgement::Excused;
    }
    let nodes = names(facts, tally.nodes.iter().map(Some));
    let [new, old] =
        [missed.voters, missed.outgoing].map(|it| names(facts, facts.cluster.roster.nodes(it)));
    let joint = if old.is_empty() { "" } else { ", and one of the outgoing voters " };
    let said = format!(
        "{} of only {nodes}, but needed a majority of the voters {new}{joint}{old}",
        what()
    );
    let charge = Charge::new((term, 0), earlier, Sentence::new(said, &[facts.now()]));
    Judgement::Accused(Charge { doubt: tally.needs_unseen.then_some(UNSEEN), ..charge })
}

fn names(facts: &Facts<'_>, nodes: impl Iterator<Item = Option<NodeId>>) -> String {
    let name = |node: Option<_>| node.map_or("an unseen member".into(), |it| facts.names.node(it));
    let mut names: Vec<String> = nodes.map(name).collect();
    names.sort();
    names.join(", ")
}
