//! Identifies the host on which the rate of a bug is measured.

use sha2::{Digest as _, Sha256};
use std::fs::read_to_string;
use std::num::NonZero;

/// Changes with the machine, its kernel, and the CPUs that raftq may use. It reveals none of them.
pub(crate) fn id() -> String {
    let read = |path| read_to_string(path).unwrap_or_default();
    // Virtual machines and containers from one image may share a machine id.
    let cpus = read("/proc/cpuinfo");
    let model = cpus.lines().find(|it| it.starts_with("model name") || it.starts_with("CPU part"));
    let count = std::thread::available_parallelism().map_or(0, NonZero::get);
    let (machine, kernel) = (read("/etc/machine-id"), read("/proc/sys/kernel/osrelease"));
    let hash = Sha256::digest(format!("raftq {machine} {kernel} {model:?} {count}"));
    format!("sha256:{:08x}", u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]))
}
