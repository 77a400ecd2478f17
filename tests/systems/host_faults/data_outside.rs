//! Power failures and wipes that do not reach a node's data.

use super::{must_end, scenario};
use fastrand::Rng;
use raftq_harness::owner::Scratch;
use raftq_testkit::RAFTQ;
use raftq_testkit::experiment::{Ran, root, run_text};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const ETCD: &str = include_str!("../../../adapters/etcd/adapter.yaml");
const EMBEDDED: &str = include_str!("../../../adapters/embedded/adapter.yaml");
const SCRIPT: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/systems/host_faults/data_outside.py");

fn cut_power(directory: &Scratch, adapter: &str) -> Ran {
    run_one(directory, adapter, "{ node: n1, do: power_failure, for: 100ms }")
}

fn run_one(directory: &Scratch, adapter: &str, rule: &str) -> Ran {
    let path = directory.path().join("adapter.yaml");
    fs::write(&path, adapter).expect("it is written");
    let rules = format!("rules: [{rule}]\nchecks: [recovers]");
    run_text(&scenario(&format!("adapter: {}, nodes: 1", path.display()), &rules), &[])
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
    let crash = "{ node: n1, do: crash, for: 100ms }";
    must_end(&run_one(&directory, &adapter, crash), 2, "n1 lost `/tmp/own/etcd/member/");
}

#[test]
fn a_file_in_a_private_tmp_may_explain_a_violation_unless_the_adapter_says_no() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let script = "[ -L /tmp/marker ] || rm -rf {{ node.data }}/etcd; ln -sf x /tmp/marker";
    for (not_data, code) in [("other", 2), ("marker", 1)] {
        let before = format!("before: [{{ command: [sh, -c, '{script}'] }}]");
        let keys = format!("private_tmp: true\n  {before}\n  not_data: [{not_data}]\n  join_args:");
        let adapter = ETCD.replace("join_args:", &keys);
        let ran = run_one(&directory, &adapter, "{ node: n1, do: crash, for: 100ms }");
        assert_eq!(ran.code, Some(code), "{}", ran.said());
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
    let adapter = format!("{head}  image: localhost/etcd\n  program: /bin/etcd\n{rest}");
    let adapter = adapter.replace("version_args:", "#").replace("min_version:", "#");
    let rules = "rules: [{ node: n1, do: crash, for: 100ms }]\nchecks: [recovers]";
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
        let steps = "steps: [{ node: n3, do: replace }, { until: done }]\nchecks: [recovers]";
        let ran = run_text(&scenario(&format!("adapter: {}", path.display()), steps), &[]);
        must_end(&ran, code, words);
        assert_eq!(ran.said().contains("n3 had a wipe that did not reach"), code == 2);
    }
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

#[derive(Clone, Copy, Debug, PartialEq)]
enum Place {
    Directory,
    /// These two are watched directory by directory.
    Ramfs,
    Overlay,
    BtrfsSubvolume,
    Fuse,
    /// The node runs as another user, and root may not enter.
    FuseOfUser,
    /// The launcher makes the node's mounts.
    PrivateTmp,
    /// The node makes them itself.
    Unshared,
}

/// The last two have a server, which no power failure of the node reaches.
const PLACES: [Place; 8] = {
    use Place::{
        BtrfsSubvolume, Directory, Fuse, FuseOfUser, Overlay, PrivateTmp, Ramfs, Unshared,
    };
    [Directory, Ramfs, Overlay, BtrfsSubvolume, PrivateTmp, Unshared, Fuse, FuseOfUser]
};

const CHANGES: [&str; 4] = ["append", "append_and_keep_open", "replace", "map_and_change"];
const USES: [&str; 3] = ["read", "map_to_read", "map_briefly"];

const NEW_NAMES: [&str; 8] =
    ["link", "relink", "touch", "write", "mkdir", "mkdir_deep", "touch_in_logs", "touch_in_shm"];
/// These concern `started`, which each start makes unless it exists.
const OLD_NAME: [&str; 3] = ["remove", "set_attribute", "touch_again"];
const HARMLESS: [&str; 4] = ["write_nameless", "rotate_log", "touch_briefly", "unpack_library"];

/// What a node does with one file outside its disk.
#[derive(Debug)]
struct Case {
    place: Place,
    is_log: bool,
    /// Whether each order is done by a process that ends at once.
    forks: bool,
    /// The orders after each start, and the fault that follows them.
    starts: Vec<(Vec<&'static str>, Option<&'static str>)>,
}

/// Dropping it removes the mount.
struct Mounted(PathBuf);

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = nix::mount::umount2(&self.0, nix::mount::MntFlags::MNT_DETACH);
    }
}

impl Case {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let (place, is_log) = (PLACES[seed as usize % PLACES.len()], rng.bool());
        let count = rng.usize(2..=4);
        let start = |number| {
            let fault = rng.choice(["crash", "power_failure", "power_failure"]);
            let fault = if number + 2 == count { Some("power_failure") } else { fault };
            let orders = [(rng.choice(USES), rng.bool()), (rng.choice(CHANGES), rng.u8(..3) > 0)];
            let orders = orders.into_iter().filter_map(|(it, is_due)| it.filter(|_| is_due));
            (orders.collect(), fault.filter(|_| number + 1 < count))
        };
        Self { place, is_log, forks: false, starts: (0..count).map(start).collect() }
    }

    fn draw_names(seed: u64) -> Self {
        let (mut case, mut rng) = (Self::draw(seed), Rng::with_seed(!seed));
        (case.place, case.forks) = (PLACES[seed as usize % (PLACES.len() - 2)], rng.bool());
        for (orders, _) in &mut case.starts {
            let kinds = [&NEW_NAMES[..], &OLD_NAME, &HARMLESS, &HARMLESS];
            let order = |_| rng.choice(kinds).and_then(|kind| rng.choice(kind)).copied();
            *orders = (0..2).filter_map(order).collect();
            orders.retain(|it| *it != "set_attribute" || case.place != Place::Ramfs);
        }
        case
    }

    /// Whether the names differ from those of the first start at a power failure.
    fn expected_for_names(&self) -> (bool, bool) {
        let (mut has_new, mut has_attribute, mut at_failure) = (false, false, false);
        for (orders, fault) in &self.starts {
            let mut is_removed = false;
            for order in orders {
                has_new |= NEW_NAMES.contains(order);
                if OLD_NAME.contains(order) {
                    (is_removed, has_attribute) = (*order == "remove", *order == "set_attribute");
                }
            }
            at_failure |=
                (has_new || is_removed || has_attribute) && *fault == Some("power_failure");
        }
        (at_failure, at_failure)
    }

    /// Whether the run has to be undecided, and whether it may be.
    fn expected(&self) -> (bool, bool) {
        // Each is a pair, too: for certain, and possibly.
        let [mut survived, mut doubt] = [(false, false); 2];
        let mut has_survived = false;
        let mut changed = (false, false);
        for (orders, fault) in &self.starts {
            for &order in orders {
                let reads = ["read", "map_to_read"].contains(&order);
                let maps = ["map_briefly", "map_and_change"].contains(&order);
                doubt.0 |= survived.0 && (reads || maps);
                // A mapping is recognized by its name.
                doubt.1 |= has_survived && maps;
                doubt.1 |= survived.1 && order != "replace" && (reads || maps);
                if order == "replace" {
                    survived = (false, false);
                }
                changed.0 |= CHANGES.contains(&order);
                changed.1 |= CHANGES.contains(&order) || maps;
            }
            if *fault == Some("power_failure") {
                survived = (survived.0 | changed.0, survived.1 | changed.1);
                has_survived |= survived.1;
                if [Place::Fuse, Place::FuseOfUser].contains(&self.place) {
                    doubt = (doubt.0 | changed.0, doubt.1 | changed.1);
                } else if !self.is_log {
                    doubt = (doubt.0 | changed.0, doubt.1 | changed.0);
                }
            }
        }
        doubt
    }

    fn mount(&self, at: &Path) -> Option<Mounted> {
        let command = match self.place {
            Place::Ramfs => "mount -t ramfs none $0",
            Place::Overlay => {
                "cd $0/.. && mkdir -p lower/logs upper work && \
                 mount -t overlay none -o lowerdir=lower,upperdir=upper,workdir=work $0"
            }
            Place::BtrfsSubvolume => {
                "truncate -s 128M $0.image && mkfs.btrfs -q $0.image && mount $0.image $0 && \
                 btrfs -q subvolume create $0/part && umount $0 && mount -o subvol=part $0.image $0"
            }
            Place::Fuse => "mkdir $0.below && bindfs $0.below $0",
            Place::FuseOfUser => {
                "mkdir -m 777 $0.below && chmod 755 $0/.. && caps=+sys_admin,+dac_override && \
                 setpriv --reuid 65534 --regid 65534 --clear-groups --inh-caps $caps \
                 --ambient-caps $caps bindfs --no-allow-other $0.below $0"
            }
            _ => return None,
        };
        let status = Command::new("sh").args(["-c", command]).arg(at).status();
        assert!(status.expect("a shell").success(), "{command}");
        Some(Mounted(at.into()))
    }

    fn run(&self) -> Ran {
        let directory = Scratch::new("rqunit").expect("a directory");
        let (files, path) = (directory.path().join("files"), directory.path().join("adapter.yaml"));
        fs::create_dir(&files).expect("it is made");
        let _mounted = self.mount(&files);
        let setup = json!({
            "directory": directory.path(),
            "file": files.join(if self.is_log { "state.log" } else { "state" }),
            "forks": self.forks,
            "is_nobody": self.place == Place::FuseOfUser,
            "unshares": self.place == Place::Unshared,
        });
        let words = ["-IS", SCRIPT, "node", &setup.to_string(), "{{ raftq }}"];
        let args: Vec<String> = words.iter().map(|it| format!("\n    - {}", json!(it))).collect();
        let private = self.place == Place::PrivateTmp;
        let node = format!("program: python3\n  private_tmp: {private}\n  args:{}", args.concat());
        let adapter = EMBEDDED.replace("program: \"{{ raftq }}\"\n  args:", &node);
        fs::write(&path, adapter).expect("it is written");
        let mut steps = Vec::new();
        for (orders, fault) in &self.starts {
            let tell = format!("python3 -IS {SCRIPT} tell {}", orders.join(" "));
            for action in [json!({ "command": tell })].into_iter().chain(fault.map(|it| json!(it)))
            {
                steps.push(json!({ "node": "n1", "do": action, "for": "10ms" }));
                steps.push(json!({ "until": "done" }));
            }
        }
        let cluster = format!("adapter: {}, nodes: 1, sync_after_start: true", path.display());
        run_text(&scenario(&cluster, &format!("steps: {}\nchecks: [recovers]", json!(steps))), &[])
    }
}

/// `RAFTQ_DATA_OUTSIDE=500` tries more seeds. `draw` also says whether a run has to be undecided,
/// and whether it may be, with one of these `words`.
fn try_seeds(draw: fn(u64) -> (Case, (bool, bool)), words: &[&str]) {
    let count = std::env::var("RAFTQ_DATA_OUTSIDE").map_or(12, |it| it.parse().expect("a number"));
    let (mut held, mut undecided) = (0, 0);
    for seed in 0..count {
        let (case, (must, may)) = draw(seed);
        let ran = case.run();
        let has_doubt = words.iter().any(|it| ran.said().contains(it));
        let is_right =
            if has_doubt { may && ran.code == Some(2) } else { !must && ran.code == Some(0) };
        assert!(is_right, "seed {seed}: {case:?}\n{}", ran.said());
        (held, undecided) = (held + u64::from(!may), undecided + u64::from(must));
    }
    println!("of {count} runs, {held} had to hold, and {undecided} had to be undecided");
    assert!(held > 0 && undecided > 0, "the seeds have only one kind of case");
}

#[test]
fn a_file_outside_is_data_unless_it_is_a_log_that_the_node_does_not_read() {
    let draw = |seed| (Case::draw(seed), Case::draw(seed).expected());
    try_seeds(draw, &["/files/state", "one of them cannot be opened"]);
}

#[test]
fn a_changed_name_outside_may_be_data() {
    let draw = |seed| (Case::draw_names(seed), Case::draw_names(seed).expected_for_names());
    try_seeds(draw, &[", which the node had made, changed or removed"]);
}

#[test]
fn more_changed_files_than_raftq_can_follow_are_a_doubt() {
    let starts = vec![(vec!["scatter"], Some("power_failure")), (vec![], None)];
    let ran = Case { place: Place::Ramfs, is_log: true, forks: false, starts }.run();
    must_end(&ran, 2, "it changed thousands, such as");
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
