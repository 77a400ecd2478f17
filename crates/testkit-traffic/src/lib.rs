//! Made-up Raft traffic between two nodes, in each framing that a description can have.
//!
//! ```text
//! bodies.rs    a message in each body format
//! framings.rs  the bytes of a connection, and the description that reads them
//! gob.rs       the calls of Go's net/rpc
//! tls.rs       the same bytes in a session of TLS
//! ```

mod bodies;
mod framings;
mod gob;
pub mod tls;

pub use framings::{Framing, in_datagrams};
use raftq_core::packet::Endpoint;
use raftq_core::packet::tcp_flags::{ACK, SYN};
use raftq_core::time::Nanos;
use raftq_core::wire::{Kind, Member, Message, Position, Segment};

/// A description of the embedded node's protocol.
pub const EMBEDDED: &str = include_str!("descriptions/embedded.yaml");

/// What one end writes at once: whether it is the dialler, and the bytes.
pub type Write = (bool, Vec<u8>);

/// An election that member 1 wins, and its appends, each with its response. With `writes`, two of
/// three appends have entries.
#[must_use]
pub fn script(appends: u64, writes: bool) -> Vec<Message> {
    let request = |kind, index| Message {
        term: Some(2),
        from: Some(Member(1)),
        to: Some(Member(2)),
        previous: Some(Position { index, term: 1 + u64::from(index > 1000) }),
        ..Message::new(kind)
    };
    let response = |kind, index| Message {
        term: Some(2),
        from: Some(Member(2)),
        to: Some(Member(1)),
        granted: Some(true),
        index,
        ..Message::new(kind)
    };
    let mut all = vec![request(Kind::VoteRequest, 1000), response(Kind::VoteResponse, None)];
    let mut last = 1000;
    for i in 0..appends {
        let entries = if writes { (i % 3) as u32 } else { 0 };
        all.push(Message { entries, commit: Some(last - 1), ..request(Kind::Append, last) });
        last += u64::from(entries);
        all.push(response(Kind::AppendResponse, Some(last)));
    }
    all
}

/// The dialler, and the node that it has dialled.
#[must_use]
pub fn ends() -> [Endpoint; 2] {
    [([10, 77, 0, 1], 40_000), ([10, 77, 0, 2], 7000)].map(|end| Endpoint::new(end.into()))
}

/// A connection from its handshake on, with one segment for each write.
pub fn segments(writes: &[Write]) -> impl Iterator<Item = Segment<'_>> {
    let opening = [(true, SYN, &[][..]), (false, SYN | ACK, &[])];
    let data = writes.iter().map(|(dials, bytes)| (*dials, ACK, &bytes[..]));
    let (ends, mut next) = (ends(), [100_u32; 2]);
    opening.into_iter().chain(data).zip(0..).map(move |((dials, flags, payload), ms)| {
        let way = usize::from(!dials);
        let (src, dst, seq) = (ends[way], ends[1 - way], next[way]);
        next[way] += payload.len() as u32 + u32::from(flags & SYN != 0);
        let ack = (flags & ACK != 0).then_some(next[1 - way]);
        Segment { at: Nanos::from_millis(ms), src, dst, seq, ack, flags, payload, whole: true }
    })
}
