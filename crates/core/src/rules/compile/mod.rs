//! Compiles a [`RuleFile`] and `--set` to a [`Table`].
//!
//! Checks values in combination: names, times, actions. Every mistake of every rule is reported. A
//! rule whose text was already refused is only searched for unknown names, since its missing parts
//! would look like further mistakes.

pub(crate) mod clients;
pub(crate) mod cluster;
pub(crate) mod compiled;
pub(crate) mod declared_names;
pub(crate) mod filters;
pub(crate) mod groups;
pub(crate) mod holds;
pub(crate) mod messages;
pub(crate) mod phases;
pub(crate) mod preempt;
pub(crate) mod processes;
pub(crate) mod protocol;
pub(crate) mod queue;
pub(crate) mod sets;
mod steps;
pub(crate) mod times;

use super::actions::{self, DropFields, Written};
use super::file::{At, NodeSet, RuleEntry, RuleFile};
use super::locator::Locator;
use super::model::links::{Bits, Reach};
use super::table::{
    Action, Bounds, Continuity, Fault, Filter, Hold, Masks, OpenSides, RANDOM_RULES_MAX,
    RULE_LINKS_MAX, RULES_MAX, RandomGroups, ResolvedSides, Rule, TRIGGERS_MAX, Table,
};
use super::values::shared_data::{Collected, Load};
use crate::packet::{LinkId, NodeId, Proto};
use crate::yaml::diagnostic::{Diagnostic, Sink, quote};
use clients::Clients;
use compiled::Compiled;
use groups::{Names, SetArg};
use phases::Phases;
use protocol::{DeclaredProtocol, spoken};
use sets::{Known, Sets, Side};
use std::collections::HashMap;
use times::Clock;

/// Packets per second that a cluster's links are assumed to carry by default.
const MAX_RATE: u32 = 20_000;

/// Inputs in addition to the files.
pub(super) struct Given<'a> {
    /// The `--set` arguments.
    pub(super) sets: &'a [SetArg],
    /// Whether raftq will know which node leads.
    pub(super) knows_leader: bool,
    /// A seed that replaces the file's.
    pub(super) seed: Option<u64>,
    /// The random groups of the rules in force.
    pub(super) earlier_groups: &'a RandomGroups,
    /// Reads the tables of distributions.
    pub(super) load: Load<'a>,
    /// The clients, in an experiment.
    pub(super) clients: Option<&'a Clients>,
    /// Finds the nodes that are given by name.
    pub(super) locator: Option<&'a dyn Locator>,
}

/// Compiles. `None` if `sink` has an error.
pub(super) fn table(
    mut file: RuleFile,
    mut cluster_file: Option<RuleFile>,
    given: &Given<'_>,
    sink: &mut Sink,
) -> Option<Table> {
    let &Given { sets: args, knows_leader, seed, earlier_groups, load, clients, locator } = given;
    let mut args = args.to_vec();
    declared_names::settle(&mut file, cluster_file.as_mut(), &mut args);
    let clients = clients.filter(|it| it.always || clients::are_named(&mut file, &args));
    let (file, cluster_file, args) = (&file, cluster_file.as_ref(), args.as_slice());
    let seed = seed.unwrap_or(file.seed.as_ref().map_or(0, |seed| seed.value));
    let cluster = cluster_file.unwrap_or(file).cluster.as_ref();
    if cluster.is_none() && cluster_file.is_none() && file.has_no_cluster {
        sink.push(
            Diagnostic::error("the rule file has no `cluster`")
                .help("add `cluster:` with its nodes, or pass --cluster FILE"),
        );
    }
    let mut nodes = cluster.and_then(|cluster| cluster::nodes(cluster, locator, sink));
    if let Some((nodes, clients)) = nodes.as_mut().zip(clients) {
        nodes.push(clients.node.clone());
    }
    let (spoken, group) = spoken(cluster, knows_leader, sink);
    if let Some((cluster, protocol)) = cluster.zip(spoken.protocol) {
        cluster::warn_of_client_ports(cluster, protocol, sink);
    }
    // If Raft messages are read, the leader is known by the time a rule needs it.
    let knows_leader = knows_leader || spoken.protocol.is_some();
    let groups = [Some(&file.groups), cluster_file.map(|file| &file.groups)];
    let groups: Vec<_> = groups.into_iter().flatten().collect();
    let mut sets = nodes.as_ref().map(|nodes| {
        let names = Names::new(nodes, &groups, args, sink);
        let groups = names.resolve(seed, earlier_groups, sink);
        Sets::new(names, groups, knows_leader, spoken)
    });
    let phases = Phases::new(&file.phases, seed, sink);
    let clock = Clock { seed, phases: &phases };
    let mut collected = Collected::new(load);
    let (mut compiled, mut faults) =
        rules(file, sets.as_mut(), spoken, clock, &mut collected, sink);
    holds::link(&mut compiled, spoken, sink);
    let (cluster, mut sets) = (cluster?, sets?);
    let first = (compiled.len(), faults.len());
    let mut of_steps = steps::Compiler::new(&mut sets, spoken, clock, &mut collected, first);
    of_steps.all(file, sink);
    let (steps, rules_of_steps, faults_of_steps) = of_steps.finish();
    faults.extend(faults_of_steps);
    sets.warn_unused(args, sink);
    let nodes = nodes.as_ref()?;
    let max_rate = cluster.max_rate.map_or(MAX_RATE, |rate| rate.value);
    let link_name = |link: LinkId| {
        let (from, to) = link.ends(nodes.len());
        let name = |id: NodeId| &nodes[usize::from(id.0)].name;
        format!("{} -> {}", name(from), name(to))
    };
    let own = file.cluster.as_ref().filter(|own| cluster::has_no_nodes(own));
    let optional_nodes = cluster::optional(own.unwrap_or(cluster), nodes, sink);
    let learners = cluster::learners(own.unwrap_or(cluster), nodes, sink);
    limits(file, &compiled, nodes.len(), sink);
    clients::check(&compiled, nodes, sink);
    queue::check(&compiled, max_rate, nodes.len(), &link_name, sink);
    if sink.errors() > 0 {
        return None;
    }
    preempt::warn(&compiled, sink);
    let mut table: Vec<Rule> = Vec::with_capacity(compiled.len());
    for Compiled { reach, rule, .. } in compiled {
        table.push(Rule { links: reach.links(nodes.len()), ..rule });
    }
    table.extend(rules_of_steps);
    let stated_start = |(i, entry)| Some((name_of(entry, i), times::stated_start(entry, clock)?));
    let table = Table {
        steps,
        nodes: nodes.clone(),
        optional_nodes,
        learners,
        removed: 0,
        absent_voters: 0,
        requires_steady_state: file.require_steady_state,
        seed,
        max_rate,
        unattributed: cluster.unattributed.as_ref().map_or_else(Default::default, |u| u.value),
        protocol: spoken.protocol,
        group,
        patterns: collected.patterns,
        rules: table,
        faults,
        distributions: collected.tables,
        stated_starts: file.rules.iter().enumerate().filter_map(stated_start).collect(),
        random_groups: sets.random,
        phases: phases.into_vec(),
        probe: file.probe.clone(),
    };
    protocol::warn_of_quorums(&table, cluster, sink);
    Some(table)
}

/// Compiles every rule as far as possible. Without a cluster there are no sets, but everything else
/// is still checked.
fn rules<'f>(
    file: &'f RuleFile,
    mut sets: Option<&mut Sets<'_>>,
    spoken: DeclaredProtocol,
    clock: Clock<'_>,
    collected: &mut Collected<'_>,
    sink: &mut Sink,
) -> (Vec<Compiled<'f>>, Vec<Fault>) {
    let mut names = HashMap::new();
    let mut compiled = Vec::new();
    let mut faults = Vec::new();
    for (index, entry) in file.rules.iter().enumerate() {
        let name = name_of(entry, index);
        unique(&mut names, &name, entry, sink);
        if !processes::is_meant(entry) {
            compiled.extend(rule(entry, name, sets.as_deref_mut(), spoken, clock, collected, sink));
            continue;
        }
        let fault = processes::fault(entry, name.clone(), sets.as_deref_mut(), clock, sink);
        if processes::is_triggered(entry) {
            let rule = rule(entry, name, sets.as_deref_mut(), spoken, clock, collected, sink);
            compiled.extend(rule.zip(fault.as_ref()).map(|(c, fault)| {
                let rule = processes::trigger(entry, c.rule, fault, faults.len());
                Compiled { rule, ..c }
            }));
        }
        faults.extend(fault);
    }
    (compiled, faults)
}

fn name_of(entry: &RuleEntry, index: usize) -> String {
    entry.name.as_ref().map_or_else(|| format!("rule {}", index + 1), |name| name.value.clone())
}

fn unique<'f>(
    names: &mut HashMap<String, &'f RuleEntry>,
    name: &str,
    entry: &'f RuleEntry,
    sink: &mut Sink,
) {
    let span = |entry: &RuleEntry| entry.name.as_ref().map_or(entry.span, |name| name.span);
    if let Some(first) = names.insert(name.to_owned(), entry) {
        let message = format!("two rules have the name {}", quote(name));
        let clash = Diagnostic::error(message).at(span(entry)).first(span(first));
        let help = "give each rule its own name; counters belong to names";
        sink.push(clash.rule(name).field("name").help(help));
    }
}

fn limits(file: &RuleFile, compiled: &[Compiled<'_>], nodes: usize, sink: &mut Sink) {
    let over = |entry: &RuleEntry, message: String, help: &str| {
        Diagnostic::error(message).at(entry.span).help(help)
    };
    if let Some(entry) = file.rules.get(RULES_MAX) {
        let message = format!("{} rules exceed the limit of {RULES_MAX}", file.rules.len());
        sink.push(over(entry, message, "node sets and groups let one rule cover many links"));
    }
    let mut random = compiled.iter().filter(|c| c.rule.is_random());
    if let Some(c) = random.nth(RANDOM_RULES_MAX) {
        let message = format!("more than {RANDOM_RULES_MAX} rules have a chance or a jitter");
        sink.push(over(c.entry, message, "let one rule cover several links"));
    }
    if let Some(c) = compiled.iter().filter(|c| c.rule.trigger().is_some()).nth(TRIGGERS_MAX) {
        let message = format!("more than {TRIGGERS_MAX} rules trigger a fault");
        sink.push(over(c.entry, message, "let one rule cover several links"));
    }
    let mut links = 0;
    let last = compiled.iter().find(|c| {
        links += c.reach.count(nodes);
        links > RULE_LINKS_MAX
    });
    if let Some(c) = last {
        let message = format!("all rules together have more than {RULE_LINKS_MAX} links");
        sink.push(over(c.entry, message, "use fewer rules, or smaller sets"));
    }
}

/// Compiles one rule without its links. `None` if there is an error in it.
fn rule<'f>(
    entry: &'f RuleEntry,
    name: String,
    sets: Option<&mut Sets<'_>>,
    spoken: DeclaredProtocol,
    clock: Clock<'_>,
    collected: &mut Collected<'_>,
    sink: &mut Sink,
) -> Option<Compiled<'f>> {
    let before = sink.errors();
    let reached = sets.and_then(|sets| reach(entry, &name, sets, sink));
    if entry.broken {
        return None;
    }
    let mut push = |wrong: Diagnostic| sink.push(wrong.rule(name.as_str()));
    // A client may trigger a fault even in a cluster of one node.
    let needs_links =
        !(processes::is_meant(entry) && entry.on.is_some_and(|on| on.value.is_of_harness()));
    if needs_links && reached.as_ref().is_some_and(|reached| reached.example.is_empty()) {
        push(no_links(entry));
    }
    // `processes::fault` has reported impossible times already.
    let window = if processes::is_meant(entry) {
        times::armed(entry, &name, clock)
    } else {
        times::window(entry, &name, clock, &mut push)
    };
    let on = messages::on(entry, spoken, &mut push);
    let mut filter = filters::filter(entry, spoken, collected, &mut push);
    let actions = actions::compile(&entry.r#do, entry.between.is_some(), collected, &mut push);
    // Only data can be late, and a count must not be used up by an acknowledgement.
    if actions.iter().any(|action| matches!(action, Action::Hold(Hold { is_late: true, .. }))) {
        filter.narrow.payload.get_or_insert(Bounds { least: 1, most: u64::MAX });
    }
    let cuts = entry.r#do.iter().any(|step| matches!(step.value, Written::Cut));
    if filter.message.is_some() {
        messages::warn_of_drop(entry, &mut push);
    } else if let Some(reached) = &reached {
        one_way(entry, reached.example, filter, &mut push);
    }
    let rule = Rule {
        name,
        continuity: Continuity::default(),
        links: Vec::new(),
        filter,
        actions,
        window,
        on,
        sides: reached.as_ref().and_then(|reached| reached.sides.clone()),
        keeps_held: cuts || drops(entry).any(|drop| drop.keep.is_some()),
        heals_by_reset: cuts || drops(entry).any(|drop| drop.heal.is_some()),
        optional: entry.optional.is_some_and(|optional| optional.value),
        words: reached.as_ref().and_then(|reached| reached.words.clone()),
    };
    let reach = reached.filter(|_| sink.errors() == before)?.reach;
    Some(Compiled { entry, reach, rule })
}

fn drops(entry: &RuleEntry) -> impl Iterator<Item = &DropFields> {
    entry.r#do.iter().filter_map(|step| match &step.value {
        Written::Drop(fields) => Some(fields),
        _ => None,
    })
}

/// The links of a rule.
struct Reached {
    /// All links that it may have.
    reach: Reach,
    /// Links that it may have at the same time.
    example: Reach,
    /// The two sides, if only the engine will know the links.
    sides: Option<OpenSides>,
    /// The two sides, if their nodes are determined when the rule becomes active.
    words: Option<OpenSides>,
}

fn reach(entry: &RuleEntry, name: &str, sets: &mut Sets<'_>, sink: &mut Sink) -> Option<Reached> {
    let sides = match &entry.between {
        Some(between) => {
            between.sides.each_ref().map(|set| Side { set: Some(set), field: "between" })
        }
        None => [
            Side { set: entry.from.as_ref(), field: "from" },
            Side { set: entry.to.as_ref(), field: "to" },
        ],
    };
    if entry.broken {
        // A refused side is missing here, so `rest` would include its nodes.
        for side in sides {
            let _ = sets.side(side, name, sink);
        }
        return None;
    }
    let both = entry.between.is_some();
    let of = |[one, other]: [_; 2]| {
        if both { Reach::between(one, other) } else { Reach::one_way(one, other) }
    };
    sets.check_current(&sides, name, sink);
    if entry.on.is_none() && !sets.follow(&sides) {
        let reached = timed(sets, sides, of, name, sink)?;
        // Errors were reported just now.
        let open = sets.open_sides(sides, Known::AtStart, name, &mut Sink::default());
        let node = processes::open_node(entry, sets);
        let words = open.map(|[from, to]| OpenSides { from, to, both, node });
        return Some(Reached { words: words.filter(OpenSides::is_open), ..reached });
    }
    let known = entry.on.map_or(Known::Always, |on| Known::AtEvent(on.value));
    let [from, to] = sets.open_sides(sides, known, name, sink)?;
    let node = processes::open_node(entry, sets);
    let all = sets.all();
    let reach = of([from.possible(all), to.possible(all)]);
    let sides = OpenSides { from, to, both, node };
    let any_node = Some(NodeId(0));
    let meant = ResolvedSides {
        leader: any_node,
        candidate: any_node,
        current: any_node,
        ..ResolvedSides::default()
    };
    let Masks { from, to, .. } = sides.masks(&meant, all);
    // The engine binds the links, but not the nodes of a fault that is not triggered by an event.
    let words = (entry.on.is_none() && !sides.node.words.is_empty()).then(|| sides.clone());
    Some(Reached { reach, example: of([from, to]), sides: Some(sides), words })
}

/// The links of a rule that becomes active at a time. If they depend on the leader, there must be
/// links with at least one of the nodes as leader.
fn timed(
    sets: &mut Sets<'_>,
    sides: [Side<'_>; 2],
    of: impl Fn([Bits; 2]) -> Reach,
    name: &str,
    sink: &mut Sink,
) -> Option<Reached> {
    let try_it = |sets: &mut Sets<'_>| {
        let mut sink = Sink::default();
        let reach = sets.sides(sides, name, &mut sink).map(&of);
        (reach, sink)
    };
    let reached = |reach| Reached { reach, example: reach, sides: None, words: None };
    let has_links = |reach: &Option<Reach>| reach.is_some_and(|reach| !reach.is_empty());
    sets.asked_leader = false;
    let mut found = try_it(sets);
    if sets.asked_leader && !has_links(&found.0) {
        for leader in 1..sets.nodes() {
            sets.imagine(leader);
            let other = try_it(sets);
            if has_links(&other.0) {
                found = other;
                break;
            }
        }
        sets.imagine(0);
    }
    sink.absorb(found.1);
    found.0.map(reached)
}

/// The error for a rule whose sets leave no pair of different nodes.
fn no_links(entry: &RuleEntry) -> Diagnostic {
    let set = |set: &Option<NodeSet>| set.as_ref().map(|set| set.span);
    let between = entry.between.as_ref().map(|between| between.span);
    let (span, field) = match between {
        Some(span) => (span, "between"),
        None => (set(&entry.to).or(set(&entry.from)).unwrap_or(entry.span), "to"),
    };
    Diagnostic::error("this rule has no links: both sides are the same node")
        .at(span)
        .field(field)
        .help("packets of a node to itself match no rule: name two different nodes")
}

/// Warns of a one-way drop that may do more than intended: without acknowledgements the other
/// direction of each TCP connection stops as well.
fn one_way(entry: &RuleEntry, reach: Reach, filter: Filter, push: &mut impl FnMut(Diagnostic)) {
    let is_unsaid =
        |step: &&At<Written>| matches!(step.value, Written::Drop(DropFields { what: None, .. }));
    let unsaid = entry.r#do.iter().find(is_unsaid);
    let Some(drop) = unsaid else { return };
    if reach.is_symmetric() || filter.proto == Some(Proto::Udp) {
        return;
    }
    push(
        Diagnostic::warning(
            "dropping one direction stops both over TCP, because acknowledgements are missing too",
        )
        .at(drop.span)
        .field("do")
        .help(
            "write { drop: { what: data } } to keep the other direction alive, or \
                 { drop: { what: packets } } if this is meant",
        ),
    );
}
