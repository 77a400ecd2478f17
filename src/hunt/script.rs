//! Writes the steps of episodes.
//!
//! Times are multiples of how long an election takes. Nodes get names when the episode has reached
//! them, so no step names a node of the cluster.

use super::reach::Stretches;
use super::yaml::millis;
use crate::wire::Kind;
use fastrand::Rng;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// How many elections a step waits for an effect.
const PATIENCE: f64 = 3.5;

/// The fault of a run whose first start is not synced, and that of one on raftq's strict disk.
pub(super) const FIRST_START: &str = "first_start";
pub(super) const STRICT_DISK: &str = "strict_disk";

/// Faults that leave nothing behind when they end, so that a majority can go on.
const PASSING: &[&str] = &[
    "cut",
    "reject",
    "one_way",
    "bridge",
    "hold",
    "late",
    "new_leader",
    "split_vote",
    "progress",
    "kill",
    "crash",
    "pause",
    "kill_after_write",
    "kill_often",
    "power_failure",
    "transfer",
    "compact",
    "delay",
    "idle",
    "audit",
];

/// What episodes have to know of a cluster.
#[derive(Clone, Debug)]
pub(super) struct Stage {
    pub(super) nodes: u64,
    /// From the loss of a leader to the next one, in milliseconds.
    pub(super) election_ms: u64,
    /// Whether that was measured. Otherwise waits get more time.
    pub(super) is_measured: bool,
    /// The situations that need more time, or cannot be reached.
    pub(super) stretches: Stretches,
    /// How long the system may take to recover, in milliseconds.
    pub(super) recovery_ms: u64,
    /// The kinds of messages that the nodes send; `None` without a protocol.
    pub(super) kinds: Option<BTreeSet<Kind>>,
    /// The faults that are possible and wanted.
    pub(super) faults: BTreeSet<&'static str>,
}

impl Stage {
    /// By how much the times are multiplied that lead to a situation.
    pub(super) fn stretch(&self, situation: &str) -> u8 {
        self.stretches.get(situation).copied().unwrap_or(1)
    }
}

/// The steps so far.
#[expect(clippy::struct_excessive_bools, reason = "each is an observation of its own")]
pub(super) struct Script<'s> {
    pub(super) stage: &'s Stage,
    pub(super) rng: Rng,
    pub(super) has_changed_members: bool,
    /// By how much the times of the present move are multiplied.
    pub(super) stretch: u8,
    /// The faults so far.
    pub(super) used: BTreeSet<String>,
    steps: Vec<Value>,
    /// What goes into the next step: the ends of earlier ones, and names.
    ends: Vec<String>,
    names: Map<String, Value>,
    /// The number of the first step in its scenario, from 0.
    first: usize,
    named: u8,
    /// The faults that are in force, and whether each only cuts off a minority.
    open: Vec<(String, bool)>,
    /// The step that pauses the load, if one is in force.
    idle: Option<Open>,
    /// Whether a node may still be starting.
    pub(super) is_starting: bool,
    /// Whether all faults so far were passing ones.
    is_sound: bool,
    /// Whether it has only faults of the stage.
    is_possible: bool,
}

/// A step whose rule or fault is in force until it is ended.
#[must_use]
pub(super) struct Open(String);

impl<'s> Script<'s> {
    pub(super) fn new(stage: &'s Stage, first: usize, seed: u64) -> Self {
        Self {
            stage,
            rng: Rng::with_seed(seed),
            has_changed_members: false,
            stretch: 1,
            used: BTreeSet::new(),
            steps: Vec::new(),
            ends: Vec::new(),
            names: Map::new(),
            first,
            named: 0,
            open: Vec::new(),
            idle: None,
            is_starting: false,
            is_sound: true,
            is_possible: true,
        }
    }

    /// The steps, with `heal` at their end. `None` if the stage does not allow them.
    pub(super) fn finish(mut self) -> Option<Vec<Value>> {
        self.steps.push("heal".into());
        self.is_possible.then_some(self.steps)
    }

    pub(super) fn chance(&mut self, share: f64) -> bool {
        self.rng.f64() < share
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.usize(..all.len())]
    }

    pub(super) fn allows(&self, fault: &str) -> bool {
        self.stage.faults.contains(fault)
    }

    /// Notes that the episode needs this fault.
    pub(super) fn uses(&mut self, fault: &str) {
        self.used.insert(fault.into());
        self.is_possible &= self.allows(fault);
        self.is_sound &= PASSING.contains(&fault);
    }

    pub(super) fn require(&mut self, condition: bool) {
        self.is_possible &= condition;
    }

    /// One of these faults that is allowed, if any is.
    pub(super) fn any_of(&mut self, faults: &[&'static str]) -> &'static str {
        let allowed: Vec<_> = faults.iter().copied().filter(|it| self.allows(it)).collect();
        let fault = if allowed.is_empty() { faults[0] } else { self.pick(&allowed) };
        self.uses(fault);
        fault
    }

    /// A time between so many elections, rounded to two digits.
    pub(super) fn time(&mut self, least: f64, most: f64) -> Value {
        let elections = (least + self.rng.f64() * (most - least)) * f64::from(self.stretch);
        let ms = std::time::Duration::from_millis(self.stage.election_ms).mul_f64(elections);
        let ms = u64::try_from(ms.as_millis()).unwrap_or(u64::MAX).max(1);
        let unit = 10_u64.pow(ms.ilog10().saturating_sub(1));
        millis(ms / unit * unit)
    }

    /// Adds a step.
    pub(super) fn step(&mut self, mut step: Value) {
        match std::mem::take(&mut self.ends).as_slice() {
            [] => {}
            [one] => step["end"] = one.as_str().into(),
            all => step["end"] = all.into(),
        }
        if !self.names.is_empty() {
            step["let"] = std::mem::take(&mut self.names).into();
        }
        self.steps.push(step);
    }

    /// Adds a step that does not wait.
    pub(super) fn begin(&mut self, fault: &str, step: Value) -> Open {
        let isolates = is_isolation(&step);
        let begun = self.named_step(fault, step);
        self.open.push((begun.0.clone(), isolates));
        begun
    }

    fn named_step(&mut self, fault: &str, mut step: Value) -> Open {
        self.uses(fault);
        let name = format!("{fault} {}", self.first + self.steps.len() + 1);
        step["name"] = name.as_str().into();
        self.step(step);
        Open(name)
    }

    pub(super) fn end(&mut self, open: impl IntoIterator<Item = Open>) {
        for Open(name) in open {
            self.open.retain(|it| it.0 != name);
            self.ends.push(name);
        }
    }

    /// Pauses the load, if that is allowed. Logs then stay as short as they are, and heartbeats
    /// come before entries.
    pub(super) fn go_idle(&mut self) {
        if self.allows("idle") && self.idle.is_none() {
            self.idle = Some(self.named_step("idle", json!({ "load": "pause" })));
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.idle.is_some()
    }

    /// Lets the load go on. Each wait for a client does that.
    pub(super) fn wake(&mut self) {
        let idle = self.idle.take();
        self.end(idle);
    }

    /// Adds a step that ends with an event, a message or a commit.
    pub(super) fn until(&mut self, step: Value, what: impl Into<Value>) {
        let limit = if self.is_starting || !self.stage.is_measured {
            millis(self.stage.recovery_ms / 2)
        } else {
            self.time(PATIENCE, PATIENCE)
        };
        self.until_at_most(step, what.into(), limit);
    }

    /// Ends nodes abruptly, and starts them again at once.
    pub(super) fn restart(&mut self, nodes: &Value) {
        self.restart_after(nodes, 0.05);
    }

    /// The same after so many elections.
    pub(super) fn restart_after(&mut self, nodes: &Value, down: f64) {
        let fault = self.any_of(&["kill", "power_failure", "power_failure"]);
        self.lasting(json!({ "node": nodes, "do": fault }), down, down);
        self.is_starting = true;
    }

    /// Waits for a commit that may need a node which is still starting.
    pub(super) fn wait_for_restart(&mut self) {
        self.is_starting = true;
        self.wait_for("commit");
    }

    /// The same, at times over slow links. Clients then meet a leader that has no commit yet.
    pub(super) fn wait_for_next_leader(&mut self) {
        let delay = json!({ "do": { "delay": self.time(0.04, 0.1) } });
        let is_slow = self.stage.nodes > 1 && self.allows("delay") && self.chance(0.4);
        let slow = is_slow.then(|| self.begin("delay", delay));
        self.wait_for_restart();
        self.end(slow);
    }

    /// A commit has to come if nothing is wrong but that a minority is cut off.
    fn until_at_most(&mut self, mut step: Value, what: Value, limit: Value) {
        if what == "commit" || what == "write_answered" {
            self.is_starting = false;
            self.wake();
        }
        let own = step.get("do").map(|_| is_isolation(&step));
        let faults: Vec<bool> = self.open.iter().map(|it| it.1).chain(own).collect();
        if what == "commit" && faults == [true] && self.is_sound && self.can_expect() {
            return self.expect(step);
        }
        self.require(self.stage.nodes > 1 || what == "commit");
        (step["until"], step["within"]) = (what, limit);
        self.step(step);
    }

    /// Whether the nodes without a minority are always a majority.
    pub(super) fn can_expect(&self) -> bool {
        self.allows("progress") && self.stage.nodes > 2 && !self.stage.nodes.is_multiple_of(2)
    }

    /// Adds a step during which a write has to succeed.
    pub(super) fn expect(&mut self, mut step: Value) {
        self.wake();
        let Stage { election_ms, recovery_ms, .. } = *self.stage;
        let limit = (30 * election_ms).clamp(2 * recovery_ms, 4 * recovery_ms);
        (step["expect"], step["within"]) = ("commit".into(), millis(limit));
        self.step(step);
    }

    pub(super) fn wait_for(&mut self, what: impl Into<Value>) {
        self.until(json!({}), what);
    }

    /// Waits for at most so many elections, for something that need not come.
    pub(super) fn may_wait_for(&mut self, what: &str, elections: f64) {
        let within = self.time(elections, elections);
        self.step(json!({ "until": what, "within": within, "optional": true }));
    }

    /// Keeps a rule in force until clients have met a new leader, or for so many elections.
    pub(super) fn until_elected(&mut self, fault: &str, rule: Value, elections: f64) {
        let open = self.begin(fault, rule);
        self.may_wait_for("leader_elected", elections);
        self.linger();
        self.end([open]);
    }

    /// Adds a step that lasts between so many elections.
    pub(super) fn lasting(&mut self, mut step: Value, least: f64, most: f64) {
        step["for"] = self.time(least, most);
        self.step(step);
    }

    pub(super) fn pause(&mut self, least: f64, most: f64) {
        self.lasting(json!({}), least, most);
    }

    /// Gives nodes a name, from the next step on. Nodes that are drawn, and `rest`, are none of
    /// those that were named for that step before.
    pub(super) fn name(&mut self, nodes: impl Into<Value>) -> String {
        let name = match self.named {
            letter @ ..26 => char::from(b'a' + letter).to_string(),
            number => format!("x{number}"),
        };
        self.named += 1;
        self.names.insert(name.clone(), nodes.into());
        name
    }

    /// The most nodes that a cluster can do without.
    pub(super) fn spare(&self) -> u64 {
        (self.stage.nodes - 1) / 2
    }

    /// Names a node, and often as many others as still make no majority. Returns the node, and all.
    pub(super) fn side(&mut self, node: &str) -> (String, Value) {
        let one = self.name(node);
        if self.spare() < 2 || self.chance(0.3) {
            return (one.clone(), one.into());
        }
        let others = match (node, self.spare() - 1) {
            ("leader" | "sender" | "receiver", count) => self.name(format!("random {count}")),
            (_, count) => self.name(format!("random {count} followers")),
        };
        (one.clone(), json!([one, others]))
    }

    /// The rule that cuts nodes off from the others.
    pub(super) fn isolation(&mut self, nodes: impl Into<Value>) -> Value {
        self.uses("cut");
        self.require(self.stage.nodes > 2);
        json!({ "between": [nodes.into(), "rest"], "do": "cut" })
    }

    pub(super) fn isolate(&mut self, nodes: impl Into<Value>) -> Open {
        let rule = self.isolation(nodes);
        self.begin("cut", rule)
    }

    /// Cuts the leader off until the others have committed something.
    pub(super) fn change_leader(&mut self) {
        let rule = self.isolation("minority");
        self.until(rule, "commit");
    }

    /// Lets the clients see what has happened.
    pub(super) fn linger(&mut self) {
        self.pause(0.15, 0.5);
    }
}

/// Whether a step cuts off some nodes completely. No move does that to a majority.
fn is_isolation(step: &Value) -> bool {
    step["do"] == "cut" && step["between"][1] == "rest"
}
