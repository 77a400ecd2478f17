//! Followers that fetch: each response has the last entry of its sender, and the leader compares.

use super::parts::{Bug, Packet, Role};
use super::world::World;
use raftq_core::wire::{Invariant, Kind, Message};

impl World {
    /// A follower takes what its leader sends, and fetches again.
    pub(super) fn fetch(&mut self, leader: usize, node: usize, packet: &Packet) {
        let Packet { message, entries, .. } = packet;
        let accepts_old = self.has(Bug::AcceptOldLeader) && !entries.is_empty();
        let me = &mut self.nodes[node];
        let (is_old, continues) =
            (message.term < Some(me.term), message.previous == Some(me.last()));
        if is_old && !(accepts_old && continues && me.role != Role::Leader) {
            return;
        }
        me.role = Role::Follower;
        if continues && message.kind == Kind::Append {
            me.log.extend(entries);
            me.commit = me.commit.max(message.commit.unwrap_or(0).min(me.last().index));
        } else if continues {
            me.log.pop();
        }
        let fetch = Message {
            term: Some(me.term),
            previous: Some(me.last()),
            index: Some(me.last().index),
            granted: Some(true),
            ..Message::new(Kind::AppendResponse)
        };
        let illegal = is_old.then_some(Invariant::AcceptsLeader);
        self.put(node, leader, Packet { illegal, ..Packet::of(fetch, fetch) });
    }

    /// A leader continues the log of a follower, or orders it to remove its last entry.
    pub(super) fn serve_fetch(&mut self, follower: usize, node: usize, fetch: &Message) {
        let (me, last) = (&mut self.nodes[node], fetch.previous.expect("a fetch has it"));
        if me.role != Role::Leader || fetch.term != Some(me.term) {
            return;
        }
        if me.at(last.index) != last {
            let shown =
                Message { term: fetch.term, granted: Some(false), ..Message::new(Kind::Heartbeat) };
            return self.put(
                node,
                follower,
                Packet::of(Message { previous: Some(last), ..shown }, shown),
            );
        }
        me.matched[follower] = me.matched[follower].max(last.index);
        me.next[follower] = last.index + 1;
        let is_behind = last != me.last();
        self.advance(node);
        if is_behind {
            self.send_entries(node, follower);
        }
    }
}
