//! Blocks of producer IDs. Each goes through the log, and begins above all earlier ones.

use crate::connection::{Connection, check};
use crate::line::Failure;
use crate::status::describe_cluster;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, ApiVersionsRequest, BrokerId, BrokerRegistrationRequest,
};
use uuid::Uuid;

/// All drivers register as the same start of the same broker, which keeps its epoch.
const BROKER: BrokerId = BrokerId(1_000);
const INCARNATION: Uuid = Uuid::from_bytes(*b"raftq's broker 1");

/// Only a registered broker gets IDs. This one sends no heartbeats, and so stays fenced.
#[derive(Default)]
pub(crate) struct Broker {
    epoch: Option<i64>,
}

impl Broker {
    /// The first ID of a new block.
    pub(crate) fn next_id(&mut self, connection: &mut Connection) -> Result<i64, Failure> {
        let epoch = self.epoch.take().map_or_else(|| register(connection), Ok);
        let epoch = epoch.map_err(Failure::before_sending)?;
        let request = AllocateProducerIdsRequest::default().with_broker_id(BROKER);
        let block = connection.call(&request.with_broker_epoch(epoch))?;
        check(block.error_code, None)?;
        self.epoch = Some(epoch);
        Ok(block.producer_id_start.0)
    }
}

/// Registers with all features of the controller, and returns the broker's epoch.
fn register(connection: &mut Connection) -> Result<i64, Failure> {
    let versions = ApiVersionsRequest::default()
        .with_client_software_name("raftq".into())
        .with_client_software_version(env!("CARGO_PKG_VERSION").into());
    let features = connection.call(&versions)?.supported_features.into_iter().map(|it| {
        Feature::default()
            .with_name(it.name)
            .with_min_supported_version(it.min_version)
            .with_max_supported_version(it.max_version)
    });
    // Controllers never connect to a broker.
    let listener = Listener::default()
        .with_name("UNUSED".into())
        .with_host("localhost".into())
        .with_port(9092);
    let request = BrokerRegistrationRequest::default()
        .with_broker_id(BROKER)
        .with_cluster_id(describe_cluster(connection)?.cluster_id)
        .with_incarnation_id(INCARNATION)
        .with_listeners(vec![listener])
        .with_features(features.collect())
        .with_log_dirs(vec![INCARNATION]);
    let response = connection.call(&request)?;
    check(response.error_code, None)?;
    Ok(response.broker_epoch)
}
