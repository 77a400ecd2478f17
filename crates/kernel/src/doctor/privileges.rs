//! The capabilities that attaching needs, and what each is for.

use super::Finding;
use crate::firewall::restore::Flavour;
use crate::process::capabilities::Capability::{
    self, DacOverride, DacReadSearch, Kill, NetAdmin, NetRaw, SysAdmin, SysNice, SysPtrace,
};
use crate::process::rootless;
use raftq_common::Error;

/// Attaching fails without these.
const NEEDED: [(Capability, &str); 4] = [
    (NetAdmin, "packet queues and firewall rules"),
    (SysAdmin, "entering the network namespaces of nodes"),
    (SysPtrace, "finding nodes and their sockets by process"),
    (DacReadSearch, "reading the kernel's list of packet queues, and processes of other users"),
];

/// What the finding about user namespaces is called.
pub const WITHOUT_ROOT: &str = "raftq run without root";

/// Whether this user has none of the capabilities for attaching, and would get them from sudo.
#[must_use]
pub fn is_ordinary_user() -> bool {
    NEEDED.iter().all(|(capability, _)| !is_held(*capability) && capability.is_possible())
}

/// Whether a capability is held, or the stronger one that containers have by default.
fn is_held(capability: Capability) -> bool {
    capability.is_held() || (capability == DacReadSearch && DacOverride.is_held())
}

/// Returns an error if attaching would fail later because of a missing capability.
pub fn privileged() -> Result<(), Error> {
    let missing: Vec<Capability> =
        NEEDED.map(|(capability, _)| capability).into_iter().filter(|c| !is_held(*c)).collect();
    // Without the last two, root can still attach if the nodes run as root as well.
    let is_root = nix::unistd::geteuid().is_root();
    if !missing.iter().any(|c| !is_root || matches!(c, NetAdmin | SysAdmin)) {
        return Ok(());
    }
    let hint = if missing.iter().all(|capability| capability.is_possible()) {
        "run: sudo raftq ...".to_owned()
    } else {
        // Even root cannot get a capability that is missing from the bounding set.
        let options = missing.iter().map(|c| format!(" --cap-add {}", c.name()));
        format!("start the container with{}", options.collect::<String>())
    };
    let all = NEEDED.map(|(capability, _)| capability.name());
    let [others @ .., last] = &all;
    Err(Error::with_hint(
        format!("raftq needs root, or the capabilities {} and {last}", others.join(", ")),
        hint,
    ))
}

/// A finding for each capability.
pub(super) fn examine(flavour: Option<Flavour>) -> Vec<Finding> {
    let needed = NEEDED.into_iter().map(|(capability, what)| finding(capability, what));
    let raw = finding(NetRaw, "resets and rejects, and iptables of the legacy flavour");
    let raw = if flavour == Some(Flavour::Legacy) { raw } else { raw.optional() };
    let kill = finding(Kill, "faults of processes that belong to other users").optional();
    let nice = finding(SysNice, "verdicts without waiting for other processes").optional();
    needed.chain([raw, kill, nice, without_root()]).collect()
}

/// Whether `raftq run` works for ordinary users of this host.
fn without_root() -> Finding {
    let what = WITHOUT_ROOT;
    let finding = match rootless::obstacle() {
        None => Finding::ok(what, "in a user namespace of its own"),
        Some((why, change)) => Finding::missing(what, format!("not possible: {why}"), &change),
    };
    finding.optional()
}

fn finding(capability: Capability, what: &str) -> Finding {
    let name = format!("CAP_{}", capability.name());
    if is_held(capability) {
        return Finding::ok(name, what);
    }
    let mend = if capability.is_possible() {
        "sudo raftq doctor".to_owned()
    } else {
        format!("start the container with --cap-add {}", capability.name())
    };
    Finding::missing(name, format!("missing; needed for {what}"), &mend)
}
