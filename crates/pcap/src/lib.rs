//! Reads recorded packets from pcap and pcapng files: one IP packet after the other, with their
//! times.
//!
//! Packets are numbered from 1, as in other tools. `frames.rs` finds the IP packet in a frame,
//! `ng.rs` reads pcapng, and `deduplicate.rs` finds packets that were recorded on several
//! interfaces. What cannot be read is an error with the number of the packet. Nothing is guessed,
//! neither a packet's time nor the bytes that a short snap length has cut off.

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

mod deduplicate;
mod frames;
mod ng;

use deduplicate::{Deduplicator, Place};
use flate2::read::MultiGzDecoder;
use frames::LinkType;
use pcap_file::pcap::{PcapReadError, PcapReader, PcapTsResolution};
use raftq_common::Error;
use raftq_common::input::{self, Input};
use std::io::{self, BufReader, Chain, Cursor, Read};
use std::path::Path;

/// A recorded frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recorded {
    /// Its number in the file, from 1.
    pub number: u64,
    /// When it was recorded: nanoseconds since 1970.
    pub at_ns: u64,
    /// Its IP packet; `None` if the frame has none.
    pub ip: Option<IpPacket>,
}

/// The IP packet of a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IpPacket {
    /// Its first bytes, as far as they were recorded, without the padding of the frame.
    pub bytes: Vec<u8>,
    /// Its length according to its header; according to the frame, if the header has none.
    pub len: u32,
}

/// A file of packets, read one packet at a time.
pub struct Capture {
    reader: Kind,
    /// Packets read so far.
    packets: u64,
    once: Deduplicator,
    copies: u64,
}

type Bytes = Chain<Cursor<Vec<u8>>, Box<dyn Read>>;

enum Kind {
    Pcap(PcapReader<Bytes>, LinkType),
    Ng(ng::Reader<Bytes>),
}

const NO_CAPTURE: &str = "record one with `tcpdump -i any -w FILE 'tcp port 2380'`, or convert \
                          this one with Wireshark's `editcap FILE OUT.pcapng`";

/// Compressed files that have to be unpacked first: their first bytes, and how to unpack them.
const PACKED: [(&[u8], &str); 4] = [
    (&[0x28, 0xb5, 0x2f, 0xfd], "unpack it first: `zstd -d FILE`"),
    (&[0xfd, b'7', b'z', b'X'], "unpack it first: `xz -dk FILE`"),
    (b"BZh", "unpack it first: `bzip2 -dk FILE`"),
    (&[0x04, 0x22, 0x4d, 0x18], "unpack it first: `lz4 -d FILE`"),
];

const GZIP: [u8; 2] = [0x1f, 0x8b];

impl Capture {
    /// Opens a file.
    pub fn open(path: &Path) -> Result<Self, Error> {
        let file =
            input::open(path).map_err(|e| wrong(None, &format!("cannot be opened ({e})")))?;
        Self::new(Box::new(BufReader::new(file)))
    }

    /// Reads the header of a file, which may be compressed with gzip.
    pub fn new(file: Box<dyn Read>) -> Result<Self, Error> {
        let (mut magic, mut bytes) = begin(file)?;
        if magic.starts_with(&GZIP) {
            (magic, bytes) =
                begin(Box::new(BufReader::new(Input::new(MultiGzDecoder::new(bytes)))))?;
        }
        if let Some((_, help)) = PACKED.iter().find(|(first, _)| magic.starts_with(first)) {
            return Err(Error::input_with_hint("this file is compressed", *help));
        }
        let foreign = |_| {
            let why = if magic.is_empty() { "it is empty: " } else { "" };
            Error::input_with_hint(
                format!("{why}this is neither a pcap nor a pcapng file"),
                NO_CAPTURE,
            )
        };
        let reader = if magic == ng::MAGIC {
            Kind::Ng(ng::Reader::new(bytes))
        } else {
            let reader = PcapReader::new(bytes).map_err(foreign)?;
            let link = link_type(u32::from(reader.header().datalink), None)?;
            Kind::Pcap(reader, link)
        };
        Ok(Self { reader, packets: 0, once: Deduplicator::default(), copies: 0 })
    }

    /// The next packet; `None` at the end of the file. Skips copies of a packet that were recorded
    /// on other interfaces.
    pub fn next_packet(&mut self) -> Result<Option<Recorded>, Error> {
        loop {
            let number = self.packets + 1;
            let frame = match &mut self.reader {
                Kind::Pcap(reader, link) => next_of_pcap(reader, *link, number),
                Kind::Ng(reader) => next_of_ng(reader, number),
            };
            let Some(Frame { at_ns, link, interface, data, len }) = frame? else {
                return Ok(None);
            };
            self.packets = number;
            let ip = frames::ip_packet(link, &data, len);
            let place = Place { described: interface, index: frames::interface(link, &data) };
            if ip.is_some_and(|(bytes, _)| self.once.is_copy(at_ns, place, bytes)) {
                self.copies += 1;
                continue;
            }
            let ip = ip.map(|(bytes, len)| IpPacket { bytes: bytes.to_vec(), len });
            return Ok(Some(Recorded { number, at_ns, ip }));
        }
    }

    /// How many copies were skipped so far.
    #[must_use]
    pub const fn copies(&self) -> u64 {
        self.copies
    }
}

/// Returns the first four bytes of a file, and a reader for all of it.
fn begin(mut file: Box<dyn Read>) -> Result<(Vec<u8>, Bytes), Error> {
    let mut magic = Vec::new();
    let read = file.by_ref().take(4).read_to_end(&mut magic);
    read.map_err(|e| wrong(None, &format!("cannot be read ({e})")))?;
    Ok((magic.clone(), Cursor::new(magic).chain(file)))
}

/// A frame as it is in the file.
struct Frame {
    at_ns: u64,
    link: LinkType,
    /// The index of its interface among those that the file describes.
    interface: u32,
    data: Vec<u8>,
    /// Its length before the snap length cut it.
    len: u32,
}

fn next_of_pcap(
    reader: &mut PcapReader<Bytes>,
    link: LinkType,
    number: u64,
) -> Result<Option<Frame>, Error> {
    let unit = match reader.header().ts_resolution {
        PcapTsResolution::MicroSecond => 1_000,
        PcapTsResolution::NanoSecond => 1,
    };
    // The raw form, because the checked one refuses packets that a snap length has cut.
    let packet = match reader.next_raw_packet() {
        None => return Ok(None),
        Some(Ok(packet)) => packet,
        Some(Err(PcapReadError::Io(e))) => return Err(unreadable(number, &e)),
        Some(Err(e)) => return Err(wrong(Some(number), &format!("the file is damaged ({e})"))),
    };
    let fraction = u64::from(packet.ts_frac) * unit;
    if fraction >= 1_000_000_000 {
        return Err(wrong(Some(number), "its time has more than a second in nanoseconds"));
    }
    let at_ns = u64::from(packet.ts_sec) * 1_000_000_000 + fraction;
    let (len, data) = (packet.orig_len, packet.data.into_owned());
    Frame { at_ns, link, interface: 0, data, len }.checked(number).map(Some)
}

fn next_of_ng(reader: &mut ng::Reader<Bytes>, number: u64) -> Result<Option<Frame>, Error> {
    let packet = reader.next_packet().map_err(|e| unreadable(number, &e))?;
    let Some(ng::Packet { interface, at_ns, link, data, len }) = packet else { return Ok(None) };
    let link = link_type(link, Some(number))?;
    Frame { at_ns, link, interface, data, len }.checked(number).map(Some)
}

impl Frame {
    fn checked(self, number: u64) -> Result<Self, Error> {
        if self.data.len() > self.len as usize {
            return Err(wrong(Some(number), "it claims more recorded bytes than the packet had"));
        }
        Ok(self)
    }
}

fn link_type(number: u32, packet: Option<u64>) -> Result<LinkType, Error> {
    let hint = "supported are Ethernet, raw IP, Linux cooked (`tcpdump -i any`) and loopback";
    let why = || wrong(packet, &format!("frames of link type {number} cannot be read"));
    // The upper bits describe what follows a frame, which is not read here.
    LinkType::of(number & 0x03ff_ffff).ok_or_else(|| Error::input_with_hint(why().message, hint))
}

fn unreadable(number: u64, error: &io::Error) -> Error {
    let (why, hint) = match error.kind() {
        io::ErrorKind::UnexpectedEof => (
            "the file ends within it, or its length is impossible".into(),
            "end the recording with Ctrl-C, so that the file is complete",
        ),
        io::ErrorKind::Unsupported => {
            (error.to_string(), "record it with times, as tcpdump and Wireshark do")
        }
        io::ErrorKind::InvalidData => (format!("the file is damaged ({error})"), ""),
        _ => (format!("cannot be read ({error})"), ""),
    };
    Error::input_with_hint(format!("packet {number}: {why}"), hint)
}

fn wrong(packet: Option<u64>, why: &str) -> Error {
    Error::input(packet.map_or_else(|| why.to_owned(), |n| format!("packet {n}: {why}")))
}
