//! The envelope of everything that a controller sends to agents.
//!
//! ```text
//! signature (64 bytes) | time (8 bytes) | message
//! ```
//!
//! The signature covers the subject, the time and the message. The subject of a request contains
//! the agent's id, which is new at each start of an agent; that of an order to all contains the id
//! of the run. The time is that of the controller's monotonic clock, and differs in each envelope.
//! `agent/replays.rs` uses it to refuse repeated and delayed messages.
//!
//! An agent accepts the rules in the server's bucket only if a signed order has their SHA-256
//! digest. Each run of a hunt is signed for that hunt, and an agent runs it at most once.

use raftq_bus::{PublicKey, SIGNATURE, SigningKey};
use raftq_common::clock;
use raftq_common::time::Nanos;
use sha2::{Digest, Sha256};
use std::fs::File;
use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes that an envelope adds to a message.
pub(super) const ENVELOPE: usize = SIGNATURE + 8;

/// The length of an id, in hexadecimal digits.
const ID: usize = 32;

/// Puts the messages of a controller into envelopes. Without a key their signatures are zeros.
pub(super) struct Signer {
    key: Option<SigningKey>,
    /// The time in the last envelope.
    last: AtomicU64,
}

impl Signer {
    pub(super) fn new(key: Option<SigningKey>) -> Self {
        Self { key, last: AtomicU64::new(0) }
    }

    pub(super) fn public(&self) -> Option<String> {
        self.key.as_ref().map(SigningKey::public)
    }

    pub(super) fn seal(&self, subject: &str, message: &[u8]) -> Vec<u8> {
        self.last.fetch_max(clock::now_ns().0, Ordering::Relaxed);
        let sent = self.last.fetch_add(1, Ordering::Relaxed);
        let contents = [&sent.to_le_bytes(), message].concat();
        let sign = |key: &SigningKey| key.sign(&covered(subject, &contents));
        [self.key.as_ref().map_or_else(|| vec![0; SIGNATURE], sign), contents].concat()
    }
}

/// Returns the time and the message in an envelope; `None` if the key has not signed them for this
/// subject.
pub(super) fn open<'e>(
    key: Option<&PublicKey>,
    subject: &str,
    envelope: &'e [u8],
) -> Option<(Nanos, &'e [u8])> {
    let (signature, contents) = envelope.split_at_checked(SIGNATURE)?;
    let (sent, message) = contents.split_first_chunk()?;
    let is_signed = key.is_none_or(|key| key.verifies(&covered(subject, contents), signature));
    is_signed.then_some((Nanos(u64::from_le_bytes(*sent)), message))
}

/// Lets a signed message refer to a value in the bucket.
pub(super) fn digest(value: &[u8]) -> [u8; 32] {
    Sha256::digest(value).into()
}

/// An id that cannot be guessed, and never occurs again.
pub(super) fn new_id() -> io::Result<String> {
    let mut bytes = [0; ID / 2];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(format!("{:0ID$x}", u128::from_ne_bytes(bytes)))
}

/// Whether a text has the form of an id, and so can be a word of a subject.
pub(super) fn is_id(text: &str) -> bool {
    text.len() == ID && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// A subject contains no line break.
fn covered(subject: &str, contents: &[u8]) -> Vec<u8> {
    [b"raftq order\n", subject.as_bytes(), b"\n", contents].concat()
}
