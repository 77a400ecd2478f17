//! A controller's ID, leader and epoch. No single request returns them, and none of these changes
//! anything.

use crate::connection::{Connection, check, incomplete};
use crate::line::Failure;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_quorum_response::PartitionData as Quorum;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    DescribeClusterRequest, DescribeClusterResponse, DescribeConfigsRequest, DescribeQuorumRequest,
    FetchRequest, TopicName,
};
use serde::Serialize;
use std::collections::BTreeSet;
use uuid::Uuid;

/// The topic whose only partition is the Raft log.
const TOPIC: &str = "__cluster_metadata";
const TOPIC_ID: Uuid = Uuid::from_u128(1);

/// The type of endpoint that controllers have.
const CONTROLLERS: i8 = 2;

/// The type of resource for the settings of a node.
const NODE: i8 = 4;

/// What the adapter's `status` reads.
#[derive(Serialize)]
pub(crate) struct Status {
    id: Option<i32>,
    leader: Option<i32>,
    epoch: i32,
}

pub(crate) fn read(connection: &mut Connection, own: &mut Identity) -> Result<Status, Failure> {
    let (leader, epoch) = leader_and_epoch(connection)?;
    let id = own.find(connection, leader)?;
    // A leader that has resigned or restarted names itself until the next epoch.
    let has_resigned = leader.is_some() && leader == id && describe_quorum(connection)?.is_none();
    Ok(Status { id, leader: leader.filter(|_| !has_resigned), epoch })
}

/// A follower reveals its epoch only when it rejects a request of Raft. Every node rejects this
/// fetch, which names no replica and no offset.
pub(crate) fn leader_and_epoch(connection: &mut Connection) -> Result<(Option<i32>, i32), Failure> {
    let partition = FetchPartition::default().with_fetch_offset(-1);
    let topic = FetchTopic::default().with_topic_id(TOPIC_ID).with_partitions(vec![partition]);
    let response = connection.call(&FetchRequest::default().with_topics(vec![topic]))?;
    check(response.error_code, None)?;
    let partition = response.responses.first().and_then(|it| it.partitions.first());
    let known = partition.map(|it| &it.current_leader).filter(|it| it.leader_epoch >= 0);
    let known = known.ok_or_else(|| Failure::unknown("it names no epoch: is it a controller?"))?;
    Ok((Some(known.leader_id.0).filter(|id| *id >= 0), known.leader_epoch))
}

/// The voters and observers. `None` unless the node leads.
pub(crate) fn describe_quorum(connection: &mut Connection) -> Result<Option<Quorum>, Failure> {
    let topic = TopicData::default()
        .with_topic_name(TopicName(TOPIC.into()))
        .with_partitions(vec![PartitionData::default()]);
    let response = connection.call(&DescribeQuorumRequest::default().with_topics(vec![topic]))?;
    check(response.error_code, response.error_message.as_ref())?;
    let mut partitions = response.topics.into_iter().flat_map(|it| it.partitions);
    let quorum = partitions.next().ok_or_else(incomplete)?;
    if quorum.error_code == ResponseError::NotLeaderOrFollower.code() {
        return Ok(None);
    }
    check(quorum.error_code, quorum.error_message.as_ref())?;
    Ok(Some(quorum))
}

/// The ID of the cluster, and the controllers that have registered.
pub(crate) fn describe_cluster(
    connection: &mut Connection,
) -> Result<DescribeClusterResponse, Failure> {
    let response = connection.call(&cluster_request())?;
    check(response.error_code, response.error_message.as_ref())?;
    Ok(response)
}

fn cluster_request() -> DescribeClusterRequest {
    DescribeClusterRequest::default().with_endpoint_type(CONTROLLERS)
}

/// The search for a node's ID: a node describes its own settings, and no others.
pub(crate) struct Identity {
    id: Option<i32>,
    /// Kafka logs each wrong guess, so none is made twice.
    others: BTreeSet<i32>,
}

impl Identity {
    /// There is no search if the ID is given.
    pub(crate) fn new(id: Option<i32>) -> Self {
        Self { id, others: BTreeSet::new() }
    }

    fn find(
        &mut self,
        connection: &mut Connection,
        leader: Option<i32>,
    ) -> Result<Option<i32>, Failure> {
        if self.id.is_some() {
            return Ok(self.id);
        }
        // A node that has not loaded its log yet responds with an error, and lists none.
        let registered = connection.call(&cluster_request())?.brokers;
        for id in registered.iter().map(|it| it.broker_id.0).chain(leader) {
            if !self.others.contains(&id) && has_id(connection, id)? {
                self.id = Some(id);
                break;
            }
            self.others.insert(id);
        }
        Ok(self.id)
    }
}

fn has_id(connection: &mut Connection, id: i32) -> Result<bool, Failure> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(NODE)
        .with_resource_name(id.to_string().into())
        .with_configuration_keys(Some(vec!["node.id".into()]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let result = connection.call(&request)?.results.pop().ok_or_else(incomplete)?;
    if result.error_code == ResponseError::InvalidRequest.code() {
        return Ok(false);
    }
    check(result.error_code, result.error_message.as_ref()).map(|()| true)
}
