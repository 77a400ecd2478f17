//! The ports of nodes: the same for all, or those of each node.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use std::borrow::Cow;

/// One port in `node.ports`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
pub(super) enum Port {
    Same(u16),
    /// Those of n1, n2 and so on.
    Each(Vec<u16>),
    /// A template with `node.index`.
    Calculated(String),
}

impl JsonSchema for Port {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Port".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": ["integer", "array", "string"], "maximum": 65535, "minItems": 1,
            "items": { "type": "integer", "maximum": 65535 }, "format": "template",
        })
    }
}

impl Port {
    /// That of node `i`. `offset` keeps nodes with one address apart, unless their ports do that.
    pub(super) fn of(&self, i: usize, offset: u16) -> Option<u16> {
        match self {
            Self::Same(port) => port.checked_add(offset),
            Self::Each(all) => all.get(i).copied(),
            Self::Calculated(text) => {
                let fields = minijinja::context! { node => minijinja::context! { index => i + 1 } };
                let filled = minijinja::Environment::new().render_str(text, fields).ok()?;
                let port = filled.trim().parse().ok()?;
                if text.contains('{') { Some(port) } else { Self::Same(port).of(i, offset) }
            }
        }
    }

    /// Whether each node has its own.
    pub(super) fn differs(&self) -> bool {
        self.of(0, 0) != self.of(1, 0)
    }
}
