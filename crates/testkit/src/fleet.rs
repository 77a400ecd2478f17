//! Several hosts on one machine: each has its own network, processes and `/run`, and an agent. A
//! NATS server and the controlling raftq run outside of them, where the bridge is.

use crate::experiment::Run;
use crate::network::{LIMIT, Net, RAFTQ, Raftq, STEP, Shape};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_bus::{Access, Bus, SigningKey};
use raftq_common::clock::wait_for;
use raftq_harness::netns::{Bridged, Namespace};
use raftq_harness::owner::{Scratch, runs};
use raftq_harness::process::{Launch, Process};
use std::cell::RefCell;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The address of the bridge, where the server listens.
pub const SERVER: &str = "10.77.0.254";

/// The first process of a host: it waits until the host is dropped.
const INIT: &str = "for own in /run /dev/shm /var/lib; do mount -t tmpfs -o mode=755 tmpfs $own || \
                    exit; done; hostname \"$0\" && echo up && while :; do sleep 1000; done";

/// A NATS server of the fleet.
pub struct Server(RefCell<Process>);

/// A host, with or without an agent.
pub struct Host {
    agent: Option<Process>,
    init: Process,
    directory: PathBuf,
}

/// Hosts that are named h1, h2 and so on, with the node of the same number.
pub struct Fleet {
    pub hosts: Vec<Host>,
    pub servers: Vec<Server>,
    pub net: Net,
    directory: TempDir,
}

impl Fleet {
    /// Starts a server and so many hosts with agents.
    pub fn new(hosts: usize) -> Self {
        Self::bare(hosts).with_servers(1, "").with_agents(&[])
    }

    /// Hosts on which nothing runs.
    pub fn bare(hosts: usize) -> Self {
        let net = Net::new(Shape::Namespaces, hosts);
        let directory = tempfile::tempdir().expect("a directory");
        let hosts = (0..hosts).map(|i| Host::new(net.node(i), directory.path(), i)).collect();
        let fleet = Self { hosts, servers: Vec::new(), net, directory };
        let (public, seed) = SigningKey::create().expect("a key");
        fleet.write("controller.pub", &public);
        fleet.write("controller.key", &seed);
        fleet
    }

    /// Starts servers with these additional settings. Several form a NATS cluster.
    pub fn with_servers(mut self, count: usize, settings: &str) -> Self {
        self.servers = (0..count).map(|i| Server::start(&self, i, count, settings)).collect();
        if count > 1 {
            let is_led = |server: &Server| server.log().contains("metadata leader");
            let led = || self.servers.iter().all(is_led).then_some(());
            wait_for("a leader of the servers", LIMIT, STEP, led).expect("they elect one");
        }
        self
    }

    /// Starts an agent on each host, with the controller's key and these additional options.
    pub fn with_agents(self, options: &[&str]) -> Self {
        let key = self.file("controller.pub");
        self.with_keyless_agents(&[&["--controller-key", &key], options].concat())
    }

    /// The same without the key.
    pub fn with_keyless_agents(mut self, options: &[&str]) -> Self {
        let url = self.url();
        for host in &mut self.hosts {
            let command = [&[RAFTQ, "agent", "--fleet", &url], options].concat();
            host.agent = Some(host.start("agent", &command));
        }
        self.hosts.iter().for_each(|host| host.await_line("serves the fleet", 0));
        self
    }

    /// Connects to the server as any of its clients could.
    pub fn client(&self) -> Bus {
        let access = Access { urls: vec![self.url()], prefix: "raftq".into(), ..Access::default() };
        let connected = self.net.outside().inside(|| Bus::connect(&access, "a test"));
        connected.expect("the namespace").expect("the server has no login")
    }

    pub fn url(&self) -> String {
        let urls = (0..self.servers.len()).map(|i| format!("nats://{SERVER}:{}", 4222 + i));
        urls.collect::<Vec<_>>().join(",")
    }

    /// The path of a file that all hosts see.
    pub fn file(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    /// Writes such a file, and returns its path.
    pub fn write(&self, name: &str, text: &str) -> String {
        fs::write(self.file(name), text).expect("a file");
        fs::set_permissions(self.file(name), Permissions::from_mode(0o600)).expect("its mode");
        self.file(name)
    }

    /// Starts `raftq run` on this fleet.
    pub fn run(&self, scenario: &str, args: &[&str]) -> Run {
        let (url, scenario) = (self.url(), self.write("scenario.yaml", scenario));
        let directory = Scratch::new("rqunit").expect("a directory");
        let key = self.file("controller.key");
        let args = [&["--fleet", &url, "--fleet-signing-key", &key], args].concat();
        Run::start_in(Some(self.net.outside().path()), directory, Path::new(&scenario), &args)
    }

    /// The `cluster` section, with nodes at this port.
    pub fn cluster(&self, port: u16) -> String {
        let mut yaml = String::from("cluster:\n  nodes:\n");
        for i in 0..self.hosts.len() {
            let _ = writeln!(yaml, "    n{}: \"{}:{port}\"", i + 1, Bridged::v4(i));
        }
        yaml
    }

    /// The same for addresses without processes.
    pub fn idle_cluster(&self, port: u16) -> String {
        self.cluster(port) + "  optional: any\n"
    }

    /// All namespaces whose firewall could be changed.
    pub fn spaces(&self) -> Vec<&Namespace> {
        (0..self.hosts.len()).map(|i| self.net.node(i)).chain([self.net.outside()]).collect()
    }

    /// Starts the controlling raftq with this cluster and these rules.
    pub fn control(&self, cluster: &str, rules: &str, args: &[&str]) -> Raftq<'_> {
        let key = self.file("controller.key");
        self.control_keyless(cluster, rules, &[&["--fleet-signing-key", &key], args].concat())
    }

    /// The same without its key.
    pub fn control_keyless(&self, cluster: &str, rules: &str, args: &[&str]) -> Raftq<'_> {
        let url = self.url();
        let all = [&["--fleet", &url], args].concat();
        Raftq::start_with(cluster, self.spaces(), Some(self.net.outside()), rules, &all)
    }
}

impl Server {
    fn start(fleet: &Fleet, i: usize, all: usize, settings: &str) -> Self {
        let file = |name: &str| fleet.file(&format!("nats{i}.{name}"));
        let (port, store) = (4222 + i, file("store"));
        let mut config = format!(
            "server_name: s{i}\nlisten: {SERVER}:{port}\n\
             jetstream {{ store_dir: {store:?} }}\n{settings}\n"
        );
        if all > 1 {
            let routes: Vec<_> =
                (0..all).map(|i| format!("nats://{SERVER}:{}", 6222 + i)).collect();
            let own = format!("{SERVER}:{}", 6222 + i);
            let _ =
                writeln!(config, "cluster {{ name: fleet, listen: {own}, routes: {routes:?} }}");
        }
        let launch = Launch {
            name: "nats-server".into(),
            program: concat!(env!("RAFTQ_ROOT"), "/.tools/nats-2.15/nats-server-2.15").into(),
            args: vec!["--config".into(), fleet.write(&format!("nats{i}.conf"), &config).into()],
            env: Vec::new(),
            netns: Some(fleet.net.outside().path()),
            stdout: file("log").into(),
            stderr: file("log").into(),
            ended_by: Signal::SIGKILL,
        };
        let server =
            Self(Process::spawn(launch).expect("nats-server starts (`make setup`)").into());
        server.await_ready(1);
        server
    }

    pub fn log(&self) -> String {
        self.0.borrow().stdout()
    }

    /// Stops it, so that messages wait in its sockets.
    pub fn pause(&self) {
        self.0.borrow().pause().expect("it runs");
    }

    pub fn kill(&self) {
        self.0.borrow_mut().kill().expect("it runs");
    }

    /// Starts it again after it was killed.
    pub fn restart(&self) {
        let times = self.log().matches("Server is ready").count();
        let launch = self.0.borrow().launch().clone();
        self.0.replace(Process::spawn(launch).expect("nats-server starts"));
        self.await_ready(times + 1);
    }

    fn await_ready(&self, times: usize) {
        let is_ready = || (self.log().matches("Server is ready").count() >= times).then_some(());
        wait_for("a NATS server", LIMIT, STEP, is_ready)
            .unwrap_or_else(|e| panic!("{e}\n{}", self.log()));
    }
}

impl Host {
    fn new(space: &Namespace, directory: &Path, i: usize) -> Self {
        let name = format!("h{}", i + 1);
        let directory = directory.join(&name);
        fs::create_dir(&directory).expect("a directory");
        let apart = ["--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"];
        // As if the hosts had been booted at different times.
        let ahead = format!("--monotonic={}", 1_000 * (i + 1));
        let args = apart.into_iter().chain(["--time", &ahead, "sh", "-c", INIT, &name]);
        let unshare = launch(&directory, "init", "unshare", args.map(Into::into).collect());
        let init = Process::spawn(Launch { netns: Some(space.path()), ..unshare });
        let init = init.expect("a host starts");
        let up = || init.stdout().contains("up").then_some(());
        wait_for("a host", LIMIT, STEP, up).unwrap_or_else(|e| panic!("{e}\n{}", init.stderr()));
        Self { agent: None, init, directory }
    }

    /// Starts a program on this host.
    pub fn start(&self, name: &str, command: &[&str]) -> Process {
        let launch = launch(&self.directory, name, "nsenter", enter(child(&self.init), command));
        Process::spawn(launch).expect("it starts")
    }

    /// The names in a directory of this host.
    pub fn list(&self, directory: &str) -> Vec<String> {
        let all = fs::read_dir(format!("/proc/{}/root{directory}", child(&self.init)));
        let all = all.into_iter().flatten().flatten();
        all.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
    }

    /// The sorted names of its programs, without those that make the host.
    pub fn programs(&self) -> Vec<String> {
        let name = |pid| {
            let path = fs::read_link(format!("/proc/{pid}/exe")).ok()?;
            Some(path.file_name()?.to_string_lossy().into_owned())
        };
        let mut all: Vec<String> = self.processes().into_iter().filter_map(name).collect();
        all.retain(|name| !name.ends_with("sh") && name != "sleep");
        all.sort();
        all
    }

    /// What its agent has printed.
    pub fn log(&self) -> String {
        self.agent.as_ref().map_or_default(Process::stderr)
    }

    /// Waits until its agent has printed these words more than `times`.
    pub fn await_line(&self, words: &str, times: usize) {
        let is_there = || (self.log().matches(words).count() > times).then_some(());
        wait_for(words, LIMIT, STEP, is_there).unwrap_or_else(|e| panic!("{e}\n{}", self.log()));
    }

    /// Sends SIGKILL to its agent and all processes of that, as a container runtime does. None of
    /// them runs again after the first has ended.
    pub fn kill_raftq(&self) {
        let is_raftq = |pid: &Pid| {
            fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|path| path.ends_with("raftq"))
        };
        let all: Vec<Pid> = self.processes().into_iter().filter(is_raftq).collect();
        for signal in [Signal::SIGSTOP, Signal::SIGKILL] {
            for pid in &all {
                // A child may have ended by itself, or with its parent.
                assert!(matches!(kill(*pid, signal), Ok(()) | Err(Errno::ESRCH)), "{pid}");
            }
        }
        // Its locks and sockets stay until its last thread has ended.
        let ended = || (!all.iter().any(|pid| runs(pid.as_raw().cast_unsigned()))).then_some(());
        wait_for("the end of raftq", LIMIT, STEP, ended).expect("SIGKILL ends it");
    }

    /// Starts another agent with the same options, and waits until it is ready.
    pub fn restart_agent(&self, name: &str) -> Process {
        let former = self.agent.as_ref().expect("it has an agent").launch();
        let agent = Process::spawn(launch(&self.directory, name, "nsenter", former.args.clone()));
        let agent = agent.expect("it starts");
        let ready = || agent.stderr().contains("serves the fleet").then_some(());
        wait_for("an agent", LIMIT, STEP, ready)
            .unwrap_or_else(|e| panic!("{e}\n{}", agent.stderr()));
        agent
    }

    /// The agent's process.
    pub fn agent(&self) -> Pid {
        child(self.agent.as_ref().expect("it has an agent"))
    }

    /// All processes of this host, as they are numbered outside.
    pub fn processes(&self) -> Vec<Pid> {
        let own = |pid: Pid| fs::read_link(format!("/proc/{pid}/ns/pid")).ok();
        let space = own(child(&self.init));
        let all = fs::read_dir("/proc").expect("/proc").flatten();
        let pids = all.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        pids.map(Pid::from_raw).filter(|pid| space.is_some() && own(*pid) == space).collect()
    }
}

/// The arguments for a command on the host of this process.
fn enter(init: Pid, command: &[&str]) -> Vec<OsString> {
    let target = init.to_string();
    let into = ["--target", &target, "--mount", "--uts", "--pid", "--net", "--time"];
    into.into_iter().chain(command.iter().copied()).map(Into::into).collect()
}

/// The only child of a process that has forked into another namespace.
pub fn child(of: &Process) -> Pid {
    let pid = of.pid();
    let read = || {
        let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).ok()?;
        children.split_whitespace().next()?.parse().ok()
    };
    Pid::from_raw(wait_for("a forked process", LIMIT, STEP, read).expect("it forks"))
}

fn launch(directory: &Path, name: &str, program: &str, args: Vec<OsString>) -> Launch {
    Launch {
        name: name.into(),
        program: program.into(),
        args,
        // In /tmp, raftq would take the directories of other hosts' processes for those of dead
        // ones.
        env: vec![("TMPDIR".into(), "/run".into())],
        netns: None,
        stdout: directory.join(format!("{name}.out")),
        stderr: directory.join(format!("{name}.err")),
        ended_by: Signal::SIGKILL,
    }
}
