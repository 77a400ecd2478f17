//! Keeps a container down for a fault, and brings it back.
//!
//! A restart policy would start a killed container again at once, so its runtime is asked to stop
//! and start it. The kubelet cannot be asked for that: the process of a pod gets a signal, and the
//! node stays silent until the fault ends.

use crate::discover::kubernetes;
use crate::kernel::net::container::{self, Container, Runtime};
use crate::kernel::recovery::undo::Recorded;
use crate::nemesis::job::Done;
use crate::rules::table::{Node, ProcessAction};
use crate::time::Nanos;
use raftq_common::clock::{Deadline, wait_for};
use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a client of a runtime may take.
const CALL_MAX: Duration = Duration::from_secs(30);

/// How long one attempt waits for a node to listen again, and how long all attempts do.
const ATTEMPT: Duration = Duration::from_secs(2);
const BACK_WITHIN: Duration = Duration::from_secs(60);
/// The longest that the kubelet waits before it starts a container again.
const BACK_OFF_MAX: Duration = Duration::from_secs(300);
const STEP: Duration = Duration::from_millis(50);

/// The error of an attempt after which another one follows.
const NOT_BACK: &str = "it does not listen at its peer port again";

/// The containers that a fault has ended. Dropping this starts those that raftq has stopped.
#[derive(Default)]
pub(super) struct Stopped(Mutex<BTreeMap<usize, Down>>);

struct Down {
    client: &'static str,
    id: String,
    /// With it `raftq clean` starts the container. `None` if only its process got a signal.
    record: Option<Recorded>,
}

/// `None` if the client is not installed.
fn call(client: &str, args: &[&str]) -> Option<Result<(), String>> {
    let done =
        container::call(Command::new(client).args(args).stdin(Stdio::null()), CALL_MAX.into());
    Some(done?.map(drop).map_err(|why| format!("{client} {}: {why}", args[0])))
}

pub(super) fn running(node: &Node) -> Option<Container> {
    let name = container::bare(node.container()?);
    let by_id = || Container::all().into_iter().find(|one| one.id.starts_with(name));
    container::by_name(name).ok()?.or_else(|| container::is_id(name).then(by_id).flatten())
}

impl Stopped {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, Down>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Remembers the container of a node whose process is about to get a signal.
    pub(super) fn remember(&self, i: usize, node: &Node) {
        if let Some(Container { runtime: Runtime::Client(client), id, .. }) = running(node) {
            self.lock().insert(i, Down { client, id, record: None });
        }
    }

    /// Has the runtime stop a node. `None` if there is no client for that.
    pub(super) fn stop(&self, i: usize, node: &Node, action: ProcessAction) -> Option<Done> {
        let Container { runtime: Runtime::Client(client), id, .. } = running(node)? else {
            return None;
        };
        let start = [client, "start", &id].map(str::to_owned).into();
        let record = match Recorded::until_run(action.name(), start, CALL_MAX) {
            Ok(record) => record,
            Err(error) => return Some(Err(error.to_string())),
        };
        let verb = if action == ProcessAction::Stop { "stop" } else { "kill" };
        let done = call(client, &[verb, &id])?;
        self.lock().insert(i, Down { client, id, record: Some(record) });
        Some(done.map(|()| Some(format!("by {client} {verb}"))))
    }

    /// Starts a node, unless its runtime does that, and waits a moment for it to listen.
    pub(super) fn start(&self, i: usize, node: &Node) -> Done {
        let down = self.lock().remove(&i);
        if let Some(Down { client, id, record }) = down {
            // The restart policy may be under way for a process that got a signal.
            let started = call(client, &["start", &id]).filter(|_| record.is_some());
            if let Some(Err(why)) = started {
                self.lock().insert(i, Down { client, id, record });
                return Err(why);
            }
        }
        let listens = |one: &Container| one.ports().contains(&node.endpoints[0].port);
        let back = wait_for("", ATTEMPT, STEP, || running(node).filter(listens));
        back.map(|_| None).map_err(|_| NOT_BACK.to_owned())
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        for Down { client, id, record } in std::mem::take(&mut *self.lock()).into_values() {
            if let Some(record) = record
                && let Some(Err(why)) = call(client, &["start", &id])
                // `raftq clean` could never start one that was removed.
                && !why.to_lowercase().contains("no such container")
            {
                log::warn!("{why}");
                record.leave();
            }
        }
    }
}

/// Repeats an attempt to undo a fault until the node is back, or raftq `gives_up`.
pub(super) fn until_back(
    node: Option<&Node>,
    attempt: impl Fn() -> Done,
    gives_up: impl Fn() -> bool,
) -> Done {
    let is_pod = node.and_then(Node::container).is_some_and(|name| name.contains('/'));
    let within = if is_pod { BACK_OFF_MAX + BACK_WITHIN } else { BACK_WITHIN };
    let (deadline, mut remark, mut is_repeated) = (Deadline::after(within), None, false);
    loop {
        match attempt() {
            Err(why) if why.contains(NOT_BACK) && !deadline.passed() && !gives_up() => {}
            Ok(own) => {
                let waited = within.saturating_sub(deadline.left());
                let late = is_repeated.then(|| format!("{:.1} s late", waited.as_secs_f64()));
                return Ok(own.or(remark).or(late));
            }
            failed => return failed,
        }
        is_repeated = true;
        if remark.is_none() && node.and_then(Node::container).is_some_and(kubernetes::end_back_off)
        {
            remark = Some("its pod was deleted, to end the kubelet's back-off".to_owned());
        }
        crate::kernel::poll::pause(Nanos::from(STEP));
    }
}
