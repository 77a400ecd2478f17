//! The paths of `files`, and how they are grouped into objects.
//!
//! A file belongs to its directory. A listing reads everything below its directory, so a listed
//! directory and everything below it are one object. Without listings, each directory is a separate
//! object.

use crate::history::{Call, Function};
use crate::number::to_u32;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::Arc;

/// Every path of a history, with its number.
#[derive(Debug, Default)]
pub(crate) struct Tree<'c> {
    files: BTreeMap<&'c str, u32>,
    directories: BTreeMap<&'c str, u32>,
    listed: BTreeSet<&'c str>,
    /// The paths and names that listings of a directory show. Filled on demand.
    below: HashMap<&'c str, Arc<BTreeMap<u32, u32>>>,
    names: HashMap<String, u32>,
}

impl<'c> Tree<'c> {
    /// Collects all paths in the operations.
    pub(crate) fn of(calls: &'c [Call]) -> Self {
        let mut tree = Self::default();
        for (i, call) in calls.iter().enumerate() {
            let (number, key) = (to_u32(i), &*call.key);
            match call.f {
                Function::Make => tree.directories.entry(key).or_insert(number),
                Function::List => {
                    tree.listed.insert(key);
                    tree.directories.entry(key).or_insert(number)
                }
                _ => tree.files.entry(key).or_insert(number),
            };
        }
        tree
    }

    /// The object of an operation: the topmost listed directory above it, or else its own
    /// directory.
    pub(crate) fn object_of(&self, call: &'c Call) -> &'c str {
        let own = match call.f {
            Function::Make | Function::List => &*call.key,
            _ => call.key.rsplit_once('/').map_or("", |(directory, _)| directory),
        };
        if self.listed.contains("") {
            return "";
        }
        let above = own.match_indices('/').map(|(at, _)| &own[..at]).chain([own]);
        above.into_iter().find(|path| self.listed.contains(path)).unwrap_or(own)
    }

    /// The number of a file.
    pub(crate) fn file(&self, path: &str) -> u32 {
        self.files[path]
    }

    /// The number of a directory. It differs from every file's number, because each number is the
    /// index of the operation that used the path first.
    pub(crate) fn directory(&self, path: &str) -> u32 {
        self.directories[path]
    }

    /// The names in the response to a listing, sorted by number. `None` for an absent directory.
    pub(crate) fn names(&mut self, answer: &Value) -> Option<Vec<u32>> {
        let names = answer.as_array()?;
        let mut names: Vec<u32> =
            names.iter().map(|name| self.name(name.as_str().unwrap_or_default())).collect();
        names.sort_unstable();
        names.dedup();
        Some(names)
    }

    /// All paths below a directory, each with the name that a listing shows for it.
    pub(crate) fn below(&mut self, directory: &'c str) -> Arc<BTreeMap<u32, u32>> {
        if let Some(known) = self.below.get(directory) {
            return Arc::clone(known);
        }
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let shown = |paths: &BTreeMap<&'c str, u32>| -> Vec<(u32, &'c str)> {
            let from = paths.range::<str, _>((Bound::Included(prefix.as_str()), Bound::Unbounded));
            from.map_while(|(path, number)| Some((*number, path.strip_prefix(prefix.as_str())?)))
                .filter_map(|(number, rest)| Some((number, rest.split('/').next()?)))
                .filter(|(_, name)| !name.is_empty())
                .collect()
        };
        let all = [shown(&self.files), shown(&self.directories)].concat();
        let below = all.into_iter().map(|(number, name)| (number, self.name(name))).collect();
        let below = Arc::new(below);
        self.below.insert(directory, Arc::clone(&below));
        below
    }

    fn name(&mut self, name: &str) -> u32 {
        if let Some(number) = self.names.get(name) {
            return *number;
        }
        let number = to_u32(self.names.len());
        self.names.insert(name.to_owned(), number);
        number
    }
}
