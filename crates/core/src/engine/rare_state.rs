//! State that only few rules need: messages, counts, events, and sets of nodes that are known only
//! later. It is separate from what is read for every packet.

use super::Facts;
use crate::observe::{self, Leaders};
use crate::packet::{LinkId, NodeId};
use crate::rules::table::{
    Action, Bounds, Hold, Masks, MessageFilter, NodeBits, On, OpenSides, PacketConditions,
    ResolvedSides, Role, Rule, Until, Window,
};
use crate::time::Nanos;
use crate::wire::Message;

/// An activation that an event has started or scheduled.
#[derive(Clone, Copy, Debug)]
pub(super) struct Planned {
    pub(super) start: Nanos,
    pub(super) end: Nanos,
    number: u32,
    pub(super) meant: ResolvedSides,
    /// The link of the packet that showed the event.
    pub(super) by: LinkId,
}

/// The additional state of a rule.
#[derive(Clone, Debug)]
pub(super) struct Special {
    narrow: PacketConditions,
    /// How it holds packets, if it does.
    pub(super) hold: Option<Hold>,
    /// Whether its hold has ended in this activation.
    pub(super) hold_over: bool,
    /// The `seq` of the last packet that was held before an event began this activation.
    pub(super) began_after: Option<u64>,
    /// How often the other rule that it waits for had ended, when this one became active.
    pub(super) endings: Option<u32>,
    pub(super) message: Option<MessageFilter>,
    /// 0: none.
    nth: u64,
    /// 0: all.
    first: u64,
    /// How much met the conditions in this activation, and how much of that was hit.
    seen: u64,
    taken: u64,
    pub(super) on: Option<On>,
    /// When its event counts, and the random part of how long it lasts.
    window: Window,
    pub(super) sides: Option<OpenSides>,
    /// Whether they have a group of followers whose nodes are not picked yet.
    has_groups: bool,
    /// Whether it has asked for those nodes since its table came into force.
    has_asked: bool,
    /// The nodes that the sides mean now.
    pub(super) masks: Masks,
    /// The nodes of its fault, if an event determines them.
    pub(super) nodes: NodeBits,
    pub(super) planned: Option<Planned>,
    /// The activation after that one, or instead of the rest of it.
    next: Option<Planned>,
    starts: u32,
    /// The last leader that it was given to follow.
    current: Option<NodeId>,
    all: u16,
}

impl Special {
    /// `None` for an ordinary rule, as nearly all are.
    pub(super) fn of(rule: &Rule, all: usize) -> Option<Box<Self>> {
        let filter = &rule.filter;
        let hold = held_by(&rule.actions);
        let ordinary = filter.message.is_none()
            && filter.narrow.is_nothing()
            && hold.is_none()
            && filter.first.is_none()
            && filter.every_nth.is_none()
            && rule.on.is_none()
            && rule.sides.is_none();
        (!ordinary).then(|| {
            Box::new(Self {
                narrow: filter.narrow,
                hold,
                hold_over: false,
                began_after: None,
                endings: None,
                message: filter.message,
                nth: filter.every_nth.map_or(0, u64::from),
                first: filter.first.map_or(0, u64::from),
                seen: 0,
                taken: 0,
                on: rule.on,
                window: rule.window,
                sides: rule.sides.clone(),
                has_groups: rule.sides.as_ref().is_some_and(OpenSides::has_groups),
                has_asked: false,
                masks: Masks::default(),
                nodes: 0,
                planned: None,
                next: None,
                starts: 0,
                current: None,
                all: all as u16,
            })
        })
    }

    /// Whether it applies to this link now.
    #[inline]
    pub(super) fn covers(&self, link: LinkId) -> bool {
        if self.sides.is_none() {
            return true;
        }
        let (from, to) = link.ends(usize::from(self.all));
        self.masks.cover(from, to)
    }

    /// Whether a packet meets the conditions of `where` that depend on the packet alone.
    pub(super) fn is_met(&self, facts: &Facts) -> bool {
        let of = &self.narrow;
        let within = |bounds: Option<Bounds>, number: u32| {
            bounds.is_none_or(|bounds| bounds.has(u64::from(number)))
        };
        let offset = |bounds: Bounds| {
            let bytes = u64::from(facts.payload_len());
            let last = facts.offset.saturating_add(bytes.saturating_sub(1));
            facts.offset != Facts::NOWHERE
                && bytes > 0
                && facts.offset <= bounds.most
                && last >= bounds.least
        };
        within(of.size, facts.len)
            && within(of.payload, facts.payload_len())
            && of.dialled.is_none_or(|by| facts.dialled == Some(by))
            && of.flags.is_none_or(|flags| flags.meet(facts.flags))
            && of.dscp.is_none_or(|dscp| facts.tos >> 2 == dscp)
            && of.ecn.is_none_or(|codes| codes & (1 << (facts.tos & 3)) != 0)
            && of.pattern.is_none_or(|pattern| facts.patterns & (1 << pattern) != 0)
            && of.offset.is_none_or(offset)
    }

    /// How many of a packet's messages, or else of its segments, are hit.
    pub(super) fn hits(
        &mut self,
        from: NodeId,
        segments: u16,
        messages: &[Message],
        leaders: Option<&Leaders>,
    ) -> u64 {
        let met = match &self.message {
            None => u64::from(segments),
            Some(filter) => {
                messages.iter().filter(|message| meets(filter, message, from, leaders)).count()
                    as u64
            }
        };
        let seen = self.seen;
        self.seen += met;
        let hits = match self.nth {
            0 => met,
            nth => self.seen / nth - seen / nth,
        };
        // A packet may have more messages than `first` still allows: they share its verdict.
        self.taken += hits;
        hits
    }

    /// Whether it has reached its limit of hits in this activation.
    pub(super) fn is_used_up(&self) -> bool {
        self.first > 0 && self.taken >= self.first
    }

    /// Begins an activation.
    pub(super) fn begin(&mut self) {
        (self.seen, self.taken) = (0, 0);
        (self.hold_over, self.endings, self.began_after) = (false, None, None);
        if let (Some(_), Some(planned)) = (self.on, self.planned) {
            self.bind(planned.meant);
        }
    }

    /// Sets the nodes that the words of its sides mean.
    pub(super) fn bind(&mut self, meant: ResolvedSides) {
        let all = all_nodes(self.all);
        // Without a leader, a group means no nodes.
        let meant = ResolvedSides { leader: meant.leader.filter(|_| !self.has_groups), ..meant };
        if let Some(sides) = &self.sides {
            self.masks = sides.masks(&meant, all);
            self.nodes = sides.node.bits(&meant, all);
        }
    }

    /// Whether an activation cannot have its nodes with this table.
    fn needs_groups(&self, planned: &Planned) -> bool {
        self.has_groups && planned.meant.leader.is_some()
    }

    /// Returns, once, the leader and the link of an activation that is due and needs its groups.
    pub(super) fn ask_for_groups(&mut self, t: Nanos) -> Option<(NodeId, LinkId)> {
        if !self.has_groups || self.has_asked {
            return None;
        }
        // A load may have given a group to an active rule.
        let active = self.planned.filter(|it| t < it.end);
        let mut due = [self.next, active].into_iter().flatten().filter(|it| it.start <= t);
        let asked = due.find_map(|it| Some((it.meant.leader?, it.by)));
        self.has_asked = asked.is_some();
        asked
    }

    /// Whether an activation waits for its time, or for its groups.
    pub(super) fn is_waiting(&self) -> bool {
        self.next.is_some()
    }

    /// Records another leader.
    pub(super) fn follow(&mut self, current: Option<NodeId>) {
        self.current = current;
        for planned in [&mut self.planned, &mut self.next].into_iter().flatten() {
            planned.meant.current = current;
        }
        let meant = self.planned.map_or_else(ResolvedSides::default, |planned| planned.meant);
        self.bind(ResolvedSides { current, ..meant });
    }

    /// Plans an activation for an event at `t`, if the rule may have another one and its words mean
    /// any node. Returns when it starts.
    pub(super) fn plan(&mut self, t: Nanos, meant: ResolvedSides, by: LinkId) -> Option<Nanos> {
        let (on, sides) = (self.on?, self.sides.as_ref()?);
        let is_early = |planned: Planned| on.after > Nanos::ZERO && planned.start > t;
        let waits = self.next.is_some() || self.planned.is_some_and(is_early);
        if on.times.is_some_and(|times| self.starts >= times) || waits {
            return None;
        }
        // Clients call all the time: the rule would never end.
        let is_active = !on.fires && self.planned.is_some_and(|planned| t < planned.end);
        if is_active && on.event.is_of_harness() {
            return None;
        }
        let all = all_nodes(self.all);
        let matches_no_node = !sides.node.words.is_empty() && sides.node.bits(&meant, all) == 0;
        let empty = !on.fires && !sides.follows() && sides.masks(&meant, all).is_empty();
        if matches_no_node || empty {
            return None;
        }
        let start = t + on.after;
        if t < self.window.at || start >= self.window.until {
            return None;
        }
        let number = self.starts;
        self.starts += 1;
        let planned = Planned { start, end: self.end_of(number, start), number, meant, by };
        if on.after == Nanos::ZERO && !self.needs_groups(&planned) {
            self.planned = Some(planned);
        } else {
            self.next = Some(planned);
        }
        Some(start)
    }

    fn end_of(&self, number: u32, start: Nanos) -> Nanos {
        let lasts = self.on.and_then(|on| on.lasts);
        let end = lasts.map_or(Nanos::MAX, |it| start + it + self.window.longer(number.into()));
        end.min(self.window.until)
    }

    /// The activation that covers `t`, or else the next one, if an event has planned one.
    pub(super) fn activation(&mut self, t: Nanos) -> Option<(Nanos, Nanos)> {
        let over = self.planned.is_none_or(|planned| planned.end <= t);
        if self.next.is_some_and(|next| (next.start <= t || over) && !self.needs_groups(&next)) {
            self.planned = self.next.take();
        }
        let planned = self.planned.filter(|planned| t < planned.end)?;
        Some((planned.start, planned.end))
    }

    /// How often an event has activated it.
    pub(super) fn starts(&self) -> u32 {
        self.starts
    }

    /// When it starts or ends next, as planned.
    pub(super) fn edge(&self, active: bool) -> Nanos {
        let end = self.planned.filter(|_| active).map_or(Nanos::MAX, |planned| planned.end);
        self.next.filter(|_| !self.has_asked).map_or(end, |next| end.min(next.start))
    }

    /// Continues the activation of a rule of the same name, which was active and still is. `former`
    /// has the index of each rule in the former table.
    pub(super) fn go_on(&mut self, old: &Self, former: &[Option<usize>]) {
        (self.seen, self.taken) = (old.seen, old.taken);
        let as_former = |hold: Hold| match hold.until {
            Until::Rule(other) => {
                let other = former.get(usize::from(other)).copied().flatten()? as u16;
                Some(Hold { until: Until::Rule(other), ..hold })
            }
            _ => Some(hold),
        };
        if self.hold.and_then(as_former) == old.hold {
            (self.hold_over, self.endings) = (old.hold_over, old.endings);
        }
    }

    /// Takes over what was planned for a rule that followed the same event. What is not over at `t`
    /// gets the length of this rule.
    pub(super) fn inherit(&mut self, old: &Self, t: Nanos) {
        let retimed = |it: Planned| {
            if it.end <= t { it } else { Planned { end: self.end_of(it.number, it.start), ..it } }
        };
        // One that has waited for its groups gets its whole length.
        let postponed = |it: Planned| {
            let is_late = old.needs_groups(&it) && it.start < t;
            if is_late { Planned { start: t, end: Nanos::MAX, ..it } } else { it }
        };
        (self.planned, self.next) =
            (old.planned.map(retimed), old.next.map(postponed).map(retimed));
        self.starts = old.starts;
        // The former rule may not have followed the leader.
        if self.current.is_some() {
            self.follow(self.current);
        }
        if let Some(planned) = self.planned {
            self.bind(planned.meant);
        }
    }
}

/// How a rule with these actions holds packets, if it does.
pub(super) fn held_by(actions: &[Action]) -> Option<Hold> {
    actions.iter().find_map(|action| match action {
        Action::Hold(hold) => Some(*hold),
        _ => None,
    })
}

fn all_nodes(count: u16) -> NodeBits {
    NodeBits::MAX >> (NodeBits::BITS - u32::from(count).clamp(1, NodeBits::BITS))
}

/// Whether a message meets a rule's filter.
fn meets(
    filter: &MessageFilter,
    message: &Message,
    from: NodeId,
    leaders: Option<&Leaders>,
) -> bool {
    let role = |role: Role| {
        let wanted = match role {
            Role::Leader => observe::Role::Leader,
            Role::Follower => observe::Role::Follower,
            Role::Candidate => observe::Role::Candidate,
        };
        leaders.is_some_and(|leaders| {
            leaders.group() == Some(message.group) && leaders.role(from) == wanted
        })
    };
    filter.has(message.kind)
        && filter.term.is_none_or(|bounds| message.term.is_some_and(|term| bounds.has(term)))
        && filter.entries.is_none_or(|bounds| bounds.has(u64::from(message.entries)))
        && filter.for_read.is_none_or(|for_read| message.for_read == for_read)
        && filter.granted.is_none_or(|granted| message.granted == Some(granted))
        && filter.group.is_none_or(|groups| groups.has(&message.group))
        && filter.from_role.is_none_or(role)
}
