//! Requests of the controller to single agents.

use crate::fleet::messages::{Asked, Part, Request, decode, encode, trouble};
use crate::kernel::trouble::Trouble;
use crate::time::Nanos;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use raftq_bus::{Answered, Bus};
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

    /// Sends a request, and waits for its answer. Errors name the host.
    pub(super) fn ask<T: DeserializeOwned>(
        &self,
        asked: Asked,
        limit: Duration,
    ) -> Result<T, Trouble> {
        if self.is_lost() {
            return Err(trouble(format!("{} was lost", self.host)));
        }
        let (to, request) = self.request(asked);
        self.read(self.bus.ask(&to, request, limit))
    }

    /// Sends a request that needs no answer.
    pub(super) fn send(&self, asked: Asked) {
        let (to, request) = self.request(asked);
        self.bus.send(&to, request);
    }

    fn request(&self, asked: Asked) -> (String, Vec<u8>) {
        (format!("agent.{}", self.agent), encode(&Request { run: self.run.clone(), asked }))
    }

    fn read<T: DeserializeOwned>(&self, answer: Answered) -> Result<T, Trouble> {
        let answer =
            answer.map_err(|e| Trouble::new(e.to_string(), "see the log of `raftq agent` there"));
        let answer = answer.and_then(|bytes| decode::<Result<T, Trouble>>(&bytes)?);
        answer.map_err(|e| Trouble::new(format!("{}: {}", self.host, e.cause), e.way_out))
    }
}

/// Asks several agents at once. Returns each answer with the time when it came.
pub(super) fn ask_each<'a, T: DeserializeOwned>(
    all: impl Iterator<Item = (&'a Link, Asked)>,
    limit: Duration,
) -> Result<Vec<(T, Nanos)>, Trouble> {
    let (links, requests): (Vec<_>, Vec<_>) =
        all.map(|(link, asked)| (link, link.request(asked))).unzip();
    let Some(first) = links.first() else { return Ok(Vec::new()) };
    let answers = links.iter().zip(first.bus.ask_each(requests, limit));
    answers.map(|(link, (answer, came))| Ok((link.read(answer)?, Nanos(came)))).collect()
}

impl Part {
    pub(super) fn bytes(&self) -> Result<Vec<u8>, Trouble> {
        BASE64_STANDARD.decode(&self.base64).map_err(trouble)
    }
}
