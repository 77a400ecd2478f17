//! The rules that votes and copies are a majority in a configuration that the leader may be using.

use super::leaders::{acknowledgements, commit_text};
use super::{Act, Facts, Findings, Tally};
use crate::packet::NodeId;

pub(super) fn elects(facts: &Facts<'_>, act: Act<'_>, found: &mut Findings) {
    let Act::CountsVotes { term, tally } = act else { return };
    let Some(votes) = shortfall(facts, tally, found) else { return };
    let (leader, at) = (facts.sender(), facts.time());
    let said = format!("{leader} led in term {term} at {at} with the votes of {votes}");
    let candidate = facts.cluster.candidate(term, facts.sent.from);
    let key = (term, tally.needs_unseen.into());
    found.accuse(key, candidate.map(|it| &it.request), said).needs_unseen = tally.needs_unseen;
}

pub(super) fn commits(facts: &Facts<'_>, act: Act<'_>, found: &mut Findings) {
    let Act::CountsCopies { term, commit, tally } = act else { return };
    let Some(copies) = shortfall(facts, tally, found) else { return };
    let said = format!("{} with the copies of {copies}", commit_text(facts, term, commit));
    let earlier = facts.cluster.leader(term).into_iter().flat_map(acknowledgements);
    let key = (term, tally.needs_unseen.into());
    found.accuse(key, earlier, said).needs_unseen = tally.needs_unseen;
}

/// Counts a test. If it fails, returns the nodes and the voters as text.
fn shortfall(facts: &Facts<'_>, tally: Tally, found: &mut Findings) -> Option<String> {
    // A command may have rewritten the members outside the log.
    if !facts.damaged.is_empty() {
        return None;
    }
    found.tests += u32::from(!tally.is_counted);
    let (missed, nodes) = (tally.missed?, names(facts, tally.nodes.iter().map(Some)));
    let [new, old] =
        [missed.voters, missed.outgoing].map(|it| names(facts, facts.cluster.roster.nodes(it)));
    let joint = if old.is_empty() { "" } else { ", and one of the outgoing voters " };
    Some(format!("only {nodes}, but needed a majority of the voters {new}{joint}{old}"))
}

fn names(facts: &Facts<'_>, nodes: impl Iterator<Item = Option<NodeId>>) -> String {
    let name = |node: Option<_>| node.map_or("an unseen member".into(), |it| facts.names.node(it));
    let mut names: Vec<String> = nodes.map(name).collect();
    names.sort();
    names.join(", ")
}
