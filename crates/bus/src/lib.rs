//! How the hosts of a fleet reach each other: through a NATS server.
//!
//! ```text
//! access.rs   where the server is, and how to log in
//! bucket.rs   values that outlive a connection: a JetStream key-value bucket
//! keys.rs     keys for logging in, and for signing orders
//! queue.rs    work that one of several hosts has to do
//! ```
//!
//! The client library is asynchronous, raftq's threads are not. One thread runs all of the library;
//! the others call the functions here, which return when a message is handed over or answered.
//! Handlers run on that thread, so they must not wait.
//!
//! The library connects again by itself after a connection was lost, also to other servers of the
//! same NATS cluster.

mod access;
mod bucket;
mod keys;
mod queue;

pub use access::Access;
pub use async_nats::ServerAddr;
pub use bucket::{Bucket, Entry, Written};
pub use keys::{PublicKey, SIGNATURE, SigningKey, new_key};
pub use queue::{Job, Queue};

use async_nats::client::RequestErrorKind;
use async_nats::connection::State;
use async_nats::{Client, Event, Request};
use futures_util::StreamExt;
use futures_util::future::join_all;
use nix::sys::signal::{SigSet, SigmaskHow};
use raftq_common::clock::now_ns;
use raftq_common::error::{Context, Error, Result};
use std::future::Future;
use std::net::IpAddr;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// How long connecting may take.
const CONNECT: Duration = Duration::from_secs(5);

/// How often a silent server is pinged. After two pings without a response the next server is
/// tried.
const PING: Duration = Duration::from_millis(700);

/// The pause between two attempts to connect again.
const RECONNECT: Duration = Duration::from_millis(100);

/// The longest that a message waits for room. There is none if the server has been away for long.
const ROOM: Duration = Duration::from_millis(100);

/// A connection to the server.
pub struct Bus {
    client: Client,
    needs_login: bool,
    prefix: String,
    handle: Handle,
    /// Dropping it ends the thread.
    end: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// A message that has come.
pub struct Received {
    /// What comes after the fleet's prefix in its subject.
    pub subject: String,
    /// Its contents.
    pub body: Vec<u8>,
    reply: Option<Reply>,
}

/// Where to answer a message.
#[derive(Clone)]
pub struct Reply {
    client: Client,
    subject: async_nats::Subject,
    handle: Handle,
}

/// Why a question has no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unanswered {
    /// No host listens there.
    Absent,
    /// The time is over.
    Late,
    /// The question could not be sent.
    Unsent(String),
}

impl std::fmt::Display for Unanswered {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Absent => f.write_str("it is not connected to the server"),
            Self::Late => f.write_str("it did not answer in time"),
            Self::Unsent(why) => f.write_str(why),
        }
    }
}

impl Bus {
    /// Connects to a server. `name` is shown in the server's lists of connections.
    pub fn connect(access: &Access, name: &str) -> Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.context(|| "cannot start the NATS client".into())?;
        let handle = runtime.handle().clone();
        let (end, ended) = oneshot::channel::<()>();
        let run = move || {
            runtime.block_on(async {
                let _ = ended.await;
            });
        };
        // Signals are for other threads, also those that are handled only later.
        let mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK);
        let thread = std::thread::Builder::new().name("raftq-bus".into()).spawn(run);
        let restored = mask.and_then(|mask| mask.thread_set_mask());
        restored.context(|| "cannot set the signal mask".into())?;
        let thread = thread.context(|| "cannot start a thread for the NATS client".into())?;
        let (end, thread) = (Some(end), Some(thread));
        let connecting = async {
            let options = access.options()?.name(name).connection_timeout(CONNECT);
            let options = options.event_callback(|event| async move { log_event(&event) });
            // The defaults would take longer to get over a lost server than hosts wait.
            let options = options.ping_interval(PING).reconnect_delay_callback(|attempts| {
                if attempts > 1 { RECONNECT } else { Duration::ZERO }
            });
            let servers = access.servers()?;
            // A task on the client's own thread, so that it sees the server's first greeting. Later
            // ones ask for a login even if there is a user for guests.
            let greeted = tokio::spawn(async move {
                let client = options.connect(servers).await.map_err(|e| e.to_string())?;
                Ok::<_, String>((client.server_info().auth_required, client))
            });
            let connected = tokio::time::timeout(CONNECT, greeted).await;
            let connected = connected.map_err(|_| Error::new("it does not answer"))?;
            connected.map_err(|e| Error::new(e.to_string()))?.map_err(Error::new)
        };
        let connected = handle.block_on(connecting);
        let (needs_login, client) = connected.context(|| format!("cannot connect to {access}"))?;
        Ok(Self { client, needs_login, prefix: access.prefix.clone(), handle, end, thread })
    }

    /// The address of this host, as the server sees it.
    #[must_use]
    pub fn own_address(&self) -> Option<IpAddr> {
        self.client.server_info().client_ip.parse().ok()
    }

    /// Whether the server accepts clients without a login. TLS is a login only if the server
    /// demands a client certificate. It does not announce that, so this connects once without one.
    #[must_use]
    pub fn is_open_to_all(&self, access: &Access) -> bool {
        let without = Access { certificate: None, ..access.clone() };
        !self.needs_login
            && (access.certificate.is_none() || Self::connect(&without, "raftq").is_ok())
    }

    /// Whether the server belongs to a NATS cluster.
    #[must_use]
    pub fn is_clustered(&self) -> bool {
        self.client.server_info().cluster.is_some()
    }

    /// The size of the largest message that the server takes, in bytes.
    #[must_use]
    pub fn message_max(&self) -> usize {
        self.client.server_info().max_payload
    }

    /// Sends a message. It is kept for a while if the server is away, and lost if that takes long.
    pub fn send(&self, to: &str, body: Vec<u8>) {
        let publishing = self.client.publish(self.subject(to), body.into());
        if !matches!(self.handle.block_on(within(ROOM, publishing)), Some(Ok(()))) {
            log::info!("a message to {to} was lost, because the server is away");
        }
    }

    /// Sends a message regularly, whenever there is a connection. Answers go to another subject.
    pub fn send_every(
        &self,
        period: Duration,
        to: &str,
        answers_to: &str,
        body: impl Fn() -> Vec<u8> + Send + 'static,
    ) {
        let (to, answers_to) = (self.subject(to), self.subject(answers_to));
        let client = self.client.clone();
        self.handle.spawn(async move {
            loop {
                if client.connection_state() == State::Connected {
                    let body = body().into();
                    let _ = client.publish_with_reply(to.clone(), answers_to.clone(), body).await;
                }
                tokio::time::sleep(period).await;
            }
        });
    }

    /// Sends a question and waits for its response.
    pub fn ask(&self, to: &str, body: Vec<u8>, limit: Duration) -> Answered {
        self.handle.block_on(self.asking(to, body, limit))
    }

    /// Sends several questions at once, and waits for all answers. Returns each with the time
    /// when it came, in nanoseconds of the monotonic clock.
    #[must_use]
    pub fn ask_each(
        &self,
        questions: Vec<(String, Vec<u8>)>,
        limit: Duration,
    ) -> Vec<(Answered, u64)> {
        let all = questions
            .into_iter()
            .map(|(to, body)| async move { (self.asking(&to, body, limit).await, now_ns().0) });
        self.handle.block_on(join_all(all))
    }

    /// Sends one question to all that listen there. `take` gets each response, and returns whether
    /// it has all that it needs; further ones are taken until none has come for `more`.
    pub fn ask_all(
        &self,
        to: &str,
        body: Vec<u8>,
        limit: Duration,
        more: Duration,
        mut take: impl FnMut(&[u8]) -> bool,
    ) -> Result<()> {
        let asking = async {
            let inbox = self.client.new_inbox();
            let mut answers = self.client.subscribe(inbox.clone()).await.map_err(unsent)?;
            let sent = self.client.publish_with_reply(self.subject(to), inbox, body.into()).await;
            sent.map_err(unsent)?;
            let mut until = Instant::now() + limit;
            while let Ok(Some(answer)) = tokio::time::timeout_at(until, answers.next()).await {
                if answer.status == Some(async_nats::StatusCode::NO_RESPONDERS) {
                    break;
                }
                if take(&answer.payload) {
                    until = Instant::now() + more;
                }
            }
            Ok(())
        };
        self.handle.block_on(asking)
    }

    /// Calls `handle` for each message to these subjects, of which the last word may be `*`.
    pub fn listen(
        &self,
        to: &str,
        mut handle: impl FnMut(Received) + Send + 'static,
    ) -> Result<()> {
        let subscribing = async {
            let heard = self.client.subscribe(self.subject(to)).await.map_err(unsent)?;
            // The server knows of it only after this.
            let confirmed = within(CONNECT, round_trip(&self.client)).await;
            confirmed.ok_or_else(|| unsent("no response; is `_INBOX.>` allowed?"))??;
            Ok(heard)
        };
        let mut heard = self.handle.block_on(subscribing)?;
        let (client, runtime) = (self.client.clone(), self.handle.clone());
        let skipped = self.prefix.len() + 1;
        self.handle.spawn(async move {
            while let Some(message) = heard.next().await {
                let reply =
                    |subject| Reply { client: client.clone(), subject, handle: runtime.clone() };
                handle(Received {
                    subject: message.subject.get(skipped..).unwrap_or_default().to_owned(),
                    body: message.payload.to_vec(),
                    reply: message.reply.map(reply),
                });
            }
        });
        Ok(())
    }

    /// The fleet's bucket, which is created if it does not exist.
    pub fn bucket(&self) -> Result<Bucket> {
        self.handle.block_on(Bucket::open(&self.client, &self.prefix, &self.handle))
    }

    /// Creates the fleet's work queue. A job goes to another host after this much `silence`.
    pub fn create_queue(&self, silence: Duration) -> Result<Queue> {
        self.handle.block_on(Queue::create(&self.client, &self.prefix, silence))?;
        self.queue()
    }

    /// The work queue that a controller has created.
    pub fn queue(&self) -> Result<Queue> {
        self.handle.block_on(Queue::open(&self.client, &self.prefix, &self.handle))
    }

    fn subject(&self, to: &str) -> String {
        format!("{}.{to}", self.prefix)
    }

    async fn asking(&self, to: &str, body: Vec<u8>, limit: Duration) -> Answered {
        let request = Request::new().payload(body.into()).timeout(Some(limit));
        let answer = within(limit, self.client.send_request(self.subject(to), request)).await;
        let answer = answer.ok_or(Unanswered::Late)?;
        answer.map(|message| message.payload.to_vec()).map_err(|e| match e.kind() {
            RequestErrorKind::NoResponders => Unanswered::Absent,
            RequestErrorKind::TimedOut => Unanswered::Late,
            _ => Unanswered::Unsent(e.to_string()),
        })
    }
}

/// The response to a question, or why there is none.
pub type Answered = std::result::Result<Vec<u8>, Unanswered>;

impl Received {
    /// Where to answer; `None` if the sender expects no response.
    #[must_use]
    pub fn reply(&self) -> Option<Reply> {
        self.reply.clone()
    }
}

impl Reply {
    /// Sends the response, from any thread.
    pub fn send(self, body: Vec<u8>) {
        let Self { client, subject, handle } = self;
        handle.spawn(async move {
            if let Err(e) = client.publish(subject, body.into()).await {
                log::warn!("a response was lost ({e})");
            }
        });
    }
}

impl Drop for Bus {
    fn drop(&mut self) {
        // What was sent last is still on its way.
        let flushed = within(ROOM * 5, round_trip(&self.client));
        let _ = self.handle.block_on(flushed);
        drop(self.end.take());
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            log::error!("the thread of the NATS client panicked");
        }
    }
}

/// Returns when the server has processed everything that was sent before. The library's `flush`
/// only writes to the socket.
async fn round_trip(client: &Client) -> Result<()> {
    let inbox = client.new_inbox();
    let mut echo = client.subscribe(inbox.clone()).await.map_err(unsent)?;
    loop {
        // It is lost if the connection breaks meanwhile.
        client.publish(inbox.clone(), Vec::new().into()).await.map_err(unsent)?;
        if let Some(echo) = within(PING, echo.next()).await {
            return echo.map(drop).ok_or_else(|| unsent("the connection is closed"));
        }
    }
}

/// Waits for a result, up to a limit. The timer needs the runtime, so it is made in here.
async fn within<T>(limit: Duration, future: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout(limit, future).await.ok()
}

fn unsent(e: impl std::fmt::Display) -> Error {
    Error::new(format!("the NATS server is not reached ({e})"))
}

fn log_event(event: &Event) {
    match event {
        // The last one comes for each attempt to connect again.
        Event::Connected | Event::Draining | Event::Closed | Event::ClientError(_) => {
            log::info!("NATS: {event}");
        }
        _ => log::warn!("NATS: {event}"),
    }
}
