//! Runs clients against a system inside the test process, and checks their rate, their process
//! numbers, and the judgement of the history that they record.

use super::super::layer::layered;
use super::super::plan::nanos;
use super::super::store::{Bug, Store};
use super::super::{From, Gate, HistoryWriter, read_back};
use super::*;
use crate::check::{Budget, Judgement, Verdict};
use crate::clock::{now, since, wait_for};
use crate::history::{Event, Function, Header, Kind, VERSION};
use crate::system::{Failure, Request, Response, Session};
use crate::workloads::Workload;
use crate::workloads::judge;
use crate::workloads::tests::{APPEND, COUNTER, FILES, REGISTER, SET};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::atomic::AtomicUsize;
use std::thread::ThreadId;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(20);

fn plan(workload: &'static dyn Workload) -> Plan {
    Plan {
        workload,
        clients: 4,
        rate: None,
        keys: 2,
        skew: 0.0,
        mix: Vec::new(),
        think: Duration::ZERO,
        backs_off: false,
        timeout: Duration::from_millis(200),
        earlier: 0,
        run_id: String::new(),
        settings: [].into(),
        sticky: Sticky::None,
        per_key: 60,
        seed: 7,
        epoch: now(),
        netns: None,
        gate: Gate::default(),
        serving: Arc::default(),
        nodes: vec!["n1".into(), "n2".into()],
    }
}

/// The results of a run.
struct Ran {
    stopped: Stopped,
    events: Vec<Event>,
    judgement: Judgement,
    took: Duration,
}

/// Runs the clients until `over` returns true, reads everything back, and checks the history.
fn run(plan: Plan, sessions: &Sessions, over: impl Fn(&Load) -> bool) -> Ran {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("history.jsonl");
    let (workload, epoch) = (plan.workload, plan.epoch);
    let header = Header {
        isolation: None,
        raftq_history: VERSION,
        doubts: [].into(),
        workload: plan.workload.name(),
        promises: BTreeMap::new(),
        seed: plan.seed,
    };
    let writer = HistoryWriter::create(&path, &header).expect("a history");
    let recorder = writer.recorder();
    let (names, start) = (plan.nodes.clone(), now());
    let load = Load::start(plan, Arc::clone(sessions), writer.recorder()).expect("clients");
    wait_for("the load", LIMIT, Duration::from_millis(1), || over(&load).then_some(()))
        .expect("it comes to its end");
    let took = since(start);
    let stopped = load.stop();
    let from = From { netns: None, nodes: &names, epoch, timeout: Duration::ZERO };
    let _ = read_back(
        workload,
        &stopped.keys,
        sessions,
        &recorder,
        from,
        stopped.process,
        Duration::from_secs(2),
    );
    drop(recorder);
    writer.finish().expect("a whole history");
    let judgement = judge(&path, Budget::default()).expect("a history");
    let text = std::fs::read_to_string(&path).expect("it");
    let event = |line| serde_json::from_str(line).expect("an event");
    let events = text.lines().skip(1).map(event).collect();
    Ran { stopped, events, judgement, took }
}

fn calls(n: u64) -> impl Fn(&Load) -> bool {
    move |load| load.answered() >= n
}

fn sessions(store: &Store) -> Sessions {
    let (store, made) = (store.clone(), AtomicUsize::new(0));
    Arc::new(move |_| Ok(store.session(made.fetch_add(1, Ordering::Relaxed) as u64)))
}

/// A system that returns the same result for every operation.
struct Always(fn() -> Result<Response, Failure>);

impl Session for Always {
    fn call(&mut self, _: &Request, _: Duration) -> Result<Response, Failure> {
        (self.0)()
    }
}

fn always(what: fn() -> Result<Response, Failure>) -> Sessions {
    Arc::new(move |_| Ok(Box::new(Always(what))))
}

fn verdicts(judgement: &Judgement) -> Vec<&Verdict> {
    judgement.checks.iter().map(|check| &check.verdict).collect()
}

const ALL: [&dyn Workload; 5] = [REGISTER, APPEND, SET, COUNTER, FILES];

#[test]
fn a_system_that_only_loses_things_keeps_its_promises() {
    for workload in ALL {
        for lossy in [0, 5] {
            let store = Store::new(Bug::None, lossy);
            let ran = run(plan(workload), &sessions(&store), calls(250));
            let verdicts = verdicts(&ran.judgement);
            assert!(verdicts.iter().all(|v| **v == Verdict::Holds), "{workload:?}: {verdicts:?}");
            let [ok, failed, unknown] = ran.stopped.counts.totals();
            assert!(
                ok >= 250 && (lossy == 0 || failed > 0 && unknown > 0),
                "{ok} {failed} {unknown}"
            );
        }
    }
}

#[test]
fn a_system_with_a_bug_is_caught_by_every_workload() {
    for (workload, bug) in [
        (REGISTER, Bug::Forgets(9)),
        (REGISTER, Bug::Remembers(9)),
        (REGISTER, Bug::Denies(9)),
        (REGISTER, Bug::Overwrites(3)),
        (APPEND, Bug::Forgets(9)),
        (APPEND, Bug::Denies(9)),
        (APPEND, Bug::Remembers(9)),
        (SET, Bug::Forgets(9)),
        (SET, Bug::Denies(9)),
        (COUNTER, Bug::Forgets(9)),
        (COUNTER, Bug::Denies(9)),
        (FILES, Bug::Forgets(9)),
        (FILES, Bug::Remembers(9)),
        (FILES, Bug::Denies(9)),
    ] {
        let store = Store::new(bug, 0);
        // A short pause, so that clients alternate instead of finishing one after the other.
        let plan = Plan { think: Duration::from_micros(50), ..plan(workload) };
        let lied = |load: &Load| load.answered() >= 300 && store.lies() >= 20;
        let ran = run(plan, &sessions(&store), lied);
        let caught =
            ran.judgement.checks.iter().any(|c| matches!(c.verdict, Verdict::Violated { .. }));
        assert!(caught, "{workload:?} {bug:?}: {:?}", verdicts(&ran.judgement));
    }
}

#[test]
fn a_client_whose_call_ended_unknown_continues_as_a_new_process() {
    let unknown = always(|| Err(Failure::Unknown("lost".into())));
    let mut plan = plan(REGISTER);
    plan.mix = vec![(Function::Write, 1)];
    let enough = |load: &Load| load.shared.processes.load(Ordering::Relaxed) > 40;
    let ran = run(plan, &unknown, enough);
    let mut ended = HashSet::new();
    for event in &ran.events {
        assert!(!ended.contains(&event.process), "it is over: {event:?}");
        if event.kind == Kind::Info {
            ended.insert(event.process);
        }
    }
    assert!(ended.len() > 30, "{ended:?}");
    let last = ran.events.iter().filter(|e| e.is_final).map(|e| e.process).min();
    assert_eq!(last, Some(ran.stopped.process), "the process that reads back made no earlier call");
    assert!(ended.iter().all(|process| *process < ran.stopped.process));
}

#[test]
fn the_same_seed_makes_the_same_calls() {
    let history = |seed| {
        let store = Store::new(Bug::None, 0);
        // One client only: with several, their timing would affect what each of them reads.
        let plan = Plan { clients: 1, seed, ..plan(REGISTER) };
        let ran = run(plan, &sessions(&store), calls(200));
        let mine = ran.events.into_iter().filter(|event| event.kind == Kind::Invoke);
        let mut calls = mine.map(|event| (event.f, event.key, event.value)).collect::<Vec<_>>();
        calls.truncate(200);
        calls
    };
    assert_eq!(history(1), history(1));
    assert_ne!(history(1), history(2));
}

#[test]
fn each_client_of_a_seed_does_the_same_in_any_order() {
    let of_each = || {
        let store = Store::new(Bug::None, 0);
        // With a rate, so that every client makes calls.
        let plan = Plan { per_key: 1_000_000, rate: Some(1000), ..plan(SET) };
        let made = Arc::new(Mutex::new(HashMap::<ThreadId, u64>::new()));
        let counts = Arc::clone(&made);
        let counted = layered(&sessions(&store), move |_, request, call| {
            *counts.lock().expect("no panic").entry(std::thread::current().id()).or_default() += 1;
            call(request)
        });
        // The others may make all 200 calls while one client gets no CPU.
        let enough = |load: &Load| {
            let made = made.lock().expect("no panic");
            load.answered() >= 200 && made.values().filter(|n| **n > 20).count() == 4
        };
        let ran = run(plan, &counted, enough);
        let mut of: BTreeMap<u64, Vec<_>> = BTreeMap::new();
        for event in ran.events.into_iter().filter(|e| e.kind == Kind::Invoke && !e.is_final) {
            of.entry(event.process).or_default().push((event.f, event.key, event.value));
        }
        of
    };
    let (one, other) = (of_each(), of_each());
    assert_eq!(one.len(), 4);
    for (process, calls) in one {
        let both = calls.len().min(other[&process].len());
        assert!(both > 10, "client {process} made {both} calls");
        assert_eq!(calls[..both], other[&process][..both], "client {process}");
    }
}

#[test]
fn a_rate_is_of_all_clients_and_is_not_exceeded() {
    let store = Store::new(Bug::None, 0);
    let plan = Plan { rate: Some(200), ..plan(SET) };
    let ran = run(plan, &sessions(&store), calls(100));
    let most = ran.took.as_secs_f64() * 200.0 + 8.0;
    let made = ran.stopped.counts.totals()[0];
    assert!((made as f64) < most, "{made} calls in {:?}", ran.took);
    // A busy machine makes fewer calls, but the clients must still run at the same time.
    assert!(ran.took < Duration::from_secs(3), "{:?}", ran.took);
}

#[test]
fn between_a_client_s_calls_is_its_think_time_with_a_rate_or_without() {
    for rate in [None, Some(1000)] {
        let store = Store::new(Bug::None, 0);
        let think = Duration::from_millis(20);
        let plan = Plan { clients: 1, think, rate, ..plan(REGISTER) };
        let ran = run(plan, &sessions(&store), calls(10));
        let own: Vec<&Event> = ran.events.iter().filter(|event| !event.is_final).collect();
        for pair in own.windows(2).filter(|pair| pair[1].kind == Kind::Invoke) {
            assert!(pair[1].t - pair[0].t >= nanos(think), "{pair:?}");
        }
    }
}

#[test]
fn clients_that_sleep_for_hours_stop_at_once() {
    let store = Store::new(Bug::None, 0);
    let plan = Plan { clients: 100, rate: Some(1), ..plan(SET) };
    let begin = now();
    let ran = run(plan, &sessions(&store), calls(1));
    // For most clients, the next call is more than ten seconds away.
    assert!(since(begin) < Duration::from_secs(10), "{:?}", since(begin));
    assert!(ran.stopped.counts.totals()[0] < 10);
}

#[test]
fn stamps_of_a_client_never_go_back() {
    let store = Store::new(Bug::None, 3);
    let ran = run(plan(APPEND), &sessions(&store), calls(300));
    let mut last: BTreeMap<u64, u64> = BTreeMap::new();
    for event in &ran.events {
        let before = last.insert(event.process, event.t).unwrap_or_default();
        assert!(event.t >= before, "{event:?}");
    }
}

#[test]
fn a_client_that_is_to_stay_stays_with_its_node() {
    let refusing = always(|| Err(Failure::NotDone("refused".into())));
    for (sticky, nodes) in [(Sticky::All, 1), (Sticky::None, 2)] {
        let plan = Plan { sticky, clients: 1, ..plan(REGISTER) };
        let made = |load: &Load| load.shared.keys.used().len() > 1;
        let ran = run(Plan { per_key: 10, ..plan }, &refusing, made);
        let asked = ran.events.iter().filter(|event| !event.is_final);
        let asked: HashSet<_> = asked.map(|event| event.node.clone()).collect();
        assert_eq!(asked.len(), nodes, "{asked:?}");
    }
}

#[test]
fn the_cause_of_missing_answers_is_reported_even_if_no_node_is_reachable() {
    let attempts = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&attempts);
    let no_driver: Sessions = Arc::new(move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
        Err(Error::new("no driver"))
    });
    let ran = run(plan(SET), &no_driver, |_| attempts.load(Ordering::Relaxed) >= 20);
    assert_eq!(ran.stopped.counts.totals(), [0; 3]);
    assert_eq!(ran.stopped.counts.error(), Some("no driver"));
    let refusing = always(|| Err(Failure::NotDone("a stone wall".into())));
    let ran = run(plan(SET), &refusing, |load| !load.shared.keys.used().is_empty());
    assert_eq!(ran.stopped.counts.totals()[0], 0);
    assert_eq!(ran.stopped.counts.error(), Some("a stone wall"));
}
