//! Reads a [`RuleFile`] as a whole: its rules, its steps, and what both refer to.

use super::earlier_hunts::is_from_earlier_hunt;
use super::parse::{FILE_KEYS, cluster, named_sets, phases, rules};
use super::{RuleFile, probe, steps};
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::Node;
use crate::yaml::reader::{Object, Reader};

/// Reads a whole rule file. `None` if the text is not even a map.
pub(crate) fn rule_file(reader: &mut Reader<'_>, root: &Node) -> Option<RuleFile> {
    let adapter = root.get("cluster").and_then(|cluster| cluster.get("adapter"));
    if adapter.is_some() && root.get("load").is_some() {
        let error = Diagnostic::error("this is a scenario, not a rule file");
        let help = "run it with `raftq run`; a rule file has no `load` and no `cluster.adapter`";
        reader.report(error.at(root.locate(&["load"])).help(help));
        return None;
    }
    let object = reader.object(root, "a rule file", FILE_KEYS)?;
    let help = "write `rules: []` to observe without rules";
    if object.key("steps").is_none() {
        reader.require(&object, "rules", "a rule file", help);
    }
    Some(RuleFile {
        cluster: reader.field(&object, "cluster", cluster),
        has_no_cluster: object.get("cluster").is_none(),
        seed: reader.field(&object, "seed", |r, node| r.whole(node, 0, u64::MAX)),
        probe: reader.field(&object, "probe", probe::probe),
        ..rules_and_steps(reader, &object)
    })
}

/// Reads the rules of a file that also has other keys.
pub(crate) fn rules_among_other_keys(reader: &mut Reader<'_>, root: &Node) -> Option<RuleFile> {
    Some(rules_and_steps(reader, &Object::with_any_keys(root)?))
}

fn rules_and_steps(reader: &mut Reader<'_>, object: &Object<'_>) -> RuleFile {
    RuleFile {
        groups: named_sets(reader, object),
        phases: reader.field(object, "phases", phases).unwrap_or_default(),
        rules: reader.field(object, "rules", rules).unwrap_or_default(),
        steps: reader.field(object, "steps", steps::read).unwrap_or_default(),
        rounds: reader.field(object, "rounds", Reader::whole_u32),
        require_steady_state: reader
            .field(object, "require_steady_state", Reader::boolean)
            .is_some_and(|it| it.value),
        optional_steps: match reader.field(object, "optional_steps", Reader::boolean) {
            Some(written) => written.value,
            None => reader.source.is_some_and(is_from_earlier_hunt),
        },
        short_waits: reader
            .field(object, "short_waits", Reader::boolean)
            .is_some_and(|it| it.value),
        ..RuleFile::default()
    }
}
