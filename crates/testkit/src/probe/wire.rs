//! The format of frames, and the connections that carry them.
//!
//! A frame is a header of eight bytes followed by the payload. The header contains the kind, a zero
//! byte, the payload length (16 bits) and the number (32 bits), in big endian. Over UDP, each frame
//! is one datagram.
//!
//! A TCP sender never loses the rest of a frame. Bytes that the kernel does not accept immediately
//! wait in a buffer of the probe. If that buffer is full, new messages are refused.

use super::Transport;
use nix::sys::socket::{setsockopt, sockopt};
use raftq_common::clock::Deadline;
use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

/// The length of a frame's header in bytes.
pub const HEAD: usize = 8;

/// The maximum size of a datagram, in bytes.
pub const DATAGRAM_MAX: usize = 1 << 16;

/// How long a send may block if the peer has stalled.
const SEND_MAX: Duration = Duration::from_millis(5);

/// The limit of unsent bytes in a sender's buffer.
const WAITING_MAX: usize = 1 << 20;

/// The purpose of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// A question, which needs a response with the same number and length.
    Question = 1,
    /// The response to a question.
    Answer = 2,
    /// A message of a one-way stream.
    Message = 3,
    /// A request to send `number` messages on this connection. The payload starts with the interval
    /// between them in microseconds (32 bits, big endian), and has the length that each message
    /// should have.
    Stream = 4,
}

/// One frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// The purpose of the frame.
    pub kind: Kind,
    /// The number of the frame in its direction.
    pub number: u32,
    /// The contents.
    pub payload: Vec<u8>,
}

impl Frame {
    /// Creates a frame of `size` bytes in total, including the header, which is the minimum.
    #[must_use]
    pub fn sized(kind: Kind, number: u32, size: u16) -> Self {
        Self { kind, number, payload: vec![0; usize::from(size).saturating_sub(HEAD)] }
    }

    /// Encodes the frame.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let length = u16::try_from(self.payload.len()).expect("a payload is under 64 KiB");
        let mut bytes = vec![self.kind as u8, 0];
        bytes.extend(length.to_be_bytes());
        bytes.extend(self.number.to_be_bytes());
        bytes.extend(&self.payload);
        bytes
    }

    /// Decodes the first frame of `bytes`, and returns its length too. `None` if it is incomplete.
    pub fn decode(bytes: &[u8]) -> io::Result<Option<(Self, usize)>> {
        let Some(head) = bytes.first_chunk::<HEAD>() else { return Ok(None) };
        let kind = match head[0] {
            1 => Kind::Question,
            2 => Kind::Answer,
            3 => Kind::Message,
            4 => Kind::Stream,
            other => return Err(io::Error::other(format!("no frame begins with {other}"))),
        };
        let end = HEAD + usize::from(u16::from_be_bytes([head[2], head[3]]));
        let number = u32::from_be_bytes([head[4], head[5], head[6], head[7]]);
        let Some(payload) = bytes.get(HEAD..end) else { return Ok(None) };
        Ok(Some((Self { kind, number, payload: payload.to_vec() }, end)))
    }
}

/// The sending half of a connection.
#[derive(Debug)]
pub enum Sender {
    /// The stream, and the bytes that the kernel has not accepted yet.
    Tcp(TcpStream, Vec<u8>),
    /// Sends to the connected peer of the socket, or to the given address.
    Udp(UdpSocket, Option<SocketAddr>),
}

/// The result of a send that did not fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Taken {
    /// The kernel has accepted all bytes.
    Whole,
    /// Some bytes of this frame or of earlier ones wait in the sender's buffer.
    Waiting,
    /// The sender's buffer is full too, and the frame was dropped.
    Refused,
}

impl Sender {
    /// Sends a frame. Without one, sends the bytes that wait in the buffer.
    pub fn send(&mut self, frame: Option<&Frame>) -> io::Result<Taken> {
        match self {
            Self::Udp(socket, to) => {
                let Some(frame) = frame else { return Ok(Taken::Whole) };
                let bytes = frame.encode();
                to.map_or_else(|| socket.send(&bytes), |to| socket.send_to(&bytes, to))?;
                Ok(Taken::Whole)
            }
            Self::Tcp(stream, waiting) => {
                if waiting.len() > WAITING_MAX {
                    flush(stream, waiting)?;
                    return Ok(Taken::Refused);
                }
                waiting.extend(frame.map_or_default(Frame::encode));
                flush(stream, waiting)?;
                Ok(if waiting.is_empty() { Taken::Whole } else { Taken::Waiting })
            }
        }
    }
}

/// The receiving half of a connection.
#[derive(Debug)]
pub enum Receiver {
    /// The stream, and the bytes of an incomplete frame.
    Tcp(TcpStream, Vec<u8>),
    /// Receives from the connected peer of the socket.
    Udp(UdpSocket),
}

impl Receiver {
    /// Returns the next frame, or `None` if the deadline passes first. If the peer has closed its
    /// side, the error is [`ErrorKind::UnexpectedEof`].
    pub fn receive(&mut self, deadline: Deadline) -> io::Result<Option<Frame>> {
        let mut bytes = vec![0; DATAGRAM_MAX];
        loop {
            if let Self::Tcp(_, waiting) = self
                && let Some((frame, length)) = Frame::decode(waiting)?
            {
                waiting.drain(..length);
                return Ok(Some(frame));
            }
            // A timeout of zero would mean no limit.
            let left = deadline.left().max(Duration::from_micros(1));
            let got = match self {
                Self::Tcp(stream, _) => {
                    stream.set_read_timeout(Some(left))?;
                    stream.read(&mut bytes)
                }
                Self::Udp(socket) => {
                    socket.set_read_timeout(Some(left))?;
                    socket.recv(&mut bytes)
                }
            };
            match (got, &mut *self) {
                (Err(error), _) if timed_out(&error) => {
                    if deadline.passed() {
                        return Ok(None);
                    }
                }
                (Err(error), _) => return Err(error),
                (Ok(0), Self::Tcp(..)) => return Err(ErrorKind::UnexpectedEof.into()),
                (Ok(length), Self::Tcp(_, waiting)) => waiting.extend(&bytes[..length]),
                (Ok(length), Self::Udp(_)) => {
                    let whole = Frame::decode(&bytes[..length])?;
                    return Ok(whole.map(|(frame, _)| frame));
                }
            }
        }
    }
}

/// An outgoing connection with both halves.
#[derive(Debug)]
pub struct Dialled {
    /// The sending half.
    pub sender: Sender,
    /// The receiving half.
    pub receiver: Receiver,
    /// The local address.
    pub local: SocketAddr,
}

/// Connects to `to` within `limit`, from the address `from` if given. For UDP this only sets the
/// addresses.
pub fn dial(
    transport: Transport,
    to: SocketAddr,
    from: Option<SocketAddr>,
    limit: Duration,
) -> io::Result<Dialled> {
    let socket = socket(transport, to)?;
    if let Some(from) = from {
        // The previous connection from the same port may still be in TIME_WAIT.
        socket.set_reuse_address(true)?;
        socket.bind(&SockAddr::from(from))?;
    }
    match transport {
        Transport::Tcp => {
            socket.connect_timeout(&SockAddr::from(to), limit)?;
            let (sender, receiver) = tcp_sides(socket.into())?;
            let Sender::Tcp(stream, _) = &sender else { unreachable!("TCP's sender is TCP") };
            let local = stream.local_addr()?;
            Ok(Dialled { sender, receiver, local })
        }
        Transport::Udp => {
            socket.connect(&SockAddr::from(to))?;
            let socket: UdpSocket = socket.into();
            let local = socket.local_addr()?;
            let sender = Sender::Udp(socket.try_clone()?, None);
            Ok(Dialled { sender, receiver: Receiver::Udp(socket), local })
        }
    }
}

/// Creates a socket bound to `at`. A TCP socket also listens.
pub fn listen(transport: Transport, at: SocketAddr) -> io::Result<Socket> {
    let socket = socket(transport, at)?;
    if transport == Transport::Tcp {
        socket.set_reuse_address(true)?;
    } else {
        // The default buffer is full after some hundred datagrams, which a stalled server would
        // lose. Only root may enlarge it.
        let _ = setsockopt(&socket, sockopt::RcvBufForce, &(16 << 20));
    }
    socket.bind(&SockAddr::from(at))?;
    if transport == Transport::Tcp {
        socket.listen(128)?;
    }
    Ok(socket)
}

/// Creates a socket that listens at `at` together with other sockets, and never accepts a
/// connection. Processes that share a port look like one node to a program that finds nodes by
/// their sockets.
pub fn listen_beside(at: SocketAddr) -> io::Result<Socket> {
    let socket = socket(Transport::Tcp, at)?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(true)?;
    socket.bind(&SockAddr::from(at))?;
    socket.listen(1)?;
    Ok(socket)
}

/// Both halves of a TCP connection. Small frames are sent without delay.
pub fn tcp_sides(stream: TcpStream) -> io::Result<(Sender, Receiver)> {
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(SEND_MAX))?;
    let sender = Sender::Tcp(stream.try_clone()?, Vec::new());
    Ok((sender, Receiver::Tcp(stream, Vec::new())))
}

/// Whether an error only means that a socket's timeout has passed.
#[must_use]
pub fn timed_out(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}

fn socket(transport: Transport, address: SocketAddr) -> io::Result<Socket> {
    match transport {
        Transport::Tcp => {
            Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))
        }
        Transport::Udp => {
            Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))
        }
    }
}

fn flush(stream: &mut TcpStream, waiting: &mut Vec<u8>) -> io::Result<()> {
    while !waiting.is_empty() {
        match stream.write(waiting) {
            Ok(length) => drop(waiting.drain(..length)),
            Err(error) if timed_out(&error) => return Ok(()),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_survives_any_split() {
        let frame = Frame::sized(Kind::Message, 70_000, 300);
        let bytes = frame.encode();
        assert_eq!(bytes.len(), 300);
        for cut in 0..bytes.len() {
            assert_eq!(Frame::decode(&bytes[..cut]).expect("the head is good"), None, "{cut}");
        }
        let followed = [bytes.clone(), vec![1]].concat();
        assert_eq!(Frame::decode(&followed).expect("good"), Some((frame, bytes.len())));
    }

    #[test]
    fn strange_bytes_are_an_error() {
        assert!(Frame::decode(b"GET / HTTP/1.1").is_err());
    }
}
