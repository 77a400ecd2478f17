//! The keys of one direction, and its records (RFC 5246, 5288, 7905 and 8446).

use super::{RECORD_HEADER, Random, Secret};
use raftq_common::number::{to_u8, to_u16};
use ring::aead::{self, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

/// The part of the nonce that a record of TLS 1.2 with AES-GCM contains.
const EXPLICIT_NONCE: usize = 8;

/// A cipher suite.
#[derive(Clone, Copy, Debug)]
pub(super) struct Suite {
    pub(super) is_1_3: bool,
    cipher: &'static aead::Algorithm,
    hash: hmac::Algorithm,
}

impl Suite {
    pub(super) fn of(number: u16) -> Option<Self> {
        let (cipher, hash) = match number {
            0x1301 | 0x009c | 0x009e | 0xc02b | 0xc02f => (&aead::AES_128_GCM, hmac::HMAC_SHA256),
            0x1302 | 0x009d | 0x009f | 0xc02c | 0xc030 => (&aead::AES_256_GCM, hmac::HMAC_SHA384),
            0x1303 | 0xcca8..=0xccaa => (&aead::CHACHA20_POLY1305, hmac::HMAC_SHA256),
            _ => return None,
        };
        Some(Self { is_1_3: number >> 8 == 0x13, cipher, hash })
    }

    fn has_explicit_nonce(self) -> bool {
        !self.is_1_3 && *self.cipher != aead::CHACHA20_POLY1305
    }

    fn mac(self, secret: &Secret, parts: &[&[u8]]) -> hmac::Tag {
        let mut context = hmac::Context::with_key(&hmac::Key::new(self.hash, secret.bytes()));
        for part in parts {
            context.update(part);
        }
        context.sign()
    }

    /// `HKDF-Expand-Label` without a context. Everything that is derived fits into one block.
    fn expand(self, secret: &Secret, label: &[u8], len: usize) -> Secret {
        let lengths = [0, to_u8(len), to_u8(label.len() + 6)];
        let block = self.mac(secret, &[&lengths, b"tls13 ", label, &[0, 1]]);
        Secret::new(&block.as_ref()[..len]).expect("a hash has at most 48 bytes")
    }

    /// The keys and nonces of both ends of TLS 1.2, one after the other.
    fn key_block(self, master: &Secret, [server, client]: &[Random; 2]) -> [u8; 96] {
        let label = b"key expansion";
        let (mut block, mut chain) = ([0; 96], self.mac(master, &[label, server, client]));
        for part in block.chunks_mut(chain.as_ref().len()) {
            part.copy_from_slice(
                self.mac(master, &[chain.as_ref(), label, server, client]).as_ref(),
            );
            chain = self.mac(master, &[chain.as_ref()]);
        }
        block
    }
}

#[derive(Debug)]
pub(super) struct Keys {
    suite: Suite,
    secret: Secret,
    key: LessSafeKey,
    nonce: [u8; NONCE_LEN],
    /// The number of the next record.
    sequence: u64,
}

impl Keys {
    /// `randoms` are those of the server and of the client.
    pub(super) fn new(
        suite: Suite,
        secret: Secret,
        randoms: &[Random; 2],
        is_client: bool,
    ) -> Self {
        let (key_len, mut nonce) = (suite.cipher.key_len(), [0; NONCE_LEN]);
        let key = if suite.is_1_3 {
            nonce.copy_from_slice(suite.expand(&secret, b"iv", NONCE_LEN).bytes());
            UnboundKey::new(suite.cipher, suite.expand(&secret, b"key", key_len).bytes())
        } else {
            let (block, end) = (suite.key_block(&secret, randoms), usize::from(!is_client));
            let fixed = NONCE_LEN - if suite.has_explicit_nonce() { EXPLICIT_NONCE } else { 0 };
            nonce[..fixed].copy_from_slice(&block[2 * key_len + end * fixed..][..fixed]);
            UnboundKey::new(suite.cipher, &block[end * key_len..][..key_len])
        };
        let key = LessSafeKey::new(key.expect("it has the length of its cipher"));
        Self { suite, secret, key, nonce, sequence: 0 }
    }

    /// Follows a `KeyUpdate` of TLS 1.3.
    pub(super) fn update(&mut self) {
        let len = self.suite.hash.digest_algorithm().output_len();
        let next = self.suite.expand(&self.secret, b"traffic upd", len);
        *self = Self::new(self.suite, next, &[[0; 32]; 2], false);
    }

    /// Decrypts a record in place. Returns its type and its content.
    pub(super) fn open<'a>(
        &mut self,
        header: [u8; RECORD_HEADER],
        mut body: &'a mut [u8],
    ) -> Option<(u8, &'a [u8])> {
        let (mut nonce, sequence) = (self.nonce, self.sequence.to_be_bytes());
        let explicit = self.suite.has_explicit_nonce();
        let varying = if explicit { &*body.split_off_mut(..EXPLICIT_NONCE)? } else { &sequence };
        nonce[NONCE_LEN - EXPLICIT_NONCE..]
            .iter_mut()
            .zip(varying)
            .for_each(|(own, other)| *own ^= other);
        let mut legacy = [0; 13];
        legacy[..8].copy_from_slice(&sequence);
        legacy[8..11].copy_from_slice(&header[..3]);
        legacy[11..]
            .copy_from_slice(&to_u16(body.len().checked_sub(aead::MAX_TAG_LEN)?).to_be_bytes());
        let covered = if self.suite.is_1_3 { &header[..] } else { &legacy };
        let plain = &*self
            .key
            .open_in_place(Nonce::assume_unique_for_key(nonce), Aad::from(covered), body)
            .ok()?;
        self.sequence += 1;
        if !self.suite.is_1_3 {
            return Some((header[0], plain));
        }
        // The type is the last byte before the padding.
        let end = plain.iter().rposition(|byte| *byte != 0)?;
        Some((plain[end], &plain[..end]))
    }
}
