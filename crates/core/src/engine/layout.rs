//! A table arranged for lookups: for each link the rules that are active now, found by a packet's
//! ports.
//!
//! Links with the same rules share one list (a class, `classes.rs`), so that memory grows with the
//! distinct combinations and not with the square of the nodes. `index.rs` finds the rules for a
//! packet. Lists change when their rules start or end, without allocating: each has room for all
//! rules of its class. If many rules change at once, each list is rebuilt once.

mod classes;
mod fresh;
mod index;

use super::Facts;
use super::counters::RuleTally;
use super::memory::Cells;
use super::random::rule_key;
use super::rare_state::{Special, held_by};
use crate::packet::{LinkId, Proto};
use crate::rules::table::{
    Action, Dropped, Event, FlowAge, Hold, Needs, OpenSides, ResolvedSides, Rule, State, Table,
    Trigger, Until, Window,
};
use crate::time::Nanos;
use index::{Cursor, Gate, Index};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// Up to this many changed rules are inserted or removed one by one; beyond it the lists are
/// rebuilt.
const FEW: usize = 16;

/// A rule as the walk needs it.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "facts about one rule, each asked alone")]
pub(super) struct Step {
    pub(super) proto: Option<Proto>,
    /// 0: any.
    pub(super) port: u16,
    pub(super) flow: Option<FlowAge>,
    pub(super) chance: Option<u64>,
    pub(super) actions: Range<u32>,
    /// Column in the table of draws; `None` if the rule draws nothing.
    pub(super) column: Option<u32>,
    pub(super) key: u64,
    pub(super) drops: bool,
    pub(super) keeps_held: bool,
    /// Accepts every packet that matches it, without a chance or a count.
    pub(super) accepts: bool,
    /// What it needs of packets.
    needs: Needs,
    /// State that only few rules need.
    pub(super) special: Option<Box<Special>>,
    pub(super) window: Window,
    skips_until: Nanos,
    classes: Vec<u16>,
    pub(super) active: bool,
    /// Whether it matches nothing more in this activation: it has triggered its fault, or reached
    /// its limit of hits.
    pub(super) fired: bool,
    /// Whether `fired` was set by a triggered fault (and not by `first:`).
    pub(super) triggered: bool,
    /// When this activation came into force, since the start; later than its planned start if the
    /// table was adopted later.
    pub(super) since: Nanos,
    /// Whether it has just become active and drops packets, so that it is applied to held ones.
    pub(super) is_fresh: bool,
    /// Number of times that it has ended.
    pub(super) endings: u32,
    start: Nanos,
    edge: Nanos,
}

/// All rules of a table and, per class of links, the active ones in file order.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) steps: Vec<Step>,
    pub(super) actions: Vec<Action>,
    /// Where the state of each action is.
    pub(super) cells: Vec<Cells>,
    pub(super) flow_columns: u32,
    pub(super) link_columns: u32,
    class_of: Vec<u16>,
    lists: Vec<List>,
    /// The rules of all links that need single segments or all bytes.
    needy: Index,
    /// Rules that started or ended and are not yet updated in the lists.
    changed: Vec<u16>,
    pub(super) columns: usize,
    pub(super) tracks_flows: bool,
    /// Whether the stream position of packets has to be tracked.
    pub(super) tracks_bytes: bool,
    /// Whether rules match on properties that only few rules need.
    pub(super) looks_closely: bool,
    /// What its rules need of packets, active or not.
    pub(super) needs: Needs,
    next_edge: Nanos,
}

/// The rules of a class of links.
#[derive(Debug)]
struct List {
    all: Box<[u16]>,
    active: Index,
    /// Rules that need single segments or all bytes: the active ones, and those that any packet may
    /// activate.
    needy: Index,
    /// Whether it has to be rebuilt.
    stale: bool,
    /// The last of its rules that is to be applied to held packets.
    last_fresh: Option<u16>,
}

impl List {
    fn new(all: Box<[u16]>, steps: &[Step]) -> Self {
        let gates = || all.iter().map(|&rule| steps[usize::from(rule)].gate(rule));
        let is_needy = |gate: &Gate| steps[usize::from(gate.rule)].is_needy();
        let (active, needy) = (Index::new(gates()), Index::new(gates().filter(is_needy)));
        Self { active, needy, all, stale: false, last_fresh: None }
    }

    /// Inserts or removes a rule, according to its present state.
    fn put(&mut self, rule: u16, step: &Step) {
        self.active.put(step.gate(rule), step.is_open());
        if step.is_needy() {
            self.needy.put(step.gate(rule), step.may_need());
        }
    }

    fn rewrite(&mut self, steps: &[Step]) {
        self.active.clear();
        self.needy.clear();
        for i in 0..self.all.len() {
            let rule = self.all[i];
            let step = &steps[usize::from(rule)];
            if step.is_open() || step.is_eventful() {
                self.put(rule, step);
            }
        }
        self.stale = false;
    }
}

/// The position of a walk in a link's rules.
#[derive(Clone, Copy, Debug)]
pub(super) struct Walked {
    class: u16,
    at: Cursor,
}

/// A rule that started or ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edge {
    /// Index of the rule.
    pub rule: u16,
    /// When, since the start.
    pub at: Nanos,
    /// Whether it is active now.
    pub active: bool,
    /// Whether it has become active but matches nothing yet: it follows the leader, and no leader
    /// is known.
    pub leaderless: bool,
    /// Whether another table has caused it.
    #[serde(default)]
    pub by_adoption: bool,
    /// The counts of the rule at that moment, over all its activations.
    #[serde(default)]
    pub counts: RuleTally,
}

impl Edge {
    /// The end of a rule, without its counts.
    #[must_use]
    pub fn end(rule: u16, at: Nanos) -> Self {
        Self { rule, at, ..Self::default() }
    }
}

impl Layout {
    pub(super) fn new(table: &Table) -> Self {
        let (class_of, lists) = classes::of(table);
        let mut layout = Self {
            steps: Vec::with_capacity(table.rules.len()),
            actions: Vec::new(),
            cells: Vec::new(),
            flow_columns: 0,
            link_columns: 0,
            class_of,
            lists: Vec::new(),
            needy: Index::default(),
            changed: Vec::with_capacity(table.rules.len()),
            columns: 0,
            tracks_flows: false,
            tracks_bytes: false,
            looks_closely: false,
            needs: table.needs(),
            next_edge: Nanos::ZERO,
        };
        for rule in &table.rules {
            layout.add(rule, table.nodes.len());
        }
        for (class, list) in lists.iter().enumerate() {
            for &rule in list {
                layout.steps[usize::from(rule)].classes.push(class as u16);
            }
        }
        layout.lists = lists.into_iter().map(|all| List::new(all, &layout.steps)).collect();
        let all = layout.steps.iter().enumerate().filter(|(_, step)| step.is_needy());
        layout.needy = Index::new(all.map(|(rule, step)| step.gate(rule as u16)));
        for rule in 0..layout.steps.len() {
            if layout.steps[rule].is_eventful() {
                layout.refresh(rule);
            }
        }
        layout
    }

    fn add(&mut self, rule: &Rule, nodes: usize) {
        let first = self.actions.len() as u32;
        self.actions.extend_from_slice(&rule.actions);
        for action in &rule.actions {
            let properties = action.properties();
            let State { words: count, per_link } = properties.state;
            let columns = if per_link { &mut self.link_columns } else { &mut self.flow_columns };
            self.cells.push(Cells { first: *columns, count, per_link });
            *columns += count;
            self.tracks_flows |= properties.needs_flow || (count > 0 && !per_link);
        }
        let draws = rule.is_random();
        let narrow = &rule.filter.narrow;
        self.looks_closely |= !narrow.is_nothing();
        // A RST that replaces no packet needs the sequence numbers of its connection.
        self.tracks_bytes |= narrow.offset.is_some() || rule.heals_by_reset;
        self.tracks_bytes |=
            rule.is_breakpoint() || held_by(&rule.actions).is_some_and(|it| it.is_late);
        self.tracks_flows |= draws || self.tracks_bytes || rule.filter.flow.is_some();
        self.tracks_flows |= rule.filter.message.is_some();
        let special = Special::of(rule, nodes);
        let column = draws.then_some(self.columns as u32);
        self.columns += usize::from(draws);
        self.steps.push(Step {
            proto: rule.filter.proto,
            port: rule.filter.port.unwrap_or(0),
            flow: rule.filter.flow,
            chance: rule.filter.chance,
            actions: first..self.actions.len() as u32,
            column,
            key: rule_key(&rule.name),
            keeps_held: rule.keeps_held,
            drops: rule.actions.iter().any(|a| matches!(a, Action::Drop(_))),
            accepts: rule.filter.chance.is_none()
                && rule.filter.narrow.pattern.is_none()
                && rule.filter.message.is_none()
                && rule.filter.first.is_none()
                && rule.filter.every_nth.is_none()
                && rule.actions.contains(&Action::Accept),
            needs: rule.needs(),
            special,
            window: rule.window,
            skips_until: rule.continuity.skips_until,
            classes: Vec::new(),
            active: false,
            fired: false,
            triggered: false,
            since: Nanos::ZERO,
            is_fresh: false,
            endings: 0,
            start: Nanos::ZERO,
            edge: Nanos::ZERO,
        });
    }

    fn list(&self, link: LinkId) -> &List {
        &self.lists[usize::from(self.class_of[usize::from(link.0)])]
    }

    /// Starts a walk over the active rules of the packet's link, without those for other transports
    /// or ports.
    #[inline]
    pub(super) fn begin(&self, facts: &Facts) -> Walked {
        let class = self.class_of[usize::from(facts.link.0)];
        let active = &self.lists[usize::from(class)].active;
        Walked { class, at: active.begin(facts.proto, [facts.src_port, facts.dst_port]) }
    }

    /// The next of these rules, in file order.
    #[inline]
    pub(super) fn next_open(&self, facts: &Facts, walked: &mut Walked) -> Option<u16> {
        let active = &self.lists[usize::from(walked.class)].active;
        active.next([facts.src_port, facts.dst_port], &mut walked.at)
    }

    /// Continues after a rule that the walk itself has removed.
    pub(super) fn resume(&self, facts: &Facts, behind: u16) -> Walked {
        let class = self.class_of[usize::from(facts.link.0)];
        let active = &self.lists[usize::from(class)].active;
        let ports = [facts.src_port, facts.dst_port];
        Walked { class, at: active.resume(facts.proto, ports, behind) }
    }

    /// What the rules of a link need of such a packet; only rules that need single segments or all
    /// bytes.
    pub(super) fn needy(
        &self,
        link: LinkId,
        proto: Proto,
        ports: [u16; 2],
    ) -> impl Iterator<Item = Needs> {
        let rules = self.list(link).needy.open(proto, ports);
        rules.map(|rule| self.steps[usize::from(rule)].needs)
    }

    /// The same for all links.
    pub(super) fn all_needy(&self, proto: Proto, ports: [u16; 2]) -> impl Iterator<Item = Needs> {
        let rules = self.needy.open(proto, ports);
        rules.map(|rule| self.steps[usize::from(rule)].needs)
    }

    /// Whether a rule is active at `t`, since the start; `advance` may not have reached `t` yet.
    pub(super) fn is_active_at(&self, rule: usize, t: Nanos) -> bool {
        self.steps.get(rule).is_some_and(|step| step.active && t < step.edge)
    }

    /// Whether a rule has an action that drops such a packet, or its data.
    pub(super) fn drops(&self, rule: u16, facts: &Facts) -> bool {
        let actions = &self.steps[usize::from(rule)].actions;
        let actions = &self.actions[actions.start as usize..actions.end as usize];
        actions.iter().any(|action| match action {
            Action::Drop(Dropped::Packets) => true,
            Action::Drop(Dropped::Data) => facts.data,
            _ => false,
        })
    }

    /// Whether a rule applies to a link. One that follows the leader has all its possible links.
    pub(super) fn covers(&self, rule: u16, link: LinkId) -> bool {
        self.list(link).all.binary_search(&rule).is_ok()
            && self.steps[usize::from(rule)].special.as_ref().is_none_or(|special| {
                special.sides.as_ref().is_some_and(OpenSides::follows) || special.covers(link)
            })
    }

    /// When the next rule starts or ends, since the start.
    pub(super) fn next_edge(&self) -> Nanos {
        self.next_edge
    }

    /// Starts and ends the rules that are due by `t` (since the start). Passes each to `report`.
    pub(super) fn advance(&mut self, t: Nanos, mut report: impl FnMut(Edge)) {
        self.next_edge = Nanos::MAX;
        for i in 0..self.steps.len() {
            let step = &mut self.steps[i];
            if step.edge <= t {
                let now = step.activation(t);
                let (start, end) = now.unwrap_or((Nanos::MAX, Nanos::MAX));
                let active = start <= t;
                let restarts = active && (!step.active || start > step.start);
                let was = step.active;
                (step.active, step.edge) = (active, if active { end } else { start });
                if let Some(special) = step.special.as_ref().filter(|s| s.on.is_some()) {
                    step.edge = step.edge.min(special.edge(active));
                }
                if was && (!active || restarts) {
                    step.endings = step.endings.wrapping_add(1);
                    report(Edge::end(i as u16, t));
                }
                let rearmed = std::mem::take(&mut self.steps[i].fired);
                if restarts {
                    report(self.steps[i].begin(i as u16, t, start));
                }
                if was != active || rearmed {
                    self.changed.push(i as u16);
                }
            }
            self.next_edge = self.next_edge.min(self.steps[i].edge).min(self.steps[i].hold_edge());
        }
        self.refresh_changed();
    }

    /// Ends a rule's hold: it holds nothing more in this activation.
    pub(super) fn end_hold(&mut self, rule: u16) {
        if let Some(special) = &mut self.steps[usize::from(rule)].special {
            special.hold_over = true;
        }
        self.fire(rule);
    }

    /// Activates or schedules a rule that follows an event, which happened at `t`. Returns the
    /// activations that ended and began now. `choice` makes the random choice for the number of the
    /// activation.
    pub(super) fn event(
        &mut self,
        rule: u16,
        event: Event,
        t: Nanos,
        meant: ResolvedSides,
        choice: &dyn Fn(u32) -> u64,
        by: LinkId,
    ) -> [Option<Edge>; 2] {
        let step = &mut self.steps[usize::from(rule)];
        let Some(special) = &mut step.special else { return [None; 2] };
        if special.on.is_none_or(|on| on.event != event) {
            return [None; 2];
        }
        let meant = ResolvedSides { choice: choice(special.starts()), ..meant };
        let Some(start) = special.plan(t, meant, by) else { return [None; 2] };
        if special.is_waiting() {
            step.edge = step.edge.min(start);
            self.next_edge = self.next_edge.min(start);
            return [None; 2];
        }
        step.endings = step.endings.wrapping_add(u32::from(step.active));
        let ended = step.active.then_some(Edge::end(rule, t));
        let was_open = !std::mem::take(&mut step.fired) && step.active;
        step.active = true;
        step.edge = special.edge(true);
        self.next_edge = self.next_edge.min(step.edge);
        let began = step.begin(rule, t, start);
        if !was_open {
            self.refresh(usize::from(rule));
        }
        [ended, Some(began)]
    }

    /// The fault that a rule triggers as it becomes active, and the link of the packet that
    /// activated it.
    pub(super) fn fires(&self, rule: u16) -> Option<(Trigger, LinkId)> {
        let step = &self.steps[usize::from(rule)];
        let special = step.special.as_ref()?;
        special.on.filter(|on| on.fires)?;
        let trigger = self.actions[step.actions.start as usize..step.actions.end as usize]
            .iter()
            .find_map(|action| match action {
            Action::Trigger(trigger) => Some(*trigger),
            _ => None,
        })?;
        let nodes = if special.nodes == 0 { trigger.nodes } else { special.nodes };
        Some((Trigger { nodes, ..trigger }, special.planned?.by))
    }

    /// Continues a rule of the former table that followed the same event.
    pub(super) fn inherit_event(&mut self, rule: usize, old: &Step, t: Nanos) {
        let step = &mut self.steps[rule];
        let (Some(special), Some(former)) = (&mut step.special, &old.special) else { return };
        special.inherit(former, t);
        // The new table may give the activation another length.
        let edge = if old.active { special.edge(true) } else { old.edge.min(special.edge(false)) };
        step.active = old.active && t < edge;
        // `advance` clears `fired` at each edge, so an earlier edge would let the rule fire twice.
        (step.start, step.since, step.edge) = (old.start, old.since, edge);
        self.next_edge = t;
        self.refresh(rule);
    }

    /// Records that a rule has triggered its fault; it matches nothing more until its next
    /// activation.
    pub(super) fn trigger(&mut self, rule: u16) {
        self.steps[usize::from(rule)].triggered = true;
        self.fire(rule);
    }

    /// Stops a rule from matching until its next activation.
    pub(super) fn fire(&mut self, rule: u16) {
        self.steps[usize::from(rule)].fired = true;
        self.refresh(usize::from(rule));
    }

    /// Updates a rule in its lists, according to its present state.
    fn refresh(&mut self, rule: usize) {
        let step = &self.steps[rule];
        for &class in &step.classes {
            self.lists[usize::from(class)].put(rule as u16, step);
        }
        if step.is_needy() {
            self.needy.put(step.gate(rule as u16), step.may_need());
        }
    }

    fn refresh_changed(&mut self) {
        if self.changed.len() <= FEW {
            for i in 0..self.changed.len() {
                self.refresh(usize::from(self.changed[i]));
            }
            self.changed.clear();
            return;
        }
        for rule in self.changed.drain(..) {
            for &class in &self.steps[usize::from(rule)].classes {
                self.lists[usize::from(class)].stale = true;
            }
        }
        let stale = self.lists.iter_mut().filter(|list| list.stale);
        stale.for_each(|list| list.rewrite(&self.steps));
        self.needy.clear();
        let needy = self.steps.iter().enumerate().filter(|(_, step)| step.is_needy());
        for (rule, step) in needy {
            self.needy.put(step.gate(rule as u16), step.may_need());
        }
    }
}

impl Step {
    fn activation(&mut self, t: Nanos) -> Option<(Nanos, Nanos)> {
        match &mut self.special {
            Some(special) if special.on.is_some() => special.activation(t),
            _ => self.window.activation(t.max(self.skips_until)),
        }
    }

    /// Begins an activation.
    fn begin(&mut self, rule: u16, t: Nanos, start: Nanos) -> Edge {
        (self.since, self.start, self.triggered) = (t, start, false);
        if let Some(special) = &mut self.special {
            special.begin();
        }
        let leaderless = self.is_leaderless();
        Edge { rule, at: t, active: true, leaderless, ..Edge::default() }
    }

    fn gate(&self, rule: u16) -> Gate {
        Gate { rule, port: self.port, proto: self.proto }
    }

    /// Whether packets can match it now.
    fn is_open(&self) -> bool {
        self.active && !self.fired
    }

    /// Whether an arriving packet may need more because of it.
    fn may_need(&self) -> bool {
        self.is_open() || self.is_eventful()
    }

    /// Whether it needs single segments or all bytes of packets.
    fn is_needy(&self) -> bool {
        self.needs.segments || self.needs.bytes
    }

    /// Whether a packet's message may activate it, so that it applies to that very packet.
    fn is_eventful(&self) -> bool {
        self.special.as_ref().is_some_and(|special| special.on.is_some())
    }

    /// Whether it follows the leader, and no leader is known.
    pub(super) fn is_leaderless(&self) -> bool {
        self.special.as_ref().is_some_and(|special| {
            let follows = special.sides.as_ref().is_some_and(OpenSides::follows);
            follows && special.masks.is_empty()
        })
    }

    /// Whether it applies now to this link, which may change while it is active, and to a packet
    /// with these properties.
    #[cold]
    #[inline(never)]
    pub(super) fn is_for(&self, facts: &Facts) -> bool {
        self.special
            .as_ref()
            .is_none_or(|special| special.covers(facts.link) && special.is_met(facts))
    }

    /// How it holds packets, if it ever does.
    pub(super) fn hold(&self) -> Option<Hold> {
        self.special.as_ref().and_then(|special| special.hold)
    }

    /// How it holds packets now.
    pub(super) fn holds(&self) -> Option<Hold> {
        let special = self.special.as_ref().filter(|special| !special.hold_over && self.active)?;
        special.hold
    }

    /// When it releases what it holds, if that is a fixed time.
    fn hold_edge(&self) -> Nanos {
        match self.holds() {
            Some(Hold { until: Until::Time(time), .. }) => time,
            _ => Nanos::MAX,
        }
    }

    /// Whether another rule has ended since this one became active; `endings` is the other rule's
    /// count.
    pub(super) fn has_seen_end(&mut self, endings: u32) -> bool {
        let Some(special) = &mut self.special else { return false };
        endings != *special.endings.get_or_insert(endings)
    }

    /// Whether it matches messages: then it never applies to held packets, whose messages were
    /// processed on arrival.
    pub(super) fn is_about_messages(&self) -> bool {
        self.special.as_ref().is_some_and(|special| special.message.is_some())
    }
}
