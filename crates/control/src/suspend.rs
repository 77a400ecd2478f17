//! Ctrl-Z: releases the cluster before raftq stops.

use super::active_rules::ActiveRules;
use super::context::Context;
use super::selecting::Selecting;
use super::signal_requests::SignalRequests;
use raftq_common::Error;
use raftq_controller::Input;

/// Lets the controller undo all faults.
pub(super) fn begin(cx: &mut Context<'_>, rules: &mut ActiveRules<'_>) {
    if cx.attached.is_elsewhere() {
        return cx
            .status
            .warn("rules on other hosts cannot be paused with Ctrl-Z: end them by Ctrl-C");
    }
    rules.handle(cx, Input::Suspend);
    if rules.controller.has_jobs() {
        cx.status.warn("stopping as soon as the faults of nodes are undone");
    }
}

/// Once that is done: removes the rules, stops raftq, and puts them in again when it is continued.
pub(super) fn stop(
    cx: &mut Context<'_>,
    rules: &mut ActiveRules<'_>,
    signals: &SignalRequests<'_>,
) -> Result<(), Error> {
    if !cx.attached.step_aside()? {
        // The guardian has removed the rules, so the regular check ends the run.
        return Ok(());
    }
    cx.status.warn("stopped: the cluster runs undisturbed until raftq is continued");
    cx.environment.stop(signals).map_err(|e| Error::new(format!("cannot stop ({e})")))?;
    cx.attached.come_back()?;
    rules.selecting = Selecting::after(cx.t());
    cx.status.warn(
        "continued: the rules are active again, except for the faults of nodes that were undone",
    );
    cx.print_warnings();
    rules.handle(cx, Input::Resume);
    Ok(())
}
