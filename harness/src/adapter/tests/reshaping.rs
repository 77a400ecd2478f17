//! Requests that are more than one exchange of HTTP, and responses that need reshaping.

use super::*;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::thread::JoinHandle;

/// Serves one request on each of as many connections as there are responses: a status line with
/// headers, and a body. `PORT` in them is its own. Its thread returns the request lines.
fn serve(responses: &[(&str, &str)]) -> (u16, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let port = listener.local_addr().expect("bound").port();
    let whole = |(head, body): &(&str, &str)| {
        let (head, len) = (head.replace("PORT", &port.to_string()), body.len());
        format!("HTTP/1.1 {head}\r\nConnection: close\r\nContent-Length: {len}\r\n\r\n{body}")
    };
    let responses: Vec<String> = responses.iter().map(whole).collect();
    let respond = move |response: String| {
        let mut stream = listener.accept().expect("a request").0;
        let request = asked(&mut stream);
        stream.write_all(response.as_bytes()).expect("a response");
        let (line, _) = request.split_once(" HTTP/").expect("a request line");
        format!("{line} {}", request.rsplit('\n').next().unwrap_or_default())
    };
    (port, std::thread::spawn(move || responses.into_iter().map(respond).collect()))
}

fn call(
    adapter: &str,
    request: &Request,
    responses: &[(&str, &str)],
) -> (Result<Response, Failure>, Vec<String>) {
    let (port, server) = serve(responses);
    let result = session(&read(adapter, &[]).expect("an adapter"), port).call(request, LIMIT);
    (result, server.join().expect("a server"))
}

#[test]
fn a_redirect_is_followed_with_the_same_request_but_only_to_a_node() {
    let adapter = own(WRITE) + "follow_redirects: true\n";
    let moved = ("307 Moved\r\nLocation: http://127.0.0.1:PORT/leader?k", "");
    let (result, requests) = call(&adapter, &write(), &[moved, ("200 OK", "")]);
    assert_eq!(
        (result, requests),
        (Ok(Response::Done), vec!["PUT /k v".into(), "PUT /leader?k v".into()])
    );
    let by_name = ("307 Moved\r\nLocation: http://n1.shop.invalid:PORT/leader", "");
    assert_eq!(call(&adapter, &write(), &[by_name, ("200 OK", "")]).0, Ok(Response::Done));
    let stranger = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let elsewhere =
        format!("307 Moved\r\nLocation: http://{}/", stranger.local_addr().expect("bound"));
    for (adapter, response) in [
        (&adapter, (elsewhere.as_str(), "")),
        (&adapter, ("307 Moved\r\nLocation: http://n2.shop.invalid:PORT/", "")),
        (&adapter, ("303 See Other\r\nLocation: /result", "")),
        (&own(WRITE), moved),
    ] {
        let (result, _) = call(adapter, &write(), &[response]);
        assert!(
            matches!(&result, Err(Failure::Unknown(why)) if why.starts_with("HTTP 30")),
            "{result:?}"
        );
    }
    assert!(is_unknown(&call(&adapter, &write(), &[moved; 4]).0));
    stranger.set_nonblocking(true).expect("a socket");
    assert!(stranger.accept().is_err());
}

#[test]
fn a_compare_and_set_by_version_reads_first() {
    let adapter = own("  cas:
    promise: linearizable
    first:
      get: /{{ key }}
      answers: [{ when: body.value == from, is: done }, { when: status == 200, is: refused }]
    put: /{{ key }}?version={{ first.body.version }}
    body: '{{ to }}'
    answers: [{ when: status == 200, is: done }]
");
    let cas = Request::Cas { key: "k".into(), from: "a".into(), to: "b".into() };
    let same = ("200 OK", r#"{"value": "a", "version": 7}"#);
    let (result, requests) = call(&adapter, &cas, &[same, ("200 OK", "")]);
    assert_eq!((result, &*requests[1]), (Ok(Response::Done), "PUT /k?version=7 b"));
    assert_eq!(call(&adapter, &cas, &[("200 OK", r#"{"value": "x"}"#)]).0, Ok(Response::Refused));
    assert!(is_not_done(&call(&adapter, &cas, &[("500 Broken", "")]).0));
    assert!(is_unknown(&call(&adapter, &cas, &[same, ("500 Broken", "")]).0));
}

#[test]
fn the_items_of_a_listing_are_reshaped() {
    let adapter = own("  list:
    promise: linearizable
    get: /
    answers: [{ listing: body, item: { key: prefix ~ item.Name, value: item.Data | b64decode } }]
");
    let list = Request::List { prefix: "set/".into() };
    let (result, _) = call(&adapter, &list, &[("200 OK", r#"[{"Name": "a", "Data": "dg=="}]"#)]);
    assert_eq!(result, Ok(Response::Listing(vec![("set/a".into(), "v".into())])));
    assert!(is_unknown(&call(&adapter, &list, &[("200 OK", r#"{"Name": "a"}"#)]).0));
}

#[test]
fn a_line_is_unknown_once_it_was_sent() {
    let adapter = own("  write: { promise: linearizable, send: 'SET {{ key }} {{ value }}', \
                       answers: [{ when: text == '+OK', is: done }] }\n");
    let adapter = read(&adapter, &[]).expect("an adapter");
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let mut session = session(&adapter, listener.local_addr().expect("bound").port());
    let server = std::thread::spawn(move || {
        for response in ["+OK\r\n", "+O"] {
            let (mut stream, mut line) = (listener.accept().expect("a request").0, String::new());
            BufReader::new(&stream).read_line(&mut line).expect("a line");
            assert_eq!(line, "SET k v\n");
            stream.write_all(response.as_bytes()).expect("a response");
        }
        stop_listening(listener);
    });
    assert_eq!(session.call(&write(), LIMIT), Ok(Response::Done));
    assert!(is_unknown(&session.call(&write(), LIMIT)));
    server.join().expect("a server");
    assert!(is_not_done(&session.call(&write(), LIMIT)));
}

#[test]
fn mistakes_in_steps_have_their_position() {
    let steps = "steps:\n  - { name: a, get: /, answers: [{ is: done }], keep: { token: body.t } \
                 }\n  - { name: b, get: /, body: '{{ kept.tokn }}' }\n";
    let error = read(&(own(WRITE) + steps), &[]).expect_err("two mistakes").to_string();
    let lines: Vec<&str> = error.lines().collect();
    assert!(lines[0].starts_with("a.yaml:16:5: steps.2 needs `answers`"), "{error}");
    assert!(lines[1].ends_with("no step keeps `tokn`; did you mean `token`?"), "{error}");
}

#[test]
#[ignore = "needs curl; make test runs it"]
fn a_release_is_used_only_with_its_checksum() {
    use sha2::Digest as _;
    let binary = "\x7fELF and the rest";
    let sum = sha2::Sha256::digest(binary).iter().map(|it| format!("{it:02x}")).collect::<Vec<_>>();
    for (sum, is_right) in [(sum.concat(), true), ("0".repeat(64), false)] {
        let (port, server) = serve(&[("200 OK", binary)]);
        let url = format!(
            "pkg:generic/kv@1?download_url=http://127.0.0.1:{port}/kv&checksum=sha256:{sum}"
        );
        let directory = tempfile::tempdir().expect("a directory");
        let package = package::Package::parse(&url).expect("a package");
        let unpacked = package.unpack(&find::Origin::CompiledIn("kv"), directory.path(), "bin/kv");
        assert_eq!(server.join().expect("a server"), ["GET /kv "]);
        let found = std::fs::read_to_string(directory.path().join("root/bin/kv")).ok();
        assert_eq!(found.as_deref(), is_right.then_some(binary), "{unpacked:?}");
    }
}

#[test]
fn a_program_is_also_found_relative_to_its_adapter() {
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("only-here"), "").expect("a file");
    let text = own(WRITE).replace("program: sh", "program: ./only-here");
    let adapter = Adapter::read(&text, &directory.path().join("a.yaml"), "a", &[]);
    let found = adapter.expect("an adapter").get(|_| ()).expect("its program");
    assert_eq!(found, directory.path().join("only-here"));
}
