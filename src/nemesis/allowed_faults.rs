//! Which faults raftq may apply to a cluster's processes: this depends on what started them.

use super::discovered::{Found, restarts};
use super::foreign::Foreign;
use super::job::ends_node;
use super::permission::FaultFlags;
use crate::packet::NodeId;
use crate::rules::Table;
use crate::rules::host_faults::{HostFault, Needs};
use crate::rules::table::{Fault, Node, ProcessAction};
use crate::time::Nanos;
use raftq_common::Error;
use std::collections::BTreeSet;

/// What raftq may do to the processes of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Nothing: raftq did not start them.
    Nothing,
    /// Signals only: raftq did not start them, and cannot start them again.
    Signals,
    /// Signals, and since all nodes are containers, pods or units, ended ones can come back.
    Containers,
    /// Everything: raftq started them.
    Everything,
}

impl Reach {
    /// What `--allow-process-faults` allows for these nodes.
    #[must_use]
    pub fn of_foreign(nodes: &[Node]) -> Self {
        if nodes.iter().all(Node::has_runtime) { Self::Containers } else { Self::Signals }
    }

    /// Returns an error for the first fault that is not allowed.
    pub fn check(self, faults: &[Fault]) -> Result<(), Error> {
        let mut faults = faults.iter().filter(|fault| fault.window.lasts != Some(Nanos::ZERO));
        faults.try_for_each(|fault| match self {
            Self::Everything => Ok(()),
            Self::Signals | Self::Containers => by_signal(fault, self == Self::Containers),
            // If `--allow-process-faults` would not be enough, that error comes first.
            Self::Nothing => by_signal(fault, true).and_then(|()| {
                Err(Error::with_hint(
                    format!("the rule `{}` acts on a process that raftq did not start", fault.name),
                    "pass --allow-process-faults to allow it; or write a scenario, and let `raftq \
                     run` start the cluster",
                ))
            }),
        })
    }
}

/// Returns an error for the first fault of a table that may end one of these nodes for good, unless
/// the cluster is disposable.
pub fn check_reversible(
    table: &Table,
    nodes: &[Node],
    (foreign, found): (&Foreign, Option<&Found>),
    allows: FaultFlags,
) -> Result<(), Error> {
    let (faults, mut asked) = (table.faults.iter().enumerate(), BTreeSet::new());
    for (i, fault) in
        faults.filter(|(_, it)| may_end_node(it) && it.window.lasts != Some(Nanos::ZERO))
    {
        let is_fixed = fault.words.is_none()
            && i < table.own_faults().len()
            && table.rule_that_triggers(i).is_none();
        for node in
            (0..nodes.len()).filter(|it| !is_fixed || fault.nodes.contains(&NodeId::at(*it)))
        {
            // A disposable cluster is examined, too: its losses are not the system's fault.
            let loss = foreign.loss(nodes, node);
            let stays_down =
                || asked.insert(node).then(|| restarts::stays_down(found, nodes, node))?;
            if let Some(loss) =
                (!allows.is_disposable()).then(|| loss.or_else(stays_down)).flatten()
            {
                let (rule, node) = (&fault.name, &nodes[node].name);
                return Err(Error::input_with_hint(
                    format!("`{rule}` may end {node}, which cannot be undone: {loss}"),
                    "use `pause` instead, or pass --disposable if the cluster may be lost",
                ));
            }
        }
    }
    Ok(())
}

/// Whether a fault ends a node, or may make it exit. What a command does is up to its author.
pub(super) fn may_end_node(fault: &Fault) -> bool {
    let of_host = fault.host.as_ref().filter(|it| !matches!(it, HostFault::Command(_)));
    ends_node(fault.action) || of_host.is_some_and(|it| it.get().properties().may_be_fatal)
}

/// Returns an error for a fault that needs more than signals, and a runtime if raftq `can_start`.
fn by_signal(fault: &Fault, can_start: bool) -> Result<(), Error> {
    use ProcessAction::{Crash, Kill, Pause, Restart, Resume, Start, Stop};
    let (name, action) = (&fault.name, fault.action.name());
    let refuse = |why: String, instead: &str| {
        let hint = "or write a scenario, and let `raftq run` start the cluster";
        let hint = format!("{instead}; {hint}");
        Err(Error::with_hint(why, hint))
    };
    match fault.action {
        _ if fault
            .host
            .as_ref()
            .is_some_and(|it| it.get().properties().needs != Needs::Nothing) =>
        {
            refuse(
                format!(
                    "the rule `{name}` acts on a disk, which is not available on a cluster that \
                 raftq did not start"
                ),
                "leave it out",
            )
        }
        _ if fault.host.is_some() => Ok(()),
        Pause | Resume => Ok(()),
        Start | Restart if can_start => Ok(()),
        Kill | Crash | Stop if can_start || !fault.window.is_bounded() => Ok(()),
        Kill | Crash | Stop => refuse(
            format!(
                "the rule `{name}` has `for`, but raftq cannot start the process again after \
                 `{action}`, since it did not start it"
            ),
            "leave `for` out, and start it yourself, or give each node its `container` or `unit`",
        ),
        _ => refuse(
            format!("the rule `{name}` needs `{action}` for a process that raftq did not start"),
            "--allow-process-faults allows kill, crash, stop, pause and resume, and the faults of \
             hosts that need no disk",
        ),
    }
}
