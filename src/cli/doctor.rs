//! `raftq doctor`: prints what is missing on the host, and the commands that fix it.

use super::lint::put;
use raftq_control::status;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::Node;
use raftq_core::rules::{Inputs, Report, SetArg};
use raftq_discover::names::Names;
use raftq_kernel::doctor::{self, Finding, State};
use raftq_kernel::firewall::chains::Spec;
use raftq_kernel::firewall::foreign_rules;
use raftq_kernel::firewall::iptables::Flavour;
use raftq_kernel::net::container::Proxy;
use raftq_kernel::net::owners::Owners;
use raftq_kernel::net::topology::{self, Site};
use raftq_kernel::process::{apparmor, sched};
use raftq_results::outcome::{BAD_INPUT, ENVIRONMENT};
use serde_json::json;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const NOT_YET: &str = "raftq cannot work here yet";

/// Show what is missing on this host, and how to fix it.
#[derive(clap::Args, Debug)]
pub(super) struct DoctorArgs {
    /// Also find the nodes of this file, and other programs' rules that would take their packets.
    #[arg(long, value_name = "FILE")]
    rules: Option<PathBuf>,
    /// Take `cluster` and `groups` from this file instead of the rule file.
    #[arg(long, value_name = "FILE", requires = "rules")]
    cluster: Option<PathBuf>,
    /// Set the nodes of a group (repeatable).
    #[arg(long = "set", value_name = "NAME=NODE,...", value_parser = SetArg::parse)]
    sets: Vec<SetArg>,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
    #[arg(long, exclusive = true)]
    #[arg(help = "Install the AppArmor profile that raftq needs without root on Ubuntu")]
    allow_user_namespaces: bool,
}

/// Runs the checks. Returns 0 if raftq can work on this host, else 5.
pub(super) fn run(args: &DoctorArgs) -> ExitCode {
    if args.allow_user_namespaces {
        return apparmor::install().map_or_else(
            |e| super::failed(&e),
            |file| {
                put(&format!("raftq may create user namespaces: loaded {}\n", file.display()));
                ExitCode::SUCCESS
            },
        );
    }
    let nodes = match args.rules.as_deref().map(|rules| nodes(rules, args)).transpose() {
        Ok(nodes) => nodes,
        Err(report) => {
            status::put(&report.render(false));
            return ExitCode::from(BAD_INPUT);
        }
    };
    let mut findings = doctor::examine(|| sched::become_urgent().name());
    findings.extend(nodes.iter().flat_map(|nodes| cluster(nodes)));
    let fit = !findings.iter().any(Finding::is_blocking);
    if args.json {
        put(&format!("{:#}\n", json!({ "fit": fit, "findings": findings })));
    } else if doctor::is_ordinary_user() && nodes.is_none() {
        put(&for_ordinary_user(findings));
    } else {
        put(&text(&findings, if fit { "raftq can work here" } else { NOT_YET }));
    }
    ExitCode::from(if fit { 0 } else { ENVIRONMENT })
}

fn nodes(rules: &Path, args: &DoctorArgs) -> Result<Vec<Node>, Report> {
    let inputs = Inputs::read(rules, args.cluster.as_deref(), &args.sets)?;
    // Only the nodes matter here, and an adapter may ask them who leads.
    Ok(Inputs { locator: Some(Names::new(false)), knows_leader: true, ..inputs }
        .compile()?
        .table
        .nodes)
}

/// Finds the nodes, and foreign rules that take their packets.
fn cluster(nodes: &[Node]) -> Vec<Finding> {
    let plan = match topology::plan(nodes) {
        Ok(plan) => plan,
        Err(t) => return vec![Finding::missing("cluster", t.message, &t.hint)],
    };
    let mut all = vec![Finding::ok("cluster", plan.reason)];
    all.extend(plan.sites.iter().filter(|site| site.shared).flat_map(|s| published(s, nodes)));
    let Some(flavour) = Flavour::found().ok().filter(|f| doctor::has_tables(*f)) else {
        return all;
    };
    for site in &plan.sites {
        let spec = Spec { site, nodes, chain: "RAFTQ", queue: 0 };
        match foreign_rules::warnings(&spec, flavour) {
            Ok(sentences) => all.extend(sentences.into_iter().map(|sentence| {
                Finding::missing("other programs' rules", sentence, "").optional()
            })),
            Err(e) => all.push(
                Finding::unknown("other programs' rules", e.to_string(), "sudo raftq doctor")
                    .optional(),
            ),
        }
    }
    all
}

/// Nodes at whose addresses a container runtime listens in their place: their own traffic does not
/// pass there.
fn published(site: &Site, nodes: &[Node]) -> Vec<Finding> {
    let ends = |id: &NodeId| (*id, nodes[usize::from(id.0)].endpoints.clone());
    let local = site.local.iter().map(ends).collect();
    let opened = site.ns.enter(|| Owners::open(local)).and_then(|opened| opened);
    // If raftq may not inspect processes, another check has already reported the missing
    // capability.
    let found = opened.and_then(|mut owners| owners.refresh()).unwrap_or_default();
    let finding = |(id, pids): (NodeId, Vec<u32>)| {
        let proxy = pids.into_iter().find_map(Proxy::of)?;
        let what = format!("node {}", nodes[usize::from(id.0)].name);
        let detail =
            format!("{proxy} listens at its address: packets between the nodes do not pass there");
        Some(Finding::missing(what, detail, &proxy.hint()))
    };
    found.nodes.into_iter().filter_map(finding).collect()
}

/// Only what experiments and tests need: everything else depends on root.
fn for_ordinary_user(mut findings: Vec<Finding>) -> String {
    findings.retain(|it| [doctor::WITHOUT_ROOT, "iptables", "ip"].contains(&it.what.as_str()));
    let works = findings.iter().all(|it| it.state == State::Ok);
    let summary = if works { "raftq demo, run and exec need no root here" } else { NOT_YET };
    text(&findings, summary) + "attaching to a running cluster needs root: sudo raftq doctor\n"
}

fn text(findings: &[Finding], summary: &str) -> String {
    let mut text = String::new();
    for finding in findings {
        let state = match (finding.state, finding.needed) {
            (State::Ok, _) => "ok",
            (State::Missing, true) => "MISSING",
            (State::Missing, false) => "note",
            (State::Unknown, _) => "untried",
        };
        let _ = writeln!(text, "{state:8} {}: {}", finding.what, finding.detail);
        if let Some(mend) = &finding.mend {
            let _ = writeln!(text, "         -> {mend}");
        }
    }
    text + summary + "\n"
}
