//! Commands in the protocol of Redis (RESP), over a connection that is kept until one fails.

use super::{Call, RESPONSE_MAX, Transport, line, not_sent, unknown};
use crate::adapter::response::RawResponse;
use crate::clock::Deadline;
use crate::system::Failure;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use serde_json::Value;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct Resp(Option<(String, UnixStream)>);

impl Transport for Resp {
    fn call(&mut self, call: &Call<'_>) -> Result<RawResponse, Failure> {
        let (deadline, to) = (Deadline::after(call.limit), call.socket()?);
        let command = redis::Cmd::new().arg(call.words(call.spec.resp.as_ref())?).clone();
        let kept = self.0.take().filter(|(own, stream)| *own == to && is_idle(stream));
        let connect = || line::connect(&to, left(deadline));
        let stream = kept.map_or_else(connect, |it| Ok(it.1));
        let mut stream = stream.map_err(|e| not_sent(format!("{to}: {e}")))?;
        stream.set_write_timeout(Some(left(deadline))).map_err(not_sent)?;
        stream.write_all(&command.get_packed_command()).map_err(unknown)?;
        let reader = Timed(&stream, deadline).take(RESPONSE_MAX as u64);
        let reply = redis::Parser::new().parse_value(reader);
        let reply =
            reply.map_err(|e| if e.is_timeout() { unknown("timeout") } else { unknown(e) })?;
        self.0 = Some((to, stream));
        Ok(response(reply))
    }
}

fn left(deadline: Deadline) -> Duration {
    deadline.left().max(Duration::from_micros(1))
}

/// Whether the node has neither closed the connection nor sent something unasked.
fn is_idle(stream: &UnixStream) -> bool {
    poll(&mut [PollFd::new(stream.as_fd(), PollFlags::POLLIN)], PollTimeout::ZERO) == Ok(0)
}

/// Reads until a deadline.
struct Timed<'a>(&'a UnixStream, Deadline);

impl Read for Timed<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.set_read_timeout(Some(left(self.1)))?;
        self.0.read(bytes)
    }
}

fn response(reply: redis::Value) -> RawResponse {
    let is_error = matches!(reply, redis::Value::ServerError(_));
    let body = json(reply);
    let text = match &body {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    if is_error {
        return RawResponse::error("an error".into(), text);
    }
    // Servers also report their state as JSON in one text.
    let nested = serde_json::from_str(&text).ok().filter(Value::is_object);
    let body = Some(minijinja::Value::from_serialize(nested.unwrap_or(body)));
    RawResponse { text, body, ..RawResponse::new("a reply".into(), true, String::new()) }
}

fn json(reply: redis::Value) -> Value {
    use redis::Value as Reply;
    match reply {
        Reply::Nil => Value::Null,
        Reply::Okay => "OK".into(),
        Reply::Int(number) => number.into(),
        Reply::Double(number) => number.into(),
        Reply::Boolean(is) => is.into(),
        Reply::SimpleString(text) | Reply::VerbatimString { text, .. } => text.into(),
        Reply::BulkString(bytes) => String::from_utf8_lossy(&bytes).into(),
        Reply::Array(all) | Reply::Set(all) => all.into_iter().map(json).collect(),
        Reply::Map(all) => all.into_iter().flat_map(<[Reply; 2]>::from).map(json).collect(),
        Reply::ServerError(error) => {
            [error.code(), error.details().unwrap_or_default()].join(" ").trim_end().into()
        }
        other => format!("{other:?}").into(),
    }
}
