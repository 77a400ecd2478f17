//! Key pairs in the NKEY format (Ed25519): one for logging in, and one with which a controller
//! signs its orders. The latter has the type "operator", so that the two cannot be confused.

use nkeys::{KeyPair, KeyPairType};
use raftq_common::error::{Context, Error, Result};
use raftq_common::{input, text};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The size of a signature, in bytes.
pub const SIGNATURE: usize = 64;

/// The largest file with a key or with certificates.
pub(crate) const FILE_MAX: u64 = 16 << 20;

/// A controller's private key.
#[derive(Clone)]
pub struct SigningKey(KeyPair);

/// A controller's public key. It is displayed as it is in its file.
#[derive(Clone, Debug)]
pub struct PublicKey(KeyPair);

/// Creates a user's NKEY, for logging in. Returns its public key and its seed.
pub fn new_key() -> Result<(String, String)> {
    texts(&KeyPair::new_user())
}

impl SigningKey {
    /// Creates a key. Returns the texts of its public key and its seed.
    pub fn create() -> Result<(String, String)> {
        texts(&KeyPair::new_operator())
    }

    /// Reads a file with the seed. Refuses one that other users can read or write.
    pub fn read(path: &Path) -> Result<Self> {
        let pair = find(path, KeyPair::from_seed, "signing key (SO...)", "controller.key")?;
        refuse_mode(path, 0o077, "read or change", "600")?;
        Ok(Self(pair))
    }

    /// The key that agents need.
    #[must_use]
    pub fn public(&self) -> String {
        self.0.public_key()
    }

    /// Returns [`SIGNATURE`] bytes.
    #[must_use]
    pub fn sign(&self, bytes: &[u8]) -> Vec<u8> {
        self.0.sign(bytes).expect("it was made from a seed")
    }
}

impl PublicKey {
    /// Reads a file with the key. Refuses one that other users can write.
    pub fn read(path: &Path) -> Result<Self> {
        let pair = find(path, KeyPair::from_public_key, "public key (O...)", "controller.pub")?;
        refuse_mode(path, 0o022, "change", "644")?;
        Ok(Self(pair))
    }

    /// Whether the signature was made for these bytes, with the private key.
    #[must_use]
    pub fn verifies(&self, bytes: &[u8], signature: &[u8]) -> bool {
        self.0.verify(bytes, signature).is_ok()
    }
}

impl std::fmt::Display for PublicKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.public_key())
    }
}

/// Reads a text file with a secret or a key.
pub(crate) fn read(path: &Path) -> Result<String> {
    let failed = || format!("cannot read {}", path.display());
    text::decode(input::read(path, FILE_MAX).context(failed)?).context(failed)
}

fn texts(pair: &KeyPair) -> Result<(String, String)> {
    Ok((pair.public_key(), pair.seed().context(|| "cannot create a key".into())?))
}

/// The first word of a file that is a controller's key.
fn find<E>(
    path: &Path,
    parse: impl Fn(&str) -> std::result::Result<KeyPair, E>,
    what: &str,
    name: &str,
) -> Result<KeyPair> {
    let text = read(path)?;
    let mut pairs = text.split_whitespace().filter_map(|word| parse(word).ok());
    pairs.find(|pair| pair.key_pair_type() == KeyPairType::Operator).ok_or_else(|| {
        let path = path.display();
        Error::new(format!("{path} has no {what}; `raftq fleet keys` writes one to {name}"))
    })
}

fn refuse_mode(path: &Path, bits: u32, can: &str, right: &str) -> Result<()> {
    let shown = path.display();
    let file = path.metadata().context(|| format!("cannot read {shown}"))?;
    if file.is_file() && file.mode() & bits != 0 {
        let why = format!("other users can {can} the key {shown}; run: chmod {right} {shown}");
        return Err(Error::new(why));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn only_the_signed_bytes_pass_and_only_with_the_signers_key() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = |name: &str, text: String| {
            let path = directory.path().join(name);
            std::fs::write(&path, text).expect("a file");
            std::fs::set_permissions(&path, PermissionsExt::from_mode(0o600)).expect("it is ours");
            path
        };
        let [(public, secret), (other, _)] = [(); 2].map(|()| SigningKey::create().expect("keys"));
        let signature = SigningKey::read(&file("secret", secret)).expect("a key").sign(b"order");
        let [public, other] = [file("public", public), file("other", other)];
        assert!(SigningKey::read(&public).is_err());
        let [public, other] = [public, other].map(|path| PublicKey::read(&path).expect("a key"));
        assert!(public.verifies(b"order", &signature));
        assert!(!public.verifies(b"other", &signature) && !other.verifies(b"order", &signature));
        assert!(!public.verifies(b"order", &signature[1..]));
    }
}
