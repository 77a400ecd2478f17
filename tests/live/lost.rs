//! What an action is said to lose never reaches the receiving program.

use nix::sys::signal::Signal;
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process};
use raftq_testkit::lost::Nodes;
use raftq_testkit::network::{LIMIT, Net, Raftq, Shape, await_line};

const SHAPES: [Shape; 3] = [Shape::Namespaces, Shape::Bridge, Shape::Ports];

/// Keeps raftq attached.
const STAY: &str = "{ from: n3, do: drop, at: switch, optional: true }";

/// Delays only the earlier message.
const SLOW: &str = "{ where: { contains: first }, do: { delay: 700ms } }";

fn rules(before: &str, action: &str) -> String {
    format!("rules: [{before}, {{ name: it, where: {{ contains: fatal }}, {action} }}]\n")
}

/// Attaches, and has n1 send its messages.
fn play(shape: Shape, rules: &str, check: impl FnOnce(Raftq<'_>, &mut Nodes)) {
    eprintln!("{shape:?}: {rules}");
    let (net, directory) = (Net::new(shape, 3), Scratch::new("rqlost").expect("a directory"));
    let mut nodes = Nodes::start(&net, |i, command| {
        let log = directory.path().join(i.to_string());
        let launch = Launch {
            name: format!("n{}", i + 1),
            program: "/usr/bin/env".into(),
            args: command.iter().map(Into::into).collect(),
            env: Vec::new(),
            netns: Some(net.node(i).path()),
            stdout: log.clone(),
            stderr: log,
            ended_by: Signal::SIGKILL,
        };
        Process::spawn(launch).expect("it starts")
    });
    let mut raftq = Raftq::attach(&net, rules, &["--json", "--allow-process-faults"]);
    if rules.contains("steps:") {
        raftq.await_line("s  step 1 waits");
    }
    nodes.send();
    check(raftq, &mut nodes);
}

fn only_the_first_arrives(raftq: Raftq<'_>, nodes: &mut Nodes) {
    assert_eq!(nodes.read_by(1), "first", "{}", raftq.stderr());
    let ending = raftq.interrupt();
    assert_eq!(ending.json["totals"]["not_injected"], 0, "{ending}");
}

#[test]
fn the_message_that_triggers_a_kill_of_its_sender_or_a_third_node() {
    for shape in SHAPES {
        for action in ["do: kill", "node: n3, do: kill", "node: n3, do: crash"] {
            play(shape, &rules(STAY, action), only_the_first_arrives);
        }
    }
}

#[test]
fn the_message_that_triggers_a_kill_of_its_receiver() {
    for shape in SHAPES {
        play(shape, &rules(STAY, "node: n2, do: kill"), |raftq, nodes| {
            assert_eq!(nodes.read_by(0), "");
            nodes.0[1].wait(LIMIT).expect("it is killed");
            assert!(!nodes.0[1].stderr().contains("fatal"));
            raftq.interrupt();
        });
    }
}

#[test]
fn the_message_that_the_step_before_a_kill_waits_for() {
    for shape in SHAPES {
        for node in ["sender", "n3"] {
            let steps = format!(
                "steps: [{{ until: {{ contains: fatal }} }}, {{ node: {node}, do: kill }}]"
            );
            play(shape, &steps, |raftq, nodes| {
                let ending = raftq.end();
                assert_eq!(nodes.read_by(1), "first", "{ending}");
            });
        }
    }
}

#[test]
fn earlier_data_that_is_delayed_arrives_after_a_kill() {
    for shape in SHAPES {
        play(shape, &rules(SLOW, "do: kill"), only_the_first_arrives);
    }
}

#[test]
fn lost_data_stays_lost_when_raftq_detaches() {
    let held = "{ where: { contains: first }, do: hold }";
    for shape in SHAPES {
        for (before, action, read) in
            [(held, "kill", "first"), (STAY, "crash", "first"), (held, "crash", "")]
        {
            play(shape, &rules(before, &format!("do: {action}")), |mut raftq, nodes| {
                raftq.await_line(&format!("n1 {action} done"));
                assert!(!nodes.0[1].stderr().contains("ended"), "the receiver knows nothing yet");
                let ending = raftq.interrupt();
                assert_eq!(nodes.read_by(1), read, "{ending}");
            });
        }
    }
}

#[test]
fn stall_reset_and_cut_lose_their_message_for_good() {
    for shape in SHAPES {
        for action in ["reset", "cut", "{ stall: { reset_after: 1ms } }", "stall"] {
            let step = format!("{{ from: sender, do: {action}, for: 300ms }}");
            let steps = format!("steps: [{{ until: {{ contains: fatal }} }}, {step}]");
            play(shape, &steps, |raftq, nodes| {
                let ending = raftq.end();
                assert_eq!(nodes.read_by(1), "first", "{ending}");
            });
        }
    }
}

#[test]
fn the_message_that_triggers_a_pause_arrives_later() {
    play(Shape::Namespaces, &rules(STAY, "do: pause"), |mut raftq, nodes| {
        raftq.await_line("n1 pause done");
        await_line(&mut nodes.0[1], "read firstfatal", 0, LIMIT);
        raftq.interrupt();
    });
}
