//! Regular checks that raftq still sees the cluster: the guardian runs, no peer packet bypasses the
//! rules, and messages can be read. A gap is reported at once, and the result is undecided then.

use super::CHECK_EVERY;
use super::active_rules::ActiveRules;
use super::context::Context;
use raftq_attach::fallback_ports::FallbackPorts;
use raftq_attach::gaps::Growth;
use raftq_attach::outcome::Circumstances;
use raftq_attach::peer_sockets::PeerSockets;
use raftq_attach::peer_traffic::PeerTraffic;
use raftq_attach::unlisted_members::UnlistedMembers;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_kernel::firewall::bypass_check::Gap;
use raftq_results::gap::Missing;
use std::io;

/// After this long a message was read from any cluster that is up: heartbeats come every second at
/// least.
const FIRST_MESSAGE_MAX: Nanos = Nanos::from_secs(5);

#[derive(Default)]
pub(super) struct PeriodicChecks {
    next: Nanos,
    growth: Growth,
    sockets: PeerSockets,
    /// When to look at the sockets again, on the rules' clock.
    sockets_at: Nanos,
    unlisted: UnlistedMembers,
    fallback: Option<FallbackPorts>,
    has_failed_to_list: bool,
    nodes_moved: bool,
    has_warned_of_no_messages: bool,
}

impl PeriodicChecks {
    pub(super) fn new(cx: &Context<'_>) -> Self {
        let growth = Growth::since(Nanos::ZERO.seconds_since(cx.attached.lead));
        Self { growth, ..Self::default() }
    }

    /// `due` is when the main thread is needed for a fault.
    pub(super) fn run_if_due(
        &mut self,
        cx: &mut Context<'_>,
        rules: &ActiveRules<'_>,
        now: Nanos,
        due: Option<Nanos>,
    ) -> Result<(), Error> {
        if now < self.next {
            return Ok(());
        }
        self.next = now + CHECK_EVERY;
        if cx.attached.keep_guarded()? {
            cx.warn("the guardian process was gone, and was replaced".into());
        }
        if cx.t() >= self.sockets_at {
            self.look_at_sockets(cx);
        }
        self.look_for_gaps(cx, due);
        if cx.t() >= FIRST_MESSAGE_MAX {
            self.warn_of_no_messages(cx, rules);
        }
        Ok(())
    }

    /// Does all checks at the end of the run.
    pub(super) fn run_last(
        &mut self,
        cx: &mut Context<'_>,
        rules: &ActiveRules<'_>,
        is_interrupted: bool,
    ) {
        self.look_at_sockets(cx);
        let seconds = cx.t().as_secs_f64();
        cx.add_gaps(self.unlisted.gaps(seconds));
        match self.fallback.as_ref().map_or(Ok(None), |it| it.gap(&cx.attached, seconds)) {
            Ok(gap) => cx.add_gaps(gap),
            Err(e) => self.warn_of_unlisted_sockets(cx, &e),
        }
        self.look_for_gaps(cx, None);
        if !is_interrupted || cx.t() >= FIRST_MESSAGE_MAX {
            self.warn_of_no_messages(cx, rules);
        }
    }

    pub(super) fn add_to(self, result: &mut Circumstances) {
        (result.growth, result.sockets) = (self.growth, self.sockets);
    }

    /// Looks at the sockets of the nodes while they still run, less and less often.
    fn look_at_sockets(&mut self, cx: &mut Context<'_>) {
        self.sockets_at = cx.t() + cx.t();
        self.sockets.look(&cx.attached, &PeerTraffic::of(&cx.attached).unused_ports());
        // An experiment knows all members.
        if cx.run.beside.is_some() || cx.run.options.observes {
            return;
        }
        if let Err(e) = self.unlisted.look(&cx.attached) {
            self.warn_of_unlisted_sockets(cx, &e);
        }
        if self.fallback.is_none() && cx.run.controller.is_none() {
            match FallbackPorts::at_start(&cx.attached) {
                Ok(ports) => self.fallback = Some(ports),
                Err(e) => self.warn_of_unlisted_sockets(cx, &e),
            }
        }
    }

    fn warn_of_unlisted_sockets(&mut self, cx: &mut Context<'_>, why: &io::Error) {
        if !std::mem::replace(&mut self.has_failed_to_list, true) {
            let cause = format!(
                "cannot list the sockets of the nodes ({why}), so a further member or a connection \
                 around a fault would not be noticed; see `raftq doctor`, or set \
                 `cluster.optional` to `any`"
            );
            cx.warn_of_gap(Missing::Node, cause);
        }
    }

    /// Warns once if rules need messages and none was read: often the addresses are those for
    /// clients, or the traffic is encrypted.
    fn warn_of_no_messages(&mut self, cx: &mut Context<'_>, rules: &ActiveRules<'_>) {
        let (table, nemesis) = (&cx.attached.table, &rules.nemesis);
        let Some(protocol) = table.protocol else { return };
        let waits = rules.controller.waits_for_leader() && !nemesis.can_ask();
        let is_missed = (table.needs_messages() || waits) && cx.has_no_messages();
        if !is_missed || std::mem::replace(&mut self.has_warned_of_no_messages, true) {
            return;
        }
        let at = table.nodes.first().and_then(|node| node.endpoints.first());
        let at = at.map_or(String::new(), |at| format!(", such as {}", at.socket_addr()));
        cx.warn(format!(
            "no Raft message of {} was seen at the addresses in `cluster.nodes`{at}: use the ports \
             at which the nodes reach each other, not those for clients; TLS needs --read-tls, or \
             `peer_tls` in the adapter",
            protocol.name,
        ));
    }

    /// Looks for changes of raftq's rules by other programs, and for nodes that have moved.
    fn look_for_gaps(&mut self, cx: &mut Context<'_>, due: Option<Nanos>) {
        let gaps = cx.attached.gaps(due);
        let removed = gaps.iter().filter(|(_, gap)| *gap == Gap::Removed);
        let removed: Vec<&str> = removed.map(|(place, _)| place.as_str()).collect();
        let mut found = Vec::new();
        if !removed.is_empty() {
            found.push(format!(
                "raftq's iptables rules were found removed or changed by another program ({}): \
                 packets pass unseen",
                removed.join(", ")
            ));
        }
        found.extend(gaps.iter().filter_map(|(place, gap)| sentence(place, gap)));
        if !self.nodes_moved {
            let moved = cx.attached.moved_nodes();
            self.nodes_moved = !moved.is_empty();
            if self.nodes_moved {
                found.push(format!(
                    "nodes were found in another namespace than before, or in none ({}): their \
                     packets pass unseen; attach again",
                    moved.join(", ")
                ));
            }
        }
        let seconds = cx.t().as_secs_f64();
        for what in found {
            cx.passed_unseen(format!("{seconds:.1} s after the start {what}"));
        }
        let (losses, copies) = (cx.attached.losses(), cx.attached.arrived());
        self.growth.read(seconds, &cx.attached.counters, losses, copies.as_deref());
    }
}

fn sentence(place: &str, gap: &Gap) -> Option<String> {
    Some(match gap {
        // The caller names all such places in one sentence.
        Gap::Removed => return None,
        Gap::Unbridged(why) => format!(
            "bridges in {place} hide their packets from iptables ({why}): packets pass unseen"
        ),
        Gap::Unread(why) => format!(
            "cannot read the iptables rules in {place} any more ({why}): packets may pass unseen"
        ),
        Gap::Taken { rule, is_new: true, .. } => format!(
            "another program's rule `{rule}` was found before raftq's in {place}: packets that it \
             takes pass unseen; remove it, or make it more specific"
        ),
        Gap::Taken { rule, packets, .. } => format!(
            "the rule `{rule}`, which comes before raftq's in {place}, had taken {packets} \
             packets: those of peers passed unseen; make it more specific"
        ),
    })
}
