//! Decrypts TLS 1.2 and 1.3 with the secrets of each session. It changes no byte, and needs no
//! certificate.
//!
//! A connection is read as it is until a `ClientHello` appears, so plain connections and those that
//! switch to TLS after a greeting work, too. `keys.rs` derives the keys, and `key_log.rs` reads and
//! writes the format of `SSLKEYLOGFILE`.

pub mod key_log;
mod keys;

use super::balance::NO_SECRET;
use super::decoder::{Connection, Way};
use super::stream::Piece;
use keys::{Keys, Suite};
use std::sync::Arc;

/// The `ClientHello` has to come within this many bytes of a connection.
const GREETING_MAX: usize = 16 << 10;

const RECORD_HEADER: usize = 5;
const RECORD_MAX: usize = (1 << 14) + 2_048;

/// Limit of the records of a direction that wait for their secret, or belong to the handshake.
const WAITING_MAX: usize = 24;

/// The length of an encrypted alert of TLS 1.3.
const ALERT_LEN: usize = 19;

const CHANGE_CIPHER_SPEC: u8 = 20;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;
const CLIENT_HELLO: u8 = 1;
const SERVER_HELLO: u8 = 2;
const KEY_UPDATE: u8 = 24;

/// Why a connection cannot be read, if it was opened before raftq attached.
const TOO_OLD: &str = "TLS, in a connection from before raftq attached";

/// The random bytes of a `ClientHello`, which identify a session.
pub type Random = [u8; 32];

/// Which secret of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    /// The master secret of TLS 1.2.
    Master,
    /// What the client of TLS 1.3 sends after the handshake.
    Client,
    /// The same for the server.
    Server,
    /// The client's part of the handshake. Only Wireshark needs it.
    ClientHandshake,
    /// The same for the server.
    ServerHandshake,
}

impl Label {
    /// All of them, with their names in a key log.
    pub const ALL: [(Self, &'static str); 5] = [
        (Self::Master, "CLIENT_RANDOM"),
        (Self::Client, "CLIENT_TRAFFIC_SECRET_0"),
        (Self::Server, "SERVER_TRAFFIC_SECRET_0"),
        (Self::ClientHandshake, "CLIENT_HANDSHAKE_TRAFFIC_SECRET"),
        (Self::ServerHandshake, "SERVER_HANDSHAKE_TRAFFIC_SECRET"),
    ];
}

/// A secret of up to 48 bytes. It is never shown.
#[derive(Clone, Copy)]
pub struct Secret {
    bytes: [u8; 48],
    len: usize,
}

impl Secret {
    /// `None` if it is empty or too long.
    #[must_use]
    pub fn new(secret: &[u8]) -> Option<Self> {
        let mut bytes = [0; 48];
        bytes.get_mut(..secret.len())?.copy_from_slice(secret);
        (!secret.is_empty()).then_some(Self { bytes, len: secret.len() })
    }

    fn bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret")
    }
}

/// Where the secrets of sessions come from.
pub trait Secrets: Send + Sync + std::fmt::Debug {
    /// A session between peers begins. Its secrets do not exist yet.
    fn expect(&self, session: &Random);
    /// A secret of a session, if it is known by now.
    fn find(&self, session: &Random, label: Label) -> Option<Secret>;
    /// The secrets of a session are not needed any more.
    fn forget(&self, session: &Random);
    /// Erases the secrets of sessions that were not announced. It is called regularly.
    fn discard_others(&self) {}
}

#[derive(Debug, Default)]
struct Direction {
    /// Records that are incomplete, or wait for their secret.
    pending: Vec<u8>,
    secret: Option<Secret>,
    keys: Option<Keys>,
    /// TLS 1.2: whether its `ChangeCipherSpec` was seen. TLS 1.3: whether the handshake is over.
    has_begun: bool,
    /// The encrypted records of the handshake that were passed over.
    skipped: usize,
    is_lost: bool,
    /// The first byte of the connection, if it came alone. It may select TLS.
    selector: Option<u8>,
    /// Whether `pending` has a whole record.
    is_waiting: bool,
    /// Bytes of the handshake, and those around the plaintext in records.
    overhead: u64,
}

/// Decrypts one connection.
#[derive(Debug)]
pub(super) struct Decryptor {
    secrets: Arc<dyn Secrets>,
    /// How many bytes may still come before the `ClientHello`.
    greeting: usize,
    is_whole: bool,
    /// Whether the client has gone on after the handshake. Before that it accepts no data.
    is_established: bool,
    client: Option<Way>,
    session: Option<Random>,
    /// The suite and the random bytes of the `ServerHello`.
    server: Option<(Suite, Random)>,
    directions: [Direction; 2],
    /// Why it cannot be read. Its owner takes this.
    pub(super) failure: Option<&'static str>,
}

/// What became of a record.
enum Outcome<'a> {
    Plain(&'a [u8]),
    NoSecret,
    Failed(&'static str),
}

impl Decryptor {
    pub(super) fn new(connection: &Connection, secrets: &Arc<dyn Secrets>) -> Self {
        Self {
            secrets: Arc::clone(secrets),
            greeting: GREETING_MAX,
            is_whole: connection.whole,
            is_established: false,
            client: None,
            session: None,
            server: None,
            directions: Default::default(),
            failure: None,
        }
    }

    /// Bytes of memory that it uses.
    pub(super) fn memory(&self) -> usize {
        self.directions.iter().map(|direction| direction.pending.capacity()).sum()
    }

    /// The bytes of a direction that were not passed on, and hide no message.
    pub(super) fn accounted(&self, way: Way) -> u64 {
        let Direction { pending, is_waiting, overhead, .. } = &self.directions[way.index()];
        overhead + if *is_waiting && self.is_established { 0 } else { pending.len() as u64 }
    }

    /// The directions in which records wait for their secret; the client's is first.
    pub(super) fn waiting(&self) -> impl Iterator<Item = Way> + use<> {
        let client = self.client.unwrap_or(Way::There);
        let waits = self.directions.each_ref().map(|it| it.is_waiting && !it.is_lost);
        [client, client.other()].into_iter().filter(move |way| waits[way.index()])
    }

    /// Takes the next piece of a direction, and passes on the plaintext that it completes. What
    /// cannot be decrypted is passed on as a gap.
    pub(super) fn take(&mut self, way: Way, piece: Piece<'_>, plain: &mut dyn FnMut(Piece<'_>)) {
        if self.holds_selector(way, piece, plain) {
            return;
        }
        let mut bytes = match piece {
            Piece::Bytes { bytes, .. } => bytes,
            Piece::Gap(_) => {
                self.directions[way.index()].is_lost = self.client.is_some();
                return plain(piece);
            }
        };
        if self.client.is_none() {
            if !self.is_whole
                && self.greeting == GREETING_MAX
                && bytes.starts_with(&[APPLICATION_DATA, 3, 3])
            {
                self.failure = Some(TOO_OLD);
            }
            // Systems that share a port send one byte before it, which selects TLS.
            let start = (0..2).find(|at| is_client_hello(&bytes[*at..]));
            let Some(start) = start.filter(|_| self.greeting > 0) else {
                self.greeting = self.greeting.saturating_sub(bytes.len());
                return plain(piece);
            };
            (self.client, bytes) = (Some(way), &bytes[start..]);
            self.directions[way.index()].overhead += start as u64;
        }
        if self.directions[way.index()].is_lost {
            return plain(Piece::Gap(bytes.len() as u64));
        }
        self.decrypt(way, bytes, plain);
    }

    /// Keeps a first byte that comes alone, and passes it on later unless a `ClientHello` follows.
    fn holds_selector(
        &mut self,
        way: Way,
        piece: Piece<'_>,
        plain: &mut dyn FnMut(Piece<'_>),
    ) -> bool {
        let is_first = self.is_whole && self.client.is_none() && self.greeting == GREETING_MAX;
        let own = &mut self.directions[way.index()];
        match (own.selector.take(), piece) {
            (None, Piece::Bytes { bytes: &[byte], .. }) if is_first => {
                own.selector = Some(byte);
                own.overhead += 1;
                self.greeting -= 1;
            }
            (Some(_), Piece::Bytes { bytes, .. }) if is_client_hello(bytes) => {}
            (Some(byte), _) => {
                own.overhead -= 1;
                plain(Piece::Bytes { bytes: &[byte], starts: true });
            }
            (None, _) => {}
        }
        own.selector.is_some()
    }

    /// Passes on the plaintext of the records that wait, and of those that these bytes complete.
    pub(super) fn decrypt(&mut self, way: Way, bytes: &[u8], plain: &mut dyn FnMut(Piece<'_>)) {
        let mut pending = std::mem::take(&mut self.directions[way.index()].pending);
        pending.extend_from_slice(bytes);
        match self.records(way, &mut pending, plain) {
            Ok(done) => {
                pending.drain(..done);
                self.directions[way.index()].pending = pending;
            }
            Err(why) => {
                (self.failure, self.directions[way.index()].is_lost) = (Some(why), true);
                plain(Piece::Gap(pending.len() as u64));
            }
        }
    }

    /// Reads all whole records. Returns how many bytes are done.
    fn records(
        &mut self,
        way: Way,
        bytes: &mut [u8],
        plain: &mut dyn FnMut(Piece<'_>),
    ) -> Result<usize, &'static str> {
        let (mut at, mut done, mut waiting) = (0, 0, 0);
        while let Some(&header) = bytes[at..].first_chunk::<RECORD_HEADER>() {
            let len = usize::from(u16::from_be_bytes([header[3], header[4]]));
            if header[1] != 3 || len > RECORD_MAX {
                return Err("TLS, with bytes that are no record");
            }
            let Some(body) = bytes[at + RECORD_HEADER..].get_mut(..len) else { break };
            at += RECORD_HEADER + len;
            let is_1_3 = self.server.is_some_and(|(suite, _)| suite.is_1_3);
            self.is_established |= header[0] == APPLICATION_DATA
                && (!is_1_3 || (self.client == Some(way) && len > ALERT_LEN));
            match if waiting > 0 { Outcome::NoSecret } else { self.record(way, header, body) } {
                Outcome::Plain(bytes) => {
                    self.directions[way.index()].overhead += (at - done - bytes.len()) as u64;
                    done = at;
                    if !bytes.is_empty() {
                        plain(Piece::Bytes { bytes, starts: true });
                    }
                }
                Outcome::NoSecret if waiting < WAITING_MAX => waiting += 1,
                Outcome::NoSecret => return Err(NO_SECRET),
                Outcome::Failed(why) => return Err(why),
            }
        }
        self.directions[way.index()].is_waiting = waiting > 0;
        Ok(done)
    }

    fn record<'a>(
        &mut self,
        way: Way,
        header: [u8; RECORD_HEADER],
        body: &'a mut [u8],
    ) -> Outcome<'a> {
        let Some((suite, server_random)) = self.server else { return self.hello(header[0], body) };
        let has_begun = self.directions[way.index()].has_begun;
        let is_encrypted = if suite.is_1_3 { header[0] == APPLICATION_DATA } else { has_begun };
        if !is_encrypted {
            self.directions[way.index()].has_begun |=
                !suite.is_1_3 && header[0] == CHANGE_CIPHER_SPEC;
            return Outcome::Plain(&[]);
        }
        self.fetch_secrets(suite);
        let (is_client, randoms) =
            (self.client == Some(way), [server_random, self.session.unwrap_or_default()]);
        // A response is understood only after its request.
        if !is_client && self.waiting().next() == self.client {
            return Outcome::NoSecret;
        }
        let direction = &mut self.directions[way.index()];
        let Some(secret) = direction.secret else { return Outcome::NoSecret };
        let keys =
            direction.keys.get_or_insert_with(|| Keys::new(suite, secret, &randoms, is_client));
        match keys.open(header, body) {
            Some((kind, plain)) => {
                direction.has_begun = true;
                if suite.is_1_3 && kind == HANDSHAKE && plain.first() == Some(&KEY_UPDATE) {
                    keys.update();
                }
                Outcome::Plain(if kind == APPLICATION_DATA { plain } else { &[] })
            }
            // The handshake of TLS 1.3 has other keys, and is not needed.
            None if !has_begun && direction.skipped < WAITING_MAX => {
                direction.skipped += 1;
                Outcome::Plain(&[])
            }
            None => Outcome::Failed("TLS, with a record that its secret does not decrypt"),
        }
    }

    /// A hello has a type, a length, a version, and random bytes. In the server's, a session id and
    /// the suite follow.
    fn hello(&mut self, kind: u8, body: &[u8]) -> Outcome<'static> {
        let random =
            body.get(6..).and_then(<[u8]>::split_first_chunk).filter(|_| kind == HANDSHAKE);
        match (body.first(), random) {
            (Some(&CLIENT_HELLO), Some((random, _))) if self.session.is_none() => {
                self.secrets.expect(random);
                self.session = Some(*random);
            }
            (Some(&SERVER_HELLO), Some((random, [id, rest @ ..]))) => {
                let number = rest.get(usize::from(*id)..).and_then(<[u8]>::first_chunk);
                let Some(suite) = number.and_then(|it| Suite::of(u16::from_be_bytes(*it))) else {
                    return Outcome::Failed("TLS, with a cipher other than AES-GCM and ChaCha20");
                };
                self.server = Some((suite, *random));
            }
            _ if kind == APPLICATION_DATA => return Outcome::Failed("TLS, without a known cipher"),
            _ => {}
        }
        Outcome::Plain(&[])
    }

    /// Takes the secrets of both directions as soon as they are there.
    fn fetch_secrets(&mut self, suite: Suite) {
        let is_missing = |own: &Self| own.directions.iter().any(|it| it.secret.is_none());
        let Some(session) = self.session.filter(|_| is_missing(self)) else { return };
        for way in [Way::There, Way::Back] {
            let own = if self.client == Some(way) { Label::Client } else { Label::Server };
            let secret = &mut self.directions[way.index()].secret;
            *secret = secret.or_else(|| {
                self.secrets.find(&session, if suite.is_1_3 { own } else { Label::Master })
            });
        }
        if !is_missing(self) {
            self.secrets.forget(&session);
        }
    }
}

const fn is_client_hello(bytes: &[u8]) -> bool {
    matches!(bytes, [HANDSHAKE, 3, 0..=3, _, _, CLIENT_HELLO, ..])
}
