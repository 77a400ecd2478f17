//! Recognizes the other protocols that Consul and Nomad speak at the port of Raft.

/// Whether a segment consists of whole frames of yamux or of HTTP/2.
pub(super) fn is_other_protocol(bytes: &[u8]) -> bool {
    // yamux writes a header and its data apart.
    (bytes.len() == YAMUX_HEADER && yamux(bytes).is_some())
        || consists_of(bytes, yamux)
        || consists_of(bytes, http2)
}

const YAMUX_HEADER: usize = 12;

fn consists_of(mut bytes: &[u8], frame_len: fn(&[u8]) -> Option<usize>) -> bool {
    while let Some(rest) = frame_len(bytes).and_then(|len| bytes.get(len..)) {
        bytes = rest;
    }
    bytes.is_empty()
}

/// `version u8 | type u8 | flags u16 | stream u32 | length u32`
fn yamux(bytes: &[u8]) -> Option<usize> {
    match *bytes {
        [0, 0, _, _, 0, 0, 0, 0, ..] => None,
        [0, 0, 0, 0..16, _, _, _, _, 0, a, b, c, ..] => {
            Some(YAMUX_HEADER + u32::from_be_bytes([0, a, b, c]) as usize)
        }
        [0, 1..=3, 0, 0..16, ..] => Some(YAMUX_HEADER),
        _ => None,
    }
}

/// `length u24 | type u8 | flags u8 | stream u32`
fn http2(bytes: &[u8]) -> Option<usize> {
    match *bytes {
        [_, _, _, 0, _, 0, 0, 0, 0, ..] => None,
        [0, a, b, 0..=9, 0..0x30, 0, ..] => Some(9 + usize::from(u16::from_be_bytes([a, b]))),
        _ => None,
    }
}
