//! Nodes that share a file with each other, or with an earlier run.

use super::own_adapter::{Privileges, shell};
use fastrand::Rng;
use raftq_common::clock::wait_for;
use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{LIMIT, Ran, STEP};
use serde_json::json;
use std::fs;
use std::process::Command;

/// `RAFTQ_DATA_OUTSIDE=500` tries more.
fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("RAFTQ_DATA_OUTSIDE").map_or(20, |it| it.parse().expect("a number"))
}

/// Ways to write to the file `$f`, and whether the node may depend on it even if it is a log.
const WRITES: [(&str, bool); 10] = [
    ("echo $1 >>$f", false),
    ("echo $1 >$f.$1; mv $f.$1 $f", false),
    ("exec 3>>$f; sleep 1000 >/dev/null 2>&1 &", false),
    ("ln -s $1.log $f.$1; mv -T $f.$1 $f", false),
    ("printf \"\\0\" >>$f", true),
    ("echo $1 >>$f; cat $f", true),
    ("ln -sf $f $0/link; echo $1 >>$0/link", false),
    ("cd $(dirname $f); echo $1 >>../files/$(basename $f)", false),
    ("echo $1 >$f.$1; ln -f $f.$1 $f; rm $f.$1", false),
    ("mkdir $f.$1; mv -T $f.$1 $f", true),
];

const UNSEEN: &str = "raftq could not follow all its files";

#[derive(Debug)]
struct Sharing {
    write: (&'static str, bool),
    name: &'static str,
    is_listed: bool,
    is_on_fuse: bool,
    has_private_tmp: bool,
    privileges: Privileges,
    fault: &'static str,
}

impl Sharing {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let names = ["state", "state", "state.log", "state.log", "state-$1"];
        let is_root = (seed as usize / WRITES.len()).is_multiple_of(2);
        let faults = ["crash", if is_root { "power_failure" } else { "kill" }];
        Self {
            write: WRITES[seed as usize % WRITES.len()],
            name: names[rng.usize(..names.len())],
            is_listed: rng.u8(..6) == 0,
            is_on_fuse: rng.u8(..4) == 0,
            has_private_tmp: rng.u8(..4) == 0,
            privileges: if is_root { Privileges::Root } else { Privileges::UserNamespace },
            fault: faults[rng.usize(..faults.len())],
        }
    }

    fn run(&self) -> Ran {
        let directory = Scratch::new("rqunit").expect("a directory");
        let files = directory.path().join("files");
        fs::create_dir(&files).expect("it is made");
        if self.is_on_fuse {
            let mount = "mkdir $0.below && bindfs $0.below $0";
            let status = Command::new("sh").args(["-c", mount]).arg(&files).status();
            assert!(status.expect("a shell").success());
        }
        // Each restart forgets all writes.
        let (at, (write, _)) = (files.display(), self.write);
        let script = format!("rm -rf $0/wal; f={at}/{}; {write}", self.name);
        let listed = if self.is_listed { "files/*" } else { "other" };
        let keys = [
            ("before", shell(&script)),
            ("not_data", json!([listed])),
            ("private_tmp", json!(self.has_private_tmp)),
        ];
        let fault = json!({ "node": "any", "do": self.fault, "for": "100ms" });
        let ran = self.privileges.run(&directory, &keys, 2, &[fault]);
        let _ = nix::mount::umount2(&files, nix::mount::MntFlags::MNT_DETACH);
        ran
    }

    /// The words of the result, if it is undecided.
    fn doubt(&self) -> Option<&'static str> {
        let (write, is_always_data) = self.write;
        let is_link_to_log = write.contains("$1.log");
        let is_data = is_always_data || self.name == "state" && !is_link_to_log;
        let is_shared = is_data && !self.name.contains('$');
        if self.is_listed {
            None
        } else if self.is_on_fuse && self.privileges == Privileges::Root {
            // Only the contents of its files are watched. Its names are the server's.
            let is_seen = write.starts_with("exec") && is_shared;
            let has_contents = write.contains('>');
            has_contents.then_some(if is_seen { "both write to" } else { UNSEEN })
        } else {
            is_shared.then_some("n1 and n2 both write to")
        }
    }
}

#[test]
fn a_file_that_nodes_share_may_explain_a_violation() {
    let mut codes = Vec::new();
    for case in seeds().map(Sharing::draw) {
        let (ran, doubt) = (case.run(), case.doubt());
        let code = if doubt.is_some() { 2 } else { 1 };
        assert_eq!(ran.code, Some(code), "{case:?}\n{}", ran.said());
        assert!(ran.said().contains(doubt.unwrap_or("violated")), "{case:?}\n{}", ran.said());
        codes.push(code);
    }
    assert!(codes.contains(&1) && codes.contains(&2), "the seeds have only one kind of case");
}

/// What a node does with the file `$d/f`, and whether it then depends on one of an earlier run.
const REUSES: [(&str, bool); 11] = [
    ("echo 1 >>$d/f", true),
    ("cat $d/f; echo 1 >$d/new; mv $d/new $d/f", true),
    ("read x <$d/f; rm $d/f; echo 1 >$d/f", true),
    ("mv $d/f $0/f", true),
    ("cp $d/f $0; rm -r $d; mkdir $d", true),
    ("cat $d/f; sleep 0.3; mv $d $d.$$; rm -r $d.$$; mkdir $d; echo 1 >$d/f", true),
    ("cat $d/f", false),
    ("python3 -Bc 'import tempfile; tempfile.TemporaryFile()'", false),
    ("t=$(mktemp -d); echo 1 >$t/f; cat $t/f; sleep 0.2; cat $t/f; rm -r $t", false),
    ("rm -r $d; mkdir $d; echo 1 >$d/f; cat $d/f", false),
    ("echo 1 >$d/new; mv $d/new $d/f; cat $d/f", false),
];

#[test]
fn a_file_of_an_earlier_run_may_explain_a_violation_whatever_becomes_of_it() {
    let crash = [json!({ "node": "n1", "do": "crash", "for": "100ms" })];
    for (number, (reuse, depends)) in REUSES.into_iter().enumerate() {
        let all = [(Privileges::Root, true), (Privileges::UserNamespace, true)];
        let without_file = (all[number % 2].0, false);
        for (privileges, has_file) in all.into_iter().chain(depends.then_some(without_file)) {
            let directory = Scratch::new("rqunit").expect("a directory");
            let old = directory.path().join("old");
            if has_file {
                fs::create_dir(&old).expect("it is made");
                fs::write(old.join("f"), "0\n").expect("it is written");
                // raftq allows for the coarse times of files.
                let age = || old.join("f").metadata().ok()?.modified().ok()?.elapsed().ok();
                let is_old = || age().filter(|it| it.as_millis() > 100);
                wait_for("the file to age", LIMIT, STEP, is_old).expect("time passes");
            }
            let script = format!("rm -rf $0/wal; d={}; mkdir -p $d; {reuse}; true", old.display());
            let ran = privileges.run(&directory, &[("before", shell(&script))], 1, &crash);
            let (is_named, said) = (depends && has_file, ran.said());
            let case = format!("{reuse}, {privileges:?}, {has_file}: {said}");
            assert_eq!(ran.code, Some(if is_named { 2 } else { 1 }), "{case}");
            assert_eq!(said.contains("` from before this run"), is_named, "{case}");
        }
    }
}

#[test]
fn a_file_that_a_node_only_reads_counts_if_the_others_do_not_have_its_like() {
    let crash = [json!({ "node": "any", "do": "crash", "for": "100ms" })];
    let cases = [
        ("n2.snap", "true", 2, Privileges::Root),
        ("n2.snap", "true", 2, Privileges::UserNamespace),
        ("snap-2", "[ $1 = n2 ] || echo 1 >$d/snap-1", 2, Privileges::Root),
        ("n1.conf n2.conf", "true", 1, Privileges::UserNamespace),
    ];
    for (given, write, code, privileges) in cases {
        let directory = Scratch::new("rqunit").expect("a directory");
        for name in given.split(' ') {
            fs::write(directory.path().join(name), "0").expect("it is written");
        }
        let read = "cat $d/$1.snap $d/snap-${1#n} $d/$1.conf";
        let script = format!("rm -rf $0/wal; d={}; {read}; {write}", directory.path().display());
        let ran = privileges.run(&directory, &[("before", shell(&script))], 2, &crash);
        assert_eq!(ran.code, Some(code), "{given}: {}", ran.said());
        assert_eq!(ran.said().contains("n2 has read"), code == 2, "{given}: {}", ran.said());
    }
}

#[test]
fn a_file_that_an_earlier_run_has_left_counts_until_the_user_changes_it() {
    let crash = [json!({ "node": "n1", "do": "crash", "for": "100ms" })];
    let writes = ["echo 1 >$d/f", "mkdir $d.new; echo 1 >$d.new/f; mv -T $d.new $d"];
    for (write, privileges) in writes.into_iter().zip([Privileges::Root, Privileges::UserNamespace])
    {
        let directory = Scratch::new("rqunit").expect("a directory");
        let old = directory.path().join("old");
        fs::create_dir(&old).expect("it is made");
        let script = format!("rm -rf $0/wal; d={}; cat $d/f || {{ {write}; }}", old.display());
        let run = |code| {
            let ran = privileges.run(&directory, &[("before", shell(&script))], 1, &crash);
            assert_eq!(ran.code, Some(code), "{write}: {}", ran.said());
            assert_eq!(ran.said().contains("old/f` from before this run"), code == 2);
        };
        run(1);
        run(2);
        fs::write(old.join("f"), "2\n").expect("it is written");
        run(1);
    }
}

#[test]
fn a_traced_node_that_exits_is_accused_unless_a_failed_call_may_have_made_it_crash() {
    let crash = [json!({ "node": "n1", "do": "crash", "for": "100ms" })];
    let (root, traced) = (Privileges::Root, Privileges::UserNamespace);
    for (signal, privileges, code) in [("ILL", traced, 2), ("ILL", root, 1), ("ABRT", traced, 1)] {
        let directory = Scratch::new("rqunit").expect("a directory");
        let before = shell(&format!("[ ! -e $0/wal ] || kill -{signal} $PPID"));
        let ran = privileges.run(&directory, &[("before", before)], 1, &crash);
        assert_eq!(ran.code, Some(code), "{signal}: {}", ran.said());
        assert_eq!(ran.said().contains("may have got SIGILL"), code == 2, "{}", ran.said());
    }
}

#[test]
fn files_that_cannot_be_seen_make_only_a_violation_undecided() {
    let crash = [json!({ "node": "n1", "do": "crash", "for": "100ms" })];
    let io_uring = "python3 -B -c 'import ctypes; ctypes.CDLL(None).syscall(425, 0, 0)'";
    for (lost, listed, code) in [("wal", "other", 2), ("wal", "*", 1), ("other", "other", 0)] {
        let directory = Scratch::new("rqunit").expect("a directory");
        let before = shell(&format!("rm -rf $0/{lost}; {io_uring}"));
        let keys = [("before", before), ("not_data", json!([listed]))];
        let ran = Privileges::UserNamespace.run(&directory, &keys, 1, &crash);
        assert_eq!(ran.code, Some(code), "{}", ran.said());
        assert_eq!(ran.said().contains(&format!("{UNSEEN} (it uses io_uring")), code == 2);
    }
}
