//! Reads packets and their times from pcapng files (draft-ietf-opsawg-pcapng).
//!
//! ```text
//! block    type u32 | length u32 | body | length u32       lengths are multiples of four
//! options  code u16 | length u16 | value, padded to four   until code 0, or the end of the block
//! ```
//!
//! Tools differ in the options that they write. Only two matter here; all others are skipped.

use raftq_common::number::to_u32;
use std::io::{self, ErrorKind, Read};

/// The first four bytes of a file, the same in either byte order.
pub(super) const MAGIC: [u8; 4] = [0x0a, 0x0d, 0x0d, 0x0a];

const ORDER: u32 = 0x1a2b_3c4d;

const SECTION: u32 = 0x0a0d_0d0a;
const INTERFACE: u32 = 1;
const OLD_PACKET: u32 = 2;
const SIMPLE_PACKET: u32 = 3;
const PACKET: u32 = 6;

/// The longest block that is accepted if it has a packet or an interface. Others are skipped.
const KEPT_MAX: u32 = 64 << 20;

const TIME_RESOLUTION: u16 = 9;
const TIME_OFFSET: u16 = 14;

/// An interface on which packets were recorded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interface {
    pub(super) link: u32,
    /// Unit of its times: 10^-n s, or 2^-n s if the highest bit is set.
    resolution: u8,
    /// Seconds to add to its times.
    offset: i64,
}

/// A packet of a file.
#[derive(Debug)]
pub(super) struct Packet {
    pub(super) interface: u32,
    pub(super) at_ns: u64,
    pub(super) link: u32,
    pub(super) data: Vec<u8>,
    /// Its length before the snap length cut it.
    pub(super) len: u32,
}

fn wrong<T>(why: &str) -> io::Result<T> {
    Err(io::Error::new(ErrorKind::InvalidData, why))
}

/// Reads a file block by block.
#[derive(Debug)]
pub(super) struct Reader<R> {
    bytes: R,
    is_big: bool,
    interfaces: Vec<Interface>,
}

impl<R: Read> Reader<R> {
    pub(super) const fn new(bytes: R) -> Self {
        Self { bytes, is_big: false, interfaces: Vec::new() }
    }

    /// The next packet; `None` at the end of the file.
    pub(super) fn next_packet(&mut self) -> io::Result<Option<Packet>> {
        while let Some((kind, body)) = self.block()? {
            match kind {
                INTERFACE => {
                    let interface = self.interface(&body)?;
                    self.interfaces.push(interface);
                }
                PACKET | OLD_PACKET => return self.packet(kind, body).map(Some),
                SIMPLE_PACKET => {
                    let why = "it has no time (a simple packet block)";
                    return Err(io::Error::new(ErrorKind::Unsupported, why));
                }
                _ => {}
            }
        }
        Ok(None)
    }

    /// The type of the next block, and its body if it has a packet or an interface.
    fn block(&mut self) -> io::Result<Option<(u32, Vec<u8>)>> {
        let mut head = [0; 8];
        let first = self.bytes.read(&mut head[..1])?;
        if first == 0 {
            return Ok(None);
        }
        self.bytes.read_exact(&mut head[1..])?;
        let is_section = head[..4] == MAGIC;
        let mut body = Vec::new();
        if is_section {
            // The length of a section is in its own byte order, which is only known after this
            // mark.
            let mut order = [0; 4];
            self.bytes.read_exact(&mut order)?;
            self.is_big = match order {
                _ if order == ORDER.to_be_bytes() => true,
                _ if order == ORDER.to_le_bytes() => false,
                _ => return wrong("a section begins without its byte-order mark"),
            };
            self.interfaces.clear();
            body.extend(order);
        }
        let kind = if is_section { SECTION } else { self.u32(&head, 0) };
        let length = self.u32(&head, 4);
        if length < 12 + to_u32(body.len()) || !length.is_multiple_of(4) {
            return wrong("a block has an impossible length");
        }
        let left = u64::from(length) - 12 - body.len() as u64;
        let matters = matches!(kind, INTERFACE | OLD_PACKET | SIMPLE_PACKET | PACKET);
        if matters && length > KEPT_MAX {
            return wrong("a packet has an impossible length");
        }
        // Allocates memory for the bytes that are there, not for the length that is claimed.
        let mut rest = (&mut self.bytes).take(left);
        let read = if matters {
            rest.read_to_end(&mut body)? as u64
        } else {
            io::copy(&mut rest, &mut io::sink())?
        };
        if read < left {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let mut end = [0; 4];
        self.bytes.read_exact(&mut end)?;
        if self.u32(&end, 0) != length {
            return wrong("a block has two different lengths");
        }
        Ok(Some((kind, body)))
    }

    fn interface(&self, body: &[u8]) -> io::Result<Interface> {
        if body.len() < 8 {
            return wrong("the description of an interface is too short");
        }
        let link = u32::from(self.u16(body, 0));
        let mut interface = Interface { link, resolution: 6, offset: 0 };
        let mut rest = &body[8..];
        while rest.len() >= 4 {
            let (code, length) = (self.u16(rest, 0), usize::from(self.u16(rest, 2)));
            let Some(value) = rest.get(4..4 + length) else { break };
            match (code, value) {
                (0, _) => break,
                (TIME_RESOLUTION, &[resolution]) => interface.resolution = resolution,
                (TIME_OFFSET, _) if length == 8 => interface.offset = self.u64(value).cast_signed(),
                (TIME_RESOLUTION | TIME_OFFSET, _) => {
                    return wrong("the unit of an interface's times has an impossible length");
                }
                _ => {}
            }
            rest = rest.get(4 + length.next_multiple_of(4)..).unwrap_or_default();
        }
        Ok(interface)
    }

    fn packet(&self, kind: u32, mut body: Vec<u8>) -> io::Result<Packet> {
        const HEAD: usize = 20;
        if body.len() < HEAD {
            return wrong("its block is too short");
        }
        let interface = match kind {
            OLD_PACKET => u32::from(self.u16(&body, 0)),
            _ => self.u32(&body, 0),
        };
        let units = u64::from(self.u32(&body, 4)) << 32 | u64::from(self.u32(&body, 8));
        let (kept, len) = (self.u32(&body, 12) as usize, self.u32(&body, 16));
        let Some(&Interface { link, resolution, offset }) = self.interfaces.get(interface as usize)
        else {
            let why = format!("it names interface {interface}, which the file does not describe");
            return wrong(&why);
        };
        let Some(at_ns) = nanos(units, resolution, offset) else {
            return wrong("its time is beyond the range of nanoseconds");
        };
        if kept > body.len() - HEAD {
            return wrong("it is longer than its block");
        }
        body.truncate(HEAD + kept);
        body.drain(..HEAD);
        Ok(Packet { interface, at_ns, link, data: body, len })
    }

    fn u16(&self, bytes: &[u8], at: usize) -> u16 {
        let bytes = [bytes[at], bytes[at + 1]];
        if self.is_big { u16::from_be_bytes(bytes) } else { u16::from_le_bytes(bytes) }
    }

    fn u32(&self, bytes: &[u8], at: usize) -> u32 {
        let (one, other) = (u32::from(self.u16(bytes, at)), u32::from(self.u16(bytes, at + 2)));
        if self.is_big { one << 16 | other } else { other << 16 | one }
    }

    fn u64(&self, bytes: &[u8]) -> u64 {
        let (one, other) = (u64::from(self.u32(bytes, 0)), u64::from(self.u32(bytes, 4)));
        if self.is_big { one << 32 | other } else { other << 32 | one }
    }
}

/// Nanoseconds since 1970; `None` if the time is out of range.
fn nanos(units: u64, resolution: u8, offset: i64) -> Option<u64> {
    let exponent = u32::from(resolution & 0x7f);
    let per_second = if resolution & 0x80 == 0 {
        10_u128.checked_pow(exponent)?
    } else {
        1_u128.checked_shl(exponent)?
    };
    let since = i128::try_from(u128::from(units).checked_mul(1_000_000_000)? / per_second).ok()?;
    u64::try_from(since + i128::from(offset) * 1_000_000_000).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(is_big: bool, kind: u32, body: &[u8]) -> Vec<u8> {
        let number = |n: u32| if is_big { n.to_be_bytes() } else { n.to_le_bytes() };
        let length = number(12 + body.len() as u32);
        [&number(kind)[..], &length, body, &length].concat()
    }

    /// A file with one interface that has these options, and one packet `abc`.
    fn file(is_big: bool, options: &[(u16, &[u8])]) -> Vec<u8> {
        let short = |n: u16| if is_big { n.to_be_bytes() } else { n.to_le_bytes() };
        let number = |n: u32| if is_big { n.to_be_bytes() } else { n.to_le_bytes() };
        let section = [&number(ORDER)[..], &short(1), &short(0), &[0xff; 8]].concat();
        let mut interface = [&short(101)[..], &[0; 6]].concat();
        for (code, value) in options {
            interface.extend([short(*code), short(value.len() as u16)].concat());
            interface.extend(*value);
            interface.resize(interface.len().next_multiple_of(4), 0);
        }
        let numbers = [0, 0, 5_000_000, 3, 9].map(number).concat();
        let packet = [&numbers, &b"abc\0"[..]].concat();
        [
            block(is_big, SECTION, &section),
            block(is_big, INTERFACE, &interface),
            // A block of a type that this reader does not know.
            block(is_big, 0x0bad_cafe, &[1; 8]),
            block(is_big, PACKET, &packet),
        ]
        .concat()
    }

    fn read(bytes: &[u8]) -> io::Result<Vec<(u64, Vec<u8>, u32)>> {
        let mut reader = Reader::new(bytes);
        let mut packets = Vec::new();
        while let Some(packet) = reader.next_packet()? {
            packets.push((packet.at_ns, packet.data, packet.len));
        }
        Ok(packets)
    }

    #[test]
    fn options_of_every_tool_are_read_or_passed_over() {
        let at = |options: &[(u16, &[u8])]| {
            let both = [false, true].map(|big| read(&file(big, options)).expect("a file"));
            assert_eq!(both[0], both[1], "in either order of bytes");
            let [(at, data, len)] = &both[0][..] else { panic!("one packet: {both:?}") };
            assert_eq!((&data[..], *len), (&b"abc"[..], 9));
            *at
        };
        let s = 1_000_000_000;
        assert_eq!(at(&[]), 5 * s);
        assert_eq!(at(&[(2, b"\\Device\\NPF_{1}"), (0, b"")]), 5 * s);
        assert_eq!(at(&[(2, b"eth0")]), 5 * s, "without the option that ends them");
        assert_eq!(at(&[(10, &[0; 4])]), 5 * s, "a time zone");
        assert_eq!(at(&[(TIME_RESOLUTION, &[9]), (0, b"")]), 5_000_000);
        assert_eq!(at(&[(0, b""), (TIME_RESOLUTION, &[9])]), 5 * s, "behind the end");
    }

    #[test]
    fn times_are_counted_in_every_unit() {
        assert_eq!(nanos(3, 0, 0), Some(3_000_000_000));
        assert_eq!(nanos(3, 0x81, 0), Some(1_500_000_000));
        assert_eq!(nanos(3, 0, -1), Some(2_000_000_000));
        assert_eq!(nanos(3, 0, -4), None);
        assert_eq!(nanos(u64::MAX, 0, 0), None);
        assert_eq!(nanos(1, 0x7f, 0), None);
    }

    #[test]
    fn what_is_damaged_or_cut_is_an_error() {
        let whole = file(false, &[]);
        for cut in 1..whole.len() {
            let read = read(&whole[..cut]);
            // If the file was cut between two blocks, that cannot be noticed.
            let is_between = [28, 48, 68].contains(&cut);
            assert_eq!(read.is_ok(), is_between, "cut at {cut}: {read:?}");
        }
        let mut wrong = whole.clone();
        wrong[whole.len() - 1] = 1;
        assert!(read(&wrong).is_err_and(|e| e.to_string().contains("two different")));
        let huge = [&whole[..28], &[6, 0, 0, 0, 0xfc, 0xff, 0xff, 0xff]].concat();
        assert!(read(&huge).is_err_and(|e| e.to_string().contains("impossible")));
    }
}
