//! Lists, adds and removes voters. A voter is a node ID with the ID of its data directory.

use crate::connection::{Connection, check};
use crate::line::{Failure, Hello};
use crate::status::{describe_quorum, leader_and_epoch};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_raft_voter_request::Listener;
use kafka_protocol::messages::describe_quorum_response::{PartitionData as Quorum, ReplicaState};
use kafka_protocol::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest};
use serde::Serialize;
use std::time::Duration;
use uuid::Uuid;

/// Kafka's default fetch timeout. A follower fetches four times within it.
const FETCHES_WITHIN_MS: i64 = 2_000;

/// What the adapter's `configuration` reads.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Voter {
    id: i32,
    /// Whether the leader has lately had a fetch with this voter's directory.
    fetches: bool,
}

/// Only the leader lists any.
pub(crate) fn list(connection: &mut Connection) -> Result<Vec<Voter>, Failure> {
    Ok(describe_quorum(connection)?.map_or_default(|it| voters(&it.current_voters)))
}

fn voters(all: &[ReplicaState]) -> Vec<Voter> {
    all.iter().map(|it| Voter { id: it.replica_id.0, fetches: fetches(it, all) }).collect()
}

fn fetches(replica: &ReplicaState, all: &[ReplicaState]) -> bool {
    // The leader lists itself with its present time.
    let now = all.iter().map(|it| it.last_fetch_timestamp).max().unwrap_or_default();
    now.saturating_sub(replica.last_fetch_timestamp) < FETCHES_WITHIN_MS
}

/// Asks the leader of a running node to make it a voter. Safe to repeat.
pub(crate) fn join(own: &mut Connection, hello: &Hello, limit: Duration) -> Result<(), Failure> {
    let leader = leader_and_epoch(own)?.0.ok_or_else(|| Failure::not_done("it has no leader"))?;
    let mut leader = Connection::open(&hello.find(|it| it.index == leader)?.listener(), limit)?;
    let (node, directory) = (&hello.node, present_directory(&mut leader, hello.node.index)?);
    // A node that has lost its disk replaces the voter that it was.
    if listed_directory(&mut leader, node.index)?.is_some_and(|it| it != directory) {
        remove(&mut leader, node.index)?;
    }
    let host = node.address.trim_matches(['[', ']']);
    let listeners =
        [("PEER", node.ports.peer), ("CLIENT", node.ports.client)].map(|(name, port)| {
            Listener::default()
                .with_name(name.into())
                .with_host(host.to_owned().into())
                .with_port(port)
        });
    let request = AddRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_timeout_ms(limit.as_millis().try_into().unwrap_or(i32::MAX))
        .with_voter_id(node.index)
        .with_voter_directory_id(directory)
        .with_listeners(listeners.into());
    let response = leader.call(&request)?;
    if response.error_code == ResponseError::DuplicateVoter.code() {
        return Ok(());
    }
    check(response.error_code, response.error_message.as_ref())
}

/// Removes a voter. Safe to repeat.
pub(crate) fn remove(leader: &mut Connection, id: i32) -> Result<(), Failure> {
    // The list shows a removal before it is committed, but `VOTER_NOT_FOUND` comes only after that.
    let directory = listed_directory(leader, id)?.unwrap_or(Uuid::max());
    let request = RemoveRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_voter_id(id)
        .with_voter_directory_id(directory);
    let response = leader.call(&request)?;
    // Kafka gives that error for its last voter, too.
    let is_missing = response.error_code == ResponseError::VoterNotFound.code();
    if is_missing && listed_directory(leader, id)?.is_none() {
        return Ok(());
    }
    check(response.error_code, response.error_message.as_ref())
}

/// The directory with which a node is a voter, if it is one.
fn listed_directory(leader: &mut Connection, id: i32) -> Result<Option<Uuid>, Failure> {
    let voters = quorum_of(leader)?.current_voters;
    Ok(voters.iter().find(|it| it.replica_id.0 == id).map(|it| it.replica_directory_id))
}

/// The directory with which a node fetches now. Its files may be on a disk that only it can see.
fn present_directory(leader: &mut Connection, id: i32) -> Result<Uuid, Failure> {
    let quorum = quorum_of(leader)?;
    let all = [quorum.current_voters, quorum.observers].concat();
    let own = all.iter().filter(|it| it.replica_id.0 == id && fetches(it, &all));
    let latest = own.max_by_key(|it| it.last_fetch_timestamp).map(|it| it.replica_directory_id);
    latest.ok_or_else(|| Failure::not_done("the leader has had no fetch of it yet"))
}

fn quorum_of(leader: &mut Connection) -> Result<Quorum, Failure> {
    let quorum = describe_quorum(leader).map_err(Failure::before_sending)?;
    quorum.ok_or_else(|| Failure::not_done("it does not lead"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_without_a_recent_fetch_is_not_healthy() {
        let listed = [9_500, 10_000, 7_000, -1]
            .map(|at| ReplicaState::default().with_last_fetch_timestamp(at));
        let fetch: Vec<_> = voters(&listed).iter().map(|it| it.fetches).collect();
        assert_eq!(fetch, [true, true, false, false]);
    }
}
