//! Whether the fields that a description has read behave as terms, votes and indexes do.
//!
//! Most messages have to behave so, not all: the system may have the bugs that are looked for.
//! Senders are known by their addresses, so on one address only the values are compared.

use super::decode::Read;
use raftq_core::wire::{Group, Kind, Message};
use std::collections::{BTreeMap, BTreeSet};

type Proof = Result<(), String>;

/// The group and the term of a message, and the address of its candidate or leader.
type Claim = (Group, u64, u128);

/// The error says what was seen. Fields that have no names have to change as terms do.
pub(super) fn prove(all: &[Read], has_names: bool) -> Proof {
    terms(all, has_names)?;
    responses(all)?;
    members(all)?;
    positions(all)?;
    commits(all, has_names)
}

/// At least two of three have to be true.
fn mostly(all: impl Iterator<Item = bool>, what: &str) -> Proof {
    let (right, total) = all.fold((0, 0), |(right, total), is| (right + u64::from(is), total + 1));
    if right * 3 >= total * 2 { Ok(()) } else { Err(format!("only {right} of {total} {what}")) }
}

fn require(holds: bool, otherwise: &str) -> Proof {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}

fn of(all: &[Read], kind: Kind) -> impl Iterator<Item = &Read> + Clone {
    all.iter().filter(move |it| it.message.kind == kind)
}

fn claim(Read { ends, message, .. }: &Read) -> Option<Claim> {
    Some((message.group, message.term?, ends[usize::from(message.kind.is_response())].addr))
}

fn leaders(all: &[Read]) -> BTreeSet<Claim> {
    all.iter().filter(|it| it.message.kind.is_leaders()).filter_map(claim).collect()
}

fn terms(all: &[Read], has_names: bool) -> Proof {
    let first = all.iter().position(|it| it.message.kind == Kind::VoteRequest);
    let before = leaders(&all[..first.ok_or("no vote request was found")?]);
    let stood: BTreeSet<_> = of(all, Kind::VoteRequest).filter_map(claim).collect();
    let elected: Vec<_> = leaders(all).difference(&before).copied().collect();
    require(!elected.is_empty(), "no new term of a leader follows a vote request")?;
    mostly(elected.iter().map(|it| stood.contains(it)), "leaders asked for votes in their term")?;
    let mut highest = BTreeMap::new();
    let rises = all.iter().filter(|it| it.message.kind.is_leaders()).filter_map(claim).map(|it| {
        let known = highest.entry(it.0).or_insert(0);
        *known = it.1.max(*known);
        *known == it.1
    });
    // A node that stores nothing begins again with the first term.
    mostly(rises.filter(|_| !has_names), "messages of leaders have the highest term so far")?;
    let used: BTreeSet<_> =
        all.iter().filter_map(|it| Some((it.ends[0].addr, it.message.term?))).collect();
    let senders: BTreeSet<_> = used.iter().map(|it| it.0).collect();
    require(has_names || used.len() > senders.len(), "no node ever changes its term")
}

fn responses(all: &[Read]) -> Proof {
    let elected = leaders(all);
    for (request, response) in [
        (Kind::VoteRequest, Kind::VoteResponse),
        (Kind::Append, Kind::AppendResponse),
        (Kind::Heartbeat, Kind::HeartbeatResponse),
    ] {
        let asked =
            all.iter().filter(|it| it.message.kind == request || it.message.kind.is_leaders());
        let asked: BTreeSet<_> = asked.filter_map(claim).collect();
        let accepted = of(all, response).filter(|it| it.message.granted != Some(false));
        let is_read = of(all, response).next().is_some();
        require(!is_read || accepted.clone().next().is_some(), "no request is ever granted")?;
        let claims: Vec<_> = accepted.filter_map(claim).collect();
        mostly(claims.iter().map(|it| asked.contains(it)), "responses have their request's term")?;
        let terms = |all: &[Claim]| all.iter().map(|it| it.1).collect::<BTreeSet<_>>().len();
        let led: Vec<_> =
            of(all, request).filter_map(claim).filter(|it| elected.contains(it)).collect();
        require(
            terms(&claims) != 1 || terms(&led) < 2,
            "the term of responses stays, while that of their requests changes",
        )?;
    }
    // Otherwise two votes would seem to be in one term.
    let stood: BTreeSet<_> = of(all, Kind::VoteRequest).filter_map(claim).collect();
    let mut votes =
        of(all, Kind::VoteResponse).filter(|it| it.message.granted == Some(true)).filter_map(claim);
    require(votes.all(|it| stood.contains(&it)), "a granted vote has another term than its request")
}

fn members(all: &[Read]) -> Proof {
    let named =
        all.iter().filter_map(|it| Some((it.message.group, it.ends[0].addr, it.message.from?)));
    let pairs: BTreeSet<_> = named.collect();
    let addresses: BTreeSet<_> = pairs.iter().map(|it| (it.0, it.1)).collect();
    let members: BTreeSet<_> = pairs.iter().map(|it| (it.0, it.2)).collect();
    let is_shared = all.iter().any(|it| it.ends[0].addr == it.ends[1].addr);
    let is_unique = is_shared || (addresses.len() == pairs.len() && members.len() == pairs.len());
    require(is_unique, "the senders do not have one name each")
}

/// The index of the last entry of an append, or of the one before it.
fn end(message: &Message) -> Option<u64> {
    Some(message.previous?.index.saturating_add(message.entries.into()))
}

fn positions(all: &[Read]) -> Proof {
    let mut terms = BTreeMap::new();
    let (mut ends, mut starts) = (BTreeSet::new(), BTreeSet::new());
    for Read { message, last_entry, .. } in of(all, Kind::Append) {
        terms.extend(last_entry.map(|it| ((message.group, it.at.index), it.at.term)));
        ends.extend(end(message).filter(|_| message.entries > 0).map(|it| (message.group, it)));
        starts.extend(message.previous.map(|it| (message.group, it.index)));
    }
    mostly(
        ends.iter()
            .map(|it| starts.contains(it) || ends.last() == Some(it))
            .filter(|_| starts.len() > 1),
        "appends end where a later one begins",
    )
    .or_else(|_| {
        mostly(starts.iter().map(|it| ends.contains(it)), "appends begin where another has ended")
    })?;
    let entries = all.iter().filter_map(|it| Some(it.last_entry?.at.term <= it.message.term?));
    mostly(entries, "entries have no later term than their leader")?;
    for kind in [Kind::Append, Kind::VoteRequest] {
        let named = of(all, kind).filter_map(|Read { message, .. }| {
            let previous = message.previous.filter(|it| it.index > 0)?;
            Some(*terms.get(&(message.group, previous.index))? == previous.term)
        });
        mostly(named, "previous entries have the term with which they were sent")?;
    }
    // Some candidates send the length of a log that begins at 0.
    let is_sent = |group, index| {
        starts.is_empty()
            || index == 0
            || starts.contains(&(group, index))
            || ends.contains(&(group, index))
    };
    let lasts = of(all, Kind::VoteRequest)
        .filter_map(|it| Some((it.message.group, it.message.previous?.index)));
    let lasts: BTreeSet<_> = lasts.collect();
    mostly(lasts.iter().map(|it| is_sent(it.0, it.1)), "logs of candidates end with an append")
}

fn commits(all: &[Read], has_names: bool) -> Proof {
    let (mut sent, mut last) = (BTreeMap::new(), BTreeMap::new());
    let (mut rising, mut covered) = (Vec::new(), Vec::new());
    for Read { message, .. } in all.iter().filter(|it| it.message.kind.is_leaders()) {
        let highest = sent.entry(message.group).or_insert(None);
        let sent_before = std::mem::replace(highest, end(message).max(*highest));
        // A number that rises with the entries may be the end of the log, unless its name says that
        // the leader commits too early.
        let sent_before = if has_names { *highest } else { sent_before };
        let Some(commit) = message.commit else { continue };
        if let Some(before) = last.insert(message.group, commit).filter(|it| *it != commit) {
            rising.push(commit > before);
            covered.extend(sent_before.map(|end| commit <= end));
        }
    }
    mostly(rising.into_iter(), "changes of the commit index are upwards")?;
    let has_entries = all.iter().any(|it| it.message.entries > 0);
    mostly(covered.into_iter().filter(|_| has_entries), "commits are of entries that were sent")
}
