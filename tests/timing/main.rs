//! Tests that need root and measure times, or load all CPUs. They run one after the other.

mod backlog;
mod bugs;
mod copies;
mod corrupt;
mod death;
mod delay;
mod jitter;
mod loss;
mod rate;
mod replay;
mod stall;
mod starved;
mod switch_bulk;
mod trigger;
mod verdict_loop;
mod weather;
