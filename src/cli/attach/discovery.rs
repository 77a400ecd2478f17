//! `--adapter`: finds the cluster whose nodes are asked who leads. Its nodes are those of a file,
//! or the members that the node at `--attach` reports.

use super::AttachArgs;
use crate::cli::bad_input;
use crate::control::status;
use crate::nemesis::discovered::Found;
use crate::results::outcome::{BAD_INPUT, ENVIRONMENT};
use crate::rules::{Inputs, Report, Source, Table};
use raftq_harness::adapter::Adapter;
use std::process::ExitCode;
use std::sync::Arc;

/// A cluster that is asked.
pub(super) struct QueriedCluster {
    pub(super) found: Arc<Found>,
    /// Its `cluster` section, unless that of a file is used.
    cluster: Option<Source>,
}

/// The cluster of `--adapter`, if that is given. An error is an exit code.
pub(super) fn find(args: &AttachArgs) -> Result<Option<QueriedCluster>, ExitCode> {
    let Some(name) = &args.target.adapter else { return Ok(None) };
    let urls = &args.target.attach;
    let is_explicit = args.target.cluster.is_some();
    let inputs = read(args, None).map(|inputs| Inputs { knows_leader: true, ..inputs });
    let has_section = inputs
        .as_ref()
        .is_ok_and(|inputs| inputs.rules.text().lines().any(|line| line.starts_with("cluster:")));
    let table = match inputs.and_then(Inputs::compile) {
        Ok(compiled) => Some(compiled.table),
        Err(report) if is_explicit || urls.is_empty() => {
            status::put_painted(&report.render(status::color()));
            return Err(ExitCode::from(BAD_INPUT));
        }
        // The rules may need the members that are not known yet.
        Err(_) => None,
    };
    let found = ask(name, urls, table.as_ref())?;
    if !args.quiet {
        status::put(&format!("raftq: found {}\n", found.names()));
    }
    let own = table.filter(|_| found.is_listed());
    if own.is_none() && is_explicit {
        return Err(bad_input(&format!(
            "raftq: the file of --cluster does not have all members that the cluster reports: {}; \
             add them, or leave out --cluster or --attach\n",
            found.names()
        )));
    }
    if own.is_none() && has_section {
        status::put(
            "raftq: warning: `cluster` of the rule file is not used, since it does not have all \
             members that the cluster reports, or does not fit the rules; to use it, leave out \
             --attach\n",
        );
    }
    let is_complete = |table: &Table| is_explicit || table.protocol == found.protocol();
    let cluster = (!own.as_ref().is_some_and(is_complete)).then(|| found.cluster());
    Ok(Some(QueriedCluster { found: Arc::new(found), cluster }))
}

/// The cluster whose members the node at one of these URLs names.
pub(in crate::cli) fn cluster_at(adapter: &str, urls: &[String]) -> Result<Found, ExitCode> {
    ask(adapter, urls, None)
}

fn ask(adapter: &str, urls: &[String], table: Option<&Table>) -> Result<Found, ExitCode> {
    let fail = |why: &dyn std::fmt::Display, code| {
        status::put(&format!("raftq: {why}\n"));
        ExitCode::from(code)
    };
    let adapter = Adapter::load(adapter).map_err(|e| fail(&e, BAD_INPUT))?;
    if !table.is_some_and(|table| Found::needs_no_members(urls, table)) {
        adapter.check_members(urls).map_err(|e| fail(&e, BAD_INPUT))?;
    }
    Found::ask(&adapter, urls, table).map_err(|e| fail(&e, ENVIRONMENT))
}

/// The rule files, and the cluster that was found.
pub(super) fn read(args: &AttachArgs, asked: Option<&QueriedCluster>) -> Result<Inputs, Report> {
    let cluster = args.target.cluster.as_deref();
    let inputs = match &args.rules {
        Some(rules) => Inputs::read(rules, cluster, &args.target.sets)?,
        None => Inputs::without_rules(cluster, &args.target.sets)?,
    };
    let inputs = Inputs { seed: args.target.seed, ..inputs };
    let Some(asked) = asked else { return Ok(inputs) };
    Ok(Inputs { cluster: asked.cluster.clone().or(inputs.cluster), knows_leader: true, ..inputs })
}
