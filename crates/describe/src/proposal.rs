//! Chooses the protocol of a capture: a built-in one, or else a description that proves itself.

use super::decode::{Decoded, decode};
use super::draft::{self, Sections};
use super::framing::HINT;
use super::names::{is_named, kind_of};
use super::recording::Recording;
use super::{framing, proof, samples, shapes};
use raftq_common::Error;
use raftq_common::text::on_terminal;
use raftq_core::wire::described::value::Format;
use raftq_core::wire::described::{self, PROPOSAL};
use raftq_core::wire::{Kind, protocols};
use raftq_harness::adapter::Protos;
use std::fmt::Write as _;
use std::path::Path;

/// So many messages show a built-in protocol.
const MESSAGES_MIN: usize = 10;

/// The protocol of a capture.
#[derive(Debug)]
pub struct Proposal {
    /// What follows `protocol:` in a file.
    value: String,
    /// What was chosen, in a sentence.
    pub choice: String,
    /// The messages that were found and read.
    pub seen: String,
}

impl Proposal {
    /// The text of a file with it.
    #[must_use]
    pub fn file(&self, pcap: &Path, file: &Path) -> String {
        let [pcap, file] = [pcap, file].map(Path::to_string_lossy);
        let command = raftq_results::commands::raftq(&["decode", &pcap, "--protocol", &file]);
        format!(
            "# A proposal. Compare it with the source, and add what the capture did not show, such \
             as\n# snapshots (docs/protocols.md). Then append it to the adapter.\n#   {}\n\
             protocol:{}",
            on_terminal(&command, false).replace('\n', " "),
            self.value
        )
    }
}

/// The error says what was seen.
pub fn propose(recording: &Recording, protos: Option<&Protos>) -> Result<Proposal, Error> {
    if let Some(known) = built_in(recording)? {
        return Ok(known);
    }
    let framing = framing::recognize(recording)?;
    let protos = protos.filter(|_| framing == "grpc");
    let (format, samples) = samples::collect(recording, &framing, protos)?;
    let refuse = |why: &str, seen: &str| {
        Error::input(
            format!("the framing seems to be `{framing}`, but {why}; {HINT}\n{seen}").trim_end(),
        )
    };
    let (selector, mut shapes) =
        shapes::sort(&samples).ok_or_else(|| refuse("no kinds of messages were found", ""))?;
    let mut head = head(&framing, format, protos);
    let is_name = |path: &String| !path.contains('@') && path.to_lowercase().contains("term");
    let mut has_names = samples.iter().any(|it| it.fields.keys().any(is_name));
    let mut guessed = Sections::new();
    if let Some(known) = draft::raftpb(&samples).filter(|_| format == Format::Protobuf) {
        (head, has_names) = (head + &known, true);
        for shape in &mut shapes {
            shape.kind = Kind::Other;
        }
    } else {
        guessed = draft::sections(&mut shapes);
        // A snapshot has to be described by the user, if the capture has none.
        let declared = protos.into_iter().flat_map(Protos::paths).filter(|it| !is_named(it));
        let calls = samples.iter().filter_map(|it| it.call.as_deref()).chain(declared).collect();
        head += &draft::kinds(&selector, &shapes, &calls);
    }
    let (trial, listed) = (Trial { recording, head, has_names }, draft::listed(&shapes));
    let (text, decoded, left_out) = trial.best(&guessed).map_err(|why| refuse(&why, &listed))?;
    let mut choice =
        format!("the wire is read by a proposed description, with the framing `{framing}`");
    let mut value: String = text.lines().flat_map(|line| ["\n  ", line]).collect();
    for (field, why) in &left_out {
        let _ = write!(value, "\n  # Left out: {field}, since {why}");
        let _ = write!(choice, ", without the guess {field}");
    }
    let seen = format!("{listed}\nWith the proposed description:\n{}", decoded.summary());
    Ok(Proposal { value: value + "\n", choice, seen })
}

/// The text of a proposal with a call or a kind that its capture did not show. `None` unless the
/// name shows that no check needs such messages.
#[must_use]
pub fn with_other(text: &str, name: &str) -> Option<String> {
    let is_rare =
        matches!(kind_of(name, false), Kind::Snapshot | Kind::SnapshotResponse | Kind::TimeoutNow);
    let is_own = text.contains(&format!("\n  name: {PROPOSAL}\n"));
    let lists = [("\n  calls:\n", "    "), ("\n    values:\n", "      ")];
    let (list, indent) = lists.into_iter().find(|it| is_rare && is_own && text.contains(it.0))?;
    let line = format!("{indent}{}: other", draft::key(name));
    let longer = format!("{list}{line}  # not in the capture\n");
    Some(if text.contains(&line) { text.to_owned() } else { text.replacen(list, &longer, 1) })
}

fn built_in(recording: &Recording) -> Result<Option<Proposal>, Error> {
    for protocol in protocols::ALL {
        let decoded = decode(recording, *protocol, &mut |_| true)?;
        let leading = decoded.messages.iter().filter(|it| it.message.kind.is_leaders());
        if leading.count() >= MESSAGES_MIN && decoded.flaw().is_none() {
            let choice = format!("the wire is read by the built-in protocol `{protocol}`");
            return Ok(Some(Proposal {
                value: format!(" {protocol}\n"),
                choice,
                seen: decoded.summary(),
            }));
        }
    }
    Ok(None)
}

/// The first keys of a description.
fn head(framing: &str, format: Format, protos: Option<&Protos>) -> String {
    let mut text = format!("name: {PROPOSAL}\nframing: {framing}\n");
    if ["http", "grpc", "udp"].contains(&framing) || framing.starts_with('{') {
        let word = Format::WORDS.iter().find(|(_, own)| *own == format).map_or("fixed", |it| it.0);
        let _ = writeln!(text, "body: {word}");
    }
    if let Some(Protos { files, .. }) = protos {
        let files: Vec<_> = files.iter().map(|it| draft::key(&it.to_string_lossy())).collect();
        let _ = writeln!(text, "proto: [{}]", files.join(", "));
    }
    text
}

/// Tries descriptions that differ only in their fields.
struct Trial<'a> {
    recording: &'a Recording,
    head: String,
    has_names: bool,
}

/// Fields, each with the reason.
type LeftOut = Vec<(String, String)>;

impl Trial<'_> {
    fn prove(&self, sections: &Sections) -> Result<(String, Decoded), String> {
        let text = self.head.clone() + &draft::text(sections);
        let protocol = described::from_yaml(&text).map_err(|_| "no leader's term was found")?;
        let decoded = decode(self.recording, protocol, &mut |_| true).map_err(|e| e.message)?;
        decoded.flaw().map_or(Ok(()), Err)?;
        proof::prove(&decoded.messages, self.has_names).map(|()| (text, decoded))
    }

    /// The terms of requests have to prove themselves. Other fields are left out if they do not.
    fn best(&self, guessed: &Sections) -> Result<(String, Decoded, LeftOut), String> {
        let mut taken = guessed.clone();
        for fields in taken.values_mut() {
            fields.dedup_by_key(|it| it.0);
        }
        if let Ok((text, decoded)) = self.prove(&taken) {
            return Ok((text, decoded, Vec::new()));
        }
        for (kind, fields) in &mut taken {
            fields
                .retain(|it| !kind.is_response() && ["term", "pre_vote", "group"].contains(&it.0));
        }
        let (mut best, mut left_out) = (self.prove(&taken)?, LeftOut::new());
        let mut open: Vec<_> =
            guessed.iter().flat_map(|(kind, all)| all.iter().map(move |it| (*kind, it))).collect();
        // Appends show which entries exist, and `granted` which responses have to repeat a term.
        open.sort_by_key(|(kind, field)| (*kind != Kind::Append, field.0 != "granted"));
        for (kind, field) in open {
            if taken[&kind].iter().any(|it| it.0 == field.0) {
                continue;
            }
            let mut more = taken.clone();
            more.entry(kind).or_default().push(field.clone());
            match self.prove(&more) {
                Ok(proven) => (best, taken) = (proven, more),
                Err(why) => {
                    left_out.push((format!("`{}: {}` of {}", field.0, field.1, kind.word()), why));
                }
            }
        }
        Ok((best.0, best.1, left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_proposal_gets_further_calls_and_only_those_of_snapshots() {
        let text = "protocol:\n  name: proposal\n  calls:\n    /vote: vote_request\n";
        let longer = with_other(text, "/raft/install-snapshot").expect("a snapshot");
        assert!(longer.contains("calls:\n    /raft/install-snapshot: other "), "{longer}");
        assert_eq!(with_other(&longer, "/raft/install-snapshot"), Some(longer));
        assert_eq!([with_other(text, "/prevote"), with_other(text, "")], [None, None]);
        assert_eq!(with_other(&text.replace("proposal", "mine"), "/snapshot"), None);
    }
}
