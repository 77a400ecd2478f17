//! Removes what dead raftqs have left behind, as listed in their records, and chains of raftq that
//! have no record; nothing else.
//!
//! Finds namespaces again by identity, leaves the rules of live raftqs alone, and may be run any
//! number of times.

use super::orphans::{self, Removed};
use super::record::{self, Record};
use super::{paused, undo};
use crate::control_socket::listener;
use crate::firewall::iptables::{self, Removal};
use crate::net::netns::NetNs;
use raftq_common::Error;
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::Path;
use std::{fmt, fs};

/// The result of a cleanup.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// Dead raftqs whose rules and records were removed.
    pub cleaned: Vec<Cleaned>,
    /// Live raftqs, left alone.
    pub spared: Vec<LiveInstance>,
    /// Rules without a record that were removed.
    pub restored: Vec<Restored>,
    /// What was done about the faults of hosts that killed helpers had left, one sentence each.
    pub undone: Vec<String>,
    /// What failed, one sentence each.
    pub failed: Vec<String>,
}

/// Rules of a former raftq that were put back from an old `iptables-save`.
#[derive(Debug, Serialize)]
pub struct Restored {
    /// The run id in the names of its chains.
    pub run_id: String,
    /// The namespace that they were in.
    pub removed_in: String,
}

/// A dead raftq that was cleaned up after.
#[derive(Debug, Serialize)]
pub struct Cleaned {
    /// Its run id.
    pub run_id: String,
    /// The process id that it had.
    pub pid: u32,
    /// The namespaces that its rules were removed from.
    pub removed_in: Vec<String>,
    /// How many processes that it had stopped were continued.
    pub resumed: usize,
}

/// A live raftq.
#[derive(Debug, Serialize)]
pub struct LiveInstance {
    /// Its run id.
    pub run_id: String,
    /// Its process id.
    pub pid: u32,
}

impl Report {
    /// Whether nothing is left of any dead raftq.
    #[must_use]
    pub fn clean(&self) -> bool {
        self.failed.is_empty()
    }

    /// Whether there was nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.cleaned.len() + self.restored.len() + self.undone.len() + self.failed.len() == 0
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for run in &self.cleaned {
            let done = match run.removed_in.as_slice() {
                [] => "no rules were left, so its record was deleted".to_owned(),
                places => format!("removed its rules in {}", places.join(", ")),
            };
            let resumed = match run.resumed {
                0 => String::new(),
                n => format!("; resumed {n} processes that it had stopped"),
            };
            writeln!(f, "run {} (pid {}, gone): {done}{resumed}", run.run_id, run.pid)?;
        }
        for run in &self.spared {
            writeln!(f, "run {} (pid {}): is running, left alone", run.run_id, run.pid)?;
        }
        for Restored { run_id, removed_in } in &self.restored {
            writeln!(
                f,
                "run {run_id} (no record): removed its rules in {removed_in}, which came from an \
                 old iptables-save"
            )?;
        }
        for sentence in &self.undone {
            writeln!(f, "left by an earlier run: {sentence}")?;
        }
        for sentence in &self.failed {
            writeln!(f, "{sentence}")?;
        }
        if self.is_empty() {
            writeln!(f, "nothing to clean")?;
        }
        Ok(())
    }
}

/// Like [`clean`], but also removes chains of raftq without a record from every namespace of this
/// host. It does not if this raftq has a record directory of its own: the chains may be recorded
/// elsewhere.
pub fn clean_all() -> Result<Report, Error> {
    let mut report = clean()?;
    if !record::is_common_directory() {
        return Ok(report);
    }
    // Without the directory no raftq has attached since the last boot, so there is none to wait
    // for.
    let _lock = record::directory().exists().then(record::lock).transpose()?;
    let mut spaces: Vec<NetNs> = NetNs::current().into_iter().collect();
    spaces.extend(NetNs::all_named());
    spaces.extend(NetNs::all_of_processes());
    let mut seen = BTreeSet::new();
    spaces.retain(|ns| seen.insert(ns.id()));
    for ns in spaces {
        let Removed { runs, failed } = orphans::remove(&ns);
        let restored = |run_id| Restored { run_id, removed_in: ns.reference().label.clone() };
        report.restored.extend(runs.into_iter().map(restored));
        report.failed.extend(failed);
    }
    Ok(report)
}

/// Cleans up after every dead raftq.
pub fn clean() -> Result<Report, Error> {
    let mut report = Report::default();
    // Without the directory no raftq has ever attached here, and `lock` would create it.
    if !record::directory().exists() {
        return Ok(report);
    }
    let lock = record::lock()?;
    for record in record::all() {
        if record::live(&record) {
            report.spared.push(LiveInstance { run_id: record.run_id, pid: record.pid });
        } else {
            clean_one(&record, &mut report);
        }
    }
    for (path, e) in record::unreadable() {
        report.failed.push(format!(
            "cannot read the record {} ({e}); look for RAFTQ chains with iptables-save, then \
             delete the file",
            path.display()
        ));
    }
    sweep_halves();
    // Commands may take longer than another raftq waits for the lock.
    drop(lock);
    for result in undo::all() {
        match result {
            Ok(done) => report.undone.push(done),
            Err(why) => report.failed.push(why),
        }
    }
    Ok(report)
}

fn clean_one(record: &Record, report: &mut Report) {
    let mut removed_in = Vec::new();
    let mut whole = true;
    let mut resumed = 0;
    let going_on = if record::same_boot(record) {
        paused::resume_all(&record.run_id)
    } else {
        paused::forget_all(&record.run_id).map(|()| 0)
    };
    match going_on {
        Ok(n) => resumed = n,
        Err(e) => {
            whole = false;
            let failed = "processes that it had stopped could not be resumed: run kill -CONT with \
                          their pids";
            report.failed.push(format!("run {}: {failed} ({e})", record.run_id));
        }
    }
    // After a reboot the rules are gone, and namespaces have other inode numbers.
    let rules = if record::same_boot(record) { record.installed.as_slice() } else { &[] };
    for (installed, result) in rules.iter().zip(iptables::remove_all(rules)) {
        match result {
            Ok(Removal::Removed | Removal::RestRemoved) => {
                removed_in.push(installed.ns.label.clone());
            }
            Ok(Removal::WasGone | Removal::NamespaceGone) => {}
            Err(e) => {
                whole = false;
                report.failed.push(format!("run {}: {e}", record.run_id));
            }
        }
    }
    removed_in.dedup();
    if !whole {
        return;
    }
    match record.forget() {
        Ok(()) => report.cleaned.push(Cleaned {
            run_id: record.run_id.clone(),
            pid: record.pid,
            removed_in,
            resumed,
        }),
        Err(e) => report
            .failed
            .push(format!("run {}: its record could not be deleted ({e})", record.run_id)),
    }
}

/// Deletes files that a raftq was writing when it died, and control sockets without a record. Files
/// of a live raftq are kept: it writes its first record with the lock held, but later ones, when it
/// has a new guardian, without.
fn sweep_halves() {
    let live: Vec<_> = record::all().into_iter().filter(record::live).collect();
    let spared = |path: &Path| {
        live.iter().any(|record| path.file_stem().is_some_and(|stem| stem == &*record.run_id))
    };
    let entries = fs::read_dir(record::directory()).into_iter().flatten().flatten();
    let endings = ["new", listener::UNREADY, listener::ENDING];
    let half = |path: &Path| path.extension().is_some_and(|e| endings.iter().any(|end| e == *end));
    for path in entries.map(|e| e.path()).filter(|path| half(path)) {
        if !spared(&path) {
            let _ = fs::remove_file(path);
        }
    }
}
