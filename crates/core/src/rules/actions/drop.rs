//! `drop`: the packet is dropped, and TCP sends it again.

use super::{Describe, Grammar, Needs, Properties, RuleNames, ValueForm, WithoutValue, Written};
use crate::rules::values::At;
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use serde::{Deserialize, Serialize};

use crate::yaml::word::words;
use schemars::JsonSchema;
use serde_json::{Value, json};

const KEYS: &[&str] = &["what", "keep", "heal"];

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "drop",
    alone: WithoutValue::Means(
        || Written::Drop(DropFields { what: None, keep: None, heal: None }),
        "`drop`: the packet is dropped; TCP sends it again.",
    ),
    value: Some(ValueForm {
        about: "Drops the packet. TCP sends it again.",
        read,
        schema: |generator| generator.subschema_for::<DropFields>(),
        keys: &[KEYS],
    }),
};

/// How `drop` drops.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(in crate::rules) struct DropFields {
    /// `packets`: all packets. `data`: packets with payload, SYN or FIN. Pure acknowledgements
    /// pass, so that the other direction of a TCP connection keeps working. Default: `packets`.
    #[schemars(with = "Option<Dropped>")]
    pub(in crate::rules) what: Option<At<Dropped>>,
    /// `held`: packets that another rule holds when this one starts are not dropped. Default: they
    /// are dropped like new packets.
    #[schemars(with = "Option<Keep>")]
    pub(in crate::rules) keep: Option<At<Keep>>,
    /// `reset`: when the rule ends, connections with dropped packets are reset, so that no node
    /// waits for TCP to retransmit. Default: they continue when TCP retransmits.
    #[schemars(with = "Option<Heal>")]
    pub(in crate::rules) heal: Option<At<Heal>>,
}

/// Which packets a drop drops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Dropped {
    /// Every packet.
    Packets,
    /// Payload, SYN and FIN; bare acknowledgements pass, and a data segment is trimmed to
    /// its acknowledgement.
    Data,
}

/// Packets that a `drop` rule does not drop when it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::rules) enum Keep {
    /// Packets that are held already.
    Held,
}

/// How connections recover when a `drop` rule ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::rules) enum Heal {
    /// Connections with dropped packets are reset.
    Reset,
}

words!(Dropped: "packets" => Packets, "data" => Data);
words!(Keep: "held" => Held);
words!(Heal: "reset" => Reset);

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let before = reader.sink.errors();
    let object = reader.object(node, "`drop`", KEYS)?;
    let fields = DropFields {
        what: reader.field(&object, "what", Reader::word),
        keep: reader.field(&object, "keep", Reader::word),
        heal: reader.field(&object, "heal", Reader::word),
    };
    let nothing = fields.what.is_none() && fields.keep.is_none() && fields.heal.is_none();
    if nothing && reader.sink.errors() == before {
        let help = "write { drop: { what: data } }, or just drop";
        reader.report(Diagnostic::error("this `drop` is empty").at(node.span).help(help));
    }
    Some(Written::Drop(fields))
}

impl Describe for Dropped {
    fn properties(&self) -> Properties {
        let is_data = *self == Self::Data;
        let needs = Needs { segments: is_data, ..Needs::default() };
        Properties { ends: !is_data, needs, ..Properties::default() }
    }

    fn short(&self) -> String {
        match self {
            Self::Packets => "drop".to_owned(),
            Self::Data => "drop data".to_owned(),
        }
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        let what = match self {
            Self::Packets => "packets",
            Self::Data => "data",
        };
        json!({ "drop": { "what": what } })
    }
}
