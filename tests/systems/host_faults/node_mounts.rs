//! Adapters whose nodes mount something in their data directory, or share a file.

use super::data_outside::EMBEDDED;
use super::scenario;
use fastrand::Rng;
use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{Ran, run_text};
use serde_json::{Value, json};
use std::fs;

/// `RAFTQ_DATA_OUTSIDE=500` tries more.
fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("RAFTQ_DATA_OUTSIDE").map_or(12, |it| it.parse().expect("a number"))
}

/// Runs the embedded cluster with these further keys of `node`.
fn run(directory: &Scratch, keys: &[(&str, Value)], nodes: usize, steps: &[Value]) -> Ran {
    let keys: Vec<_> = keys.iter().map(|(key, value)| format!("{key}: {value}\n  ")).collect();
    let path = directory.path().join("adapter.yaml");
    let adapter = EMBEDDED.replace("join_args:", &(keys.concat() + "join_args:"));
    fs::write(&path, adapter).expect("it is written");
    let steps: Vec<_> =
        steps.iter().flat_map(|it| [it.clone(), json!({ "until": "done" })]).collect();
    let cluster = format!("adapter: {}, nodes: {nodes}", path.display());
    run_text(
        &scenario(&cluster, &format!("steps: {}\nchecks: [durable, recovers]", json!(steps))),
        &[],
    )
}

/// A command that has the data directory in `$0`, and the node's name in `$1`.
fn shell(script: &str) -> Value {
    json!([{ "command": ["sh", "-c", script, "{{ node.data }}", "{{ node.name }}"] }])
}

#[derive(Debug)]
struct Mounting {
    is_tmpfs: bool,
    /// Otherwise `before` mounts it at the data directory itself.
    is_late: bool,
    has_private_tmp: bool,
    fault: &'static str,
}

impl Mounting {
    fn of(seed: u64) -> Self {
        // Twelve seeds have each pair of values.
        let (is_late, is_tmpfs) = (seed & 1 == 1, seed & 2 == 2);
        let fault = ["crash", "wipe", "power_failure"][seed as usize % 3];
        Self { is_tmpfs, is_late, has_private_tmp: (seed % 12 < 4) == (seed % 24 < 12), fault }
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
        run(directory, &keys, 1, &steps)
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
    for case in seeds().map(Mounting::of) {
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

/// Ways to write to the file `$f`, and whether the node may depend on it even if it is a log.
const WRITES: [(&str, bool); 6] = [
    ("echo $1 >>$f", false),
    ("echo $1 >$f.$1; mv $f.$1 $f", false),
    ("exec 3>>$f; sleep 1000 >/dev/null 2>&1 &", false),
    ("ln -s $1.log $f.$1; mv -T $f.$1 $f", false),
    ("printf \"\\0\" >>$f", true),
    ("echo $1 >>$f; cat $f", true),
];

#[derive(Debug)]
struct Sharing {
    write: (&'static str, bool),
    name: &'static str,
    is_listed: bool,
    fault: &'static str,
}

impl Sharing {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let names = ["state", "state", "state.log", "state.log", "state-$1"];
        Self {
            write: WRITES[seed as usize % WRITES.len()],
            name: names[rng.usize(..names.len())],
            is_listed: rng.u8(..6) == 0,
            fault: if rng.bool() { "crash" } else { "power_failure" },
        }
    }

    fn is_shared_data(&self) -> bool {
        let is_link_to_log = self.write.0.starts_with("ln");
        let is_data = self.write.1 || self.name == "state" && !is_link_to_log;
        is_data && !self.is_listed && !self.name.contains('$')
    }
}

#[test]
fn a_file_that_nodes_share_may_explain_a_violation() {
    let mut codes = Vec::new();
    for case in seeds().map(Sharing::draw) {
        let directory = Scratch::new("rqunit").expect("a directory");
        let file = format!("{}/{}", directory.path().display(), case.name);
        // Each restart forgets all writes.
        let script = format!("rm -rf $0/wal; f={file}; {}", case.write.0);
        let listed = if case.is_listed { "state*" } else { "other" };
        let keys = [("before", shell(&script)), ("not_data", json!([listed]))];
        let fault = json!({ "node": "any", "do": case.fault, "for": "100ms" });
        let ran = run(&directory, &keys, 2, &[fault]);
        let code = if case.is_shared_data() { 2 } else { 1 };
        assert_eq!(ran.code, Some(code), "{case:?}\n{}", ran.said());
        assert_eq!(ran.said().contains("n1 and n2 both write to"), code == 2, "{}", ran.said());
        codes.push(code);
    }
    assert!(codes.contains(&1) && codes.contains(&2), "the seeds have only one kind of case");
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
        let ran = run(&directory, &keys, 1, &crash);
        let at = directory.path().join("at");
        let _ = nix::mount::umount2(&at, nix::mount::MntFlags::MNT_DETACH);
        assert_eq!(ran.code, Some(code), "{}", ran.said());
        assert_eq!(ran.said().contains("n1 lost what is mounted at"), code == 2, "{}", ran.said());
    }
}

#[test]
fn a_file_of_an_earlier_run_may_explain_a_violation_even_if_it_is_closed() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let script = format!("rm -rf $0/wal; echo 1 >>{}/applied", directory.path().display());
    let crash = [json!({ "node": "n1", "do": "crash", "for": "100ms" })];
    for code in [1, 2] {
        let ran = run(&directory, &[("before", shell(&script))], 1, &crash);
        assert_eq!(ran.code, Some(code), "{}", ran.said());
        assert_eq!(ran.said().contains("/applied` from before this run"), code == 2);
    }
}
