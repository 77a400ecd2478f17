//! Explains why a cluster has not come up: a node has exited, or no leader was found.

use super::panics::NOTE;
use super::{Cluster, NodeState};
use crate::Error;
use crate::adapter::LeaderSource;
use crate::clock::now;
use std::time::Duration;

/// The exit status of a program that completed successfully, which a node should never do.
const SUCCESS: &str = "exit status: 0";

/// How a program is kept in the foreground.
const FOREGROUND: &str =
    "start it without `&`, and without an option such as --daemon, in `node` of the adapter";

/// What a node needs that moves a file into its data directory.
const OTHER_FILE_SYSTEM: &str = "; it may have renamed a temporary file into its data directory, \
    which raftq keeps on a file system of its own. Put such files there, too: \
    `env: { TMPDIR: '{{ node.data }}' }` in `node` of the adapter, or -Djava.io.tmpdir for a JVM";

/// Whether a log has the error `EXDEV`.
fn has_crossed_devices(log: &str) -> bool {
    log.to_lowercase().contains("cross-device link")
}

impl Cluster {
    /// The error for a node that has exited with the status `how` while a leader was awaited.
    pub(super) fn exited(&self, i: usize, how: &str) -> Error {
        let (name, tail) = (self.name(i), self.node(i).log_tail());
        let program = self.node(i).program().ok();
        let is_silent = tail.lines().all(|line| line.trim_start().starts_with(NOTE));
        let help = match program.and_then(|it| Some((self.adapter.too_old(&it)?, it.path))) {
            Some((why, path)) => format!("; {path}: {why}"),
            None if has_crossed_devices(&tail) => OTHER_FILE_SYSTEM.into(),
            None if how != SUCCESS => String::new(),
            None if is_silent => format!("; the program must stay in the foreground: {FOREGROUND}"),
            None => format!(
                ", which some programs also return after a failed start. If its log shows no \
                 failure, it may have gone into the background: {FOREGROUND}"
            ),
        };
        let panic = self.first_panic(i).map_or(String::new(), |it| format!("\n  {it}"));
        Error::new(format!("{name} exited by itself: {how}{help}; its log ends\n{tail}{panic}"))
    }

    /// Adds advice to the error of a first start in which only later nodes have failed.
    pub(super) fn with_advice_on_order(&self, mut error: Error) -> Error {
        let leads = |i| self.roles.fresh(i).is_some_and(|it| it.leads);
        let has_failed = |i| match self.state(i) {
            NodeState::Died(_) => true,
            _ => leads(0) && !self.roles.follows(i, 0),
        };
        if !error.is_interruption()
            && !has_crossed_devices(&error.message)
            && !self.adapter.first_starts_alone()
            && self.state(0) == NodeState::Running
            && (1..self.size()).any(has_failed)
        {
            error.message = format!(
                "{}\n  If nodes can join only when {} leads, set `first_starts_alone: true` in \
                 `node` of the adapter",
                error.message.trim_end(),
                self.name(0)
            );
        }
        error
    }

    /// Continues the error for a wait since `begun` that has reached its `limit`.
    pub(super) fn why_late(&self, begun: Duration, limit: Duration) -> String {
        const MORE: &str = "give the system more time by `start_within` in its adapter";
        let (obstacle, starved) = (self.obstacle(), self.host.within(begun, now()));
        if obstacle.is_none() && starved.is_notable() {
            return format!(", but {starved}; end other programs, or {MORE}");
        }
        let obstacle = obstacle.map_or(String::new(), |it| format!(": {it}"));
        if self.is_adopted || limit != self.adapter.start_within() {
            return obstacle;
        }
        format!("{obstacle}; if the nodes are only slow, {MORE}")
    }

    /// What keeps the nodes from following one leader, as far as raftq sees it.
    pub(super) fn obstacle(&self) -> Option<String> {
        let (roles, nodes) = (&self.roles, || 0..self.size());
        let claims = nodes().filter(|i| roles.fresh(*i).is_some_and(|it| it.leads));
        let claims: Vec<_> = claims.map(|i| self.name(i)).collect();
        nodes().find_map(|i| self.port_mismatch(i)).or_else(|| {
            let all_respond = nodes().all(|i| roles.fresh(i).is_some());
            match (roles.source().filter(|_| all_respond)?, &claims[..]) {
                (LeaderSource::Status, []) => None,
                (_, []) if self.adapter.has_write() => {
                    Some("no response to a write is `done` by its `answers`".into())
                }
                (_, [one]) if self.adapter.reports_followed() => {
                    Some(format!("{one} leads, but `status.leader` differs between the nodes"))
                }
                (LeaderSource::Status, [_, _, ..]) => Some(format!(
                    "{} all report that they lead, so `status.leads` or the system is wrong",
                    claims.join(", ")
                )),
                _ => None,
            }
        })
    }

    /// What has not happened, if the nodes do not follow one leader. A node is asked for its leader
    /// only after its steps and `prepare` have succeeded.
    pub(super) fn what_is_missing(&self) -> String {
        let running = (0..self.size()).filter(|i| self.state(*i) == NodeState::Running);
        let waiting = running.filter_map(|i| Some((self.adapter.awaited_step(i)?, self.name(i))));
        let waiting: Vec<_> = waiting.collect();
        let Some((what, _)) = waiting.first() else { return self.no_common_leader() };
        let names: Vec<_> = waiting.iter().filter(|it| it.0 == *what).map(|it| it.1).collect();
        format!("{what} of the adapter did not succeed through {}", names.join(", "))
    }

    fn no_common_leader(&self) -> String {
        let is_down =
            |i: &usize| self.state(*i) == NodeState::Running && self.roles.fresh(*i).is_none();
        let down: Vec<_> = (0..self.size()).filter(is_down).map(|i| self.name(i)).collect();
        match self.roles.leader().filter(|_| !down.is_empty()) {
            Some((leader, _)) => format!(
                "all members have to be up: {} leads, but {} reported no status",
                self.name(leader),
                down.join(", ")
            ),
            None => "no leader was found".to_owned(),
        }
    }
}
