//! Sends one line over a new connection, and reads one line or one JSON value.
//!
//! No connection is kept: nothing in such a protocol says which request a late response is for.

use super::{Call, RESPONSE_MAX, Transport};
use crate::adapter::response::RawResponse;
use crate::clock::Deadline;
use crate::system::Failure;
use serde::de::IgnoredAny;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// How many bytes are read at a time.
const PART: usize = 16 << 10;

#[derive(Debug)]
pub(super) struct Line;

impl Transport for Line {
    fn call(&mut self, call: &Call<'_>) -> Result<RawResponse, Failure> {
        let line = call.render(call.spec.send.as_ref().expect("it is a line"))?;
        exchange(&call.socket()?, &line, call.limit)
    }
}

/// Sends `line` to `ADDRESS:PORT`, or to the Unix socket at an absolute path.
fn exchange(to: &str, line: &str, limit: Duration) -> Result<RawResponse, Failure> {
    let deadline = Deadline::after(limit);
    let left = || deadline.left().max(Duration::from_micros(1));
    let mut stream = connect(to, left()).map_err(|e| Failure::NotDone(format!("{to}: {e}")))?;
    let mut exchange = || {
        stream.set_write_timeout(Some(left()))?;
        let end = if line.ends_with('\n') { "" } else { "\n" };
        stream.write_all(format!("{line}{end}").as_bytes())?;
        let (mut all, mut part) = (Vec::new(), [0; PART]);
        while !deadline.passed() && all.len() <= RESPONSE_MAX {
            stream.set_read_timeout(Some(left()))?;
            let n = stream.read(&mut part)?;
            if n == 0 {
                return Err(io::Error::other("the connection ended before a whole response"));
            }
            all.extend_from_slice(&part[..n]);
            if let Some(response) = whole(&all) {
                return Ok(String::from_utf8_lossy(response).into_owned());
            }
        }
        Err(if deadline.passed() { ErrorKind::TimedOut } else { ErrorKind::FileTooLarge }.into())
    };
    let response = |text| RawResponse::new("a response".into(), true, text);
    exchange().map(response).map_err(|e: io::Error| match e.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => Failure::Unknown("timeout".into()),
        _ => Failure::Unknown(e.to_string()),
    })
}

/// Reads, writes and timeouts are the same calls for both kinds of sockets.
pub(super) fn connect(to: &str, limit: Duration) -> io::Result<UnixStream> {
    let path = Path::new(to);
    if let Some((directory, name)) = path.parent().zip(path.file_name()).filter(|_| path.has_root())
    {
        // The path of a socket may have only 107 bytes.
        let directory = File::open(directory)?;
        let short = Path::new("/proc/self/fd").join(directory.as_raw_fd().to_string());
        return UnixStream::connect(short.join(name));
    }
    let address = to.parse().map_err(|_| io::Error::other("expected ADDRESS:PORT, or a path"))?;
    Ok(OwnedFd::from(TcpStream::connect_timeout(&address, limit)?).into())
}

/// The response at the start of these bytes, if it is complete.
fn whole(bytes: &[u8]) -> Option<&[u8]> {
    let text = bytes.trim_ascii_start();
    if text.is_empty() {
        return bytes.contains(&b'\n').then_some(text);
    }
    if let [b'{' | b'[', ..] = text {
        // A long value is parsed only when it may be complete.
        let may_end = text.ends_with(b"\n") || matches!(text.trim_ascii_end(), [.., b'}' | b']']);
        if text.len() >= PART && !may_end {
            return None;
        }
        let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
        let value = values.next()?;
        let (json, rest) = text.split_at(values.byte_offset());
        match (value, rest.iter().find(|byte| !b" \t".contains(byte))) {
            (Ok(_), None | Some(b'\r' | b'\n' | b'{' | b'[')) => return Some(json),
            (Err(e), _) if e.is_eof() => return None,
            _ => {}
        }
    }
    Some(text[..text.iter().position(|byte| *byte == b'\n')?].trim_ascii_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_ends_with_its_line_or_its_json_value() {
        for (bytes, response) in [
            ("+OK\r\nmore", Some("+OK")),
            ("+OK", None),
            ("[OK] stored\n", Some("[OK] stored")),
            ("[1] stored\n", Some("[1] stored")),
            ("[OK] sto", None),
            ("{}\n> ", Some("{}")),
            ("\r\n", Some("")),
            ("\r", None),
            ("{\"a\":\n 1}{\"b\":2}", Some("{\"a\":\n 1}")),
            ("{\"a\":{}\n", None),
            ("[not json]\n", Some("[not json]")),
        ] {
            assert_eq!(whole(bytes.as_bytes()), response.map(str::as_bytes), "{bytes}");
        }
    }
}
