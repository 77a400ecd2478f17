//! What a run needs to count towards a fix: the evidence that has shown the bug.

use crate::symptom::{Symptom, evidence_of, is_within};
use raftq_common::check::CheckName;
use raftq_common::ledger::{CheckVerdict, Ledger, Outcome, Source};
use raftq_common::text::shown;
use raftq_core::wire::{Invariant, Quirks};
use raftq_experiment::loads::functions;
use raftq_harness::adapter::{Adapter, variants_of};
use raftq_harness::history::Function;
use raftq_harness::system::{Extra, Operation, Promise};
use raftq_results::claims::Claim;
use raftq_results::verdict_stored::Summary;
use raftq_scenario::{Find, Scenario};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;

/// A function that has succeeded so often will hardly fail to in another run by chance.
const OFTEN: u64 = 20;

/// A find of this violation, with what has shown it in this run.
pub(crate) fn of_violation(symptom: &Symptom, summary: &Summary, adapter: &str) -> Find {
    let of_history = evidence_of(summary, &symptom.check);
    let blamed = of_history.map(|evidence| evidence.anomaly.as_str());
    let mut alarms = summary.network.wire.iter().flat_map(|wire| &wire.alarms);
    let alarm = alarms.find(|alarm| alarm.invariant.word() == symptom.name);
    Find {
        guarantees: alarm.map_or_default(|alarm| alarm.rests_on.clone()),
        violates: vec![symptom.name.clone()],
        evidence: summary.sources_of(&symptom.name),
        operations: operations(summary, blamed),
        promised: promised(summary).filter(|_| of_history.is_some()).collect(),
        variants: settings(adapter, adapter),
        ..Find::default()
    }
}

/// The functions that a violation may need. A stale read also needs a write, and a lost entry too.
fn operations(summary: &Summary, blamed: Option<&str>) -> Vec<String> {
    let mut all = successes(summary);
    let mut counts: Vec<u64> = all.values().copied().collect();
    counts.sort_unstable();
    // The violation of a history takes two operations, however rarely they succeed.
    let second = counts.iter().nth_back(1).filter(|_| blamed.is_some());
    let least = second.map_or(OFTEN, |second| OFTEN.min(*second));
    all.retain(|function, count| *count >= least || Some(*function) == blamed);
    all.into_keys().map(Into::into).collect()
}

/// The functions that have succeeded, and how often.
fn successes(summary: &Summary) -> BTreeMap<&str, u64> {
    let mut all = BTreeMap::new();
    for (function, [answered, ..]) in summary.calls.iter().flat_map(|(_, counts)| &counts.calls) {
        *all.entry(function.as_str()).or_default() += answered;
    }
    all.retain(|_, count| *count > 0);
    all
}

fn promised(summary: &Summary) -> impl Iterator<Item = Operation> {
    let strict = summary.promises.iter().filter(|(_, promise)| **promise == Promise::Linearizable);
    strict.map(|(operation, _)| *operation)
}

/// The variants of `written`, except those that choose a binary: a fix may be another release.
/// If that adapter no longer exists, the one that is `used` says what they mean.
pub(crate) fn settings(written: &str, used: &str) -> Vec<String> {
    let adapter = Adapter::load(written).or_else(|_| Adapter::load(used));
    let is_setting = |name: &&str| !adapter.as_ref().is_ok_and(|own| own.chooses_binary(name));
    variants_of(written).into_iter().filter(is_setting).map(Into::into).collect()
}

/// Whether a find of `replicas` does not say which comparison has shown it, like those of 0.4.0.
pub(crate) fn has_unknown_comparison(find: &Find) -> bool {
    find.evidence.is_empty() && find.violates == [CheckName::Replicas.word()]
}

/// The comparisons of replicas that one adapter offers, and its replacement does not. Any of them
/// may have shown a find that does not name its evidence.
pub(crate) fn dropped_comparisons(written: &str, used: &str) -> Vec<Source> {
    let offers = |adapter: &Adapter, source| match source {
        Source::LocalRead => adapter.has(Extra::LocalRead),
        Source::Digest => adapter.has(Extra::Digest),
        Source::Members => adapter.lists_members(),
        _ => false,
    };
    let (Ok(written), Ok(used)) = (Adapter::load(written), Adapter::load(used)) else {
        return Vec::new();
    };
    let is_dropped = |source: &Source| offers(&written, *source) && !offers(&used, *source);
    Source::ALL.into_iter().filter(is_dropped).collect()
}

/// Why no run with this adapter can show a fix, if a variant is missing.
pub(crate) fn missing_variants(needed: &[String], adapter: &str) -> Option<String> {
    let used = variants_of(adapter);
    let missing = needed.iter().map(String::as_str).filter(|name| !used.contains(name));
    let missing = missing.collect::<Vec<_>>().join(":");
    (!missing.is_empty()).then(|| {
        format!(
            "the bug was seen with the variant `{missing}`; pass --adapter {adapter}:{missing}, \
             or remove it from the file if the bug does not need it"
        )
    })
}

/// The functions that the clients of a scenario call with an adapter.
pub(crate) fn mix(scenario: &Scenario, adapter: &str) -> Vec<String> {
    Adapter::load(adapter).map_or_default(|own| functions(&scenario.loads, &own))
}

/// Whether there are functions, and none of them changes anything.
pub(crate) fn only_reads(called: &[String]) -> bool {
    let reads = |name: &String| [Function::Read, Function::List].iter().any(|it| it.word() == name);
    !called.is_empty() && called.iter().all(reads)
}

/// Why no run whose clients call only these functions can show a fix.
pub(crate) fn weaker_load(find: &Find, called: &[String]) -> Option<String> {
    if let Some(dropped) = find.mix.iter().find(|function| !called.contains(function)) {
        return Some(format!(
            "the bug was seen with `{}`, which the load does not call; restore it there and in the \
             adapter, or correct `find.mix`",
            shown(dropped)
        ));
    }
    // No release has written a find whose load only reads.
    (find.mix.is_empty() && only_reads(called)).then(|| {
        "the load only reads; restore its writes, or list its reads in `find.mix` if the bug needs \
         no write"
            .into()
    })
}

/// The checksum of all in a scenario that decides how often a bug appears. The rest of `cluster`
/// says which system runs, so a fix may change it. Later releases have to give the same result.
pub(crate) fn checksum(scenario: &Scenario) -> String {
    let mut tree = scenario.tree();
    let shape = ["nodes", "disk", "topology", "sync_after_start"];
    let shape = shape.iter().chain((!scenario.settings.is_empty()).then_some(&"settings"));
    tree["cluster"] = shape.map(|key| tree["cluster"][key].clone()).collect();
    if let Some(keys) = tree.as_object_mut() {
        keys.retain(|key, value| !value.is_null() && !["about", "seed"].contains(&key.as_str()));
    }
    tree.sort_all_objects();
    let hash = Sha256::digest(tree.to_string());
    format!("sha256:{:08x}", u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]))
}

/// Why no run of this scenario can show a fix, if the rate of the find is that of another one.
pub(crate) fn edited_scenario(find: &Find, scenario: &Scenario) -> Option<String> {
    find.checksum.as_ref().filter(|measured| **measured != checksum(scenario)).map(|_| {
        "the scenario was edited, and may no longer show the bug; restore it, or remove \
         `find.checksum` if it still fails without the fix"
            .into()
    })
}

/// Why no run with this protocol can show a fix, if it allows what the find has accused.
pub(crate) fn weaker_protocol(find: &Find, quirks: Quirks) -> Option<String> {
    let dropped = find.guarantees.iter().find(|word| !quirks.guarantees.has(word));
    let has_other_quorums =
        find.evidence.contains(&Source::Messages) && find.quorums != quirks.quorums;
    let seen_with = dropped.map(|word| format!("the guarantee `{word}`"));
    let seen_with = seen_with.or(has_other_quorums.then(|| "other `quorums`".into()))?;
    Some(format!(
        "the bug was seen with {seen_with}; restore the protocol, or delete the find if that was \
         wrong"
    ))
}

/// Whether only a change of the adapter can keep a scenario from making this check. A find may
/// list others that its scenario never makes, such as those of other workloads.
pub(crate) fn is_expected(name: &str, scenario: &Scenario) -> bool {
    use CheckName::{Invariants, Recovers, Rejoins, Replicas};
    let wants = |check| scenario.default_checks || scenario.checks.contains(&check);
    let is = |check: CheckName| is_within(name, check.word());
    Invariant::ALL.iter().any(|invariant| invariant.word() == name)
        || [Invariants, Rejoins, Replicas].into_iter().any(|check| is(check) && wants(check))
        || (is(Rejoins) && wants(Recovers))
}

/// What a run shows of a find. It has to make the `expected` checks, and at least one.
pub(super) fn judge(find: &Find, expected: &[String], summary: &Summary) -> Claim {
    let (mut ledger, mut reasons) = (Ledger::default(), Vec::new());
    let mut unchecked = None;
    for name in &find.violates {
        let Claim { ledger: own, why } = summary.judge(name, &find.evidence);
        let not_made = || format!("the run has not checked `{name}`{}", hint(name, &why, summary));
        ledger += own;
        match own.verdict() {
            CheckVerdict::Holds => {}
            CheckVerdict::Undecided => reasons.push(why),
            CheckVerdict::Violated if find.says.is_some() => {
                reasons.push(format!("`{name}` does not match `says`"));
            }
            CheckVerdict::Violated => reasons.push(format!("`{name}` is violated in another way")),
            CheckVerdict::NotMade if expected.contains(name) => {
                ledger.record(Outcome::Missing);
                reasons.push(not_made());
            }
            CheckVerdict::NotMade => unchecked = unchecked.or_else(|| Some(not_made())),
        }
    }
    let succeeded = successes(summary);
    for function in find.operations.iter().filter(|it| !succeeded.contains_key(it.as_str())) {
        ledger.record(Outcome::Missing);
        reasons.push(format!("the bug was seen with `{}`, and none succeeded", shown(function)));
    }
    for operation in &find.promised {
        if !promised(summary).any(|kept| kept == *operation) {
            ledger.record(Outcome::Missing);
            reasons
                .push(format!("the adapter no longer has a linearizable `{}`", operation.word()));
        }
    }
    Claim { ledger, why: reasons.into_iter().next().or(unchecked).unwrap_or_default() }
}

/// What is known of why a check was not made.
fn hint(name: &str, why: &str, summary: &Summary) -> String {
    let is_invariant = Invariant::ALL.iter().any(|invariant| invariant.word() == name);
    let is_listed = summary.findings.iter().any(|finding| is_within(name, &finding.check));
    if summary.network.wire.is_none() && (is_invariant || name == CheckName::Invariants.word()) {
        "; invariants need a `protocol`".into()
    } else if (is_invariant || is_listed) && !why.is_empty() {
        format!(": {why}")
    } else {
        String::new()
    }
}
