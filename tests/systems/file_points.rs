//! Rules and steps end a node at one file operation.

use crate::hunt::{must_say, raftq};
use crate::retest::{START, edit, project};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_common::clock::wait_for;
use serde_json::Value;
use std::fs;
use std::process::Stdio;
use std::time::Duration;

const HOLD: &str =
    "node: n1, do: { disk: { hold: { before: rename, files: snapshot, count: 2 } } }";

#[test]
fn a_kill_between_two_file_operations_shows_a_bug_that_needs_it() {
    let head = "cluster: { adapter: ./adapter.yaml, args: [--snapshot-every=10] }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms";
    let kill = "do: kill, for: 50ms";
    for faults in [
        format!("steps: [{{ {HOLD} }}, {{ until: disk_held }}, {{ node: sender, {kill} }}]"),
        format!("rules: [{{ {HOLD}, for: 4s }}, {{ on: disk_held, {kill} }}]"),
    ] {
        let directory = project();
        let at = directory.path();
        fs::write(at.join("s.yaml"), format!("{head}\n{faults}")).expect("a scenario");
        must_say(at, "run s.yaml --out control", 0, "holds");
        let events = fs::read_to_string(at.join("control/events.jsonl")).expect("its events");
        assert!(events.contains("sync snapshot.new, rename snapshot"), "{events}");
        // The node cannot start while a temporary file is left.
        edit(&at.join("server.py"), "\".new\", \"wb\"", "\".new\", \"xb\"");
        must_say(at, "run s.yaml", 1, "FileExistsError");
    }
}

#[test]
fn a_node_is_killed_in_its_recovery() {
    let directory = project();
    let at = directory.path();
    let scenario = "cluster: { adapter: ./adapter.yaml }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms\nsteps:
  - { name: down, node: n2, do: kill }
  - { node: n2, do: { disk: { hold: { after: write } } } }
  - { end: down, until: disk_held }
  - { node: sender, do: kill, for: 50ms }";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "run s.yaml --out r", 0, "holds");
    let events = fs::read_to_string(at.join("r/events.jsonl")).expect("its events");
    assert!(events.contains("create log.new, write log.new"), "{events}");
    edit(&at.join("s.yaml"), " }\n  - { end:", ", end:");
    must_say(at, "lint s.yaml", 4, "this hold would end as soon as it is reached");
}

#[test]
fn one_hold_stops_a_node_at_each_point_of_its_start_and_its_recovery() {
    let directory = project();
    let at = directory.path();
    let scenario = "cluster: { adapter: ./adapter.yaml }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms\nsteps:
  - { node: n2, do: kill, name: down }
  - { node: n2, do: { disk: { hold: { except: [Before  write log.new] } } } }
  - { end: down }\n"
        .to_owned();
    let kills = "  - { until: disk_held }\n  - { node: sender, do: kill, for: 1ms }\n".repeat(3);
    fs::write(at.join("s.yaml"), scenario + &kills).expect("a scenario");
    must_say(at, "run s.yaml --out r", 0, "holds");
    let events = fs::read_to_string(at.join("r/events.jsonl")).expect("its events");
    // Only the recovery from the second kill finds that file.
    let points = "ended before create log.new, after create log.new, before truncate log.new;";
    assert!(events.contains(points), "{events}");
    edit(&at.join("s.yaml"), "Before  write", "write");
    must_say(at, "lint s.yaml", 4, "this is not a file point");
}

#[test]
fn a_hunt_learns_the_file_operations_and_finds_a_bug_between_two() {
    let directory = project();
    let at = directory.path();
    let check = "    assert not __import__('glob').glob(args.data + '/*.new'), 'leftover'";
    edit(&at.join("server.py"), START, &format!("{check}\n{START}"));
    let hunt = "hunt ./adapter.yaml:described --moves operation --seed 1 -j2 --out h -v \
                --no-shrink \
                --without power_failure,failed_sync,cut,compact,replace,learner,transfer";
    let hunt = raftq(at, hunt).stdout(Stdio::piped()).spawn().expect("raftq runs");
    // On a slow host, a kill that is not aimed may come between the two operations first.
    let aimed = || {
        let state: Value = serde_json::from_slice(&fs::read(at.join("h/hunt.json")).ok()?).ok()?;
        state["found"].as_array()?.iter().position(|found| found["files"].is_array())
    };
    let place = wait_for("a find", Duration::from_secs(300), Duration::from_millis(200), aimed);
    kill(Pid::from_raw(hunt.id().cast_signed()), Signal::SIGINT).expect("it runs");
    let ended = hunt.wait_with_output().expect("it ends");
    let said = String::from_utf8_lossy(&ended.stdout);
    assert!(place.is_ok() && ended.status.code() == Some(1), "{}: {said}", ended.status);
    assert!(said.contains("was held at the last of: "), "{said}");
    let page = fs::read_to_string(at.join("h/hunt.html")).expect("a page");
    for part in ["leftover", "before rename of", "title=\"violated\"", "left out, or not"] {
        assert!(page.contains(part), "{part} is not in {page}");
    }
}

#[test]
fn a_step_cuts_the_power_in_a_compaction_which_is_then_repeated() {
    let directory = project();
    let at = directory.path();
    let scenario = "cluster: { adapter: ./adapter.yaml, sync_after_start: true }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms\nsteps:
  - heal
  - { node: n2, do: { disk: { hold: { before: rename, files: snapshot } } } }
  - { node: n2, do: compact }
  - { until: disk_held }
  - { node: n2, do: power_failure, for: 50ms }
  - { name: last, until: done }";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "run s.yaml --out r", 0, "holds");
    let events = fs::read_to_string(at.join("r/events.jsonl")).expect("its events");
    let order = ["n2 power_failure done", "n2 compact done", "\"last\""];
    assert!(order.map(|it| events.find(it).expect(it)).is_sorted(), "{events}");
}

#[test]
fn a_kill_keeps_a_node_down_that_a_failed_write_has_ended() {
    let directory = project();
    let at = directory.path();
    let scenario = "cluster: { adapter: 'etcd:quick' }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms\nsteps:
  - { let: { a: leader }, node: a, do: { disk: { error: write } } }
  - { until: leader_elected }
  - { node: a, do: kill }
  - { until: done }";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "run s.yaml", 0, "exited by itself");
}

#[test]
fn an_error_of_the_disk_excuses_an_exit_but_no_null_pointer() {
    let directory = project();
    let at = directory.path();
    let scenario = "cluster: { adapter: ./adapter.yaml }
load: { workload: set, clients: 1, rate: 20 }\nwarm_up: 300ms\nsettle: 100ms\nsteps:
  - { name: eio, node: leader, do: { disk: { error: sync } }, until: leader_elected }";
    fs::write(at.join("s.yaml"), scenario).expect("a scenario");
    must_say(at, "run s.yaml", 0, "exited during `eio`, which is allowed");
    let sync = "os.fdatasync(self.file.fileno())";
    let careless = format!("try: {sync}\n            except OSError: self.file = None");
    edit(&at.join("server.py"), sync, &careless);
    must_say(at, "run s.yaml", 1, "at a null pointer, which `eio` does not excuse");
}
