//! Protocols that are described in YAML instead of programmed (`docs/protocol-reference.md`).
//!
//! ```text
//! parse/      a description, from its YAML
//! frames/     framings: the bytes of a connection to frames
//! mapping.rs  what a description says about the messages in a frame
//! mapper.rs   frames to Raft messages
//! unread.rs   what a path or a value that is not found may be meant for
//! content.rs  the hash of an entry
//! path.rs     where a value is in a message, and expressions on it; step.rs: one step of a path
//! value.rs    values of all body formats, read in place; json.rs: the end of a JSON value
//! ```

mod content;
pub mod frames;
mod json;
mod mapper;
mod mapping;
mod parse;
mod path;
mod step;
#[cfg(test)]
mod tests;
mod unread;
pub mod value;

use super::decoder::Connection;
use super::fit::Note;
use super::protocol::{Protocol, Quirks};
use crate::yaml::diagnostic::{FileId, Sink};
use crate::yaml::document;
use crate::yaml::source::Source;
pub use content::may_be_one_entry;
use frames::program::{ByProgram, Program};
use frames::{Framing, Interpreter};
use mapper::Mapper;
use mapping::{Call, Parts};
pub use parse::{Mistake, inline_proto_files, locate_decoder, parsable_proto, plain_values};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use std::sync::{Arc, Mutex, PoisonError};
use value::Format;

/// Limit of different descriptions in one process, which keeps each of them until it ends.
const DESCRIPTIONS_MAX: usize = 256;

/// Limit of a description with its `.proto` files, in bytes.
const TEXT_MAX: usize = 1 << 20;

/// The `name` of the descriptions that raftq proposes.
pub const PROPOSAL: &str = "proposal";

static COMPILED: Mutex<Vec<(Protocol, Option<&Description>)>> = Mutex::new(Vec::new());

/// A compiled description.
#[derive(Debug)]
struct Description {
    name: String,
    framing: Framing,
    format: Format,
    parts: Parts,
    /// Without `calls` there is one, which has every name.
    calls: Vec<Call>,
    /// Whether a flag in a vote request makes it a pre-vote.
    has_pre_vote_flag: bool,
    /// Whether responses belong to requests by their order.
    has_order: bool,
    /// What it says of the fields that it lists under `guessed`.
    guesses: Vec<Note>,
    schema: content::Schema,
    quirks: Quirks,
}

/// Compiles a description, unless that was done before. Its scalars are all text
/// ([`plain_values`]), and its `.proto` files are part of it ([`inline_proto_files`]).
pub fn compile(description: &serde_json::Value) -> Result<Protocol, Vec<Mistake>> {
    let text = description.to_string();
    let mut compiled = COMPILED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((known, _)) = compiled.iter().find(|it| it.0.description == Some(&text)) {
        return Ok(*known);
    }
    if text.len() > TEXT_MAX || compiled.len() == DESCRIPTIONS_MAX {
        let why = format!("raftq reads {DESCRIPTIONS_MAX} descriptions of at most 1 MiB each");
        return Err(vec![Mistake { path: Vec::new(), why }]);
    }
    if description.get("extends").is_some() {
        let extended = parse::extended(description)?;
        let protocol = Protocol { description: Some(text.leak()), ..extended };
        compiled.push((protocol, None));
        return Ok(protocol);
    }
    let (protocol, description) = leaked(description, text)?;
    compiled.push((protocol, Some(description)));
    Ok(protocol)
}

fn leaked(
    description: &serde_json::Value,
    text: String,
) -> Result<(Protocol, &'static Description), Vec<Mistake>> {
    let description: &'static Description = Box::leak(Box::new(parse::description(description)?));
    let protocol = Protocol {
        name: &description.name,
        quirks: description.quirks,
        description: Some(text.leak()),
        ..Protocol::of(move |connection| {
            description.framing.decoder(connection, Mapper::new(description))
        })
    };
    Ok((protocol, description))
}

/// The protocol with its decoder program, which `start` gets as its words, if it has one.
pub fn with_program<E>(
    protocol: Protocol,
    start: impl FnOnce(&[String]) -> Result<Arc<dyn Program>, E>,
) -> Result<Protocol, E> {
    let compiled = COMPILED.lock().unwrap_or_else(PoisonError::into_inner);
    let found = compiled.iter().find(|it| it.0 == protocol).and_then(|known| known.1);
    let Some(description @ Description { framing: Framing::Program(words), .. }) = found else {
        return Ok(protocol);
    };
    // A protocol is never freed, and must not keep the program running.
    let program = Arc::downgrade(&start(words)?);
    let by_program = Protocol::of(move |connection| {
        Box::new(ByProgram::new(program.upgrade(), connection, Mapper::new(description)))
    });
    Ok(Protocol { decoder: by_program.decoder, ..protocol })
}

/// Compiles a description that is a YAML text of its own. The error is for the user.
pub fn from_yaml(text: &str) -> Result<Protocol, String> {
    compile(&with_proto_files(text)?).map_err(|mistakes| lines(&mistakes))
}

/// As [`from_yaml`], for one of the descriptions that raftq tries on a capture. Those do not count
/// towards the limit, which is for input of users.
pub fn for_trial(text: &str) -> Result<Protocol, String> {
    let description = with_proto_files(text)?;
    let compiled = leaked(&description, description.to_string());
    compiled.map(|(protocol, _)| protocol).map_err(|mistakes| lines(&mistakes))
}

fn with_proto_files(text: &str) -> Result<serde_json::Value, String> {
    let mut description = read(text)?;
    let load = |path: &str| Ok(Source::read(path.as_ref()).map_err(|it| it.message)?.text().into());
    inline_proto_files(&mut description, &load).map_err(|mistakes| lines(&mistakes))?;
    Ok(description)
}

/// A protocol that finds the frames of this `framing`, and leaves them to interpreters.
pub fn frames_only<I: Interpreter + 'static>(
    framing: &str,
    interpreter: impl Fn(&Connection) -> I + Sync + 'static,
) -> Result<Protocol, String> {
    let is_open = framing == "http" || framing.starts_with('{');
    let body = if is_open { "body: json" } else { "" };
    let quirks = Quirks { has_datagrams: framing == "udp", ..Quirks::NONE };
    let framing = parse::framing(&read(&format!("framing: {framing}\n{body}"))?);
    let framing: &'static Framing = Box::leak(Box::new(framing.map_err(|it| lines(&it))?));
    let plain = Protocol::of(move |it| framing.decoder(it, interpreter(it)));
    Ok(Protocol { quirks, ..plain })
}

fn read(text: &str) -> Result<serde_json::Value, String> {
    let root = document::read(text, FileId::Adapter, &mut Sink::default());
    Ok(plain_values(&root.ok_or("this is not YAML")?))
}

fn lines(mistakes: &[Mistake]) -> String {
    let lines = mistakes.iter().map(|one| format!("{}: {}", one.path.join("."), one.why));
    lines.collect::<Vec<_>>().join("\n")
}

/// Writes a protocol with its description, since another host does not know it by its name.
#[expect(clippy::ref_option, reason = "serde passes the field by reference")]
pub(crate) fn serialize_whole<S: Serializer>(
    protocol: &Option<Protocol>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let Some(text) = protocol.and_then(|it| it.description) else {
        return protocol.serialize(serializer);
    };
    let description: serde_json::Value = serde_json::from_str(text).map_err(ser::Error::custom)?;
    serializer.serialize_some(&description)
}

/// A name, or a description.
impl<'de> Deserialize<'de> for Protocol {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match serde_json::Value::deserialize(deserializer)? {
            serde_json::Value::String(name) => {
                super::protocols::named(&name).map_err(de::Error::custom)
            }
            description => {
                let mistake = |_| de::Error::custom("the description has mistakes");
                compile(&description).map_err(mistake)
            }
        }
    }
}
