//! The cluster that an experiment started, as rules see it: runs their actions on its nodes, checks
//! what its system offers for them, and records deaths that no rule ordered.

use raftq_attach::attached::Attached;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_controller::job::{Failure, Job, JobResult, Success};
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::rules::host_faults::{HostFault, Observed};
use raftq_core::rules::table::{Fault, ProcessAction, Rule, Window};
use raftq_datapath::monitor::Restarted;
use raftq_harness::adapter::{Adapter, Admin};
use raftq_harness::cluster::{self, Change, ChangedTo, Cluster};
use raftq_kernel::terminal;
use raftq_results::facts::{Fact, NodeState};
use raftq_results::recorder::{PROCESSES, Recorder};
use std::sync::Arc;

/// From now on a death is printed on the terminal when it happens. Deaths and all other changes
/// of the nodes' processes are written to the events.
pub(super) fn record_changes(cluster: &Cluster, recorder: &Arc<Recorder>) {
    let deaths = Arc::clone(recorder);
    cluster.on_death(move |death| {
        let what = format!("{} exited by itself: {}", death.name, death.how);
        terminal::put(&format!("raftq: warning: {what}\n"));
        let nodes = std::slice::from_ref(&death.name);
        let fact = Fact::Exited { excused: death.excuse.is_some() };
        deaths.put(death.at.into(), PROCESSES, &what, nodes, Some(&fact));
    });
    let names: Vec<String> = (0..cluster.size()).map(|i| cluster.name(i).to_owned()).collect();
    let changes = Arc::clone(recorder);
    cluster.on_change(move |change| changed(&changes, &names[change.node], change));
}

fn changed(recorder: &Recorder, name: &str, change: &Change) {
    let state = match change.to {
        ChangedTo::Started => NodeState::Starting,
        ChangedTo::Paused => NodeState::Paused,
        ChangedTo::Resumed => NodeState::Up,
        ChangedTo::Down => NodeState::Down,
        ChangedTo::Removed => NodeState::Removed,
    };
    let (fact, nodes) = (Fact::State { state, how: change.how.clone() }, [name.to_owned()]);
    // A death that no rule ordered also has a line of its own, with the end of the log.
    let what = format!("{name} is {}: {}", state.word(), change.how);
    recorder.put(change.at.into(), PROCESSES, &what, &nodes, Some(&fact));
}

/// Does a job, and returns what was observed.
pub(super) fn perform(cluster: &Cluster, job: &Job) -> Result<Observed, Error> {
    let node = job.node;
    let undo = match (&job.host, job.undo, job.action) {
        (Some(fault), false, _) => return cluster.inject(node, fault).map(Observed::Done),
        (Some(it), ..) if !matches!(it.fault, HostFault::PowerFailure(_)) => {
            return cluster.end(node, &it.rule);
        }
        (_, false, action) => return act(cluster, action, node),
        // Another rule has resumed or ended it meanwhile.
        (.., ProcessAction::Pause) if cluster.state(node) != cluster::NodeState::Paused => {
            return Ok(Observed::DONE);
        }
        (.., ProcessAction::Pause) => ProcessAction::Resume,
        // Another rule has added it meanwhile.
        (.., ProcessAction::Remove) if cluster.is_member(node) => return Ok(Observed::DONE),
        (.., ProcessAction::Remove) => ProcessAction::Add,
        _ => ProcessAction::Start,
    };
    act(cluster, undo, node)
}

fn act(cluster: &Cluster, action: ProcessAction, node: usize) -> Result<Observed, Error> {
    let nothing_to_say = |()| Observed::DONE;
    match action {
        ProcessAction::Kill | ProcessAction::Crash => cluster.kill(node).map(nothing_to_say),
        ProcessAction::Stop => cluster.stop(node).map(Observed::Done),
        ProcessAction::Start => cluster.restart(node).map(nothing_to_say),
        ProcessAction::Pause => cluster.pause(node).map(nothing_to_say),
        ProcessAction::Resume => cluster.resume(node),
        ProcessAction::Restart => {
            cluster.kill(node).and_then(|()| cluster.restart(node)).map(nothing_to_say)
        }
        ProcessAction::Roll => cluster.roll(node).map(Observed::Done),
        ProcessAction::Wipe => cluster
            .kill(node)
            .and_then(|()| cluster.wipe(node))
            .and_then(|()| cluster.restart(node))
            .map(nothing_to_say),
        ProcessAction::Add => cluster.add(node).map(nothing_to_say),
        ProcessAction::Remove => cluster.remove(node).map(Observed::Done),
        ProcessAction::Replace => cluster.replace(node).map(Observed::Done),
        ProcessAction::Transfer => cluster.transfer(node).map(nothing_to_say),
        ProcessAction::Compact => cluster.compact(node).map(nothing_to_say),
        ProcessAction::Defragment => {
            cluster.administer(Admin::Defragment, node).map(nothing_to_say)
        }
        ProcessAction::Call(name) => {
            cluster.administer(Admin::Call(name), node).map(nothing_to_say)
        }
        ProcessAction::AddLearner => cluster.add_by(Admin::AddLearner, node).map(nothing_to_say),
        ProcessAction::Promote => cluster.administer(Admin::Promote, node).map(nothing_to_say),
        ProcessAction::Upgrade => cluster.upgrade(node, true).map(Observed::Done),
        ProcessAction::Downgrade => cluster.upgrade(node, false).map(Observed::Done),
        ProcessAction::Host(_) => {
            unreachable!("faults of hosts have settings, and go to `inject`")
        }
    }
}

/// Asks the node `via` once for the action of a job, and does not wait for its effect.
pub(super) fn request(cluster: &Cluster, job: &Job, via: usize) -> JobResult {
    let call = if job.action == ProcessAction::Remove { Admin::Remove } else { Admin::Transfer };
    let response =
        cluster.request(call, job.node, via).map_err(|e| Failure::Failed(e.to_string()))?;
    Ok(Success { remark: Some(response.map_err(Failure::Missed)?), ..Success::default() })
}

/// Has each start of a node announced to the reader of its messages.
pub fn announce_starts(cluster: &Cluster, to: &Attached) {
    let Some(births) = to.births() else { return };
    cluster.on_start(move |start| {
        births.report(Restarted {
            at: Nanos(u64::try_from(start.at.as_nanos()).unwrap_or(u64::MAX)),
            node: NodeId::at(start.node),
            wiped: start.wiped,
        });
    });
}

/// The calls that a fault needs from the system: a removal with an end adds the node again.
#[must_use]
pub fn needs(fault: &Fault) -> Vec<Admin> {
    let all: &[Admin] = match fault.action {
        ProcessAction::Call(name) => &[Admin::Call(name)],
        ProcessAction::Add => &[Admin::Add],
        ProcessAction::Remove if !fault.window.is_bounded() && !fault.window.by_switch() => {
            &[Admin::Remove]
        }
        ProcessAction::Remove | ProcessAction::Replace => &[Admin::Remove, Admin::Add],
        ProcessAction::Transfer => &[Admin::Transfer],
        ProcessAction::Compact => &[Admin::Compact],
        ProcessAction::Defragment => &[Admin::Defragment],
        ProcessAction::AddLearner => &[Admin::AddLearner],
        ProcessAction::Promote => &[Admin::Promote],
        _ => &[],
    };
    all.into()
}

/// What a fault needs and the adapter does not offer.
fn missing_call(fault: &Fault, adapter: &Adapter) -> Option<Admin> {
    needs(fault).into_iter().find(|call| !adapter.offers(*call))
}

/// Refuses the first fault that the system cannot do and that is not optional.
pub fn check_offered(table: &Table, adapter: &Adapter) -> Result<(), String> {
    for fault in table.faults.iter().filter(|fault| !fault.optional) {
        if let Some(call) = missing_call(fault, adapter) {
            return Err(format!(
                "the rule `{}` needs `{call}`, which the adapter {} does not offer",
                fault.name,
                adapter.name()
            ));
        }
    }
    Ok(())
}

/// Disables optional faults that the system cannot do. Returns a sentence about each.
pub fn leave_out(table: &mut Table, adapter: &Adapter) -> Vec<String> {
    leave_out_if(table, |fault| {
        let call = missing_call(fault, adapter)?;
        Some(format!("the adapter {} does not offer `{call}`", adapter.name()))
    })
}

/// Disables the faults for which there is a reason. Returns a sentence about each.
pub fn leave_out_if(table: &mut Table, reason: impl Fn(&Fault) -> Option<String>) -> Vec<String> {
    let never = Window { lasts: Some(Nanos::ZERO), ..Window::ALWAYS };
    let mut left_out = Vec::new();
    for (i, fault) in table.faults.iter_mut().enumerate() {
        let Some(why) = reason(fault) else { continue };
        left_out.push(format!("`{}` is left out: {why}", fault.name));
        // The fault keeps its index, by which others refer to it, but it never starts.
        (fault.window, fault.words, fault.optional) = (never, None, true);
        let triggers =
            |rule: &&mut Rule| rule.trigger().is_some_and(|it| usize::from(it.fault) == i);
        for rule in table.rules.iter_mut().filter(triggers) {
            (rule.window, rule.on, rule.optional) = (never, None, true);
        }
    }
    left_out
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_controller::{Controller, Setup};
    use raftq_core::packet::NodeId;
    use raftq_core::rules::table::OpenSet;

    fn table(action: ProcessAction, lasts: Option<Nanos>, optional: bool) -> Table {
        let window = Window { at: Nanos::from_secs(5), lasts, ..Window::ALWAYS };
        let nodes = vec![NodeId(0)];
        let (name, words) = ("it".to_owned(), Some(OpenSet::default()));
        let fault = Fault { name, action, host: None, nodes, window, words, optional };
        let text = "cluster: { nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1 } }\nrules: []\n";
        let table = raftq_core::rules::compile("one fault", text, &[]).expect("it is valid").table;
        Table { faults: vec![fault], ..table }
    }

    #[test]
    fn what_a_system_does_not_offer_is_refused_or_where_optional_never_begins() {
        let etcd = Adapter::load("etcd").expect("a shipped adapter");
        let refused = check_offered(&table(ProcessAction::Compact, None, false), &etcd);
        let why = "the rule `it` needs `compact`, which the adapter etcd does not offer";
        assert_eq!(refused, Err(why.to_owned()));
        let mut optional = table(ProcessAction::Compact, None, true);
        assert_eq!(check_offered(&optional, &etcd), Ok(()));
        let start = |table: &Table| Controller::new(table, Setup::RECORDING).next_due();
        assert_eq!(start(&optional), Some(Nanos::from_secs(5)));
        assert_eq!(leave_out(&mut optional, &etcd).len(), 1);
        assert_eq!((start(&optional), &optional.faults[0].words), (None, &None));
        assert_eq!(optional.faults[0].window.end_of_fault(ProcessAction::Compact), Nanos::ZERO);
        let mut offered = table(ProcessAction::Transfer, None, true);
        assert_eq!(leave_out(&mut offered, &etcd), Vec::<String>::new());
        assert_eq!(start(&offered), Some(Nanos::from_secs(5)));
    }

    #[test]
    fn a_removal_with_an_end_needs_a_way_back() {
        let fault = |action, lasts| table(action, lasts, false).faults.remove(0);
        let second = Some(Nanos::from_secs(1));
        assert_eq!(needs(&fault(ProcessAction::Remove, None)), [Admin::Remove]);
        assert_eq!(needs(&fault(ProcessAction::Remove, second)), [Admin::Remove, Admin::Add]);
        assert_eq!(needs(&fault(ProcessAction::Kill, second)), []);
    }
}
