//! The finds that the user knows, as `--known` names them.

use super::{FILE, HEADER, ViolatingRun};
use crate::blame::faults_of;
use crate::find_file;
use raftq_common::Error;
use raftq_harness::{input, text};
use raftq_scenario::Replacements;
use std::collections::BTreeMap;
use std::path::Path;

/// The largest size of a file with names.
const FILE_MAX: u64 = 1 << 20;

/// The finds that the user knows, by their names, and whether each name is precise.
#[derive(Debug, Default)]
pub struct Known(BTreeMap<String, bool>);

impl Known {
    /// Reads a file with one name on each line. `#` begins a comment. Of a find or a directory
    /// of finds, it reads their names.
    pub fn read(path: &Path) -> Result<Self, Error> {
        let read = || -> Result<String, Box<dyn std::error::Error>> {
            Ok(text::decode(input::read(path, FILE_MAX)?)?)
        };
        let is_find = || read().is_ok_and(|it| it.lines().any(|line| line.starts_with("find:")));
        let is_precise = path.is_dir() || is_find();
        let text = if is_precise {
            let (all, _) = find_file::collect(path, &Replacements::default())?;
            all.into_iter().filter_map(|it| Some(it.find.name? + "\n")).collect()
        } else {
            read().map_err(|e| Error::input(format!("{}: {e}", path.display())))?
        };
        Self::parse(&text, is_precise).map_err(|(number, line)| {
            Error::input_with_hint(
                format!("{}:{number}: `{}` is no find", path.display(), text::shown(&line)),
                format!("copy its line from the {FILE} of a hunt, such as `durable after kill`"),
            )
        })
    }

    pub(super) fn parse(text: &str, mut is_precise: bool) -> Result<Self, (usize, String)> {
        let mut all = BTreeMap::new();
        for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
            is_precise |= line.split_whitespace().eq(HEADER.split(' '));
            let line = line.split('#').next().unwrap_or_default().to_lowercase();
            let words: Vec<&str> = line.split_whitespace().collect();
            let name = match words[..] {
                [] => continue,
                [what] => what.into(),
                [what, "after", fault] if !faults_of(fault).is_empty() => {
                    format!("{what} after {}", faults_of(fault)[0])
                }
                _ => return Err((number, words.join(" "))),
            };
            all.entry(name).or_insert(is_precise);
        }
        Ok(Self(all))
    }

    /// Those that are the name of none of these violations.
    pub(crate) fn unmatched(&self, all: &[ViolatingRun]) -> Vec<&str> {
        let is_found = |name: &&str| all.iter().any(|run| run.is_named(name, self.0[*name]));
        self.0.keys().map(String::as_str).filter(|name| !is_found(name)).collect()
    }

    /// Whether a find with this name would be among them.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        let (what, after) = name.split_once(" after ").unwrap_or((name, ""));
        let (symptoms, after) = (vec![(what.into(), String::new())], after.into());
        self.has(&ViolatingRun { after, symptoms, ..ViolatingRun::default() })
    }

    /// Whether a violation is among them.
    pub(crate) fn has(&self, found: &ViolatingRun) -> bool {
        self.0.iter().any(|(line, is_precise)| found.is_named(line, *is_precise))
    }
}
