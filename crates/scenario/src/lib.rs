//! Scenario files: a whole experiment in one text, with every error of it at once.
//!
//! A scenario contains the system and its size, what clients do, the rules that disturb the system,
//! and what is checked. Its rules are in the same file or in one of their own. They may name the
//! nodes n1, n2 and so on, since raftq starts them. Scenarios are read by the same code as rule
//! files (`yaml/reader.rs`), so that every mistake is shown with its line, all at once.
//!
//! `file.rs` has the values as written, `parse.rs` reads them; [`Scenario`] is their meaning.
//! `tree.rs` gives them to programs that change scenarios. `schema.rs` describes them for editors.

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

mod file;
mod find;
mod limits;
mod members;
mod parse;
mod program;
mod schema;
mod situation;
mod tree;

use file::{CheckWord, RulesAt, ScenarioFile};
use raftq_common::check::CheckName;
use raftq_common::host_fault::FileSystem;
use raftq_common::time::Nanos;
use raftq_core::packet::Endpoint;
use raftq_core::rules::table::{CLIENTS, Fault, Node, Place, ProcessAction, Window};
use raftq_core::rules::values::scalar;
use raftq_core::rules::{
    Clients, Compiled, Inputs, Probe, RandomGroups, Report, SetArg, Source, Table,
};
use raftq_core::wire::{Protocol, protocols};
use raftq_core::yaml::diagnostic::{Diagnostic, FileId, Sink, Span};
use raftq_core::yaml::document;
use raftq_core::yaml::reader::Reader;
use raftq_harness::adapter::{Adapter, SMALL_LOG};
use raftq_harness::clients::Sticky;
use raftq_harness::history::Function;
use raftq_harness::workloads::{Settings, Workload};
use serde_json::{Map, Value, json};
use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

pub use file::{CountedFrom, ElectionLimits, TopologyWord};
pub use find::Find;
pub use schema::schema;
pub use situation::Situation;

/// Limit of nodes that raftq starts: each needs an address, and two cores must carry the network.
pub const NODES_MAX: u32 = 30;

/// Limit of clients: each has a thread.
pub const CLIENTS_MAX: u32 = 5_000;

/// An experiment: what to start, what to do to it, and what to check.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The file's name without its extension.
    pub name: String,
    /// One sentence that describes it.
    pub about: Option<String>,
    /// The adapter, with its variant if any: `etcd`, `etcd:serializable`.
    pub adapter: String,
    /// The variant that the file names, also if another adapter has replaced it.
    variant: Option<String>,
    /// The binary of the nodes, in place of the adapter's.
    pub program: Option<String>,
    /// The variant that upgraded nodes are started with.
    pub upgrade_to: Option<String>,
    /// The Raft group whose roles and events the rules mean.
    pub group: Option<String>,
    /// The nodes whose packets need not be seen.
    pub optional: Vec<String>,
    /// The protocol, in place of the adapter's.
    pub protocol: Option<Protocol>,
    /// The file with the protocol for an adapter that has none.
    pub default_protocol: Option<PathBuf>,
    /// The bug that it shows.
    pub find: Option<Find>,
    /// How many nodes.
    pub nodes: u32,
    /// Where they run.
    pub topology: TopologyWord,
    /// The file system of each node, if it asks for one of its own.
    pub disk: Option<FileSystem>,
    /// Whether that disk is synced once its node has started for the first time.
    pub sync_after_start: bool,
    /// Further arguments of every node.
    pub args: Vec<String>,
    /// The values that it chooses for settings of its adapter.
    pub settings: raftq_harness::adapter::ChosenSettings,
    /// The nodes that are no voters.
    pub members: Vec<members::Member>,
    /// Seed of all random decisions.
    pub seed: u64,
    /// What clients do. All loads run at the same time.
    pub loads: Vec<Load>,
    /// How long clients run before the rules' clock starts.
    pub warm_up: Nanos,
    /// How long the fault phase takes; `None`: until the last rule has ended.
    pub lasts: Option<Nanos>,
    /// How long clients continue afterwards.
    pub settle: Nanos,
    /// The checks that it names. Each of them has to be made.
    pub checks: Vec<CheckName>,
    /// Whether the usual checks are made, too, as far as they apply.
    pub default_checks: bool,
    /// What has to happen, or the run is undecided.
    pub require: Vec<Situation>,
    /// The limits of the check `elections`, if that is asked for.
    pub elections: Option<ElectionLimits>,
    /// Limit of the time from healing until writes succeed again.
    pub recovers_within: Nanos,
    /// Whether the user has written that limit.
    sets_recovery_limit: bool,
    /// Limit of the time without a successful write; `None`: measured in the warm-up.
    pub available_within: Option<Nanos>,
    /// The limit of the check `progress`, if that is asked for.
    pub progress_within: Option<Nanos>,
    /// The user's probe: that of the scenario, or else that of its rule file.
    pub probe: Option<Probe>,
    /// The place of the adapter in the file, unless the command line replaces it.
    adapter_at: Option<Span>,
    settings_at: Option<Span>,
    lasts_at: Option<Span>,
    source: Source,
    rules: RulesAt,
    /// The rule file as it was when the scenario was loaded: later changes do not affect a run.
    rule_file: Option<Source>,
    sets: Vec<SetArg>,
    /// The names of the nodes, if they run already.
    names: Vec<String>,
    clients: Clients,
}

/// What a number of clients do.
#[derive(Clone, Debug)]
pub struct Load {
    /// The place of its workload in the file, for errors.
    pub at: Option<Span>,
    /// Which workload.
    pub workload: &'static dyn Workload,
    /// How many clients.
    pub clients: u32,
    /// Calls per second of all clients together; `None`: as fast as answers come.
    pub rate: Option<u32>,
    /// Different keys in use at a time.
    pub keys: u32,
    /// Exponent of Zipf's law; 0 for a uniform distribution.
    pub skew: f64,
    /// Weights by function; empty for the workload's defaults.
    pub mix: Vec<(Function, u32)>,
    /// Pause between a client's operations.
    pub think: Nanos,
    /// The time after which a client gives up an operation.
    pub timeout: Nanos,
    /// Which clients stay with their node after a failure.
    pub sticky: Sticky,
    /// The number of operations after which a new key replaces a key; limits the cost of checks.
    pub per_key: u32,
    /// Values are filled up to this many bytes.
    pub value_size: u32,
    /// The values of the workload's own keys, defaults included.
    pub settings: Settings,
}

/// Values of the command line that replace those of the file.
#[derive(Clone, Debug, Default)]
pub struct Replacements {
    /// `--adapter`.
    pub adapter: Option<String>,
    /// `--program`.
    pub program: Option<String>,
    /// `--nodes`.
    pub nodes: Option<u32>,
    /// `--topology`.
    pub topology: Option<TopologyWord>,
    /// `--seed`.
    pub seed: Option<u64>,
    /// `--node-arg`, added to the file's.
    pub args: Vec<String>,
    /// `--set`.
    pub sets: Vec<SetArg>,
    /// The names of the nodes of a cluster that runs already.
    pub names: Vec<String>,
    /// The scenario's name, if its file has another name by now.
    pub name: Option<String>,
    /// The rule file, if it is somewhere else by now.
    pub rules: Option<PathBuf>,
}

fn read(path: &Path) -> Result<Source, Report> {
    Source::read(path).map_err(|wrong| Report::without_place(vec![wrong]))
}

/// A file that a scenario names: from the working directory, or else from the scenario's.
fn near(scenario: &Path, name: &str) -> PathBuf {
    let both = [PathBuf::from(name), scenario.with_file_name("").join(name)];
    both.iter().find_map(|path| path.canonicalize().ok()).unwrap_or_else(|| name.into())
}

/// Whether a text is a scenario and not a rule file: only a scenario has clients or an adapter.
#[must_use]
pub fn is_scenario(source: &Source) -> bool {
    let root = document::read(source.text(), FileId::Rules, &mut Sink::default());
    root.is_some_and(|root| parse::is_scenario(&root))
}

/// The `groups` of a cluster file, by which rules for `n1`, `n2` and so on fit these nodes.
#[must_use]
pub fn aliases(names: &[String]) -> String {
    let all = names.iter().enumerate().map(|(i, name)| (format!("n{}", i + 1), json!([name])));
    let free: Map<String, Value> = all.filter(|(alias, _)| !names.contains(alias)).collect();
    if free.is_empty() { String::new() } else { format!("groups: {}\n", Value::from(free)) }
}

fn clients(at: &[SocketAddr], place: Place) -> Node {
    Node { name: CLIENTS.into(), endpoints: at.iter().copied().map(Endpoint::new).collect(), place }
}

impl Scenario {
    /// Reads a scenario file, and compiles its rules for nodes that do not run yet. Fails with a
    /// report of every error; otherwise the report has warnings about the rules.
    pub fn load(path: &Path, replace: &Replacements) -> Result<(Self, Report), Report> {
        Self::from_source(read(path)?, path, replace)
    }

    /// The same for a file that was read already, since a pipe can be read only once.
    pub fn from_source(
        source: Source,
        path: &Path,
        replace: &Replacements,
    ) -> Result<(Self, Report), Report> {
        let mut scenario = Self::read(source, path, replace)?;
        scenario.sets.clone_from(&replace.sets);
        scenario.rule_file = scenario.rules_file().map(|path| read(path)).transpose()?;
        scenario.rehearsed()
    }

    /// The adapter that a scenario names, or that replaces it.
    pub fn adapter_in(
        source: &Source,
        path: &Path,
        replace: &Replacements,
    ) -> Result<String, Report> {
        Self::read(source.clone(), path, replace).map(|scenario| scenario.adapter)
    }

    /// Loads its adapter.
    pub fn load_adapter(&self) -> raftq_common::Result<Adapter> {
        let adapter = Adapter::load(&self.adapter)?.with_program(self.program.as_deref())?;
        let own = self.protocol.or(adapter.protocol());
        let file = self.default_protocol.as_deref().filter(|_| own.is_none());
        let default = file.map(raftq_core::rules::protocol_in).transpose()?;
        Ok(adapter.with_protocol(own.or(default)))
    }

    /// Refuses a scenario without clients for a system that can have some, and a size of the
    /// cluster or a setting that the system does not have.
    pub fn check_adapter(&self, adapter: &Adapter) -> Result<(), Report> {
        let size = adapter.size_near(self.nodes as usize);
        if self.loads.is_empty() && adapter.promises().len() > 1 {
            Err(self.refuse_rule("a scenario needs `load`", "write `load: { workload: register }`"))
        } else if size != self.nodes as usize && self.names.is_empty() {
            let why = format!("this adapter has no cluster of {} nodes", self.nodes);
            Err(self.refuse_rule(&why, &format!("pass --nodes {size}, or see `node.sizes`")))
        } else if let Err(wrong) = adapter.clone().with_settings(&self.settings) {
            Err(self.refuse(self.settings_at, &wrong.message, &wrong.hint))
        } else {
            self.check_member_calls(adapter)
        }
    }

    /// A warning if the file asks for frequent snapshots, and its adapter was replaced by one that
    /// offers them, but is not asked to.
    #[must_use]
    pub fn lost_small_log(&self, adapter: &Adapter) -> Option<String> {
        let has_it = |name: &str| name.split(':').any(|it| it == SMALL_LOG);
        let is_lost = self.variant.as_deref().is_some_and(has_it) && !has_it(&self.adapter);
        (is_lost && adapter.variants().any(has_it)).then(|| {
            format!(
                "--adapter has replaced the scenario's variant, so the run may have no snapshot; \
                 pass --adapter {}:{SMALL_LOG}",
                self.adapter
            )
        })
    }

    /// The same with another seed, from the files as they were read.
    pub fn with_seed(&self, seed: u64) -> Result<(Self, Report), Report> {
        Self { seed, ..self.clone() }.rehearsed()
    }

    /// The same with running clients: their address with each port that they may call, and their
    /// network namespace.
    #[must_use]
    pub fn with_clients(self, at: &[SocketAddr], netns: &Path) -> Self {
        let node = clients(at, Place::Netns(netns.display().to_string()));
        Self { clients: Clients { node, always: true }, ..self }
    }

    fn rehearsed(mut self) -> Result<(Self, Report), Report> {
        let rehearsal = self.rehearse(Some(protocols::MOST_GENERAL))?;
        self.fits(&rehearsal.table)?;
        self.check_members(&rehearsal.table)?;
        self.probe = self.probe.or(rehearsal.table.probe);
        let upgrades = |fault: &&Fault| {
            matches!(fault.action, ProcessAction::Upgrade | ProcessAction::Downgrade)
        };
        if let Some(fault) =
            rehearsal.table.faults.iter().find(upgrades).filter(|_| self.upgrade_to.is_none())
        {
            let why = format!("the rule `{}` needs a second release", fault.name);
            return Err(
                self.refuse_rule(&why, "name its variant in `cluster`, as in `upgrade_to: v3.5`")
            );
        }
        Ok((self, rehearsal.warnings))
    }

    /// Compiles its rules for nodes that do not run yet and use this protocol.
    pub fn rehearse(&self, protocol: Option<Protocol>) -> Result<Compiled, Report> {
        self.compile(&self.imagined_cluster(protocol))
    }

    /// Refuses rules for which the fault phase is too short.
    fn fits(&self, table: &Table) -> Result<(), Report> {
        let Some(lasts) = self.lasts else { return Ok(()) };
        let rules = table.rules.iter().map(|rule| match rule.on {
            None => (&rule.name, rule.window, rule.window.end()),
            // It is unknown when the event happens, but not before the phase begins.
            Some(on) => {
                let at = rule.window.at + on.after;
                (&rule.name, Window { at, ..Window::ALWAYS }, Nanos::MAX)
            }
        });
        let faults = table
            .faults
            .iter()
            .map(|fault| (&fault.name, fault.window, fault.window.end_of_fault(fault.action)));
        let mut sink = Sink::default();
        // A rule that waits to be switched on may become active at any time.
        let timed = rules.chain(faults).filter(|(_, window, _)| !window.by_switch());
        for (name, window, end) in timed {
            let (over, phase) = (scalar::show(end), scalar::show(lasts));
            let (why, help) = if window.at >= lasts {
                let begins = scalar::show(window.at);
                let why = format!("the rule `{name}` starts at {begins}, after the end of {phase}");
                (
                    why,
                    "make `lasts` longer, or leave it out: the phase then ends with the last rule",
                )
            } else if end < Nanos::MAX && end > lasts {
                let why = format!("the rule `{name}` ends at {over}, after the end of {phase}");
                (
                    why,
                    "make `lasts` longer, or leave the rule's `for` out: it then ends with the \
                     phase",
                )
            } else {
                continue;
            };
            let wrong = Diagnostic::error(why).help(help).field("lasts");
            sink.push(match self.lasts_at {
                Some(span) => wrong.at(span),
                None => wrong,
            });
        }
        match sink.errors() {
            0 => Ok(()),
            _ => Err(sink.into_report(vec![self.source.clone()])),
        }
    }

    fn read(source: Source, path: &Path, replace: &Replacements) -> Result<Self, Report> {
        let mut sink = Sink::default();
        let file = document::read(source.text(), FileId::Rules, &mut sink).and_then(|root| {
            let mut reader = Reader::new(&mut sink);
            reader.source = Some(&source);
            parse::scenario(&mut reader, &root)
        });
        match file {
            Some(file) if sink.errors() == 0 => Ok(Self::meant(file, source, path, replace)),
            _ => Err(sink.into_report(vec![source])),
        }
    }

    fn meant(file: ScenarioFile, source: Source, path: &Path, replace: &Replacements) -> Self {
        let cluster = file.cluster;
        let (adapter, program) = cluster.adapter_and_program(path, replace);
        let mut args: Vec<String> = cluster.args.into_iter().map(|arg| arg.value).collect();
        args.extend(replace.args.iter().cloned());
        let rules = match file.rules {
            RulesAt::File(_) if replace.rules.is_some() => {
                RulesAt::File(replace.rules.clone().unwrap_or_default())
            }
            // Relative to the scenario, so that both files can be moved together.
            RulesAt::File(name) => {
                RulesAt::File(path.parent().unwrap_or_else(|| Path::new("")).join(name))
            }
            RulesAt::Here => RulesAt::Here,
        };
        let or = |at: Option<file::Duration>, default: Nanos| at.map_or(default, |at| at.value);
        Self {
            name: replace.name.clone().unwrap_or_else(|| {
                path.file_stem().map_or("run".into(), |s| s.to_string_lossy().into_owned())
            }),
            about: file.about.map(|about| about.value),
            adapter_at: replace.adapter.is_none().then_some(cluster.adapter.span),
            adapter,
            program,
            variant: cluster.variant,
            nodes: replace.nodes.unwrap_or(cluster.nodes),
            topology: replace.topology.unwrap_or(cluster.topology),
            args,
            settings: cluster.settings,
            settings_at: cluster.settings_at,
            members: cluster.members,
            disk: cluster.disk,
            sync_after_start: cluster.sync_after_start,
            upgrade_to: cluster.upgrade_to,
            group: cluster.group,
            protocol: cluster.protocol,
            default_protocol: cluster.default_protocol.map(|name| near(path, &name)),
            find: file.find,
            optional: cluster.optional,
            progress_within: file.progress_within,
            seed: replace.seed.unwrap_or(file.seed),
            loads: file.loads,
            warm_up: or(file.warm_up, Nanos::from_secs(1)),
            lasts_at: file.lasts.map(|at| at.span),
            lasts: file.lasts.map(|at| at.value),
            settle: or(file.settle, Nanos::from_secs(3)),
            default_checks: file.checks.is_empty() || file.checks.contains(&CheckWord::Default),
            checks: file.checks.iter().filter_map(|word| word.named()).collect(),
            require: file.require,
            elections: file.elections,
            recovers_within: or(file.recovers_within, Nanos::from_secs(10)),
            sets_recovery_limit: file.recovers_within.is_some()
                && !limits::is_default_of_hunt(source.text()),
            available_within: file.available_within.map(|at| at.value),
            probe: file.probe,
            source,
            rules,
            rule_file: None,
            sets: Vec::new(),
            names: replace.names.clone(),
            // Until they run, as in `imagined_cluster`.
            clients: Clients {
                node: clients(&[(Ipv4Addr::new(10, 77, 0, 200), 2379).into()], Place::Unsaid),
                always: false,
            },
        }
    }

    /// Compiles the rules for a cluster, given as the text of a cluster file.
    pub fn compile(&self, cluster: &str) -> Result<Compiled, Report> {
        self.compile_after(cluster, RandomGroups::new())
    }

    /// Compiles the rules to replace those that have these random groups.
    pub fn compile_after(&self, cluster: &str, groups: RandomGroups) -> Result<Compiled, Report> {
        match &self.rules {
            RulesAt::File(path) => {
                let rules = self.rule_file.clone().map_or_else(|| read(path), Ok)?;
                self.compile_other(rules, cluster, groups)
            }
            RulesAt::Here => {
                let inputs = self.inputs(self.source.clone(), cluster, groups);
                inputs.compile_scenario(&self.clients).map(|it| self.with_members(it))
            }
        }
    }

    /// Compiles the rules of another file for such a cluster.
    pub fn compile_other(
        &self,
        rules: Source,
        cluster: &str,
        groups: RandomGroups,
    ) -> Result<Compiled, Report> {
        let inputs = self.inputs(rules, cluster, groups);
        inputs.compile_with_clients(&self.clients).map(|it| self.with_members(it))
    }

    fn inputs(&self, rules: Source, cluster: &str, earlier_groups: RandomGroups) -> Inputs {
        let group = self.group.as_deref().map(Value::from);
        let group = group.map_or(String::new(), |group| format!("  group: {group}\n"));
        let optional = (!self.optional.is_empty()).then(|| Value::from(self.optional.clone()));
        let optional = optional.map_or(String::new(), |nodes| format!("  optional: {nodes}\n"));
        let cluster = [&aliases(&self.names), cluster, &group, &optional].concat();
        let cluster = Some(Source::new("the cluster of this run", cluster));
        Inputs {
            rules,
            cluster,
            sets: self.sets.clone(),
            knows_leader: true,
            seed: Some(self.seed),
            earlier_groups,
            locator: None,
        }
    }

    /// The cluster as it will be, to compile rules before anything is started.
    fn imagined_cluster(&self, protocol: Option<Protocol>) -> String {
        let mut yaml = String::from("cluster:\n");
        if let Some(protocol) = protocol {
            let _ = writeln!(yaml, "  protocol: {}", protocol.yaml());
        }
        yaml.push_str("  nodes:\n");
        for i in 1..=self.nodes as usize {
            let name = self.names.get(i - 1).map_or(format!("n{i}"), |name| format!("{name:?}"));
            let _ = writeln!(yaml, "    {name}: 10.77.0.{i}:2380");
        }
        yaml
    }

    /// The name of the node with this index.
    #[must_use]
    pub fn node_name(&self, node: usize) -> String {
        self.names.get(node).cloned().unwrap_or_else(|| format!("n{}", node + 1))
    }

    /// Whether a check limits every time without a successful write.
    #[must_use]
    pub fn limits_outages(&self) -> bool {
        self.checks.contains(&CheckName::Available)
            || self.available_within.or(self.progress_within).is_some()
    }

    /// The files of this experiment, to be stored with its result: the name and the text of each.
    #[must_use]
    pub fn texts(&self) -> Vec<(&'static str, String)> {
        let mut texts = vec![("scenario.yaml", self.source.text().to_owned())];
        let rules = self.rule_file.as_ref().map(|rules| rules.text().to_owned());
        texts.extend(rules.map(|text| ("rules.yaml", text)));
        texts
    }

    /// The rule file, if the rules are not in the scenario.
    #[must_use]
    pub fn rules_file(&self) -> Option<&PathBuf> {
        match &self.rules {
            RulesAt::File(path) => Some(path),
            RulesAt::Here => None,
        }
    }

    /// An error about a load, in the same form as errors about the scenario's lines.
    #[must_use]
    pub fn refuse_load(&self, load: &Load, why: &str, help: &str) -> Report {
        self.refuse(load.at, why, help)
    }

    /// The same about the adapter.
    #[must_use]
    pub fn refuse_adapter(&self, why: &str) -> Report {
        self.refuse(
            self.adapter_at,
            why,
            "set it with `adapter:` in the scenario, or with --adapter",
        )
    }

    /// The same about a rule that the adapter cannot perform.
    #[must_use]
    pub fn refuse_rule(&self, why: &str, help: &str) -> Report {
        self.refuse(self.adapter_at, why, help)
    }

    /// The same about a fault: at the first line with its name, or else with its action.
    #[must_use]
    pub fn refuse_fault(&self, fault: Option<&Fault>, why: &str, help: &str) -> Report {
        let find = |words: String| {
            let start = u32::try_from(self.source.text().find(&words)?).ok()?;
            Some(Span { start, end: start + u32::try_from(words.len()).ok()?, ..self.adapter_at? })
        };
        let at = |it: &Fault| {
            find(format!("name: {}", it.name)).or_else(|| find(format!("do: {}", it.action.name())))
        };
        self.refuse(fault.and_then(at), why, help)
    }

    fn refuse(&self, at: Option<Span>, why: &str, help: &str) -> Report {
        let Some(span) = at else {
            let message = format!("{}: {why}", self.source.name());
            return Report::without_place(vec![Diagnostic::error(message).help(help)]);
        };
        let mut sink = Sink::default();
        sink.push(Diagnostic::error(why).at(span).help(help));
        sink.into_report(vec![self.source.clone()])
    }
}

#[cfg(test)]
mod tests;
