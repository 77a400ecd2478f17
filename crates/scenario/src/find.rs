//! The key `find`: which bug a scenario shows, and how often.

use raftq_common::check::CheckName;
use raftq_common::ledger::Source;
use raftq_core::membership::Quorums;
use raftq_core::wire::{Guarantees, Invariant};
use raftq_core::yaml::diagnostic::{Diagnostic, nearest, quote};
use raftq_core::yaml::document::Node;
use raftq_core::yaml::reader::Reader;
use raftq_harness::system::Operation;
use raftq_harness::workloads;
use serde_json::{Value, json};

const KEYS: &[&str] = &[
    "name",
    "violates",
    "says",
    "trigger",
    "failed",
    "host",
    "checksum",
    "evidence",
    "variants",
    "mix",
    "operations",
    "promised",
    "guarantees",
    "quorums",
];

/// The operations for which an adapter makes a promise.
pub(super) const OPERATIONS: [Operation; 6] = {
    use Operation::{Cas, Create, List, Read, Remove, Write};
    [Read, Write, Cas, Create, Remove, List]
};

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
    /// Identifies the host on which that was measured.
    pub host: Option<String>,
    /// The checksum of the scenario for which that was measured.
    pub checksum: Option<String>,
    /// The sources that have shown it. A trial needs them.
    pub evidence: Vec<Source>,
    /// The variants of the adapter that a trial needs.
    pub variants: Vec<String>,
    /// The functions of the load that has shown it, such as `read`. The load has to keep them.
    pub mix: Vec<String>,
    /// Those of them that have to succeed in each trial.
    pub operations: Vec<String>,
    /// The operations that the adapter has to promise as linearizable.
    pub promised: Vec<Operation>,
    /// The guarantees that the violation rests on. The protocol has to keep them.
    pub guarantees: Vec<String>,
    /// The quorums that the protocol had, if they were no majorities.
    pub quorums: Option<Quorums>,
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
            "evidence": (!self.evidence.is_empty()).then_some(&self.evidence),
            "variants": (!self.variants.is_empty()).then_some(&self.variants),
            "mix": (!self.mix.is_empty()).then_some(&self.mix),
            "operations": (!self.operations.is_empty()).then_some(&self.operations),
            "promised": (!self.promised.is_empty()).then_some(&self.promised),
            "guarantees": (!self.guarantees.is_empty()).then_some(&self.guarantees),
            "quorums": self.quorums,
            "failed": self.failed.map(|(failed, of)| format!("{failed} of {of}")),
            "host": self.host,
            "checksum": self.checksum,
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
        host: reader.field(&object, "host", text),
        checksum: reader.field(&object, "checksum", text),
        evidence: reader.field(&object, "evidence", sources).unwrap_or_default(),
        variants: reader.field(&object, "variants", texts).unwrap_or_default(),
        mix: reader.field(&object, "mix", texts).unwrap_or_default(),
        operations: reader.field(&object, "operations", texts).unwrap_or_default(),
        promised: reader.field(&object, "promised", operations).unwrap_or_default(),
        guarantees: reader.field(&object, "guarantees", guarantees).unwrap_or_default(),
        quorums: reader.field(&object, "quorums", quorums),
        violates: reader
            .field(&object, "violates", |reader, node| reader.one_or_list(node, violation))?,
    })
}

fn sources(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<Source>> {
    let words = Source::ALL.map(|source| (source.word(), source));
    reader.one_or_list(node, |reader, node| Some(reader.one_of(node, words)?.value))
}

fn operations(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<Operation>> {
    let words = OPERATIONS.map(|operation| (operation.word(), operation));
    reader.one_or_list(node, |reader, node| Some(reader.one_of(node, words)?.value))
}

fn guarantees(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<String>> {
    let words = || Guarantees::WORDS.iter().map(|word| (*word, *word));
    reader.one_or_list(node, |reader, node| Some(reader.one_of(node, words())?.value.into()))
}

fn quorums(reader: &mut Reader<'_>, node: &Node) -> Option<Quorums> {
    let object = reader.object(node, "`quorums`", &["elect", "commit"])?;
    let [elect, commit] = ["elect", "commit"].map(|key| {
        reader.require(&object, key, "`quorums`", "write `{ elect: 3, commit: 1 }`");
        reader.field(&object, key, |reader, node| Some(reader.whole_u32(node)?.value))
    });
    Some(Quorums { elect: elect?, commit: commit? })
}

/// The name of a check or an invariant. An anomaly or the place of a panic may follow a colon.
fn violation(reader: &mut Reader<'_>, node: &Node) -> Option<String> {
    use CheckName::{
        Available, Data, Downtime, Durable, Elections, Invariants, Linearizable, Processes,
        Progress, Recovers, Rejoins, Replicas, StaleReads,
    };
    let checks = [
        Available,
        Data,
        Downtime,
        Durable,
        Elections,
        Invariants,
        Linearizable,
        Processes,
        Progress,
        Recovers,
        Rejoins,
        Replicas,
        StaleReads,
    ];
    let of_workloads = workloads::ALL.iter().map(|workload| workload.description().check.word());
    let mut valid: Vec<&str> = checks.iter().map(CheckName::word).collect();
    valid.extend(of_workloads.chain(Invariant::ALL.map(Invariant::word)));
    let text = reader.text(node)?.value;
    let name = text.split(':').next().unwrap_or_default().trim().to_lowercase();
    if valid.contains(&name.replace('-', " ").as_str()) {
        return Some(text);
    }
    let help = nearest(&name, valid).map_or_else(
        || "write the name that the result of the run has, such as `durable`".into(),
        |word| format!("did you mean `{word}`?"),
    );
    let wrong = Diagnostic::error(format!("{} is no check or invariant", quote(&name)));
    reader.report(wrong.at(node.span).help(help));
    None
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Replacements, Scenario};

    fn parse(find: &str) -> Result<Find, String> {
        let text = format!("cluster: {{ adapter: etcd }}\nrules: []\nlasts: 1s\nfind: {find}");
        let source = raftq_core::rules::Source::new("s.yaml", text);
        let read = Scenario::from_source(source, "s.yaml".as_ref(), &Replacements::default());
        read.map(|(scenario, _)| scenario.find.expect("a find"))
            .map_err(|wrong| wrong.render(false))
    }

    #[test]
    fn only_checks_and_invariants_can_be_violated() {
        let names = "[one_vote, Stale-Reads, 'isolation:g1a', 'processes:a.py:7', data]";
        assert_eq!(parse(&format!("{{ violates: {names} }}")).err(), None);
        let wrong = parse("{ violates: [set, linearisable] }").expect_err("it is misspelt");
        assert!(wrong.contains("did you mean `linearizable`"), "{wrong}");
    }

    #[test]
    fn a_find_reads_back_with_what_its_trials_need() {
        let find = Find {
            name: Some("replicas after kill".into()),
            violates: vec!["replicas".into()],
            says: Some("n3".into()),
            trigger: vec!["step 1 acted".into()],
            failed: Some((3, 5)),
            host: Some("sha256:7be04d13".into()),
            checksum: Some("sha256:0123456789ab".into()),
            evidence: Source::ALL.into(),
            variants: vec!["small-log".into()],
            mix: vec!["cas".into(), "read".into(), "write".into()],
            operations: vec!["read".into(), "write".into()],
            promised: OPERATIONS.into(),
            guarantees: vec!["index_is_match".into()],
            quorums: Some(Quorums { elect: 3, commit: 1 }),
        };
        assert_eq!(parse(&find.json().to_string()), Ok(find));
    }
}
