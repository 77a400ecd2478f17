//! Lists, adds and removes voters. A voter is a node ID with the ID of its data directory.

use crate::connection::{Connection, check};
use crate::line::{Failure, Hello, Node};
use crate::status::{describe_quorum, leader_and_epoch};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_raft_voter_request::Listener;
use kafka_protocol::messages::describe_quorum_response::ReplicaState;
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
    Ok(describe_quorum(connection)?.map(|it| voters(&it.current_voters)).unwrap_or_default())
}

fn voters(listed: &[ReplicaState]) -> Vec<Voter> {
    // The leader lists itself with its present time.
    let now = listed.iter().map(|it| it.last_fetch_timestamp).max().unwrap_or_default();
    let fetches =
        |it: &ReplicaState| now.saturating_sub(it.last_fetch_timestamp) < FETCHES_WITHIN_MS;
    listed.iter().map(|it| Voter { id: it.replica_id.0, fetches: fetches(it) }).collect()
}

/// Asks the leader of a running node to make it a voter. Safe to repeat.
pub(crate) fn join(own: &mut Connection, hello: &Hello, limit: Duration) -> Result<(), Failure> {
    let leader = leader_and_epoch(own)?.0.ok_or_else(|| Failure::not_done("it has no leader"))?;
    let mut leader = Connection::open(&hello.find(|it| it.index == leader)?.listener(), limit)?;
    let (node, directory) = (&hello.node, stored_directory(&hello.node)?);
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
    let quorum = describe_quorum(leader).map_err(Failure::before_sending)?;
    let voters = quorum.ok_or_else(|| Failure::not_done("it does not lead"))?.current_voters;
    Ok(voters.iter().find(|it| it.replica_id.0 == id).map(|it| it.replica_directory_id))
}

/// Reads the ID from the node's directory, as `kafka-metadata-quorum add-controller` does.
fn stored_directory(node: &Node) -> Result<Uuid, Failure> {
    let path = node.data.join("metadata/meta.properties");
    let failed = |why: &str| Failure::not_done(format!("{}: {why}", path.display()));
    let text = std::fs::read_to_string(&path).map_err(|e| failed(&e.to_string()))?;
    let id = text.lines().find_map(|line| line.strip_prefix("directory.id="));
    let id = id.and_then(|it| Uuid::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(it).ok()?).ok());
    id.ok_or_else(|| failed("it has no valid `directory.id`"))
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
