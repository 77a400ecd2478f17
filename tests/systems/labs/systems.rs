//! A user's Compose projects of NATS, Consul, Vault, Nomad and Kafka (`projects/`). raftq gets
//! nothing but the credentials, and leaves the user's data as it was.

use super::{LIMIT, RAFTQ, ROOT, STEP, Scratch, sh, until, wait_for};
use raftq_kernel::net::netns::NetNs;
use serde_json::{Value, json};
use std::fs;
use std::net::{TcpListener, TcpStream};

const NODES: [&str; 3] = ["node1", "node2", "node3"];

/// The project `shop`, which runs.
struct Project {
    system: &'static str,
    directory: Scratch,
    /// The variables of all commands.
    env: String,
}

impl Project {
    fn up(system: &'static str) -> Self {
        Self::changed(system, "")
    }

    /// With a Compose file that this script of sed has changed.
    fn changed(system: &'static str, script: &str) -> Self {
        let project = Self::prepare(system, script);
        project.start();
        project
    }

    fn prepare(system: &'static str, script: &str) -> Self {
        let directory = Scratch::new("rqlab").expect("a directory");
        let said = sh(&format!("{RAFTQ} get {system} 2>&1"));
        let binary = said.rsplit(' ').next().expect("its path");
        let env = format!("SYSTEM={system} BINARY=$(readlink -f {binary})");
        let project = Self { system, directory, env };
        project.sh(&format!(
            "cp {ROOT}/tests/systems/labs/projects/* .; sed '{script}' {system}.yml >compose.yml"
        ));
        project
    }

    fn start(&self) {
        self.sh("docker compose --project-name shop up --detach");
    }

    /// Applies the file of `raftq new rules`, with rules of this length.
    fn new_rules(&self, lasts: &str) -> String {
        self.raftq("new rules", 0);
        self.sh(&format!("sed -i 's/at: 5s/at: 3s/; s/25s/0s/; s/10s/{lasts}/' rules.yaml"));
        self.raftq("--rules rules.yaml", 0)
    }

    fn sh(&self, line: &str) -> String {
        sh(&format!("export {}; cd {}; {line}", self.env, self.directory.path().display()))
    }

    /// What raftq says. It has to exit with this code.
    fn raftq(&self, words: &str, code: u8) -> String {
        let said = self.sh(&format!("set +e; {RAFTQ} {words} 2>&1; echo code $?"));
        assert!(said.ends_with(&format!("code {code}")), "raftq {words}\n{said}");
        said
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.directory.path().join(file)).expect("the file")
    }

    /// Returns the response to an HTTP request, or null if it is no JSON.
    fn http(&self, service: &str, port: u16, request: &str, body: &str) -> Value {
        let (method, path) = request.split_once(' ').expect("a method and a path");
        let line = format!(
            "curl -s -m 30 -X {method} -H \"X-Vault-Token: $VAULT_TOKEN\" -d '{body}' \
             'http://{}:{port}/v1/{path}' || true",
            address(service)
        );
        serde_json::from_str(&self.sh(&line)).unwrap_or_default()
    }

    /// Uses each command once. `data` returns all the user's data, or null if it cannot now.
    fn test(&self, cut_for: &str, fault: &str, data: impl Fn() -> Value) {
        until("the user's data", || !data().is_null());
        let before = data();
        let said = self.raftq("cut --for 1s", 0);
        let found = format!("3 nodes of {}", self.system);
        assert!(said.contains(&found) && said.contains("bound: node"), "{said}");
        self.raftq("new rules", 0);
        self.raftq("lint rules.yaml", 0);
        let rules = self.read("rules.yaml");
        assert!(NODES.iter().all(|node| rules.contains(&format!("shop-{node}-1"))), "{rules}");

        self.raftq("new scenario", 0);
        let scenario = self.read("scenario.yaml");
        // Without a monitoring port, only the user can know that NATS has no stream in memory.
        let written = if self.system == "nats" { "pause" } else { fault };
        assert!(scenario.contains(&format!("do: {written},")), "{scenario}");
        let scenario = scenario.replace(written, fault);
        let quick = scenario.replace("at: 2s, for: 20s", &format!("for: {cut_for}"));
        let quick = quick.replace("at: 30s, for: 2s", &format!("at: {cut_for}, for: 1s"));
        // A leader of NATS that was cut off may stay behind: finds/nats-catch-up.
        let (victim, moves) = match self.system {
            "nats" => {
                ("[random 1 followers,", "'end some nodes' --allow-process-faults --disposable")
            }
            _ => ("[leader,", "'cut off the leader'"),
        };
        let quick = quick.replace("[leader,", victim);
        fs::write(self.directory.path().join("scenario.yaml"), quick).expect("a file");
        let said = self.raftq("run scenario.yaml --compose . --allow-process-faults -v", 0);
        assert!(said.contains(&format!("{fault} done")) && said.contains("removed its"), "{said}");

        self.raftq(&format!("hunt {} --compose . --for 2s --moves {moves}", self.system), 0);
        until("the user's data", || !data().is_null());
        assert_eq!(data(), before);
    }
}

/// An address of a service.
fn address(service: &str) -> String {
    let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}";
    let all = sh(&format!("docker inspect -f '{format}' shop-{service}-1"));
    all.split(' ').next().expect("an address").to_owned()
}

/// The response to a request in the protocol of NATS, or null if none comes.
fn nats(subject: &str, body: &str) -> Value {
    crate::running::ask_nats(&address("node1"), subject, body)
}

#[test]
fn nats_gets_and_loses_a_bucket() {
    let project = Project::up("nats");
    let stream = r#"{"name": "ORDERS", "subjects": ["orders"], "num_replicas": 3}"#;
    until("a stream", || nats("$JS.API.STREAM.CREATE.ORDERS", stream)["created"].is_string());
    until("a message", || nats("orders", "one")["seq"].is_number());
    project.test("1s", "kill", || {
        let names = nats("$JS.API.STREAM.NAMES", "")["streams"].take();
        let count = nats("$JS.API.STREAM.INFO.ORDERS", "")["state"]["messages"].take();
        if names.is_null() || count.is_null() { Value::Null } else { json!([names, count]) }
    });
    assert!(project.read("rules.yaml").contains("group: \"_meta_\""));
}

#[test]
fn nats_keeps_a_stream_in_memory_and_the_majority_of_a_degraded_cluster() {
    let project = Project::changed("nats", "s/--jetstream/& -m 8222/");
    let stream = r#"{"name": "CACHE", "storage": "memory", "num_replicas": 3}"#;
    until("a stream", || nats("$JS.API.STREAM.CREATE.CACHE", stream)["created"].is_string());
    project.sh("echo 'rules: [{ node: leader, do: kill, for: 1s }]' >kill.yaml");
    let said = project.raftq("--rules kill.yaml --compose . --allow-process-faults", 5);
    assert!(said.contains("a stream in memory") && said.contains("--disposable"), "{said}");
    let leader = || sh(&format!("curl -s {}:8222/varz", address("node1")));
    let varz: Value = serde_json::from_str(&leader()).expect("JSON");
    let (n, name) =
        if varz["jetstream"]["meta"]["leader"] == "west" { (3, "north") } else { (2, "west") };
    project.sh(&format!("docker kill shop-node{n}-1"));
    let said = project.raftq("cut", 5);
    assert!(said.contains(&format!("of its 3 voters, {name} was not found")), "{said}");
}

#[test]
fn a_sidecar_of_consul_gets_no_token() {
    let mut project = Project::changed("consul", "s/-client=0.0.0.0/-client=127.0.0.1/");
    project.env += " CONSUL_HTTP_TOKEN=made-up";
    until("its start", || {
        NODES.iter().all(|node| TcpStream::connect((address(node), 8300)).is_ok())
    });
    let pid = sh("docker inspect -f '{{.State.Pid}}' shop-node1-1").parse().expect("a pid");
    let (network, at) = (NetNs::of_pid(pid).expect("its network"), address("node1"));
    for port in [8510, 8500] {
        let sidecar = network.enter(|| TcpListener::bind((&*at, port))).expect("its network");
        let sidecar = sidecar.expect("a port");
        let said = project.sh(&format!("{RAFTQ} cut --for 1s 2>&1 || true"));
        assert!(said.contains("--client-port"), "{said}");
        sidecar.set_nonblocking(true).expect("a socket");
        assert!(sidecar.accept().is_err(), "raftq has connected to {port}: {said}");
    }
}

#[test]
fn the_servers_of_consul_are_tested_without_its_agent() {
    let mut project = Project::up("consul");
    until("a write", || project.http("agent", 8500, "PUT kv/raftq-test/mine", "12") == true);
    project.test("4s", "kill", || project.http("node1", 8500, "GET kv/?recurse", ""));
    project.env += " CONSUL_NAMESPACE=staging";
    assert!(project.raftq("run scenario.yaml --compose .", 4).contains("CONSUL_NAMESPACE is set"));
}

#[test]
fn nomad_is_killed_and_not_the_holder_of_its_network() {
    let mut project = Project::up("nomad");
    let item = r#"{"Items": {"price": "12"}}"#;
    until("a write", || project.http("net1", 4646, "PUT var/shop", item)["Path"] == "shop");
    let holders = || sh("docker inspect -f '{{.State.Pid}}' shop-net1-1 shop-net2-1 shop-net3-1");
    let before = holders();
    project.http("net1", 4646, "PUT namespace/staging", r#"{"Name": "staging"}"#);
    project.env += " NOMAD_NAMESPACE=staging";
    let written = std::thread::scope(|scope| {
        let keys = || project.http("net1", 4646, "GET vars?namespace=*&prefix=raftq-test", "");
        let first =
            scope.spawn(move || wait_for("a key", 2 * LIMIT, 5 * STEP, || keys().get(0).cloned()));
        project.test("4s", "kill", || project.http("net1", 4646, "GET vars?namespace=*", ""));
        first.join().expect("no panic").expect("raftq writes")
    });
    assert_eq!(written["Namespace"], "staging");
    assert_eq!(holders(), before);
}

#[test]
fn vault_is_tested_in_kv_version_2_and_no_node_is_left_sealed() {
    let mut project = Project::up("vault");
    until("its start", || project.http("node1", 8200, "GET sys/seal-status", "")["sealed"] == true);
    let shares = r#"{"secret_shares": 1, "secret_threshold": 1}"#;
    let secrets = project.http("node1", 8200, "PUT sys/init", shares);
    project.env = format!("{} VAULT_TOKEN={}", project.env, secrets["root_token"]);
    let call = |node, request, body: &str| project.http(node, 8200, request, body);
    let is_unsealed = |node| call(node, "GET sys/seal-status", "")["sealed"] == false;
    let key = json!({ "key": secrets["keys"][0] }).to_string();
    for node in NODES {
        until("its join", || call(node, "GET sys/seal-status", "")["initialized"] == true);
        call(node, "PUT sys/unseal", &key);
        until("its unsealing", || is_unsealed(node));
    }
    let sooner = r#"{"server_stabilization_time": "1s"}"#;
    call("node1", "POST sys/storage/raft/autopilot/configuration", sooner);
    call("node1", "POST sys/mounts/shop", r#"{"type": "kv-v2"}"#);
    until("three voters", || {
        let members = call("node1", "GET sys/storage/raft/configuration", "").to_string();
        members.matches(r#""voter":true"#).count() == 3
    });
    let secret = r#"{"data": {"price": "12"}}"#;
    until("a write", || call("node1", "POST shop/data/mine", secret)["data"].is_object());

    let kill =
        "{ cluster: { compose: ., port: 8201 }, rules: [{ node: node3, do: kill, for: 1s }] }";
    fs::write(project.directory.path().join("kill.yaml"), kill).expect("a file");
    let said = project.raftq("--rules kill.yaml --allow-process-faults", 5);
    assert!(said.contains("may end node3") && said.contains("stays sealed"), "{said}");
    project
        .test("4s", "pause", || call("node1", "GET shop/metadata/?list=true", "")["data"].take());
    assert!(NODES.into_iter().all(is_unsealed));
    project.sh("docker kill shop-node3-1");
    let said = project.raftq("cut", 5);
    assert!(said.contains("may take the majority") && !said.contains(" active"), "{said}");
}

#[test]
fn the_active_controller_of_kafka_is_cut_among_its_brokers() {
    let mut project = Project::prepare("kafka", "");
    project.env += &project.sh(r#"
        home=$(java -XshowSettings:properties -version 2>&1 | sed -n 's/.*java.home = //p')
        settings=$(dirname "$(readlink -f "$home/conf/net.properties")")
        echo "; export JAVA=$home JAVA_ETC=$settings JARS=${BINARY%/*}/lib""#);
    project.start();
    for node in NODES.into_iter().chain(["node4"]) {
        let at = address(node);
        until("its broker", || TcpStream::connect((&*at, 9093)).is_ok());
    }
    let probe = format!("./kafka-write.sh {RAFTQ}-kafka {}", NODES.map(address).join(" "));
    until("a write", || project.sh(&format!("{probe} || echo down")).is_empty());
    let said = project.raftq(&format!("cut --probe '{probe}'"), 0);
    assert!(said.contains("3 nodes of kafka") && !said.contains("node4"), "{said}");
    assert!(said.contains("the application was down for"), "{said}");
    let cut = NODES.into_iter().find(|node| said.contains(&format!("cut: leader {node}")));
    // Only a leader logs this.
    let log = sh(&format!("docker logs shop-{}-1 2>&1", cut.expect(&said)));
    assert!(log.contains("Did not receive fetch request from the majority"), "{said}");
}

#[test]
fn without_an_adapter_each_refusal_names_a_command_that_works() {
    let project = Project::changed("nats", "s|exec nats|busybox cp /bin/nats /db; exec /db|");
    until("its start", || {
        nats("$JS.API.STREAM.NAMES", "")["error"].is_null() && !nats("$JS.API.INFO", "").is_null()
    });
    assert!(project.raftq("new scenario", 0).contains("not for this Compose project"));
    let cut = "cut node1 --compose . --port 4245";
    for (words, code) in
        [("cut", 4), ("run scenario.yaml --compose .", 5), ("hunt db --compose .", 4)]
    {
        let said = project.raftq(words, code);
        assert!(said.contains("node1, node2, node3") && said.contains(cut), "{said}");
    }
    assert!(project.new_rules("2s").contains("\"cut node1 off\" active"));
    // This application is down for the whole cut. No commit is seen, so that is not extended.
    let probe = "'! grep -q cut..active said || grep -q cut..ended said'";
    let said = project.sh(&format!("{RAFTQ} {cut} --probe {probe} >said 2>&1; cat said"));
    // The downtime begins with a probe, which may be just before or just after the cut begins.
    let lasted = said.split("cut: node1").nth(1).and_then(|row| row.split_whitespace().next());
    let lasted: f64 = lasted.and_then(|it| it.parse().ok()).expect(&said);
    assert!((10.0..15.0).contains(&lasted), "{said}");
    for part in ["down for >", "did not recover during"] {
        assert!(said.contains(part), "{said}");
    }
    project.sh("docker kill shop-node3-1");
    let said = project.raftq(cut, 5);
    assert!(said.contains("of its 3 voters, shop-node3-1 was not found"), "{said}");
}

/// A client agent would pass the gossip on, and no server would be removed.
#[test]
fn consul_with_tls_has_its_voters_again_after_a_cut_that_removed_one() {
    let mut project =
        Project::prepare("consul", "s|-data-dir=/data|-config-file=/project/tls.hcl|; /^  agent/d");
    project.sh("$BINARY tls ca create; $BINARY tls cert create -server
                mkdir authorities; cp consul-agent-ca.pem authorities");
    project.start();
    let voters = |project: &Project| {
        let listed = project.http("node1", 8500, "GET operator/raft/configuration", "");
        listed.to_string().matches(r#""Voter":true"#).count()
    };
    until("three voters", || voters(&project) == 3);
    project.env += " CONSUL_HTTP_ADDR=https://localhost:8943 CONSUL_CAPATH=authorities";
    assert!(project.new_rules("1s").contains("leads, as the nodes report"));

    let said = project.raftq("cut --for 30s", 0);
    assert!(
        project.sh("docker compose --project-name shop logs").contains("RemoveServer"),
        "{said}"
    );
    assert_eq!(voters(&project), 3, "{said}");
}
