//! The API's thread: reads requests, refuses invalid ones, hands the others to the main thread, and
//! sends back its responses.
//!
//! It never blocks on a single client. A client that sends nothing, or half a request, or does not
//! read its response occupies a place until its time is over, or until another client needs the
//! place. If the main thread does not answer in time, this thread sends an error instead.

use crate::api::{self, Command, Routed};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_datapath::mailbox::{Inbox, Post, post};
use raftq_kernel::control_socket::http::{self, Parsed, Response};
use raftq_kernel::control_socket::listener::{ControlListener, Stream, Visitor};
use raftq_kernel::process::capabilities::{self, limit_thread};
use raftq_kernel::recovery::record;
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

/// Largest number of clients per listener at a time.
pub const PLACES: usize = 16;

/// Largest number of clients that keep their connection open, in addition to these.
const HELD_MAX: usize = 256;

/// Time limit for receiving a request, again for answering it, and again for sending the response.
const TIMEOUT: Nanos = Nanos::from_secs(5);

/// How long a client's input is still read after its response was sent, so that the response is not
/// lost.
const REST: Nanos = Nanos::from_secs(1);

/// How long no clients are accepted after accepting one has failed.
const DEAF: Nanos = Nanos::from_millis(100);

/// A request to the main thread.
#[derive(Debug)]
pub struct Call {
    /// Has to be returned with the response.
    pub id: u64,
    /// The client.
    pub by: Visitor,
    /// What it requests.
    pub command: Command,
    /// After this time the response is no longer needed.
    pub until: Nanos,
}

/// The main thread's handle of the server. Dropping it closes the listeners, and clients that still
/// wait get an error.
#[derive(Debug)]
pub struct Server {
    /// Requests to the main thread.
    pub calls: Inbox<Call>,
    answers: Post<(u64, Response)>,
    end: Arc<AtomicBool>,
    bell: raftq_datapath::mailbox::Waker,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// Starts the server thread.
    pub fn start(listeners: Vec<ControlListener>) -> Result<Self, Error> {
        let failed = |e: io::Error| Error::new(format!("cannot start the API thread ({e})"));
        let places = PLACES * listeners.len().max(1);
        let (calls_out, calls) = post(places + HELD_MAX).map_err(failed)?;
        // Some answers are for clients that have stopped waiting.
        let (answers, answers_in) = post(4 * places).map_err(failed)?;
        let (end, bell) = (Arc::new(AtomicBool::new(false)), answers_in.bell.clone());
        let mut server = ServerState {
            listeners,
            clients: Vec::new(),
            calls: calls_out,
            answers: answers_in,
            end: Arc::clone(&end),
            next_id: 0,
            closed: Vec::new(),
            deaf_until: Nanos::ZERO,
        };
        let thread = std::thread::Builder::new().name("raftq-api".into());
        let thread = thread
            .spawn(move || {
                limit_thread(capabilities::NONE, Some(&record::directory()));
                server.keep();
            })
            .map_err(failed)?;
        Ok(Self { calls, answers, end, bell, thread: Some(thread) })
    }

    /// A server without sockets, whose clients have the other ends of these channels.
    #[must_use]
    pub fn of_channels(calls: Inbox<Call>, answers: Post<(u64, Response)>) -> Self {
        Self { bell: calls.bell.clone(), calls, answers, end: Arc::default(), thread: None }
    }

    /// Answers a request.
    pub fn answer(&self, id: u64, answer: Response) {
        // There is room for the responses to all waiting clients. Others are not needed.
        let _ = self.answers.send((id, answer));
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.end.store(true, Ordering::Release);
        self.bell.ring();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// A connected client.
struct ApiClient {
    stream: Stream,
    who: Visitor,
    listener: usize,
    state: ConnectionState,
    until: Nanos,
    /// Its call, if what that has created ends with the connection.
    held: Option<u64>,
    /// Whether that call has succeeded.
    stays: bool,
}

enum ConnectionState {
    /// Its request is being read.
    Speaking(Vec<u8>),
    /// Its request was handed to the main thread.
    Waiting(u64),
    /// Its response is being sent: the bytes, and how many of them are sent.
    Reported(Vec<u8>, usize),
    /// Its response was sent. What it still sends is ignored.
    Leaving,
    /// Its response was sent, and it keeps the connection open for as long as it likes.
    Holding,
    Gone,
}

struct ServerState {
    listeners: Vec<ControlListener>,
    clients: Vec<ApiClient>,
    calls: Post<Call>,
    answers: Inbox<(u64, Response)>,
    end: Arc<AtomicBool>,
    next_id: u64,
    /// Held calls whose clients are gone, until the main thread knows.
    closed: Vec<(u64, Visitor)>,
    /// Until this time no clients are accepted.
    deaf_until: Nanos,
}

impl ServerState {
    fn keep(&mut self) {
        while !self.end.load(Ordering::Acquire) {
            self.wait();
            self.pass_on();
            let now = clock::now_ns();
            for i in 0..self.clients.len() {
                self.attend(i, now);
            }
            self.forget_gone();
            self.let_in(now);
        }
        // Sends the responses that the main thread has given, and an error to all other clients.
        self.pass_on();
        for client in &mut self.clients {
            if matches!(client.state, ConnectionState::Waiting(_) | ConnectionState::Speaking(_)) {
                let hint = "the cluster runs undisturbed; start another raftq to disturb it";
                client.announce(&Response::error(503, "raftq is detaching", hint));
            }
        }
    }

    /// Sends the main thread's responses to the clients.
    fn pass_on(&mut self) {
        self.answers.open();
        while let Some((id, answer)) = self.answers.take() {
            let waits =
                |c: &&mut ApiClient| matches!(c.state, ConnectionState::Waiting(n) if n == id);
            if let Some(client) = self.clients.iter_mut().find(waits) {
                client.announce(&answer);
            }
        }
    }

    /// Waits until there is something to do.
    fn wait(&mut self) {
        let now = clock::now_ns();
        let listeners = if now < self.deaf_until { 0 } else { self.listeners.len() };
        let bell = PollFd::new(self.answers.bell.as_fd(), PollFlags::POLLIN);
        let open = self.listeners.iter().take(listeners);
        let open = open.map(|listener| PollFd::new(listener.as_fd(), PollFlags::POLLIN));
        let clients = self.clients.iter().map(|client| {
            let flags = match client.state {
                ConnectionState::Speaking(_)
                | ConnectionState::Leaving
                | ConnectionState::Holding => PollFlags::POLLIN,
                ConnectionState::Reported(..) => PollFlags::POLLOUT,
                // poll() reports POLLHUP without being asked for it.
                ConnectionState::Waiting(_) | ConnectionState::Gone => PollFlags::empty(),
            };
            PollFd::new(client.stream.as_fd(), flags)
        });
        let mut all: Vec<PollFd<'_>> = [bell].into_iter().chain(open).chain(clients).collect();
        let again = (!self.closed.is_empty()).then_some(now + DEAF);
        let deaf = (listeners == 0).then_some(self.deaf_until).into_iter().chain(again);
        let next = self.clients.iter().map(|client| client.until).chain(deaf).min();
        let next = next.map(|until| until.saturating_sub(now));
        let time = next.map_or(PollTimeout::NONE, |left| {
            PollTimeout::try_from(left.0.div_ceil(1_000_000)).unwrap_or(PollTimeout::MAX)
        });
        // An error means that a signal came. The caller then finds nothing to do.
        let _ = poll(&mut all, time);
        // poll() would report POLLHUP continuously for a client that waits for its response. On the
        // loopback address, a client that is gone looks like one that only ended its request.
        let hung_up =
            |fd: &PollFd<'_>| fd.revents().is_some_and(|r| r.contains(PollFlags::POLLHUP));
        let gone: Vec<bool> = all.iter().skip(1 + listeners).map(hung_up).collect();
        drop(all);
        for (client, gone) in self.clients.iter_mut().zip(gone) {
            if gone && matches!(client.state, ConnectionState::Waiting(_)) {
                client.state = ConnectionState::Gone;
            }
        }
    }

    fn let_in(&mut self, now: Nanos) {
        for i in 0..self.listeners.len() {
            // Accepts at most as many clients as there are places. Others wait for the next round.
            for _ in 0..PLACES {
                let (stream, who) = match self.listeners[i].let_in() {
                    Ok(Some(came)) => came,
                    Ok(None) => break,
                    Err(e) => {
                        // For example too many open files: trying again at once would not help.
                        log::debug!("cannot accept connections: {e}");
                        self.deaf_until = now + DEAF;
                        break;
                    }
                };
                self.make_room(i);
                let state = ConnectionState::Speaking(Vec::new());
                let mut client = ApiClient {
                    stream,
                    who,
                    listener: i,
                    state,
                    until: now + TIMEOUT,
                    held: None,
                    stays: false,
                };
                let full =
                    self.clients.iter().filter(|other| other.has_place_at(i)).count() >= PLACES;
                if !who.is_welcome() {
                    let why =
                        format!("permission denied: this raftq belongs to another user ({who})");
                    client.announce(&Response::error(
                        403,
                        &why,
                        "run this as that user, or as root: sudo",
                    ));
                } else if full {
                    let why = format!("{PLACES} requests are already in progress");
                    client.announce(&Response::error(503, &why, "try again in a moment"));
                }
                self.clients.push(client);
                let last = self.clients.len() - 1;
                self.attend(last, now);
            }
        }
        self.forget_gone();
    }

    fn forget_gone(&mut self) {
        let gone = self.clients.extract_if(.., |it| matches!(it.state, ConnectionState::Gone));
        self.closed.extend(gone.filter_map(|client| Some((client.held?, client.who))));
        self.closed.retain(|&(id, by)| {
            let call = Call { id: 0, by, command: Command::Closed(id), until: Nanos::MAX };
            self.calls.send(call).is_err()
        });
    }

    /// If all places of a listener are taken, removes the oldest client that is neither waiting for
    /// a response nor being sent one.
    fn make_room(&mut self, listener: usize) {
        let here = |client: &&ApiClient| client.has_place_at(listener);
        if self.clients.iter().filter(here).count() < PLACES {
            return;
        }
        let idle = |client: &ApiClient| {
            client.has_place_at(listener)
                && client.held.is_none()
                && !matches!(
                    client.state,
                    ConnectionState::Waiting(_) | ConnectionState::Reported(..)
                )
        };
        let oldest = (0..self.clients.len()).filter(|&i| idle(&self.clients[i]));
        if let Some(i) = oldest.min_by_key(|&i| self.clients[i].until) {
            self.clients.remove(i);
        }
    }

    fn attend(&mut self, i: usize, now: Nanos) {
        let held = self.clients.iter().filter(|client| client.held.is_some()).count();
        let client = &mut self.clients[i];
        if let ConnectionState::Speaking(_) = &client.state
            && let Some(request) = client.listen()
        {
            let routed = api::route(&request, &client.who, self.listeners[client.listener].token());
            self.next_id += 1;
            match routed {
                Routed::Response(answer) => client.announce(&answer),
                Routed::Command(command) if command.is_held() && held >= HELD_MAX => {
                    let why = format!("{HELD_MAX} connections are already kept open");
                    client.announce(&Response::error(
                        503,
                        &why,
                        "close some, or leave `until` out",
                    ));
                }
                Routed::Command(command) => {
                    let (id, by) = (self.next_id, client.who);
                    client.until = now + TIMEOUT + command.patience();
                    client.held = command.is_held().then_some(id);
                    client.state = ConnectionState::Waiting(id);
                    let call = Call { id, by, command, until: client.until };
                    if self.calls.send(call).is_err() {
                        let hint = "try again in a moment";
                        client.announce(&Response::error(
                            503,
                            "too many requests are in progress",
                            hint,
                        ));
                    }
                }
            }
        }
        match client.state {
            ConnectionState::Reported(..) => client.say(),
            ConnectionState::Leaving | ConnectionState::Holding => client.read_rest(),
            _ => {}
        }
        if now >= client.until {
            client.lose_patience();
        }
    }
}

impl ApiClient {
    fn has_place_at(&self, listener: usize) -> bool {
        self.listener == listener && !matches!(self.state, ConnectionState::Holding)
    }

    /// Reads what has arrived. Returns the request once it is complete.
    fn listen(&mut self) -> Option<http::Request> {
        let ConnectionState::Speaking(said) = &mut self.state else { return None };
        let mut part = [0; 16 << 10];
        loop {
            match self.stream.read(&mut part) {
                Ok(0) => {
                    self.state = ConnectionState::Gone;
                    return None;
                }
                Ok(n) => said.extend(&part[..n]),
                Err(e) if e.kind() == io::ErrorKind::Interrupted => continue,
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return None,
                Err(_) => {
                    self.state = ConnectionState::Gone;
                    return None;
                }
            }
            match http::read(said) {
                Parsed::More { waits: false } => {}
                Parsed::More { waits: true } => {
                    // This fits into any buffer. A client that does not get it continues after a
                    // while anyway.
                    let _ = self.stream.write(b"HTTP/1.1 100 Continue\r\n\r\n");
                }
                Parsed::Whole(request) => return Some(request),
                Parsed::Refused(answer) => {
                    self.announce(&answer);
                    return None;
                }
            }
        }
    }

    fn announce(&mut self, answer: &Response) {
        self.until = clock::now_ns() + TIMEOUT;
        self.stays = self.held.is_some() && answer.status == 200;
        let bytes = if self.stays { answer.first_line() } else { answer.bytes() };
        self.state = ConnectionState::Reported(bytes, 0);
        self.say();
    }

    fn say(&mut self) {
        let ConnectionState::Reported(words, at) = &mut self.state else { return };
        while *at < words.len() {
            match self.stream.write(&words[*at..]) {
                Ok(n) => *at += n,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return,
                Err(_) => {
                    self.state = ConnectionState::Gone;
                    return;
                }
            }
        }
        if self.stays {
            (self.state, self.until) = (ConnectionState::Holding, Nanos::MAX);
            return;
        }
        self.stream.end();
        self.state = ConnectionState::Leaving;
        self.until = clock::now_ns() + REST;
        self.read_rest();
    }

    /// Reads until the client has finished: closing earlier could discard the response.
    fn read_rest(&mut self) {
        let mut part = [0; 16 << 10];
        // A client that does not stop sending is disconnected.
        for _ in 0..http::BODY_MAX / part.len() {
            match self.stream.read(&mut part) {
                Ok(n) if n > 0 => {}
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return,
                Ok(_) | Err(_) => break,
            }
        }
        self.state = ConnectionState::Gone;
    }

    /// Ends a client's current step after its time limit.
    fn lose_patience(&mut self) {
        match self.state {
            ConnectionState::Speaking(_) => {
                let why = "the request did not arrive completely within 5 s";
                self.announce(&Response::error(408, why, "send it at once"));
            }
            ConnectionState::Waiting(_) => {
                let why = "raftq did not process it in time; it may still take effect";
                self.announce(&Response::error(504, why, "GET /v1/rules shows what is active"));
            }
            ConnectionState::Reported(..)
            | ConnectionState::Leaving
            | ConnectionState::Holding
            | ConnectionState::Gone => {
                self.state = ConnectionState::Gone;
            }
        }
    }
}
