//! Network namespaces that are removed on drop: a bridge with one namespace per node, or one
//! namespace with loopback.
//!
//! [`Bridged`] is like a real cluster, where addresses identify nodes. [`Stack`] is several nodes
//! on the loopback of one machine. Both are built by `ip` in batch mode, which needs two processes
//! per namespace, and removed on drop, also after a panic. If the owner is killed by SIGKILL,
//! [`clean_host`] finds the namespaces by their names ([`crate::owner`]) and removes them. No
//! thread stays inside a namespace: use [`Namespace::inside`] to open a socket there.
//!
//! This module never changes routes, addresses or rules in the host's own namespace.

use crate::error::Context;
use crate::owner::{self, Owner};
use crate::process::{end_stranger, inside_namespace};
use crate::{Error, Result};
use nix::sched::{CloneFlags, setns};
use std::fs::{self, File};
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// The directory in which `ip` keeps the names of namespaces.
const NAMES: &str = "/run/netns";

/// The namespace of this process.
const OWN: &str = "/proc/self/ns/net";

/// One named network namespace, removed on drop.
#[derive(Debug)]
pub struct Namespace {
    name: String,
    /// The namespace of this process, which is not removed.
    is_own: bool,
}

impl Namespace {
    fn new(name: String) -> Result<Self> {
        // Create the guard first: an interrupted command may already have created the name.
        let made = Self { name, is_own: false };
        ip(None, &format!("netns add {}\n", made.name))?;
        Ok(made)
    }

    /// The namespace of this process.
    #[must_use]
    pub fn own() -> Self {
        Self { name: "raftq's own namespace".into(), is_own: true }
    }

    /// The name that `ip netns` and raftq's `netns:` take.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The file that represents the namespace.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        if self.is_own { OWN.into() } else { Path::new(NAMES).join(&self.name) }
    }

    /// Calls `work` on a short-lived thread inside the namespace. Sockets that it returns stay in
    /// the namespace.
    pub fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> Result<T> {
        let path = self.path();
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| enter(&path).map(|()| work()));
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Runs a short command inside the namespace and returns its output.
    pub fn run(&self, program: &str, args: &[&str]) -> Result<Output> {
        let command = || format!("{program} {} in {}", args.join(" "), self.name);
        let output = Command::new("ip")
            .args(["netns", "exec", &self.name, program])
            .args(args)
            .stdin(Stdio::null())
            .output()
            .context(command)?;
        if output.status.success() {
            return Ok(output);
        }
        let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(Error::new(format!("{}: {}: {said}", command(), output.status)))
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        if !self.is_own {
            remove(&self.name);
        }
    }
}

/// Options of a [`Bridged`].
#[derive(Debug, Clone, Copy, Default)]
pub struct BridgeOptions {
    /// The MTU of the links in bytes. By default the kernel chooses it.
    pub mtu: Option<u32>,
}

/// A hub namespace with a bridge (10.77.0.254/24, `fd77::fe/64`) and `n` node namespaces. Their
/// `eth0` is 10.77.0.i/24 and `fd77::i/64`, with i from 1. On a host without IPv6 there are no IPv6
/// addresses.
#[derive(Debug)]
pub struct Bridged {
    // Dropped first: removing a node's end of a link also removes the bridge's end.
    nodes: Vec<Namespace>,
    hub: Namespace,
}

impl Bridged {
    /// Creates the namespaces and links. `prefix` must begin with `rq` and is part of every name.
    /// `n` is 1 to 200.
    pub fn new(prefix: &str, n: usize, options: BridgeOptions) -> Result<Self> {
        assert!((1..=200).contains(&n), "1 to 200 nodes have an address each, not {n}");
        need_root()?;
        let base = owner::unique(prefix);
        let hub = Namespace::new(format!("{base}-hub"))?;
        let mut made = Self { nodes: Vec::new(), hub };
        for i in 1..=n {
            made.nodes.push(Namespace::new(format!("{base}-n{i}"))?);
        }
        ip(Some(&made.hub), &made.hub_script(options))?;
        add_v6(&made.hub, "fd77::fe", "br0")?;
        for (i, node) in made.nodes.iter().enumerate() {
            ip(Some(node), &node_script(i, options))?;
            add_v6(node, &Self::v6(i).to_string(), "eth0")?;
        }
        Ok(made)
    }

    /// The namespace with the bridge, in which clients run.
    #[must_use]
    pub fn hub(&self) -> &Namespace {
        &self.hub
    }

    /// The nodes' namespaces, n1 first.
    #[must_use]
    pub fn nodes(&self) -> &[Namespace] {
        &self.nodes
    }

    /// Node `i`'s IPv4 address, counted from 0: n1 is 10.77.0.1.
    #[must_use]
    pub fn v4(i: usize) -> IpAddr {
        IpAddr::V4(Ipv4Addr::new(10, 77, 0, host(i)))
    }

    /// Node `i`'s IPv6 address, counted from 0: n1 is `fd77::1`.
    #[must_use]
    pub fn v6(i: usize) -> IpAddr {
        IpAddr::V6(Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, u16::from(host(i))))
    }

    fn hub_script(&self, options: BridgeOptions) -> String {
        let mtu = mtu(options);
        // Without spanning tree, a port forwards immediately. Without snooping, the bridge never
        // holds back multicast of IPv6 neighbour discovery because no querier exists.
        let mut script = String::from(
            "link set lo up\n\
             link add br0 type bridge stp_state 0 mcast_snooping 0\n\
             addr add 10.77.0.254/24 dev br0\n",
        );
        let port = |(i, node): (usize, &Namespace)| {
            let (port, name) = (i + 1, node.name());
            [
                format!("link add p{port}{mtu} type veth peer name eth0{mtu} netns {name}\n"),
                format!("link set p{port} master br0 up\n"),
            ]
        };
        script.extend(self.nodes.iter().enumerate().flat_map(port));
        script + "link set br0 up\n"
    }
}

/// One namespace with `lo` up, for clusters whose nodes share a machine's loopback.
#[derive(Debug)]
pub struct Stack {
    space: Namespace,
}

impl Stack {
    /// Creates the namespace. `prefix` must begin with `rq`.
    pub fn new(prefix: &str) -> Result<Self> {
        need_root()?;
        let space = Namespace::new(format!("{}-lo", owner::unique(prefix)))?;
        // A queue copies at most 65,531 bytes of a packet.
        ip(Some(&space), "link set lo mtu 65520 up\n")?;
        Ok(Self { space })
    }

    /// The namespace of all nodes.
    #[must_use]
    pub fn namespace(&self) -> &Namespace {
        &self.space
    }
}

/// Moves the calling thread permanently into the namespace that `path` represents.
pub fn enter(path: &Path) -> Result<()> {
    // Even entering its own namespace would need root.
    if path == Path::new(OWN) {
        return Ok(());
    }
    let file = File::open(path).context(|| format!("opening {}", path.display()))?;
    setns(file, CloneFlags::CLONE_NEWNET).context(|| format!("entering {}", path.display()))
}

/// Removes the namespaces of owners that have ended, kills the processes in them, and returns a
/// description of each. Namespaces of living owners and unrelated ones are not touched.
pub fn clean_host() -> Result<Vec<String>> {
    let mut removed = Vec::new();
    let Ok(names) = fs::read_dir(NAMES) else { return Ok(removed) };
    for entry in names {
        let name = entry.context(|| format!("reading {NAMES}"))?.file_name();
        let Some(name) = name.to_str() else { continue };
        if Owner::of(name).is_none_or(Owner::lives) {
            continue;
        }
        let path = Path::new(NAMES).join(name);
        for pid in inside_namespace(&path) {
            end_stranger(pid, &path);
            removed.push(format!("process {pid} in {name}"));
        }
        remove(name);
        if path.exists() {
            return Err(Error::new(format!(
                "cannot remove the network namespace {name}; are you root?"
            )));
        }
        removed.push(format!("namespace {name}"));
    }
    Ok(removed)
}

/// Returns a clear error if this process is not root. `ip` would fail with an obscure one.
fn need_root() -> Result<()> {
    if nix::unistd::geteuid().is_root() {
        return Ok(());
    }
    Err(Error::new(
        "creating network namespaces needs root: use sudo (the targets of the Makefile do it by \
         themselves)",
    ))
}

fn node_script(i: usize, options: BridgeOptions) -> String {
    let (v4, mtu) = (Bridged::v4(i), mtu(options));
    format!("link set lo up\nlink set eth0{mtu} up\naddr add {v4}/24 dev eth0\n")
}

/// Adds an IPv6 address, if the host has IPv6: it may be off at boot (`ipv6.disable=1`) or by
/// sysctl (`disable_ipv6`).
fn add_v6(space: &Namespace, addr: &str, device: &str) -> Result<()> {
    const OFF: [&str; 3] = ["not supported", "Permission denied", "IPv6 is disabled"];
    // nodad: during duplicate address detection, an address refuses binds for a second or two.
    match ip(Some(space), &format!("addr add {addr}/64 dev {device} nodad\n")) {
        Err(e) if OFF.iter().any(|off| e.to_string().contains(off)) => Ok(()),
        added => added,
    }
}

fn mtu(options: BridgeOptions) -> String {
    options.mtu.map_or_default(|mtu| format!(" mtu {mtu}"))
}

fn host(i: usize) -> u8 {
    u8::try_from(i + 1).expect("a bridge has at most 200 nodes")
}

/// Runs one `ip -batch`, in `space` or in the caller's namespace. Its errors contain the line.
fn ip(space: Option<&Namespace>, script: &str) -> Result<()> {
    let mut command = Command::new("ip");
    let step = || format!("ip -batch for {}", space.map_or(script.trim(), Namespace::name));
    command.args(["-batch", "-"]);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    // Not `ip -n`: it mounts /sys again, which is not allowed in a rootless container.
    let child = match space {
        Some(space) => space.inside(|| command.spawn())?,
        None => command.spawn(),
    };
    let mut child =
        child.context(|| format!("{} (is iproute2 installed? `make setup` does it)", step()))?;
    let mut input = child.stdin.take().expect("stdin was asked to be a pipe");
    // If `ip` ended early, the write fails. Its status and stderr contain the reason.
    let _ = input.write_all(script.as_bytes());
    drop(input);
    let output = child.wait_with_output().context(step)?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr).trim().replace('\n', "; ");
    Err(Error::new(format!("{}: {said}", step())))
}

/// Removes a namespace if it exists. Errors are ignored, because drop cannot report them.
/// `clean_host` checks whether the namespace is gone.
fn remove(name: &str) {
    if Path::new(NAMES).join(name).exists() {
        let _ = ip(None, &format!("netns del {name}\n"));
    }
}
