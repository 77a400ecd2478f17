//! Finds and reads the files of finds.

use crate::editable_scenario::EditableScenario;
use raftq_common::Error;
use raftq_common::text::shown;
use raftq_core::rules::Source;
use raftq_core::wire::protocols::MOST_GENERAL;
use raftq_core::yaml::diagnostic::{FileId, Sink};
use raftq_core::yaml::document;
use raftq_harness::adapter::{in_full, of_scenario};
use raftq_results::directory::RECIPE;
use raftq_scenario::{Find, Replacements, Scenario, is_scenario};
use std::path::{Path, PathBuf};

/// How many levels of directories are searched.
const DEPTH: u8 = 3;

/// A scenario with the key `find`.
pub(crate) struct FindFile {
    pub(crate) path: PathBuf,
    pub(crate) find: Find,
    pub(crate) scenario: EditableScenario,
}

impl FindFile {
    /// `None` for a scenario without that key.
    pub(crate) fn read(path: &Path, replace: &Replacements) -> Result<Option<Self>, Error> {
        let (mut scenario, _) = Scenario::load(path, replace)?;
        let Some(find) = scenario.find.take() else { return Ok(None) };
        scenario.adapter = in_full(&of_scenario(&scenario.adapter, path));
        let table = scenario.rehearse(Some(MOST_GENERAL))?.table;
        let names = table.steps.all.iter().map(|it| &it.name);
        let names = names.chain(table.rules.iter().map(|it| &it.name));
        let names: Vec<_> = names.chain(table.faults.iter().map(|it| &it.name)).collect();
        let is_known = |part: &&String| {
            let name = part.strip_suffix(" acted").or_else(|| part.strip_suffix(" came"));
            names.iter().any(|it| Some(it.as_str()) == name)
        };
        if let Some(part) = find.trigger.iter().find(|it| !is_known(it)) {
            return Err(Error::input_with_hint(
                format!("{}: the trigger `{}` fits no step or rule", path.display(), shown(part)),
                "write the name of one, or `step N`, and then `acted` or `came`",
            ));
        }
        let mut tree = scenario.tree();
        // Without a trigger, only the steps' own obligations show that a run was a trial.
        if tree["steps"].is_array() && tree["optional_steps"].is_null() {
            tree["optional_steps"] = false.into();
        }
        Ok(Some(Self { path: path.into(), find, scenario: EditableScenario::read(&tree)? }))
    }

    pub(crate) fn name(&self) -> String {
        shown(&self.find.name.clone().unwrap_or_else(|| self.find.violates.join(", "))).into_owned()
    }
}

/// The finds in a file or below a directory, and the scenarios there that are none.
pub(crate) fn collect(
    path: &Path,
    replace: &Replacements,
) -> Result<(Vec<FindFile>, Vec<PathBuf>), Error> {
    let (mut finds, mut others) = (Vec::new(), Vec::new());
    for file in if path.is_dir() { scenarios_below(path, DEPTH)? } else { vec![path.into()] } {
        match FindFile::read(&file, replace)? {
            Some(find) => finds.push(find),
            None => others.push(file),
        }
    }
    if finds.is_empty() {
        return Err(Error::input_with_hint(
            format!("{} has no scenario with the key `find`", path.display()),
            "`raftq shrink RUN` writes one",
        ));
    }
    Ok((finds, others))
}

fn scenarios_below(directory: &Path, depth: u8) -> Result<Vec<PathBuf>, Error> {
    let unread = |e| Error::input(format!("{}: {e}", directory.display()));
    let entries = directory.read_dir().map_err(unread)?.flatten();
    let visible = entries.filter(|it| !it.file_name().to_string_lossy().starts_with('.'));
    let mut all = Vec::new();
    for path in visible.map(|it| it.path()) {
        let is_yaml =
            |it: &std::ffi::OsStr| ["yaml", "yml"].iter().any(|own| it.eq_ignore_ascii_case(own));
        if path.is_dir() && depth > 1 {
            all.extend(scenarios_below(&path, depth - 1)?);
        } else if path.extension().is_some_and(is_yaml) && may_be_scenario(&path) {
            // The directory of a run has a copy of its scenario.
            all.extend((!directory.join(RECIPE).exists()).then_some(path));
        }
    }
    all.sort();
    Ok(all)
}

/// A damaged file may be a find, and must not be left out.
fn may_be_scenario(path: &Path) -> bool {
    let Ok(source) = Source::read(path) else { return true };
    is_scenario(&source)
        || source.text().contains("violates")
        || document::read(source.text(), FileId::Rules, &mut Sink::default()).is_none()
}
