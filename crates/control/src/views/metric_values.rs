//! The metrics for Prometheus, read from the counters on request.
//!
//! The number of series is bounded: links of a large cluster and rules of a large file are left out
//! beyond a limit, and a metric has the number of those left out.

use super::View;
use crate::api::metrics::{Labels, Metrics};
use raftq_controller::Leader;
use raftq_core::engine::counters::{Count, Counters, LinkCounts, RuleCounts, Totals};
use raftq_core::observe::Invariant;
use raftq_core::packet::{LinkId, NodeId};
use raftq_core::rules::Table;
use raftq_datapath::arrived::Traffic;
use std::collections::HashSet;

/// The most links with series of their own: all of a cluster of 32 nodes.
const LINKS_MAX: usize = 1_024;

/// The most rules, and the most faults, with series of their own.
const RULES_MAX: usize = 1_000;

/// All metrics.
pub(crate) fn measure(view: View<'_>) -> Metrics {
    let mut metrics = Metrics::default();
    about_the_run(view, &mut metrics);
    let (table, counters) = (&view.cx.attached.table, &view.cx.attached.counters);
    let traffic = |link: LinkId| view.cx.attached.traffic(link);
    links(&mut metrics, table, counters, &traffic);
    let controller = &view.rules.controller;
    let faults: Vec<_> = controller.node_rules().map(|it| (it.name(), it.is_active())).collect();
    let active = controller.active().collect();
    rules(&mut metrics, table, counters, &active, &faults);
    metrics.counter("raftq_packets", "Packets between nodes.").is(view.cx.attached.packets());
    totals(&mut metrics, &counters.totals);
    let losses = view.cx.attached.losses();
    let by = [("queue", losses.queue_dropped), ("buffer", losses.user_dropped)];
    metrics
        .counter("raftq_lost_packets", "Packets that the kernel dropped before raftq saw them.")
        .all(by.map(|(by, n)| ([("full", by)], n)));
    metrics
}

fn about_the_run(view: View<'_>, metrics: &mut Metrics) {
    let table = &view.cx.attached.table;
    let version = env!("CARGO_PKG_VERSION");
    metrics.info("raftq_build", "The running raftq.", [("version", version)]);
    let labels = [
        ("run", view.cx.attached.run_id()),
        ("protocol", table.protocol.map_or("", |protocol| protocol.name)),
        ("scheduling", view.cx.attached.urgency.name()),
    ];
    metrics.info("raftq_run", "The run, by the name of its control socket.", labels);
    let age = view.cx.t().as_secs_f64();
    metrics.seconds("raftq_run_age", "Since the start of the rules' clock.", age);
    let nodes = metrics.gauge("raftq_nodes", "Nodes of the cluster.");
    nodes.is(table.nodes.len() as u64);
    if let Some(Leader { node: leader, term }) = view.rules.leader(view.cx) {
        let name = |i: usize| [("node", table.nodes[i].name.as_str())];
        let leads = |i: usize| u64::from(i == usize::from(leader.0));
        metrics
            .gauge("raftq_leader", "1 for the node that leads, if known.")
            .all((0..table.nodes.len()).map(|i| (name(i), leads(i))));
        if let Some(term) = term {
            metrics.gauge("raftq_term", "The leader's term, if known.").is(term);
        }
    }
    if table.protocol.is_some() {
        let all = Invariant::ALL.into_iter().zip(view.cx.events.violation_counts);
        metrics
            .counter(
                "raftq_violations",
                "Violations of Raft's invariants on the wire, each up to 100.",
            )
            .all(all.map(|(invariant, n)| ([("invariant", invariant.word())], n)));
    }
    let warnings = view.cx.attached.warnings.len() as u64;
    metrics.counter("raftq_warnings", "Warnings that were reported.").is(warnings);
}

/// `traffic` has what arrived on a link.
fn links(
    metrics: &mut Metrics,
    table: &Table,
    counters: &Counters,
    traffic: &dyn Fn(LinkId) -> Traffic,
) {
    let nodes = table.nodes.len();
    let name = |node: NodeId| table.nodes[usize::from(node.0)].name.as_str();
    let few = nodes * nodes.saturating_sub(1) <= LINKS_MAX;
    let all = counters.links.iter().enumerate().filter_map(|(i, counts)| {
        let (from, to) = LinkId::at(i).ends(nodes);
        let arrived = traffic(LinkId::at(i));
        // A small cluster also lists links without packets: a rate needs its zero.
        let is_listed = from != to && (few || arrived.segments > 0);
        let ends = || [("from", name(from)), ("to", name(to))];
        is_listed.then(|| (ends(), (arrived, counts)))
    });
    let all: Vec<(Labels<'_, 2>, (Traffic, &LinkCounts))> = all.collect();
    let listed = &all[..all.len().min(LINKS_MAX)];
    metrics
        .counter("raftq_link_segments", "Wire segments that arrived, by link.")
        .all(listed.iter().map(|(ends, (arrived, _))| (*ends, arrived.segments)));
    metrics
        .counter("raftq_link_judged_segments", "Those of them that were queued and judged.")
        .all(listed.iter().map(|(ends, (_, counts))| (*ends, counts.packets.get())));
    let verdicts = listed.iter().flat_map(|([from, to], (_, counts))| {
        let kinds = [
            ("dropped", &counts.dropped),
            ("trimmed", &counts.trimmed),
            ("delayed", &counts.delayed),
        ];
        kinds.map(|(kind, count)| ([*from, *to, ("verdict", kind)], count.get()))
    });
    metrics
        .counter(
            "raftq_link_verdicts",
            "Wire segments dropped, trimmed to their acknowledgement, or held; a held one may be \
             dropped later.",
        )
        .all(verdicts);
    let left_out = (all.len() - listed.len()) as u64;
    metrics.gauge("raftq_links_left_out", "Links with traffic and without series.").is(left_out);
}

/// `active` has the names of the active rules; each fault comes with whether it is active.
fn rules(
    metrics: &mut Metrics,
    table: &Table,
    counters: &Counters,
    active: &HashSet<&str>,
    faults: &[(&str, bool)],
) {
    let rules = &table.rules[..table.rules.len().min(RULES_MAX)];
    let counted = || rules.iter().zip(&counters.rules);
    let mut each = |name, help, get: fn(&RuleCounts) -> &Count| {
        let series = counted().map(|(rule, n)| ([("rule", rule.name.as_str())], get(n).get()));
        metrics.counter(name, help).all(series);
    };
    let matched = "Segments that a rule matched; messages, if it is about messages.";
    each("raftq_rule_matched", matched, |counts| &counts.matched);
    each("raftq_rule_acted", "Of those, the ones that it acted on.", |counts| &counts.acted);
    let leaked = "Segments of unknown senders that passed while the rule was cutting.";
    each("raftq_rule_leaked", leaked, |counts| &counts.leaked);
    let activations = "Times that a rule became active.";
    each("raftq_rule_activations", activations, |counts| &counts.activations);

    let packets = rules.iter().map(|rule| {
        let name = rule.name.as_str();
        ([("rule", name), ("kind", "packets")], u64::from(active.contains(name)))
    });
    let processes = faults
        .iter()
        .take(RULES_MAX)
        .map(|(name, active)| ([("rule", *name), ("kind", "process")], u64::from(*active)));
    metrics
        .gauge("raftq_rule_active", "1 while a rule or fault is active.")
        .all(packets.chain(processes));
    let left_out = table.rules.len() - rules.len() + faults.len().saturating_sub(RULES_MAX);
    let left_out = left_out as u64;
    metrics.gauge("raftq_rules_left_out", "Rules and faults without series.").is(left_out);
}

fn totals(metrics: &mut Metrics, totals: &Totals) {
    let held = metrics.gauge("raftq_held_packets", "Packets held now.");
    held.is(totals.held.get());
    let most = metrics.gauge("raftq_held_packets_max", "The most packets held at once.");
    most.is(totals.held_most.get());
    metrics.lateness(
        "raftq_lateness",
        "How late held packets left, behind their due time.",
        totals.late.read(),
    );
    let mut count = |name, help, count: &Count| metrics.counter(name, help).is(count.get());
    count("raftq_judged_packets", "Those of them that were queued and judged.", &totals.packets);
    let overflow = "Packets dropped because the limit of held packets was reached.";
    count("raftq_overflow_packets", overflow, &totals.overflow);
    let unattributed = "Packets whose sender stayed unknown.";
    count("raftq_unattributed_packets", unattributed, &totals.unattributed);
    count(
        "raftq_foreign_packets",
        "Packets from or to an address that is not a node.",
        &totals.foreign,
    );
    count("raftq_unreadable_packets", "Unreadable packets.", &totals.unreadable);
    let silenced = "Segments dropped because of a fault of a node's process.";
    count("raftq_silenced_segments", silenced, &totals.silenced);
    let leaked = "Segments of unknown senders that passed while a node was silent.";
    count("raftq_silence_leaked_segments", leaked, &totals.silence_leaked);
    count("raftq_resets", "Connections that were reset.", &totals.resets);
    let stalled = "Segments dropped or trimmed behind the one that stalled their connection.";
    count("raftq_stalled_segments", stalled, &totals.stalled);
    count("raftq_owner_questions", "Look-ups of who owns a socket.", &totals.asked);
    let copies = "Copies of packets for which there was no room.";
    count("raftq_copies_lost", copies, &totals.copies_lost);
    let undamaged = "Packets that were to be damaged and could not be.";
    count("raftq_undamaged_packets", undamaged, &totals.undamaged);
    let unhealed = "Ends of cut connections that could not be reset when the cut ended.";
    count("raftq_unhealed_connections", unhealed, &totals.unhealed);
    count("raftq_evicted_flows", "Flows that were forgotten early.", &totals.flows_evicted);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::metrics::Format;
    use raftq_core::rules::compile;
    use std::fmt::Write as _;

    fn table(nodes: usize, rules: usize) -> Table {
        let mut text = String::from("cluster:\n  nodes:\n");
        for i in 1..=nodes {
            let _ = writeln!(text, "    n{i}: 10.0.{}.{}:1", i / 200, i % 200 + 1);
        }
        text += "rules:\n";
        for i in 0..rules {
            let _ = writeln!(text, "  - {{ name: r{i}, from: n1, to: n2, do: {{ delay: 1us }} }}");
        }
        let compiled = compile("rules", &text, &[]);
        compiled.unwrap_or_else(|report| panic!("{}", report.render(false))).table
    }

    fn document(table: &Table, counters: &Counters, faults: &[(&str, bool)]) -> String {
        let mut metrics = Metrics::default();
        let segments =
            |link| Traffic { segments: counters.link(link).packets.get(), ..Traffic::default() };
        links(&mut metrics, table, counters, &segments);
        rules(&mut metrics, table, counters, &HashSet::from(["r0"]), faults);
        metrics.document(Format::Text)
    }

    fn series(text: &str, name: &str) -> usize {
        let begin = format!("{name}{{");
        text.lines().filter(|line| line.starts_with(&begin)).count()
    }

    #[test]
    fn thirty_two_nodes_have_all_their_links_and_larger_clusters_those_with_traffic() {
        let small = table(32, 1);
        let text = document(&small, &Counters::new(1, small.links()), &[]);
        assert_eq!(series(&text, "raftq_link_segments_total"), 32 * 31);
        assert_eq!(series(&text, "raftq_link_verdicts_total"), 3 * 32 * 31);
        assert!(text.contains("raftq_links_left_out 0\n"), "{text}");
        let large = table(60, 1);
        let counters = Counters::new(1, large.links());
        let text = document(&large, &counters, &[]);
        assert_eq!(series(&text, "raftq_link_segments_total"), 0);
        for link in counters.links.iter().take(1_100) {
            link.packets.add(2);
        }
        let text = document(&large, &counters, &[]);
        assert_eq!(series(&text, "raftq_link_segments_total"), LINKS_MAX);
        // Ids also count the link from each node to itself, which does not exist: 19 of the first
        // 1,100.
        let left_out = 1_100 - 19 - LINKS_MAX;
        assert!(text.contains(&format!("raftq_links_left_out {left_out}\n")), "{text}");
    }

    #[test]
    fn of_too_many_rules_the_first_are_listed_and_the_others_counted() {
        let table = table(3, RULES_MAX + 7);
        let counters = Counters::new(table.rules.len(), table.links());
        let names: Vec<String> = (0..RULES_MAX + 2).map(|i| format!("f{i}")).collect();
        let faults: Vec<(&str, bool)> = names.iter().map(|name| (name.as_str(), true)).collect();
        let text = document(&table, &counters, &faults);
        assert_eq!(series(&text, "raftq_rule_matched_total"), RULES_MAX);
        assert_eq!(series(&text, "raftq_rule_active"), 2 * RULES_MAX);
        assert!(text.contains("raftq_rules_left_out 9\n"), "{text}");
        for line in [
            "raftq_rule_active{rule=\"r0\",kind=\"packets\"} 1\n",
            "raftq_rule_active{rule=\"r1\",kind=\"packets\"} 0\n",
            "raftq_rule_active{rule=\"f9\",kind=\"process\"} 1\n",
        ] {
            assert!(text.contains(line), "{line}: {text}");
        }
    }
}
