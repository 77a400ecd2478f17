//! A scenario as one tree of texts, for programs that change it.

use super::{Scenario, TopologyWord};
use clap::ValueEnum;
use raftq_core::rules::Source;
use raftq_core::yaml::diagnostic::{FileId, Sink};
use raftq_core::yaml::document::{self, Node};
use serde_json::{Value, json};

impl Scenario {
    /// The scenario with its rule file, and with what the command line has replaced. `load` and
    /// `rules` are always lists.
    #[must_use]
    pub fn tree(&self) -> Value {
        let mut tree = read(&self.source);
        if let Some(mut file) = self.rule_file.as_ref().map(read) {
            for key in crate::parse::fault_keys() {
                tree[key] = file[key].take();
            }
            if tree["probe"].is_null() {
                tree["probe"] = file["probe"].take();
            }
        }
        for key in ["load", "rules"] {
            tree[key] = match tree[key].take() {
                Value::Null => json!([]),
                Value::Array(all) => all.into(),
                one => json!([one]),
            };
        }
        for (written, load) in tree["load"].as_array_mut().into_iter().flatten().zip(&self.loads) {
            (written["clients"], written["keys"]) = (load.clients.into(), load.keys.into());
        }
        for set in self.sets.iter().map(ToString::to_string) {
            let (name, nodes) = set.split_once('=').unwrap_or_default();
            let key = if tree["nodes"].get(name).is_some() { "nodes" } else { "groups" };
            tree[key][name] = nodes.split(',').collect();
        }
        tree.as_object_mut().and_then(|all| all.remove("find"));
        tree["seed"] = self.seed.into();
        let topology =
            self.topology.to_possible_value().filter(|_| self.topology != TopologyWord::default());
        tree["cluster"] = json!({
            "adapter": self.adapter,
            "upgrade_to": self.upgrade_to,
            "group": self.group,
            "protocol": self.protocol.map(|it| it.json()),
            "optional": (!self.optional.is_empty()).then_some(&self.optional),
            "nodes": self.nodes,
            "disk": tree["cluster"]["disk"],
            "sync_after_start": self.sync_after_start.then_some(true),
            "topology": topology.map(|word| word.get_name().to_owned()),
            "args": (!self.args.is_empty()).then_some(&self.args),
        });
        if let Some(program) = &self.program {
            tree["cluster"]["program"] = program.as_str().into();
        }
        if !self.settings.is_empty() {
            tree["cluster"]["settings"] = json!(self.settings);
        }
        for member in &self.members {
            tree["cluster"]["members"][&member.name] = member.state.word().into();
        }
        if let Some(path) = &self.default_protocol {
            tree["cluster"]["default_protocol"] = path.to_string_lossy().into();
        }
        tree
    }
}

fn read(source: &Source) -> Value {
    document::read(source.text(), FileId::Rules, &mut Sink::default())
        .map_or(Value::Null, |root| convert(&root, false))
}

/// Keys get their usual spelling, unless they are names that the user has chosen.
fn convert(node: &Node, has_names: bool) -> Value {
    match &node.value {
        _ if node.is_null() => Value::Null,
        document::Value::Scalar { text, .. } => text.as_str().into(),
        document::Value::List(all) => all.iter().map(|one| convert(one, false)).collect(),
        document::Value::Map(all) => {
            let entry = |(key, value): &(document::Key, Node)| {
                let word = key.text.to_lowercase().replace(['-', ' '], "_");
                let value = convert(value, matches!(word.as_str(), "groups" | "nodes" | "let"));
                (if has_names { key.text.clone() } else { word }, value)
            };
            all.iter().map(entry).collect()
        }
    }
}
