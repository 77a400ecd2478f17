//! The readers of values that only rules and scenarios have. `yaml/reader.rs` has the others.

use super::{At, Chance, NodeSet, Range, Size, Times, scalar};
use crate::rules::model::raft_conditions::Bounds;
use crate::rules::model::roles::CURRENT_LEADER;
use crate::time::Nanos;
use crate::yaml::diagnostic::quote;
use crate::yaml::document::{Key, Node, Value};
use crate::yaml::reader::Reader;
use crate::yaml::validate::{InvalidValue, is_word};

impl Reader<'_> {
    /// A duration such as `10s`.
    pub fn duration(&mut self, node: &Node) -> Option<At<Nanos>> {
        self.scalar(node, "a duration such as 10s", scalar::duration)
    }

    /// A duration, or a range from which one is drawn.
    pub(crate) fn range(&mut self, node: &Node) -> Option<At<Range>> {
        self.scalar(node, "a duration such as 10s", scalar::range)
    }

    pub(crate) fn chance(&mut self, node: &Node) -> Option<At<Chance>> {
        let chance = |text: &str| scalar::percentage(text).map(Chance);
        self.scalar(node, "a percentage such as 33%", chance)
    }

    /// A share that may be 0.
    pub(crate) fn share(&mut self, node: &Node) -> Option<At<Chance>> {
        let share = |text: &str| scalar::share(text).map(Chance);
        self.scalar(node, "a percentage such as 33%", share)
    }

    /// A number of bytes, at least 1.
    pub(crate) fn size(&mut self, node: &Node) -> Option<At<Size>> {
        self.scalar(node, "a number of bytes such as 16KiB", |text| scalar::size(text).map(Size))
    }

    /// The name of a node, or a list of them.
    pub fn node_names(&mut self, node: &Node) -> Option<Vec<String>> {
        Some(self.node_set(node)?.names.into_iter().map(|name| name.value).collect())
    }

    pub(crate) fn node_set(&mut self, node: &Node) -> Option<NodeSet> {
        let names = self.one_or_list(node, Self::set_word)?;
        Some(NodeSet { names, span: node.span })
    }

    /// A name, or `leader: current`.
    fn set_word(&mut self, node: &Node) -> Option<At<String>> {
        let follows =
            |entries: &[(Key, Node)]| entries.iter().any(|(key, _)| is_word(&key.text, "leader"));
        if !matches!(&node.value, Value::Map(entries) if follows(entries)) {
            return self.text(node);
        }
        let object = self.object(node, "a node set", &["leader"])?;
        self.field(&object, "leader", |reader, value| {
            let words = "current, or a name instead of the whole";
            reader.scalar(value, words, |text| {
                let word = is_word(text, "current").then(|| CURRENT_LEADER.to_owned());
                word.ok_or_else(|| InvalidValue {
                    why: format!("{} is not valid here", quote(text)),
                    help: "write { leader: current } for the node that leads at any time, or \
                           `leader` for the one that leads as the rule becomes active"
                        .to_owned(),
                })
            })
        })
    }

    /// A number, or a comparison with one.
    pub(crate) fn bounds(&mut self, node: &Node) -> Option<At<Bounds>> {
        self.scalar(node, "a number, or a comparison such as \">3\"", scalar::bounds)
    }

    /// A number of activations.
    pub(crate) fn times(&mut self, node: &Node) -> Option<At<Times>> {
        if matches!(&node.value, Value::Scalar { text, .. } if is_word(text, "unlimited")) {
            return Some(At { value: Times::Unlimited, span: node.span });
        }
        let number = self.count(node)?;
        Some(At { value: Times::Number(number.value), span: number.span })
    }
}
