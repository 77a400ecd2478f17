//! Power failures that do not reach a node's data.

use super::{must_end, scenario};
use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{Ran, run_text};
use std::fs;

const ETCD: &str = include_str!("../../../adapters/etcd/adapter.yaml");
const EMBEDDED: &str = include_str!("../../../adapters/embedded/adapter.yaml");

/// Changes a file again and again, in the way that its first argument names.
const WRITER: &str = r#"
import mmap, os, sys, time
way, path = sys.argv[1:]
file = open(path, "ab" if way == "logs" else "a+b", buffering=0)
file.write(b"1")
if way in ("reads", "renames"):
    os.pread(file.fileno(), 1, 0)
while True:
    if way == "maps":
        mapped = mmap.mmap(file.fileno(), 1)
        mapped[0] = 2
    elif way == "renames":
        with open(path + ".new", "wb") as new:
            new.write(b"1")
        os.rename(path + ".new", path)
    else:
        file.write(b"1")
    time.sleep(0.01)
"#;

fn cut_power(directory: &Scratch, adapter: &str) -> Ran {
    let path = directory.path().join("adapter.yaml");
    fs::write(&path, adapter).expect("it is written");
    let rules = "rules: [{ node: n1, do: power_failure, for: 100ms }]\nchecks: [recovers]";
    run_text(&scenario(&format!("adapter: {}, nodes: 1", path.display()), rules), &[])
}

#[test]
fn a_log_file_on_the_disk_does_not_stand_for_the_data() {
    let elsewhere = Scratch::new("rqunit").expect("a directory");
    let data = elsewhere.path().join("etcd").display().to_string();
    let args = data.clone() + "\n    - --log-level=debug\n    - --log-outputs={{ node.data }}/log";
    let ran = cut_power(&elsewhere, &ETCD.replace("{{ node.data }}/etcd", &args));
    must_end(&ran, 2, &format!("the power failure of n1 did not reach `{data}/"));
}

#[test]
fn a_loss_of_data_that_was_never_on_the_disk_is_explained() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let adapter = ETCD.replace("{{ node.data }}", "/tmp/own");
    let adapter = adapter.replace("  join_args:", "  private_tmp: true\n  join_args:");
    let ran = cut_power(&directory, &adapter);
    must_end(&ran, 1, "undecided run          the power failure of n1 could lose no data");
}

#[test]
fn a_file_outside_is_data_if_the_node_uses_it_again() {
    for (way, code) in [("logs", 0), ("reads", 2), ("maps", 2), ("renames", 2)] {
        let directory = Scratch::new("rqunit").expect("a directory");
        let [script, file] = ["writer.py", "state"].map(|name| directory.path().join(name));
        fs::write(&script, WRITER).expect("it is written");
        let (script, file) = (script.display(), file.display());
        let sidecar = format!("sidecars: [{{ command: [python3, -IS, {script}, {way}, {file}] }}]");
        let adapter = EMBEDDED.replace("join_args:", &format!("{sidecar}\n  join_args:"));
        let ran = cut_power(&directory, &adapter);
        assert_eq!(ran.code, Some(code), "{way}: {}", ran.said());
        assert_eq!(ran.said().contains(&format!("did not reach `{file}`")), code == 2, "{way}");
    }
}
