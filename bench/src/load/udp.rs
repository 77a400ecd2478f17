//! UDP: a flood of 64-byte datagrams and the sink that counts them.
//!
//! The flood sends batches with `sendmmsg`, or single datagrams at a fixed rate. It then spins on
//! the clock between them: sleeping would send them in bursts, which share their wake-ups.

use super::{Done, meter::Meter};
use crate::clock::{nap_ms, now_ns};
use nix::errno::Errno;
use nix::sys::socket::{
    MsgFlags, MultiHeaders, SockaddrIn, recvmmsg, sendmmsg, setsockopt, sockopt::RcvBufForce,
};
use raftq_common::number::to_u64;
use std::fs::{self, File};
use std::io::{IoSlice, IoSliceMut, Write};
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;
use std::path::Path;

const PAYLOAD: [u8; 64] = [0x52; 64];
const SEND_BATCH: usize = 32;
const RECEIVE_BATCH: usize = 256;
const SINK_BUFFER: usize = 64 << 20;

/// Sends from `from` to `to` for `seconds`: `rate` datagrams per second, or as many as possible.
pub(crate) fn flood(from: SocketAddr, to: SocketAddr, seconds: f64, rate: Option<u32>) -> Done {
    let socket = UdpSocket::bind(from)?;
    socket.connect(to)?;
    let end = now_ns() + to_ns(seconds);
    match rate {
        Some(rate) => paced(&socket, 1_000_000_000 / u64::from(rate.max(1)), end),
        None => flat_out(&socket, end),
    }
}

/// Counts the datagrams that arrive at `at`, until it is killed, and writes the times at which they
/// were sent to `log`. It wakes up every millisecond and
/// never blocks on the socket, so that the delivery of a packet wakes no thread. The cost of that
/// would be charged to the reader of the queue, which delivers the packets.
pub(crate) fn sink(at: SocketAddr, log: Option<&Path>) -> Done {
    let socket = UdpSocket::bind(at)?;
    setsockopt(&socket, RcvBufForce, &SINK_BUFFER)?;
    let meter = Meter::start(move || drops_of(at.port()));
    let mut log = log.map(File::create).transpose()?;
    let mut bytes = [PAYLOAD; RECEIVE_BATCH];
    loop {
        match receive_batch(&socket, &mut bytes) {
            Ok(0) | Err(Errno::EAGAIN | Errno::EINTR) => nap_ms(1),
            Ok(received) => {
                if let Some(log) = &mut log {
                    let times: Vec<u8> =
                        bytes[..received].iter().flat_map(|b| &b[..8]).copied().collect();
                    log.write_all(&times)?;
                }
                meter.add(received as u64);
            }
            Err(error) => return Err(error.into()),
        }
    }
}

fn flat_out(socket: &UdpSocket, end: u64) -> Done {
    let mut headers = MultiHeaders::<SockaddrIn>::preallocate(SEND_BATCH, None);
    let slices = [[IoSlice::new(&PAYLOAD)]; SEND_BATCH];
    let addresses = [None; SEND_BATCH];
    let fd = socket.as_raw_fd();
    while now_ns() < end {
        match sendmmsg(fd, &mut headers, &slices, addresses, [], MsgFlags::empty()) {
            // The device is full, or the sink is not ready yet: the flood continues.
            Ok(_) | Err(Errno::ENOBUFS | Errno::EAGAIN | Errno::EINTR | Errno::ECONNREFUSED) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn paced(socket: &UdpSocket, gap: u64, end: u64) -> Done {
    let mut due = now_ns();
    while due < end {
        while now_ns() < due {
            std::hint::spin_loop();
        }
        let mut payload = PAYLOAD;
        payload[..8].copy_from_slice(&now_ns().to_le_bytes());
        socket.send(&payload)?;
        due += gap;
    }
    Ok(())
}

fn receive_batch(socket: &UdpSocket, bytes: &mut [[u8; 64]; RECEIVE_BATCH]) -> nix::Result<usize> {
    let mut slices: Vec<_> = bytes.iter_mut().map(|b| [IoSliceMut::new(b)]).collect();
    let mut headers = MultiHeaders::<SockaddrIn>::preallocate(RECEIVE_BATCH, None);
    let flags = MsgFlags::MSG_DONTWAIT;
    recvmmsg(socket.as_raw_fd(), &mut headers, &mut slices, flags, None).map(Iterator::count)
}

/// Datagrams that this namespace's sockets on `port` dropped: the last column of `/proc/net/udp`,
/// whose second one is `ADDRESS:PORT` in hex.
fn drops_of(port: u16) -> u64 {
    let table = fs::read_to_string("/proc/thread-self/net/udp").unwrap_or_default();
    let local = format!(":{port:04X}");
    let ours = |line: &&str| line.split_whitespace().nth(1).is_some_and(|a| a.ends_with(&local));
    let drops = |line: &str| line.split_whitespace().last().and_then(|n| n.parse::<u64>().ok());
    table.lines().filter(ours).filter_map(drops).sum()
}

pub(super) fn to_ns(seconds: f64) -> u64 {
    to_u64(std::time::Duration::from_secs_f64(seconds).as_nanos())
}
