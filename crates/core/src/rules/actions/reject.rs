//! `reject`: the packet is dropped, and its sender gets an error.

use super::{
    Action, Describe, Grammar, Needs, Properties, RuleNames, ValueForm, WithoutValue, Written,
    is_short,
};
use crate::rules::values::At;
use crate::rules::values::schema_forms::short_or_long;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use crate::yaml::word::words;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const KEYS: &[&str] = &["with"];

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "reject",
    alone: WithoutValue::Means(
        || Written::Done(Action::Reject(Reject::default())),
        "`reject`: the packet is dropped, and its sender gets an ICMP error.",
    ),
    value: Some(ValueForm {
        about: "Drops the packet, and sends this error to its sender.",
        read,
        schema: short_or_long::<Reject, RejectFields>,
        keys: &[KEYS],
    }),
};

/// The error that the sender receives.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct RejectFields {
    /// An ICMP error, or a TCP reset. The short form `reject` sends `port_unreachable`.
    #[schemars(with = "Reject", required)]
    with: At<Reject>,
}

/// The response that the sender of a rejected packet gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reject {
    /// No process listens on that port.
    #[default]
    PortUnreachable,
    /// That host does not exist.
    HostUnreachable,
    /// There is no route to that network.
    NetUnreachable,
    /// A firewall forbids it.
    AdminProhibited,
    /// A RST; only for TCP.
    TcpReset,
}

impl Reject {
    /// Its word in rules and in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::PortUnreachable => "port_unreachable",
            Self::HostUnreachable => "host_unreachable",
            Self::NetUnreachable => "net_unreachable",
            Self::AdminProhibited => "admin_prohibited",
            Self::TcpReset => "tcp_reset",
        }
    }
}

words!(Reject: "port_unreachable" => PortUnreachable, "host_unreachable" => HostUnreachable,
    "net_unreachable" => NetUnreachable, "admin_prohibited" => AdminProhibited,
    "tcp_reset" => TcpReset);

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let with = if is_short(node) {
        reader.word(node)?
    } else {
        let object = reader.object(node, "`reject`", KEYS)?;
        reader.require(&object, "with", "`reject`", "write { reject: host_unreachable }");
        RejectFields { with: reader.field(&object, "with", Reader::word)? }.with
    };
    Some(Written::Done(Action::Reject(with.value)))
}

impl Describe for Reject {
    fn properties(&self) -> Properties {
        Properties {
            ends: true,
            only_tcp: *self == Self::TcpReset,
            // If the sender has to be looked up, the packet's headers are gone when it is found.
            needs: Needs { segments: false, bytes: true, injects: true },
            ..Properties::default()
        }
    }

    fn short(&self) -> String {
        "reject".to_owned()
    }

    fn long(&self, _: RuleNames<'_>) -> String {
        format!("reject with {}", self.word())
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "reject": { "with": self.word() } })
    }
}
