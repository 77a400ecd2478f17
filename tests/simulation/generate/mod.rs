//! Turns a seed into a script.

mod groups;
mod mix;
mod rules;
mod schema;

use crate::flow::{self, items};
use crate::script::{Input, Mode, Ms, NODES, Script};
use crate::vocabulary::CLIENT_EVENTS;
use mix::{Edit, Kind, Mix};
use raftq_control::api::To;
use serde_json::{Value, json};

struct Generator {
    random: fastrand::Rng,
    mode: Mode,
    mix: Mix,
    /// All files so far. The last one is in force.
    files: Vec<Value>,
    /// The rules that were added, and whether each is still there.
    added: Vec<(Value, bool)>,
    /// The rule that was switched off last.
    off: Option<String>,
    names: usize,
    leader: usize,
}

pub(crate) fn script(seed: u64) -> Script {
    use Mode::{Attach, Containers, Exec, Run, Signals};
    let mut random = fastrand::Rng::with_seed(seed);
    let mode =
        random.choice([Attach, Signals, Signals, Containers, Containers, Run, Run, Run, Exec]);
    let (mode, mix) = (mode.expect("a mode"), Mix::draw(&mut random));
    let (files, added, off, names, leader) = Default::default();
    let mut it = Generator { random, mode, mix, files, added, off, names, leader };
    let is_fleet = mode != Exec && it.chance(15);
    let (file, inputs) = (it.first_file(), it.inputs());
    // Often so long that all inputs come.
    let least = inputs.last().filter(|_| it.chance(70)).map_or(0, |last| last.0 / 500);
    Script {
        is_asked: false,
        mode,
        is_fleet,
        is_leaderless: it.chance(8),
        is_busy: it.chance(50),
        lag: if is_fleet { it.pick(&[3, 15]) } else { it.pick(&[0, 1, 1, 8]) },
        lasts: (mode != Exec && it.chance(it.mix.limits))
            .then(|| (least + it.random.i64(2..16)) * 500),
        file,
        inputs,
    }
}

impl Generator {
    fn chance(&mut self, percent: u32) -> bool {
        self.random.u32(0..100) < percent
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.random.usize(..all.len())].clone()
    }

    /// Mostly one of the `first` ones.
    fn prefer<T: Clone>(&mut self, first: usize, all: &[T]) -> T {
        if self.chance(75) { self.pick(&all[..first.min(all.len())]) } else { self.pick(all) }
    }

    fn node(&mut self) -> usize {
        self.random.usize(..NODES)
    }

    fn file(&self) -> &Value {
        self.files.last().expect("there is a first file")
    }

    fn inputs(&mut self) -> Vec<(Ms, Input)> {
        let mut kinds = self.mix.inputs.clone();
        let file = flow::show(self.file());
        if ["on: ", "until: ", "snapshot"].iter().any(|word| file.contains(word)) {
            kinds.extend([Self::event as Kind; 3]);
        }
        if self.mode == Mode::Exec {
            kinds.extend([Self::add_or_remove as Kind; 6]);
            kinds.push(|_| Input::Idle(6_000));
        }
        let (most, pause) = (self.pick(&[2, 6, 10, 10, 30]), self.pick(&[700, 1_500, 3_000]));
        let (mut t, mut inputs) = (20, Vec::new());
        for _ in 0..self.random.usize(most / 3..=most) {
            t += match (self.chance(self.mix.races), self.chance(60)) {
                (true, true) => self.pick(&[0, 0, 1, 2, 5]),
                // Rules begin and end at multiples of 500 ms.
                (true, false) => (500 - t % 500 + self.random.i64(-3..6)).max(0),
                (false, _) => self.random.i64(100..pause),
            };
            // The manual has a special case for a load after `off`.
            let is_off = matches!(inputs.last(), Some((_, Input::Switch(To::Off, ..))));
            let input =
                if is_off && self.chance(25) { self.load() } else { self.pick(&kinds)(self) };
            if self.mode != Mode::Exec || !matches!(input, Input::Suspend(_) | Input::Hangup(_)) {
                inputs.push((t, input));
            }
        }
        if self.mode == Mode::Exec || self.chance(self.mix.limits) {
            let most = self.pick(&[10, 3_000, 15_000, 15_000]);
            inputs.push((t + self.random.i64(0..most), Input::Interrupt));
        }
        inputs
    }

    /// Something that a rule may wait for.
    fn event(&mut self) -> Input {
        let file = flow::show(self.file());
        match CLIENT_EVENTS.into_iter().find(|event| file.contains(event)) {
            Some(event) if self.chance(70) => Input::Client(event.into(), self.node()),
            _ if file.contains("snapshot") && self.chance(60) => Input::Snapshot(self.leader),
            _ => {
                self.leader = self.node();
                Input::Elect(self.leader)
            }
        }
    }

    fn rule_name(&mut self) -> String {
        let i = self.random.usize(..items(&self.file()["rules"]).len().max(1));
        let name = self.file()["rules"][i]["name"].as_str();
        name.map_or_else(|| format!("rule {}", i + 1), str::to_owned)
    }

    fn switch(&mut self) -> Input {
        if let Some(name) = self.off.take().filter(|_| self.chance(60)) {
            return Input::Switch(To::Auto, name, None);
        }
        let (to, name) =
            (self.pick(&[To::On, To::On, To::Off, To::Off, To::Auto]), self.rule_name());
        self.off = (to == To::Off).then(|| name.clone());
        Input::Switch(to, name, (to == To::On && self.chance(40)).then(|| self.length()))
    }

    fn add_or_remove(&mut self) -> Input {
        if self.added.is_empty() || self.chance(30) {
            let rule = self.single_rule();
            self.added.push((rule.clone(), true));
            return Input::Add(rule);
        }
        if self.chance(5) {
            return Input::Remove(self.rule_name());
        }
        let i = self.random.usize(..self.added.len());
        let (rule, is_there) = &mut self.added[i];
        *is_there = !*is_there;
        if *is_there { Input::Add(rule.clone()) } else { Input::Remove(flow::show(&rule["name"])) }
    }

    fn load(&mut self) -> Input {
        let mut file = self.file().clone();
        let mut rules = items(&file["rules"]).to_vec();
        let i = self.random.usize(..rules.len().max(1));
        let edits = if rules.is_empty() {
            vec![Edit::Earlier, Edit::Added]
        } else {
            self.mix.edits.clone()
        };
        match self.pick(&edits) {
            Edit::Same => {}
            Edit::Earlier => {
                let earlier = self.pick(&self.files.clone());
                rules = items(&earlier["rules"]).to_vec();
                if self.mix.has_groups {
                    file["groups"] = earlier["groups"].clone();
                    file["order"] = earlier["order"].clone();
                }
            }
            Edit::Regrouped => {
                self.regroup(&mut file);
                rules = items(&file["rules"]).to_vec();
            }
            Edit::Added => rules.insert(i, self.rule()),
            Edit::Emptied => rules.clear(),
            Edit::Removed => _ = rules.remove(i),
            Edit::Reordered => self.random.shuffle(&mut rules),
            Edit::Renamed if i > 0 && rules.iter().all(|it| it["name"].is_string()) => {
                (rules[0]["name"], rules[i]["name"]) =
                    (rules[i]["name"].take(), rules[0]["name"].take());
            }
            Edit::Renamed => rules[i]["name"] = self.name().into(),
            Edit::Retimed => rules[i] = self.valid(|it| it.retimed(&rules[i])),
            Edit::Changed => rules[i] = self.valid(|it| it.edited(&rules[i])),
        }
        file["rules"] = rules.into();
        if self.chance(90) {
            rules::remove(&mut file, &["steps", "rounds", "optional_steps", "short_waits"]);
        }
        if self.chance(2) {
            file = json!({ "rules": [{ "do": "nothing" }] });
        } else {
            self.files.push(file.clone());
        }
        if self.chance(15) { Input::Hangup(file) } else { Input::Load(file) }
    }
}
