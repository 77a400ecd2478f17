//! The faults of the FUSE layer: each operation passes them before it is carried out.

use super::files::matches;
use crate::lock;
use fastrand::Rng;
use nix::errno::Errno;
use raftq_common::clock::now;
use raftq_common::host_fault::{Effect, IoFault, Operation};
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

#[derive(Default)]
pub(crate) struct Faults {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    active: BTreeMap<String, Active>,
    /// Whether the node is being killed. It cannot end while an operation waits.
    is_released: bool,
}

struct Active {
    fault: IoFault,
    rng: Rng,
    hits: u64,
    /// The operations that have passed before a hang.
    passed: u64,
    /// With a rate: when the operations so far are through.
    busy_until: Duration,
}

/// What the faults have decided for one operation.
pub(super) struct Fate {
    operation: Operation,
    /// By the names of their rules.
    delays: Vec<(String, Duration)>,
    fails: bool,
}

impl Fate {
    pub(super) fn is_delayed(&self) -> bool {
        !self.delays.is_empty()
    }
}

impl Faults {
    pub(super) fn begin(&self, rule: &str, fault: &IoFault, seed: u64) {
        let rng = Rng::with_seed(seed);
        let active = Active { fault: fault.clone(), rng, hits: 0, passed: 0, busy_until: now() };
        lock(&self.state).active.insert(rule.to_owned(), active);
    }

    /// Returns how many operations it has affected.
    pub(crate) fn end(&self, rule: &str) -> u64 {
        let ended = lock(&self.state).active.remove(rule);
        self.changed.notify_all();
        ended.map_or(0, |active| active.hits)
    }

    pub(crate) fn set_released(&self, is_released: bool) {
        lock(&self.state).is_released = is_released;
        self.changed.notify_all();
    }

    pub(super) fn may_sync_fail(&self) -> bool {
        lock(&self.state).active.values().any(|Active { fault, hits, .. }| {
            fault.of.contains(&Operation::Sync)
                && matches!(fault.effect, Effect::Error(times) if *hits < times)
        })
    }

    pub(super) fn decide(
        &self,
        operation: Operation,
        bytes: usize,
        path: impl FnOnce() -> PathBuf,
    ) -> Fate {
        let (mut state, path) = (lock(&self.state), LazyCell::new(path));
        let (mut delays, mut fails) = (Vec::new(), false);
        for (rule, active) in &mut state.active {
            let IoFault { of, files, effect } = &active.fault;
            let is_named = || {
                (of.contains(&operation)
                    || (operation == Operation::Rename && of.contains(&Operation::Write)))
                    && files.as_ref().is_none_or(|it| matches(it, &path))
            };
            let is_hit = match *effect {
                Effect::HangAfter(count) if active.passed < count => {
                    active.passed += u64::from(is_named());
                    false
                }
                Effect::HangAfter(_) => operation != Operation::Read,
                _ => is_named(),
            };
            if !is_hit {
                continue;
            }
            match *effect {
                Effect::Error(times) if active.hits >= times => continue,
                Effect::Error(_) => fails = true,
                Effect::Hang | Effect::HangAfter(_) => delays.push((rule.clone(), Duration::MAX)),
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
        Fate { operation, delays, fails }
    }

    /// Returns when an operation may be carried out. Fails with EIO, or with EINTR if the node is
    /// killed while it waits.
    pub(super) fn wait(&self, Fate { operation, delays, fails }: Fate) -> io::Result<()> {
        let mut state = lock(&self.state);
        for (rule, delay) in delays {
            let lasts = |state: &mut State| !state.is_released && state.active.contains_key(&rule);
            state = self
                .changed
                .wait_timeout_while(state, delay, lasts)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
            // What a killed node has changed in mapped memory is still written, as without a layer.
            if state.is_released && operation != Operation::Write {
                return Err(Errno::EINTR.into());
            }
        }
        if fails { Err(Errno::EIO.into()) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(effect: Effect) -> Faults {
        let faults = Faults::default();
        faults.begin(
            "it",
            &IoFault { of: vec![Operation::Sync], files: Some("*.wal".into()), effect },
            1,
        );
        faults
    }

    fn sync(faults: &Faults, path: &str) -> Fate {
        faults.decide(Operation::Sync, 0, || path.into())
    }

    #[test]
    fn an_error_hits_only_the_first_operations_of_the_named_kind_and_files() {
        let faults = with(Effect::Error(2));
        assert!(!faults.decide(Operation::Write, 0, || "a.wal".into()).fails);
        let failed = ["a.db", "log/a.wal", "b.wal", "b.wal"].map(|path| sync(&faults, path).fails);
        assert_eq!(failed, [false, true, true, false]);
        assert!(!faults.may_sync_fail());
        assert_eq!(faults.end("it"), 2);
    }

    #[test]
    fn after_the_counted_operations_all_changes_hang() {
        let faults = with(Effect::HangAfter(2));
        let hangs =
            |operation, path: &str| faults.decide(operation, 0, || path.into()).is_delayed();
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
                let waiting = scope.spawn(|| faults.wait(fate).map_err(|e| e.kind()));
                if is_killed {
                    faults.set_released(true);
                } else {
                    assert_eq!(faults.end("it"), 1);
                }
                let expected = if is_killed { Err(io::ErrorKind::Interrupted) } else { Ok(()) };
                assert_eq!(waiting.join().expect("it ends"), expected);
            });
        }
    }
}
