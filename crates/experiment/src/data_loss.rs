//! Finds out whether a cluster has lost all its data, also if it accepts no writes any more.
//!
//! The first write of a run that may lose data is a marker, which nothing changes later. A log that
//! has lost its first entry has lost everything that came before the fault. A history need not show
//! that: each key may be written again before it is read.

use crate::Experiment;
use raftq_common::Result;
use raftq_common::check::CheckName;
use raftq_common::clock::wait_for;
use raftq_controller::job::may_end_node;
use raftq_core::rules::Table;
use raftq_core::rules::table::{Fault, ProcessAction};
use raftq_harness::clients::Sessions;
use raftq_harness::cluster::Cluster;
use raftq_harness::system::{Operation, Promise, Request, Response};
use std::time::Duration;

const KEY: &str = "probe/first";

/// The time limit of an operation, and of all attempts at one.
const CALL: Duration = Duration::from_secs(1);
const ATTEMPTS: Duration = Duration::from_secs(5);
const STEP: Duration = Duration::from_millis(100);

/// Proves that the marker was written, and could be read.
#[derive(Clone, Copy)]
pub(super) struct Marker(());

impl Marker {
    pub(super) fn write(
        (run, table): (&Experiment, &Table),
        cluster: &Cluster,
        sessions: &Sessions,
    ) -> Result<Option<Self>> {
        let may_lose = run.running.is_none()
            && run.wants(CheckName::Durable)
            && !run.scenario.loads.is_empty()
            && table.faults.iter().any(may_lose_data);
        let promises = cluster.adapter().promises();
        let is_promised = |it| promises.get(it).is_some_and(|promise| *promise != Promise::Nothing);
        if !(may_lose || cluster.adapter().disk().is_some())
            || ![Operation::Read, Operation::Write].iter().all(is_promised)
        {
            return Ok(None);
        }
        let write = Request::Write { key: KEY.into(), value: "1".into() };
        let is_stored = |node| {
            call(sessions, node, &write) == Some(Response::Done)
                && read(sessions, node) == Some(true)
        };
        let stored = || (0..cluster.size()).any(is_stored).then_some(Self(()));
        cluster.clients().inside(|| wait_for("the first write", ATTEMPTS, STEP, stored).ok())
    }

    /// Whether the nodes that respond agree that the marker is missing. Stale reads get some time.
    #[expect(clippy::unused_self, reason = "it proves that there was a marker")]
    pub(super) fn is_gone(self, cluster: &Cluster, sessions: &Sessions) -> Result<Option<bool>> {
        let (mut is_gone, is_current) = (None, !cluster.adapter().may_be_stale(Operation::Read));
        let found = || {
            let answers: Vec<_> = (0..cluster.size()).map(|node| read(sessions, node)).collect();
            is_gone = answers.iter().flatten().map(|exists| !exists).min().or(is_gone);
            (is_gone == Some(false) || (is_current && !answers.contains(&None))).then_some(())
        };
        cluster.clients().inside(|| drop(wait_for("the first write", ATTEMPTS, STEP, found)))?;
        Ok(is_gone)
    }
}

/// A jump of the clock is not among these faults: it may rightly let the marker expire.
fn may_lose_data(fault: &Fault) -> bool {
    use ProcessAction::{Downgrade, Roll, Upgrade};
    let restarts = may_end_node(fault) || matches!(fault.action, Roll | Upgrade | Downgrade);
    restarts || fault.action.wipes()
}

/// Makes the adapter's `prepare` call again. A cluster that has lost its bucket or its table then
/// answers the final reads, which show what is missing.
pub(super) fn prepare_again(cluster: &Cluster) -> Result<()> {
    let prepare = |node| cluster.adapter().watch(cluster.places(), node).ok()?.status(CALL).ok();
    let prepared = || (0..cluster.size()).find_map(prepare);
    cluster.clients().inside(|| drop(wait_for("`prepare`", ATTEMPTS, STEP, prepared)))
}

/// Whether the marker exists; `None` without a response.
fn read(sessions: &Sessions, node: usize) -> Option<bool> {
    match call(sessions, node, &Request::Read { key: KEY.into() })? {
        Response::Value(value) => Some(value.is_some()),
        _ => None,
    }
}

fn call(sessions: &Sessions, node: usize, request: &Request) -> Option<Response> {
    sessions(node).ok()?.call(request, CALL).ok()
}
