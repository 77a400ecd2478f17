//! The jobs in `ci/` run an experiment, keep its report, and repeat one that is undecided. Their
//! scripts run here as the CI service would run them.

use raftq_harness::owner::Scratch;
use serde_json::Value;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

const RAFTQ: &str = env!("CARGO_BIN_EXE_raftq");

/// The script of each job that runs the experiment.
fn scripts() -> [(&'static str, String); 2] {
    let read = |name: &str| -> Value {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("ci").join(name);
        serde_yaml::from_str(&fs::read_to_string(path).expect("a job")).expect("YAML")
    };
    let (github, gitlab) = (read("github.yml"), read("gitlab.yml"));
    let steps = github["jobs"]["raftq"]["steps"].as_array().expect("steps");
    let step = steps.iter().find(|step| step["name"] == "Run the experiment").expect("that step");
    let text = |value: &Value| value.as_str().expect("a script").to_owned();
    [("github.yml", text(&step["run"])), ("gitlab.yml", text(&gitlab["raftq"]["script"][0]))]
}

/// Runs a script in `directory`, with this program as `raftq`. Returns its exit code and its
/// output.
fn job(directory: &Path, script: &str, raftq: &str) -> (Option<i32>, String) {
    let bin = directory.join("bin");
    fs::create_dir_all(&bin).expect("a directory");
    for (name, text) in [("raftq", raftq), ("sudo", "exec \"$@\"")] {
        let file = bin.join(name);
        fs::write(&file, format!("#!/bin/sh\n{text}\n")).expect("a program");
        fs::set_permissions(file, Permissions::from_mode(0o755)).expect("it may run");
    }
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").expect("a PATH"));
    let mut command = Command::new("bash");
    command.args(["-e", "-c", script]).current_dir(directory).env("PATH", path);
    let output = command.env("SCENARIO", "s.yaml").output().expect("bash");
    let said = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&said).into_owned())
}

#[test]
fn jobs_run_the_experiment_and_keep_its_report() {
    for (name, script) in scripts() {
        let directory = Scratch::new("rqunit").expect("a directory");
        let scenario = "cluster: { adapter: embedded }\n\
                        load: { workload: set, clients: 2, rate: 50 }\n\
                        warm_up: 200ms\nlasts: 1s\nsettle: 200ms\nrules: []\n";
        fs::write(directory.path().join("s.yaml"), scenario).expect("a scenario");
        let (code, said) = job(directory.path(), &script, &format!("exec {RAFTQ} \"$@\""));
        assert_eq!(code, Some(0), "{name}: {said}");
        for file in ["junit.xml", "report.html", "summary.json"] {
            assert!(directory.path().join("raftq-run").join(file).is_file(), "{name}: {file}");
        }
    }
}

#[test]
fn jobs_repeat_only_what_is_undecided_and_say_so() {
    for (name, script) in scripts() {
        for (codes, expected, runs) in [("1 0", 1, 1), ("2 0", 0, 2), ("2 2", 2, 2), ("2 1", 1, 2)]
        {
            let directory = Scratch::new("rqunit").expect("a directory");
            let raftq = format!(
                "mkdir raftq-run-$$; echo run; set -- {codes}; \
                 [ -e first ] && shift; touch first; exit $1"
            );
            let (code, said) = job(directory.path(), &script, &raftq);
            let repeated = said.contains("repeated with another seed");
            assert_eq!(
                (code, said.matches("run\n").count()),
                (Some(expected), runs),
                "{name}: {said}"
            );
            assert_eq!(repeated, runs == 2, "{name}: {said}");
        }
    }
}
