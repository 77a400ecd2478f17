//! `raftq lint`: checks rule, scenario and adapter files without privileges, and prints what they
//! mean.

use raftq_bus::Access;
use raftq_common::text::shown;
use raftq_control::status;
use raftq_controller::Reach;
use raftq_core::rules::{self, Compiled, Diagnostic, Inputs, Report, SetArg, Source};
use raftq_discover::offline::Offline;
use raftq_experiment::{loads, repeat, verdict};
use raftq_harness::adapter::{Adapter, of_scenario};
use raftq_nemesis::allowed_faults::check_reach;
use raftq_nemesis::cluster_host::check_offered;
use raftq_results::outcome::BAD_INPUT;
use raftq_scenario::{Replacements, Scenario};
use serde_json::json;
use std::collections::HashSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

pub(super) use raftq_control::status::print as put;

/// Arguments of `raftq lint`.
#[derive(Clone, Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a switch of the command line")]
pub(super) struct LintArgs {
    /// Rule files, scenarios or adapters
    #[arg(
        required_unless_present_any = [
            "schema",
            "scenario_schema",
            "adapter_schema",
            "summary_schema",
            "repeat_schema",
        ],
        value_name = "RULES.yaml"
    )]
    pub(super) files: Vec<PathBuf>,
    /// Take `cluster` and `groups` from this file instead of the rule files
    #[arg(long, value_name = "FILE")]
    pub(super) cluster: Option<PathBuf>,
    /// Set the nodes of a group (repeatable)
    #[arg(long = "set", value_name = "NAME=NODE,...", value_parser = SetArg::parse)]
    pub(super) sets: Vec<SetArg>,
    /// Check that the rules would not disturb a fleet whose NATS server is at this URL (repeatable)
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(super) fleet: Vec<String>,
    /// Print diagnostics and tables as one JSON document
    #[arg(long)]
    pub(super) json: bool,
    /// Print the JSON schema of rule files
    #[arg(long, hide = true)]
    pub(super) schema: bool,
    /// Print the JSON schema of scenario files
    #[arg(long, hide = true)]
    pub(super) scenario_schema: bool,
    /// Print the JSON schema of adapter files
    #[arg(long, hide = true)]
    pub(super) adapter_schema: bool,
    /// Print the JSON schema of a run's summary.json
    #[arg(long, hide = true)]
    pub(super) summary_schema: bool,
    /// Print the JSON schema of repeat.json
    #[arg(long, hide = true)]
    pub(super) repeat_schema: bool,
}

/// Prints tables to stdout and diagnostics to stderr. Returns 0, or 4 if a file has an error.
pub(super) fn run(args: &LintArgs) -> ExitCode {
    if args.schema {
        return print(&rules::schema(), false);
    }
    if args.scenario_schema {
        return print(&raftq_scenario::schema(), false);
    }
    if args.adapter_schema {
        return print(&raftq_harness::adapter::schema(), false);
    }
    if args.summary_schema {
        return print(&verdict::schema(), false);
    }
    if args.repeat_schema {
        return print(&repeat::schema(), false);
    }
    // Compiled without roles, as `raftq --rules` does: a file that refers to the leader must also
    // define how the leader is found.
    let inputs: Vec<Result<Inputs, Report>> = args
        .files
        .iter()
        .map(|path| Inputs::read(path, args.cluster.as_deref(), &args.sets))
        .collect();
    let concerned = concerned(&args.sets, &inputs);
    let access = Access { urls: args.fleet.clone(), ..Access::default() };
    let rules = |compiled: Compiled| {
        if !args.fleet.is_empty()
            && let Err(refusal) = raftq_fleet::check(&compiled.table, &access, None)
        {
            let error = Diagnostic::error(refusal.message).help(refusal.hint);
            return Err(Report::without_place(vec![error]));
        }
        Ok(Valid::Rules(Box::new(compiled)))
    };
    let compile = |path: &Path, inputs: Inputs| {
        let sets = inputs.sets.iter().filter(|set| {
            !concerned.contains(set.name()) || inputs.rules.text().contains(set.name())
        });
        let sets = sets.cloned().collect();
        if is_adapter(&inputs.rules) {
            return load(path).map(Valid::Adapter);
        }
        if raftq_scenario::is_scenario(&inputs.rules) {
            return rehearse(inputs.rules, path, sets).and_then(rules);
        }
        compile_offline(&Inputs { sets, ..inputs }).and_then(attachable).and_then(rules)
    };
    let files = args.files.iter().map(PathBuf::as_path);
    let results: Vec<(&Path, Result<Valid, Report>)> = files
        .zip(inputs)
        .map(|(path, inputs)| (path, inputs.and_then(|inputs| compile(path, inputs))))
        .collect();
    let failed = results.iter().any(|(_, result)| result.is_err());
    if args.json {
        let files = results.iter().map(|(path, result)| file_json(path, result));
        status::print_json(&format!("{:#}\n", files.collect::<serde_json::Value>()));
        return code(failed);
    }
    let color = status::color();
    let mut out = String::new();
    for (path, result) in &results {
        if result.is_ok() && !out.is_empty() {
            out.push('\n');
        }
        let report = match result {
            Ok(Valid::Rules(compiled)) => {
                let table = rules::matrix(&compiled.table);
                let _ = write!(out, "{}: {table}", path.display());
                &compiled.warnings
            }
            Ok(Valid::Adapter(operations)) => {
                let _ = writeln!(out, "{}: an adapter that offers {operations}", path.display());
                continue;
            }
            Err(report) => report,
        };
        if !report.is_empty() {
            status::put_painted(&format!("{}\n", report.render(color)));
        }
    }
    print(&out, failed)
}

/// Compiles rules without asking Kubernetes, for the smallest usual number of pods that fits them.
fn compile_offline(inputs: &Inputs) -> Result<Compiled, Report> {
    let cluster = inputs.cluster.as_ref().map_or("", Source::text);
    let text = format!("{}\n{cluster}\n{:?}", inputs.rules.text(), inputs.sets);
    let compile = |pods| {
        let offline = Arc::new(Offline::new(&text, pods));
        let inputs = Inputs { locator: Some(Arc::<Offline>::clone(&offline)), ..inputs.clone() };
        // A shipped adapter may ask containers who leads.
        let if_asked = || {
            let compiled = Inputs { knows_leader: true, ..inputs.clone() }.compile().ok()?;
            let is_asked = compiled.table.requires_steady_state
                && compiled.table.nodes.iter().all(|node| node.container().is_some());
            is_asked.then_some(compiled)
        };
        (
            inputs.clone().compile().or_else(|report| if_asked().ok_or(report)),
            offline.assumed().map(|pods| pods.join(", ")),
        )
    };
    let mut first = compile(3);
    if matches!(first, (Err(_), Some(_))) {
        first = [5, 7].into_iter().map(compile).find(|it| it.0.is_ok()).unwrap_or(first);
    }
    if let Some(pods) = first.1 {
        status::put(&format!("raftq: assuming the pods {}; lint asks no cluster\n", shown(&pods)));
    }
    first.0
}

/// Refuses faults of disks, which a cluster that is running already cannot have.
fn attachable(compiled: Compiled) -> Result<Compiled, Report> {
    let of_hosts = compiled.table.faults.iter().filter(|fault| fault.host.is_some());
    let refused =
        of_hosts.filter_map(|it| check_reach(Reach::Signals, std::slice::from_ref(it)).err());
    let errors: Vec<_> = refused.map(|it| Diagnostic::error(it.message).help(it.hint)).collect();
    if errors.is_empty() { Ok(compiled) } else { Err(Report::without_place(errors)) }
}

/// A file without errors.
enum Valid {
    Rules(Box<Compiled>),
    /// With its operations, for people.
    Adapter(String),
}

/// Whether a text is an adapter. No other file has these keys.
fn is_adapter(source: &Source) -> bool {
    let keys = ["node:", "operations:", "extends:"];
    source.text().lines().any(|line| keys.iter().any(|key| line.starts_with(key)))
}

fn load(path: &Path) -> Result<String, Report> {
    let adapter = Adapter::load(&path.display().to_string())
        .map_err(|e| Report::without_place(vec![Diagnostic::error(e.to_string())]))?;
    let names = adapter.promises().into_keys().map(|one| format!("{one:?}").to_lowercase());
    let names: Vec<_> = names.collect();
    Ok(if names.is_empty() { "no operation".into() } else { names.join(", ") })
}

/// Compiles the rules of a scenario for the nodes that it will start.
fn rehearse(scenario: Source, path: &Path, sets: Vec<SetArg>) -> Result<Compiled, Report> {
    let replace = Replacements { sets, ..Replacements::default() };
    let (mut scenario, _) = Scenario::from_source(scenario, path, &replace)?;
    scenario.adapter = of_scenario(&scenario.adapter, path);
    let adapter = scenario.load_adapter().map_err(|e| scenario.refuse_adapter(&e.to_string()))?;
    scenario.check_adapter(&adapter)?;
    let compiled = scenario.rehearse(adapter.protocol())?;
    // No error, since `run` may get another adapter.
    let of_loads =
        scenario.loads.iter().filter_map(|load| loads::check_offered(&adapter, load).err());
    for why in of_loads.chain(check_offered(&compiled.table, &adapter).err()) {
        let text = format!("{}: {why}", path.display());
        status::put(&format!("raftq: warning: {}\n", shown(&text)));
    }
    Ok(compiled)
}

/// The groups of `--set` that some file mentions. Other files among many need not use them;
/// a group that no file mentions is misspelt, and is reported for each.
fn concerned<'a>(sets: &'a [SetArg], inputs: &[Result<Inputs, Report>]) -> HashSet<&'a str> {
    let mentions =
        |name: &str| inputs.iter().flatten().any(|inputs| inputs.rules.text().contains(name));
    sets.iter().map(SetArg::name).filter(|name| mentions(name)).collect()
}

fn file_json(path: &Path, result: &Result<Valid, Report>) -> serde_json::Value {
    let (table, diagnostics) = match result {
        Ok(Valid::Rules(compiled)) => {
            (Some(rules::table_json(&compiled.table)), compiled.warnings.json())
        }
        Ok(Valid::Adapter(_)) => (None, json!([])),
        Err(report) => (None, report.json()),
    };
    json!({ "file": path.display().to_string(), "diagnostics": diagnostics, "table": table })
}

fn print(text: &str, failed: bool) -> ExitCode {
    status::print(text);
    code(failed)
}

fn code(failed: bool) -> ExitCode {
    if failed { ExitCode::from(BAD_INPUT) } else { ExitCode::SUCCESS }
}
