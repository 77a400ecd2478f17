//! Whether a packet meets the `where` of a rule.

use super::Facts;
use super::flows::Flows;
use super::layout::Step;
use super::random::Draw;
use crate::rules::table::FlowAge;
use crate::time::Nanos;

/// Whether a packet meets a rule's `where`, except for its chance.
#[inline]
pub(super) fn matches(step: &Step, facts: &Facts, flows: &Flows, start: Nanos) -> bool {
    if step.proto.is_some_and(|proto| proto != facts.proto) {
        return false;
    }
    if step.port != 0 && step.port != facts.src_port && step.port != facts.dst_port {
        return false;
    }
    if step.special.is_some() && !step.is_for(facts) {
        return false;
    }
    let Some(age) = step.flow else { return true };
    let opened = facts.flow.and_then(|id| flows.get(id).opened);
    let new = opened.is_some_and(|opened| opened >= start + step.since);
    new == (age == FlowAge::New)
}

/// Draws a rule's chance for every wire segment; true if one of them is hit.
#[inline]
pub(super) fn chance(step: &Step, seed: u64, facts: &Facts, draw: Option<Draw>) -> bool {
    let (Some(share), Some(draw)) = (step.chance, draw) else { return true };
    (0..u32::from(facts.segments)).any(|i| {
        let draw = Draw { segment: draw.segment.wrapping_add(i), ..draw };
        draw.happens(seed, share)
    })
}
