//! A hunt whose runs are made by the agents of a fleet.

use raftq_testkit::experiment::{RAFTQ, wire_lines};
use raftq_testkit::fleet::Fleet;
use serde_json::Value;
use std::process::{Child, Command, Output, Stdio};

/// The first run is the scenario as it is.
const SCENARIO: &str = "
cluster: { adapter: embedded, nodes: 3 }
load: { workload: register, clients: 2, rate: 40, timeout: 300ms }
rules: [{ between: [leader, rest], do: cut, for: 3s }]
warm_up: 100ms
settle: 100ms
";

fn hunt(fleet: &Fleet, args: &str) -> Child {
    let mut command = Command::new(RAFTQ);
    command.args([
        "hunt",
        "--verbose",
        &fleet.write("s.yaml", SCENARIO),
        "--out",
        &fleet.file("hunt"),
    ]);
    command.args(["--fleet", &fleet.url(), "--fleet-signing-key", &fleet.file("controller.key")]);
    command.args(args.split(' ')).stdout(Stdio::piped()).stderr(Stdio::piped());
    fleet.net.outside().inside(|| command.spawn()).expect("inside").expect("raftq runs")
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

#[test]
fn the_run_of_a_host_that_is_killed_is_made_by_another() {
    let fleet = Fleet::new(3);
    let without = "power_failure,failed_sync,slow_disk,hanging_disk,clock,cpu,replace,learner";
    let hunt = hunt(&fleet, &format!("-j1 --for 1s --fleet-timeout 5s --without {without}"));
    fleet.hosts.iter().for_each(|host| host.await_line("making run", 0));
    fleet.hosts[1].kill_raftq();
    let ended = hunt.wait_with_output().expect("it ends");
    let said = said(&ended);
    assert!(said.contains("h2 was lost") && said.contains("Runs: 3,"), "{said}");
    assert!(
        said.contains(" on h1, ") && said.contains(" on h3, ") && !said.contains(" on h2"),
        "{said}"
    );
    assert!(!said.contains("failed ") && !said.contains("violated:"), "{said}");
}

#[test]
fn a_violation_on_another_host_is_kept_here() {
    let fleet = Fleet::new(1);
    let ended = hunt(&fleet, "-j1 --first --node-arg=--bug=apply-twice").wait_with_output();
    let ended = ended.expect("it ends");
    assert_eq!(ended.status.code(), Some(1), "{}", said(&ended));
    let found = said(&ended);
    let run =
        found.split("raftq shrink ").nth(1).and_then(|it| it.split(' ').next()).expect(&found);
    for file in ["report.html", "wire.jsonl.gz", "history.jsonl", "nodes/n1.log"] {
        assert!(std::path::Path::new(run).join(file).is_file(), "{file}: {found}");
    }
    // The host has a time namespace, whose offset the kernel's stamps do not have.
    let lines = wire_lines(run.as_ref());
    let events = lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let times: Vec<_> =
        events.filter(|it| it["event"] == "seen").filter_map(|it| it["at"].as_i64()).collect();
    assert!(times.first() < times.last(), "from {:?} to {:?}", times.first(), times.last());
    assert!(!fleet.hosts[0].list("/dev/shm").iter().any(|name| name.starts_with("rq")));
}

#[test]
fn agents_make_no_run_that_the_controller_has_not_signed() {
    let fleet = Fleet::new(1);
    let hunt = hunt(&fleet, "-j2 --for 1s --node-arg=--bug=apply-twice");
    fleet.hosts[0].await_line("making run", 0);
    let (client, log) = (fleet.client(), fleet.hosts[0].log());
    let id = log.split("joining run ").nth(1).and_then(|it| it.lines().next()).expect(&log);
    let work = r#"{"number":77,"scenario":"","timeout":{"secs":9,"nanos":0}}"#;
    let unsigned = [&[0; 72], work.as_bytes()].concat();
    client.queue().expect("the queue").put(&format!("work.{id}"), unsigned).expect("it is open");
    fleet.hosts[0].await_line("has not signed it", 0);
    hunt.wait_with_output().expect("it ends");
    assert!(!fleet.hosts[0].log().contains("making run 77"));
}

#[test]
fn agents_that_start_no_programs_do_not_hunt() {
    let fleet = Fleet::bare(1).with_servers(1, "").with_agents(&["--attach-only"]);
    let ended = hunt(&fleet, "--for 1s").wait_with_output().expect("it ends");
    assert_eq!(ended.status.code(), Some(5), "{}", said(&ended));
    assert!(said(&ended).contains("no agent of this fleet may start programs"));
}
