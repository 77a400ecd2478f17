//! An agent follows only what its controller has signed, and only once. The test is another client
//! of the fleet's server, and sends what it has recorded there.

use super::{CUT, Etcd, pair};
use raftq_bus::{Bus, SIGNATURE, SigningKey};
use raftq_common::clock::wait_for;
use raftq_testkit::fleet::Fleet;
use raftq_testkit::network::{LIMIT, NOTHING, STEP};
use raftq_testkit::switching::{must_be_cut, must_switch, socket};
use serde_json::{Value, json};
use std::fs;
use std::sync::{Arc, Mutex};

/// The bytes before the JSON of an order: its signature and its time.
const ENVELOPE: usize = SIGNATURE + 8;

/// A subject, and what was sent there.
type Order = (String, Vec<u8>);

#[derive(Clone, Default)]
struct Recorded(Arc<Mutex<Vec<Order>>>);

impl Recorded {
    fn start(bus: &Bus) -> Self {
        let all = Self::default();
        for subjects in ["agent.*", "run.*"] {
            let all = all.clone();
            let keep = move |order: raftq_bus::Received| {
                all.0.lock().expect("no panic").push((order.subject, order.body));
            };
            bus.listen(subjects, keep).expect("the server has no permissions");
        }
        all
    }

    /// The first order with this word.
    fn first(&self, word: &str) -> Order {
        let has = |(_, order): &&Order| String::from_utf8_lossy(order).contains(word);
        let find = || self.0.lock().expect("no panic").iter().find(has).cloned();
        wait_for(word, LIMIT, STEP, find).expect("it was sent")
    }
}

/// What so many agents respond to a greeting.
fn greet(bus: &Bus, agents: usize) -> Vec<Value> {
    let mut all: Vec<Value> = Vec::new();
    let take = |response: &[u8]| {
        all.extend(serde_json::from_slice(response));
        all.len() >= agents
    };
    bus.ask_all("find", Vec::new(), LIMIT, STEP * 50, take).expect("the server runs");
    all
}

fn subject(agent: &Value) -> String {
    format!("agent.{}", agent["agent"].as_str().expect("an id"))
}

fn must_refuse(bus: &Bus, subject: &str, order: &[u8], why: &str) {
    let response = bus.ask(subject, order.to_vec(), LIMIT).expect("the agent responds");
    let response = String::from_utf8_lossy(&response);
    assert!(response.starts_with("{\"Err\"") && response.contains(why), "{response}");
}

#[test]
fn only_the_controller_with_the_key_is_followed() {
    let (fleet, _server, mut asker) = pair();
    let other = fleet.write("other.key", &SigningKey::create().expect("a key").1);
    for args in [&[][..], &["--fleet-signing-key", &other]] {
        let ended = fleet.control_keyless(&fleet.cluster(7000), CUT, args).end();
        assert!(ended.code == 5 && ended.stderr.contains("h1 follows only the contr"), "{ended}");
    }
    let bus = fleet.client();
    let recorded = Recorded::start(&bus);
    let mut raftq = fleet.control(&fleet.cluster(7000), CUT, &["--json"]);
    raftq.await_active("cut");
    let unsigned = |order: Value| [vec![0; ENVELOPE], order.to_string().into_bytes()].concat();
    for agent in greet(&bus, 2) {
        let join = json!({ "Join": { "challenge": agent["challenge"], "timeout": 1_u64 << 32 } });
        let order = unsigned(json!({ "run": "a".repeat(32), "asked": join }));
        must_refuse(&bus, &subject(&agent), &order, "has not signed");
    }
    let (to, time) = recorded.first("\"Time\"");
    let text = String::from_utf8_lossy(&time[ENVELOPE..]).replace("\"Time\"", "\"Leave\"");
    must_refuse(&bus, &to, &[&time[..ENVELOPE], text.as_bytes()].concat(), "has not signed");
    must_refuse(&bus, &to, b"{}", "has not signed");
    let before = fleet.hosts[1].log().matches("refused an order").count();
    bus.send(&recorded.first("Ping").0, unsigned(json!({ "Order": [0, "End"] })));
    fleet.hosts[1].await_line("refused an order", before);
    must_be_cut(&mut asker);
    raftq.interrupt().must_be_clean(0);
}

#[test]
fn an_order_cannot_be_replayed() {
    let fleet = Fleet::new(2);
    let _etcd = Etcd::start(&fleet);
    let (bus, count) = (fleet.client(), fleet.file("count"));
    let recorded = Recorded::start(&bus);
    let rules = format!(
        "rules: [{{ name: own, node: n1, do: {{ command: echo >>{count} }}, at: switch }}]"
    );
    let args = ["--json", "--allow-process-faults", "--for=1h", "--fleet-timeout=20s"];
    // The runs may end before the first heartbeat.
    let cluster = fleet.idle_cluster(2380);
    let mut raftq = fleet.control(&cluster, &rules, &args);
    raftq.await_line("attached to");
    must_switch(&socket(&raftq), "own", &json!({ "switch": "on" }));
    raftq.await_line("n1 command done");
    let (to, command) = recorded.first("Inject");
    let opening = ["Find", "Join"].map(|word| recorded.first(word));
    let must_refuse_all = |why: &str| {
        for (to, order) in &opening {
            must_refuse(&bus, to, order, "was sent before");
        }
        must_refuse(&bus, &to, &command, why);
    };
    must_refuse_all("was sent before");
    let (to_all, ping) = recorded.first("Ping");
    let before = fleet.hosts[1].log().matches("refused an order").count();
    bus.send(&to_all, ping);
    fleet.hosts[1].await_line("refused an order", before);
    raftq.interrupt().must_be_clean(0);
    must_refuse_all("refuses");

    let mut raftq = fleet.control(&cluster, NOTHING, &args);
    raftq.await_line("attached to");
    must_refuse_all("has left this run");
    raftq.interrupt().must_be_clean(0);

    fleet.hosts[0].kill_raftq();
    let _next = fleet.hosts[0].restart_agent("next");
    for agent in greet(&bus, 2) {
        must_refuse(&bus, &subject(&agent), &command, "has not signed it for this agent");
    }
    assert_eq!(fs::read_to_string(count).expect("the command has run"), "\n");
}

#[test]
fn rules_that_were_changed_in_the_bucket_are_refused() {
    let fleet = Fleet::new(1);
    let (bus, key) = (fleet.client(), fleet.file("controller.key"));
    let recorded = Recorded::start(&bus);
    fleet.control(&fleet.cluster(7000), NOTHING, &["--for=100ms"]).end();
    let attach: Value =
        serde_json::from_slice(&recorded.first("Attach").1[ENVELOPE..]).expect("JSON");
    let bucket = bus.bucket().expect("it exists");
    let table = bucket.get("table").expect("it can be read").expect("the last table").value;

    // The test is the next controller, and orders the same table.
    let key = SigningKey::read(key.as_ref()).expect("the key");
    let agent = greet(&bus, 1).remove(0);
    let to = subject(&agent);
    let signed = |time: u64, asked: &Value| {
        let order = json!({ "run": "a".repeat(32), "asked": asked }).to_string();
        let contents = [&time.to_le_bytes(), order.as_bytes()].concat();
        [key.sign(&[format!("raftq order\n{to}\n").as_bytes(), &contents].concat()), contents]
            .concat()
    };
    let join = json!({ "Join": { "challenge": agent["challenge"], "timeout": 1_u64 << 36 } });
    let joined = bus.ask(&to, signed(1, &join), LIMIT).expect("the agent responds");
    assert!(joined.starts_with(b"{\"Ok\""), "{}", String::from_utf8_lossy(&joined));
    let changed = String::from_utf8(table).expect("JSON").replace("7000", "22");
    bucket.put("table", changed.into_bytes()).expect("every client can");
    must_refuse(
        &bus,
        &to,
        &signed(2, &attach["asked"]),
        "not those that the controller has signed",
    );
}

#[test]
fn an_agent_without_a_key_works_and_both_sides_warn() {
    let fleet = Fleet::bare(1).with_servers(1, "").with_keyless_agents(&[]);
    let (cluster, args) = (fleet.cluster(7000), ["--json", "--for=100ms"]);
    let keyless = fleet.control_keyless(&cluster, NOTHING, &args).end();
    let with_key = fleet.control(&cluster, NOTHING, &args).end();
    keyless.must_be_clean(0);
    with_key.must_be_clean(0);
    for said in [keyless.stderr, with_key.stderr, fleet.hosts[0].log()] {
        let words =
            "no --controller-key: all who reach the fleet's server can run programs as root";
        assert!(said.contains(words), "{said}");
    }
}
