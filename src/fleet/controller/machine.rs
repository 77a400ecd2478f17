//! A node of an experiment on another host. Its log is copied to this one while it runs.

use super::link::{ACT, ANSWER, Link};
use super::progress_bar::Copying;
use crate::fleet::lock;
use crate::fleet::messages::{Part, RequestBody, Step};
use crate::rules::host_faults::Activation;
use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use raftq_common::error::Context;
use raftq_harness::adapter::{Joining, Program};
use raftq_harness::cluster::Machine;
use raftq_harness::{Error, Result};
use serde::de::DeserializeOwned;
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
    /// Dropping it ends the thread that copies.
    _copying: Sender<()>,
}

#[derive(Debug)]
struct Shared {
    link: Link,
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
    pub(super) fn new(link: Link) -> Result<Self> {
        let shared = Arc::new(Shared { link, log: Mutex::default(), ended: Mutex::default() });
        let (copying, over) = bounded(0);
        let own = Arc::clone(&shared);
        let copy = move || {
            while over.recv_timeout(EVERY) == Err(RecvTimeoutError::Timeout) {
                own.copy(&mut lock(&own.log));
            }
        };
        let thread = std::thread::Builder::new().name("raftq-log".into()).spawn(copy);
        thread.context(|| "a thread that copies a log".into())?;
        Ok(Self { shared, _copying: copying })
    }

    fn ask<T: DeserializeOwned>(&self, step: Step) -> Result<T> {
        self.shared
            .link
            .ask(RequestBody::Experiment(step), ACT)
            .map_err(|e| Error::new(e.to_string()))
    }

    /// The node's lines until then come before raftq's line about this step.
    fn ask_and_copy<T: DeserializeOwned>(&self, step: Step) -> Result<T> {
        let done = self.ask(step)?;
        self.shared.copy(&mut lock(&self.shared.log));
        Ok(done)
    }

    /// Kills or stops the node. The response says whether it had exited by itself, which polling
    /// would miss if that was just before, or if a request for the log fails.
    fn end_node<R: DeserializeOwned, T>(
        &self,
        step: Step,
        split: impl FnOnce(R) -> (T, Option<String>),
    ) -> Result<T> {
        let (done, ended) = split(self.ask_and_copy(step)?);
        if ended.is_some() {
            *lock(&self.shared.ended) = ended;
        }
        Ok(done)
    }
}

impl Shared {
    /// Copies the next part of the log. If there is more, returns the size of all of it.
    fn copy(&self, log: &mut Log) -> Option<u64> {
        let file = log.file.as_mut()?;
        // Beyond the limit, the request only shows whether the node still runs.
        let from = if log.copied < LOG_MAX { log.copied } else { u64::MAX >> 2 };
        let asked = RequestBody::Experiment(Step::Log(from));
        let (part, ended): (Part, Option<String>) = self.link.ask(asked, ANSWER).ok()?;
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

    fn start(&mut self, joining: &Joining, output: PathBuf) -> Result<()> {
        let mut log = lock(&self.shared.log);
        let file = OpenOptions::new().create(true).append(true).open(&output);
        log.file = Some(file.context(|| format!("the log {}", output.display()))?);
        *lock(&self.shared.ended) = None;
        self.ask(Step::Start(joining.clone()))
    }

    fn kill(&mut self) -> Result<()> {
        self.end_node(Step::Kill, |ended| ((), ended))
    }

    fn stop(&mut self) -> Result<Option<String>> {
        self.end_node(Step::Stop, |both| both)
    }

    fn pause(&mut self) -> Result<()> {
        self.ask(Step::Pause)
    }

    fn resume(&mut self) -> Result<()> {
        self.ask(Step::Resume)
    }

    fn wipe(&mut self) -> Result<()> {
        self.ask(Step::Wipe)
    }

    fn inject(&mut self, fault: &Activation) -> Result<Option<String>> {
        self.ask(Step::Inject(fault.clone()))
    }

    fn end(&mut self, rule: &str) -> Result<Option<String>> {
        self.ask_and_copy(Step::End(rule.to_owned()))
    }

    fn ended(&mut self) -> Option<String> {
        lock(&self.shared.ended).clone()
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        let Shared { link, log, .. } = &*self.shared;
        // If this fails, the agent ends the node when it leaves the run.
        let _ = link.ask::<Option<String>>(RequestBody::Experiment(Step::Kill), ANSWER);
        let mut log = lock(log);
        let mut copying = Copying::new(format!("the log from {}", link.host));
        while let Some(size) = self.shared.copy(&mut log)
            && !raftq_harness::clock::interrupted()
        {
            copying.at(log.copied, size);
        }
        log.file = None;
    }
}
