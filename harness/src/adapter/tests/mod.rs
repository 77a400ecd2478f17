//! Tests of adapter files, of the errors reported for invalid ones, and of the meaning of
//! responses.

mod admin;
mod calls;
mod files;
mod http;
mod logins;
mod paths;
mod programs;
mod reshaping;
mod secured;
mod shapes;
mod variants;

use super::*;
use crate::system::{Request, Response};
use std::io::Read;
use std::net::Ipv4Addr;

/// A time limit that is long enough for every response in these tests.
const LIMIT: Duration = Duration::from_secs(10);

fn read(text: &str, variants: &[&str]) -> Result<Adapter> {
    Adapter::read(text, Path::new("a.yaml"), "a", variants)
}

/// An adapter with these operations for a node that uses HTTP.
fn own(operations: &str) -> String {
    format!(
        "about: a test\nnode: {{ program: sh, ports: {{ peer: 1, client: 2 }} }}\n\
         base: 'http://{{{{ node.address }}}}:{{{{ node.ports.client }}}}'\n\
         status: {{ get: /, leads: 'true' }}\noperations:\n{operations}"
    )
}

const WRITE: &str = "  write:\n    promise: linearizable\n    put: '/{{ key | percent }}'\n    \
    body: '{{ value }}'\n    answers:\n      - { when: status == 200, is: done }\n      \
    - { when: status == 409, is: refused }\n      - { when: status == 421, is: not done }\n";

fn session(adapter: &Adapter, port: u16) -> Box<dyn Session> {
    let place = NodePlace {
        name: "n1".into(),
        address: Ipv4Addr::LOCALHOST.into(),
        ports: BTreeMap::from([("peer".into(), 1), ("client".into(), port)]),
        data: PathBuf::new(),
        netns: None,
        url: None,
    };
    adapter.session(&[place], 0).expect("a session")
}

/// Reads a whole request: its head and its body, which may arrive in several parts.
pub(super) fn asked(stream: &mut impl Read) -> String {
    let (mut asked, mut byte, mut rest) = (String::new(), [0], None);
    while rest != Some(0) {
        stream.read_exact(&mut byte).expect("a request");
        asked.push(byte[0].into());
        rest = rest.map(|rest: usize| rest - 1);
        if rest.is_none() && asked.ends_with("\r\n\r\n") {
            let head = asked.to_lowercase();
            let length = head.split("content-length: ").nth(1).and_then(|rest| rest.lines().next());
            rest = Some(length.map_or(0, |length| length.parse().expect("a length")));
        }
    }
    asked
}

fn write() -> Request {
    Request::Write { key: "k".into(), value: "v".into() }
}

fn is_unknown(answer: &Result<Response, Failure>) -> bool {
    matches!(answer, Err(Failure::Unknown(_)))
}

fn is_not_done(answer: &Result<Response, Failure>) -> bool {
    matches!(answer, Err(Failure::NotDone(_)))
}

/// Dropping it is not enough: a child of another test has a copy of the socket until its `exec`.
fn stop_listening(listener: std::net::TcpListener) {
    let socket = std::net::TcpStream::from(std::os::fd::OwnedFd::from(listener));
    socket.shutdown(std::net::Shutdown::Both).expect("it listens");
}
