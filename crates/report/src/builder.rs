//! Builds the story from a run's directory, and lists what is missing.
//!
//! An interrupted or killed run has no summary, and each of its files may end in half a line.
//! Everything before that is still shown.

use super::clocks::{Clocks, micros, of_run, seconds, signed};
use super::directory::{self, Unreadable};
use super::events::{Events, SortedTimes};
use super::history::{self, Histories};
use super::logs::Logs;
use super::story::{
    AlarmInfo, ElectionInfo, FindingInfo, Micros, NodeLane, Phase, RuleSum, RunInfo, Span, Story,
    VERSION, VerdictInfo,
};
use super::summary::{self, AnySummary, Contradiction};
use super::trace::{self, Places, Trace};
use super::wire::Wire;
use super::{bands, downtime, lanes, time_points, violations};
use raftq_core::wire::Kind;
use raftq_results::commands;
use raftq_results::directory::{EVENTS, TRACE};
use raftq_results::facts::{Fact, UNKNOWN_COUNT};
use raftq_results::stored_run::StoredRun;
use raftq_results::verdicts::{CheckVerdict, RunVerdict};
use raftq_results::wire_outcome::WireOutcome;
use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::path::Path;

/// Builds the story of a run or of an attached session from its directory.
pub fn read_story(directory: &Path) -> Result<Story, Unreadable> {
    let mut builder = Builder::open(directory::open(directory)?);
    builder.read();
    Ok(builder.story())
}

/// Adds the panics of the nodes, and their logs as far as they fit.
fn add_logs(story: &mut Story, logs: &Logs, nodes: &[String]) {
    story.panics = logs.panics(nodes);
    let violations = story.violations.iter().flat_map(|it| [it.at, it.since]);
    let before = story.violations.iter().flat_map(|it| &it.before).map(|step| step.at);
    let moments: Vec<Micros> = (story.panics.iter().map(|panic| panic.at))
        .chain(violations.chain(before))
        .chain([story.run.length])
        .chain(story.bands.iter().flat_map(|band| [band.from, band.to]))
        .chain(story.moments.iter().map(|moment| moment.at))
        .collect();
    let (lines, left_out) = logs.lines(&moments);
    story.logs = lines;
    let until = logs.until.map(|until| seconds(until - story.run.origin));
    story.left_out.extend(until.map(|until| format!("what nodes logged after {until}")));
    story.left_out.extend((left_out > 0).then(|| format!("{left_out} bytes of nodes' logs")));
}

/// A directory that is being read.
struct Builder<'a> {
    run: StoredRun<'a>,
    summary: Option<AnySummary>,
    clocks: Clocks,
    events: Events,
    nodes: Vec<String>,
    wire: Option<Wire>,
    trace: Option<Trace>,
    calls: history::HistoryData,
    loads: Vec<super::story::LoadInfo>,
    rules: Vec<RuleSum>,
    /// The last moment of which anything is known.
    last: Micros,
    /// What could not be read.
    warnings: Vec<String>,
    left_out: Vec<String>,
}

impl<'a> Builder<'a> {
    fn open(run: StoredRun<'a>) -> Self {
        let mut warnings = Vec::new();
        let summary = AnySummary::read(run).unwrap_or_else(|why| {
            warnings.push(format!("cannot read the summary: {why}"));
            None
        });
        let mut clocks = Clocks::default();
        if let Some(start) = summary.as_ref().and_then(|it| it.timeline().rules_start_ns) {
            clocks.learn(start);
        }
        let events = Events::read(run, &mut clocks).unwrap_or_else(|e| {
            warnings.push(format!("cannot read {EVENTS}: {e}"));
            Events::default()
        });
        Self {
            run,
            summary,
            clocks,
            events,
            nodes: Vec::new(),
            wire: None,
            trace: None,
            calls: history::HistoryData::default(),
            loads: Vec::new(),
            rules: Vec::new(),
            last: 0,
            warnings,
            left_out: Vec::new(),
        }
    }

    fn read(&mut self) {
        self.find_clock();
        if self.events.broken > 1 {
            self.warnings.push(format!("{} lines of {EVENTS} are invalid", self.events.broken));
        }
        self.leave_out(self.events.left_out, "events");
        let near = self.events.moments();
        self.read_wire(&near);
        self.name_nodes();
        self.read_histories(&near);
        let network = self.summary.as_ref().map(AnySummary::network);
        self.rules = match network {
            Some(network) => summary::rules(network, self.clocks),
            None => self.rules_by_events(),
        };
        self.read_trace(&near);
    }

    fn find_clock(&mut self) {
        let Some(AnySummary::Run(summary)) = &self.summary else { return };
        if !self.clocks.are_known() {
            // An older raftq did not record it. The fault phase began only a moment earlier.
            self.clocks.learn(summary.faults_ns.0);
            self.warnings.push(
                "an older raftq made this run, and did not record when the rules' clock started: \
                 faults are shown up to a second too early relative to the clients' operations"
                    .into(),
            );
        }
    }

    fn read_wire(&mut self, near: &SortedTimes) {
        let name = self.run.messages_name();
        if !self.run.has(name) {
            return;
        }
        match Wire::read(self.run, self.clocks, near) {
            Ok(wire) => {
                self.warnings.extend(wire.broken.as_ref().map(|why| format!("{name}: {why}")));
                self.leave_out(wire.left_out, "messages");
                let missed = if wire.has_limit {
                    "messages that are not in the record, mostly for its size limit"
                } else {
                    "messages that were read and not checked"
                };
                self.leave_out(wire.missed, missed);
                if let Some(group) = &wire.group {
                    let several = format!("roles of Raft groups other than {group}");
                    self.left_out.push(several);
                }
                self.wire = Some(wire);
            }
            Err(why) => self.warnings.push(format!("cannot read {name}: {why}")),
        }
    }

    fn name_nodes(&mut self) {
        let by_summary = self.summary.as_ref().map(|summary| summary.timeline().nodes.clone());
        let by_wire = || self.wire.as_ref().map(|wire| wire.nodes.clone());
        let by_events = || self.events.nodes().map(<[String]>::to_vec);
        let names = by_summary.filter(|names| !names.is_empty()).or_else(by_events);
        self.nodes = names.or_else(by_wire).unwrap_or_else(|| {
            if let Some(AnySummary::Run(summary)) = &self.summary {
                return (1..=summary.nodes).map(|i| format!("n{i}")).collect();
            }
            // Without a list of nodes, these are all nodes that events mention.
            let in_events = self.events.all.iter().flat_map(|event| &event.nodes);
            let mut all: Vec<String> =
                in_events.filter(|name| !name.contains('>')).cloned().collect();
            all.sort();
            all.dedup();
            all
        });
    }

    fn read_histories(&mut self, near: &SortedTimes) {
        let names = match &self.summary {
            Some(summary) => summary.histories(),
            None => self.run.history_names(),
        };
        let contradictions = self.contradictions();
        let lines = |(place, _, _, evidence): &Contradiction<'_>| {
            let place = *place;
            let lines = evidence.lines.iter().map(move |line| (place, line.process, line.begin));
            lines.collect::<Vec<_>>()
        };
        let wanted: HashSet<history::Wanted> = contradictions.iter().flat_map(lines).collect();
        drop(contradictions);
        let is_wanted = |call: &history::Wanted| wanted.contains(call);
        let mut all = Histories::new(&self.nodes);
        for name in &names {
            all.read(self.run, name, near, &is_wanted);
        }
        self.warnings.append(&mut all.errors);
        self.loads = std::mem::take(&mut all.loads);
        if let Some(summary) = &self.summary {
            summary.count(&mut self.loads);
        }
        self.last = self.last.max(all.last);
        self.calls = all.finish(&is_wanted);
        self.leave_out(self.calls.left_out, "calls");
    }

    fn contradictions(&self) -> Vec<Contradiction<'_>> {
        self.summary.as_ref().map_or_default(AnySummary::contradictions)
    }

    fn read_trace(&mut self, near: &SortedTimes) {
        if !self.run.has(TRACE) {
            return;
        }
        let rules: Vec<String> = self.rules.iter().map(|rule| rule.name.clone()).collect();
        let places = Places { nodes: &self.nodes, rules: &rules };
        let messages = self.wire.as_ref().map_or(&[][..], |wire| wire.messages.as_slice());
        match Trace::read(self.run, self.clocks, near, &places, messages) {
            Ok(trace) => {
                self.warnings.extend(trace.broken.clone());
                self.leave_out(trace.left_out, "packets");
                self.leave_out(trace.missing, "packets and answers that are missing in the trace");
                self.trace = Some(trace);
            }
            Err(e) => self.warnings.push(format!("cannot read {TRACE}: {e}")),
        }
    }

    /// Notes what was left out.
    fn leave_out(&mut self, n: u64, what: &str) {
        if n > 0 {
            self.left_out.push(format!("{n} {what}"));
        }
    }

    /// The results of rules according to events, for a run without a summary.
    fn rules_by_events(&self) -> Vec<RuleSum> {
        let mut sums: BTreeMap<&str, RuleSum> = BTreeMap::new();
        for event in &self.events.all {
            let unknown =
                || RuleSum { name: event.rule.clone(), first: -1, last: -1, ..RuleSum::default() };
            match &event.fact {
                Some(Fact::Active { .. }) => {
                    sums.entry(&event.rule).or_insert_with(unknown).activations += 1;
                }
                Some(Fact::Ended { matched, acted, leaked, .. }) if *matched != UNKNOWN_COUNT => {
                    let sum = sums.entry(&event.rule).or_insert_with(unknown);
                    sum.matched += matched;
                    sum.acted += acted;
                    sum.leaked += leaked;
                }
                _ => {}
            }
        }
        sums.into_values().collect()
    }

    fn length(&self) -> Micros {
        let length =
            self.summary.as_ref().map_or(0, |summary| of_run(summary.timeline().length_ns));
        let on_wire = self.wire.as_ref().and_then(|wire| wire.span).map_or(0, |(_, last)| last);
        length.max(self.last).max(on_wire).max(time_points::last(&self.events.all)).max(1)
    }

    fn story(mut self) -> Story {
        let length = self.length();
        let phases = self.phases(length);
        let (bands, lost) = bands::of(&self.events.all, &self.nodes, length);
        self.leave_out(lost, "activations of rules");
        let on_wire = self.wire.as_ref().and_then(|wire| wire.span);
        let (moments, lost) = time_points::of(&self.events.all, &self.nodes, on_wire);
        self.leave_out(lost, "moments");
        let elections = self.elections();
        let alarms = self.alarms();
        let nodes = self.lanes(&phases, length);
        let (evidence, blamed) = self.evidence();
        let network = self.summary.as_ref().map(AnySummary::network);
        let messages = self.wire.as_ref().map_or(&[][..], |wire| wire.messages.as_slice());
        let messages_left = self.wire.as_ref().map(|wire| ("messages", wire.left_out));
        let packets_left = self.trace.as_ref().map(|trace| ("packets", trace.left_out));
        let sampled = messages_left.into_iter().chain(packets_left).filter(|(_, left)| *left > 0);
        let application = network.and_then(|it| it.failovers.application.as_ref());
        let mut story = Story {
            version: VERSION,
            sampled: sampled.map(|(what, _)| what).collect(),
            run: self.run(length),
            verdict: self.verdict(),
            faults: self.faults(length),
            unavailable: self.summary.as_ref().map_or_default(AnySummary::unavailable),
            downtimes: application.map(|it| downtime::outages(it, self.clocks)),
            recovery: self.summary.as_ref().and_then(AnySummary::recovery),
            messages: trace::columns(messages, self.clocks, self.trace.as_ref()),
            kinds: Kind::ALL.iter().map(|kind| kind.word().to_owned()).collect(),
            links: network.map_or_default(|all| summary::links(all, &self.nodes)),
            totals: network.map_or_default(summary::totals),
            files: directory::files(self.run, &self.nodes),
            phases,
            nodes,
            bands,
            rules: self.rules,
            elections,
            moments,
            loads: self.loads,
            calls: self.calls.calls,
            lanes: self.calls.lanes,
            functions: self.calls.functions,
            keys: self.calls.keys,
            texts: self.calls.texts,
            blamed,
            evidence,
            alarms,
            packets: self.trace.map(|trace| trace.packets),
            left_out: self.left_out,
            ..Story::default()
        };
        story.violations = violations::of(&story, &self.events.all);
        if let (Some(AnySummary::Run(summary)), Some(first)) =
            (&self.summary, story.violations.first())
        {
            let at = u64::try_from(first.at).ok().map(|at| at.saturating_mul(1_000));
            let cause = super::cause::figure(self.run.directory(), summary, &first.check, at);
            story.verdict.cause = cause.unwrap_or_default();
        }
        add_logs(&mut story, &Logs::read(self.run, &self.nodes), &self.nodes);
        story
    }

    fn run(&self, length: Micros) -> RunInfo {
        let shown = self.run.directory();
        let shown = fs::canonicalize(shown).unwrap_or_else(|_| shown.to_owned());
        let directory = shown.display().to_string();
        let timeline = self.summary.as_ref().map(AnySummary::timeline);
        let by_events = self.events.run();
        let started = timeline.map(|timeline| timeline.started.clone());
        let started = started.filter(|started| !started.is_empty());
        let version = timeline.map(|timeline| timeline.raftq.clone()).filter(|v| !v.is_empty());
        let name = shown.file_name().map_or(String::new(), |n| n.to_string_lossy().into_owned());
        let (scenario, adapter, seed, args) = match &self.summary {
            Some(AnySummary::Run(run)) => {
                let adapter = Some(run.adapter.clone());
                (run.scenario.clone(), adapter, run.seed.to_string(), run.args.clone())
            }
            Some(AnySummary::Session(session)) => {
                let seed = session.network.seed.to_string();
                (session.rules.clone(), session.adapter.clone(), seed, Vec::new())
            }
            None => (name, None, self.run.seed(), Vec::new()),
        };
        let hosts = self.summary.iter().flat_map(|summary| &summary.network().hosts);
        RunInfo {
            hosts: hosts.map(ToString::to_string).collect(),
            scenario,
            adapter,
            seed,
            args,
            raftq: version.or(by_events.map(|(_, raftq)| raftq.to_owned())).unwrap_or_default(),
            started: started.or(by_events.map(|(started, _)| started.to_owned())),
            length,
            origin: self.clocks.of_rules(0),
            repeat: self.repeat(&directory),
            directory,
        }
    }

    fn repeat(&self, directory: &str) -> Vec<String> {
        let recipe = self.run.recipe().ok();
        let mut all = Vec::from_iter(recipe.map(|recipe| recipe.command(directory.as_ref())));
        let wire = Some(self.run.messages_name()).filter(|name| self.run.has(name));
        for name in self.loads.iter().map(|load| load.history.as_str()).chain(wire) {
            all.push(commands::raftq(&["check", &format!("{directory}/{name}")]));
        }
        all.push(commands::raftq(&["report", directory]));
        all
    }

    fn verdict(&self) -> VerdictInfo {
        let mut warnings = self.warnings.clone();
        let seen = self.wire_outcome().map_or(&[][..], |wire| &wire.warnings);
        warnings.extend(seen.iter().map(|warning| warning.said.clone()));
        let Some(summary) = &self.summary else { return self.without_summary(warnings) };
        warnings.extend(summary.network().warnings.iter().cloned());
        let (word, exit_code) = summary.verdict();
        let why = summary.network().why.clone().unwrap_or_default();
        let (findings, cause) = (summary.findings(), String::new());
        let failovers = summary.network().failovers.clone();
        let down_too_long_s = failovers.limit_passed_s();
        VerdictInfo { word, exit_code, findings, why, warnings, cause, failovers, down_too_long_s }
    }

    fn without_summary(&self, warnings: Vec<String>) -> VerdictInfo {
        let finding = |check: &str, verdict, detail: String| FindingInfo {
            check: check.to_owned(),
            verdict,
            detail,
        };
        let violated = self.wire.as_ref().and_then(|wire| wire.alarms.first());
        let mut findings = vec![finding(
            "run",
            CheckVerdict::Undecided,
            "the run has no summary: it ended before it was judged".into(),
        )];
        findings.extend(
            violated.map(|one| finding("invariants", CheckVerdict::Violated, one.said.clone())),
        );
        let word = if violated.is_some() { RunVerdict::Violated } else { RunVerdict::Undecided };
        let (exit_code, why) = (word.exit_code(), String::new());
        VerdictInfo { word, exit_code, findings, why, warnings, ..VerdictInfo::default() }
    }

    /// The phases of the run, followed by the phases of its rules.
    fn phases(&self, length: Micros) -> Vec<Phase> {
        let timeline = self.summary.as_ref().map(AnySummary::timeline);
        let mut phases: Vec<Phase> = timeline
            .map_or(&[][..], |timeline| timeline.phases.as_slice())
            .iter()
            .map(|one| Phase {
                name: one.name.clone(),
                from: of_run(one.from_ns),
                to: of_run(one.to_ns),
            })
            .collect();
        if phases.is_empty() {
            phases = self.phases_by_events(length);
        }
        let mut open: Vec<(&str, Micros)> = Vec::new();
        for event in &self.events.all {
            match event.fact {
                Some(Fact::RulePhase { begins: true }) => open.push((&event.rule, event.at)),
                Some(Fact::RulePhase { begins: false }) => {
                    if let Some(i) = open.iter().position(|(name, _)| *name == event.rule) {
                        let (name, from) = open.remove(i);
                        phases.push(Phase { name: name.to_owned(), from, to: event.at });
                    }
                }
                _ => {}
            }
        }
        let faults = self.faults(length).map_or(length, |span| span.to);
        let rest = open.into_iter().map(|(name, from)| Phase {
            name: name.to_owned(),
            from,
            to: faults.max(from),
        });
        phases.extend(rest);
        phases
    }

    fn phases_by_events(&self, length: Micros) -> Vec<Phase> {
        let mut phases: Vec<Phase> = Vec::new();
        for event in &self.events.all {
            let Some(Fact::Phase { phase }) = &event.fact else { continue };
            if let Some(last) = phases.last_mut() {
                last.to = event.at;
            }
            phases.push(Phase { name: phase.clone(), from: event.at, to: length });
        }
        phases
    }

    fn faults(&self, length: Micros) -> Option<Span> {
        if let Some(summary) = &self.summary {
            return Some(summary.faults(self.clocks));
        }
        let all = &self.events.all;
        let clock = all.iter().find(|event| matches!(event.fact, Some(Fact::Clock { .. })))?;
        let after = |event: &&super::events::Event| {
            event.at > clock.at && matches!(event.fact, Some(Fact::Phase { .. }))
        };
        let to = all.iter().find(after).map_or(length, |event| event.at);
        Some(Span { from: clock.at, to })
    }

    fn lanes(&self, phases: &[Phase], length: Micros) -> Vec<NodeLane> {
        let ran_already = self.run.recipe().is_ok_and(|recipe| recipe.running.is_some());
        let starting = phases.iter().find(|phase| phase.name == "starting" && !ran_already);
        lanes::of(&lanes::Sources {
            events: &self.events.all,
            nodes: &self.nodes,
            on_wire: self.wire.as_ref().map_or(&[], |wire| &wire.roles),
            span: self.wire.as_ref().and_then(|wire| wire.span),
            alive: self.wire.as_ref().map_or(&[], |wire| &wire.alive),
            started: starting.map_or(0, |phase| phase.to),
            length,
        })
    }

    fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|one| one == name)
    }

    fn wire_outcome(&self) -> Option<&WireOutcome> {
        let read = self.complete_wire().map(|wire| &wire.outcome);
        read.or_else(|| self.summary.as_ref()?.network().wire.as_ref())
    }

    /// The record, unless the summary has judged messages that were left out of it.
    fn complete_wire(&self) -> Option<&Wire> {
        self.wire.as_ref().filter(|it| !it.has_limit || it.missed == 0 || self.summary.is_none())
    }

    fn elections(&self) -> Vec<ElectionInfo> {
        let Some(outcome) = self.wire_outcome() else { return Vec::new() };
        let candidates = self.wire.as_ref().map(|wire| &wire.candidates);
        let election = |one: &raftq_results::wire_outcome::ElectionOutcome| {
            let place = |name: &Option<String>| name.as_deref().and_then(|name| self.node(name));
            let stood = candidates.and_then(|all| all.get(&(one.group.clone(), one.term)));
            let stood = stood.map_or_else(
                || place(&one.candidate).into_iter().collect(),
                |all| all.iter().map(|node| usize::from(node.0)).collect(),
            );
            ElectionInfo {
                at: self.clocks.of_rules_s(one.at_s),
                term: one.term,
                group: one.group.clone(),
                candidates: stood,
                leader: place(&one.leader).map_or(-1, signed),
                took: one.took_s.map_or(-1, micros),
            }
        };
        outcome.elections.iter().map(election).collect()
    }

    fn alarms(&self) -> Vec<AlarmInfo> {
        if let Some(wire) = self.complete_wire() {
            let alarm = |one: &super::wire::Alarm| AlarmInfo {
                at: self.clocks.of_rules_signed(one.ns),
                invariant: one.invariant.to_owned(),
                said: one.said.clone(),
                evidence: one.evidence.clone(),
                nodes: one.nodes.iter().map(|node| usize::from(node.0)).collect(),
            };
            // The run may have had reasons to doubt an alarm that its record does not have.
            let judged = self.summary.as_ref().and_then(|summary| summary.network().wire.as_ref());
            let is_doubted = |one: &&super::wire::Alarm| {
                let mut warnings = judged.iter().flat_map(|judged| &judged.warnings);
                warnings.any(|it| it.said == one.said)
            };
            let (doubted, certain): (Vec<_>, Vec<_>) = wire.alarms.iter().partition(is_doubted);
            return if certain.is_empty() { doubted } else { certain }
                .into_iter()
                .map(alarm)
                .collect();
        }
        let alarm = |one: &raftq_results::wire_outcome::AlarmOutcome| AlarmInfo {
            at: self.clocks.of_rules_s(one.at_s),
            invariant: one.invariant.word().to_owned(),
            said: one.said.clone(),
            evidence: one.evidence.clone(),
            nodes: Vec::new(),
        };
        self.wire_outcome().map_or(Vec::new(), |all| all.alarms.iter().map(alarm).collect())
    }

    /// The evidence of violated checks, and the indices of the operations that it blames.
    fn evidence(&self) -> (Vec<super::story::EvidenceInfo>, Vec<usize>) {
        let mut blamed = Vec::new();
        let contradictions = self.contradictions();
        let info = |one: &Contradiction<'_>| {
            let place = one.0;
            let found = |process, begin| self.calls.found.get(&(place, process, begin)).copied();
            let mut evidence = summary::evidence(one, found);
            for line in &mut evidence.lines {
                let Ok(call) = usize::try_from(line.call) else { continue };
                let lane = &self.calls.lanes[self.calls.calls.lane[call]];
                line.process = format!("{} ({})", lane.name, line.process);
            }
            evidence
        };
        let all: Vec<_> = contradictions.iter().map(info).collect();
        for line in all.iter().flat_map(|one| &one.lines).filter(|line| line.blamed) {
            blamed.extend(usize::try_from(line.call));
        }
        blamed.sort_unstable();
        blamed.dedup();
        (all, blamed)
    }
}
