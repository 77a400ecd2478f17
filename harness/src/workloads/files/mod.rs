//! The workload `files`: small directory trees. Directories are created and never removed. Files in
//! them are written, read and removed. No operation affects two trees.
//!
//! Directory `d` is the key `tree/d/`, and file `d/f` is the key `tree/d/f`.

mod tree;

use super::generator::{Call, Choices, Generator, Mix};
use super::keys::Keys;
use super::requests::{self, Outcome};
use super::workload::{Description, Workload};
use crate::Result;
use crate::check::operation::{Model, Object, Values, is_refused};
use crate::check::state::{Action, Listing, State, Val};
use crate::check::{Budget, Check, Judgement, Watch, direct, objects};
use crate::history::Function::{List, Make, Read, Remove, Write};
use crate::history::shape::{Format, text};
use crate::history::{self, Calls};
use crate::system::{Extra, Operation, Request, Session};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tree::Tree;

/// The number of different files in each directory.
const FILES: u32 = 3;

/// The directories in each tree, relative to its root.
const DIRECTORIES: [&str; 3] = ["", "/s0", "/s0/s1"];

/// Reads, writes, lists and removes files in a tree.
#[derive(Debug)]
pub struct Files;

const DESCRIPTION: Description = Description {
    name: "files",
    key_prefix: 'd',
    format: Format {
        functions: &[Make, Write, Read, List, Remove],
        with_result: &[Read, List],
        expected: |line| line.value_of(Write),
    },
    mix: &[(Make, 1), (Write, 4), (Read, 4), (List, 2), (Remove, 1)],
    local_reads: &[Extra::LocalRead, Extra::LocalList],
    is_hunted: false,
    ..Description::USUAL
};

impl Workload for Files {
    fn description(&self) -> &'static Description {
        &DESCRIPTION
    }

    fn operations(&self, _: &Mix) -> Vec<Operation> {
        vec![
            Operation::Read,
            Operation::Write,
            Operation::Create,
            Operation::List,
            Operation::Remove,
        ]
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(|choices: &mut Choices<'_>| {
            let mut call = choices.call_with_value_for(Write);
            call.key += DIRECTORIES[choices.rng.usize(0..DIRECTORIES.len())];
            let file = format!("/f{}", choices.rng.u32(0..FILES));
            if !matches!(call.f, Make | List) {
                call.key += &file;
            }
            call
        })
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        let key = format!("tree/{}", call.key);
        let directory = format!("{key}/");
        let request = match call.f {
            Read => return requests::read(session, key, limit, Value::from),
            List => {
                return requests::list(session, directory.clone(), limit, |pairs| {
                    names(&directory, &pairs)
                });
            }
            Make => Request::Create { key: directory, value: String::new() },
            Write => Request::Write { key, value: text(&call.value) },
            Remove => Request::Remove { key },
            other => unreachable!("{other:?} is not in the mix"),
        };
        requests::change(session, &request, call, limit)
    }

    fn final_calls(&self, keys: &Keys) -> Vec<Call> {
        let mut all = Vec::new();
        for tree in keys.used() {
            for directory in DIRECTORIES.map(|below| format!("{tree}{below}")) {
                all.push(Call::without_value(List, directory.clone()));
                all.extend(
                    (0..FILES).map(|i| Call::without_value(Read, format!("{directory}/f{i}"))),
                );
            }
        }
        all
    }

    fn check(&self, calls: &Calls, budget: Budget, watch: Watch<'_>) -> Result<Judgement> {
        objects::judge(calls, &mut Tree::of(&calls.calls), budget, watch)
    }
}

/// The names in a directory, or null if it does not exist.
fn names(directory: &str, pairs: &[(String, String)]) -> Value {
    let exists = pairs.iter().any(|(key, _)| key == directory);
    let paths = pairs.iter().filter_map(|(key, _)| key.strip_prefix(directory));
    // For a path in a subdirectory, only its first part is in this directory.
    let names = paths.filter_map(|rest| rest.split('/').next());
    let names: BTreeSet<&str> = names.filter(|name| !name.is_empty()).collect();
    if exists { json!(names) } else { Value::Null }
}

impl<'c> Model<'c> for Tree<'c> {
    fn initial(&self, _: Val) -> State {
        State::Tree(BTreeMap::new())
    }

    fn nouns(&self) -> (&'static str, &'static str) {
        ("directory", "the root directory")
    }

    fn object_of(&self, call: &'c history::Call) -> &'c str {
        Tree::object_of(self, call)
    }

    fn action(&mut self, call: &'c history::Call, values: &mut Values) -> Result<Action, String> {
        let path = &*call.key;
        Ok(match call.f {
            Make if is_refused(call) => Action::IsThere(self.directory(path)),
            Make => Action::Make(self.directory(path)),
            List => Action::List(Listing {
                directory: (!path.is_empty()).then(|| self.directory(path)),
                names: self.names(&call.answer),
                below: self.below(path),
            }),
            Read => Action::ReadFile(self.file(path), values.val(&call.answer)),
            Remove if is_refused(call) => Action::ReadFile(self.file(path), None),
            Remove if values.may_be_absent(call) => Action::RemoveAnyFile(self.file(path)),
            Remove => Action::RemoveFile(self.file(path)),
            Write => Action::WriteFile(self.file(path), values.number(&call.asked)),
            other => return Err(format!("a file has no `{}`", other.word())),
        })
    }

    fn direct_check(&self, objects: &[Object<'_>]) -> Option<Check> {
        direct::stale_reads(objects)
    }
}
