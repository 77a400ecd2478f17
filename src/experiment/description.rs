//! Checks the description of a protocol against the undisturbed cluster, so that a wrong one is an
//! error and accuses no system.

use crate::attach::attached::Attached;
use crate::observe::Role;
use crate::packet::NodeId;
use raftq_common::Error;
use raftq_harness::clock::wait_for;
use raftq_harness::cluster::Cluster;
use std::time::Duration;

/// How long the messages may take to show the leader. Heartbeats are more frequent than this.
const SHOWN_WITHIN: Duration = Duration::from_secs(10);
const STEP: Duration = Duration::from_millis(20);

/// Compares the leader and the term on the wire with those that the nodes report.
pub(super) fn check(cluster: &Cluster, attached: &Attached) -> Result<(), Error> {
    let is_described = attached.table.protocol.is_some_and(|it| it.quirks.is_described);
    let Some(tally) = attached.tally().filter(|_| is_described) else { return Ok(()) };
    let read = || {
        let nodes = (0..cluster.size()).map(|i| (i, tally.node(NodeId::at(i))));
        nodes.filter(|(_, it)| it.0 == Role::Leader).find_map(|(i, it)| Some((i, it.1?)))
    };
    let agrees = || {
        let ((node, term), (leader, reported)) = read().zip(cluster.roles().leader())?;
        (node == leader && (reported == 0 || term == reported)).then_some(())
    };
    let shown = |leader: Option<(usize, u64)>| match leader {
        None => "no leader".to_owned(),
        Some((node, 0)) => format!("the leader {}", cluster.name(node)),
        Some((node, term)) => format!("the leader {} in term {term}", cluster.name(node)),
    };
    let why = match (wait_for("the leader", SHOWN_WITHIN, STEP, agrees), attached.alarm()) {
        (Err(error), _) if error.is_interruption() => return Err(error),
        (Err(_), _) => {
            let count: u64 = tally.kinds().map(|(_, count)| count).sum();
            format!(
                "the nodes report {}, but {count} messages show {}",
                shown(cluster.roles().leader()),
                shown(read())
            )
        }
        (Ok(()), Some((invariant, said))) => format!(
            "{said}, before any fault (if the system really does that, leave `{}` out of \
             `invariants`)",
            invariant.word()
        ),
        (Ok(()), None) => return Ok(()),
    };
    Err(Error::input_with_hint(
        format!("the description of the protocol is wrong: {why}"),
        "`raftq new protocol --adapter` captures the messages, and `raftq decode` shows how they \
         are read",
    ))
}
