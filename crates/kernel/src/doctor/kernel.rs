//! Checks the kernel features that raftq needs, in a network namespace that is created for that,
//! but only if that loads no module (`modules.rs`).

use super::Finding;
use super::modules::{self, Kernel, Part, State};
use crate::distribution::{Distribution, Package};
use crate::firewall::restore::{self, Flavour, Running};
use crate::net::netlink::{self, ACK, DUMP, Message};
use crate::net::netns::NetNs;
use crate::net::topology::Family;
use crate::packets::inject::MARK;
use crate::packets::tap;
use crate::recovery::paused::Pidfd;
use std::io;
use std::path::Path;

/// A feature that the kernel has to have.
struct Check {
    what: &'static str,
    needed: bool,
    parts: Vec<Part>,
}

/// Runs all checks.
pub(super) fn examine(host: Distribution, flavour: Option<Flavour>) -> Vec<Finding> {
    let kernel = Kernel::look();
    let examined =
        |check: &Check, attempt: &dyn Fn() -> io::Result<()>| look(check, &kernel, host, attempt);
    let owners = Check { what: "socket owners", needed: false, parts: vec![modules::TCP_DIAG] };
    let mut all = vec![examined(&owners, &list_listeners), pidfds()];
    let queue = Check { what: "packet queue", needed: true, parts: vec![modules::QUEUE] };
    let fresh = match NetNs::fresh() {
        Ok(fresh) => fresh,
        Err(e) => {
            let detail = format!("cannot create a network namespace to test it in ({e})");
            let tried = [queue.what, "NFQUEUE target"];
            all.extend(tried.map(|what| Finding::unknown(what, &detail, "sudo raftq doctor")));
            return all;
        }
    };
    all.push(examined(&queue, &|| bind_queue(&fresh)));
    let copies = Check { what: "packet copies", needed: false, parts: vec![modules::PACKET] };
    let copies = examined(&copies, &|| tap::check(&fresh).map(drop));
    let method = match flavour {
        Some(Flavour::Nft) => "nf_tables, or on a loopback with iptables-restore",
        _ => "iptables-restore",
    };
    let detail = match copies.state {
        super::State::Ok => {
            let has_bpf = tap::check(&fresh).unwrap_or_default();
            let others = if has_bpf { "BPF" } else { "a packet socket, which costs more than BPF" };
            format!(
                "only packets that a rule can affect are queued; selected with {method}; others \
                 are observed with {others}"
            )
        }
        _ => format!("{}; without them all packets are queued", copies.detail),
    };
    all.push(Finding { detail, ..copies });
    let Some(flavour) = flavour else { return all };
    let table = |family| match (flavour, family) {
        (Flavour::Nft, _) => vec![modules::NFT, modules::NFT_COMPAT],
        (Flavour::Legacy, Family::V4) => vec![modules::LEGACY],
        (Flavour::Legacy, Family::V6) => vec![modules::LEGACY_V6],
    };
    let mut rule = |what, family, needed, part, rule: &str| {
        let check = Check { what, needed, parts: [table(family), vec![part]].concat() };
        let text = format!("*mangle\n-A {rule}\nCOMMIT\n");
        let attempt = || {
            restore::start(&fresh, flavour, family, text.clone(), None).and_then(Running::finish)
        };
        all.push(examined(&check, &attempt));
    };
    let peer = "INPUT -p tcp --dport 1 -j NFQUEUE --queue-num 1 --queue-bypass";
    rule("NFQUEUE target", Family::V4, true, modules::TARGET, peer);
    let own = format!("INPUT -m mark --mark {MARK:#x} -j RETURN");
    rule("mark match", Family::V4, true, modules::MARK, &own);
    if Path::new("/proc/sys/net/ipv6").exists() {
        rule("NFQUEUE target, IPv6", Family::V6, false, modules::TARGET, peer);
    } else {
        all.push(Finding::ok("IPv6", "off on this host, and not needed for IPv4").optional());
    }
    all
}

/// Runs a check. `attempt` is called only if the kernel has all its parts.
fn look(
    check: &Check,
    kernel: &Kernel,
    host: Distribution,
    attempt: &dyn Fn() -> io::Result<()>,
) -> Finding {
    let in_state = |state| {
        let parts = check.parts.iter().filter(|part| kernel.state(**part) == state);
        let names: Vec<&str> = parts.map(|part| part.module).collect();
        (!names.is_empty()).then(|| names.join(" "))
    };
    let what = check.what;
    let finding = if let Some(absent) = in_state(State::Absent) {
        let detail = format!("this kernel does not have the module {absent}, or may not load it");
        Finding::missing(what, detail, &host.install(Package::Modules))
    } else if let Some(hidden) = in_state(State::Unknown) {
        let detail =
            format!("not tested: it would load {hidden}, whose files are not visible here");
        Finding::unknown(what, detail, &format!("on the host: modprobe -a {hidden}"))
    } else if let Some(loadable) = in_state(State::Loadable) {
        Finding::ok(what, format!("the kernel loads {loadable} when raftq attaches"))
    } else {
        match attempt() {
            Ok(()) => Finding::ok(what, "works"),
            Err(e) => {
                let detail = format!("does not work here ({e})");
                let mend = "sudo raftq doctor; in a container, add the missing capabilities";
                Finding::missing(what, detail, mend)
            }
        }
    };
    if check.needed { finding } else { finding.optional() }
}

/// Binds a queue as the verdict loop would, and closes it.
fn bind_queue(ns: &NetNs) -> io::Result<()> {
    const NETLINK_NETFILTER: i32 = 12;
    const QUEUE_CONFIG: u16 = 3 << 8 | 2;
    const CFG_CMD: u16 = 1;
    const BIND: u8 = 1;
    // Family unspecified, version 0, queue 1 in network order.
    let bind = Message::new(QUEUE_CONFIG, ACK, &[0, 0, 0, 1]).attr(CFG_CMD, &[BIND, 0, 0, 0]);
    ns.enter(|| {
        netlink::exchange(NETLINK_NETFILTER, vec![bind])?;
        // Attaching reads this file to find a free queue number.
        std::fs::read("/proc/thread-self/net/netfilter/nfnetlink_queue").map(drop)
    })?
}

/// Lists the listening TCP sockets, as the search for senders on a shared network stack does.
fn list_listeners() -> io::Result<()> {
    const NETLINK_SOCK_DIAG: i32 = 4;
    const BY_FAMILY: u16 = 20;
    const LISTEN: u32 = 1 << 10;
    let mut request = [0; 56];
    request[0] = libc::AF_INET as u8;
    request[1] = libc::IPPROTO_TCP as u8;
    request[4..8].copy_from_slice(&LISTEN.to_ne_bytes());
    let ask = Message::new(BY_FAMILY, DUMP, &request);
    netlink::exchange(NETLINK_SOCK_DIAG, vec![ask]).map(drop)
}

/// Checks pidfds: signals are sent through them, because a process id may be reused.
fn pidfds() -> Finding {
    let what = "pidfds";
    let finding = match Pidfd::open(std::process::id()) {
        Ok(_) => Finding::ok(what, "for faults of processes"),
        Err(e) if e.raw_os_error() == Some(libc::ENOSYS) => {
            let detail = "not supported by this kernel: processes cannot be killed or paused";
            Finding::missing(what, detail, "use Linux 5.3 or newer")
        }
        Err(e) => {
            let detail = format!("rejected ({e}): processes cannot be killed or paused");
            Finding::missing(
                what,
                detail,
                "start the container with --security-opt seccomp=unconfined",
            )
        }
    };
    finding.optional()
}
