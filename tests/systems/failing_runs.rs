//! Whole experiments that fail or are interrupted: a clear message, the right exit code, and
//! nothing left behind.

use nix::sys::signal::Signal;
use raftq_common::clock::{now, since, wait_for};
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process};
use raftq_testkit::experiment::{RAFTQ, STEP, no_orphans, root};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The time limit until a run prints the expected text.
const LIMIT: Duration = Duration::from_secs(30);

/// The time limit for an interrupted run to end on a busy machine.
const SOON: Duration = Duration::from_secs(15);

/// Every phase lasts until it is interrupted.
const PATIENT: &str = "\
cluster: { adapter: embedded }
load: { workload: register, clients: 2, rate: 50, timeout: 300ms }
warm_up: WARM
lasts: LASTS
settle: SETTLE
rules:
  - { name: the leader alone, between: [leader, rest], do: drop }
";

fn patient(warm_up: &str, lasts: &str, settle: &str) -> String {
    PATIENT.replace("WARM", warm_up).replace("LASTS", lasts).replace("SETTLE", settle)
}

fn scenario(directory: &Scratch, text: &str) -> PathBuf {
    let path = directory.path().join("s.yaml");
    fs::write(&path, text).expect("a scenario");
    path
}

fn command(directory: &Scratch, text: &str) -> Command {
    let mut command = Command::new(RAFTQ);
    command
        .arg("run")
        .arg(scenario(directory, text))
        .arg("--out")
        .arg(directory.path().join("run"));
    command.env("RAFTQ_ADAPTERS", root().join("adapters"));
    command
}

fn start(directory: &Scratch, program: &str, args: Vec<String>) -> Process {
    Process::spawn(Launch {
        name: "raftq".into(),
        program: program.into(),
        args: args.into_iter().map(Into::into).collect(),
        env: vec![("RAFTQ_ADAPTERS".into(), root().join("adapters").display().to_string())],
        netns: None,
        stdout: directory.path().join("out"),
        stderr: directory.path().join("err"),
        ended_by: Signal::SIGKILL,
    })
    .expect("it starts")
}

fn words(directory: &Scratch, text: &str) -> Vec<String> {
    let word = |path: PathBuf| path.display().to_string();
    let out = word(directory.path().join("run"));
    vec!["run".into(), word(scenario(directory, text)), "--verbose".into(), "--out".into(), out]
}

fn await_word(file: &Path, word: &str) {
    let said = || fs::read_to_string(file).unwrap_or_default().contains(word).then_some(());
    wait_for(word, LIMIT, STEP, said)
        .unwrap_or_else(|_| panic!("{word}:\n{}", fs::read_to_string(file).unwrap_or_default()));
}

/// Interrupts a run when it has printed `word`. Returns its exit code and its output.
fn interrupted(text: &str, word: &str, signals: &[Signal]) -> (Option<i32>, String) {
    let directory = Scratch::new("rqunit").expect("a directory");
    let mut process = start(&directory, RAFTQ, words(&directory, text));
    await_word(&directory.path().join("err"), word);
    for signal in signals {
        process.signal(*signal).expect("a signal");
    }
    let begin = now();
    let status = process.wait(LIMIT).expect("it ends");
    assert!(since(begin) < SOON, "{word}: {:?}", since(begin));
    no_orphans();
    let said = |name: &str| fs::read_to_string(directory.path().join(name)).unwrap_or_default();
    let junit = quick_junit::Report::deserialize_from_str(&said("run/junit.xml"));
    let junit = junit.expect("junit.xml is written as well");
    assert!(junit.errors > 0 && junit.failures == 0, "it did not pass: {junit:?}");
    (status.code(), said("out") + &said("err"))
}

/// Runs its arguments where iptables is no program.
const WITHOUT_IPTABLES: &str = "\
for program in $(which -a iptables); do mount --bind /dev/null \"$program\"; done
exec \"$@\"";

#[test]
fn without_iptables_nothing_is_started() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", WITHOUT_IPTABLES, "-", RAFTQ]);
    command.args(words(&directory, &patient("0s", "1s", "0s")));
    let output = command.env("RAFTQ_ADAPTERS", root().join("adapters")).output().expect("it runs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(5), "{said}");
    assert!(said.contains("iptables is not installed"), "{said}");
    assert!(!said.contains("starting"), "{said}");
    assert!(!directory.path().join("run").exists());
}

#[test]
fn an_interrupt_before_there_is_a_history_says_where_the_files_are() {
    // The start lasts until a leader is elected.
    let leaderless =
        patient("60s", "1s", "0s").replace("embedded", "embedded, args: [--election-ms=60000]");
    for (text, word, signal, phase) in [
        (leaderless, "starting 3 nodes", Signal::SIGINT, "starting"),
        (patient("60s", "1s", "0s"), "warming up", Signal::SIGTERM, "warming up"),
        (patient("0s", "200ms", "60s"), "waiting for writes", Signal::SIGINT, "settling"),
    ] {
        let (code, said) = interrupted(&text, word, &[signal]);
        assert_eq!(code, Some(2), "{said}");
        assert!(said.contains(&format!("interrupted while {phase}")), "{said}");
        assert!(said.contains("nothing was judged") && said.contains("/run"), "{said}");
        assert_eq!(said.contains("history.jsonl"), phase != "starting", "{said}");
    }
}

#[test]
fn an_interrupt_among_faults_judges_what_was_called_and_a_second_one_does_no_harm() {
    let text = patient("300ms", "60s", "60s");
    let (code, said) = interrupted(&text, "\" active", &[Signal::SIGINT]);
    assert_eq!(code, Some(2), "{said}");
    assert!(said.contains("the run was interrupted"), "{said}");
    assert!(said.contains("linearizable"), "{said}");
    let (code, said) = interrupted(&text, "\" active", &[Signal::SIGINT, Signal::SIGTERM]);
    assert_eq!(code, Some(2), "{said}");
}

#[test]
fn unknown_answers_are_no_success() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let file = directory.path().join("a.yaml");
    let own = fs::read_to_string(root().join("adapters/embedded/adapter.yaml")).expect("it");
    // The response there is not JSON.
    fs::write(&file, own.replace("\"/kv", "\"/nowhere")).expect("an adapter");
    let text = format!(
        "cluster: {{ adapter: {} }}\nload: {{ workload: register, clients: 2, rate: 50 }}\n\
         warm_up: 0s\nlasts: 1s\nsettle: 0s\nrecovers_within: 1s\nrules: []\n",
        file.display()
    );
    let output = command(&directory, &text).output().expect("raftq runs");
    no_orphans();
    let said = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("no operation was ever answered: "), "{said}");
    assert!(said.contains("no write ever succeeded"), "{said}");
    // The messages between nodes are still judged.
    let held: Vec<&str> = said.lines().filter(|line| line.starts_with("  holds")).collect();
    assert!(matches!(held.as_slice(), [one] if one.contains("invariants")), "{said}");
}

/// A small separate disk that is almost full.
struct Disk(PathBuf);

impl Disk {
    fn full(at: PathBuf) -> Self {
        fs::create_dir_all(&at).expect("a directory");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=256k", "tmpfs"]).arg(&at);
        assert!(mount.status().expect("mount runs").success());
        let disk = Self(at);
        fs::write(disk.0.join("ballast"), vec![1; 160 << 10]).expect("room for it");
        disk
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

#[test]
fn a_disk_that_fills_up_ends_the_run_with_the_file_s_name() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let disk = Disk::full(directory.path().join("disk"));
    let text = patient("60s", "1s", "0s").replace("rate: 50, ", "");
    let begin = now();
    let mut command = Command::new(RAFTQ);
    command.arg("run").arg(scenario(&directory, &text)).arg("--out").arg(disk.0.join("run"));
    let output = command.current_dir(root()).output().expect("raftq runs");
    no_orphans();
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(5), "{said}");
    assert!(said.contains("history.jsonl could not be written completely"), "{said}");
    assert!(said.contains("No space left") && said.contains("--out"), "{said}");
    assert!(since(begin) < Duration::from_secs(45), "it did not wait for the end of a phase");
}

#[test]
fn a_reader_that_has_gone_away_changes_nothing() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let text = patient("200ms", "300ms", "0s").replace("rules:\n", "rules: []\n");
    let text = text.lines().filter(|line| !line.contains("name:")).collect::<Vec<_>>().join("\n");
    let mut command = command(&directory, &text);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("raftq");
    drop((child.stdout.take(), child.stderr.take()));
    assert_eq!(child.wait().expect("it ends").code(), Some(0));
    no_orphans();
    assert!(directory.path().join("run/summary.json").is_file());
}

/// A program, and arguments for a short run of the embedded cluster, that any user may use. The
/// results go into `out`.
fn for_anybody(directory: &Scratch, out: &Path) -> (PathBuf, Vec<PathBuf>) {
    let program = directory.path().join("raftq");
    fs::copy(RAFTQ, &program).expect("a copy that anybody may run");
    let chmod = Command::new("chmod").arg("a+rwx").args([directory.path(), out]).status();
    assert!(chmod.expect("chmod runs").success());
    let adapter = directory.path().join("a.yaml");
    fs::copy(root().join("adapters/embedded/adapter.yaml"), &adapter).expect("an adapter");
    // Without checks that depend on how fast the host is.
    let text = patient("1s", "1s", "1s") + "checks: [linearizable, durable]\n";
    let text = text.replace("embedded", &adapter.display().to_string());
    let args = ["run".into(), scenario(directory, &text), "--out".into(), out.join("run")];
    (program, args.to_vec())
}

/// Whether ordinary users may create user namespaces here. Some hosts forbid it.
fn may_create_namespaces() -> bool {
    let mut command = Command::new("unshare");
    command.args(["--user", "true"]).uid(65_534).output().expect("unshare").status.success()
}

#[test]
fn an_ordinary_user_can_run_experiments() {
    let directory = Scratch::new("rqunit").expect("a directory");
    // raftq then has a `/run` of its own, but results in the host's are not lost.
    let out = tempfile::tempdir_in("/run").expect("a directory");
    let (program, args) = for_anybody(&directory, out.path());
    let mut command = Command::new(program);
    let output = command.args(args).uid(65_534).gid(65_534).current_dir("/").output();
    let output = output.expect("it runs");
    let said = String::from_utf8_lossy(&output.stderr);
    if may_create_namespaces() {
        assert_eq!(output.status.code(), Some(0), "{said}");
        assert!(said.contains("without root, so without real-time priority"), "{said}");
        let summary = out.path().join("run/summary.json");
        assert_eq!(summary.metadata().expect("a summary").uid(), 65_534);
    } else {
        assert_eq!(output.status.code(), Some(5), "{said}");
        assert!(said.contains("needs root, or a user namespace of its own"), "{said}");
    }
    no_orphans();
}

#[test]
fn root_of_a_rootless_container_can_run_experiments() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let (program, args) = for_anybody(&directory, directory.path());
    // Such a root has no power over networks, and may not mount a /sys whose parts are hidden.
    let contain = "mount -t tmpfs tmpfs /sys/firmware &&
        exec setpriv --bounding-set -sys_admin,-net_admin \"$@\"";
    let mut command = Command::new("unshare");
    let output = command.args(["--mount", "sh", "-c", contain, "-"]).arg(program).args(args);
    let output = output.current_dir("/").output().expect("it runs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{said}");
    assert!(said.contains("without root, so without real-time priority"), "{said}");
    no_orphans();
}

#[test]
fn where_the_host_forbids_it_nothing_is_left_and_the_setting_is_named() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let (program, args) = for_anybody(&directory, directory.path());
    // A user who is not root, in a namespace that allows no others inside it.
    let forbid = "echo 0 >/proc/sys/user/max_user_namespaces &&
        exec setpriv --ambient-caps -all --inh-caps -all \"$@\"";
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-user=1000", "--map-group=1000", "--keep-caps"]);
    let output = command.args(["sh", "-c", forbid, "-"]).arg(program).args(args).output();
    let output = output.expect("it runs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(5), "{said}");
    assert!(said.contains("sudo sysctl user.max_user_namespaces=10000"), "{said}");
    assert!(!directory.path().join("run").exists(), "a directory of nothing is left");
    no_orphans();
}

/// Runs raftq on a terminal with this number of columns, whose output is recorded.
fn on_a_terminal(directory: &Scratch, text: &str, columns: u16) -> Process {
    let raftq =
        format!("stty rows 24 cols {columns}; exec {RAFTQ} {}", words(directory, text).join(" "));
    let typescript = directory.path().join("screen").display().to_string();
    start(directory, "script", vec!["-q".into(), "-f".into(), "-c".into(), raftq, typescript])
}

#[test]
fn a_terminal_that_is_closed_ends_the_run() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let mut terminal = on_a_terminal(&directory, &patient("300ms", "60s", "60s"), 80);
    await_word(&directory.path().join("screen"), "\" active");
    terminal.kill().expect("the terminal goes");
    let over = || directory.path().join("run/summary.json").is_file().then_some(());
    wait_for("a verdict", LIMIT, STEP, over).expect("it is judged without a terminal");
    no_orphans();
}

#[test]
fn a_narrow_terminal_shows_phase_time_left_and_throughput_in_one_line() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let mut terminal = on_a_terminal(&directory, &patient("2s", "2s", "2s"), 40);
    terminal.wait(LIMIT).expect("it ends");
    no_orphans();
    let screen = fs::read_to_string(directory.path().join("screen")).expect("what was shown");
    let lines: Vec<&str> = screen.split("\r\u{1b}[K").skip(1).collect();
    assert!(lines.iter().any(|line| line.contains("\u{1b}[1m")), "a terminal has colours");
    let lines: Vec<String> =
        lines.into_iter().map(|line| anstream::adapter::strip_str(line).to_string()).collect();
    let lines: Vec<&String> = lines.iter().filter(|line| line.contains("ops/s")).collect();
    for (phase, part) in
        [("warming up", " s left"), ("faults", "[the lea"), ("settling", " s left")]
    {
        let is_printed = |line: &&String| line.starts_with(phase) && line.contains(part);
        assert!(lines.iter().any(is_printed), "{phase}: {lines:?}");
    }
    for line in lines {
        let shown = line.split(['\r', '\n']).next().unwrap_or_default();
        assert!(shown.chars().count() < 40, "{shown}");
    }
}
