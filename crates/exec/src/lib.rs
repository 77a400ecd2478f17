//! `raftq exec`: runs a test command in a network of its own, and attaches to the clusters that its
//! tests name.
//!
//! Tests may run in parallel, so each cluster gets an ordinary attached raftq of its own, with its
//! own API and report (`cluster.rs`). This process only starts and ends those, and sums up.

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

mod cluster;
pub mod host_ports;
mod test_outcome;

use cluster::{Cluster, Judged};
use host_ports::Relay;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getegid, geteuid};
use raftq_common::error::Context as _;
use raftq_common::ledger::{Ledger, Outcome};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock, process};
use raftq_control::api::serve::{Call, Server};
use raftq_control::api::{Command, Created};
use raftq_control::signal_requests::print_refusal;
use raftq_control::status;
use raftq_core::packet::Endpoint;
use raftq_core::rules::Clients;
use raftq_core::rules::table::{CLIENTS, Node, Place};
use raftq_kernel::control_socket::http::Response;
use raftq_kernel::control_socket::listener::ControlListener;
use raftq_kernel::net::{links, netns};
use raftq_kernel::poll::Poller;
use raftq_kernel::process::rootless;
use raftq_kernel::process::signals::{SignalPhase, SignalRequest, Signals};
use raftq_results::directory::is_free;
use raftq_results::outcome::HOLDS;
use raftq_results::ownership;
use raftq_results::verdicts::RunVerdict;
use serde_json::{Map, Value, json};
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use test_outcome::Test;

/// How often the command and the attached raftqs are looked at.
const LOOK: Nanos = Nanos::from_millis(20);

/// How long the command may take to end by itself after Ctrl-C, which it has got, too.
const GRACE: Nanos = Nanos::from_secs(5);

/// The most clusters at a time.
const CLUSTERS_MAX: usize = 64;

/// The ports that the kernel does not choose by itself in this network namespace.
const RESERVED_PORTS: &str = "/proc/sys/net/ipv4/ip_local_reserved_ports";

/// The clients of a test, for the raftq of its cluster. They are recognized by the ports that they
/// connect to, so their own address only has to be one that no other cluster has.
#[must_use]
pub fn clients() -> Clients {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let unused = Endpoint::new((Ipv4Addr::new(127, 128 | high, middle, low), 0).into());
    let node = Node { name: CLIENTS.into(), endpoints: vec![unused], place: Place::Unsaid };
    Clients { node, always: true }
}

/// Runs the command, and returns the exit code. With `host_ports` it reaches the host's loopback.
pub fn run(words: &[OsString], out: Option<&Path>, host_ports: bool) -> Result<u8, Error> {
    if let Some(out) = out {
        is_free(out).map_err(|why| Error::input(format!("{}: {why}", out.display())))?;
    }
    let own = format!("runs/{}-exec-{}", clock::stamp(), std::process::id());
    let directory = std::path::absolute(out.unwrap_or(own.as_ref())).context(|| "--out".into())?;
    ownership::expect_directory(&directory);
    let ids = format!("--ids={}:{}", geteuid(), getegid());
    let mut relay = host_ports.then(Relay::spawn).transpose()?;
    let is_rootless = rootless::enter_own_network()?;
    links::set_loopback_up().context(|| "cannot set up the loopback device".into())?;
    let signals = Signals::block().context(|| "cannot set up signal handling".into())?;
    let listener = ControlListener::loopback(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
    relay.iter_mut().try_for_each(Relay::begin)?;
    let mut command = std::process::Command::new("/proc/self/exe");
    command.arg("exec-as").args(is_rootless.then_some(ids)).arg("--").args(words);
    command.env("RAFTQ_URL", listener.to_string());
    let server = Server::start(vec![listener])?;
    let mut poller = Poller::new().context(|| "cannot wait".into())?;
    poller.add(server.calls.bell.as_fd()).context(|| "cannot wait".into())?;
    let mut child = command.spawn().context(|| "cannot start the command".into())?;
    let (attached, judged) = (Vec::new(), Vec::new());
    let mut all = Clusters { server, directory, relay, count: 0, attached, judged };
    let mut end_at = None;
    let status = loop {
        let _ = poller.wait(LOOK);
        all.serve();
        match signals.next(SignalPhase::Exec, print_refusal) {
            Some(SignalRequest::Stop) => all.suspend(&signals),
            Some(SignalRequest::End) => {
                end_at = end_at.or(Some((clock::now_ns() + GRACE, Signal::SIGTERM)));
            }
            Some(SignalRequest::Reload) | None => {}
        }
        if let Some((_, signal)) = end_at.filter(|(at, _)| clock::now_ns() >= *at) {
            let _ = kill(Pid::from_raw(child.id().cast_signed()), signal);
            end_at = Some((clock::now_ns() + GRACE, Signal::SIGKILL));
        }
        if let Some(status) = child.try_wait().context(|| "waiting for the command".into())? {
            break status;
        }
    };
    all.attached.iter_mut().for_each(|cluster| cluster.detach(None));
    while !all.attached.is_empty() {
        let _ = poller.wait(LOOK);
        all.serve();
    }
    end_leftovers();
    let code = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or_default();
    Ok(all.sum_up(u8::try_from(code).unwrap_or(u8::MAX), out.is_some()))
}

/// Kills the processes that the command has left in this network, such as the nodes of a test that
/// has crashed. Nothing could reach them any more. A test runner that has started raftq and joined
/// its network is none of them.
fn end_leftovers() {
    let network = |pid| netns::id_at(&netns::path_of_pid(pid));
    let (own, parent) = (std::process::id(), std::os::unix::process::parent_id());
    let is_left = |pid: &u32| {
        ![own, parent].contains(pid) && network(*pid).is_some_and(|it| Some(it) == network(own))
    };
    for pid in process::all().filter(is_left) {
        // Only with the pidfd open is it certain that the pid was not used again.
        if let Some(pidfd) = process::open(pid).ok().filter(|_| is_left(&pid)) {
            let _ = process::send(&pidfd, process::Signal::KILL);
        }
    }
}

fn unknown(name: &str) -> Response {
    let why = format!("there is no cluster `{name}`");
    Response::error(404, &why, "use the name that POST /v1/clusters has returned")
}

struct Clusters {
    server: Server,
    directory: PathBuf,
    relay: Option<Relay>,
    count: u64,
    attached: Vec<Cluster>,
    judged: Vec<Judged>,
}

impl Clusters {
    /// Ctrl-Z. The raftq of a cluster has no terminal, and undoes its faults at the same signal.
    fn suspend(&self, signals: &Signals) {
        self.attached.iter().for_each(|cluster| cluster.signal(Signal::SIGTSTP));
        let _ = signals.stop_here();
        self.attached.iter().for_each(|cluster| cluster.signal(Signal::SIGCONT));
    }

    fn serve(&mut self) {
        self.server.calls.open();
        while let Some(Call { id, command, .. }) = self.server.calls.take() {
            if let Some(response) = self.carry_out(id, command) {
                self.server.answer(id, response);
            }
        }
        let (server, judged) = (&self.server, &mut self.judged);
        self.attached.retain_mut(|cluster| {
            let ended = cluster.look(|id, response| server.answer(id, response));
            ended.map(|ended| judged.extend(ended)).is_none()
        });
    }

    /// Returns the response, or `None` if that has to wait.
    fn carry_out(&mut self, id: u64, command: Command) -> Option<Response> {
        match command {
            Command::Attach(created) => self.attach(id, created).err().map(|error| {
                let hint =
                    if error.hint.is_empty() { "see docs/test-code.md" } else { &error.hint };
                Response::error(409, &error.message, hint)
            }),
            Command::Tested(name, fields) => Some(self.tested(&name, fields)),
            Command::Detach(name) => {
                if let Some(cluster) = self.attached.iter_mut().find(|it| it.name == name) {
                    cluster.detach(Some(id));
                    return None;
                }
                let judged = self.judged.iter().find(|it| it.name == name);
                Some(judged.map_or_else(|| unknown(&name), |it| Response::json(200, &json!(it))))
            }
            Command::Closed(call) => {
                let held = self.attached.iter_mut().filter(|it| it.held_by == Some(call));
                held.for_each(|cluster| cluster.detach(None));
                None
            }
            _ => Some(Response::error(
                409,
                "this request is for the raftq of one cluster",
                "POST /v1/clusters returns its `url`",
            )),
        }
    }

    /// Takes the outcome of a test, before or after raftq has detached from its cluster.
    fn tested(&mut self, name: &str, fields: Map<String, Value>) -> Response {
        let test: Test = match serde_json::from_value(fields.into()) {
            Ok(test) => test,
            Err(e) => {
                let example = r#"such as { "test": "failover", "outcome": "failed" }"#;
                return Response::error(400, &format!("the body cannot be read: {e}"), example);
            }
        };
        if let Some(cluster) = self.attached.iter_mut().find(|it| it.name == name) {
            return Response::json(200, &cluster.tests.add(test));
        }
        let Some(judged) = self.judged.iter_mut().find(|it| it.name == name) else {
            return unknown(name);
        };
        let response = judged.tests.add(test);
        judged.tests.mark_report();
        Response::json(200, &response)
    }

    fn attach(&mut self, id: u64, created: Created) -> Result<(), Error> {
        if self.attached.len() >= CLUSTERS_MAX {
            let why = format!("raftq is attached to {CLUSTERS_MAX} clusters");
            return Err(Error::with_hint(why, "run fewer tests at a time"));
        }
        self.count += 1;
        let (others, relay) = (&self.attached, self.relay.as_ref());
        let cluster = Cluster::start(id, created, &self.directory, self.count, others, relay)?;
        self.attached.push(cluster);
        // While a node is down, its port must not become the source port of another cluster's
        // connection, whose packets the wrong raftq would then take.
        let ports = self.attached.iter().flat_map(Cluster::endpoints).map(|it| it.port.to_string());
        let _ = std::fs::write(RESERVED_PORTS, ports.collect::<Vec<_>>().join(","));
        Ok(())
    }

    /// Prints the results, and returns the exit code.
    fn sum_up(&mut self, of_command: u8, keeps_all: bool) -> u8 {
        // A skipped test has claimed nothing, so only a violation counts there.
        let is_skipped =
            |it: &mut Judged| it.verdict == RunVerdict::Undecided && it.tests.are_skipped();
        let skipped: Vec<Judged> = self.judged.extract_if(.., is_skipped).collect();
        skipped.iter().filter(|_| !keeps_all).for_each(Judged::remove_files);
        if of_command != HOLDS {
            self.judged.iter().for_each(|judged| judged.tests.mark_unknown(of_command));
        }
        let outcome = |judged: &Judged| match judged.verdict {
            RunVerdict::Holds => Outcome::Passed,
            RunVerdict::Violated => Outcome::Violated,
            _ => Outcome::Missing,
        };
        let mut ledger: Ledger = self.judged.iter().map(outcome).collect();
        let (all, held) = (self.judged.len(), ledger.passed);
        for judged in &self.judged {
            if judged.verdict == RunVerdict::Holds && of_command == HOLDS && !keeps_all {
                judged.remove_files();
            }
            if !judged.is_plain() || (of_command != HOLDS && judged.tests.has_failed()) {
                status::put(&judged.text());
            }
        }
        // Only empty ones go.
        let is_gone = std::fs::remove_dir(&self.directory).is_ok() || !self.directory.exists();
        if is_gone && !keeps_all {
            let _ = self.directory.parent().map(std::fs::remove_dir);
        }
        let kept = if is_gone {
            String::new()
        } else {
            format!("; reports are in {}", self.directory.display())
        };
        status::put(&match all {
            0 if !skipped.is_empty() => {
                "raftq exec: all tests of clusters were skipped, so nothing was checked\n"
                    .to_owned()
            }
            0 => {
                "raftq exec: no test has given raftq a cluster, so nothing was checked\n".to_owned()
            }
            _ => {
                format!("raftq exec: {held} of {all} clusters without a violation or a gap{kept}\n")
            }
        });
        if of_command != HOLDS {
            return of_command;
        }
        // The command itself has passed, also if none of its tests had a cluster.
        ledger.record(Outcome::Passed);
        ledger.verdict().exit_code()
    }
}
