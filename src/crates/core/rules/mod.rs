//! Rule files: from YAML to a compiled [`Table`], with every error of a file at once.
//!
//! The steps from text to table, one file each:
//!
//! ```text
//! reading.rs     path to text (source.rs); a file that is too large is refused unread
//! document.rs    text to a tree whose values have their places (not_yaml.rs: usual mistakes)
//! parse.rs       tree to file.rs, the values as written (fields.rs, scalar.rs, values.rs,
//!                pattern.rs: single values; word.rs: words with a fixed meaning)
//! actions/       the actions of `do`, one file each
//! conditions/    the conditions of `where`
//! compile.rs     values as written to table.rs, the compiled form
//!                (spelling.rs: names as they were declared; cluster.rs, address.rs: nodes;
//!                groups.rs, sets.rs, reach.rs: node sets to links;
//!                binding.rs: words such as `leader` to nodes, when a rule becomes active;
//!                times.rs, phases.rs: times to window.rs;
//!                messages.rs: conditions on Raft; about.rs: their compiled form;
//!                random.rs, dist.rs: models of loss, distributions of delays;
//!                queue.rs: delays against the queue; preempt.rs: rules that never match)
//! matrix.rs      the table as text, json.rs: as JSON; schema.rs: the JSON schema for editors
//! ```
//!
//! Pure apart from `reading.rs`: no clock, no network, no privileges. For any text, the result is a
//! table or a [`Report`] with at least one error, never a panic, never a part of a table.

mod about;
mod actions;
mod address;
pub mod affected;
mod amounts;
pub mod binding;
mod clients;
mod cluster;
mod collected;
mod compile;
mod compiled;
mod conditions;
mod dist;
pub mod fields;
mod file;
mod filters;
mod forms;
mod groups;
mod holds;
mod json;
mod matrix;
mod messages;
mod parse;
mod pattern;
mod phases;
mod preempt;
mod process_action;
mod processes;
mod queue;
mod random;
mod reach;
mod reading;
mod roles;
pub mod scalar;
mod schema;
mod sets;
mod spelling;
mod spoken;
pub mod table;
mod times;
mod values;
mod window;

pub use crate::yaml::diagnostic::nearest;
pub use crate::yaml::diagnostic::{Diagnostic, FileId, Place, Report, Severity, Span};
pub use crate::yaml::source::Source;
pub use actions::host_faults;
pub use clients::Clients;
pub use dist::{DistError, DistTable, VALUES_MAX};
pub use groups::SetArg;
pub use json::table_json;
pub use matrix::{deeds, matrix, open_sides};
pub use random::{TABLE_SCALE, scaled};
pub use reading::SIZE_MAX;
pub use schema::schema;
pub use table::Table;
pub use values::At;

use crate::time::Nanos;
use crate::yaml::diagnostic::Sink;
use crate::yaml::document;
use compile::Given;
use fields::Reader;
use file::RuleFile;
use std::path::Path;

/// A table, and the warnings about it.
#[derive(Clone, Debug, PartialEq)]
pub struct Compiled {
    /// The table.
    pub table: Table,
    /// Warnings only.
    pub warnings: Report,
}

/// The inputs from which a table is compiled.
#[derive(Clone, Debug)]
pub struct Inputs {
    /// The rule file.
    pub rules: Source,
    /// A cluster file; its `cluster` replaces the one of the rule file, and its groups those
    /// of the same name.
    pub cluster: Option<Source>,
    /// The `--set` arguments; they replace groups of both files.
    pub sets: Vec<SetArg>,
    /// Whether raftq will know which node leads: then rules may name `leader` and the like. With a
    /// protocol in `cluster` it always does.
    pub knows_leader: bool,
    /// A seed that replaces the file's.
    pub seed: Option<u64>,
}

impl Inputs {
    /// Reads the files. The report names each that cannot be read.
    pub fn read(rules: &Path, cluster: Option<&Path>, sets: &[SetArg]) -> Result<Self, Report> {
        let cluster = cluster.map(Source::read).transpose();
        match (Source::read(rules), cluster) {
            (Ok(rules), Ok(cluster)) => {
                Ok(Self { rules, cluster, sets: sets.to_vec(), knows_leader: false, seed: None })
            }
            (rules, cluster) => {
                let wrong = [rules.err(), cluster.err()].into_iter().flatten().collect();
                Err(Report::without_place(wrong))
            }
        }
    }

    /// The same without rules: all packets pass until rules are loaded.
    pub fn without_rules(cluster: Option<&Path>, sets: &[SetArg]) -> Result<Self, Report> {
        let cluster = cluster.map(Source::read).transpose();
        let cluster = cluster.map_err(|wrong| Report::without_place(vec![wrong]))?;
        let rules = Source::new("no rules", "rules: []\n");
        Ok(Self { rules, cluster, sets: sets.to_vec(), knows_leader: false, seed: None })
    }

    /// Compiles. Returns either a whole table, or a report with every error.
    pub fn compile(self) -> Result<Compiled, Report> {
        self.compile_with(None, parse::rule_file)
    }

    /// Compiles the rule file of an experiment, in which rules may name the clients.
    pub fn compile_with_clients(self, clients: &Clients) -> Result<Compiled, Report> {
        self.compile_with(Some(clients), parse::rule_file)
    }

    /// The same if `rules` is a scenario, whose other keys are read elsewhere.
    pub fn compile_scenario(self, clients: &Clients) -> Result<Compiled, Report> {
        self.compile_with(Some(clients), parse::rules_among_other_keys)
    }

    fn compile_with(self, clients: Option<&Clients>, parse: Parse) -> Result<Compiled, Report> {
        let mut sink = Sink::default();
        let file = read_tree(&self.rules, FileId::Rules, parse, &mut sink);
        let cluster = match &self.cluster {
            Some(source) => {
                read_tree(source, FileId::Cluster, parse::cluster_file, &mut sink).map(Some)
            }
            None => Some(None),
        };
        let table = match (file, cluster) {
            (Some(file), Some(cluster)) => {
                let load = |path: &str| reading::dist(&self.rules, path);
                let (knows_leader, seed) = (self.knows_leader, self.seed);
                let given = Given { sets: &self.sets, knows_leader, seed, load: &load, clients };
                compile::table(file, cluster, &given, &mut sink)
            }
            _ => None,
        };
        let failed = sink.errors() > 0;
        let report = sink.into_report(std::iter::once(self.rules).chain(self.cluster).collect());
        match table {
            Some(table) if !failed => Ok(Compiled { table, warnings: report }),
            _ => Err(report),
        }
    }
}

type Parse = fn(&mut Reader<'_>, &document::Node) -> Option<RuleFile>;

fn read_tree(source: &Source, file: FileId, parse: Parse, sink: &mut Sink) -> Option<RuleFile> {
    let root = document::read(source.text(), file, sink)?;
    parse(&mut Reader::new(sink), &root)
}

/// Reads a duration as in rule files: `10s`, `1m30s`, `1.5s`. The error contains what is wrong and
/// what to write instead.
pub fn duration(text: &str) -> Result<Nanos, String> {
    scalar::duration(text).map_err(|refused| format!("{}: {}", refused.why, refused.help))
}

/// Reads a number of bytes as in rule files: `1500`, `64KiB`, `1MB`. The error contains what is
/// wrong and what to write instead.
pub fn size(text: &str) -> Result<u64, String> {
    scalar::size(text).map_err(|refused| format!("{}: {}", refused.why, refused.help))
}

/// Reads and compiles a rule file.
pub fn load(path: &Path, sets: &[SetArg]) -> Result<Compiled, Report> {
    Inputs::read(path, None, sets)?.compile()
}

/// Compiles the text of a rule file; `name` is its name in diagnostics.
pub fn compile(name: &str, text: &str, sets: &[SetArg]) -> Result<Compiled, Report> {
    let rules = Source::new(name, text);
    Inputs { rules, cluster: None, sets: sets.to_vec(), knows_leader: false, seed: None }.compile()
}
