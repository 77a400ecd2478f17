//! The lines of an `SSLKEYLOGFILE`: a label, the client's random bytes, and a secret (RFC 9850).

use super::{Label, Random, Secret, Secrets};
use std::collections::HashMap;
use std::fmt::Write;

/// Reads one line. `None` for comments, other labels, and anything else.
#[must_use]
pub fn parse(line: &[u8]) -> Option<(Random, Label, Secret)> {
    let mut words =
        std::str::from_utf8(line).ok()?.trim_start_matches('\u{feff}').split_ascii_whitespace();
    let name = words.next()?;
    let (label, _) = Label::ALL.into_iter().find(|(_, own)| *own == name)?;
    let mut bytes = || {
        let (digits, mut bytes) = (words.next()?, [0; 48]);
        let own = bytes.get_mut(..digits.len() / 2)?;
        for (i, byte) in own.iter_mut().enumerate() {
            *byte = u8::from_str_radix(digits.get(2 * i..2 * i + 2)?, 16).ok()?;
        }
        Secret::new(own)
    };
    Some((bytes()?.bytes().try_into().ok()?, label, bytes()?))
}

/// Writes one line, with its line break.
#[must_use]
pub fn line(session: &Random, label: Label, secret: &Secret) -> String {
    let mut line = Label::ALL[label as usize].1.to_owned();
    for bytes in [session, secret.bytes()] {
        line.push(' ');
        for byte in bytes {
            let _ = write!(line, "{byte:02x}");
        }
    }
    line + "\n"
}

/// All secrets of a complete key log, for recorded packets.
#[derive(Debug, Default)]
pub struct KeyLog(HashMap<(Random, usize), Secret>);

impl KeyLog {
    /// Reads the text of a file.
    #[must_use]
    pub fn new(text: &str) -> Self {
        let all = text.lines().filter_map(|line| parse(line.as_bytes()));
        Self(all.map(|(session, label, secret)| ((session, label as usize), secret)).collect())
    }

    /// Whether it has no secret.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Secrets for KeyLog {
    fn expect(&self, _: &Random) {}

    fn find(&self, session: &Random, label: Label) -> Option<Secret> {
        self.0.get(&(*session, label as usize)).copied()
    }

    fn forget(&self, _: &Random) {}
}
