//! The limits of a scenario. One that is written turns its check on, and nothing replaces it.

use super::Scenario;
use raftq_common::check::CheckName;
use raftq_common::time::Nanos;
use raftq_harness::adapter::Adapter;

/// However short a limit is, raftq waits this long for what follows the first write.
const TIMEOUT_MIN: Nanos = Nanos::from_secs(3);

impl Scenario {
    /// The key of each limit that it sets, with the check that has to apply it.
    pub fn limits(&self) -> impl Iterator<Item = (&'static str, CheckName)> {
        [
            self.sets_recovery_limit.then_some(("recovers_within", CheckName::Recovers)),
            self.available_within.map(|_| ("available_within", CheckName::Available)),
            self.progress_within.map(|_| ("progress", CheckName::Progress)),
            self.elections.map(|_| ("elections", CheckName::Elections)),
        ]
        .into_iter()
        .flatten()
    }

    /// The longest time from healing to the first write. An adapter replaces only the default.
    #[must_use]
    pub fn recovery_limit(&self, adapter: &Adapter) -> Nanos {
        if self.sets_recovery_limit { self.recovers_within } else { self.recovery_timeout(adapter) }
    }

    /// How long raftq waits for each part of a recovery, so that it also sees a late one.
    #[must_use]
    pub fn recovery_timeout(&self, adapter: &Adapter) -> Nanos {
        self.recovers_within.max(adapter.recovers_within().into()).max(TIMEOUT_MIN)
    }
}

/// Whether `recovers_within` is the line that hunts without steps wrote for every adapter. It is a
/// default, and no limit of the user.
pub(super) fn is_default_of_hunt(text: &str) -> bool {
    let lines = ["\nseed: ", " }\nrecovers_within: 30s\nwarm_up: 300ms\n", "\nsettle: 500ms\n"];
    lines.iter().all(|line| text.contains(line))
}
