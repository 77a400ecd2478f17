//! The faults that may make a correct node exit, and for how long.

use std::collections::BTreeMap;
use std::time::Duration;

/// How long a node may take to exit after the failure that it exits for.
const AFTERMATH: Duration = Duration::from_secs(1);

/// A fault that may have ended a process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Excuse {
    /// The name of its rule.
    pub rule: String,
    /// Whether the fault still acted at the exit. If not, the cause of the exit is unknown.
    pub is_certain: bool,
}

/// The exits that a fault excuses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Covers {
    /// It may leave a process with bad data or without memory.
    AnyExit,
    /// It only makes calls return an error. No program means to use a null pointer then.
    IntendedExits,
}

/// Until when a fault certainly acts, and until when it may.
#[derive(Debug, Clone, Copy)]
struct Until {
    certain: Duration,
    possible: Duration,
    covers: Covers,
}

/// Such faults of one node, by the names of their rules.
#[derive(Debug, Default)]
pub(super) struct Excuses(BTreeMap<String, Until>);

impl Excuses {
    pub(super) fn begin(&mut self, rule: &str, covers: Covers) {
        let until = Until { certain: Duration::MAX, possible: Duration::MAX, covers };
        self.0.insert(rule.to_owned(), until);
    }

    /// A command without `undo` has finished. raftq cannot know whether it has left anything.
    pub(super) fn command_done(&mut self, rule: &str, now: Duration) {
        self.0.entry(rule.to_owned()).and_modify(|until| until.certain = now + AFTERMATH);
    }

    /// Returns whether the rule was such a fault.
    pub(super) fn end(&mut self, rule: &str, now: Duration) -> bool {
        let Some(until) = self.0.get_mut(rule) else { return false };
        *until = Until { certain: until.certain.min(now), possible: now + AFTERMATH, ..*until };
        true
    }

    /// A new process starts: it has not met the faults that are over.
    pub(super) fn forget_ended(&mut self) {
        self.0.retain(|_, until| until.possible == Duration::MAX);
    }

    /// The best excuse for an exit.
    pub(super) fn at(&self, now: Duration) -> Option<Excuse> {
        let possible = self.0.iter().filter(|(_, until)| now < until.possible);
        let (rule, until) = possible.max_by_key(|(_, until)| until.certain)?;
        Some(Excuse { rule: rule.clone(), is_certain: now < until.certain })
    }

    /// Whether a fault also excuses an exit that the program did not intend.
    pub(super) fn cover_any_exit(&self, now: Duration) -> bool {
        self.0.values().any(|until| now < until.possible && until.covers == Covers::AnyExit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(excuses: &Excuses, ms: u64) -> Option<bool> {
        excuses.at(Duration::from_millis(ms)).map(|excuse| excuse.is_certain)
    }

    #[test]
    fn a_fault_excuses_an_exit_only_while_it_lasts() {
        let mut excuses = Excuses::default();
        excuses.begin("full", Covers::IntendedExits);
        assert_eq!(at(&excuses, 4_000), Some(true));
        assert!(excuses.end("full", Duration::from_secs(5)));
        assert_eq!([5_100, 6_100].map(|ms| at(&excuses, ms)), [Some(false), None]);
        excuses.forget_ended();
        assert_eq!(at(&excuses, 5_100), None, "a new process has not met it");
        assert!(!excuses.end("slow", Duration::from_secs(7)));
    }

    #[test]
    fn a_command_that_is_long_over_is_no_certain_cause() {
        let mut excuses = Excuses::default();
        excuses.begin("once", Covers::AnyExit);
        excuses.command_done("once", Duration::from_secs(1));
        assert_eq!([1_500, 4_000].map(|ms| at(&excuses, ms)), [Some(true), Some(false)]);
        excuses.begin("full", Covers::IntendedExits);
        assert_eq!(at(&excuses, 4_000), Some(true));
    }

    #[test]
    fn an_unintended_exit_is_excused_only_while_a_fault_may_cause_one() {
        let mut excuses = Excuses::default();
        excuses.begin("full", Covers::IntendedExits);
        assert!(!excuses.cover_any_exit(Duration::ZERO));
        excuses.begin("memory", Covers::AnyExit);
        excuses.end("memory", Duration::from_secs(5));
        assert_eq!([4, 7].map(|s| excuses.cover_any_exit(Duration::from_secs(s))), [true, false]);
    }
}
