//! The key `find`: which bug a scenario shows, and how often.

use raftq_core::yaml::diagnostic::Diagnostic;
use raftq_core::yaml::document::Node;
use raftq_core::yaml::reader::Reader;
use serde_json::{Value, json};

const KEYS: &[&str] = &["name", "violates", "says", "trigger", "failed"];

/// The most trials in `failed`.
const TRIALS_MAX: u64 = 1_000_000;

/// What `raftq retest` needs to know of a bug.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Find {
    /// Its name in a hunt, such as `keeps_entries after kill`.
    pub name: Option<String>,
    /// The invariants or checks whose violation shows it.
    pub violates: Vec<String>,
    /// Words that the violation contains.
    pub says: Option<String>,
    /// What has to happen in a round, such as `step 2 acted`. Without any, a trial is a whole run.
    pub trigger: Vec<String>,
    /// How many trials have failed, and how many were made.
    pub failed: Option<(u64, u64)>,
}

impl Find {
    /// As a scenario has it.
    #[must_use]
    pub fn json(&self) -> Value {
        json!({
            "name": self.name,
            "violates": self.violates,
            "says": self.says,
            "trigger": (!self.trigger.is_empty()).then_some(&self.trigger),
            "failed": self.failed.map(|(failed, of)| format!("{failed} of {of}")),
        })
    }
}

pub(super) fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Find> {
    let text = |reader: &mut Reader<'_>, node: &Node| Some(reader.text(node)?.value);
    let texts = |reader: &mut Reader<'_>, node: &Node| reader.one_or_list(node, text);
    let object = reader.object(node, "a find", KEYS)?;
    reader.require(&object, "violates", "a find", "write `violates: linearizable`");
    Some(Find {
        name: reader.field(&object, "name", text),
        says: reader.field(&object, "says", text),
        trigger: reader.field(&object, "trigger", texts).unwrap_or_default(),
        failed: reader.field(&object, "failed", rate),
        violates: reader.field(&object, "violates", texts)?,
    })
}

fn rate(reader: &mut Reader<'_>, node: &Node) -> Option<(u64, u64)> {
    let text = reader.text(node)?.value.to_lowercase().replace('/', "of");
    let number = |text: &str| text.trim().parse::<u64>().ok();
    let rate = text.split_once("of").and_then(|(failed, of)| number(failed).zip(number(of)));
    let rate = rate.filter(|(failed, of)| (1..=*of).contains(failed) && *of <= TRIALS_MAX);
    if rate.is_none() {
        let wrong = Diagnostic::error("this is not how often a bug has appeared").at(node.span);
        reader.report(wrong.help("write the failures and the trials, as in `3 of 5`"));
    }
    rate
}
