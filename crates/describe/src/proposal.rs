//! Chooses the protocol of a capture: a built-in one, or else a description that proves itself.

use super::decode::{Decoded, Read, decode};
use super::draft::{self, Sections};
use super::framing::HINT;
use super::names::{is_named, kind_of};
use super::recording::Recording;
use super::samples::Sample;
use super::shapes::Selector;
use super::{framing, proof, samples, shapes};
use raftq_common::Error;
use raftq_common::text::on_terminal;
use raftq_core::wire::described::value::Format;
use raftq_core::wire::described::{self, PROPOSAL};
use raftq_core::wire::{Kind, Message, Protocol, protocols};
use raftq_harness::adapter::Protos;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

/// So many messages show a built-in protocol.
const MESSAGES_MIN: usize = 10;

/// The draft for bytes in which no frames were found.
const UNKNOWN_FRAMING: &str = "\
name: proposal
framing: { header: 8, length: u32be@4 }  # an example; or write a `decoder` program
body: fixed
kind: { field: u32be@0, values: { 1: vote_request, 2: vote_answer, 3: append_entries } }
all: { term: u64be@8 }
";

/// The protocol of a capture.
#[derive(Debug)]
pub struct Proposal {
    /// What follows `protocol:` in a file.
    value: String,
    /// What was chosen, in a sentence.
    pub choice: String,
    /// The messages that were found and read.
    pub seen: String,
    /// Why it is only a draft, which must not be used as it is.
    pub flaw: Option<Error>,
}

impl Proposal {
    fn draft(text: &str, why: &str, seen: String) -> Self {
        let why = on_terminal(why, false).replace('\n', " ");
        let text = format!("# A draft that does not fit yet: {why}\n{text}\nguessed: [kind]");
        let (value, flaw) =
            (indented(&text.replace("\n\n", "\n")), Error::input_with_hint(&why, HINT));
        Self { value, choice: why, seen, flaw: Some(flaw) }
    }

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

/// Fails only if the capture has nothing to read. Otherwise there is at least a draft.
pub fn propose(recording: &Recording, protos: Option<&Protos>) -> Result<Proposal, Error> {
    if let Some(known) = built_in(recording)? {
        return Ok(known);
    }
    let framing = match framing::recognize(recording)? {
        Ok(framing) => framing,
        Err(why) => return Ok(Proposal::draft(UNKNOWN_FRAMING, &why, String::new())),
    };
    let protos = protos.filter(|_| framing == "grpc");
    let (format, samples) = samples::collect(recording, &framing, protos)?;
    let capture = Capture { recording, framing: &framing, format, samples: &samples, protos };
    let mut first = None;
    for selector in shapes::selectors(&samples) {
        let proposal = capture.read_by(&selector, first.is_none());
        if proposal.flaw.is_none() {
            return Ok(proposal);
        }
        first.get_or_insert(proposal);
    }
    let why =
        format!("the framing seems to be `{framing}`, but no field has the kind of a message");
    Ok(first
        .unwrap_or_else(|| Proposal::draft(&head(&framing, format, protos), &why, String::new())))
}

/// The frames of a capture.
struct Capture<'a> {
    recording: &'a Recording,
    framing: &'a str,
    format: Format,
    samples: &'a [Sample],
    protos: Option<&'a Protos>,
}

impl Capture<'_> {
    /// The proposal if the kind of a message is in this place.
    fn read_by(&self, selector: &Selector, is_likeliest: bool) -> Proposal {
        let Self { recording, framing, format, samples, protos } = *self;
        let (mut shapes, doubt) = shapes::sort(samples, selector, format == Format::Protobuf);
        let mut head = head(framing, format, protos);
        let is_name = |path: &String| !path.contains('@') && path.to_lowercase().contains("term");
        let mut has_names = samples.iter().any(|it| it.fields.keys().any(is_name));
        let (mut sections, mut guesses) = Default::default();
        if let Some(known) = draft::raftpb(samples).filter(|_| format == Format::Protobuf) {
            (head, has_names) = (head + &known, true);
            for shape in &mut shapes {
                shape.kind = Kind::Other;
            }
        } else {
            (sections, guesses) = draft::sections(&mut shapes);
            let doubt = doubt.or((!is_likeliest).then_some("a likelier field does not fit"));
            guesses.extend(doubt.map(|why| ("kind", why.to_owned())));
            // A snapshot has to be described by the user, if the capture has none.
            let declared = protos.into_iter().flat_map(Protos::paths).filter(|it| !is_named(it));
            let calls =
                samples.iter().filter_map(|it| it.call.as_deref()).chain(declared).collect();
            head += &draft::kinds(selector, &shapes, &calls);
        }
        let (trial, listed) = (Trial { recording, head, has_names }, draft::listed(&shapes));
        let (mut text, decoded, left_out) = match trial.best(&sections) {
            Ok(proven) => proven,
            Err(why) => {
                let why = format!("the framing seems to be `{framing}`, but {why}");
                let text = trial.head + &draft::text(&first_choices(&sections));
                return Proposal::draft(&text, &why, listed);
            }
        };
        let mut choice =
            format!("the wire is read by a proposed description, with the framing `{framing}`");
        for LeftOut { key, field, why } in &left_out {
            let _ = writeln!(text, "# Left out: {field}, since {why}");
            let _ = write!(choice, ", without {field}");
            // What has contradicted one field may as well be wrong in another.
            if ["granted", "previous", "entries"].contains(key) {
                guesses.entry(key).or_insert_with(|| "the capture contradicts a part of it".into());
            }
        }
        if !guesses.is_empty() {
            let words = Vec::from_iter(guesses.keys().map(|word| format!("`{word}`"))).join(", ");
            let _ = write!(choice, "; what rests on the guess of {words} is only a suspicion");
        }
        let seen = format!("{listed}\nWith the proposed description:\n{}", decoded.summary());
        Proposal { value: indented(&(text + &draft::guessed(&guesses))), choice, seen, flaw: None }
    }
}

fn indented(text: &str) -> String {
    text.lines().flat_map(|line| ["\n  ", line]).chain(["\n"]).collect()
}

fn first_choices(sections: &Sections) -> Sections {
    let mut first = sections.clone();
    for fields in first.values_mut() {
        fields.dedup_by_key(|(key, _)| *key);
    }
    first
}

/// Whether a description reads a field of a capture in another way than an `old` one did. Fields
/// and kinds that only the new one has do not count.
pub fn contradicts(recording: &Recording, old: Protocol, new: Protocol) -> Result<bool, Error> {
    let [before, now] = [old, new].map(|it| decode(recording, it, &mut |_| true));
    let (before, now) = (before?.messages, now?.messages);
    let kinds = BTreeSet::from_iter(before.iter().map(|read| read.message.kind));
    let now = Vec::from_iter(now.iter().filter(|read| kinds.contains(&read.message.kind)));
    let is_kept = |(old, new): (&Read, &&Read)| {
        let (a, b) = (&old.message, &new.message);
        // Without `granted`, a refusal counts as an acceptance.
        let is_refused = |it: &Message| it.granted == Some(false);
        (a.kind, a.group, is_refused(a)) == (b.kind, b.group, is_refused(b))
            && (a.entries == 0 || a.entries == b.entries)
            && keeps(a.term, b.term)
            && keeps(a.from, b.from)
            && keeps(a.previous, b.previous)
            && keeps(a.commit, b.commit)
            && keeps(a.index, b.index)
            && keeps(old.last_entry, new.last_entry)
    };
    Ok(before.len() != now.len() || !before.iter().zip(&now).all(is_kept))
}

fn keeps<T: PartialEq + Copy>(old: Option<T>, new: Option<T>) -> bool {
    old.is_none() || old == new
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
                flaw: None,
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

/// A field that has not proved itself.
struct LeftOut {
    key: &'static str,
    /// With its path and its kind.
    field: String,
    why: String,
}

impl Trial<'_> {
    fn prove(&self, sections: &Sections) -> Result<(String, Decoded), String> {
        let text = self.head.clone() + &draft::text(sections);
        let protocol = described::for_trial(&text).map_err(|_| "no leader's term was found")?;
        let decoded = decode(self.recording, protocol, &mut |_| true).map_err(|e| e.message)?;
        decoded.flaw().map_or(Ok(()), |flaw| Err(format!("that leaves a gap: {flaw}")))?;
        proof::prove(&decoded.messages, self.has_names).map(|()| (text, decoded))
    }

    /// The terms of requests have to prove themselves. Other fields are left out if they do not.
    fn best(&self, guessed: &Sections) -> Result<(String, Decoded, Vec<LeftOut>), String> {
        let mut taken = first_choices(guessed);
        if let Ok((text, decoded)) = self.prove(&taken) {
            return Ok((text, decoded, Vec::new()));
        }
        for (kind, fields) in &mut taken {
            fields
                .retain(|it| !kind.is_response() && ["term", "pre_vote", "group"].contains(&it.0));
        }
        let (mut best, mut left_out) = (self.prove(&taken)?, Vec::new());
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
                    let (key, field) = (field.0, format!("`{}: {}`", field.0, field.1));
                    left_out.push(LeftOut {
                        key,
                        field: format!("{field} of {}", kind.word()),
                        why,
                    });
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
