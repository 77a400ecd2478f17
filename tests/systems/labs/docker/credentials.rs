//! A Compose project whose etcd needs a password and a client certificate.

use super::super::{KEYS, PUT, RAFTQ, ROOT, Scratch, sh, until};
use raftq_testkit::cli::printed;
use rcgen::{BasicConstraints, CertificateParams, DistinguishedName, IsCa, Issuer, KeyPair};
use serde_json::{Value, json};
use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::process::Command;

const PASSWORD: &str = "s3cret-of-r00t";
const CERTIFICATES: &str = "--cacert certs/ca.pem --cert certs/client.pem --key certs/client.key";
const RUN: &str = "run scenario.yaml --compose . --allow-process-faults";

const SCENARIO: &str = "cluster: { adapter: etcd }
load: { workload: register, clients: 3, keys: 2, rate: 30, timeout: 1s }
rules: [{ name: gone, node: etcd2, do: kill, at: 1s, for: 1s }]";

struct Project(Scratch);

impl Project {
    fn up() -> Self {
        let project = Self(Scratch::new("rqlab").expect("a directory"));
        certificates(&project.0.path().join("certs"));
        project.write("scenario.yaml", SCENARIO);
        project.sh(&format!("cp {ROOT}/tests/labs/secured.yml compose.yml; docker compose up -d"));
        for node in ["etcd1", "etcd2", "etcd3"] {
            until("a write", || project.call(node, PUT, "").is_some());
        }
        for (path, body) in [
            ("auth/user/add", json!({ "name": "root", "password": PASSWORD })),
            ("auth/role/add", json!({ "name": "root" })),
            ("auth/user/grant", json!({ "user": "root", "role": "root" })),
            ("auth/enable", json!({})),
        ] {
            project.call("etcd1", (path, &body.to_string()), "").expect(path);
        }
        project
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).expect("a file");
    }

    fn sh(&self, line: &str) -> String {
        sh(&format!("cd {}; {line}", self.0.path().display()))
    }

    fn call(&self, node: &str, (path, body): (&str, &str), token: &str) -> Option<Value> {
        let address = "{{.NetworkSettings.Networks.secured_default.IPAddress}}";
        let response = self.sh(&format!(
            "curl -sf -m 20 {CERTIFICATES} -H 'Authorization: {token}' -d '{body}' --resolve \
             {node}:2379:$(docker inspect -f '{address}' secured-{node}-1) \
             https://{node}:2379/v3/{path} || true"
        ));
        serde_json::from_str(&response).ok()
    }

    fn keys(&self) -> Value {
        let login = json!({ "name": "root", "password": PASSWORD }).to_string();
        let login = self.call("etcd1", ("auth/authenticate", &login), "").expect("a login");
        let token = login["token"].as_str().expect("a token");
        self.call("etcd1", KEYS, token).expect("the keys")["kvs"].clone()
    }

    /// Runs raftq. Its output has to contain all `expected` words, and no password.
    fn raftq(&self, words: &str, env: &[(&str, &str)], code: i32, expected: &[&str]) {
        let mut raftq = Command::new(RAFTQ);
        raftq.args(words.split_whitespace()).envs(env.iter().copied()).current_dir(self.0.path());
        let (ended, stdout, stderr) = printed(raftq.env("RUST_LOG", "raftq=debug"));
        let said = stderr + &stdout;
        assert_eq!(ended, Some(code), "{words}\n{said}");
        assert!(expected.iter().all(|it| said.contains(it)), "{words}: {expected:?}\n{said}");
        assert!(!said.contains(PASSWORD), "{words}\n{said}");
    }
}

/// etcd's HTTP gateway takes a password only from a client without a common name.
fn certificates(directory: &Path) {
    fs::create_dir(directory).expect("a directory");
    let key = || KeyPair::generate().expect("a key");
    let write = |name: &str, text: String| fs::write(directory.join(name), text).expect("a file");
    let (mut authority, own) = (CertificateParams::default(), key());
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    write("ca.pem", authority.self_signed(&own).expect("a certificate").pem());
    let issuer = Issuer::new(authority, own);
    for name in ["etcd1", "etcd2", "etcd3", "client"] {
        let (mut params, key) = (CertificateParams::new([name.to_owned()]).expect("a name"), key());
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(rcgen::DnType::OrganizationName, name);
        write(&format!("{name}.pem"), params.signed_by(&key, &issuer).expect("signed").pem());
        write(&format!("{name}.key"), key.serialize_pem());
    }
}

/// Returns the number of files below `path`, of which none may contain the password.
fn files_without_password(path: &Path) -> usize {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flatten().map(|entry| files_without_password(&entry.path())).sum();
    }
    let mut bytes = if path.is_file() { fs::read(path).expect("a file") } else { Vec::new() };
    if path.extension().is_some_and(|it| it == "gz") {
        let packed = std::mem::take(&mut bytes);
        // That of a killed run has no end.
        let _ = flate2::read::MultiGzDecoder::new(&*packed).read_to_end(&mut bytes);
    }
    // A record has the values of variables as lists of numbers.
    let numbers = json!(PASSWORD.as_bytes()).to_string();
    let text = String::from_utf8_lossy(&bytes);
    let has_it = text.contains(PASSWORD) || text.contains(numbers.trim_matches(['[', ']']));
    assert!(!has_it, "{}", path.display());
    1
}

#[test]
fn credentials_are_asked_for_and_last_through_a_kill_a_hunt_and_a_sigkill() {
    let project = Project::up();
    let (before, login) = (project.keys(), format!("root:{PASSWORD}"));
    let with = |more: &str| format!("{RUN} {CERTIFICATES} {more}");
    for (words, expected) in [
        ("cut".into(), ["uses TLS", "--preserve-env=ETCDCTL_CACERT"]),
        ("cut --server-name etcd1".into(), ["cannot verify", "--cacert"]),
        ("cut --cacert certs/ca.pem".into(), ["needs a client certificate", "--cert and --key"]),
        (with("--server-name other"), ["cannot verify", "--server-name"]),
        (with(""), ["needs a login", "ETCDCTL_USER"]),
        (with(&format!("--user {login}x")), ["denies access", "authentication failed"]),
        (with("--connect pasword=x"), ["no setting `pasword`", "password_file"]),
    ] {
        project.raftq(&words, &[], 4, &expected);
    }
    project.raftq("cut etcd2 --for 1s", &[], 0, &["cannot ask the nodes", "\"cut\" active"]);
    project.raftq("new rules", &[], 0, &["cannot ask the nodes"]);
    assert!(project.sh(&format!("{RAFTQ} lint rules.yaml; cat rules.yaml")).contains("etcd3"));

    let env = [
        ("ETCDCTL_USER", login.as_str()),
        ("ETCDCTL_CACERT", "certs/ca.pem"),
        ("ETCDCTL_CERT", "certs/client.pem"),
        ("ETCDCTL_KEY", "certs/client.key"),
    ];
    // The replicas are compared by reads at each node, also at the one that has lost its tokens.
    let words = format!("{RUN} --capture all --verbose --out out/run");
    project.raftq(&words, &env, 0, &["kill done", "3 nodes agree"]);

    // Until the hunt has ended, no other command line and no environment has the password.
    let file = "user: root\ncacert: ca.pem\ncert: client.pem\nkey: client.key\n";
    project.write("certs/connect.yaml", &format!("{file}password: {PASSWORD}\n"));
    let hunt = "hunt etcd --compose . --connect certs/connect.yaml --for 5s -v --out out/hunt";
    project.sh(&format!(
        "mkdir out/seen; {RAFTQ} {hunt} >out/seen/hunt 2>&1 &
         while kill -0 $! 2>/dev/null; do
             cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ >>out/seen/processes 2>/dev/null || true
             sleep 0.5
         done
         wait $! || [ $? = 2 ] || {{ cat out/seen/hunt; false; }}
         grep -q -- --episodes-for out/seen/processes; grep -q '^Runs: [1-9]' out/seen/hunt"
    ));
    assert_eq!(project.keys(), before);

    project.write("long.yaml", &SCENARIO.replace("at: 1s", "at: 10m"));
    project.sh(&format!(
        "{RAFTQ} run long.yaml --compose . --allow-process-faults --out out/killed \
             --connect certs/connect.yaml >out/seen/killed 2>&1 &
         until [ -s out/killed/history.jsonl ]; do kill -0 $!; sleep 0.1; done
         kill -KILL $!; wait $! || true"
    ));
    assert!(files_without_password(Path::new("/run/raftq")) > 0);
    project.raftq("clean", &[], 5, &["needs a login", "`raftq clean` tries again"]);
    assert_ne!(project.keys(), before);
    project.raftq(&format!("clean --user {login}"), &[], 0, &[]);
    assert_eq!(project.keys(), before);
    assert!(files_without_password(&project.0.path().join("out")) > 20);
}
