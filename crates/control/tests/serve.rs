//! The thread that accepts clients: slow, silent or invalid clients delay neither others nor the
//! end of raftq.

use raftq_common::clock::wait_for;
use raftq_control::api::Command;
use raftq_control::api::serve::{PLACES, Server};
use raftq_kernel::control_socket::http::Response;
use raftq_kernel::control_socket::listener::{ControlListener, Listen};
use serde_json::json;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The time limit when no client has to wait for another.
const SOON: Duration = Duration::from_secs(3);

const STEP: Duration = Duration::from_millis(1);

fn address(text: &str) -> Listen {
    text.parse::<SocketAddr>().expect("an address").into()
}

fn start() -> (Server, SocketAddr) {
    let door = ControlListener::loopback(address("127.0.0.1:0")).expect("a free port");
    let ControlListener::Loopback(_, listen) = &door else { panic!("it is a loopback") };
    let at = listen.at;
    (Server::start(vec![door]).expect("a thread"), at)
}

fn dial(at: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect_timeout(&at, SOON).expect("it listens");
    stream.set_read_timeout(Some(Duration::from_secs(8))).expect("a timeout");
    stream
}

fn say(at: SocketAddr, text: &str) -> TcpStream {
    let mut stream = dial(at);
    stream.write_all(text.as_bytes()).expect("it is sent");
    stream
}

fn get(at: SocketAddr, path: &str) -> TcpStream {
    say(at, &format!("GET {path} HTTP/1.1\r\nHost: {at}\r\n\r\n"))
}

/// Reads the whole response, which starts with the status code.
fn read(mut stream: &TcpStream) -> String {
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap_or_else(|e| panic!("{e} behind {text:?}"));
    text
}

fn status(answer: &str) -> u16 {
    let code = answer.split(' ').nth(1).and_then(|code| code.parse().ok());
    code.unwrap_or_else(|| panic!("no response: {answer:?}"))
}

/// Does the main thread's part: answers each call by its command.
fn answer_all(server: &Server) -> usize {
    server.calls.open();
    let mut n = 0;
    while let Some(call) = server.calls.take() {
        assert_eq!(call.command, Command::Status);
        server.answer(call.id, Response::json(200, &json!({ "id": call.id })));
        n += 1;
    }
    n
}

/// Answers calls until their number is `wanted`.
fn answer(server: &Server, wanted: usize) {
    let start = raftq_common::clock::now_ns();
    let mut n = 0;
    while n < wanted {
        n += answer_all(server);
        let took = raftq_common::clock::now_ns().saturating_sub(start);
        assert!(took.0 < SOON.as_nanos() as u64, "{n} of {wanted} calls came");
        raftq_kernel::poll::pause(raftq_common::time::Nanos::from_millis(1));
    }
}

fn is_quick(what: impl FnOnce()) {
    let start = raftq_common::clock::now_ns();
    what();
    let took = raftq_common::clock::now_ns().saturating_sub(start);
    assert!(took.0 < SOON.as_nanos() as u64, "it took {took:?}");
}

#[test]
fn silent_slow_or_wrong_clients_delay_no_other() {
    let (server, at) = start();
    // More connections than there are places.
    let mut stuck: Vec<TcpStream> = (0..PLACES * 2).map(|_| dial(at)).collect();
    stuck.extend((0..PLACES).map(|_| say(at, "POST /v1/rules/a HTTP/1.1\r\nContent-Le")));
    let half = format!("PUT /v1/rules HTTP/1.1\r\nHost: {at}\r\nContent-Length: 100\r\n\r\nrul");
    stuck.extend((0..PLACES).map(|_| say(at, &half)));
    is_quick(|| {
        for text in ["\u{0}\u{1}\u{2}\r\n\r\n", "HELO there\r\n\r\n", "GET\r\n\r\n"] {
            assert_eq!(status(&read(&say(at, text))), 400, "{text:?}");
        }
        let asks = get(at, "/v1/status");
        answer(&server, 1);
        let answers = read(&asks);
        assert_eq!(status(&answers), 200, "{answers}");
        assert!(answers.contains("\"id\""), "{answers}");
        let itself = read(&get(at, "/v1/openapi.yaml"));
        assert!(itself.contains("openapi: 3.1"), "it needs nobody else");
    });
    is_quick(|| drop(server));
    drop(stuck);
}

#[test]
fn many_at_once_get_each_their_own_answer() {
    let (server, at) = start();
    let asking: Vec<TcpStream> = (0..PLACES).map(|_| get(at, "/v1/status")).collect();
    answer(&server, PLACES);
    let mut answers: Vec<String> = asking.iter().map(read).collect();
    assert!(answers.iter().all(|answer| status(answer) == 200), "{answers:?}");
    answers.sort();
    answers.dedup();
    assert_eq!(answers.len(), PLACES, "each its own");
}

#[test]
fn a_client_beyond_the_limit_is_refused_at_once() {
    let (server, at) = start();
    let waiting: Vec<TcpStream> = (0..PLACES).map(|_| get(at, "/v1/status")).collect();
    // A client whose request is not read yet would lose its place to the next one.
    let mut calls = Vec::new();
    let all_wait = wait_for("all calls", SOON, STEP, || {
        server.calls.open();
        calls.extend(std::iter::from_fn(|| server.calls.take()));
        (calls.len() == PLACES).then_some(())
    });
    all_wait.expect("they come");
    is_quick(|| assert_eq!(status(&read(&get(at, "/v1/status"))), 503));
    // Clients that are gone are answered without effect, and their places become free.
    drop(waiting);
    is_quick(|| {
        for one in &calls {
            assert_eq!(one.command, Command::Status);
            server.answer(one.id, Response::json(200, &json!({})));
        }
        // The server may accept a client before it has looked at these answers.
        let is_free = || (status(&read(&get(at, "/v1/openapi.yaml"))) == 200).then_some(());
        wait_for("a free place", SOON, STEP, is_free).expect("there is one");
        let asks = get(at, "/v1/status");
        answer(&server, 1);
        assert_eq!(status(&read(&asks)), 200);
    });
}

#[test]
fn a_waiting_client_gets_an_answer_when_raftq_ends_or_is_late() {
    let (server, at) = start();
    let late = get(at, "/v1/status");
    let never = dial(at);
    let answer = read(&late);
    assert_eq!(status(&answer), 504, "{answer}");
    assert!(answer.contains("may still take effect"), "{answer}");
    let answer = read(&never);
    assert_eq!(status(&answer), 408, "{answer}");
    // The late call is taken out, so that the wait below is for the next one.
    assert_eq!(answer_all(&server), 1);
    let waits = get(at, "/v1/status");
    // Wait until the call has been passed to the main thread.
    while !server.calls.may_have() {
        raftq_kernel::poll::pause(raftq_common::time::Nanos::from_millis(1));
    }
    is_quick(|| drop(server));
    let answer = read(&waits);
    assert_eq!(status(&answer), 503, "{answer}");
    assert!(TcpStream::connect_timeout(&at, SOON).is_err(), "nobody listens any more");
}

#[test]
fn a_refused_body_is_answered_although_it_is_still_being_sent() {
    let (_server, at) = start();
    let head = format!("PUT /v1/rules HTTP/1.1\r\nHost: {at}\r\nContent-Length: 9999999\r\n\r\n");
    let mut stream = say(at, &head);
    // The request is refused because of its header; the body that is still being sent must not
    // destroy the response.
    for _ in 0..64 {
        if stream.write_all(&[b'#'; 1 << 14]).is_err() {
            break;
        }
    }
    assert_eq!(status(&read(&stream)), 413);
}

#[test]
fn no_address_but_the_loopback_is_listened_at() {
    for address in ["0.0.0.0:0", "192.0.2.1:80", "[::]:0"] {
        let error = ControlListener::loopback(self::address(address)).expect_err(address);
        assert!(error.message.contains("not a loopback address"), "{error}");
        assert!(error.hint.contains("127.0.0.1:"), "{error}");
    }
    let (_server, at) = start();
    let taken = ControlListener::loopback(at.into()).expect_err("another program listens there");
    assert!(taken.hint.contains("another port"), "{taken}");
}
