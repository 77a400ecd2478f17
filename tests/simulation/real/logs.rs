//! Reads the packets, the pauses and the elections from the output of `node.py`.

use crate::history::{History, JobRecord, NEVER, Packet};
use crate::script::Ms;
use raftq_core::wire::Kind;
use std::collections::HashMap;

/// How often a node logs that it runs.
const TICK: Ms = 25;

/// The time and the words of each whole line.
pub(super) fn lines(log: &str, start: Ms) -> impl Iterator<Item = (Ms, Vec<&str>)> {
    log.split_inclusive('\n').filter_map(move |line| {
        let mut words = line.strip_suffix('\n')?.split(' ');
        Some((words.next()?.parse::<Ms>().ok()? - start, words.collect()))
    })
}

/// Returns the longest time for which a node got no CPU.
pub(super) fn read(logs: &[String], start: Ms, end: Ms, history: &mut History) -> Ms {
    let (mut sent, mut arrived, mut pauses, mut stall) =
        (Vec::new(), HashMap::new(), Vec::new(), 0);
    // From the start of a pause until the node has read what arrived meanwhile. That is one round
    // after `continued`, because the pause may have begun after the reads of its round.
    let mut backlogs = Vec::new();
    for (node, log) in logs.iter().enumerate() {
        let (mut ran, mut behind_since) = (0, None);
        for (t, words) in lines(log, start).filter(|line| line.0 > 0) {
            match words[..] {
                ["sent", id, to, kind] => {
                    let kind =
                        Kind::ALL.into_iter().find(|it| it.word() == kind).unwrap_or(Kind::Other);
                    let to = to.parse().expect("a node");
                    sent.push((
                        id,
                        Packet { sent: t, from: node, to, kind, arrived: None, is_timed: true },
                    ));
                    history.leaders.extend((kind == Kind::VoteRequest).then_some((t, Some(node))));
                }
                ["got", id] => _ = arrived.entry(id).or_insert(t),
                ["continued"] => {
                    behind_since.get_or_insert(ran);
                    pauses.push((node, std::mem::replace(&mut ran, t), t));
                }
                _ => {
                    backlogs.extend(behind_since.take().map(|from| (node, from, t)));
                    stall = stall.max(t - std::mem::replace(&mut ran, t) - TICK);
                }
            }
        }
        backlogs.extend(behind_since.map(|from| (node, from, NEVER)));
    }
    for (id, mut packet) in sent.into_iter().filter(|it| it.1.sent < end) {
        packet.arrived = arrived.get(id).copied();
        // A paused node logs a packet later than its host has sent or received it.
        let is_within = |times: &[(usize, Ms, Ms)], node: usize, at: Ms| {
            times.iter().any(|it| it.0 == node && (it.1..=it.2).contains(&at))
        };
        packet.is_timed = !is_within(&pauses, packet.from, packet.sent)
            && packet.arrived.is_none_or(|at| !is_within(&backlogs, packet.to, at));
        history.packets.push(packet);
    }
    for (node, from, to) in pauses {
        let job = |undo, at| JobRecord {
            action: "pause",
            node,
            undo,
            ordered: at,
            done: at,
            ..JobRecord::default()
        };
        history.jobs.push(job(false, from));
        history.jobs.extend((to < history.end).then(|| job(true, to)));
    }
    history.packets.sort_by_key(|it| it.sent);
    history.jobs.sort_by_key(|it| it.ordered);
    history.leaders.sort_unstable();
    stall
}

/// The longest time from the order of a pause until it was done, in the output of raftq.
pub(super) fn slowest_pause(output: &str) -> Ms {
    let (mut ordered, mut slowest) = (0, 0);
    for line in output.lines() {
        let time = line.split_whitespace().nth(1).unwrap_or_default().replace(['.', 's'], "");
        match time.parse::<Ms>() {
            Ok(t) if line.contains("\" pause n") => ordered = t,
            Ok(t) if line.contains("pause done") => slowest = slowest.max(t - ordered),
            _ => {}
        }
    }
    slowest
}
