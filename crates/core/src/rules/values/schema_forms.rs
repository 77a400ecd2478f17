//! JSON schemas of scalars, and of values that can be written in more than one form.

use super::{Bits, Chance, NodeSet, Range, Size, Times};
use crate::rules::model::raft_conditions::Bounds;
use crate::time::DURATION_PATTERN;
use crate::wire::{Kind, Protocol, protocols};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

/// Defines the schema of a type that can be written in more than one form.
macro_rules! forms {
    ($type:ty, $name:literal, |$generator:ident| $schema:expr) => {
        impl schemars::JsonSchema for $type {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                $name.into()
            }

            fn json_schema($generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                $schema
            }
        }
    };
}

pub(crate) use forms;

forms!(Protocol, "Protocol", |_generator| json_schema!({
    "oneOf": [
        { "enum": protocols::ALL.iter().map(|it| it.name).collect::<Vec<_>>() },
        { "type": "object", "description": "A description of a protocol: docs/protocols.md." },
    ],
}));
forms!(Chance, "Chance", |_generator| json_schema!({
    "description": "A percentage above 0% and up to 100%, such as `10%` or `0.5 %`.",
    "type": "string",
    "pattern": r"^ *[0-9]+(\.[0-9]+)? *% *$",
}));
forms!(Bits, "Bits", |_generator| json_schema!({
    "description": "A number and its unit: bit, kbit, mbit, gbit or tbit, of 1000 each; kibit, \
                    mibit, gibit, tibit of 1024. All are per second, in any case, and may end in \
                    /s.",
    "type": "string",
    "pattern": r"^[0-9]+(\.[0-9]+)? *([kKmMgGtT][iI]?)?[bB][iI][tT](/s)?$",
}));
forms!(Size, "Size", |_generator| json_schema!({
    "description": "A number of bytes, or one with its unit: B, kB, MB, GB, KiB, MiB or GiB.",
    "anyOf": [
        { "type": "integer", "minimum": 1 },
        { "type": "string", "pattern": r"^[0-9]+(\.[0-9]+)? *([kKmMgG][iI]?)?[bB]?$" },
    ],
}));
forms!(Range, "DurationRange", |_generator| json_schema!({
    "description": "A duration, or two with dots between, such as `5s..10s`: then the seed draws \
                    one from the range, evenly, each time.",
    "type": "string",
    "pattern": format!("^{DURATION_PATTERN}( *\\.\\. *{DURATION_PATTERN})?$"),
}));
forms!(NodeSet, "NodeSet", |generator| json_schema!({
    "description": "A node, a group, `any`, `rest` (all nodes that are not on the other side), \
                    `leader`, `followers`, `minority` (with the leader), `majority`, `random` (one \
                    node), `random 2`, `random 2 followers`, or a list of these. They are \
                    determined when the rule becomes active, and stay the same. `candidate` is for \
                    `on: election_started`. `leader: current` follows elections.",
    "anyOf": [
        generator.subschema_for::<SetWord>(),
        { "type": "array", "items": generator.subschema_for::<SetWord>(), "minItems": 1 },
    ],
}));
forms!(SetWord, "SetWord", |_generator| json_schema!({
    "anyOf": [
        { "type": ["string", "integer"] },
        {
            "type": "object",
            "properties": {
                "leader": {
                    "description": "The leader at each moment; no node while none is known. In a \
                                    step it does not follow elections.",
                    "enum": ["current"],
                },
            },
            "required": ["leader"],
            "additionalProperties": false,
        },
    ],
}));
forms!(Times, "Times", |_generator| json_schema!({
    "anyOf": [{ "type": "integer", "minimum": 1 }, { "enum": ["unlimited"] }],
}));
forms!(Bounds, "Bounds", |_generator| json_schema!({
    "description": "A number, a comparison in quotes (\">3\", \">=3\", \"<3\", \"<=3\"), or a \
                    range with both its ends: 3..5.",
    "anyOf": [
        { "type": "integer", "minimum": 0 },
        { "type": "string", "pattern": r"^((<|<=|>|>=|=)? *[0-9]+|[0-9]+\.\.[0-9]+)$" },
    ],
}));
forms!(Kinds, "Kinds", |generator| json_schema!({
    "anyOf": [
        generator.subschema_for::<Kind>(),
        { "type": "array", "items": generator.subschema_for::<Kind>(), "minItems": 1 },
    ],
}));
/// A single value, or a map with all settings.
pub(crate) fn short_or_long<Short: JsonSchema, Long: JsonSchema>(
    generator: &mut SchemaGenerator,
) -> Schema {
    json_schema!({
        "anyOf": [generator.subschema_for::<Short>(), generator.subschema_for::<Long>()],
    })
}
/// Represents one word of a node set in the schema.
pub(crate) struct SetWord;

/// Represents one or more types of messages in the schema.
pub(crate) struct Kinds;
