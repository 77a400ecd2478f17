//! The conditions of `where`: as they are written, which editors show, and compiled.
//!
//! A new condition on the packet needs its field and its key here, its compiled form in
//! `packet.rs`, and its test of a packet in `engine/rare_state.rs`.

pub(super) mod packet;

use super::model::raft_conditions::{Bounds, MessageFilter, Role};
use super::values::schema_forms::Kinds;
use super::values::{At, Chance};
use crate::packet::Proto;
use crate::wire::Kind;
use crate::yaml::document::Node;
use crate::yaml::reader::{Object, Reader};
use crate::yaml::word::words;
use packet::{
    ContainsFields, ContainsSchema, Dialled, EcnWords, FlagWords, Flags, PacketConditions,
};
use raftq_common::number::to_u8;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(in crate::rules) const KEYS: &[&str] = &[
    "proto",
    "port",
    "flow",
    "dialled_by",
    "size",
    "payload",
    "offset",
    "flags",
    "dscp",
    "ecn",
    "contains",
    "message",
    "term",
    "entries",
    "from_role",
    "granted",
    "for_read",
    "group",
    "every_nth",
    "first",
    "chance",
];

/// Conditions on a packet. All of them must be true. With any condition from `message` to `group`,
/// the rule is about Raft messages: it matches the packet that completes a message for which all of
/// them are true. A retransmitted segment completes no message.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(in crate::rules) struct Where {
    /// The transport protocol.
    #[schemars(with = "Option<Proto>")]
    pub(in crate::rules) proto: Option<At<Proto>>,
    /// The source or destination port.
    #[schemars(with = "Option<u16>", range(min = 1))]
    pub(in crate::rules) port: Option<At<u16>>,
    /// `new`: the connection was opened after the rule became active. `established`: any other
    /// connection. A UDP flow opens with the first packet seen, and again after a minute without
    /// packets.
    #[schemars(with = "Option<FlowAge>")]
    pub(in crate::rules) flow: Option<At<FlowAge>>,
    /// Which end opened the connection: the `sender` or the `receiver` of the packet. Neither
    /// matches if this is unknown, as with UDP between two peer ports.
    #[schemars(with = "Option<Dialled>")]
    pub(in crate::rules) dialled_by: Option<At<Dialled>>,
    /// The size of the packet in bytes, including the IP header, such as `">1000"` or `"100..200"`.
    #[schemars(with = "Option<Bounds>")]
    pub(in crate::rules) size: Option<At<Bounds>>,
    /// The size of the payload in bytes, without headers. `0` for a pure acknowledgement.
    #[schemars(with = "Option<Bounds>")]
    pub(in crate::rules) payload: Option<At<Bounds>>,
    /// The packet contains some of these bytes of the connection, counted from 0 in each direction,
    /// such as `">=1048576"` or `"1000..2000"`. Bytes sent before raftq was started are not
    /// counted.
    #[schemars(with = "Option<Bounds>")]
    pub(in crate::rules) offset: Option<At<Bounds>>,
    /// TCP flags that are set, or with a `!` not set: `syn`, or `[syn, \"!ack\"]`.
    #[schemars(with = "Option<FlagWords>")]
    pub(in crate::rules) flags: Option<At<Flags>>,
    /// The differentiated services code point, 0 to 63.
    #[schemars(with = "Option<u8>", range(max = 63))]
    pub(in crate::rules) dscp: Option<At<u8>>,
    /// One or more values of the ECN field in the IP header.
    #[schemars(with = "Option<EcnWords>")]
    pub(in crate::rules) ecn: Option<At<u8>>,
    /// A text in the payload, or bytes such as `0x0a1b`. `at` sets the position. A text that is
    /// split between two segments is not found.
    #[schemars(with = "Option<ContainsSchema>")]
    pub(in crate::rules) contains: Option<At<ContainsFields>>,
    /// One or more types of Raft messages. Needs `cluster.protocol`, like all conditions up to
    /// `group`.
    #[schemars(with = "Option<Kinds>")]
    pub(in crate::rules) message: Option<Vec<At<Kind>>>,
    /// The term in the message.
    #[schemars(with = "Option<Bounds>")]
    pub(in crate::rules) term: Option<At<Bounds>>,
    /// The number of entries in the message.
    #[schemars(with = "Option<Bounds>")]
    pub(in crate::rules) entries: Option<At<Bounds>>,
    /// The role of the sender at that time. The first message of a leader makes it the leader.
    #[schemars(with = "Option<Role>")]
    pub(in crate::rules) from_role: Option<At<Role>>,
    /// Whether a response grants the vote, or accepts the entries.
    #[schemars(with = "Option<bool>")]
    pub(in crate::rules) granted: Option<At<bool>>,
    /// Whether the message is sent for a linearizable read: in etcd, the embedded node, and
    /// descriptions with a `read` field.
    #[schemars(with = "Option<bool>")]
    pub(in crate::rules) for_read: Option<At<bool>>,
    /// The Raft group of the message, such as `_meta_` in NATS. `S-R3F-*` means all groups whose
    /// names start with `S-R3F-`.
    #[schemars(with = "Option<String>")]
    pub(in crate::rules) group: Option<At<String>>,
    /// Match only every N-th message that meets the conditions above. Without conditions on
    /// messages: every N-th segment.
    #[schemars(with = "Option<u32>", range(min = 2))]
    pub(in crate::rules) every_nth: Option<At<u32>>,
    /// Match only the first N of these, in each activation of the rule.
    #[schemars(with = "Option<u32>", range(min = 1))]
    pub(in crate::rules) first: Option<At<u32>>,
    /// The probability of a match, drawn for each segment on the wire that meets all other
    /// conditions.
    #[schemars(with = "Option<Chance>")]
    pub(in crate::rules) chance: Option<At<Chance>>,
}

pub(in crate::rules) fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Where> {
    let object = reader.object(node, "`where`", KEYS)?;
    Some(fields(reader, &object))
}

/// Reads the conditions among the keys of `object`.
pub(in crate::rules) fn fields(reader: &mut Reader<'_>, object: &Object<'_>) -> Where {
    Where {
        proto: reader.field(object, "proto", Reader::word),
        port: reader.field(object, "port", Reader::port),
        flow: reader.field(object, "flow", Reader::word),
        dialled_by: reader.field(object, "dialled_by", Reader::word),
        size: reader.field(object, "size", Reader::bounds),
        payload: reader.field(object, "payload", Reader::bounds),
        offset: reader.field(object, "offset", Reader::bounds),
        flags: reader.field(object, "flags", packet::flags),
        dscp: reader.field(object, "dscp", |reader, node| {
            let dscp = reader.whole(node, 0, 63)?;
            Some(At { value: to_u8(dscp.value), span: dscp.span })
        }),
        ecn: reader.field(object, "ecn", packet::ecn),
        contains: reader.field(object, "contains", packet::contains),
        message: reader.field(object, "message", |r, node| r.one_or_list(node, Reader::word)),
        term: reader.field(object, "term", Reader::bounds),
        entries: reader.field(object, "entries", Reader::bounds),
        from_role: reader.field(object, "from_role", Reader::word),
        granted: reader.field(object, "granted", Reader::boolean),
        for_read: reader.field(object, "for_read", Reader::boolean),
        group: reader.field(object, "group", Reader::text),
        every_nth: reader.field(object, "every_nth", Reader::count),
        first: reader.field(object, "first", Reader::count),
        chance: reader.field(object, "chance", Reader::chance),
    }
}

/// The conditions of `where`; each `None` matches everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Filter {
    /// The transport protocol.
    pub proto: Option<Proto>,
    /// A port at either end.
    pub port: Option<u16>,
    /// Age of the flow relative to the rule's activation.
    pub flow: Option<FlowAge>,
    /// Further conditions on the packet itself.
    pub narrow: PacketConditions,
    /// Conditions on a message that the packet completes: then the rule is about messages.
    pub message: Option<MessageFilter>,
    /// Of all that matches so far, only each n-th; at least 2.
    pub every_nth: Option<u32>,
    /// Of that, only this many in each activation.
    pub first: Option<u32>,
    /// Chance for each wire segment, as a share of 2^32 (2^32: always).
    pub chance: Option<u64>,
}

/// Whether a flow was opened while a rule was active.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FlowAge {
    /// Its SYN was seen since the rule became active; for UDP, its first packet.
    New,
    /// Any other flow.
    Established,
}

words!(FlowAge: "new" => New, "established" => Established);
