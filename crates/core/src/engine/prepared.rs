//! A table prepared for the engine outside the verdict loop: its layout and its counters.
//!
//! All memory that a table needs is reserved here, so that the loop only swaps a box.

use super::Facts;
use super::counters::Counters;
use super::flows::{FLOWS_MAX, FlowId, Flows};
use super::heal::Starved;
use super::identity::Identity;
use super::layout::{Edge, Layout};
use super::matching::{chance, matches};
use super::memory::{Memory, wipe};
use super::random::Draw;
use super::rare_state::held_by;
use crate::observe::Leaders;
use crate::packet::NodeId;
use crate::rules::table::{OpenSides, Rule, Table};
use crate::time::Nanos;
use crate::wire::Message;
use std::collections::HashMap;
use std::sync::Arc;

/// Room for rules that events start and end between two calls of `Engine::advance`.
const EDGES_MAX: usize = 256;

/// A table ready to be put in force.
#[derive(Debug)]
pub struct Prepared {
    pub(super) table: Arc<Table>,
    pub(super) identity: Identity,
    pub(super) layout: Layout,
    pub(super) counters: Arc<Counters>,
    /// For each rule, its index in the former table.
    pub(super) former: Vec<Option<usize>>,
    /// For each rule of the former table, its index in this one.
    heirs: Vec<Option<u16>>,
    /// Rules that have just become active, or changed while active: their drops still have to be
    /// applied to held packets.
    pub(super) fresh: Vec<u16>,
    /// Rules that have just ended, whose effects may have to be healed.
    pub(super) ended: Vec<u16>,
    /// Rules that started or ended by an event or by this table's adoption, not reported yet.
    pub(super) unreported: Vec<Edge>,
    /// Whether there may be any of these, so that the next `Engine::advance` has to look.
    pub(super) just_adopted: bool,
    /// Rules with `on`, and rules that follow the leader.
    pub(super) eventful: Vec<u16>,
    following: Vec<u16>,
    /// Rules that hold packets.
    pub(super) holding: Vec<u16>,
    /// Flows that lost packets to rules that heal by resets.
    pub(super) heals: Vec<Starved>,
    /// Connections seen so far on each link.
    connections: Vec<u32>,
    /// Matching segments so far: per flow, direction and rule with draws. Untouched pages cost no
    /// memory.
    draws: Vec<u32>,
    /// Whether anything was drawn for a flow or dropped by a rule that heals, and which columns of
    /// draws are in use. The rest is neither written nor read.
    used: Vec<bool>,
    drawn: Vec<bool>,
    /// The state of single actions.
    pub(super) memory: Memory,
}

impl Prepared {
    /// Lays a table out. `former` is the table that it replaces; `shares_stack` returns whether
    /// other nodes use a node's network stack.
    ///
    /// Both tables must have the same nodes, since held packets, flows and counters contain their
    /// ids. A caller that reloads a file has to refuse another cluster first.
    #[must_use]
    pub fn new(
        table: Arc<Table>,
        former: Option<&Table>,
        shares_stack: impl Fn(NodeId) -> bool,
    ) -> Box<Self> {
        let names = |table: &Table| table.nodes.iter().map(|n| n.name.clone()).collect::<Vec<_>>();
        assert!(
            former.is_none_or(|former| names(former) == names(&table)),
            "a table takes over from one with the same nodes in the same order"
        );
        let layout = Layout::new(&table);
        let (former, heirs) = kin(&table, former);
        Box::new(Self {
            identity: Identity::new(&table.nodes, shares_stack),
            counters: Arc::new(Counters::new(table.rules.len(), table.links())),
            former,
            heirs,
            // A rule may be added by the adoption, and again by an edge at the same time.
            fresh: Vec::with_capacity(table.rules.len() * 2 + EDGES_MAX),
            ended: Vec::with_capacity(table.rules.len() + EDGES_MAX),
            // Room for the edges of an adoption and of a few events.
            unreported: Vec::with_capacity(table.rules.len() * 2 + EDGES_MAX),
            just_adopted: false,
            eventful: rules_that(&table, |rule| rule.on.is_some()),
            following: rules_that(&table, |rule| {
                rule.sides.as_ref().is_some_and(OpenSides::follows)
            }),
            holding: rules_that(&table, |rule| held_by(&rule.actions).is_some()),
            heals: rules_that(&table, |rule| rule.heals_by_reset)
                .into_iter()
                .map(|rule| Starved::new(rule, FLOWS_MAX))
                .collect(),
            memory: Memory::new(
                layout.flow_columns as usize,
                layout.link_columns as usize,
                table.links(),
            ),
            connections: vec![0; table.links()],
            draws: vec![0; layout.columns * 2 * FLOWS_MAX],
            used: vec![false; FLOWS_MAX],
            drawn: vec![false; layout.columns],
            layout,
            table,
        })
    }

    /// The table.
    #[must_use]
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// Its counters, in use from the moment it is in force.
    #[must_use]
    pub fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }

    /// The rule of this table that continues a rule of the former one.
    pub(super) fn heir(&self, old: u16) -> Option<u16> {
        self.heirs.get(usize::from(old)).copied().flatten()
    }

    /// Sets the start of the windows that begin with their table, which is adopted at `t`.
    pub(super) fn place_windows(&mut self, old: &Self, t: Nanos) {
        for (i, rule) in self.table.rules.iter().enumerate() {
            let number @ Some(_) = rule.continuity.starts_on_adoption else { continue };
            let has_begun = |f: &usize| old.table.rules[*f].continuity.starts_on_adoption == number;
            self.layout.steps[i].window.at =
                self.former[i].filter(has_begun).map_or(t, |f| old.layout.steps[f].window.at);
        }
    }

    /// Takes over activations that events have started for rules of the former table.
    pub(super) fn keep_events(&mut self, old: &Self, t: Nanos) {
        for &rule in &self.eventful {
            let i = usize::from(rule);
            let Some(former) = self.former[i] else { continue };
            let event = |rule: &Rule| (rule.on.map(|on| on.event), rule.continuity.generation);
            if event(&self.table.rules[i]) == event(&old.table.rules[former]) {
                self.layout.inherit_event(i, &old.layout.steps[former], t);
            }
        }
    }

    /// Whether some rule follows the leader.
    #[inline]
    pub(super) fn follows(&self) -> bool {
        !self.following.is_empty()
    }

    /// Binds the rules that follow the leader to another leader. Their drops then also apply to
    /// held packets.
    pub(super) fn follow(&mut self, current: Option<NodeId>) {
        for &rule in &self.following {
            let step = &mut self.layout.steps[usize::from(rule)];
            if let Some(special) = &mut step.special {
                special.follow(current);
                if step.active && self.fresh.len() < self.fresh.capacity() {
                    self.fresh.push(rule);
                    self.just_adopted = true;
                }
            }
        }
    }

    /// Records that a rule became active, or ended, with a packet. The effects on other packets
    /// follow when rules are next checked.
    pub(super) fn note_edge(&mut self, edge: Edge) {
        if edge.active {
            self.counters.rules[usize::from(edge.rule)].activations.add(1);
            if self.fresh.len() < self.fresh.capacity() {
                self.fresh.push(edge.rule);
            }
        } else if self.ended.len() < self.ended.capacity() {
            self.ended.push(edge.rule);
        }
        if self.unreported.len() < self.unreported.capacity() {
            let counts = self.counters.rules[usize::from(edge.rule)].tally();
            self.unreported.push(Edge { counts, ..edge });
        }
        self.just_adopted = true;
    }

    /// Continues rules that were active in the former table and still are. A rule that is active
    /// only now, at `t` since the start, counts as just started.
    pub(super) fn keep_activations(&mut self, old: &Self, t: Nanos) {
        for (i, former) in self.former.iter().enumerate() {
            let rule = i as u16;
            let was = former.filter(|&f| old.layout.is_active_at(f, t));
            let step = &mut self.layout.steps[i];
            if let Some(f) = *former {
                // Holds that wait for this rule to end compare this count.
                step.endings = old.layout.steps[f].endings;
            }
            let counts = self.counters.rules[i].tally();
            let edge = Edge { counts, by_adoption: true, ..Edge::end(rule, t) };
            let generation = self.table.rules[i].continuity.generation;
            let continued = was
                .filter(|&f| step.active && old.table.rules[f].continuity.generation == generation);
            if was.is_some() && continued.is_none() {
                step.endings = step.endings.wrapping_add(1);
                self.ended.push(rule);
                self.unreported.push(edge);
            }
            match (continued, step.active) {
                (Some(f), true) => {
                    step.since = old.layout.steps[f].since;
                    let triggers = self.table.rules[i].trigger().is_some();
                    step.triggered = old.layout.steps[f].triggered && triggers;
                    let mut over = step.triggered;
                    if let (Some(new), Some(old)) =
                        (&mut step.special, &old.layout.steps[f].special)
                    {
                        new.go_on(old, &self.former);
                        over |= new.is_used_up();
                    }
                    if over {
                        self.layout.fire(rule);
                    }
                    let waits = old.fresh.contains(&(f as u16));
                    if waits || !same_deeds(&self.table.rules[i], &old.table.rules[f]) {
                        self.fresh.push(rule);
                    }
                }
                (None, true) => {
                    self.counters.rules[i].activations.add(1);
                    self.fresh.push(rule);
                    let leaderless = self.layout.steps[i].is_leaderless();
                    self.unreported.push(Edge { active: true, leaderless, ..edge });
                }
                (_, false) => {}
            }
        }
        self.just_adopted = true;
    }

    /// Continues the counts of connections, and of matching segments for rules that keep their
    /// name, so that no draw is repeated.
    pub(super) fn keep_draws(&mut self, old: &mut Self, flows: usize) {
        if self.connections.len() == old.connections.len() {
            std::mem::swap(&mut self.connections, &mut old.connections);
        }
        self.keep_memory(old, flows);
        self.used.copy_from_slice(&old.used);
        let (width, old_width) = (self.layout.columns, old.layout.columns);
        for (i, former) in self.former.iter().enumerate() {
            let column = self.layout.steps[i].column;
            let former = former.and_then(|f| old.layout.steps.get(f)).and_then(|s| s.column);
            let (Some(column), Some(former)) = (column, former) else { continue };
            let (column, former) = (column as usize, former as usize);
            if !old.drawn[former] {
                continue;
            }
            self.drawn[column] = true;
            for flow in (0..flows).filter(|&flow| old.used[flow]) {
                for row in [flow * 2, flow * 2 + 1] {
                    self.draws[row * width + column] = old.draws[row * old_width + former];
                }
            }
        }
    }

    /// Keeps the state of actions that are in both tables: a busy bottleneck stays busy.
    fn keep_memory(&mut self, old: &Self, flows: usize) {
        for (i, former) in self.former.iter().enumerate() {
            let Some(former) = former.and_then(|f| old.layout.steps.get(f)) else { continue };
            let pairs = self.layout.steps[i].actions.clone().zip(former.actions.clone());
            for (new, former) in pairs {
                let (new, former) = (new as usize, former as usize);
                if self.layout.actions[new] == old.layout.actions[former] {
                    let cells = [self.layout.cells[new], old.layout.cells[former]];
                    self.memory.inherit(cells[0], &old.memory, cells[1], flows);
                }
            }
        }
    }

    /// Clears the draws of a place that a new flow takes.
    pub(super) fn new_flow(&mut self, id: FlowId) {
        self.memory.new_flow(id);
        if std::mem::take(&mut self.used[id.0 as usize]) {
            self.heals.iter_mut().for_each(|heal| heal.forget(id));
            let width = self.layout.columns * 2;
            let at = id.0 as usize * width;
            wipe(&mut self.draws[at..at + width]);
        }
    }

    /// The flows that a rule has starved, if it heals by resets. Marks the flow as used.
    pub(super) fn starved(&mut self, rule: u16, id: FlowId) -> Option<&mut Starved> {
        let at = self.heals.binary_search_by_key(&rule, |heal| heal.rule).ok()?;
        self.used[id.0 as usize] = true;
        self.heals.get_mut(at)
    }

    /// Numbers a packet's connection among those of its link when its first packet arrives.
    /// Numbering it at the first draw would make it depend on other rules.
    #[inline]
    pub(super) fn number_connection(&mut self, facts: &Facts, flows: &mut Flows) {
        let Some(id) = facts.flow else { return };
        let connection = &mut flows.get_mut(id).connection[usize::from(facts.direction)];
        if *connection == 0 {
            let connections = &mut self.connections[usize::from(facts.link.0)];
            *connections += 1;
            *connection = *connections;
        }
    }

    /// Counts the segments of a packet that matches a rule, and returns the draw of the first one;
    /// `None` if the rule draws nothing. A packet whose flow was forgotten draws as connection 0.
    #[inline]
    pub(super) fn draw(&mut self, rule: u16, facts: &Facts, flows: &Flows) -> Option<Draw> {
        let step = &self.layout.steps[usize::from(rule)];
        let column = step.column? as usize;
        let mut draw =
            Draw { rule: step.key, link: facts.link, connection: 0, segment: 0, part: 0 };
        if let Some(id) = facts.flow {
            let direction = usize::from(facts.direction);
            draw.connection = flows.get(id).connection[direction];
            self.used[id.0 as usize] = true;
            self.drawn[column] = true;
            let row = (id.0 as usize * 2 + direction) * self.layout.columns;
            let segments = &mut self.draws[row + column];
            draw.segment = segments.wrapping_add(1);
            *segments = segments.wrapping_add(u32::from(facts.segments));
        }
        Some(draw)
    }

    /// How much of a packet that meets a rule's other conditions is hit: segments, or messages if
    /// the rule matches messages. A rule that reaches its limit matches nothing more.
    #[inline(never)]
    pub(super) fn hits(
        &mut self,
        rule: u16,
        facts: &Facts,
        messages: &[Message],
        leaders: Option<&Leaders>,
    ) -> u64 {
        let step = &mut self.layout.steps[usize::from(rule)];
        let Some(special) = &mut step.special else { return u64::from(facts.segments) };
        let from = facts.link.ends(self.table.nodes.len()).0;
        let hits = special.hits(from, facts.segments, messages, leaders);
        if special.is_used_up() {
            self.layout.fire(rule);
        }
        hits
    }

    /// The actions of a rule, each with its index.
    pub(super) fn actions(&self, rule: u16) -> std::ops::Range<u32> {
        self.layout.steps[usize::from(rule)].actions.clone()
    }

    /// The rule that drops this held packet, of those that have just become active
    /// ([`Layout::mark_fresh`]). They are tried in file order, as for an arriving packet.
    pub(super) fn drops_held(
        &mut self,
        now: Nanos,
        start: Nanos,
        facts: &Facts,
        flows: &Flows,
    ) -> Option<u16> {
        let last = self.layout.last_fresh(facts.link)?;
        let mut at = self.layout.begin(facts);
        while let Some(rule) = self.layout.next_open(facts, &mut at).filter(|&rule| rule <= last) {
            let step = &self.layout.steps[usize::from(rule)];
            let (is_fresh, accepts) = (step.is_fresh, step.accepts);
            if !is_fresh && !accepts || !matches(step, facts, flows, start) {
                continue;
            }
            if is_fresh && self.drops_now(rule, now.saturating_sub(start), facts, flows) {
                return Some(rule);
            }
            if accepts {
                // Later rules do not apply. They do after a rule that accepts by chance, for which
                // `accepts` is not set: its draw was made on arrival and is no longer known.
                return None;
            }
            if self.layout.steps[usize::from(rule)].fired {
                // It is no longer in the list.
                at = self.layout.resume(facts, rule);
            }
        }
        None
    }

    /// Whether a rule drops a held packet that meets its other conditions; the chance is drawn
    /// here.
    fn drops_now(&mut self, rule: u16, t: Nanos, facts: &Facts, flows: &Flows) -> bool {
        let segments = self.hits(rule, facts, &[], None);
        if segments == 0 {
            return false;
        }
        self.counters.rules[usize::from(rule)].note_match(t, segments);
        let draw = self.draw(rule, facts, flows);
        let drops = self.layout.drops(rule, facts)
            && chance(&self.layout.steps[usize::from(rule)], self.table.seed, facts, draw);
        if drops {
            self.counters.rules[usize::from(rule)].acted.add(segments);
        }
        drops
    }
}

/// What a rule is recognized by in another table.
#[derive(PartialEq, Eq, Hash)]
enum Key<'a> {
    Id(u32),
    Name(&'a str),
}

fn key(rule: &Rule) -> Key<'_> {
    rule.continuity.id.map_or(Key::Name(&rule.name), Key::Id)
}

/// Matches the rules of two tables: for each rule of this one its index in the former, and the
/// reverse.
fn kin(table: &Table, former: Option<&Table>) -> (Vec<Option<usize>>, Vec<Option<u16>>) {
    let old = former.map_or(&[][..], |former| &former.rules);
    let known: HashMap<_, usize> = old.iter().map(key).zip(0..).collect();
    let index = |rule| known.get(&key(rule)).copied();
    let former: Vec<Option<usize>> = table.rules.iter().map(index).collect();
    let mut heirs = vec![None; old.len()];
    for (i, old) in former.iter().enumerate() {
        if let Some(old) = old {
            heirs[*old] = Some(i as u16);
        }
    }
    (former, heirs)
}

fn rules_that(table: &Table, is: impl Fn(&Rule) -> bool) -> Vec<u16> {
    let rules = table.rules.iter().enumerate();
    rules.filter(|(_, rule)| is(rule)).map(|(i, _)| i as u16).collect()
}

/// Whether two rules have the same effect on the same packets while they are active.
fn same_deeds(a: &Rule, b: &Rule) -> bool {
    a.links == b.links && a.sides == b.sides && a.filter == b.filter && a.actions == b.actions
}
