//! Steps. No input changes them, so they are taken before the rules. The end of each wait is
//! checked, and the next step counts from there.

use super::ending::WAITING_MAX;
use super::span::{Span, Truth};
use super::spec::{Roles, Set, Spec, selects};
use super::{Activation, Model, Origin, Property, Rule};
use crate::flow::{items, show};
use crate::history::{NEVER, ms};
use crate::script::{Input, Ms, parse_time};
use crate::vocabulary::{CLUSTER_EVENTS, Harm, Selects, harm};
use crate::world::HEALING;
use raftq_core::rules::table::Window;
use raftq_results::facts::Fact;
use serde_json::Value;
use std::rc::Rc;

pub(super) struct Steps {
    /// A rule for each step with `do`.
    pub(super) rules: Vec<usize>,
    /// When the last one was over.
    pub(super) end: Span,
    /// From when they are unpredictable.
    pub(super) lost_at: Ms,
    /// Whether a wait was in vain, so that the run ends at once.
    pub(super) are_stopped: bool,
    roles: Roles,
    /// How many waits were checked.
    waits: usize,
    /// The rules that have begun since the last wait.
    pub(super) fresh: Vec<usize>,
}

impl Default for Steps {
    fn default() -> Self {
        Self {
            rules: Vec::new(),
            end: Span::at(-NEVER),
            lost_at: NEVER,
            are_stopped: false,
            roles: Roles::default(),
            waits: 0,
            fresh: Vec::new(),
        }
    }
}

impl Model<'_> {
    pub(super) fn has_steps(&self) -> bool {
        !items(&self.script.file["steps"]).is_empty()
    }

    pub(super) fn take_steps(&mut self) {
        if !self.has_steps() {
            return;
        }
        let (file, heal) = (&self.script.file, Value::from("heal"));
        let rounds = file["rounds"].as_u64().unwrap_or(1);
        let mut round: Vec<_> =
            items(&file["steps"]).iter().map(|it| (it, self.rule_of(it, rounds))).collect();
        let length = round.len();
        round.extend((*round[length - 1].0 != heal).then_some((&heal, None)));
        let mut now = Span::new(0, self.margin);
        for (step, rule) in round.iter().cycle().take(round.len() * (rounds as usize - 1) + length)
        {
            let Some(next) = self.take_step(step, *rule, now) else {
                (self.steps.lost_at, self.steps.end) =
                    (now.lo - self.margin, Span::new(now.lo, NEVER));
                return self.steps.rules.clone().into_iter().for_each(|r| self.give_up(r, now.lo));
            };
            now = next;
            if now.lo > self.history.end || self.steps.are_stopped {
                break;
            }
        }
        self.end_steps("all", now);
        self.steps.end = Span::new(now.lo, self.quiet_after(now.hi, |_| true) + 2 * self.margin);
    }

    fn rule_of(&mut self, step: &Value, rounds: u64) -> Option<usize> {
        step.get("do")?;
        let spec =
            Spec::new(step, show(&step["name"]), Window { at: Window::SWITCH, ..Window::ALWAYS });
        let spec = Rc::new(Spec { follows_leader: false, ..spec });
        self.steps.rules.push(self.rules.len());
        self.rules.push(Rule { allowance: rounds, ..Rule::new(spec, Origin::Step, 0) });
        self.steps.rules.last().copied()
    }

    /// Returns when the next step begins, if that is predictable.
    fn take_step(&mut self, step: &Value, rule: Option<usize>, now: Span) -> Option<Span> {
        let (leader, is_missing) = self.leaders(now);
        let needs_leader = rule.is_some_and(|r| {
            self.rules[r].spec.needs_leader() || self.rules[r].spec.what.contains("current")
        });
        if (needs_leader || step.get("let").is_some()) && is_missing != Truth::No
            || step.get("via").is_some()
        {
            return None;
        }
        if let Some(name) = step["end"].as_str().or((step == "heal").then_some("all")) {
            for r in self.end_steps(name, now) {
                self.check_order_of_end(r);
            }
        }
        (self.steps.roles.leader, self.steps.roles.current) = (leader, leader);
        if step.get("let").is_some() {
            self.steps.roles.old = leader;
        }
        let in_force = rule.map_or(Some(now.lo), |r| self.begin_step(r, now))?;
        rule.inspect(|r| self.check_order_of_start(*r));
        self.steps.fresh.extend(rule);
        let Some(expected) = self.wait_of(step, now, in_force) else { return Some(now) };
        self.steps.fresh.clear();
        let over = self.check_wait(step, expected)?;
        if self.starvations().chain(self.suspensions()).any(|it| it.lo <= over.hi + self.margin) {
            return None;
        }
        if let Some(r) = rule {
            self.end_step(r, over);
        }
        Some(over)
    }

    /// Returns the earliest time from which `for` counts.
    fn begin_step(&mut self, r: usize, now: Span) -> Option<Ms> {
        let (spec, roles) = (Rc::clone(&self.rules[r].spec), self.steps.roles);
        let nodes = if spec.fault.is_some() { spec.nodes(roles) } else { Vec::new() };
        let is_out = nodes.iter().any(|it| *it == 0 || it & self.busy_nodes(r, now) != 0);
        // The manual does not say whether a step or a rule gets a node that both want at once.
        let near = now.wider(self.margin);
        let is_rival = |it: &Rule| {
            it.origin != Origin::Step
                && it.spec.action() == spec.action()
                && it.spec.next_start(near.lo.max(0)).is_some_and(|start| near.has(start.lo))
        };
        if spec.fault.is_some() && self.rules.iter().any(is_rival) {
            return None;
        }
        if is_out || spec.links(roles).contains(&0) || self.awake(now.hi) > now.hi {
            return None;
        }
        let (start, end, length) = (now.or_later(self.margin), Span::NEVER, Span::NEVER);
        self.start(
            r,
            Activation { due: now.lo, start, end, length, roles, ..Activation::default() },
        );
        let it = self.rules[r].activations.last().filter(|_| self.rules[r].is_predictable())?;
        Some(if it.jobs.is_empty() || self.is_instant(&spec) { now.lo } else { it.start.hi })
    }

    /// The nodes that a step may leave out, because another fault has them.
    fn busy_nodes(&self, r: usize, now: Span) -> Set {
        let (jobs, action) = (&self.history.jobs, self.rules[r].spec.action());
        let spec = &self.rules[r].spec;
        let overlaps =
            matches!(action, Some("pause" | "kill" | "crash" | "stop" | "power_failure"))
                && !spec.is_optional()
                && self.script.file["optional_steps"] != true;
        let has_words = spec.has_roles() || spec.what.contains("current");
        let is_busy = |i: &usize| {
            let job = &jobs[*i];
            let undo = jobs[*i..]
                .iter()
                .find(|it| it.undo && (it.action, it.node) == (job.action, job.node));
            let lasts = matches!(harm(job.action), Harm::Ends | Harm::Pauses);
            let until = if lasts { undo.map_or(NEVER, |it| it.done) } else { job.done };
            let is_own = Some(job.action) == action && job.ordered >= now.lo && !self.claimed[*i];
            let is_shared =
                overlaps && self.keeps_out(job) && (job.action == "pause" || !has_words);
            !is_own && !is_shared && now.wider(self.margin).meets(Span::new(job.ordered, until))
        };
        (0..jobs.len()).filter(is_busy).fold(0, |all, i| all | 1 << jobs[i].node)
    }

    /// Returns the rules that were in force.
    fn end_steps(&mut self, name: &str, when: Span) -> Vec<usize> {
        let mut named = self.steps.rules.clone();
        named.retain(|r| name == "all" || self.rules[*r].spec.name == name);
        let open = named.iter().copied().filter(|r| self.rules[*r].is_open()).collect();
        for r in named {
            self.end_step(r, when);
        }
        open
    }

    fn end_step(&mut self, r: usize, when: Span) {
        let rule = &mut self.rules[r];
        let harm = rule.spec.fault.map(|it| it.1);
        for it in rule.activations.iter_mut().filter(|it| !it.is_cut && it.start.hi >= when.lo) {
            // A fault that ends before any step has waited has done nothing.
            let is_void =
                self.steps.fresh.contains(&r) && matches!(harm, Some(Harm::Pauses | Harm::Impairs));
            it.has_acted = it.has_acted.min(Truth::of(!is_void, false));
            self.violations.retain(|it| it.0 != Some(r));
        }
        let latest = rule.active(when.lo).map(|it| it.start.hi).fold(when.hi, Ms::max);
        rule.cut(Span::new(when.lo, latest + self.margin));
    }

    /// When the wait of a step has to end.
    fn wait_of(&self, step: &Value, now: Span, in_force: Ms) -> Option<Span> {
        let time = |key: &str| step[key].as_str().map(parse_time);
        let (history, ready) = (self.history, self.quiet_after(now.hi, |_| true) + 2 * self.margin);
        if step == "heal" || step["until"] == "compared" {
            return Some(Span::new(
                now.lo,
                self.quiet_after(ready + HEALING, |_| true) + self.margin,
            ));
        }
        if let Some(length) = time("for") {
            return Some(Span::new(in_force, ready) + Span::at(length));
        }
        let until = step.get("until").or(step.get("expect"))?;
        let limit = Span::new(now.lo, ready) + Span::at(time("within").unwrap_or(WAITING_MAX));
        // The times at which it may end, and whether it has to.
        let times: Vec<(Ms, bool)> = match until.as_str() {
            Some("commit") => vec![(now.lo, false)],
            Some("done") => vec![(now.lo, false), (self.quiet_after(ready, |_| true) + 1, true)],
            Some(event) if CLUSTER_EVENTS.contains(&event) => {
                history.leaders.iter().filter(|it| it.1.is_some()).map(|it| (it.0, true)).collect()
            }
            Some(event) => {
                let is_meant = |input: &Input| matches!(input, Input::Client(it, _) if it == event);
                history
                    .inputs
                    .iter()
                    .filter(|it| is_meant(&it.input))
                    .map(|it| (it.at, true))
                    .collect()
            }
            None => {
                let kind = selects(until);
                let all = history.packets.iter().filter(|it| kind == Selects::Messages(it.kind));
                all.map(|it| {
                    (
                        it.sent,
                        it.arrived.is_some() && self.rules.iter().all(|it| it.spec.fault.is_some()),
                    )
                })
                .collect()
            }
        };
        let earliest =
            times.iter().find(|it| it.0 >= now.lo - 2 * self.margin).map_or(NEVER, |it| it.0);
        let earliest = earliest.min(self.may_be_in_vain(step, until).max(now.lo));
        let latest = times.iter().find(|it| it.0 > ready && it.1).map_or(NEVER, |it| it.0);
        Some(Span::new(earliest, latest + self.margin).min(limit))
    }

    /// From when `short_waits` may end a wait: only nodes that are out keep an event from coming.
    fn may_be_in_vain(&self, step: &Value, until: &Value) -> Ms {
        if self.script.file["short_waits"] != true || step.get("expect").is_some() {
            return NEVER;
        }
        if until == "disk_held" {
            return 0;
        }
        let jobs = self.history.jobs.iter();
        let outages = jobs.filter(|it| matches!(harm(it.action), Harm::Ends | Harm::Pauses));
        outages.map(|it| it.ordered).min().unwrap_or(NEVER)
    }

    fn check_wait(&mut self, step: &Value, expected: Span) -> Option<Span> {
        let mut all = self.history.events.iter().filter_map(|event| match event.fact {
            Some(Fact::Waited { came, .. }) => Some((ms(event.t), came, &event.nodes)),
            _ => None,
        });
        let found = all.nth(self.steps.waits).filter(|it| it.0 < self.forced_end().lo);
        let t = found.map_or(self.closing.lo, |it| it.0);
        self.steps.waits += 1;
        if self.starvations().chain(self.suspensions()).any(|it| it.lo <= t) {
            return None;
        }
        if t > expected.hi || (found.is_some() && t < expected.lo) {
            let property = if t > expected.hi { Property::EndsLate } else { Property::EndsEarly };
            self.fail(property, t, format!("`{}` has to wait until {expected}", show(step)));
        }
        let Some((t, came, nodes)) = found else {
            return (expected.lo > self.history.end).then_some(expected);
        };
        let has_nodes = |it: &Value| ["commit", "done", "compared"].iter().all(|word| it != word);
        if step.get("until").is_some_and(has_nodes) {
            let node = |i: usize| nodes.get(i).map_or(0, |name| 1 << (name.as_bytes()[1] - b'1'));
            (self.steps.roles.sender, self.steps.roles.receiver) = (node(0), node(1));
        }
        self.steps.are_stopped =
            !came && (step["within"].is_null() || step.get("expect").is_some());
        Some(Span::at(t).or_later(self.margin))
    }
}
