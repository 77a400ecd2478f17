//! The failovers of an experiment: its writes, and the wait for the user's application.

use super::RunState;
use super::recovery::STEP;
use super::verdict::Findings;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_control::failover::{FailoverWatch, Writes};
use raftq_harness::clients::Window;
use raftq_harness::cluster::Cluster;
use raftq_kernel::poll;
use raftq_results::failover::{Failovers, Outage};

impl RunState<'_> {
    /// Starts the user's probe where the clients are.
    pub(super) fn watch_failovers(&self, cluster: &Cluster) -> Result<FailoverWatch, Error> {
        FailoverWatch::start(self.run.probe.as_ref(), Some(&cluster.clients().path()), None)
    }

    /// A time of the run's clock on the rules' clock.
    pub(super) fn on_rules_clock(&self, ns: u64) -> Nanos {
        Nanos(ns).saturating_sub(self.rules_start())
    }

    fn rules_start(&self) -> Nanos {
        Nanos(self.recorder.get().and_then(|it| it.timeline().rules_start_ns).unwrap_or_default())
    }

    /// Waits until the application answers, and ends the measurements.
    pub(super) fn failovers(&self, watch: FailoverWatch, found: &Findings) -> Failovers {
        if let Some(recovery) = found.recovery.filter(|_| !found.is_dead) {
            let healed = Nanos::from(self.epoch) + Nanos(recovery.healed_ns);
            if watch.awaits_application(healed) {
                self.say("waiting for the application to answer");
            }
            while watch.awaits_application(healed) && !clock::interrupted() {
                self.follow();
                poll::pause(STEP);
            }
        }
        let start = self.rules_start();
        let seconds = |ns| Nanos(ns).seconds_since(start);
        let outage = |&Window { from, to, ended }: &Window| Outage {
            from_s: seconds(from),
            to_s: seconds(to),
            ended,
        };
        let succeeded = found.availability.samples.iter().filter(|it| it.ok);
        let writes = Writes {
            succeeded: succeeded.map(|it| (seconds(it.sent), seconds(it.known))).collect(),
            outages: found.availability.unavailable.iter().map(outage).collect(),
        };
        watch.finish(self.run.adapter.has_write().then_some(&writes))
    }
}
