//! Keeps a container or a service down for a fault, and brings it back.
//!
//! A restart policy would start a killed node again at once, so its runtime is asked to stop and
//! start it. The kubelet cannot be asked for that: the process of a pod gets a signal, and the node
//! stays silent until the fault ends.

use super::{Acted, lock, units};
use raftq_common::clock::{Deadline, wait_for};
use raftq_common::time::Nanos;
use raftq_core::rules::host_faults::Observed;
use raftq_core::rules::table::Node;
use raftq_discover::kubernetes;
use raftq_kernel::net::container::{self, Container, Runtime};
use raftq_kernel::recovery::undo::Recorded;
use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

/// How long a client of a runtime may take.
const CALL_MAX: Duration = Duration::from_secs(30);

/// How long one attempt waits for a node to listen again, and how long all attempts do.
const ATTEMPT: Duration = Duration::from_secs(2);
const BACK_WITHIN: Duration = Duration::from_secs(60);
/// The longest that the kubelet waits before it starts a container again.
const BACK_OFF_MAX: Duration = Duration::from_secs(300);
const STEP: Duration = Duration::from_millis(50);

/// What a runtime knows a node by.
#[derive(Clone)]
pub(super) enum Handle {
    /// The client of the runtime, and the id.
    Container(&'static str, String),
    /// The name of a unit of systemd.
    Unit(String),
}

/// The nodes that a fault has ended, or may end. Dropping this starts those that have a record.
#[derive(Default)]
pub(super) struct Stopped(Mutex<BTreeMap<usize, Down>>);

struct Down {
    handle: Handle,
    cause: Cause,
    /// With it `raftq clean` starts the node. `None` if it is meant to stay down.
    record: Option<Recorded>,
}

/// Why a node is down.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// Its runtime has stopped it.
    Runtime,
    /// Only its process got a signal, and its restart policy applies.
    Signal,
    /// It has a fault of its host that may end it, and its restart policy applies.
    Host,
}

/// `None` if the client is not installed.
pub(super) fn call(client: &str, args: &[&str]) -> Option<Result<(), String>> {
    let done =
        container::call(Command::new(client).args(args).stdin(Stdio::null()), CALL_MAX.into());
    Some(done?.map(drop).map_err(|why| format!("{client} {}: {why}", args[0])))
}

pub(super) fn running(node: &Node) -> Option<Container> {
    let name = container::bare(node.container()?);
    let by_id = || Container::all().into_iter().find(|one| one.id.starts_with(name));
    container::by_name(name).ok()?.or_else(|| container::is_id(name).then(by_id).flatten())
}

/// Whether the client of a node's runtime starts containers by itself, as podman does, and so needs
/// all privileges. That of Docker only asks its daemon.
pub(crate) fn is_started_by_client(node: &Node) -> bool {
    matches!(Handle::of_container(node), Some(Handle::Container(client, _)) if client != "docker")
}

impl Handle {
    /// That of a running container. `None` for a pod.
    pub(super) fn of_container(node: &Node) -> Option<Self> {
        match running(node)? {
            Container { runtime: Runtime::Client(client), id, .. } => {
                Some(Self::Container(client, id))
            }
            _ => None,
        }
    }

    /// `None` if the client is not installed.
    fn start(&self) -> Option<Result<(), String>> {
        match self {
            Self::Container(client, id) => call(client, &["start", id]),
            Self::Unit(unit) => Some(units::start(unit)),
        }
    }

    fn start_command(&self) -> Vec<String> {
        match self {
            Self::Container(client, id) => [*client, "start", id].map(str::to_owned).into(),
            Self::Unit(unit) => units::start_command(unit),
        }
    }
}

impl Stopped {
    /// Records that a node is about to go down by the fault with this name. One that is down
    /// already keeps its cause if this is only a fault of its host.
    pub(super) fn expect(
        &self,
        i: usize,
        handle: &Handle,
        cause: Cause,
        fault: &str,
    ) -> Result<(), String> {
        let is_known = self.cause(i).is_some_and(|known| known != Cause::Signal);
        if cause == Cause::Host && is_known {
            return Ok(());
        }
        let record = || Recorded::until_run(fault, handle.start_command(), CALL_MAX);
        let record =
            (cause != Cause::Signal).then(record).transpose().map_err(|e| e.to_string())?;
        lock(&self.0).insert(i, Down { handle: handle.clone(), cause, record });
        Ok(())
    }

    pub(super) fn cause(&self, i: usize) -> Option<Cause> {
        lock(&self.0).get(&i).map(|down| down.cause)
    }

    /// Starts a node, unless its runtime does that, and waits a moment until it `listens`.
    pub(super) fn start(&self, i: usize, listens: impl Fn() -> bool) -> Acted {
        let down = lock(&self.0).remove(&i);
        if let Some(down) = down
            && let Some(Err(why)) = down.handle.start()
            // Otherwise the restart policy may be under way.
            && down.cause == Cause::Runtime
        {
            lock(&self.0).insert(i, down);
            return Err(why);
        }
        let back = wait_for("", ATTEMPT, STEP, || listens().then_some(Observed::DONE));
        Ok(back.unwrap_or(Observed::NotBack))
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        for Down { handle, record, .. } in std::mem::take(&mut *lock(&self.0)).into_values() {
            if let Some(record) = record
                && let Some(Err(why)) = handle.start()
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
    attempt: impl Fn() -> Acted,
    gives_up: impl Fn() -> bool,
) -> Acted {
    let is_pod = node.and_then(Node::container).is_some_and(|name| name.contains('/'));
    let within = if is_pod { BACK_OFF_MAX + BACK_WITHIN } else { BACK_WITHIN };
    let (deadline, mut remark, mut is_repeated) = (Deadline::after(within), None, false);
    loop {
        match attempt() {
            Ok(Observed::NotBack) if !deadline.passed() && !gives_up() => {}
            Ok(late @ Observed::NotBack) => return Err(late.remark().unwrap_or_default()),
            Ok(Observed::Done(own)) => {
                let waited = within.saturating_sub(deadline.left());
                let late = is_repeated.then(|| format!("{:.1} s late", waited.as_secs_f64()));
                return Ok(Observed::Done(own.or(remark).or(late)));
            }
            other => return other,
        }
        is_repeated = true;
        if remark.is_none() && node.and_then(Node::container).is_some_and(kubernetes::end_back_off)
        {
            remark = Some("its pod was deleted, to end the kubelet's back-off".to_owned());
        }
        raftq_kernel::poll::pause(Nanos::from(STEP));
    }
}
