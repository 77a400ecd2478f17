//! Where a voter is a node with one data directory, as in KRaft. With another directory, the node
//! has no vote until it is removed and added again.

use super::Sent;
use super::bounds::Cluster;
use super::roster::Roster;
use crate::observe::incarnations::Incarnations;
use crate::packet::NodeId;
use crate::wire::Kind;
use crate::wire::change::Change;
use std::sync::Arc;

/// Notes the directory that a message names.
pub(super) fn note(cluster: &mut Cluster, sent: &Sent) -> Option<()> {
    let directory = sent.seen.message.directory?;
    if sent.seen.message.kind == Kind::AppendResponse {
        cluster.fetches.insert(sent.from, Arc::clone(&sent.seen));
    } else {
        let expected = cluster.term(sent.term?).directories.entry(sent.from).or_default();
        expected.of.entry(sent.to).or_insert(Some(directory));
    }
    Some(())
}

/// Whether the sender of a vote or a fetch is not the voter that the receiver knows at that node.
pub(super) fn is_other(cluster: &Cluster, sent: &Sent, lives: &Incarnations) -> bool {
    let both = || {
        let fetch = cluster
            .fetches
            .get(&sent.from)
            .filter(|it| Arc::ptr_eq(it, &sent.seen) || lives.is_same_process(it, &sent.seen))?;
        let expected = cluster.terms.get(&sent.term?)?.directories.get(&sent.to)?;
        fetch.message.directory.zip(*expected.of.get(&sent.from)?)
    };
    both().is_some_and(|(own, expected)| own != expected)
}

/// A leader sends its next list of voters; `None` if that was not read.
pub(super) fn change(cluster: &mut Cluster, sent: &Sent, voters: Option<Change>) -> Option<()> {
    let Cluster { terms, roster, fetches, .. } = cluster;
    let expected = terms.get_mut(&sent.term?)?.directories.get_mut(&sent.from)?;
    // One of two voters can be removed without any message.
    let listed = voters.filter(|it| it.members().count() > 2).map(|it| nodes_of(it, roster));
    let removed = std::mem::take(&mut expected.removed);
    let nodes: Vec<_> = fetches.keys().chain(expected.of.keys()).copied().collect();
    for node in &nodes {
        let directory = match &listed {
            None => None,
            Some(listed) if !listed.contains(node) => {
                expected.removed.push(*node);
                None
            }
            // A node has to catch up before it is added.
            Some(_) if removed.contains(node) => {
                fetches.get(node).and_then(|it| it.message.directory)
            }
            Some(_) => continue,
        };
        expected.of.insert(*node, directory);
    }
    Some(())
}

fn nodes_of(voters: Change, roster: &mut Roster) -> Vec<NodeId> {
    let members = voters.members().fold(0, |all, (tag, _)| all | roster.only(tag));
    roster.nodes(members).flatten().collect()
}
