//! Patterns and tables that rules share, collected while the rules are compiled.

use super::At;
use crate::rules::model::distribution::DistTable;
use crate::rules::model::pattern::{PATTERNS_MAX, Pattern};
use crate::yaml::diagnostic::Diagnostic;
use raftq_common::number::{to_u8, to_u16};

/// Reads the table of a distribution from a path as written in the rule file.
pub(crate) type Load<'l> = &'l dyn Fn(&str) -> Result<DistTable, String>;

/// Limit of distribution tables in one rule file.
const TABLES_MAX: usize = 64;

/// What the rules so far have in common.
pub(crate) struct Collected<'l> {
    pub(crate) patterns: Vec<Pattern>,
    pub(crate) tables: Vec<DistTable>,
    paths: Vec<String>,
    load: Load<'l>,
}

impl<'l> Collected<'l> {
    pub(crate) fn new(load: Load<'l>) -> Self {
        Self { patterns: Vec::new(), tables: Vec::new(), paths: Vec::new(), load }
    }

    /// The index of a pattern, which is added if it is new.
    pub(crate) fn pattern(
        &mut self,
        written: At<Pattern>,
        push: &mut impl FnMut(Diagnostic),
    ) -> Option<u8> {
        let pattern = written.value;
        let known = self.patterns.iter().position(|known| *known == pattern);
        let index = known.unwrap_or(self.patterns.len());
        if index == PATTERNS_MAX {
            let wrong =
                format!("more than {PATTERNS_MAX} different texts are searched for in payloads");
            let help = "use fewer, or one that they have in common";
            push(Diagnostic::error(wrong).at(written.span).field("where.contains").help(help));
            return None;
        }
        if known.is_none() {
            self.patterns.push(pattern);
        }
        Some(to_u8(index))
    }

    /// The index of a distribution table, which is loaded if it is new.
    pub(crate) fn table(
        &mut self,
        path: &At<String>,
        push: &mut impl FnMut(Diagnostic),
    ) -> Option<u16> {
        if let Some(known) = self.paths.iter().position(|known| *known == path.value) {
            return Some(to_u16(known));
        }
        let wrong = if self.paths.len() == TABLES_MAX {
            format!("more than {TABLES_MAX} tables of distributions")
        } else {
            match (self.load)(&path.value) {
                Ok(table) => {
                    self.tables.push(table);
                    self.paths.push(path.value.clone());
                    return Some(to_u16(self.paths.len() - 1));
                }
                Err(wrong) => wrong,
            }
        };
        let help = "a table has whole numbers, as .dist files of netem; 8192 is one `jitter` above \
                    `by`";
        push(Diagnostic::error(wrong).at(path.span).field("do.delay.table").help(help));
        None
    }
}
