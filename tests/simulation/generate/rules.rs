//! Random rules, steps and files.

use super::Generator;
use crate::flow::{parse, show};
use crate::model::is_allowed;
use crate::script::{Mode, Ms, compile, time};
use crate::vocabulary::{
    CLIENT_EVENTS, CLUSTER_EVENTS, CONDITIONS, NODE_ACTIONS, PACKET_ACTIONS, allows, word,
};
use serde_json::{Value, json};

const SETS: [&str; 14] = [
    "n1",
    "n2",
    "n3",
    "leader",
    "leader",
    "followers",
    "random",
    "random follower",
    "minority",
    "majority",
    "[n1, n3]",
    "pair",
    "candidate",
    "{ leader: current }",
];

const PHASES: [&str; 2] = [
    "[{ name: early, for: 3s }, { name: late, for: 4s..6s, overlap: 1s }]",
    "[{ name: early, for: 4s }, { name: late, for: 3s, at: 6s }]",
];

pub(super) fn remove(map: &mut Value, keys: &[&str]) {
    map.as_object_mut().expect("a map").retain(|key, _| !keys.contains(&key.as_str()));
}

impl Generator {
    pub(super) fn first_file(&mut self) -> Value {
        let mut file = json!({ "seed": self.random.u8(..) });
        if self.chance(15) {
            file["phases"] = parse(self.pick(&PHASES));
        }
        if self.mix.has_groups {
            (0..self.random.u32(1..4)).for_each(|_| self.regroup(&mut file));
        } else if self.chance(20) {
            file[self.pick(&["groups", "nodes"])] = parse("{ pair: [n2, n3] }");
        }
        self.files = vec![file.clone()];
        let has_steps =
            self.mode != Mode::Exec && !self.mix.has_groups && self.chance(self.mix.steps);
        let has_few = has_steps || self.mode == Mode::Exec;
        let count = if has_few { self.pick(&[0, 0, 1]) } else { self.mix.rules };
        file["rules"] = (0..count).map(|_| self.rule()).collect();
        while has_steps && (file["steps"].is_null() || compile(&file).is_err()) {
            file["steps"] = (0..self.random.usize(1..6)).map(|i| self.step(i)).collect();
            file["rounds"] = self.pick(&[1, 1, 1, 2]).into();
            file["optional_steps"] = self.chance(10).into();
            file["short_waits"] = self.chance(30).into();
        }
        self.files = vec![file.clone()];
        file
    }

    pub(super) fn name(&mut self) -> String {
        self.names += 1;
        format!("r{}", self.names)
    }

    pub(super) fn length(&mut self) -> Ms {
        let is_long = self.chance(self.mix.long);
        self.pick(if is_long {
            &[7_000, 12_000, 12_000, 35_000]
        } else {
            &[500, 1_000, 1_500, 2_000, 4_000]
        })
    }

    /// Draws until the compiler accepts the rule. A few rules need more than the mode allows.
    pub(super) fn valid(&mut self, draw: impl Fn(&mut Self) -> Value) -> Value {
        let mut file = self.file().clone();
        remove(&mut file, &["steps", "rounds", "optional_steps", "short_waits"]);
        loop {
            file["rules"] = json!([draw(self)]);
            if (is_allowed(self.mode, &file["rules"][0]) || self.chance(2))
                && compile(&file).is_ok()
            {
                return file["rules"][0].take();
            }
        }
    }

    pub(super) fn rule(&mut self) -> Value {
        let is_fault =
            self.chance(self.mix.faults) && (self.mode != Mode::Attach || self.chance(3));
        let has_event = self.chance(self.mix.events);
        let mut rule = self.valid(|it| {
            let mut rule = it.effect(is_fault, true);
            if has_event {
                rule["on"] = it.event_word().into();
            }
            if has_event && it.chance(20) {
                remove(&mut rule, &["node"]);
            }
            it.add_times(&mut rule);
            rule
        });
        if self.chance(80) {
            rule["name"] = self.name().into();
        }
        if self.chance(12) {
            rule["optional"] = true.into();
        }
        rule
    }

    /// A rule as a test adds it.
    pub(super) fn single_rule(&mut self) -> Value {
        let has_groups = std::mem::take(&mut self.mix.has_groups);
        let mut rule = self.rule();
        self.mix.has_groups = has_groups;
        remove(&mut rule, &["at", "in", "every", "times"]);
        rule["name"] = self.name().into();
        if show(&rule).contains("pair") { self.single_rule() } else { rule }
    }

    pub(super) fn retimed(&mut self, rule: &Value) -> Value {
        let mut rule = rule.clone();
        match self.random.u32(0..5) {
            0 | 3 if !rule["every"].is_null() => {
                (rule["for"], rule["every"]) = ("500ms".into(), self.pick(&["1s", "2s"]).into());
            }
            0 | 1 => rule["for"] = time(self.length()).into(),
            2 => rule["at"] = time(self.random.i64(0..20) * 500).into(),
            _ => {
                remove(&mut rule, &["at", "in", "for", "every", "times", "after"]);
                self.add_times(&mut rule);
            }
        }
        rule
    }

    pub(super) fn edited(&mut self, rule: &Value) -> Value {
        let mut rule = rule.clone();
        let is_fault = NODE_ACTIONS.iter().any(|it| word(it.0) == word(&show(&rule["do"])));
        match self.random.u32(0..20) {
            0 => rule["optional"] = (rule["optional"] != true).into(),
            1 => rule = json!({ "name": rule["name"].as_str().unwrap_or("r0"), "do": "drop" }),
            5..=11 if !is_fault => rule["where"] = parse(self.prefer(3, &CONDITIONS).0),
            2..=8 => rule["do"] = self.action(is_fault),
            _ if is_fault => rule["node"] = self.set(),
            _ => {
                remove(&mut rule, &["from", "to", "between"]);
                self.add_links(&mut rule);
            }
        }
        rule
    }

    fn event_word(&mut self) -> &'static str {
        let is_of_client = self.mode == Mode::Run && self.chance(40);
        self.prefer(1, if is_of_client { &CLIENT_EVENTS } else { &CLUSTER_EVENTS })
    }

    fn set(&mut self) -> Value {
        if self.mix.has_groups { self.group() } else { parse(self.prefer(5, &SETS)) }
    }

    fn action(&mut self, is_fault: bool) -> Value {
        let mode = if self.mode == Mode::Attach { Mode::Signals } else { self.mode };
        let faults: Vec<_> = NODE_ACTIONS.iter().filter(|it| allows(mode, it.2)).collect();
        parse(if is_fault { self.prefer(4, &faults).0 } else { self.prefer(3, &PACKET_ACTIONS).0 })
    }

    fn effect(&mut self, is_fault: bool, may_trigger: bool) -> Value {
        let mut rule = json!({ "do": self.action(is_fault) });
        let has_links = !is_fault || (may_trigger && self.chance(self.mix.conditions));
        if !has_links || (is_fault && self.chance(30)) {
            rule["node"] = self.set();
        }
        if has_links {
            self.add_links(&mut rule);
        }
        if has_links && self.chance(if is_fault { 60 } else { self.mix.conditions }) {
            rule["where"] = parse(self.prefer(3, &CONDITIONS[if is_fault { 3 } else { 0 }..]).0);
        }
        rule
    }

    fn add_links(&mut self, rule: &mut Value) {
        match self.random.u32(0..8) {
            0..=2 => rule["from"] = self.set(),
            3 => rule["to"] = self.set(),
            // Two groups may be the same node.
            4 if self.mix.has_groups => rule["from"] = self.set(),
            4 => (rule["from"], rule["to"]) = (self.set(), self.set()),
            5 | 6 => rule["between"] = json!([self.set(), "rest"]),
            _ => {}
        }
    }

    fn time_or_range(&mut self, least: Ms) -> Value {
        let most = if self.chance(8) { format!("..{}", time(least + 500)) } else { String::new() };
        (time(least) + &most).into()
    }

    fn add_times(&mut self, rule: &mut Value) {
        let length = self.length();
        if self.chance(75) {
            rule["for"] = self.time_or_range(length);
        }
        if !self.file()["phases"].is_null() && self.chance(60) {
            rule["in"] = self.pick(&["early", "late"]).into();
        }
        let mut repeats = !rule["on"].is_null();
        if repeats {
            if self.chance(15) {
                rule["after"] = self.pick(&["500ms", "2s"]).into();
            }
        } else if self.chance(12) {
            rule["at"] = "switch".into();
        } else {
            let (at, pause) = (self.random.i64(0..10) * 500, self.pick(&[0, 1_000, 1_500, 9_000]));
            if self.chance(75 - self.mix.long / 2) {
                rule["at"] = self.time_or_range(at);
            }
            repeats = self.chance(25);
            if repeats {
                rule["every"] = self.time_or_range(length + pause);
            }
        }
        if repeats && self.chance(60) {
            rule["times"] = parse(self.pick(&["2", "2", "3", "unlimited"]));
        }
    }

    fn step(&mut self, index: usize) -> Value {
        let is_fault = self.mode != Mode::Attach && self.chance(self.mix.faults);
        let (is_experiment, length) = (self.mode == Mode::Run, time(self.length()));
        let mut step = match self.random.u32(0..20) {
            0 | 1 => return "heal".into(),
            2 => parse("{ let: { old: leader } }"),
            3 => json!({ "from": self.pick(&["old", "sender", "receiver"]), "do": "drop" }),
            4 if is_experiment => {
                json!({ "load": self.pick(&["pause", "reads", "burst", "writes"]) })
            }
            5 if is_experiment => parse("{ node: n2, do: transfer, via: n1 }"),
            6 | 7 => json!({}),
            _ => self.effect(is_fault, false),
        };
        step["name"] = format!("step {}", index + 1).into();
        if index > 0 && self.chance(20) {
            step["end"] = self.pick(&["all", "step 1"]).into();
        }
        if self.chance(10) {
            step["optional"] = true.into();
        }
        if self.chance(self.mix.hasty_steps) {
            return step;
        }
        match self.random.u32(3..12) {
            3 | 4 => step["until"] = self.event_word().into(),
            5 | 6 => step["until"] = parse(self.pick(&CONDITIONS[3..6]).0),
            7 if is_experiment => step[self.pick(&["until", "expect"])] = "commit".into(),
            8 if step.get("load").is_some() => {
                step["until"] = "compared".into();
                return step;
            }
            8 => step["until"] = "done".into(),
            _ => step["for"] = length.clone().into(),
        }
        if step["for"].is_null() && self.chance(70) {
            step["within"] = length.into();
        }
        step
    }
}
