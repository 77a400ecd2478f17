//! Work that one of several hosts has to do: a `JetStream` work queue.
//!
//! A job stays in the queue until the host that has taken it is done. If that host falls silent,
//! another one gets it.

use async_nats::Client;
use async_nats::jetstream::consumer::{PullConsumer, pull};
use async_nats::jetstream::stream::{Config, RetentionPolicy, StorageType};
use async_nats::jetstream::{self, AckKind, context::Context as JetStream};
use futures_util::StreamExt;
use raftq_common::error::{Context, Error, Result};
use std::time::Duration;
use tokio::runtime::Handle;

/// The consumer that all hosts share.
const CONSUMER: &str = "agents";

/// The most bytes of all jobs that wait.
const SIZE_MAX: i64 = 16 << 20;

/// The queue of a fleet.
pub struct Queue {
    context: JetStream,
    consumer: PullConsumer,
    prefix: String,
    handle: Handle,
}

/// A job that this host has taken.
pub struct Job {
    message: jetstream::Message,
    skipped: usize,
    handle: Handle,
}

fn stream_of(prefix: &str) -> String {
    format!("{prefix}-work")
}

fn failed(e: impl std::fmt::Display) -> Error {
    Error::new(format!("the work queue on the NATS server cannot be used ({e})"))
}

impl Queue {
    /// Creates an empty queue. A job goes to another host after this much `silence` about it.
    pub(crate) async fn create(client: &Client, prefix: &str, silence: Duration) -> Result<()> {
        let context = jetstream::new(client.clone());
        // A controller that was killed has left one.
        let _ = context.delete_stream(stream_of(prefix)).await;
        let config = Config {
            name: stream_of(prefix),
            description: Some("raftq: the runs of a hunt".into()),
            subjects: vec![format!("{prefix}.work.>")],
            retention: RetentionPolicy::WorkQueue,
            storage: StorageType::File,
            max_bytes: SIZE_MAX,
            ..Config::default()
        };
        let stream = context.create_stream(config).await.map_err(failed)?;
        let durable_name = Some(CONSUMER.into());
        let consumer = pull::Config { durable_name, ack_wait: silence, ..pull::Config::default() };
        stream.create_consumer(consumer).await.map(drop).map_err(failed)
    }

    pub(crate) async fn open(client: &Client, prefix: &str, handle: &Handle) -> Result<Self> {
        let context = jetstream::new(client.clone());
        let consumer = context.get_consumer_from_stream(CONSUMER, stream_of(prefix)).await;
        let (consumer, prefix) = (consumer.map_err(failed)?, prefix.to_owned());
        Ok(Self { context, consumer, prefix, handle: handle.clone() })
    }

    /// Adds a job, whose subject begins with `work.`.
    pub fn put(&self, subject: &str, body: Vec<u8>) -> Result<()> {
        self.handle.block_on(async {
            let sent = self.context.publish(format!("{}.{subject}", self.prefix), body.into());
            sent.await.map_err(failed)?.await.map(drop).map_err(failed)
        })
    }

    /// Takes the next job, if one comes within this time.
    pub fn take(&self, limit: Duration) -> Result<Option<Job>> {
        let next = async {
            let batch = self.consumer.batch().max_messages(1).expires(limit).messages().await;
            batch.map_err(failed)?.next().await.transpose().map_err(failed)
        };
        let message = self.handle.block_on(crate::within(limit * 4, next)).unwrap_or(Ok(None))?;
        let (skipped, handle) = (self.prefix.len() + 1, self.handle.clone());
        Ok(message.map(|message| Job { message, skipped, handle }))
    }

    /// Removes the queue with all its jobs.
    pub fn remove(&self) -> Result<()> {
        let removed = self.handle.block_on(self.context.delete_stream(stream_of(&self.prefix)));
        removed.map(drop).context(|| "cannot remove the work queue from the NATS server".into())
    }
}

impl Job {
    /// What comes after the fleet's prefix in its subject.
    #[must_use]
    pub fn subject(&self) -> &str {
        self.message.subject.get(self.skipped..).unwrap_or_default()
    }

    /// Its contents.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        &self.message.payload
    }

    /// Keeps it from going to another host for a while.
    pub fn keep(&self) {
        self.answer(AckKind::Progress);
    }

    /// Removes it from the queue.
    pub fn finish(self) {
        self.answer(AckKind::Ack);
    }

    /// If the answer is lost, the job is done twice.
    fn answer(&self, kind: AckKind) {
        let _ = self.handle.block_on(crate::within(crate::ROOM, self.message.ack_with(kind)));
    }
}
