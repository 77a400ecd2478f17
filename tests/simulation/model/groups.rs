//! A random group has the same nodes in all rules, for as long as each loaded file has it.

use super::span::Span;
use super::spec::{Group, Roles, Set};
use super::{Activation, Model, Property, Rule};
use crate::script::Ms;

impl Model<'_> {
    /// Runs after the packets have shown which links each activation had.
    pub(super) fn check_groups(&mut self) {
        for r in 0..self.rules.len() {
            let Some(own @ (group, since)) = self.group_of(&self.rules[r]) else { continue };
            let is_known = |other: &usize| {
                let rule = &self.rules[*other];
                let is_confused =
                    rule.spec.fault.is_some() && self.may_confuse(*other, self.history.end);
                self.group_of(rule) == Some(own) && rule.is_predictable() && !is_confused
            };
            let rules = (0..=r).filter(is_known).map(|other| &self.rules[other]);
            let uses: Vec<(&Rule, &Activation)> = rules
                .flat_map(|rule| rule.activations.iter().map(move |activation| (rule, activation)))
                .collect();
            let Some(first) = uses.iter().map(|(_, activation)| activation.start.hi).min() else {
                continue;
            };
            let explains_all = |nodes: &Set| {
                (!group.is_of_followers || self.may_follow(*nodes, Span::new(since, first)))
                    && uses.iter().all(|(rule, activation)| self.fits(rule, activation, *nodes))
            };
            if !group.choices().iter().any(explains_all) {
                let what = format!("no nodes of `{}` explain what its rules did", group.name);
                self.fail(Property::Group, first, what);
            }
        }
    }

    /// A rule with an event may use its group for the first time.
    pub(super) fn may_pick(&mut self, r: usize, when: Span) {
        let rule = &self.rules[r];
        let has_group = rule.spec.group.as_ref().is_some_and(|group| group.is_of_followers);
        let was_used =
            rule.activations.iter().any(|it| it.start.hi < when.lo && it.due > rule.since);
        if has_group && rule.spec.has("on") && !(was_used && rule.is_predictable()) {
            self.picks
                .push(Span::new(when.lo - 1, self.awake(when.hi + self.margin) + self.margin));
        }
    }

    /// The fault of a group hits no further node, unless another rule may have done that.
    pub(super) fn check_victims(&mut self, r: usize, jobs: &[usize]) {
        let (all, spec) = (&self.history.jobs, &self.rules[r].spec);
        let (action, at) = (all[jobs[0]].action, all[jobs[0]].ordered);
        let may_act = |rule: &&Rule| {
            rule.spec.action() == Some(action)
                && rule.removed.is_none_or(|removed| removed.hi + self.margin >= at)
        };
        let near = Span::at(at).wider(self.margin);
        let is_alone = self.rules.iter().filter(may_act).count() == 1
            && !self.history.inputs.iter().any(|sent| near.has(sent.at));
        let hit =
            all.iter().filter(|job| (job.action, job.ordered, job.undo) == (action, at, false));
        if spec.group.is_some() && is_alone && !self.is_lost(at) && hit.count() > jobs.len() {
            let what = format!("`{}` hits more nodes than its group has", spec.name);
            self.fail(Property::ExtraFault, at, what);
        }
    }

    /// The random group of a rule, and since when all files have had it.
    fn group_of<'r>(&self, rule: &'r Rule) -> Option<(&'r Group, Ms)> {
        let group = rule.spec.group.as_ref()?;
        let earlier = self.groups.iter().rev().filter(|(loaded, _)| *loaded <= rule.since);
        let (since, _) = earlier.take_while(|(_, groups)| groups.contains(group)).last()?;
        Some((group, *since))
    }

    /// Whether these nodes may have been followers for a rule that was active during a span.
    fn may_follow(&self, nodes: Set, when: Span) -> bool {
        // An activation that a load has changed goes on with its leader.
        let all = self.rules.iter().flat_map(|rule| &rule.activations);
        let active = all.filter(|other| when.meets(Span::new(other.start.lo, other.end.hi)));
        let leaders = active.fold(self.leaders(when).0, |all, other| all | other.roles.leader);
        leaders == 0 || leaders & !nodes != 0 || !self.rules.iter().all(Rule::is_predictable)
    }

    /// Whether an activation did what it has to if its group has these nodes.
    fn fits(&self, rule: &Rule, activation: &Activation, group: Set) -> bool {
        if rule.spec.fault.is_none() {
            let links = rule.spec.links(Roles { group, ..activation.roles });
            return links.iter().any(|links| activation.links.contains(links));
        }
        let nodes: Set = activation.jobs.iter().map(|job| 1 << self.history.jobs[*job].node).sum();
        nodes == 0 || nodes == group
    }
}
