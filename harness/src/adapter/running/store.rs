//! The place of an experiment's keys in a running cluster, such as a bucket.

use super::{CALL, Following, GivesUp, STEP};
use crate::adapter::steps::StatusWatch;
use crate::adapter::{Adapter, NodePlace};
use crate::clock::{Deadline, interrupted, pause};
use crate::system::{Failure, Response};
use crate::{Error, Result};
use std::time::Duration;

/// How long each step of the setup is repeated.
const SETUP_MAX: Duration = Duration::from_secs(15);

/// How long a cleanup is repeated while it is refused: a replica may still show removed keys.
const REFUSED_MAX: Duration = Duration::from_secs(2);

impl Adapter {
    /// Finds or creates the place of an experiment's keys.
    pub fn set_up_store(&self, nodes: &[NodePlace]) -> Result<()> {
        self.inner.file.running.store.setup.iter().try_for_each(|step| {
            let perform = |watch: &mut StatusWatch| watch.perform(step, false);
            let what = format!("the step `{}`", step.name);
            self.through_any(nodes, &what, (SETUP_MAX, &interrupted), perform)
        })
    }

    /// Whether the setup creates something that has to be deleted again.
    #[must_use]
    pub fn creates_store(&self) -> bool {
        self.inner.file.running.store.cleanup.is_some()
    }

    /// Deletes what the setup has created, unless keys are left there.
    pub fn clean_up_store(
        &self,
        nodes: &[NodePlace],
        timeout: Duration,
        gives_up: GivesUp<'_>,
    ) -> Result<()> {
        let Some(request) = &self.inner.file.running.store.cleanup else { return Ok(()) };
        let mut refused = None;
        let clean = |watch: &mut StatusWatch| match watch.request(request, CALL) {
            Ok((Response::Done, _)) => Ok(()),
            Ok(_) if refused.get_or_insert_with(|| Deadline::after(REFUSED_MAX)).passed() => Ok(()),
            Ok(_) => Err(": it is refused".into()),
            Err(Failure::NotDone(why) | Failure::Unknown(why)) => Err(format!(": {why}")),
        };
        self.through_any(nodes, "`cleanup`", (timeout, gives_up), clean)
    }

    /// The Raft group of that place, if the setup has found one.
    #[must_use]
    pub fn group_of_store(&self) -> Option<String> {
        let group = self.inner.progress.kept().get_attr("group").ok()?;
        group.as_str().filter(|it| !it.is_empty()).map(str::to_owned)
    }

    /// The Raft group that the status of a running cluster is about, if there are several.
    #[must_use]
    pub fn running_group(&self) -> Option<&str> {
        self.inner.file.running.group.as_deref()
    }

    /// Repeats an attempt through one node after the other. The error has the last one of each.
    fn through_any(
        &self,
        nodes: &[NodePlace],
        what: &str,
        (timeout, gives_up): (Duration, GivesUp<'_>),
        mut attempt: impl FnMut(&mut StatusWatch) -> Result<(), String>,
    ) -> Result<()> {
        let deadline = Deadline::after(timeout);
        loop {
            let (mut failed, mut refusals) = (Vec::new(), Vec::new());
            for (i, node) in nodes.iter().enumerate() {
                if gives_up() {
                    return Err(Error::interruption("raftq had to end"));
                }
                let mut watch = Following::new(self, nodes, i, StatusWatch::new)?;
                let watch = watch.current().map_err(|_| ": the node is down".to_owned());
                let done = watch.and_then(|watch| {
                    attempt(watch).inspect_err(|_| refusals.extend(watch.take_refusal()))
                });
                match done {
                    Ok(()) => return Ok(()),
                    Err(why) => failed.push(format!("\n  through {}{why}", node.name)),
                }
            }
            if 2 * refusals.len() > nodes.len() {
                return Err(refusals.swap_remove(0));
            }
            if deadline.passed() {
                let failed = self.inner.secrets.hide(&failed.concat());
                return Err(Error::new(format!("{what} of the adapter fails{failed}")));
            }
            pause(STEP);
        }
    }
}
