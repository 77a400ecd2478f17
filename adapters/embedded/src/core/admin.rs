//! Requests of the cluster's operator: adding and removing members, transferring leadership,
//! compacting the log.
//!
//! A membership change is an entry of the log, made by the crate's configuration changes. Only the
//! leader proposes it, one at a time. A new member votes from the start, and receives the earlier
//! entries as a snapshot.

use super::Core;
use crate::command::Op;
use crate::members::{Change, ChangeKind};
use crate::requests::{Admin, Outcome, Reply};
use protobuf::Message as _;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, Entry, Message, MessageType};
use raft::{StateRole, Storage as _};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// A leadership transfer in progress.
#[derive(Debug)]
pub(super) struct Transfer {
    to: u64,
    reply: Reply,
    deadline: Instant,
}

/// A transfer is given up after this many election timeouts: the crate allows one, and it takes a
/// moment until the next leader is known.
const TRANSFER_TIMEOUTS: u64 = 2;

impl Core {
    pub(super) fn admin(&mut self, admin: Admin, reply: Reply) {
        if admin != Admin::Compact && self.node.raft.state != StateRole::Leader {
            return reply.send(Outcome::NotLeader(self.leader_name()));
        }
        match admin {
            Admin::Add(name, address) => self.add(name, address, reply),
            Admin::Remove(name) => self.remove(&name, reply),
            Admin::Transfer(to) => self.transfer(to.as_deref(), reply),
            Admin::Compact => reply.send(match self.snapshot(0) {
                Ok(()) => Outcome::Json(json!({ "done": true, "snapshot": self.snapshot_index() })),
                Err(e) => Outcome::NotDone(format!("the snapshot could not be written: {e}")),
            }),
        }
    }

    fn add(&mut self, name: String, address: SocketAddr, reply: Reply) {
        let members = &self.machine.members;
        if let Some((id, member)) = members.find(&name) {
            return reply.send(if member.address == address {
                Outcome::Json(json!({ "done": true, "id": id }))
            } else {
                let at = member.address;
                Outcome::NotDone(format!("{name} is a member at {at}; remove it before"))
            });
        }
        if let Some((_, other)) = members.iter().find(|(_, member)| member.address == address) {
            return reply.send(Outcome::NotDone(format!("{} is already at {address}", other.name)));
        }
        let node = members.next_id();
        self.change(ConfChangeType::AddNode, node, ChangeKind::Add { node, name, address }, reply);
    }

    /// Answers a joining node that asks for its id. This node's state may be outdated, which is
    /// good enough for a refusal; an acceptance is agreed on by the cluster.
    pub(super) fn join(&mut self, name: String, directory: u64, reply: Reply) {
        match self.machine.members.refuses(&name, directory) {
            Some(why) => reply.send(Outcome::NotDone(why)),
            None => self.propose(Op::Claim { name, directory }, reply),
        }
    }

    fn remove(&mut self, name: &str, reply: Reply) {
        let members = &self.machine.members;
        match members.find(name) {
            None => reply.send(Outcome::Json(json!({ "done": true }))),
            Some(_) if members.ids().len() == 1 => {
                reply.send(Outcome::NotDone(format!("{name} is the last member")));
            }
            Some((node, _)) => {
                self.change(ConfChangeType::RemoveNode, node, ChangeKind::Remove { node }, reply);
            }
        }
    }

    fn change(&mut self, kind: ConfChangeType, node: u64, what: ChangeKind, reply: Reply) {
        // The crate would replace a second change with an empty entry.
        if self.node.raft.has_pending_conf() {
            let why = "another change of the members is in progress, or the leader is new";
            return reply.send(Outcome::NotDone(why.into()));
        }
        let id = self.command_id();
        let context = serde_json::to_vec(&Change { id, what }).expect("plain JSON");
        let mut single = ConfChangeSingle { node_id: node, ..ConfChangeSingle::default() };
        single.set_change_type(kind);
        let change = ConfChangeV2 {
            changes: vec![single].into(),
            context: context.into(),
            ..ConfChangeV2::default()
        };
        match self.node.propose_conf_change(Vec::new(), change) {
            Ok(()) => self.pending.proposed(id, reply, self.deadline()),
            Err(e) => {
                reply.send(Outcome::NotDone(format!("the leader cannot change members now: {e}")));
            }
        }
    }

    /// Applies a committed membership change.
    pub(super) fn apply_change(&mut self, entry: &Entry) {
        let Ok(change) = ConfChangeV2::parse_from_bytes(&entry.data) else {
            return log::error!("entry {} does not change the members", entry.index);
        };
        let Ok(Change { id, what }) = serde_json::from_slice(&change.context) else {
            return log::error!("entry {} does not say what it changes", entry.index);
        };
        if let ChangeKind::Remove { node } = what {
            self.bid_farewell(node, entry.index);
        }
        match self.node.apply_conf_change(&change) {
            Ok(voters) => self.node.mut_store().set_voters(voters),
            Err(e) => return log::error!("entry {} changes nothing: {e}", entry.index),
        }
        self.machine.members.apply(&what);
        log::info!("members are now {:?}", self.machine.members);
        self.meet_members();
        self.snapshot_due = true;
        if let Some(reply) = self.pending.applied(id) {
            reply.send(Outcome::Json(match what {
                ChangeKind::Add { node, .. } => json!({ "done": true, "id": node }),
                ChangeKind::Remove { .. } => json!({ "done": true }),
            }));
        }
    }

    /// Sends a removed member all entries that it misses, up to its removal. The crate no longer
    /// sends it anything, and without them it would ask for votes forever. A leader that is removed
    /// itself sends them to all others: a single remaining node would ask it for its vote forever.
    fn bid_farewell(&mut self, node: u64, removal: u64) {
        if self.node.raft.state != StateRole::Leader {
            return;
        }
        let others = self.node.raft.prs().iter().map(|(id, peer)| (*id, peer.matched));
        let meant = others.filter(|(id, _)| *id != self.id && (*id == node || node == self.id));
        for (to, matched) in meant.collect::<Vec<_>>() {
            let mut farewell = Message { from: self.id, to, ..Message::default() };
            farewell.set_msg_type(MessageType::MsgAppend);
            farewell.term = self.node.raft.term;
            (farewell.index, farewell.commit) = (matched, removal);
            let kept = self.node.store().kept().iter();
            let missed = kept.filter(|entry| (matched + 1..=removal).contains(&entry.index));
            farewell.entries = missed.cloned().collect();
            // If the log no longer has these entries, only a snapshot would help, and it is too
            // late to send one.
            if let Ok(term) = self.node.store().term(matched) {
                farewell.log_term = term;
                self.peers.send(farewell);
            }
        }
    }

    /// Opens connections to all members, and closes those to removed ones.
    pub(super) fn meet_members(&mut self) {
        let members = &self.machine.members;
        for (id, member) in members.iter() {
            self.peers.meet(id, member.address);
        }
        self.peers.part(|id| members.is_removed(id));
    }

    /// Whether this node was removed. If so, it takes no part in the cluster.
    pub(super) fn is_removed(&self) -> bool {
        self.machine.members.is_removed(self.id)
    }

    /// Whether a message is accepted. Messages to an id that this address had before are not, since
    /// the data of that id is gone. Nor are messages from a removed node.
    pub(super) fn is_accepted(&self, message: &Message) -> bool {
        message.to == self.id
            && !self.machine.members.is_removed(message.from)
            && !self.is_removed()
    }

    fn transfer(&mut self, to: Option<&str>, reply: Reply) {
        let id = match to {
            Some(name) => self.machine.members.find(name).map(|(id, _)| id),
            None => self.most_up_to_date(),
        };
        let Some(to) = id else {
            let why = to.map_or("there are no other members".to_owned(), |name| {
                format!("there is no member {name}")
            });
            return reply.send(Outcome::NotDone(why));
        };
        self.node.transfer_leader(to);
        let wait = Duration::from_millis(self.args.election_ms * TRANSFER_TIMEOUTS);
        self.transfers.push(Transfer { to, reply, deadline: crate::clock::now() + wait });
    }

    fn most_up_to_date(&self) -> Option<u64> {
        let others = self.node.raft.prs().iter().filter(|(id, _)| **id != self.id);
        others.max_by_key(|(_, peer)| (peer.recent_active, peer.matched)).map(|(id, _)| *id)
    }

    /// Answers the transfers that succeeded, that the crate gave up, or that took too long.
    pub(super) fn settle_transfers(&mut self, now: Instant) {
        let raft = &self.node.raft;
        let leads = raft.state == StateRole::Leader;
        let (leader, under_way) = (raft.leader_id, raft.lead_transferee);
        for Transfer { to, reply, deadline } in std::mem::take(&mut self.transfers) {
            if leader == to {
                let name = self.machine.members.name(to);
                reply.send(Outcome::Json(json!({ "done": true, "leader": name })));
            } else if now >= deadline || (leads && under_way != Some(to)) {
                // The other node may already have been asked to start an election, and may still
                // win it.
                reply.send(Outcome::TimedOut);
            } else {
                self.transfers.push(Transfer { to, reply, deadline });
            }
        }
    }

    fn leader_name(&self) -> Option<String> {
        self.machine.members.name(self.node.raft.leader_id).map(str::to_owned)
    }

    /// All members, as shown in the status.
    pub(super) fn members(&self) -> Vec<Value> {
        let voters = &self.node.store().voters().voters;
        let members = self.machine.members.iter();
        let show = |(id, member): (u64, &crate::members::Member)| {
            json!({
                "name": member.name,
                "id": id,
                "address": member.address,
                "voter": voters.contains(&id),
            })
        };
        members.map(show).collect()
    }
}
