//! Three nodes of etcd, with their data on tmpfs. They run while all engines are measured.

use crate::Fault;
use crate::child::Child;
use crate::engine::{ETCD_PORT, Hook};
use crate::world::World;
use std::fs;
use std::path::{Path, PathBuf};

const CLIENT_PORT: u16 = 2379;
const CLIENTS: usize = 16;
const READY_MS: u64 = 20_000;

/// A running cluster.
pub(crate) struct Etcd {
    nodes: Vec<Child>,
    data: PathBuf,
}

impl Etcd {
    /// Starts a node in each namespace, and waits until the first one answers clients.
    pub(crate) fn start(world: &World, program: &Path) -> Result<Self, Fault> {
        let program = program.to_str().ok_or("the path of etcd is not UTF-8")?;
        let name = world.directory().file_name().ok_or("the scratch directory has no name")?;
        let data = Path::new("/dev/shm").join(name);
        let url =
            |number: usize, port: u16| format!("http://{}.{number}:{port}", Hook::Etcd.network());
        let all: Vec<_> = (1..=3).map(|n| format!("n{n}={}", url(n, ETCD_PORT))).collect();
        let all = all.join(",");
        let mut etcd = Self { nodes: Vec::new(), data };
        for (netns, number) in Hook::Etcd.namespaces(world).into_iter().zip(1..) {
            let directory = etcd.data.join(number.to_string());
            fs::create_dir_all(&directory)?;
            let directory = directory.to_str().ok_or("the directory of etcd is not UTF-8")?;
            let (name, peer) = (format!("n{number}"), url(number, ETCD_PORT));
            let client = url(number, CLIENT_PORT);
            let words = [
                ["ip", "netns", "exec", netns, program, "--name", &name, "--data-dir", directory],
                [
                    "--listen-peer-urls",
                    &peer,
                    "--initial-advertise-peer-urls",
                    &peer,
                    "--listen-client-urls",
                    &client,
                    "--advertise-client-urls",
                    &client,
                    "--log-level=error",
                ],
            ];
            let mut words = words.concat();
            words.extend(["--initial-cluster", &all]);
            etcd.nodes.push(Child::spawn(world, None, &words)?);
        }
        let ready = world.until(READY_MS, || {
            let mut clients = clients(world)?;
            world.wait(300)?;
            Ok(clients.ask(world).ok().filter(|[puts, ..]| *puts > 0))
        })?;
        ready.map(|_| etcd).ok_or_else(|| "etcd does not answer".into())
    }
}

/// Starts clients that put keys.
pub(crate) fn clients(world: &World) -> Result<Child, Fault> {
    let to = format!("{}.1:{CLIENT_PORT}", Hook::Etcd.network());
    let mut clients = Child::load(world, None, &world.hub, &format!("puts {to} {CLIENTS}"))?;
    clients.wait_for(world, "ready", 2_000)?;
    Ok(clients)
}

impl Drop for Etcd {
    fn drop(&mut self) {
        self.nodes.clear();
        if let Err(error) = fs::remove_dir_all(&self.data) {
            eprintln!("raftq-bench: {} stays ({error})", self.data.display());
        }
    }
}
