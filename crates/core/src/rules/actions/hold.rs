//! `hold`: the packet waits for a common end, and so does everything after it in its direction of
//! the connection. `late` also resets the connection for its sender.

use super::{
    Describe, Grammar, Needs, Properties, RuleNames, ValueForm, WithoutValue, Written, is_short,
};
use crate::rules::model::raft_conditions::Event;
use crate::rules::values::At;
use crate::rules::values::scalar::{self, show};
use crate::rules::values::schema_forms::forms;
use crate::time::Nanos;
use crate::yaml::diagnostic::{nearest, quote};
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use crate::yaml::validate::InvalidValue;
use crate::yaml::word::{Word, words};
use schemars::{JsonSchema, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const KEYS: &[&str] = &["until", "release"];

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "hold",
    alone: WithoutValue::Means(
        || Written::Hold(HoldFields { until: None, release: None, is_late: false }),
        "`hold`: the packet waits until the rule ends, and all packets behind it in its direction \
         of the connection.",
    ),
    value: Some(ValueForm {
        about: "Holds the packet, and all behind it in its direction of the connection.",
        read: |reader, node| fields(reader, node, false),
        schema: |generator| generator.subschema_for::<HoldFields>(),
        keys: &[KEYS, &["end_of"]],
    }),
};

pub(super) const LATE: Grammar = Grammar {
    word: "late",
    alone: WithoutValue::Means(
        || Written::Hold(HoldFields { until: None, release: None, is_late: true }),
        "`late`: as `hold`, but the connection is reset for the sender, which dials again and goes \
         on. When the rule ends, the receiver reads the old data after newer data.",
    ),
    value: Some(ValueForm {
        about: "As `hold`, but resets the sender, so that newer data can arrive first.",
        read: |reader, node| fields(reader, node, true),
        schema: |generator| generator.subschema_for::<HoldFields>(),
        keys: &[KEYS, &["end_of"]],
    }),
};

/// When held packets are released.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(in crate::rules) struct HoldFields {
    /// A time since the rules came into force, such as `20s`; an event, such as `leader_elected`;
    /// or `{ end_of: RULE }`. The packets are released at the end of this rule at the latest, which
    /// is also the default.
    #[schemars(with = "Option<UntilSchema>")]
    pub(in crate::rules) until: Option<At<WrittenUntil>>,
    /// `in_order`: packets are released in order of arrival. `reversed`: the last one first.
    #[schemars(with = "Option<ReleaseOrder>")]
    release: Option<At<ReleaseOrder>>,
    #[schemars(skip)]
    pub(in crate::rules) is_late: bool,
}

/// What ends a hold.
#[derive(Clone, Debug)]
pub(in crate::rules) enum WrittenUntil {
    Time(Nanos),
    Event(Event),
    Rule(String),
}

/// Represents the forms of `until` in the schema.
struct UntilSchema;

forms!(UntilSchema, "Until", |generator| json_schema!({
    "anyOf": [
        generator.subschema_for::<Nanos>(),
        generator.subschema_for::<Event>(),
        {
            "type": "object",
            "properties": {
                "end_of": {
                    "description": "The name of the rule whose end releases the packets.",
                    "type": "string",
                },
            },
            "required": ["end_of"],
            "additionalProperties": false,
        },
    ],
}));

/// The order in which held packets are released.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReleaseOrder {
    /// In order of arrival.
    InOrder,
    /// In reverse order of arrival.
    Reversed,
}

words!(ReleaseOrder: "in_order" => InOrder, "reversed" => Reversed);

/// Packets that wait for a common end instead of a time of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Hold {
    /// What they wait for.
    pub until: Until,
    /// Whether the last packet leaves first.
    pub reversed: bool,
    /// Whether the connection is reset for the sender.
    #[serde(default)]
    pub is_late: bool,
}

/// What ends a hold, in addition to the end of its rule, which always does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Until {
    /// The end of its rule.
    End,
    /// A time of the rules' clock.
    Time(Nanos),
    /// An event that a message shows.
    Event(Event),
    /// The end of another rule, by its index.
    Rule(u16),
}

fn fields(reader: &mut Reader<'_>, node: &Node, is_late: bool) -> Option<Written> {
    let object = reader.object(node, if is_late { "`late`" } else { "`hold`" }, KEYS)?;
    let until = reader.field(&object, "until", until);
    let release = reader.field(&object, "release", Reader::word);
    Some(Written::Hold(HoldFields { until, release, is_late }))
}

fn until(reader: &mut Reader<'_>, node: &Node) -> Option<At<WrittenUntil>> {
    if !is_short(node) {
        let object = reader.object(node, "`until`", &["end_of"])?;
        reader.require(&object, "end_of", "`until`", "write { end_of: RULE }, or a time");
        let rule = reader.field(&object, "end_of", Reader::text)?;
        return Some(At { value: WrittenUntil::Rule(rule.value), span: rule.span });
    }
    let events = || Event::WORDS.iter().map(|(word, _)| *word);
    reader.scalar(node, "a time, an event, or { end_of: RULE }", |text| {
        if let Some((_, event)) = Event::WORDS.iter().find(|(word, _)| *word == text) {
            return Ok(WrittenUntil::Event(*event));
        }
        if text.starts_with(|c: char| c.is_ascii_digit()) {
            return scalar::duration(text).map(WrittenUntil::Time);
        }
        let near = nearest(text, events());
        Err(InvalidValue {
            why: format!("{} is not a time or an event", quote(text)),
            help: near.map_or_else(
                || {
                    let events = events().collect::<Vec<_>>().join(", ");
                    format!("write a time such as 20s, or one of {events}")
                },
                |near| format!("did you mean {}?", quote(near)),
            ),
        })
    })
}

pub(super) fn compile(fields: &HoldFields) -> Hold {
    Hold {
        until: match fields.until.as_ref().map(|at| &at.value) {
            // The other rule may be later in the file: `link_holds` finds it.
            None | Some(WrittenUntil::Rule(_)) => Until::End,
            Some(WrittenUntil::Time(time)) => Until::Time(*time),
            Some(WrittenUntil::Event(event)) => Until::Event(*event),
        },
        reversed: fields.release.is_some_and(|at| at.value == ReleaseOrder::Reversed),
        is_late: fields.is_late,
    }
}

impl Describe for Hold {
    fn properties(&self) -> Properties {
        // The length of a hold does not determine how many packets wait: TCP soon stops.
        let needs = Needs { injects: self.is_late, ..Needs::default() };
        let only_tcp = self.is_late;
        Properties { ends: true, only_tcp, needs_flow: true, needs, ..Properties::default() }
    }

    fn short(&self) -> String {
        if self.is_late { "late" } else { "hold" }.to_owned()
    }

    fn long(&self, name: RuleNames<'_>) -> String {
        let until = match self.until {
            Until::End => "the end".to_owned(),
            Until::Time(time) => show(time),
            Until::Event(event) => event.word().to_owned(),
            Until::Rule(rule) => format!("the end of {}", name(rule)),
        };
        let order = if self.reversed { ", the last leaves first" } else { "" };
        format!("{} until {until}{order}", self.short())
    }

    fn json(&self, name: RuleNames<'_>) -> Value {
        json!({ self.short(): {
            "until": match self.until {
                Until::End => Value::Null,
                Until::Time(time) => json!({ "at_ns": time.0 }),
                Until::Event(event) => json!({ "event": event.word() }),
                Until::Rule(rule) => json!({ "end_of": name(rule) }),
            },
            "release": if self.reversed { "reversed" } else { "in_order" },
        } })
    }
}
