//! However an attached raftq ends, the firewall is as before, and no record and no process is left:
//! normal end, signals, closed terminals and pipes, and an interrupted attach.
//!
//! No node runs here: the firewall rules are the same without packets.

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::pty::openpty;
use nix::sys::signal::Signal;
use raftq_common::clock::{pause, wait_for};
use raftq_testkit::shutdown::{DELAY, Gate, Lab, Raftq, SOON, STEP, exe, kill, state, stop};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

fn args<'a>(rules: &'a Path, more: &[&'a str]) -> Vec<&'a str> {
    let rules = rules.to_str().expect("a plain path");
    let mut args = vec!["--iptables", "nft", "--rules", rules];
    // The time limit is only for a test that is itself killed.
    args.extend(if more.is_empty() { &["--for", "60s"] } else { more });
    args
}

#[test]
fn signals_that_ask_for_an_end() {
    let (lab, rules) = Lab::with_rules(2);
    for signal in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGQUIT] {
        for queue in ["raw", "nfq"] {
            let more = ["--queue", queue, "--for", "60s"];
            let mut raftq = Raftq::start(&lab, "raftq", None, &args(&rules, &more));
            raftq.await_line("attached to", 1);
            raftq.end_by(signal, Some(0), &lab);
        }
    }
}

#[test]
fn every_namespace_that_takes_no_rules_is_named() {
    let (lab, rules) = Lab::with_rules(3);
    // The first call succeeds, and so does the one that removes its rules.
    let gate = Gate::new(
        &lab,
        "if mkdir \"$gate/first\" 2>/dev/null; then :\n\
         elif mkdir \"$gate/second\" 2>/dev/null; then echo 'not today' >&2; exit 1\n\
         elif mkdir \"$gate/third\" 2>/dev/null; then echo 'nor tomorrow' >&2; exit 1; fi",
    );
    let mut raftq = Raftq::start(&lab, "raftq", Some(&gate), &args(&rules, &[]));
    assert_eq!(raftq.exit_code(), Some(5));
    let said = raftq.process.stderr();
    assert!(said.contains("not today") && said.contains("nor tomorrow"), "{said}");
    assert!(said.contains("installed in netns") && !said.contains("another program"), "{said}");
    lab.await_nothing_left();
}

/// Versions 1.8.2 to 1.8.6 do this on every call.
#[test]
fn an_iptables_that_makes_all_base_chains() {
    let (lab, rules) = Lab::with_rules(2);
    let gate = Gate::new(
        &lab,
        "{ echo '*mangle'\n\
         for chain in PREROUTING INPUT FORWARD OUTPUT POSTROUTING; do\n\
         echo \":$chain ACCEPT [0:0]\"; done\n\
         echo COMMIT; } | $real --noflush",
    );
    let mut raftq = Raftq::start(&lab, "raftq", Some(&gate), &args(&rules, &[]));
    raftq.await_line("attached to", 1);
    let chains = lab.node(0).run("nft", &["list", "chains", "ip"]).expect("they are listed");
    assert!(String::from_utf8_lossy(&chains.stdout).contains("POSTROUTING"), "{chains:?}");
    raftq.end_by(Signal::SIGINT, Some(0), &lab);
}

/// Version 1.8.2 does this.
#[test]
fn an_iptables_that_cannot_save_a_missing_table() {
    let (lab, rules) = Lab::with_rules(2);
    let gate = Gate::new(&lab, "");
    gate.wrap(
        "iptables-nft-save",
        "nft list table ip mangle >/dev/null 2>&1 || { touch \"$gate/refused\"; exit 1; }",
    );
    let mut raftq = Raftq::start(&lab, "raftq", Some(&gate), &args(&rules, &[]));
    raftq.await_line("attached to", 1);
    raftq.signal(Signal::SIGSTOP);
    raftq.await_line("does not respond", 1);
    lab.await_firewall_as_before();
    raftq.end_by(Signal::SIGKILL, None, &lab);
    assert!(gate.has("refused"));
    let said = raftq.process.stderr();
    assert!(!said.contains("warning"), "{said}");
}

/// Version 1.8.4 does this.
#[test]
fn an_iptables_that_fails_when_another_program_changes_rules() {
    let (lab, rules) = Lab::with_rules(2);
    let failing = |name: &str| {
        format!(
            "if mkdir \"$gate/{name}\" 2>/dev/null; then\n\
             nft add table ip other && nft delete table ip other; kill -SEGV $$; fi"
        )
    };
    let gate = Gate::new(&lab, &failing("restore"));
    gate.wrap("iptables-nft-save", &failing("save"));
    let mut raftq = Raftq::start(&lab, "raftq", Some(&gate), &args(&rules, &["--for", "1s"]));
    assert_eq!(raftq.exit_code(), Some(0), "{}", raftq.process.log_tail());
    assert!(gate.has("restore") && gate.has("save"));
    let said = raftq.process.stderr();
    assert!(!said.contains("warning"), "{said}");
    lab.await_nothing_left();
}

#[test]
fn rules_that_cannot_be_removed_keep_their_record_until_they_can() {
    let (lab, rules) = Lab::with_rules(2);
    for signal in [Signal::SIGINT, Signal::SIGTSTP, Signal::SIGKILL, Signal::SIGSTOP] {
        // Both calls that install rules succeed, and every later one fails.
        let gate = Gate::new(
            &lab,
            "mkdir \"$gate/first\" 2>/dev/null || mkdir \"$gate/second\" 2>/dev/null || exit 1",
        );
        let mut raftq = Raftq::start(&lab, "raftq", Some(&gate), &args(&rules, &[]));
        raftq.await_line("attached to", 1);
        raftq.signal(signal);
        let word = "run `raftq clean`";
        let said = || raftq.process.stderr().contains(word).then_some(());
        wait_for(word, SOON, STEP, said).expect("raftq or its guardian says a hint");
        raftq.signal(Signal::SIGCONT);
        let code = raftq.exit_code();
        assert_eq!(code, (signal != Signal::SIGKILL).then_some(5), "{signal}");
        assert!(!lab.changes().is_empty(), "{signal}");
        assert_eq!(lab.records().len(), 1, "{signal}");
        let output = lab.clean();
        assert!(output.status.success(), "{signal}: {output:?}");
        lab.await_nothing_left();
    }
}

/// raftq on its own terminal, which is closed when `terminal` is dropped.
struct OnTerminal {
    child: Child,
    terminal: Option<File>,
}

impl OnTerminal {
    fn start(lab: &Lab, rules: &Path, stderr: Option<&Path>) -> Self {
        let pty = openpty(None, None).expect("a terminal");
        // A terminal hangs up only when no process has its master side open, including raftq
        // itself.
        fcntl(&pty.master, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC)).expect("closed on exec");
        let side = || Stdio::from(pty.slave.try_clone().expect("a copy"));
        let file = |path: &Path| Stdio::from(File::create(path).expect("a file"));
        let child = Command::new("setsid")
            .arg("--ctty")
            .arg(exe())
            .args(args(rules, &[]))
            .env("RAFTQ_RUN_DIR", lab.run_directory())
            .stdin(side())
            .stdout(side())
            .stderr(stderr.map_or_else(side, file))
            .spawn()
            .expect("it starts");
        Self { child, terminal: Some(pty.master.into()) }
    }

    /// Reads the output until the rules are installed.
    fn await_attached(&mut self, lab: &Lab) {
        let terminal = self.terminal.as_mut().expect("it is open");
        let mut shown = Vec::new();
        let mut buffer = [0; 4096];
        while !String::from_utf8_lossy(&shown).contains("attached to") {
            let n = terminal.read(&mut buffer).expect("raftq says something");
            shown.extend_from_slice(&buffer[..n]);
        }
        assert_ne!(lab.changes(), [""; 0]);
    }

    fn await_end(&mut self) -> Option<i32> {
        let ended = || self.child.try_wait().expect("it is our child");
        wait_for("raftq to end", SOON, STEP, ended).expect("it ends").code()
    }
}

impl Drop for OnTerminal {
    fn drop(&mut self) {
        self.terminal = None;
        if self.child.try_wait().is_ok_and(|status| status.is_none()) {
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}

#[test]
fn a_terminal_that_is_closed() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = OnTerminal::start(&lab, &rules, None);
    raftq.await_attached(&lab);
    raftq.terminal = None;
    raftq.await_end();
    lab.await_nothing_left();
}

#[test]
fn a_terminal_that_is_closed_while_messages_go_to_a_file() {
    let (lab, rules) = Lab::with_rules(2);
    let log = lab.scratch.path().join("log");
    let mut raftq = OnTerminal::start(&lab, &rules, Some(&log));
    let attached = || {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        text.contains("attached to").then_some(())
    };
    wait_for("raftq to attach", SOON, STEP, attached).expect("it attaches");
    raftq.terminal = None;
    raftq.await_end();
    lab.await_nothing_left();
}

#[test]
fn killed_when_its_terminal_is_gone_too() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = OnTerminal::start(&lab, &rules, None);
    raftq.await_attached(&lab);
    let pid = i32::try_from(raftq.child.id()).expect("a pid");
    // A stopped raftq does not react to the hang-up, and its guardian has no process to inform.
    stop(pid);
    raftq.terminal = None;
    kill(pid, Signal::SIGKILL);
    raftq.await_end();
    lab.await_nothing_left();
}

#[test]
fn ctrl_z_and_ctrl_c_at_a_terminal() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = OnTerminal::start(&lab, &rules, None);
    raftq.await_attached(&lab);
    let pid = raftq.child.id();
    let mut terminal = raftq.terminal.as_ref().expect("open").try_clone().expect("a copy");
    std::io::Write::write_all(&mut terminal, b"\x1a").expect("Ctrl-Z");
    let stopped = || (state(pid) == Some('T')).then_some(());
    wait_for("raftq to stop", SOON, STEP, stopped).expect("it stops");
    assert_eq!(lab.changes(), Vec::<String>::new());
    kill(i32::try_from(pid).expect("a pid"), Signal::SIGCONT);
    let back = || (!lab.changes().is_empty()).then_some(());
    wait_for("the rules to come back", SOON, STEP, back).expect("they do");
    std::io::Write::write_all(&mut terminal, b"\x03").expect("Ctrl-C");
    assert_eq!(raftq.await_end(), Some(2));
    lab.await_nothing_left();
}

#[test]
fn output_without_a_reader() {
    let lab = Lab::new(2);
    // The rule never matches, so there is also a warning, which no process reads.
    let rules = lab.rules_file(&DELAY.replace("optional: true", "optional: false"));
    for (program, redirect) in [("head -c 0", ""), ("head -c 0", "2>&1"), ("true", "2>&1 >&-")] {
        let rules = args(&rules, &["--for", "1s"]).join(" ");
        // The shell ends when the pipe is closed, so raftq's exit code is written to a file.
        let code: PathBuf = lab.scratch.path().join("code");
        let line = format!(
            "( {} {rules} {redirect}; echo $? >{} ) | {program}",
            exe().display(),
            code.display()
        );
        let mut shell = Command::new("sh");
        shell.args(["-c", &line]).env("RAFTQ_RUN_DIR", lab.run_directory()).stderr(Stdio::null());
        assert!(shell.status().expect("it runs").success());
        assert_eq!(std::fs::read_to_string(&code).expect("written").trim(), "3", "{line}");
        lab.await_nothing_left();
    }
}

#[test]
fn a_guardian_that_is_killed_is_replaced_and_the_new_one_guards() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = Raftq::attach(&lab, &rules);
    let standing = lab.changes();
    kill(raftq.guardian(), Signal::SIGKILL);
    raftq.await_line("was replaced", 1);
    assert_eq!(lab.changes(), standing);
    raftq.end_by(Signal::SIGKILL, None, &lab);
}

#[test]
fn a_stopped_guardian_delays_nothing() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = Raftq::attach(&lab, &rules);
    stop(raftq.guardian());
    raftq.end_by(Signal::SIGINT, Some(0), &lab);
}

#[test]
fn stopped_for_a_moment_nothing_happens() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = Raftq::attach(&lab, &rules);
    let standing = lab.changes();
    for _ in 0..5 {
        raftq.signal(Signal::SIGSTOP);
        raftq.await_stop();
        pause(Duration::from_millis(200));
        raftq.signal(Signal::SIGCONT);
        pause(Duration::from_millis(150));
    }
    assert_eq!(lab.changes(), standing);
    raftq.end_by(Signal::SIGINT, Some(0), &lab);
}

#[test]
fn stopped_and_then_killed() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = Raftq::attach(&lab, &rules);
    raftq.signal(Signal::SIGSTOP);
    lab.await_firewall_as_before();
    raftq.end_by(Signal::SIGKILL, None, &lab);
}

#[test]
fn stopped_from_the_terminal_and_then_killed() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = Raftq::attach(&lab, &rules);
    raftq.signal(Signal::SIGTSTP);
    raftq.await_stop();
    assert_eq!(lab.changes(), Vec::<String>::new());
    raftq.end_by(Signal::SIGKILL, None, &lab);
}

#[test]
fn ctrl_z_again_and_again() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = Raftq::attach(&lab, &rules);
    for n in 1..=3 {
        // The second signal arrives while raftq is stopping or stopped, and is discarded when it
        // continues.
        raftq.signal(Signal::SIGTSTP);
        raftq.signal(Signal::SIGTSTP);
        raftq.await_stop();
        raftq.signal(Signal::SIGTSTP);
        assert_eq!(lab.changes(), Vec::<String>::new());
        raftq.signal(Signal::SIGCONT);
        raftq.await_line("active again", n);
        assert_ne!(lab.changes(), [""; 0]);
    }
    raftq.end_by(Signal::SIGINT, Some(2), &lab);
}

#[test]
fn continued_before_it_has_stopped() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = Raftq::attach(&lab, &rules);
    for n in 1..=5 {
        raftq.signal(Signal::SIGTSTP);
        // This is sent as soon as raftq reports that it will stop; it may have stopped or not.
        raftq.await_line("stopped:", n);
        raftq.signal(Signal::SIGCONT);
        raftq.await_line("continued:", n);
    }
    raftq.end_by(Signal::SIGINT, Some(2), &lab);
}

#[test]
fn a_guardian_has_no_socket_of_raftqs() {
    let (lab, rules) = Lab::with_rules(2);
    for queue in ["raw", "nfq"] {
        let more = ["--queue", queue, "--for", "60s", "--verbose"];
        let mut raftq = Raftq::start(&lab, "raftq", None, &args(&rules, &more));
        raftq.await_line("attached to", 1);
        // The guardian would keep the queue bound after raftq's death, and packets would wait
        // forever.
        let entries = std::fs::read_dir(format!("/proc/{}/fd", raftq.guardian()));
        let links = entries.expect("it runs").flatten().map(|fd| std::fs::read_link(fd.path()));
        let links: Vec<_> = links.flatten().map(|to| to.display().to_string()).collect();
        let sockets: Vec<_> = links.iter().filter(|to| to.starts_with("socket:")).collect();
        assert!(sockets.is_empty() && links.iter().any(|to| to.contains("heart")), "{links:?}");
        raftq.end_by(Signal::SIGINT, Some(0), &lab);
    }
}

#[test]
fn a_stopped_guardian_goes_on_when_raftq_is_killed() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = Raftq::attach(&lab, &rules);
    stop(raftq.guardian());
    // Its process group is then orphaned, so the kernel continues it.
    raftq.end_by(Signal::SIGKILL, None, &lab);
}

#[test]
fn stopped_on_its_way_out() {
    let (lab, rules) = Lab::with_rules(3);
    for (signal, code) in [(Signal::SIGINT, 0), (Signal::SIGTSTP, 2)] {
        let gate = Gate::closed(&lab, 3..6);
        let mut raftq = Raftq::start(&lab, "raftq", Some(&gate), &args(&rules, &[]));
        raftq.await_line("attached to", 1);
        raftq.signal(signal);
        gate.await_waiting(3);
        // It has started to remove the rules, but they are still there.
        raftq.signal(Signal::SIGSTOP);
        raftq.await_stop();
        lab.await_firewall_as_before();
        gate.open();
        raftq.end_by(Signal::SIGCONT, Some(code), &lab);
    }
}

#[test]
fn frozen_together_with_its_guardian_nothing_happens() {
    let (lab, rules) = Lab::with_rules(2);
    let mut raftq = Raftq::attach(&lab, &rules);
    let standing = lab.changes();
    stop(raftq.guardian());
    raftq.signal(Signal::SIGSTOP);
    raftq.await_stop();
    pause(Duration::from_millis(700));
    kill(raftq.guardian(), Signal::SIGCONT);
    pause(Duration::from_millis(100));
    raftq.signal(Signal::SIGCONT);
    pause(Duration::from_millis(700));
    assert_eq!(lab.changes(), standing);
    raftq.end_by(Signal::SIGINT, Some(0), &lab);
}
