//! Requests of the controller to single agents.

use crate::messages::{Part, Request, RequestBody, decode, encode, error};
use crate::signed::Signer;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use raftq_bus::{Answered, Bus, Unanswered};
use raftq_common::Error;
use raftq_common::time::Nanos;
use serde::de::DeserializeOwned;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// How long a short answer may take.
pub(super) const ANSWER: Duration = Duration::from_secs(3);

/// How long an action on a process may take. Stopping it may take ten seconds.
pub(super) const ACT: Duration = Duration::from_secs(20);

/// An agent that takes part in a run.
#[derive(Clone)]
pub(super) struct Link {
    pub(super) bus: Arc<Bus>,
    pub(super) signer: Arc<Signer>,
    pub(super) run: String,
    pub(super) agent: String,
    pub(super) host: String,
    /// Why the run goes on without it.
    pub(super) lost: Arc<OnceLock<String>>,
}

impl std::fmt::Debug for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.host)
    }
}

impl Link {
    pub(super) fn is_lost(&self) -> bool {
        self.lost.get().is_some()
    }

    /// Sends a request, and waits for its response. Errors name the host.
    pub(super) fn ask<T: DeserializeOwned>(
        &self,
        asked: RequestBody,
        limit: Duration,
    ) -> Result<T, Error> {
        if self.is_lost() {
            return Err(error(format!("{} was lost", self.host)));
        }
        let (to, request) = self.request(asked);
        read(self.bus.ask(&to, request, limit)).map_err(|e| self.named(e))
    }

    /// Sends a request that needs no response.
    pub(super) fn send(&self, asked: RequestBody) {
        let (to, request) = self.request(asked);
        self.bus.send(&to, request);
    }

    fn request(&self, asked: RequestBody) -> (String, Vec<u8>) {
        let to = format!("agent.{}", self.agent);
        let sealed = self.signer.seal(&to, &encode(&Request { run: self.run.clone(), asked }));
        (to, sealed)
    }

    fn named(&self, error: Error) -> Error {
        Error::with_hint(format!("{}: {}", self.host, error.message), error.hint)
    }
}

/// Asks several agents at once. Returns each response with the time when it came, or the first
/// error.
pub(super) fn ask_each<'a, T: DeserializeOwned>(
    all: impl Iterator<Item = (&'a Link, RequestBody)>,
    limit: Duration,
) -> Result<Vec<(T, Nanos)>, Error> {
    let (links, asked): (Vec<_>, Vec<_>) = all.unzip();
    let answers = links.iter().zip(ask_all(links.iter().copied().zip(asked), limit));
    answers.map(|(link, (answer, came))| Ok((answer.map_err(|e| link.named(e))?, came))).collect()
}

/// The same with all errors, which do not name their hosts.
pub(super) fn ask_all<'a, T: DeserializeOwned>(
    all: impl Iterator<Item = (&'a Link, RequestBody)>,
    limit: Duration,
) -> Vec<(Result<T, Error>, Nanos)> {
    let (links, requests): (Vec<_>, Vec<_>) =
        all.map(|(link, asked)| (link, link.request(asked))).unzip();
    let Some(first) = links.first() else { return Vec::new() };
    let answers = first.bus.ask_each(requests, limit).into_iter();
    answers.map(|(answer, came)| (read(answer), Nanos(came))).collect()
}

fn read<T: DeserializeOwned>(answer: Answered) -> Result<T, Error> {
    let unanswered =
        |e: Unanswered| Error::with_hint(e.to_string(), "see the log of `raftq agent` there");
    decode(&answer.map_err(unanswered)?)?
}

impl Part {
    pub(super) fn bytes(&self) -> Result<Vec<u8>, Error> {
        BASE64_STANDARD.decode(&self.base64).map_err(error)
    }
}
