//! The violations of a hunt: which of them are the same bug, and which are known.

mod known;

use super::blame::{self, faults_of};
use super::editable_scenario::EditableScenario;
use super::fault::Fault;
use super::fault_words::{self, FIRST_START};
use super::moves::message_of;
use super::pairs::attempt::begun_pairs;
use super::pairs::evidence::last_file_operations;
use super::plan::Plan;
use super::situations::Observations;
use super::symptom::{Symptom, evidence_of, is_about_time, is_within, violated};
use raftq_common::check::CheckName;
use raftq_report::cause::time_of;
use raftq_report::headline;
use raftq_results::harm::Harm;
use raftq_results::stored_run::StoredRun;
use raftq_results::verdict_stored::Summary;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub use known::Known;

/// The file in which a hunt lists its finds.
pub(super) const FILE: &str = "finds.txt";

/// After this line of such a file, names are precise. Earlier releases take it for a comment.
pub(super) const HEADER: &str = "# raftq_finds: 2";

/// Of violations of the same bug, this many keep the directory of their run in any case.
pub(super) const DIRECTORIES_MAX: usize = 5;

/// The one find of nodes that lose everything in a restart, whichever invariant shows that first.
const NOTHING_STORED: &str = "nothing_stored";

/// One run with a violation.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct ViolatingRun {
    /// The name of its directory, and of its scenario without `.yaml`.
    pub(super) name: String,
    pub(super) checks: String,
    pub(super) detail: String,
    /// How long the hunt had lasted.
    pub(super) seconds: f64,
    /// The moves of the episode that is to blame.
    #[serde(default)]
    pub(super) moves: Vec<String>,
    /// The faults that this episode had begun, in plain words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) faults: Vec<String>,
    /// What a reduction of this run has shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reduced: Option<Reduced>,
    /// How many episodes had begun by the violation. Only the hunt that made the run knows that.
    #[serde(skip)]
    pub(super) episodes: usize,
    /// The settings that its run has chosen.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) settings: BTreeSet<String>,
    /// The invariant, if one is violated.
    #[serde(default)]
    pub(super) cause: String,
    /// The kind of violation, if a history shows it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) anomaly: String,
    /// The family of the faults in that episode.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) after: String,
    /// Whether the power failed on raftq's strict disk, or on another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) is_strict: Option<bool>,
    /// Whether that was an ext4 with the default options.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_default_disk: bool,
    /// How many repetitions of its run have held on such a disk.
    #[serde(default)]
    pub(super) held_on_default_disk: usize,
    /// The run of which it is such a repetition. It then adds nothing about moves and settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) repeats: Option<String>,
    /// The panic of each node in its run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) panics: Vec<String>,
    /// The last file operations of a node that was held at one, and what it has lost.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) files: Vec<String>,
    /// The name and the description of each violation. The first names the find.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) symptoms: Vec<(String, String)>,
    /// Whether nodes that store nothing were restarted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) forgets: bool,
    /// Why it does not count as a find, if it does not.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) doubt: String,
    /// Whether its run has only a doubt, and no proof of this violation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_unproven: bool,
}

/// What the reduction of a run has shown.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Reduced {
    /// The fewest faults with which the violation has occurred again, if it has.
    pub(super) faults: Option<Vec<String>>,
    /// Whether each of them was left out, and it has not occurred then.
    pub(super) are_needed: bool,
    /// Whether its rate is known, so that a fix can be proved.
    pub(super) is_measured: bool,
    /// The name that the find had before, if that was another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) seen_as: Option<String>,
    /// The known find at which the reduction has ended. It then shows nothing about this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) known: Option<String>,
}

impl ViolatingRun {
    /// The violation of a run, if it has one. A `doubt` takes its place.
    pub(super) fn of(
        run: StoredRun<'_>,
        summary: &Summary,
        doubt: Option<Symptom>,
        plan: &Plan,
        shown: &Observations,
        number: u64,
    ) -> Option<Self> {
        let (is_unproven, doubted_at) = (doubt.is_some(), doubt.as_ref().and_then(|one| one.at));
        let symptoms = doubt.map_or_else(|| Symptom::all(summary), |doubt| vec![doubt]);
        let first = if is_unproven { &symptoms[0].check } else { &violated(summary).next()?.check };
        let checks: BTreeSet<&str> = symptoms.iter().map(|one| one.check.as_str()).collect();
        let alarm = summary.network.wire.iter().flat_map(|wire| &wire.alarms).next();
        let processes = CheckName::Processes.word();
        let is_exit = symptoms.first()?.check == processes;
        let exit = is_exit.then(|| blame::first_exit(run.facts())).flatten();
        let times = checks.iter().filter_map(|check| Some((time_of(summary, check)?, *check)));
        let earliest = times.chain(exit.map(|at| (at, processes))).min();
        let (end, check) = earliest.unwrap_or((doubted_at.unwrap_or(u64::MAX), first));
        let evidence = evidence_of(summary, check);
        // An operation without a response may have begun many episodes earlier.
        let answered = evidence.iter().flat_map(|it| &it.lines).filter(|it| it.end.is_some());
        let made = answered.map(|line| line.begin).min();
        let scenario = EditableScenario::read(&plan.scenario).unwrap_or_default();
        let all = blame::begun_faults((&scenario.steps, &plan.faults), run.facts(), end);
        let blamed =
            blame::episode(&all, &shown.begun, summary.faults_ns, (made.unwrap_or(end), end));
        let faults = blamed.and_then(|it| all.get(it)).cloned().unwrap_or_default();
        // The user's own scenario and the survey have no moves.
        let after = if plan.moves.is_empty() && blamed.is_some() {
            blame::family(&blame::of_scenario(&scenario))
        } else {
            blame::family(&faults)
        };
        let mut words = match blamed {
            Some(_) if plan.moves.is_empty() => fault_words::of_scenario(&scenario),
            _ => {
                let begun = blame::begun_steps(&scenario.steps, run.facts(), end);
                let own = blamed.and_then(|episode| begun.get(episode));
                fault_words::of_steps(own.into_iter().flatten().copied())
            }
        };
        words.extend((Fault::named(&after) == Some(Fault::FirstStart)).then(|| FIRST_START.into()));
        let mut moves = blamed.and_then(|it| plan.moves.get(it)).cloned().unwrap_or_default();
        let was_read = |name: &str| message_of(name).is_none_or(|kind| shown.kinds.contains(&kind));
        let begin_of = |episode: usize| shown.begun.get(episode).copied().unwrap_or(u64::MAX);
        let span = blamed.map_or(0..0, |it| begin_of(it)..begin_of(it + 1));
        let facts = run.facts().filter(|it| span.contains(&it.run_ns));
        let facts = blame::of_steps_before(facts, exit.unwrap_or(u64::MAX));
        moves.retain(|name| plan.pairs.is_empty() && was_read(name));
        moves.extend(begun_pairs(&plan.pairs, &facts, end));
        let brief = |it: Symptom| (it.name, it.detail.lines().next().unwrap_or_default().into());
        let word = first.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        Some(Self {
            name: format!("{number}-{word}"),
            checks: Vec::from_iter(checks).join(", "),
            detail: symptoms.first()?.detail.clone(),
            symptoms: symptoms.into_iter().map(brief).collect(),
            forgets: forgets(summary, &after),
            doubt: String::new(),
            is_unproven,
            seconds: 0.0,
            moves,
            faults: words,
            reduced: None,
            episodes: blamed.map_or(0, |_| shown.begun.partition_point(|at| *at <= end)),
            settings: super::settings::all_drawn(&plan.scenario),
            files: last_file_operations(facts.into_iter()),
            cause: alarm.map_or_default(|alarm| alarm.invariant.word().to_owned()),
            anomaly: evidence.map_or_default(|it| it.anomaly.clone()),
            after,
            is_strict: faults.contains(&Fault::PowerFailure).then(|| plan.has_strict_disk()),
            has_default_disk: plan.has_default_disk(),
            held_on_default_disk: 0,
            repeats: plan.repeats.clone(),
            panics: summary.panics.iter().map(ToString::to_string).collect(),
        })
    }

    /// A run that has only this doubt, and no result.
    pub(super) fn without_result(
        Symptom { name, check, detail, .. }: Symptom,
        number: u64,
    ) -> Self {
        Self {
            name: format!("{number}-{check}"),
            checks: check,
            symptoms: vec![(name, detail.clone())],
            detail,
            is_unproven: true,
            ..Self::default()
        }
    }

    /// Whether its run is worth keeping beside these, since it may show another bug than they do.
    pub(super) fn is_evidence_beside(&self, earlier: &[Self]) -> bool {
        let alike: Vec<_> = earlier.iter().filter(|it| it.key() == self.key()).collect();
        alike.len() < DIRECTORIES_MAX
            || self.symptoms.iter().any(|own| alike.iter().all(|it| !it.shows(&own.0)))
            || alike.iter().all(|it| (&it.moves, &it.anomaly) != (&self.moves, &self.anomaly))
    }

    pub(super) fn shows(&self, symptom: &str) -> bool {
        self.symptoms.iter().any(|it| it.0 == symptom)
    }

    /// The name of the violation that is likeliest to have caused the others.
    pub(super) fn symptom(&self) -> &str {
        self.symptoms.first().map_or(self.released_name(), |it| &it.0)
    }

    /// The name of its find, without the fault.
    pub(super) fn what(&self) -> &str {
        if self.forgets { NOTHING_STORED } else { self.symptom() }
    }

    /// Whether a line of `--known` means it. A name without a fault stands for all faults.
    fn is_named(&self, line: &str, is_precise: bool) -> bool {
        let (what, after) = line.split_once(" after ").unwrap_or((line, &self.after));
        let is_released = !is_precise && self.released_name() == what;
        after == self.after && (is_released || is_within(self.what(), what))
    }

    /// What hunts up to version 2 have called it: its invariant, or its first check.
    fn released_name(&self) -> &str {
        let check = self.name.split_once('-').map_or(self.checks.as_str(), |(_, check)| check);
        if self.cause.is_empty() { check } else { &self.cause }
    }

    /// The number of its run.
    pub(super) fn run(&self) -> u64 {
        self.name.split('-').next().and_then(|number| number.parse().ok()).unwrap_or_default()
    }

    /// Takes the fault from the `name` that a reduction has given to its find.
    pub(super) fn rename(&mut self, name: &str) {
        if name == NOTHING_STORED {
            return;
        }
        name.split_once(" after ").unwrap_or_default().1.clone_into(&mut self.after);
        self.forgets &= restarts(&self.after);
        if Fault::named(blame::ending_of(&self.after)) != Some(Fault::PowerFailure) {
            self.is_strict = None;
        }
    }

    /// Removes what only messages have shown. Returns whether any violation is left.
    pub(super) fn forget_messages(&mut self) -> bool {
        self.symptoms.retain(|(name, _)| !Harm::is_on_wire(name));
        self.cause.clear();
        self.reduced = None;
        let Some((name, detail)) = self.symptoms.first() else { return false };
        self.detail.clone_from(detail);
        // No run has confirmed it.
        !is_about_time(name)
    }

    /// The name of its bug.
    pub(super) fn key(&self) -> String {
        name(self.what(), &self.after)
    }
}

/// Whether faults of this family restart nodes that have written no file.
fn forgets(summary: &Summary, family: &str) -> bool {
    let is_in_memory = summary.is_in_memory || summary.kept_for() == Some(NOTHING_STORED);
    is_in_memory && restarts(family)
}

pub(super) fn restarts(family: &str) -> bool {
    faults_of(family).iter().any(|it| it.needs_storage())
}

fn name(what: &str, after: &str) -> String {
    if after.is_empty() || what == NOTHING_STORED {
        what.into()
    } else {
        format!("{what} after {after}")
    }
}

/// The name of the find whose scenario has only the faults that it needs.
pub(super) fn name_of(symptom: &Symptom, scenario: &EditableScenario, summary: &Summary) -> String {
    let after = blame::family(&blame::of_scenario(scenario));
    name(if forgets(summary, &after) { NOTHING_STORED } else { &symptom.name }, &after)
}

/// The violations by their bugs. What also occurs without a family of faults, or after more than
/// two, needs none.
pub(super) fn by_bug(all: &[ViolatingRun]) -> BTreeMap<String, Vec<&ViolatingRun>> {
    let mut families: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for found in all {
        families.entry(found.what()).or_default().insert(blame::ending_of(&found.after));
    }
    let is_plain = |what| families[what].contains("") || families[what].len() > 2;
    let mut bugs: BTreeMap<String, Vec<&ViolatingRun>> = BTreeMap::new();
    for found in all {
        let key = if is_plain(found.what()) { found.what().into() } else { found.key() };
        bugs.entry(key).or_default().push(found);
    }
    bugs
}

/// The lines of [`FILE`]. A later hunt sees a bug under the name that it had before its reduction,
/// so that is listed, too, unless the new name includes it.
pub(super) fn lines(all: &[ViolatingRun]) -> Vec<String> {
    let bugs = by_bug(all);
    let mut lines = Vec::new();
    for (key, runs) in &bugs {
        let earlier = runs.iter().filter_map(|run| run.reduced.as_ref()?.seen_as.as_ref());
        let earlier = earlier.filter(|name| key.contains(" after ") && !bugs.contains_key(*name));
        lines.extend(earlier.map(|name| format!("{name}  # the next find, before its reduction")));
        lines.push(format!("{key}  # {}", runs[0].name));
    }
    lines
}

/// A line for each violation in the runs of a find, besides the one that is `shown`. It may be an
/// effect of that one, or a bug of its own.
pub(super) fn further_symptoms(shown: &ViolatingRun, all: &[&ViolatingRun]) -> Vec<String> {
    let mut names = BTreeSet::from([shown.symptom()]);
    let all = all.iter().flat_map(|run| run.symptoms.iter().map(|it| (&run.name, it)));
    let new = all.filter(|(_, it)| names.insert(&it.0));
    let line = |(run, (name, detail)): (&String, &(String, String))| {
        let doubt = if is_about_time(name) { " (a suspicion)" } else { "" };
        format!("{name}{doubt} in {run}: {}", headline(detail))
    };
    new.map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::disk_report::DiskReport;
    use raftq_results::facts::{FORMAT, Fact};
    use serde_json::{Value, json};

    fn found(check: &str, cause: &str, after: &str) -> ViolatingRun {
        let name = format!("7-{check}");
        let fields = json!({ "name": name, "checks": check, "detail": "", "seconds": 1.0 });
        let found = serde_json::from_value(fields).expect("the fields of version 1");
        ViolatingRun { cause: cause.into(), after: after.into(), ..found }
    }

    /// A run in which n1 has exited, with one episode of these steps.
    fn exited(steps: &Value, events: &[(u64, &str, Fact)]) -> ViolatingRun {
        let mut summary = crate::generated_runs::Run::default().summary();
        let exit = json!({ "check": "processes", "verdict": "violated", "detail": "n1 exited" });
        summary.findings = vec![serde_json::from_value(exit).expect("a finding")];
        summary.faults_ns = (1, 9);
        let plan = Plan {
            scenario: json!({ "cluster": { "adapter": "etcd" }, "steps": steps }),
            moves: vec![Vec::new()],
            faults: vec![BTreeSet::new()],
            ..Plan::default()
        };
        let line = |(at, rule, fact): &(u64, &str, Fact)| {
            json!({ "t_ns": at, "run_ns": at, "rule": rule, "what": "", "fact": fact }).to_string()
                + "\n"
        };
        let run = tempfile::tempdir().expect("a directory");
        let first = json!({ "is": "run", "started": "", "raftq": "", "format": FORMAT });
        let first = (0, "run", serde_json::from_value(first).expect("a fact"));
        let text: String = std::iter::once(&first).chain(events).map(line).collect();
        std::fs::write(run.path().join("events.jsonl"), text).expect("events");
        let mut shown = Observations::default();
        shown.begun.push(1);
        ViolatingRun::of(StoredRun::at(run.path()), &summary, None, &plan, &shown, 1)
            .expect("a violation")
    }

    #[test]
    fn a_panic_is_not_blamed_on_a_fault_that_came_after_it() {
        let steps = json!([{ "do": "power_failure" }, { "do": { "disk": { "error": "sync" } } }]);
        let after = |excused: bool| {
            let begun = || Fact::active(Vec::new());
            let exit = Fact::Exited { excused };
            exited(&steps, &[(2, "step 1", begun()), (3, "", exit), (4, "step 2", begun())]).after
        };
        assert_eq!([false, true].map(after), ["power_failure", "failed_sync"]);
    }

    #[test]
    fn a_panic_has_the_file_operations_of_a_hold_that_outlasts_it() {
        let ended = |last: &str| {
            let disk = Some(DiskReport::Held { at: None, last: last.into(), ended: Vec::new() });
            Fact::Done { action: "disk".into(), undo: true, failed: false, missed: false, disk }
        };
        let events = [
            (2, "step 1", Fact::active(Vec::new())),
            (3, "", Fact::Exited { excused: false }),
            (4, "step 2", Fact::active(Vec::new())),
            (5, "step 1", ended("rename log")),
            (6, "step 2", ended("sync snapshot")),
        ];
        let files = exited(&json!([{ "do": "kill" }, { "do": "kill" }]), &events).files;
        assert!(matches!(&files[..], [line] if line.ends_with("rename log")), "{files:?}");
    }

    #[test]
    fn one_bug_is_one_find() {
        let all = [
            found("durable", "keeps_entries", "kill"),
            found("invariants", "keeps_entries", "kill"),
            found("invariants", "keeps_entries", "power_failure"),
            found("linearizable", "", "clock"),
            found("linearizable", "", ""),
            found("watch", "", "kill"),
            found("watch", "", "clock"),
            found("watch", "", "late"),
        ];
        let bugs: Vec<_> = by_bug(&all).into_iter().map(|(key, all)| (key, all.len())).collect();
        let wanted = [
            ("keeps_entries after kill", 2),
            ("keeps_entries after power_failure", 1),
            ("linearizable", 2),
            ("watch", 3),
        ];
        assert_eq!(bugs, wanted.map(|(key, count)| (key.to_owned(), count)));
    }

    #[test]
    fn the_list_of_finds_matches_a_bug_before_its_reduction() {
        let seen = found("durable", "", "power_failure");
        for (after, count) in [("kill", 2), ("", 1)] {
            let reduced = Some(Reduced { seen_as: Some(seen.key()), ..Reduced::default() });
            let lines = lines(&[ViolatingRun { reduced, ..found("durable", "", after) }]);
            assert!(Known::parse(&lines.join("\n"), false).expect("names").has(&seen));
            assert_eq!(lines.len(), count, "{lines:?}");
        }
    }

    #[test]
    fn a_bug_that_always_needs_a_power_failure_keeps_its_fault() {
        let all =
            ["first_start", "failed_sync", "power_failure"].map(|it| found("durable", "", it));
        assert!(by_bug(&all).contains_key("durable after power_failure"));
    }

    #[test]
    fn another_anomaly_or_move_keeps_its_run() {
        let with = |anomaly: &str, name: &str| ViolatingRun {
            anomaly: anomaly.into(),
            moves: vec![name.into()],
            ..found("serializable", "", "kill")
        };
        let earlier = [(); DIRECTORIES_MAX].map(|()| with("G1a", "kill often"));
        assert!(with("G1a", "kill often").is_evidence_beside(&earlier[1..]));
        assert!(!with("G1a", "kill often").is_evidence_beside(&earlier));
        assert!(with("G2", "kill often").is_evidence_beside(&earlier));
        assert!(with("G1a", "end all nodes").is_evidence_beside(&earlier));
    }

    #[test]
    fn precise_names_keep_bugs_apart_and_released_names_keep_their_meaning() {
        let crash = |place: &str| ViolatingRun {
            symptoms: vec![(format!("processes:{place}"), String::new())],
            ..found("recovers", "", "kill")
        };
        let forgetful = |cause, after| ViolatingRun { forgets: true, ..found("x", cause, after) };
        let all = [
            crash("a.py:load"),
            crash("a.py:load_all"),
            found("recovers", "", "kill"),
            forgetful("terms_hold", "first_start"),
            forgetful("one_vote", "kill"),
        ];
        assert_eq!(by_bug(&all).values().map(Vec::len).collect::<Vec<_>>(), [2, 1, 1, 1]);
        for (line, expected) in [
            ("processes:a.py:load after kill", [1, 0, 0, 0, 0]),
            ("recovers after kill", [1, 1, 1, 0, 0]),
            ("# raftq_finds: 2 \r\nrecovers after kill", [0, 0, 1, 0, 0]),
            ("recovers after kill\n# raftq_finds: 2\nrecovers after kill", [1, 1, 1, 0, 0]),
            ("terms_hold after first_start", [0, 0, 0, 1, 0]),
            ("nothing_stored", [0, 0, 0, 1, 1]),
        ] {
            let known = Known::parse(line, false).expect(line);
            assert_eq!(all.each_ref().map(|it| u8::from(known.has(it))), expected, "{line}");
        }
    }

    #[test]
    fn a_known_find_covers_only_its_own_fault() {
        let known =
            Known::parse("# ours\r\n Durable  after crash # 12\r\nwatch\r\n", false).expect("it");
        let has = |check, after| known.has(&found(check, "", after));
        assert!(has("durable", "kill") && has("watch", "clock") && has("watch", ""));
        assert!(!has("durable", "power_failure") && !has("durable", ""));
        assert_eq!(known.unmatched(&[found("watch", "", "late")]), ["durable after kill"]);
        assert_eq!(Known::parse("a\nb after kil", false).err(), Some((2, "b after kil".into())));
    }
}
