//! A packet socket at one device, or at all.

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};

/// Opens one in the namespace of this thread. No packet arrives until it is bound. With `leaving`
/// it also gets those that are sent.
pub(super) fn open(leaving: bool) -> io::Result<OwnedFd> {
    let socket = socket(AddressFamily::Packet, SockType::Datagram, SockFlag::SOCK_CLOEXEC, None)?;
    set(&socket, libc::SOL_PACKET, libc::PACKET_IGNORE_OUTGOING, &i32::from(!leaving))?;
    Ok(socket)
}

/// Binds it to all protocols. A socket for IP alone would get neither sent packets nor those of a
/// bridge, and the kernel would clone each packet for it.
#[expect(unsafe_code, reason = "nix cannot make the address of a packet socket")]
pub(super) fn bind(socket: &OwnedFd, device: Option<u32>) -> io::Result<()> {
    // SAFETY: all zeroes is a valid sockaddr_ll.
    let mut at: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
    at.sll_family = libc::AF_PACKET as u16;
    at.sll_protocol = (libc::ETH_P_ALL.cast_unsigned() as u16).to_be();
    at.sll_ifindex = device.unwrap_or(0).cast_signed();
    let len = size_of_val(&at) as u32;
    // SAFETY: a sockaddr_ll on this stack frame, with its size.
    Errno::result(unsafe { libc::bind(socket.as_raw_fd(), (&raw const at).cast(), len) })?;
    Ok(())
}

#[expect(unsafe_code, reason = "nix knows few options of packet sockets")]
pub(super) fn set<T>(socket: &OwnedFd, level: i32, name: i32, value: &T) -> io::Result<()> {
    let (fd, len) = (socket.as_raw_fd(), size_of::<T>() as u32);
    // SAFETY: the value lives through the call, and its size is given.
    let result = unsafe { libc::setsockopt(fd, level, name, (&raw const *value).cast(), len) };
    Errno::result(result)?;
    Ok(())
}
