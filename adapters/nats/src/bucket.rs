//! Reads and changes the keys of a bucket, and classifies each outcome.
//!
//! A change depends on the *revision* of the key. A read is only a guess, since reads may be stale,
//! but a change with the revision of that read is stored only if it is still the latest. So a
//! compare-and-set that was stored was right. One that read another value, or met another revision,
//! changed nothing. But whether the key really had another value at any moment of the call is
//! unknown, so the outcome is "not done", never "refused".
//!
//! A change is certainly not stored only if the node itself reports so: because no stream has a
//! leader to accept it, or because the revision is another. Everything else is unknown.

use crate::line::{Hello, Outcome, Request};
use crate::name::{decode, encode, filter};
use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, Info, push, push::OrderedConfig};
use async_nats::jetstream::context::{PublishError, PublishErrorKind};
use async_nats::jetstream::stream::{Config, DirectGetErrorKind, DiscardPolicy, Stream};
use async_nats::jetstream::{self, Context};
use async_nats::{HeaderMap, Subject};
use futures_util::StreamExt;
use serde_json::{Value, json};
use std::error::Error;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The header that marks a removed key.
const OPERATION: &str = "KV-Operation";

/// The header that makes a change depend on the latest revision of the key; zero if there is none.
const EXPECTED: &str = "Nats-Expected-Last-Subject-Sequence";

/// The most replicas of a bucket that NATS allows.
const REPLICAS_MAX: usize = 5;

/// The replicas of a bucket if more are not possible.
const REPLICAS_USUAL: usize = 3;

/// The most consumers of the bucket; each listing and watch has one. Since NATS 2.15 the default is
/// 1,000, and those that could not be deleted during a fault stay for up to 30 s.
const CONSUMERS_MAX: i32 = 100_000;

/// The size of the bucket in an account that requires one: twice what a run writes by default.
const BYTES_MAX: i64 = 32_000_000;

/// If the account has no room for that, the size is halved down to this.
const BYTES_MIN: i64 = 1_000_000;

/// An upper limit for all answers; calls have their own shorter limits.
const ANSWER_MAX: Duration = Duration::from_secs(60);

/// How long the list of streams is waited for. A user without the permission gets no response.
const LIST_MAX: Duration = Duration::from_secs(1);

/// Marks a bucket that this driver has created, and may delete.
const DESCRIPTION: &str = "created by raftq for its tests";

/// The `err_code` of NATS for a stream that does not exist.
const NO_STREAM: u64 = 10_059;

/// One bucket, accessed through one node.
#[derive(Debug)]
pub(crate) struct Bucket {
    context: Context,
    name: String,
    replicas: usize,
}

/// The result of a read.
struct Found {
    revision: u64,
    /// `None` if the key was removed or never existed.
    value: Option<String>,
}

/// Deletes a consumer when its call ends, also by a timeout.
struct Deletion {
    context: Context,
    stream: String,
    consumer: String,
}

impl Drop for Deletion {
    fn drop(&mut self) {
        // There is no runtime while the driver exits.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let (context, stream) = (self.context.clone(), std::mem::take(&mut self.stream));
        let consumer = std::mem::take(&mut self.consumer);
        // If this fails, the server removes the consumer after it was idle for some time.
        runtime.spawn(async move { context.delete_consumer_from_stream(consumer, stream).await });
    }
}

impl Bucket {
    pub(crate) fn new(client: async_nats::Client, hello: &Hello) -> Self {
        let mut context = jetstream::new(client);
        context.set_timeout(ANSWER_MAX);
        let replicas = hello.nodes.len().min(REPLICAS_MAX);
        Self { context, name: hello.options.bucket.clone(), replicas }
    }

    /// Performs a request.
    pub(crate) async fn perform(&self, request: &Request, limit: Duration) -> Outcome {
        match request {
            Request::Change { key, value } => {
                // The bucket keeps one message for each subject, and a watch needs all of them.
                let key = format!("{key}/{}", self.context.client().new_inbox());
                let stored = self.publish(&key, value.as_ref(), None).await;
                stored
                    .map_or_else(|error| failed(&error), |revision| Outcome::Data(revision.into()))
            }
            Request::Watch { prefix, from, until } => {
                let mut events = Vec::new();
                let watch = self.watch(prefix, *from..=until.unwrap_or(u64::MAX), &mut events);
                match tokio::time::timeout(limit * 4 / 5, watch).await {
                    Ok(Err(error)) if events.is_empty() => Outcome::not_done(chain(&*error)),
                    _ => Outcome::Data(events.into()),
                }
            }
            // A node that has not joined yet gets its replica when the call is repeated.
            Request::Prepare => self.create(self.replicas).await,
            // Not every server of a running cluster has to run JetStream.
            Request::Setup => self.create(self.replicas.min(REPLICAS_USUAL)).await,
            Request::Status => self.status().await.unwrap_or_else(Outcome::not_done),
            Request::Cleanup => self.cleanup().await.unwrap_or_else(Outcome::unknown),
            Request::Space => self.space().await.unwrap_or_else(Outcome::not_done),
            Request::Read { key } => self
                .find(key)
                .await
                .map_or_else(Outcome::not_done, |found| Outcome::Value(found.value)),
            Request::Write { key, value } => self.change(key, Some(value), None).await,
            Request::Cas { key, from, to } => {
                self.change_where(key, |found| found == Some(from), Some(to)).await
            }
            Request::Create { key, value } => {
                self.change_where(key, |found| found.is_none(), Some(value)).await
            }
            Request::Remove { key } => self.change_where(key, |found| found.is_some(), None).await,
            Request::List { prefix } => match self.list(prefix).await {
                Ok(pairs) => Outcome::Listing(pairs),
                Err(error) => Outcome::not_done(error),
            },
        }
    }

    /// Creates the bucket unless it exists; creating it again changes nothing. It gets `fewest`
    /// replicas if not every node can have one. The request is built by hand, since the client
    /// library first asks for the account, and cannot parse the responses of 2.9 servers.
    async fn create(&self, fewest: usize) -> Outcome {
        let mut config = Config {
            name: format!("KV_{}", self.name),
            description: Some(DESCRIPTION.into()),
            subjects: vec![self.subject(">")],
            num_replicas: self.replicas,
            max_messages_per_subject: 1,
            max_consumers: CONSUMERS_MAX,
            discard: DiscardPolicy::New,
            allow_rollup: true,
            deny_delete: true,
            allow_direct: true,
            ..Config::default()
        };
        // Each refusal shows one limit of the account or of the cluster.
        while let Err(error) = self.context.create_stream(config.clone()).await {
            let says = |words| error.to_string().contains(words);
            if says("no suitable peers") && config.num_replicas > fewest {
                config.num_replicas = fewest;
            } else if says("maximum consumers limit") && config.max_consumers > 0 {
                config.max_consumers = -1;
            } else if says("to have max bytes set") && config.max_bytes <= 0 {
                config.max_bytes = BYTES_MAX;
            } else if (says("max stream bytes") || says("insufficient storage"))
                && config.max_bytes > BYTES_MIN
            {
                config.max_bytes /= 2;
            } else {
                return Outcome::unknown(chain(&error));
            }
        }
        Outcome::Done
    }

    /// What the leader of the bucket reports of it; `None` if there is no such bucket.
    async fn info(&self) -> Result<Option<Value>, String> {
        let subject = format!("STREAM.INFO.KV_{}", self.name);
        let info: Value = self.context.request(subject, &json!({})).await.map_err(|e| chain(&e))?;
        match info.get("error") {
            None => Ok(Some(info)),
            Some(error) if error["err_code"] == NO_STREAM => Ok(None),
            Some(error) => Err(error.to_string()),
        }
    }

    /// The name of this node, the leader that it reaches, how many entries it is behind that
    /// leader, and since NATS 2.10 their Raft group.
    async fn status(&self) -> Result<Outcome, String> {
        let info = self.info().await?.ok_or("the bucket does not exist")?;
        let text = |key: &str| info["cluster"][key].as_str().unwrap_or_default();
        let name = self.context.client().server_info().server_name;
        let mut replicas = info["cluster"]["replicas"].as_array().into_iter().flatten();
        let own = replicas.find(|it| it["name"] == name && it["current"] == false);
        let behind = own.and_then(|it| it["lag"].as_u64()).unwrap_or_default();
        let (leader, group) = (text("leader"), text("raft_group"));
        let status = json!({ "name": name, "behind": behind, "leader": leader, "group": group });
        Ok(Outcome::Data(status))
    }

    /// The bytes that the account can still store in each replica of the bucket.
    async fn space(&self) -> Result<Outcome, String> {
        let mut info: Value =
            self.context.request("INFO", &json!({})).await.map_err(|e| chain(&e))?;
        if let Some(error) = info.get("error") {
            return Err(error.to_string());
        }
        // Servers tell each other their usage only every few seconds.
        if info["limits"]["max_storage"].as_i64() > Some(0)
            && let Ok(Some(bytes)) = tokio::time::timeout(LIST_MAX, self.bytes_of_streams()).await
        {
            info["storage"] = info["storage"].as_i64().max(Some(bytes)).into();
        }
        Ok(Outcome::Data(free_space(&info, self.replicas).into()))
    }

    /// The bytes on disk of all replicas of the streams on the first page of the account's list.
    async fn bytes_of_streams(&self) -> Option<i64> {
        let list: Value = self.context.request("STREAM.LIST", &json!({})).await.ok()?;
        let bytes = |it: &Value| {
            it["state"]["bytes"].as_i64()?.checked_mul(it["config"]["num_replicas"].as_i64()?)
        };
        let on_disk =
            list["streams"].as_array()?.iter().filter(|it| it["config"]["storage"] == "file");
        Some(on_disk.filter_map(bytes).fold(0, i64::saturating_add))
    }

    /// Deletes the bucket, if this driver has created it and it has no keys.
    async fn cleanup(&self) -> Result<Outcome, String> {
        let Some(info) = self.info().await? else { return Ok(Outcome::Done) };
        if info["config"]["description"] != DESCRIPTION || !self.list("").await?.is_empty() {
            return Ok(Outcome::Refused);
        }
        let deleted = self.context.delete_stream(format!("KV_{}", self.name)).await;
        deleted.map(|_| Outcome::Done).map_err(|e| chain(&e))
    }

    async fn change_where(
        &self,
        key: &str,
        condition: impl Fn(Option<&String>) -> bool,
        value: Option<&String>,
    ) -> Outcome {
        match self.find(key).await {
            Ok(found) if condition(found.value.as_ref()) => {
                self.change(key, value, Some(found.revision)).await
            }
            Ok(found) => Outcome::not_done(format!(
                "a read found {:?} at revision {}, and may have been stale",
                found.value, found.revision
            )),
            Err(why) => Outcome::not_done(why),
        }
    }

    /// Reads a key from any replica.
    async fn find(&self, key: &str) -> Result<Found, String> {
        let stream = self.stream().await?;
        match stream.direct_get_last_for_subject(self.subject(&encode(key))).await {
            Ok(message) => Ok(Found {
                revision: message.sequence,
                value: value_of(&message.headers, &message.payload)?,
            }),
            Err(error) if error.kind() == DirectGetErrorKind::NotFound => {
                Ok(Found { revision: 0, value: None })
            }
            Err(error) => Err(chain(&error)),
        }
    }

    /// Sets or removes a key, if its latest revision is the expected one (when one is given).
    async fn change(&self, key: &str, value: Option<&String>, expected: Option<u64>) -> Outcome {
        match (self.publish(key, value, expected).await, expected) {
            (Ok(_), _) => Outcome::Done,
            (Err(error), Some(revision)) if value.is_none() && is_full(&error) => {
                self.purge(key, revision).await
            }
            (Err(error), _) => failed(&error),
        }
    }

    /// Removes a key if it has this revision. Unlike the marker of a removal, that needs no space.
    async fn purge(&self, key: &str, revision: u64) -> Outcome {
        let request = json!({ "filter": self.subject(&encode(key)), "seq": revision + 1 });
        let subject = format!("STREAM.PURGE.KV_{}", self.name);
        match self.context.request::<_, _, Value>(subject, &request).await {
            Ok(response) if response["purged"] == 1 => Outcome::Done,
            Ok(response) => Outcome::unknown(response.to_string()),
            Err(error) => Outcome::unknown(chain(&error)),
        }
    }

    /// Returns the revision of the change.
    async fn publish(
        &self,
        key: &str,
        value: Option<&String>,
        expected: Option<u64>,
    ) -> Result<u64, PublishError> {
        let mut headers = HeaderMap::new();
        if value.is_none() {
            headers.insert(OPERATION, "DEL");
        }
        if let Some(revision) = expected {
            headers.insert(EXPECTED, revision.to_string().as_str());
        }
        let payload = value.cloned().unwrap_or_default().into();
        let subject = self.subject(&encode(key));
        Ok(self.context.publish_with_headers(subject, headers, payload).await?.await?.sequence)
    }

    /// Collects changes as a consumer delivers them. The library's own watch would repair gaps, and
    /// so hide those of the server.
    async fn watch(
        &self,
        prefix: &str,
        revisions: RangeInclusive<u64>,
        events: &mut Vec<Value>,
    ) -> Result<(), async_nats::Error> {
        let config = push::Config {
            deliver_subject: self.context.client().new_inbox(),
            filter_subject: self.subject(&filter(prefix)),
            deliver_policy: DeliverPolicy::ByStartSequence { start_sequence: *revisions.start() },
            ack_policy: AckPolicy::None,
            memory_storage: true,
            num_replicas: 1,
            ..push::Config::default()
        };
        let consumer = self.stream().await?.create_consumer(config).await?;
        let _deletion = self.deletion(consumer.cached_info());
        if consumer.cached_info().delivered.stream_sequence + 1 < *revisions.start() {
            return Err("NATS starts a watch of the future at the present".into());
        }
        let mut messages = consumer.messages().await?;
        while let Some(message) = messages.next().await.transpose()? {
            let info = message.info()?;
            // Delivery is at most once: a client has to notice this, and start again.
            if info.consumer_sequence != events.len() as u64 + 1 {
                return Err("a delivery was lost".into());
            }
            let key = self.key_of(&message.subject).unwrap_or_default();
            let value = value_of(&message.headers.clone().unwrap_or_default(), &message.payload)?;
            events.push(json!([
                info.stream_sequence,
                key.rsplit_once('/').unwrap_or_default().0,
                value
            ]));
            if info.stream_sequence >= *revisions.end() {
                break;
            }
        }
        Ok(())
    }

    /// Lists the keys with a prefix, one after the other: it is no snapshot.
    async fn list(&self, prefix: &str) -> Result<Vec<(String, String)>, String> {
        let config = OrderedConfig {
            deliver_subject: self.context.client().new_inbox(),
            filter_subject: self.subject(&filter(prefix)),
            deliver_policy: DeliverPolicy::LastPerSubject,
            ..OrderedConfig::default()
        };
        let consumer = self.stream().await?.create_consumer(config).await;
        let consumer = consumer.map_err(|e| chain(&e))?;
        let _deletion = self.deletion(consumer.cached_info());
        let mut left = consumer.cached_info().num_pending;
        let mut messages = consumer.messages().await.map_err(|e| chain(&e))?;
        let mut pairs = Vec::new();
        while left > 0 {
            let message = messages.next().await.ok_or("the listing ended early")?;
            let message = message.map_err(|e| chain(&e))?;
            let none = HeaderMap::new();
            let headers = message.headers.as_ref().unwrap_or(&none);
            if let Some(value) = value_of(headers, &message.payload)?
                && let Some(key) = self.key_of(&message.subject)
                && key.starts_with(prefix)
            {
                pairs.push((key, value));
            }
            left = message.info().map_err(|e| e.to_string())?.pending;
        }
        Ok(pairs)
    }

    fn deletion(&self, consumer: &Info) -> Deletion {
        let (stream, consumer) = (consumer.stream_name.clone(), consumer.name.clone());
        Deletion { context: self.context.clone(), stream, consumer }
    }

    async fn stream(&self) -> Result<Stream<()>, String> {
        let name = format!("KV_{}", self.name);
        self.context.get_stream_no_info(name).await.map_err(|e| chain(&e))
    }

    fn subject(&self, name: &str) -> String {
        format!("$KV.{}.{name}", self.name)
    }

    fn key_of(&self, subject: &Subject) -> Option<String> {
        decode(subject.strip_prefix(&self.subject(""))?)
    }
}

/// The least that the limits of an account leave for each of so many replicas. Its usage counts
/// all replicas.
fn free_space(account: &Value, replicas: usize) -> i64 {
    let tiers = account["tiers"].as_object().into_iter().flatten().map(|(_, tier)| tier);
    let left = |it: &Value| {
        let max = it["limits"]["max_storage"].as_i64().filter(|max| *max > 0)?;
        Some((max - it["storage"].as_i64().unwrap_or(0)) / i64::try_from(replicas.max(1)).ok()?)
    };
    tiers.chain([account]).filter_map(left).min().unwrap_or(i64::MAX)
}

fn is_full(error: &PublishError) -> bool {
    let text = chain(error);
    ["resource limits exceeded", "maximum bytes exceeded"].iter().any(|it| text.contains(it))
}

/// The outcome of a change that was not acknowledged.
fn failed(error: &PublishError) -> Outcome {
    match error.kind() {
        // No leader accepted it; another revision; refused before it was sent.
        PublishErrorKind::StreamNotFound
        | PublishErrorKind::WrongLastSequence
        | PublishErrorKind::MaxAckPending
        | PublishErrorKind::MaxPayloadExceeded => Outcome::not_done(chain(error)),
        _ => Outcome::unknown(chain(error)),
    }
}

/// The value of a stored message; `None` if it marks a removal.
fn value_of(headers: &HeaderMap, payload: &[u8]) -> Result<Option<String>, String> {
    match headers.get(OPERATION).map(async_nats::HeaderValue::as_str) {
        Some("DEL" | "PURGE") => Ok(None),
        _ => String::from_utf8(payload.to_vec()).map(Some).map_err(|e| e.to_string()),
    }
}

/// An error with its causes.
fn chain(error: &(dyn Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        let inner_text = inner.to_string();
        if !text.contains(&inner_text) {
            text = format!("{text}: {inner_text}");
        }
        cause = inner.source();
    }
    text
}
