//! An attached raftq whose rules are over: it detaches, or first goes on reading messages.

use super::evidence::{await_evidence, may_bring_evidence};
use super::remote::Controller;
use raftq_attach::attached::address_changes::Moved;
use raftq_attach::attached::{Attached, Detached};
use raftq_attach::outcome::{Circumstances, stuck};
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_controller::Healing;
use raftq_datapath::mailbox::Report;
use raftq_nemesis::host::Host;
use raftq_results::gap::{Gap, Missing};
use raftq_results::outcome::Outcome;

const BYPASSED: &str = "another program changed the firewall after the last rule had ended: Raft \
                        messages may have passed unread";

/// raftq at the end of its rules.
#[derive(Debug)]
pub struct RulesEnded {
    pub(super) attached: Attached,
    pub(super) circumstances: Circumstances,
    pub(super) healing: Healing,
}

/// raftq after it has lifted all rules. Dropping it detaches.
#[derive(Debug)]
pub struct Observing {
    /// The time from which nothing was disturbed any more. `None` if nothing ever was.
    pub healed: Option<Nanos>,
    /// Whether the user ended the rules early.
    pub interrupted: bool,
    circumstances: Circumstances,
    /// If the rules could not be lifted, raftq has detached at once.
    attached: Result<Attached, Detached>,
}

impl RulesEnded {
    /// Detaches, and adds up the result.
    #[must_use]
    pub fn detach(self, controller: Option<&dyn Controller>) -> Outcome {
        // In a fleet the hosts stop reading with the rules.
        let is_alone = controller.is_none() && !self.attached.is_elsewhere();
        if is_alone && may_bring_evidence(&self.attached, &self.circumstances) {
            // If this fails, detaching tries again, and reports it.
            let _ = self.attached.paused.close();
            return self.observe().finish();
        }
        let detached = self.attached.detach();
        if let Some(controller) = controller {
            controller.ended(&self.circumstances, &detached);
        }
        raftq_attach::outcome::of(self.circumstances, &detached)
    }

    /// Lets all packets pass from now on, and goes on reading their messages.
    #[must_use]
    pub fn observe(self) -> Observing {
        let Self { mut attached, mut circumstances, healing } = self;
        let lifted = if attached.is_broken() { None } else { attached.lift_rules().ok() };
        circumstances.broken |= lifted.is_none();
        let healed = match healing {
            Healing::NotNeeded => None,
            Healing::Since(t) => Some(attached.start + t),
            Healing::WhenLifted => Some(lifted.unwrap_or_else(clock::now_ns)),
        };
        let attached = if circumstances.broken { Err(attached.detach()) } else { Ok(attached) };
        Observing { healed, interrupted: circumstances.interrupted, circumstances, attached }
    }
}

impl Observing {
    /// Follows nodes that raftq did not start, and shows `host` where they are if one has moved.
    pub fn follow(&mut self, host: &Host) {
        let Ok(attached) = &mut self.attached else { return };
        attached.reports.open();
        let reports: Vec<Report> = std::iter::from_fn(|| attached.reports.take()).collect();
        let mut moved = attached.follow(false);
        for report in reports {
            if let Report::Moved(node, addresses) = report {
                moved = moved.and_then(|mut moved| {
                    attached.relocate(node, &addresses)?;
                    moved.push(Moved::Relocated(node, addresses));
                    Ok(moved)
                });
            }
        }
        match moved {
            Ok(moved) if moved.is_empty() => {}
            Ok(_) => host.attached(attached),
            Err(error) => {
                let run = &mut self.circumstances;
                let span = (run.seconds, clock::now_ns().seconds_since(attached.start));
                if !run.warnings.contains(&error.to_string()) {
                    run.gaps.push(Gap::new(Missing::Messages, error.to_string(), span));
                    run.warnings.push(error.to_string());
                }
            }
        }
    }

    /// Waits a moment for nodes that were not seen yet, and detaches.
    #[must_use]
    pub fn finish(self) -> Outcome {
        let mut run = self.circumstances;
        let detached = self.attached.map(|mut attached| {
            await_evidence(&attached, &mut run);
            run.attached_s.1 = clock::now_ns().seconds_since(attached.start);
            if !attached.gaps(None).is_empty() {
                let after_rules = (run.seconds, run.attached_s.1);
                run.gaps.push(Gap::new(Missing::Messages, BYPASSED, after_rules));
                run.warnings.push(BYPASSED.into());
            }
            (run.stuck, run.broken) = (stuck(&attached), attached.is_broken());
            attached.detach()
        });
        let (Ok(detached) | Err(detached)) = detached;
        raftq_attach::outcome::of(run, &detached)
    }
}
