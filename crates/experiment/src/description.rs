//! Compares what a description reads with what the undisturbed nodes report. If they disagree,
//! either of them may be wrong, so the run goes on and its messages accuse no node.

use super::verdict::{Findings, claims};
use raftq_attach::attached::Attached;
use raftq_common::Error;
use raftq_common::clock::wait_for;
use raftq_core::observe::Role;
use raftq_core::packet::NodeId;
use raftq_datapath::monitor::Watcher;
use raftq_datapath::monitor::counts::Tally;
use raftq_harness::adapter::LeaderSource;
use raftq_harness::cluster::Cluster;
use raftq_results::outcome::Outcome;
use std::time::Duration;

/// How long the messages may take to show the leader. Heartbeats are more frequent than this.
const SHOWN_WITHIN: Duration = Duration::from_secs(10);
const STEP: Duration = Duration::from_millis(20);

/// After a violation, how long followers are watched, and how many messages of a leader may still
/// come from one that was just deposed.
const WATCHED_FOR: Duration = Duration::from_secs(2);
const LATE_MAX: u64 = 5;

/// Whether an invariant was violated so far.
pub(super) fn is_violated(attached: &Attached) -> bool {
    attached.watcher.as_ref().is_some_and(Watcher::has_alarm)
}

/// Returns how the two disagree, if they do. A description that reads nothing is an error.
pub(super) fn check(cluster: &Cluster, attached: &Attached) -> Result<Option<String>, Error> {
    let quirks = attached.table.protocol.map_or_default(|it| it.quirks);
    // A single node sends no message.
    let is_comparable = quirks.is_described
        && cluster.size() > 1
        && cluster.roles().source() == Some(LeaderSource::Status);
    let Some(tally) = attached.tally().filter(|_| is_comparable) else { return Ok(None) };
    let agrees = || {
        let (leader, reported) = cluster.roles().leader()?;
        let (role, term, _) = tally.node(NodeId::at(leader));
        // Of two leaders in one term, only one has that role.
        let is_rival = is_violated(attached) && tally.leading(NodeId::at(leader)) > 0;
        ((role == Role::Leader || is_rival) && (reported == 0 || term == Some(reported)))
            .then_some(())
    };
    let waited = wait_for("the leader", SHOWN_WITHIN, STEP, agrees);
    let count: u64 = tally.kinds().map(|(_, count)| count).sum();
    match waited {
        Ok(()) => Ok(is_violated(attached).then(|| leading_follower(cluster, tally)).flatten()),
        Err(error) if error.is_interruption() => Err(error),
        // The end of the run says what became of a decoder program.
        Err(_) if count == 0 && quirks.has_program => Ok(None),
        Err(_) if count == 0 => Err(nothing_read(quirks.needs_first_bytes)),
        Err(_) => {
            let nodes = (0..cluster.size()).map(|i| (i, tally.node(NodeId::at(i))));
            let read =
                nodes.filter(|it| it.1.0 == Role::Leader).find_map(|(i, it)| Some((i, it.1?)));
            let [reported, read] = [cluster.roles().leader(), read].map(|leader| match leader {
                None => "no leader".to_owned(),
                Some((node, 0)) => format!("the leader {}", cluster.name(node)),
                Some((node, term)) => format!("the leader {} in term {term}", cluster.name(node)),
            });
            Ok(Some(format!("the nodes report {reported}, but {count} messages show {read}")))
        }
    }
}

/// At the end, distrusts the messages if they have disagreed with the nodes, then or before.
pub(super) fn conclude(
    cluster: &Cluster,
    before: Option<&str>,
    findings: &Findings,
    outcome: &mut Outcome,
) {
    let is_described = cluster.adapter().protocol().is_some_and(|it| it.quirks.is_described);
    let Some(wire) = outcome.wire.as_mut().filter(|_| is_described) else { return };
    if let Some(why) = before {
        wire.distrust(&format!("before any fault, {why}"));
    } else if cluster.size() > 1 && cluster.roles().source() == Some(LeaderSource::Status) {
        let claim = findings.reported.as_deref().and_then(claims::last_leader);
        wire.compare(claim.map(|it| (cluster.name(it.0), it.1)));
    }
}

/// Names a node that goes on sending the messages of a leader while it reports that it is none.
fn leading_follower(cluster: &Cluster, tally: &Tally) -> Option<String> {
    let leading = |node| tally.leading(NodeId::at(node));
    let mut followers: Vec<_> = (0..cluster.size()).map(|node| (node, leading(node))).collect();
    let found = wait_for("a follower that leads", WATCHED_FOR, STEP, || {
        followers.retain(|it| cluster.roles().fresh(it.0).is_none_or(|status| !status.leads));
        followers.iter().find(|(node, before)| leading(*node) > before + LATE_MAX).map(|it| it.0)
    });
    Some(format!(
        "{} sends a leader's messages, but reports that it follows",
        cluster.name(found.ok()?)
    ))
}

fn nothing_read(needs_first_bytes: bool) -> Error {
    let why = "no message was read: the description of the protocol is wrong";
    if needs_first_bytes {
        return Error::input_with_hint(
            format!(
                "{why}, or the connections are older than raftq, and this framing is read only \
                 from its first byte"
            ),
            "`raftq decode` shows how a capture is read; on a running cluster, use \
             `raftq --rules FILE --reset-connections`, or an adapter without `protocol`",
        );
    }
    Error::input_with_hint(
        why,
        "`raftq new protocol --adapter` captures the messages, and `raftq decode` shows how they \
         are read",
    )
}
