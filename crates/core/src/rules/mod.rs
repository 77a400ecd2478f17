//! Rule files: from YAML to a compiled [`Table`], with every error of a file at once.
//!
//! Each directory uses only those above it in this list:
//!
//! ```text
//! model/        small types that rules are made of
//! values/       reads single values of a file
//! actions/      the actions of `do`, one file each; conditions/: those of `where`
//! table/        the compiled form, and when each rule is active
//! locator.rs    how nodes are found that are given by name
//! file/         the values as written: their parser and their JSON schema
//! compile/      values as written to the table
//! output/       the table as text and as JSON
//! ```
//!
//! Pure apart from `load.rs`: no clock, no network, no privileges. For any text, the result is a
//! table or a [`Report`] with at least one error, never a panic, never a part of a table.

mod actions;
mod compile;
mod conditions;
mod file;
mod load;
pub mod locator;
pub(crate) mod model;
pub(crate) mod output;
pub mod table;
pub mod values;

pub use crate::yaml::diagnostic::{Diagnostic, FileId, Place, Report, Severity, Span, nearest};
pub use crate::yaml::source::Source;
pub use actions::host_faults;
pub use compile::clients::Clients;
pub use compile::groups::SetArg;
pub use file::earlier_hunts::is_from_earlier_hunt;
pub use file::parse::FILE_KEYS;
pub use file::probe::probe as read_probe;
pub use file::protocol::protocol as read_protocol;
pub use file::schema::schema;
pub use load::SIZE_MAX;
pub use model::distribution::{DistError, DistTable, VALUES_MAX};
pub use model::probe::{Probe, ProbeTarget};
pub use model::random::{TABLE_SCALE, scaled};
pub use output::json::table_json;
pub use output::matrix::{deeds, open_sides};
pub use output::text::matrix;
pub use table::{RandomGroups, Table};
pub use values::At;

use crate::time::Nanos;
use crate::yaml::diagnostic::Sink;
use crate::yaml::document;
use crate::yaml::reader::Reader;
use compile::Given;
use file::RuleFile;
use locator::Locator;
use std::path::Path;
use std::sync::Arc;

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
    /// The random groups of the rules that these replace. An unchanged one keeps its nodes.
    pub earlier_groups: RandomGroups,
    /// Finds the nodes that are given by name. Without it they are errors.
    pub locator: Option<Arc<dyn Locator>>,
}

impl Inputs {
    /// A rule file alone.
    #[must_use]
    pub fn of(rules: Source) -> Self {
        let (sets, earlier_groups) = Default::default();
        Self {
            rules,
            cluster: None,
            sets,
            knows_leader: false,
            seed: None,
            earlier_groups,
            locator: None,
        }
    }

    /// Reads the files. The report names each that cannot be read.
    pub fn read(rules: &Path, cluster: Option<&Path>, sets: &[SetArg]) -> Result<Self, Report> {
        let cluster = cluster.map(Source::read).transpose();
        match (Source::read(rules), cluster) {
            (Ok(rules), Ok(cluster)) => {
                Ok(Self { cluster, sets: sets.to_vec(), ..Self::of(rules) })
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
        Ok(Self { cluster, sets: sets.to_vec(), ..Self::of(rules) })
    }

    /// Compiles. Returns either a whole table, or a report with every error.
    pub fn compile(self) -> Result<Compiled, Report> {
        self.compile_with(None, file::top_level::rule_file)
    }

    /// Compiles the rule file of an experiment, in which rules may name the clients.
    pub fn compile_with_clients(self, clients: &Clients) -> Result<Compiled, Report> {
        self.compile_with(Some(clients), file::top_level::rule_file)
    }

    /// The same if `rules` is a scenario, whose other keys are read elsewhere.
    pub fn compile_scenario(self, clients: &Clients) -> Result<Compiled, Report> {
        self.compile_with(Some(clients), file::top_level::rules_among_other_keys)
    }

    fn compile_with(self, clients: Option<&Clients>, parse: Parse) -> Result<Compiled, Report> {
        let mut sink = Sink::default();
        let file = read_tree(&self.rules, FileId::Rules, parse, &mut sink);
        let cluster = match &self.cluster {
            Some(source) => {
                read_tree(source, FileId::Cluster, file::parse::cluster_file, &mut sink).map(Some)
            }
            None => Some(None),
        };
        let table = match (file, cluster) {
            (Some(file), Some(cluster)) => {
                let load = |path: &str| load::dist(&self.rules, path);
                let (knows_leader, seed) = (self.knows_leader, self.seed);
                let (sets, locator) = (&self.sets, self.locator.as_deref());
                let earlier_groups = &self.earlier_groups;
                let given = Given {
                    sets,
                    knows_leader,
                    seed,
                    earlier_groups,
                    load: &load,
                    clients,
                    locator,
                };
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
    parse(&mut Reader { source: Some(source), ..Reader::new(sink) }, &root)
}

/// The protocol in a rule file, an adapter, or a file that has only a description.
pub fn protocol_in(path: &Path) -> Result<crate::wire::Protocol, Report> {
    let mut sink = Sink::default();
    let source = Source::read(path).map_err(|wrong| sink.push(wrong)).ok();
    let found = source.as_ref().and_then(|source| {
        let root = document::read(source.text(), FileId::Rules, &mut sink)?;
        file::protocol::anywhere(
            &mut Reader { source: Some(source), ..Reader::new(&mut sink) },
            &root,
        )
    });
    found.ok_or_else(|| sink.into_report(source.into_iter().collect()))
}

/// Reads a duration as in rule files: `10s`, `1m30s`, `1.5s`. The error contains what is wrong and
/// what to write instead.
pub fn duration(text: &str) -> Result<Nanos, String> {
    values::scalar::duration(text).map_err(|refused| format!("{}: {}", refused.why, refused.help))
}

/// Reads a number of bytes as in rule files: `1500`, `64KiB`, `1MB`. The error contains what is
/// wrong and what to write instead.
pub fn size(text: &str) -> Result<u64, String> {
    values::scalar::size(text).map_err(|refused| format!("{}: {}", refused.why, refused.help))
}

/// Reads and compiles a rule file.
pub fn load(path: &Path, sets: &[SetArg]) -> Result<Compiled, Report> {
    Inputs::read(path, None, sets)?.compile()
}

/// Compiles the text of a rule file; `name` is its name in diagnostics.
pub fn compile(name: &str, text: &str, sets: &[SetArg]) -> Result<Compiled, Report> {
    let rules = Source::new(name, text);
    Inputs { sets: sets.to_vec(), ..Inputs::of(rules) }.compile()
}
