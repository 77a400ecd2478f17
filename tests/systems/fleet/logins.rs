//! Servers that ask for a login, and fleets that share a server.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine as _};
use nkeys::KeyPair;
use raftq_testkit::fleet::{Fleet, SERVER};
use raftq_testkit::network::{Ending, NOTHING, Raftq};
use serde_json::{Value, json};

fn attach(fleet: &Fleet, login: &[&str]) -> Ending {
    fleet
        .control(&fleet.cluster(7000), NOTHING, &[&["--json", "--for=100ms"], login].concat())
        .end()
}

/// Agents and a controller work with `login`, and a controller with `wrong` prints `refusal`.
fn must_need(fleet: Fleet, settings: &str, login: &[&str], wrong: &[&str], refusal: &str) {
    let fleet = fleet.with_servers(1, settings).with_agents(login);
    let ended = attach(&fleet, login);
    ended.must_be_clean(0);
    for said in [ended.stderr, fleet.hosts[0].log()] {
        assert_eq!(said.contains("needs no login"), settings.is_empty(), "{said}");
    }
    let refused = attach(&fleet, wrong);
    assert!(refused.code == 5 && refused.stderr.contains(refusal), "{refused}");
}

#[test]
fn a_fleet_has_its_own_prefix() {
    must_need(Fleet::bare(1), "", &["--fleet-prefix=blue"], &[], "no agent is connected");
}

#[test]
fn a_server_may_ask_for_an_nkey() {
    let fleet = Fleet::bare(1);
    let (public, seed) = raftq_bus::new_key().expect("a key");
    let file = fleet.write("user.nk", &format!("\u{feff}{seed}\r\n{public}\r\n"));
    let settings = format!("authorization {{ users: [{{ nkey: {public} }}] }}");
    must_need(fleet, &settings, &["--fleet-nkey", &file], &[], "authorization violation");
}

#[test]
fn a_password_or_a_token_may_be_in_a_file() {
    for (settings, text) in
        [("user: me, password: \"a:b c\"", "me\r\na:b c\r\n"), ("token: t", "t\n")]
    {
        let fleet = Fleet::bare(1);
        let (file, settings) =
            (fleet.write("login", text), format!("authorization {{ {settings} }}"));
        must_need(fleet, &settings, &["--fleet-login", &file], &[], "authorization violation");
    }
}

#[test]
fn an_account_may_demand_the_size_of_the_bucket() {
    let account = "{ jetstream: { max_bytes_required: true }, users: [{ user: me, password: a }] }";
    let fleet = Fleet::bare(1);
    let login = ["--fleet-login", &fleet.write("login", "me\na")];
    let settings = format!("accounts {{ A: {account} }}");
    must_need(fleet, &settings, &login, &[], "authorization violation");
}

#[test]
fn a_password_in_the_url_is_used_and_not_shown() {
    let fleet = Fleet::bare(1).with_servers(1, "authorization { user: me, password: \"se@cret\" }");
    let url = format!("--fleet=nats://me:se%40cret@{SERVER}:4222");
    let outside = Some(fleet.net.outside());
    let said =
        Raftq::start_with(&fleet.cluster(7000), Vec::new(), outside, NOTHING, &[&url]).end().stderr;
    assert!(said.contains("no agent is connected") && !said.contains("cret"), "{said}");
}

/// What `issuer` certifies about `subject`, as `nsc` would write it.
fn jwt(issuer: &KeyPair, subject: &KeyPair, mut nats: Value) -> String {
    nats["version"] = 2.into();
    let claims = json!({ "iss": issuer.public_key(), "sub": subject.public_key(), "nats": nats });
    let parts = [json!({ "typ": "JWT", "alg": "ed25519-nkey" }), claims];
    let signed = parts.map(|part| BASE64.encode(part.to_string())).join(".");
    format!("{signed}.{}", BASE64.encode(issuer.sign(signed.as_bytes()).expect("it has a seed")))
}

#[test]
fn a_server_may_ask_for_credentials() {
    let fleet = Fleet::bare(1);
    let (operator, user) = (KeyPair::new_operator(), KeyPair::new_user());
    let (system, account) = (KeyPair::new_account(), KeyPair::new_account());
    let entry = |account: &KeyPair, disk: i32| {
        let limits =
            json!({ "subs": -1, "data": -1, "payload": -1, "conn": -1, "disk_storage": disk });
        let claims = json!({ "type": "account", "limits": limits });
        format!("{}: {}", account.public_key(), jwt(&operator, account, claims))
    };
    let settings = format!(
        "operator: {}\nsystem_account: {}\nresolver: MEMORY\nresolver_preload {{\n{}\n{}\n}}",
        jwt(&operator, &operator, json!({ "type": "operator" })),
        system.public_key(),
        entry(&system, 0),
        entry(&account, -1),
    );
    let block = |what, text| format!("-----BEGIN {what}-----\r\n{text}\r\n------END {what}------");
    let claims = json!({ "type": "user", "subs": -1, "data": -1, "payload": -1 });
    let blocks = [
        block("NATS USER JWT", jwt(&account, &user, claims)),
        block("USER NKEY SEED", user.seed().expect("a seed")),
    ];
    let file = fleet.write("user.creds", &blocks.join("\r\n\r\n"));
    must_need(fleet, &settings, &["--fleet-creds", &file], &[], "authorization violation");
}

/// The files with the certificate and the key of the server, and of a client.
fn certificates(fleet: &Fleet) -> [(String, String); 2] {
    [SERVER, "client"].map(|name| {
        let made = rcgen::generate_simple_self_signed([name.to_owned()]).expect("a certificate");
        let key = fleet.write(&format!("{name}.key"), &made.signing_key.serialize_pem());
        (fleet.write(name, &made.cert.pem()), key)
    })
}

#[test]
fn tls_is_no_login_unless_the_server_demands_a_certificate() {
    let fleet = Fleet::bare(1);
    let [(server, server_key), (client, key)] = certificates(&fleet);
    let settings = format!("tls {{ cert_file: {server:?}, key_file: {server_key:?} }}");
    let fleet = fleet.with_servers(1, &settings).with_agents(&["--fleet-ca", &server]);
    let ended =
        attach(&fleet, &["--fleet-ca", &server, "--fleet-cert", &client, "--fleet-key", &key]);
    for said in [ended.stderr, fleet.hosts[0].log()] {
        assert!(said.contains("server needs no login"), "{said}");
    }
}

#[test]
fn both_ends_of_tls_are_verified() {
    let fleet = Fleet::bare(1);
    let [(server, server_key), (client, key)] = certificates(&fleet);
    let files = format!("cert_file: {server:?}, key_file: {server_key:?}, ca_file: {client:?}");
    let login = |ca| ["--fleet-ca", ca, "--fleet-cert", &client, "--fleet-key", &key];
    let settings = format!("tls {{ {files}, verify: true }}");
    must_need(fleet, &settings, &login(&server), &login(&client), "invalid peer certificate");
}
