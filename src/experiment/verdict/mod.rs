//! Derives the verdict of an experiment from its findings, and stores it in `summary.json`
//! (`results/verdict_stored.rs`). `verdict_text.rs` formats it for people.

use crate::experiment::Experiment;
use crate::experiment::partitions::Partition;
use crate::nemesis::Happened;
use crate::results::outcome::{ENVIRONMENT, HOLDS, NEVER_MATCHED, Outcome, UNDECIDED, VIOLATED};
use crate::results::timeline::Timeline;
use crate::results::words::{CheckVerdict, RunVerdict};
use crate::rules::scenario::CheckWord;
use raftq_harness::adapter::Program;
use raftq_harness::check::{Check, Judgement, Verdict};
use raftq_harness::clients::{Availability, Counts};
use raftq_harness::history::Workload;
use raftq_harness::starvation::Course;

/// The calls of one workload's clients, and their judgement.
#[derive(Debug)]
pub struct Judged {
    /// The workload.
    pub workload: Workload,
    /// The results of their calls.
    pub counts: Counts,
    /// The history's name in the run's folder.
    pub history: String,
    /// Its checks.
    pub judgement: Judgement,
}

/// All findings, from which the verdict is derived.
#[derive(Debug, Default)]
pub struct Findings {
    /// The results of each workload.
    pub loads: Vec<Judged>,
    /// All faults on roles and processes, in order.
    pub done: Vec<Happened>,
    /// Whether writes succeeded.
    pub availability: Availability,
    /// How long recovery took; `None` if the run was ended before.
    pub recovery: Option<Recovery>,
    /// How starved the host was, and when.
    pub host: Course,
    /// Nodes that exited by themselves.
    pub died: Vec<String>,
    /// The system under test.
    pub program: Program,
    /// Why a host of the fleet was lost, and its node with it.
    pub lost: Option<String>,
    /// The times in which links were cut, if `progress` is checked.
    pub partitions: Vec<Partition>,
    /// Whether even the first write of the run is lost.
    pub is_gone: bool,
    /// Whether all nodes had exited by themselves at the end.
    pub is_dead: bool,
    /// Whether all nodes have the same data, if they were compared.
    pub replicas: Option<Finding>,
    /// Limits that were reached.
    pub undecided: Vec<String>,
    /// Whether the user ended the run early.
    pub interrupted: bool,
}

/// Why a run that the user ended is undecided.
pub const CUT_SHORT: &str = "the run was interrupted";

impl Summary {
    /// Derives the verdict.
    pub(crate) fn new(
        run: &Experiment,
        network: Outcome,
        found: Findings,
        faults_ns: (u64, u64),
        timeline: Timeline,
    ) -> Self {
        let mut findings = weigh(run, &found, faults_ns);
        // A violation counts, even if this check was not requested.
        if run.wants(CheckWord::Invariants) || network.is_violated() {
            findings.extend(invariants(network.wire.as_ref()));
        }
        nothing_judged(&mut findings);
        let any = |verdict| findings.iter().any(|finding: &Finding| finding.verdict == verdict);
        let code = exit_code(&network, any(CheckVerdict::Violated), any(CheckVerdict::Undecided));
        let verdict = RunVerdict::of(code).unwrap_or(RunVerdict::Failed);
        let scenario = &run.scenario;
        Self {
            version: VERSION,
            scenario: scenario.name.clone(),
            adapter: run.adapter.name().to_owned(),
            program: Some(found.program),
            nodes: scenario.nodes,
            seed: scenario.seed,
            args: scenario.args.clone(),
            promises: run.adapter.promises(),
            verdict,
            exit_code: code,
            findings,
            timeline,
            faults_ns,
            recovery: found.recovery,
            unavailable: found.availability.unavailable,
            availability_limit: Some(found.availability.limit),
            host: Some(found.host.within(faults_ns.0, faults_ns.1)),
            probed: (found.availability.tried, found.availability.succeeded),
            unprobed: found.availability.unsent,
            done: found.done,
            calls: found.loads.iter().map(|one| (one.workload, one.counts.clone())).collect(),
            unmatched: run.adapter.unmatched(),
            network,
            histories: found.loads.into_iter().map(|one| (one.history, one.judgement)).collect(),
            folder: run.folder.display().to_string(),
        }
    }

    /// Notes that a file could not be written: a failure of the host, which does not change the
    /// verdict.
    pub(crate) fn unwritten(&mut self, file: &str, why: &str) {
        let detail = format!("{file} could not be written: {why}");
        self.findings.push(Finding {
            check: "run".into(),
            verdict: CheckVerdict::Undecided,
            detail,
        });
        if self.exit_code != VIOLATED {
            self.exit_code = ENVIRONMENT;
            self.verdict = RunVerdict::Failed;
        }
    }
}

/// The exit code of the whole run. If the user ended the run, a rule may have had no time to match,
/// so a rule that never matched does not count.
fn exit_code(network: &Outcome, violated: bool, undecided: bool) -> u8 {
    match network.exit_code {
        _ if violated => VIOLATED,
        ENVIRONMENT => ENVIRONMENT,
        _ if network.interrupted => UNDECIDED,
        NEVER_MATCHED => NEVER_MATCHED,
        UNDECIDED => UNDECIDED,
        _ if undecided => UNDECIDED,
        _ => HOLDS,
    }
}

/// All findings, one for each check.
fn weigh(run: &Experiment, found: &Findings, faults: (u64, u64)) -> Vec<Finding> {
    let mut findings: Vec<Finding> =
        found.loads.iter().flat_map(|load| of_load(run, load)).collect();
    if found.is_gone {
        let detail = "all data is gone: no node has even the first write of the run".into();
        findings
            .insert(0, Finding { check: "data".into(), verdict: CheckVerdict::Violated, detail });
    }
    findings.extend(found.replicas.clone().or_else(|| {
        let unchecked =
            Finding { check: "replicas".into(), ..undecided("the cluster did not settle".into()) };
        run.scenario.checks.contains(&CheckWord::Replicas).then_some(unchecked)
    }));
    let of_histories = findings.len();
    findings.extend(run.wants(CheckWord::Recovers).then(|| liveness::recovers(found)));
    if run.wants(CheckWord::Available) {
        findings.push(liveness::available(&found.availability, &found.host, faults));
    }
    findings
        .extend(run.scenario.progress_within.map(|it| liveness::progress(found, it.0, faults.1)));
    if let Some(why) = &found.lost {
        // The system is not to blame if it accepted no writes without that host.
        for finding in &mut findings[of_histories..] {
            (finding.verdict, finding.detail) = (CheckVerdict::Undecided, "a host was lost".into());
        }
        findings.push(undecided(why.clone()));
    }
    findings.extend(found.died.iter().map(|how| Finding {
        check: "processes".into(),
        verdict: CheckVerdict::Violated,
        detail: how.clone(),
    }));
    let mut unsure = found.undecided.clone();
    let unrecorded: u64 = found.loads.iter().map(|load| load.counts.unrecorded).sum();
    if unrecorded > 0 {
        unsure.push(format!("{unrecorded} lines of the history could not be written"));
    }
    if found.interrupted {
        unsure.push(CUT_SHORT.into());
    }
    findings.extend(unsure.into_iter().map(undecided));
    findings
}

fn undecided(detail: String) -> Finding {
    Finding { check: "run".into(), verdict: CheckVerdict::Undecided, detail }
}

fn nothing_judged(findings: &mut Vec<Finding>) {
    if !findings.iter().any(|finding| finding.verdict != CheckVerdict::NotMade) {
        findings.push(undecided("nothing was judged".into()));
    }
}

/// The checks of one history. If no call was ever answered, none of them holds.
fn of_load(run: &Experiment, load: &Judged) -> Vec<Finding> {
    let wanted = load.judgement.checks.iter().filter(|check| wants(run, check));
    let answered = load.counts.totals()[0] > 0;
    wanted
        .map(|check| match (answered, &check.verdict) {
            (false, Verdict::Holds | Verdict::Undecided { .. }) => Finding {
                check: check.name.to_string(),
                verdict: CheckVerdict::Undecided,
                detail: format!("no call was ever answered: {}", why_not(&load.counts)),
            },
            _ => of_check(check),
        })
        .collect()
}

fn why_not(counts: &Counts) -> String {
    let Some(why) = counts.error() else { return "none was made".into() };
    format!("{why} ({} times)", counts.errors.get(why).copied().unwrap_or_default())
}

fn wants(run: &Experiment, check: &Check) -> bool {
    match &*check.name {
        // These find lost writes, too.
        "isolation" | "watch" | "queue" if run.wants(CheckWord::Durable) => true,
        "durable" => run.wants(CheckWord::Durable),
        _ => run.wants(CheckWord::Linearizable),
    }
}

fn of_check(check: &Check) -> Finding {
    let size = format!("{} operations on {} objects", check.operations, check.objects);
    let (verdict, detail) = match &check.verdict {
        Verdict::Holds if check.operations == 0 => {
            (CheckVerdict::NotMade, "there was nothing to judge".into())
        }
        Verdict::Holds => (CheckVerdict::Holds, size),
        Verdict::Violated { evidence } => {
            (CheckVerdict::Violated, evidence.to_string().trim_end().to_owned())
        }
        Verdict::Undecided { why } => (CheckVerdict::Undecided, why.clone()),
    };
    Finding { check: check.name.to_string(), verdict, detail }
}

mod liveness;
#[cfg(test)]
mod tests;

pub(crate) use crate::results::verdict_stored::invariants;
pub use crate::results::verdict_stored::{Finding, Recovery, SUMMARY, Summary, VERSION, schema};
