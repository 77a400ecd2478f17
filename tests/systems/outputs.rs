//! What commands print by default, compared with real outputs in `outputs/`. The manual takes its
//! examples from those files. `RAFTQ_BLESS=1` writes them again.

use crate::hunt::raftq;
use crate::retest::{START, edit, project};
use raftq_testkit::experiment::{RAFTQ, root};
use std::fs;
use std::path::Path;

/// The rows whose text differs from run to run, beyond its numbers.
const VARYING: [&str; 4] = ["clients", "untested", "holds     invariants", "program"];

/// The lines that depend on the timing of a run: evidence, a busy host, and checks without enough
/// operations.
const OPTIONAL: [&str; 7] = [
    "   ",
    "  host ",
    "  undecided ",
    "  holds     durable",
    "  holds     linearizable",
    "  warning",
    "  go on",
];

/// The lines of a text without their numbers and plural endings.
fn shape(text: &str) -> Vec<String> {
    let line = |line: &str| {
        let varying = VARYING.into_iter().find(|label| line.trim_start().starts_with(label));
        let letters = varying.unwrap_or(line).replace(|c: char| c.is_ascii_digit(), "");
        Vec::from_iter(letters.split(' ').map(|word| word.trim_end_matches('s'))).join(" ")
    };
    let is_certain = |line: &&str| !OPTIONAL.iter().any(|start| line.starts_with(start));
    text.lines().filter(is_certain).map(line).collect()
}

/// The result of a command, as a user with an installed raftq sees it in `~/kv`.
fn result(directory: &Path, args: &str, code: i32, columns: Option<&str>) -> String {
    let mut command = raftq(directory, args);
    command.env_remove("COLUMNS").envs(columns.map(|columns| ("COLUMNS", columns)));
    let ran = command.output().expect("raftq runs");
    let [said, progress] = [ran.stdout, ran.stderr].map(|it| String::from_utf8(it).expect("text"));
    assert_eq!(ran.status.code(), Some(code), "{args}: {progress}{said}");
    assert!(!progress.contains("isolation") && !progress.contains("guardian"), "{progress}");
    let mut attached = progress.lines().filter(|line| line.contains("attached to"));
    assert!(attached.all(|line| line.ends_with(" node") || line.ends_with(" nodes")), "{progress}");
    let here = directory.canonicalize().expect("a path").display().to_string();
    let mut said = said.replace(&here, "~/kv").replace(&format!("{RAFTQ} "), "raftq ");
    let program = said.lines().find_map(|line| line.strip_prefix("  program   "));
    if let Some(path) = program.and_then(|line| line.split(", which runs").next()) {
        said = said.replace(path, &format!("/usr/bin/{}", path.rsplit('/').next().unwrap_or(path)));
    }
    said
}

#[track_caller]
fn must_print(directory: &Path, args: &str, code: i32, name: &str) {
    let said = result(directory, args, code, None);
    let file = root().join("tests/systems/outputs").join(name).with_extension("txt");
    if std::env::var_os("RAFTQ_BLESS").is_some() {
        fs::write(&file, &said).expect("it is written");
    }
    assert_eq!(shape(&said), shape(&fs::read_to_string(file).expect("a snapshot")), "{said}");
}

#[test]
fn the_demo_holds_in_a_few_lines() {
    let directory = tempfile::tempdir().expect("a directory");
    must_print(directory.path(), "demo --out first", 0, "demo");
}

#[test]
fn a_result_that_holds_fits_into_twenty_lines_of_a_terminal() {
    let directory = tempfile::tempdir().expect("a directory");
    let scenario = "cluster: { adapter: embedded }\nload: { workload: register, rate: 50 }\n\
                    warm_up: 200ms\nsettle: 200ms\nrules: [{ node: leader, do: kill, for: 1s }]\n";
    fs::write(directory.path().join("s.yaml"), scenario).expect("a scenario");
    let said = result(directory.path(), "run s.yaml --out r", 0, Some("80"));
    assert!(said.lines().count() <= 20 && said.starts_with("holds: "), "{said}");
    assert!(said.lines().all(|line| line.chars().count() <= 80), "{said}");
}

/// The server crashes whenever it finds its own files. The pause is not needed for that.
#[test]
fn a_hunt_reduces_its_find_so_that_a_fix_is_proved_without_a_shrink() {
    let directory = project();
    let (at, server) = (directory.path(), directory.path().join("server.py"));
    let crash = format!("    assert not os.path.exists(args.data + '/state')\n{START}");
    edit(&server, START, &crash);
    let scenario = "cluster: { adapter: ./adapter.yaml, nodes: 1 }
load: { workload: set, clients: 1, rate: 20 }
warm_up: 300ms
settle: 100ms
steps: [{ node: n1, do: pause, for: 50ms }, { node: n1, do: kill, for: 50ms }, heal]
";
    fs::write(at.join("kv.yaml"), scenario).expect("a scenario");
    must_print(at, "run kv.yaml --out runs/once", 1, "violated");
    // Only the scenario itself restarts a node. Its run has a later number if others end before it.
    must_print(at, "hunt kv.yaml --first -j3 --moves clock --out runs/kv", 1, "hunt");
    let mut runs = (1..100).map(|number| format!("runs/kv/{number}-recovers"));
    let run = runs.find(|run| at.join(run).is_dir()).expect("the run of the find");
    must_print(at, "retest runs/kv --out runs/before", 1, "still-there");
    must_print(at, &format!("shrink {run}"), 0, "shrink");
    edit(&server, &crash, START);
    must_print(at, "retest runs/kv --runs 1 --out runs/once-more", 2, "not-proved");
    must_print(at, "retest runs/kv --out runs/after", 0, "fixed");
}

/// Any restart crashes the server. So the known kill shows the same panic as the new power failure,
/// which might have had a cause of its own.
#[test]
fn a_reduction_does_not_turn_a_new_find_into_a_known_one() {
    let directory = project();
    let at = directory.path();
    let crash = format!("    assert not os.path.exists(args.data + '/state')\n{START}");
    edit(&at.join("server.py"), START, &crash);
    let scenario = "cluster: { adapter: ./adapter.yaml, nodes: 1 }
load: { workload: set, clients: 1, rate: 20 }
warm_up: 300ms
settle: 100ms
steps: [{ node: n1, do: power_failure, for: 50ms }, heal]
";
    fs::write(at.join("kv.yaml"), scenario).expect("a scenario");
    fs::write(at.join("known.txt"), "processes:server.py:main after kill\n").expect("a name");
    let hunt = "hunt kv.yaml -j3 --moves clock --known known.txt --out h";
    for options in ["--first", "--for 0s"] {
        let said = result(at, &format!("{hunt} {options}"), 1, None);
        assert!(said.contains("show the known `processes:server.py:main after kill`"), "{said}");
        assert!(said.starts_with("violated: 1 find"), "{said}");
    }
}

#[test]
fn the_check_of_an_adapter_ends_with_the_next_command() {
    let directory = project();
    let said = result(directory.path(), "adapter check ./adapter.yaml", 0, None);
    let missing = said.lines().find(|line| line.starts_with("missing")).expect(&said);
    assert!(missing.ends_with("--verbose lists them") && missing.len() < 160, "{said}");
    assert!(said.ends_with("next       raftq hunt ./adapter.yaml\n"), "{said}");
}

#[test]
fn a_command_may_make_its_arguments_in_a_loop() {
    let directory = project();
    let step = "\nsteps:\n  - name: count\n    run: once\n    answers: [{ when: stdout == '3', is: \
                done }]\n    command: [sh, -c, 'printf $#', sh, \"{% for n in nodes %}{{ n.peer \
                }}\\0{% endfor %}\"]\nextras:";
    edit(&directory.path().join("adapter.yaml"), "\nextras:", step);
    result(directory.path(), "adapter check ./adapter.yaml", 0, None);
}

#[test]
fn a_node_that_renames_a_file_into_its_directory_is_told_how() {
    let directory = project();
    let (at, check) = (directory.path(), "adapter check ./adapter.yaml");
    let rename = "    import tempfile\n    os.rename(tempfile.mkstemp()[1], args.data + '/own')\n";
    edit(&at.join("server.py"), START, &format!("{rename}{START}"));
    let failed = raftq(at, check).env("TMPDIR", at).output().expect("raftq runs");
    let (said, env) =
        (String::from_utf8_lossy(&failed.stderr), "env: { TMPDIR: '{{ node.data }}' }");
    assert!(said.contains(env) && !said.contains("first_starts_alone"), "{said}");
    edit(&at.join("adapter.yaml"), "  ports:", &format!("  {env}\n  ports:"));
    result(at, check, 0, None);
}
