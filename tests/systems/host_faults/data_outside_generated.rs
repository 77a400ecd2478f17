//! Nodes that change files and names outside their data directory, on each kind of file system.

use super::own_adapter::EMBEDDED;
use super::{must_end, scenario};
use fastrand::Rng;
use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{Ran, run_text};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const SCRIPT: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/systems/host_faults/data_outside.py");

#[derive(Clone, Copy, Debug, PartialEq)]
enum Place {
    Directory,
    /// These two are watched directory by directory.
    Ramfs,
    Overlay,
    /// An overlay that is watched by its upper directory. It has the file `given`.
    Container,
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

/// What a node does outside its data directory.
#[derive(Debug)]
struct Case {
    place: Place,
    is_log: bool,
    /// Whether each order is done by a process that ends at once.
    forks: bool,
    /// The orders after each start, and the fault that follows them.
    starts: Vec<(Vec<&'static str>, Option<&'static str>)>,
    /// What each start does instead of making the usual files. Then the disk is not synced.
    at_start: Option<Vec<&'static str>>,
    has_disk: bool,
}

/// Dropping it removes the mount.
struct Mounted(PathBuf);

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = nix::mount::umount2(&self.0, nix::mount::MntFlags::MNT_DETACH);
    }
}

impl Case {
    fn new(place: Place, starts: Vec<(Vec<&'static str>, Option<&'static str>)>) -> Self {
        Self { place, is_log: true, forks: false, starts, at_start: None, has_disk: true }
    }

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
        Self { is_log, ..Self::new(place, (0..count).map(start).collect()) }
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

    /// A wipe or a power failure that also concerns the first start.
    fn draw_total_loss(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let mut orders = || {
            let kind = if rng.u8(..4) == 0 { &NEW_NAMES[..5] } else { &HARMLESS };
            rng.choice(kind).copied().filter(|_| rng.u8(..3) > 0).into_iter().collect::<Vec<_>>()
        };
        let (at_start, later) = (orders(), orders());
        let (fault, has_disk) =
            [("wipe", false), ("wipe", true), ("power_failure", true)][seed as usize % 3];
        let starts = vec![(later, Some(fault)), (vec![], None)];
        let case = Self::new(PLACES[seed as usize % PLACES.len()], starts);
        Self { at_start: Some(at_start), has_disk, forks: rng.bool(), ..case }
    }

    fn expected_for_total_loss(&self) -> (bool, bool) {
        let orders = self.at_start.iter().flatten().chain(&self.starts[0].0);
        let has = |all: &[&str]| orders.clone().any(|order| all.contains(order));
        if self.has_server() {
            (has(&["touch", "write"]), has(&["touch", "write"]) || has(&HARMLESS))
        } else {
            (has(&NEW_NAMES), has(&NEW_NAMES))
        }
    }

    fn has_server(&self) -> bool {
        [Place::Fuse, Place::FuseOfUser].contains(&self.place)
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
                if self.has_server() {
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
            Place::Overlay | Place::Container => {
                "cd $0/.. && mkdir -p lower/logs upper work && touch lower/given && \
                 mount -t overlay none -o lowerdir=lower,upperdir=$PWD/upper,workdir=work $0"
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
        let name = if self.place == Place::Container { "merged" } else { "files" };
        let (files, path) = (directory.path().join(name), directory.path().join("adapter.yaml"));
        fs::create_dir(&files).expect("it is made");
        let _mounted = self.mount(&files);
        let setup = json!({
            "directory": directory.path(),
            "file": files.join(if self.is_log { "state.log" } else { "state" }),
            "forks": self.forks,
            "at_start": self.at_start,
            "is_nobody": self.place == Place::FuseOfUser,
            "unshares": self.place == Place::Unshared,
        });
        let words = ["-IS", SCRIPT, "node", &setup.to_string(), "{{ raftq }}"];
        let args: Vec<String> = words.iter().map(|it| format!("\n    - {}", json!(it))).collect();
        let private = self.place == Place::PrivateTmp;
        let listed = if self.at_start.is_some() { "settings" } else { "other" };
        let keys = format!("private_tmp: {private}\n  not_data: [{listed}]");
        let node = format!("program: python3\n  {keys}\n  args:{}", args.concat());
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
        let is_synced = self.at_start.is_none();
        let disk = if self.has_disk {
            format!(", disk: own, sync_after_start: {is_synced}")
        } else {
            String::new()
        };
        let cluster = format!("adapter: {}, nodes: 1{disk}", path.display());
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
        // A single node forgets its writes at a wipe.
        let is_wiped = case.starts[0].1 == Some("wipe");
        let is_judged = ran.code == Some(0) || is_wiped && ran.code == Some(1);
        let is_right = if has_doubt { may && ran.code == Some(2) } else { !must && is_judged };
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
fn a_wipe_leaves_even_what_the_first_start_has_made() {
    let draw =
        |seed| (Case::draw_total_loss(seed), Case::draw_total_loss(seed).expected_for_total_loss());
    try_seeds(
        draw,
        &[
            ", which the node had made, changed or removed",
            "cannot be watched closely",
            "one of them cannot be opened",
        ],
    );
}

#[test]
fn names_in_the_root_of_another_container_are_seen() {
    for (orders, code) in [(vec![], 0), (vec!["mkdir"], 2), (vec!["remove_given"], 2)] {
        let starts = vec![(orders, Some("power_failure")), (vec![], None)];
        let ran = Case { at_start: Some(vec![]), ..Case::new(Place::Container, starts) }.run();
        must_end(&ran, code, if code == 2 { "/upper/" } else { "holds" });
    }
}

#[test]
fn more_changed_files_than_raftq_can_follow_are_a_doubt() {
    let starts = vec![(vec!["scatter"], Some("power_failure")), (vec![], None)];
    let ran = Case::new(Place::Ramfs, starts).run();
    must_end(&ran, 2, "it changed thousands, such as");
}
