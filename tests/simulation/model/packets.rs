//! What the receiver of each packet must see.

use super::span::{Span, Truth};
use super::spec::{Roles, Set, Spec, link};
use super::{Activation, Model, Origin, Property, Rule};
use crate::history::{JobEnd, JobRecord, NEVER, Packet};
use crate::script::{Ms, NODES};
use crate::vocabulary::{Effect, Harm, harm};

/// What may happen to a packet.
#[derive(Debug, Default)]
struct Fates {
    may_be_lost: bool,
    arrivals: Vec<Span>,
    /// The rules and their activations that act on it.
    acting: Vec<(usize, usize, Truth)>,
}

/// Some nodes get no packets, and send none, between two times.
type Isolation = (Set, Span, Span);

impl Model<'_> {
    pub(super) fn check_packets(&mut self) {
        let (packets, isolations) = (&self.history.packets, self.isolations());
        for r in 0..self.rules.len() {
            for a in 0..self.rules[r].activations.len() {
                self.narrow_links(r, a, &isolations);
            }
        }
        let mut has_failed = false;
        for packet in packets {
            let fates = self.fates(packet, &isolations);
            if !fates.allow(packet) && !std::mem::replace(&mut has_failed, true) {
                let mut all: Vec<_> =
                    fates.arrivals.iter().map(|it| format!("arrive at {it}")).collect();
                all.extend(fates.may_be_lost.then(|| "be lost".into()));
                self.fail(
                    Property::Packet,
                    packet.sent,
                    format!("{packet:?} has to {}", all.join(" or ")),
                );
            }
            for (r, a, truth) in fates.acting {
                let it = &mut self.rules[r].activations[a];
                it.has_acted = it.has_acted.max(truth);
            }
        }
    }

    /// An activation keeps the links that it has drawn, so one choice has to explain all packets.
    fn narrow_links(&mut self, r: usize, a: usize, isolations: &[Isolation]) {
        let Activation { mut links, start, end, .. } = self.rules[r].activations[a].clone();
        if links.len() < 2 {
            return;
        }
        let (first, during) = (links[0], Span::new(start.lo, end.hi));
        links.retain(|choice| {
            self.rules[r].activations[a].links = vec![*choice];
            let mut packets = self.history.packets.iter().filter(|it| during.has(it.sent));
            packets.all(|it| self.fates(it, isolations).allow(it))
        });
        self.rules[r].activations[a].links = if links.is_empty() { vec![first] } else { links };
    }

    /// When it is judged. It may have to wait for the next step, or for the nodes of a group.
    pub(super) fn time_of(&self, packet: &Packet) -> Span {
        let waits = if packet.sent <= self.steps.end.hi { 2 * self.margin } else { 0 };
        let picks = self.picks.iter().filter(|it| it.has(packet.sent));
        let hi = picks.map(|it| it.hi).fold(packet.sent + waits, Ms::max);
        Span { lo: packet.sent, hi }.wider(self.history.jitter)
    }

    /// Whether a packet has the links and the conditions of an activation.
    pub(super) fn selects(&self, spec: &Spec, it: &Activation, packet: &Packet) -> Truth {
        let has = |links: &Set| links & link(packet.from, packet.to) != 0;
        let truth = |all: &[Set]| Truth::of(all.iter().any(has), all.iter().all(has));
        if !spec.follows_leader {
            return truth(&it.links).min(spec.matches(packet));
        }
        let when = self.time_of(packet);
        let (current, is_missing) = self.leaders(when);
        let is_known = is_missing == Truth::No && when.lo > self.margin;
        let links =
            if is_known { truth(&spec.links(Roles { current, ..it.roles })) } else { Truth::Maybe };
        links.min(spec.matches(packet))
    }

    /// Whether no rule or fault can keep a packet from a trigger.
    pub(super) fn is_undisturbed(&self, packet: &Packet) -> bool {
        let fates = self.fates(packet, &self.isolations());
        let near = self.time_of(packet).wider(self.margin);
        let is_calm =
            self.history.inputs.iter().all(|it| !near.has(it.at) || it.replies.is_empty());
        let is_due = self.next_start().is_some_and(|it| near.has(it.1.lo));
        !fates.may_be_lost
            && fates.acting.is_empty()
            && fates.arrivals.len() == 1
            && is_calm
            && !is_due
            && self.awake(near.lo) == near.lo
    }

    fn isolations(&self) -> Vec<Isolation> {
        let (jobs, mut all) = (&self.history.jobs, Vec::new());
        let perhaps = |nodes: Set, it: Span| (nodes, it, it);
        for (i, job) in jobs.iter().enumerate().filter(|it| !it.1.undo) {
            let starved = self.starvations().filter(|it| it.lo <= job.ordered).map(|it| it.lo);
            let from = starved.fold(job.ordered, Ms::min) - self.margin;
            let start = Span::new(from, self.awake(job.done) + self.margin);
            let is_crash = ["crash", "power_failure"].contains(&job.action);
            let later = || jobs[i + 1..].iter().filter(|it| it.node == job.node);
            let is_alike = |it: &&JobRecord| it.action == job.action;
            let mut open = jobs[..=i]
                .iter()
                .filter(|it| it.node == job.node)
                .filter(is_alike)
                .map(|it| if it.undo { -1 } else { 1 })
                .sum::<i32>();
            let undo = later().filter(is_alike).find(|it| {
                open += if it.undo { -1 } else { 1 };
                open == 0
            });
            let undone = undo.map_or(NEVER, |it| self.awake(it.done) + self.margin);
            let is_down = (is_crash || job.keeps_down) && job.result == JobEnd::Done;
            let is_alone = jobs[..i].iter().all(|it| it.node != job.node || it.done < from);
            let is_certain = is_crash && is_alone && undo.is_some();
            let back =
                later().find(|it| harm(it.action) != Harm::Impairs).map_or(from, |it| it.ordered);
            let end = Span::new(if is_certain { back } else { from }, undone);
            all.push((1 << job.node, start, if is_down { end } else { start }));
        }
        // An isolation may end without a job, if its event does not count or an input comes first.
        let everyone = (1 << NODES) - 1;
        for rule in self.rules.iter().filter(|it| it.spec.fault.is_some()) {
            if rule.spec.is_triggered() || rule.spec.has("after") {
                all.extend(rule.unpredictable.iter().map(|it| perhaps(everyone, *it)));
                // The packet that triggers a fault need not be one of its node.
                let starts =
                    rule.activations.iter().map(|it| Span::at(it.due).or_later(self.margin));
                all.extend(starts.map(|it| perhaps(everyone, it)));
            }
            let times = self
                .history
                .inputs
                .iter()
                .map(|it| it.at)
                .chain(self.history.leaders.iter().map(|it| it.0));
            let is_open = |t: &Ms| rule.unpredictable.iter().any(|it| it.has(*t));
            let times =
                times.filter(|t| is_open(t) || (rule.spec.has("on") && self.last_event(*t) == *t));
            all.extend(
                times.map(|t| perhaps(everyone, Span::new(t, self.awake(t)).wider(self.margin))),
            );
        }
        all
    }

    fn fates(&self, packet: &Packet, isolations: &[Isolation]) -> Fates {
        let (when, mut fates) = (self.time_of(packet), Fates::default());
        let (ends, mut isolated) = (1 << packet.from | 1 << packet.to, Truth::No);
        for (_, start, end) in isolations.iter().filter(|it| it.0 & ends != 0) {
            isolated = isolated.max(when.is_between(*start, *end));
        }
        // From then on raftq may have released the cluster.
        let pauses = self.suspensions().filter(|it| it.hi >= when.lo).map(|it| it.lo);
        let released = pauses.fold(self.closing.lo.min(self.lost_at), Ms::min);
        let is_open = when.hi >= released || when.hi >= self.steps.lost_at;
        fates.may_be_lost = is_open || isolated != Truth::No;
        fates.arrivals.extend(is_open.then(|| Span::new(0, NEVER)));
        for (i, (since, file)) in self.files.iter().enumerate() {
            let until = self.files.get(i + 1).map_or(Span::NEVER, |next| next.0);
            let reaches =
                when.is_between(*since, until).min(isolated.not()).min(Truth::of(true, !is_open));
            if reaches != Truth::No {
                self.walk(packet, file, reaches, &mut fates);
            }
        }
        for it in &mut fates.arrivals {
            it.lo = it.lo.min(released);
            it.hi = if it.hi >= self.lost_at { NEVER } else { it.hi };
            fates.may_be_lost |= it.hi > when.hi && self.may_drop_held(Span::new(when.lo, it.hi));
        }
        fates
    }

    /// Applies the rules in the order of the file, and then those of steps.
    fn walk(&self, packet: &Packet, file: &[usize], mut reaches: Truth, fates: &mut Fates) {
        let when = self.time_of(packet);
        let mut arrival = when;
        for &r in file.iter().chain(&self.steps.rules) {
            let rule = &self.rules[r];
            let Some(effect) = rule.spec.effect else { continue };
            let mut apply = |truth: Truth, release: &dyn Fn() -> Span, fates: &mut Fates| {
                match effect {
                    Effect::Delay(by) => {
                        arrival = arrival + Span::new(if truth == Truth::Yes { by } else { 0 }, by);
                    }
                    Effect::Accept => fates.arrivals.push(arrival),
                    Effect::Hold => {
                        fates.arrivals.push(Span::new(release().lo, release().hi.max(arrival.hi)));
                    }
                    Effect::Drop | Effect::Lose => fates.may_be_lost = true,
                    Effect::Unknown => {
                        fates.may_be_lost = true;
                        fates.arrivals.push(Span::new(0, NEVER));
                    }
                }
                match effect {
                    Effect::Delay(_) => Truth::Yes,
                    Effect::Lose | Effect::Unknown => Truth::Maybe,
                    _ => truth.not(),
                }
            };
            if rule.unpredictable.iter().any(|it| it.meets(when))
                && rule.spec.matches(packet) != Truth::No
            {
                reaches = reaches.min(apply(Truth::Maybe, &|| Span::new(0, NEVER), fates));
            }
            for (a, it) in rule.activations.iter().enumerate() {
                let is_active = when.is_between(it.start, it.end);
                let truth = if is_active == Truth::No {
                    continue;
                } else {
                    is_active.min(self.selects(&rule.spec, it, packet))
                };
                if truth != Truth::No {
                    let is_sure = Truth::of(true, effect != Effect::Unknown);
                    fates.acting.push((r, a, truth.min(reaches).min(is_sure)));
                    reaches = reaches.min(apply(truth, &|| self.release(r, it, packet), fates));
                }
            }
            if reaches == Truth::No {
                return;
            }
        }
        fates.arrivals.push(arrival);
    }

    /// When a held packet leaves. An activation that follows without a gap may keep it.
    fn release(&self, r: usize, it: &Activation, packet: &Packet) -> Span {
        let (mut end, mut next) = (it.end, Some(r));
        if self.rules[r].spec.follows_leader {
            end.lo = packet.sent;
        }
        while let Some(rule) = next
            .map(|r| &self.rules[r])
            .filter(|it| matches!(it.spec.effect, Some(Effect::Hold | Effect::Unknown)))
        {
            for other in &rule.activations {
                let has_link = other.links.iter().any(|it| it & link(packet.from, packet.to) != 0);
                if other.start.lo <= end.hi && (has_link || rule.spec.follows_leader) {
                    end.hi = end.hi.max(other.end.hi);
                }
            }
            let spans = rule.unpredictable.iter();
            end.hi = spans.fold(end.hi, |end, it| if it.lo <= end { end.max(it.hi) } else { end });
            next = rule.successor.filter(|_| rule.origin == Origin::File);
        }
        end.wider(self.history.jitter)
    }

    /// Whether a packet was sent and delivered during a partition, because a rule had held it.
    pub(super) fn is_crossed(&self, rule: &Rule) -> Truth {
        let has = |effect| self.rules.iter().any(|other| other.spec.effect == Some(effect));
        let is_open = has(Effect::Unknown);
        if rule.spec.effect != Some(Effect::Drop) || !(has(Effect::Hold) || is_open) {
            return Truth::No;
        }
        let is_certain = !is_open && !has(Effect::Accept) && !rule.spec.has("where");
        let crosses = |activation: &Activation, packet: &Packet| {
            let Some(arrived) = packet.arrived else { return Truth::No };
            let end = activation.end.min(self.closing);
            let is_within = |when: Span| when.is_between(activation.start, end);
            let is_inside = is_within(Span::new(packet.sent, arrived).wider(self.margin));
            // With a new leader, a rule that follows it may have left the packet's link.
            let stays = self.selects(&rule.spec, activation, &Packet { sent: arrived, ..*packet });
            self.selects(&rule.spec, activation, packet)
                .min(Truth::of(true, !rule.spec.follows_leader || stays == Truth::Yes))
                .min(is_within(self.time_of(packet)))
                .min(is_within(Span::at(arrived).wider(self.history.jitter)))
                .min(Truth::of(true, is_certain && is_inside == Truth::Yes))
        };
        let packets = self.history.packets.iter();
        let each = packets.flat_map(|packet| {
            rule.activations.iter().map(move |activation| crosses(activation, packet))
        });
        // `rules on` begins another activation without opening the partition.
        let spans_switch = |packet: &Packet| {
            let is_during = |t: Ms| {
                let near = Span::at(t).wider(self.margin);
                rule.activations.iter().any(|it| near.meets(Span::new(it.start.lo, it.end.hi)))
            };
            let is_late = |at: &Ms| *at > packet.sent + self.margin;
            is_during(packet.sent) && packet.arrived.filter(is_late).is_some_and(is_during)
        };
        let may_span = rule.was_switched && self.history.packets.iter().any(spans_switch);
        each.max().unwrap_or_default().max(Truth::of(may_span, false))
    }

    /// A `drop` or a crash that begins also drops the packets that are held.
    fn may_drop_held(&self, held: Span) -> bool {
        let drops = |spec: &Spec| {
            matches!(spec.effect, Some(Effect::Drop | Effect::Lose | Effect::Unknown))
                || matches!(spec.action(), Some("crash" | "power_failure"))
        };
        self.is_lost(held.hi.min(self.history.end))
            || self.rules.iter().filter(|it| drops(&it.spec)).any(|rule| {
                let starts = rule.activations.iter().map(|it| it.start.wider(self.margin));
                starts.chain(rule.unpredictable.iter().copied()).any(|it| it.meets(held))
                    || (rule.spec.fault.is_some() && rule.spec.has("on"))
                    || rule.spec.follows_leader
            })
    }
}

impl Fates {
    fn allow(&self, packet: &Packet) -> bool {
        !packet.is_timed
            || packet
                .arrived
                .map_or(self.may_be_lost, |at| self.arrivals.iter().any(|it| it.has(at)))
    }
}
