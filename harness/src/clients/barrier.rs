//! Final reads that are current, in a system whose reads may be stale.
//!
//! After the clients have stopped, one more key is written: the barrier. A node that returns it has
//! applied every write that was acknowledged before, so what it returns next is current. The
//! history gets these reads with `promise: linearizable`, and the usual checkers judge them.
//!
//! A node may pass each read on to another replica, or keep its keys in several logs. So reads that
//! violate a check count only if they stay the same for as long as a replica may be behind.

use super::plan::{Sessions, nanos};
use super::readback::{From, READ_TIMEOUT_MIN};
use crate::check::{Budget, Progress, Verdict};
use crate::clock::{Deadline, interrupted, now, pause, since};
use crate::error::Context;
use crate::history::{self, Calls, Event, Kind};
use crate::netns::enter;
use crate::number::to_u32;
use crate::system::{Operation, Promise, Request, Response, Session};
use crate::workloads::{Call, Workload, judge_calls, read_history};
use crate::{Error, Result};
use serde_json::Value;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::ops::ControlFlow::{Break, Continue};
use std::path::Path;
use std::time::Duration;

const PREFIX: &str = "probe/barrier/";

/// The pause between two rounds.
const STEP: Duration = Duration::from_millis(50);

/// How long other nodes are waited for, once one has all writes.
const GRACE: Duration = Duration::from_secs(1);

/// How much longer than the limit the reads of a node may take, for each key.
const PER_KEY: Duration = Duration::from_millis(200);

/// The longest search for an order. `durable` needs none.
const SEARCH_MAX: Duration = Duration::from_secs(2);

/// The final reads of one load, behind a barrier.
pub struct Barrier<'a> {
    /// The workload.
    pub workload: &'static dyn Workload,
    /// Its final reads.
    pub calls: Vec<Call>,
    /// The sessions of the reads.
    pub sessions: &'a Sessions,
    /// Where they are made.
    pub from: From<'a>,
    /// An unused process number.
    pub process: u64,
    /// How long it may take until a node has the barrier.
    pub limit: Duration,
    /// How long a replica may be behind.
    pub lasting: Duration,
}

/// The final reads through one node.
type Reads = Vec<history::Call>;

impl Barrier<'_> {
    /// Appends the reads of one node to a finished history: of a node that has lost a write, if
    /// there is one. Without any that are certainly current, `durable` stays undecided.
    pub fn read_into(&self, path: &Path) -> Result<()> {
        let mut history = read_history(path)?;
        let read = || self.from.netns.map_or(Ok(()), enter).map(|()| self.settled(&mut history));
        // Uses its own thread, because a thread cannot leave the namespace that it enters.
        let reads = std::thread::scope(|scope| scope.spawn(read).join())
            .map_err(|_| Error::new("the final reads panicked"))??;
        append(path, &reads.unwrap_or_default())
            .context(|| format!("the history {} could not be written completely", path.display()))
    }

    fn settled(&self, history: &mut Calls) -> Option<Reads> {
        let (name, mut deadline) = (self.stamp().to_string(), Deadline::after(self.limit));
        // The nodes that have not shown all writes, with what they have returned since when.
        let mut open: Vec<(usize, Option<(Duration, Reads)>)> =
            (0..self.from.nodes.len()).map(|node| (node, None)).collect();
        let (mut complete, mut has_suspect) = (None::<(Duration, Reads)>, false);
        while !interrupted() {
            let (began, is_late) = (now(), deadline.passed());
            let all = self.round(&name, open.iter().map(|it| it.0).collect());
            for ((node, before), reads) in std::mem::take(&mut open).into_iter().zip(all) {
                let Some(reads) = reads else {
                    open.push((node, before));
                    continue;
                };
                let is_same = |(_, other): &(Duration, Reads)| {
                    reads.iter().map(|it| &it.answer).eq(other.iter().map(|it| &it.answer))
                };
                if let Some((first, _)) = before.filter(is_same) {
                    if began >= first + self.lasting {
                        return Some(reads);
                    }
                    open.push((node, Some((first, reads))));
                } else if complete.as_ref().is_some_and(is_same) || !is_violated(history, &reads) {
                    complete.get_or_insert((now(), reads));
                } else {
                    if !std::mem::replace(&mut has_suspect, true) {
                        if is_violated(history, &[]) {
                            // Waiting would not change the verdict.
                            return None;
                        }
                        deadline = Deadline::after(self.limit + self.lasting);
                    }
                    open.push((node, Some((now(), reads))));
                }
            }
            let is_clear = open.iter().all(|(_, suspect)| suspect.is_none());
            let has_waited = complete.as_ref().is_some_and(|it| since(it.0) >= GRACE);
            if open.is_empty() || (is_clear && has_waited) || (is_late && deadline.passed()) {
                return complete.filter(|_| is_clear).map(|it| it.1);
            }
            pause(STEP.max(since(began).min(GRACE)));
        }
        None
    }

    /// Writes the barrier again, since it may be lost, too. Then reads from these nodes at once.
    fn round(&self, name: &str, nodes: Vec<usize>) -> Vec<Option<Reads>> {
        let write = Request::Write { key: format!("{PREFIX}{name}"), value: name.into() };
        let response = |node| (self.sessions)(node).ok()?.call(&write, self.timeout()).ok();
        (0..self.from.nodes.len()).any(|it| interrupted() || response(it) == Some(Response::Done));
        std::thread::scope(|scope| {
            let start = |node| scope.spawn(move || self.reads(name, node));
            let threads: Vec<_> = nodes.into_iter().map(start).collect();
            threads.into_iter().map(|one| one.join().expect("requests do not panic")).collect()
        })
    }

    /// `None` unless the node answers all reads, and has the barrier before and after them.
    fn reads(&self, name: &str, node: usize) -> Option<Reads> {
        let mut session = (self.sessions)(node).ok()?;
        let deadline = Deadline::after(self.limit + PER_KEY * to_u32(self.calls.len()));
        self.has_barrier(&mut *session, name).then_some(())?;
        let read = |call: &Call| {
            let begin = self.stamp();
            let outcome = self.workload.perform(&mut *session, call, self.timeout());
            let is_usable = outcome.kind == Kind::Ok && outcome.promise != Some(Promise::Nothing);
            (is_usable && !deadline.passed() && !interrupted()).then(|| history::Call {
                process: self.process,
                f: call.f,
                key: call.key.as_str().into(),
                asked: call.value.clone().into(),
                answer: outcome.value.into(),
                kind: Kind::Ok,
                done: true,
                begin,
                end: Some(self.stamp()),
                is_final: true,
                node: Some(self.from.nodes[node].as_str().into()),
                promise: Some(Promise::Linearizable),
            })
        };
        let reads = self.calls.iter().map(read).collect::<Option<_>>()?;
        self.has_barrier(&mut *session, name).then_some(reads)
    }

    fn has_barrier(&self, session: &mut dyn Session, name: &str) -> bool {
        let request = if self.workload.operations(&[]).contains(&Operation::Read) {
            Request::Read { key: format!("{PREFIX}{name}") }
        } else {
            Request::List { prefix: PREFIX.into() }
        };
        match session.call(&request, self.timeout()) {
            Ok(Response::Value(value)) => value.as_deref() == Some(name),
            Ok(Response::Listing(pairs)) => pairs.iter().any(|(_, value)| value == name),
            _ => false,
        }
    }

    fn timeout(&self) -> Duration {
        self.from.timeout.max(READ_TIMEOUT_MIN)
    }

    fn stamp(&self) -> u64 {
        nanos(since(self.from.epoch))
    }
}

/// Whether the history would violate a check if it ended with these reads.
fn is_violated(history: &mut Calls, reads: &[history::Call]) -> bool {
    let (length, deadline) = (history.calls.len(), Deadline::after(SEARCH_MAX));
    history.calls.extend_from_slice(reads);
    let mut watch = |_: &Progress| if deadline.passed() { Break(()) } else { Continue(()) };
    let judgement = judge_calls(history, Budget::default(), &mut watch);
    history.calls.truncate(length);
    let mut checks = judgement.iter().flat_map(|it| &it.checks);
    checks.any(|check| matches!(check.verdict, Verdict::Violated { .. }))
}

fn append(path: &Path, reads: &[history::Call]) -> std::io::Result<()> {
    let mut out = BufWriter::new(File::options().append(true).open(path)?);
    for read in reads {
        let end = read.end.unwrap_or(read.begin);
        for (t, kind, value) in
            [(read.begin, Kind::Invoke, &read.asked), (end, Kind::Ok, &read.answer)]
        {
            let line = Event {
                t,
                process: read.process,
                client: None,
                kind,
                f: read.f,
                key: Some(read.key.to_string()),
                value: Value::clone(value),
                done: true,
                is_final: true,
                node: read.node.as_deref().map(str::to_owned),
                error: None,
                promise: read.promise.filter(|_| kind == Kind::Ok),
            };
            writeln!(out, "{}", serde_json::to_string(&line)?)?;
        }
    }
    out.flush()
}

#[cfg(test)]
mod tests {
    use super::super::layered;
    use super::super::store::{Bug, Store};
    use super::*;
    use crate::history::Function;
    use crate::workloads::{judge, register::Register};
    use raftq_common::check::CheckName;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    const HISTORY: &str = r#"{"raftq_history":1,"workload":"register","promises":{"read":"stale"}}
{"t":1,"process":0,"type":"invoke","f":"write","key":"k","value":"v"}
{"t":2,"process":0,"type":"ok","f":"write","key":"k","value":"v"}
{"t":3,"process":0,"type":"invoke","f":"read","key":"k","final":true}
{"t":4,"process":0,"type":"ok","f":"read","key":"k","final":true}
"#;

    /// The verdict of `durable`, with two nodes that miss some keys.
    fn durable(
        lasting: Duration,
        misses: impl Fn(usize, &str) -> bool + Send + Sync + 'static,
    ) -> String {
        let store = Store::new(Bug::None, 0);
        let write = Request::Write { key: "k".into(), value: "v".into() };
        store.session(0).call(&write, STEP).expect("it is done");
        let sessions: Sessions = Arc::new(move |_| Ok(store.session(0)));
        let sessions = &layered(&sessions, move |node, request, call| match request {
            Request::Read { key } if misses(node, key) => Ok(Response::Value(None)),
            other => call(other),
        });
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, HISTORY).expect("a history");
        let nodes = &["n1".to_owned(), "n2".to_owned()];
        let from = From { netns: None, nodes, epoch: Duration::ZERO, timeout: STEP };
        let calls = vec![Call::without_value(Function::Read, "k".into())];
        let barrier = Barrier {
            workload: &Register,
            calls,
            sessions,
            from,
            process: 1,
            limit: GRACE,
            lasting,
        };
        barrier.read_into(file.path()).expect("it is written");
        let checks = judge(file.path(), Budget::default()).expect("a history").checks;
        let names: Vec<_> = checks.iter().map(|check| check.name).collect();
        assert_eq!(names, [CheckName::StaleReads, CheckName::Durable]);
        checks[1].verdict.to_string()
    }

    #[test]
    fn a_write_is_lost_if_a_node_with_the_barrier_keeps_missing_it() {
        assert_eq!(durable(STEP, |_, _| false), "holds");
        assert_eq!(durable(STEP, |_, key| key == "k"), "violated");
        assert_eq!(durable(STEP, |node, key| node == 1 && key == "k"), "violated");
    }

    #[test]
    fn a_node_that_is_behind_has_lost_nothing() {
        assert_eq!(durable(STEP, |node, _| node == 0), "holds");
        assert_eq!(durable(STEP, |_, _| true), "undecided");
        let reads = AtomicU32::new(0);
        let is_late = move |_, key: &str| key == "k" && reads.fetch_add(1, Ordering::Relaxed) < 6;
        assert_eq!(durable(60 * GRACE, is_late), "holds", "the barrier came from another replica");
    }
}
