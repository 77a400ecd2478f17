//! The engines that judge the packets: none, the C loop, or raftq.
//!
//! All of them get the same packets at the same hook. The C loop gets exactly the firewall rules
//! that raftq installs, read while raftq is attached, so that both have the cost of the same
//! matches. It is measured twice: with normal scheduling, and under `SCHED_FIFO` like raftq.

use crate::Fault;
use crate::child::Child;
use crate::clock::cpu_ns;
use crate::world::World;
use nix::sys::signal::Signal;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PEER_PORT: u16 = 9000;
/// Where nodes of etcd reach each other.
pub(crate) const ETCD_PORT: u16 = 2380;
const ATTACH_MS: u64 = 10_000;
/// The number of rules. Each has a different, unused port, so that every packet is compared with
/// all of them. The ports are above those that the kernel assigns to connecting sockets.
const RULES: u16 = 64;
const UNUSED_PORTS: u16 = 61_001;

/// The program that reads the queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Engine {
    /// No queue and no rules
    None,
    /// The accept-all loop on `libnetfilter_queue`
    C,
    /// The accept-all loop under `SCHED_FIFO`
    CFifo,
    /// The raftq of --against, with the same table
    Other,
    /// raftq with a table of 64 rules
    Raftq,
}

/// Where packets are queued.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hook {
    /// INPUT in both nodes' namespaces
    Nodes,
    /// PREROUTING in the namespace of the bridge
    Bridge,
    /// INPUT in the namespace of two nodes that share its loopback
    Loopback,
    /// INPUT in the namespaces of three etcd nodes
    Etcd,
}

/// The rules of raftq.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rules {
    /// Many, which are active on every link and match nothing.
    Many,
    /// None, and nothing reads packets.
    Idle,
    /// None, but the cluster has a protocol.
    Reading,
    /// One, which delays packets from the first node to a third.
    Elsewhere,
}

/// The binaries that are compared.
pub(crate) struct Binaries {
    pub(crate) raftq: PathBuf,
    pub(crate) other: Option<PathBuf>,
    pub(crate) c: PathBuf,
}

impl Binaries {
    /// The raftq of an engine.
    pub(crate) fn of(&self, engine: Engine) -> &Path {
        self.other.as_ref().filter(|_| engine == Engine::Other).unwrap_or(&self.raftq)
    }
}

/// A running engine. It ends when this value is dropped, and its rules are removed.
pub(crate) struct Running {
    child: Option<Child>,
    installed: Vec<String>,
}

impl Engine {
    pub(crate) const ALL: [Self; 4] = [Self::None, Self::C, Self::CFifo, Self::Raftq];

    /// The title of the column.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::None => "no queue",
            Self::C => "C",
            Self::CFifo => "C, FIFO",
            Self::Other => "other",
            Self::Raftq => "raftq",
        }
    }
}

impl Hook {
    /// The namespaces in which firewall rules are installed.
    pub(crate) fn namespaces(self, world: &World) -> Vec<&str> {
        match self {
            Self::Nodes => vec![&world.n2, &world.n1],
            Self::Bridge => vec![&world.hub],
            Self::Loopback => vec![&world.n3],
            Self::Etcd => vec![&world.n1, &world.n2, &world.n3],
        }
    }

    /// The network of the addresses that the traffic uses.
    pub(crate) fn network(self) -> &'static str {
        match self {
            Self::Nodes => "10.77.0",
            Self::Bridge | Self::Etcd => "10.78.0",
            Self::Loopback => "127.0.0",
        }
    }

    /// Firewall rules like those of raftq, for measurements without raftq.
    pub(crate) fn plain_rules(self) -> String {
        let (net, hook) =
            (self.network(), if self == Self::Bridge { "PREROUTING" } else { "INPUT" });
        let mut rules = String::from("*mangle\n");
        for (from, to) in [(1, 2), (2, 1)] {
            for proto in ["tcp", "udp"] {
                let _ = writeln!(
                    rules,
                    "-A {hook} {}-d {net}.{to}/32 -p {proto} -m multiport --ports {PEER_PORT} \
                     -j NFQUEUE --queue-num 7 --queue-bypass",
                    // On a loopback the source does not identify a node.
                    if self == Self::Loopback {
                        String::new()
                    } else {
                        format!("-s {net}.{from}/32 ")
                    }
                );
            }
        }
        rules + "COMMIT\n"
    }

    fn cluster(self, world: &World) -> String {
        let mut text = String::from("cluster:\n  optional: any\n  nodes:\n");
        let (count, port) = if self == Self::Etcd { (3, ETCD_PORT) } else { (2, PEER_PORT) };
        for (number, netns) in (1..=count).zip([&world.n1, &world.n2, &world.n3]) {
            let at = format!("\"{}.{number}:{port}\"", self.network());
            let _ = match self {
                Self::Nodes | Self::Etcd => {
                    writeln!(text, "    n{number}: {{ at: {at}, netns: {netns} }}")
                }
                Self::Bridge | Self::Loopback => writeln!(text, "    n{number}: {at}"),
            };
        }
        text
    }
}

/// A table of 64 rules on every link, none of which matches the load.
pub(crate) fn long_table(hook: Hook, world: &World) -> String {
    let mut text = hook.cluster(world) + "rules:\n";
    for number in 0..RULES {
        let port = UNUSED_PORTS + number;
        let _ = writeln!(
            text,
            "  - {{ name: r{number}, between: [n1, n2], where: {{ port: {port} }}, do: drop, \
             optional: true }}"
        );
    }
    text
}

/// A table with a rule on another link than that of the load.
fn rule_elsewhere(hook: Hook, world: &World) -> String {
    let third = format!("    n3: {{ at: \"10.79.0.3:{PEER_PORT}\", netns: {} }}\n", world.n3);
    hook.cluster(world)
        + &third
        + "rules:\n  - { from: n1, to: n3, do: { delay: 10ms }, optional: true }\n"
}

/// The beginning of a table for two nodes.
pub(crate) fn two_nodes(world: &World) -> String {
    Hook::Nodes.cluster(world)
}

/// A table that delays one direction by 10 ms.
pub(crate) fn delay_table(world: &World) -> String {
    Hook::Nodes.cluster(world)
        + "rules:\n  - { name: late, from: n1, to: n2, do: { delay: 10ms } }\n"
}

/// Starts raftq with a table and waits until it is attached.
pub(crate) fn start_raftq(
    world: &World,
    raftq: &Path,
    hook: Hook,
    table: &str,
    cpu: impl Into<Option<usize>>,
) -> Result<Running, Fault> {
    start_raftq_with(world, raftq, hook, table, cpu, &["--for", "10m"])
}

/// The same, with other options.
pub(crate) fn start_raftq_with(
    world: &World,
    raftq: &Path,
    hook: Hook,
    table: &str,
    cpu: impl Into<Option<usize>>,
    options: &[&str],
) -> Result<Running, Fault> {
    // Older releases reject this key, and do not require that each node is seen.
    let version = Command::new(raftq).arg("--version").output()?.stdout;
    let is_old = version.starts_with(b"raftq 0.1.") || version.starts_with(b"raftq 0.2.");
    let table = if is_old { &table.replace("  optional: any\n", "") } else { table };
    let rules = world.file("rules.yaml", table)?;
    let [raftq, rules] = [word(raftq)?, word(&rules)?];
    let mut words = match hook {
        Hook::Nodes | Hook::Etcd => vec![],
        Hook::Bridge => vec!["ip", "netns", "exec", &world.hub],
        Hook::Loopback => vec!["ip", "netns", "exec", &world.n3],
    };
    words.extend([raftq, "--rules", rules, "--json"]);
    words.extend(options);
    let mut child = Child::spawn(world, cpu, &words)?;
    child.wait_for(world, "attached", ATTACH_MS)?;
    Ok(Running { child: Some(child), installed: Vec::new() })
}

/// Starts an engine for undisturbed traffic. `rules` are the firewall rules of the C loop in each
/// namespace.
pub(crate) fn start(
    engine: Engine,
    world: &World,
    binaries: &Binaries,
    hook: Hook,
    (table, rules): (Rules, &[String]),
    cpu: Option<usize>,
) -> Result<Running, Fault> {
    let fifo: &[&str] = match engine {
        Engine::None => return Ok(Running { child: None, installed: Vec::new() }),
        Engine::Raftq | Engine::Other => {
            let table = match table {
                Rules::Many => long_table(hook, world),
                Rules::Idle => hook.cluster(world) + "rules: []\n",
                Rules::Reading => hook.cluster(world) + "  protocol: etcd\nrules: []\n",
                Rules::Elsewhere => rule_elsewhere(hook, world),
            };
            return start_raftq(world, binaries.of(engine), hook, &table, cpu);
        }
        Engine::C => &[],
        Engine::CFifo => &["chrt", "--fifo", "1"],
    };
    let namespaces = hook.namespaces(world);
    let mut queues = Vec::new();
    for (netns, rules) in namespaces.iter().zip(rules) {
        queues.push(format!("{netns}:{}", queue_number(rules)?));
    }
    let mut words = fifo.to_vec();
    words.push(word(&binaries.c)?);
    words.extend(queues.iter().map(String::as_str));
    let mut child = Child::spawn(world, cpu, &words)?;
    child.wait_for(world, "ready", ATTACH_MS)?;
    let mut running = Running { child: Some(child), installed: Vec::new() };
    for (netns, rules) in namespaces.iter().zip(rules) {
        World::firewall(netns, rules)?;
        running.installed.push((*netns).to_owned());
    }
    Ok(running)
}

/// The firewall rules that raftq installs at this hook, one text per namespace.
pub(crate) fn rules_of_raftq(
    world: &World,
    binaries: &Binaries,
    hook: Hook,
) -> Result<Vec<String>, Fault> {
    let running = start_raftq(world, &binaries.raftq, hook, &long_table(hook, world), 1)?;
    let saves: Result<Vec<_>, _> =
        hook.namespaces(world).into_iter().map(World::saved_firewall).collect();
    let saves = saves?;
    for (netns, rules) in hook.namespaces(world).iter().zip(&saves) {
        queue_number(rules).map_err(|error| {
            format!("raftq installed no rules in {netns}: {error}{}", running.complaint())
        })?;
    }
    running.stop(world)?;
    Ok(saves)
}

impl Running {
    /// The CPU time of the engine so far, in nanoseconds: its process, all threads, and live
    /// children.
    pub(crate) fn cpu(&self) -> Result<u64, Fault> {
        let mut sum = 0;
        for pid in self.processes() {
            sum += cpu_ns(pid)?;
        }
        Ok(sum)
    }

    pub(crate) fn processes(&self) -> Vec<u32> {
        self.child.iter().flat_map(|child| family(child.pid())).collect()
    }

    fn complaint(&self) -> String {
        self.child.as_ref().map_or_default(Child::complaint)
    }

    /// Ends the engine as a user would, and returns its output.
    pub(crate) fn stop(mut self, world: &World) -> Result<String, Fault> {
        let Some(mut child) = self.child.take() else { return Ok(String::new()) };
        let printed = child.stop(world, Signal::SIGINT)?;
        drop(self);
        for netns in Hook::Etcd.namespaces(world).into_iter().chain([&*world.hub]) {
            if World::saved_firewall(netns)?.contains("NFQUEUE") {
                return Err(format!("an engine left its rules behind in {netns}").into());
            }
        }
        Ok(printed)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        for netns in &self.installed {
            // If this fails, the namespace is deleted later with everything in it.
            let _ = World::firewall(netns, "*mangle\nCOMMIT\n");
        }
    }
}

fn family(pid: u32) -> Vec<u32> {
    let mut pids = vec![pid];
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    for task in tasks {
        let children = fs::read_to_string(task.path().join("children")).unwrap_or_default();
        pids.extend(children.split_whitespace().filter_map(|word| word.parse::<u32>().ok()));
    }
    pids
}

fn queue_number(rules: &str) -> Result<u16, Fault> {
    let after = rules.split("--queue-num ").nth(1).and_then(|rest| rest.split_whitespace().next());
    after.and_then(|word| word.parse().ok()).ok_or_else(|| {
        format!("no `--queue-num N` in the mangle table that iptables-save shows:\n{rules}").into()
    })
}

fn word(path: &Path) -> Result<&str, Fault> {
    path.to_str().ok_or_else(|| format!("the path {} is not UTF-8", path.display()).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queue_number_is_read_from_saved_rules() {
        assert_eq!(queue_number(&Hook::Nodes.plain_rules()).unwrap(), 7);
        assert!(queue_number("*mangle\nCOMMIT\n").is_err());
    }
}
