//! Variants: calls made in another way, keys that are removed, and adapter names with variants.

use super::*;
use crate::owner::Scratch;
use std::io::Write;
use std::net::TcpListener;

const READ: &str = "  read:\n    promise: linearizable\n    post: /op\n    body: b\n    answers: \
    [{ when: status == 200, value: text }]\n";

/// The request that a read sends with a variant.
fn sent(variant: &str) -> String {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let port = listener.local_addr().expect("bound").port();
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a call");
        let asked = asked(&mut stream);
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nv").expect("an answer");
        asked
    });
    let text = own(READ) + &format!("variants: {{ v: {{ operations: {{ read: {variant} }} }} }}\n");
    let adapter = read(&text, &["v"]).expect("an adapter");
    let answer = session(&adapter, port).call(&Request::Read { key: "k".into() }, LIMIT);
    assert_eq!(answer, Ok(Response::Value(Some("v".into()))));
    server.join().expect("a server")
}

#[test]
fn a_variant_makes_a_call_in_another_way_and_removes_keys() {
    for variant in ["{ get: /stale }", "{ get: /stale, post: null }"] {
        let sent = sent(variant);
        assert!(sent.starts_with("GET /stale ") && !sent.contains("application/json"), "{sent}");
    }
    let sent_by_put = sent("{ put: /other }");
    assert!(sent_by_put.starts_with("PUT /other ") && sent_by_put.contains("application/json"));
    assert!(!sent("{ body: null }").contains("application/json"));
}

#[test]
fn what_only_a_variant_brings_about_is_reported_in_its_lines() {
    let base = own(READ);
    let first = base.lines().count() + 1;
    for (change, line, said) in [
        ("{ get: /a, post: /b }", 3, "operations.read: it needs exactly one of get, put, post"),
        ("{ post: null }", 2, "with the variant `v`: operations.read: it needs exactly one of"),
        ("{ answers: null }", 2, "with the variant `v`: operations.read needs `answers`"),
        ("{ promise: null }", 2, "with the variant `v`: operations.read needs `promise`"),
    ] {
        let text = format!("{base}variants:\n  v:\n    operations: {{ read: {change} }}\n");
        let error = read(&text, &[]).expect_err(change).to_string();
        let place = format!("a.yaml:{}:", first + line - 1);
        assert!(error.starts_with(&place) && error.contains(said), "{change}: {error}");
        assert_eq!(error.lines().count(), 1, "{change}: {error}");
    }
}

#[test]
fn a_file_may_be_named_with_variants_and_saved_in_any_encoding() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let text = own(READ)
        + "variants:\n  a: { about: one }\n  b: { operations: { read: { promise: \
                            stale } } }\n";
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    for (name, bytes) in [
        ("a.yaml", text.clone().into_bytes()),
        ("a.yml", format!("\u{feff}{text}").into_bytes()),
        ("a:b.yaml", utf16(&format!("\u{feff}{text}"))),
    ] {
        let path = directory.path().join(name).display().to_string();
        std::fs::write(&path, bytes).expect("a file");
        assert_eq!(
            Adapter::load(&path).expect(name).promises()[&Operation::Read],
            Promise::Linearizable
        );
        let what = format!("{path}:a:b");
        let adapter = Adapter::load(&what).expect(&what);
        assert_eq!(adapter.promises()[&Operation::Read], Promise::Stale);
        assert_eq!(adapter.name(), what);
        let error = Adapter::load(&format!("{path}:c")).expect_err("no such variant").to_string();
        assert!(error.contains("it has no variant `c`"), "{error}");
    }
    assert_eq!(in_full("etcd:v3.5"), "etcd:v3.5");
    assert_eq!(in_full("Cargo.toml:x"), "Cargo.toml:x", "a name is not the path of a file");
    let path = directory.path().canonicalize().expect("a directory").join("a.yml");
    let full = format!("{}:x", path.display());
    assert_eq!(in_full(&full.replace("/a.yml", "/./a.yml")), full);
    assert_eq!(of_scenario("./a.yml:x", &path.with_file_name("s.yaml")), full);
    assert_eq!(of_scenario("./b.yml:x", &path.with_file_name("s.yaml")), "./b.yml:x");
}

#[test]
fn an_answer_may_have_its_own_promise() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let port = listener.local_addr().expect("bound").port();
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a call");
        for answer in ["stale", "fresh", "other"] {
            asked(&mut stream);
            let head = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n";
            stream.write_all((head.to_owned() + answer).as_bytes()).expect("an answer");
        }
    });
    let answers = "[{ when: text == 'stale', promise: stale, value: text }, \
                   { when: text == 'fresh', value: text }]";
    let text = own(READ).replace("[{ when: status == 200, value: text }]", answers);
    let adapter = read(&text, &[]).expect("an adapter");
    let mut session = session(&adapter, port);
    for promise in [Some(Promise::Stale), None] {
        assert!(session.call(&Request::Read { key: "k".into() }, LIMIT).is_ok());
        assert_eq!(session.promise(), promise);
    }
    assert!(is_unknown(&session.call(&Request::Read { key: "k".into() }, LIMIT)));
    assert_eq!(session.promise(), None);
    server.join().expect("a server");
    let [one] = adapter.unmatched().try_into().expect("one kind of answer");
    let said = "read: 1 response with HTTP 200 matched no entry of `answers`: other";
    assert_eq!(one.to_string(), said);
}
