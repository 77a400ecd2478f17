//! Finds containers by the control groups of their processes.
//!
//! Every runtime puts the 64-digit id of a container into the path of its control group, on
//! cgroup v1 and v2 alike:
//!
//! ```text
//! docker      /docker/ID             /system.slice/docker-ID.scope
//! podman      /libpod_parent/libpod-ID    /machine.slice/libpod-ID.scope/container
//! containerd  /kubepods/podUID/ID    /kubepods.slice/.../cri-containerd-ID.scope
//! CRI-O       /kubepods/podUID/crio-ID    /kubepods.slice/.../crio-ID.scope
//! ```
//!
//! `conmon`, which monitors each container of podman and CRI-O from outside, has a group with the
//! same id in it (`libpod-conmon-ID.scope`). It is no process of the container.

use raftq_common::process::{self, Stat};
use std::collections::BTreeSet;
use std::fs;

/// A process in a container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member {
    /// The container's full id.
    pub(super) id: String,
    /// When the process started, so that the first one of a container comes first.
    pub(super) start_time: u64,
    pub(super) pid: u32,
}

/// Several containers whose ids begin with the same digits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ambiguous(pub(super) usize);

/// Whether this may be the id of a container, or its first digits as runtimes print them.
#[must_use]
pub fn is_id(text: &str) -> bool {
    (12..=64).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_hexdigit())
}

/// Every process that is in a container.
pub(super) fn members() -> Vec<Member> {
    let member = |pid: u32| {
        let id = container_of(pid)?;
        let stat = Stat::of(pid).filter(|stat| !stat.is_ending())?;
        Some(Member { id, start_time: stat.start_time, pid })
    };
    process::all().filter_map(member).collect()
}

/// The id of the container that a process is in.
pub(super) fn container_of(pid: u32) -> Option<String> {
    let text = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    id_in(&text).map(str::to_owned)
}

/// The first process of the one container whose id begins with `id`.
pub(super) fn first_process(id: &str, members: &[Member]) -> Result<Option<u32>, Ambiguous> {
    let fits = members.iter().filter(|member| member.id.starts_with(id));
    let ids: BTreeSet<&str> = fits.clone().map(|member| member.id.as_str()).collect();
    match ids.len() {
        0 | 1 => Ok(fits.min().map(|member| member.pid)),
        n => Err(Ambiguous(n)),
    }
}

/// The id of the innermost container in the text of `/proc/PID/cgroup`: one line a hierarchy,
/// `number:controllers:path`.
fn id_in(text: &str) -> Option<&str> {
    let paths = || text.lines().filter_map(|line| line.splitn(3, ':').nth(2));
    if paths().any(|path| path.contains("conmon-")) {
        return None;
    }
    paths().find_map(|path| {
        let mut words = path.rsplit(|c: char| !c.is_ascii_hexdigit());
        words.find(|word| word.len() == 64)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "95f7deb498fd18496c5dfc3b83995f9bd59c59cca21146492d118b1a1bd2218f";
    const OUTER: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

    /// The text of `/proc/PID/cgroup` on hosts of each kind, with the id of the container as `ID`.
    const RECORDED: [(&str, &str); 14] = [
        ("docker, v2, systemd", "0::/system.slice/docker-ID.scope\n"),
        ("docker, v2, cgroupfs", "0::/docker/ID\n"),
        (
            "docker, v1",
            "12:pids:/docker/ID\n11:memory:/docker/ID\n1:name=systemd:/docker/ID\n\
             0::/system.slice/containerd.service\n",
        ),
        ("docker, v1, systemd by runc", "2:cpu,cpuacct:/system.slice:docker:ID\n0::/\n"),
        ("podman, v2", "0::/machine.slice/libpod-ID.scope/container\n"),
        (
            "podman, v2, rootless",
            "0::/user.slice/user-1000.slice/user@1000.service/user.slice/libpod-ID.scope\n",
        ),
        ("podman in a unit (quadlet)", "0::/system.slice/raft1.service/libpod-payload-ID\n"),
        ("podman, v1, cgroupfs", "9:name=systemd:/libpod_parent/libpod-ID\n8:pids:/\n0::/\n"),
        (
            "containerd in Kubernetes, v2",
            "0::/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-\
             pod2f1c8a3e_5d04_4f5e_9b7b_0c6a2d1e7f90.slice/cri-containerd-ID.scope\n",
        ),
        (
            "containerd in Kubernetes, v1",
            "4:memory:/kubepods/besteffort/pod2f1c8a3e-5d04-4f5e-9b7b-0c6a2d1e7f90/ID\n",
        ),
        (
            "CRI-O, v2",
            "0::/kubepods.slice/kubepods-pod2f1c8a3e_5d04_4f5e_9b7b_0c6a2d1e7f90.slice/\
             crio-ID.scope/container\n",
        ),
        ("CRI-O, v1", "3:pids:/kubepods/pod2f1c8a3e-5d04-4f5e-9b7b-0c6a2d1e7f90/crio-ID\n"),
        ("docker in docker", "0::/docker/OUTER/docker/ID\n"),
        ("seen from a control group namespace", "0::/../docker-ID.scope\n"),
    ];

    /// Processes that are outside containers.
    const BESIDE: [(&str, &str); 6] = [
        ("conmon of podman, v2", "0::/machine.slice/libpod-conmon-ID.scope\n"),
        ("conmon of podman, v1", "8:pids:/machine.slice/libpod-conmon-ID.scope\n7:cpu:/\n0::/\n"),
        ("conmon of podman, cgroupfs", "8:pids:/libpod_parent/conmon\n0::/libpod_parent/conmon\n"),
        (
            "conmon of CRI-O",
            "0::/kubepods.slice/kubepods-pod2f1c8a3e_5d04_4f5e_9b7b_0c6a2d1e7f90.slice/\
             crio-conmon-ID.scope\n",
        ),
        ("containerd-shim", "0::/system.slice/containerd.service\n"),
        ("a shell", "1:name=systemd:/user.slice/user-0.slice/session-1.scope\n0::/\n"),
    ];

    fn recorded(text: &str) -> String {
        text.replace("OUTER", OUTER).replace("ID", ID)
    }

    #[test]
    fn the_id_is_found_on_every_runtime_and_both_versions_of_cgroup() {
        for (what, text) in RECORDED {
            assert_eq!(id_in(&recorded(text)), Some(ID), "{what}");
        }
    }

    #[test]
    fn a_process_that_watches_over_a_container_is_not_in_it() {
        for (what, text) in BESIDE {
            assert_eq!(id_in(&recorded(text)), None, "{what}");
        }
    }

    #[test]
    fn the_oldest_process_represents_its_container() {
        let member = |id: &str, start_time, pid| Member { id: id.into(), start_time, pid };
        // Process ids are reused, so the oldest process may have the highest one.
        let all = [member(ID, 70, 12), member(ID, 50, 900), member(OUTER, 10, 5)];
        assert_eq!(first_process(&ID[..12], &all), Ok(Some(900)));
        assert_eq!(first_process("ffffffffffff", &all), Ok(None));
        let alike = [member("aaaaaaaaaaaa1", 1, 1), member("aaaaaaaaaaaa2", 1, 2)];
        assert_eq!(first_process("aaaaaaaaaaaa", &alike), Err(Ambiguous(2)));
    }

    #[test]
    fn names_are_no_ids() {
        assert!(is_id(ID) && is_id(&ID[..12]));
        assert!(!is_id("decade") && !is_id("raft1-with-a-long-name") && !is_id(&ID[..11]));
    }
}
