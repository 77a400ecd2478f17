//! The kernel's own figures about missing CPU time.
//!
//! Pressure stall information (Documentation/accounting/psi.rst) counts the time in which at least
//! one thread waited for a CPU, for the host and, with cgroup v2, for a control group. Some
//! kernels are built without it, or need `psi=1` to count. Steal time (proc(5), `/proc/stat`) is
//! the time that a hypervisor gave to other virtual machines.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

/// The unit of `/proc/stat`: `USER_HZ`, which is 100 per second on every Linux platform of Rust.
const TICK: Duration = Duration::from_millis(10);

/// The mount points of cgroup v2: alone, or together with v1.
const GROUPS: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];

/// The values of counters that only increase.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Reading {
    /// Total time in which some thread of the host waited for a CPU.
    pub(super) host: Option<Duration>,
    /// The same for raftq's own control group, unless that is the root group.
    pub(super) group: Option<Duration>,
    /// Total time taken away by the hypervisor, over all CPUs.
    pub(super) stolen: Duration,
}

/// The files to read.
#[derive(Debug)]
pub(super) struct Sources {
    group: Option<PathBuf>,
}

impl Sources {
    pub(super) fn open() -> Self {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let file = |path: &str| {
            let files =
                GROUPS.iter().map(|root| PathBuf::from(format!("{root}{path}/cpu.pressure")));
            files.into_iter().find(|file| file.exists())
        };
        Self { group: group_of(&own).and_then(file) }
    }

    pub(super) fn read(&mut self) -> Reading {
        let text = |path: &str| fs::read_to_string(path).unwrap_or_default();
        let group = self.group.as_ref().and_then(|path| fs::read_to_string(path).ok());
        Reading {
            host: waited(&text("/proc/pressure/cpu")),
            group: group.as_deref().and_then(waited),
            stolen: stolen(&text("/proc/stat")),
        }
    }
}

/// The path of the cgroup v2 in `/proc/PID/cgroup`. `None` for the root group, which is the host.
fn group_of(text: &str) -> Option<&str> {
    text.lines().find_map(|line| line.strip_prefix("0::")).filter(|path| *path != "/")
}

/// The total in the line `some`, in microseconds.
fn waited(pressure: &str) -> Option<Duration> {
    let some = pressure.lines().find(|line| line.starts_with("some "))?;
    let total = some.split_whitespace().find_map(|field| field.strip_prefix("total="))?;
    total.parse().ok().map(Duration::from_micros)
}

/// The steal time, which is the eighth number of the line `cpu`.
fn stolen(stat: &str) -> Duration {
    let all = stat.lines().next().filter(|line| line.starts_with("cpu "));
    let ticks = all.and_then(|line| line.split_whitespace().nth(8)?.parse::<u32>().ok());
    TICK * ticks.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pressure_is_read_where_the_kernel_has_it() {
        let text = "some avg10=19.54 avg60=6.90 avg300=4.61 total=45979201\n\
                    full avg10=0.00 avg60=0.00 avg300=0.00 total=7\n";
        assert_eq!(waited(text), Some(Duration::from_micros(45_979_201)));
        assert_eq!(waited(""), None);
        assert_eq!(waited("some avg10=0.00"), None);
    }

    #[test]
    fn steal_time_is_the_eighth_number_of_the_first_line() {
        let text = "cpu  87376 4097 22072 38283 3612 0 249 573 0 0\ncpu0 1 2 3 4 5 6 7 8 9 10\n";
        assert_eq!(stolen(text), Duration::from_millis(5_730));
        assert_eq!(stolen("cpu  1 2 3 4\n"), Duration::ZERO);
        assert_eq!(stolen(""), Duration::ZERO);
    }

    #[test]
    fn the_root_control_group_is_the_host_itself() {
        let text = "4:memory:/jobs/7\n0::/user.slice/a b\n";
        assert_eq!(group_of(text), Some("/user.slice/a b"));
        assert_eq!(group_of("1:cpu:/jobs\n0::/\n"), None);
        assert_eq!(group_of("1:cpu:/jobs\n"), None);
    }
}
