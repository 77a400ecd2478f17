//! Changes of the cluster itself: adds, removes and replaces members, transfers leadership and
//! forces snapshots, by the `admin` calls of an adapter.
//!
//! Repeating such a call is harmless, and its result is not checked. If its response is lost, it is
//! repeated until the time limit, possibly at a new leader.

use super::{Cluster, NodeState, STEP};
use crate::adapter::{Admin, Joining, ListedMember, Subject};
use crate::clock::{Deadline, pause, since, wait_for};
use crate::error::Context as _;
use crate::system::{Failure, Response};
use crate::{Error, Result};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The time limit of a change, including all attempts.
const DONE_MAX: Duration = Duration::from_secs(20);

/// The time limit of one attempt.
const CALL_MAX: Duration = Duration::from_secs(5);

/// The time limit of a request whose result does not matter.
const REQUEST_MAX: Duration = Duration::from_millis(100);

/// The pause between two attempts.
const AGAIN: Duration = Duration::from_millis(50);

/// How long a node may take to become leader after the call that transfers leadership was answered.
const LEADS_WITHIN: Duration = Duration::from_secs(2);

/// How long a new member is kept from starting while the others list different members. TCP needs
/// nearly that long after a cut of some seconds.
const KNOWN_WITHIN: Duration = Duration::from_secs(15);

/// The same while one of the others is paused. It may stay so, and would then not respond at all.
const PAUSE_MAX: Duration = Duration::from_secs(3);

/// The time limit of a request for the members.
const LIST_MAX: Duration = Duration::from_millis(500);

impl Cluster {
    /// The members that node `i` lists. Call it in the namespace of the clients.
    pub fn listed_by(&self, i: usize) -> Result<Vec<ListedMember>, String> {
        self.adapter.inspector(&self.places, i).map_err(|e| e.to_string())?.members(LIST_MAX)
    }

    /// Waits until the members know of a change, and returns whether they do. A new node may ask
    /// any of them whether it belongs to the cluster, and rightly exit if that one says no.
    pub(super) fn wait_until_known(&self) -> Result<bool> {
        if !self.adapter.lists_members() {
            return Ok(true);
        }
        let (deadline, for_paused) = (Deadline::after(KNOWN_WITHIN), Deadline::after(PAUSE_MAX));
        let is_known = || {
            let members = self.members();
            let running = members.iter().filter(|i| self.state(**i) == NodeState::Running);
            let lists: Vec<_> = running.filter_map(|i| self.listed_by(*i).ok()).collect();
            let is_within = |one: &[_], other: &[_]| one.iter().all(|it| other.contains(it));
            (for_paused.passed() || members.iter().all(|i| self.state(*i) != NodeState::Paused))
                && lists.iter().all(|one| lists.iter().all(|other| is_within(one, other)))
        };
        self.net.clients().inside(|| {
            while !is_known() {
                if self.has_given_up() || deadline.passed() {
                    return false;
                }
                pause(AGAIN);
            }
            true
        })
    }

    /// Whether node `i` belongs to the cluster.
    #[must_use]
    pub fn is_member(&self, i: usize) -> bool {
        self.membership[i].load(Ordering::SeqCst)
    }

    /// Expects nothing of a node of a running cluster that was down before the first fault.
    pub fn leave_out(&self, i: usize) {
        self.set_member(i, false);
    }

    fn set_member(&self, i: usize, is_member: bool) {
        self.membership[i].store(is_member, Ordering::SeqCst);
    }

    fn leave(&self, i: usize) -> Result<Option<String>> {
        self.set_member(i, false);
        self.node(i).leave()
    }

    /// The members of the cluster, in order.
    pub(super) fn members(&self) -> Vec<usize> {
        (0..self.size()).filter(|&i| self.is_member(i)).collect()
    }

    /// Removes a node from the cluster, and stops its process if it still runs.
    pub fn remove(&self, i: usize) -> Result<Option<String>> {
        if !self.is_member(i) {
            return Err(Error::new(format!("{} does not belong to the cluster", self.name(i))));
        }
        // From now on, the process may end by itself.
        self.node(i).leaving = true;
        let is_stopped = self.adapter.stops_before_removal() && self.node(i).runs();
        if is_stopped {
            self.stop(i)?;
        }
        let mut is_in_doubt = false;
        let removed = self.repeat(Admin::Remove, i, CALL_MAX, &mut || {
            is_in_doubt = true;
            Ok(())
        });
        if is_stopped && removed.is_err() {
            // It may still be a member, and then has to do its part.
            self.restart(i)?;
        }
        // A call without a result may take effect later. Then the node has to be restored.
        removed.inspect_err(|_| self.node(i).leaving = is_in_doubt)?;
        self.leave(i)
    }

    /// Adds a node that is not a member. It is started without data. Returns when all nodes follow
    /// the same leader.
    pub fn add(&self, i: usize) -> Result<()> {
        self.add_by(Admin::Add, i)
    }

    /// The same by this call, which may add it as a learner.
    pub fn add_by(&self, call: Admin, i: usize) -> Result<()> {
        if self.is_member(i) {
            return Err(Error::new(format!("{} already belongs to the cluster", self.name(i))));
        }
        self.wipe(i)?;
        let allowed = self.node(i).next_addition;
        while !allowed.passed() && !self.has_given_up() {
            pause(AGAIN.min(allowed.left()));
        }
        let has_started = std::cell::Cell::new(false);
        let mut start = || {
            if !has_started.replace(true) {
                self.node(i).joined = true;
                self.set_member(i, true);
                self.restart(i)?;
            }
            Ok(())
        };
        let added = if self.adapter.starts_before(call) {
            start().and_then(|()| self.administer(call, i))
        } else if self.members().len() == 1 {
            // A single member may need the new one to commit the change.
            self.repeat(call, i, REQUEST_MAX * 3, &mut start)
        } else {
            self.administer(call, i)
        };
        self.node(i).next_addition = Deadline::after(self.adapter.again_after(call));
        if let Err(error) = added {
            self.node(i).leaving = has_started.get();
            self.set_member(i, false);
            return Err(error);
        }
        self.node(i).note("added to the cluster")?;
        if !has_started.get() && !self.wait_until_known()? {
            self.node(i)
                .note("raftq has waited in vain for the others to list the same members")?;
        }
        start()?;
        let since = format!("the start of {}", self.name(i));
        self.wait_until_agreed(self.adapter.start_within(), &since)?;
        self.node(i).sync_after_start()?;
        self.node(i).begin_load()
    }

    /// Removes a node, deletes its data and adds it again, as when a lost machine is replaced.
    pub fn replace(&self, i: usize) -> Result<Option<String>> {
        let stopped = self.remove(i)?;
        self.add(i)?;
        Ok(stopped)
    }

    /// Transfers leadership to a node, and waits until it is the leader.
    pub fn transfer(&self, i: usize) -> Result<()> {
        let leads = || self.roles.leader().is_some_and(|(leader, _)| leader == i);
        let deadline = Deadline::after(DONE_MAX);
        while !leads() {
            self.administer(Admin::Transfer, i)?;
            let what = format!("{} to lead", self.name(i));
            let led = wait_for(&what, LEADS_WITHIN, STEP, || leads().then_some(()));
            if deadline.passed() || self.has_given_up() {
                return led;
            }
        }
        Ok(())
    }

    /// Restarts a node with the release to which the cluster is upgraded, or with the first one.
    pub fn upgrade(&self, i: usize, upgraded: bool) -> Result<Option<String>> {
        if !self.adapter.has_upgrade() {
            return Err(Error::new("`cluster` of the scenario has no `upgrade_to`"));
        }
        self.node(i).upgraded = upgraded;
        self.roll(i)
    }

    /// Makes a node take a snapshot and delete the log before it.
    pub fn compact(&self, i: usize) -> Result<()> {
        self.administer(Admin::Compact, i)
    }

    /// Makes a call about node `target` once, at the node `asked`, and describes its result. A
    /// removal may take effect at any later time, so [`Cluster::restore_members`] has to follow.
    /// The inner error says that the call has certainly had no effect.
    pub fn request(
        &self,
        what: Admin,
        target: usize,
        asked: usize,
    ) -> Result<Result<String, String>> {
        let call = format!("{} was asked for `{what}` of {}", self.name(asked), self.name(target));
        if what == Admin::Remove && self.adapter.stops_before_removal() {
            return Ok(Err("`via` does not work with the adapter's `stop_first`".into()));
        } else if what == Admin::Remove {
            let stays = |i: &usize| *i != target && !self.node(*i).leaving;
            let members = self.members();
            // A leader without a majority may be asked for anything, but this one may succeed.
            let is_able = members.iter().any(|i| self.node(*i).was_removed);
            if members.iter().filter(|i| stays(i)).count() <= usize::from(is_able) {
                let name = self.name(target);
                return Ok(Err(format!("{name} is not removed: too few would be left")));
            }
            self.node(target).leaving = true;
        }
        let member = self.roles.member(target);
        let subject = Subject { asked, target, member: member.as_deref() };
        let ask = || self.adapter.administer(what, &self.places, subject, REQUEST_MAX);
        Ok(match self.net.clients().inside(ask)?.context(|| call.clone())? {
            Ok(Response::Refused) => Err(format!("{call}: rejected")),
            Ok(_) => {
                self.node(target).was_removed |= what == Admin::Remove;
                Ok(format!("{call}: done"))
            }
            Err(Failure::NotDone(why)) => Err(format!("{call}: not done ({why})")),
            Err(Failure::Unknown(why)) => Ok(format!("{call}: unknown ({why})")),
        })
    }

    /// The members whose removal was requested.
    fn leaving(&self) -> Vec<usize> {
        self.members().into_iter().filter(|&i| self.node(i).leaving).collect()
    }

    /// Whether there are such members.
    #[must_use]
    pub fn has_leaving(&self) -> bool {
        !self.leaving().is_empty()
    }

    /// Replaces them. They are stopped only when `has_settled` has returned, since the others may
    /// need them to learn that the removal is committed.
    pub fn restore_members(&self, has_settled: impl Fn() -> Result<()>) -> Result<()> {
        let all = self.leaving();
        // Only after its removal is it certain who the members are. But not every system can grow
        // from a single member.
        let together = if self.members().len() > all.len() + 1 { all.len().max(1) } else { 1 };
        all.chunks(together).try_for_each(|leaving| {
            if self.adapter.stops_before_removal() {
                return leaving.iter().try_for_each(|&i| self.replace(i).map(drop));
            }
            leaving.iter().try_for_each(|&i| self.administer(Admin::Remove, i))?;
            has_settled()?;
            leaving.iter().try_for_each(|&i| self.leave(i).map(drop))?;
            leaving.iter().try_for_each(|&i| self.add(i))
        })
    }

    /// Lets them run on, but does not count on them: it is unknown whether they are members.
    pub fn give_up_leaving(&self) {
        self.leaving().into_iter().for_each(|i| self.set_member(i, false));
    }

    /// Repeats a call about node `target` until it succeeds.
    pub fn administer(&self, what: Admin, target: usize) -> Result<()> {
        self.repeat(what, target, CALL_MAX, &mut || Ok(()))
    }

    /// The same with this time limit for each attempt. Calls `in_doubt` after one without a result.
    fn repeat(
        &self,
        what: Admin,
        target: usize,
        limit: Duration,
        in_doubt: &mut dyn FnMut() -> Result<()>,
    ) -> Result<()> {
        let deadline = Deadline::after(DONE_MAX);
        let name = self.name(target);
        let mut last = "there is no leader to ask".to_owned();
        loop {
            if let Some(asked) = self.asked(what, target) {
                let member = self.roles.member(target);
                let subject = Subject { asked, target, member: member.as_deref() };
                let call = || self.adapter.administer(what, &self.places, subject, limit);
                let answer = self.net.clients().inside(call)?;
                let said = |why: &str| format!("{} answered: {why}", self.name(asked));
                last = match answer.context(|| format!("`{what}` of {name}"))? {
                    Ok(Response::Refused) => {
                        let why =
                            format!("`{what}` of {name} was rejected by {}", self.name(asked));
                        return Err(Error::new(why));
                    }
                    Ok(_) => return Ok(()),
                    Err(Failure::NotDone(why)) => said(&why),
                    Err(Failure::Unknown(why)) => in_doubt().map(|()| said(&why))?,
                };
            }
            if self.has_given_up() {
                return Err(Error::new(format!("gave up `{what}` of {name}; {last}")));
            }
            // Faults may end the node again and again, and each new process gets the whole time.
            let is_new = || since(self.node(target).started()) < DONE_MAX;
            if deadline.passed() && !(self.adapter.asks_target(what) && is_new()) {
                let why = format!("`{what}` of {name} was not done within {DONE_MAX:?}; {last}");
                return Err(Error::new(why));
            }
            pause(AGAIN);
        }
    }

    /// The node that receives the call, or `None` if that is the leader and there is none.
    fn asked(&self, what: Admin, target: usize) -> Option<usize> {
        if self.adapter.asks_target(what) {
            return Some(target);
        }
        self.roles.leader().map(|(leader, _)| leader)
    }

    /// The membership that node `i` should be started with.
    pub(super) fn joining(&self, i: usize) -> Joining {
        let members = self.members();
        let node = self.node(i);
        Joining { members, joined: node.joined, upgraded: node.upgraded }
    }
}
