//! `raftq exec`, the clients in `clients/` and their examples, as an ordinary user without a
//! network. `make setup-dev` installs what they need. `test_code/` has further tests in the
//! language of each client.

use raftq_common::clock::wait_for;
use raftq_testkit::api::must_be_described;
use raftq_testkit::containers::succeed;
use raftq_testkit::experiment::root;
use raftq_testkit::network::{LIMIT, STEP};
use raftq_testkit::{RAFTQ, cli, go};
use std::fs;
use std::io::Write as _;
use std::net::TcpListener;
use std::process::Command;

/// The sandbox of each test has a `/dev/shm` of its own, which ends with it.
const HOME: &str = "/dev/shm/home";

/// Copies the examples into the user's home. The user may be unable to enter the directories of the
/// project and of Rust, so the tools are mounted.
const PREPARE: &str = r#"
    test "$RAFTQ_SANDBOX" = inside
    mkdir -p /dev/shm/tools /dev/shm/rust /dev/shm/bin "$1/.cargo"
    mount --bind -o ro .tools/clients /dev/shm/tools || { echo run make setup-dev; exit 1; }
    for more in xdist gocode; do
        mkdir /dev/shm/$more
        mount --bind -o ro .tools/$more /dev/shm/$more || { echo run make setup-dev; exit 1; }
    done
    mount --bind -o ro "${2%/bin/cargo}" /dev/shm/rust
    cp "$3" /dev/shm/bin/raftq
    tar -c --exclude=target --exclude=runs --exclude=.venv --exclude=clients/rust/Cargo.lock \
        clients examples | tar -x -C "$1"
    cp -r tests/systems/test_code "$1/more"
    printf '%s\n' '[source.crates-io]' 'replace-with = "local"' \
        '[source.local]' 'directory = "/dev/shm/tools/crates"' >"$1/.cargo/config.toml"
    printf '#!/bin/sh\nexec python3 -m pytest "$@"\n' >/dev/shm/bin/pytest
    chmod -R 755 /dev/shm/bin
    chown -R 4000:4000 "$1"
"#;

/// Gives the user a copy of Go's build cache. Outputs (`-d`) are large and never change, so links
/// are enough for them.
const COPY_GO_CACHE: &str = r#"
    mkdir -p /dev/shm/go-build "$1/.cache/go-build"
    mount --bind -o ro "$2" /dev/shm/go-build
    cd /dev/shm/go-build
    cp -rs "$PWD"/?? "$1/.cache/go-build"
    find . -name '*-a' -exec cp --parents --remove-destination -t "$1/.cache/go-build" {} +
    chown -hR 4000:4000 "$1/.cache"
"#;

const REPOSITORY: &str = "git init -q -b main && git add clients examples && \
                          git -c user.name=test -c user.email=test@example.org commit -qm all";

const PIP: &str = "python3 -m pip --quiet --disable-pip-version-check --no-cache-dir";
const OFFLINE: &str = "--no-index --no-build-isolation";

fn prepare() {
    let mut shell = Command::new("sh");
    shell.args(["-ec", PREPARE, "sh", HOME, env!("CARGO"), RAFTQ]).current_dir(root());
    let (code, out, err) = cli::printed(&mut shell);
    assert_eq!(code, Some(0), "{out}{err}");
    must(".", REPOSITORY);
}

fn prepare_with_go() {
    prepare();
    succeed(Command::new("sh").args(["-ec", COPY_GO_CACHE, "sh", HOME, &go::cache()]));
}

/// Runs a script as the user. Returns its exit code and its output.
fn run(directory: &str, script: &str) -> (i32, String) {
    let mut command = Command::new("setpriv");
    command.args(["--reuid=4000", "--regid=4000", "--clear-groups", "sh", "-ec"]);
    command.arg(format!("exec 2>&1\n{script}")).current_dir(format!("{HOME}/{directory}"));
    command.env_clear().envs([
        ("HOME", HOME),
        ("TMPDIR", "/dev/shm"),
        ("PATH", "/dev/shm/bin:/dev/shm/rust/bin:/usr/local/bin:/usr/local/go/bin:/usr/bin:/bin"),
        ("PYTHONPATH", &format!("/dev/shm/tools/python:{HOME}/site")),
        ("CARGO_TARGET_DIR", &format!("{HOME}/target")),
        ("CARGO_PROFILE_DEV_DEBUG", "false"),
        // `make lint` does that. It would analyze the standard library again.
        ("GOFLAGS", "-vet=off"),
    ]);
    let (code, out, err) = cli::printed(&mut command);
    (code.expect("the shell was not killed"), out + &err)
}

fn must(directory: &str, script: &str) -> String {
    let (code, output) = run(directory, script);
    assert_eq!(code, 0, "{script}\n{output}");
    output
}

fn must_hold(directory: &str, command: &str, clusters: usize) {
    let output = must(directory, &format!("raftq exec -- {command}; test ! -e runs"));
    let summary = format!("raftq exec: {clusters} of {clusters} clusters without a violation");
    assert!(output.contains(&summary), "{output}");
}

/// Runs an example with the correct server, and with a bug. `failed` is what its runner prints.
fn must_pass_and_find_the_bug(directory: &str, command: &str, failed: &str) {
    must_hold(directory, command, 2);
    let (code, output) = run(directory, &format!("BUG=vote-by-term-only raftq exec -- {command}"));
    let (of_tests, of_raftq) = output.split_once("raftq exec: violated").expect(&output);
    assert!(code != 0 && of_tests.contains(failed), "{code}: {output}");
    assert!(of_tests.contains("raftq: violated") && of_raftq.contains("committed"), "{output}");
    let report = of_tests.lines().find_map(|line| line.trim().strip_prefix("report: "));
    let report = fs::read_to_string(report.expect(&output)).expect("the report is kept");
    assert!(report.contains("had declared everything"), "{output}");
    must(directory, "rm -r runs");
}

fn install_python_client(from: &str) {
    must(".", &format!("rm -rf site; {PIP} install {OFFLINE} --target site {from}"));
    must(".", "test -e site/raftq/py.typed");
}

#[test]
fn the_pytest_example_works_with_a_wheel_and_a_git_url() {
    prepare();
    must(".", &format!("{PIP} wheel {OFFLINE} ./clients/python"));
    install_python_client("raftq-*.whl");
    must_pass_and_find_the_bug(
        "examples/pytest",
        "pytest",
        "FAILED test_raft.py::test_a_node_that",
    );
    install_python_client("\"git+file://$HOME#subdirectory=clients/python\"");
    must_hold("examples/pytest", "pytest -k failover", 1);
    let output = must("examples/pytest", "pytest -k failover; test ! -e runs");
    assert!(output.contains("1 of 1 clusters without a violation"), "{output}");
    let broken = "ln -s /bin/false ~/raftq; PATH=~:$PATH pytest -k failover";
    let (code, output) = run("examples/pytest", broken);
    assert!(code == 1 && output.contains("raftq exec` has failed"), "{output}");
}

/// Asserts that the output of a failed test has its fault, a leader, and a report that names it.
fn must_explain_the_failure(output: &str, test: &str) {
    let (of_tests, _) = output.split_once("raftq exec: a test failed").expect(output);
    assert!(of_tests.contains(" and rest: active"), "{output}");
    assert!(of_tests.contains(" leads in term "), "{output}");
    let report = of_tests.lines().find_map(|line| line.trim().strip_prefix("report: "));
    let report = fs::read_to_string(report.expect(output)).expect("the report is kept");
    assert!(report.contains(&format!("{test} failed")) && !report.contains("It held"), "{output}");
}

#[test]
fn plain_pytest_works_with_a_cluster_of_a_module_also_with_threads_and_xdist() {
    prepare();
    install_python_client("./clients/python");
    let host = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = host.local_addr().expect("it is bound").port();
    std::thread::spawn(move || {
        host.incoming().flatten().for_each(|mut it| drop(it.write_all(b"the host")));
    });
    let setup = format!("export HOST_PORT={port} HOST_NETWORK=$(readlink /proc/self/ns/net)");
    // A debugger has threads before pytest starts.
    let with_thread = "python3 -c 'import pytest, signal, sys, threading
threading.Thread(target=signal.pause, daemon=True).start()
sys.exit(pytest.main())'";
    for pytest in [with_thread, "PYTHONPATH=$PYTHONPATH:/dev/shm/xdist pytest -n 2"] {
        let (code, output) = run("more", &format!("{setup}; {pytest} test_scopes.py"));
        assert!(code == 1 && output.contains("= 1 failed, 6 passed, 1 skipped in"), "{output}");
        assert!(!output.contains("undecided"), "{output}");
        must_explain_the_failure(&output, "test_fails_and_leaves_a_rule");
        let output = must("more", &format!("{setup}; {pytest} test_scopes.py -k without_raftq"));
        assert!(!output.contains("raftq exec"), "{output}");
    }
}

#[test]
fn nodes_of_hashicorp_in_one_process_are_distinguished_by_their_requests() {
    prepare_with_go();
    let build = "
        mkdir -p go/src/example.org go/src/hashicorp
        cp -r clients/go go/src/example.org/raftq
        cp more/hashicorp_test.go go/src/hashicorp
        GO111MODULE=off GOPATH=~/go:/dev/shm/gocode go test -c hashicorp
    ";
    must(".", build);
    must_hold(".", "./hashicorp.test -test.run 'Attached|Skipped'", 2);
    let (code, output) = run(".", "raftq exec -- ./hashicorp.test -test.v -test.run Panics");
    assert_eq!(code, 2, "{output}");
    must_explain_the_failure(&output, "TestPanics");
}

#[test]
fn the_go_example_works_with_a_directory_and_a_git_url() {
    prepare_with_go();
    let example = "examples/go-test";
    must_pass_and_find_the_bug(example, "go test", "--- FAIL: TestANodeThatMissed");
    let from_git = r#"
        git config --global url."file://$HOME".insteadOf https://example.org/raftq
        git config --global --add url."file://$HOME".insteadOf https://example.org/raftq.git
        go mod edit -replace example.org/raftq=example.org/raftq.git/clients/go@main
        GOPRIVATE=example.org go mod tidy
        cp ~/more/client_test.go .
        rm -r ~/clients
    "#;
    must(example, from_git);
    must_hold(example, "go test -run TestClient", 1);
}

#[test]
fn the_cargo_example_works_with_a_package_and_a_git_url() {
    prepare();
    let example = "examples/cargo-test";
    must_pass_and_find_the_bug(example, "cargo test --locked", "is_not_elected ... FAILED");
    must("clients/rust", "cargo package --no-verify; tar -xf ~/target/package/*.crate -C ~");
    must(example, "rm -r ~/clients; cp ~/more/client.rs tests; cp Cargo.toml original");
    let depend_on = |source: &str| {
        must(example, &format!(r#"sed "s|path = .* }}|{source} }}|" original >Cargo.toml"#));
        must(example, "cargo fetch");
    };
    depend_on(r#"path = \"$(echo ~/raftq-client-*)\""#);
    must_hold(example, "cargo test --test client", 1);
    depend_on(r#"git = \"file://$HOME\""#);
    must_hold(example, "cargo test --test raft failover", 1);
    must(example, "grep git+file Cargo.lock");
}

#[test]
fn the_python_client_controls_rules_and_processes_and_a_killed_test_leaves_no_cut() {
    prepare();
    install_python_client("./clients/python");
    let output = must("more", "raftq exec -- pytest test_client.py");
    assert!(output.contains("no invariant was checked"), "{output}");
    assert!(output.contains("raftq exec: not checked: "), "{output}");
}

#[test]
fn nodes_in_one_process_are_told_apart_or_rejected() {
    prepare();
    install_python_client("./clients/python");
    // All tests pass, but one of their clusters is undecided.
    let (code, output) = run("more", "raftq exec -- pytest test_one_process.py");
    assert!(code == 2 && output.contains("= 5 passed"), "{code}: {output}");
    assert!(output.contains("raftq exec: undecided"), "{output}");
}

#[test]
fn a_violation_fails_a_command_that_ignores_it() {
    prepare();
    install_python_client("./clients/python");
    let command = "BUG=vote-by-term-only raftq exec -- pytest test_violation.py";
    let (code, output) = run("more", command);
    assert!(code == 1 && output.contains("= 1 passed"), "{code}: {output}");
    must("more", "test -s runs/*/1-*/report.html");
}

#[test]
fn the_command_keeps_its_user_and_its_exit_code_in_a_network_of_its_own() {
    prepare();
    let inside =
        "id -u; sed -n \"s/:.*//p\" /proc/net/dev | xargs; readlink /proc/self/ns/net; exit 7";
    let (code, output) = run(".", &format!("raftq exec -- sh -c '{inside}'"));
    assert!(code == 7 && output.starts_with("4000\nlo\nnet:"), "{code}: {output}");
    let outside = fs::read_link("/proc/self/ns/net").expect("a namespace");
    assert!(!output.contains(&*outside.to_string_lossy()), "{output}");
    assert!(output.contains("nothing was checked"), "{output}");
    let left = must(".", "raftq exec -- sh -c 'sleep 600 >/dev/null 2>&1 & echo $!'");
    let left = format!("/proc/{}/exe", left.lines().next().expect("its pid"));
    let has_ended = || fs::read_link(&left).err();
    wait_for("the end of the process that was left", LIMIT, STEP, has_ended).expect("it ends");
    let (code, output) = run(".", "raftq exec -- no-such-program");
    assert!(code == 4 && output.contains("cannot start no-such-program"), "{code}: {output}");
}

#[test]
fn a_cluster_without_packets_is_undecided_in_responses_that_are_as_described() {
    prepare();
    let script = r#"
        ask() { curl -s -H "Content-Type: application/json" "$@"; }
        nodes='"nodes": { "a": "127.0.0.1:7001", "b": "127.0.0.1:7002" }'
        ask -d "{ \"name\": \"../x\", $nodes }" "$RAFTQ_URL/v1/clusters" >attached
        ask -d "{ $nodes }" "$RAFTQ_URL/v1/clusters" >twice
        ask -X DELETE "$RAFTQ_URL/v1/clusters/1-___x" >judged
        ask -d '{ "test": "t", "outcome": "passed" }' "$RAFTQ_URL/v1/clusters/1-___x" >tested
        ask -X DELETE "$RAFTQ_URL/v1/clusters/other" >unknown
    "#;
    fs::write(format!("{HOME}/script"), script).expect("a file is written");
    let (code, output) = run(".", "raftq exec --out kept -- sh -e script");
    assert_eq!(code, 2, "{output}");
    for (file, method, target, status, words) in [
        ("attached", "POST", "/v1/clusters", 200, "1-___x"),
        ("twice", "POST", "/v1/clusters", 409, "127.0.0.1:7001 belongs to the cluster 1-___x"),
        ("judged", "DELETE", "/v1/clusters/x", 200, "no packet of a was seen"),
        ("tested", "POST", "/v1/clusters/x", 200, "kept/1-___x/report.html"),
        ("unknown", "DELETE", "/v1/clusters/x", 404, "there is no cluster `other`"),
    ] {
        let text = fs::read_to_string(format!("{HOME}/{file}")).expect("a response");
        must_be_described(method, target, status, &serde_json::from_str(&text).expect("JSON"));
        assert!(text.contains(words), "{text}");
    }
    must(".", "test -s kept/1-___x/report.html");
}
