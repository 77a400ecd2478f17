//! The Makefile keeps its released targets, and its setup asks before it installs anything.

use serde_json::json;
use std::fs::{self, File, Permissions};
use std::io::{Read, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

const RELEASED: &str = include_str!("../data/released/f521d40a/make-targets.txt");
const QUESTION: &str = "Install it?";

/// A make that inherits nothing from the one that runs the tests.
fn make(args: &[&str]) -> Command {
    let mut command = Command::new("make");
    command.args(args).current_dir(env!("CARGO_MANIFEST_DIR"));
    command.env_clear().env("PATH", std::env::var_os("PATH").expect("a PATH"));
    command
}

fn printed(args: &[&str]) -> String {
    let output = make(args).output().expect("make runs");
    assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

#[test]
#[ignore = "needs make; make test runs it"]
fn released_targets_exist_and_are_in_the_help() {
    assert_eq!(printed(&[]).lines().filter(|line| line.starts_with("make ")).count(), 10);
    let help = printed(&["help-all"]);
    let has_word = |name: &str| help.split_whitespace().any(|word| word == name);
    for target in RELEASED.lines().filter(|target| *target != "help") {
        let commands = printed(&["--dry-run", target]);
        let has_recipe = commands.lines().any(|line| !line.starts_with("tools/setup.sh"));
        assert!(has_recipe || target.starts_with("setup"), "{target} only runs the setup");
        assert!(commands.contains("tools/"), "{target}: {commands}");
        // The help has lists of names for `find-NAME` and `test-NAME`.
        let is_listed = target.split_once('-').is_some_and(|(kind, name)| {
            let is_scenario = commands.contains(&format!("scenarios/{name}.yaml"));
            (kind == "find" || is_scenario) && has_word(name)
        });
        assert!(is_listed || help.contains(&format!("make {target} ")), "{target} has no help");
    }
}

struct Setup {
    has_succeeded: bool,
    messages: String,
    /// The arguments of each call of apt-get.
    apt: String,
}

/// Fills a directory for the PATH: without gcc and xz, and with stubs for what changes the machine.
fn fill(bin: &Path) {
    let path = std::env::var_os("PATH").expect("a PATH");
    for name in "cut dirname echo env find head id make mktemp rm sed sort xargs".split(' ') {
        let mut files = std::env::split_paths(&path).map(|directory| directory.join(name));
        symlink(files.find(|file| file.exists()).expect(name), bin.join(name)).expect("a link");
    }
    for (name, script) in [
        ("apt-get", r#"echo "$*" >>"$0.log""#),
        ("cargo", "echo cargo 1.999.0"),
        ("sudo", r#"shift; exec "$@""#),
    ] {
        stub(&bin.join(name), script);
    }
}

fn stub(file: &Path, script: &str) {
    fs::write(file, format!("#!/bin/sh\n{script}\n")).expect("a file");
    fs::set_permissions(file, Permissions::from_mode(0o755)).expect("its mode");
}

#[test]
#[ignore = "needs make; make test runs it"]
fn install_and_uninstall_take_paths_with_spaces() {
    let home = tempfile::tempdir().expect("a directory");
    let (built, bin) = (home.path().join("my build"), home.path().join("my tools/bin"));
    fs::create_dir_all(built.join("release")).expect("a directory");
    for name in ["raftq", "raftq-nats", "raftq-kafka"] {
        fs::copy("/bin/true", built.join("release").join(name)).expect("a binary");
    }
    let stubs = home.path().join("stubs");
    fs::create_dir(&stubs).expect("a directory");
    stub(&stubs.join("cargo"), &format!("echo '{}'", json!({ "target_directory": built })));
    stub(&stubs.join("sudo"), "false");
    let path = format!("{}:/usr/bin:/bin", stubs.display());
    for (target, files) in [("install", 3), ("uninstall", 0)] {
        let mut command = make(&["--old-file=needed", target, "PREFIX=~/my tools"]);
        let output = command.env("HOME", home.path()).env("PATH", &path).output().expect("make");
        assert!(output.status.success(), "{output:?}");
        assert_eq!(fs::read_dir(&bin).expect("it exists").count(), files, "{target}");
    }
}

/// Runs two targets with different needs; on a terminal if there is an answer to type.
fn set_up(answer: Option<&str>) -> Setup {
    let bin = tempfile::tempdir().expect("a directory");
    fill(bin.path());
    let mut command = make(&["setup-host", "setup-test"]);
    command.env("PATH", bin.path());
    let terminal = answer.map(|answer| {
        let pty = nix::pty::openpty(None, None).expect("a terminal");
        command.stdin(pty.slave.try_clone().expect("a copy")).stderr(pty.slave);
        let mut terminal = File::from(pty.master);
        // Further questions must fail the test, not block it.
        terminal.write_all(answer.repeat(5).as_bytes()).expect("it has room");
        terminal
    });
    let mut output = command.output().expect("make runs");
    drop(command);
    if let Some(mut terminal) = terminal {
        terminal.read_to_end(&mut output.stderr).expect_err("a closed terminal ends with EIO");
    }
    Setup {
        has_succeeded: output.status.success(),
        messages: String::from_utf8_lossy(&output.stderr).into_owned(),
        apt: fs::read_to_string(bin.path().join("apt-get.log")).unwrap_or_default(),
    }
}

#[test]
#[ignore = "needs make; make test runs it"]
fn setup_installs_what_it_lists_and_asks_once_on_a_terminal() {
    for (answer, questions) in [(Some("y\n"), 1), (None, 0)] {
        let Setup { has_succeeded, messages, apt } = set_up(answer);
        assert!(has_succeeded, "{messages}");
        assert_eq!(messages.matches(QUESTION).count(), questions, "{messages}");
        let list = messages.lines().find_map(|line| line.split_once("dependencies: "));
        let listed = list.expect("a list").1;
        let installed: Vec<&str> =
            apt.lines().filter_map(|line| Some(line.split_once(" install ")?.1)).collect();
        assert_eq!(installed, [listed]);
        assert!(listed.contains("gcc") && listed.contains("xz-utils"), "{listed}");
        for unneeded in ["golang", "tshark", "python3-pip", "libnetfilter", ".tools"] {
            assert!(!messages.contains(unneeded), "{messages}");
        }
    }
}

#[test]
#[ignore = "needs make; make test runs it"]
fn setup_installs_nothing_after_no_or_the_end_of_the_input() {
    for answer in ["no\n", "\x04"] {
        let Setup { has_succeeded, messages, apt } = set_up(Some(answer));
        assert!(!has_succeeded && messages.contains("nothing was installed"), "{messages}");
        assert_eq!((messages.matches(QUESTION).count(), apt.as_str()), (1, ""), "{messages}");
    }
}
