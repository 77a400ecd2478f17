//! Prints a capture as Raft messages, with what was not understood and why.

use super::recording::Recording;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_core::observe::{Doubts, adopted_term, member_text};
use raftq_core::packet::Endpoint;
use raftq_core::wire::{Cause, Coverage, Entry, Group, Kind, Member, Message, Protocol};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

/// Limit of the leaders and of the causes that are listed.
const LISTED_MAX: usize = 20;

/// Limit of the messages that are kept.
const KEPT_MAX: usize = 100_000;

/// A message in a capture.
#[derive(Debug)]
pub(super) struct Read {
    /// Its sender and its receiver.
    pub(super) ends: [Endpoint; 2],
    pub(super) message: Message,
    pub(super) last_entry: Option<Entry>,
}

/// What was read in a capture.
#[derive(Debug, Default)]
pub struct Decoded {
    coverage: Coverage,
    doubts: Doubts,
    /// The first messages of Raft.
    pub(super) messages: Vec<Read>,
    leaders: BTreeSet<(Group, u64, String)>,
    /// Why something was not understood: how often, and the first packet.
    causes: BTreeMap<String, (u64, u64)>,
}

/// Reads a capture. Each message, and each thing that is not understood, is passed to `print` as a
/// line, until that returns false.
pub fn decode(
    recording: &Recording,
    protocol: Protocol,
    print: &mut dyn FnMut(&str) -> bool,
) -> Result<Decoded, Error> {
    let (mut reader, mut decoded, mut end) =
        (recording.reader(protocol), Decoded::default(), Nanos::ZERO);
    reader.explain();
    recording.each(protocol.quirks.has_datagrams, &mut |number, segment| {
        let mut lines = Vec::new();
        reader.take(segment, &mut |_, message, entries| {
            decoded.doubts.read(message);
            lines.push(text(message, entries));
            if message.kind != Kind::Other && decoded.messages.len() < KEPT_MAX {
                let (ends, last_entry) = ([segment.src, segment.dst], entries.last().copied());
                decoded.messages.push(Read { ends, message: *message, last_entry });
            }
            let term = adopted_term(message).filter(|_| message.kind.is_leaders());
            if let Some(term) = term.filter(|_| decoded.leaders.len() <= LISTED_MAX) {
                let address = segment.src.socket_addr().ip().to_string();
                let who = message
                    .from
                    .map_or(address.clone(), |it| format!("{} at {address}", member_text(it)));
                decoded.leaders.insert((message.group, term, who));
            }
        });
        while let Some(note) = reader.fit().next_note(true) {
            decoded.doubts.see(&note.to_fit());
        }
        for cause in reader.explanations() {
            lines.push(format!("not understood: {cause}"));
            if decoded.causes.len() < LISTED_MAX || decoded.causes.contains_key(&cause) {
                decoded.causes.entry(cause).or_insert((0, number)).0 += 1;
            }
        }
        end = segment.at;
        let (seconds, src, dst) =
            (end.as_secs_f64(), segment.src.socket_addr(), segment.dst.socket_addr());
        lines
            .iter()
            .all(|line| print(&format!("{number:>6} {seconds:9.3}s  {src} > {dst}  {line}\n")))
    })?;
    Ok(Decoded { coverage: reader.coverage(end), ..decoded })
}

fn text(message: &Message, entries: &[Entry]) -> String {
    let mut text = message.kind.word().to_owned();
    let member = |member: Option<Member>| member.map(member_text);
    let number = |number: Option<u64>| number.map(|it| it.to_string());
    let range = entries
        .first()
        .zip(entries.last())
        .map(|(a, b)| format!(" ({}/{} to {}/{})", a.at.index, a.at.term, b.at.index, b.at.term));
    for (name, value) in [
        ("group", (message.group != Group::ONLY).then(|| message.group.name())),
        ("term", number(message.term)),
        ("from", member(message.from)),
        ("to", member(message.to)),
        ("previous", message.previous.map(|at| format!("{}/{}", at.index, at.term))),
        (
            "entries",
            (message.entries > 0)
                .then(|| format!("{}{}", message.entries, range.unwrap_or_default())),
        ),
        ("commit", number(message.commit)),
        ("index", number(message.index)),
        ("granted", message.granted.map(|it| it.to_string())),
        ("read", message.for_read.then(|| "true".to_owned())),
    ] {
        if let Some(value) = value {
            let _ = write!(text, " {name}={value}");
        }
    }
    text
}

impl Decoded {
    fn raft_messages(&self) -> u64 {
        self.coverage.all_messages() - self.coverage.messages[Kind::Other as usize]
    }

    /// Whether Raft messages were read, and nothing was wrong with them.
    #[must_use]
    pub fn fits(&self) -> bool {
        self.raft_messages() > 0 && self.doubts.causes().is_empty() && self.coverage.lost == 0
    }

    /// Why it does not read everything, if it does not.
    pub(super) fn flaw(&self) -> Option<String> {
        let Coverage { lost, last_lost, .. } = self.coverage;
        let lost = last_lost.filter(|why| lost > 0 && *why != Cause::Missing);
        self.doubts.causes().into_iter().next().or(lost.map(|why| why.text().to_owned()))
    }

    /// The sums, the leaders, and why something was not understood.
    #[must_use]
    pub fn summary(&self) -> String {
        let Coverage { messages, read, skipped, unread, flows, whole_flows, other_flows, .. } =
            self.coverage;
        let kinds = Kind::ALL.iter().zip(messages).filter(|(_, count)| *count > 0);
        let kinds: Vec<_> = kinds.map(|(kind, count)| format!("{count} {}", kind.word())).collect();
        let mut text = format!(
            "messages     {}\nbytes        {read} read, {skipped} skipped, {unread} not read\n\
             connections  {flows}: {whole_flows} from their first byte, {other_flows} without \
             Raft\n",
            if kinds.is_empty() { "none".to_owned() } else { kinds.join(", ") }
        );
        for (group, term, who) in self.leaders.iter().take(LISTED_MAX) {
            let group =
                if *group == Group::ONLY { String::new() } else { format!(" of {}", group.name()) };
            let _ = writeln!(text, "leader       term {term}{group}: {who}");
        }
        for (cause, (count, first)) in &self.causes {
            let _ = writeln!(text, "not understood, {count} times from packet {first} on: {cause}");
        }
        for doubt in self.doubts.causes().iter().filter(|it| !self.causes.contains_key(*it)) {
            let _ = writeln!(text, "not found    {doubt}");
        }
        if unread > 0 && whole_flows < flows {
            text += "Some connections began before the capture. They are read from the first \
                     certain message on, and with HTTP/2, gob or TLS not at all.\n";
        }
        text
    }
}
