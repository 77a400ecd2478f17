//! The cluster of an experiment: one that raftq starts, or one that runs already.

use super::running::Running;
use super::running::keys::Keys;
use super::{Experiment, RunState, description, leader};
use raftq_attach::attached::Attached;
use raftq_attach::tls::PeerSecrets;
use raftq_common::Error;
use raftq_common::error::Context as _;
use raftq_common::text::counted;
use raftq_core::rules::{Report, Table};
use raftq_core::wire::Protocol;
use raftq_discover::pinned;
use raftq_fleet::controller::Fleet;
use raftq_harness::adapter::{Admin, Program};
use raftq_harness::clients::Sessions;
use raftq_harness::cluster::{self, Cluster, MemberState, Topology};
use raftq_nemesis::allowed_faults::check_reach;
use raftq_nemesis::cluster_host::{announce_starts, leave_out};
use raftq_nemesis::host::Host;
use raftq_results::gap::{Gap, Missing};
use raftq_results::obligations::{Declared, Obligations};
use raftq_results::outcome::Outcome;
use raftq_results::recorder::Recorder;
use raftq_scenario::TopologyWord;
use std::sync::Arc;

impl Experiment {
    /// The protocol by which the messages of the nodes are read.
    pub(super) fn protocol(&self) -> Option<Protocol> {
        self.running.as_ref().map_or(self.adapter.protocol(), |running| running.found.protocol())
    }

    /// Refuses a cluster that cannot be started, or in which nothing could be judged.
    pub(super) fn check_cluster(&self) -> Result<(), Report> {
        let Self { scenario, adapter, .. } = self;
        scenario.check_adapter(adapter)?;
        if adapter.needs_localhost() && self.fleet.is_some() && self.running.is_none() {
            let why = "these nodes reach each other only on localhost";
            return Err(scenario.refuse_rule(why, "leave out --fleet, or see `node.localhost`"));
        }
        if adapter.leader_source().is_none() && !self.is_survey {
            let why = "without `status`, `write` or `protocol`, nothing shows the leader";
            let help =
                format!("`raftq new protocol --adapter {}` writes a `protocol`", adapter.name());
            return Err(scenario.refuse_rule(why, &help));
        }
        Ok(())
    }

    /// Disables the faults that cannot be done. Returns a sentence about each.
    pub(super) fn leave_out(&self, table: &mut Table) -> Vec<String> {
        match &self.running {
            Some(running) => running.leave_out(table),
            None => leave_out(table, &self.adapter),
        }
    }

    /// The faults that have to be done, and were left out. Steps report that themselves.
    pub(super) fn impossible_faults(&self) -> Obligations {
        let mut all = Obligations::default();
        let Ok(written) = self.scenario.rehearse(self.protocol()) else {
            return Obligations::from_iter([Declared::Fault(self.scenario.name.clone())]);
        };
        let mut table = written.table.clone();
        self.leave_out(&mut table);
        for (written, now) in written.table.own_faults().iter().zip(&table.faults) {
            if now.optional && !written.optional {
                all.declare(Declared::Fault(written.name.clone()));
            }
        }
        all
    }

    /// Refuses faults that the user has not allowed, and a scenario of which none is left.
    pub(super) fn check_running(&self, running: &Running, mut table: Table) -> Result<(), Report> {
        let left_out = running.leave_out(&mut table);
        let has_rules = table.rules.iter().any(|it| it.trigger().is_none() && !it.is_breakpoint());
        if !left_out.is_empty() && left_out.len() == table.faults.len() && !has_rules {
            let why = format!("none of its faults is possible there: {}", left_out.join("; "));
            return Err(self.scenario.refuse_rule(&why, "let raftq start the cluster"));
        }
        for fault in &table.faults {
            check_reach(running.reach(), std::slice::from_ref(fault)).map_err(|e| {
                let hint = "pass --allow-process-faults to allow it";
                self.scenario.refuse_fault(Some(fault), &e.message, hint)
            })?;
        }
        let reversible = running.check_reversible(&table);
        reversible.map_err(|e| self.scenario.refuse_fault(None, &e.message, &e.hint))
    }
}

/// Detaches, and undoes all faults of a running cluster, also after an error.
pub(super) struct Detaching<'a, 'run>(pub(super) &'a RunState<'run>);

impl Drop for Detaching<'_, '_> {
    fn drop(&mut self) {
        self.0.observing.take();
        self.0.foreign.take();
    }
}

impl RunState<'_> {
    /// Creates the network of the nodes, unless they run already.
    pub(super) fn prepare_cluster(
        &self,
        fleet: Option<&Fleet>,
        secrets: Option<&Arc<PeerSecrets>>,
        keys: Option<&mut Keys>,
    ) -> Result<Cluster, Error> {
        let (run, scenario) = (self.run, &self.run.scenario);
        if let Some((running, keys)) = run.running.as_ref().zip(keys) {
            if !scenario.settings.is_empty() {
                return Err(Error::input_with_hint(
                    "raftq cannot change the settings of a running cluster",
                    "remove `cluster.settings`, and give the nodes these settings yourself",
                ));
            }
            if scenario.program.is_some() {
                return Err(Error::input_with_hint(
                    "raftq cannot change the binary of a running cluster",
                    "remove `cluster.program`, and deploy that binary yourself",
                ));
            }
            let adapter = keys.adapter.clone().with_logs(&run.directory);
            let (cluster, host) = running.adopt(&adapter, fleet, &run.directory)?;
            self.foreign.replace(Some(host));
            self.say(&running.announcement());
            keys.set_up(running)?;
            return Ok(cluster);
        }
        let adapter = run.adapter.clone().with_extra(&scenario.args).with_logs(&run.directory);
        let table = scenario.rehearse(adapter.protocol())?.table;
        let loads_apart = table.clients().is_some();
        let has_wipes = table.faults.iter().any(|fault| fault.action.wipes())
            || scenario.member_states().any(|(_, state)| state == MemberState::Learner);
        let may_share_files = !adapter.keeps_data_inside();
        let faults: Vec<_> = table.faults.into_iter().filter_map(|fault| fault.host).collect();
        let adapter = adapter
            .with_key_log(secrets.map(|it| it.own_key_log()).transpose()?)
            .with_settings(&scenario.settings)?
            .with_disk(scenario.disk, &faults)
            .with_watched_files(has_wipes || may_share_files)
            .with_sync_after_start(scenario.sync_after_start)
            .with_upgrade(scenario.upgrade_to.as_deref())?;
        let options = cluster::Options {
            nodes: scenario.nodes as usize,
            topology: match scenario.topology {
                TopologyWord::Namespaces => Topology::Namespaces,
                TopologyWord::Loopback => Topology::Loopback,
                TopologyWord::Addresses127 => Topology::Addresses127,
            },
            directory: run.directory.clone(),
        };
        Ok(match fleet {
            Some(fleet) => fleet.prepare(&adapter, &options)?,
            None => Cluster::prepare(&adapter, &options, loads_apart)?,
        })
    }

    /// Starts the nodes, or writes the first key to those that run, and waits for a leader.
    pub(super) fn start_cluster(
        &self,
        cluster: &Arc<Cluster>,
        attached: &Attached,
        recorder: &Arc<Recorder>,
        keys: Option<&mut Keys>,
    ) -> Result<(Program, Arc<Host>), Error> {
        let adapter = &self.run.adapter;
        leader::follow_wire(cluster, attached);
        if let Some((running, keys)) = self.run.running.as_ref().zip(keys) {
            let mut table = self.run.scenario.rehearse(self.run.protocol())?.table;
            running.leave_out(&mut table);
            self.say(&pinned::plan(&table));
            if let Some(host) = &*self.foreign.borrow() {
                running.fit_to_remote_disks(host)?.iter().for_each(|it| self.say(it));
            }
            cluster.wait_for_leader(adapter.start_within())?;
            let earlier = keys.begin(running)?;
            if earlier > 0 {
                self.say(&format!(
                    "removed {} that an earlier run had left",
                    counted(earlier, "key")
                ));
            }
        } else {
            let settings = self.run.scenario.settings.iter();
            let settings = Vec::from_iter(settings.map(|(name, value)| format!("{name}: {value}")));
            let settings =
                settings.first().map_or_default(|_| format!(" with {}", settings.join(", ")));
            let nodes = counted(cluster.size(), "node");
            self.say(&format!("starting {nodes} of {}{settings}", adapter.name()));
            if let Some(notifier) = attached.births() {
                let secrets = Arc::clone(adapter.secrets());
                notifier.members(false);
                notifier.show_entries(move |text| secrets.hide(text));
            }
            match cluster.start_nodes().and_then(|()| self.change_members(cluster, attached)) {
                // That may be why no leader is followed, and is judged like any other violation.
                Err(error) if !error.is_interruption() && description::is_violated(attached) => {
                    self.status.borrow_mut().warn(error.message.lines().next().unwrap_or_default());
                }
                started => started?,
            }
            self.step(leader::source(adapter.leader_source()));
        }
        let host =
            self.foreign.borrow().clone().unwrap_or_default().in_experiment(cluster, recorder)?;
        Ok((cluster.program()?, Arc::new(host)))
    }

    /// Brings the nodes into the states that the scenario gives them.
    fn change_members(&self, cluster: &Cluster, attached: &Attached) -> Result<(), Error> {
        let states = || self.run.scenario.member_states();
        let voter = (0..cluster.size()).find(|node| states().all(|it| it.0 != *node));
        for (node, state) in states() {
            let name = cluster.name(node);
            self.step(&format!("changing the members: {name}: {}", state.word()));
            attached.births().inspect(|notifier| notifier.members(true));
            // A learner starts again without its data.
            announce_starts(cluster, attached);
            // Some libraries shut a leader down that gives up its own vote.
            let leads = cluster.roles().leader().is_some_and(|(leader, _)| leader == node);
            if let Some(voter) =
                voter.filter(|_| leads && cluster.adapter().offers(Admin::Transfer))
            {
                cluster.transfer(voter)?;
            }
            cluster.put_into(node, state).context(|| format!("`members` of {name}"))?;
        }
        Ok(())
    }

    /// After the fault phase, follows the nodes of a running cluster to new addresses.
    pub(super) fn follow(&self) {
        let (mut observing, host) = (self.observing.borrow_mut(), self.foreign.borrow());
        if let Some((observing, host)) = observing.as_mut().zip(host.as_ref()) {
            observing.follow(host);
        }
    }

    /// The sessions of all clients.
    pub(super) fn sessions(&self, cluster: &Arc<Cluster>) -> Sessions {
        let sessions = super::loads::sessions(cluster);
        match &self.run.running {
            Some(running) => running.limit(sessions),
            None => sessions,
        }
    }

    /// Why raftq writes no more to a running cluster, if that is so.
    pub(super) fn exhausted(&self) -> Option<String> {
        self.run.running.as_ref()?.budget().exhausted()
    }

    /// Whether only the operations made until the end of the faults are judged.
    pub(super) fn is_cut_short(&self, is_interrupted: bool) -> bool {
        if is_interrupted {
            self.run.running.iter().for_each(Running::hurry);
        }
        is_interrupted || self.exhausted().is_some()
    }

    /// Removes the keys from a running cluster, and reports if raftq had to stop writing them.
    pub(super) fn remove_keys(&self, keys: Option<Keys>, outcome: &mut Outcome) {
        let Some(mut keys) = keys else { return };
        self.enter("removing keys");
        if let Some(why) = self.exhausted() {
            // From then on writes have failed because of raftq, as after a fault that stays.
            outcome.gaps.push(Gap::new(Missing::Healing, &why, (0.0, outcome.seconds)));
            outcome.warnings.push(why);
        }
        match keys.remove() {
            Ok(count) => self.say(&format!("removed its {}", counted(count, "key"))),
            Err(error) => {
                self.status.borrow_mut().warn(&error.to_string());
                outcome.warnings.push(error.to_string());
            }
        }
    }
}
