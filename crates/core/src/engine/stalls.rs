//! Stalled connections, in which one direction delivers no more data, and resets.
//!
//! A stall begins at a sequence number. Data before it belongs to earlier messages and passes, even
//! if it is sent again. All data after it is dropped for good, but acknowledgements pass, so that
//! the other direction continues to work. A stall ends with its connection: a lost message stays
//! lost, whatever happens to the rule that dropped it. A kill stalls connections, too, and
//! all stalled connections are reset when the rules are lifted (`lost.rs`).
//!
//! A receiver accepts a RST only with the next sequence number that it expects (RFC 5961). So the
//! RST takes the place of the earliest segment that was not delivered, and held packets of its
//! direction are dropped.

use super::held::{COPIES, Held};
use super::{Engine, Facts, Outlet, Release, flows::FlowId};
use crate::time::Nanos;

/// Limit of resets whose held packets are not dropped yet; the loop drops them once a batch.
const ORPHANS_MAX: usize = 1_024;

/// A stalled direction of a flow.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Stall {
    generation: u32,
    /// The sequence number of the first lost byte.
    seq: u32,
    /// When it is to be reset.
    reset_at: Option<Nanos>,
    /// The rule that caused it, if the table still has one of that name.
    rule: Option<u16>,
    /// The sequence numbers at which the segment that began it starts and ends.
    first: u32,
    pub(super) end: u32,
    /// Whether it has lost data to a kill.
    by_kill: bool,
    pub(super) is_receiver_gone: bool,
    pub(super) awaits_reset: bool,
    /// Whether RSTs were sent. The stall stays, in case they had no effect.
    pub(super) is_reset: bool,
}

impl Stall {
    /// Whether it has lost more than a RST.
    pub(super) const fn has_data(self) -> bool {
        self.seq != self.end
    }

    /// The sequence numbers that the receiver may expect next, the most likely one first. Any
    /// segment may have been a retransmission of data that the receiver has.
    pub(super) fn expected(self) -> impl Iterator<Item = u32> {
        let others = [self.seq, self.end].into_iter().filter(move |seq| *seq != self.first);
        std::iter::once(self.first).chain(others)
    }
}

/// What happens to a packet in a stalled direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stalled {
    /// It passes: it has no data, or only data from before the stall.
    Passes,
    /// Its data is lost.
    Lost(Option<u16>),
    /// A RST with this sequence number is sent instead of it.
    Reset(u32, Option<u16>),
}

/// All stalls, by flow and direction, and the resets whose held packets the loop has to drop.
#[derive(Debug)]
pub(super) struct Stalls {
    places: Box<[Option<Stall>]>,
    count: u32,
    orphans: Vec<Orphans>,
}

/// The held packets of a direction that was reset.
#[derive(Clone, Copy, Debug)]
pub(super) struct Orphans {
    pub(super) flow: FlowId,
    pub(super) generation: u32,
    pub(super) direction: u8,
    /// The last of them, by order of arrival ([`Held::seq`]).
    pub(super) before: u64,
}

impl Stalls {
    pub(super) fn new(flows: usize) -> Self {
        let orphans = Vec::with_capacity(ORPHANS_MAX);
        Self { places: vec![None; flows * 2].into(), count: 0, orphans }
    }

    #[inline]
    pub(super) fn is_any(&self) -> bool {
        self.count > 0
    }

    /// Begins a stall with this packet. A direction that is already stalled stays as it is.
    #[inline(never)]
    pub(super) fn begin(&mut self, facts: &Facts, rule: Option<u16>, reset_at: Option<Nanos>) {
        let Some(at) = place(facts) else { return };
        let generation = facts.generation;
        if self.places[at].is_some_and(|stall| stall.generation == generation) {
            return;
        }
        self.count += u32::from(self.places[at].is_none());
        self.places[at] = Some(Stall {
            generation,
            seq: facts.seq,
            reset_at,
            rule,
            first: facts.seq,
            end: facts.behind,
            by_kill: false,
            is_receiver_gone: false,
            awaits_reset: false,
            is_reset: false,
        });
    }

    /// The same for data that is lost to a kill.
    pub(super) fn begin_loss(&mut self, facts: &Facts) -> Option<&mut Stall> {
        self.begin(facts, None, None);
        let stall = self.places[place(facts)?].as_mut()?;
        (stall.by_kill, stall.is_reset) = (true, false);
        if is_behind(stall.seq, facts.seq) {
            stall.seq = facts.seq;
        }
        Some(stall)
    }

    pub(super) fn get(&mut self, id: FlowId, direction: u8) -> Option<&mut Stall> {
        self.places[id.0 as usize * 2 + usize::from(direction)].as_mut()
    }

    /// Whether a packet has data that must not arrive.
    pub(super) fn loses(&self, facts: &Facts) -> bool {
        self.of(facts).is_some_and(|stall| facts.data && is_behind(facts.behind, stall.seq))
    }

    /// Whether a kill has stalled the direction of a packet.
    pub(super) fn is_by_kill(&self, facts: &Facts) -> bool {
        self.of(facts).is_some_and(|stall| stall.by_kill)
    }

    fn of(&self, facts: &Facts) -> Option<&Stall> {
        self.places[place(facts)?].as_ref().filter(|stall| stall.generation == facts.generation)
    }

    /// What happens to a packet; `waits` is whether others of its direction are held.
    pub(super) fn meet(&mut self, now: Nanos, facts: &Facts, waits: bool) -> Stalled {
        let Some(at) = place(facts) else { return Stalled::Passes };
        let Some(stall) = &mut self.places[at] else { return Stalled::Passes };
        if stall.generation != facts.generation {
            return Stalled::Passes;
        }
        let before = !is_behind(facts.behind, stall.seq);
        if facts.data && !before && is_behind(stall.seq, facts.seq) {
            // The segment also repeats data from before the stall: the lost data now begins with
            // it.
            stall.seq = facts.seq;
        }
        // Held packets may still be delivered, and the RST must not arrive before them.
        let due = stall.reset_at.is_some_and(|reset_at| reset_at <= now) && !waits;
        if due && facts.resettable && !(facts.data && before) {
            let (seq, rule) = (stall.seq, stall.rule);
            self.end(at);
            return Stalled::Reset(seq, rule);
        }
        if facts.data && !before { Stalled::Lost(stall.rule) } else { Stalled::Passes }
    }

    /// Records held packets whose connection was reset.
    pub(super) fn leave_behind(&mut self, orphans: Orphans) {
        if self.orphans.len() < ORPHANS_MAX {
            self.orphans.push(orphans);
        }
    }

    /// Ends the stall of a direction because of a RST; returns its first lost byte.
    fn take(&mut self, facts: &Facts) -> Option<u32> {
        let at = place(facts).filter(|_| self.count > 0)?;
        let stall = self.places[at].filter(|stall| stall.generation == facts.generation)?;
        self.end(at);
        Some(stall.seq)
    }

    /// Ends the stalls of a flow whose place another one takes.
    pub(super) fn forget(&mut self, id: FlowId) {
        if self.count > 0 {
            let first = id.0 as usize * 2;
            (first..first + 2).for_each(|at| self.end(at));
        }
    }

    /// Updates the rules' indexes for another table: `renumber` returns the new index of an old
    /// one.
    pub(super) fn renumber(&mut self, renumber: impl Fn(u16) -> Option<u16>) {
        if self.count > 0 {
            for stall in self.places.iter_mut().flatten() {
                stall.rule = stall.rule.and_then(&renumber);
            }
        }
    }

    fn end(&mut self, at: usize) {
        self.count -= u32::from(self.places[at].take().is_some());
    }
}

fn place(facts: &Facts) -> Option<usize> {
    facts.flow.map(|id| id.0 as usize * 2 + usize::from(facts.direction))
}

/// Whether one sequence number is after another, with wrap-around.
fn is_behind(seq: u32, other: u32) -> bool {
    seq.wrapping_sub(other).cast_signed() > 0
}

impl Engine {
    /// Returns the sequence number of a RST that replaces this packet. Held packets of its
    /// direction are dropped when the loop calls [`Engine::drop_orphans`].
    #[inline(never)]
    pub(super) fn reset(&mut self, facts: &Facts) -> u32 {
        let mut seq = facts.seq;
        if let Some(first) = self.stalls.take(facts).filter(|first| is_behind(seq, *first)) {
            seq = first;
        }
        let Some(flow) = facts.flow.filter(|_| !self.held.is_empty()) else { return seq };
        let (generation, direction) = (facts.generation, facts.direction);
        let mut any = false;
        for held in self.held.iter().filter(|held| is_of(held, flow, generation, direction)) {
            any = true;
            // The packet that a copy was made of may have been delivered.
            if held.token.queue != COPIES && is_behind(seq, held.facts.seq) {
                seq = held.facts.seq;
            }
        }
        if any && self.stalls.orphans.len() < ORPHANS_MAX {
            self.stalls.leave_behind(Orphans { flow, generation, direction, before: self.seq });
            // Later packets do not wait for them.
            self.flows.get_mut(flow).held[usize::from(direction)] = 0;
        }
        seq
    }

    /// Counts a connection into which a RST is sent, once.
    #[inline(never)]
    pub(super) fn count_reset(&mut self, flow: Option<FlowId>) {
        let counted = |id| std::mem::replace(&mut self.flows.get_mut(id).is_reset, true);
        if !flow.is_some_and(counted) {
            self.plan.counters.totals.resets.add(1);
        }
    }

    /// Whether packets are held whose direction was reset.
    #[inline]
    #[must_use]
    pub fn has_orphans(&self) -> bool {
        !self.stalls.orphans.is_empty()
    }

    /// Drops the held packets of directions that were reset. Call it before any held packet is
    /// released.
    pub fn drop_orphans(&mut self, out: &mut impl Outlet) {
        let (plan, orphans) = (&*self.plan, &mut self.stalls.orphans);
        if orphans.is_empty() {
            return;
        }
        let place = |o: &Orphans| (o.flow.0, o.generation, o.direction);
        orphans.sort_unstable_by_key(place);
        self.held.remove(out, |held, out| {
            let Facts { flow: Some(flow), generation, direction, .. } = held.facts else {
                return false;
            };
            let own = (flow.0, generation, direction);
            let first = orphans.partition_point(|o| place(o) < own);
            let of_it = orphans[first..].iter().take_while(|o| place(o) == own);
            let left_behind = of_it.into_iter().any(|o| held.seq <= o.before);
            if left_behind {
                let segments = u64::from(held.facts.segments);
                plan.counters.link(held.facts.link).dropped.add(segments);
                // Its flow has not counted it since the reset.
                out.leave(Release { drop: true, ..Release::of(held) });
            }
            left_behind
        });
        orphans.clear();
        self.renew_order();
        self.note_held();
    }
}

pub(super) fn is_of(held: &Held, flow: FlowId, generation: u32, direction: u8) -> bool {
    let facts = &held.facts;
    facts.flow == Some(flow) && facts.generation == generation && facts.direction == direction
}
