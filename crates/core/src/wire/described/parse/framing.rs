//! Reads `framing`, `decoder` and `body`.

use super::{At, Parser, Types};
use crate::wire::described::frames::{Framing, Layout, Layouts, Preamble};
use crate::wire::described::mapping::{Part, PartSize, Parts};
use crate::wire::described::path::{Expression, PARTS_MAX, Root, Source};
use crate::wire::described::step::Step;
use crate::wire::described::value::Format;
use raftq_common::number::to_usize;

const LAYOUT_KEYS: [&str; 4] = ["header", "length", "magic", "preamble"];

/// Limit of a header, in bytes.
const HEADER_MAX: u64 = 4_096;

/// The bodies that a framing has.
#[derive(Clone, Copy)]
enum Bodies {
    Only(Format),
    Usually(Format),
    Any,
}

type Word = (fn() -> Framing, Bodies);

/// Values of gob and RESP are converted to msgpack.
const WORDS: [(&str, Word); 9] = [
    ("json-lines", (|| Framing::Stream(Format::Json), Bodies::Only(Format::Json))),
    ("json-stream", (|| Framing::Stream(Format::Json), Bodies::Only(Format::Json))),
    ("msgpack-stream", (|| Framing::Stream(Format::Msgpack), Bodies::Only(Format::Msgpack))),
    ("http", (|| Framing::Http, Bodies::Any)),
    ("grpc", (|| Framing::Grpc, Bodies::Usually(Format::Protobuf))),
    ("go-rpc", (|| Framing::GoRpc, Bodies::Only(Format::Msgpack))),
    ("gob-stream", (|| Framing::Gob, Bodies::Only(Format::Msgpack))),
    ("resp", (|| Framing::Resp, Bodies::Only(Format::Msgpack))),
    ("udp", (|| Framing::Udp, Bodies::Usually(Format::Json))),
];

/// Lets the paths in `decoder` that begin with `./` or `{{ folder }}/` start at this directory.
pub fn locate_decoder(description: &mut serde_json::Value, directory: &std::path::Path) {
    let words = match description.get_mut("decoder") {
        Some(serde_json::Value::Array(all)) => all.as_mut_slice(),
        Some(one) => std::slice::from_mut(one),
        None => return,
    };
    for word in words {
        let starts = ["./", "{{ folder }}/", "{{folder}}/"];
        if let Some(name) = starts.iter().find_map(|start| word.as_str()?.strip_prefix(start))
            && let Ok(path) = std::path::absolute(directory.join(name))
        {
            *word = path.to_string_lossy().into();
        }
    }
}

impl<'v> Parser<'v> {
    fn program(&mut self, at: &At<'v>) -> Option<Framing> {
        let framing = self.top.get("framing").filter(|it| it.value != "udp");
        if let Some(other) = framing.or_else(|| self.top.get("body")) {
            return self.wrong(&other, "`decoder` finds the frames, and prints JSON; remove this");
        }
        let words: Option<Vec<_>> =
            at.items().iter().map(|it| self.text(it).map(str::to_owned)).collect();
        let words = words.filter(|all| !all.is_empty()).map(Framing::Program);
        words
            .or_else(|| self.wrong(at, "write a program and its arguments: [python3, ./decode.py]"))
    }

    pub(super) fn framing(&mut self) -> Option<(Framing, Parts)> {
        let top = self.top.clone();
        if let Some(decoder) = top.get("decoder") {
            return Some((self.program(&decoder)?, Parts::default()));
        }
        let at = self.required(&top, "framing", "json-lines")?;
        let word = if at.value.is_object() { None } else { Some(self.word(&at, &WORDS)?) };
        self.format = match (top.get("body"), word) {
            (None, Some((_, Bodies::Only(usual) | Bodies::Usually(usual)))) => usual,
            _ => {
                self.required(&top, "body", "json").and_then(|it| self.word(&it, &Format::WORDS))?
            }
        };
        let framing = match word {
            Some((_, Bodies::Only(format))) if format != self.format => {
                return self.wrong(&at, "this framing has another format than `body`");
            }
            Some((framing, _)) => framing(),
            None => {
                let requests = self.layout(&at, &["responses", "parts"]);
                let responses = at.get("responses").and_then(|it| self.layout(&it, &["parts"]));
                Framing::Length(Box::new(Layouts { requests: requests?, responses }))
            }
        };
        let requests = at.get("parts").map_or_default(|it| self.parts(&it));
        let responses = at.get("responses").and_then(|it| Some(self.parts(&it.get("parts")?)));
        Some((framing, Parts { requests, responses }))
    }

    fn layout(&mut self, at: &At<'v>, more: &[&str]) -> Option<Layout> {
        self.keys(at, &[&LAYOUT_KEYS, more])?;
        let magic = at.get("magic").and_then(|it| self.magic(&it)).unwrap_or_default();
        let length = match at.get("length") {
            Some(length) if length.value == "varint" => None,
            Some(length) => Some(self.size(&length, Root::Header, &Types::default())?),
            None => Some(Expression::of(Source::Constant(0))),
        };
        let least = length.as_ref().map_or(0, end_of_fields).max(magic.len());
        let header = match at.get("header") {
            Some(header) => to_usize(self.number(&header, HEADER_MAX)?),
            None => least,
        };
        if header < least || header as u64 > HEADER_MAX || (header == 0 && length.is_some()) {
            let why = "it needs a `length` within the `header`, such as `length: u32be@0`";
            return self.wrong(at, why);
        }
        let preamble = at.get("preamble").and_then(|it| self.preamble(&it));
        Some(Layout { magic, header, length, preamble })
    }

    fn preamble(&mut self, at: &At<'v>) -> Option<Preamble> {
        if let Some(start) = at.get("line") {
            self.keys(at, &[&["line"]]);
            return Some(Preamble::Line(self.text(&start)?.into()));
        }
        if at.value.is_object() {
            return Some(Preamble::Frame(Box::new(self.layout(at, &[])?)));
        }
        if at.value == "line" {
            return Some(Preamble::Line(Vec::new()));
        }
        let (header, length) =
            (to_usize(self.number(at, HEADER_MAX)?), Expression::of(Source::Constant(0)));
        let layout = Layout { magic: Vec::new(), header, length: Some(length), preamble: None };
        (header > 0).then(|| Preamble::Frame(Box::new(layout)))
    }

    /// Text, or hexadecimal digits after `0x`.
    fn magic(&mut self, at: &At<'v>) -> Option<Vec<u8>> {
        let text = self.text(at)?;
        let Some(digits) = text.strip_prefix("0x") else { return Some(text.into()) };
        let byte = |i| u8::from_str_radix(digits.get(i..i + 2)?, 16).ok();
        let bytes: Option<_> = (0..digits.len()).step_by(2).map(byte).collect();
        bytes.or_else(|| self.wrong(at, "write two hexadecimal digits for each byte"))
    }

    fn parts(&mut self, at: &At<'v>) -> Vec<Part> {
        let mut parts: Vec<Part> = Vec::new();
        let of_requests = self.parts.len();
        for item in at.items() {
            let entries = item.entries();
            let ([(name, size)], true) = (&entries[..], parts.len() < PARTS_MAX) else {
                self.wrong::<()>(
                    at,
                    "write up to four parts, such as `[meta: varint, body: rest]`",
                );
                break;
            };
            let is_open = parts.iter().any(|part| matches!(part.size, PartSize::Rest));
            let size = match size.value.as_str() {
                Some("varint" | "rest") if is_open => {
                    self.wrong(size, "a part after `rest` needs a size")
                }
                Some("varint") => Some(PartSize::Varint),
                Some("rest") => Some(PartSize::Rest),
                _ => self.size(size, Root::Header, &Types::default()).map(PartSize::Given),
            };
            let shared = self.parts[..of_requests].iter().position(|own| own == name);
            let place = shared.unwrap_or(self.parts.len());
            if place == PARTS_MAX {
                self.wrong::<()>(
                    at,
                    "requests and responses have up to four names of parts in all",
                );
                break;
            }
            if shared.is_none() {
                self.parts.push((*name).to_owned());
            }
            let root = if *name == "body" { Root::Body } else { Root::Part(place) };
            parts.extend(size.map(|size| Part { root, size }));
        }
        if at.items().iter().all(|item| item.get("body").is_none()) {
            self.wrong::<()>(at, "one of the parts has to be `body`");
        }
        parts
    }
}

/// The offset after the last field that an expression reads.
fn end_of_fields(expression: &Expression) -> usize {
    let end = |step: Option<&Step>| match step {
        Some(Step::Number { at, len, .. }) => at + len,
        _ => 0,
    };
    match &expression.source {
        Source::Paths(paths) => paths.iter().map(|path| end(path.steps.first())).max().unwrap_or(0),
        Source::Sum(terms) => terms.iter().map(end_of_fields).max().unwrap_or(0),
        Source::Request(_) | Source::Constant(_) => 0,
    }
}
