//! An experiment on a cluster that runs already.
//!
//! ```text
//! machine.rs  its nodes, as the harness acts on them
//! budget.rs   the limit of the bytes that are written
//! clients.rs  sessions that keep to it, and do not delay the end
//! steady.rs   its state before the faults, and the wait for that state
//! keys.rs     the prefix of the experiment's keys, and their removal
//! late_writes.rs  how long a write without a known result may still come
//! ```

pub mod budget;
mod clients;
pub mod keys;
mod late_writes;
mod machine;
pub(crate) mod steady;

use budget::WriteBudget;
use clients::Hurry;
use late_writes::LateWrites;
use machine::ForeignNode;
use raftq_common::Error;
use raftq_common::text::shown;
use raftq_controller::Reach;
use raftq_core::rules::Table;
use raftq_core::rules::host_faults::{Needs, Observed};
use raftq_core::rules::table::{Fault, ProcessAction};
use raftq_discover::names::Names;
use raftq_discover::{member_states, pinned};
use raftq_fleet::controller::Fleet;
use raftq_harness::adapter::{Adapter, NodePlace};
use raftq_harness::clients::Sessions;
use raftq_harness::cluster::{Cluster, Machine, Roles, View};
use raftq_nemesis::allowed_faults::{check_reversible, foreign_reach};
use raftq_nemesis::cluster_host::leave_out_if;
use raftq_nemesis::discovered::Found;
use raftq_nemesis::discovered::restarts::{self, ChosenBy};
use raftq_nemesis::discovered::target::Target;
use raftq_nemesis::foreign::Foreign;
use raftq_nemesis::guard::UserCluster;
use raftq_nemesis::host::Host;
use raftq_nemesis::permission::FaultFlags;
use raftq_nemesis::steady::unanswered;
use raftq_scenario::NODES_MAX;
use std::path::Path;
use std::sync::Arc;

/// A running cluster, and what the user allows there.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// How it is found.
    pub target: Target,
    /// What may be written there, by all runs of this command.
    pub budget: Arc<WriteBudget>,
    /// What may be done to its nodes.
    pub allows: FaultFlags,
}

/// A running cluster that was found.
#[derive(Debug)]
pub struct Running {
    wanted: Wanted,
    /// Its members.
    pub found: Arc<Found>,
    /// The adapter, without calls that concern more than the experiment's keys.
    pub adapter: Adapter,
    /// Its state before the first fault, and its guard.
    pub user: Arc<UserCluster>,
    /// What the user has to know of that state.
    pub warnings: Vec<String>,
    places: Vec<NodePlace>,
    hurry: Hurry,
    late: LateWrites,
}

impl Running {
    /// Finds the cluster, and records its state. Nothing is written to it.
    pub fn inspect(wanted: &Wanted, adapter: &Adapter) -> Result<Self, Error> {
        adapter.check_variables()?;
        let running = Self::find(wanted, adapter)?;
        let nodes = running.found.nodes().unwrap_or_default();
        let user = Arc::new(UserCluster::record(Some(&running.found), nodes, wanted.allows)?);
        let mut warnings: Vec<String> = user
            .steady
            .as_ref()
            .map_or_else(|| vec![unanswered(&running.found)], |it| it.warnings().collect());
        warnings.extend(user.pods.warning());
        for quota in running.found.free_space() {
            match quota {
                Ok(bytes) => wanted.budget.fit(bytes)?,
                Err(why) => {
                    warnings.push(format!("raftq cannot read the free space: {}", shown(&why)));
                }
            }
        }
        // Agents report the disks once raftq is attached.
        if !wanted.target.is_remote {
            warnings.extend(wanted.budget.fit_to_disks(running.found.free_disk_space())?);
        }
        Ok(Self { user, warnings, ..running })
    }

    /// Only finds the cluster.
    fn find(wanted: &Wanted, adapter: &Adapter) -> Result<Self, Error> {
        let adapter = adapter.for_running_cluster()?;
        let found = wanted.target.find(&adapter, &Names::new(wanted.target.is_remote))?;
        pinned::members(&found.ids())?;
        let places = found.places()?;
        if places.len() > NODES_MAX as usize {
            return Err(Error::input(format!("an experiment has at most {NODES_MAX} nodes")));
        }
        adapter.check_key_access(&places, &format!("{}unused/", keys::PREFIX))?;
        let found = Arc::new(found);
        Ok(Self {
            wanted: wanted.clone(),
            user: Arc::new(UserCluster::unrecorded(Some(&found), wanted.allows)),
            found,
            adapter,
            warnings: Vec::new(),
            places,
            hurry: Hurry::default(),
            late: LateWrites::default(),
        })
    }

    /// The options that connect to it, for a command that is printed. They have no secret.
    #[must_use]
    pub fn connect_words(&self) -> Vec<String> {
        self.adapter.public_settings().map_or_default(|it| it.words())
    }

    /// Whether nodes that a fault has ended can be brought back.
    #[must_use]
    pub fn can_restart(&self) -> bool {
        self.found.nodes().is_some_and(|nodes| foreign_reach(nodes) == Reach::Containers)
    }

    /// What may be done to its processes.
    #[must_use]
    pub fn reach(&self) -> Reach {
        match (self.wanted.allows.permission().is_some(), self.can_restart()) {
            (false, _) => Reach::Nothing,
            (true, false) => Reach::Signals,
            (true, true) => Reach::Containers,
        }
    }

    /// What is said before the first write.
    #[must_use]
    pub fn announcement(&self) -> String {
        format!(
            "writing at most {} to the running cluster{}: {}. Only keys under `{}` are used, and \
             they are removed afterwards{}",
            self.wanted.budget,
            pinned::place(),
            self.found.names(),
            keys::PREFIX,
            if self.adapter.creates_store() {
                ", with the store that is made for them"
            } else {
                ""
            }
        )
    }

    /// Lowers the budget to the disks that the agents report. Returns what the user has to know.
    pub(super) fn fit_to_remote_disks(&self, host: &Host) -> Result<Option<String>, Error> {
        if !self.wanted.target.is_remote {
            return Ok(None);
        }
        let (budget, before) = (self.budget(), self.budget().left());
        let unknown = budget.fit_to_disks(host.free_disk_space(self.places.len()))?;
        let lowered = || format!("the disks have little free space: writing at most {budget}");
        Ok(unknown.or_else(|| (budget.left() < before).then(lowered)))
    }

    /// What may still be written there.
    #[must_use]
    pub fn budget(&self) -> &WriteBudget {
        &self.wanted.budget
    }

    /// The same sessions, within that budget.
    pub(super) fn limit(&self, sessions: Sessions) -> Sessions {
        clients::limited(
            sessions,
            Arc::clone(&self.wanted.budget),
            self.hurry.clone(),
            self.late.clone(),
        )
    }

    /// From now on nothing waits long for the cluster.
    pub(super) fn hurry(&self) {
        self.hurry.begin();
    }

    /// Stops asking the members. The function asks them again. It returns their states, and the
    /// members that have stopped responding since the first fault.
    pub fn into_last_look(self) -> impl FnOnce() -> (String, Vec<String>) {
        let (names, nodes) = (self.found.node_names(), self.found.nodes().map(<[_]>::to_vec));
        let responded = |i| self.found.view(i).status.is_some();
        let responded: Vec<bool> = (0..names.len()).map(responded).collect();
        let Self { wanted, adapter, places, .. } = self;
        move || {
            let lost = |view: &dyn Fn(usize) -> View| {
                let lost = (0..names.len()).filter(|i| responded[*i] && view(*i).status.is_none());
                lost.map(|i| names[i].clone()).collect()
            };
            // Containers may have other addresses by now.
            if let Some(nodes) = nodes {
                return Self::find(&wanted, &adapter).map_or_else(
                    |error| {
                        let local = (!wanted.target.is_remote)
                            .then(|| member_states::of_containers(&nodes));
                        let states =
                            local.flatten().unwrap_or(format!("raftq: warning: {error}\n"));
                        (states, vec!["a member".into()])
                    },
                    |now| (now.found.states(), lost(&|i| now.found.view(i))),
                );
            }
            let roles = Roles::start(&adapter, &places, Path::new("/proc/self/ns/net"));
            let view = |i| roles.as_ref().map_or_default(|it| it.view(i));
            (member_states::reported(&names, view), lost(&view))
        }
    }

    /// Disables the faults that are impossible there. Returns a sentence about each.
    pub(super) fn leave_out(&self, table: &mut Table) -> Vec<String> {
        use ProcessAction::{Crash, Kill, Pause, Restart, Resume, Start, Stop};
        leave_out_if(table, |fault: &Fault| {
            let needs = fault.host.as_ref().map(|it| it.get().properties().needs);
            let why = match (fault.action, needs) {
                (_, Some(Needs::Nothing)) | (Pause | Resume, _) => return None,
                (_, Some(_)) => "needs a disk that raftq has made",
                (Kill | Crash | Stop | Start | Restart, _) if self.can_restart() => return None,
                (Kill | Crash | Stop | Start | Restart, _) => "needs containers, pods or units",
                _ => "needs a cluster that raftq has started",
            };
            Some(format!("`{}` {why}", fault.action.name()))
        })
    }

    /// Refuses faults that cannot be undone. The agents of a fleet are asked later, when attached.
    pub fn check_reversible(&self, table: &Table) -> Result<(), Error> {
        let nodes = self.found.nodes().unwrap_or_default();
        check_reversible(table, nodes, (&self.unattached(), Some(&self.found)), self.wanted.allows)
    }

    /// The first node whose end cannot be undone, and why.
    #[must_use]
    pub fn first_loss(&self) -> Option<(&str, String)> {
        let (nodes, foreign) = (self.found.nodes()?, self.unattached());
        (0..nodes.len()).find_map(|i| Some((nodes[i].name.as_str(), foreign.loss(nodes, i)?)))
    }

    /// Why a pause would end a node.
    #[must_use]
    pub fn watchdog(&self) -> Option<String> {
        self.found.nodes()?.iter().find_map(|node| self.unattached().watchdog(node))
    }

    /// Why a node that was ended would stay down or lose data, unless the user accepts that.
    #[must_use]
    pub fn harm_of_restart(&self) -> Option<String> {
        let nodes = self.found.nodes().filter(|_| !self.wanted.allows.is_disposable())?;
        (0..nodes.len()).find_map(|i| restarts::harm(Some(&self.found), nodes, i, ChosenBy::Raftq))
    }

    fn unattached(&self) -> Foreign {
        if self.wanted.target.is_remote {
            Foreign::remote(|_, _| Ok(Observed::DONE))
        } else {
            Foreign::default()
        }
    }

    /// The cluster for clients with this adapter, and for rules.
    pub(super) fn adopt(
        &self,
        adapter: &Adapter,
        fleet: Option<&Fleet>,
        directory: &Path,
    ) -> Result<(Cluster, Host), Error> {
        let (target, allows) = (&self.wanted.target, self.wanted.allows);
        let all = Arc::new(fleet.map_or_default(Fleet::foreign));
        let machine = |_: &[NodePlace], node| -> Result<Box<dyn Machine>, Error> {
            let origin =
                target.deployment.as_ref().map_or("a running cluster".into(), ToString::to_string);
            let (all, permission) = (Arc::clone(&all), allows.permission());
            Ok(Box::new(ForeignNode { all, node, permission, origin }))
        };
        let cluster = Cluster::adopt(self.places.clone(), &machine, adapter, directory)?;
        (0..cluster.size())
            .filter(|i| self.down() >> i & 1 == 1)
            .for_each(|i| cluster.leave_out(i));
        Ok((cluster, Host::running(all, &self.user, &[])))
    }
}
