//! The check `rejoins`: at the end each member runs, follows the leader, and has caught up.

use super::catch_up::{CatchUp, EXTENSION};
use super::episodes::StepFindings;
use super::recovery::STEP;
use super::starved_host::weigh;
use super::{RunState, replicas, since};
use raftq_common::check::CheckName;
use raftq_common::clock::{interrupted, since as elapsed};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_harness::adapter::LeaderSource;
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
pub struct Rejoined {
    verdict: CheckVerdict,
    /// The nodes that are not back and why, or what was seen.
    detail: String,
    /// Whether each node's own data showed that it has caught up.
    sees_data: bool,
}

impl Rejoined {
    /// Whether all members are back, as far as the adapter can show the opposite.
    pub(super) fn has_all(&self) -> bool {
        self.verdict == CheckVerdict::Holds
    }

    pub(super) fn is_violated(&self) -> bool {
        self.verdict == CheckVerdict::Violated
    }

    /// The result of the check. Without local reads only `replicas` shows that all have caught up.
    pub(super) fn checked(&self, replicas: Option<&Checked>) -> Checked {
        let are_equal = replicas.is_some_and(|it| it.verdict == CheckVerdict::Holds);
        let (verdict, data) = match self.verdict {
            CheckVerdict::Holds if self.sees_data => (self.verdict, " and have the last write"),
            CheckVerdict::Holds if are_equal => (self.verdict, " and have the same data"),
            CheckVerdict::Holds => (
                CheckVerdict::NotMade,
                ", but without `local_read` raftq cannot see whether they have caught up",
            ),
            other => (other, ""),
        };
        Checked::new(CheckName::Rejoins, (verdict, format!("{}{data}", self.detail)))
    }
}

/// Why a member is not back.
enum Absence {
    /// It has exited, and nothing starts it again.
    Dead(String),
    /// It may still come back.
    Late(String),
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
        let sees_data = cluster.adapter().has(Extra::LocalRead);
        let has = |kind: fn(&Absence) -> bool| absences.iter().any(kind);
        let (verdict, detail) = if has(|it| matches!(it, Absence::Dead(_))) {
            (CheckVerdict::Violated, listed(&absences))
        } else if !has_recovered {
            (CheckVerdict::NotMade, "the cluster did not recover".into())
        } else if known.is_violated && !absences.is_empty() {
            (
                CheckVerdict::NotMade,
                format!("not waited for after a violation: {}", listed(&absences)),
            )
        } else if has(|it| matches!(it, Absence::Late(_))) {
            let waited = since(self.epoch) - began;
            let seconds = Nanos(waited).as_secs_f64();
            let sentence = format!("{}; raftq waited {seconds:.1} s", listed(&absences));
            weigh(sentence, waited, limit, &self.starved_since(cluster, began))
        } else if !absences.is_empty() {
            let is_slow = has(|it| matches!(it, Absence::CatchingUp(_)));
            let hint = if is_slow { "; a longer `recovers_within` waits for it" } else { "" };
            (CheckVerdict::Undecided, listed(&absences) + hint)
        } else {
            let members = (0..cluster.size()).filter(|&i| cluster.is_member(i)).count();
            (CheckVerdict::Holds, format!("all members ({members}) follow one leader"))
        };
        Ok(Rejoined { verdict, detail, sees_data })
    }
}

fn listed(absences: &[Absence]) -> String {
    use Absence::{CatchingUp, Dead, Late, Unknown};
    let text = |(Dead(it) | Late(it) | CatchingUp(it) | Unknown(it)): &Absence| it.clone();
    absences.iter().map(text).collect::<Vec<_>>().join("; ")
}

impl Inspection<'_> {
    /// The members that are not back. Unless the nodes are `asked`, only those without a process.
    fn absences(&mut self, asked: bool, is_late: bool) -> Vec<Absence> {
        let cluster = self.cluster;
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
            let is_behind = lags || matches!(absence, Some(Absence::Late(_)));
            if is_behind && self.catch_up.advances(cluster, &self.sessions, node) {
                all.push(Absence::CatchingUp(format!(
                    "{} is still catching up",
                    cluster.name(node)
                )));
            } else if lags && absence.is_none() && elapsed(self.since) < Duration::from(BRIEFLY) {
                all.push(Absence::Unknown(format!("{} may be behind", cluster.name(node))));
            } else {
                all.extend(absence);
            }
        }
        all
    }

    fn absence(&self, node: usize, leader: Option<usize>) -> Option<Absence> {
        let (roles, name) = (self.cluster.roles(), self.cluster.name(node));
        if roles.fresh(node).is_none() || roles.view(node).at < self.since {
            let has_status = roles.source() == Some(LeaderSource::Status);
            let what = if has_status { "report its status" } else { "respond" };
            let why = format!("{name} does not {what} ({})", roles.last_word(node));
            return Some(if self.writes(node) {
                Absence::Unknown(format!("{why}, although it takes writes"))
            } else {
                Absence::Late(why)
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
                Absence::Late(why)
            });
        }
        let adapter = self.cluster.adapter();
        let is_local = adapter.has(Extra::LocalRead);
        let is_promised = |promise: &Promise| *promise != Promise::Nothing;
        let reads = is_local || adapter.promises().get(&Operation::Read).is_some_and(is_promised);
        if !reads || !adapter.has_write() {
            return None;
        }
        match self.call(node, &Request::Read { key: KEY.into() }) {
            Some(Response::Value(Some(_))) => None,
            // Another replica may have answered.
            Some(Response::Value(None)) if !is_local && adapter.may_be_stale(Operation::Read) => {
                Some(Absence::Late(format!("a read through {name} misses the last write")))
            }
            Some(Response::Value(None)) => Some(Absence::Late(format!(
                "{name} has not caught up: it is missing the last write"
            ))),
            // Followers may refuse ordinary reads.
            _ => is_local.then(|| Absence::Late(format!("{name} does not answer local reads"))),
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
        for (seen, sees_data, replicas, expected) in [
            (Holds, true, None, Holds),
            (Holds, false, Some(Holds), Holds),
            (Holds, false, Some(NotMade), NotMade),
            (Holds, false, None, NotMade),
            (Violated, false, Some(Holds), Violated),
        ] {
            let rejoined = Rejoined { verdict: seen, detail: String::new(), sees_data };
            let replicas = replicas.map(|it| Checked::new(CheckName::Replicas, (it, "")));
            assert_eq!(rejoined.checked(replicas.as_ref()).verdict, expected, "{replicas:?}");
        }
    }
}
