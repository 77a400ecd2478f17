//! Tests that need root and measure times, or load all processors: `tools/test.sh` runs one module
//! after the other.

#![allow(dead_code, unreachable_pub, reason = "each group uses a part of the shared modules")]

#[path = "../api_lab/mod.rs"]
mod api_lab;
#[path = "../bulk_lab/mod.rs"]
mod bulk_lab;
#[path = "../death_lab/mod.rs"]
mod death_lab;
#[path = "../etcd_lab/mod.rs"]
mod etcd_lab;
#[path = "../live_lab/mod.rs"]
mod live_lab;
#[path = "../measure_lab/mod.rs"]
mod measure_lab;
#[path = "../queue_lab/mod.rs"]
mod queue_lab;
#[path = "../run_lab/mod.rs"]
mod run_lab;
#[path = "../switch_lab/mod.rs"]
mod switch_lab;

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
mod segments;
mod starved;
mod switch_bulk;
mod trigger;
mod verdict_loop;
mod weather;
