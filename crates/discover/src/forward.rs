//! `kubectl port-forward`, which is started again whenever it ends, as it does with its pod, or
//! hangs, as it may if it has connected while the pod's container was down.

use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use nix::sys::signal::Signal;
use raftq_common::Error;
use raftq_common::clock::Deadline;
use raftq_common::error::Context as _;
use raftq_common::time::Nanos;
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process, leave_signals_to_others};
use raftq_kernel::net::listeners::abandoned_at;
use raftq_kernel::poll;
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
        let pinned = super::kubernetes::pinning_options()?;
        let mut options = vec!["port-forward", "--address=127.0.0.1"];
        options.extend(pinned.iter().map(String::as_str));
        Self::by(("kubectl", &options), namespace, object, port)
    }

    fn by(
        (program, options): (&str, &[&str]),
        namespace: &str,
        object: &str,
        port: u16,
    ) -> Result<Self, Error> {
        let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|it| it.local_addr());
        let (at, logs) = (free.context(|| "a free port".into())?, Scratch::new("rqforward")?);
        let (namespace, ports) =
            (format!("--namespace={namespace}"), format!("{}:{port}", at.port()));
        let launch = Launch {
            name: "kubectl port-forward".into(),
            program: program.into(),
            args: options.iter().chain(&[&namespace, object, &ports]).map(Into::into).collect(),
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
                let why = raftq_common::text::shown(process.stderr().trim()).into_owned();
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
                    let now = abandoned_at(at).unwrap_or_default();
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

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::clock::wait_for;
    use std::io::{Read, Write};
    use std::net::TcpStream;

    /// Answers each connection with its pid, and reads nothing.
    const DEAF: &str = "
import os, socket, sys
server = socket.create_server(('127.0.0.1', int(sys.argv[-1].split(':')[0])))
print('Forwarding from', flush=True)
clients = []
while True:
    clients.append(server.accept()[0])
    clients[-1].sendall(os.getpid().to_bytes(4, 'big'))
";

    #[test]
    #[ignore = "needs python3; make test runs it"]
    fn a_kubectl_that_leaves_a_request_unread_is_replaced() {
        let forward = Forward::by(("python3", &["-c", DEAF]), "ns", "pod/a", 1).expect("it starts");
        let pid = || {
            let (mut client, mut pid) = (TcpStream::connect(forward.at).ok()?, [0; 4]);
            client.write_all(b"request").and_then(|()| client.read_exact(&mut pid)).ok()?;
            Some(pid)
        };
        let first = pid().expect("it listens");
        let other = || pid().filter(|pid| *pid != first);
        wait_for("another process", READY_WITHIN, LOOK, other).expect("it comes");
    }

    #[test]
    fn a_request_counts_from_when_its_client_has_closed_until_it_is_read() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let at = listener.local_addr().expect("its address");
        let abandoned = || abandoned_at(at).expect("the kernel's list").len();
        let mut client = TcpStream::connect(at).expect("it listens");
        let (mut server, _) = listener.accept().expect("a connection");
        client.write_all(b"request").expect("it has room");
        assert_eq!(abandoned(), 0);
        drop(client);
        let is_seen = || (abandoned() == 1).then_some(());
        wait_for("the FIN", READY_WITHIN, LOOK, is_seen).expect("it comes");
        server.read_to_end(&mut Vec::new()).expect("the request");
        assert_eq!(abandoned(), 0);
    }
}
