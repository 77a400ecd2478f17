//! The options that name a running cluster.

use raftq_common::Error;
use raftq_core::rules::locator::Deployment;
use raftq_experiment::running::Wanted;
use raftq_experiment::running::budget::{RUN_MAX, SERIES_MAX, WriteBudget};
use raftq_experiment::running::keys::Left;
use raftq_kernel::recovery::undo::Recorded;
use raftq_nemesis::discovered::target::Target;
use raftq_nemesis::permission::FaultFlags;
use raftq_results::outcome::BAD_INPUT;
use std::process::ExitCode;
use std::sync::Arc;

const HEADING: &str = "A running cluster";

/// A Compose project, or pods.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(group = clap::ArgGroup::new("deployment").args(["compose", "statefulset", "selector"]))]
#[command(group = clap::ArgGroup::new("pods").args(["statefulset", "selector"]))]
pub(super) struct DeploymentArgs {
    /// The nodes are the containers of this Compose project; `.` is that of this directory
    #[arg(long, value_name = "PROJECT", help_heading = HEADING)]
    compose: Option<String>,
    /// The nodes are the pods of this set
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    statefulset: Option<String>,
    /// The nodes are the pods with these labels, such as app=etcd
    #[arg(long, value_name = "LABELS", help_heading = HEADING)]
    selector: Option<String>,
    /// The namespace of the pods [default: that of kubectl's context]
    #[arg(long, value_name = "NAME", requires = "pods", help_heading = HEADING)]
    namespace: Option<String>,
    /// The port at which the nodes reach each other [default: the adapter's]
    #[arg(long, value_name = "N", requires = "deployment", help_heading = HEADING,
        value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
}

impl DeploymentArgs {
    /// The same options, for another raftq.
    pub(super) fn words(&self) -> impl Iterator<Item = String> {
        let Self { compose, statefulset, selector, namespace, port } = self.clone();
        let port = port.map(|port| port.to_string());
        let names = ["compose", "statefulset", "selector", "namespace", "port"];
        let given = names.into_iter().zip([compose, statefulset, selector, namespace, port]);
        given.filter_map(|(name, value)| Some(format!("--{name}={}", value?)))
    }

    pub(super) fn target(&self, urls: &[String], is_remote: bool) -> Target {
        let Self { compose, statefulset, selector, namespace, port } = self.clone();
        let deployment = match (compose, statefulset, selector) {
            (Some(project), ..) => Some(Deployment::Compose(project)),
            (_, Some(name), _) => Some(Deployment::StatefulSet { name, namespace }),
            (.., labels) => labels.map(|labels| Deployment::Selector { labels, namespace }),
        };
        Target { deployment, urls: urls.to_vec(), port, is_remote, ..Target::default() }
    }
}

/// A running cluster, in place of one that an experiment starts.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(group = clap::ArgGroup::new("running")
    .args(["compose", "statefulset", "selector", "attach"]).multiple(true))]
#[command(mut_arg("allow_process_faults", |it| it.requires("running").help_heading(HEADING)))]
#[command(mut_arg("disposable", |it| it.requires("running").help_heading(HEADING)))]
#[command(mut_arg("allow_degraded", |it| it.requires("running").help_heading(HEADING)))]
#[command(mut_arg("failover_within", |it| it.requires("running").help_heading(HEADING)))]
pub(super) struct RunningArgs {
    #[command(flatten)]
    deployment: DeploymentArgs,
    /// The nodes are the members that the node at this URL reports (repeatable)
    #[arg(long, value_name = "URL", help_heading = HEADING)]
    attach: Vec<String>,
    /// The most bytes to write to it [default: 16MB; 256MB for all runs of a hunt or of --repeat]
    #[arg(long, value_name = "SIZE", requires = "running", help_heading = HEADING,
        value_parser = raftq_core::rules::size)]
    write_max: Option<u64>,
    /// Show the cluster and what would be done to it, and change nothing
    #[arg(long, requires = "running", help_heading = HEADING)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    allows: FaultFlags,
}

impl RunningArgs {
    /// `None` if raftq is to start the cluster.
    pub(super) fn wanted(&self, is_remote: bool, is_series: bool) -> Option<Wanted> {
        let target = self.deployment.target(&self.attach, is_remote);
        let is_meant = target.is_named() || !target.urls.is_empty();
        let usual = if is_series { SERIES_MAX } else { RUN_MAX };
        let budget = Arc::new(WriteBudget::new(self.write_max, usual));
        is_meant.then_some(Wanted { target, budget, allows: self.allows })
    }

    /// The same options, for another raftq.
    pub(super) fn words(&self) -> Vec<String> {
        let urls = self.attach.iter().map(|url| format!("--attach={url}"));
        self.deployment.words().chain(urls).chain(self.allows.words()).collect()
    }
}

/// Removes the keys of a killed run, as its record describes them.
pub(super) fn remove_keys(record: &str) -> ExitCode {
    let left = serde_json::from_str::<Left>(record).map_err(|e| Error::input(e.to_string()));
    let again = format!("raftq remove-keys '{}'", record.replace('\'', r"'\''"));
    let hint = |left: &Left, e: Error| {
        // A record runs only once, but this one needs nothing but the credentials.
        let is_kept = e.code == BAD_INPUT
            && left.needs_credentials()
            && left.record().map(Recorded::leave).is_ok();
        let next = if is_kept { "`raftq clean`" } else { "the next run" };
        Error::with_hint(e.to_string(), format!("{next} tries again, or: {again}"))
    };
    left.and_then(|left| left.remove().map_err(|e| hint(&left, e)))
        .map_or_else(|e| super::failed(&e), |_| ExitCode::SUCCESS)
}
