//! Pauses by the cgroup freezer, which no parent notices and no SIGCONT ends.

use crate::cgroup::Group;
use crate::lock;
use crate::repeated::Repeated;
use raftq_common::clock::now;
use raftq_common::error::{Context, Result};
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The groups that this helper keeps frozen now. A thread holds the lock while it changes one.
static FROZEN: Mutex<Vec<Switch>> = Mutex::new(Vec::new());

/// How often a lasting pause is checked.
const CHECK_EVERY: Duration = Duration::from_millis(10);

/// When one rule pauses a node.
pub(crate) enum Pauses {
    Always,
    Regular { began: Duration, length: Duration, every: Duration },
}

/// Freezes and thaws groups on time. Dropping it leaves them as they are.
pub(crate) struct Freezer {
    thread: Option<Repeated>,
    was_thawed: Arc<AtomicBool>,
}

/// The file that freezes a group, and its values for thawed and frozen.
#[derive(Clone)]
struct Switch(PathBuf, [&'static str; 2]);

impl Freezer {
    pub(crate) fn start(groups: &mut [Group], pauses: Vec<Pauses>) -> Result<Self> {
        let switches = groups.iter_mut().map(Switch::of).collect::<Result<Vec<_>>>()?;
        let mut freezer = Self { thread: None, was_thawed: Arc::default() };
        let was_thawed = Arc::clone(&freezer.was_thawed);
        let step = move || -> Result<Duration> {
            let (is_frozen, lasts) = state(&pauses, now());
            let mut frozen = lock(&FROZEN);
            was_thawed.fetch_or(frozen.iter().any(Switch::is_thawed), Ordering::Relaxed);
            if is_frozen && !frozen.is_empty() {
                return Ok(lasts);
            }
            frozen.clear();
            switches.iter().try_for_each(|switch| switch.set(is_frozen))?;
            frozen.extend(switches.iter().filter(|_| is_frozen).cloned());
            Ok(lasts)
        };
        freezer.thread = Some(Repeated::start(step()?, move || step().ok())?);
        Ok(freezer)
    }

    /// Whether another program has thawed a group that should have been frozen.
    pub(crate) fn was_thawed(&self) -> bool {
        lock(&FROZEN).iter().any(Switch::is_thawed) || self.was_thawed.load(Ordering::Relaxed)
    }
}

impl Drop for Freezer {
    fn drop(&mut self) {
        self.thread = None;
        lock(&FROZEN).clear();
    }
}

impl Switch {
    fn of(group: &mut Group) -> Result<Self> {
        Ok(if group.is_v2 {
            Self(group.borrow("cgroup.freeze")?, ["0", "1"])
        } else {
            Self(group.borrow("freezer.state")?, ["THAWED", "FROZEN"])
        })
    }

    fn set(&self, is_frozen: bool) -> Result<()> {
        let Self(path, values) = self;
        // The group of a container ends with it.
        if !path.exists() {
            return Ok(());
        }
        let written = fs::write(path, values[usize::from(is_frozen)]);
        written.context(|| format!("cannot set {}", path.display()))
    }

    fn is_thawed(&self) -> bool {
        fs::read_to_string(&self.0).is_ok_and(|value| value.trim() == self.1[0])
    }
}

/// Does this while the groups that this helper has frozen are thawed.
pub(crate) fn while_thawed(work: impl FnOnce()) {
    let held = lock(&FROZEN);
    let frozen: Vec<_> = held.iter().filter(|switch| !switch.is_thawed()).collect();
    // After an error the group has ended, or `was_thawed` shows it.
    let set = |is_frozen| {
        for switch in &frozen {
            let _ = switch.set(is_frozen);
        }
    };
    set(false);
    work();
    set(true);
}

/// Whether any rule has a pause at this time, and when to look again.
fn state(rules: &[Pauses], time: Duration) -> (bool, Duration) {
    let (mut is_frozen, mut lasts) = (false, Duration::MAX);
    for rule in rules {
        let &Pauses::Regular { began, length, every } = rule else { return (true, CHECK_EVERY) };
        let phase = time.saturating_sub(began).as_nanos() % every.as_nanos();
        let phase = Duration::from_nanos(phase as u64);
        is_frozen |= phase < length;
        lasts = lasts.min(if phase < length { length } else { every }.saturating_sub(phase));
    }
    (is_frozen, lasts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_short_pause_does_not_end_a_long_one() {
        let ms = Duration::from_millis;
        let mut rules = vec![
            Pauses::Regular { began: ms(0), length: ms(500), every: ms(1_000) },
            Pauses::Regular { began: ms(50), length: ms(10), every: ms(100) },
        ];
        assert_eq!(
            [60, 500, 550, 1_000].map(|time| state(&rules, ms(time))),
            [(true, ms(90)), (false, ms(50)), (true, ms(10)), (true, ms(50))]
        );
        rules.push(Pauses::Always);
        assert_eq!(state(&rules, ms(500)), (true, CHECK_EVERY));
    }

    #[test]
    fn only_what_this_helper_keeps_frozen_is_thawed_and_frozen_again() {
        let directory = tempfile::tempdir().expect("a directory");
        let switches = [("own", "1"), ("thawed", "0"), ("foreign", "1")].map(|(name, value)| {
            let path = directory.path().join(name);
            fs::write(&path, value).expect("a file");
            Switch(path, ["0", "1"])
        });
        let thawed = || switches.each_ref().map(Switch::is_thawed);
        let freezer = Freezer { thread: None, was_thawed: Arc::default() };
        lock(&FROZEN).extend_from_slice(&switches[..2]);
        while_thawed(|| assert_eq!(thawed(), [true, true, false]));
        assert_eq!((thawed(), freezer.was_thawed()), ([false, true, false], true));
        drop(freezer);
        while_thawed(|| assert_eq!(thawed(), [false, true, false]));
    }
}
