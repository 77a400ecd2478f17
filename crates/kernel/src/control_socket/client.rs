//! The client side of a control socket: connects, sends one request and reads the response, within
//! a time limit.

use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, UnixAddr, connect, setsockopt, socket, sockopt,
};
use nix::sys::time::TimeVal;
use raftq_common::clock;
use raftq_core::time::Nanos;
use std::fmt::Write as _;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// The most bytes of a response.
const ANSWER_MAX: u64 = 64 << 20;

/// A request.
#[derive(Clone, Copy, Debug)]
pub struct Question<'a> {
    /// The method.
    pub method: &'a str,
    /// Path and query, encoded.
    pub target: &'a str,
    /// The content type and the body.
    pub body: Option<(&'a str, &'a [u8])>,
}

/// Sends a request to a socket; returns the status code and the body. The error is of kind
/// `TimedOut` if that took longer than `limit`, and `ConnectionRefused` or `NotFound` if no process
/// listens.
pub fn ask(path: &Path, question: &Question<'_>, limit: Nanos) -> io::Result<(u16, Vec<u8>)> {
    let until = clock::now_ns() + limit;
    let mut stream = dial(path, limit).map_err(timed_out)?;
    let (kind, body) = question.body.unwrap_or_default();
    let mut head = format!(
        "{} {} HTTP/1.1\r\nHost: raftq\r\nConnection: close\r\n",
        question.method, question.target
    );
    if question.body.is_some() {
        let _ = write!(head, "Content-Type: {kind}\r\nContent-Length: {}\r\n", body.len());
    }
    head += "\r\n";
    // A server that refuses a request may stop reading it, but its response can still be read.
    let sent = [head.as_bytes(), body].iter().try_for_each(|part| send(&mut stream, part, until));
    match (read(&mut stream, until), sent) {
        (Ok(answer), Ok(())) => parse(&answer),
        (Ok(answer), Err(e)) => parse(&answer).map_err(|_| e),
        (Err(e), _) => Err(e),
    }
}

/// Connects. If the socket's backlog is full, `connect` waits; the send timeout limits that.
fn dial(path: &Path, limit: Nanos) -> io::Result<UnixStream> {
    let fd = socket(AddressFamily::Unix, SockType::Stream, SockFlag::SOCK_CLOEXEC, None)?;
    let time = TimeVal::new(
        i64::try_from(limit.0 / 1_000_000_000).unwrap_or(i64::MAX),
        i64::try_from(limit.0 % 1_000_000_000 / 1_000).unwrap_or(0),
    );
    setsockopt(&fd, sockopt::SendTimeout, &time)?;
    connect(fd.as_raw_fd(), &UnixAddr::new(path)?)?;
    Ok(UnixStream::from(fd))
}

fn send(stream: &mut UnixStream, mut bytes: &[u8], until: Nanos) -> io::Result<()> {
    while !bytes.is_empty() {
        stream.set_write_timeout(Some(left(until)?))?;
        let n = stream.write(bytes).map_err(timed_out)?;
        bytes = &bytes[n..];
    }
    Ok(())
}

fn read(stream: &mut UnixStream, until: Nanos) -> io::Result<Vec<u8>> {
    let mut answer = Vec::new();
    let mut part = [0; 16 << 10];
    loop {
        stream.set_read_timeout(Some(left(until)?))?;
        match stream.read(&mut part) {
            Ok(0) => return Ok(answer),
            Ok(n) => answer.extend(&part[..n]),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            // The server closed the socket with unread bytes. `parse` detects an incomplete
            // response.
            Err(e) if e.kind() == io::ErrorKind::ConnectionReset => return Ok(answer),
            Err(e) => return Err(timed_out(e)),
        }
        if answer.len() as u64 > ANSWER_MAX {
            return Err(io::Error::other("the response does not end"));
        }
    }
}

fn parse(answer: &[u8]) -> io::Result<(u16, Vec<u8>)> {
    let broken = || io::Error::new(io::ErrorKind::UnexpectedEof, "the response is incomplete");
    let mut headers = [httparse::EMPTY_HEADER; 32];
    let mut parsed = httparse::Response::new(&mut headers);
    let head = match parsed.parse(answer) {
        Ok(httparse::Status::Complete(head)) => head,
        Ok(httparse::Status::Partial) => return Err(broken()),
        Err(e) => return Err(io::Error::new(io::ErrorKind::InvalidData, e.to_string())),
    };
    let length = parsed.headers.iter().find(|h| h.name.eq_ignore_ascii_case("content-length"));
    let length = length.and_then(|header| std::str::from_utf8(header.value).ok()?.parse().ok());
    let body = &answer[head..];
    if length != Some(body.len()) {
        return Err(broken());
    }
    Ok((parsed.code.unwrap_or(0), body.to_vec()))
}

fn left(until: Nanos) -> io::Result<Duration> {
    match until.saturating_sub(clock::now_ns()) {
        Nanos::ZERO => Err(io::ErrorKind::TimedOut.into()),
        left => Ok(Duration::from_nanos(left.0)),
    }
}

/// Converts the error of a socket timeout, which is `WouldBlock`, to `TimedOut`.
fn timed_out(e: io::Error) -> io::Error {
    match e.kind() {
        io::ErrorKind::WouldBlock => io::ErrorKind::TimedOut.into(),
        _ => e,
    }
}
