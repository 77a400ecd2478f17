//! Reports what this host is missing for raftq, and the command that installs or enables it.
//!
//! It changes nothing: features are tried in a network namespace that is created for that, and only
//! if that loads no kernel module. Without root it reports what it could not try. Findings are
//! data: the command line prints them.

mod kernel;
mod modules;
mod privileges;

pub use privileges::{WITHOUT_ROOT, is_ordinary_user, privileged};

use super::distribution::{Distribution, Package};
use super::firewall::iptables::Flavour;
use super::firewall::restore::which;
use super::net::netns::NetNs;
use super::net::topology::Family;
use super::process::apparmor;
use super::process::capabilities::Capability;
use super::recovery::record;
use serde::Serialize;
use std::fs;

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// What was checked.
    pub what: String,
    /// The result.
    pub state: State,
    /// Whether attaching fails without it.
    pub needed: bool,
    /// An explanation of one sentence.
    pub detail: String,
    /// The command that fixes it, or what else to do.
    pub mend: Option<String>,
}

/// Whether something is available.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It is available.
    Ok,
    /// It is not available.
    Missing,
    /// It could not be tried.
    Unknown,
}

impl Finding {
    /// Something that is available.
    pub fn ok(what: impl Into<String>, detail: impl Into<String>) -> Self {
        let (what, detail) = (what.into(), detail.into());
        Self { what, state: State::Ok, needed: true, detail, mend: None }
    }

    /// Something that is missing, and how to get it.
    pub fn missing(what: impl Into<String>, detail: impl Into<String>, mend: &str) -> Self {
        let mend = Some(mend.to_owned()).filter(|m| !m.is_empty());
        Self { state: State::Missing, mend, ..Self::ok(what, detail) }
    }

    /// Something that could not be tried, and how to try it.
    pub fn unknown(what: impl Into<String>, detail: impl Into<String>, mend: &str) -> Self {
        Self { state: State::Unknown, ..Self::missing(what, detail, mend) }
    }

    /// Marks the finding as something that raftq can work without.
    #[must_use]
    pub fn optional(self) -> Self {
        Self { needed: false, ..self }
    }

    /// Whether attaching would fail because of it.
    #[must_use]
    pub fn is_blocking(&self) -> bool {
        self.needed && self.state != State::Ok
    }
}

/// Whether the firewall can be read without loading kernel modules. If its modules are not loaded,
/// there are no rules of this flavour.
#[must_use]
pub fn has_tables(flavour: Flavour) -> bool {
    let part = match flavour {
        Flavour::Nft => modules::NFT,
        Flavour::Legacy => modules::LEGACY,
    };
    modules::Kernel::look().state(part) == modules::State::There
}

/// Runs all checks. `urgency` runs on a thread of its own and returns the name of the scheduling
/// that the verdict loop would get.
#[must_use]
pub fn examine(urgency: impl FnOnce() -> &'static str + Send) -> Vec<Finding> {
    let host = Distribution::of_this_host();
    let flavour = Flavour::found().ok();
    let mut all = privileges::examine(flavour);
    all.extend(programs(host, flavour));
    all.extend(kernel::examine(host, flavour));
    all.push(bridges());
    all.push(scheduling(urgency));
    all.extend(surroundings());
    all
}

fn programs(host: Distribution, flavour: Option<Flavour>) -> Vec<Finding> {
    let Some(flavour) = flavour else {
        let install = host.install(Package::Iptables);
        return vec![Finding::missing("iptables", "not installed", &install)];
    };
    let check = |(family, name, package): (Family, &str, Package)| {
        if flavour.installed(family) {
            Finding::ok(name, format!("{flavour} flavour"))
        } else {
            let detail = format!("{flavour} programs are incomplete");
            Finding::missing(name, detail, &host.install(package))
        }
    };
    let v4 = check((Family::V4, "iptables", Package::Iptables));
    let v6 = check((Family::V6, "ip6tables", Package::Ip6tables)).optional();
    let ip = match which("ip") {
        Some(_) => Finding::ok("ip", "for named network namespaces"),
        None => Finding::missing("ip", "not installed", &host.install(Package::Iproute)),
    };
    vec![v4, v6, ip.optional()]
}

fn bridges() -> Finding {
    let setting = |name: &str| fs::read_to_string(format!("/proc/sys/net/bridge/{name}"));
    let (v4, v6) = (setting("bridge-nf-call-iptables"), setting("bridge-nf-call-ip6tables"));
    let what = "bridged packets";
    match (v4, v6) {
        (Ok(v4), Ok(v6)) if v4.trim() == "1" && v6.trim() == "1" => {
            Finding::ok(what, "iptables sees them in this namespace").optional()
        }
        (Ok(_), _) => Finding::missing(
            what,
            "bridge-nf-call is 0: nodes behind a bridge have to be found by their network \
             namespace",
            "give nodes a `netns:`, `pid:` or `container:`; raftq does not change this setting",
        )
        .optional(),
        (Err(_), _) => Finding::missing(
            what,
            "br_netfilter is not loaded: nodes behind a bridge have to be found by their network \
             namespace",
            "give nodes a `netns:`, `pid:` or `container:`, or: modprobe br_netfilter (all bridged \
             traffic then passes the FORWARD rules)",
        )
        .optional(),
    }
}

fn scheduling(urgency: impl FnOnce() -> &'static str + Send) -> Finding {
    let granted = std::thread::scope(|scope| scope.spawn(urgency).join());
    let granted = granted.unwrap_or("nothing");
    match granted {
        "SCHED_FIFO" => Finding::ok("scheduling", granted).optional(),
        other => Finding::missing(
            "scheduling",
            format!("{other} instead of SCHED_FIFO: verdicts may be late on a busy machine"),
            "start raftq outside a control group that limits the CPU, with CAP_SYS_NICE",
        )
        .optional(),
    }
}

/// Checks the limits of a container, and what dead raftqs have left behind.
fn surroundings() -> Vec<Finding> {
    let mut all = Vec::new();
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let is_filtered = status.lines().any(|l| l.starts_with("Seccomp:") && l.ends_with('2'));
    if is_filtered && Capability::SysAdmin.is_held() && NetNs::fresh().is_err() {
        let detail = "a seccomp filter blocks setns or unshare";
        let mend = "start the container with --security-opt seccomp=unconfined";
        all.push(Finding::missing("seccomp", detail, mend));
    }
    if let Err(denial) = apparmor::sees_host() {
        all.push(Finding::missing("AppArmor", denial.message, &denial.hint));
    }
    if let Some(directory) = unwritable_directory() {
        let detail = format!("cannot write to {directory}");
        let mend = "run as root, or set RAFTQ_RUN_DIR to a directory that lasts until a reboot";
        all.push(Finding::missing("record directory", detail, mend));
    }
    let dead = record::all().iter().filter(|r| !record::live(r)).count();
    if dead > 0 {
        let detail = format!("{dead} killed raftqs left records, and maybe rules");
        all.push(Finding::missing("traces", detail, "sudo raftq clean").optional());
    }
    all
}

/// The lock file in the run directory, or its first parent that exists, if it cannot be written.
fn unwritable_directory() -> Option<String> {
    let lock = record::directory().join("lock");
    let exists = lock.ancestors().find(|path| path.exists())?;
    let may = nix::unistd::access(exists, nix::unistd::AccessFlags::W_OK);
    may.is_err().then(|| exists.display().to_string())
}
