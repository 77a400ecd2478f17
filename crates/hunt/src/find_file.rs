//! Finds and reads the files of finds.

use crate::editable_scenario::EditableScenario;
use crate::needs;
use crate::symptom::word;
use crate::{stretch, survivable, yaml};
use raftq_common::Error;
use raftq_common::check::CheckName;
use raftq_common::text::shown;
use raftq_core::rules::{Report, Source};
use raftq_core::wire::protocols::MOST_GENERAL;
use raftq_core::yaml::diagnostic::{FileId, Sink};
use raftq_core::yaml::document;
use raftq_experiment::loads::functions;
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
    /// The scenario with ever longer durations.
    pub(crate) stretched: Vec<EditableScenario>,
    /// Whether a correct system may be unsafe if its faults last longer.
    pub(crate) destroys_data: bool,
    /// The names in `violates` that a trial has to check, whatever the others say.
    pub(crate) expected: Vec<String>,
    /// Why no run with this adapter can show a fix.
    pub(crate) unprovable: Option<String>,
}

impl FindFile {
    /// `None` for a scenario without that key.
    pub(crate) fn read(path: &Path, replace: &Replacements) -> Result<Option<Self>, Error> {
        let source = Source::read(path).map_err(|wrong| Report::without_place(vec![wrong]))?;
        let written = Scenario::adapter_in(&source, path, &Replacements::default())?;
        let (mut scenario, _) = Scenario::from_source(source, path, replace)?;
        let Some(mut find) = scenario.find.take() else { return Ok(None) };
        if let Some(used) = &replace.adapter {
            let written = of_scenario(&written, path);
            if find.variants.is_empty() {
                find.variants = needs::settings(&written, used);
            }
            let original = needs::mix(&scenario, &written);
            if find.mix.is_empty() && !needs::only_reads(&original) {
                find.mix = original;
            }
            if needs::has_unknown_comparison(&find) {
                find.evidence = needs::dropped_comparisons(&written, used);
            }
        }
        Self::new(path, find, scenario).map(Some)
    }

    pub(crate) fn new(path: &Path, mut find: Find, mut scenario: Scenario) -> Result<Self, Error> {
        find.violates = find.violates.iter().map(|name| word(name)).collect();
        let unprovable = needs::missing_variants(&find.variants, &scenario.adapter);
        scenario.adapter = in_full(&of_scenario(&scenario.adapter, path));
        let protocol = scenario.load_adapter().ok().and_then(|adapter| adapter.protocol());
        let unprovable = unprovable.or_else(|| needs::weaker_protocol(&find, protocol?.quirks));
        let unprovable = unprovable.or_else(|| {
            let called = functions(&scenario.loads, &scenario.load_adapter().ok()?);
            needs::weaker_load(&find, &called)
        });
        let unprovable = unprovable.or_else(|| needs::edited_scenario(&find, &scenario));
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
        let written = EditableScenario::read(&tree)?;
        let expected = find.violates.iter().filter(|name| needs::is_expected(name, &scenario));
        Ok(Self {
            path: path.into(),
            stretched: stretched(&find, &written, &scenario),
            destroys_data: survivable::breaks_assumptions(&table),
            expected: expected.cloned().collect(),
            scenario: written,
            find,
            unprovable,
        })
    }

    pub(crate) fn name(&self) -> String {
        shown(&self.find.name.clone().unwrap_or_else(|| self.find.violates.join(", "))).into_owned()
    }
}

/// Says so if the working directory has a namesake of an adapter that is outside it, as in the copy
/// of a project. The user probably means that one.
pub(crate) fn other_adapter(adapter: &str) -> Option<String> {
    let (path, variants) = adapter.split_at(adapter.find(':').unwrap_or(adapter.len()));
    let (path, here) = (Path::new(path), std::env::current_dir().ok()?);
    let name = path.file_name().filter(|_| path.is_absolute())?;
    let (used, own) = (path.canonicalize().ok()?, here.join(name).canonicalize().ok()?);
    (!used.starts_with(&here) && used != own).then(|| {
        let (path, name) = (path.display(), name.display());
        let text = format!(
            "the adapter is {path}, and not ./{name}; to test the latter, use `raftq retest \
             --adapter ./{name}{variants}`"
        );
        shown(&text).into_owned()
    })
}

/// The stretched scenarios of a find, without those that exceed a limit of scenario files.
fn stretched(find: &Find, written: &EditableScenario, meant: &Scenario) -> Vec<EditableScenario> {
    use CheckName::{Available, Downtime, Elections};
    // Any system violates these if its faults last long enough.
    let measures_faults = |check: &CheckName| find.violates.iter().any(|name| name == check.word());
    if [Available, Downtime, Elections].iter().any(measures_faults) {
        return Vec::new();
    }
    let all = stretch::scenarios(written, meant).into_iter();
    all.filter(|scenario| yaml::load(&scenario.json()).is_ok()).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    fn unprovable(find: &str, cluster: &str, adapter: Option<&str>) -> Option<String> {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let text = format!(
            "find: {{ violates: durable{find} }}\ncluster: {{ {cluster} }}\nrules: []\nlasts: 1s"
        );
        std::fs::write(&file, text).expect("it is written");
        let replace = Replacements { adapter: adapter.map(Into::into), ..Replacements::default() };
        FindFile::read(file.path(), &replace).expect("it is valid").expect("a find").unprovable
    }

    #[test]
    fn a_fix_may_have_another_release_but_needs_the_other_variants() {
        for cluster in ["adapter: 'etcd:3.5:small-log'", "adapter: etcd, variant: small-log"] {
            assert_eq!(unprovable("", cluster, None), None);
            assert_eq!(unprovable("", cluster, Some("etcd:small-log:v3.7")), None);
            let why = unprovable("", cluster, Some("etcd:v3.7")).expect("a variant is missing");
            assert!(why.contains("--adapter etcd:v3.7:small-log,"), "{why}");
        }
        assert!(unprovable(", variants: small-log", "adapter: etcd", None).is_some());
    }

    #[test]
    fn each_shipped_find_can_be_stretched() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../finds");
        let (all, _) = collect(&directory, &Replacements::default()).expect("the finds");
        for file in all {
            let kinds: std::collections::BTreeSet<_> =
                file.stretched.iter().map(|scenario| scenario.json().to_string()).collect();
            assert_eq!(kinds.len(), 3, "{}", file.path.display());
        }
    }
}
