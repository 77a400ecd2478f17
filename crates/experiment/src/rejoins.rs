//! The check `rejoins`: at the end each member runs, follows the leader, and has caught up.

use super::catch_up::{CatchUp, EXTENSION};
use super::episodes::StepFindings;
use super::recovery::STEP;
use super::starved_host::weigh;
use super::{RunState, replicas, since};
use raftq_common::check::CheckName;
use raftq_common::clock::{interrupted, since as elapsed};
use raftq_common::ledger::{Ledger, Outcome, Source};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_harness::adapter::{Adapter, LeaderSource};
use raftq_harness::clients::Sessions;
use raftq_harness::cluster::{Cluster, NodeState};
use raftq_harness::system::{Extra, Operation, Promise, Request, Response};
use raftq_kernel::poll;
use raftq_results::run_record::Checked;
use raftq_results::verdicts::CheckVerdict;
use std::time::Duration;

/// The key that is written last, and that each node has to have.
const KEY: &str = "probe/rejoined";

/// The timeout of a request.
const TIMEOUT: Duration = Duration::from_secs(2);

/// How long raftq waits without saying so, and at all if a violation has ended the steps.
const BRIEFLY: Nanos = Nanos::from_secs(2);

/// The longest pause between two retransmissions of TCP (Linux, `TCP_RTO_MAX`).
const BACKOFF_MAX: Nanos = Nanos::from_secs(120);

/// What raftq saw of the members at the end.
#[derive(Debug)]
pub struct Rejoined(Checked);

impl Rejoined {
    pub(super) fn is_violated(&self) -> bool {
        self.0.verdict() == CheckVerdict::Violated
    }

    /// The result of the check. Without local reads only `replicas` shows that all have caught up.
    pub(super) fn checked(&self, replicas: Option<&Checked>) -> Checked {
        let mut checked = self.0.clone();
        if checked.verdict() != CheckVerdict::Holds {
            return checked;
        }
        if checked.sources.contains(&Source::LocalRead) {
            checked.detail += " and have the last write";
        } else if replicas.is_some_and(|replicas| replicas.verdict() == CheckVerdict::Holds) {
            checked.detail += " and have the same data";
        } else {
            checked.ledger = Ledger { unknown: checked.ledger.passed, ..Ledger::default() };
            checked.detail +=
                ", but without `local_read` raftq cannot see whether they have caught up";
        }
        checked
    }
}

/// Why a member is not back.
enum Absence {
    /// It has exited, and nothing starts it again.
    Dead(String),
    /// It may still come back. This source shows that it has not.
    Late(Source, String),
    /// It is behind, and makes progress.
    CatchingUp(String),
    /// raftq cannot see whether it is back.
    Unknown(String),
}

/// Asks the nodes.
struct Inspection<'a> {
    cluster: &'a Cluster,
    /// Sessions that read from the called node, if the adapter can.
    sessions: Sessions,
    /// Older responses to status requests do not count.
    since: Duration,
    is_written: bool,
    catch_up: CatchUp,
    /// The members that were back at the last look.
    back: Ledger,
    /// Whether each of them returned the last write.
    have_last_write: bool,
}

impl RunState<'_> {
    /// Waits until all members are back. `cut_for` is the longest that links may have been cut.
    /// Unless the cluster `has_recovered`, only nodes that have exited are reported.
    pub(super) fn rejoins(
        &self,
        cluster: &Cluster,
        sessions: &Sessions,
        (cut_for, known): (Nanos, StepFindings),
        has_recovered: bool,
    ) -> Result<Rejoined, Error> {
        // After a cut, TCP may stay silent for as long again.
        let start = Nanos::from(self.run.adapter.start_within());
        let timeout = self.run.scenario.recovery_timeout(&self.run.adapter);
        let limit = (timeout.max(start) + cut_for.min(BACKOFF_MAX)).0;
        let sessions = replicas::local(cluster.adapter(), sessions);
        let mut nodes = Inspection {
            cluster,
            sessions,
            since: clock::now_ns().into(),
            is_written: false,
            catch_up: known.catch_up,
            back: Ledger::default(),
            have_last_write: false,
        };
        let (asked, mut is_announced) = (since(self.epoch), false);
        let behind_since = known.behind_since.map(|at| Nanos::from(at.saturating_sub(self.epoch)));
        let mut began = behind_since.map_or(asked, |at| at.0);
        let absences = loop {
            if let Some(now) = self.mend(cluster)? {
                (began, nodes.since) = (now, clock::now_ns().into());
            }
            // The steps may have used up the time, but each node has to be asked once more.
            let were_asked = since(self.epoch) - asked > BRIEFLY.0;
            let is_late = (were_asked && self.is_late(cluster, began, limit)) || !has_recovered;
            let absences = cluster.clients().inside(|| nodes.absences(has_recovered, is_late))?;
            let advances = absences.iter().all(|it| matches!(it, Absence::CatchingUp(_)));
            let is_extended =
                advances && since(self.epoch) - asked < limit + Nanos::from(EXTENSION).0;
            let is_enough = known.is_violated && since(self.epoch) - asked > BRIEFLY.0;
            if (is_late && !is_extended)
                || is_enough
                || absences.iter().all(|it| matches!(it, Absence::Dead(_)))
            {
                break absences;
            }
            if interrupted() {
                return Err(Error::interruption("interrupted"));
            }
            if !is_announced && since(self.epoch) - asked > BRIEFLY.0 {
                is_announced = true;
                self.say(&format!("waiting for all nodes to come back: {}", listed(&absences)));
            }
            poll::pause(STEP);
        };
        let (check, detail) = (CheckName::Rejoins, listed(&absences));
        let is_dead = absences.iter().any(|node| matches!(node, Absence::Dead(_)));
        let late = absences.iter().find_map(|node| match node {
            Absence::Late(source, _) => Some(*source),
            _ => None,
        });
        Ok(Rejoined(if is_dead {
            Checked::new(check, Outcome::Violated, detail).with_sources([Source::Status])
        } else if !has_recovered {
            Checked::not_made(check, "the cluster did not recover")
        } else if known.is_violated && !absences.is_empty() {
            Checked::not_made(check, format!("not waited for after a violation: {detail}"))
        } else if late.is_some() {
            let waited = since(self.epoch) - began;
            let sentence = format!("{detail}; raftq waited {:.1} s", Nanos(waited).as_secs_f64());
            let (outcome, detail) =
                weigh(sentence, waited, limit, &self.starved_since(cluster, began));
            Checked::new(check, outcome, detail).with_sources(late)
        } else {
            nodes.present(&absences)
        }))
    }
}

/// The read that shows whether a node has the last write, if the adapter has one.
fn last_write_source(adapter: &Adapter) -> Option<Source> {
    let is_promised = |promise: &Promise| *promise != Promise::Nothing;
    let reads = adapter.promises().get(&Operation::Read).is_some_and(is_promised);
    let local = adapter.has(Extra::LocalRead).then_some(Source::LocalRead);
    local.or(reads.then_some(Source::Read)).filter(|_| adapter.has_write())
}

fn listed(absences: &[Absence]) -> String {
    use Absence::{CatchingUp, Dead, Late, Unknown};
    let text = |(Dead(it) | Late(_, it) | CatchingUp(it) | Unknown(it)): &Absence| it.clone();
    absences.iter().map(text).collect::<Vec<_>>().join("; ")
}

impl Inspection<'_> {
    /// The result if no member is known to stay away. Each one has to be seen.
    fn present(&self, absences: &[Absence]) -> Checked {
        let members = (0..self.cluster.size()).filter(|&i| self.cluster.is_member(i)).count();
        let ledger = self.back.requiring(members as u64);
        if ledger.verdict() != CheckVerdict::Holds {
            let is_slow = absences.iter().any(|node| matches!(node, Absence::CatchingUp(_)));
            let hint = if is_slow { "; a longer `recovers_within` waits for it" } else { "" };
            return Checked::new(CheckName::Rejoins, ledger, listed(absences) + hint);
        }
        Checked::new(
            CheckName::Rejoins,
            ledger,
            format!("all members ({members}) follow one leader"),
        )
        .with_sources([Source::Status])
        .with_sources(last_write_source(self.cluster.adapter()).filter(|_| self.have_last_write))
    }

    /// The members that are not back. Unless the nodes are `asked`, only those without a process.
    fn absences(&mut self, asked: bool, is_late: bool) -> Vec<Absence> {
        let cluster = self.cluster;
        (self.back, self.have_last_write) = (Ledger::default(), true);
        let (mut running, mut all) = (Vec::new(), Vec::new());
        for node in (0..cluster.size()).filter(|&i| cluster.is_member(i)) {
            match cluster.state(node) {
                NodeState::Died(how) => {
                    all.push(Absence::Dead(format!("{} has exited ({how})", cluster.name(node))));
                }
                // Until then, its runtime may start it again.
                NodeState::Running if is_late && cluster.host().has_exited(node) => {
                    all.push(Absence::Dead(format!("{} has exited", cluster.name(node))));
                }
                NodeState::Running | NodeState::Paused | NodeState::Down => running.push(node),
            }
        }
        if !asked || running.is_empty() {
            return all;
        }
        self.is_written = self.is_written
            || !cluster.adapter().has_write()
            || running.iter().any(|&node| self.writes(node));
        if !self.is_written {
            all.push(Absence::Unknown("no node took a last write".into()));
            return all;
        }
        let leader = cluster.roles().leader().map(|(node, _)| node);
        for node in running {
            let absence = self.absence(node, leader);
            // Without local reads, only the wire shows that a node is behind.
            let lags = !cluster.adapter().has(Extra::LocalRead)
                && self.catch_up.wire.position(node).is_some();
            let is_behind = lags || matches!(absence, Some(Absence::Late(..)));
            if is_behind && self.catch_up.advances(cluster, &self.sessions, node) {
                all.push(Absence::CatchingUp(format!(
                    "{} is still catching up",
                    cluster.name(node)
                )));
            } else if lags && absence.is_none() && elapsed(self.since) < Duration::from(BRIEFLY) {
                all.push(Absence::Unknown(format!("{} may be behind", cluster.name(node))));
            } else if let Some(absence) = absence {
                all.push(absence);
            } else {
                self.back.record(Outcome::Passed);
            }
        }
        all
    }

    fn absence(&mut self, node: usize, leader: Option<usize>) -> Option<Absence> {
        let (roles, name) = (self.cluster.roles(), self.cluster.name(node));
        if roles.fresh(node).is_none() || roles.view(node).at < self.since {
            let has_status = roles.source() == Some(LeaderSource::Status);
            let what = if has_status { "report its status" } else { "respond" };
            let why = format!("{name} does not {what} ({})", roles.last_word(node));
            return Some(if self.writes(node) {
                Absence::Unknown(format!("{why}, although it takes writes"))
            } else {
                Absence::Late(Source::Status, why)
            });
        }
        let Some(leader) = leader else {
            let why =
                format!("{name} has no leader that reports its status, but a write succeeded");
            return Some(Absence::Unknown(why));
        };
        if !roles.follows(node, leader) {
            let (leader, reported) = (self.cluster.name(leader), roles.last_word(node));
            let why = format!("{name} does not follow {leader} ({reported})");
            // Some systems report a leader from a record that Raft itself does not keep.
            let is_connected = roles.fresh(node).is_some_and(|it| it.leads) && self.writes(node);
            return Some(if is_connected {
                Absence::Unknown(format!("{why}, although it takes writes"))
            } else {
                Absence::Late(Source::Status, why)
            });
        }
        let adapter = self.cluster.adapter();
        let source = last_write_source(adapter)?;
        let is_local = source == Source::LocalRead;
        match self.call(node, &Request::Read { key: KEY.into() }) {
            Some(Response::Value(Some(_))) => None,
            // Another replica may have answered.
            Some(Response::Value(None)) if !is_local && adapter.may_be_stale(Operation::Read) => {
                Some(Absence::Late(source, format!("a read through {name} misses the last write")))
            }
            Some(Response::Value(None)) => Some(Absence::Late(
                source,
                format!("{name} has not caught up: it is missing the last write"),
            )),
            _ if is_local => {
                Some(Absence::Late(source, format!("{name} does not answer local reads")))
            }
            // Followers may refuse ordinary reads, which then prove nothing.
            _ => {
                self.have_last_write = false;
                None
            }
        }
    }

    fn writes(&self, node: usize) -> bool {
        let write = Request::Write { key: KEY.into(), value: "1".into() };
        self.call(node, &write) == Some(Response::Done)
    }

    fn call(&self, node: usize, request: &Request) -> Option<Response> {
        (self.sessions)(node).ok()?.call(request, TIMEOUT).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use CheckVerdict::{Holds, NotMade, Violated};

    #[test]
    fn it_holds_only_if_the_data_of_each_node_was_seen() {
        for (seen, source, replicas, expected) in [
            (Outcome::Passed, Source::LocalRead, None, Holds),
            (Outcome::Passed, Source::Read, Some(Outcome::Passed), Holds),
            (Outcome::Passed, Source::Read, Some(Outcome::Unknown), NotMade),
            (Outcome::Passed, Source::Read, None, NotMade),
            (Outcome::Violated, Source::Read, Some(Outcome::Passed), Violated),
        ] {
            let rejoined =
                Rejoined(Checked::new(CheckName::Rejoins, seen, "").with_sources([source]));
            let replicas = replicas.map(|outcome| Checked::new(CheckName::Replicas, outcome, ""));
            assert_eq!(rejoined.checked(replicas.as_ref()).verdict(), expected, "{replicas:?}");
        }
    }
}
