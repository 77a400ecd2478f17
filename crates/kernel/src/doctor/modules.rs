//! Finds out which parts of netfilter the kernel has, without loading any.
//!
//! Trying a rule loads the modules that it needs, and one of those changes the host: `br_netfilter`
//! puts all bridged traffic under the firewall's rules. So a part is tried only if the kernel has
//! it already. The kernel's list of symbols shows that for modules and for built-in parts.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

/// A part of the kernel: its module, and a function that it has in all versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Part {
    /// The module's name, as `modprobe` takes it.
    pub(super) module: &'static str,
    function: &'static str,
}

const fn part(module: &'static str, function: &'static str) -> Part {
    Part { module, function }
}

/// Packet queues.
pub(super) const QUEUE: Part = part("nfnetlink_queue", "nfqnl_rcv_nl_event");
/// The target `NFQUEUE`.
pub(super) const TARGET: Part = part("xt_NFQUEUE", "nfqueue_tg_v3");
/// The match `mark`.
pub(super) const MARK: Part = part("xt_mark", "mark_mt");
/// Tables of the nft flavour.
pub(super) const NFT: Part = part("nf_tables", "nf_tables_newtable");
/// iptables matches and targets in those tables.
pub(super) const NFT_COMPAT: Part = part("nft_compat", "nft_target_select_ops");
/// The mangle table of the legacy flavour.
pub(super) const LEGACY: Part = part("iptable_mangle", "iptable_mangle_hook");
/// The same for IPv6.
pub(super) const LEGACY_V6: Part = part("ip6table_mangle", "ip6table_mangle_hook");
/// Packet sockets.
pub(super) const PACKET: Part = part("af_packet", "packet_rcv");
/// The list of TCP sockets.
pub(super) const TCP_DIAG: Part = part("tcp_diag", "tcp_diag_dump");

const ALL: [Part; 9] = [QUEUE, TARGET, MARK, NFT, NFT_COMPAT, LEGACY, LEGACY_V6, PACKET, TCP_DIAG];

/// Whether the kernel has a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It is built in or loaded.
    There,
    /// The kernel loads it when it is needed.
    Loadable,
    /// There is no such module on this host, or none may be loaded any more.
    Absent,
    /// The modules of this kernel cannot be seen, as in most containers.
    Unknown,
}

/// The parts that this kernel has.
#[derive(Clone, Debug, Default)]
pub(super) struct Kernel {
    there: Vec<&'static str>,
    /// The text of `modules.dep`, which lists the modules that can be loaded; `None` if unreadable.
    on_disk: Option<String>,
    /// Whether loading is forbidden until the next boot.
    is_closed: bool,
}

impl Kernel {
    /// Reads which parts the kernel has, and loads nothing.
    #[must_use]
    pub(super) fn look() -> Self {
        let read = |path: &Path| fs::read_to_string(path).ok();
        let release = read(Path::new("/proc/sys/kernel/osrelease")).unwrap_or_default();
        let directory = PathBuf::from("/lib/modules").join(release.trim());
        let closed = read(Path::new("/proc/sys/kernel/modules_disabled"));
        // Built-in parts have no symbols in a kernel without a symbol list, so this list is read
        // too.
        let built_in = read(&directory.join("modules.builtin")).unwrap_or_default();
        let mut there = File::open("/proc/kallsyms").map_or_else(|_| Vec::new(), symbols);
        there.extend(ALL.iter().map(|part| part.module).filter(|name| lists(&built_in, name)));
        Self {
            there,
            on_disk: read(&directory.join("modules.dep")),
            is_closed: closed.is_some_and(|text| text.trim() == "1"),
        }
    }

    /// Whether it has this part.
    #[must_use]
    pub(super) fn state(&self, part: Part) -> State {
        match &self.on_disk {
            _ if self.there.contains(&part.module) => State::There,
            _ if self.is_closed => State::Absent,
            Some(modules) if lists(modules, part.module) => State::Loadable,
            Some(_) => State::Absent,
            None => State::Unknown,
        }
    }
}

/// The parts whose function is in the kernel's list, which has lines `address type name [module]`.
fn symbols(list: File) -> Vec<&'static str> {
    let mut found = Vec::new();
    let mut lines = BufReader::with_capacity(1 << 16, list);
    let mut line = String::new();
    while lines.read_line(&mut line).is_ok_and(|len| len > 0) {
        let name = line.split_whitespace().nth(2).unwrap_or_default();
        found.extend(ALL.iter().find(|part| part.function == name).map(|part| part.module));
        line.clear();
    }
    found
}

/// Whether a list of module files, `kernel/net/netfilter/xt_mark.ko.zst: ...`, contains this one.
/// File names may have `-` where module names have `_`.
fn lists(files: &str, module: &str) -> bool {
    files.lines().any(|line| {
        let path = line.split(':').next().unwrap_or_default();
        let file = path.rsplit('/').next().unwrap_or_default();
        let name = file.split_once(".ko").map_or("", |(name, _)| name);
        name.len() == module.len() && name.replace('-', "_") == module
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_there_can_be_loaded_or_is_absent() {
        let modules = "kernel/net/netfilter/xt_NFQUEUE.ko.zst: kernel/net/netfilter/x_tables.ko\n\
                       kernel/net/ipv4/tcp-diag.ko:\n";
        let mut kernel = Kernel {
            there: vec!["nfnetlink_queue"],
            on_disk: Some(modules.into()),
            is_closed: false,
        };
        assert_eq!(kernel.state(QUEUE), State::There);
        assert_eq!(kernel.state(TARGET), State::Loadable);
        assert_eq!(kernel.state(TCP_DIAG), State::Loadable);
        assert_eq!(kernel.state(MARK), State::Absent);
        kernel.is_closed = true;
        assert_eq!(kernel.state(QUEUE), State::There);
        assert_eq!(kernel.state(TARGET), State::Absent);
        kernel = Kernel { on_disk: None, is_closed: false, ..kernel };
        assert_eq!(kernel.state(TARGET), State::Unknown);
    }

    #[test]
    fn looking_loads_nothing() {
        let loaded = || fs::read_to_string("/proc/modules").unwrap_or_default().lines().count();
        let before = loaded();
        let kernel = Kernel::look();
        let _ = ALL.map(|part| kernel.state(part));
        assert_eq!(loaded(), before);
    }
}
