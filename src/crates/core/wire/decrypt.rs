//! The layer between the byte stream and the framing, for encrypted connections.

use super::decoder::{Connection, Way};
use super::stream::Piece;

/// Decrypts one connection. The rules for decoders apply: no guesses, no panic, bounded memory.
pub trait Decryptor: Send + std::fmt::Debug {
    /// Takes the next piece of a direction, and passes on the plaintext that it completes. What
    /// cannot be decrypted is passed on as a gap.
    fn take(&mut self, way: Way, piece: Piece<'_>, plain: &mut dyn FnMut(Piece<'_>));
}

/// Creates the decryptor of each connection of a cluster.
pub trait Decryption: Send + std::fmt::Debug {
    /// Returns `None` for a connection that is read as it is.
    fn open(&mut self, connection: &Connection) -> Option<Box<dyn Decryptor>>;
}
