//! UDP: each datagram is a frame.

use super::{Frame, Interpreter};
use crate::wire::decoder::{Connection, Decoder, Emit, Shared, Step, Way};

#[derive(Debug)]
pub(super) struct Datagrams<I> {
    is_udp: bool,
    interpreter: I,
}

impl<I> Datagrams<I> {
    pub(super) const fn new(connection: &Connection, interpreter: I) -> Self {
        Self { is_udp: connection.is_udp(), interpreter }
    }
}

impl<I: Interpreter> Decoder for Datagrams<I> {
    fn step(&mut self, way: Way, bytes: &[u8], shared: &mut Shared, emit: Emit<'_>) -> Step {
        if !self.is_udp {
            return Step::Mismatch("TCP, and the framing is `udp`");
        }
        if self.interpreter.read(&Frame::plain(way, false, bytes), shared, emit).is_none() {
            shared.unread("a datagram is not of the format in `body`");
        }
        Step::Took(bytes.len())
    }

    fn lose(&mut self, _: Way) {}

    fn regain(&mut self, _: Way, _: &[u8]) -> Option<usize> {
        self.is_udp.then_some(0)
    }
}
