//! `kubectl port-forward`, which is started again whenever it ends, as it does with its pod, or
//! hangs, as it may if it has connected while the pod's container was down.

use crate::kernel::poll;
use crate::time::Nanos;
use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use nix::sys::signal::Signal;
use raftq_common::Error;
use raftq_common::clock::Deadline;
use raftq_common::error::Context as _;
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process, leave_signals_to_others};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::thread::JoinHandle;
use std::time::Duration;

/// How long kubectl may take to listen.
const READY_WITHIN: Duration = Duration::from_secs(20);

/// How often it is looked whether kubectl still runs.
const LOOK: Duration = Duration::from_millis(300);

/// kubectl hangs if it leaves what a client has sent unread for this long after the client gave up.
const HANGS_AFTER: Duration = Duration::from_secs(2);

/// A port that is forwarded until this is dropped.
#[derive(Debug)]
pub struct Forward {
    /// Where it is on this host.
    pub at: SocketAddr,
    thread: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Forward {
    /// Forwards a free port of 127.0.0.1 to a port of `pod/NAME` or `service/NAME`.
    pub fn start(namespace: &str, object: &str, port: u16) -> Result<Self, Error> {
        let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|it| it.local_addr());
        let (at, logs) = (free.context(|| "a free port".into())?, Scratch::new("rqforward")?);
        let (namespace, ports) =
            (format!("--namespace={namespace}"), format!("{}:{port}", at.port()));
        let launch = Launch {
            name: "kubectl port-forward".into(),
            program: "kubectl".into(),
            args: ["port-forward", "--address=127.0.0.1", &namespace, object, &ports]
                .map(Into::into)
                .into(),
            // kubectl may need the proxy that other programs are started without.
            env: std::env::vars()
                .filter(|(name, _)| name.to_lowercase().ends_with("_proxy"))
                .collect(),
            netns: None,
            stdout: logs.path().join("output"),
            stderr: logs.path().join("errors"),
            ended_by: Signal::SIGKILL,
        };
        let (mut process, deadline) =
            (Process::spawn(launch.clone())?, Deadline::after(READY_WITHIN));
        while !process.stdout().contains("Forwarding from") {
            if process.ended().is_some() || deadline.passed() {
                let why = raftq_harness::text::shown(process.stderr().trim()).into_owned();
                return Err(Error::new(format!(
                    "kubectl cannot forward a port of {object}: {why}"
                )));
            }
            poll::pause(Nanos::from_millis(20));
        }
        drop(logs);
        let (stop, stopped) = bounded(0);
        let quiet = Launch { stdout: "/dev/null".into(), stderr: "/dev/null".into(), ..launch };
        let keep = move || {
            leave_signals_to_others();
            let (mut before, mut next) = (BTreeSet::new(), Deadline::after(HANGS_AFTER));
            while stopped.recv_timeout(LOOK) == Err(RecvTimeoutError::Timeout) {
                if process.ended().is_some() {
                    process = Process::spawn(quiet.clone()).unwrap_or(process);
                }
                if next.passed() {
                    let now = unread_and_closed(at.port());
                    if !now.is_disjoint(&before) {
                        let _ = process.signal(Signal::SIGKILL);
                    }
                    (before, next) = (now, Deadline::after(HANGS_AFTER));
                }
            }
        };
        let thread = std::thread::Builder::new().name("raftq-forward".into()).spawn(keep);
        Ok(Self { at, thread: Some((stop, thread.context(|| "a thread for kubectl".into())?)) })
    }
}

impl Drop for Forward {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

/// The clients of a port of 127.0.0.1 that have closed their connections, and left unread bytes.
fn unread_and_closed(port: u16) -> BTreeSet<String> {
    const CLOSE_WAIT: &str = "08";
    let own = format!("{:08X}:{port:04X}", u32::from_ne_bytes(Ipv4Addr::LOCALHOST.octets()));
    let sockets = std::fs::read_to_string("/proc/thread-self/net/tcp").unwrap_or_default();
    let client = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, local, remote, CLOSE_WAIT, queues, ..] if local == own => {
            (!queues.ends_with(":00000000")).then(|| remote.to_owned())
        }
        _ => None,
    };
    sockets.lines().filter_map(client).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::TcpStream;

    #[test]
    fn a_request_counts_from_when_its_client_has_closed_until_it_is_read() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let at = listener.local_addr().expect("its address");
        let mut client = TcpStream::connect(at).expect("it listens");
        let (mut server, _) = listener.accept().expect("a connection");
        client.write_all(b"request").expect("it has room");
        assert!(unread_and_closed(at.port()).is_empty());
        drop(client);
        let is_seen = || (unread_and_closed(at.port()).len() == 1).then_some(());
        raftq_harness::clock::wait_for("the FIN", READY_WITHIN, LOOK, is_seen).expect("it comes");
        server.read_to_end(&mut Vec::new()).expect("the request");
        assert!(unread_and_closed(at.port()).is_empty());
    }
}
