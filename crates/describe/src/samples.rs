//! The frames of a capture, each as a list of its fields.

use super::framing::{format_of, length_bytes};
use super::names::is_named;
use super::recording::Recording;
use raftq_common::Error;
use raftq_core::packet::Endpoint;
use raftq_core::wire::described::frames::{Frame, Interpreter};
use raftq_core::wire::described::value::{Format, Value};
use raftq_core::wire::{Connection, Emit, Shared, described};
use raftq_harness::adapter::Protos;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Limits: the frames that are looked at, their size, and the fields and levels of one.
const SAMPLES_MAX: usize = 20_000;
const FRAME_MAX: usize = 16 << 10;
const FIELDS_MAX: usize = 200;
const DEPTH_MAX: usize = 6;

/// In a fixed layout, numbers are searched in this many bytes.
const FIXED_MAX: usize = 96;

/// Stands for the first item of a list in a path.
pub(super) const ITEM: &str = "[]";

/// The value of a field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Leaf {
    Null,
    Bool(bool),
    Number(u64),
    Text(String),
    /// A list with this many items, or a message of protobuf that is there this many times.
    List(u64),
}

/// One frame.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    /// Its place among all frames, in the order of their arrival.
    pub(super) position: usize,
    pub(super) ends: [Endpoint; 2],
    /// The path of HTTP or gRPC.
    pub(super) call: Option<String>,
    pub(super) is_response: bool,
    pub(super) fields: BTreeMap<String, Leaf>,
    header: usize,
    pub(super) bytes: Vec<u8>,
}

impl Sample {
    /// The address of its sender.
    pub(super) const fn sender(&self) -> u128 {
        self.ends[0].addr
    }

    /// The address of its receiver.
    pub(super) const fn receiver(&self) -> u128 {
        self.ends[1].addr
    }

    /// A field as a number. Protobuf leaves zeros out.
    pub(super) fn number(&self, path: &str) -> u64 {
        match self.fields.get(path) {
            Some(Leaf::Number(number) | Leaf::List(number)) => *number,
            Some(Leaf::Bool(is)) => u64::from(*is),
            _ => 0,
        }
    }

    fn add(&mut self, path: &str, value: Value<'_>, depth: usize) {
        let printable = |bytes: &[u8]| bytes.iter().all(|byte| (b' '..=b'~').contains(byte));
        let leaf = match value {
            Value::Bool(is) => Leaf::Bool(is),
            // It is negative, and stands for "none".
            Value::Number(0xffff_ffff_0000_0000..) => Leaf::Null,
            Value::Number(number) => Leaf::Number(number),
            Value::Text(_) if value.number().is_some() => Leaf::Number(value.number().unwrap_or(0)),
            Value::Nested(Format::Protobuf, bytes)
                if depth > 0 && (printable(bytes) || Format::Protobuf.body(bytes).is_none()) =>
            {
                Leaf::Text(bytes.escape_ascii().to_string())
            }
            Value::Nested(format, _) if depth < DEPTH_MAX => {
                return self.add_children(path, value, format, depth);
            }
            Value::Text(bytes) | Value::Nested(_, bytes) => {
                Leaf::Text(bytes.escape_ascii().to_string())
            }
            Value::Absent | Value::Default | Value::Null | Value::Negative(_) | Value::Cut(..) => {
                Leaf::Null
            }
        };
        if self.fields.len() < FIELDS_MAX {
            self.fields.entry(path.to_owned()).or_insert(leaf);
        }
    }

    fn add_children(&mut self, path: &str, value: Value<'_>, format: Format, depth: usize) {
        let below =
            |step: &str| if path.is_empty() { step.to_owned() } else { format!("{path}.{step}") };
        // The arguments of a remote call are fields by their place.
        let is_tuple = path.ends_with(ITEM) || ["", "params", "args"].contains(&path);
        if value.is_list() && !is_tuple {
            self.fields.insert(path.to_owned(), Leaf::List(value.children().count() as u64));
            return value
                .children()
                .take(1)
                .for_each(|(_, item)| self.add(&below(ITEM), item, depth + 1));
        }
        if format == Format::Protobuf && depth > 0 {
            let count = self.number(path) + 1;
            self.fields.insert(path.to_owned(), Leaf::List(count));
            if count > 1 {
                return;
            }
        }
        for (key, child) in value.children() {
            let key = key.bytes().map_or_else(
                || key.number().unwrap_or(0).to_string(),
                |it| it.escape_ascii().to_string(),
            );
            // A path cannot name other keys.
            if !key.is_empty()
                && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
            {
                self.add(&below(&key), child, depth + 1);
            } else if path.contains(ITEM)
                && !path.ends_with(ITEM)
                && !self.fields.contains_key(path)
            {
                // Such a map may be the content of an entry, so it counts as one value.
                self.add(path, value, DEPTH_MAX);
            }
        }
    }

    /// Adds the first bytes, and all small numbers of 8 bytes, at fixed offsets.
    fn add_fixed(&mut self, root: &str, len: usize, is_little: bool) {
        let bytes = &self.bytes[..len.min(FIXED_MAX)];
        let single = bytes
            .iter()
            .take(12)
            .enumerate()
            .map(|(at, byte)| (format!("{root}u8@{at}"), u64::from(*byte)));
        let wide = bytes.windows(8).enumerate().filter_map(|(at, bytes)| {
            let bytes = bytes.try_into().ok()?;
            let (number, order) = if is_little {
                (u64::from_le_bytes(bytes), "le")
            } else {
                (u64::from_be_bytes(bytes), "be")
            };
            Some((format!("{root}u64{order}@{at}"), number))
        });
        self.fields.extend(single.chain(wide).map(|(path, number)| (path, Leaf::Number(number))));
    }
}

#[derive(Debug)]
struct Collector {
    samples: Arc<Mutex<Vec<Sample>>>,
    ends: [Endpoint; 2],
    calls: Vec<String>,
}

impl Interpreter for Collector {
    fn call(&mut self, path: &[u8], _: &mut Shared) -> Option<usize> {
        let path = path.escape_ascii().to_string();
        let known = self.calls.iter().position(|own| *own == path);
        known.or_else(|| {
            self.calls.push(path);
            self.calls.truncate(FIELDS_MAX);
            Some(self.calls.len() - 1).filter(|last| *last + 1 < FIELDS_MAX)
        })
    }

    fn read(&mut self, frame: &Frame<'_>, _: &mut Shared, _: Emit<'_>) -> Option<u64> {
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        if !frame.is_cut && frame.bytes.len() <= FRAME_MAX && samples.len() < SAMPLES_MAX {
            let position = samples.len();
            samples.push(Sample {
                position,
                ends: [frame.way, frame.way.other()].map(|way| self.ends[way.index()]),
                call: frame.exchange.and_then(|_| self.calls.get(frame.call).cloned()),
                is_response: frame.is_response,
                fields: BTreeMap::new(),
                header: frame.header,
                bytes: frame.bytes.to_vec(),
            });
        }
        Some(0)
    }

    fn recognize(&mut self, _: &Frame<'_>) -> Option<u64> {
        Some(0)
    }
}

/// Reads the frames of a capture, in the order of their arrival.
pub(super) fn collect(
    recording: &Recording,
    framing: &str,
    protos: Option<&Protos>,
) -> Result<(Format, Vec<Sample>), Error> {
    let samples = Arc::<Mutex<Vec<Sample>>>::default();
    let own = Arc::clone(&samples);
    let collector = move |connection: &Connection| Collector {
        samples: Arc::clone(&own),
        ends: connection.ends,
        calls: Vec::new(),
    };
    let mut reader =
        recording.reader(described::frames_only(framing, collector).map_err(Error::new)?);
    recording.each(recording.is_udp, &mut |_, segment| {
        reader.take(segment, &mut |_, _, _| ());
        true
    })?;
    let mut samples = std::mem::take(&mut *samples.lock().unwrap_or_else(PoisonError::into_inner));
    // Other calls may have any body.
    let of_raft = samples.iter().filter(|it| it.call.as_deref().is_some_and(is_named));
    let judged: Vec<&Sample> = of_raft.collect();
    let judged = if judged.is_empty() { samples.iter().collect() } else { judged };
    let format = format_of(&judged.iter().map(|it| &it.bytes[it.header..]).collect::<Vec<_>>());
    let (is_little, length) = (framing.contains("le@"), length_bytes(framing));
    for sample in &mut samples {
        if format == Format::Fixed {
            sample.add_fixed("", sample.bytes.len(), is_little);
            continue;
        }
        let body = sample.bytes[sample.header..].to_vec();
        let named = |it: &Protos| it.json(sample.call.as_ref()?, sample.is_response, &body);
        let (format, body) = match protos.and_then(named) {
            Some(json) => (Format::Json, json.into_bytes()),
            None => (format, body),
        };
        format.body(&body).into_iter().for_each(|body| sample.add("", body, 0));
        sample.add_fixed("$header.", sample.header, is_little);
        // With commands of similar size, the length has as few values as a type.
        let of_length = length.clone().map(|at| format!("$header.u8@{at}"));
        of_length.for_each(|path| drop(sample.fields.remove(&path)));
    }
    Ok((format, samples))
}

#[cfg(test)]
impl Sample {
    /// A frame of one node with these numbers, and a byte for each.
    pub(super) fn of(numbers: &[(&str, u64)]) -> Self {
        Self {
            position: 0,
            ends: [Endpoint::new(([127, 0, 0, 1], 1).into()); 2],
            call: None,
            is_response: false,
            fields: numbers.iter().map(|(path, it)| ((*path).into(), Leaf::Number(*it))).collect(),
            header: 0,
            bytes: vec![0; numbers.len()],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_map_in_an_entry_is_a_field_even_if_no_path_can_name_its_keys() {
        let mut sample = Sample::of(&[]);
        sample.add("", Value::Nested(Format::Json, br#"{"log":[{"command":{"a b":1}}]}"#), 0);
        assert_eq!(sample.fields.keys().collect::<Vec<_>>(), ["log", "log.[].command"]);
    }
}
