//! Adapters whose nodes mount something in their data directory.

use super::own_adapter::{Privileges, shell};
use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::Ran;
use serde_json::json;
use std::fs;

#[derive(Debug)]
struct Mounting {
    is_tmpfs: bool,
    /// Otherwise `before` mounts it at the data directory itself.
    is_late: bool,
    has_private_tmp: bool,
    fault: &'static str,
}

impl Mounting {
    fn of(number: u64) -> Self {
        // Twelve cases have each pair of values.
        let (is_late, is_tmpfs) = (number & 1 == 1, number & 2 == 2);
        let fault = ["crash", "wipe", "power_failure"][number as usize % 3];
        Self { is_tmpfs, is_late, has_private_tmp: number < 4, fault }
    }

    fn run(&self, directory: &Scratch) -> Ran {
        let own = directory.path().join("own");
        let what = if self.is_tmpfs {
            "-t tmpfs none".into()
        } else {
            format!("--bind {}", own.display())
        };
        let mut keys = vec![("private_tmp", json!(self.has_private_tmp))];
        let mut steps = vec![json!({ "node": "n1", "do": self.fault, "for": "100ms" })];
        // The command has to name the directory, which `private_tmp` would hide.
        let mut before = format!(": {}", own.display());
        if self.is_late {
            // raftq does not see the node alive after this.
            let mount = format!("mkdir $NODE_DATA/in && mount {what} $NODE_DATA/in");
            let command = format!("nsenter -m -t $NODE_PID sh -c '{mount}' && kill -9 $NODE_PID");
            steps.insert(0, json!({ "node": "n1", "do": { "command": command }, "for": "300ms" }));
        } else {
            before = format!("{before}; [ -e $0/keep ] || {{ mount {what} $0 && touch $0/keep; }}");
        }
        keys.push(("before", shell(&before)));
        Privileges::Root.run(directory, &keys, 1, &steps)
    }

    fn expected(&self) -> (i32, &'static str) {
        match self.fault {
            "wipe" => (2, "had a wipe that did not reach"),
            "power_failure" => (2, "did not reach"),
            _ if self.is_tmpfs && self.has_private_tmp && !self.is_late => {
                (2, "n1 lost what is mounted at")
            }
            _ => (0, "holds"),
        }
    }
}

#[test]
fn a_mount_in_the_data_directory_is_seen_and_spared_whenever_it_is_made() {
    for case in (0..12).map(Mounting::of) {
        let directory = Scratch::new("rqunit").expect("a directory");
        let own = directory.path().join("own");
        fs::create_dir(&own).and_then(|()| fs::write(own.join("keep"), "")).expect("a file");
        let (ran, (code, words)) = (case.run(&directory), case.expected());
        assert!(ran.code == Some(code) && ran.said().contains(words), "{case:?}\n{}", ran.said());
        assert!(own.join("keep").exists(), "{case:?}");
        let mounts = fs::read_to_string("/proc/self/mountinfo").expect("the mounts");
        assert!(!mounts.contains("rqdata"), "{case:?}\n{mounts}");
    }
}

#[test]
fn a_mount_that_is_made_once_outlasts_a_restart_or_explains_the_loss() {
    let crash = [json!({ "node": "n1", "do": "crash", "for": "100ms" })];
    for (has_private_tmp, code) in [(false, 0), (true, 2)] {
        let directory = Scratch::new("rqunit").expect("a directory");
        let own = directory.path().display();
        let script = format!(
            "[ -e {own}/at ] || {{ mkdir {own}/at {own}/store; ln -s {own}/at/wal $0/wal; \
             touch {own}/at/wal {own}/store/wal; mount --bind {own}/store {own}/at; }}"
        );
        let keys = [("private_tmp", json!(has_private_tmp)), ("before", shell(&script))];
        let ran = Privileges::Root.run(&directory, &keys, 1, &crash);
        let at = directory.path().join("at");
        let _ = nix::mount::umount2(&at, nix::mount::MntFlags::MNT_DETACH);
        assert_eq!(ran.code, Some(code), "{}", ran.said());
        assert_eq!(ran.said().contains("n1 lost what is mounted at"), code == 2, "{}", ran.said());
    }
}
