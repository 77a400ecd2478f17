//! A single node keeps what it has acknowledged. `tests/systems` runs clusters of this server.

use raftq_common::clock::wait_for;
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

struct Server(Child, String);

impl Server {
    fn start(data: &Path) -> Self {
        let free = || TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
        let client = free().expect("a free port").to_string();
        let mut command = Command::new(env!("CARGO_BIN_EXE_raftq-openraft"));
        command.args(["--id=1", "--peer=127.0.0.1:0", "--members=1=127.0.0.1:1"]);
        Self(
            command.args(["--client", &client, "--data"]).arg(data).spawn().expect("a start"),
            client,
        )
    }

    /// Repeats a request until the node leads.
    fn post(&self, path: &str, body: &str) -> String {
        let post = || ureq::post(format!("http://{}{path}", self.1)).send(body).ok();
        let response =
            wait_for("a leader", Duration::from_secs(60), Duration::from_millis(20), post);
        response.expect("a response").body_mut().read_to_string().expect("a body")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).expect("it ends");
    }
}

#[test]
fn a_write_survives_a_kill() {
    let data = tempfile::tempdir().expect("a directory");
    Server::start(data.path()).post("/kv", r#"{"do": "write", "key": "k", "value": "kept"}"#);
    let read = Server::start(data.path()).post("/kv", r#"{"do": "read", "key": "k"}"#);
    assert!(read.contains(r#""value":"kept""#), "{read}");
}

#[test]
fn a_node_restarts_from_its_snapshot_and_the_rest_of_its_log() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::start(data.path());
    server.post("/kv", r#"{"do": "write", "key": "a", "value": "before"}"#);
    server.post("/admin", r#"{"do": "compact"}"#);
    let purged =
        || fs::read_to_string(data.path().join("log")).ok().filter(|it| !it.contains("before"));
    wait_for("a purge", Duration::from_secs(60), Duration::from_millis(20), purged).expect("a log");
    server.post("/kv", r#"{"do": "write", "key": "b", "value": "after"}"#);
    drop(server);
    let list = Server::start(data.path()).post("/kv", r#"{"do": "list", "key": ""}"#);
    assert!(list.contains("before") && list.contains("after"), "{list}");
}

#[test]
fn a_torn_append_is_discarded() {
    let data = tempfile::tempdir().expect("a directory");
    Server::start(data.path()).post("/kv", r#"{"do": "write", "key": "a", "value": "before"}"#);
    let path = data.path().join("log");
    let log = fs::read_to_string(&path).expect("a log");
    fs::write(path, log + "\n{\"log_id\0\0\0\0}}\n{\"log").expect("a write");
    Server::start(data.path()).post("/kv", r#"{"do": "write", "key": "b", "value": "after"}"#);
    let list = Server::start(data.path()).post("/kv", r#"{"do": "list", "key": ""}"#);
    assert!(list.contains("before") && list.contains("after"), "{list}");
}
