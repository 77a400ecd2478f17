//! A whole experiment: a cluster and its clients, the rules that disturb them, and the verdict.
//!
//! Its phases are: start, warm up, disturb, heal, settle, read back, judge. raftq reads the wire
//! from before the first until the last. Each phase has its guards, so that nothing is left running
//! after an error or Ctrl-C. What happened until then is in the run's directory.

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

mod attaching;
mod catch_up;
mod data_loss;
mod description;
mod disk_use;
mod episodes;
mod failovers;
mod fast_clocks;
mod fault_phase;
mod idle_comparison;
mod interrupt;
pub mod judge;
pub mod leader;
pub mod loads;
mod member_lists;
pub mod node_states;
pub mod notes;
pub mod partitions;
pub(crate) mod progress;
mod recording;
mod recovery;
mod rejoins;
pub mod repeat;
pub mod replay;
mod replicas;
pub(crate) mod result_files;
pub mod running;
pub mod signal_watch;
mod start;
mod starved_host;
pub mod verdict;
pub mod verdict_text;

use crate::judge::judge;
use crate::loads::{LoadResults, Loads};
use crate::progress::ProgressLine;
use crate::replay::Recipe;
use crate::verdict::{Findings, Judged, Summary};
use episodes::{Episodes, StepFindings};
use fault_phase::Disturbed;
use interrupt::AbortCallsOnDrop;
use raftq_attach::tls::PeerSecrets;
use raftq_common::check::CheckName;
use raftq_common::clock::interrupted;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_control::after_rules::Observing;
use raftq_control::status::Status;
use raftq_core::rules::Report;
use raftq_core::rules::table::steps::LoadChange;
use raftq_datapath::capture::{CaptureWord, Pcap};
use raftq_fleet::Pace;
use raftq_fleet::controller::{Fleet, Settings};
use raftq_harness::adapter::Adapter;
use raftq_harness::check::{Budget, Watch};
use raftq_harness::clients::{Gate, Probe, Sessions};
use raftq_harness::cluster::{Cluster, Death};
use raftq_harness::workloads::judge_watched;
use raftq_kernel::control_socket::listener::{ControlListener, Listen};
use raftq_kernel::firewall::restore::Flavour;
use raftq_kernel::poll;
use raftq_kernel::process::sched;
use raftq_kernel::process::signals::{SignalPhase, Signals};
use raftq_nemesis::cluster_host::check_offered;
use raftq_nemesis::host::Host;
use raftq_results::commands;
use raftq_results::directory::{NODES, RunDirectory, TLS_KEYS};
use raftq_results::recorder::Recorder;
use raftq_scenario::Scenario;
use rejoins::Rejoined;
use running::Running;
use running::keys::Keys;
use signal_watch::Listening;
use std::cell::{Cell, OnceCell, RefCell};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How long the reads at the end may take.
const READ_BACK_MAX: Duration = Duration::from_secs(30);

/// The same after Ctrl-C, when the user waits for raftq to end, or after a host was lost.
const READ_BACK_SHORT: Duration = Duration::from_secs(2);

/// The same if no node is left to answer.
const READ_BACK_DEAD: Duration = Duration::from_millis(100);

/// Waits up to this long show no progress bar, because they are repeated many times.
const SOON: Nanos = Nanos::from_millis(100);

/// Writes that the undisturbed system has to acknowledge before the faults, if the limit for
/// `available` is measured; and how much longer than `warm_up` that may take.
const BASELINE_WRITES: usize = 20;
const BASELINE_MAX: Nanos = Nanos::from_secs(5);

/// The phase in which the directory is made and the nodes are started.
const STARTING: &str = "starting";

/// An experiment, and its options.
#[expect(clippy::struct_excessive_bools, reason = "they are independent options")]
#[derive(Debug)]
pub struct Experiment {
    /// The scenario to run.
    pub scenario: Scenario,
    /// How raftq calls the system under test.
    pub adapter: Adapter,
    /// What is needed to repeat the run.
    pub recipe: Recipe,
    /// The directory of the run, which is created.
    pub directory: PathBuf,
    /// Whether only warnings and the result are printed.
    pub quiet: bool,
    /// Whether every packet of the fault phase is written to the directory.
    pub trace: bool,
    /// Which packets of the fault phase are written with their bytes, and the largest size of the
    /// file.
    pub capture: (CaptureWord, u64),
    /// Whether it only captures packets, from which a protocol is proposed.
    pub is_survey: bool,
    /// How the run fits into a hunt, if it is part of one.
    pub hunted: Option<Pace>,
    /// Whether the secrets of TLS between the nodes are written to the directory.
    pub writes_tls_keys: bool,
    /// A loopback address at which the API is served during the fault phase.
    pub listen: Option<Listen>,
    /// How much work judging may take.
    pub budget: Budget,
    /// The hosts that the nodes run on, if not this one.
    pub fleet: Option<Settings>,
    /// The cluster, if it runs already.
    pub running: Option<Running>,
    /// What shows whether the user's application works.
    pub probe: Option<raftq_core::rules::Probe>,
}

impl Experiment {
    /// Refuses a scenario that needs more than the system offers, before anything is started.
    pub fn check(&self) -> Result<(), Report> {
        let upgraded = self.adapter.clone().with_upgrade(self.scenario.upgrade_to.as_deref());
        upgraded.map_err(|e| {
            self.scenario.refuse_rule(&e.to_string(), "`upgrade_to` names a variant")
        })?;
        self.check_cluster()?;
        for load in &self.scenario.loads {
            let help = "choose another workload or mix, or another adapter";
            loads::check_offered(&self.adapter, load)
                .map_err(|why| self.scenario.refuse_load(load, &why, help))?;
        }
        let rehearsal = self.scenario.rehearse(self.protocol())?;
        self.check_clients(&rehearsal.table)?;
        let mut steps = rehearsal.table.steps.all.iter();
        let pause =
            steps.find(|step| step.load_change().is_some_and(|it| it != LoadChange::Writes));
        let is_named = self.scenario.checks.contains(&CheckName::Available);
        if let Some(step) = pause.filter(|_| is_named || self.scenario.progress_within.is_some()) {
            let why = format!("`{}` changes the load, which would count as an outage", step.name);
            let help = "leave out the checks `available` and `progress`, and use `expect: commit`";
            return Err(self.scenario.refuse_rule(&why, help));
        }
        if let Some(running) = &self.running {
            return self.check_running(running, rehearsal.table);
        }
        check_offered(&rehearsal.table, &self.adapter).map_err(|why| {
            let help = "choose another adapter, add the request to its `admin` or `calls` \
                        (adapters/README.md), or mark the rule `optional: true`";
            self.scenario.refuse_rule(&why, help)
        })
    }

    /// Runs the experiment, and judges the result.
    pub fn run(&self) -> Result<Summary, Error> {
        let course = RunState {
            run: self,
            // Without iptables, nothing is started. Other hosts have their own.
            flavour: if self.fleet.is_some() { None } else { Some(Flavour::found()?) },
            epoch: raftq_common::clock::now(),
            directory: OnceCell::new(),
            recorder: OnceCell::new(),
            status: RefCell::new(Status::new(self.quiet)),
            phase: Cell::new(STARTING),
            observing: RefCell::new(None),
            foreign: RefCell::new(None),
        };
        let result = course.phases();
        course.status.borrow_mut().clear();
        self.running.iter().for_each(|it| it.budget().end_run(&self.directory));
        let phase = course.phase.get();
        let failed_start = result.is_err() && phase == STARTING;
        let no_node = failed_start && (course.directory.get().is_none() || self.has_no_logs());
        if let Some(directory) = course.directory.get().filter(|_| no_node) {
            // The directory has nothing that the error does not report.
            directory.abandon();
        }
        let result = self.without_secrets(result).map_err(|error| {
            if error.is_interruption() {
                Error::interruption(self.interrupted_while(phase))
            } else {
                error
            }
        });
        if no_node {
            return result;
        }
        let result = self.write_for_programs(result, course.epoch);
        if let Some(directory) = course.directory.get().filter(|_| failed_start) {
            // If this fails, the next run needs another directory, and reports that.
            let _ = directory.keep_failed_start();
        }
        result
    }

    fn interrupted_while(&self, phase: &str) -> String {
        let stopped = if self.running.is_some() { "the load" } else { "everything" };
        let mut text =
            format!("interrupted while {phase}: {stopped} was stopped, and nothing was judged");
        if self.directory.join(NODES).exists() {
            let _ =
                write!(text, "; what was recorded until then is in {}", self.directory.display());
        }
        let paths = (0..self.scenario.loads.len()).map(|i| loads::path(self, i));
        for path in paths.filter(|path| path.exists()) {
            let _ =
                write!(text, "\n       {}", commands::raftq(&["check", &path.to_string_lossy()]));
        }
        text
    }

    /// The file of packets at `path`, if one is to be written.
    fn capture_to<'a>(&'a self, path: &'a Path) -> Option<Pcap<'a>> {
        let (word, max) = self.capture;
        let title = &self.scenario.name;
        let pcap =
            Pcap { path, all: word == CaptureWord::All, is_survey: self.is_survey, max, title };
        (word != CaptureWord::None).then_some(pcap)
    }

    /// Whether a check is asked for.
    #[must_use]
    pub fn wants(&self, check: CheckName) -> bool {
        let Scenario { checks, default_checks, .. } = &self.scenario;
        // A cluster has not recovered while a member is missing.
        let is_implied = check == CheckName::Rejoins && checks.contains(&CheckName::Recovers);
        let is_implied = is_implied || self.scenario.limits().any(|(_, of)| of == check);
        (*default_checks && check != CheckName::Available) || checks.contains(&check) || is_implied
    }
}

/// The state of a run.
struct RunState<'a> {
    run: &'a Experiment,
    flavour: Option<Flavour>,
    epoch: Duration,
    /// Set once it is created.
    directory: OnceCell<RunDirectory>,
    /// Once there is a directory.
    recorder: OnceCell<Arc<Recorder>>,
    status: RefCell<Status>,
    /// The current phase, for the message after an interruption.
    phase: Cell<&'static str>,
    /// The attached raftq after the fault phase.
    observing: RefCell<Option<Observing>>,
    /// What acts on the nodes of a cluster that ran already.
    foreign: RefCell<Option<Host>>,
}

impl RunState<'_> {
    /// Refuses what would fail later, and takes over the signals.
    fn begin(&self) -> Result<Arc<Signals>, Error> {
        let run = self.run;
        run.listen.map(ControlListener::loopback).transpose()?;
        if let Some(running) = &run.running {
            running.admit(run.scenario.rehearse(run.protocol())?.table)?;
        }
        let signals = Signals::block().map(Arc::new);
        signals.map_err(|e| Error::new(format!("cannot set up signal handling ({e})")))
    }

    fn phases(&self) -> Result<Summary, Error> {
        let (run, epoch) = (self.run, self.epoch);
        let signals = self.begin()?;
        let directory = run.make_directory()?;
        let directory = self.directory.get_or_init(|| directory);
        let recorder = recording::open(directory, epoch)?;
        let recorder = Arc::clone(self.recorder.get_or_init(|| recorder));
        self.enter(STARTING);
        let listening = Listening::start(&signals, SignalPhase::Experiment)?;
        let fleet = run.fleet.clone().map(Fleet::connect).transpose()?;
        // They are removed last, when all faults are undone.
        let mut keys = run.running.as_ref().map(Keys::new);
        let _detaching = start::Detaching(self);
        let reads_tls = run.adapter.has_peer_tls() && fleet.is_none() && keys.is_none();
        let secrets = reads_tls.then(|| Arc::new(PeerSecrets::new(run.writes_tls_keys)));
        let cluster =
            Arc::new(self.prepare_cluster(fleet.as_ref(), secrets.as_ref(), keys.as_mut())?);
        raftq_harness::process::on_spawning_thread(sched::prefer_forks);
        let attachment = self.attach(&cluster, fleet.as_ref(), secrets.as_ref())?;
        let (program, host) =
            self.start_cluster(&cluster, &attachment.attached, &recorder, keys.as_mut())?;
        let (mut sampler, logs) = run.observe_nodes(&cluster, &attachment.table, &recorder)?;
        let sessions = self.sessions(&cluster);
        disk_use::begin(&cluster)?;
        let marker = data_loss::Marker::write((run, &attachment.table), &cluster, &sessions)?;
        let spread = fleet.as_ref().and_then(|fleet| fleet.sessions(&cluster));
        let (loads, probe, episodes) =
            self.start_clients(&cluster, &host, &sessions, spread.as_ref())?;
        let hurry = AbortCallsOnDrop(Arc::clone(&cluster));
        let warming = since(epoch);
        self.warm_up(&cluster, &loads, &probe)?;
        let disagreement = description::check(&cluster, &attachment.attached)?;
        let leader = leader::Known::of(&cluster, &attachment.table);
        let failovers = self.watch_failovers(&cluster)?;
        drop(listening);
        let undisturbed = cluster.host().course().counted_from(epoch);
        probe.allow_latency(partitions::added_latency(&attachment.table).into());
        probe.faults_begin(|from, to| undisturbed.within(from, to).starved_ns);
        self.enter("faults");
        let ends_nodes = raftq_nemesis::pods::ends_nodes(&attachment.table);
        let (from, optional) = (since(epoch), attachment.table.optional_nodes);
        let mut findings = Findings { program, ..Findings::default() };
        let Disturbed { observing, cuts, known } =
            self.disturb(attachment, (&host, &failovers), &loads, &episodes, &mut findings)?;
        let to = since(epoch);
        let listening = Listening::start(&signals, SignalPhase::Experiment)?;
        (findings.interrupted, findings.faults_ns) =
            (self.is_cut_short(observing.interrupted), (from, to));
        let healed = observing.healed.map_or(to, |at| nanos_since(epoch, at));
        self.observing.replace(Some(observing));
        let lost = || fleet.as_ref().and_then(Fleet::lost);
        self.enter("healing");
        let mended = self.mend(&cluster);
        findings.unhealed.extend(mended.as_ref().err().map(Error::to_string));
        if findings.interrupted {
            self.say(
                "interrupted: judging the operations made until now (press again to skip this)",
            );
        } else if lost().is_none() && cluster.roles().source().is_some() {
            let healed = (mended?.unwrap_or(healed), known.is_violated);
            failovers.healed(self.on_rules_clock(healed.0));
            findings.recovery = Some(self.settle(&cluster, &probe, healed, &loads)?);
        }
        findings.is_dead = recovery::is_dead(&cluster) && lost().is_none();
        let ended = self.read_back(&cluster, &sessions, loads, marker, &known, &mut findings)?;
        let undisturbed = cluster.host().course().counted_from(epoch);
        let within = run.scenario.available_within.map(|limit| limit.0);
        let starved = |from, to| undisturbed.within(from, to).starved_ns;
        findings.availability = probe.finish((warming, from), within, starved);
        let cut_for = cuts.within(Nanos(to - from));
        self.inspect_nodes(&cluster, &sessions, &ended, (cut_for, known), &mut findings)?;
        let missing = self.await_members(&findings, optional);
        let failovers = self.failovers(failovers, &findings);
        (findings.lost, findings.replaced_program) = (lost(), findings.program.replaced());
        if findings.lost.is_none() {
            findings.unused_disks = disk_use::end(&cluster)?;
            findings.other_files = disk_use::other_files(&cluster)?;
        }
        findings.notes = notes::of(&cluster, !run.scenario.loads.is_empty(), leader.is_ambiguous);
        (findings.missed_leader, findings.several_leaders) = (leader.missed, leader.several);
        findings.reported = sampler.finish().map(|all| verdict::on_run_clock(all, epoch.into()));
        let mut outcome = self.observing.take().expect("it is there until now").finish();
        findings.panics = run.read_logs(&logs, &cluster, epoch, &mut outcome);
        outcome.set_failovers(failovers);
        outcome.warnings.extend(self.restarts(ends_nodes));
        outcome.gaps.extend(missing);
        description::conclude(&cluster, disagreement.as_deref(), &findings, &mut outcome);
        if let Some(secrets) = secrets.filter(|_| run.writes_tls_keys) {
            secrets.write(&run.directory.join(TLS_KEYS))?;
        }
        drop((host, episodes, hurry, sessions, spread, cluster, self.foreign.take()));
        self.remove_keys(keys, &mut outcome);
        drop(fleet.inspect(|fleet| fleet.collect(&mut outcome)));
        let timeline = recorder.timeline();
        self.phase.set("judging");
        self.step(if run.running.is_some() { "judging" } else { "everything is stopped; judging" });
        self.judge_histories(ended, &mut findings)?;
        drop(listening);
        outcome.warnings.extend(recorder.missing());
        Ok(verdict::summarize(run, outcome, findings, timeline))
    }

    /// Judges the history of each load.
    fn judge_histories(
        &self,
        ended: Vec<LoadResults>,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        for LoadResults { workload, counts, history, unread, .. } in ended {
            let mut status = self.status.borrow_mut();
            let (file, budget) = (history.clone(), self.run.budget);
            let work = move |watch: Watch<'_>| judge_watched(&file, budget, watch);
            let judgement = judge(&history, &mut status, interrupted, work)?;
            let history = name_of(&history);
            findings.loads.push(Judged { workload, counts, history, judgement, unread });
        }
        Ok(())
    }

    /// Starts the loads, which call through `spread` if there is such a way, and the probe.
    fn start_clients(
        &self,
        cluster: &Arc<Cluster>,
        host: &Host,
        sessions: &Sessions,
        spread: Option<&Sessions>,
    ) -> Result<(Loads, Probe, Arc<Episodes>), Error> {
        let (run, epoch, gate) = (self.run, self.epoch, Gate::default());
        let observed =
            host.calls().expect("it is an experiment").observe(spread.unwrap_or(sessions));
        let netns = cluster.clients().path();
        let probed = if run.adapter.has_write() {
            Arc::clone(sessions)
        } else {
            leader::confirmations(cluster)
        };
        let probe = Probe::start(cluster.size(), &probed, Some(&netns), epoch, gate.clone())?;
        // The limit of an outage is derived from the usual pace.
        if let Some(Pace { poll_every, .. }) = run.hunted.filter(|_| !run.scenario.limits_outages())
        {
            probe.slow_down(poll_every);
            cluster.roles().slow_down(poll_every);
        }
        let timeout = self.least_timeout(cluster);
        let loads = Loads::start(run, cluster, &probe.observe(&observed), &gate, timeout, epoch)?;
        let episodes = Arc::new(Episodes::new(run, cluster, (probe.successes(), gate), epoch));
        host.judge.get_or_init(|| Arc::<Episodes>::clone(&episodes));
        Ok((loads, probe, episodes))
    }

    /// Stops the clients, and reads all keys.
    fn read_back(
        &self,
        cluster: &Cluster,
        sessions: &Sessions,
        loads: Loads,
        marker: Option<data_loss::Marker>,
        known: &StepFindings,
        findings: &mut Findings,
    ) -> Result<Vec<LoadResults>, Error> {
        self.enter("reading everything back");
        let limit = match findings.recovery {
            _ if findings.is_dead => READ_BACK_DEAD,
            None => READ_BACK_SHORT,
            Some(_) if !findings.has_recovered() => READ_BACK_MAX / 5,
            Some(_) => READ_BACK_MAX,
        };
        let marker = marker.filter(|_| !findings.is_dead && findings.recovery.is_some());
        findings.own_disk = cluster.adapter().disk().map(|disk| disk.kind);
        if marker.is_some() && findings.own_disk.is_some() && !findings.has_recovered() {
            data_loss::prepare_again(cluster)?;
        }
        let from = since(self.epoch);
        let ended = loads.end(cluster, sessions, self.epoch, limit, known.is_violated)?;
        findings.unchanged_loads.extend(ended.iter().find_map(LoadResults::missing_slow_watch));
        findings.final_reads_ns = (from, since(self.epoch));
        if let Some(marker) = marker {
            findings.is_gone = marker.is_gone(cluster, sessions)?;
        }
        Ok(ended)
    }

    /// Checks each node at the end: whether it is back, its data, and its exits.
    fn inspect_nodes(
        &self,
        cluster: &Cluster,
        sessions: &Sessions,
        ended: &[LoadResults],
        (cut_for, known): (Nanos, StepFindings),
        findings: &mut Findings,
    ) -> Result<(), Error> {
        let (has_recovered, is_violated) = (findings.has_recovered(), known.is_violated);
        let idle = known.idle.clone();
        if findings.recovery.is_some() && self.run.wants(CheckName::Rejoins) {
            findings.rejoined =
                Some(self.rejoins(cluster, sessions, (cut_for, known), has_recovered)?);
        }
        // With a violation the result is known, and a node that is behind has had its time.
        let is_decided =
            is_violated || findings.rejoined.as_ref().is_some_and(Rejoined::is_violated);
        for load in ended {
            load.read_behind_barrier(cluster, sessions, self.epoch, is_decided)?;
        }
        if has_recovered {
            findings.replicas = replicas::check(self.run, cluster, sessions, ended, is_decided)?;
        }
        findings.replicas = replicas::with_idle(self.run, findings.replicas.take(), &idle);
        for i in 0..cluster.size() {
            let failed = cluster.check_clocks(i).err();
            findings.unhealed.extend(failed.map(|why| format!("{}: {why}", cluster.name(i))));
        }
        findings.is_in_memory = notes::is_in_memory(cluster);
        findings.host = cluster.host().course().counted_from(self.epoch);
        let on_run_clock =
            |death: Death| Death { at: death.at.saturating_sub(self.epoch), ..death };
        findings.died = cluster.died().into_iter().map(on_run_clock).collect();
        Ok(())
    }

    /// Begins a phase of the run.
    fn enter(&self, phase: &'static str) {
        self.phase.set(phase);
        if let Some(recorder) = self.recorder.get() {
            recorder.phase(phase);
        }
    }

    fn warm_up(&self, cluster: &Cluster, loads: &Loads, probe: &Probe) -> Result<(), Error> {
        self.enter("warming up");
        let clients: u32 = self.run.scenario.loads.iter().map(|load| load.clients).sum();
        let warm_up = self.run.scenario.warm_up;
        let clients =
            if clients == 1 { "1 client runs".into() } else { format!("{clients} clients run") };
        self.step(&format!("{clients}; warming up for {}", seconds(warm_up)));
        self.wait(warm_up, "warming up", cluster, loads)?;
        // The limit for a time without a write is derived from the undisturbed system.
        let run = self.run;
        let measured = run.wants(CheckName::Available) && run.scenario.available_within.is_none();
        let end = clock::now_ns() + BASELINE_MAX;
        while measured && probe.succeeded() < BASELINE_WRITES && clock::now_ns() < end {
            self.wait(Nanos::from_millis(20), "warming up", cluster, loads)?;
        }
        self.await_clients(cluster, loads)
    }

    /// Waits for `time`. Returns an error if the user interrupts the run, or a history cannot be
    /// written.
    fn wait(
        &self,
        time: Nanos,
        phase: &str,
        cluster: &Cluster,
        loads: &Loads,
    ) -> Result<(), Error> {
        let end = clock::now_ns() + time;
        loop {
            let now = clock::now_ns();
            if interrupted() {
                return Err(Error::interruption("interrupted"));
            }
            if let Some(why) = loads.failure() {
                return Err(why);
            }
            if now >= end {
                return Ok(());
            }
            self.follow();
            let left = end.saturating_sub(now);
            let mut status = self.status.borrow_mut();
            if status.is_due(now) {
                let leader = cluster.roles().leader();
                let standing = ProgressLine {
                    phase,
                    left: (time > SOON).then_some(left),
                    share: (time > SOON).then(|| 1.0 - left.as_secs_f64() / time.as_secs_f64()),
                    leader: leader.map(|(i, term)| {
                        (cluster.places()[i].name.clone(), (term > 0).then_some(term))
                    }),
                    rate: loads.rate(now),
                    active: &[],
                };
                status.put_line(&standing.line());
            }
            drop(status);
            poll::pause(left.min(Nanos::from_millis(50)));
        }
    }

    fn say(&self, line: &str) {
        self.status.borrow_mut().say(line);
    }

    fn step(&self, line: &str) {
        self.status.borrow_mut().step(line);
    }
}

fn since(epoch: Duration) -> u64 {
    u64::try_from(raftq_common::clock::since(epoch).as_nanos()).unwrap_or(u64::MAX)
}

fn nanos_since(epoch: Duration, at: Nanos) -> u64 {
    // Both clocks are CLOCK_MONOTONIC.
    at.0.saturating_sub(u64::try_from(epoch.as_nanos()).unwrap_or(u64::MAX))
}

fn seconds(time: Nanos) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

fn name_of(path: &Path) -> String {
    path.file_name().map_or(String::new(), |name| name.to_string_lossy().into_owned())
}
