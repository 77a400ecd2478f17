//! Conditions on the connection, the headers and the bytes of a single packet.

use crate::packet::tcp_flags;
use crate::rules::model::format::bounds;
use crate::rules::model::pattern::{PATTERN_MAX, Pattern};
use crate::rules::model::raft_conditions::Bounds;
use crate::rules::values::At;
use crate::rules::values::schema_forms::forms;
use crate::yaml::diagnostic::{Diagnostic, quote};
use crate::yaml::document::{Node, Value};
use crate::yaml::reader::Reader;
use crate::yaml::validate::{InvalidValue, did_you_mean, is_word};
use crate::yaml::word::words;
use raftq_common::number::to_u16;
use schemars::{JsonSchema, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::fmt::Write as _;

pub(in crate::rules) const CONTAINS_KEYS: &[&str] = &["bytes", "at"];

/// The conditions; each `None` matches everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PacketConditions {
    /// Which end opened the connection.
    pub dialled: Option<Dialled>,
    /// Bytes of the packet, including its IP header.
    pub size: Option<Bounds>,
    /// Bytes after its transport header.
    pub payload: Option<Bounds>,
    /// Offsets in the byte stream of its direction, of which it must contain some. Offset 0 is the
    /// first byte after the SYN, or the first that raftq has seen.
    pub offset: Option<Bounds>,
    /// TCP flags.
    pub flags: Option<Flags>,
    /// The differentiated services code point, 0 to 63.
    pub dscp: Option<u8>,
    /// The ECN codes: bit `i` is set for the code `i`.
    pub ecn: Option<u8>,
    /// The pattern that its payload contains, as an index into the table's patterns.
    pub pattern: Option<u8>,
}

impl PacketConditions {
    /// Whether there are no conditions.
    #[must_use]
    pub fn is_nothing(&self) -> bool {
        *self == Self::default()
    }
}

/// Which end opened a connection, as seen from a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Dialled {
    /// The packet's sender.
    BySender,
    /// The packet's receiver.
    ByReceiver,
}

/// Which TCP flags a packet must have, and which it must not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Flags {
    /// Flags that must be set.
    pub set: u8,
    /// Flags that must not be set.
    pub clear: u8,
}

impl Flags {
    /// Whether these flags meet the condition.
    #[must_use]
    pub const fn meet(self, flags: u8) -> bool {
        flags & self.set == self.set && flags & self.clear == 0
    }
}

/// The words of TCP flags, and their bits.
const FLAGS: [(&str, u8); 8] = [
    ("fin", tcp_flags::FIN),
    ("syn", tcp_flags::SYN),
    ("rst", tcp_flags::RST),
    ("psh", tcp_flags::PSH),
    ("ack", tcp_flags::ACK),
    ("urg", tcp_flags::URG),
    ("ece", tcp_flags::ECE),
    ("cwr", tcp_flags::CWR),
];

/// The words for the two ECN bits of RFC 3168, by their value.
const ECN: [&str; 4] = ["not_ect", "ect1", "ect0", "ce"];

words!(Dialled: "sender" => BySender, "receiver" => ByReceiver);

/// Bytes that a payload contains.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(in crate::rules) struct ContainsFields {
    /// A text, or bytes such as `0x0a1b`.
    #[schemars(with = "String", required)]
    pub(in crate::rules) bytes: At<Vec<u8>>,
    /// The offset in the payload. Default: anywhere.
    #[schemars(with = "Option<u16>")]
    pub(in crate::rules) at: Option<At<u16>>,
}

/// Represents one or more flags in the schema.
pub(super) struct FlagWords;

/// Represents one flag in the schema.
struct FlagWord;

/// Represents one or more ECN values in the schema.
pub(super) struct EcnWords;

/// Represents the forms of `contains` in the schema.
pub(super) struct ContainsSchema;

forms!(FlagWords, "Flags", |generator| json_schema!({
    "anyOf": [
        generator.subschema_for::<FlagWord>(),
        { "type": "array", "items": generator.subschema_for::<FlagWord>(), "minItems": 1 },
    ],
}));
forms!(FlagWord, "Flag", |_generator| json_schema!({
    "type": "string",
    "pattern": "^!?(fin|syn|rst|psh|ack|urg|ece|cwr)$",
}));
forms!(EcnWords, "Ecn", |_generator| json_schema!({
    "anyOf": [
        { "enum": ["not_ect", "ect1", "ect0", "ce"] },
        { "type": "array", "items": { "enum": ["not_ect", "ect1", "ect0", "ce"] }, "minItems": 1 },
    ],
}));
forms!(ContainsSchema, "Contains", |generator| json_schema!({
    "anyOf": [{ "type": "string" }, generator.subschema_for::<ContainsFields>()],
}));

pub(super) fn flags(reader: &mut Reader<'_>, node: &Node) -> Option<At<Flags>> {
    let words = reader.one_or_list(node, |reader, node| {
        reader.scalar(node, "a TCP flag such as syn", |text| {
            let (name, wanted) = text.strip_prefix('!').map_or((text, true), |name| (name, false));
            let known = FLAGS.iter().find(|(word, _)| is_word(name, word));
            known.map(|(_, bit)| (*bit, wanted)).ok_or_else(|| unknown(text, name))
        })
    })?;
    let mut flags = Flags::default();
    for At { value: (bit, wanted), .. } in &words {
        if *wanted { flags.set |= bit } else { flags.clear |= bit }
    }
    if flags.set & flags.clear != 0 {
        let wrong = Diagnostic::error("a flag and its negation contradict each other");
        reader.report(wrong.at(node.span).help("keep one of the two"));
        return None;
    }
    Some(At { value: flags, span: node.span })
}

fn unknown(text: &str, name: &str) -> InvalidValue {
    let words = || FLAGS.iter().map(|(word, _)| *word);
    InvalidValue {
        why: format!("unknown TCP flag {}", quote(text)),
        help: did_you_mean(name, words())
            .unwrap_or_else(|| format!("the flags are {}", words().collect::<Vec<_>>().join(", "))),
    }
}

pub(super) fn ecn(reader: &mut Reader<'_>, node: &Node) -> Option<At<u8>> {
    let codes = reader.one_or_list(node, |reader, node| {
        reader.scalar(node, "a word about congestion such as ce", |text| {
            ECN.iter().position(|word| is_word(text, word)).ok_or_else(|| InvalidValue {
                why: format!("{} is not valid here", quote(text)),
                help: format!("the words are {}", ECN.join(", ")),
            })
        })
    })?;
    let value = codes.iter().fold(0, |bits, code| bits | 1 << code.value);
    Some(At { value, span: node.span })
}

pub(super) fn contains(reader: &mut Reader<'_>, node: &Node) -> Option<At<ContainsFields>> {
    let fields = if let Value::Scalar { .. } = node.value {
        ContainsFields { bytes: bytes(reader, node)?, at: None }
    } else {
        let object = reader.object(node, "`contains`", CONTAINS_KEYS)?;
        reader.require(&object, "bytes", "`contains`", "write { bytes: 0x0a1b, at: 0 }");
        let wanted = reader.field(&object, "bytes", bytes);
        let at = reader.field(&object, "at", |reader, node| {
            let at = reader.whole(node, 0, u64::from(u16::MAX))?;
            Some(At { value: to_u16(at.value), span: at.span })
        });
        ContainsFields { bytes: wanted?, at }
    };
    Some(At { value: fields, span: node.span })
}

/// A text, or bytes in hexadecimal after `0x`.
fn bytes(reader: &mut Reader<'_>, node: &Node) -> Option<At<Vec<u8>>> {
    // A quoted value is always a text.
    let plain = matches!(node.value, Value::Scalar { plain: true, .. });
    reader.scalar(node, "a text, or bytes such as 0x0a1b", |text| {
        let refuse = |why: &str| InvalidValue {
            why: why.to_owned(),
            help: format!("write 1 to {PATTERN_MAX} bytes: a text, or pairs of digits behind 0x"),
        };
        let bytes = match text.strip_prefix("0x").filter(|_| plain) {
            Some(digits) => hex(digits).ok_or_else(|| refuse("these are not bytes"))?,
            None => text.as_bytes().to_vec(),
        };
        match bytes.len() {
            0 => Err(refuse("every payload contains an empty text")),
            1..=PATTERN_MAX => Ok(bytes),
            _ => Err(refuse("this is too long to search for")),
        }
    })
}

fn hex(digits: &str) -> Option<Vec<u8>> {
    let pairs = digits.as_bytes().chunks(2);
    pairs
        .map(|pair| {
            let pair = std::str::from_utf8(pair).ok().filter(|pair| pair.len() == 2)?;
            u8::from_str_radix(pair, 16).ok()
        })
        .collect()
}

/// Conditions on the packet itself, each as one text.
pub(in crate::rules) fn words(patterns: &[Pattern], of: &PacketConditions) -> Vec<String> {
    let mut words = Vec::new();
    words.extend(of.dialled.map(|by| match by {
        Dialled::BySender => "dialled by the sender".to_owned(),
        Dialled::ByReceiver => "dialled by the receiver".to_owned(),
    }));
    words.extend(of.size.map(|size| format!("packets of {} bytes", bounds(size))));
    words.extend(of.payload.map(|payload| format!("{} bytes of payload", bounds(payload))));
    words.extend(of.offset.map(|offset| format!("bytes {} of the stream", bounds(offset))));
    if let Some(flags) = of.flags {
        let of = |sign: &str, bits: u8| {
            let named = FLAGS.into_iter().filter(|(_, bit)| bits & bit != 0);
            named.map(|(name, _)| format!("{sign}{name}")).collect::<Vec<_>>()
        };
        words.push([of("", flags.set), of("!", flags.clear)].concat().join(" "));
    }
    words.extend(of.dscp.map(|dscp| format!("dscp {dscp}")));
    words.extend(of.ecn.map(|codes| {
        let names = ECN.into_iter().enumerate();
        let meant = names.filter(|(i, _)| codes & (1 << i) != 0).map(|(_, name)| name);
        format!("ecn {}", meant.collect::<Vec<_>>().join(" or "))
    }));
    words.extend(of.pattern.map(|index| containing(&patterns[usize::from(index)])));
    words
}

fn containing(pattern: &Pattern) -> String {
    let text = std::str::from_utf8(&pattern.bytes).ok();
    let shown = match text.filter(|text| !text.chars().any(char::is_control)) {
        Some(text) => format!("{text:?}"),
        None => pattern.bytes.iter().fold("0x".to_owned(), |mut hex, byte| {
            let _ = write!(hex, "{byte:02x}");
            hex
        }),
    };
    match pattern.at {
        Some(at) => format!("containing {shown} at {at}"),
        None => format!("containing {shown}"),
    }
}

/// Conditions on the packet itself.
pub(in crate::rules) fn json(patterns: &[Pattern], of: &PacketConditions) -> serde_json::Value {
    if of.is_nothing() {
        return serde_json::Value::Null;
    }
    let bounds = |bounds: Bounds| json!([bounds.least, bounds.most]);
    let pattern = of.pattern.map(|index| &patterns[usize::from(index)]);
    json!({
        "dialled_by": of.dialled.map(|by| match by {
            Dialled::BySender => "sender",
            Dialled::ByReceiver => "receiver",
        }),
        "size": of.size.map(bounds),
        "payload": of.payload.map(bounds),
        "offset": of.offset.map(bounds),
        "flags": of.flags.map(|flags| json!({ "set": flags.set, "clear": flags.clear })),
        "dscp": of.dscp,
        "ecn": of.ecn,
        "contains": pattern.map(|pattern| json!({ "bytes": pattern.bytes, "at": pattern.at })),
    })
}
