//! Adapters with the real program: the worked examples of `adapters/README.md` exactly as written
//! there, the systems that raftq has adapters for, and drivers that end with raftq.

mod sofajraft;
mod trust;

use nix::sys::signal::Signal;
use raftq_common::clock::wait_for;
use raftq_harness::netns::clean_host;
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process, running};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

const RAFTQ: &str = env!("CARGO_BIN_EXE_raftq");

const LIMIT: Duration = Duration::from_secs(60);

const STEP: Duration = Duration::from_millis(20);

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// A short register workload that needs only reads and writes. The time limit of a call is long
/// enough for a busy host, on which a driver in Python takes seconds to start.
fn scenario(adapter: &str, mix: &str) -> String {
    format!(
        "cluster: {{ adapter: '{adapter}' }}\n\
         load: {{ workload: register, clients: 2, rate: 20, timeout: 15s, mix: {mix} }}\n\
         warm_up: 200ms\nlasts: 4s\nsettle: 200ms\nrules: []\n"
    )
}

fn run(directory: &Scratch, scenario: &str, env: &[(&str, String)]) -> (Option<i32>, String) {
    let (file, out) = (directory.path().join("s.yaml"), directory.path().join("run"));
    fs::write(&file, scenario).expect("a scenario");
    let mut command = Command::new(RAFTQ);
    command.args(["run", "--verbose"]).arg(file).arg("--out").arg(out).current_dir(root());
    let output = command.envs(env.iter().map(|(name, value)| (name, value))).output();
    let Output { status, stdout, stderr } = output.expect("raftq runs");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    (status.code(), text(stdout) + &text(stderr))
}

/// The examples in the document: the text of each YAML block.
fn examples() -> Vec<String> {
    let text = fs::read_to_string(root().join("adapters/README.md")).expect("the document");
    let parts = text.split("```yaml\n").skip(1);
    parts.map(|part| part.split("```").next().unwrap_or_default().to_owned()).collect()
}

/// Creates the programs of the examples, under the names used there.
fn programs(directory: &Path) -> PathBuf {
    let bin = directory.join("bin");
    fs::create_dir(&bin).expect("a directory");
    for file in ["kvd.py", "kvc.sh", "kvd-driver.py"] {
        let source = root().join("tests/systems/adapters").join(file);
        let program = bin.join(file).with_extension("");
        fs::copy(source, &program).expect("a program");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("its mode");
    }
    bin
}

#[test]
fn the_examples_of_the_document_work_as_they_stand_there() {
    let examples = examples();
    let [http, extension, members, commands, driver] = examples.as_slice() else {
        panic!("five examples, not {}", examples.len());
    };
    let directory = Scratch::new("rqunit").expect("a directory");
    let file = directory.path().join("mine.yaml");
    fs::write(&file, extension).expect("an adapter");
    let linted = Command::new(RAFTQ).arg("lint").arg(file).output().expect("raftq runs");
    assert!(linted.status.success(), "{linted:?}");
    let (beside, admin) = members.split_once("\nadmin:\n").expect("calls about the cluster");
    let join_args = beside.lines().find(|line| line.contains("join_args")).expect("a line");
    let whole = http.replace("  start_within:", &format!("{join_args}\n  start_within:"));
    let (common, _) = http.split_once("\noperations:\n").expect("the whole file");
    for (name, text) in [
        ("kvd", format!("{whole}\nadmin:\n{admin}")),
        ("kvd-commands", format!("{common}\noperations:\n{commands}")),
        ("kvd-driver", format!("{common}\n{driver}")),
    ] {
        let directory = Scratch::new("rqunit").expect("a directory");
        let own = directory.path().join("adapters").join(name);
        fs::create_dir_all(&own).expect("a directory");
        fs::write(own.join("adapter.yaml"), text).expect("an adapter");
        let path = std::env::var("PATH").unwrap_or_default();
        let env = [
            ("RAFTQ_ADAPTERS", directory.path().join("adapters").display().to_string()),
            ("PATH", format!("{}:{path}", programs(directory.path()).display())),
        ];
        let (code, said) = run(&directory, &scenario(name, "{ read: 1, write: 1 }"), &env);
        assert_eq!(code, Some(0), "{name}: {said}");
        let check = if said.contains("read: stale") { "stale reads" } else { "linearizable" };
        assert!(said.contains(&format!("holds     {check}")), "{name}: {said}");
        // Drivers in Python take time to start, and no call is made until then.
        let answered = said.split("register: ").nth(1).and_then(|rest| rest.split(' ').next());
        let answered = answered.and_then(|number| number.parse().ok()).unwrap_or(0);
        assert!(answered >= 20 && said.contains(", 0 unknown"), "{name}: {said}");
    }
}

#[test]
fn systems_from_elsewhere_hold() {
    for adapter in ["etcd:v3.5", "nats"] {
        let directory = Scratch::new("rqunit").expect("a directory");
        let mix = "{ read: 4, write: 3, cas: 3, remove: 1 }";
        let (code, said) = run(&directory, &scenario(adapter, mix), &[]);
        assert_eq!(code, Some(0), "{adapter} (`make setup build` gets it): {said}");
    }
}

/// Writes the shipped adapter with one more variant, and returns its path.
fn nats_with(directory: &Scratch, variant: &str) -> String {
    let shipped = fs::read_to_string(root().join("adapters/nats/adapter.yaml")).expect("a file");
    let adapter = directory.path().join("nats.yaml");
    fs::write(&adapter, shipped + variant).expect("an adapter");
    adapter.display().to_string()
}

#[test]
fn nats_answers_more_listings_than_it_allows_consumers() {
    let directory = Scratch::new("rqunit").expect("a directory");
    // Servers that dial each other at once may close both routes, and dial again a second later.
    // Until each has its four routes to each other one, NATS drops responses.
    let variant = r"
  meshed:
    steps:
      - name: wait for all routes
        get: /routez
        answers: [{ when: body.num_routes == 8, is: done }]
";
    let adapter = nats_with(&directory, variant);
    // By default a stream has up to 1,000 consumers, and the one of a listing stays for 30 s.
    let scenario = format!(
        "cluster: {{ adapter: '{adapter}:meshed', nodes: 3 }}\n\
         load: {{ workload: set, clients: 4, keys: 2, per_key: 100, mix: {{ read: 9, add: 1 }}, \
         timeout: 15s, rate: 150 }}\nrules: []\nlasts: 24s\n"
    );
    let (code, said) = run(&directory, &scenario, &[]);
    let history = fs::read_to_string(directory.path().join("run/history.jsonl")).expect(&said);
    // Only listings count: NATS may refuse an add until all servers know of the new stream.
    let listings = |kind: &str| {
        history.lines().filter(|it| it.contains(kind) && it.contains("\"read\"")).count()
    };
    assert!(listings("\"ok\"") > 1000, "{said}");
    assert_eq!((code, listings("\"fail\""), listings("\"info\"")), (Some(0), 0, 0), "{said}");
}

#[test]
fn a_nats_node_that_starts_late_gets_its_replica() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let variant = r#"
  late:
    node:
      program: /bin/sh
      packages: []
      args:
        - -c
        - '[ {{ node.name }} != n5 ] || sleep 3; exec "$0" "$1"'
        - '{{ tool("nats-2.15/nats-server-2.15") }}'
        - "--config={{ node.data }}/nats.conf"
"#;
    let scenario = scenario(&format!("{}:late", nats_with(&directory, variant)), "{ write: 1 }");
    let scenario = scenario.replace("' }", "', nodes: 5 }").replace("4s", "100ms");
    let (code, said) = run(&directory, &scenario, &[]);
    assert!(code == Some(0) && said.contains("5 nodes agree on the digest"), "{said}");
}

#[test]
fn drivers_die_with_a_raftq_that_is_killed() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let file = directory.path().join("s.yaml");
    fs::write(&file, scenario("nats", "{ read: 1, write: 1 }").replace("4s", "60s"))
        .expect("a scenario");
    let out = directory.path().join("run");
    let mut process = Process::spawn(Launch {
        name: "raftq".into(),
        program: RAFTQ.into(),
        args: vec!["run".into(), file.into(), "--out".into(), out.into()],
        env: vec![("RAFTQ_ADAPTERS".into(), root().join("adapters").display().to_string())],
        netns: None,
        stdout: directory.path().join("out"),
        stderr: directory.path().join("err"),
        ended_by: Signal::SIGKILL,
    })
    .expect("raftq starts");
    let attached = wait_for("an attached raftq", LIMIT, STEP, || {
        process.stderr().contains("attached").then_some(())
    });
    attached.unwrap_or_else(|e| panic!("{e}: {}", process.stderr()));
    let driver = fs::canonicalize(Path::new(RAFTQ).with_file_name("raftq-nats"));
    let driver = driver.expect("`make build` builds it beside raftq");
    assert!(!running(&driver).is_empty(), "drivers run");
    process.kill().expect("SIGKILL");
    wait_for("the drivers to die", LIMIT, STEP, || running(&driver).is_empty().then_some(()))
        .expect("no orphan");
    let cleaned = Command::new(RAFTQ).arg("clean").output().expect("raftq runs");
    assert_eq!(cleaned.status.code(), Some(0), "{}", String::from_utf8_lossy(&cleaned.stderr));
    clean_host().expect("a clean host");
}
