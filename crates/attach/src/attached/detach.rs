//! Detaching: releases held packets, removes the rules, empties the queues and ends the guardian.

use super::Attached;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_core::engine::{Engine, Limits, Prepared};
use raftq_datapath::capture::{Captured, TraceWriter, Traced, Written};
use raftq_datapath::copies::Copies;
use raftq_datapath::mailbox::{Order, Report};
use raftq_datapath::monitor;
use raftq_datapath::remote_reports::RemoteReports;
use raftq_datapath::verdict_loop::LoopResults;
use raftq_kernel::firewall::iptables::{self, Removal};
use raftq_kernel::net::links;
use raftq_kernel::packets::inject::Injected;
use raftq_kernel::poll;
use raftq_kernel::process::heartbeat::Phase;
use raftq_kernel::process::heartbeat::priority::RaisedPriority;
use raftq_kernel::queue::Faults;
use raftq_kernel::queue::losses::{LossReader, Losses};
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

/// The longest wait for the responses to packets that were queued before the rules were removed.
const LAST_PACKETS: Nanos = Nanos::from_secs(2);

/// The results that are left to report after detaching.
#[derive(Debug)]
pub struct Detached {
    /// The engine, and errors of the queues.
    pub ended: LoopResults,
    /// Packets that the queues lost.
    pub losses: Losses,
    /// Whether a network device went down meanwhile. Held packets of that device were lost with it.
    pub device_gone: bool,
    /// What was written to the trace, if there was one.
    pub traced: Option<Traced>,
    /// What was written to the file of packets, if there was one.
    pub captured: Option<Captured>,
    /// What was read on the wire, if it was watched.
    pub watched: Option<monitor::WatcherResults>,
    /// What could not be cleaned up.
    pub errors: Vec<String>,
    /// Whether another program had removed some of raftq's rules by then.
    pub rules_removed: bool,
    /// When the loop released everything; `None` if it was gone by then.
    pub released: Option<Nanos>,
}

impl Attached {
    /// Detaches: releases held packets, removes the rules, empties the queues.
    #[must_use]
    pub fn detach(mut self) -> Detached {
        let mut detached = self.undo().expect("only `detach` and `drop` take the thread");
        // Other hosts send their last warnings while they detach.
        for report in self.early.drain(..) {
            if let Report::Warned(what) | Report::Unseen(what) | Report::Lost(_, what) = report {
                detached.ended.elsewhere.warnings.push(what);
            }
        }
        detached
    }

    /// Undoes the steps of attaching that are not undone yet, in reverse order.
    fn undo(&mut self) -> Option<Detached> {
        let mut rules_removed = false;
        let mut errors = Vec::new();
        let mut note = |error: String| errors.push(error);
        let mut all_go_on = true;
        if let Err(e) = self.paused.close() {
            all_go_on = false;
            note(format!("stopped processes could not be resumed ({e}); run `raftq clean`"));
        }
        let thread = self.thread.take()?;
        let hurry = RaisedPriority::begin();
        let mut released = None;
        if !thread.is_finished() && self.order(Order::Drain).is_ok() {
            match self.await_report(|report| matches!(report, Report::Drained(_))) {
                Ok(Report::Drained(at)) => released = Some(at),
                Ok(_) => {}
                Err(e) => note(e.to_string()),
            }
        }
        let mut removed = true;
        if self.in_place {
            self.in_place = false;
            let mut results = self.remove_rules(released.is_some());
            // Not earlier: if raftq is stopped half-way, its guardian still has to remove the
            // rules.
            self.heartbeat.change(Phase::Attached, Phase::Detached);
            let taken_away = self.heartbeat.change(Phase::TakenAway, Phase::Finished);
            if let Some(guardian) = self.guardian.take_if(|_| taken_away) {
                // The guardian finishes the removal that it has begun. Then the result is checked.
                guardian.dismiss();
                results = iptables::remove_all(&self.record.installed);
            }
            for result in results {
                match result {
                    Ok(Removal::RestRemoved | Removal::WasGone) if self.complete && !taken_away => {
                        rules_removed = true;
                    }
                    Ok(_) => {}
                    Err(e) => {
                        removed = false;
                        note(e.to_string());
                    }
                }
            }
        }
        let (losses, device_gone) = (self.losses(), self.is_device_gone());
        drop(self.order(Order::Stop));
        // A loop that did not respond to `Drain` has had its time.
        let limit = if released.is_some() { self.timeout } else { Nanos::from_millis(200) };
        let ended = match join(thread, clock::now_ns() + limit) {
            Some(ended) => ended.map_err(&mut note).ok(),
            None if released.is_none() => None,
            None => {
                note(format!("the verdict loop does not exit: {}", self.heartbeat.why()));
                None
            }
        };
        drop(hurry);
        let ended = ended.unwrap_or_else(|| self.no_results());
        let elsewhere = ended.elsewhere.clone();
        let device_gone = device_gone || elsewhere.device_gone;
        rules_removed |= elsewhere.rules_removed;
        errors.extend(elsewhere.errors);
        let mut note = |error: String| errors.push(error);
        if let Some(Err(e)) = self.copies.as_mut().map(Copies::finish) {
            note(e.to_string());
        }
        let Written { traced, untraced, captured } =
            self.writer.take().map_or_default(TraceWriter::finish);
        if let Some(e) = untraced {
            note(format!("the trace is incomplete: {e}"));
        }
        let watched = self.watcher.take().and_then(|watcher| match watcher.finish() {
            Ok(watched) => watched,
            Err(e) => {
                note(e.to_string());
                None
            }
        });
        if removed
            && all_go_on
            && let Err(e) = self.record.forget()
            // The controller of a fleet has no record if it is not root.
            && (self.has_queues() || e.kind() != std::io::ErrorKind::PermissionDenied)
        {
            note(format!("could not delete the record under /run ({e}); run `raftq clean`"));
        }
        self.heartbeat.change(Phase::Detached, Phase::Finished);
        if let Some(guardian) = self.guardian.take() {
            guardian.dismiss();
        }
        Some(Detached {
            ended,
            losses,
            device_gone,
            traced,
            captured,
            watched,
            errors,
            rules_removed,
            released,
        })
    }

    /// The results of a verdict loop that has failed or does not end.
    fn no_results(&self) -> LoopResults {
        let prepared = Prepared::new(Arc::clone(&self.table), None, |_| false);
        LoopResults {
            engine: Engine::new(prepared, Limits { queues: 0, held: 0, flows: 1 }),
            faults: Faults::default(),
            injected: Injected::default(),
            elsewhere: RemoteReports::default(),
        }
    }

    /// Removes the rules. If the loop `is_answering`, it gets time for the last queued packets.
    pub(super) fn remove_rules(&self, is_answering: bool) -> Vec<Result<Removal, Error>> {
        iptables::remove_all_with(&self.record.installed, || {
            let limit = clock::now_ns() + LAST_PACKETS;
            let waits = |queue: &LossReader| queue.read().is_ok_and(|now| now.waiting > 0);
            while is_answering && self.losses.iter().any(waits) && clock::now_ns() < limit {
                poll::pause(Nanos::from_millis(1));
            }
        })
    }

    fn is_device_gone(&self) -> bool {
        let mut sites = self.plan.sites.iter().zip(&self.devices);
        sites.any(|(site, before)| {
            links::devices(&site.ns).is_ok_and(|devices| !before.is_subset(&devices))
        })
    }
}

impl Drop for Attached {
    fn drop(&mut self) {
        let Some(undone) = self.undo() else { return };
        for error in undone.errors {
            log::error!("{error}");
        }
        if undone.rules_removed {
            log::warn!("another program had removed rules of raftq");
        }
    }
}

/// Waits for the loop's thread and returns its result; `None` if it does not end by `limit`. Then
/// it is left running: the rules are out, and its queues are closed with the process.
fn join(
    thread: JoinHandle<io::Result<LoopResults>>,
    limit: Nanos,
) -> Option<Result<LoopResults, String>> {
    while !thread.is_finished() {
        if clock::now_ns() > limit {
            return None;
        }
        poll::pause(Nanos::from_millis(1));
    }
    Some(match thread.join() {
        Ok(ended) => ended.map_err(|e| format!("the verdict loop failed: {e}")),
        Err(_) => Err("the verdict loop panicked; this is a bug in raftq".into()),
    })
}
