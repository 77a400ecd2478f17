//! `stall`: from this packet on, only acknowledgements pass in its direction of the connection.

use super::{
    Action, Describe, Grammar, Needs, Properties, RuleNames, ValueForm, WithoutValue, Written,
};
use crate::rules::values::At;
use crate::rules::values::scalar::show;
use crate::time::Nanos;
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use schemars::JsonSchema;
use serde_json::{Value, json};

const KEYS: &[&str] = &["reset_after"];

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "stall",
    alone: WithoutValue::Means(
        || Written::Done(Action::Stall { reset_after: None }),
        "`stall`: from this packet on only acknowledgements pass in its direction of the \
         connection, until the connection ends, so that its data is lost; for TCP, other packets \
         are not affected.",
    ),
    value: Some(ValueForm {
        about: "Drops all further data in this direction of the TCP connection.",
        read,
        schema: |generator| generator.subschema_for::<StallFields>(),
        keys: &[KEYS],
    }),
};

/// How `stall` ends.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct StallFields {
    /// The connection is reset after this time. Default: it stays stalled until one of its ends
    /// gives up.
    #[schemars(with = "Option<Nanos>")]
    reset_after: Option<At<Nanos>>,
}

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let before = reader.sink.errors();
    let object = reader.object(node, "`stall`", KEYS)?;
    let fields =
        StallFields { reset_after: reader.field(&object, "reset_after", Reader::duration) };
    if fields.reset_after.is_none() && reader.sink.errors() == before {
        let help = "write { stall: { reset_after: 2s } }, or just stall";
        reader.report(Diagnostic::error("this `stall` is empty").at(node.span).help(help));
    }
    let reset_after = fields.reset_after.map(|at| at.value);
    Some(Written::Done(Action::Stall { reset_after }))
}

pub(super) struct Stall(pub(super) Option<Nanos>);

impl Describe for Stall {
    fn properties(&self) -> Properties {
        Properties {
            ends: true,
            only_tcp: true,
            needs_flow: true,
            needs: Needs { segments: true, bytes: false, injects: self.0.is_some() },
            ..Properties::default()
        }
    }

    fn short(&self) -> String {
        "stall".to_owned()
    }

    fn long(&self, _: RuleNames<'_>) -> String {
        self.0.map_or("stall".to_owned(), |after| format!("stall, reset after {}", show(after)))
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "stall": { "reset_after_ns": self.0.map(|span| span.0) } })
    }
}
