//! A cluster with nodes on other hosts, without a fleet: what works here, and the way on.

use raftq_attach::one_host;
use raftq_common::Error;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::Place;
use raftq_core::rules::{Compiled, Diagnostic, Report, Table};
use raftq_fleet::setup::PORT;
use raftq_kernel::net::topology::{ips, look_for};
use raftq_nemesis::discovered::Found;
use raftq_results::commands;
use std::net::{IpAddr, SocketAddr};

/// What the user has to know if only one node is here.
pub(super) const UNCHECKED: &str =
    "the other nodes are on other hosts, so no Raft message is checked; that needs --fleet";

/// Fits a table to this host, if only the node `own` is here.
pub(super) fn fit(
    table: &mut Table,
    own: Option<NodeId>,
    found: Option<&Found>,
) -> Result<(), Error> {
    let Some(own) = own else { return Ok(()) };
    table.protocol = None;
    let leader = found.and_then(Found::leader).map(NodeId::at);
    one_host::check(table, own, leader).map_err(|error| advise(error, table, found))
}

/// The same for rules that are loaded later.
pub(super) fn fit_loaded(
    mut compiled: Compiled,
    own: Option<NodeId>,
    found: Option<&Found>,
) -> Result<Compiled, Report> {
    let refusal =
        |it: Error| Report::without_place(vec![Diagnostic::error(it.message).help(it.hint)]);
    fit(&mut compiled.table, own, found).map(|()| compiled).map_err(refusal)
}

/// Adds the commands for a fleet to an error of attaching, if this host does not have all nodes.
pub(super) fn advise(error: Error, table: &Table, found: Option<&Found>) -> Error {
    let nodes = table.members();
    let mut hosts: Vec<IpAddr> = Vec::new();
    for address in nodes.iter().filter_map(|it| ips(it).next()) {
        hosts.extend((!hosts.contains(&address)).then_some(address));
    }
    let are_hosts = nodes.iter().all(|it| matches!(it.place, Place::Unsaid | Place::Unit(_)))
        && !hosts.iter().any(IpAddr::is_loopback);
    let is_missing = || look_for(nodes).is_ok_and(|all| all.iter().any(Result::is_err));
    let Some(first) = hosts.first().filter(|_| are_hosts && is_missing()) else { return error };
    let all: Vec<String> = hosts.iter().map(ToString::to_string).collect();
    let up = commands::raftq(&["fleet", "up", "--ssh", &all.join(",")]);
    let own = std::env::args_os().skip(1).map(|it| it.to_string_lossy().into_owned());
    let fleet = ["--fleet".into(), format!("nats://{}", SocketAddr::new(*first, PORT))];
    let again = commands::privileged(&own.chain(fleet).collect::<Vec<_>>());
    let again = found.map_or(again.clone(), |it| it.hide_secrets(&again));
    let hint = format!(
        "{}. To reach nodes on other hosts, start an agent on each:\n         {up}\n         \
         {again}",
        error.hint
    );
    Error { hint, ..error }
}
