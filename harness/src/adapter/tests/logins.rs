//! Logins and other requests to running nodes, against servers with scripted responses.

use super::*;
use crate::adapter::connect::Connection;
use std::io::Write as _;
use std::net::TcpListener;
use std::thread::JoinHandle;

const DONE: (u16, &str) = (200, r#"{"header": {"revision": "1"}}"#);
const EXPIRED: (u16, &str) = (401, r#"{"error": "etcdserver: invalid auth token"}"#);

/// Sends one response for each connection. Its thread returns the requests.
fn serve(responses: Vec<(u16, &'static str)>) -> (u16, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let port = listener.local_addr().expect("bound").port();
    let one = move |(status, body): (u16, &str)| {
        let (mut stream, _) = listener.accept().expect("a call");
        let request = asked(&mut stream);
        let head = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length:");
        write!(stream, "{head} {}\r\n\r\n{body}", body.len()).expect("a response");
        request
    };
    (port, std::thread::spawn(move || responses.into_iter().map(one).collect()))
}

fn etcd(user: &str) -> Adapter {
    let adapter = Adapter::load("etcd").expect("the adapter");
    let variable = |name: &str| (name == "ETCDCTL_USER").then(|| user.to_owned());
    let connection = Connection::new(&adapter.inner, &Settings::default(), variable);
    adapter.inner.connection.get_or_init(|| connection.map(Arc::new));
    adapter
}

#[test]
fn a_password_is_sent_only_when_a_node_asks_and_again_when_its_token_has_expired() {
    let (first, second) = ((200, r#"{"token": "first.1"}"#), (200, r#"{"token": "second.2"}"#));
    let (port, server) = serve(vec![DONE, EXPIRED, first, DONE, DONE, EXPIRED, second, DONE]);
    let adapter = etcd("me:pass\"word");
    for _ in 0..4 {
        assert_eq!(session(&adapter, port).call(&write(), LIMIT), Ok(Response::Done));
    }
    let secrets = [r#""pass\"word""#, "first.1", "second.2"];
    let sent = |request: &String| secrets.iter().position(|it| request.contains(it));
    let sent: Vec<_> = server.join().expect("a server").iter().map(sent).collect();
    assert_eq!(sent, [None, None, Some(0), Some(1), Some(1), Some(1), Some(0), Some(2)]);
    assert_eq!(adapter.secrets().hide("pass\"word second.2"), "*** ***");
}

#[test]
fn a_node_that_stops_accepting_the_login_explains_violations_until_it_accepts_it_again() {
    let (port, _server) = serve(vec![DONE, (403, "permission denied for hidden"), DONE]);
    let adapter = etcd("me:hidden");
    let mut causes = Vec::new();
    for _ in 0..3 {
        let _ = session(&adapter, port).call(&write(), LIMIT);
        causes.push(adapter.not_found().pop().filter(|it| it.explains.nodes).map(|it| it.cause));
    }
    let [None, Some(cause), None] = &causes[..] else { panic!("{causes:?}") };
    assert!(cause.contains("(from ETCDCTL_USER): HTTP 403: permission denied for ***"), "{cause}");
}

#[test]
fn a_listing_may_contain_the_word_that_is_the_password() {
    let (port, _server) =
        serve(vec![(200, r#"{"header": {"a": 1}, "kvs": [{"key": "dGVzdA=="}]}"#)]);
    let listing =
        session(&etcd("me:test"), port).call(&Request::List { prefix: "t".into() }, LIMIT);
    assert_eq!(listing, Ok(Response::Listing(vec![("test".into(), String::new())])));
}

fn place(port: u16) -> NodePlace {
    place_at(&format!("http://127.0.0.1:{port}"), &port.to_string(), None).expect("a place")
}

#[test]
fn a_denied_status_is_read_from_the_public_one_and_not_asked_for_again() {
    let public = (200, r#"{"raft.status": {"id": "ffffffffffffffff", "lead": "1f", "term": 4}}"#);
    let no_leader = (200, r#"{"raft.status": {"id": "1", "lead": "0", "term": 5}}"#);
    for (user, denial) in [("me:hidden", (403, "permission denied")), ("", EXPIRED)] {
        let (port, server) = serve(vec![denial, public, no_leader]);
        let mut watch = etcd(user).watch(&[place(port)], 0).expect("a watch");
        let first = watch.status(LIMIT).expect("a status");
        assert_eq!(
            (first.leads, first.leader.as_deref(), first.term),
            (false, Some("31"), Some(4))
        );
        assert_eq!(first.member, Some(u64::MAX.to_string()));
        assert_eq!(watch.status(LIMIT).expect("a status").leader, None);
        assert!(server.join().expect("a server")[2].starts_with("GET /debug/vars"));
    }
    let denial = (403, "permission denied");
    let (port, _server) = serve(vec![denial, public, denial, (404, "")]);
    let check = || etcd("me:hidden").check_status_access(&[place(port)]);
    assert_eq!(check(), Ok(()));
    assert!(check().expect_err("both are denied").to_string().contains("the role root"));
}

#[test]
fn denied_members_are_read_from_the_public_list_only_if_it_has_the_asked_node() {
    let own = (200, r#"{"raft.status": {"id": "ffffffffffffffff", "lead": "1", "term": 4}}"#);
    let stranger = (200, r#"{"raft.status": {"id": "1", "lead": "1", "term": 4}}"#);
    let list = r#"[{"id": 18446744073709551615, "name": "a",
        "peerURLs": ["http://127.0.0.1:1"], "clientURLs": ["http://127.0.0.1:2"]}]"#;
    let (port, _server) = serve(vec![EXPIRED, own, EXPIRED, own, EXPIRED, stranger]);
    let (peer, peer_server) = serve(vec![(200, list); 3]);
    let text = include_str!("../../../adapters/etcd.yaml")
        .replace("peer: 2380, client: 2379", &format!("peer: {peer}, client: {port}"));
    let adapter = Adapter::read(&text, "a.yaml".as_ref(), "a", &[]).expect("an adapter");
    adapter
        .inner
        .connection
        .get_or_init(|| connection("etcd", &[("token", "hidden")], &[]).map(Arc::new));
    let url = format!("http://127.0.0.1:{port}");
    assert_eq!(adapter.members(&url, LIMIT).expect("members")[0].id, Some(u64::MAX.to_string()));
    let node = place_at(&url, "a", Some((Ipv4Addr::LOCALHOST, peer).into())).expect("a place");
    let listed = adapter.inspector(&[node], 0).expect("a connection").members(LIMIT);
    assert_eq!(listed.expect("members")[0].name, "a");
    let error = adapter.members(&url, LIMIT).expect_err("another cluster");
    assert!(error.message.contains("invalid auth token"), "{error}");
    assert!(peer_server.join().expect("a server").iter().all(|it| !it.contains("hidden")));
}

#[test]
fn a_current_read_is_not_sent_to_a_standby_that_would_serve_it() {
    let adapter = Adapter::load("vault:current-reads").expect("the adapter");
    let requests = [Request::Read { key: "k".into() }, Request::List { prefix: "k/".into() }];
    for standby in [r#"{"ha_enabled": true}"#, r#"{"is_self": false, "performance_standby": true}"#]
    {
        for request in &requests {
            let (port, _server) = serve(vec![(200, standby), (404, r#"{"errors": []}"#)]);
            let result = session(&adapter, port).call(request, LIMIT);
            assert!(
                matches!(&result, Err(Failure::NotDone(why)) if why.contains("true")),
                "{result:?}"
            );
        }
    }
}

#[test]
fn a_learner_gets_the_token_of_a_voter() {
    let (learner, server) = serve(vec![EXPIRED, (503, "rpc not supported for learner"), DONE]);
    let (voter, _server) = serve(vec![(200, r#"{"token": "voter.1"}"#)]);
    let mut session =
        etcd("me:hidden").session(&[learner, voter].map(place), 0).expect("a session");
    assert_eq!(session.call(&write(), LIMIT), Ok(Response::Done));
    assert!(server.join().expect("a server")[2].contains("voter.1"));
}

#[test]
fn keys_are_removed_although_the_first_node_does_not_list_them_yet() {
    let (behind, server) = serve(vec![(200, "[]"), (200, "[]"), (204, "")]);
    let (ahead, _server) = serve(vec![(200, r#"[{"Path": "p/own"}, {"Path": "p/other"}]"#)]);
    let nomad = Adapter::load("nomad").expect("the adapter").with_prefix("p/");
    let nodes = [behind, ahead].map(place);
    assert_eq!(nomad.remove_keys(&nodes, LIMIT, &|| false, &|key| key == "p/own"), Ok(1));
    assert!(server.join().expect("a server")[2].starts_with("DELETE /v1/var/p/own"));
}

#[test]
fn a_port_with_only_grpc_is_reported_with_the_option_for_another_one() {
    const EMPTY_SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let port = listener.local_addr().expect("bound").port();
    std::thread::spawn(move || {
        let (mut first, _) = listener.accept().expect("a call");
        asked(&mut first);
        first.write_all(&EMPTY_SETTINGS).expect("a frame");
        // Later requests of HTTP/1.1 get only a reset.
        for mut stream in listener.incoming().map_while(Result::ok) {
            let mut start = [0; 24];
            if stream.read(&mut start).is_ok_and(|len| start[..len].starts_with(b"PRI")) {
                stream.write_all(&EMPTY_SETTINGS).expect("a frame");
            }
        }
    });
    let result = session(&etcd(""), port).call(&write(), LIMIT);
    assert!(is_unknown(&result) && format!("{result:?}").contains("--client-port"), "{result:?}");
    let error = etcd("").members(&format!("http://127.0.0.1:{port}"), LIMIT).expect_err("a reset");
    assert!(error.message.contains("--client-port"), "{error}");
}

#[test]
fn only_openbao_prefers_its_own_variables() {
    let both = [("VAULT_TOKEN", "of-vault"), ("BAO_TOKEN", "of-bao")];
    for (adapter, set, token) in [
        ("vault:openbao", &both[..], Some("of-bao")),
        ("vault:openbao", &both[..1], Some("of-vault")),
        ("vault", &both[1..], None),
    ] {
        assert_eq!(connection(adapter, &[], set).expect(adapter).settings.get("token"), token);
    }
}

fn connection(adapter: &str, given: &[(&str, &str)], set: &[(&str, &str)]) -> Result<Connection> {
    let given = given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let variable = |name: &str| set.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
    Connection::new(&Adapter::load(adapter)?.inner, &Settings::of(given, "".as_ref())?, variable)
}

#[test]
fn a_login_that_the_adapter_would_ignore_is_rejected() {
    for (adapter, setting, is_used) in [
        ("rabbitmq", "user", false),
        ("consul", "user", false),
        ("consul", "token", true),
        ("etcd", "user", true),
        ("nats", "token", true),
    ] {
        let error = connection(adapter, &[(setting, "me:hidden")], &[]).err().map(|e| e.message);
        let refusal = format!("the adapter {adapter} cannot log in with a {setting}");
        assert_eq!(error, (!is_used).then_some(refusal));
    }
}

#[test]
fn a_driver_without_logins_and_tls_rejects_their_settings() {
    let logins = ["user", "password", "password_file", "token", "token_file"];
    for setting in logins.into_iter().chain(["cacert", "cert", "key", "tls", "skip_verify"]) {
        let error = connection("kafka", &[(setting, "true")], &[]).expect_err(setting);
        assert!(error.message.ends_with(&format!("cannot use `{setting}`")), "{error}");
    }
    connection("kafka", &[("tls", "false"), ("peer_port", "9093")], &[]).expect("they are used");
}

#[test]
fn the_scheme_of_an_address_decides_about_tls_unless_an_option_does() {
    let name = [("server_name", "nomad")];
    for (address, given, uses_tls) in
        [("http://a", &[][..], false), ("a:1", &[], true), ("http://a", &name, true)]
    {
        let set = [("NOMAD_ADDR", address), ("NOMAD_TLS_SERVER_NAME", "nomad")];
        assert_eq!(
            connection("nomad", given, &set).expect(address).uses_tls,
            uses_tls,
            "{address}"
        );
    }
}

#[test]
fn a_saved_login_is_used_only_on_request_and_is_named_in_a_refusal() {
    let home = tempfile::tempdir().expect("a directory");
    let write = |name, text| std::fs::write(home.path().join(name), text).expect("a file");
    std::fs::create_dir_all(home.path().join(".config/nats/context")).expect("a directory");
    write(".vault-token", "saved-token");
    write(".config/nats/context.txt", "shop\n");
    write(".config/nats/context/shop.json", r#"{"token": "saved-token", "user": "", "url": "x"}"#);
    let home = ("HOME", home.path().to_str().expect("text"));
    for adapter in ["vault", "nats"] {
        let unasked = connection(adapter, &[], &[home]).expect(adapter);
        assert_eq!(unasked.settings.get("token"), None);
        let refusal = crate::adapter::connect::Refusal::of_driver("login", String::new());
        assert!(unasked.explain("n1", &refusal).to_string().contains("--connect saved_login=true"));
        let asked = connection(adapter, &[("saved_login", "true")], &[home]).expect(adapter);
        assert_eq!(asked.settings.get("token"), Some("saved-token"));
    }
    let named = |name| connection("nats", &[], &[home, ("NATS_CONTEXT", name)]);
    assert_eq!(named("shop").expect("it exists").settings.get("token"), Some("saved-token"));
    assert!(named("other").expect_err("it does not").message.contains("other.json"));
    assert!(connection("etcd", &[("saved_login", "true")], &[home]).is_err());
}

#[test]
fn variables_can_switch_verification_off_and_name_a_port() {
    for (adapter, variable, skips) in [
        ("vault", ("VAULT_SKIP_VERIFY", "1"), true),
        ("nomad", ("NOMAD_SKIP_VERIFY", "false"), false),
        ("consul", ("CONSUL_HTTP_SSL_VERIFY", "false"), true),
        ("consul", ("CONSUL_HTTP_SSL_VERIFY", "true"), false),
    ] {
        let connection = connection(adapter, &[], &[variable]).expect(adapter);
        assert_eq!(connection.tls.disable_verification(), skips, "{variable:?}");
    }
    assert!(connection("nats", &[("skip_verify", "true")], &[]).is_err());
    for (address, port) in [("a:18500", Some(18_500)), ("https://[::1]:1/", Some(1)), ("a", None)] {
        let connection = connection("consul", &[], &[("CONSUL_HTTP_ADDR", address)]);
        assert_eq!(connection.expect(address).variable_port, port);
    }
}

#[test]
fn a_node_that_is_down_gets_no_request() {
    let (port, server) = serve(vec![DONE]);
    let adapter = etcd("me:hidden");
    let mut session = session(&adapter, port);
    adapter.set_down("n1", true);
    assert_eq!(session.call(&write(), LIMIT), Err(Failure::NotDone("n1 is down".into())));
    adapter.set_down("n1", false);
    assert_eq!(session.call(&write(), LIMIT), Ok(Response::Done));
    assert_eq!(server.join().expect("a server").len(), 1);
}
