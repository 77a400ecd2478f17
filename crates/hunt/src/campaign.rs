//! `raftq hunt`: runs one plan after the other, and keeps the violations.

mod confirm;
mod progress;
mod protocol;
pub(crate) mod record;
mod reduce;
mod repeated_finds;
mod resume;
mod time_spent;

use super::fault::Fault;
use super::finds::Known;
use super::jobs::Jobs;
use super::plan::{Plan, Scope};
use super::planner::{MoveSelection, Planner, take_waiting};
use super::runs::{Ended, Runs};
use super::space::Space;
use super::state::{State, whole_line};
use super::symptom::violated;
use super::{episodes, page, required_disk, survey};
use confirm::Suspicions;
use fastrand::Rng;
use raftq_common::clock::{now, since};
use raftq_common::text::shown;
use raftq_common::{Error, clock};
use raftq_control::status::{self, Status};
use raftq_core::rules::Source;
use raftq_experiment::running::Wanted;
use raftq_fleet::Pace;
use raftq_fleet::controller::Settings;
use raftq_harness::adapter::of_scenario;
use raftq_nemesis::permission::ONLY_MINORITY;
use raftq_results::facts::Fact;
use raftq_results::gap::Missing;
use raftq_results::outcome::{BAD_INPUT, HOLDS, UNDECIDED};
use raftq_results::stored_run::StoredRun;
use raftq_results::verdict_stored::Summary;
use raftq_scenario::{Replacements, Scenario, is_scenario};
use reduce::Reductions;
use repeated_finds::avoid_repeats;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::Duration;
use time_spent::TimeSpent;

/// How often a node is probed during an election, and the longest time between two probes. More
/// would take the CPU time of further clusters.
const POLLS: u64 = 5;
const POLLS_OF_PAIRS: u64 = 3;
const POLL_MAX_MS: u64 = 250;

/// A hunt ends after this many runs in a row without a result, or its first two.
const FAILURES_MAX: u32 = 10;

/// Why a hunt has taken longer.
const REDUCED: &str = "reduced a find";

/// What to hunt in, and how.
#[derive(Debug)]
pub struct Hunt {
    /// A scenario file, or an adapter.
    pub target: String,
    /// The binary of the nodes, in place of the adapter's.
    pub program: Option<String>,
    /// Further arguments of every node.
    pub args: Vec<String>,
    /// Faults that are left out.
    pub without: Vec<String>,
    /// How long new runs are started.
    pub lasts: Duration,
    /// The number of runs at a time, on each host; by default as many as fit.
    pub jobs: Option<u8>,
    /// The hosts that make the runs, if not this one.
    pub fleet: Option<Settings>,
    /// The cluster if it runs already, and the options of `raftq run` that name it.
    pub running: Option<(Wanted, Vec<String>)>,
    /// How long one run may take; by default this follows from its scenario.
    pub run_timeout: Option<Duration>,
    /// The seed of all choices.
    pub seed: u64,
    /// Whether it ends with the first violation.
    pub wants_one: bool,
    /// Whether it reduces and measures its finds.
    pub reduces: bool,
    /// The file with the finds that do not count.
    pub known: Option<PathBuf>,
    /// Whether the adapter's variant with short timeouts is left aside.
    pub keeps_timeouts: bool,
    /// Which moves are made.
    pub choice: MoveSelection,
    /// Its directory.
    pub out: PathBuf,
}

/// A hunt before its first run.
struct Opened {
    state: State,
    runs: Runs<Plan>,
    time: TimeSpent,
    /// How many of its violations are not new.
    known: usize,
    /// The part of `--for` that the search for a protocol has used.
    surveyed: Duration,
}

impl Hunt {
    /// Hunts, and prints the result. Returns the exit code.
    pub fn run(&self, status: &mut Status) -> Result<u8, Error> {
        let mut space = self.space()?;
        self.choice.check(&space.calls)?;
        let Some((wanted, options)) = &self.running else {
            return self.search(&mut space, status, &[]);
        };
        let (running, left_out) = space.fit_to(wanted)?;
        status.say(&running.announcement());
        status.say(&left_out);
        running.warnings.iter().for_each(|warning| status.warn(warning));
        let options = [options.clone(), running.connect_words()].concat();
        let last_look = running.into_last_look();
        let result = self.search(&mut space, status, &options);
        status.clear();
        let (members, lost) = last_look();
        status::put(&members);
        // An interrupted run does not wait for the members.
        if lost.is_empty() || !clock::interrupted() {
            return result;
        }
        let lost = shown(&lost.join(", ")).into_owned();
        status::put(&format!(
            "raftq: the cluster needs its operator: {lost} did not respond at the end\n"
        ));
        result.map(|code| if code == HOLDS { UNDECIDED } else { code })
    }

    /// Prints what it would do to its running cluster. Fails if that would be refused.
    pub fn dry_run(&self, status: &mut Status) -> Result<u8, Error> {
        let mut space = self.space()?;
        let Some((wanted, _)) = &self.running else { return Ok(0) };
        let (running, left_out) = space.fit_to(wanted)?;
        let faults =
            format!("drawn from: {}\n{left_out}", crate::fault::list(space.faults.iter().copied()));
        status::print(&running.preview(None, faults, None));
        running.warnings.iter().for_each(|warning| status.warn(warning));
        Ok(0)
    }

    /// Starts a run. The hunt has this much time left.
    fn start(
        &self,
        runs: &mut Runs<Plan>,
        plan: &Plan,
        (space, state): (&Space, &State),
        left: Duration,
    ) -> Result<(), Error> {
        let polls = if plan.pairs.is_empty() { POLLS } else { POLLS_OF_PAIRS };
        let poll_ms = (state.election_ms().unwrap_or(0) / polls).min(POLL_MAX_MS);
        runs.pace = Some(Pace { episodes_for: left, poll_every: Duration::from_millis(poll_ms) });
        runs.options.clear();
        if let Some((wanted, own)) = &self.running {
            runs.options.clone_from(own);
            runs.options.push(format!("--write-max={}B", wanted.budget.left()));
            runs.options.extend(space.spares_majority.then(|| ONLY_MINORITY.into()));
        }
        runs.start(plan.clone(), &plan.scenario)
    }

    /// Plans another run. `None` if each move would only show a bug again that was found.
    fn plan(
        &self,
        space: &Space,
        state: &mut State,
        left: Duration,
        rng: &mut Rng,
    ) -> Result<Option<Plan>, Error> {
        let (measured, history) = state.measured(left);
        let plan = Planner { space, selection: &self.choice, measured, history }.next_run(rng)?;
        let has_left_out = !state.found.is_empty() && !state.adjustments.is_empty();
        if plan.is_none() && !has_left_out {
            return Err(Error::input_with_hint(
                "none of the moves is possible with this adapter and these faults",
                "name other --moves, or fewer faults in --without; most moves need three nodes",
            ));
        }
        if plan.is_none() {
            state.adjustments.insert("no other move was left, so the hunt ended early".into());
        }
        state.planned.extend(plan.clone());
        Ok(plan)
    }

    /// Counts what a run has written to a running cluster. Returns why no further run may follow.
    fn spend(&self, ended: &Ended) -> Option<String> {
        let budget = &self.running.as_ref()?.0.budget;
        budget.add_run(&ended.run());
        budget.ends_series()
    }

    /// Opens the directory, and does all that comes before the first run.
    fn open(&self, space: &mut Space, status: &mut Status) -> Result<Opened, Error> {
        space.remarks().for_each(|remark| status.say(remark));
        let mut cluster = space.setups[0]["cluster"].clone();
        if let Some((wanted, _)) = &self.running {
            cluster["running"] = serde_json::json!(wanted.target);
        }
        let mut state = State::open(&self.out, cluster)?;
        state.known = self.known.as_deref().map(Known::read).transpose()?.unwrap_or_default();
        let (faults, moves) = (space.faults.clone(), self.choice.only.clone());
        let (is_quick, spares_majority) = (space.is_quick, space.spares_majority);
        state.set_scope(Scope { faults, moves, is_quick, spares_majority });
        // The adapter may have lost a setting or a call since these runs were planned.
        state.planned.retain(|plan| plan.check_adapter().is_ok());
        let mut runs = Runs::new(&self.out, self.run_timeout)?;
        let mut time = TimeSpent::start(&state);
        let others = self.resume((space, &mut state), &mut runs, (status, &mut time))?;
        state.coverage.list_settings(space.setting_labels());
        let known = state.new_finds();
        for (plan, ended) in others {
            self.record(&mut state, &plan, &ended, status)?;
        }
        if state.count() > 0 {
            status.say(&format!("going on after run {} in {}", state.count(), self.out.display()));
        }
        state.save(&self.out)?;
        let before_survey = now();
        self.find_protocol(space, &mut state, &mut runs, (status, &time))?;
        // A survey is part of the hunt's time, but leaves half of that to the runs.
        let surveyed = since(before_survey).min(self.lasts / 2);
        if since(before_survey) > surveyed + Duration::from_secs(1) {
            time.add_extra("captured messages to find the protocol");
        }
        // The user may have corrected the description since these runs were planned.
        let described = state.planned.iter_mut();
        for old in described.filter_map(|it| it.scenario.pointer_mut("/cluster/protocol")) {
            old.clone_from(&space.setups[0]["cluster"]["protocol"]);
        }
        avoid_repeats(space, &mut state, status);
        if let Some(fleet) = self.fleet.clone() {
            runs.use_fleet(fleet, self.jobs)?;
        }
        Ok(Opened { state, runs, time, known, surveyed })
    }

    /// Draws the conclusions from a new result, and writes the files.
    fn save(
        &self,
        space: &mut Space,
        (state, time): (&mut State, &TimeSpent),
        status: &mut Status,
    ) -> Result<(), Error> {
        time.update(state);
        avoid_repeats(space, state, status);
        state.sources.accept(&self.out.join(survey::FILE));
        state.save(&self.out)?;
        page::save(state, &self.out, self.running.as_ref().map_or(&[], |(_, options)| options))
    }

    /// `options` name the running cluster in the commands that the result prints.
    fn search(
        &self,
        space: &mut Space,
        status: &mut Status,
        options: &[String],
    ) -> Result<u8, Error> {
        let Opened { mut state, mut runs, mut time, known, surveyed } = self.open(space, status)?;
        let (mut jobs, mut reductions) = (Jobs::new(self.jobs), Reductions::new(self));
        let mut rng = Rng::with_seed(self.seed ^ state.count().rotate_left(32));
        self.say_start(space, runs.capacity(), &jobs, status);
        let (earlier, mut last_error) = (state.count(), None);
        let mut waiting = VecDeque::from(state.planned.clone());
        let (mut began, mut failures) = (now().saturating_sub(surveyed), FAILURES_MAX - 2);
        let (mut suspicions, mut is_interrupted) = (Suspicions::default(), false);
        while !(self.wants_one && state.new_finds() > known) {
            // Read once, so that every job gets a run however long planning takes.
            let left = self.lasts.saturating_sub(since(began));
            if self.fleet.is_none() {
                jobs.measure(now(), runs.count());
            }
            suspicions.keep_affordable(state.new_finds() > 0, self.lasts);
            if left.is_zero() {
                suspicions.keep_decisive(&state, self.running.is_some());
            }
            if let Some(one) =
                suspicions.waiting.pop_if(|_| runs.count() == 0 && !clock::interrupted())
            {
                let ends_at = began.saturating_add(self.lasts);
                let end = self.confirm(&one, ends_at, (space, &mut state), &mut runs, status)?;
                (now() > ends_at).then(|| time.add_extra("repeated a suspicion"));
                self.save(space, (&mut state, &time), status)?;
                if has_to_end(end, None, &state, status)? {
                    break;
                }
                continue;
            }
            let reduces = !left.is_zero() && reductions.is_due(self, &state);
            if reduces && runs.count() == 0 {
                reductions.make_next(self, &mut state, (status, false))?;
                (since(began) > self.lasts).then(|| time.add_extra(REDUCED));
                self.save(space, (&mut state, &time), status)?;
                continue;
            }
            let is_late = since(began) > self.lasts.saturating_add(space.time_to_finish());
            if is_late && state.count() > earlier && self.running.is_none() && !is_interrupted {
                is_interrupted = true;
                runs.interrupt();
            }
            let is_open = !left.is_zero() && suspicions.waiting.is_empty() && !reduces;
            while is_open && has_room(&runs, &jobs) {
                let plan = match take_waiting(&mut waiting, &mut state.efforts) {
                    None => self.plan(space, &mut state, left, &mut rng)?,
                    resumed => resumed,
                };
                let Some(plan) = plan.or_else(|| waiting.pop_front()) else { break };
                self.start(&mut runs, &plan, (space, &state), left)?;
                jobs.note_start(now());
            }
            if !runs.is_active() {
                break;
            }
            self.show_progress((&state, &mut runs), since(began), (status, &mut time));
            let Some((plan, ended)) = runs.poll() else { continue };
            jobs.learn(ended.result.as_ref().ok().and_then(|summary| summary.host.as_ref()));
            let no_room = self.spend(&ended);
            time.update(&mut state);
            if self.ends_for_rebuild(&mut state, (&plan, &ended), status)? {
                break;
            }
            if let Some(note) = self.leave_out(space, &plan, &ended) {
                state.adjust(note, status);
                last_error = ended.result.as_ref().err().cloned().or(last_error);
                self.record_left_out(&mut state, (&plan, &ended), status)?;
                if state.count() == 0 {
                    began = now();
                    time.add_extra("begun again after a run that did not count");
                }
                continue;
            }
            failures = if ended.result.is_ok() { 0 } else { failures + 1 };
            if let Err(error) = &ended.result
                && (failures >= FAILURES_MAX || error.code == BAD_INPUT)
            {
                return Err(error.clone());
            }
            let episodes = episodes::begun(&ended.run(), None);
            self.record(&mut state, &plan, &ended, status)?;
            reductions.rename_runs(&mut state);
            suspicions.add(&state, (&plan, &ended), episodes)?;
            waiting.extend(plan_on_default_disk(space, &mut state, &plan));
            self.save(space, (&mut state, &time), status)?;
            if has_to_end(no_room, self.left_fault(&ended), &state, status)? {
                break;
            }
        }
        let is_lost = runs.capacity() == Some(0);
        runs.cancel();
        self.reduce_rest(reductions, (space, &mut state), (began, &mut time), status)?;
        drop(runs);
        status.clear();
        // What earlier hunts have shown says nothing about a system that no longer starts.
        if let Some(error) = last_error.filter(|_| state.count() == earlier) {
            return Err(error);
        }
        self.print_result((&mut state, &time), options)?;
        exit_code(&state, is_lost)
    }

    /// Reduces the finds that are left at the end of a search that `began` at this time.
    fn reduce_rest(
        &self,
        mut reductions: Reductions,
        (space, state): (&mut Space, &mut State),
        (began, time): (Duration, &mut TimeSpent),
        status: &mut Status,
    ) -> Result<(), Error> {
        while reductions.make_next(self, state, (status, since(began) >= self.lasts))? {
            time.add_extra(REDUCED);
            self.save(space, (state, time), status)?;
        }
        Ok(())
    }

    /// If a run has shown that the system cannot take its size, a setting or a change of its clock,
    /// later runs are without that. If it has shown snapshots, they know these. It does not count
    /// then, unless it has a violation. Returns the note for the user.
    fn leave_out(&self, space: &mut Space, plan: &Plan, ended: &Ended) -> Option<String> {
        ended.result.iter().for_each(|_| space.has_started(plan));
        let has_doubts = |it: &Summary| it.gaps.iter().any(|gap| gap.missing == Missing::Messages);
        if let Some(summary) = ended.result.as_ref().ok().filter(|it| has_doubts(it))
            && let Some((names, protocol)) = survey::complete(&self.out, &ended.run())
            && protocol.json() != plan.scenario["cluster"]["protocol"]
        {
            space.read_with(protocol);
            let note =
                format!("{} now has {names} as `other`; describe it to check more", survey::FILE);
            return violated(summary).next().is_none().then_some(note);
        }
        match &ended.result {
            Err(error) => {
                let is_at_start = !StoredRun::at(&ended.run())
                    .facts()
                    .any(|it| matches!(it.fact, Fact::Clock { .. }));
                let is_here = ended.host.is_none();
                let what = (is_at_start && is_here).then(|| space.has_not_started(plan))??;
                Some(format!("{what}: {}", first_and_last_line(&error.message)))
            }
            Ok(summary) if self.running.is_some() || violated(summary).next().is_some() => None,
            Ok(summary) if !summary.suspects().is_empty() => None,
            Ok(_) => {
                let has_failed = |fact: &Fact| match fact {
                    Fact::Done { action, failed, .. } => *failed && action == "clock",
                    _ => false,
                };
                let why = StoredRun::at(&ended.run()).facts().find(|it| has_failed(&it.fact))?.what;
                let note = format!("later runs changed no clock, since that failed on {why}");
                space.faults.remove(&Fault::Clock).then(|| whole_line(&note))
            }
        }
    }

    /// Why the running cluster may not be as it was before this run.
    fn left_fault(&self, ended: &Ended) -> Option<String> {
        let acts_on_nodes = self.running.as_ref()?.0.allows.permission().is_some();
        let is_left = |it| {
            matches!(it, Missing::Members | Missing::Commits)
                || (acts_on_nodes && it == Missing::Healing)
        };
        match &ended.result {
            Ok(it) => Some(it.gaps.iter().find(|gap| is_left(gap.missing))?.cause.clone()),
            Err(error) => acts_on_nodes.then(|| error.to_string()),
        }
    }

    fn space(&self) -> Result<Space, Error> {
        let path = Path::new(&self.target);
        // A file with rules is no adapter, so it gets the errors of a scenario.
        let has_rules = |file: &Source| file.text().lines().any(|line| line.starts_with("rules:"));
        let mut space = match Source::read(path) {
            Ok(source) if is_scenario(&source) || has_rules(&source) => {
                let (program, args) = (self.program.clone(), self.args.clone());
                let replace = Replacements { program, args, ..Replacements::default() };
                let (mut scenario, _) = Scenario::from_source(source, path, &replace)?;
                scenario.adapter = of_scenario(&scenario.adapter, path);
                Space::of_scenario(&scenario)?
            }
            _ => Space::of_program(&self.target, self.program.as_deref(), &self.args)?,
        };
        space.faults.retain(|fault| self.without.iter().all(|it| Fault::named(it) != Some(*fault)));
        let wanted = space.faults.clone();
        space.faults.retain(|fault| fault.base().is_none_or(|base| wanted.contains(&base)));
        space.is_quick &= !self.keeps_timeouts;
        Ok(space)
    }
}

/// A hunt without a find fails if its fleet `is_lost`.
fn exit_code(state: &State, is_lost: bool) -> Result<u8, Error> {
    if is_lost && state.new_finds() == 0 {
        return Err(Error::with_hint("all hosts were lost", "see the logs of their agents"));
    }
    Ok(state.exit_code())
}

fn has_room(runs: &Runs<Plan>, jobs: &Jobs) -> bool {
    runs.capacity().map_or_else(|| jobs.has_room(now(), runs.count()), |most| runs.count() < most)
}

/// The error of a node's start ends with its log.
fn first_and_last_line(text: &str) -> String {
    let mut lines = text.lines().filter(|line| !line.trim_start().starts_with("--- raftq"));
    let ends = [lines.next(), lines.next_back()].into_iter().flatten();
    whole_line(&ends.map(str::trim).collect::<Vec<_>>().join(" "))
}

/// Plans the repetition that the run needs which was recorded last.
fn plan_on_default_disk(space: &Space, state: &mut State, plan: &Plan) -> Option<Plan> {
    if !space.chooses_disk() || state.is_in_memory {
        return None;
    }
    let repetition = required_disk::next_repetition(&state.found, state.count(), plan)?;
    state.planned.push(repetition.clone());
    state.coverage.extra_runs += 1;
    Some(repetition)
}

/// Whether a hunt ends, because it has reached a `limit` or has left a `fault` in the cluster.
fn has_to_end(
    limit: Option<String>,
    fault: Option<String>,
    state: &State,
    status: &mut Status,
) -> Result<bool, Error> {
    let ends = |why| format!("the hunt ends here: {why}");
    let with_limit = |why: String| limit.iter().fold(why, |why, limit| format!("{why}; {limit}"));
    let fault = fault.map(|why| Error::with_hint(ends(with_limit(why)), "check the nodes"));
    match (limit, fault) {
        (None, None) => return Ok(false),
        (_, Some(error)) if state.new_finds() == 0 && state.suspicions.is_empty() => {
            return Err(error);
        }
        (_, Some(error)) => status.warn(&error.to_string()),
        (Some(why), None) => status.warn(&ends(why)),
    }
    Ok(true)
}
