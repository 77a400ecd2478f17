//! The texts in an adapter file that have a format.

use raftq_core::yaml::duration;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer};
use std::borrow::Cow;
use std::time::Duration;

/// A text that can contain `{{ }}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub(super) struct Template(pub(super) String);

/// An expression, as used within `{{ }}` in templates.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub(super) struct Expression(pub(super) String);

/// A duration, such as `10s` or `500ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct DurationText(pub(super) Duration);

/// Texts whose format is checked with the schema.
macro_rules! text_of_a_format {
    ($($name:ident $format:literal)*) => {$(
        impl JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "type": "string", "format": $format })
            }
        }
    )*};
}

text_of_a_format!(Template "template" Expression "expression" DurationText "duration");

impl<'de> Deserialize<'de> for DurationText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        duration::parse(&text).map(Self).map_err(serde::de::Error::custom)
    }
}

/// The arguments in the filled items of a list. None can contain a NUL, so a loop in one item can
/// end each of several with one.
pub(super) fn arguments(items: &[String]) -> Vec<String> {
    let all = items.iter().flat_map(|item| item.strip_suffix('\0').unwrap_or(item).split('\0'));
    all.map(String::from).collect()
}
