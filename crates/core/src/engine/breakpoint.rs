//! Breakpoints: from the packet that a step waits for, no packet is judged until the next table is
//! in force. So the next step applies to that very packet, however late the main thread is. A rule
//! waits for the nodes of a group in the same way (`groups.rs`).
//!
//! The packets stay in the kernel. Their bytes are no longer at hand when they are judged, so they
//! are neither trimmed, damaged nor copied; TCP sends again what is dropped instead.

use super::groups::NeedsGroups;
use super::stalls::Stalls;
use super::{Changes, Decision, Engine, Facts, Full, Keep, Outlet, Release, Token, Verdict};
use crate::packet::LinkId;
use crate::time::Nanos;
use crate::wire::Message;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// In the place of the rule that holds a packet.
pub(super) const STOPPED: u16 = u16::MAX - 1;

/// The longest that packets wait for the next table. If the main thread is starved, so are the
/// nodes.
const STOP_MAX: Nanos = Nanos::from_secs(2);

/// Limits of the packets that wait, and of their messages. Further packets are dropped.
const PACKETS_MAX: usize = 2_048;
const MESSAGES_MAX: usize = 2_048;

/// A packet has reached a breakpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reached {
    /// The index of its rule.
    pub rule: u16,
    /// The link of the packet.
    pub link: LinkId,
    /// When, since the start of the rules' clock.
    pub at: Nanos,
    /// What the rule waits for, unless it is that of a step.
    #[serde(default)]
    pub needs: Option<NeedsGroups>,
}

#[derive(Clone, Debug)]
struct Stopped {
    token: Token,
    facts: Facts,
    messages: Range<usize>,
}

/// The packets that wait.
#[derive(Debug)]
pub(super) struct Stop {
    /// When they are judged at the latest; `None` if packets are judged as they come.
    pub(super) until: Option<Nanos>,
    unreported: Option<Reached>,
    /// The number of kills before the breakpoint.
    kills: u64,
    packets: Vec<Stopped>,
    messages: Vec<Message>,
    /// The messages of the packet that was stopped last, if there was room.
    last: Option<Range<usize>>,
}

impl Stop {
    pub(super) fn new() -> Self {
        let (packets, messages) =
            (Vec::with_capacity(PACKETS_MAX), Vec::with_capacity(MESSAGES_MAX));
        Self { until: None, unreported: None, kills: 0, packets, messages, last: None }
    }

    pub(super) fn begin(&mut self, now: Nanos, reached: Reached, kills: u64) {
        self.kills = kills;
        (self.until, self.unreported) = (Some(now + STOP_MAX), Some(reached));
    }

    pub(super) fn has_unreported(&self) -> bool {
        self.unreported.is_some()
    }

    /// The verdict for a packet that has to wait. [`Stop::keep`] has to follow.
    #[inline(never)]
    pub(super) fn verdict(&mut self, facts: Facts, messages: &[Message]) -> Decision {
        let (first, end) = (self.messages.len(), self.messages.len() + messages.len());
        self.last = (end <= MESSAGES_MAX && self.packets.len() < PACKETS_MAX).then(|| {
            self.messages.extend_from_slice(messages);
            first..end
        });
        let (arrived, due, own, by) = (Nanos::MAX, Nanos::MAX, Nanos::MAX, Some(STOPPED));
        let keep = Keep { facts, arrived, due, own, by, rule: None, trim: false, ordered: true };
        Decision { verdict: Verdict::Hold(keep), facts: Some(facts), ..Decision::foreign() }
    }

    pub(super) fn keep(&mut self, token: Token, facts: Facts) -> Result<(), Full> {
        let messages = self.last.take().ok_or(Full)?;
        self.packets.push(Stopped { token, facts, messages });
        Ok(())
    }

    /// Lets all packets pass that are not lost.
    pub(super) fn drain(&mut self, stalls: &Stalls, out: &mut impl Outlet) {
        for Stopped { token, facts, .. } in self.packets.drain(..) {
            out.leave(Release { drop: stalls.loses(&facts), ..Release::pass(token) });
        }
        self.messages.clear();
        self.until = None;
    }
}

impl Engine {
    /// Passes a breakpoint that was reached to `report`, once. If `report` returns false, it is
    /// reported again.
    #[inline]
    pub fn report_breakpoint(&mut self, report: impl FnOnce(Reached) -> bool) {
        self.stop.unreported.take_if(|reached| report(*reached));
    }

    /// Whether the step after the last breakpoint has killed a node.
    pub(super) fn has_killed_at_breakpoint(&self) -> bool {
        self.silence.kills > self.stop.kills
    }

    /// Judges the packets that have waited, until one of them reaches the next breakpoint.
    #[inline(never)]
    pub(super) fn go_on(&mut self, now: Nanos, start: Nanos, out: &mut impl Outlet) {
        self.stop.until = None;
        let messages = std::mem::take(&mut self.stop.messages);
        let mut done = 0;
        while let Some(Stopped { token, mut facts, messages: own }) =
            self.stop.packets.get(done).cloned()
        {
            facts.flow = facts.flow.filter(|&id| self.flows.same(id, facts.generation).is_some());
            // One message does not end two steps.
            let Some(decision) = self.judge(now, start, facts, &messages[own], done > 0) else {
                break;
            };
            self.carry_out(token, &facts, &decision, out);
            done += 1;
        }
        self.stop.packets.drain(..done);
        self.stop.messages = messages;
        if self.stop.packets.is_empty() {
            self.stop.messages.clear();
        }
    }

    fn carry_out(&mut self, token: Token, facts: &Facts, of: &Decision, out: &mut impl Outlet) {
        let drop = match of.verdict {
            Verdict::Accept => false,
            Verdict::Hold(keep) if !keep.trim => match self.hold(token, keep, Changes::default()) {
                Ok(()) => return,
                Err(Full) => true,
            },
            Verdict::Reset { seq } => {
                self.reset_end(facts, facts.direction, None);
                self.reset_end(facts, 1 - facts.direction, Some(seq));
                true
            }
            _ => true,
        };
        out.leave(Release { drop, link: Some(facts.link), rule: of.rule, ..Release::pass(token) });
    }
}
