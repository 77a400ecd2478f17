//! Tests that need root and measure times, or load all CPUs. They run one after the other.

mod backlog;
mod bugs;
mod copies;
mod corrupt;
mod death;
mod delay;
mod jitter;
mod liveness;
mod loss;
mod rate;
mod replay;
mod slow_system;
mod stall;
mod starved;
mod switch;
mod switch_bulk;
mod times;
mod trigger;
mod verdict_loop;
mod weather;
