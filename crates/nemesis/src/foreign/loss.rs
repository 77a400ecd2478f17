//! What would be lost for good if a node ended: its container, its unit, or its data.
//!
//! raftq does not know where a system keeps its data. It looks at the files that the node has open
//! for writing, and at the mounts of its container (proc(5): `fd`, `mountinfo`).

use super::runtimes::running;
use super::site::Site;
use super::units;
use raftq_common::mounts;
use raftq_common::text::shown;
use raftq_core::rules::table::Node;
use raftq_discover::kubernetes;
use raftq_kernel::net::container::{Container, Runtime};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// Mounts below these belong to the runtime.
const SYSTEM: [&str; 4] = ["/proc", "/sys", "/dev", "/etc"];

/// Directories whose files are usually no data.
const SCRATCH: [&str; 5] = ["/tmp", "/var/tmp", "/run", "/var/run", "/dev/shm"];

const NO_VOLUME: &str = "its pod has no volume for its data";

/// A writable mount of a container.
struct Mount {
    at: PathBuf,
    /// Where its files are, if they end with the container.
    volatile: Option<&'static str>,
}

/// What a node of this host would lose.
pub(super) fn here(site: &Site, node: usize) -> Option<String> {
    let mut pids = site.pids(node);
    if let Some(unit) = units::of(site, node).transpose() {
        let written: Vec<PathBuf> = pids.into_iter().flat_map(written_files).collect();
        return unit.map_or_else(Some, |unit| units::loss(&unit, &written));
    }
    let container = pids.first().and_then(|pid| container_of(*pid));
    let container = container.or_else(|| running(&site.nodes[node]))?;
    if container.is_removed_at_exit {
        return Some(format!("its container {} is removed when it ends (--rm)", container.name));
    }
    let is_pod = container.runtime == Runtime::Kubernetes;
    // The first process of a pod is only a placeholder.
    pids.extend((!is_pod).then_some(container.pid));
    let (process, mounts) = (format!("/proc/{}", pids.first()?), mounts::of(*pids.first()?)?);
    let written: Vec<PathBuf> = pids.into_iter().flat_map(written_files).collect();
    let has_files = |at: &Path| {
        let entries = fs::read_dir(format!("{process}/root{}", at.display()));
        entries.is_ok_and(|mut entries| entries.next().is_some())
    };
    of_data(mounts, is_pod, &written, has_files)
}

/// What the manifest of a pod shows, if the API can be asked for it.
pub(super) fn by_manifest(node: &Node) -> Option<String> {
    let (namespace, name) = node.container()?.split_once('/')?;
    if running(node).is_some_and(|it| it.runtime != Runtime::Kubernetes) {
        return None;
    }
    let pod = kubernetes::request("get", &format!("/api/v1/namespaces/{namespace}/pods/{name}"));
    of_pod(pod.ok()?.get("spec")?)
}

fn of_pod(spec: &Value) -> Option<String> {
    if let Some(policy) = spec["restartPolicy"].as_str().filter(|it| *it != "Always") {
        return Some(format!("its pod has `restartPolicy: {}`", shown(policy)));
    }
    let is_read_only = |volume: &Value| {
        ["projected", "secret", "configMap", "downwardAPI"]
            .iter()
            .any(|it| volume.get(it).is_some())
    };
    spec["volumes"].as_array().into_iter().flatten().all(is_read_only).then(|| NO_VOLUME.into())
}

fn container_of(pid: u32) -> Option<Container> {
    let namespace = |pid: u32, kind: &str| fs::read_link(format!("/proc/{pid}/ns/{kind}")).ok();
    Container::all().into_iter().find(|one| {
        let is_pod = one.runtime == Runtime::Kubernetes && one.has_own_network();
        let kind = if is_pod { "net" } else { "mnt" };
        namespace(pid, kind).is_some_and(|own| Some(own) == namespace(one.pid, kind))
    })
}

/// The files that a process has open for writing, except its output and files for locking.
fn written_files(pid: u32) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten().filter_map(|fd| {
        let number: u32 = fd.file_name().to_str()?.parse().ok()?;
        // The mode of the link shows how the file was opened.
        let is_written = number > 2 && fd.metadata().ok()?.mode() & 0o200 != 0;
        let (file, path) = (fs::metadata(fd.path()).ok()?, fs::read_link(fd.path()).ok()?);
        let is_lock = path.extension().is_some_and(|it| it == "pid" || it == "lock");
        let is_data =
            file.is_file() && file.nlink() > 0 && !is_lock && !path.starts_with("/var/log");
        (is_written && is_data).then_some(path)
    })
}

fn of_data(
    mounts: Vec<mounts::Mount>,
    is_pod: bool,
    written: &[PathBuf],
    has_files: impl Fn(&Path) -> bool,
) -> Option<String> {
    let mounts: Vec<Mount> = mounts.into_iter().filter_map(|it| writable(it, is_pod)).collect();
    let lost = |path: &Path, mount: &Mount| {
        Some(format!("its data in {} is {}", shown(&path.to_string_lossy()), mount.volatile?))
    };
    let of_file = |file: &PathBuf| {
        let above = mounts.iter().filter(|mount| file.starts_with(&mount.at));
        lost(file.parent()?, above.max_by_key(|mount| mount.at.as_os_str().len())?)
    };
    // A system may close its files after each write.
    let may_have_data = |mount: &&Mount| {
        let is_scratch = SCRATCH.iter().any(|it| mount.at == Path::new(it));
        let is_system =
            mount.at.parent().is_none() || SYSTEM.iter().any(|it| mount.at.starts_with(it));
        (if is_scratch { written.is_empty() } else { !is_system }) && has_files(&mount.at)
    };
    let used: Vec<&Mount> = mounts.iter().filter(may_have_data).collect();
    let open = written.iter().find_map(of_file);
    open.or_else(|| used.iter().find_map(|mount| lost(&mount.at, mount)))
        .or_else(|| (is_pod && written.is_empty() && used.is_empty()).then(|| NO_VOLUME.into()))
}

fn writable(mount: mounts::Mount, is_pod: bool) -> Option<Mount> {
    let (root, at) = (mount.root.to_string_lossy(), mount.at);
    // A directory of the host's own tmpfs has another root, and outlasts the container.
    let volatile = if root == "/" && matches!(mount.kind.as_str(), "tmpfs" | "ramfs") {
        Some("in memory (tmpfs)")
    } else {
        // containerd makes the volumes of an image for each container.
        (is_pod && (at == Path::new("/") || root.contains(".cri/containers/")))
            .then_some("on no volume of its pod")
    };
    mount.is_writable.then_some(Mount { at, volatile })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn data_is_lost_where_its_mount_ends_with_the_container() {
        let (tmpfs, volume) = ("/ /data rw - tmpfs", "/volumes/a /data rw - ext4");
        for (mount, is_pod, file, is_lost) in [
            (tmpfs, false, Some("/data/wal/0"), true),
            (tmpfs, false, Some("/server.log"), true),
            (tmpfs, false, None, true),
            ("/ /tmp rw - tmpfs", false, Some("/tmp/db"), true),
            ("/ /tmp rw - tmpfs", false, None, true),
            ("/ /tmp rw - tmpfs", false, Some("/db"), false),
            ("/of/host /data rw - tmpfs", false, Some("/data/db"), false),
            (volume, true, Some("/data/db"), false),
            (volume, true, None, false),
            (volume, true, Some("/database/db"), true),
            ("/ /secrets ro - tmpfs", true, None, true),
            ("/ /secrets ro - tmpfs", false, None, false),
        ] {
            let mounts = ["/ / rw - overlay", "/ /dev rw - tmpfs", mount];
            let mountinfo = mounts.map(|it| format!("2 1 0:9 {it} none rw")).join("\n");
            let written = Vec::from_iter(file.map(PathBuf::from));
            let loss = of_data(mounts::parse(mountinfo.as_bytes()), is_pod, &written, |_| true);
            assert_eq!(loss.is_some(), is_lost, "{mount}, {file:?}: {loss:?}");
        }
    }

    #[test]
    fn a_pod_needs_a_volume_and_has_to_be_restarted() {
        let pod = |policy: &str, kind: &str| {
            of_pod(&json!({ "restartPolicy": policy, "volumes": [{ kind: {} }] }))
        };
        assert_eq!(pod("Always", "persistentVolumeClaim"), None);
        assert_eq!(pod("Always", "projected").as_deref(), Some(NO_VOLUME));
        assert!(pod("Never", "hostPath").is_some_and(|why| why.contains("Never")));
    }
}
