//! The faults of the FUSE layer: each operation passes them before it is carried out.

use super::files::matches;
use super::last_operations::LastOperations;
use super::sweep::Sweep;
use crate::{lock, notify};
use fastrand::Rng;
use nix::errno::Errno;
use raftq_common::clock::now;
use raftq_common::disk_report::DiskReport;
use raftq_common::file_operations::{FileOperation, FilePoint};
use raftq_common::host_fault::{Effect, IoFault, Operation};
use raftq_core::rules::host_faults::Notice;
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

/// The most different operations that a trace lists.
const TRACED_MAX: usize = 200;

#[derive(Default)]
pub(crate) struct Faults {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    active: BTreeMap<String, Active>,
    /// How many operations have failed with ENOSPC.
    without_space: u64,
    /// How many were meant to change something.
    changes: u64,
    /// Whether the node is being killed. It cannot end while an operation waits.
    is_released: bool,
}

struct Active {
    fault: IoFault,
    rng: Rng,
    hits: u64,
    /// The operations that have passed before a hang, or have counted for a hold.
    passed: u64,
    last: LastOperations,
    /// Those up to the latest one that was held.
    held: String,
    held_at: Option<FileOperation>,
    sweep: Sweep,
    traced: Vec<FileOperation>,
    /// With a rate: when the operations so far are through.
    busy_until: Duration,
}

/// An operation that comes to the faults.
pub(super) struct Access {
    pub(super) operation: Operation,
    pub(super) bytes: usize,
    /// An error of one of these operations makes it fail.
    pub(super) fails_as: Vec<Operation>,
}

impl Access {
    pub(super) fn of(operation: Operation, bytes: usize) -> Self {
        Self { operation, bytes, fails_as: vec![operation] }
    }
}

/// What the faults have decided for one operation.
#[derive(Default)]
pub(super) struct Fate {
    /// By the names of their rules.
    pub(super) delays: Vec<(String, Duration)>,
    /// The rules that hold it, and where.
    pub(super) holds: Vec<(String, FilePoint)>,
    pub(super) fails: bool,
    /// Whether the kernel writes mapped pages, which the node has changed earlier.
    pub(super) is_write_back: bool,
}

impl Fate {
    pub(super) fn is_delayed(&self) -> bool {
        !self.delays.is_empty() || !self.holds.is_empty()
    }

    /// Takes away what happens after the operation.
    pub(super) fn split_off_end(&mut self) -> Self {
        Self { holds: self.holds.extract_if(.., |it| it.1.is_after).collect(), ..Self::default() }
    }
}

impl Faults {
    pub(super) fn begin(&self, rule: &str, fault: &IoFault, seed: u64) {
        let rng = Rng::with_seed(seed);
        let active = Active {
            fault: fault.clone(),
            rng,
            hits: 0,
            passed: 0,
            last: LastOperations::default(),
            held: String::new(),
            held_at: None,
            sweep: Sweep::default(),
            traced: Vec::new(),
            busy_until: now(),
        };
        lock(&self.state).active.insert(rule.to_owned(), active);
    }

    /// Returns what it has affected, if anything.
    pub(crate) fn end(&self, rule: &str) -> Option<DiskReport> {
        let ended = lock(&self.state).active.remove(rule);
        self.changed.notify_all();
        let Active { fault, hits, held, held_at, sweep, traced, .. } =
            ended.filter(|it| it.hits > 0)?;
        Some(match fault.effect {
            Effect::Hold { .. } | Effect::HoldEach { .. } => {
                let is_sweep = matches!(fault.effect, Effect::HoldEach { .. });
                let ended = if is_sweep { sweep.ended() } else { Vec::new() };
                DiskReport::Held { at: held_at, last: held, ended }
            }
            Effect::Trace => DiskReport::Traced(traced),
            _ => DiskReport::Affected(hits),
        })
    }

    pub(crate) fn set_released(&self, is_released: bool) {
        let mut state = lock(&self.state);
        state.is_released = is_released;
        state.active.values_mut().for_each(|it| it.sweep.end_process());
        drop(state);
        self.changed.notify_all();
    }

    /// Counts the error of an operation, if a full disk has caused it.
    pub(super) fn count_error(&self, error: &io::Error) {
        lock(&self.state).without_space += u64::from(error.kind() == io::ErrorKind::StorageFull);
    }

    pub(super) fn take_changes(&self) -> u64 {
        std::mem::take(&mut lock(&self.state).changes)
    }

    pub(super) fn without_space(&self) -> u64 {
        lock(&self.state).without_space
    }

    /// Whether a fault may do more to a write than list it.
    pub(super) fn disturb_writes(&self) -> bool {
        self.any(|fault| fault.effect != Effect::Trace && fault.of.contains(&Operation::Write))
    }

    pub(super) fn may_fail_writes(&self) -> bool {
        self.any(|it| matches!(it.effect, Effect::Error(_)) && it.of.contains(&Operation::Write))
    }

    pub(super) fn disturb_reads(&self) -> bool {
        self.any(|fault| fault.of.contains(&Operation::Read))
    }

    fn any(&self, is: impl Fn(&IoFault) -> bool) -> bool {
        lock(&self.state).active.values().any(|it| is(&it.fault))
    }

    pub(super) fn decide(&self, access: Access, path: impl FnOnce() -> PathBuf) -> Fate {
        let Access { operation, bytes, fails_as } = access;
        let (mut state, path) = (lock(&self.state), LazyCell::new(path));
        let (mut delays, mut holds, mut fails) = (Vec::new(), Vec::new(), false);
        let is_released = state.is_released;
        state.changes += u64::from(operation.is_write());
        let file = || FileOperation::new(operation, &or_dot(&path).to_string_lossy());
        let has_name = || !path.to_string_lossy().ends_with(super::REMOVED);
        for (rule, active) in &mut state.active {
            let IoFault { of, files, effect, chance } = &active.fault;
            let names = |operation: Operation| {
                (of.contains(&operation)
                    || (operation.is_write() && of.contains(&Operation::Write)))
                    && files.as_ref().is_none_or(|it| matches(it, or_dot(&path)))
            };
            let is_named = || names(operation);
            let is_hit = match *effect {
                Effect::Error(_) => fails_as.iter().any(|it| names(*it)),
                Effect::HangAfter(count) if active.passed < count => {
                    active.passed += u64::from(is_named());
                    false
                }
                Effect::HangAfter(_) => operation != Operation::Read,
                Effect::Hold { .. } if active.hits > 0 || is_released => false,
                Effect::Hold { nth, .. } => {
                    let path = or_dot(&path);
                    active.last.add(operation, path);
                    let is_file = files.as_ref().is_none_or(|it| matches(it, path));
                    active.passed += u64::from(of.contains(&operation) && is_file);
                    active.passed == nth
                }
                Effect::HoldEach { .. } => !is_released && is_named() && has_name(),
                _ => is_named(),
            };
            if !is_hit || chance.is_some_and(|it| u64::from(active.rng.u32(..)) >= it) {
                continue;
            }
            match *effect {
                Effect::Error(times) if active.hits >= times => continue,
                Effect::Error(_) => fails = true,
                Effect::Trace => {
                    let one = file();
                    let is_new = has_name() && !active.traced.contains(&one);
                    if is_new && active.traced.len() < TRACED_MAX {
                        active.traced.push(one);
                    }
                }
                Effect::Hang | Effect::HangAfter(_) => delays.push((rule.clone(), Duration::MAX)),
                Effect::Hold { is_after, .. } => {
                    holds.push((rule.clone(), FilePoint { file: file(), is_after }));
                    (active.held, active.held_at) = (active.last.to_string(), Some(file()));
                }
                Effect::HoldEach { ref except } => {
                    active.last.add(operation, or_dot(&path));
                    let Some(point) = active.sweep.choose(&file(), except) else { continue };
                    holds.push((rule.clone(), point));
                    (active.held, active.held_at) = (active.last.to_string(), Some(file()));
                }
                Effect::Slow { by, jitter, rate } => {
                    let drawn =
                        (by + jitter.mul_f64(2.0 * active.rng.f64())).saturating_sub(jitter);
                    let transfer = rate.map_or(0.0, |rate| bytes as f64 / rate as f64);
                    active.busy_until =
                        active.busy_until.max(now()) + Duration::from_secs_f64(transfer);
                    delays.push((rule.clone(), drawn + active.busy_until.saturating_sub(now())));
                }
            }
            active.hits += 1;
        }
        Fate { delays, holds, fails, is_write_back: false }
    }

    /// Returns when an operation may be carried out. Fails with EIO, or with EINTR if the node is
    /// killed while it waits.
    pub(super) fn wait(&self, fate: &Fate) -> io::Result<()> {
        let is_killed = fate.delays.iter().any(|(rule, delay)| self.is_killed_within(rule, *delay))
            || self.is_killed_in_hold(fate, false);
        // What a killed node has changed in mapped memory is still written, as without a layer.
        if is_killed && !fate.is_write_back {
            return Err(Errno::EINTR.into());
        }
        if fate.fails { Err(Errno::EIO.into()) } else { Ok(()) }
    }

    /// Returns when the node may learn the result of an operation.
    pub(super) fn wait_after(&self, fate: &Fate) {
        self.is_killed_in_hold(fate, true);
    }

    fn is_killed_in_hold(&self, fate: &Fate, is_after: bool) -> bool {
        fate.holds.iter().filter(|it| it.1.is_after == is_after).any(|(rule, point)| {
            // Under the lock, so that the notice precedes the response that ends the hold.
            let mut state = lock(&self.state);
            if state.lasts(rule)
                && let Some(active) = state.active.get_mut(rule)
            {
                active.sweep.wait_at(point.clone());
                notify(&Notice::Held(rule.clone()));
            }
            drop(state);
            self.is_killed_within(rule, Duration::MAX)
        })
    }

    /// Waits for that time, or until the rule ends or the node is killed.
    fn is_killed_within(&self, rule: &str, delay: Duration) -> bool {
        let waited = self.changed.wait_timeout_while(lock(&self.state), delay, |it| it.lasts(rule));
        waited.unwrap_or_else(PoisonError::into_inner).0.is_released
    }
}

/// The data directory itself has an empty path.
fn or_dot(path: &Path) -> &Path {
    if path.as_os_str().is_empty() { Path::new(".") } else { path }
}

impl State {
    fn lasts(&self, rule: &str) -> bool {
        !self.is_released && self.active.contains_key(rule)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(effect: Effect) -> Faults {
        let faults = Faults::default();
        faults.begin(
            "it",
            &IoFault {
                of: vec![Operation::Sync],
                files: Some("*.wal".into()),
                effect,
                chance: None,
            },
            1,
        );
        faults
    }

    fn sync(faults: &Faults, path: &str) -> Fate {
        faults.decide(Access::of(Operation::Sync, 0), || path.into())
    }

    #[test]
    fn an_error_hits_only_the_first_operations_of_the_named_kind_and_files() {
        let faults = with(Effect::Error(2));
        assert!(!faults.decide(Access::of(Operation::Write, 0), || "a.wal".into()).fails);
        let failed = ["a.db", "log/a.wal", "b.wal", "b.wal"].map(|path| sync(&faults, path).fails);
        assert_eq!(failed, [false, true, true, false]);
        assert_eq!(faults.end("it"), Some(DiskReport::Affected(2)));
    }

    #[test]
    fn after_the_counted_operations_all_changes_hang() {
        let faults = with(Effect::HangAfter(2));
        let hangs = |operation, path: &str| {
            faults.decide(Access::of(operation, 0), || path.into()).is_delayed()
        };
        for (operation, path) in [
            (Operation::Sync, "a.wal"),
            (Operation::Sync, "a.db"),
            (Operation::Write, "a.wal"),
            (Operation::Sync, "a.wal"),
            (Operation::Read, "a.wal"),
        ] {
            assert!(!hangs(operation, path), "{operation:?} {path}");
        }
        assert!(
            [Operation::Write, Operation::Rename, Operation::Sync].iter().all(|it| hangs(*it, "b"))
        );
    }

    #[test]
    fn a_hanging_operation_goes_on_when_its_rule_ends_and_fails_when_its_node_is_killed() {
        for is_killed in [false, true] {
            let faults = with(Effect::Hang);
            let fate = sync(&faults, "a.wal");
            assert!(fate.is_delayed());
            std::thread::scope(|scope| {
                let waiting = scope.spawn(|| faults.wait(&fate).map_err(|e| e.kind()));
                if is_killed {
                    faults.set_released(true);
                } else {
                    assert_eq!(faults.end("it"), Some(DiskReport::Affected(1)));
                }
                let expected = if is_killed { Err(io::ErrorKind::Interrupted) } else { Ok(()) };
                assert_eq!(waiting.join().expect("it ends"), expected);
            });
        }
    }
}
