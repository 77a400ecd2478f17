//! Which faults raftq may apply to a cluster's processes: this depends on what started them.

use super::discovered::Found;
use super::discovered::restarts::{self, ChosenBy};
use super::foreign::Foreign;
use super::host::Host;
use super::permission::FaultFlags;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_controller::Reach;
use raftq_controller::job::may_end_node;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::rules::host_faults::Needs;
use raftq_core::rules::table::Event::DiskHeld;
use raftq_core::rules::table::steps::{Step, Wait};
use raftq_core::rules::table::{Fault, Node, ProcessAction};
use std::collections::BTreeSet;

/// Returns an error if a table needs more of the cluster than raftq may do, or can find out.
pub(super) fn check(table: &Table, hosted: Option<(&Host, Reach)>) -> Result<(), Error> {
    let (host, reach) = hosted.unzip();
    check_reach(reach.unwrap_or(Reach::Nothing), &table.faults)?;
    if let Some(host) = host
        && let Some(foreign) = &host.foreign
    {
        check_reversible(table, table.members(), (foreign, host.found.as_deref()), host.allows)?;
    }
    if let Some(Host { user: Some(user), .. }) = host {
        user.admit(table)?;
    }
    let awaits_disk = table.rules.iter().any(|it| it.on.is_some_and(|on| on.event == DiskHeld))
        || table.steps.all.iter().any(|it| matches!(it.wait, Some(Wait::Event(_, DiskHeld))));
    if awaits_disk && host.and_then(Host::held_nodes).is_none() {
        let why = "`disk_held` needs nodes that raftq has started on this host";
        return Err(Error::with_hint(why, "use `raftq run` without --fleet or a running cluster"));
    }
    let hint = "write a scenario, and let `raftq run` drive the clients";
    let rule = table.rules.iter().find(|rule| rule.on.is_some_and(|on| on.event.is_of_harness()));
    if let Some(rule) = rule.filter(|_| host.and_then(Host::calls).is_none()) {
        let why =
            format!("the rule `{}` waits for a client, and raftq sees only its own", rule.name);
        return Err(Error::with_hint(why, hint));
    }
    let has_roles = table.rules.iter().any(|rule| rule.words.is_some())
        || table.faults.iter().any(|fault| fault.words.is_some())
        || table.steps.all.iter().any(Step::needs_leader);
    if has_roles && table.protocol.is_none() && !host.is_some_and(Host::knows_leader) {
        return Err(Error::with_hint(
            "raftq cannot find out which node is the leader",
            "set the protocol of its nodes: `protocol: etcd` in `cluster`; or let raftq ask them: \
             --adapter NAME --attach http://HOST:PORT; or use a group, and set its node: --set \
             victim=NODE",
        ));
    }
    let needs_clients = |step: &&Step| {
        step.load_change().is_some() || step.wait.as_ref().is_some_and(Wait::needs_clients)
    };
    let step = table.steps.all.iter().find(needs_clients);
    step.filter(|_| host.and_then(Host::judge).is_none()).map_or(Ok(()), |step| {
        let why = format!("`{}` needs clients, and raftq knows only its own", step.name);
        Err(Error::with_hint(why, hint))
    })
}

/// What `--allow-process-faults` allows for these nodes.
#[must_use]
pub fn foreign_reach(nodes: &[Node]) -> Reach {
    if nodes.iter().all(Node::has_runtime) { Reach::Containers } else { Reach::Signals }
}

/// Returns an error for the first fault that is not allowed.
pub fn check_reach(reach: Reach, faults: &[Fault]) -> Result<(), Error> {
    let mut faults = faults.iter().filter(|fault| fault.window.lasts != Some(Nanos::ZERO));
    faults.try_for_each(|fault| match reach {
        Reach::Everything => Ok(()),
        Reach::Signals | Reach::Containers => by_signal(fault, reach == Reach::Containers),
        // If `--allow-process-faults` would not be enough, that error comes first.
        Reach::Nothing => by_signal(fault, true).and_then(|()| {
            Err(Error::with_hint(
                format!("the rule `{}` acts on a process that raftq did not start", fault.name),
                "pass --allow-process-faults to allow it; or write a scenario, and let `raftq \
                 run` start the cluster",
            ))
        }),
    })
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
            let harm = || {
                asked.insert(node).then(|| restarts::harm(found, nodes, node, ChosenBy::User))?
            };
            if let Some(loss) = (!allows.is_disposable()).then(|| loss.or_else(harm)).flatten() {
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
