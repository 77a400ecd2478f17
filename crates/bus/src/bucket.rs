//! Values that outlive a connection, and a restart of the server.

use async_nats::Client;
use async_nats::jetstream::context::CreateStreamErrorKind;
use async_nats::jetstream::kv::{CreateErrorKind, Operation, Store, UpdateErrorKind};
use async_nats::jetstream::stream::{Config, DiscardPolicy};
use async_nats::jetstream::{self, context::Context as JetStream};
use raftq_common::error::{Context, Error, Result};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

/// How many servers of a NATS cluster keep the bucket. If there are fewer, one does.
const REPLICAS: usize = 3;

/// How long the bucket may take to answer.
const ANSWER: Duration = Duration::from_secs(3);

/// How long to wait before a failed write is tried again.
const AGAIN: Duration = Duration::from_millis(250);

/// The bucket of a fleet.
#[derive(Clone)]
pub struct Bucket {
    store: Store,
    handle: Handle,
    writing: Option<AbortHandle>,
}

/// A value, and the revision that wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Rises with each change of the bucket.
    pub revision: u64,
    /// The value.
    pub value: Vec<u8>,
}

/// The result of writing a value on a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    /// It was written with this revision.
    At(u64),
    /// Another one was faster.
    Overtaken,
}

impl Bucket {
    pub(crate) async fn open(client: &Client, prefix: &str, handle: &Handle) -> Result<Self> {
        let mut context = jetstream::new(client.clone());
        if context.get_key_value(prefix).await.is_err() {
            create(&context, prefix, client.server_info().max_payload).await?;
        }
        // What was sent to a server that has just ended gets no response, and has to be sent again.
        context.set_timeout(ANSWER);
        let store = context.get_key_value(prefix).await.map_err(|e| no_bucket(&e))?;
        Ok(Self { store, handle: handle.clone(), writing: None })
    }

    /// Reads a value.
    pub fn get(&self, key: &str) -> Result<Option<Entry>> {
        let read = self.handle.block_on(self.store.entry(key));
        let read = read.context(|| format!("cannot read {key:?} from the NATS server"))?;
        let read = read.filter(|entry| entry.operation == Operation::Put);
        Ok(read.map(|entry| Entry { revision: entry.revision, value: entry.value.to_vec() }))
    }

    /// Writes a value, and returns its revision.
    pub fn put(&self, key: &str, value: Vec<u8>) -> Result<u64> {
        let written = self.handle.block_on(self.store.put(key, value.into()));
        written.context(|| unwritten(key))
    }

    /// Writes a value in the background, and repeats that until it succeeds. It replaces a value
    /// that an earlier call has not written yet.
    pub fn put_soon(&mut self, key: &'static str, value: Vec<u8>) {
        let store = self.store.clone();
        let task = self.handle.spawn(async move {
            while store.put(key, value.clone().into()).await.is_err() {
                tokio::time::sleep(AGAIN).await;
            }
        });
        if let Some(former) = self.writing.replace(task.abort_handle()) {
            former.abort();
        }
    }

    /// Writes a value if there is none.
    pub fn create(&self, key: &str, value: Vec<u8>) -> Result<Written> {
        match self.handle.block_on(self.store.create(key, value.into())) {
            Ok(revision) => Ok(Written::At(revision)),
            Err(e) if e.kind() == CreateErrorKind::AlreadyExists => Ok(Written::Overtaken),
            Err(e) => Err(e).context(|| unwritten(key)),
        }
    }

    /// Replaces the value of a revision.
    pub fn update(&self, key: &str, value: Vec<u8>, revision: u64) -> Result<Written> {
        match self.handle.block_on(self.store.update(key, value.into(), revision)) {
            Ok(revision) => Ok(Written::At(revision)),
            Err(e) if e.kind() == UpdateErrorKind::WrongLastRevision => Ok(Written::Overtaken),
            Err(e) => Err(e).context(|| unwritten(key)),
        }
    }

    /// Removes the value of a revision, unless it was replaced.
    pub fn remove(&self, key: &str, revision: u64) -> Result<()> {
        let removed = self.handle.block_on(self.store.purge_expect_revision(key, Some(revision)));
        removed.context(|| format!("cannot remove {key:?} from the NATS server"))
    }
}

/// Creates the stream of a bucket by hand, since the client library first asks for the account, and
/// cannot parse the responses of 2.9 servers.
async fn create(context: &JetStream, name: &str, value_max: usize) -> Result<()> {
    let create = |num_replicas, max_bytes| {
        context.create_stream(Config {
            name: format!("KV_{name}"),
            description: Some("raftq: the rules in force, and who controls the fleet".into()),
            subjects: vec![format!("$KV.{name}.>")],
            num_replicas,
            max_bytes,
            max_messages_per_subject: 1,
            discard: DiscardPolicy::New,
            allow_rollup: true,
            deny_delete: true,
            // Only the leader answers reads: a replica may have an older value.
            allow_direct: false,
            ..Config::default()
        })
    };
    // Some accounts demand a size, which is then reserved: room for old and new values.
    let size = i64::try_from(value_max).unwrap_or(i64::MAX).saturating_mul(4);
    let mut created = create(REPLICAS, -1).await;
    for (replicas, max_bytes) in [(1, -1), (REPLICAS, size), (1, size)] {
        // A cluster that does not answer is electing a leader, and has servers enough.
        if created.as_ref().is_err_and(|e| matches!(e.kind(), CreateStreamErrorKind::JetStream(_)))
        {
            created = create(replicas, max_bytes).await;
        }
    }
    created.map(drop).map_err(|e| no_bucket(&e))
}

fn no_bucket(e: &dyn std::fmt::Display) -> Error {
    Error::new(format!(
        "the NATS server has no JetStream for the fleet's bucket ({e}); start it with `nats-server \
         --jetstream`, and give the account storage for one stream"
    ))
}

fn unwritten(key: &str) -> String {
    format!("cannot write {key:?} to the NATS server")
}
