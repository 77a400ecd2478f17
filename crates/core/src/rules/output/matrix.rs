//! The compiled table as text: which node can reach which, phase by phase, and the rules.
//!
//! Time is cut wherever a rule begins or ends. Between two cuts the table does not change, so each
//! phase is one grid of links. A grid that does not fit into 80 columns is not drawn: the rules
//! below the grids contain everything.

use crate::packet::{LinkId, NodeId, Proto};
use crate::rules::conditions::packet;
use crate::rules::model::format;
use crate::rules::table::{
    Action, Draws, Filter, FlowAge, MessageFilter, On, OpenSet, OpenSides, Phase, Role, Rule,
    Table, Trigger, Window,
};
use crate::rules::values::scalar::show;
use crate::time::Nanos;
use crate::wire::Kind;
use raftq_common::text::counted;
use std::collections::HashMap;
use std::fmt::Write;

/// Limit of phases that are shown.
const PHASES_MAX: usize = 16;

/// Limit of starts and ends that are examined for them.
const EDGES_MAX: usize = 1_000;

/// Limit of rules that are listed.
const RULES_SHOWN_MAX: usize = 200;

/// Limit of steps in one cell.
const STEPS_SHOWN_MAX: usize = 6;

/// Limit of starts that are listed for a rule with random times.
const STARTS_SHOWN_MAX: usize = 5;

/// Columns of a terminal.
const WIDTH: usize = 80;

/// Limit of nodes for which a grid is tried; more never fit.
const GRID_NODES_MAX: usize = 26;

/// A table without steps as text, ending with a newline.
pub(super) fn without_steps(table: &Table) -> String {
    let mut out = String::new();
    let rate = table.max_rate;
    let (nodes, rules) = (counted(table.nodes.len(), "node"), counted(table.own_count(), "rule"));
    let _ = writeln!(out, "{nodes}, {rules}, seed {}, at most {rate} packets/s", table.seed);
    if let Some(protocol) = table.protocol {
        let group = table.group.as_ref().map(|group| format!(", group {group}"));
        let _ = writeln!(out, "reads {}{}", protocol.name, group.unwrap_or_default());
    }
    if !table.phases.is_empty() {
        out.push('\n');
    }
    for Phase { name, start, end } in &table.phases {
        let _ = writeln!(out, "phase {name}: {} to {}", show(*start), show(*end));
    }
    let timed =
        table.faults.iter().enumerate().filter(|(i, _)| table.rule_that_triggers(*i).is_none());
    for (i, (_, fault)) in timed.take(RULES_SHOWN_MAX).enumerate() {
        let named =
            || table.names(fault.nodes.iter().fold(0, |bits, node| bits | 1 << node.0)).join(", ");
        let who = fault.words.as_ref().map_or_else(named, |words| open_set(table, words));
        let Window { at, lasts, .. } = fault.window;
        let at = if fault.window.by_switch() { "a switch".into() } else { show(at) };
        let lasts = lasts.map_or(String::new(), |lasts| format!(" for {}", show(lasts)));
        let gap = if i == 0 { "\n" } else { "" };
        let _ = writeln!(out, "{gap}{}: {} {who}, first at {at}{lasts}", fault.name, fault.does());
    }
    if table.rules.is_empty() {
        out.push_str(if table.faults.is_empty() { "\nnothing is disturbed\n" } else { "" });
        return out;
    }
    let drawn = table.rules.iter().any(is_drawn);
    if table.nodes.len() <= GRID_NODES_MAX && drawn {
        phases(table, &mut out);
    }
    if !table.rules.iter().all(is_drawn) {
        out.push_str("\nnot drawn: rules that follow an event or the current leader\n");
    }
    for (rule, number) in table.rules.iter().zip(1..).take(RULES_SHOWN_MAX) {
        let _ = write!(out, "\n{}", describe(table, rule, number));
    }
    if let Some(more) = table.rules.len().checked_sub(RULES_SHOWN_MAX).filter(|more| *more > 0) {
        let _ = writeln!(out, "\nand {}; --json lists all", counted(more, "more rule"));
    }
    out
}

/// Whether the times and links of a rule are known in advance.
fn is_drawn(rule: &Rule) -> bool {
    rule.on.is_none() && rule.sides.is_none()
}

fn phases(table: &Table, out: &mut String) {
    let mut painter = Painter { table, letters: Vec::new(), drawn: HashMap::new() };
    let mut start = Nanos::ZERO;
    let mut current = cells(table, start);
    let mut now = Nanos::ZERO;
    let mut shown = 0;
    let mut marked = false;
    // Rules that repeat without end may look the same for ever, so there is a limit.
    let mut edges = 0;
    loop {
        edges += 1;
        marked |= current.iter().any(|cell| cell.contains('?'));
        let edge = next_edge(table, now);
        let next = edge.map(|edge| (edge, cells(table, edge)));
        match next {
            // Two phases that look the same are shown as one.
            Some((edge, next)) if next == current => now = edge,
            Some((edge, next)) => {
                painter.phase(start, Some(edge), &current, out);
                shown += 1;
                (start, now, current) = (edge, edge, next);
            }
            None => {
                painter.phase(start, None, &current, out);
                break;
            }
        }
        if shown == PHASES_MAX || edges == EDGES_MAX {
            let _ = writeln!(out, "\nfrom {} on: more changes, not shown", show(start));
            break;
        }
    }
    if marked {
        out.push_str("\n?: only the packets that the rule's `where` selects\n");
    }
}

/// The next time at which a rule begins or ends.
fn next_edge(table: &Table, t: Nanos) -> Option<Nanos> {
    let next = |rule: &Rule| {
        let (start, end) = rule.window.activation(t)?;
        Some(if start > t { start } else { end })
    };
    table
        .rules
        .iter()
        .filter(|rule| is_drawn(rule))
        .filter_map(next)
        .min()
        .filter(|edge| *edge < Nanos::MAX)
}

/// What happens on each link at a time, in short words; empty if nothing does.
fn cells(table: &Table, t: Nanos) -> Vec<String> {
    let mut cells = vec![Cell::default(); table.links()];
    let active = |rule: &&Rule| rule.window.activation(t).is_some_and(|(start, _)| start <= t);
    for rule in table.rules.iter().filter(|rule| is_drawn(rule)).filter(active) {
        let some = rule.filter != Filter::default();
        let words: Vec<String> =
            rule.actions.iter().map(|a| a.short() + if some { "?" } else { "" }).collect();
        for link in &rule.links {
            cells[usize::from(link.0)].add(&words, rule.ends() && !some);
        }
    }
    cells.into_iter().map(Cell::text).collect()
}

#[derive(Clone, Default)]
struct Cell {
    words: Vec<String>,
    more: bool,
    ended: bool,
}

impl Cell {
    fn add(&mut self, words: &[String], ends: bool) {
        if self.ended {
            return;
        }
        for word in words {
            if self.words.len() < STEPS_SHOWN_MAX {
                self.words.push(word.clone());
            } else {
                self.more = true;
            }
        }
        self.ended = ends;
    }

    fn text(self) -> String {
        let more = if self.more { " ..." } else { "" };
        self.words.join(" ") + more
    }
}

/// Draws the phases, and each different grid only once.
struct Painter<'t> {
    table: &'t Table,
    /// The meaning of the letters, the same in all phases.
    letters: Vec<String>,
    /// Grids that were drawn before, and the phase of each.
    drawn: HashMap<Vec<String>, String>,
}

impl Painter<'_> {
    fn phase(&mut self, start: Nanos, end: Option<Nanos>, cells: &[String], out: &mut String) {
        let time = match end {
            Some(end) => format!("{} to {}", show(start), show(end)),
            None if start == Nanos::ZERO => "always".to_owned(),
            None => format!("from {} on", show(start)),
        };
        if cells.iter().all(String::is_empty) {
            let _ = writeln!(out, "\n{time}: nothing is disturbed");
            return;
        }
        if let Some(former) = self.drawn.get(cells) {
            let _ = writeln!(out, "\n{time}: as {former}");
            return;
        }
        self.drawn.insert(cells.to_vec(), time.clone());
        let _ = writeln!(out, "\n{time}");
        let words = |cell: &String| if cell.is_empty() { ".".to_owned() } else { cell.clone() };
        let words: Vec<String> = cells.iter().map(words).collect();
        match grid(self.table, &words).or_else(|| self.with_letters(cells)) {
            Some(grid) => out.push_str(&grid),
            None => out.push_str("  too wide to draw; see the rules\n"),
        }
    }

    /// Draws a grid with letters, which are narrower than words. Their meaning is listed below it.
    fn with_letters(&mut self, cells: &[String]) -> Option<String> {
        let alphabet = || ('a'..='z').chain('A'..='Z');
        for cell in cells.iter().filter(|cell| !cell.is_empty()) {
            if !self.letters.contains(cell) {
                self.letters.push(cell.clone());
            }
        }
        let letter = |cell: &String| {
            if cell.is_empty() {
                return Some('.');
            }
            let kind = self.letters.iter().position(|kind| kind == cell)?;
            alphabet().nth(kind)
        };
        let short: Option<Vec<char>> = cells.iter().map(letter).collect();
        let short = short?;
        let mut out = grid(self.table, &short.iter().map(char::to_string).collect::<Vec<_>>())?;
        for (kind, letter) in self.letters.iter().zip(alphabet()) {
            if short.contains(&letter) {
                let _ = writeln!(out, "  {letter}: {kind}");
            }
        }
        Some(out)
    }
}

/// A grid with senders as rows and receivers as columns. `None` if it is too wide.
fn grid(table: &Table, cells: &[String]) -> Option<String> {
    const CORNER: &str = "from \\ to";
    let nodes = table.nodes.len();
    let width = |text: &str| text.chars().count();
    let first = table.nodes.iter().map(|n| width(&n.name)).max()?.max(width(CORNER));
    let mut columns = Vec::with_capacity(nodes);
    for to in 0..nodes {
        let cells = (0..nodes).map(|from| width(&cells[from * nodes + to])).max()?;
        columns.push(cells.max(width(&table.nodes[to].name)));
    }
    if 2 + first + columns.iter().map(|column| column + 2).sum::<usize>() > WIDTH {
        return None;
    }
    let mut out = String::new();
    let mut row = |name: &str, cells: &mut dyn Iterator<Item = &str>| {
        let mut line = format!("  {name:<first$}");
        for (cell, column) in cells.zip(&columns) {
            let _ = write!(line, "  {cell:<column$}");
        }
        let _ = writeln!(out, "{}", line.trim_end());
    };
    row(CORNER, &mut table.nodes.iter().map(|node| node.name.as_str()));
    for (from, node) in table.nodes.iter().enumerate() {
        let cell = |to: usize| if to == from { "-" } else { cells[from * nodes + to].as_str() };
        row(&node.name, &mut (0..nodes).map(cell));
    }
    Some(out)
}

/// The actions of a rule as text, in order.
#[must_use]
pub fn deeds(table: &Table, rule: &Rule) -> Vec<String> {
    rule.actions.iter().map(|action| long(table, rule, action)).collect()
}

/// The sides of a rule whose links depend on events or on the current leader, as text: such as
/// `leader <-> rest`.
#[must_use]
pub fn open_sides(table: &Table, rule: &Rule) -> Option<String> {
    rule.sides.as_ref().map(|open| sides(table, open))
}

/// All properties of one rule, on a few lines.
fn describe(table: &Table, rule: &Rule, number: usize) -> String {
    let mut out = format!("rule {number}: {}\n", rule.name);
    let mut line = |key: &str, value: String| {
        let _ = writeln!(out, "  {key:<6} {value}");
    };
    line("when", rule.on.as_ref().map_or_else(|| when(&rule.window), |it| on(it, &rule.window)));
    line("links", rule.sides.as_ref().map_or_else(|| links(table, rule), |s| sides(table, s)));
    let has_roles = |open: &&OpenSides| !(open.from.words.is_empty() && open.to.words.is_empty());
    if let Some(words) = rule.words.as_ref().filter(has_roles).filter(|_| rule.sides.is_none()) {
        line("roles", format!("{}; the nodes above are only an example", sides(table, words)));
    }
    let conditions = conditions(table, rule);
    if !conditions.is_empty() {
        line("where", conditions);
    }
    let long = |action: &Action| long(table, rule, action);
    line("do", rule.actions.iter().map(long).collect::<Vec<_>>().join(", then "));
    if let Some(why) = rule.always() {
        let links = if why.is_everywhere() { "all links" } else { "its links" };
        line("queues", format!("{links} always: {}", why.why()));
    }
    if rule.optional {
        line("note", "may end without a match".to_owned());
    }
    out
}

/// The times of a rule. Random times are shown as they result from the table's seed.
fn when(window: &Window) -> String {
    if window.by_switch() {
        let lasts = window.lasts.map_or(String::new(), |lasts| format!(", for {}", show(lasts)));
        return format!("when it is switched on by name{lasts}");
    }
    let start = show(window.at);
    let Some((_, end)) = window.activation(window.at).filter(|(_, end)| *end < Nanos::MAX) else {
        return if window.at == Nanos::ZERO {
            "always".to_owned()
        } else {
            format!("from {start} on")
        };
    };
    let mut out = format!("{start} to {}", show(end));
    let draws = window.draws.unwrap_or(Draws {
        key: 0,
        lasts: Nanos::ZERO,
        every: Nanos::ZERO,
        whole: false,
    });
    let range = |least: Nanos, more: Nanos| match more {
        Nanos::ZERO => show(least),
        more => format!("{} to {}", show(least), show(least + more)),
    };
    let Some(every) = window.every else { return out };
    let _ = write!(out, ", again every {}", range(every, draws.every));
    if let (Some(lasts), true) = (window.lasts, draws.lasts > Nanos::ZERO) {
        let _ = write!(out, " for {}", range(lasts, draws.lasts));
    }
    if let Some(times) = window.times {
        let _ = write!(out, ", {times} times in all");
    }
    if window.until < Nanos::MAX {
        let _ = write!(out, ", over at {}", show(window.until));
    }
    if draws.every + draws.lasts > Nanos::ZERO {
        let next = |t: &Nanos| window.activation(*t).filter(|(_, end)| *end < Nanos::MAX);
        let starts = std::iter::successors(next(&window.at), |(_, end)| next(end));
        let starts: Vec<_> = starts.map(|(start, _)| show(start)).take(STARTS_SHOWN_MAX).collect();
        let _ = write!(out, "; drawn: {}", starts.join(", "));
    }
    out
}

fn on(on: &On, window: &Window) -> String {
    let mut out = format!("on {}", on.event.word());
    if on.after > Nanos::ZERO {
        let _ = write!(out, ", {} later", show(on.after));
    }
    if window.until < Nanos::MAX {
        let _ = write!(out, " from {} to {}", show(window.at), show(window.until));
    }
    if let Some(lasts) = on.lasts {
        let _ = write!(out, ", for {}", show(lasts));
    }
    if let Some(draws) = window.draws {
        let _ = write!(out, " to {}", show(on.lasts.unwrap_or(Nanos::ZERO) + draws.lasts));
    }
    out + &match on.times {
        Some(1) => ", once".to_owned(),
        Some(times) => format!(", {times} times in all"),
        None => ", each time".to_owned(),
    }
}

fn sides(table: &Table, sides: &OpenSides) -> String {
    let arrow = if sides.both { "<->" } else { "->" };
    format!("{} {arrow} {}", open_set(table, &sides.from), open_set(table, &sides.to))
}

pub(super) fn open_set(table: &Table, set: &OpenSet) -> String {
    let nodes = table.nodes.iter().enumerate();
    let named = nodes.filter(|(i, _)| set.named & (1 << i) != 0).map(|(_, node)| node.name.clone());
    let mut words: Vec<String> = match set.named.count_ones() as usize {
        all if all == table.members().len() && set.named & set.clients == 0 => {
            vec!["any".to_owned()]
        }
        _ => named.collect(),
    };
    words.extend(set.words.iter().map(|open| open.word.shown()));
    words.extend(set.rest.then(|| "rest".to_owned()));
    words.join(", ")
}

fn links(table: &Table, rule: &Rule) -> String {
    let nodes = table.nodes.len();
    if rule.links.len() == nodes * (nodes - 1) {
        return "all".to_owned();
    }
    let name = |node: NodeId| &table.nodes[usize::from(node.0)].name;
    let mut out = String::new();
    for link in &rule.links {
        let (from, to) = link.ends(nodes);
        let back = rule.links.binary_search(&LinkId::new(to, from, nodes)).is_ok();
        if back && from > to {
            continue;
        }
        let arrow = if back { "<->" } else { "->" };
        let shown = format!("{} {arrow} {}", name(from), name(to));
        if !out.is_empty() {
            out += ", ";
        }
        if 9 + out.chars().count() + shown.chars().count() > WIDTH - 20 {
            let _ = write!(out, "... ({})", counted(rule.links.len(), "link"));
            break;
        }
        out += &shown;
    }
    out
}

pub(super) fn conditions(table: &Table, rule: &Rule) -> String {
    let filter = &rule.filter;
    let mut words = Vec::new();
    words.extend(filter.proto.map(|proto| match proto {
        Proto::Tcp => "tcp".to_owned(),
        Proto::Udp => "udp".to_owned(),
    }));
    words.extend(filter.port.map(|port| format!("port {port}")));
    words.extend(filter.flow.map(|flow| match flow {
        FlowAge::New => "new flows".to_owned(),
        FlowAge::Established => "established flows".to_owned(),
    }));
    words.extend(packet::words(&table.patterns, &filter.narrow));
    words.extend(filter.message.map(|message| about(&message)));
    words.extend(filter.every_nth.map(|nth| format!("one in {nth}")));
    words.extend(filter.first.map(|first| format!("the first {first}")));
    words.extend(filter.chance.map(|share| format!("{} of segments", format::percent(share))));
    words.join(", ")
}

fn about(message: &MessageFilter) -> String {
    let kinds: Vec<&str> = message.kinds().map(Kind::word).collect();
    let mut words = vec![match kinds.len() {
        all if all == Kind::ALL.len() => "any message".to_owned(),
        _ => kinds.join(" or "),
    }];
    words.extend(message.term.map(|term| format!("in term {}", format::bounds(term))));
    words
        .extend(message.entries.map(|entries| format!("with {} entries", format::bounds(entries))));
    words.extend(message.from_role.map(|role| match role {
        Role::Leader => "from the leader".to_owned(),
        Role::Follower => "from a follower".to_owned(),
        Role::Candidate => "from a candidate".to_owned(),
    }));
    let granted = |granted| if granted { "granted".to_owned() } else { "refused".to_owned() };
    words.extend(message.granted.map(granted));
    words.extend(
        message.for_read.map(|is| if is { "for a read" } else { "not for a read" }.to_owned()),
    );
    words.extend(message.group.map(|group| format!("of group {}", group.text())));
    words.join(" ")
}

/// An action in words.
fn long(table: &Table, rule: &Rule, action: &Action) -> String {
    let long = action.long(&|rule| table.rules[usize::from(rule)].name.clone());
    match action {
        Action::Drop(_) if rule.heals_by_reset => {
            format!("{long}, and reset the connections at the end")
        }
        Action::Trigger(trigger) => triggered(table, rule, trigger),
        _ => long,
    }
}

fn triggered(table: &Table, rule: &Rule, trigger: &Trigger) -> String {
    let fault = &table.faults[usize::from(trigger.fault)];
    let open = rule.sides.as_ref().map(|sides| open_set(table, &sides.node));
    let who = open.filter(|open| !open.is_empty()).unwrap_or_else(|| {
        let names = table.names(trigger.nodes);
        let unnamed = match rule.on.filter(|on| on.fires).map(|on| on.event) {
            Some(crate::rules::table::Event::DiskHeld) => "the held node",
            Some(event) if event.is_of_harness() => "the called node",
            _ => "the sender",
        };
        if names.is_empty() { unnamed.into() } else { names.join(", ") }
    });
    let by =
        if rule.on.is_some_and(|on| on.fires) { "" } else { ", triggered by the first packet" };
    format!("{} {who}{by}", fault.does())
}
