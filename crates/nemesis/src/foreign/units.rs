//! Stops and starts a node that is a service of systemd.
//!
//! Only the node's own unit is stopped: units that require it keep running, as after a crash.

use super::site::Site;
use raftq_kernel::systemd::{self, Unit};
use std::path::{Path, PathBuf};

const ONLY_THIS: &str = "--job-mode=ignore-requirements";

/// A node may report its start only when its cluster has a leader, so that is not waited for.
const START: [&str; 2] = ["start", "--no-block"];

/// Words in commands that change the members, such as `consul leave` and `etcdctl member remove`.
const LEAVING: [&str; 5] = ["leave", "remove", "forget", "decommission", "drain"];

/// Whether a command seems to take its node out of the cluster.
pub(crate) fn seems_to_leave(command: &str) -> bool {
    command.split(|c: char| !c.is_alphabetic()).any(|word| LEAVING.contains(&word))
}

/// The unit of a node, if it is given by one. Fails unless stopping it ends only this node.
pub(super) fn of(site: &Site, node: usize) -> Result<Option<Unit>, String> {
    let Some(name) = site.nodes[node].unit() else { return Ok(None) };
    let unit = Unit::named(name).map_err(|e| e.message)?;
    let name = unit.name();
    if let Some(pid) = site.pids(node).into_iter().find(|pid| !unit.has(*pid)) {
        return Err(format!("process {pid} listens at its address, and is not in {name}"));
    }
    if unit.has(std::process::id()) {
        return Err(format!("raftq itself runs in {name}"));
    }
    let mut others = (0..site.nodes.len()).filter(|other| *other != node);
    match others.find(|other| site.pids(*other).into_iter().any(|pid| unit.has(pid))) {
        Some(other) => Err(format!("{} also runs in {name}", site.nodes[other].name)),
        None => Ok(Some(unit)),
    }
}

/// What would be lost if the unit stopped, given the files that its node has open for writing.
pub(super) fn loss(unit: &Unit, written: &[PathBuf]) -> Option<String> {
    let name = unit.name();
    if unit.get("Transient") == "yes" {
        return Some(format!("{name} is transient, and is removed when it stops"));
    }
    if let Some(other) = unit.get("BoundBy").split_whitespace().next() {
        return Some(format!("{other} is bound to {name} (BindsTo=), and would stay down"));
    }
    if unit.get("LoadState") == "masked" || unit.get("RefuseManualStart") == "yes" {
        return Some(format!("{name} is masked or has RefuseManualStart=, and would stay down"));
    }
    let is_set = |key: &&str| !["", "none"].contains(&unit.get(key));
    if let Some(key) = ["FailureAction", "SuccessAction", "OnFailure"].into_iter().find(is_set) {
        return Some(format!("{name} has {key}={}", unit.get(key)));
    }
    let leaves = |key: &&str| seems_to_leave(unit.get(key));
    if let Some(key) = ["ExecStop", "ExecStopPost"].into_iter().find(leaves) {
        return Some(format!("{key}= of {name} seems to take the node out of its cluster"));
    }
    let mut removed: Vec<(PathBuf, &str)> = Vec::new();
    if !["", "no"].contains(&unit.get("PrivateTmp")) {
        removed.extend(["/tmp", "/var/tmp"].map(|it| (it.into(), "PrivateTmp=")));
    }
    if unit.get("RuntimeDirectoryPreserve") != "yes" {
        let names = unit.get("RuntimeDirectory").split_whitespace();
        removed.extend(names.map(|it| (Path::new("/run").join(it), "RuntimeDirectory=")));
    }
    let (at, key) = removed.iter().find(|(at, _)| written.iter().any(|it| it.starts_with(at)))?;
    Some(format!("its data in {} is removed when {name} stops ({key})", at.display()))
}

/// Why a pause of the unit's node would end it.
pub(super) fn watchdog(unit: &Unit) -> Option<String> {
    let is_set = !["", "0", "infinity"].contains(&unit.get("WatchdogUSec"));
    is_set.then(|| format!("systemd kills {} during a pause (WatchdogSec=)", unit.name()))
}

/// Resets the count of starts, at whose limit systemd gives up. That needs the same permission as
/// stopping and starting.
pub(super) fn reset(unit: &str) -> Result<(), String> {
    systemd::call(&["reset-failed"], unit).map(drop)
}

/// Has systemd begin to stop the unit in the way that the unit says.
pub(super) fn ask_to_stop(unit: &str) -> Result<(), String> {
    systemd::call(&["stop", ONLY_THIS, "--no-block"], unit).map(drop)
}

/// Returns when the unit is down. This cancels a restart that is due.
pub(super) fn stop(unit: &str) -> Result<(), String> {
    systemd::call(&["stop", ONLY_THIS], unit).map(drop)
}

pub(super) fn start(unit: &str) -> Result<(), String> {
    // It fails for a unit that systemd has unloaded, which has no count either.
    let _ = reset(unit);
    systemd::call(&START, unit).map(drop)
}

pub(super) fn start_command(unit: &str) -> Vec<String> {
    systemd::command(&START, unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watchdog_turns_a_pause_into_a_kill() {
        let kills = |time| watchdog(&Unit::parse(&format!("WatchdogUSec={time}"))).is_some();
        assert_eq!(["0", "infinity", "30s"].map(kills), [false, false, true]);
    }

    #[test]
    fn what_systemd_removes_with_a_unit_is_lost() {
        for (properties, file, lost) in [
            ("PrivateTmp=yes", "/var/lib/db/wal", None),
            ("PrivateTmp=no", "/tmp/db/wal", None),
            ("PrivateTmp=yes", "/tmp/db/wal", Some("in /tmp is removed when db.service stops")),
            ("RuntimeDirectory=a db", "/run/db/wal", Some("(RuntimeDirectory=)")),
            ("RuntimeDirectory=db\nRuntimeDirectoryPreserve=yes", "/run/db/wal", None),
            ("Transient=yes", "/var/lib/db/wal", Some("is transient")),
            ("BoundBy=app.service", "/var/lib/db/wal", Some("app.service is bound")),
            ("LoadState=masked", "/db", Some("would stay down")),
            ("RefuseManualStart=yes", "/db", Some("would stay down")),
            ("FailureAction=none\nOnFailure=\nExecStop={ argv[]=/bin/kill 1 ; }", "/db", None),
            ("FailureAction=reboot", "/db", Some("has FailureAction=reboot")),
            ("OnFailure=wipe.service", "/db", Some("has OnFailure=wipe.service")),
            (
                "ExecStop={ argv[]=consul leave ; }\nExecStop={ argv[]=true ; }",
                "/db",
                Some("out of"),
            ),
        ] {
            let loss = loss(&Unit::parse(&format!("Id=db.service\n{properties}")), &[file.into()]);
            assert_eq!(loss.is_some(), lost.is_some(), "{properties}: {loss:?}");
            assert!(loss.unwrap_or_default().contains(lost.unwrap_or_default()), "{properties}");
        }
    }
}
