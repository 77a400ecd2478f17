//! Builds the record of an experiment (`results/run_record.rs`) from its findings, and stores the
//! verdict in `summary.json`. `verdict_text/` formats it for people.
//!
//! ```text
//! histories.rs  the checks of the clients' histories
//! adapter_paths.rs  the paths of the adapter that were never found
//! liveness/     available, recovers and progress
//! limits.rs     whether each limit of the scenario was applied
//! situations.rs whether what the scenario requires has happened
//! elections.rs  limits on elections and terms
//! ```

pub mod adapter_paths;
pub(super) mod claims;
mod elections;
mod histories;
mod limits;
mod liveness;
mod situations;

use super::fast_clocks::FastClocks;
use super::rejoins::Rejoined;
use crate::Experiment;
use crate::partitions::Partition;
use liveness::doubts::Recorded;
use raftq_common::check::CheckName;
use raftq_common::ledger::{self, Ledger, Source};
use raftq_common::time::Nanos;
use raftq_harness::adapter::{LeaderSource, Program};
use raftq_harness::check::Judgement;
use raftq_harness::clients::{Availability, Counts};
use raftq_harness::cluster::{Death, Excuse, Panic};
use raftq_harness::starvation::LoadHistory;
use raftq_harness::workloads::Workload;
use raftq_nemesis::Happened;
use raftq_results::gap::{Gap, Missing};
use raftq_results::outcome::Outcome;
use raftq_results::run_record::{Checked, NOTHING_JUDGED, RunRecord};
use raftq_results::sampler::Reported;
use raftq_results::stored_run::StoredRun;
use raftq_results::timeline::Timeline;
use raftq_results::verdicts::CheckVerdict;

pub use raftq_results::verdict_stored::{
    CUT_SHORT, Finding, Recovery, SUMMARY, Summary, VERSION, schema,
};

/// The operations of one workload's clients, and their judgement.
#[derive(Debug)]
pub struct Judged {
    /// The workload.
    pub workload: &'static dyn Workload,
    /// The results of their operations.
    pub counts: Counts,
    /// The history's name in the run's directory.
    pub history: String,
    /// Its checks.
    pub judgement: Judgement,
    /// Why the final reads are incomplete, if they are.
    pub unread: Option<String>,
}

/// A commit that a step has expected.
#[derive(Debug)]
pub struct Expected {
    /// The name of the step.
    pub step: String,
    /// When its wait ended, on the rules' clock.
    pub to: Nanos,
    /// How long it waited.
    pub took: Nanos,
    /// Whether the commit came.
    pub came: bool,
    /// Whether a change of members had failed, so that the step may have left no majority.
    pub are_members_unknown: bool,
}

impl Expected {
    /// Its wait on the run's clock, if the rules began at `start`.
    fn window(&self, start: Nanos) -> (u64, u64) {
        let to = start + self.to;
        (to.saturating_sub(self.took).0, to.0)
    }
}

/// All findings, from which the verdict is derived. Times are on the run's clock.
#[derive(Debug, Default)]
pub struct Findings {
    /// The results of each workload.
    pub loads: Vec<Judged>,
    /// All faults on roles and processes, in order.
    pub done: Vec<Happened>,
    /// The start and the end of the fault phase.
    pub faults_ns: (u64, u64),
    /// The start and the end of the final reads.
    pub final_reads_ns: (u64, u64),
    /// Whether writes succeeded.
    pub availability: Availability,
    /// How long recovery took; `None` if the run was ended before.
    pub recovery: Option<Recovery>,
    /// Whether all members came back, if that was checked.
    pub rejoined: Option<Rejoined>,
    /// How starved the host was, and when.
    pub host: LoadHistory,
    /// Nodes that exited by themselves.
    pub died: Vec<Death>,
    /// Each change of the role or term that a node reported, if all are known.
    pub reported: Option<Vec<Reported>>,
    /// When raftq made monotonic clocks run fast.
    pub fast_clocks: FastClocks,
    /// How faults have gone on acting after their end.
    pub unhealed: Vec<String>,
    /// The system under test.
    pub program: Program,
    /// Why a host of the fleet was lost, and its node with it.
    pub lost: Option<String>,
    /// The times in which links were cut or nodes were out, if `progress` is checked.
    pub partitions: Vec<Partition>,
    /// The commits that steps have expected.
    pub expected: Vec<Expected>,
    /// Whether even the first write of the run is lost, if that could be read.
    pub is_gone: Option<bool>,
    /// The file system of the nodes, if each had a disk of its own.
    pub own_disk: Option<raftq_common::host_fault::FileSystem>,
    /// Whether all nodes had exited by themselves at the end.
    pub is_dead: bool,
    /// Whether all nodes have the same data, if they were compared.
    pub replicas: Option<Checked>,
    /// Why a fault that is aimed at the leader may have missed it.
    pub missed_leader: Option<&'static str>,
    /// Why the power failures have tested nothing.
    pub unused_disks: Option<String>,
    /// Why the clients have not done what a step or a load has asked for.
    pub unchanged_loads: Vec<String>,
    /// The gaps that files outside the data directories cause.
    pub other_files: Vec<(Missing, String)>,
    /// A file of the program that was replaced during the run.
    pub replaced_program: Option<String>,
    /// Why the leader that the nodes report is in doubt.
    pub several_leaders: Option<&'static str>,
    /// What helps to understand the result.
    pub notes: Vec<String>,
    /// Whether no node has written a file.
    pub is_in_memory: bool,
    /// The panic of each node.
    pub panics: Vec<Panic>,
    /// Whether the user ended the run early.
    pub interrupted: bool,
}

impl Findings {
    /// Whether writes succeeded after healing, and went on succeeding.
    pub(super) fn has_recovered(&self) -> bool {
        self.recovery.is_some_and(|it| it.after_ns.is_some() && it.unsteady_ns.is_none())
    }
}

/// Converts times of the host's clock for a run that began at `epoch`.
pub(super) fn on_run_clock(all: Vec<Reported>, epoch: Nanos) -> Vec<Reported> {
    all.into_iter().map(|one| Reported { at: one.at.saturating_sub(epoch), ..one }).collect()
}

/// Derives the verdict.
pub(crate) fn summarize(
    run: &Experiment,
    mut network: Outcome,
    found: Findings,
    timeline: Timeline,
) -> Summary {
    let start = Nanos(timeline.rules_start_ns.unwrap_or_default());
    let record = Recording { run, found: &found, start, end: timeline.length_ns }.all(&network);
    let mut decided = record.decide();
    decided.checks.append(&mut decided.gaps);
    network.warnings.extend(found.died.iter().filter_map(|death| {
        let Excuse { rule, .. } = death.excuse.as_ref().filter(|it| it.is_certain)?;
        let (name, how) = (&death.name, &death.status);
        Some(format!("{name} exited during `{rule}`, which is allowed: {how}"))
    }));
    let also_checked = also_checked(&found, &network);
    let (scenario, faults_ns) = (&run.scenario, found.faults_ns);
    Summary {
        version: VERSION,
        scenario: scenario.name.clone(),
        adapter: run.adapter.name().to_owned(),
        program: Some(found.program),
        nodes: scenario.nodes,
        seed: scenario.seed,
        args: scenario.args.clone(),
        promises: run.adapter.promises(),
        verdict: decided.verdict,
        exit_code: decided.verdict.exit_code(),
        findings: decided.checks,
        also_checked,
        find: None,
        named: record.named,
        gaps: record.gaps,
        timeline,
        faults_ns,
        recovery: found.recovery,
        unavailable: found.availability.unavailable,
        availability_limit: Some(found.availability.limit),
        host: Some(found.host.within(faults_ns.0, faults_ns.1)),
        probed: (found.availability.tried, found.availability.succeeded),
        unprobed: found.availability.unsent,
        done: found.done,
        calls: found.loads.iter().map(|one| (one.workload.name(), one.counts.clone())).collect(),
        unmatched: run.adapter.unmatched(),
        notes: found.notes,
        is_in_memory: found.is_in_memory,
        panics: found.panics,
        network,
        histories: found.loads.into_iter().map(|one| (one.history, one.judgement)).collect(),
        directory: run.directory.display().to_string(),
    }
}

/// The checks that were made, although only a violation may be listed as a verdict.
fn also_checked(found: &Findings, network: &Outcome) -> Vec<CheckName> {
    let mut reported = found.reported.iter().flatten().filter(|_| found.several_leaders.is_none());
    let has_terms = network.wire.is_none() && reported.any(|it| it.term.is_some());
    let all = [
        (CheckName::Processes, true),
        (CheckName::Data, found.is_gone == Some(false)),
        (CheckName::Invariants, has_terms),
    ];
    all.into_iter().filter_map(|(check, is_made)| is_made.then_some(check)).collect()
}

/// Builds the record of a run.
struct Recording<'a> {
    run: &'a Experiment,
    found: &'a Findings,
    /// The start of the rules' clock, and the end of the run.
    start: Nanos,
    end: u64,
}

impl Recording<'_> {
    fn all(&self, network: &Outcome) -> RunRecord {
        let Self { run, found, .. } = self;
        let mut checked = self.histories();
        let gone = "all data is gone: no node has even the first write of the run";
        let gone = Checked::new(CheckName::Data, ledger::Outcome::Violated, gone);
        // A find is named after its first violation. Earlier releases checked `data` only with own
        // disks, so elsewhere it must not replace the name that a history gives.
        let is_shown = checked.iter().any(|one| one.verdict() == CheckVerdict::Violated);
        if found.is_gone == Some(true) && (found.own_disk.is_some() || !is_shown) {
            checked.insert(0, gone);
        }
        checked.extend(found.replicas.clone().or_else(|| crate::replicas::not_offered(run)));
        checked.extend(self.liveness(network));
        checked.extend(network.failovers.checked());
        checked.extend(found.died.iter().filter(|death| death.excuse.is_none()).map(|death| {
            let detail = format!("{} exited by itself: {}", death.name, death.how);
            let exit = Checked::new(CheckName::Processes, ledger::Outcome::Violated, detail);
            Checked { node: Some(death.name.clone()), ..exit }
        }));
        checked.extend(self.invariants(network));
        let mut gaps = [network.gaps.clone(), self.gaps(network)].concat();
        self.doubt_confirmations(&gaps, &mut checked);
        gaps.extend(self.missed_situations(network));
        gaps.extend(self.unapplied_limits(&checked));
        gaps.extend(self.gaps_of_clients(&mut checked));
        if checked.iter().all(|one| one.verdict() == CheckVerdict::NotMade) {
            gaps.push(self.gap(Missing::Checks, NOTHING_JUDGED, (0, self.end)));
        }
        RunRecord { named: run.scenario.checks.clone(), checked, gaps }
    }

    /// A violation counts, even if this check was not requested.
    fn invariants(&self, network: &Outcome) -> Option<Checked> {
        let Self { run, found, .. } = self;
        let check = CheckName::Invariants;
        if let Some(wire) = &network.wire {
            // A user's cluster may have TLS between its nodes, which no list of members shows.
            let checked = if run.running.is_some() && wire.is_under_tls() {
                Checked::not_made(check, "the nodes use TLS between each other")
            } else if run.scenario.nodes == 1 && wire.coverage.messages == 0 {
                Checked::not_made(check, "a single node sends no messages")
            } else {
                wire.checked().with_sources([Source::Messages])
            };
            return (run.wants(check) || wire.is_violated()).then_some(checked);
        }
        let name = |node| run.scenario.node_name(node);
        let reported = found.reported.as_deref().filter(|_| found.several_leaders.is_none());
        if let Some(why) = reported.and_then(|roles| claims::two_leaders(roles, name)) {
            return Some(
                Checked::new(check, ledger::Outcome::Violated, why).with_sources([Source::Status]),
            );
        }
        run.wants(check).then(|| Checked::not_made(check, "the adapter has no `protocol`"))
    }

    /// Without `write` and `status`, only messages show that the cluster works. So if some were not
    /// read, it may have been in time.
    fn doubt_confirmations(&self, gaps: &[Gap], checked: &mut [Checked]) {
        let adapter = &self.run.adapter;
        let needs_wire =
            !adapter.has_write() && adapter.leader_source() == Some(LeaderSource::Wire);
        if needs_wire && gaps.iter().any(|gap| gap.missing == Missing::Messages) {
            let is_late = |it: &&mut Checked| {
                it.verdict() == CheckVerdict::Violated && it.check.is_about_time()
            };
            for one in checked.iter_mut().filter(is_late) {
                one.cast_doubt("not all messages were read");
            }
        }
    }

    /// Makes a violation undecided if the run shows another cause for a time without writes.
    fn doubted(&self, mut checked: Checked, window: Option<(u64, u64)>) -> Checked {
        let Self { run, found, start, .. } = self;
        if let Some(window) = window.filter(|_| checked.verdict() == CheckVerdict::Violated) {
            let recorded = Recorded::read(StoredRun::at(&run.directory), &run.scenario, start.0);
            let host = found.host.within(window.0, window.1);
            if let Some(why) = recorded.doubt(window, &found.availability.samples, &host) {
                checked.cast_doubt(&why);
            }
        }
        checked
    }

    /// The checks of how soon the cluster did something.
    fn liveness(&self, network: &Outcome) -> Vec<Checked> {
        let Self { run, found, start, .. } = self;
        let (scenario, mut all) = (&run.scenario, Vec::new());
        if run.wants(CheckName::Recovers) {
            let (outcome, detail) = liveness::recovers(found);
            let recovers = Checked::new(CheckName::Recovers, outcome, detail);
            all.push(self.doubted(recovers, liveness::recovery_window(found)));
        }
        all.extend(found.rejoined.as_ref().map(|nodes| nodes.checked(found.replicas.as_ref())));
        if run.wants(CheckName::Available) {
            let (outcome, detail) =
                liveness::available(&found.availability, &found.host, found.faults_ns);
            all.push(Checked::new(CheckName::Available, outcome, detail));
        }
        if let Some(within) = scenario.progress_within {
            let (outcome, detail) = liveness::progress(found, within.0, found.faults_ns.1);
            all.push(Checked::new(CheckName::Progress, outcome, detail));
        }
        all.extend(self.expected_commits());
        if let Some(limits) = scenario.elections {
            let (wire, group) = (network.wire.as_ref(), scenario.group.as_deref());
            let (outcome, detail) = elections::check(limits, found, wire, group, *start);
            all.push(Checked::new(CheckName::Elections, outcome, detail));
        }
        all
    }

    /// Judges each commit that a step has expected, and describes the worst.
    fn expected_commits(&self) -> Option<Checked> {
        let mut ledger = Ledger::default();
        let all = self.found.expected.iter().map(|commit| {
            let (outcome, detail) = liveness::expected(self.found, commit, self.start);
            let checked = Checked::new(CheckName::Progress, outcome, detail);
            let checked = self.doubted(checked, Some(commit.window(self.start)));
            ledger += checked.ledger;
            (checked, commit)
        });
        let (worst, _) = all.max_by_key(|(checked, commit)| {
            (checked.ledger.violated, checked.ledger.unjudged(), !commit.came, commit.took)
        })?;
        Some(Checked { ledger, ..worst })
    }

    /// The gaps of the experiment, in addition to those of the network.
    fn gaps(&self, network: &Outcome) -> Vec<Gap> {
        let (found, mut gaps) = (self.found, Vec::new());
        let after_faults = (found.faults_ns.1, self.end);
        gaps.extend(self.run.impossible_faults().into_gaps((0.0, network.seconds)));
        gaps.extend(found.missed_leader.map(|why| self.gap(Missing::Fault, why, found.faults_ns)));
        let unused = found.unused_disks.iter().chain(&found.unchanged_loads).cloned();
        let unused = unused.chain(self.leader_without_vote(network));
        gaps.extend(unused.map(|why| self.gap(Missing::Fault, why, found.faults_ns)));
        let other = found.other_files.iter();
        gaps.extend(other.map(|(missing, why)| self.gap(*missing, why, found.faults_ns)));
        gaps.extend(found.replaced_program.as_ref().map(|file| {
            let cause = format!("{file} was replaced during the run; repeat it with one build");
            self.gap(Missing::Program, cause, (0, self.end))
        }));
        // Every node has run, so each has sent messages.
        let unread = network.wire.iter().filter(|wire| !wire.unread_nodes.is_empty());
        gaps.extend(unread.map(|wire| {
            let cause = format!("no message of {} could be read", wire.unread_nodes.join(", "));
            self.gap(Missing::Messages, cause, (0, self.end))
        }));
        let lost =
            found.lost.iter().filter(|why| network.gaps.iter().all(|gap| gap.cause != **why));
        gaps.extend(lost.map(|why| self.gap(Missing::Host, why, after_faults)));
        gaps.extend(found.unhealed.iter().map(|why| self.gap(Missing::Healing, why, after_faults)));
        for death in &found.died {
            let Some(Excuse { rule, is_certain: false }) = &death.excuse else { continue };
            let (name, how, at) = (&death.name, &death.status, Nanos::from(death.at).0);
            let cause = format!("{name} exited after `{rule}`, which may not be the cause: {how}");
            gaps.push(self.gap(Missing::ExitCause, cause, (at, at)));
        }
        let unread = found.loads.iter().filter_map(|load| load.unread.as_ref());
        gaps.extend(unread.map(|why| self.gap(Missing::FinalReads, why, found.final_reads_ns)));
        let unrecorded: u64 = found.loads.iter().map(|load| load.counts.unrecorded).sum();
        if unrecorded > 0 {
            let cause = format!("{unrecorded} lines of the history could not be written");
            gaps.push(self.gap(Missing::History, cause, (0, self.end)));
        }
        gaps.extend(
            found.interrupted.then(|| self.gap(Missing::RestOfRun, CUT_SHORT, after_faults)),
        );
        gaps
    }

    /// Either the adapter's request had no effect, or the system lets such a node lead.
    fn leader_without_vote(&self, network: &Outcome) -> Option<String> {
        let reported = self.found.reported.as_deref().unwrap_or_default();
        let elections = || network.wire.iter().flat_map(|wire| &wire.elections);
        let name = |node| self.run.scenario.node_name(node);
        let has_won = |node| {
            elections().any(|election| election.at_s > 0.0 && election.leader == Some(name(node)))
        };
        let mut states = self.run.scenario.member_states();
        let (node, state) =
            states.find(|(node, _)| claims::has_led(reported, *node) || has_won(*node))?;
        let (name, state) = (name(node), state.word());
        Some(format!(
            "{name} has led, although `members` has it as {state}: either the system has a bug, \
             or the adapter's request had no effect"
        ))
    }

    /// A gap between two times of the run's clock.
    fn gap(&self, missing: Missing, cause: impl Into<String>, (from, to): (u64, u64)) -> Gap {
        let seconds = |ns| Nanos(ns).seconds_since(self.start);
        Gap::new(missing, cause, (seconds(from), seconds(to)))
    }
}
