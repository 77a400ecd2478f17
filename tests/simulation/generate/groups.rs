//! Groups of nodes, and the loads that add, remove, reorder and change them.

use super::Generator;
use super::rules::remove;
use crate::flow::{items, parse, show};
use serde_json::Value;

const NAMES: [&str; 4] = ["g1", "g2", "g3", "g4"];

/// The first ones are the most frequent.
const DEFINITIONS: [&str; 7] = [
    "random 1 followers",
    "random 2 followers",
    "random 1",
    "random 2",
    "n2",
    "[n1, n3]",
    "leader",
];

impl Generator {
    /// Gives a file its first group, or changes its groups. A removed one takes its rules along.
    pub(super) fn regroup(&mut self, file: &mut Value) {
        let mut order: Vec<String> = items(&file["order"]).iter().map(show).collect();
        match self.random.u32(0..4) {
            0 if order.len() > 1 => self.random.shuffle(&mut order),
            1 if order.len() > 1 => {
                let name = order.remove(self.random.usize(..order.len()));
                let others =
                    items(&file["rules"]).iter().filter(|rule| !show(rule).contains(&name));
                file["rules"] = others.cloned().collect();
                remove(&mut file["groups"], &[&name]);
            }
            _ => {
                let name = self.pick(&NAMES);
                file["groups"][name] = parse(self.prefer(4, &DEFINITIONS));
                order.retain(|other| other != name);
                order.insert(self.random.usize(..=order.len()), name.into());
            }
        }
        file["order"] = order.into();
    }

    /// The name of a group of the file in force.
    pub(super) fn group(&mut self) -> Value {
        let names = items(&self.file()["order"]).to_vec();
        self.pick(&names)
    }
}
