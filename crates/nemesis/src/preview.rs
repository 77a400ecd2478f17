//! What `--dry-run` prints: the user's cluster, and what raftq would do to it.

use super::discovered::Found;
use super::guard::UserCluster;
use super::pods::ends_nodes;
use super::stop::StopSettings;
use raftq_common::text::shown;
use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use raftq_core::rules::table::Node;
use raftq_discover::pinned;
use std::fmt;

/// A command on a running cluster, before it has changed anything.
#[derive(Debug)]
pub struct Preview<'a> {
    /// The cluster.
    pub cluster: &'a UserCluster,
    /// The rules. `None` for a hunt, which requires the steady state.
    pub table: Option<&'a Table>,
    /// The faults, for people.
    pub faults: String,
    /// What is written to the cluster, if anything.
    pub writes: Option<String>,
    /// The limit of the application's downtime.
    pub max_downtime: Option<Nanos>,
}

impl Preview<'_> {
    fn found(&self) -> Option<&Found> {
        self.cluster.found.as_deref()
    }

    fn members(&self) -> Vec<String> {
        if let Some(steady) = &self.cluster.steady {
            return steady.members().collect();
        }
        let of_table =
            || self.table.map(|it| it.members().iter().map(|it| it.name.clone()).collect());
        let names = self.found().map(Found::node_names).or_else(of_table).unwrap_or_default();
        names.iter().map(|name| format!("{}: cannot be asked", shown(name))).collect()
    }

    fn faults(&self) -> Vec<String> {
        let rules = self
            .cluster
            .steady
            .as_ref()
            .zip(self.table)
            .and_then(|(steady, table)| steady.first_without_quorum(table));
        let outage = rules.map(|it| format!("{} may leave no quorum", shown(&it)));
        self.faults.lines().map(Into::into).chain(outage).collect()
    }

    fn stops(&self) -> Vec<String> {
        let protocol = self.table.and_then(|it| it.protocol).or_else(|| self.found()?.protocol());
        let stop =
            StopSettings::new(self.cluster.allows, self.found().map(Found::adapter), protocol);
        let is_required = self.table.is_none_or(|it| stop.applies(it));
        let limit = stop.limit.as_secs_f64();
        let first = if !is_required {
            "not if commits stop, since the file does not have `require_steady_state: true`".into()
        } else if stop.accepts_outage {
            "not if commits stop, because of --allow-degraded".into()
        } else if self.cluster.steady.is_none() && protocol.is_none() {
            "not if commits stop, since raftq cannot see them; no fault is extended".into()
        } else {
            format!(
                "after {limit} s without a commit, unless the faults are meant to leave no quorum"
            )
        };
        let downtime = self.max_downtime.filter(|_| is_required).map(Nanos::as_secs_f64);
        let downtime =
            downtime.map(|limit| format!("when the application has been down for {limit} s"));
        [first].into_iter().chain(downtime).chain(["at Ctrl-C".into()]).collect()
    }

    fn lasting_effects(&self) -> Vec<String> {
        let known = self.found().and_then(|it| it.adapter().lasting_effects());
        let usual = "what a client has to renew in time, such as a lease, may expire";
        let first = shown(known.unwrap_or(usual)).into_owned();
        let stay_down =
            self.table.filter(|it| ends_nodes(it) && !it.members().iter().all(Node::has_runtime));
        let stay_down = stay_down
            .map(|_| "a node that is ended stays down, unless its supervisor starts it".into());
        [first].into_iter().chain(self.cluster.pods.lasting_effects()).chain(stay_down).collect()
    }
}

impl fmt::Display for Preview<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let system =
            self.found().map(|it| format!("{}: {}", shown(it.adapter().name()), it.names()));
        let cluster = system.unwrap_or("the nodes of the file".into()) + &pinned::place();
        for (heading, lines) in [
            ("Cluster", vec![cluster]),
            ("Members", self.members()),
            ("Faults", self.faults()),
            ("Writes", vec![self.writes.clone().unwrap_or("none".into())]),
            ("The faults end early", self.stops()),
            ("Possible lasting effects", self.lasting_effects()),
        ] {
            writeln!(f, "{heading}:")?;
            lines.iter().try_for_each(|line| writeln!(f, "{}", format!("  {line}").trim_end()))?;
        }
        writeln!(f, "This was a dry run. Nothing was changed.")
    }
}
