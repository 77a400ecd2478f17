//! Attaches to the network of an experiment before its nodes start, so that raftq reads each
//! connection from its first byte.

use super::{Experiment, RunState};
use raftq_attach::attached::Attached;
use raftq_attach::node_starts::NodeStarts;
use raftq_attach::tls::PeerSecrets;
use raftq_attach::{Options, QueueKind};
use raftq_common::Error;
use raftq_controller::first_table;
use raftq_core::packet::LinkId;
use raftq_core::rules::{Report, Table};
use raftq_datapath::monitor;
use raftq_fleet::controller::Fleet;
use raftq_harness::cluster::Cluster;
use raftq_results::directory::{PCAP, TRACE, WIRE};
use raftq_scenario::{Scenario, TopologyWord};
use std::net::SocketAddr;
use std::sync::Arc;

/// raftq while it reads the wire, before the rules start.
pub(super) struct Attachment {
    pub(super) attached: Attached,
    /// The rules that will start.
    pub(super) table: Table,
    /// The scenario, with the addresses of the clients.
    pub(super) scenario: Scenario,
    /// The `cluster` section of a rule file for the nodes.
    pub(super) cluster_yaml: String,
}

impl Experiment {
    /// Refuses rules for clients where their packets cannot be recognized, and rules that are meant
    /// for clients without naming them.
    pub(super) fn check_clients(&self, table: &Table) -> Result<(), Report> {
        if table.clients().is_some() && self.running.is_some() {
            let why = "rules apply to `clients` only in a cluster that raftq starts";
            return Err(self.scenario.refuse_rule(why, "leave such rules out"));
        }
        let is_apart = self.scenario.topology == TopologyWord::Namespaces
            && self.fleet.is_none()
            && !self.adapter.needs_localhost();
        if table.clients().is_some() && !is_apart {
            let why = "rules apply to `clients` only if each node has a namespace on this host";
            return Err(self.scenario.refuse_rule(why, "leave out `topology` and --fleet"));
        }
        let ports = self.adapter.ports();
        let port = ports.get("client").filter(|port| ports.get("peer") != Some(port)).copied();
        let is_of_client = |link: &LinkId| {
            let (from, to) = link.ends(table.nodes.len());
            table.clients().is_some_and(|(clients, _)| clients == from || clients == to)
        };
        let mut rules = table.rules.iter().filter(|rule| !rule.optional);
        let wrong = rules.find(|rule| {
            port.is_some() && rule.filter.port == port && !rule.links.iter().any(is_of_client)
        });
        wrong.zip(port).map_or(Ok(()), |(rule, port)| {
            let why = format!(
                "the rule `{}` cannot match: {port} is the port for clients, and the rule applies \
                 only between nodes",
                rule.name
            );
            Err(self.scenario.refuse_rule(&why, "add `to: clients`, or `from: clients`"))
        })
    }
}

impl RunState<'_> {
    /// The options of the attached raftq, without its files.
    pub(super) fn attach_options<'a>(&self) -> Options<'a> {
        Options {
            queue: QueueKind::Raw,
            urgent: true,
            flavour: self.flavour,
            trace: None,
            pcap: None,
            wire: None,
            inline: None,
            local: None,
            alone: None,
            closed: &[],
            observes: true,
            secrets: None,
        }
    }

    /// Attaches. All packets pass until the rules start.
    pub(super) fn attach(
        &self,
        cluster: &Cluster,
        fleet: Option<&Fleet>,
        secrets: Option<&Arc<PeerSecrets>>,
    ) -> Result<Attachment, Error> {
        let run = self.run;
        let mut scenario = run.scenario.clone();
        if let Some((netns, address)) = cluster.loads_apart() {
            let ports = cluster.places().iter().flat_map(|it| it.ports.values());
            let ports = ports.collect::<std::collections::BTreeSet<_>>().into_iter();
            let at: Vec<_> = ports.map(|port| SocketAddr::new(address, *port)).collect();
            scenario = scenario.with_clients(&at, &netns.path());
        }
        if scenario.group.is_none() && run.protocol().is_some() {
            scenario.group = cluster.adapter().group_of_store();
        }
        let found = run.running.as_ref().map(|running| running.found.cluster().text().to_owned());
        let cluster_yaml = found.unwrap_or_else(|| cluster.cluster_yaml());
        let mut table = scenario.compile(&cluster_yaml)?.table;
        let mut left_out = run.leave_out(&mut table);
        // In a running cluster the scenario has not marked them as optional.
        if let Some(running) = &run.running {
            running.describe(&mut table);
            left_out.extend_from_slice(&running.warnings);
        } else {
            left_out.drain(..).for_each(|sentence| self.say(&sentence));
            left_out.extend(scenario.lost_small_log(&run.adapter));
        }
        let directory = self.directory.get().expect("the directory is made first");
        let [trace, pcap, wire] = [TRACE, PCAP, WIRE].map(|name| {
            directory.fills(name);
            run.directory.join(name)
        });
        let pcap = run.capture_to(&pcap);
        let needs_all = run.trace || pcap.is_some_and(|it| it.all) || secrets.is_some();
        // A short connection is closed before a copy of its packets is read.
        let by_socket =
            run.adapter.needs_localhost().then_some("senders are known by their sockets");
        let options = Options {
            inline: needs_all.then_some("each packet is recorded or decrypted").or(by_socket),
            trace: run.trace.then_some(&trace),
            pcap,
            wire: Some(monitor::Copy::File(&wire, None)),
            secrets: secrets.cloned().map(|it| it as _),
            ..self.attach_options()
        };
        if let Some(secrets) = secrets.cloned() {
            // Each node is probed before the next one starts, and one end of a connection is
            // enough.
            let starts = NodeStarts::new(secrets);
            cluster.on_spawn(move |pid, binary| {
                if let Err(why) = starts.probe(pid, binary) {
                    log::warn!("TLS between the nodes is not read: {why}");
                }
            });
        }
        let first = first_table(&table);
        let mut attached = match fleet {
            Some(fleet) => fleet.attach(first, &options),
            None => raftq_attach::attach(first, &options),
        }?;
        attached.warnings.append(&mut left_out);
        Ok(Attachment { attached, table, scenario, cluster_yaml })
    }
}
