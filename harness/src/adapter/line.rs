//! Sends one line over a new connection, and reads one line or one JSON value.
//!
//! No connection is kept: nothing in such a protocol says which request a late response is for.

use super::response::RawResponse;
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

/// The size limit of a response.
const RESPONSE_MAX: usize = 16 << 20;

/// Sends `line` to `ADDRESS:PORT`, or to the Unix socket at an absolute path.
pub(super) fn exchange(to: &str, line: &str, limit: Duration) -> Result<RawResponse, Failure> {
    let deadline = Deadline::after(limit);
    let left = || deadline.left().max(Duration::from_micros(1));
    let mut stream = connect(to, left()).map_err(|e| Failure::NotDone(format!("{to}: {e}")))?;
    let mut exchange = || {
        stream.set_write_timeout(Some(left()))?;
        let end = if line.ends_with('\n') { "" } else { "\n" };
        stream.write_all(format!("{line}{end}").as_bytes())?;
        let (mut all, mut part) = (Vec::new(), [0; 16 << 10]);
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
    exchange().map(RawResponse::Line).map_err(|e: io::Error| match e.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => Failure::Unknown("timeout".into()),
        _ => Failure::Unknown(e.to_string()),
    })
}

/// Reads, writes and timeouts are the same calls for both kinds of sockets.
fn connect(to: &str, limit: Duration) -> io::Result<UnixStream> {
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
    let bytes = bytes.trim_ascii_start();
    if let [b'{' | b'[', ..] = bytes {
        // A long value is parsed only when it may be complete.
        let [.., b'}' | b']'] = bytes.trim_ascii_end() else { return None };
        let mut values = serde_json::Deserializer::from_slice(bytes).into_iter::<IgnoredAny>();
        match values.next()? {
            Ok(_) => return Some(&bytes[..values.byte_offset()]),
            Err(e) if e.is_eof() => return None,
            Err(_) => {}
        }
    }
    Some(bytes[..bytes.iter().position(|byte| *byte == b'\n')?].trim_ascii_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_ends_with_its_line_or_its_json_value() {
        for (bytes, response) in [
            ("+OK\r\nmore", Some("+OK")),
            ("+OK", None),
            ("{\"a\":\n 1}{\"b\":2}", Some("{\"a\":\n 1}")),
            ("{\"a\":{}\n", None),
            ("[not json]\n", Some("[not json]")),
        ] {
            assert_eq!(whole(bytes.as_bytes()), response.map(str::as_bytes), "{bytes}");
        }
    }
}
