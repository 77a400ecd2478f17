//! Nodes that show at the receiver whether a message was lost. n1 sends `first` and then `fatal` to
//! n2, on one connection. A message is lost if that connection ends without it.

use crate::network::{Family, LIMIT, Net, await_line};
use nix::sys::signal::Signal;
use raftq_harness::process::Process;

const NODE: &str = r#"
import contextlib, signal, socket, sys
name, host, port, to_host, to_port = sys.argv[1:]
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
listener = socket.create_server((host, int(port)))
print("listens", file=sys.stderr)
if name == "n1":
    signal.sigwait([signal.SIGUSR1])
    peer = socket.create_connection((to_host, int(to_port)))
    peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    peer.send(b"first", socket.MSG_EOR)
    peer.send(b"fatal")
else:
    peer, _ = listener.accept()
read = ""
with contextlib.suppress(OSError):
    while data := peer.recv(99):
        read += data.decode()
        print("read", read, file=sys.stderr)
print("ended after", read, file=sys.stderr)
signal.pause()
"#;

/// Three nodes.
pub struct Nodes(pub [Process; 3]);

impl Nodes {
    /// `spawn` starts a command on the node with an index.
    pub fn start(net: &Net, spawn: impl Fn(usize, &[&str]) -> Process) -> Self {
        let mut all = [0, 1, 2].map(|i| {
            let [own, to] = [i, 1].map(|node| net.peer(node, Family::V4));
            let args = format!("n{} {} {} {} {}", i + 1, own.ip(), own.port(), to.ip(), to.port());
            let command = ["python3", "-ISc", NODE].into_iter().chain(args.split(' '));
            spawn(i, &command.collect::<Vec<_>>())
        });
        for node in &mut all {
            await_line(node, "listens", 0, LIMIT);
        }
        Self(all)
    }

    /// Makes n1 send its messages.
    pub fn send(&self) {
        self.0[0].signal(Signal::SIGUSR1).expect("it runs");
    }

    /// Waits until the connection has ended for a node, and returns what that node has read.
    pub fn read_by(&mut self, node: usize) -> String {
        await_line(&mut self.0[node], "ended after", 0, LIMIT).replace("ended after ", "")
    }
}
