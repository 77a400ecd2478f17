//! Thousands of packets and rules at one moment: the engine looks at each of them once, and
//! regularly lets its caller show that it is alive.

use raftq_common::time::Nanos;
use raftq_core::engine::held::HELD_MAX;
use raftq_core::engine::{
    Changes, Content, Engine, Limits, Outlet, Prepared, Question, Release, SocketOwner, Token,
    Verdict,
};
use raftq_core::packet::{NodeId, PacketView, tcp_flags};
use raftq_core::rules;
use raftq_testkit_core::engine::packet::Build;
use std::fmt::Write as _;
use std::sync::Arc;

const N1: &str = "10.0.0.1:2380";
const N2: &str = "10.0.0.2:2380";
const SOON: Nanos = Nanos::from_secs(1);

/// Records which packets leave, and how often the engine reported progress.
#[derive(Default)]
struct Out {
    dropped: Vec<u32>,
    passed: Vec<u32>,
    went_on: usize,
}

impl Outlet for Out {
    fn leave(&mut self, release: Release) {
        let list = if release.drop { &mut self.dropped } else { &mut self.passed };
        list.push(release.token.id);
    }

    fn go_on(&mut self) {
        self.went_on += 1;
    }
}

fn engine(nodes: &str, rules: &str, shared: bool) -> Engine {
    let text = format!("cluster: {{ nodes: {nodes} }}\nrules:\n{rules}");
    let compiled = rules::compile("test.yaml", &text, &[]);
    let table = compiled.unwrap_or_else(|report| panic!("{}", report.render(false))).table;
    let limits = Limits { queues: 1, held: HELD_MAX, flows: 16_384 };
    let mut engine = Engine::new(Prepared::new(Arc::new(table), None, |_| shared), limits);
    engine.start(Nanos::ZERO);
    engine.advance(Nanos::ZERO, |_| {}, &mut Out::default());
    engine
}

fn view(from: &str, to: &str) -> PacketView {
    let bytes = Build::tcp(from, to, tcp_flags::ACK, 100).bytes();
    PacketView::parse(&bytes, bytes.len() as u32, 0).expect("it is whole")
}

/// Fills the engine with delayed packets. Returns their number.
fn fill(engine: &mut Engine) -> usize {
    let view = view("10.0.0.1:40000", N2);
    for id in 0..HELD_MAX as u32 {
        let decision = engine.decide_with(Nanos::ZERO, &view, &Content::default());
        let Verdict::Hold(keep) = decision.verdict else { panic!("{decision:?}") };
        engine.hold(Token { queue: 0, id }, keep, Changes::default()).expect("there is room");
    }
    HELD_MAX
}

fn many(count: usize, rule: &str) -> String {
    let mut rules = String::from("  - { name: slow, do: { delay: 3s } }\n");
    for i in 0..count {
        writeln!(rules, "  - {{ name: r{i}, at: 1s, for: 1s, {rule} }}").expect("a string grows");
    }
    rules
}

#[test]
fn a_thousand_cuts_look_at_each_held_packet_once() {
    let nodes = format!("{{ n1: \"{N1}\", n2: \"{N2}\" }}");
    let mut engine = engine(&nodes, &many(1_000, "between: [n1, n2], do: drop"), false);
    let all = fill(&mut engine);
    let (mut out, mut edges) = (Out::default(), 0);
    engine.advance(SOON, |_| edges += 1, &mut out);
    assert_eq!((edges, out.dropped.len(), out.passed.len()), (1_000, all, 0));
    assert!(out.dropped.is_sorted(), "in the order in which they came");
    assert!((all / 100..all / 10).contains(&out.went_on), "it went on {} times", out.went_on);
    let acted: Vec<u64> = engine.counters().rules.iter().map(|rule| rule.acted.get()).collect();
    assert_eq!(acted[1..3], [all as u64, 0], "nothing comes to the second cut");
}

#[test]
fn cuts_that_spare_what_is_held_or_are_on_other_links_look_at_nothing() {
    let nodes = format!("{{ n1: \"{N1}\", n2: \"{N2}\", n3: \"10.0.0.3:2380\" }}");
    let rules = many(1_000, "to: n3, do: drop");
    let mut engine = engine(&nodes, &rules, false);
    let all = fill(&mut engine);
    let mut out = Out::default();
    engine.advance(SOON, |_| {}, &mut out);
    assert_eq!((out.dropped.len(), engine.counters().totals.held.get()), (0, all as u64));
    assert!(engine.counters().rules[1..].iter().all(|rule| rule.matched.get() == 0));
}

#[test]
fn an_answer_lets_the_packets_of_its_flow_go_and_no_others() {
    let nodes = "{ n1: \"127.0.0.1:7001\", n2: \"127.0.0.1:7002\" }";
    let rules = "  - { name: pass, do: accept }\n";
    let mut engine = engine(nodes, rules, true);
    let mut questions: Vec<Question> = Vec::new();
    for id in 0..4_096 {
        let view = view(&format!("127.0.0.1:{}", 40_000 + id % 3), "127.0.0.1:7002");
        let decision = engine.decide_with(Nanos::ZERO, &view, &Content::default());
        let Verdict::Ask(half) = decision.verdict else { panic!("{decision:?}") };
        let token = Token { queue: 0, id };
        questions.extend(engine.wait(Nanos::ZERO, token, 0, &view, &half).expect("room"));
    }
    let mut out = Out::default();
    let of = |flow| (0..4_096).filter(move |id| id % 3 == flow);
    for Question { flow: id, generation, .. } in [questions[1], questions[0]] {
        engine.answered(SOON, id, generation, SocketOwner::Node(NodeId(0)), &mut out);
    }
    assert_eq!(out.passed, of(1).chain(of(0)).collect::<Vec<_>>());
    // The questions about the other packets were never answered.
    engine.release(SOON, &mut out);
    assert_eq!(out.passed.len() + out.dropped.len(), 4_096);
    assert_eq!(out.passed[out.passed.len() - 1_365..], of(2).collect::<Vec<_>>());
}
