//! What a file says about one rule, apart from the rule's place in its table.

use super::quorum::may_cut;
use raftq_common::time::Nanos;
use raftq_core::packet::{LinkId, NodeId};
use raftq_core::rules::Table;
use raftq_core::rules::host_faults::HostFault;
use raftq_core::rules::table::{
    Action, DistTable, Distribution, Draws, Event, Fault, Filter, Hold, On, OpenSet, OpenSides,
    Pattern, ProcessAction, RoleWord, Rule, Until, Window,
};
use std::hash::{Hash, Hasher};

/// One entry of `rules`, or a part of a step.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Spec {
    pub(super) name: String,
    /// What it does to packets. Together with a fault: the packet or the event that triggers it.
    pub(super) rule: Option<Rule>,
    /// What it does to nodes.
    pub(super) fault: Option<Fault>,
    pub(super) pattern: Option<Pattern>,
    distributions: Vec<DistTable>,
    /// The range of its first start, if the file has `at` or `in`.
    pub(super) stated_start: Option<(Nanos, Nanos)>,
    pub(super) seed: u64,
    /// Whether its file has a group that is picked from all nodes, so that they look like names.
    pub(super) has_random_groups: bool,
    pub(super) is_optional: bool,
    pub(super) is_of_step: bool,
    requires_steady_state: bool,
}

/// Equal for rules that do the same to the same packets or nodes.
#[derive(PartialEq, Eq)]
pub(super) struct Behaviour<'a> {
    packets: Option<OnPackets<'a>>,
    nodes: Option<OnNodes<'a>>,
}

#[derive(PartialEq, Eq)]
struct OnPackets<'a> {
    links: &'a [LinkId],
    sides: [Option<&'a OpenSides>; 2],
    event: Option<Event>,
    filter: Filter,
    pattern: Option<&'a Pattern>,
    actions: Vec<Action>,
    distributions: &'a [DistTable],
    keeps_held: bool,
    heals_by_reset: bool,
}

#[derive(PartialEq, Eq)]
struct OnNodes<'a> {
    action: ProcessAction,
    host: Option<&'a HostFault>,
    nodes: &'a [NodeId],
    words: Option<&'a OpenSet>,
}

impl Hash for Behaviour<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.packets.as_ref().map(|it| (it.links, it.filter, &it.actions)).hash(state);
        self.nodes.as_ref().map(|it| (it.action, it.nodes)).hash(state);
    }
}

/// Equal for rules with the same written times, whatever was drawn for their names.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Times {
    start: (Nanos, Nanos),
    windows: [Option<Window>; 2],
    on: Option<On>,
}

/// The rules of a table in their order, and then its faults that no rule triggers.
pub(super) fn all_of(table: &Table) -> Vec<Spec> {
    let mut faults: Vec<_> = table.faults.iter().map(Some).collect();
    let mut all = Vec::new();
    for (i, rule) in table.rules.iter().enumerate() {
        let fault = rule.trigger().and_then(|trigger| faults[usize::from(trigger.fault)].take());
        let mut actions = rule.actions.clone();
        let used = actions.iter_mut().filter_map(distribution_of);
        all.push(Spec {
            rule: Some(rule.clone()),
            fault: fault.cloned(),
            pattern: rule.filter.narrow.pattern.map(|i| table.patterns[usize::from(i)].clone()),
            distributions: used.map(|i| table.distributions[usize::from(*i)].clone()).collect(),
            ..Spec::named(table, &rule.name, rule.optional, i >= table.own_rules().len())
        });
    }
    for (i, fault) in faults.into_iter().enumerate().filter_map(|(i, it)| Some((i, it?))) {
        let spec = Spec::named(table, &fault.name, fault.optional, i >= table.own_faults().len());
        all.push(Spec { fault: Some(fault.clone()), ..spec });
    }
    all
}

/// The index of the table from which an action draws its delays.
fn distribution_of(action: &mut Action) -> Option<&mut u16> {
    let Action::Delay(delay) = action else { return None };
    let Distribution::Table { index, .. } = &mut delay.distribution else { return None };
    Some(index)
}

impl Spec {
    fn named(table: &Table, name: &str, is_optional: bool, is_of_step: bool) -> Self {
        Self {
            name: name.to_owned(),
            rule: None,
            fault: None,
            pattern: None,
            distributions: Vec::new(),
            stated_start: table.stated_starts.get(name).copied(),
            seed: table.seed,
            has_random_groups: table
                .random_groups
                .values()
                .any(|group| matches!(group.word, RoleWord::Random(_))),
            is_optional: is_optional || (is_of_step && table.steps.are_optional),
            is_of_step,
            requires_steady_state: table.requires_steady_state,
        }
    }

    /// When it starts. For a triggered fault: when it waits for its packet or its event.
    pub(super) fn window(&self) -> Window {
        let of_fault = self.fault.as_ref().map(|fault| fault.window);
        self.rule.as_ref().map(|rule| rule.window).or(of_fault).expect("a rule does something")
    }

    pub(super) fn on(&self) -> Option<On> {
        self.rule.as_ref()?.on
    }

    /// Whether a packet or an event triggers its fault.
    pub(super) fn is_triggered(&self) -> bool {
        self.rule.is_some() && self.fault.is_some()
    }

    /// Whether the engine starts it, from one packet to the next, and not the controller.
    pub(super) fn is_started_by_engine(&self) -> bool {
        self.rule.as_ref().is_some_and(|rule| rule.words.is_none()) && !self.is_guarded_cut()
    }

    /// Whether it cuts fixed links at a time, but only in the steady state.
    pub(super) fn is_guarded_cut(&self) -> bool {
        let is_timed = |it: &Rule| it.words.is_none() && it.sides.is_none() && it.on.is_none();
        self.requires_steady_state
            && !self.is_of_step
            && self.fault.is_none()
            && self.rule.as_ref().is_some_and(|it| is_timed(it) && may_cut(it))
    }

    /// Whether words such as `leader` or `random` have to be bound when it starts.
    pub(super) fn has_roles(&self) -> bool {
        self.rule.as_ref().is_some_and(|rule| rule.words.is_some())
            || self.fault.as_ref().is_some_and(|fault| fault.words.is_some())
    }

    /// Whether those words depend on which node leads.
    pub(super) fn needs_leader(&self) -> bool {
        let sides = self.rule.as_ref().and_then(|rule| rule.words.as_ref());
        let nodes = self.fault.as_ref().and_then(|fault| fault.words.as_ref());
        sides.is_some_and(OpenSides::needs_leader) || nodes.is_some_and(OpenSet::needs_leader)
    }

    /// Whether it repeats without a limit.
    pub(super) fn is_unlimited(&self) -> bool {
        let Window { every, times, until, .. } = self.window();
        let by_time = every.is_some() && times.is_none() && until == Nanos::MAX;
        self.on().map_or(by_time, |on| on.times.is_none())
    }

    /// Whether its name is its position in a file, as in `rule 2`.
    pub(super) fn is_unnamed(&self) -> bool {
        self.name.strip_prefix("rule ").is_some_and(|number| number.parse::<usize>().is_ok())
    }

    pub(super) fn behaviour(&self) -> Behaviour<'_> {
        // With words, the links and nodes are only examples.
        let packets = self.rule.as_ref().map(|rule| {
            let mut filter = rule.filter;
            filter.narrow.pattern = None;
            OnPackets {
                links: if rule.words.is_some() { &[] } else { &rule.links },
                sides: [rule.sides.as_ref(), rule.words.as_ref()],
                event: rule.on.map(|on| on.event),
                filter,
                pattern: self.pattern.as_ref(),
                actions: rule.actions.iter().copied().filter_map(without_indices).collect(),
                distributions: &self.distributions,
                keeps_held: rule.keeps_held,
                heals_by_reset: rule.heals_by_reset,
            }
        });
        let nodes = self.fault.as_ref().map(|fault| OnNodes {
            action: fault.action,
            host: fault.host.as_ref(),
            nodes: if fault.words.is_some() { &[] } else { &fault.nodes },
            words: fault.words.as_ref(),
        });
        Behaviour { packets, nodes }
    }

    pub(super) fn times(&self) -> Times {
        let written = |window: Window| {
            let draws = window.draws.map(|draws| Draws { key: self.seed, ..draws });
            Window { at: Nanos::ZERO, draws, ..window }
        };
        let of_rule = self.rule.as_ref().map(|rule| written(rule.window));
        let of_fault = self.fault.as_ref().map(|fault| written(fault.window));
        let start = self.stated_start.unwrap_or_default();
        Times { start, windows: [of_rule, of_fault], on: self.on() }
    }

    /// Keeps the random times of an earlier version, as far as their ranges are the same: they were
    /// drawn for its name, which may have changed.
    pub(super) fn keep_drawn_times(&mut self, old: &Self) {
        let is_same_start = self.stated_start == old.stated_start && self.on() == old.on();
        let rules = self.rule.as_mut().zip(old.rule.as_ref());
        let faults = self.fault.as_mut().zip(old.fault.as_ref());
        let rules = rules.map(|(new, old)| (&mut new.window, old.window));
        let faults = faults.map(|(new, old)| (&mut new.window, old.window));
        for (new, former) in rules.into_iter().chain(faults) {
            if is_same_start {
                new.at = former.at;
            }
            if let Some((draws, former)) = new.draws.as_mut().zip(former.draws)
                && self.seed == old.seed
            {
                draws.key = former.key;
            }
        }
    }
}

/// An action without what refers to other parts of its table.
fn without_indices(mut action: Action) -> Option<Action> {
    if let Some(index) = distribution_of(&mut action) {
        *index = 0;
    }
    if let Action::Hold(Hold { until: Until::Rule(index), .. }) = &mut action {
        *index = 0;
    }
    (!matches!(action, Action::Trigger(_))).then_some(action)
}
