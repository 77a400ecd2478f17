//! `raftq new`: writes commented files to start from.

mod protocol;

use super::bad_input;
use super::running::DeploymentArgs;
use raftq_common::Error;
use raftq_common::text::shown;
use raftq_control::status;
use raftq_core::rules::locator::Deployment;
use raftq_core::rules::{Inputs, Source};
use raftq_discover::names::Names;
use raftq_discover::survey::{self, Seen};
use raftq_harness::adapter::Adapter;
use raftq_nemesis::discovered::Found;
use raftq_nemesis::discovered::restarts::{ChosenBy, harm};
use raftq_nemesis::discovered::target::Target;
use raftq_nemesis::foreign::Foreign;
use raftq_results::commands::quoted;
use raftq_results::outcome::ENVIRONMENT;
use raftq_results::ownership;
use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

const RULES: &str = include_str!("new/rules.yaml");
const NO_LEADER: &str = "
# raftq cannot read the messages of these nodes. For `leader`, it has to ask them: --adapter NAME.
groups:
  victim: random

rules:
";
const UNLESS_TLS: &str =
    "  # Unless the peers use TLS, this checks Raft's invariants:\n  # protocol:";
const ABOUT_KILL: &str = "rules:
  # In a running cluster, `kill` needs containers, pods or units. Otherwise write `pause`.
";
const SCENARIO: &str = include_str!("new/scenario.yaml");

/// A system that needs so long to recover does not notice a short cut.
const SLOW: Duration = Duration::from_secs(30);

/// How clients call a system.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Client {
    Http,
    Grpc,
    Resp,
    Command,
}

impl Client {
    fn adapter(self) -> String {
        let operations = match self {
            Self::Http => include_str!("new/adapter/http.yaml"),
            Self::Grpc => include_str!("new/adapter/grpc.yaml"),
            Self::Resp => include_str!("new/adapter/resp.yaml"),
            Self::Command => include_str!("new/adapter/command.yaml"),
        };
        [include_str!("new/adapter/node.yaml"), operations].concat()
    }
}

/// Write a commented file to start from.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct NewArgs {
    #[command(subcommand)]
    what: FileKind,
}

#[derive(Clone, Debug, clap::Subcommand)]
enum FileKind {
    /// Rules for a running cluster; by default for the one on this host
    Rules {
        /// The file to write
        #[arg(default_value = "rules.yaml")]
        file: PathBuf,
        /// Ask the node at this URL for the members of the cluster
        #[arg(long, value_name = "URL", requires = "adapter")]
        attach: Vec<String>,
        /// Adapter for the system on this host, or at --attach: a name in adapters/, or a file
        #[arg(long, value_name = "NAME")]
        adapter: Option<String>,
        #[command(flatten)]
        deployment: DeploymentArgs,
        /// The nodes are on the hosts of this fleet: its URL, or `kubernetes`
        #[arg(long, value_name = "URL")]
        fleet: Option<String>,
    },
    /// An experiment
    Scenario {
        /// The file to write
        #[arg(default_value = "scenario.yaml")]
        file: PathBuf,
        /// The system to test [default: the one that runs on this host, or embedded]
        #[arg(long, value_name = "NAME")]
        adapter: Option<String>,
    },
    /// The adapter of your own Raft system
    Adapter {
        /// The file to write
        #[arg(default_value = "adapter.yaml")]
        file: PathBuf,
        /// How clients call it
        #[arg(long, value_name = "HOW", default_value = "http", ignore_case = true)]
        client: Client,
    },
    /// The description of its protocol, proposed from its messages
    Protocol(protocol::ProtocolArgs),
}

/// Writes the file, and prints what to do with it.
pub(super) fn run(args: &NewArgs) -> ExitCode {
    let mut flaw = None;
    let (file, text) = match &args.what {
        FileKind::Rules { file, .. } if file.exists() => (file, String::new()),
        FileKind::Rules { file, attach, adapter, deployment, fleet }
            if deployment.target(attach, false).is_named() =>
        {
            let target = deployment.target(attach, fleet.is_some());
            match for_deployment(adapter.as_deref(), &target) {
                Ok(text) => (file, text),
                Err(error) => return super::failed(&error),
            }
        }
        FileKind::Rules { file, adapter: None, .. } => (file, for_this_host(choose(None))),
        FileKind::Rules { file, attach, adapter: Some(adapter), .. } if attach.is_empty() => {
            let Some(seen) = choose(Some(adapter)) else {
                let adapter = shown(adapter);
                return bad_input(&format!(
                    "raftq: no containers of {adapter} run; use --attach\n"
                ));
            };
            (file, for_this_host(Some(seen)))
        }
        FileKind::Rules { file, attach, adapter: Some(adapter), deployment, fleet } => {
            let urls = attach.iter().flat_map(|url| ["--attach", url]);
            let options: Vec<_> = ["--adapter", adapter].into_iter().chain(urls).collect();
            match for_cluster(adapter, &deployment.target(attach, fleet.is_some())) {
                Ok(text) => (file, with_options(&text, &options)),
                Err(error) => return super::failed(&error),
            }
        }
        FileKind::Scenario { file, adapter } => match (choose(adapter.as_deref()), adapter) {
            (None, Some(adapter)) => {
                (file, with_adapter(adapter).replacen("rules:\n", ABOUT_KILL, 1))
            }
            (seen, _) => (file, scenario_for_this_host(seen.as_ref())),
        },
        FileKind::Adapter { file, client } => (file, client.adapter()),
        FileKind::Protocol(args) if args.file.exists() => (&args.file, String::new()),
        FileKind::Protocol(args) => match protocol::text(args) {
            Ok((text, own)) => {
                flaw = own;
                (&args.file, text)
            }
            Err(error) => return super::failed(&error),
        },
    };
    let text = match &args.what {
        FileKind::Rules { fleet: Some(fleet), .. } => with_options(&text, &["--fleet", fleet]),
        _ => text,
    };
    let name = file.display().to_string();
    ownership::expect_file(file);
    let written = File::create_new(file)
        .and_then(|mut file| file.write_all(text.replace("THIS_FILE", &name).as_bytes()));
    match written {
        Ok(()) if let Some(flaw) = flaw => {
            status::put(&format!("{name} is written, but only as a draft to correct\n"));
            super::failed(&flaw)
        }
        Ok(()) => {
            status::put(&format!("{name} is written; its first lines say how to use it\n"));
            ExitCode::SUCCESS
        }
        Err(e) if e.kind() == ErrorKind::AlreadyExists => {
            bad_input(&format!("raftq: {name} exists; name another file\n"))
        }
        Err(e) => {
            status::put(&format!("raftq: cannot write {name} ({e})\n"));
            ExitCode::from(ENVIRONMENT)
        }
    }
}

/// The first cluster in this host's containers that fits the adapter. Names those of other systems.
fn choose(adapter: Option<&str>) -> Option<Seen> {
    let all = survey::all();
    let chosen = all.iter().find(|seen| adapter.is_none_or(|name| seen.fits(name)))?;
    for other in all.iter().filter(|seen| adapter.is_none() && seen.adapter != chosen.adapter) {
        let name = other.adapter;
        status::put(&format!("raftq: there are also {other}; --adapter {name} chooses them\n"));
    }
    Some(chosen.clone())
}

/// The rules for a cluster that runs on this host, or else with addresses to replace.
fn for_this_host(seen: Option<Seen>) -> String {
    let seen = seen.map(|seen| {
        (seen.to_string(), seen.adapter, Target { nodes: seen.nodes(), ..Target::default() })
    });
    let own = || {
        let urls = vec![survey::etcd()?];
        Some((format!("the etcd at {}", urls[0]), "etcd", Target { urls, ..Target::default() }))
    };
    let Some((what, adapter, target)) = seen.or_else(own) else {
        if let Some((port, nodes)) = survey::peers_in_project(".") {
            let nodes = nodes.join(", ");
            status::put(&format!("raftq: found {}, connected at port {port}\n", shown(&nodes)));
            return with_cluster(&format!("cluster: {{ compose: ., port: {port} }}\n"), false);
        }
        status::put(
            "raftq: warning: found no cluster on this host; replace the example addresses in the \
             file, or use --adapter NAME --attach URL, or --compose . --port N\n",
        );
        return RULES.to_owned();
    };
    match for_cluster(adapter, &target) {
        Ok(text) => {
            status::put(&format!("raftq: found {what}\n"));
            text
        }
        Err(error) => {
            status::put(&format!("raftq: warning: the rules are not for {what}: {error}\n"));
            RULES.to_owned()
        }
    }
}

fn for_cluster(adapter: &str, target: &Target) -> Result<String, Error> {
    let adapter = Adapter::load(adapter).map_err(|e| Error::input(e.to_string()))?;
    let found = match target.find(&adapter, &Names::new(target.is_remote)) {
        Ok(found) => found,
        Err(error) => {
            let unasked =
                || Ok(with_cluster(&super::connect::section(target, &adapter, error)?, false));
            return through_kubectl(&adapter, target).map_or_else(unasked, Ok);
        }
    };
    Ok(for_found(&adapter, &found))
}

/// The rules for pods that this host reaches only through forwarded ports.
fn through_kubectl(adapter: &Adapter, target: &Target) -> Option<String> {
    let are_pods =
        target.deployment.as_ref().is_some_and(|it| !matches!(it, Deployment::Compose(_)));
    let remote =
        (are_pods && !target.is_remote).then(|| Target { is_remote: true, ..target.clone() })?;
    let found = remote.find(adapter, &Names::new(true)).ok()?;
    status::put(
        "raftq: no pod is reachable here, so the rules need `raftq fleet up --kubernetes`\n",
    );
    Some(with_options(&for_found(adapter, &found), &["--fleet", "kubernetes"]))
}

fn for_found(adapter: &Adapter, found: &Found) -> String {
    let of_program = found.nodes().and_then(|all| survey::adapter_of_node(all.first()?));
    let is_asked = of_program == Some(adapter.name()) && found.await_status().is_ok();
    let mut cluster = found.lasting_cluster();
    // Only the members of etcd show whether they use TLS, through which nothing could be read.
    if is_asked && adapter.name() != "etcd" {
        cluster = cluster.replace("  protocol:", UNLESS_TLS).replace("  group:", "  # group:");
    }
    with_cluster(&cluster, is_asked)
}

/// The rules for the containers or pods that the command line names.
fn for_deployment(adapter: Option<&str>, target: &Target) -> Result<String, Error> {
    let fitting = if adapter.is_none() && target.port.is_none() { target.adapter()? } else { None };
    match adapter.or(fitting) {
        Some(adapter) => for_cluster(adapter, target),
        None => Ok(with_cluster(&super::connect::as_section(&target.cluster(None)?), false)),
    }
}

/// Adds options to the command in the file's first lines.
fn with_options(rules: &str, options: &[&str]) -> String {
    let words: Vec<_> = options.iter().map(|it| quoted(it)).collect();
    rules.replace("--rules THIS_FILE", &format!("--rules THIS_FILE {}", shown(&words.join(" "))))
}

/// The rules, for a cluster that was found. If it `is_asked` later, `leader` needs no protocol.
fn with_cluster(cluster: &str, is_asked: bool) -> String {
    let (before, rest) = RULES.split_once("cluster:\n").expect("the file has a cluster");
    let (_, after) = rest.split_once("\n\n").expect("an empty line ends it");
    let text = format!("{before}{cluster}\n{after}");
    if is_asked || cluster.contains("protocol:") {
        return text;
    }
    // raftq cannot read its messages, and does not know which node leads.
    let first = first_node(cluster);
    let victim = first.as_ref().map_or("random".into(), |it| serde_json::json!(it).to_string());
    let name = serde_json::json!(format!("cut {} off", first.as_deref().unwrap_or("a node")));
    text.replace("[leader, rest]", "[victim, rest]")
        .replace("name: cut the leader off", &format!("name: {name}"))
        .replace("a follower, node: random 1 of followers", "a node, node: random")
        .replace("\nrules:\n", &NO_LEADER.replace("random", &victim))
}

/// The name of the first node in a `cluster` section.
fn first_node(cluster: &str) -> Option<String> {
    let (cluster, none) =
        (Some(Source::new("new", cluster)), Inputs::without_rules(None, &[]).ok()?);
    let table = Inputs { cluster, locator: Some(Names::new(false)), ..none }.compile().ok()?.table;
    Some(table.nodes.first()?.name.clone())
}

/// The scenario for a cluster that runs on this host, or else for `embedded`.
fn scenario_for_this_host(seen: Option<&Seen>) -> String {
    let seen = seen.map(|seen| (seen.adapter, seen.options(), seen.located()));
    let own = || Some(("etcd", format!("--attach {}", survey::etcd()?), Vec::new()));
    let Some((adapter, options, nodes)) = seen.or_else(own) else {
        if survey::is_in_project() {
            status::put(
                "raftq: warning: the scenario is not for this Compose project, in which no cluster \
                 fits a shipped adapter; `raftq new adapter` writes one to start from\n",
            );
        }
        return with_adapter("embedded");
    };
    let is_slow = match Adapter::load(adapter).and_then(|it| it.for_running_cluster()) {
        Ok(usable) => usable.recovers_within() >= SLOW,
        Err(error) => {
            status::put(&format!("raftq: warning: the scenario is not for {adapter}: {error}\n"));
            return with_adapter("embedded");
        }
    };
    let lost =
        |i| Foreign::default().loss(&nodes, i).or_else(|| harm(None, &nodes, i, ChosenBy::Raftq));
    let may_kill = !nodes.is_empty() && (0..nodes.len()).find_map(lost).is_none();
    let options = shown(&options);
    status::put(&format!("raftq: found {adapter}; `raftq run` uses it with {options}\n"));
    let running =
        format!("run THIS_FILE\n#   sudo raftq run THIS_FILE {options} --allow-process-faults\n");
    let size = format!("nodes: {}", nodes.len().max(3));
    let scenario = with_adapter(adapter).replace("nodes: 3", &size);
    for_running(&scenario, is_slow, may_kill).replacen("run THIS_FILE\n", &running, 1)
}

/// A scenario with a lighter load, and with faults that a running cluster notices and survives.
fn for_running(scenario: &str, is_slow: bool, may_kill: bool) -> String {
    let mut text = scenario.replace("rate: 300", "rate: 60");
    if is_slow {
        text = text.replace("for: 4s", "for: 20s").replace("at: 9s", "at: 30s");
    }
    if !may_kill {
        text = text.replace("killed", "paused").replace("kill", "pause");
        text = text.replace("started again after 2 s", "raftq could not undo a kill");
    }
    text
}

/// The scenario, for another system.
fn with_adapter(name: &str) -> String {
    // A JSON string is also a YAML string.
    let name = serde_json::Value::from(name).to_string();
    SCENARIO.replace("{ adapter: embedded,", &format!("{{ adapter: {name},"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_scenario::{Replacements, Scenario};
    use std::path::Path;

    fn compile(text: &str) -> usize {
        let inputs = Inputs {
            rules: Source::new("new", text),
            cluster: None,
            sets: Vec::new(),
            seed: None,
            knows_leader: false,
            earlier_groups: [].into(),
            locator: None,
        };
        let compiled = inputs.compile().unwrap_or_else(|report| panic!("{}", report.render(false)));
        assert!(compiled.warnings.is_empty(), "{}", compiled.warnings.render(false));
        compiled.table.nodes.len()
    }

    #[test]
    fn new_files_are_accepted() {
        assert_eq!(compile(RULES), 3);
        let found = "cluster:\n  protocol: etcd\n  nodes:\n    \"a\": \"10.0.0.1:1\"\n    \
                     \"b\": \"10.0.0.2:1\"\n";
        assert_eq!(compile(&with_cluster(found, false)), 2);
        assert_eq!(compile(&with_cluster(&found.replace("  protocol: etcd\n", ""), false)), 2);
        let scenario = Source::new("new", with_adapter("etcd:v3.5"));
        let replace = Replacements::default();
        let read = Scenario::from_source(scenario, Path::new("new"), &replace);
        let (scenario, warnings) = read.unwrap_or_else(|report| panic!("{}", report.render(false)));
        assert_eq!((scenario.adapter.as_str(), warnings.render(false).as_str()), ("etcd:v3.5", ""));
        let directory = tempfile::tempdir().expect("a directory");
        let adapter = directory.path().join("adapter.yaml");
        for client in <Client as clap::ValueEnum>::value_variants() {
            std::fs::write(&adapter, client.adapter()).expect("a file");
            let adapter = Adapter::load(&adapter.display().to_string()).expect("a valid adapter");
            assert_eq!(adapter.promises().len(), 2);
        }
    }
}
