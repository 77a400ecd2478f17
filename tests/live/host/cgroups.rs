//! Limits in real cgroups of version 2. Where `memory` belongs to version 1, `hugetlb` takes its
//! place: the kernel has the same rules for both.

use raftq_harness::owner::unique;
use raftq_host::cgroup::{Group, Hierarchy};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

const LOW: &str = "8388608";
const HIGH: &str = "16777216";

/// A slice with a container, in which no controller is enabled.
struct Slice {
    root: PathBuf,
    container: PathBuf,
    controller: &'static str,
    file: &'static str,
    processes: Vec<Child>,
}

impl Slice {
    /// The names of the slice and of the container end with these.
    fn new([outer, inner]: [&str; 2]) -> Self {
        let mounts = read("/proc/self/mounts".as_ref());
        let line = mounts.lines().find(|line| line.contains(" cgroup2 ")).expect("version 2");
        let root = PathBuf::from(line.split(' ').nth(1).expect("its mount point"));
        let available = read(&root.join("cgroup.controllers"));
        let (controller, file) = [("memory", "memory.max"), ("hugetlb", "hugetlb.2MB.max")]
            .into_iter()
            .find(|(controller, _)| available.contains(controller))
            .expect("version 2 has a controller");
        let container =
            root.join(format!("{}-{}{outer}/c{inner}", unique("rqunit"), fastrand::u32(..)));
        fs::create_dir_all(&container).expect("cgroups");
        Self { root, container, controller, file, processes: Vec::new() }
    }

    fn spawn(&mut self) -> u32 {
        self.processes.push(Command::new("sleep").arg("600").spawn().expect("it starts"));
        let pid = self.processes.last().expect("it").id();
        fs::write(self.container.join("cgroup.procs"), pid.to_string()).expect("it is moved");
        pid
    }

    fn limit(&self, pid: u32, value: &str) -> Group {
        let hierarchy = Hierarchy::of(self.controller).expect("it is mounted");
        let mut group = Group::all(&hierarchy, &[pid]).expect("a group").remove(0);
        group.limit(self.file, value).expect("a limit");
        group
    }

    fn group_of(&self, pid: u32) -> PathBuf {
        let groups = read(format!("/proc/{pid}/cgroup").as_ref());
        self.root.join(groups.lines().find_map(|line| line.strip_prefix("0::/")).expect("one"))
    }

    /// The enabled controllers and the children of the groups, and the groups of the processes.
    fn state(&self) -> Vec<String> {
        let groups = || self.container.ancestors().take(3);
        let enabled = groups().map(|group| read(&group.join("cgroup.subtree_control")));
        let entries = groups().take(2).flat_map(|group| fs::read_dir(group).expect("a group"));
        let children = entries.flatten().map(|it| it.path()).filter(|path| path.is_dir());
        let places = children.chain(self.processes.iter().map(|it| self.group_of(it.id())));
        enabled.chain(places.map(|path| path.display().to_string())).collect()
    }
}

impl Drop for Slice {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = (process.kill(), process.wait());
        }
        self.container.ancestors().take(2).for_each(|group| drop(fs::remove_dir(group)));
    }
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|e| panic!("{}: {e}", path.display())).trim().into()
}

/// One test, because all of it changes the root.
#[test]
fn a_node_is_limited_in_the_right_place_and_everything_is_put_back() {
    stays_in_its_container();
    leaves_the_scope_of_a_terminal();
}

/// systemd would stop the scope after an OOM kill below it.
fn leaves_the_scope_of_a_terminal() {
    let mut slice = Slice::new([".slice", ".scope"]);
    let (node, shell) = (slice.spawn(), slice.spawn());
    let before = slice.state();
    let group = slice.limit(node, LOW);
    assert_eq!(group.path.parent(), slice.container.parent());
    assert_eq!([node, shell].map(|pid| slice.group_of(pid)), [&*group.path, &*slice.container]);
    assert_eq!(read(&group.path.join(slice.file)), LOW);
    drop(group);
    assert_eq!(slice.state(), before);
}

fn stays_in_its_container() {
    let mut slice = Slice::new(["", ""]);
    let one = slice.spawn();
    let before = slice.state();
    // Alone in its container, it stays there. A second limit never raises the first.
    let low = slice.limit(one, LOW);
    let high = slice.limit(one, HIGH);
    assert_eq!(slice.group_of(one), slice.container);
    assert_eq!(read(&slice.container.join(slice.file)), LOW);
    drop((high, low));
    assert_eq!(slice.state(), before);

    let (other, wrapper) = (slice.spawn(), slice.spawn());
    let before = slice.state();
    let (first, second) = (slice.limit(one, LOW), slice.limit(other, HIGH));
    for pid in [one, other, wrapper] {
        assert_eq!(slice.group_of(pid).parent(), Some(&*slice.container));
    }
    let limit = |pid| read(&slice.group_of(pid).join(slice.file));
    assert_eq!([limit(one), limit(other)], [LOW, HIGH]);
    assert!(![LOW, HIGH].contains(&&*limit(wrapper)));
    drop(first);
    assert_eq!((limit(other), second.verify()), (HIGH.into(), Ok(())));

    // This is what systemd does to a unit that it has not delegated.
    let control = slice.container.join("cgroup.subtree_control");
    fs::write(control, format!("-{}", slice.controller)).expect("it is disabled");
    assert!(second.verify().expect_err("it is undone").to_string().contains("was changed"));
    drop(second);
    assert_eq!(slice.state(), before);
}
