//! Models of loss: Gilbert and Elliott's, and one with four states, as the kernel's `sch_netem.c`
//! steps them (`loss_gilb_ell`, `loss_4state`).
//!
//! Two differences are too small to measure: in the kernel a draw that equals a bound exactly
//! causes no transition, and loss in the bad state has one value of 2^32 less. A sum of shares over
//! 100 % overflows there; here [`Loss::excess`] reports it.
//!
//! The models ignore what TCP does after a loss: a segment that is sent again is another packet,
//! and steps the model again.

use super::{Draw, happens};
use crate::rules::table::Loss;

/// States of Gilbert and Elliott's model; every model begins with state 0.
const BAD: u64 = 1;
const GOOD: u64 = 0;

/// States of the model with four, one less than their number in netem's manual.
const ARRIVES: u64 = 0;
const ARRIVES_IN_BURST: u64 = 1;
const LOST_IN_BURST: u64 = 2;
const LOST_ALONE: u64 = 3;

/// Whether the next packet is lost. `state` is 0 before the first packet, and after a change of the
/// model; otherwise it is what the previous call left: for Gilbert and Elliott 0 (good) or 1 (bad),
/// for four states one less than their number in netem's manual.
///
/// Uses `draw` for the transition and, for Gilbert and Elliott, the next draw for the loss.
pub fn lost(model: &Loss, state: &mut u64, seed: u64, draw: Draw) -> bool {
    match *model {
        Loss::GilbertElliott { p, r, one_minus_h, one_minus_k } => {
            // The state changes for the next packet; the loss of this one depends on the state
            // before.
            let (change, to, loss) = match *state {
                BAD => (r, GOOD, one_minus_h),
                _ => (p, BAD, one_minus_k),
            };
            if draw.happens(seed, change) {
                *state = to;
            }
            draw.and(1).happens(seed, loss)
        }
        Loss::Markov { p13, p31, p32, p23, p14 } => {
            let bits = draw.bits(seed);
            // Here the new state decides: one draw chooses one of up to three transitions.
            *state = match *state {
                ARRIVES_IN_BURST if happens(bits, p23) => LOST_IN_BURST,
                ARRIVES_IN_BURST => ARRIVES_IN_BURST,
                LOST_IN_BURST if happens(bits, p32) => ARRIVES_IN_BURST,
                LOST_IN_BURST if happens(bits, p32.saturating_add(p31)) => ARRIVES,
                LOST_IN_BURST => LOST_IN_BURST,
                LOST_ALONE => ARRIVES,
                _ if happens(bits, p14) => LOST_ALONE,
                _ if happens(bits, p14.saturating_add(p13)) => LOST_IN_BURST,
                _ => ARRIVES,
            };
            matches!(*state, LOST_IN_BURST | LOST_ALONE)
        }
    }
}
