//! `raftq clean` finds rules of raftq that were restored from an old `iptables-save`, and does not
//! touch those of a running raftq whose records are elsewhere.

use nix::sys::signal::Signal;
use raftq_harness::netns::Namespace;
use raftq_testkit::shutdown::{DELAY, Lab, Raftq, exe};
use std::fs::File;
use std::path::PathBuf;
use std::process::{Command, Stdio};

const FLAVOURS: [&str; 2] = ["nft", "legacy"];

/// Runs `raftq clean` with the default directory of records, which all raftqs of a host share.
fn clean() -> String {
    let output = Command::new(exe()).arg("clean").env_remove("RAFTQ_RUN_DIR").output();
    let output = output.expect("it starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// A namespace in which an old save was restored, as `iptables-persistent` does at boot. The save
/// was made while raftq was attached; its rule file is kept.
struct Restored {
    lab: Lab,
    flavour: &'static str,
    rules: PathBuf,
}

impl Restored {
    fn new(flavour: &'static str) -> Self {
        let lab = Lab::new(2);
        let rules = lab.rules_file(DELAY);
        let made = Self { lab, flavour, rules };
        let mut raftq = made.attach();
        let save = made.save();
        assert!(save.contains("NFQUEUE"), "{save}");
        // Its records are in another directory.
        assert!(!clean().contains("no record"), "a raftq that lives is left alone");
        raftq.signal(Signal::SIGINT);
        assert_eq!(raftq.exit_code(), Some(0), "{}", raftq.process.log_tail());

        let file = made.lab.write("old.save", &save);
        let mut restore = Command::new("ip");
        let program = format!("iptables-{flavour}-restore");
        restore.args(["netns", "exec", made.node().name(), &program]);
        restore.stdin(Stdio::from(File::open(file).expect("written")));
        assert!(restore.status().expect("it runs").success());
        made
    }

    fn node(&self) -> &Namespace {
        self.lab.node(0)
    }

    fn save(&self) -> String {
        let program = format!("iptables-{}-save", self.flavour);
        let save = self.node().run(&program, &["-t", "mangle"]).expect("saved");
        String::from_utf8_lossy(&save.stdout).into_owned()
    }

    fn attach(&self) -> Raftq {
        let rules = self.rules.to_str().expect("a plain path");
        // The time limit is only for a test that is itself killed.
        let args = ["--iptables", self.flavour, "--rules", rules, "--for", "60s"];
        let mut raftq = Raftq::start(&self.lab, "raftq", None, &args);
        raftq.await_line("attached to", 1);
        raftq
    }
}

#[test]
fn clean_removes_rules_of_an_old_save() {
    for flavour in FLAVOURS {
        let old = Restored::new(flavour);
        let said = clean();
        let place = format!("removed its rules in netns {}", old.node().name());
        assert!(said.contains("(no record)") && said.contains(&place), "{said}");
        assert!(!old.save().contains("RAFTQ"), "{flavour}");
        assert!(clean().contains("nothing to clean"));
    }
}

/// The old rules would queue packets a second time.
#[test]
fn attaching_removes_rules_of_an_old_save() {
    for flavour in FLAVOURS {
        let old = Restored::new(flavour);
        let mut raftq = old.attach();
        let jumps = old.save().matches("-A INPUT -j RAFTQ-").count();
        assert_eq!(jumps, 1, "{}", old.save());
        raftq.signal(Signal::SIGINT);
        assert_eq!(raftq.exit_code(), Some(0), "{}", raftq.process.log_tail());
        assert!(!old.save().contains("RAFTQ"), "{flavour}");
    }
}
