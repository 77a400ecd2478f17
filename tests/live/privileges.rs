//! Privileges of an attached raftq: each thread keeps only the capabilities that it still needs,
//! and everything works with them.

use raftq_common::clock::wait_for;
use raftq_testkit::measure::await_matched;
use raftq_testkit::network::{Family, LIMIT, Net, RAFTQ, Raftq, STEP, Shape, await_more};
use raftq_testkit::probe::What;
use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

const RULES: &str = "rules:\n\
    - { name: still, node: n1, do: pause, at: switch }\n\
    - { name: late, do: { delay: 1ms } }\n";

/// A capability set as in `/proc`, from the numbers in `linux/capability.h`.
const fn set(numbers: &[u32]) -> u64 {
    let (mut set, mut i) = (0, 0);
    while i < numbers.len() {
        set |= 1 << numbers[i];
        i += 1;
    }
    set
}

const DAC_OVERRIDE: u32 = 1;
const DAC_READ_SEARCH: u32 = 2;
const KILL: u32 = 5;
const NET_ADMIN: u32 = 12;
const NET_RAW: u32 = 13;
const SYS_PTRACE: u32 = 19;
const SYS_ADMIN: u32 = 21;
const SYS_NICE: u32 = 23;
const FIREWALL: u64 =
    set(&[DAC_READ_SEARCH, KILL, NET_ADMIN, NET_RAW, SYS_PTRACE, SYS_ADMIN, SYS_NICE]);

/// By thread name: the permitted capabilities, and those that programs started by the thread can
/// get.
fn held(pid: u32) -> BTreeMap<String, (u64, u64)> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("it lives").flatten();
    let of = |task: fs::DirEntry| {
        let status = fs::read_to_string(task.path().join("status")).ok()?;
        let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
        let set = |name: &str| u64::from_str_radix(field(name)?.trim(), 16).ok();
        Some((field("Name:")?.trim().to_owned(), (set("CapPrm:")?, set("CapBnd:")?)))
    };
    tasks.filter_map(of).collect()
}

#[test]
fn each_thread_keeps_what_it_needs_and_everything_works_with_it() {
    let net = Net::new(Shape::Ports, 2);
    let _server = net.serve(1, "tcp", Family::V4);
    let directory = tempfile::tempdir().expect("a directory");
    let trace = directory.path().join("trace.jsonl").display().to_string();
    let args = ["--json", "--allow-process-faults", "--for", "120s", "--trace", &trace];
    let mut raftq = Raftq::attach(&net, RULES, &args);
    let guardian = raftq.await_line("guardian ");
    let guardian = guardian.rsplit(' ').next().and_then(|pid| pid.parse().ok()).expect("a pid");
    let expected = BTreeMap::from([
        ("raftq", FIREWALL),
        ("raftq-loop", set(&[NET_ADMIN, SYS_NICE])),
        ("raftq-asker", set(&[DAC_READ_SEARCH, SYS_PTRACE])),
        ("raftq-faults", set(&[DAC_OVERRIDE, DAC_READ_SEARCH, KILL, SYS_ADMIN, SYS_PTRACE])),
        ("raftq-slow", set(&[DAC_OVERRIDE, DAC_READ_SEARCH, KILL, SYS_ADMIN, SYS_PTRACE])),
        ("raftq-api", 0),
    ]);
    let pid = raftq.process().pid();
    wait_for("raftq to have set up everything", LIMIT, STEP, || {
        let held = held(pid);
        let is_so = |(name, set): (&&str, &u64)| held.get(*name) == Some(&(*set, *set));
        expected.iter().all(is_so).then_some(())
    })
    .unwrap_or_else(|e| panic!("{e}: {:x?} instead of {expected:x?}", held(pid)));
    let of_guardian = || held(guardian).into_values().collect::<Vec<_>>();
    wait_for("the guardian to have set up everything", LIMIT, STEP, || {
        (of_guardian() == [(FIREWALL, FIREWALL)]).then_some(())
    })
    .unwrap_or_else(|e| panic!("{e}: {:x?} instead of {FIREWALL:x}", of_guardian()));

    // The connection is opened only now, so raftq has to search for its sender.
    let ask = "--count 100000 --every 10ms";
    let mut asker = net.talk("ask", ("tcp", Family::V4), (0, 1), ask);
    await_more(&mut asker, What::Answered, 1, 0);
    let records = raftq.file("run");
    let rules = |args: &[&str]| {
        let output = Command::new(RAFTQ).env("RAFTQ_RUN_DIR", &records).args(args).output();
        let output = output.expect("raftq can be run");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    rules(&["rules", "on", "still", "--for", "300ms"]);
    raftq.await_line("n1 resumed");
    let other = raftq.file("other.yaml");
    fs::write(&other, "rules: [{ name: later, do: { delay: 2ms } }]\n").expect("a file");
    rules(&["rules", "load", other.to_str().expect("UTF-8")]);
    raftq.await_active("later");
    await_matched(&raftq, "later", 1);
    let ended = raftq.interrupt();
    assert!(!ended.stderr.contains("Permission denied"), "{ended}");
    assert!(!ended.stderr.contains("not permitted"), "{ended}");
    assert!(ended.of_rule("later", "matched") > 0, "{ended}");
}
