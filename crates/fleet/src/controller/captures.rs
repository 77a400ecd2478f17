//! Merges the packets that all hosts have captured into one file, on the controller's clock.
//!
//! The files are those of `datapath/capture/pcap.rs`: little-endian, with nanoseconds, and with the
//! same interfaces. They are fetched in parts, and only as far as the merged file has room.

use super::host::Host;
use super::link::{ACT, Link};
use super::progress_bar::Copying;
use crate::messages::{Part, RequestBody};
use pcap_file::pcapng::blocks::ENHANCED_PACKET_BLOCK;
use raftq_common::time::Nanos;
use raftq_results::capture::Captured;
use std::fs::File;
use std::io::{self, BufWriter, Cursor, Read, Write};
use std::ops::Range;

/// Where a packet's block has its time: the high half, then the low one.
const TIME: Range<usize> = 12..20;

/// Writes at most `max` bytes. `start` is the time of day when the rules' clock started.
pub(super) fn collect(hosts: &[Host], file: &File, max: u64, start: Nanos) -> Captured {
    let mut all = Captured::default();
    let (mut sources, mut size) = (Vec::new(), 0);
    for host in hosts {
        let name = &host.link.host;
        let captured = host.ended.as_ref().and_then(|ended| ended.captured.as_ref());
        let Some(captured) = captured.filter(|_| !host.link.is_lost()) else {
            all.unwritten = Some(format!("{name} was lost"));
            continue;
        };
        all.lost += captured.lost;
        all.untold += captured.untold;
        all.left_out += captured.left_out + captured.packets;
        all.unwritten =
            all.unwritten.or(captured.unwritten.as_ref().map(|why| format!("{name}: {why}")));
        size += captured.bytes;
        let file = RemoteFile { link: &host.link, fetched: 0, part: Cursor::default() };
        sources.push(Source { host, file, start, next: None });
    }
    let merged = merge(&mut sources, file, max, size.min(max), &mut all);
    all.left_out = all.left_out.saturating_sub(all.packets);
    if let Err(e) = merged {
        (all.unwritten, all.left_out) = (Some(e.to_string()), 0);
    }
    all
}

fn merge(
    sources: &mut [Source<'_>],
    file: &File,
    max: u64,
    size: u64,
    all: &mut Captured,
) -> io::Result<()> {
    let mut head = Vec::new();
    for source in sources.iter_mut() {
        head = source.advance()?;
    }
    // A pipe or a device cannot be truncated.
    if file.metadata()?.is_file() {
        file.set_len(0)?;
    }
    let mut out = BufWriter::new(file);
    out.write_all(&head)?;
    all.bytes = head.len() as u64;
    let mut copying = Copying::new("captured packets".into());
    let time = |source: &&mut Source<'_>| source.next.as_ref().map_or(Nanos::MAX, |next| next.0);
    while let Some(first) = sources.iter_mut().min_by_key(time)
        && let Some((_, block)) = first.next.take()
        && all.bytes + block.len() as u64 <= max
    {
        out.write_all(&block)?;
        all.packets += 1;
        all.bytes += block.len() as u64;
        copying.at(all.bytes, size);
        first.advance()?;
    }
    out.flush()
}

/// The packets of one host.
struct Source<'a> {
    host: &'a Host,
    file: RemoteFile<'a>,
    start: Nanos,
    /// The block of the next packet, with its corrected time.
    next: Option<(Nanos, Vec<u8>)>,
}

impl Source<'_> {
    /// Reads the next packet. Returns the blocks before it.
    fn advance(&mut self) -> io::Result<Vec<u8>> {
        let mut others = Vec::new();
        loop {
            let mut block = Vec::new();
            self.file.by_ref().take(8).read_to_end(&mut block)?;
            let Some(&[a, b, c, d]) = block.get(4..) else { return Ok(others) };
            let len = u64::from(u32::from_le_bytes([a, b, c, d]));
            self.file.by_ref().take(len.saturating_sub(8)).read_to_end(&mut block)?;
            if block.len() as u64 != len || block.len() < TIME.end {
                return Err(io::Error::other(format!(
                    "the file of {} is cut off",
                    self.host.link.host
                )));
            }
            if !block.starts_with(&ENHANCED_PACKET_BLOCK.to_le_bytes()) {
                others.extend(block);
                continue;
            }
            let there = u64::from_le_bytes(block[TIME].try_into().expect("eight bytes"));
            let since = self.host.since_start(Nanos(there.rotate_left(32)));
            let at = self.start.0.saturating_add_signed(since);
            block[TIME].copy_from_slice(&at.rotate_left(32).to_le_bytes());
            self.next = Some((Nanos(at), block));
            return Ok(others);
        }
    }
}

struct RemoteFile<'a> {
    link: &'a Link,
    fetched: u64,
    part: Cursor<Vec<u8>>,
}

impl Read for RemoteFile<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.part.position() == self.part.get_ref().len() as u64 {
            let part = self.link.ask::<Part>(RequestBody::Capture(self.fetched), ACT);
            let bytes = part.and_then(|part| part.bytes()).map_err(io::Error::other)?;
            self.fetched += bytes.len() as u64;
            self.part = Cursor::new(bytes);
        }
        self.part.read(into)
    }
}
