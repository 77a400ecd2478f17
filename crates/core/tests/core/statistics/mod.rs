//! Compares randomness with its definitions: rates, bursts, distributions, correlation.
//!
//! Everything is seeded and hashed, so each test always has the same result. With any seed, a
//! correct implementation passes each threshold in all but one of 10,000 cases or fewer; each
//! threshold is explained. The errors that the tests detect show that the thresholds are narrow
//! enough.
//!
//! ```text
//! chain.rs       a slow solver for Markov chains: the expected values, and their precision
//! shapes.rs      the definitions of distributions; measure.rs  how far a sample is from them
//! loss.rs        the solver, and the defaults of both loss models; twins.rs: draw by draw
//! delays.rs      each distribution by its Kolmogorov-Smirnov distance
//! correlated.rs  what a correlation preserves and adds, and what netem's does
//! pinned.rs      a few draws of each kind, bit by bit
//! ```

pub(crate) mod chain;
mod correlated;
mod delays;
mod loss;
pub(crate) mod measure;
mod pinned;
pub(crate) mod shapes;
mod twins;

use measure::{SIGMAS, autocorrelation, critical, deviation, distance};
use raftq_core::engine::random::{Draw, rule_key};
use raftq_core::packet::LinkId;

/// The seed of all tests.
const SEED: u64 = 7;

/// The first draws of the second action of a rule, segment by segment.
fn draws(n: u32) -> impl Iterator<Item = Draw> {
    let first =
        Draw { rule: rule_key("statistics"), link: LinkId(5), connection: 3, segment: 0, part: 0 };
    (0..n).map(move |segment| Draw { segment, ..first }.of_action(2))
}

/// Converts a probability to a share of 2^32.
#[expect(clippy::cast_sign_loss, reason = "no probability is negative")]
fn share(p: f64) -> u64 {
    (p * 4_294_967_296.0).round() as u64
}
