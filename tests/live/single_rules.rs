//! The API adds and removes single rules of an attached raftq, waits for events, and returns the
//! verdict so far. Leaders, processes and `raftq exec` are in `tests/systems/test_code.rs`.

use raftq_testkit::api::{call, must_be_described};
use raftq_testkit::network::{LIMIT, NOTHING, Raftq};
use raftq_testkit::switching::{
    WAITS, asker, must_be_cut, must_be_healed, must_switch, pair, socket,
};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

const CUT: &str = r#"{ "between": ["n1", "n2"], "do": "drop" }"#;
const CUT_NAME: &str = "drop between n1 and n2";

fn must(socket: &Path, method: &str, target: &str, body: Option<&str>) -> Value {
    let (status, response) = call(socket, method, &target.replace(' ', "%20"), body);
    assert_eq!(status, 200, "{method} {target}: {response}");
    response
}

fn names(socket: &Path) -> Vec<Value> {
    let list = must(socket, "GET", "/v1/rules", None);
    list["rules"].as_array().expect("a list").iter().map(|rule| rule["name"].clone()).collect()
}

/// Waits for an event of this kind after the response, and returns the name of its rule.
fn next_event(socket: &Path, kind: &str, response: &Value) -> Value {
    let target = format!("/v1/events?kind={kind}&after={}&within=7s", response["event"]);
    must(socket, "GET", &target, None)["events"][0]["rule"].clone()
}

#[test]
fn a_rule_is_added_and_removed_while_the_others_stay() {
    let (net, _server) = pair();
    let mut asker = asker(&net);
    let raftq = Raftq::attach(&net, WAITS, &["--json"]);
    let socket = socket(&raftq);
    let remove = || must(&socket, "DELETE", &format!("/v1/rules/{CUT_NAME}"), None);
    for _ in 0..2 {
        let added = must(&socket, "POST", "/v1/rules", Some(CUT));
        assert_eq!(added["rule"], CUT_NAME);
        must_be_cut(&mut asker);
        assert_eq!(next_event(&socket, "rule_started", &added), CUT_NAME);
        assert_eq!(names(&socket), ["cut it", CUT_NAME]);
        let removed = remove();
        must_be_healed(&mut asker);
        assert_eq!(next_event(&socket, "rule_ended", &removed), CUT_NAME);
        assert_eq!(names(&socket), ["cut it"]);
    }
    must_switch(&socket, "cut%20it", &json!({ "switch": "on" }));
    must(&socket, "POST", "/v1/rules", Some(CUT));
    remove();
    must_be_cut(&mut asker);
    must(&socket, "DELETE", "/v1/rules/cut it", None);
    must_be_healed(&mut asker);
    let verdict = must(&socket, "GET", "/v1/verdict", None);
    assert_eq!(verdict, json!({ "verdict": "no violation", "violations": [], "gaps": [] }));
    let ending = raftq.interrupt();
    // The third time, `cut it` has dropped all packets before it.
    assert_eq!(ending.code, 3, "{ending}");
    assert!(ending.stderr.contains("never matched after it was last added"), "{ending}");
    assert_eq!(ending.of_rule(CUT_NAME, "activations"), 3, "{ending}");
    assert!(ending.of_rule(CUT_NAME, "acted") >= 4, "{ending}");
}

#[test]
fn a_rule_ends_with_the_connection_of_its_client() {
    let (net, _server) = pair();
    let mut asker = asker(&net);
    let raftq = Raftq::attach(&net, NOTHING, &["--json"]);
    let socket = socket(&raftq);
    let mut stream = UnixStream::connect(&socket).expect("it listens");
    stream.set_read_timeout(Some(LIMIT)).expect("a timeout");
    let head = "POST /v1/rules?until=close HTTP/1.1\r\nContent-Type: application/json";
    write!(stream, "{head}\r\nContent-Length: {}\r\n\r\n{CUT}", CUT.len()).expect("it is sent");
    let lines = BufReader::new(&stream).lines().map(|line| line.expect("a response"));
    let body = lines.skip_while(|line| !line.is_empty()).nth(1).expect("a body");
    let added: Value = serde_json::from_str(&body).expect("one line of JSON");
    must_be_described("POST", "/v1/rules", 200, &added);
    // That is longer than the time limit of any other connection.
    let ended = must(&socket, "GET", "/v1/events?kind=rule_ended&after=0&within=6s", None);
    assert_eq!(ended, json!({ "events": [] }));
    must_be_cut(&mut asker);
    // A loaded rule of the same name takes over the switch, and the connection with it.
    must(&socket, "PUT", "/v1/rules", Some(&WAITS.replace("cut it", CUT_NAME)));
    must_be_cut(&mut asker);
    drop(stream);
    assert_eq!(next_event(&socket, "rule_ended", &added), CUT_NAME);
    must_be_healed(&mut asker);
    assert_eq!(names(&socket), [""; 0]);
    raftq.interrupt().must_be_clean(0);
}

#[test]
fn wrong_requests_are_refused_with_their_reason_and_change_nothing() {
    let (net, _server) = pair();
    let raftq = Raftq::attach(&net, WAITS, &["--json"]);
    let socket = socket(&raftq);
    for (request, body, code, why) in [
        ("POST /v1/rules", "[]", 400, "cannot be read"),
        ("POST /v1/rules?until=noon", CUT, 400, "until=close"),
        ("POST /v1/rules", r#"{ "do": "drop", "at": "1s" }"#, 400, "starts at once"),
        ("POST /v1/rules", r#"{ "do": "drop", "from": "n9" }"#, 422, "no node or group `n9`"),
        ("POST /v1/rules", r#"{ "do": "drop", "name": "cut it" }"#, 409, "already"),
        ("POST /v1/rules", r#"{ "do": "pause", "node": "n1" }"#, 409, "--allow-process-faults"),
        ("DELETE /v1/rules/cut%20if", "", 404, "did you mean `cut it`"),
        ("GET /v1/leader", "", 409, "cannot see who leads"),
        ("GET /v1/leader?within=11m", "", 400, "longer than 10m"),
        ("GET /v1/events?kind=violation", "", 409, "cannot see Raft messages"),
        ("GET /v1/events?kind=noon", "", 400, "leader_elected"),
        ("POST /v1/clusters", "{}", 409, "raftq exec"),
        ("DELETE /v1/clusters/1-a", "", 409, "raftq exec"),
    ] {
        let (method, target) = request.split_once(' ').expect("two words");
        let (status, refusal) = call(&socket, method, target, Some(body));
        assert!(status == code && refusal.to_string().contains(why), "{request}: {refusal}");
    }
    assert_eq!(names(&socket), ["cut it"]);
    raftq.interrupt();
}
