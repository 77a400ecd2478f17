//! Accepts connections to the API: on a Unix socket next to the run's record, for its owner only,
//! and on a loopback address, for any user of this host.
//!
//! Identifies the client, and reads and writes without blocking. `http.rs` and the API handle the
//! requests.

use crate::state_directory::directory;
use nix::sys::socket::{getsockopt, sockopt};
use nix::unistd::Uid;
use raftq_common::Error;
use sha2::{Digest as _, Sha256};
use std::fmt;
use std::fs::{self, Permissions};
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

/// The file extension of control sockets in the run directory.
pub const ENDING: &str = "sock";

/// The file extension of control sockets that do not accept connections yet.
pub const UNREADY: &str = "half";

/// A loopback address at which the API is served.
#[derive(Clone, Copy, Debug)]
pub struct Listen {
    /// The address.
    pub at: SocketAddr,
    /// The token that requests must have; without one any local user may send requests.
    pub token: Option<Token>,
}

impl From<SocketAddr> for Listen {
    fn from(at: SocketAddr) -> Self {
        Self { at, token: None }
    }
}

/// The secret of clients that may send requests. Only its hash is kept, so that comparing it takes
/// the same time whatever is sent.
#[derive(Clone, Copy)]
pub struct Token([u8; 32]);

impl Token {
    /// The token with this text.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(Sha256::digest(text).into())
    }

    /// Whether this is the token.
    #[must_use]
    pub fn is(&self, text: &str) -> bool {
        let differ = |all: u8, (one, other): (&u8, &u8)| all | (one ^ other);
        self.0.iter().zip(&Self::new(text).0).fold(0, differ) == 0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token")
    }
}

/// A listening socket. Dropping it closes it, and deletes the file of a Unix socket.
#[derive(Debug)]
pub enum ControlListener {
    /// A Unix socket in the run directory.
    Own(UnixListener, PathBuf),
    /// A loopback address.
    Loopback(TcpListener, Listen),
}

impl ControlListener {
    /// The control socket of a run, which only its owner and root may use.
    pub fn own(run_id: &str) -> io::Result<Self> {
        Self::at(path(run_id))
    }

    /// The file gets its name once the socket accepts connections, so that clients that wait for
    /// the file are not refused.
    fn at(path: PathBuf) -> io::Result<Self> {
        let unready = path.with_extension(UNREADY);
        // A run id is never used twice, so no process uses a file that is there.
        forget(&unready)?;
        let listener = UnixListener::bind(&unready)?;
        fs::set_permissions(&unready, Permissions::from_mode(0o600))?;
        listener.set_nonblocking(true)?;
        fs::rename(&unready, &path)?;
        Ok(Self::Own(listener, path))
    }

    /// Listens on a loopback address. Any other is refused, since every host that reaches it could
    /// cut the cluster.
    pub fn loopback(listen: Listen) -> Result<Self, Error> {
        let Listen { at: address, token } = listen;
        if !address.ip().is_loopback() {
            return Err(Error::with_hint(
                format!(
                    "{address} is not a loopback address: other hosts could control the cluster"
                ),
                format!("--listen 127.0.0.1:{0} or [::1]:{0}", address.port()),
            ));
        }
        let listen = || -> io::Result<_> {
            let listener = TcpListener::bind(address)?;
            listener.set_nonblocking(true)?;
            let bound = listener.local_addr()?;
            Ok(Self::Loopback(listener, Listen { at: bound, token }))
        };
        listen().map_err(|e| {
            Error::with_hint(
                format!("cannot listen at {address} ({e})"),
                "name another port with --listen; 0 takes a free one",
            )
        })
    }

    /// The token that requests need here.
    #[must_use]
    pub const fn token(&self) -> Option<Token> {
        match self {
            Self::Own(..) => None,
            Self::Loopback(_, listen) => listen.token,
        }
    }

    /// Accepts the next connection, if there is one.
    pub fn let_in(&self) -> io::Result<Option<(Stream, Visitor)>> {
        let came = match self {
            Self::Own(listener, _) => listener.accept().and_then(|(stream, _)| {
                stream.set_nonblocking(true)?;
                let who = getsockopt(&stream, sockopt::PeerCredentials)?;
                Ok((Stream::Own(stream), Visitor::User { uid: who.uid(), pid: who.pid() }))
            }),
            Self::Loopback(listener, at) => listener.accept().and_then(|(stream, from)| {
                stream.set_nonblocking(true)?;
                stream.set_nodelay(true)?;
                Ok((Stream::Loopback(stream), Visitor::Address { from, at: at.at }))
            }),
        };
        match came {
            Ok(came) => Ok(Some(came)),
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(e) => Err(e),
        }
    }
}

impl AsFd for ControlListener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Own(listener, _) => listener.as_fd(),
            Self::Loopback(listener, _) => listener.as_fd(),
        }
    }
}

impl Drop for ControlListener {
    fn drop(&mut self) {
        if let Self::Own(_, path) = self {
            let _ = fs::remove_file(path);
        }
    }
}

impl fmt::Display for ControlListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Own(_, path) => path.display().fmt(f),
            Self::Loopback(_, listen) => write!(f, "http://{}", listen.at),
        }
    }
}

/// The path of a run's control socket.
#[must_use]
pub fn path(run_id: &str) -> PathBuf {
    directory().join(format!("{run_id}.{ENDING}"))
}

/// The control sockets in the run directory: the run's id and the path of each.
pub fn sockets() -> io::Result<Vec<(String, PathBuf)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory())? {
        let path = entry?.path();
        let is_socket = path.extension().is_some_and(|ending| ending == ENDING);
        if let Some(id) = path.file_stem().filter(|_| is_socket) {
            found.push((id.to_string_lossy().into_owned(), path));
        }
    }
    found.sort();
    Ok(found)
}

/// Deletes a file, which may be gone already.
pub fn forget(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(e),
        _ => Ok(()),
    }
}

/// The client of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visitor {
    /// On the Unix socket: a user of this host, and the client's process.
    User {
        /// The user id.
        uid: u32,
        /// The process id.
        pid: i32,
    },
    /// On a loopback address.
    Address {
        /// The client's address.
        from: SocketAddr,
        /// Our address.
        at: SocketAddr,
    },
}

impl Visitor {
    /// Whether the client may send requests at all. On a loopback address every user of this host
    /// may, with the token if there is one.
    #[must_use]
    pub fn is_welcome(&self) -> bool {
        match self {
            Self::User { uid, .. } => *uid == 0 || *uid == Uid::effective().as_raw(),
            Self::Address { .. } => true,
        }
    }
}

impl fmt::Display for Visitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User { uid, pid } => write!(f, "uid {uid}, pid {pid}"),
            Self::Address { from, .. } => from.fmt(f),
        }
    }
}

/// A connection that never blocks.
#[derive(Debug)]
pub enum Stream {
    /// On the Unix socket.
    Own(UnixStream),
    /// On a loopback address.
    Loopback(TcpStream),
}

impl Stream {
    /// Ends sending. What still arrives has to be read before the connection is closed, or the
    /// client may lose what was sent.
    pub fn end(&self) {
        // Fails if the client has closed the connection.
        let _ = match self {
            Self::Own(stream) => stream.shutdown(Shutdown::Write),
            Self::Loopback(stream) => stream.shutdown(Shutdown::Write),
        };
    }
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Own(stream) => stream.as_fd(),
            Self::Loopback(stream) => stream.as_fd(),
        }
    }
}

impl Read for Stream {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Own(stream) => stream.read(to),
            Self::Loopback(stream) => stream.read(to),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, from: &[u8]) -> io::Result<usize> {
        match self {
            Self::Own(stream) => stream.write(from),
            Self::Loopback(stream) => stream.write(from),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{ControlListener, Token};
    use std::os::unix::net::UnixStream;

    #[test]
    fn a_control_socket_accepts_connections_as_soon_as_its_file_exists() {
        let directory = tempfile::tempdir().expect("a directory");
        for i in 0..200 {
            let path = directory.path().join(format!("{i}.sock"));
            let wanted = path.clone();
            let client = std::thread::spawn(move || {
                while !wanted.exists() {}
                UnixStream::connect(&wanted).map(drop)
            });
            let door = ControlListener::at(path.clone()).expect("it listens");
            client.join().expect("no panic").expect("it connects");
            drop(door);
            assert!(!path.exists());
        }
    }

    #[test]
    fn a_token_is_itself_and_nothing_else() {
        let token = Token::new("k7Qe-secret");
        assert!(token.is("k7Qe-secret"));
        for other in ["", "k7Qe-secre", "k7Qe-secret ", "K7Qe-secret"] {
            assert!(!token.is(other), "{other}");
        }
        assert_eq!(format!("{token:?}"), "Token");
    }
}
