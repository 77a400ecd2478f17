//! The result of an attached raftq: adds up the counters of its threads, and derives the exit code.

use crate::attached::{Attached, Detached};
use crate::gaps::{Counter, Growth};
use crate::peer_sockets::PeerSockets;
use crate::peer_traffic::PeerTraffic;
use hdrhistogram::Histogram;
use raftq_common::time::Nanos;
use raftq_core::engine::counters::{Count, Counters};
use raftq_core::engine::lateness::Lateness;
use raftq_core::packet::LinkId;
use raftq_core::rules::Table;
use raftq_datapath::arrived::{Arrived, Traffic};
use raftq_kernel::net::topology::Topology;
use raftq_results::capture::{Captured, Traced};
use raftq_results::failover::Failovers;
use raftq_results::gap::{Gap, Missing};
use raftq_results::obligations::{Declared, Obligations};
use raftq_results::outcome::{LatenessOutcome, LinkOutcome, Outcome, RuleOutcome, Totals};
use raftq_results::run_record::RunRecord;
use raftq_results::wire_outcome::WireOutcome;
use std::sync::Arc;

const LOST: &str = "packets were lost before raftq saw them: the kernel's queue was full";
const FLUSHED: &str = "packets that raftq held were dropped by the kernel: the guardian or another \
                       program removed a firewall table, or the last rule that tracks connections";
const UNREPORTED: &str = "reports of the verdict loop were lost, for instance of rules that \
                          started or ended: the main thread did not read them in time, which \
                          happens when the terminal that it writes to has stopped";
const OVERFLOW: &str = "packets were dropped because the limit of held packets was reached";
const SILENCE_LEAKED: &str =
    "packets of unknown senders passed while a node was silent, and may have been sent by it";
const REMOVED: &str = "at the end raftq's iptables rules had been removed by another program: \
                       packets passed unseen since an unknown time";
const UNOBSERVED: &str = "a network device went down: packets that no rule concerned were not \
                          observed from then on";
const NOT_COPIED: &str = "packets were not observed, because they came faster than copies of them \
                          could be read: counts, leaders and checks of messages may be incomplete";

/// What the main thread knows in addition to the counters.
#[derive(Debug)]
pub struct Circumstances {
    /// The table that was in force last.
    pub table: Arc<Table>,
    /// Its counters.
    pub counters: Arc<Counters>,
    /// What copies have shown, if any were read.
    pub arrived: Option<Arc<Arrived>>,
    /// Where packets were queued, as text.
    pub topology: String,
    /// Scheduling of the loop.
    pub scheduling: &'static str,
    /// How long the rules' clock ran, s.
    pub seconds: f64,
    /// Warnings during the run.
    pub warnings: Vec<String>,
    /// How many of these, from the first, were printed already.
    pub printed: usize,
    /// The gaps that the main thread noticed.
    pub gaps: Vec<Gap>,
    /// The rules that have triggered no fault. A packet after the end may still be in the counters.
    pub untriggered: Vec<String>,
    /// When counters of missed packets grew.
    pub growth: Growth,
    /// What sockets have shown of peer ports without packets.
    pub sockets: PeerSockets,
    /// From when until when raftq was attached, in seconds on the rules' clock.
    pub attached_s: (f64, f64),
    /// Whether copies are read at the devices of the nodes, so that they end with a device.
    pub copies_need_devices: bool,
    /// Why the guardian has removed raftq's rules, if it has.
    pub stuck: Option<String>,
    /// Whether the loop failed, or was stuck so long that the guardian removed the rules.
    pub broken: bool,
    /// Whether the user ended the run early.
    pub interrupted: bool,
}

impl Circumstances {
    /// The state just before detaching, `seconds` after the start.
    #[must_use]
    pub fn of(attached: &Attached, seconds: f64) -> Self {
        Self {
            table: attached.table.clone(),
            counters: attached.counters.clone(),
            arrived: attached.arrived(),
            topology: attached.plan.reason.clone(),
            scheduling: attached.urgency.name(),
            seconds,
            warnings: attached.warnings.clone(),
            printed: 0,
            gaps: Vec::new(),
            untriggered: Vec::new(),
            growth: Growth::default(),
            sockets: PeerSockets::default(),
            attached_s: (Nanos::ZERO.seconds_since(attached.lead), seconds),
            copies_need_devices: attached.queues_all.is_none()
                && attached.plan.topology != Topology::Bridge,
            stuck: stuck(attached),
            broken: false,
            interrupted: false,
        }
    }

    /// A gap for each node whose packets were not seen so far.
    #[must_use]
    pub fn unseen_nodes(&self) -> Vec<Gap> {
        let Self { table, counters, arrived, .. } = self;
        let traffic = PeerTraffic { table, counters, arrived: arrived.as_deref() };
        traffic.obligations(&self.sockets).into_gaps(self.attached_s)
    }
}

/// Why the guardian has removed raftq's rules, if it has.
#[must_use]
pub fn stuck(attached: &Attached) -> Option<String> {
    let why = || format!("the guardian removed raftq's rules: {}", attached.heartbeat.why());
    attached.was_taken_away().then(why)
}

/// Adds up all counters.
#[must_use]
pub fn of(mut run: Circumstances, detached: &Detached) -> Outcome {
    let elsewhere = &detached.ended.elsewhere;
    run.gaps.extend(elsewhere.gaps.iter().cloned());
    run.growth.read(run.attached_s.1, &run.counters, detached.losses, run.arrived.as_deref());
    run.warnings.extend(elsewhere.warnings.iter().cloned());
    let counters = &run.counters;
    let lateness = detached.ended.engine.lateness();
    let lost = Lost::of(detached, counters);
    let count = &counters.totals;
    let totals = Totals {
        packets: run.arrived.as_ref().map_or(0, |all| all.packets()).max(count.packets.get()),
        judged: run.arrived.as_ref().map(|_| count.packets.get()),
        not_copied: run.arrived.as_ref().map(|all| all.missed()),
        unidentified: run.arrived.as_ref().map(|all| all.unidentified()).filter(|n| *n > 0),
        held_most: count.held_most.get(),
        overflow: count.overflow.get(),
        lost: lost.unseen + lost.flushed,
        foreign: run.arrived.as_ref().map_or(0, |all| all.foreign()).max(count.foreign.get()),
        unreadable: count.unreadable.get(),
        unattributed: count.unattributed.get(),
        silenced: count.silenced.get(),
        silence_leaked: count.silence_leaked.get(),
        resets: count.resets.get(),
        stalled: count.stalled.get(),
        asked: count.asked.get(),
        injected: detached.ended.injected.sent,
        not_injected: detached.ended.injected.failed,
        copies_lost: count.copies_lost.get(),
        undamaged: count.undamaged.get(),
        unhealed: count.unhealed.get(),
        flows_evicted: count.flows_evicted.get(),
        refused: detached.ended.faults.refused,
        garbled: detached.ended.faults.garbled,
        lateness: lateness_of(&lateness.all()),
    };
    let rules = rules(&run.table, counters);
    let links = links(&run, lateness);
    run.warnings.extend(detached.errors.iter().cloned());
    if detached.rules_removed && run.gaps.iter().all(|gap| gap.missing != Missing::Packets) {
        run.gaps.push(Gap::new(Missing::Packets, REMOVED, run.attached_s));
        run.warnings.push(REMOVED.to_owned());
    }
    run.warnings.extend(run.stuck.clone());
    if run.copies_need_devices && detached.device_gone {
        run.gaps.push(Gap::new(Missing::Messages, UNOBSERVED, run.attached_s));
        run.warnings.push(UNOBSERVED.to_owned());
    }
    let unreported = run.counters.totals.unreported.get();
    run.warnings.extend((unreported > 0).then(|| format!("{unreported} {UNREPORTED}")));
    run.warnings.extend(warnings(&totals, count.closed.get(), lost, &rules, detached.traced));
    run.warnings.extend(detached.captured.iter().flat_map(uncaptured));
    let names: Vec<String> = run.table.nodes.iter().map(|node| node.name.clone()).collect();
    let mut wire = detached.watched.as_ref().map(|ended| ended.outcome(&names));
    if let Some(wire) = &mut wire {
        let optional = run.table.names(run.table.optional_nodes);
        let is_excused = |node: &str| optional.contains(&node) || was_cut_off(node, &links);
        wire.coverage.silent_nodes.retain(|node| !is_excused(node));
    }
    run.warnings.extend(wire.iter().filter_map(|wire| wire.unwritten.clone()));
    let mut gaps = gaps(&run, &totals, lost, &rules, wire.as_ref(), detached);
    let open = run.unseen_nodes().into_iter().chain(idle_rules(&rules, &run));
    gaps.extend(open.inspect(|gap| run.warnings.push(gap.cause.clone())));
    let record = RunRecord { gaps, ..RunRecord::default() };
    let decided = record.decide_session();
    Outcome {
        seconds: run.seconds,
        topology: run.topology,
        scheduling: run.scheduling.into(),
        seed: run.table.seed,
        failovers: Failovers::default(),
        rules,
        links,
        totals,
        hosts: elsewhere.hosts.clone(),
        trace: detached.traced,
        capture: detached.captured.clone(),
        wire,
        gaps: record.gaps,
        findings: Vec::new(),
        warnings: run.warnings,
        printed: run.printed,
        exit_code: decided.verdict.exit_code(),
        why: decided.why,
        interrupted: run.interrupted,
    }
}

/// The counts of each rule of a table.
pub fn rules(table: &Table, counters: &Counters) -> Vec<RuleOutcome> {
    let outcome = |(rule, counts): (
        &raftq_core::rules::table::Rule,
        &raftq_core::engine::counters::RuleCounts,
    )| {
        let span = counts.span();
        RuleOutcome {
            name: rule.name.clone(),
            activations: counts.activations.get(),
            matched: counts.matched.get(),
            acted: counts.acted.get(),
            first_s: span.map(|(first, _)| first.as_secs_f64()),
            last_s: span.map(|(_, last)| last.as_secs_f64()),
            leaked: counts.leaked.get(),
            optional: rule.optional,
        }
    };
    table
        .rules
        .iter()
        .zip(&counters.rules)
        .filter(|it| !it.0.is_breakpoint())
        .map(outcome)
        .collect()
}

fn links(run: &Circumstances, lateness: &Lateness) -> Vec<LinkOutcome> {
    let Circumstances { table, counters, arrived, .. } = run;
    let nodes = table.nodes.len();
    let name = |node: raftq_core::packet::NodeId| table.nodes[usize::from(node.0)].name.clone();
    let outcome = |(i, counts): (usize, &raftq_core::engine::counters::LinkCounts)| {
        let link = LinkId::at(i);
        let (from, to) = link.ends(nodes);
        let get = Count::get;
        let judged = Traffic { segments: get(&counts.packets), ..Traffic::default() };
        let traffic = arrived.as_ref().map_or(judged, |all| all.with(link, judged));
        (traffic.segments > 0).then(|| LinkOutcome {
            from: name(from),
            to: name(to),
            packets: traffic.segments,
            judged: traffic.judged,
            dropped: get(&counts.dropped),
            trimmed: get(&counts.trimmed),
            delayed: get(&counts.delayed),
            lateness: lateness.link(link).and_then(lateness_of),
        })
    };
    counters.links.iter().enumerate().filter_map(outcome).collect()
}

fn lateness_of(histogram: &Histogram<u32>) -> Option<LatenessOutcome> {
    let us = |ns: u64| ns as f64 / 1e3;
    (!histogram.is_empty()).then(|| LatenessOutcome {
        count: histogram.len(),
        p50_us: us(histogram.value_at_quantile(0.5)),
        p99_us: us(histogram.value_at_quantile(0.99)),
        max_us: us(histogram.max()),
    })
}

/// Packets that the kernel dropped.
#[derive(Clone, Copy)]
struct Lost {
    /// Before raftq received them.
    unseen: u64,
    /// While raftq held them: their verdicts were refused. The kernel flushes all queues of a
    /// namespace when a netfilter hook is removed there (`nfqnl_nf_hook_drop` in
    /// `nfnetlink_queue.c`). Packets of a loop that does not answer are lost with its queues.
    flushed: u64,
}

impl Lost {
    fn of(detached: &Detached, counters: &Counters) -> Self {
        let unseen = detached.losses.queue_dropped + detached.losses.user_dropped;
        // Packets on a removed device are lost, as they are without raftq.
        let flushed = if detached.device_gone { 0 } else { detached.ended.faults.refused };
        Self { unseen, flushed: flushed + counters.totals.held.get() }
    }
}

fn warnings(
    totals: &Totals,
    closed: u64,
    lost: Lost,
    rules: &[RuleOutcome],
    traced: Option<Traced>,
) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut warn = |n: u64, text: &str| {
        if n > 0 {
            warnings.push(format!("{n} {text}"));
        }
    };
    warn(lost.unseen, LOST);
    warn(lost.flushed, FLUSHED);
    warn(totals.overflow, OVERFLOW);
    warn(
        // Late packets of a connection that has ended are harmless.
        totals.unattributed.saturating_sub(closed),
        "packets had no known sender: they were treated as `cluster.unattributed` says; where a \
         cut may have applied to them they were dropped, and TCP sends them again",
    );
    warn(totals.silence_leaked, SILENCE_LEAKED);
    warn(
        totals.not_injected,
        "packets that raftq sends (copies, resets, refusals) could not be sent; behind a bridge \
         this is possible only after a packet from their receiver was seen",
    );
    warn(totals.not_copied.unwrap_or_default(), NOT_COPIED);
    warn(totals.copies_lost, "copies of packets were left out, because there was no room for them");
    warn(
        totals.undamaged,
        "packets were to be damaged and passed unchanged: their bytes were not available, or there \
         was no room for the changed ones",
    );
    warn(
        totals.unhealed,
        "ends of cut connections were not reset: there were too many, or their sequence numbers \
         were unknown",
    );
    warn(totals.garbled, "messages of the kernel could not be read; their packets stay unanswered");
    warn(totals.flows_evicted, "flows were forgotten early: more were open than raftq can track");
    let (lost, answers_lost) = traced.map_or((0, 0), |t| (t.lost, t.answers_lost));
    warn(lost, "packets are missing in the trace: they came faster than they could be written");
    warn(
        answers_lost,
        "answers to held packets are missing in the trace: they came faster than they could be \
         written",
    );
    warnings.extend(rules.iter().filter_map(leaky));
    warnings
}

/// A cut that may have let packets through.
fn leaky(rule: &RuleOutcome) -> Option<String> {
    let RuleOutcome { name, leaked, .. } = rule;
    (*leaked > 0)
        .then(|| format!("the cut `{name}` leaked: {leaked} packets of unknown senders passed it"))
}

/// A gap for each rule that had to act, and did not.
fn idle_rules(rules: &[RuleOutcome], run: &Circumstances) -> Vec<Gap> {
    let declared = |rule: &RuleOutcome| Declared::Rule(rule.name.clone());
    let mut all: Obligations = rules.iter().filter(|rule| !rule.optional).map(declared).collect();
    for rule in rules {
        all.observe(&declared(rule), rule.has_acted());
    }
    for name in &run.untriggered {
        let why = format!("rule `{name}` matched only after the end, and never started its fault");
        all.observe(&Declared::Rule(name.clone()), Err(why));
    }
    all.into_gaps((0.0, run.seconds))
}

/// What is missing in the packet capture. It does not affect the verdict.
#[must_use]
pub fn uncaptured(captured: &Captured) -> Vec<String> {
    let Captured { lost, left_out, untold, bytes, unwritten, .. } = captured;
    let mut missing = Vec::new();
    if let Some(why) = unwritten {
        missing.push(format!("the capture is incomplete: it could not be written ({why})"));
    }
    if *left_out > 0 {
        missing.push(format!(
            "{left_out} later packets are not in the capture, which ended at {bytes} bytes: allow \
             more with --capture-max"
        ));
    }
    if *lost > 0 {
        missing.push(format!(
            "{lost} packets are missing in the capture: they came faster than they could be written"
        ));
    }
    if *untold > 0 {
        missing.push(format!(
            "for {untold} held packets the capture does not show what happened to them"
        ));
    }
    missing
}

/// Whether rules have dropped packets to or from a node, so that it may have had nothing to respond
/// to, or no connection.
fn was_cut_off(node: &str, links: &[LinkOutcome]) -> bool {
    links.iter().any(|it| (it.from == node || it.to == node) && it.dropped + it.trimmed > 0)
}

/// Everything that raftq did not see or did not do.
fn gaps(
    run: &Circumstances,
    totals: &Totals,
    lost: Lost,
    rules: &[RuleOutcome],
    wire: Option<&WireOutcome>,
    detached: &Detached,
) -> Vec<Gap> {
    let whole_run = |missing| move |cause: String| Gap::new(missing, cause, run.attached_s);
    let counted = |counter, missing, n: u64, what: &str| {
        (n > 0).then(|| Gap::new(missing, format!("{n} {what}"), run.growth.span(counter)))
    };
    let broken = run.broken.then(|| "the verdict loop ended early".to_owned());
    let failures = detached.errors.iter().cloned().chain(broken.filter(|_| run.stuck.is_none()));
    let mut gaps: Vec<Gap> = failures.map(whole_run(Missing::Control)).collect();
    // A loop that does not continue after its stall is among the errors.
    gaps.extend(run.stuck.clone().map(whole_run(Missing::Packets)));
    // The main thread knows the time of a loss, unless the host was lost after the rules.
    let is_new = |cause: &String| run.gaps.iter().all(|gap| gap.cause != *cause);
    let hosts = detached.ended.elsewhere.hosts.iter().filter_map(|host| host.lost.clone());
    let after_rules = (run.seconds, run.attached_s.1);
    gaps.extend(hosts.filter(is_new).map(|cause| Gap::new(Missing::Host, cause, after_rules)));
    gaps.extend(counted(Counter::Lost, Missing::Packets, lost.unseen, LOST));
    let flushed = (lost.flushed > 0).then(|| format!("{} {FLUSHED}", lost.flushed));
    gaps.extend(flushed.map(whole_run(Missing::Packets)));
    gaps.extend(counted(Counter::Overflow, Missing::Packets, totals.overflow, OVERFLOW));
    let leaked = totals.silence_leaked;
    gaps.extend(counted(Counter::SilenceLeaked, Missing::Packets, leaked, SILENCE_LEAKED));
    let leaky = rules.iter().filter_map(leaky);
    gaps.extend(leaky.map(|it| Gap::new(Missing::Packets, it, run.growth.span(Counter::Leaked))));
    gaps.extend(run.gaps.iter().cloned());
    let unreported = run.counters.totals.unreported.get();
    gaps.extend(counted(Counter::Unreported, Missing::Events, unreported, UNREPORTED));
    let not_copied = totals.not_copied.unwrap_or_default();
    gaps.extend(counted(Counter::NotCopied, Missing::Messages, not_copied, NOT_COPIED));
    gaps.extend(wire.iter().flat_map(|wire| wire.coverage.gaps(run.attached_s)));
    gaps
}
