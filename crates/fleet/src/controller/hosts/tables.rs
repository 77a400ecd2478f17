//! Tables on their way to the hosts. One counts as in force when all of them have adopted it.
//!
//! A table is stored in the bucket and also sent as an order. So it keeps its place among the other
//! orders, and does not wait while the servers elect a leader for the bucket.

use super::Agents;
use crate::controller::merged_rules::Rules;
use crate::messages::{ControllerCommand, TABLE, Versioned, encode};
use raftq_common::time::Nanos;
use raftq_core::engine::{Edge, Prepared};
use raftq_core::rules::Table;
use raftq_core::rules::table::Rule;
use raftq_datapath::mailbox::Report;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct Tables {
    /// The version that is in force on all hosts.
    pub(super) version: u64,
    later: BTreeMap<u64, PendingTable>,
}

/// A table that is not in force on all hosts yet.
struct PendingTable {
    prepared: Box<Prepared>,
    ordered: Nanos,
    /// For each host, since when it is in force, and the rules that were active then.
    adopted: Vec<Option<(Nanos, Vec<u16>)>>,
    /// What these hosts have reported about its rules.
    edges: Vec<(usize, Edge)>,
}

impl Agents {
    pub(super) fn adopt(&mut self, prepared: Box<Prepared>) {
        let version = self.tables.version + self.tables.later.len() as u64 + 1;
        let (ordered, table) = (self.t(), Table::clone(prepared.table()));
        let former = self.table_of(version - 1).rules.iter().filter_map(trigger_of);
        let armed: BTreeSet<_> = former.collect();
        for (fault, _) in table.rules.iter().filter_map(trigger_of).filter(|it| !armed.contains(it))
        {
            self.silences.triggered.remove(&fault);
        }
        let adopted = vec![None; self.hosts.len()];
        self.tables
            .later
            .insert(version, PendingTable { prepared, ordered, adopted, edges: Vec::new() });
        self.order_all(ControllerCommand::Adopt(Box::new(table.clone())));
        let stored = Versioned { run: self.wiring.run.clone(), version, table };
        self.wiring.bucket.put_soon(TABLE, encode(&stored));
    }

    /// The table that news of this version is about.
    pub(super) fn table_of(&self, version: u64) -> &Table {
        self.tables.later.get(&version).map_or(&self.current, |later| &later.prepared).table()
    }

    pub(super) fn adopted(&mut self, i: usize, version: u64, at: Nanos, active: Vec<u16>) {
        let Some(later) = self.tables.later.get_mut(&version) else { return };
        later.adopted[i] = Some((at, active));
        let within = &mut self.hosts[i].adopted_within;
        *within = Some(at.saturating_sub(later.ordered)).max(*within);
    }

    pub(super) fn edge(&mut self, i: usize, version: u64, edge: Edge) {
        // One host's event ends a step: its packets are held, and other hosts may never see it.
        if self.table_of(version).rules[usize::from(edge.rule)].is_breakpoint() {
            return self.report(Report::Edge(edge));
        }
        if let Some(later) = self.tables.later.get_mut(&version) {
            return later.edges.push((i, edge));
        }
        let all = self.rules.edge(i, edge);
        self.report_edges(all);
    }

    /// Reports tables that are in force on all hosts.
    pub(super) fn report_tables(&mut self) {
        while let Some(first) = self.tables.later.first_entry() {
            let mut hosts = first.get().adopted.iter().zip(&self.hosts);
            if hosts.any(|(adopted, host)| adopted.is_none() && !host.link.is_lost()) {
                return;
            }
            let (version, PendingTable { prepared, ordered, adopted, edges }) =
                first.remove_entry();
            let at = adopted.iter().flatten().map(|(at, _)| *at).fold(ordered, Nanos::max);
            let there = adopted.into_iter().zip(&self.hosts);
            let active: Vec<_> =
                there.map(|(one, host)| Some(one.filter(|_| !host.link.is_lost())?.1)).collect();
            let locals: Vec<_> = self.hosts.iter().map(|host| host.local.clone()).collect();
            self.rules = Rules::new(prepared.table(), &locals, &active);
            self.add_up();
            self.tables.version = version;
            for host in &mut self.hosts {
                // A host without counters of this table keeps those of its links.
                if let Some(mut former) = host.counted.remove(&(version - 1)) {
                    former.forget_rules();
                    host.counted.entry(version).or_insert(former);
                }
            }
            let former = std::mem::replace(&mut self.current, prepared);
            self.add_up();
            self.report(Report::Adopted(self.wiring.start + at, self.rules.active(), former));
            for (i, edge) in edges {
                self.edge(i, version, edge);
            }
        }
    }
}

/// The fault that a rule triggers, and its generation: each generation is armed again.
fn trigger_of(rule: &Rule) -> Option<(u16, u32)> {
    Some((rule.trigger()?.fault, rule.continuity.generation))
}
