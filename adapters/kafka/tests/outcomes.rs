//! What the driver makes of responses that a real controller gives only by chance.

use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

/// No error, and two APIs: `CreateAcls` in version 1, and `IncrementalAlterConfigs` in version 0.
const VERSIONS: &[u8] = &[0, 0, 0, 0, 0, 2, 0, 30, 0, 1, 0, 1, 0, 44, 0, 0, 0, 0];

/// A response to the first: one ACL was created.
const INDEXED: &[u8] = &[0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0xff, 0xff];

const NOT_CONTROLLER: u8 = 41;

/// A response to the second, with an error code for each resource.
fn altered(codes: &[u8]) -> Vec<u8> {
    let results = codes.iter().flat_map(|code| [0, *code, 0xff, 0xff, 16, 0, 0]);
    [0, 0, 0, 0, 0, 0, 0, codes.len() as u8].into_iter().chain(results).collect()
}

/// Reads a request, and returns its correlation ID.
fn receive(stream: &mut TcpStream) -> Vec<u8> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).expect("a length");
    let mut request = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut request).expect("a request");
    request[4..8].to_vec()
}

fn respond(stream: &mut TcpStream, body: &[u8]) {
    let length = (body.len() as u32 + 4).to_be_bytes();
    let frame = [&length[..], &receive(stream), body].concat();
    stream.write_all(&frame).expect("the driver reads");
}

/// The driver's line for one write at this server. It must not connect a second time.
fn write(serve: impl FnOnce(TcpStream)) -> Value {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("its address").port();
    let ports = json!({ "peer": port, "client": port });
    let node =
        json!({ "name": "n1", "index": 1, "address": "127.0.0.1", "ports": ports, "data": "" });
    let hello = json!({ "node": node, "nodes": [] });
    let call = json!({ "id": 1, "op": "write", "key": "k", "value": "v", "limit_ms": 60_000 });
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftq-kafka"));
    let mut driver =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    writeln!(driver.stdin.take().expect("its input"), "{hello}\n{call}").expect("it reads");
    serve(listener.accept().expect("it connects").0);
    let output = String::from_utf8(driver.wait_with_output().expect("it ends").stdout);
    listener.set_nonblocking(true).expect("a socket");
    assert!(listener.accept().is_err(), "it has tried again");
    serde_json::from_str(output.expect("text").lines().nth(1).expect("a line")).expect("JSON")
}

#[test]
fn a_listener_with_sasl_is_named_and_gets_no_request() {
    let line = write(|mut stream| {
        // It offers `SaslHandshake` in version 1, and takes the mechanism.
        respond(&mut stream, &[0, 0, 0, 0, 0, 1, 0, 17, 0, 1, 0, 1]);
        respond(&mut stream, &[0, 0, 0, 0, 0, 0]);
        assert_eq!(stream.read(&mut [0]).expect("its end"), 0);
    });
    assert!(line["is"] == "not done" && line["why"].to_string().contains("SASL"), "{line}");
}

#[test]
fn a_write_is_unknown_unless_it_is_confirmed() {
    for (codes, outcome) in [(&[0][..], "done"), (&[NOT_CONTROLLER], "unknown"), (&[], "unknown")] {
        let line = write(|mut stream| {
            respond(&mut stream, VERSIONS);
            respond(&mut stream, INDEXED);
            respond(&mut stream, &altered(codes));
            assert_eq!(stream.read(&mut [0]).expect("its end"), 0, "it has sent more");
        });
        assert_eq!(line["is"], outcome, "{codes:?}: {line}");
    }
}

#[test]
fn a_write_without_a_response_is_unknown() {
    let line = write(|mut stream| {
        respond(&mut stream, VERSIONS);
        respond(&mut stream, INDEXED);
        receive(&mut stream);
    });
    assert_eq!([&line["is"], &line["why"]], ["unknown", "the connection was closed"]);
}

#[test]
fn no_write_is_sent_to_a_listener_with_tls() {
    let line = write(|mut stream| {
        receive(&mut stream);
        stream.write_all(&[21, 3, 3, 0, 2, 2, 80]).expect("an alert");
    });
    assert_eq!(line["is"], "not done");
    assert!(line["why"].to_string().contains("PLAINTEXT"), "{line}");
}
