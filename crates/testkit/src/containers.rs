//! Three podman containers with a Raft cluster, made without a registry: their root file system
//! contains only raftq and the libraries that it needs.
//!
//! podman keeps its records in `/var/lib`, so this runs in `tools/sandbox.sh`, which mounts other
//! directories there. Control groups are the host's, and are removed here.

use nix::sys::signal::Signal;
use raftq_common::clock::wait_for;
use raftq_harness::owner::{Scratch, unique};
use raftq_harness::process::{Launch, Process};
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

pub use crate::RAFTQ;
pub const LIMIT: Duration = Duration::from_secs(90);
pub const STEP: Duration = Duration::from_millis(10);

/// The names of the containers; their nodes are `n1` and so on.
pub const CONTAINERS: [&str; 3] = ["raft1", "raft2", "raft3"];

/// A cluster in containers; removed on drop.
pub struct Pod {
    directory: Scratch,
    /// The control group of all containers.
    group: String,
}

impl Pod {
    /// Starts the containers; `args` go to each `podman run`, with `{i}` for the node's number.
    pub fn new(args: &[&str]) -> Self {
        assert!(
            std::env::var_os("RAFTQ_SANDBOX").is_some(),
            "this test starts containers: run `make test-systems`, or use tools/sandbox.sh"
        );
        let directory = Scratch::new("rqpod").expect("a directory");
        let pod = Self { directory, group: unique("rqpod") };
        fs::write(
            pod.file("containers.conf"),
            "[engine]\ncgroup_manager = \"cgroupfs\"\nevents_logger = \"file\"\n\
             runtime = \"runc\"\n[containers]\nlog_driver = \"k8s-file\"\n",
        )
        .expect("a file");
        fs::create_dir_all("/run/netns").expect("a directory for namespaces");
        for i in 1..=3 {
            root_file_system(&pod.file(&format!("root{i}")));
            pod.run(i, i, args);
        }
        pod
    }

    /// Creates the container with the name of node `i`, and the address and data of node `at`.
    pub fn run(&self, i: usize, at: usize, args: &[&str]) {
        let peers: Vec<String> = (1..=3).map(|i| format!("n{i}={}", peer(i))).collect();
        let peers = format!("--peers={}", peers.join(","));
        let args = args.iter().map(|arg| arg.replace("{i}", &i.to_string()));
        let mut run = self.podman();
        run.args(["run", "--detach", "--name", CONTAINERS[i - 1]]).args(args);
        run.arg(format!("--ip=10.88.0.1{at}")).arg(format!("--cgroup-parent=/{}", self.group));
        run.arg(format!("--volume={RAFTQ}:/raftq:ro")).arg("--rootfs");
        run.arg(self.file(&format!("root{at}")));
        run.args(["/raftq", "node", "--data=/data", &peers]).arg(format!("--name=n{at}"));
        run.arg(format!("--listen-client=10.88.0.1{at}:2379"));
        succeed(&mut run);
    }

    /// Creates a container that only listens at the peer address of node `at`.
    pub fn run_stranger(&self, at: usize) {
        let root = self.file("stranger");
        root_file_system(&root);
        let mut run = self.podman();
        run.args(["run", "--detach", "--name=stranger"]).arg(format!("--ip=10.88.0.1{at}"));
        run.arg(format!("--cgroup-parent=/{}", self.group));
        run.arg(format!("--volume={RAFTQ}:/raftq:ro")).arg("--rootfs").arg(root);
        run.args(["/raftq", "node", "--data=/data", "--name=other"]);
        run.arg(format!("--peers=other={}", peer(at)));
        succeed(run.arg(format!("--listen-client=10.88.0.1{at}:2379")));
    }

    /// A path in the directory of the cluster.
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// A podman command that uses the configuration of these containers.
    fn podman(&self) -> Command {
        let mut podman = Command::new("podman");
        podman.env("CONTAINERS_CONF", self.file("containers.conf"));
        podman
    }

    /// Runs podman, and returns its output.
    pub fn ask(&self, args: &[&str]) -> String {
        succeed(self.podman().args(args)).trim().to_owned()
    }

    /// One field of a container, such as `.State.Pid`.
    pub fn inspect(&self, container: &str, field: &str) -> String {
        self.ask(&["container", "inspect", "--format", &format!("{{{{{field}}}}}"), container])
    }

    /// A raftq command for the host.
    pub fn raftq(&self, args: &[&str]) -> Command {
        let mut raftq = Command::new(RAFTQ);
        raftq.env("CONTAINERS_CONF", self.file("containers.conf")).args(args).stdin(Stdio::null());
        raftq
    }

    /// Attaches a raftq with these rules.
    pub fn attach(&self, rules: &str, args: &[&str]) -> Attached {
        let file = self.file("rules.yaml");
        fs::write(&file, rules).expect("a file");
        let mut raftq = self.raftq(&["--rules"]);
        let mut raftq = Attached::start(raftq.arg(file).args(args), self.directory.path());
        raftq.await_line("attached to 3 nodes");
        raftq
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        let _ = self.podman().args(["rm", "--all", "--force", "--time=0"]).output();
        // Each controller of cgroup v1 has its own mount.
        let mounts = fs::read_dir("/sys/fs/cgroup").into_iter().flatten().flatten();
        let mounts = mounts.map(|entry| entry.path()).chain([PathBuf::from("/sys/fs/cgroup")]);
        for group in mounts.map(|mount| mount.join(&self.group)) {
            remove_group(&group);
        }
    }
}

/// The `cluster:` section of a rule file. `place` is added to the address of each node, with `{i}`
/// for its number.
pub fn cluster(place: &str) -> String {
    let node = |i: usize| {
        let place = place.replace("{i}", &i.to_string());
        format!("    n{i}: {{ at: \"{}\"{place} }}\n", peer(i))
    };
    let nodes: String = (1..=3).map(node).collect();
    format!("cluster:\n  protocol: embedded\n  nodes:\n{nodes}")
}

/// The peer address of a node.
pub fn peer(i: usize) -> String {
    format!("10.88.0.1{i}:2380")
}

/// A raftq that is attached to the containers; ended on drop.
pub struct Attached(Process);

impl Attached {
    /// Starts this command with `--json`. What it prints is kept in `directory`.
    pub fn start(command: &Command, directory: &Path) -> Self {
        let text = |word: &OsStr| word.to_string_lossy().into_owned();
        let env = command.get_envs().filter_map(|(name, value)| Some((text(name), text(value?))));
        let log = directory.join(unique("rqlog"));
        let launch = Launch {
            name: "raftq".into(),
            program: command.get_program().into(),
            args: command.get_args().map(Into::into).chain(["--json".into()]).collect(),
            env: env.collect(),
            netns: None,
            stdout: log.with_extension("out"),
            stderr: log.with_extension("err"),
            ended_by: Signal::SIGTERM,
        };
        Self(Process::spawn(launch).expect("raftq can be started"))
    }

    /// Waits for a line with these words on its standard error, and returns it.
    pub fn await_line(&mut self, words: &str) -> String {
        self.await_nth_line(0, words)
    }

    /// The same, after `n` other such lines.
    pub fn await_nth_line(&mut self, n: usize, words: &str) -> String {
        crate::network::await_line(&mut self.0, words, n, LIMIT)
    }

    /// Sends SIGINT, then as [`Attached::end`].
    pub fn interrupt(self) -> (i32, serde_json::Value, String) {
        self.0.signal(Signal::SIGINT).expect("SIGINT");
        self.end()
    }

    /// Waits until it ends. Returns its exit code, its result, and its standard error.
    pub fn end(mut self) -> (i32, serde_json::Value, String) {
        let status = self.0.wait(LIMIT).expect("raftq ends");
        let said = self.0.stderr();
        let result = serde_json::from_str(&self.0.stdout());
        let code = status.code().unwrap_or_else(|| panic!("{status}\n{said}"));
        (code, result.unwrap_or_else(|e| panic!("{e}\n{said}")), said)
    }
}

/// Copies raftq's libraries to where its loader looks for them, and makes empty mount points.
fn root_file_system(root: &Path) {
    for directory in ["data", "dev", "etc", "proc", "run", "sys", "tmp"] {
        fs::create_dir_all(root.join(directory)).expect("a directory");
    }
    // A line is `libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x...)`; for the loader only its
    // path.
    let listed = succeed(Command::new("ldd").arg(RAFTQ));
    let libraries = listed.split_whitespace().filter(|word| word.starts_with('/'));
    // The cache leads the loader to those outside its own directories.
    for library in libraries.chain(["/etc/ld.so.cache"]) {
        let to = root.join(library.trim_start_matches('/'));
        fs::create_dir_all(to.parent().expect("it has a directory")).expect("a directory");
        fs::copy(library, to).expect("a library can be copied");
    }
}

fn remove_group(group: &Path) {
    for entry in fs::read_dir(group).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove_group(&entry.path());
        }
    }
    // The kernel takes a moment to remove the last process.
    if group.exists() {
        let gone = || fs::remove_dir(group).is_ok().then_some(());
        let _ = wait_for("a control group to be empty", LIMIT, STEP, gone);
    }
}

/// Runs a program, and returns its output. Fails the test if the program fails.
pub fn succeed(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output();
    let output =
        output.unwrap_or_else(|e| panic!("{command:?}: {e}; `make setup-dev` installs it"));
    let said = String::from_utf8_lossy(&output.stderr);
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{command:?}: {} {said}{printed}", output.status);
    printed
}
