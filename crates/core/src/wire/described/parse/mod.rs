//! Reads a description, and finds all its mistakes at once.
//!
//! ```text
//! framing.rs      `framing`
//! scopes.rs       `calls`, batches and kinds
//! fields.rs       the fields of a kind of message
//! expressions.rs  paths, expressions and conditions
//! claims.rs       what has to be found in messages
//! guarantees.rs   `guarantees`, `unchecked` and `extends`
//! guesses.rs      `guessed`
//! proto.rs        the names and types in `.proto` files
//! ```

mod claims;
mod expressions;
mod fields;
mod framing;
mod guarantees;
mod guesses;
mod proto;
mod scopes;

use super::Description;
use super::frames::Framing;
use super::path::Root;
use super::value::Format;
use crate::membership::{NodeBits, Quorums};
use crate::wire::message::Kind;
use crate::wire::released::ReleasedQuirks;
use crate::wire::{Invariant, Invariants, Protocol, Quirks};
use crate::yaml::document::{self, Node};
use crate::yaml::validate::{self, Spelling};
pub use framing::locate_decoder;
pub use proto::{inline_proto_files, parsable_proto};
use raftq_common::text::shown;
use serde_json::Value;
use std::collections::BTreeSet;

/// The keys at the top, besides those of a scope and the kinds of messages.
const KEYS: [&str; 19] = [
    "decoder",
    "name",
    "framing",
    "body",
    "proto",
    "calls",
    "all",
    "invariants",
    "quirks",
    "quorums",
    "request",
    "response",
    "optional",
    "other_connections",
    "pre_vote_term",
    "guarantees",
    "unchecked",
    "guessed",
    "extends",
];

/// The invariants that count the votes of a majority.
const MAJORITIES: &[Invariant] =
    &[Invariant::MajorityElects, Invariant::MajorityCommits, Invariant::CommitsOwnTerm];

/// Legal variations of Raft that messages do not show, each with the invariants that do not apply.
/// Those without any excuse only single messages (`observe/variations.rs`).
const QUIRKS: [(&str, &[Invariant]); 6] = [
    ("witnesses", &[]),
    ("follower_snapshots", &[]),
    ("async_storage", &[]),
    ("learners", MAJORITIES),
    ("joint_consensus", MAJORITIES),
    (
        "shared_terms",
        &[
            Invariant::ElectionSafety,
            Invariant::OneVote,
            Invariant::LogMatching,
            Invariant::LeaderCompleteness,
        ],
    ),
];

/// Something that is wrong in a description.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mistake {
    /// The keys that lead to it.
    pub path: Vec<String>,
    /// What is wrong, and how to fix it.
    pub why: String,
}

/// Converts YAML without giving its scalars a type: the path `1.10` is not the number 1.1.
#[must_use]
pub fn plain_values(node: &Node) -> Value {
    match &node.value {
        document::Value::Scalar { text, .. } => text.as_str().into(),
        document::Value::List(items) => items.iter().map(plain_values).collect(),
        document::Value::Map(all) => {
            all.iter().map(|(key, it)| (key.text.clone(), plain_values(it))).collect()
        }
    }
}

/// A value of the description, with the keys that lead to it.
#[derive(Clone, Debug)]
struct At<'v> {
    value: &'v Value,
    path: Vec<String>,
}

impl<'v> At<'v> {
    fn get(&self, key: &str) -> Option<Self> {
        let path = [&self.path[..], &[key.to_owned()]].concat();
        Some(Self { value: self.value.as_object()?.get(key)?, path })
    }

    fn entries(&self) -> Vec<(&'v str, Self)> {
        let keys = self.value.as_object().into_iter().flat_map(serde_json::Map::keys);
        keys.filter_map(|key| Some((key.as_str(), self.get(key)?))).collect()
    }

    /// The items of a list, or else the value itself.
    fn items(&self) -> Vec<Self> {
        let all = self.value.as_array().map_or(std::slice::from_ref(self.value), Vec::as_slice);
        all.iter().map(|value| Self { value, path: self.path.clone() }).collect()
    }
}

/// The message types of protobuf at which paths begin, by [`Root::index`].
type Types = [Option<String>; Root::COUNT];

/// A scope that is being read.
struct Outer<'v> {
    /// The maps that it consists of. The first that has a key counts.
    layers: Vec<At<'v>>,
    types: Types,
    /// Whether a response certainly belongs to one request.
    is_paired: bool,
}

impl<'v> Outer<'v> {
    fn get(&self, key: &str) -> Option<At<'v>> {
        self.layers.iter().find_map(|layer| layer.get(key))
    }
}

struct Parser<'v> {
    top: At<'v>,
    format: Format,
    proto: proto::Names,
    parts: Vec<String>,
    /// Whether the framing pairs requests and responses.
    has_exchanges: bool,
    found: Found,
    claims: claims::Claims,
    mistakes: BTreeSet<Mistake>,
    /// How many of them are names in a message whose type is unknown.
    untyped_names: usize,
}

/// What the kinds of messages have, together.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
struct Found {
    kinds: BTreeSet<Kind>,
    has_group: bool,
    has_pre_vote_flag: bool,
    has_anonymous_leader: bool,
    has_granted_vote: bool,
    has_hash: bool,
    has_ignore: bool,
    has_commit: bool,
    has_order: bool,
    has_last_index: bool,
    has_match_index: bool,
    has_timeout_now_term: bool,
}

impl<'v> Parser<'v> {
    fn wrong<T>(&mut self, at: &At<'_>, why: impl Into<String>) -> Option<T> {
        self.mistakes.insert(Mistake { path: at.path.clone(), why: why.into() });
        None
    }

    fn text(&mut self, at: &At<'v>) -> Option<&'v str> {
        at.value.as_str().or_else(|| self.wrong(at, "expected one value, not a list or a map"))
    }

    fn number(&mut self, at: &At<'v>, most: u64) -> Option<u64> {
        let text = self.text(at)?;
        let number = expressions::number(text).filter(|number| *number <= most);
        number.or_else(|| {
            self.wrong(at, format!("`{}` is not a whole number up to {most}", shown(text)))
        })
    }

    fn word<T: Copy>(&mut self, at: &At<'v>, words: &[(&str, T)]) -> Option<T> {
        let text = self.text(at)?;
        validate::word(text, words.iter().copied(), Spelling::Exact)
            .map_or_else(|invalid| self.wrong(at, invalid.to_string()), Some)
    }

    /// Checks that a value is a map with no other keys than these.
    fn keys(&mut self, at: &At<'v>, known: &[&[&str]]) -> Option<()> {
        let known = known.concat();
        if !at.value.is_object() {
            return self
                .wrong(at, format!("expected a map with some of the keys {}", known.join(", ")));
        }
        for (key, value) in at.entries() {
            if let Err(unknown) = validate::key(key, &known) {
                self.wrong::<()>(&value, unknown.to_string());
            }
        }
        Some(())
    }

    fn required(&mut self, at: &At<'v>, key: &str, example: &str) -> Option<At<'v>> {
        at.get(key)
            .or_else(|| self.wrong(at, format!("it needs `{key}`, such as `{key}: {example}`")))
    }

    fn has_quirk(&self, word: &str) -> bool {
        self.top.get("quirks").is_some_and(|all| all.items().iter().any(|it| it.value == word))
    }

    fn quorums(&mut self) -> Option<Quorums> {
        let at = self.top.get("quorums")?;
        self.keys(&at, &[&["elect", "commit"]])?;
        let [elect, commit] = [("elect", "3"), ("commit", "2")].map(|(key, example)| {
            let size = self.required(&at, key, example)?;
            match self.number(&size, NodeBits::BITS.into())? {
                0 => self.wrong(&size, "a quorum has at least 1 voter; count the leader, too"),
                size => u32::try_from(size).ok(),
            }
        });
        Some(Quorums { elect: elect?, commit: commit? })
    }

    /// The invariants that the description does not choose, has no fields for, or has a quirk of.
    fn unchecked(&mut self) -> Invariants {
        let mut unchecked = Invariants::NONE;
        if let Some(chosen) = self.top.get("invariants") {
            let words = Invariants::WORDS.map(|word| (word, word));
            let chosen: Vec<_> =
                chosen.items().iter().filter_map(|it| self.word(it, &words)).collect();
            unchecked = Invariants::of(|word| !chosen.contains(&word));
        }
        let quirks = self.top.get("quirks").map_or_default(|quirks| quirks.items());
        let excused: Vec<_> =
            quirks.iter().filter_map(|it| self.word(it, &QUIRKS)).flatten().collect();
        let Found { has_granted_vote, has_hash, has_commit, .. } = self.found;
        let lacking = |word: &str| {
            excused.iter().any(|invariant| invariant.word() == word)
                || (word == "one_vote" && !has_granted_vote)
                || (word == "log_matching" && !has_hash)
                || (word == "majority_commits" && !has_commit)
        };
        Invariants::of(|word| unchecked.has(word) || lacking(word))
    }
}

pub(super) fn description(value: &Value) -> Result<Description, Vec<Mistake>> {
    parse(value, read)
}

/// Reads a built-in protocol with other checks.
pub(super) fn extended(value: &Value) -> Result<Protocol, Vec<Mistake>> {
    parse(value, guarantees::extended)
}

/// Reads only `framing`.
pub(super) fn framing(value: &Value) -> Result<Framing, Vec<Mistake>> {
    parse(value, |parser| Some(parser.framing()?.0))
}

fn parse<T>(value: &Value, read: fn(&mut Parser<'_>) -> Option<T>) -> Result<T, Vec<Mistake>> {
    let mut parser = Parser {
        top: At { value, path: Vec::new() },
        format: Format::Json,
        proto: proto::Names::default(),
        parts: Vec::new(),
        has_exchanges: false,
        found: Found::default(),
        claims: claims::Claims::default(),
        mistakes: BTreeSet::new(),
        untyped_names: 0,
    };
    let description = read(&mut parser).filter(|_| parser.mistakes.is_empty());
    description.ok_or_else(|| parser.mistakes.into_iter().collect())
}

fn read(parser: &mut Parser<'_>) -> Option<Description> {
    let top = parser.top.clone();
    parser.keys(&top, &[&KEYS, &scopes::KEYS, &Kind::ALL.map(Kind::word)])?;
    let name = top.get("name").and_then(|name| parser.text(&name)).unwrap_or("described");
    if name.is_empty()
        || name.len() > 40
        || !name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
    {
        parser.wrong::<()>(
            &top.get("name")?,
            "a name has up to 40 letters, digits, `-`, `_` and `.`",
        );
    }
    let (framing, parts) = parser.framing()?;
    parser.has_exchanges = matches!(framing, Framing::Http | Framing::Grpc | Framing::GoRpc);
    parser.proto_files();
    let calls = parser.calls();
    if parser.mistakes.is_empty() {
        parser.check_optional();
    }
    let leads = [Kind::Append, Kind::Heartbeat].iter().any(|it| parser.found.kinds.contains(it));
    if !leads && parser.mistakes.is_empty() {
        let why = "no message is `append_entries` or `heartbeat`, so that no leader can be seen; \
                   add `kind`, or `calls`";
        parser.wrong::<()>(&top, why);
    }
    let flags = [("true", true), ("false", false)];
    let others = top.get("other_connections").and_then(|it| parser.word(&it, &flags));
    let terms = [("next", true), ("current", false)];
    let is_next = top.get("pre_vote_term").and_then(|it| parser.word(&it, &terms));
    let released = ReleasedQuirks {
        pre_votes_ask_ahead: is_next == Some(true),
        is_described: true,
        has_witnesses: parser.has_quirk("witnesses"),
        has_follower_snapshots: parser.has_quirk("follower_snapshots"),
        has_async_storage: parser.has_quirk("async_storage"),
        has_last_index: parser.found.has_last_index && !parser.found.has_match_index,
        ..ReleasedQuirks::default()
    };
    let quirks = Quirks {
        guarantees: parser.guarantees(released.guarantees()),
        unchecked: parser.unchecked(),
        switched_off: parser.switched_off(),
        is_described: true,
        quorums: parser.quorums(),
        has_other_connections: others == Some(true),
        hashes_show_order: true,
        hashes_show_unlisted: parser.found.has_ignore,
        needs_first_bytes: matches!(framing, Framing::Grpc | Framing::GoRpc | Framing::Gob)
            || parser.found.has_order,
        has_datagrams: top.value["framing"] == "udp",
        has_program: matches!(framing, Framing::Program(_)),
        named_groups: parser.found.has_group,
        members_are_nodes: parser.found.has_anonymous_leader,
        timeout_now_has_no_term: !parser.found.has_timeout_now_term,
        ..Quirks::NONE
    };
    let (format, has_pre_vote_flag) = (parser.format, parser.found.has_pre_vote_flag);
    Some(Description {
        name: name.to_owned(),
        framing,
        format,
        parts,
        calls,
        schema: parser.proto.schema(),
        has_pre_vote_flag,
        has_order: parser.found.has_order,
        guesses: parser.guesses(),
        quirks,
    })
}
