//! A node of an experiment on another host. Its log is copied to this one while it runs.

use super::link::{ACT, ANSWER, Link};
use super::progress_bar::Copying;
use crate::lock;
use crate::messages::{Part, RequestBody, Step};
use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use raftq_common::error::Context;
use raftq_core::rules::host_faults::Observed;
use raftq_harness::adapter::{Adapter, Joining, Program};
use raftq_harness::cluster::{Machine, NodeAction};
use raftq_harness::{Error, Result};
use serde::de::{DeserializeOwned, IgnoredAny};
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How often the log is copied.
const EVERY: Duration = Duration::from_millis(250);

/// The most bytes that are copied of a node's log.
const LOG_MAX: u64 = 100_000_000;

/// Dropping it kills the node, and copies the rest of its log.
#[derive(Debug)]
pub(super) struct Remote {
    shared: Arc<Shared>,
    output: PathBuf,
    /// Dropping it ends the thread that copies.
    _copying: Sender<()>,
}

#[derive(Debug)]
struct Shared {
    link: Link,
    adapter: Adapter,
    /// The name of the node.
    name: String,
    /// Locked during each request, so that no response about a former process comes after a start.
    log: Mutex<Log>,
    /// How the node has exited by itself.
    ended: Mutex<Option<String>>,
}

#[derive(Debug, Default)]
struct Log {
    file: Option<File>,
    copied: u64,
}

impl Remote {
    pub(super) fn new(link: Link, adapter: Adapter, name: String) -> Result<Self> {
        adapter.set_down(&name, true);
        let shared = Arc::new(Shared {
            link,
            adapter,
            name,
            log: Mutex::default(),
            ended: Mutex::default(),
        });
        let (copying, over) = bounded(0);
        let own = Arc::clone(&shared);
        let copy = move || {
            while over.recv_timeout(EVERY) == Err(RecvTimeoutError::Timeout) {
                own.copy(&mut lock(&own.log));
            }
        };
        let thread = std::thread::Builder::new().name("raftq-log".into()).spawn(copy);
        thread.context(|| "a thread that copies a log".into())?;
        Ok(Self { shared, output: PathBuf::new(), _copying: copying })
    }

    fn ask<T: DeserializeOwned>(&self, step: Step) -> Result<T> {
        self.shared
            .link
            .ask(RequestBody::Experiment(step), ACT)
            .map_err(|e| Error::new(e.to_string()))
    }
}

impl Shared {
    /// Another program may take the ports of a node that is down, so that gets no requests.
    fn set_down(&self, is_down: bool) {
        self.adapter.set_down(&self.name, is_down);
    }

    /// Copies the next part of the log. If there is more, returns the size of all of it.
    fn copy(&self, log: &mut Log) -> Option<u64> {
        let file = log.file.as_mut()?;
        // An agent ends its node when it leaves the run.
        if self.link.is_lost() {
            self.set_down(true);
        }
        // Beyond the limit, the request only shows whether the node still runs.
        let from = if log.copied < LOG_MAX { log.copied } else { u64::MAX >> 2 };
        let asked = RequestBody::Experiment(Step::Log(from));
        let (part, ended): (Part, Option<String>) = self.link.ask(asked, ANSWER).ok()?;
        if ended.is_some() {
            self.set_down(true);
        }
        let mut bytes = part.bytes().ok()?;
        log.copied += bytes.len() as u64;
        if log.copied >= LOG_MAX && !bytes.is_empty() {
            bytes.extend(
                format!("\n--- raftq: the rest is left out, after {LOG_MAX} bytes\n").bytes(),
            );
        }
        if let Err(e) = file.write_all(&bytes) {
            log::warn!("a part of the log from {} is missing ({e})", self.link.host);
        }
        let more = Some(part.size.min(LOG_MAX)).filter(|size| log.copied < *size);
        // The report of a death has the last lines of the log.
        if more.is_none() || ended.is_none() {
            *lock(&self.ended) = ended;
            return more;
        }
        self.copy(log)
    }
}

impl Machine for Remote {
    fn path(&self, joining: &Joining) -> Result<PathBuf> {
        self.ask(Step::Path(joining.clone()))
    }

    fn program(&self) -> Result<Program> {
        self.ask(Step::Program)
    }

    fn log_to(&mut self, output: PathBuf) {
        self.output = output;
    }

    fn act(&mut self, action: &NodeAction) -> Result<Observed> {
        let ask = || self.ask::<(Observed, Option<String>)>(Step::Act(action.clone()));
        if let NodeAction::Start(_) = action {
            let mut log = lock(&self.shared.log);
            let file = OpenOptions::new().create(true).append(true).open(&self.output);
            log.file = Some(file.context(|| format!("the log {}", self.output.display()))?);
            *lock(&self.shared.ended) = None;
            let (observed, ended) = ask()?;
            self.shared.set_down(ended.is_some());
            return Ok(observed);
        }
        let (observed, ended) = ask()?;
        if ended.is_some() || matches!(action, NodeAction::Kill | NodeAction::Stop) {
            self.shared.set_down(true);
        }
        // The node's lines until then come before raftq's line about this action.
        self.shared.copy(&mut lock(&self.shared.log));
        // Polling would miss an exit just before a kill.
        if ended.is_some() {
            *lock(&self.shared.ended) = ended;
        }
        Ok(observed)
    }

    fn ended(&mut self) -> Option<String> {
        lock(&self.shared.ended).clone()
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        let Shared { link, log, .. } = &*self.shared;
        // If this fails, the agent ends the node when it leaves the run.
        let _ =
            link.ask::<IgnoredAny>(RequestBody::Experiment(Step::Act(NodeAction::Kill)), ANSWER);
        let mut log = lock(log);
        let mut copying = Copying::new(format!("the log from {}", link.host));
        while let Some(size) = self.shared.copy(&mut log)
            && !raftq_common::clock::interrupted()
        {
            copying.at(log.copied, size);
        }
        log.file = None;
    }
}
