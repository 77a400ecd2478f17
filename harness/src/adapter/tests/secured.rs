//! TLS, headers and secrets, with certificates and servers created by the tests.

use super::*;
use crate::adapter::tls::provider;
use crate::owner::Scratch;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread::JoinHandle;

const TOKEN: &str = "s3cret-/-t0ken";

/// Creates the files of an authority, a node and a client: `ca.pem`, `node.pem`, `node.key` and so
/// on.
fn certificates(directory: &Path) {
    let key = || KeyPair::generate().expect("a key");
    let write = |name: &str, text: String| fs::write(directory.join(name), text).expect("a file");
    let mut authority = CertificateParams::new(Vec::new()).expect("names");
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let own = key();
    write("ca.pem", authority.self_signed(&own).expect("a certificate").pem());
    let issuer = Issuer::new(authority, own);
    for name in ["node", "client"] {
        let names = vec!["127.0.0.1".to_owned(), "localhost".to_owned()];
        let (params, key) = (CertificateParams::new(names).expect("names"), key());
        write(&format!("{name}.pem"), params.signed_by(&key, &issuer).expect("signed").pem());
        write(&format!("{name}.key"), key.serialize_pem());
    }
}

/// A node with TLS that sends one response per connection. Its thread returns the requests that it
/// received.
fn serve(directory: &Path, asks: bool, answers: Vec<String>) -> (u16, JoinHandle<Vec<String>>) {
    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer};
    let chain = vec![CertificateDer::from_pem_file(directory.join("node.pem")).expect("a file")];
    let key = PrivateKeyDer::from_pem_file(directory.join("node.key")).expect("a file");
    let builder = ServerConfig::builder_with_provider(provider());
    let builder = builder.with_safe_default_protocol_versions().expect("versions");
    let builder = if asks {
        let mut roots = RootCertStore::empty();
        let ca = CertificateDer::from_pem_file(directory.join("ca.pem")).expect("a file");
        roots.add(ca).expect("an authority");
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
        builder.with_client_cert_verifier(verifier.build().expect("a verifier"))
    } else {
        builder.with_no_client_auth()
    };
    let config = Arc::new(builder.with_single_cert(chain, key).expect("they fit"));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let port = listener.local_addr().expect("bound").port();
    let one = move |answer: String| {
        let (stream, _) = listener.accept().expect("a call");
        let connection = ServerConnection::new(Arc::clone(&config)).expect("a connection");
        let mut stream = StreamOwned::new(connection, stream);
        let mut first = [0_u8; 1];
        // A client that refuses the certificate sends no request.
        if stream.read_exact(&mut first).is_err() {
            return String::new();
        }
        // Closing with an unread body would reset the connection, and could lose the response.
        let request = asked(&mut first.as_slice().chain(&mut stream));
        let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", answer.len());
        stream.write_all((head + &answer).as_bytes()).expect("an answer");
        stream.flush().expect("an answer");
        request
    };
    (port, std::thread::spawn(move || answers.into_iter().map(one).collect()))
}

/// An adapter for HTTPS, in a directory with certificates.
fn adapter(directory: &Path, tls: &str) -> Result<Adapter> {
    let operations = WRITE.replace("    body:", "    headers: { X-Key: '{{ key }}' }\n    body:")
        + "  read:\n    promise: linearizable\n    get: /\n    answers: [{ value: text }]\n";
    let text = own(&operations).replace("http://", "https://")
        + &format!("tls: {{ {tls} }}\n")
        + "secrets: { token: { file: token } }\n"
        + "headers: { Authorization: 'Bearer {{ secret.token }}', X-Key: none, \
           X-User: \"{{ ('me:' ~ secret.token) | b64encode }}\" }\n\
           members: { get: /members, list: body, name: member.name, peer: member.peer, \
           client: member.client, id: member.id }\n";
    fs::write(directory.join("token"), format!("{TOKEN}\n")).expect("a file");
    let file = directory.join("a.yaml");
    fs::write(&file, text).expect("an adapter");
    Adapter::load(&file.display().to_string())
}

fn directory() -> Scratch {
    let directory = Scratch::new("rqunit").expect("a directory");
    certificates(directory.path());
    directory
}

#[test]
fn a_call_over_tls_has_the_headers_of_the_file_and_its_own() {
    let directory = directory();
    let (port, server) = serve(directory.path(), true, vec![String::new()]);
    let own = "ca: ca.pem, cert: client.pem, key: client.key";
    let adapter = adapter(directory.path(), own).expect("an adapter");
    assert_eq!(session(&adapter, port).call(&write(), LIMIT), Ok(Response::Done));
    let asked = server.join().expect("a server").concat().to_lowercase();
    for header in [&format!("authorization: bearer {TOKEN}"), "x-key: k", "content-length: 1"] {
        assert!(asked.contains(&format!("{header}\r\n")), "{header}: {asked}");
    }
    assert!(!asked.contains("x-key: none"), "{asked}");
}

#[test]
fn a_certificate_is_refused_before_anything_is_sent_unless_the_file_says_otherwise() {
    let directory = directory();
    let call = |tls: &str| {
        let (port, server) = serve(directory.path(), false, vec![String::new()]);
        let adapter = adapter(directory.path(), tls).expect("an adapter");
        let answer = session(&adapter, port).call(&write(), LIMIT);
        (answer, server.join().expect("a server").concat())
    };
    let (answer, asked) = call("");
    let why = "the certificate of the node was rejected";
    assert!(matches!(&answer, Err(Failure::NotDone(said)) if said.contains(why)), "{answer:?}");
    assert_eq!(asked, "");
    assert_eq!(call("insecure: true").0, Ok(Response::Done));
}

#[test]
fn files_that_do_not_fit_are_reported_before_anything_starts() {
    let directory = directory();
    for (tls, said) in [
        ("ca: nothing.pem", "tls.ca: "),
        ("ca: node.key", "has no certificate in PEM format"),
        ("cert: client.pem", "tls.cert: `cert` needs its `key`"),
        ("cert: client.pem, key: node.key", "node.key does not belong to client.pem"),
        ("cert: client.pem, key: client.pem", "has no private key in PEM format"),
    ] {
        let error = adapter(directory.path(), tls).expect_err(tls).to_string();
        assert!(error.contains("a.yaml:19:") && error.contains(said), "{tls}: {error}");
    }
}

#[test]
fn members_are_found_over_tls_and_asked_at_the_url_that_they_name() {
    let directory = directory();
    let (port, server) = serve(directory.path(), false, vec![String::new()]);
    let list = format!(
        r#"[{{"name":"a","id":7,"peer":"https://127.0.0.1:9","client":"https://localhost:{port}"}}]"#
    );
    let (first, found) = serve(directory.path(), false, vec![list]);
    let adapter = adapter(directory.path(), "ca: ca.pem").expect("an adapter");
    let members = adapter.members(&format!("https://127.0.0.1:{first}"), LIMIT).expect("members");
    assert!(found.join().expect("a server").concat().contains(TOKEN));
    let [member] = members.as_slice() else { panic!("one member: {members:?}") };
    assert_eq!((member.id.as_deref(), member.is_peer_tls), (Some("7"), true));
    let place = place_at(&member.url, &member.name, Some(member.peer)).expect("a place");
    let status = adapter.watch(&[place], 0).expect("a watch").status(LIMIT);
    assert!(status.expect("a status").leads);
    let asked = server.join().expect("a server").concat().to_lowercase();
    assert!(asked.contains(&format!("host: localhost:{port}")), "{asked}");
}

#[test]
fn a_secret_that_a_node_sends_back_is_shown_nowhere() {
    let directory = directory();
    let encoded = "bWU6czNjcmV0LS8tdDBrZW4=";
    let long = format!("{}{TOKEN}", "x".repeat(110));
    for answer in [TOKEN, encoded, &long] {
        let (port, server) =
            serve(directory.path(), false, vec![answer.to_owned(), answer.to_owned()]);
        let adapter = adapter(directory.path(), "insecure: true").expect("an adapter");
        let mut session = session(&adapter, port);
        let read = session.call(&Request::Read { key: "k".into() }, LIMIT);
        let why = "the response contains a secret, so it was not recorded";
        assert_eq!(read, Err(Failure::Unknown(why.into())));
        drop(session);
        let missing = adapter.members(&format!("https://127.0.0.1:{port}"), LIMIT);
        let said = missing.expect_err("did not name any members").to_string();
        assert!(said.contains("did not answer with JSON: HTTP 200"), "{said}");
        assert!(!said.contains("s3cr") && !said.contains(encoded), "{said}");
        assert!(!format!("{adapter:?}").contains("s3cr"), "not in debug output either");
        server.join().expect("a server");
    }
}

#[test]
fn logs_of_other_programs_lose_secrets_and_nothing_else() {
    let directory = directory();
    let adapter = adapter(directory.path(), "").expect("an adapter");
    let nodes = directory.path().join("nodes");
    fs::create_dir(&nodes).expect("a directory");
    // One secret crosses the border of two blocks that are searched.
    let border = "x".repeat((1 << 20) - 5);
    let text = |token: &str| format!("{border}{token}\nand {token}{token}, in short s3cret\n");
    let log = nodes.join("n1.log");
    fs::write(&log, text(TOKEN)).expect("a log");
    adapter.erase_secrets(directory.path()).expect("they can be overwritten");
    assert_eq!(fs::read_to_string(&log).expect("a log"), text(&"*".repeat(TOKEN.len())));
}
