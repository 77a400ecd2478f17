//! Runs scripts against the real binary, in real time, and checks them with the same model. The
//! history has only what the nodes have logged, the replies, and the result.

mod logs;

use crate::history::{History, NEVER, Reply, Sent, ms, nanos};
use crate::script::{Input, Mode, Ms, NODES, Script, time};
use crate::{describe, flow, generate, give_up_privileges, model, simulate};
use nix::sys::signal::Signal;
use raftq_api::{JSON, YAML};
use raftq_common::clock::{self, wait_for};
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process};
use raftq_kernel::control_socket::client::{Question, ask};
use raftq_testkit::network::{Family, LIMIT, Net, Raftq, STEP, Shape};
use raftq_testkit::switching::socket;
use serde_json::{Value, json};
use std::path::Path;

const SCRIPTS: usize = 30;
const AT_A_TIME: usize = 3;

/// When a script that has not ended is interrupted.
const LONGEST: Ms = 9_250;

/// On an idle host. The longest time for which a node got no CPU, or took to pause, is added.
const MARGIN: Ms = 150;
const JITTER: Ms = 50;

const PROTOCOL: &str = "  protocol: { framing: udp, all: { term: term }, kind: { field: kind, \
                        values: { vote_request: vote_request, heartbeat: heartbeat, \
                        idle: other } } }\n";

/// Words that need more than `node.py` does.
const UNSUPPORTED: [&str; 11] = [
    "steps",
    "first_entry",
    "snapshot",
    "entries",
    "payload",
    "size",
    "corrupt",
    "for_read",
    "granted",
    "group:",
    "from_role",
];

#[test]
#[ignore = "needs root; make test-systems runs it"]
fn live_scripts_agree_with_the_model() {
    let select = || {
        give_up_privileges();
        (0..).filter_map(short_script).take(SCRIPTS).collect::<Vec<_>>()
    };
    let scripts = std::thread::spawn(select).join().expect("the simulation works");
    let results: Vec<_> = std::thread::scope(|scope| {
        let parts = scripts.chunks(SCRIPTS / AT_A_TIME);
        let threads: Vec<_> =
            parts.map(|it| scope.spawn(|| it.iter().map(run).collect::<Vec<_>>())).collect();
        threads.into_iter().flat_map(|it| it.join().expect("no panic")).collect()
    });
    let (mut failures, mut predictable) = (Vec::new(), 0);
    for (script, (history, output)) in scripts.iter().zip(&results) {
        let violations = model::check(script, history);
        predictable += usize::from(model::is_predictable(script, history));
        if !violations.is_empty() {
            failures.push(describe(script, history, &violations) + output);
        }
    }
    let margin = results.iter().map(|it| it.0.margin).max().unwrap_or_default();
    println!("{predictable} of {SCRIPTS} runs had no race; the widest margin was {margin} ms");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(predictable >= SCRIPTS / 3, "the host is too busy to show anything");
}

/// The start of a seed's script, if it disturbs the nodes, changes rules, and has no close race.
fn short_script(seed: u64) -> Option<Script> {
    use Input::{Add, Elect, Hangup, Interrupt, Load, Remove, Switch};
    let mut script = generate::script(seed);
    (script.is_fleet, script.is_leaderless, script.is_busy, script.lag) = (false, false, false, 0);
    let changes = |it: &Input| matches!(it, Switch(..) | Load(_) | Hangup(_) | Add(_) | Remove(_));
    script.inputs.retain(|(at, it)| {
        (500..LONGEST - 1_000).contains(at) && (changes(it) || matches!(it, Elect(_)))
    });
    script.inputs.push((LONGEST, Interrupt));
    script.mode = Mode::Signals;
    let text = script.to_string();
    if UNSUPPORTED
        .iter()
        .chain(&["write_", "read_", "disk_", "command", "cpu", "clock", "memory", "files"])
        .any(|word| text.contains(word))
        || !script.inputs.iter().any(|it| changes(&it.1))
    {
        return None;
    }
    let history = History { margin: MARGIN + 50, jitter: JITTER, ..simulate(&script).0 };
    let disturbed = history.packets.iter().filter(|it| it.arrived != Some(it.sent)).count();
    let elections = history.inputs.iter().filter(|it| matches!(it.input, Elect(_))).count();
    let is_suitable = history.inputs.iter().any(|it| changes(&it.input))
        && (disturbed >= 8 || !history.jobs.is_empty())
        && history.jobs.iter().all(|it| it.action == "pause")
        && history.jobs.windows(2).all(|it| {
            it[0].node != it[1].node
                || it[1].ordered > it[0].done + MARGIN && it[0].undo != it[1].undo
        })
        && history.leaders.len() == 1 + elections
        && model::is_predictable(&script, &history);
    is_suitable.then_some(script)
}

/// Returns the history, and the output of raftq.
fn run(script: &Script) -> (History, String) {
    let (net, directory) =
        (Net::new(Shape::Namespaces, NODES), Scratch::new("rqsim").expect("a directory"));
    elect(directory.path(), 1, 0);
    let nodes: Vec<Process> =
        (0..NODES).map(|node| start_node(&net, directory.path(), node)).collect();
    let are_up = || nodes.iter().all(|it| it.stdout().contains("got")).then_some(());
    wait_for("the nodes", LIMIT, STEP, are_up).expect("they run");
    let lasts = script.lasts.map(time);
    let mut args = vec!["--json", "--allow-process-faults"];
    args.extend(lasts.iter().flat_map(|lasts| ["--for", lasts]));
    let cluster = net.cluster() + "  max_rate: 100\n" + PROTOCOL;
    let mut raftq =
        Raftq::start_with(&cluster, Vec::new(), None, &flow::rule_file(&script.file), &args);
    raftq.await_line("attached to ");
    let socket = socket(&raftq);
    let (error, start) = (0..5).filter_map(|_| find_start(&socket)).min().expect("it responds");
    let now = || ms(clock::now_ns()) - start;
    let mut history =
        History { jitter: JITTER + error, leaders: vec![(-NEVER, Some(0))], ..History::default() };
    for (term, (at, input)) in (2..).zip(&script.inputs) {
        let is_due = || (now() >= *at || raftq.process().ended().is_some()).then_some(());
        wait_for("the next input", LIMIT, STEP, is_due).expect("time passes");
        if raftq.process().ended().is_some() {
            break;
        }
        let mut sent = Sent { at: now(), input: input.clone(), replies: Vec::new() };
        match input {
            Input::Elect(node) => elect(directory.path(), term, *node),
            Input::Hangup(file) => raftq.offer(&flow::rule_file(file)),
            Input::Interrupt => raftq.process().signal(Signal::SIGINT).expect("it runs"),
            _ => sent.replies.extend(request(&socket, input).map(|(is_ok, text)| Reply {
                at: now(),
                is_ok,
                text,
            })),
        }
        history.inputs.push(sent);
    }
    let status = raftq.process().wait(LIMIT).expect("raftq ends");
    let result: Value = serde_json::from_str(&raftq.process().stdout()).expect("a result");
    history.exit_code = status.code().and_then(|it| it.try_into().ok()).expect("an exit code");
    history.gaps = serde_json::from_value(flow::items(&result["gaps"]).into()).expect("gaps");
    history.end = (result["seconds"].as_f64().expect("a time") * 1e3) as Ms;
    // These times come from two clocks, so a quick end may seem to be before its signal.
    let signal = history.inputs.iter().find(|it| it.input == Input::Interrupt).map(|it| it.at);
    let just_after = history.end..=history.end + error + 2;
    history.end = signal.filter(|at| just_after.contains(at)).unwrap_or(history.end);
    let ended = now();
    let has_logged = |it: &Process| logs::lines(&it.stdout(), start).any(|it| it.0 > ended + 200);
    let have_logged = || nodes.iter().all(has_logged).then_some(());
    wait_for("the nodes", LIMIT, nanos(100).into(), have_logged).expect("no node stays paused");
    let stall = logs::read(
        &nodes.iter().map(Process::stdout).collect::<Vec<_>>(),
        start,
        ended,
        &mut history,
    );
    history.margin = MARGIN + error + 2 * stall + logs::slowest_pause(&raftq.stderr());
    history.jitter += stall;
    (history, raftq.stderr())
}

fn start_node(net: &Net, directory: &Path, node: usize) -> Process {
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/simulation/real/node.py");
    let mut args = vec![
        "python3".into(),
        "-IS".into(),
        program.into(),
        node.to_string().into(),
        directory.join("leader").into(),
    ];
    args.extend((0..NODES).map(|node| net.peer(node, Family::V4).ip().to_string().into()));
    let launch = Launch {
        name: format!("n{}", node + 1),
        program: "/usr/bin/env".into(),
        args,
        netns: Some(net.node(node).path()),
        stdout: directory.join(format!("{node}.out")),
        stderr: directory.join(format!("{node}.err")),
        env: Vec::new(),
        ended_by: Signal::SIGKILL,
    };
    Process::spawn(launch).expect("Python is installed")
}

fn elect(directory: &Path, term: u64, node: usize) {
    let new = directory.join("leader.new");
    std::fs::write(&new, format!("{term} {node}")).expect("a file");
    std::fs::rename(new, directory.join("leader")).expect("a file");
}

/// The largest error, and the start of the rules on the host's clock.
fn find_start(socket: &Path) -> Option<(Ms, Ms)> {
    let before = ms(clock::now_ns());
    let status: Value = serde_json::from_str(&request(socket, &Input::List)?.1).ok()?;
    Some((ms(clock::now_ns()) - before, before - (status["t_s"].as_f64()? * 1e3) as Ms))
}

/// Whether it has succeeded, and the response; `None` if raftq has ended.
fn request(socket: &Path, input: &Input) -> Option<(bool, String)> {
    let rule = |name: &str| format!("/v1/rules/{}", name.replace(' ', "%20"));
    let (method, target, body) = match input {
        Input::Switch(to, name, None) => ("POST", rule(name), json!({ "switch": to }).to_string()),
        Input::Switch(to, name, Some(lasts)) => {
            ("POST", rule(name), json!({ "switch": to, "for": time(*lasts) }).to_string())
        }
        Input::Load(file) => ("PUT", "/v1/rules".into(), flow::rule_file(file)),
        Input::Add(rule) => ("POST", "/v1/rules".into(), rule.to_string()),
        Input::Remove(name) => ("DELETE", rule(name), String::new()),
        _ => ("GET", "/v1/status".into(), String::new()),
    };
    let kind = if method == "PUT" { YAML } else { JSON };
    let body = (!body.is_empty()).then_some((kind, body.as_bytes()));
    let (status, text) =
        ask(socket, &Question { method, target: &target, body }, LIMIT.into()).ok()?;
    Some((status == 200, String::from_utf8_lossy(&text).into_owned()))
}
