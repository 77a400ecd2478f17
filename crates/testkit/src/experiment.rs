//! A laboratory for whole experiments: `raftq run` as a child process, and what it leaves behind.
//!
//! All processes of a run inherit a variable in their environment, and everything that it creates
//! has its process id in the name, so that parallel runs do not see each other's.

use nix::sys::signal::Signal;
use raftq_common::clock::wait_for;
use raftq_harness::owner::{Scratch, runs, unique};
use raftq_harness::process::{Launch, Process, running};
use serde_json::Value;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

/// The program under test.
pub use crate::RAFTQ;

/// The time limit for anything here.
pub const LIMIT: Duration = Duration::from_secs(90);

/// The time between two checks of a condition.
pub const STEP: Duration = Duration::from_millis(20);

/// The variable that the processes of a run have in common.
const MARK: &str = "RAFTQ_TEST_RUN";

/// A short run with a few clients and without faults.
pub const SHORT: &str = "\
cluster: { adapter: embedded }
load: { workload: register, clients: 2, rate: 50 }
warm_up: 200ms
lasts: 500ms
settle: 200ms
rules: []
";

/// The directory of the project.
#[must_use]
pub fn root() -> &'static Path {
    Path::new(env!("RAFTQ_ROOT"))
}

/// The pids of running processes, except this one, that were started with `NAME=value` in their
/// environment and a value that `fits`.
#[must_use]
pub fn marked(name: &str, fits: impl Fn(&str) -> bool) -> Vec<u32> {
    let entries = fs::read_dir("/proc").expect("/proc").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let has = |pid: &u32| {
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let text = String::from_utf8_lossy(&environment);
        let mut said = text.split('\0').filter_map(|one| one.split_once('='));
        said.any(|(key, value)| key == name && fits(value))
    };
    pids.filter(|pid| *pid != std::process::id() && has(pid) && runs(*pid)).collect()
}

/// A `raftq run` in progress.
pub struct Run {
    /// The process.
    pub process: Process,
    /// The directory of the run.
    pub out: PathBuf,
    mark: String,
    directory: Scratch,
}

/// A run that has ended.
pub struct Ran {
    /// Its exit code; `None` after a signal.
    pub code: Option<i32>,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
    /// The directory of the run.
    pub out: PathBuf,
    _directory: Scratch,
}

impl Run {
    /// Starts the scenario in a file.
    #[must_use]
    pub fn start(directory: Scratch, scenario: &Path, args: &[&str]) -> Self {
        Self::start_in(None, directory, scenario, args)
    }

    /// The same in a network namespace.
    #[must_use]
    pub fn start_in(
        netns: Option<PathBuf>,
        directory: Scratch,
        scenario: &Path,
        args: &[&str],
    ) -> Self {
        let (out, mark) = (directory.path().join("run"), unique("rqtest"));
        let mut all: Vec<OsString> = vec!["run".into(), scenario.into()];
        all.extend(["--out".into(), out.clone().into()]);
        // Tests wait for events, and read the details of a result.
        all.extend(args.iter().chain(&["--verbose"]).map(Into::into));
        let adapters = root().join("adapters").display().to_string();
        let process = Process::spawn(Launch {
            name: "raftq run".into(),
            program: RAFTQ.into(),
            args: all,
            env: vec![("RAFTQ_ADAPTERS".into(), adapters), (MARK.into(), mark.clone())],
            netns,
            stdout: directory.path().join("out"),
            stderr: directory.path().join("err"),
            ended_by: Signal::SIGKILL,
        });
        Self { process: process.expect("raftq starts"), out, mark, directory }
    }

    /// Waits until its standard error contains this.
    pub fn await_word(&mut self, word: &str) {
        crate::network::await_line(&mut self.process, word, 0, LIMIT);
    }

    /// Its running processes: its own, its guardian, its nodes and their children.
    #[must_use]
    pub fn processes(&self) -> Vec<u32> {
        marked(MARK, |mark| mark == self.mark)
    }

    /// What is left of it: processes, namespaces, directories.
    #[must_use]
    pub fn left_behind(&self) -> Vec<String> {
        let mut left: Vec<String> =
            self.processes().iter().map(|pid| format!("process {pid}")).collect();
        let owner = format!("-{}-", self.process.pid());
        for directory in [Path::new("/run/netns"), Path::new("/dev/shm"), &std::env::temp_dir()] {
            let entries = fs::read_dir(directory).into_iter().flatten().flatten();
            let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
            left.extend(names.filter(|name| name.starts_with("rq") && name.contains(&owner)));
        }
        left
    }

    /// Waits until nothing is left behind.
    pub fn nothing_is_left(&self) {
        let what = "everything to be gone";
        let gone = wait_for(what, LIMIT, STEP, || self.left_behind().is_empty().then_some(()));
        assert!(gone.is_ok(), "left behind: {:?}", self.left_behind());
    }

    /// Waits until it ends, and checks that nothing is left behind. The limit is only for a run
    /// that hangs: one of half a minute takes three times as long on a busy host.
    #[must_use]
    pub fn ends(mut self) -> Ran {
        let status: ExitStatus = self.process.wait(LIMIT * 2).expect("it ends");
        self.nothing_is_left();
        let (stdout, stderr) = (self.process.stdout(), self.process.stderr());
        let Self { out, directory, .. } = self;
        Ran { code: status.code(), stdout, stderr, out, _directory: directory }
    }
}

impl Ran {
    /// The result of the run.
    #[must_use]
    pub fn summary(&self) -> Value {
        let text = fs::read_to_string(self.out.join("summary.json"));
        let text = text.unwrap_or_else(|e| panic!("no summary ({e}):\n{}", self.said()));
        serde_json::from_str(&text).expect("JSON")
    }

    /// The verdict of one check.
    #[must_use]
    pub fn check(&self, name: &str) -> String {
        let summary = self.summary();
        let findings = summary["findings"].as_array().expect("findings");
        let one = findings.iter().find(|finding| finding["check"] == name);
        one.map_or("absent", |f| f["verdict"].as_str().expect("a word")).to_owned()
    }

    /// The details of all findings of a check.
    #[must_use]
    pub fn detail(&self, check: &str) -> String {
        let summary = self.summary();
        let findings = summary["findings"].as_array().expect("findings").iter();
        let own = findings.filter(|finding| finding["check"] == check);
        own.filter_map(|finding| finding["detail"].as_str()).collect::<Vec<_>>().join("\n")
    }

    /// Asserts that a check is violated, with these words.
    ///
    /// raftq subtracts starved time before it applies a limit, and waits up to twice as long for a
    /// recovery. Outside of `tests/timing/`, an outage has to last several times its limit. A test
    /// of a failed recovery has to run alone; see `.config/nextest.toml`.
    #[track_caller]
    pub fn must_violate(&self, check: &str, words: &str) {
        assert_eq!((self.code, &*self.check(check)), (Some(1), "violated"), "{}", self.said());
        assert!(self.detail(check).contains(words), "{words}: {}", self.said());
    }

    /// All its output.
    #[must_use]
    pub fn said(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }

    /// The events, one per line.
    #[must_use]
    pub fn events(&self) -> String {
        fs::read_to_string(self.out.join("events.jsonl")).expect("events")
    }
}

/// Runs a shipped scenario to its end.
#[must_use]
pub fn run(scenario: &str, args: &[&str]) -> Ran {
    let directory = Scratch::new("rqunit").expect("a directory");
    Run::start(directory, &root().join("tests/scenarios").join(scenario), args).ends()
}

/// The same with a fifth of its calls. At the full rate a debug build needs both CPUs of a
/// small machine, and beside other tests its nodes miss their heartbeats.
#[must_use]
pub fn run_lightly(scenario: &str, args: &[&str]) -> Ran {
    let text = fs::read_to_string(root().join("tests/scenarios").join(scenario)).expect("a file");
    let slower = |part: &str| {
        let (rate, rest) = part.split_at(part.find(|c: char| !c.is_ascii_digit()).unwrap_or(0));
        rate.parse::<u32>().map_or(part.to_owned(), |rate| format!("{}{rest}", rate / 5))
    };
    run_text(&text.split("rate: ").map(slower).collect::<Vec<_>>().join("rate: "), args)
}

/// Starts a scenario that is given as text.
#[must_use]
pub fn start_text(text: &str, args: &[&str]) -> Run {
    let directory = Scratch::new("rqunit").expect("a directory");
    let path = directory.path().join("s.yaml");
    fs::write(&path, text).expect("a scenario");
    Run::start(directory, &path, args)
}

/// Runs a scenario that is given as text to its end.
#[must_use]
pub fn run_text(text: &str, args: &[&str]) -> Ran {
    start_text(text, args).ends()
}

/// The same as a root that has only a user namespace.
#[must_use]
pub fn run_text_without_root(text: &str) -> Ran {
    let directory = Scratch::new("rqunit").expect("a directory");
    fs::write(directory.path().join("s.yaml"), text).expect("a scenario");
    let mut raftq = Command::new("unshare");
    raftq.args(["--map-root-user", "--net", "--mount", RAFTQ, "run", "s.yaml", "--out", "run"]);
    let ran = raftq.current_dir(directory.path()).output().expect("raftq runs");
    let [stdout, stderr] = [ran.stdout, ran.stderr].map(|it| String::from_utf8_lossy(&it).into());
    let out = directory.path().join("run");
    Ran { code: ran.status.code(), stdout, stderr, out, _directory: directory }
}

/// Waits until no process of raftq is left, and no namespace whose creator is gone: for tests that
/// start raftq in their own way. Namespaces of a raftq that still runs belong to another test.
pub fn no_orphans() {
    let gone =
        wait_for("everything to be gone", LIMIT, STEP, || orphans().is_empty().then_some(()));
    assert!(gone.is_ok(), "left behind: {:?}", orphans());
}

fn orphans() -> Vec<String> {
    let names = fs::read_dir("/run/netns").into_iter().flatten().flatten();
    let ours = names.filter_map(|entry| entry.file_name().into_string().ok());
    let maker = |name: &str| name.strip_prefix("rqrun-")?.split('-').next()?.parse::<u32>().ok();
    let spaces = ours.filter(|name| maker(name).is_some_and(|pid| !runs(pid)));
    let raftq = fs::canonicalize(RAFTQ).expect("the program");
    spaces.chain(running(&raftq).iter().map(|pid| format!("process {pid}"))).collect()
}

/// Runs `raftq clean`, and returns its output.
#[must_use]
pub fn clean() -> String {
    let cleaned = Command::new(RAFTQ).arg("clean").output().expect("raftq runs");
    let said = String::from_utf8_lossy(&cleaned.stderr).into_owned();
    assert_eq!(cleaned.status.code(), Some(0), "{said}");
    said
}

/// An adapter for the embedded cluster whose nodes are shell scripts: each starts a child that
/// ignores SIGTERM, another one with its own session, and then the real node. It is written to
/// `directory`. Returns its path.
#[must_use]
pub fn script_adapter(directory: &Scratch) -> PathBuf {
    let stubborn = "trap '' TERM; while :; do sleep 1000; done";
    let script = directory.path().join("node.sh");
    let text = format!(
        "sh -c \"{stubborn}\" &\nsetsid sh -c \"{stubborn}\" &\n'{RAFTQ}' \"$@\" &\nwait\n"
    );
    fs::write(&script, text).expect("a script");
    let own = fs::read_to_string(root().join("adapters/embedded/adapter.yaml")).expect("it");
    let own = own.replace("program: \"{{ raftq }}\"", "program: sh");
    let text = own.replace("    - node\n", &format!("    - {}\n    - node\n", script.display()));
    assert!(text.contains("program: sh") && text.contains("node.sh"), "the adapter has changed");
    let path = directory.path().join("script.yaml");
    fs::write(&path, text).expect("an adapter");
    path
}

/// The messages in a run's directory, as `zcat` prints them.
pub fn wire_lines(directory: &Path) -> String {
    crate::containers::succeed(Command::new("zcat").arg(directory.join("wire.jsonl.gz")))
}
