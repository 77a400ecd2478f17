//! What a rule says. Only its schedule comes from the compiler, which draws the random times.

use super::span::{Span, Truth};
use crate::flow::{items, show};
use crate::history::{NEVER, Packet, ms, nanos};
use crate::script::{Mode, Ms, NODES, compile, parse_time};
use crate::vocabulary::{
    CLIENT_EVENTS, CONDITIONS, Effect, Harm, NODE_ACTIONS, PACKET_ACTIONS, Selects, allows, word,
};
use raftq_core::rules::table::Window;
use serde_json::Value;
use std::rc::Rc;

/// A bit for each node, or for each link.
pub(super) type Set = u16;

const ALL: Set = 0b111;

#[derive(Clone, Debug)]
pub(super) struct Spec {
    pub(super) written: Value,
    pub(super) name: String,
    /// Equal for rules that do the same.
    pub(super) what: String,
    pub(super) effect: Option<Effect>,
    pub(super) fault: Option<(&'static str, Harm)>,
    pub(super) selects: Selects,
    pub(super) window: Window,
    /// `for`.
    pub(super) length: Span,
    pub(super) follows_leader: bool,
    /// The random group that it names. Scripts have at most one in a rule.
    pub(super) group: Option<Group>,
    /// Whether its file has a group that is picked from all nodes.
    pub(super) has_random_groups: bool,
}

/// A group such as `random 2 followers`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) name: String,
    size: u32,
    pub(super) is_of_followers: bool,
}

impl Group {
    /// The random groups of a file.
    pub(super) fn all(file: &Value) -> Vec<Self> {
        let group = |(name, definition): (&String, &Value)| {
            let words = definition.as_str()?.strip_prefix("random ")?;
            let (size, is_of_followers) = (words[..1].parse().ok()?, words.ends_with("followers"));
            Some(Self { name: name.clone(), size, is_of_followers })
        };
        file["groups"].as_object().into_iter().flatten().filter_map(group).collect()
    }

    /// All sets of its size. A follower stays in its group when it is elected.
    pub(super) fn choices(&self) -> Vec<Set> {
        (1..=ALL).filter(|nodes| nodes.count_ones() == self.size).collect()
    }
}

/// The nodes that each word may mean.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Roles {
    pub(super) leader: Set,
    pub(super) current: Set,
    /// The sender of a packet, the candidate, or the node that a client has called.
    pub(super) sender: Set,
    pub(super) receiver: Set,
    /// The only name that scripts use in `let`.
    pub(super) old: Set,
    /// The nodes of the rule's random group; 0 if they are not known.
    pub(super) group: Set,
}

/// Whether a mode allows what a rule or a step does.
pub(crate) fn is_allowed(mode: Mode, rule: &Value) -> bool {
    let Some((_, harm, needed)) = node_action(rule) else { return true };
    let starts_again = harm == Harm::Ends && !(rule["for"].is_null() && rule["in"].is_null());
    allows(mode, needed) && (!starts_again || allows(mode, Mode::Containers))
}

fn node_action(rule: &Value) -> Option<(&'static str, Harm, Mode)> {
    let action = show(&rule["do"]);
    NODE_ACTIONS.into_iter().find(|it| it.0 == action)
}

pub(super) fn selects(conditions: &Value) -> Selects {
    let text = show(conditions);
    let known = || CONDITIONS.iter().find(|it| it.0 == text).expect("known conditions").1;
    if conditions.is_null() { Selects::All } else { known() }
}

pub(super) fn link(from: usize, to: usize) -> Set {
    1 << (from * NODES + to)
}

pub(super) fn members(set: Set) -> impl Iterator<Item = usize> {
    (0..NODES).filter(move |node| set >> node & 1 == 1)
}

impl Spec {
    /// The rules of a file; `None` if it has errors.
    pub(super) fn all(file: &Value) -> Option<Vec<Rc<Self>>> {
        let (table, groups) = (compile(file).ok()?.table, Group::all(file));
        let spec = |(i, written): (usize, &Value)| {
            let name = written["name"].as_str().map_or(format!("rule {}", i + 1), str::to_owned);
            let rule = table.rules.iter().find(|it| it.name == name).map(|it| it.window);
            let fault = table.faults.iter().find(|it| it.name == name).map(|it| it.window);
            let window = rule.or(fault).expect("the table has the rule");
            let mut spec = Self::new(&with_fixed_groups(written, &file["groups"]), name, window);
            spec.has_random_groups = groups.iter().any(|group| !group.is_of_followers);
            spec.group = groups.iter().find(|group| spec.what.contains(&group.name)).cloned();
            spec.what.extend(spec.group.iter().map(|group| format!(" {group:?}")));
            Rc::new(spec)
        };
        Some(items(&file["rules"]).iter().enumerate().map(spec).collect())
    }

    pub(super) fn new(written: &Value, name: String, window: Window) -> Self {
        let keys = ["node", "from", "to", "between", "where", "do", "on"];
        let (what, action) = (keys.map(|key| show(&written[key])).join(" "), show(&written["do"]));
        let length = written["for"].as_str().map_or(Span::NEVER, |text| {
            let (least, most) = text.split_once("..").unwrap_or((text, text));
            Span::new(parse_time(least), parse_time(most))
        });
        let effect = PACKET_ACTIONS.iter().find(|it| it.0 == action).map(|it| it.1);
        let fault = node_action(written).map(|it| (word(it.0), it.1));
        assert!(effect.is_some() || fault.is_some(), "`{action}` is not in the vocabulary");
        let (selects, follows_leader) = (selects(&written["where"]), what.contains("current"));
        let written = written.clone();
        Self {
            written,
            name,
            what,
            effect,
            fault,
            selects,
            window,
            length,
            follows_leader,
            group: None,
            has_random_groups: false,
        }
    }

    pub(super) fn has(&self, key: &str) -> bool {
        !self.written[key].is_null()
    }

    pub(super) fn action(&self) -> Option<&'static str> {
        self.fault.map(|it| it.0)
    }

    pub(super) fn is_optional(&self) -> bool {
        self.written["optional"] == true
    }

    pub(super) fn follows_client(&self) -> bool {
        CLIENT_EVENTS.iter().any(|event| self.written["on"] == *event)
    }

    /// Whether it is a fault that waits for a packet.
    pub(super) fn is_triggered(&self) -> bool {
        self.fault.is_some() && ["from", "to", "between", "where"].iter().any(|key| self.has(key))
    }

    pub(super) fn is_timed(&self) -> bool {
        !self.has("on") && !self.window.by_switch()
    }

    pub(super) fn needs_leader(&self) -> bool {
        let sides = ["node", "from", "to", "between"].map(|key| show(&self.written[key])).concat();
        let sides = sides.replace("leader: current", "");
        ["leader", "follower", "minority", "majority"].iter().any(|word| sides.contains(word))
            || self.group.as_ref().is_some_and(|group| group.is_of_followers)
    }

    /// Whether it is a rule on packets whose links are known beforehand. Nothing can delay it.
    pub(super) fn is_plain(&self) -> bool {
        self.fault.is_none() && !self.has_roles()
    }

    pub(super) fn has_roles(&self) -> bool {
        self.needs_leader() || self.what.contains("random")
    }

    /// The number of activations; `None` without a limit.
    pub(super) fn times(&self) -> Option<u64> {
        let is_once = !self.has("times") && !self.has("every");
        self.written["times"].as_u64().or(is_once.then_some(1))
    }

    /// Whether the file counts all of its starts.
    pub(super) fn is_finite(&self) -> bool {
        self.times().is_some() || (self.is_timed() && self.has("in"))
    }

    pub(super) fn after(&self) -> Ms {
        self.written["after"].as_str().map_or(0, parse_time)
    }

    /// The end of its phase.
    pub(super) fn until(&self) -> Ms {
        ms(self.window.until)
    }

    pub(super) fn has_times_of(&self, other: &Self) -> bool {
        let times = |it: &Self| (it.window, it.length, it.after(), it.times());
        let keys = ["at", "in", "for", "every", "times", "after", "on"];
        times(self) == times(other)
            || keys.iter().all(|key| self.written[key] == other.written[key])
    }

    /// Whether its times depend on its name.
    pub(super) fn has_ranges(&self) -> bool {
        show(&self.written).contains("..")
    }

    /// The start and the end of each scheduled activation that is not over at `t`.
    pub(super) fn schedule(&self, t: Ms) -> impl Iterator<Item = Span> {
        let next = |t: Ms| {
            let (start, end) = self.window.activation(nanos(t)).filter(|_| t < NEVER)?;
            Some(Span::new(ms(start), ms(end)))
        };
        std::iter::successors(next(t).filter(|_| self.is_timed()), move |last| next(last.hi))
    }

    pub(super) fn next_start(&self, t: Ms) -> Option<Span> {
        self.schedule(t).find(|planned| planned.lo >= t)
    }

    pub(super) fn covering(&self, t: Ms) -> Option<Span> {
        self.schedule(t).next().filter(|planned| planned.lo <= t)
    }

    pub(super) fn matches(&self, packet: &Packet) -> Truth {
        match self.selects {
            Selects::All => Truth::Yes,
            Selects::Nothing => Truth::No,
            Selects::Messages(kind) => Truth::of(kind == packet.kind, true),
            Selects::Some => Truth::Maybe,
        }
    }

    /// All sets of links that it may get.
    pub(super) fn links(&self, roles: Roles) -> Vec<Set> {
        let (rule, is_both) = (&self.written, self.has("between"));
        let sides = [&rule["between"][0], &rule["between"][1], &rule["from"], &rule["to"]];
        let (from, to) = if is_both { (sides[0], sides[1]) } else { (sides[2], sides[3]) };
        let links = |from: Set, to: Set| -> Set {
            let pairs = members(from).flat_map(|a| members(to & !(1 << a)).map(move |b| (a, b)));
            pairs.fold(0, |all, (a, b)| all | link(a, b) | if is_both { link(b, a) } else { 0 })
        };
        let mut all = Vec::new();
        for leader in one_of(roles.leader) {
            for from in self.sets(from, leader, roles) {
                let to =
                    if to == "rest" { vec![ALL & !from] } else { self.sets(to, leader, roles) };
                all.extend(to.into_iter().map(|to| links(from, to)));
            }
        }
        all.sort_unstable();
        all.dedup();
        all
    }

    /// All sets of nodes that it may get.
    pub(super) fn nodes(&self, roles: Roles) -> Vec<Set> {
        let of = |leader| self.sets(&self.written["node"], leader, roles);
        let named = one_of(roles.leader).into_iter().flat_map(of);
        if self.has("node") { named.collect() } else { one_of(roles.sender) }
    }

    fn sets(&self, written: &Value, leader: Set, roles: Roles) -> Vec<Set> {
        match self.group.as_ref().filter(|group| *written == group.name) {
            Some(group) if roles.group == 0 => group.choices(),
            Some(_) => vec![roles.group],
            None => sets(written, leader, roles),
        }
    }
}

/// Replaces the name of each group that is not random by its definition.
fn with_fixed_groups(written: &Value, groups: &Value) -> Value {
    let replaced = |part: &Value| with_fixed_groups(part, groups);
    match written {
        Value::Object(map) => map.iter().map(|(key, part)| (key.clone(), replaced(part))).collect(),
        Value::Array(parts) => parts.iter().map(replaced).collect(),
        Value::String(name) => groups
            .get(name)
            .filter(|group| !show(group).contains("random"))
            .unwrap_or(written)
            .clone(),
        _ => written.clone(),
    }
}

fn one_of(set: Set) -> Vec<Set> {
    if set == 0 { vec![0] } else { members(set).map(|node| 1 << node).collect() }
}

fn sets(written: &Value, leader: Set, roles: Roles) -> Vec<Set> {
    match written {
        Value::Null => vec![ALL],
        Value::Object(_) => one_of(roles.current),
        Value::Array(names) => vec![names.iter().map(|it| sets(it, leader, roles)[0]).sum()],
        word => match word.as_str().expect("a word") {
            "n1" => vec![0b001],
            "n2" => vec![0b010],
            "n3" => vec![0b100],
            "pair" => vec![0b110],
            "leader" | "minority" => vec![leader],
            "followers" | "majority" => vec![ALL & !leader],
            "random" => one_of(ALL),
            "random follower" => one_of(ALL & !leader),
            "candidate" | "sender" => one_of(roles.sender),
            "receiver" => one_of(roles.receiver),
            "old" => one_of(roles.old),
            other => panic!("the model does not know `{other}`"),
        },
    }
}
