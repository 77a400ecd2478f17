//! Power failures and wipes that do not reach a node's data.

use super::own_adapter::EMBEDDED;
use super::{must_end, scenario};
use raftq_harness::owner::Scratch;
use raftq_testkit::RAFTQ;
use raftq_testkit::experiment::{Ran, root, run_text, run_text_without_root};
use std::fs;
use std::path::Path;
use std::process::Command;

const ETCD: &str = include_str!("../../../adapters/etcd/adapter.yaml");
const REPLACE: &str = "steps: [{ node: n3, do: replace }, { until: done }]\nchecks: [recovers]";

fn cut_power(directory: &Scratch, adapter: &str) -> Ran {
    run_one(directory, adapter, "{ node: n1, do: power_failure, for: 100ms }")
}

fn run_one(directory: &Scratch, adapter: &str, rule: &str) -> Ran {
    run_with(directory, adapter, &format!("rules: [{rule}]"))
}

fn run_with(directory: &Scratch, adapter: &str, rules: &str) -> Ran {
    run_checked(directory, adapter, &format!("{rules}\nchecks: [recovers]"))
}

/// Without `durable` or an own disk, a loss shows only if a key is read before its next write.
fn run_for_loss(directory: &Scratch, adapter: &str, rules: &str) -> Ran {
    run_checked(directory, adapter, &format!("{rules}\nchecks: [recovers, durable]"))
}

fn run_checked(directory: &Scratch, adapter: &str, rules: &str) -> Ran {
    let path = directory.path().join("adapter.yaml");
    fs::write(&path, adapter).expect("it is written");
    run_text(&scenario(&format!("adapter: {}, nodes: 1", path.display()), rules), &[])
}

#[test]
fn a_log_file_on_the_disk_does_not_stand_for_the_data() {
    let elsewhere = Scratch::new("rqunit").expect("a directory");
    let data = elsewhere.path().join("etcd").display().to_string();
    let args = data.clone() + "\n    - --log-level=debug\n    - --log-outputs={{ node.data }}/log";
    let ran = cut_power(&elsewhere, &ETCD.replace("{{ node.data }}/etcd", &args));
    must_end(&ran, 2, &format!("the power failure of n1 did not reach `{data}`"));
}

#[test]
fn a_loss_of_data_that_was_never_on_the_disk_is_explained() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let adapter = ETCD.replace("{{ node.data }}", "/tmp/own");
    let adapter = adapter.replace("  join_args:", "  private_tmp: true\n  join_args:");
    must_end(&cut_power(&directory, &adapter), 2, "n1 lost `/tmp/own/etcd/member/");
    let crash = "rules: [{ node: n1, do: crash, for: 100ms }]";
    must_end(&run_for_loss(&directory, &adapter, crash), 2, "n1 lost `/tmp/own/etcd/member/");
}

#[test]
fn a_file_in_a_private_tmp_may_explain_a_violation_unless_the_adapter_says_no() {
    let directory = Scratch::new("rqunit").expect("a directory");
    for (start, make, not_data, code) in [
        (1, "ln -s x", "other", 2),
        (1, "ln -s x", "marker", 1),
        (1, "mkdir", "other", 2),
        (2, "touch", "other", 2),
    ] {
        let script = format!(
            "echo >>$0/starts; case $(wc -l <$0/starts) in {start}) {make} /tmp/marker;; \
             3) rm -r $0/etcd; esac"
        );
        let before = format!("[{{ command: [sh, -c, '{script}', '{{{{ node.data }}}}'] }}]");
        let keys = format!("private_tmp: true\n  before: {before}\n  not_data: [{not_data}]");
        let adapter = ETCD.replace("join_args:", &format!("{keys}\n  join_args:"));
        let crash = "{ node: n1, do: crash, for: 100ms }, { until: done }, heal";
        let ran = run_for_loss(&directory, &adapter, &format!("steps: [{crash}, {crash}]"));
        assert_eq!(ran.code, Some(code), "{make}: {}", ran.said());
        assert_eq!(ran.said().contains("n1 lost `/tmp/marker` at a restart"), code == 2);
    }
}

#[test]
fn a_loss_of_data_in_an_image_is_explained() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let import =
        "tar -chC $0 bin/etcd $(ldd $0/bin/etcd | grep -o '/[^ ]*') | podman import - etcd";
    let etcd = root().join(".tools/etcd/usr");
    let made = Command::new("sh").args(["-c", import]).arg(etcd).output().expect("a shell");
    assert!(made.status.success(), "{made:?}");
    let (head, rest) = ETCD.split_once("  program:").expect("it has a program");
    let rest = &rest[rest.find("  args:").expect("it has arguments")..];
    let rest = rest.split_once("\nvariants:").expect("it has variants").0;
    let adapter = format!("{head}  image: localhost/etcd\n  program: /bin/etcd\n{rest}");
    let adapter = adapter.replace("version_args:", "#").replace("min_version:", "#");
    let rules = "rules: [{ node: n1, do: crash, for: 100ms }]\nchecks: [recovers, durable]";
    let write = |name, text| fs::write(directory.path().join(name), text).expect("it is written");
    write("s.yaml", scenario("adapter: ./a.yaml, nodes: 1", rules));
    for (data, code) in [("{{ node.data }}", 0), ("/var/lib", 2)] {
        write("a.yaml", adapter.replace("{{ node.data }}", data));
        let mut raftq = Command::new(RAFTQ);
        raftq.args(["run", "s.yaml"]).env("XDG_CACHE_HOME", directory.path());
        let ran = raftq.current_dir(directory.path()).output().expect("raftq");
        assert_eq!(ran.status.code(), Some(code), "{ran:?}");
        let is_named = String::from_utf8_lossy(&ran.stdout).contains("n1 lost `/var/lib/etcd/");
        assert_eq!(is_named, code == 2, "{ran:?}");
    }
}

#[test]
fn a_wipe_that_leaves_data_is_undecided() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let outside = directory.path().display();
    let wal =
        format!("{{{{ node.data }}}}/etcd\n    - --wal-dir={outside}/wal-{{{{ node.name }}}}");
    let script = format!("cd {outside}; echo $$ >>id-$0.log; head -1 id-$0.log");
    let id = format!(
        "before: [{{ command: [sh, -c, '{script}', '{{{{ node.name }}}}'] }}]\n  join_args:"
    );
    for (adapter, code, words) in [
        (ETCD.replace("{{ node.data }}/etcd", &wal), 2, "/wal-n3`"),
        (ETCD.replace("join_args:", &id), 2, "/id-n3.log`"),
        (ETCD.replace("join_args:", "not_data: [other]\n  join_args:"), 0, "holds"),
    ] {
        let path = directory.path().join("adapter.yaml");
        fs::write(&path, adapter).expect("it is written");
        let ran = run_text(&scenario(&format!("adapter: {}", path.display()), REPLACE), &[]);
        must_end(&ran, code, words);
        assert_eq!(ran.said().contains("n3 had a wipe that did not reach"), code == 2);
    }
}

#[test]
fn a_wipe_that_is_not_watched_counts_only_if_the_data_is_known_to_be_inside() {
    let directory = Scratch::new("rqunit").expect("a directory");
    for (name, listed) in [("own", "other"), ("all", "'*'")] {
        let adapter = ETCD.replace("join_args:", &format!("not_data: [{listed}]\n  join_args:"));
        fs::write(directory.path().join(format!("{name}.yaml")), adapter).expect("it is written");
    }
    let own = |name| directory.path().join(name).display().to_string();
    for (adapter, code) in [
        ("etcd, args: [--log-level=error]", 0),
        ("etcd, args: [--log-outputs=a.log]", 2),
        (&own("own.yaml"), 2),
        (&own("all.yaml"), 0),
    ] {
        let ran = run_text_without_root(&scenario(&format!("adapter: {adapter}"), REPLACE));
        assert_eq!(ran.code, Some(code), "{adapter}: {}", ran.said());
        assert_eq!(ran.said().contains("could not follow its other"), code == 2, "{}", ran.said());
    }
}

#[test]
fn a_shipped_adapter_is_watched_too() {
    let ran = run_text(&scenario("adapter: etcd, args: [--log-outputs=notes]", REPLACE), &[]);
    must_end(&ran, 2, "/notes`, which the node had made");
}

#[test]
fn a_block_device_is_outside() {
    let directory = Scratch::new("rqunit").expect("a directory");
    // No driver has this number, and the node does not open it.
    let script = format!("mknod {}/disk b 240 0; true", directory.path().display());
    let before = format!("before: [{{ command: [sh, -c, '{script}'] }}]\n  join_args:");
    must_end(&cut_power(&directory, &EMBEDDED.replace("join_args:", &before)), 2, "/disk`, which");
}

#[test]
fn nodes_that_share_a_file_are_not_blamed_for_its_damage() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let (wal, path) = (directory.path().join("wal"), directory.path().join("adapter.yaml"));
    let script = format!("touch {0}; ln -sf {0} $0/wal", wal.display());
    let before = format!("before: [{{ command: [sh, -c, '{script}', '{{{{ node.data }}}}'] }}]");
    let adapter = EMBEDDED.replace("join_args:", &format!("{before}\n  join_args:"));
    fs::write(&path, adapter).expect("it is written");
    let steps = "steps: [{ for: 300ms }, { node: any, do: kill, for: 100ms }, { until: done }]";
    let rules = format!("{steps}\nrecovers_within: 2s");
    let ran = run_text(&scenario(&format!("adapter: {}", path.display()), &rules), &[]);
    must_end(&ran, 2, "n1 and n2 both write to");
}

#[test]
fn a_mount_in_the_data_directory_is_neither_emptied_nor_left_nor_taken_for_the_disk() {
    let places = ["$0/inner", "$0"];
    let faults = [
        ("crash", 0, "holds"),
        ("wipe", 2, "had a wipe that did not reach"),
        ("power_failure", 2, "did not reach what is mounted at"),
    ];
    for (at, (fault, code, words)) in places.iter().flat_map(|at| faults.map(|it| (at, it))) {
        let directory = Scratch::new("rqunit").expect("a directory");
        let own = directory.path().join("own");
        fs::create_dir(&own).and_then(|()| fs::write(own.join("keep"), "")).expect("a file");
        let script =
            format!("mkdir -p {at}; [ -e {at}/keep ] || mount --bind {} {at}", own.display());
        let before =
            format!("before: [{{ command: [sh, -c, '{script}', '{{{{ node.data }}}}'] }}]");
        let keys = format!("{before}\n  join_args:");
        let steps = format!("steps: [{{ node: n1, do: {fault}, for: 100ms }}, {{ until: done }}]");
        let ran = run_with(&directory, &EMBEDDED.replace("join_args:", &keys), &steps);
        must_end(&ran, code, words);
        assert!(own.join("keep").exists(), "{fault} at {at}");
        let mounts = fs::read_to_string("/proc/self/mountinfo").expect("the mounts");
        assert!(!mounts.contains("rqdata"), "{mounts}");
    }
}

#[test]
fn damage_spares_what_is_mounted_in_the_data_directory() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let (own, text) = (directory.path().join("own"), "the user's");
    fs::create_dir(&own).and_then(|()| fs::write(own.join("notes"), text)).expect("a file");
    let script = format!("mkdir $0/inner; mount --bind {} $0/inner; date >$0/notes", own.display());
    let before = format!("before: [{{ command: [sh, -c, '{script}', '{{{{ node.data }}}}'] }}]");
    let adapter = EMBEDDED.replace("join_args:", &format!("{before}\n  join_args:"));
    let rule = "{ node: n1, do: { disk: { damage: { how: flip, files: notes } } } }";
    let ran = run_one(&directory, &adapter, rule);
    assert!(ran.events().contains("notes at byte"), "{}", ran.said());
    assert_eq!(fs::read(own.join("notes")).expect("it is there"), text.as_bytes());
}

#[test]
fn the_data_of_an_earlier_run_is_refused() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let data = directory.path().join("data").display().to_string();
    let adapter = EMBEDDED.replace("{{ node.data }}", &data);
    must_end(&cut_power(&directory, &adapter), 2, "did not reach");
    must_end(&cut_power(&directory, &adapter), 4, "started with the data of an earlier run");
}

#[test]
fn what_the_first_start_makes_may_be_data_except_for_logs() {
    for (script, not_data, code) in [
        ("mkdir -p logs; date >>logs/a.log; echo $$ >a.pid", "other", 0),
        ("echo same >file; cat file", "other", 2),
        ("echo same >file; cat file", "file", 0),
        ("[ -e file.log ] || echo $$ >file.log; cat file.log", "other", 2),
        ("[ -e file.log ] || echo $$ >file.log; cat file.log", "'*.log'", 2),
        ("[ -e file.log ] || echo $$ >file.log; cat file.log", "file.log", 0),
        ("ln -sf log1 file", "other", 2),
        ("mkdir -p file; echo $$ >file/pid", "other", 2),
    ] {
        let directory = Scratch::new("rqunit").expect("a directory");
        let outside = directory.path().display();
        let before = format!("before: [{{ command: [sh, -c, 'cd {outside}; {script}'] }}]");
        let keys = format!("{before}\n  not_data: [{not_data}]\n  join_args:");
        let ran = cut_power(&directory, &EMBEDDED.replace("join_args:", &keys));
        assert_eq!(ran.code, Some(code), "{script}: {}", ran.said());
        assert_eq!(ran.said().contains(&format!("did not reach `{outside}/file")), code == 2);
    }
}

#[test]
fn a_user_may_read_a_log_and_make_files_during_the_run() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let log = directory.path().join("a.log").display().to_string();
    let sidecar = format!(
        "sidecars: [{{ command: [sh, -c, 'while :; do date >>{log}; sleep 0.01; done'] }}]"
    );
    let adapter = EMBEDDED.replace("join_args:", &format!("{sidecar}\n  join_args:"));
    let mut reader = Command::new("sh");
    reader.args([
        "-c",
        "while :; do cat $0 >/dev/null 2>&1; : >$0.$((n += 1)); sleep 0.01; done",
        &log,
    ]);
    let mut reader = reader.spawn().expect("a shell");
    let ran = cut_power(&directory, &adapter);
    reader.kill().and_then(|()| reader.wait()).expect("it ends");
    assert!(ran.code == Some(0) && Path::new(&log).exists(), "{}", ran.said());
}
