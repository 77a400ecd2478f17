//! Pauses by the cgroup freezer, which no parent notices and no SIGCONT ends.

use crate::cgroup::Group;
use crate::lock;
use crate::repeated::Repeated;
use raftq_common::clock::now;
use raftq_common::error::{Context, Result};
use std::fs;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

/// The groups that this helper keeps frozen now. A thread holds the lock while it changes one.
static FROZEN: Mutex<Vec<Switch>> = Mutex::new(Vec::new());

/// When one rule pauses a node.
pub(crate) enum Pauses {
    Always,
    Regular { began: Duration, length: Duration, every: Duration },
}

/// Freezes and thaws groups on time. Dropping it leaves them as they are.
pub(crate) struct Freezer(Option<Repeated>);

/// The file that freezes a group, and its values for thawed and frozen.
#[derive(Clone)]
struct Switch(PathBuf, [&'static str; 2]);

impl Freezer {
    pub(crate) fn start(groups: &mut [Group], pauses: Vec<Pauses>) -> Result<Self> {
        let switches = groups.iter_mut().map(Switch::of).collect::<Result<Vec<_>>>()?;
        let step = move || -> Result<Duration> {
            let (is_frozen, lasts) = state(&pauses, now());
            let mut frozen = lock(&FROZEN);
            frozen.clear();
            switches.iter().try_for_each(|switch| switch.set(is_frozen))?;
            frozen.extend(switches.iter().filter(|_| is_frozen).cloned());
            Ok(lasts)
        };
        let mut freezer = Self(None);
        freezer.0 = Some(Repeated::start(step()?, move || step().ok())?);
        Ok(freezer)
    }
}

impl Drop for Freezer {
    fn drop(&mut self) {
        self.0 = None;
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

/// Whether another program has thawed a group that this helper has frozen.
pub(crate) fn was_thawed() -> bool {
    lock(&FROZEN).iter().any(Switch::is_thawed)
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

/// Whether any rule has a pause at this time, and how long none of them changes.
fn state(rules: &[Pauses], time: Duration) -> (bool, Duration) {
    let (mut is_frozen, mut lasts) = (false, Duration::MAX);
    for rule in rules {
        let &Pauses::Regular { began, length, every } = rule else { return (true, Duration::MAX) };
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
        assert_eq!(state(&rules, ms(500)), (true, Duration::MAX));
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
        let freezer = Freezer(None);
        lock(&FROZEN).extend_from_slice(&switches[..2]);
        while_thawed(|| assert_eq!(thawed(), [true, true, false]));
        assert_eq!((thawed(), was_thawed()), ([false, true, false], true));
        drop(freezer);
        while_thawed(|| assert_eq!(thawed(), [false, true, false]));
    }
}
