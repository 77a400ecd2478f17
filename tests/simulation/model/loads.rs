//! A load applies the difference between the rules in force and the file.

use super::span::{Span, Truth};
use super::spec::{Group, Roles, Set, Spec, is_allowed};
use super::{Activation, Model, Origin, Rule};
use crate::flow::show;
use crate::history::{NEVER, Sent};
use crate::script::{Input, Ms};
use raftq_control::api::To;
use serde_json::Value;
use std::rc::Rc;

impl Model<'_> {
    pub(super) fn load(&mut self, sent: &Sent, when: Span, file: &Value) {
        let are_allowed =
            |all: &Vec<Rc<Spec>>| all.iter().all(|it| is_allowed(self.script.mode, &it.written));
        let specs = Spec::all(file).filter(|all| are_allowed(all) && file["steps"].is_null());
        let expected = Truth::of(specs.is_some(), true).min(self.may_load(file, when));
        let is_done = self.check_reply(sent, expected);
        let Some(specs) = specs.filter(|_| is_done != Truth::No) else { return };
        let (present, is_certain) =
            (self.present(), is_done == Truth::Yes && !self.is_crowded(sent));
        let Some(partners) = self.recognize(&specs, &present).filter(|_| is_certain) else {
            return self.give_up_all(when.lo);
        };
        for r in present.into_iter().filter(|r| !partners.contains(&Some(*r))) {
            self.retire(r, when);
            self.note_unfinished(r, when, Truth::Yes);
            self.rules[r].cut(when);
        }
        let mut order = Vec::new();
        for (spec, partner) in specs.into_iter().zip(partners) {
            let former = partner.map(|r| self.rules[r].name()).filter(|it| it.starts_with("rule "));
            let name = spec.written["name"].as_str().or(former).unwrap_or("rule ").to_owned();
            let r = match partner {
                Some(r) if self.rules[r].spec.what == spec.what => self.keep(r, &spec, when),
                Some(r) => self.change(r, spec, when),
                None => self.introduce(&spec, when),
            };
            // The manual does not say for which of a rule's names other random times are drawn.
            let rule = &self.rules[r];
            let is_renamed = rule.names.iter().any(|it| *it != rule.spec.name);
            if is_renamed && rule.spec.has_ranges() && rule.last_input == when {
                self.give_up(r, when.lo);
            }
            self.rules[r].names.push(name);
            self.rules[r].was_loaded_while_off = true;
            order.push(r);
        }
        self.files.push((when, order));
        self.groups.push((when.lo, Group::all(file)));
    }

    /// Steps have to be over, and only the first file may bring a command.
    pub(super) fn may_load(&self, rules: &Value, when: Span) -> Truth {
        let [is_needed, is_known] =
            [rules, &self.script.file].map(|it| show(it).contains("command"));
        when.is_between(self.steps.end, Span::NEVER)
            .min(Truth::of(is_known || !is_needed, !is_needed))
    }

    /// For each rule of a file, the rule in force that it is. `None` if that is ambiguous.
    fn recognize(&self, specs: &[Rc<Spec>], present: &[usize]) -> Option<Vec<Option<usize>>> {
        let passes: [fn(&Spec, &Rule) -> bool; 6] = [
            |new, old| {
                new.name == old.name() && new.what == old.spec.what && new.has_times_of(&old.spec)
            },
            |new, old| {
                new.fault.is_some() && new.what == old.spec.what && new.has_times_of(&old.spec)
            },
            |new, old| new.has("name") && new.name == old.name(),
            |new, old| new.what == old.spec.what && new.has_times_of(&old.spec),
            |new, old| new.what == old.spec.what,
            |new, old| new.name == old.name(),
        ];
        let mut partners = vec![None; specs.len()];
        for is_same in passes {
            let free: Vec<_> = present.iter().filter(|r| !partners.contains(&Some(**r))).collect();
            for (i, spec) in specs.iter().enumerate() {
                let mut same = free.iter().filter(|r| is_same(spec, &self.rules[***r]));
                if let (None, Some(&&r)) = (partners[i], same.next()) {
                    if same.next().is_some() || partners.contains(&Some(r)) {
                        return None;
                    }
                    partners[i] = Some(r);
                }
            }
        }
        for (spec, partner) in specs.iter().zip(&partners) {
            for (r, old) in present.iter().map(|r| (Some(*r), &self.rules[*r])) {
                let are_free = partner.is_none() && !partners.contains(&r);
                let has_number = are_free && !spec.has("name") && old.name() == "rule ";
                let is_reworded = old.spec.what != spec.what && may_do_the_same(spec, &old.spec);
                let is_single = *partner == r && old.origin == Origin::Client;
                if has_number || is_single || (is_reworded && (are_free || *partner == r)) {
                    return None;
                }
            }
        }
        Some(partners)
    }

    fn retire(&mut self, r: usize, when: Span) {
        let rule = &mut self.rules[r];
        rule.removed = Some(when);
        if rule.spec.has("on") && self.last_event(when.hi) >= when.lo {
            self.rules[r].last_event = when.lo;
        }
        self.touch(r, when);
    }

    /// The rule does the same, perhaps at other times.
    fn keep(&mut self, r: usize, spec: &Rc<Spec>, when: Span) -> usize {
        let (old, t) = (Rc::clone(&self.rules[r].spec), when.lo);
        if old.is_optional() != spec.is_optional() {
            self.give_up(r, t);
        }
        if spec.has_times_of(&old) {
            self.rules[r].spec = Rc::new(Spec { window: old.window, ..Spec::clone(spec) });
            return r;
        }
        self.touch(r, when);
        let rule = &mut self.rules[r];
        (rule.spec, rule.cursor, rule.was_edited) = (Rc::clone(spec), t, true);
        rule.allowance += Rule::allowance_of(spec);
        self.touch(r, when);
        let rule = &mut self.rules[r];
        let (is_active, planned) = (rule.active(t).next().is_some(), spec.covering(t));
        let is_same_start = planned.is_some_and(|it| rule.active(t).all(|own| own.due == it.lo));
        let may_start = spec.fault.is_some()
            && spec.is_timed()
            && !spec.has("at")
            && rule.activations.is_empty();
        let is_open = match (is_active, spec.has("on")) {
            (true, _) if rule.switch != To::Auto => true,
            (true, true) => {
                spec.after() != old.after()
                    || spec.until() != old.until()
                    || spec.times() != old.times()
            }
            (true, false) => rule.active(t).any(|it| it.start.hi > it.due + 3 * self.margin),
            (false, _) => may_start,
        };
        if is_open || spec.is_triggered() || !rule.is_predictable() {
            self.give_up(r, t);
        } else if is_active {
            for it in rule.activations.iter_mut().filter(|it| it.end.hi > t) {
                let is_by_load = self.files.iter().any(|(loaded, _)| loaded.lo == it.due);
                let is_repetition =
                    it.due > 0 && old.covering(it.due).is_some_and(|own| own.lo == it.due);
                let is_at_once = spec.fault.is_some()
                    && !is_repetition
                    && old.covering(0).and(spec.covering(0)).is_some();
                let own_end = (it.start + spec.length).min(Span::at(spec.until()));
                let end = match planned {
                    _ if spec.has("on") => {
                        let start = Span::at(it.due + spec.after()).or_later(self.margin);
                        let start = if spec.fault.is_some() { it.start } else { start };
                        (start + spec.length).min(Span::at(spec.until()))
                    }
                    // A load has started it, and `for` counts from then.
                    _ if is_by_load && is_at_once && own_end.hi > t => own_end,
                    Some(planned) => Span::at(planned.hi).or_later(it.start.hi - it.due),
                    None => when,
                };
                (it.end, it.planned_end) =
                    (end.max(when).or_later(self.margin), planned.map(|it| it.hi));
                it.is_cut = end.hi <= when.hi;
                it.is_counted = spec.is_finite() || (it.is_counted && is_same_start);
            }
        } else if spec.fault.is_none() && rule.switch == To::Auto {
            self.start_for_the_rest(r, when);
        }
        r
    }

    /// The rule does something else.
    fn change(&mut self, r: usize, spec: Rc<Spec>, when: Span) -> usize {
        self.retire(r, when);
        let (new, t) = (self.succeed(Some(r), spec, when), when.lo);
        let [old, rule] = self.rules.get_disjoint_mut([r, new]).expect("two rules");
        let (active, spec) = (old.active(t).next().cloned(), Rc::clone(&rule.spec));
        old.cut(when);
        (rule.switch, rule.was_switched, old.was_edited) = (old.switch, old.was_switched, true);
        rule.allowance += u64::from(old.switch == To::On);
        rule.events = if spec.fault.is_none() { old.events } else { 0 };
        if spec.fault.or(old.spec.fault).is_none() {
            rule.former_activations = old.former_activations + old.activations.len();
        }
        let is_alike = spec.fault.is_some() == old.spec.fault.is_some()
            && spec.written["on"] == old.spec.written["on"];
        let goes_on = spec.fault.is_none() && active.is_some();
        let has_leader = !spec.needs_leader()
            || (old.spec.needs_leader() && active.as_ref().is_some_and(|it| it.roles.leader != 0));
        let is_open = (!is_alike && (old.was_switched || old.events > 0 || goes_on))
            || (goes_on
                && (!spec.has_times_of(&old.spec)
                    || !has_leader
                    || spec.is_plain() != old.spec.is_plain()))
            || (spec.fault.is_some() && rule.switch == To::On);
        if is_open || !old.is_predictable() || !rule.is_predictable() || self.has_run_before(new, r)
        {
            self.give_up(new, t);
        } else if let Some(it) = active.filter(|_| goes_on) {
            let links = spec.links(it.roles);
            let due = if spec.has("on") { it.due } else { t };
            self.rules[new].activations.push(Activation { due, start: when, links, ..it });
        } else if self.rules[new].switch == To::Auto {
            self.start_loaded(new, when);
        }
        new
    }

    /// Whether a fault was changed back to what it did in an earlier file.
    fn has_run_before(&self, new: usize, but: usize) -> bool {
        let spec = &self.rules[new].spec;
        let is_same = |r: usize| {
            r != but
                && self.rules[r].removed.is_some()
                && may_do_the_same(&self.rules[r].spec, spec)
        };
        spec.fault.is_some() && (0..new).any(is_same)
    }

    /// The rule is new. What it has done in an earlier file is not repeated.
    fn introduce(&mut self, spec: &Rc<Spec>, when: Span) -> usize {
        let is_former = |r: &usize| {
            let old = &self.rules[*r];
            let is_number = !spec.has("name") && old.name() == "rule ";
            old.removed.is_some()
                && (old.names.contains(&spec.name) || is_number || may_do_the_same(&old.spec, spec))
        };
        let former: Vec<usize> = (0..self.rules.len()).filter(is_former).collect();
        let all = || former.iter().map(|r| &self.rules[*r]);
        // A group that was removed meanwhile is picked again.
        let is_same = spec.group.is_none()
            && all().all(|it| it.spec.written == spec.written && it.is_predictable());
        let has_started = all().any(|it| !it.activations.is_empty() || !it.is_predictable());
        // An event that has only armed a trigger has done nothing that could be repeated.
        let events = all().map(|it| it.events).max().filter(|_| has_started);
        let was_switched = all().any(|it| it.was_switched);
        let was_off = spec.fault.is_some() && all().any(|it| it.switch == To::Off);
        let has_removal = self.history.inputs.iter().any(|it| matches!(it.input, Input::Remove(_)));
        let stays_off = is_same
            && !has_removal
            && all().all(|it| it.switch == To::Off && it.successor.is_none());
        let r = self.succeed(former.last().copied(), Rc::clone(spec), when);
        (self.rules[r].events, self.rules[r].was_switched) = (events.unwrap_or(0), was_switched);
        for old in former {
            self.rules[old].successor.get_or_insert(r);
        }
        let has_memory =
            spec.has("on") || spec.is_triggered() || (spec.fault.is_some() && !spec.has("at"));
        if was_off && stays_off {
            self.rules[r].switch = To::Off;

            if has_started {
                self.give_up(r, when.lo);
            }
        } else if was_off
            || has_started
                && has_memory
                && (!is_same || was_switched || spec.fault.is_none() || spec.is_triggered())
        {
            self.give_up(r, when.lo);
        } else if self.rules[r].is_predictable() && (spec.fault.is_none() || !has_started) {
            self.start_loaded(r, when);
        }
        r
    }

    fn succeed(&mut self, former: Option<usize>, spec: Rc<Spec>, when: Span) -> usize {
        let (r, mut rule) = (self.rules.len(), Rule::new(spec, Origin::File, when.lo));
        if rule.spec.has("on") {
            rule.last_event = self.last_event(when.lo);
        }
        if let Some(former) = former {
            self.rules[former].successor.get_or_insert(r);
            rule.names.clone_from(&self.rules[former].names);
        }
        rule.was_edited =
            rule.spec.schedule(0).next().is_some_and(|it| it.lo < when.hi) || former.is_some();
        self.rules.push(rule);
        self.touch(r, when);
        r
    }

    fn start_loaded(&mut self, r: usize, when: Span) {
        let spec = &self.rules[r].spec;
        if spec.fault.is_some() && spec.covering(when.lo).is_some() {
            let is_stated = spec.has("at") || spec.has("in");
            let follows_kill = self.follows_kill(r);
            if spec.is_triggered()
                || (!is_stated && (spec.has("every") || follows_kill == Truth::Maybe))
            {
                return self.give_up(r, when.lo);
            } else if is_stated || follows_kill == Truth::Yes {
                return;
            }
        }
        self.start_for_the_rest(r, when);
    }

    /// Whether a rule is an edit of one that has ended a node.
    fn follows_kill(&self, r: usize) -> Truth {
        let ends_node = |it: &Spec| {
            matches!(
                it.action(),
                Some("kill" | "crash" | "stop" | "restart" | "wipe" | "power_failure")
            )
        };
        let (new, none) = (&self.rules[r].spec, Roles::default());
        let is_edit = |old: &Rule| {
            let has_acted = old.activations.iter().any(|it| it.has_acted == Truth::Yes);
            let is_version = if new.has("name") || old.spec.has("name") {
                Truth::of(new.name == old.name(), old.successor == Some(r))
            } else {
                let are_fixed = [new, &old.spec].iter().all(|spec| {
                    !spec.has_roles()
                        && !spec.has("on")
                        && !spec.is_triggered()
                        && !spec.has_random_groups
                });
                let share_node = !are_fixed || new.nodes(none)[0] & old.spec.nodes(none)[0] != 0;
                Truth::of(
                    ends_node(new) && share_node,
                    old.removed.is_some_and(|it| it.lo == self.rules[r].since),
                )
            };
            is_version.min(Truth::of(has_acted || !old.is_predictable(), has_acted))
        };
        self.rules[..r]
            .iter()
            .filter(|it| ends_node(&it.spec))
            .map(is_edit)
            .max()
            .unwrap_or_default()
    }

    /// When the last event of any kind came, up to `t`.
    pub(super) fn last_event(&self, t: Ms) -> Ms {
        let clients = self.history.inputs.iter().filter(|it| matches!(it.input, Input::Client(..)));
        let all = clients.map(|it| it.at).chain(self.history.leaders.iter().map(|it| it.0));
        all.filter(|at| *at <= t).max().unwrap_or(-NEVER)
    }

    /// From `t` on it is unknown which rules are in force.
    pub(super) fn give_up_all(&mut self, t: Ms) {
        self.lost_at = self.lost_at.min(t - self.margin);
        (0..self.rules.len()).for_each(|r| self.give_up(r, t));
    }

    pub(super) fn is_lost(&self, t: Ms) -> bool {
        self.lost_at <= t
    }
}

/// Whether two rules differ at most in their words, as `leader` and `minority` do.
fn may_do_the_same(a: &Spec, b: &Spec) -> bool {
    let roles = Roles { leader: 1, current: 2, sender: 4, ..Roles::default() };
    let has_group = a.group.is_some() || b.group.is_some();
    let agree = |one: Vec<Set>, other: Vec<Set>| {
        if has_group { one.iter().any(|set| other.contains(set)) } else { one == other }
    };
    ["do", "where", "on"].iter().all(|key| a.written[key] == b.written[key])
        && a.needs_leader() == b.needs_leader()
        && agree(a.links(roles), b.links(roles))
        && agree(a.nodes(roles), b.nodes(roles))
}
