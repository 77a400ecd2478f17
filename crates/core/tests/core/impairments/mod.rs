//! Tests each impairment against its definition, through the whole engine: compiles rules as
//! written in files, and judges, holds and releases the packets of several connections one by one.
//!
//! `crates/core/tests/core/statistics/` tests the dice alone, with more precision. These tests
//! check that the engine uses them correctly: the right draw for each packet, the right state for
//! each connection, and the right delay or loss as the result. Thresholds are those of
//! `crates/core/tests/core/statistics/`: with any seed, a correct implementation passes in all but
//! one of 10,000 cases.
//!
//! ```text
//! loss.rs        rates, runs, correlation, models, packets of several segments
//! delays.rs      distributions and correlation, with and without the order of a connection
//! changes.rs     copies, damage, reordering
//! turns.rs       bottlenecks and slots
//! independent.rs independence of connections, links and rules; repeatability
//! twins.rs       naive twins of the impairments with state, compared packet by packet
//! ```

mod changes;
mod delays;
mod independent;
mod loss;
mod turns;
mod twins;

use crate::statistics::{chain, measure, shapes};

use measure::{SIGMAS, autocorrelation, deviation};
use raftq_common::time::Nanos;
use raftq_testkit_core::engine::lab::{End, Fate, Lab, Packet, udp};

/// The number of connections, and of the packets of each.
const CONNECTIONS: usize = 4;
const EACH: usize = 25_000;

const fn ms(n: u64) -> Nanos {
    Nanos::from_millis(n)
}

/// Sends packets from n1 to n2, on each connection in turn. Returns what happened to the packets of
/// each connection.
fn play(rule: &str, apart: Nanos) -> Vec<Vec<Fate>> {
    played(&mut Lab::of(rule), apart)
}

fn played(lab: &mut Lab, apart: Nanos) -> Vec<Vec<Fate>> {
    let packets: Vec<Packet> =
        (0..CONNECTIONS as u16).map(|i| udp((1, 40_000 + i), 2, 100)).collect();
    for i in 0..EACH as u64 {
        for packet in &packets {
            lab.send(Nanos(apart.0 * i), packet);
        }
    }
    lab.run_until(lab.now + Nanos::from_secs(10));
    let of = |connection| lab.fates.iter().skip(connection).step_by(CONNECTIONS).cloned();
    (0..CONNECTIONS).map(|connection| of(connection).collect()).collect()
}

fn dropped(fates: &[Fate]) -> Vec<bool> {
    fates.iter().map(|fate| fate.end == End::Dropped).collect()
}

fn numbers(hits: &[bool]) -> Vec<f64> {
    hits.iter().map(|hit| f64::from(u8::from(*hit))).collect()
}

/// Checks the share of hits, and that outcomes at a distance of `lag` correlate by `rho^lag`.
fn assert_chance(what: &str, hits: &[bool], p: f64, rho: f64) {
    let n = hits.len() as f64;
    let found = hits.iter().filter(|hit| **hit).count() as f64 / n;
    // The variance of a mean whose terms correlate by rho^k: with all covariances it is (1 + rho) /
    // (1 - rho) times that of independent terms.
    let off = SIGMAS * (p * (1.0 - p) * (1.0 + rho) / (1.0 - rho) / n).sqrt();
    assert!((found - p).abs() < off, "{what}: {found}, {p} +- {off}");
    // The fourth moment of a standardised Bernoulli value.
    let kurtosis = (1.0 - 3.0 * p * (1.0 - p)) / (p * (1.0 - p));
    assert_falls(what, &numbers(hits), rho, kurtosis);
}

fn assert_falls(what: &str, values: &[f64], rho: f64, kurtosis: f64) {
    let n = values.len() as f64;
    let mut wanted = 1.0;
    for lag in 1..=3 {
        wanted *= rho;
        let found = autocorrelation(values, lag);
        let off = SIGMAS * deviation(n, kurtosis, rho, lag);
        assert!((found - wanted).abs() < off, "{what}, lag {lag}: {found}, {wanted} +- {off}");
    }
}
