//! The contents of a capture as readable text: elections, terms, leaders, messages by kind and
//! member, the length of the log, and the first messages one by one.

use super::{Capture, Decoded, read};
use raftq_core::wire::{Coverage, Group, Kind, Member, Message};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use xxhash_rust::xxh3::Xxh3;

/// The number of messages that are shown one by one.
const SHOWN: usize = 40;

/// Short names of members, by the node that they send from: people know them by that.
struct Names(BTreeMap<Member, String>);

impl Names {
    fn new(decoded: &[Decoded]) -> Self {
        let mut names = BTreeMap::new();
        for Decoded { origin, message, .. } in decoded {
            if let Some(from) = message.from {
                let ip = origin.src.socket_addr().ip().to_string();
                let node = ip.rsplit('.').next().unwrap_or_default();
                names.entry(from).or_insert_with(|| format!("n{node}"));
            }
        }
        Self(names)
    }

    fn of(&self, member: Option<Member>) -> String {
        match member {
            None => "?".to_owned(),
            Some(member) => {
                self.0.get(&member).cloned().unwrap_or_else(|| format!("{:x}", member.0))
            }
        }
    }
}

/// The text of a capture.
pub fn render(capture: &Capture) -> String {
    let (decoded, coverage) = read(capture, &capture.segments);
    let names = Names::new(&decoded);
    let mut out = String::new();
    let _ = writeln!(out, "# {} as {}\n", capture.name, capture.protocol.name);
    for (member, name) in &names.0 {
        let _ = writeln!(out, "{name} is {:x}", member.0);
    }
    shown_coverage(&mut out, &coverage);
    let groups: BTreeSet<Group> = decoded.iter().map(|decoded| decoded.message.group).collect();
    for group in groups {
        let of_group: Vec<_> =
            decoded.iter().filter(|decoded| decoded.message.group == group).collect();
        if group != Group::ONLY {
            let _ = writeln!(out, "\n## group {}", group.name());
        }
        elections(&mut out, &of_group, &names);
        counts(&mut out, &of_group, &names);
        log(&mut out, &of_group);
    }
    let _ = writeln!(out, "\nfirst messages");
    for decoded in decoded.iter().take(SHOWN) {
        let _ = writeln!(out, "  {}", line(decoded, &names));
    }
    out
}

fn shown_coverage(out: &mut String, coverage: &Coverage) {
    let Coverage { flows, whole_flows, read, skipped, unread, lost, regained, .. } = coverage;
    let _ = writeln!(
        out,
        "\n{flows} connections, {whole_flows} from their first byte; {} messages in {read} bytes, \
         {skipped} passed over, {unread} unread\n\
         lost {lost} times, taken up {regained} times, {} directions lost at the end, read {:.1} %",
        coverage.all_messages(),
        coverage.lost_now,
        coverage.share() * 100.0,
    );
}

/// Terms in the order in which they are first seen: the candidates, their voters, the leader.
fn elections(out: &mut String, decoded: &[&Decoded], names: &Names) {
    let mut terms: BTreeMap<u64, BTreeMap<String, Vec<String>>> = BTreeMap::new();
    let mut leaders: BTreeMap<u64, BTreeMap<String, String>> = BTreeMap::new();
    for decoded in decoded {
        let Message { kind, term, from, to, granted, .. } = decoded.message;
        let Some(term) = term else { continue };
        let (from, to) = (names.of(from), names.of(to));
        let at = decoded.at.as_secs_f64();
        let (candidate, what) = match kind {
            Kind::VoteRequest | Kind::PreVoteRequest => {
                (from, format!("{} to {to} at {at:.3}", kind.word()))
            }
            Kind::VoteResponse | Kind::PreVoteResponse => {
                let answer = if granted == Some(true) { "granted" } else { "refused" };
                (to, format!("{} {answer} by {from} at {at:.3}", kind.word()))
            }
            _ if kind.is_leaders() => {
                let leads = format!("leads, first {} at {at:.3}", kind.word());
                leaders.entry(term).or_default().entry(from).or_insert(leads);
                continue;
            }
            _ => continue,
        };
        terms.entry(term).or_default().entry(candidate).or_default().push(what);
    }
    let all: BTreeSet<u64> = terms.keys().chain(leaders.keys()).copied().collect();
    let _ = writeln!(out);
    for term in all {
        let _ = writeln!(out, "term {term}");
        for (candidate, events) in terms.get(&term).into_iter().flatten() {
            let _ = writeln!(out, "  {candidate} stands");
            let shown = if events.len() > 16 { 12 } else { events.len() };
            for event in &events[..shown] {
                let _ = writeln!(out, "    {event}");
            }
            if shown < events.len() {
                let _ = writeln!(out, "    and {} more", events.len() - shown);
            }
        }
        for (leader, what) in leaders.get(&term).into_iter().flatten() {
            let _ = writeln!(out, "  {leader} {what}");
        }
    }
}

fn counts(out: &mut String, decoded: &[&Decoded], names: &Names) {
    let mut counts: BTreeMap<String, BTreeMap<Kind, u64>> = BTreeMap::new();
    for Decoded { message, .. } in decoded {
        *counts.entry(names.of(message.from)).or_default().entry(message.kind).or_default() += 1;
    }
    let _ = writeln!(out, "\nmessages");
    for (member, kinds) in counts {
        let kinds: Vec<_> = kinds.iter().map(|(kind, n)| format!("{n} {}", kind.word())).collect();
        let _ = writeln!(out, "  {member}: {}", kinds.join(", "));
    }
}

fn log(out: &mut String, decoded: &[&Decoded]) {
    let mut entries = BTreeSet::new();
    let (mut sent, mut counted) = (0, 0);
    for decoded in decoded {
        sent += u64::from(decoded.message.entries);
        counted += decoded.entries.len() as u64;
        entries.extend(decoded.entries.iter().map(|entry| (entry.at, entry.hash)));
    }
    let commit = decoded.iter().filter(|t| t.message.kind == Kind::Append);
    let commit = commit.filter_map(|decoded| decoded.message.commit).max();
    let mut digest = Xxh3::new();
    for (at, hash) in &entries {
        for number in [at.index, at.term, *hash] {
            digest.update(&number.to_le_bytes());
        }
    }
    let positions: BTreeSet<_> = entries.iter().map(|(at, _)| *at).collect();
    let _ = writeln!(
        out,
        "\nlog: {sent} entries sent, {counted} of them read; {} positions with {} contents, \
         digest {:016x}",
        positions.len(),
        entries.len(),
        digest.digest()
    );
    if let (Some(first), Some(last)) = (positions.first(), positions.last()) {
        let _ = writeln!(
            out,
            "from {} of term {} to {} of term {}",
            first.index, first.term, last.index, last.term
        );
    }
    let _ = match commit {
        Some(commit) => writeln!(out, "highest commit of an append: {commit}"),
        None => writeln!(out, "no append"),
    };
}

/// One message on one line.
fn line(decoded: &Decoded, names: &Names) -> String {
    let Decoded { at, origin, message, entries } = decoded;
    let mut line = format!(
        "{:9.6} flow {} {} > {} {}",
        at.as_secs_f64(),
        origin.flow,
        names.of(message.from),
        names.of(message.to),
        message.kind.word()
    );
    let mut say = |what: &str, value: Option<u64>| {
        let _ = value.map(|value| write!(line, " {what} {value}"));
    };
    say("term", message.term);
    say("after", message.previous.map(|p| p.index));
    say("of", message.previous.map(|p| p.term));
    say("index", message.index);
    say("commit", message.commit);
    let _ = message.granted.map(|granted| write!(line, " {}", if granted { "yes" } else { "no" }));
    if message.entries > 0 {
        let _ = write!(line, " entries {}", message.entries);
    }
    for entry in entries.iter().take(3) {
        let _ =
            write!(line, " [{} of {}: {:08x}]", entry.at.index, entry.at.term, entry.hash >> 32);
    }
    line
}
