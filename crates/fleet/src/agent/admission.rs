//! What every message of a controller has to pass before the agent acts on it: its signature
//! (`signed.rs`), and the check for replays. Nothing is parsed before the signature is verified.

use super::replays::Replays;
use super::say;
use crate::lock;
use crate::messages::{Request, ToAll, decode, error};
use crate::signed::{is_id, open};
use raftq_bus::{PublicKey, Received};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use std::io;
use std::sync::Mutex;

/// After the first few, refusals are logged only this often, so that they cannot fill a disk.
const LOG_EVERY: Nanos = Nanos::from_secs(10);
const LOG_FIRST: u64 = 10;

pub(super) struct Gate {
    /// Without a key, any signature is accepted.
    pub(super) key: Option<PublicKey>,
    replays: Mutex<Replays>,
    /// How many messages were refused, and when that was last logged.
    refused: Mutex<(u64, Nanos)>,
}

impl Gate {
    pub(super) fn new(key: Option<PublicKey>) -> Self {
        Self { key, replays: Mutex::default(), refused: Mutex::default() }
    }

    pub(super) fn challenge(&self) -> io::Result<String> {
        lock(&self.replays).challenge(clock::now_ns())
    }

    /// Reads a request to this agent.
    pub(super) fn request(&self, message: &Received) -> Result<Request, Error> {
        let (sent, body) = self.open(message)?;
        let request: Request = decode(body)?;
        if !is_id(&request.run) {
            return Err(self.refuse("the id of its run is not valid"));
        }
        let fresh =
            lock(&self.replays).request(&request.run, &request.asked, sent, clock::now_ns());
        fresh.map(|()| request).map_err(|why| self.refuse(why))
    }

    /// Reads a message to all agents of a run.
    pub(super) fn to_all(&self, run: &str, message: &Received) -> Result<ToAll, Error> {
        let (sent, body) = self.open(message)?;
        let fresh = lock(&self.replays).in_run(run, sent, clock::now_ns());
        fresh.map_err(|why| self.refuse(why))?;
        decode(body).map_err(|why| self.refuse(&why.to_string()))
    }

    fn open<'m>(&self, message: &'m Received) -> Result<(Nanos, &'m [u8]), Error> {
        open(self.key.as_ref(), &message.subject, &message.body)
            .ok_or_else(|| self.refuse("the controller has not signed it for this agent"))
    }

    /// Counts and logs a refusal. Returns the response.
    pub(super) fn refuse(&self, why: &str) -> Error {
        let (now, (count, logged)) = (clock::now_ns(), &mut *lock(&self.refused));
        *count += 1;
        if *count <= LOG_FIRST || now >= *logged + LOG_EVERY {
            *logged = now;
            say(&format!("refused an order ({count} so far): {why}"));
        }
        error(format!("its agent refuses the order: {why}"))
    }
}
