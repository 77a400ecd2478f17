//! Finds the cluster of a command line. Its nodes are those of a file, of a Compose project or of
//! Kubernetes, or the members that the node at `--attach` reports. With an adapter they are asked
//! who leads.

use super::AttachArgs;
use crate::cli::{bad_input, connect, failed, no_adapter};
use raftq_common::Error;
use raftq_control::status;
use raftq_core::rules::{Inputs, Report, Source, Table};
use raftq_discover::names::Names;
use raftq_discover::survey::{self, Seen};
use raftq_harness::adapter::Adapter;
use raftq_nemesis::discovered::Found;
use raftq_nemesis::discovered::target::Target;
use raftq_results::outcome::BAD_INPUT;
use raftq_scenario::aliases;
use std::process::ExitCode;
use std::sync::Arc;

/// What is known of the cluster besides its files.
pub(super) struct Discovered {
    names: Arc<Names>,
    /// Its nodes, if they are asked.
    pub(super) found: Option<Arc<Found>>,
    /// Its `cluster` section, unless that of a file is used.
    pub(super) cluster: Option<Source>,
}

/// An error is an exit code.
pub(super) fn find(args: &AttachArgs) -> Result<Discovered, ExitCode> {
    let is_remote = args.fleet.is_given();
    let only_files = Discovered { names: Names::new(is_remote), found: None, cluster: None };
    let nodes = args.target.seen.as_ref().map_or_default(Seen::nodes);
    let target = Target { nodes, ..args.target.deployment.target(&args.target.attach, is_remote) };
    let discovered = match &args.target.adapter {
        _ if target.is_named() => by_name(args, &target, only_files).map_err(|error| {
            let (code, seen) = (failed(&error), args.target.seen.as_ref());
            no_adapter::advise(target.deployment.as_ref().or_else(|| seen?.deployment.as_ref()));
            code
        })?,
        Some(name) if is_one_url_per_node(args, name) => {
            by_name(args, &target, only_files).map_err(|e| failed(&e))?
        }
        Some(name) => return by_adapter(args, name, only_files),
        None => match adapter_for_leader(args, &only_files) {
            Some(name) => return by_adapter(args, name, only_files),
            None => Discovered { found: ask_if_possible(args, &only_files), ..only_files },
        },
    };
    if discovered.found.is_none() && connect::has_settings() {
        status::put("raftq: warning: the credentials are not used, since no node is asked\n");
    }
    discovered.found.iter().for_each(|found| announce(args, found));
    Ok(discovered)
}

/// Whether only its URLs name the nodes of a cut, as they do for `raftq run`.
fn is_one_url_per_node(args: &AttachArgs, adapter: &str) -> bool {
    let has_only_urls =
        args.cut.is_some() && args.target.cluster.is_none() && !args.target.attach.is_empty();
    has_only_urls && Adapter::load(adapter).is_ok_and(|it| it.check_members(&[]).is_err())
}

fn announce(args: &AttachArgs, found: &Found) {
    if !args.quiet {
        status::put(&format!("raftq: found {}\n", found.names()));
    }
}

/// The shipped adapter for the program of the nodes, if the rules need a leader that nothing shows.
fn adapter_for_leader(args: &AttachArgs, known: &Discovered) -> Option<&'static str> {
    let inputs = preview(args, known)?;
    inputs.clone().compile().err()?;
    let table = Inputs { knows_leader: true, ..inputs }.compile().ok()?.table;
    survey::adapter_of_node(table.nodes.first()?)
}

/// Asks the nodes of a file by the shipped adapter for their program, if its rules require the
/// steady state or the user has given credentials. They work without that, after a warning.
fn ask_if_possible(args: &AttachArgs, known: &Discovered) -> Option<Arc<Found>> {
    let table = preview(args, known)?.compile().ok()?.table;
    if !table.requires_steady_state && !connect::has_settings() {
        return None;
    }
    let etcd = table.protocol.map(|it| it.name).filter(|name| *name == "etcd");
    let adapter =
        Adapter::load(table.nodes.iter().find_map(survey::adapter_of_node).or(etcd)?).ok()?;
    let ask = |urls: &[String]| Found::ask(&adapter, urls, Some(&table), &known.names).ok();
    // Nodes that share an address have other ports than the usual one, which only their list shows.
    let found = ask(&[]).or_else(|| ask(&[etcd.and_then(|_| survey::etcd())?]))?;
    (found.is_listed() && found.await_status().is_ok()).then(|| Arc::new(found))
}

/// The inputs, unless one of them is a pipe, which can be read only once.
fn preview(args: &AttachArgs, known: &Discovered) -> Option<Inputs> {
    let is_file = [&args.rules, &args.target.cluster].into_iter().flatten().all(|it| it.is_file());
    is_file.then(|| read(args, known).ok())?
}

/// With `--port` alone, an adapter is used only for the leader.
fn by_name(args: &AttachArgs, target: &Target, known: Discovered) -> Result<Discovered, Error> {
    let name = match (&args.target.adapter, &args.target.seen, target.port) {
        (Some(name), ..) => Some(name.as_str()),
        (_, Some(seen), _) => Some(seen.adapter),
        (.., None) => target.adapter()?,
        _ => {
            let (names, cluster) = (Arc::clone(&known.names), Some(target.cluster(None)?));
            adapter_for_leader(args, &Discovered { names, found: None, cluster })
        }
    };
    let Some(name) = name else {
        return Ok(Discovered { cluster: Some(target.cluster(None)?), ..known });
    };
    let adapter = Adapter::load(name).map_err(|e| Error::input(e.to_string()))?;
    let mut found = match target.find(&adapter, &known.names) {
        Ok(found) => found,
        Err(error) => {
            let with = |cluster: &Source| Discovered {
                cluster: Some(cluster.clone()),
                found: None,
                names: Arc::clone(&known.names),
            };
            let fits = |it: &Source| read(args, &with(it)).and_then(Inputs::compile).is_ok();
            return connect::without_asking(target, &adapter, error, fits).map(|it| with(&it));
        }
    };
    if args.target.tls.read_tls {
        found.read_through_tls();
    }
    let own = found.cluster();
    let text = aliases(&found.node_names()) + own.text() + &found.group_line();
    let cluster = Source::new(own.name(), text);
    // A program of this name need not be set up as the shipped adapter expects.
    if let Some(Err(why)) = args.target.adapter.is_none().then(|| found.await_status()) {
        announce(args, &found);
        let shown_by = if found.protocol().is_some() { "only their messages" } else { "nothing" };
        status::put(&format!(
            "raftq: warning: the nodes report no status to the adapter {name} ({why}), so \
             {shown_by} can show the leader\n"
        ));
        return Ok(Discovered { cluster: Some(cluster), ..known });
    }
    Ok(Discovered { found: Some(Arc::new(found)), cluster: Some(cluster), ..known })
}

fn by_adapter(args: &AttachArgs, name: &str, known: Discovered) -> Result<Discovered, ExitCode> {
    let urls = &args.target.attach;
    let is_explicit = args.target.cluster.is_some();
    let inputs = read(args, &known).map(|inputs| Inputs { knows_leader: true, ..inputs });
    let has_section = inputs.as_ref().is_ok_and(|inputs| {
        let text = inputs.rules.text();
        text.lines().any(|line| line.starts_with("cluster:"))
            && ["nodes:", "compose:", "statefulset:", "selector:"]
                .iter()
                .any(|it| text.contains(it))
    });
    let table = match inputs.and_then(Inputs::compile) {
        Ok(compiled) => Some(compiled.table),
        Err(report) if is_explicit || urls.is_empty() => {
            status::put_painted(&report.render(status::color()));
            return Err(ExitCode::from(BAD_INPUT));
        }
        // The rules may need the members that are not known yet.
        Err(_) => None,
    };
    let found = ask(name, urls, table.as_ref(), &known.names)?;
    announce(args, &found);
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
    let cluster = (!own.as_ref().is_some_and(is_complete))
        .then(|| with_optional(&found.cluster(), own.as_ref()));
    Ok(Discovered { found: Some(Arc::new(found)), cluster, ..known })
}

/// A `cluster` section with the optional nodes and the learners of the one that it replaces.
fn with_optional(section: &Source, own: Option<&Table>) -> Source {
    let Some(own) = own else { return section.clone() };
    let sets = [("optional", own.optional_nodes), ("learners", own.learners)].into_iter();
    let line = |(key, nodes)| format!("  {key}: {}\n", serde_json::json!(own.names(nodes)));
    let mut text = section.text().to_owned();
    text.extend(sets.filter(|(_, nodes)| *nodes != 0).map(line));
    Source::new(section.name(), text)
}

fn ask(
    adapter: &str,
    urls: &[String],
    table: Option<&Table>,
    names: &Arc<Names>,
) -> Result<Found, ExitCode> {
    let fail = |why: &dyn std::fmt::Display, code| {
        status::put(&format!("raftq: {why}\n"));
        ExitCode::from(code)
    };
    let adapter = Adapter::load(adapter).map_err(|e| fail(&e, BAD_INPUT))?;
    if !table.is_some_and(|table| Found::needs_no_members(urls, table)) {
        adapter.check_members(urls).map_err(|e| fail(&e, BAD_INPUT))?;
    }
    Found::ask(&adapter, urls, table, names).map_err(|e| failed(&e))
}

/// The rule files, and the cluster that was found.
pub(super) fn read(args: &AttachArgs, known: &Discovered) -> Result<Inputs, Report> {
    let cluster = args.target.cluster.as_deref();
    let inputs = match &args.rules {
        Some(rules) => Inputs::read(rules, cluster, &args.target.sets)?,
        None => Inputs::without_rules(cluster, &args.target.sets)?,
    };
    Ok(Inputs {
        rules: args.text.clone().unwrap_or(inputs.rules),
        cluster: known.cluster.clone().or(inputs.cluster),
        knows_leader: known.found.is_some(),
        seed: args.target.seed,
        locator: Some(Arc::<Names>::clone(&known.names)),
        ..inputs
    })
}
