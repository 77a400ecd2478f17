//! Shared by the tests of how raftq ends: raftq as a process, the traces that it could leave, a
//! gate before `iptables-restore`, and continuous writers.
//!
//! Every raftq here has its own run directory, so the machine's is not touched.

pub mod load;

use crate::etcd::Etcd;
use crate::firewall::Rules;
use nix::sys::signal::Signal;
use raftq_common::clock::wait_for;
use raftq_harness::cluster::Topology;
use raftq_harness::netns::{BridgeOptions, Bridged, Namespace};
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process, running};
use raftq_kernel::firewall::restore;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

pub const STEP: Duration = Duration::from_millis(10);
/// The time limit for anything that raftq itself does.
pub const SOON: Duration = Duration::from_secs(15);

/// A delay on every link, so that raftq always holds some packets.
pub const DELAY: &str = "\
rules:
  - name: jitter everywhere
    between: [any, any]
    do: { delay: { by: 10ms, jitter: 5ms } }
    optional: true
";

/// Namespaces, and a directory for raftq's files.
pub struct Lab {
    home: Home,
    pub scratch: Scratch,
    before: Vec<Rules>,
}

enum Home {
    Empty(Bridged),
    Etcd(Box<Etcd>),
}

impl Lab {
    /// Namespaces without processes.
    pub fn new(nodes: usize) -> Self {
        let net = Bridged::new("rqdeath", nodes, BridgeOptions::default()).expect("a bridge");
        Self::of(Home::Empty(net))
    }

    /// The same, with a rule file that has [`DELAY`].
    pub fn with_rules(nodes: usize) -> (Self, PathBuf) {
        let lab = Self::new(nodes);
        let rules = lab.rules_file(DELAY);
        (lab, rules)
    }

    /// Three nodes of etcd.
    pub fn with_etcd() -> Self {
        Self::of(Home::Etcd(Box::new(Etcd::start(Topology::Namespaces))))
    }

    fn of(home: Home) -> Self {
        let scratch = Scratch::new("rqdeath").expect("a directory");
        let before = firewalls(&home.spaces());
        Self { home, scratch, before }
    }

    pub fn etcd(&self) -> &Etcd {
        let Home::Etcd(etcd) = &self.home else { panic!("a lab without etcd") };
        etcd
    }

    /// The namespace of node `i`.
    pub fn node(&self, i: usize) -> &Namespace {
        self.home.spaces()[i]
    }

    /// Writes a rule file with these rules, for a cluster of addresses without processes.
    pub fn rules_file(&self, rules: &str) -> PathBuf {
        let mut text = String::from("cluster:\n  optional: any\n  nodes:\n");
        let Home::Empty(net) = &self.home else { panic!("etcd has its own section") };
        for (i, space) in net.nodes().iter().enumerate() {
            let (n, at, netns) = (i + 1, Bridged::v4(i), space.name());
            let _ = writeln!(text, "    n{n}: {{ at: \"{at}:2380\", netns: {netns} }}");
        }
        self.write("rules.yaml", &(text + rules))
    }

    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.scratch.path().join(name);
        fs::write(&path, text).expect("written");
        path
    }

    pub fn run_directory(&self) -> PathBuf {
        self.scratch.path().join("run")
    }

    /// The record files of raftq.
    pub fn records(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.run_directory()).into_iter().flatten().flatten();
        let paths = entries.map(|entry| entry.path());
        paths.filter(|path| path.extension().is_some_and(|e| e != "lock")).collect()
    }

    /// The differences between the firewalls now and before the first raftq.
    pub fn changes(&self) -> Vec<String> {
        let after = firewalls(&self.home.spaces());
        self.before.iter().zip(&after).flat_map(|(old, new)| old.changes(new)).collect()
    }

    /// Waits until every firewall is as it was.
    pub fn await_firewall_as_before(&self) {
        let same = || self.changes().is_empty().then_some(());
        if let Err(e) = wait_for("the firewall as before", SOON, STEP, same) {
            panic!("{e}; the changes are\n  {}", self.changes().join("\n  "));
        }
    }

    /// The raftqs and guardians that use this lab's run directory. Other tests have their own.
    fn processes(&self) -> Vec<u32> {
        let run_dir = set("RAFTQ_RUN_DIR", &self.run_directory());
        let is_ours = |pid: &u32| {
            let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
            environment.split(|byte| *byte == 0).any(|one| one == run_dir.as_bytes())
        };
        running(&exe()).into_iter().filter(is_ours).collect()
    }

    /// Waits until no rule, no record and no process of raftq is left.
    pub fn await_nothing_left(&self) {
        self.await_firewall_as_before();
        let no_process = || self.processes().is_empty().then_some(());
        wait_for("the end of raftq's last process", SOON, STEP, no_process).expect("they end");
        assert_eq!(self.records(), Vec::<PathBuf>::new(), "a record stays");
        assert_eq!(self.changes(), Vec::<String>::new(), "after the last process's end");
    }

    /// `raftq clean` with this lab's run directory.
    pub fn clean(&self) -> Output {
        let mut command = Command::new(exe());
        command.arg("clean").env("RAFTQ_RUN_DIR", self.run_directory());
        command.output().expect("it starts")
    }
}

impl Home {
    /// The nodes' namespaces, n1 first, and that of the bridge.
    fn spaces(&self) -> Vec<&Namespace> {
        match self {
            Self::Empty(net) => net.nodes().iter().chain([net.hub()]).collect(),
            Self::Etcd(etcd) => etcd.cluster.namespaces(),
        }
    }
}

/// A raftq whose output goes to files.
pub struct Raftq {
    pub process: Process,
}

impl Raftq {
    /// Starts it. The directory of `path` comes first in its PATH.
    pub fn start(lab: &Lab, name: &str, path: Option<&Gate>, args: &[&str]) -> Self {
        let mut env: Vec<OsString> = vec![set("RAFTQ_RUN_DIR", &lab.run_directory())];
        env.extend(path.map(|gate| set("PATH", &gate.search_path())));
        env.push(exe().into());
        env.extend(args.iter().map(Into::into));
        let file = |kind: &str| lab.scratch.path().join(format!("{name}.{kind}"));
        for kind in ["out", "err"] {
            let _ = fs::remove_file(file(kind));
        }
        let launch = Launch {
            name: name.into(),
            // `env` executes raftq, which keeps the same pid.
            program: "/usr/bin/env".into(),
            args: env,
            netns: None,
            stdout: file("out"),
            stderr: file("err"),
            env: Vec::new(),
            ended_by: Signal::SIGTERM,
        };
        Self { process: Process::spawn(launch).expect("it starts") }
    }

    /// Starts it and waits until its rules are in force.
    pub fn attach(lab: &Lab, rules: &Path) -> Self {
        let rules = rules.to_str().expect("a plain path");
        // The time limit is only for a test that is itself killed.
        let args = ["--rules", rules, "--for", "120s", "--verbose"];
        let mut raftq = Self::start(lab, "raftq", None, &args);
        raftq.await_line("attached to", 1);
        raftq
    }

    /// Waits for the n-th status line that contains `word`.
    pub fn await_line(&mut self, word: &str, nth: usize) -> String {
        crate::network::await_line(&mut self.process, word, nth - 1, SOON)
    }

    pub fn signal(&self, signal: Signal) {
        self.process.signal(signal).expect("the signal is sent");
    }

    /// Waits until it has ended, and returns its exit code.
    pub fn exit_code(&mut self) -> Option<i32> {
        self.process.wait(SOON).expect("raftq ends").code()
    }

    /// Ends it by a signal, and checks its exit code and that nothing of it is left.
    pub fn end_by(&mut self, signal: Signal, code: Option<i32>, lab: &Lab) {
        self.signal(signal);
        assert_eq!(self.exit_code(), code, "{signal}: {}", self.process.log_tail());
        lab.await_nothing_left();
    }

    /// The pid of its guardian, which it printed when it attached.
    pub fn guardian(&self) -> i32 {
        let text = self.process.stderr();
        let (_, number) = text.split_once("guardian ").expect("it says its guardian");
        let digits: String = number.chars().take_while(char::is_ascii_digit).collect();
        digits.parse().expect("a pid")
    }

    /// Waits until it is stopped by a signal.
    pub fn await_stop(&self) {
        let log = || self.process.log_tail();
        await_state(self.process.pid(), &['T']).unwrap_or_else(|e| panic!("{e}:\n{}", log()));
    }
}

/// A directory with wrappers for programs, at least for `iptables-nft-restore`. A wrapper runs
/// `before`, a few lines of shell, and then executes the real program. In the shell, `$gate` is the
/// directory.
pub struct Gate {
    directory: PathBuf,
}

impl Gate {
    pub fn new(lab: &Lab, before: &str) -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("gate{}", COUNT.fetch_add(1, Ordering::Relaxed));
        let directory = lab.scratch.path().join(name);
        fs::create_dir_all(&directory).expect("a directory");
        let gate = Self { directory };
        gate.wrap("iptables-nft-restore", before);
        gate
    }

    pub fn wrap(&self, program: &str, before: &str) {
        let real = restore::which(program).expect("iptables is installed");
        let program = self.directory.join(program);
        let text = format!(
            "#!/bin/sh\ngate={}\nreal={}\n{before}\nexec $real \"$@\"\n",
            self.directory.display(),
            real.display()
        );
        fs::write(&program, text).expect("written");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("made runnable");
    }

    /// A gate that blocks the calls in this range, counted from 0, until [`Gate::open`]; other
    /// calls pass. With n namespaces the first n calls install the rules, the next n remove them.
    pub fn closed(lab: &Lab, calls: Range<usize>) -> Self {
        let numbers =
            |calls: Range<usize>| calls.map(|i| i.to_string()).collect::<Vec<_>>().join(" ");
        let before = format!(
            "for i in {}; do mkdir \"$gate/passed.$i\" 2>/dev/null && exec $real \"$@\"; done\n\
             for i in {}; do\n\
             mkdir \"$gate/came.$i\" 2>/dev/null || continue\n\
             while [ -e \"$gate/closed\" ]; do sleep 0.01; done\n\
             break\n\
             done",
            numbers(0..calls.start),
            numbers(calls)
        );
        let gate = Self::new(lab, &before);
        fs::write(gate.directory.join("closed"), "").expect("written");
        gate
    }

    /// Whether a wrapper created this file.
    pub fn has(&self, name: &str) -> bool {
        self.directory.join(name).exists()
    }

    pub fn open(&self) {
        fs::remove_file(self.directory.join("closed")).expect("it was closed");
    }

    /// Waits until `n` calls are blocked.
    pub fn await_waiting(&self, n: usize) {
        let came = || {
            let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
            let names = entries.map(|entry| entry.file_name());
            let waiting = names.filter(|name| name.to_string_lossy().starts_with("came.")).count();
            (waiting >= n).then_some(())
        };
        wait_for("iptables-restore to be called", SOON, STEP, came).expect("it is called");
    }

    fn search_path(&self) -> PathBuf {
        let old = std::env::var("PATH").unwrap_or_default();
        format!("{}:{old}", self.directory.display()).into()
    }
}

fn set(name: &str, value: &Path) -> OsString {
    let mut text = OsString::from(format!("{name}="));
    text.push(value);
    text
}

pub fn exe() -> PathBuf {
    fs::canonicalize(crate::RAFTQ).expect("raftq is built")
}

fn firewalls(spaces: &[&Namespace]) -> Vec<Rules> {
    spaces.iter().map(|space| Rules::of(space).expect("the firewall is read")).collect()
}

/// The state letter of a process in `/proc`.
pub fn state(pid: u32) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat[stat.rfind(')')? + 1..].trim_start().chars().next()
}

fn await_state(pid: u32, wanted: &[char]) -> Result<(), raftq_common::Error> {
    // A process that no longer exists has ended and was reaped.
    let there = || wanted.contains(&state(pid).unwrap_or('X')).then_some(());
    wait_for(&format!("pid {pid} in state {wanted:?}"), SOON, STEP, there)
}

/// Stops a process, and waits until it has stopped.
pub fn stop(pid: i32) {
    kill(pid, Signal::SIGSTOP);
    await_state(pid.cast_unsigned(), &['T']).expect("it stops");
}

/// Kills a process, and waits until it has ended.
pub fn end(pid: i32) {
    kill(pid, Signal::SIGKILL);
    await_state(pid.cast_unsigned(), &['Z', 'X']).expect("it ends");
}

pub fn kill(pid: i32, signal: Signal) {
    nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), signal).expect("it exists");
}
