//! A session of TLS between two ends of rustls, in memory.

use crate::Write;
use raftq_core::wire::tls::key_log::KeyLog;
use rustls::SupportedCipherSuite;
use rustls::crypto::{CryptoProvider, ring};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};
use std::error::Error;
use std::fmt::Write as _;
use std::io::{Read as _, Write as _};
use std::sync::{Arc, Mutex};

/// The text of an `SSLKEYLOGFILE`.
#[derive(Debug, Default)]
struct Lines(Mutex<String>);

impl rustls::KeyLog for Lines {
    fn log(&self, label: &str, session: &[u8], secret: &[u8]) {
        let mut text = self.0.lock().expect("no panic");
        *text += label;
        for bytes in [session, secret] {
            *text += " ";
            for byte in bytes {
                write!(text, "{byte:02x}").expect("it is in memory");
            }
        }
        *text += "\n";
    }
}

/// The cipher suites of TLS 1.2 and 1.3 that work with the certificate.
pub fn suites() -> impl Iterator<Item = SupportedCipherSuite> {
    ring::ALL_CIPHER_SUITES.iter().copied().filter(|it| !format!("{it:?}").contains("RSA"))
}

/// Sends these writes through TLS. In TLS 1.3 the keys are updated in the middle. Returns what is
/// on the wire, and the secrets.
#[must_use]
pub fn encrypt(writes: &[Write], suite: SupportedCipherSuite) -> (Vec<Write>, KeyLog) {
    let (wire, lines) = encrypt_with_log(writes, suite);
    (wire, KeyLog::new(&lines))
}

/// The same, with the text of the key log.
#[must_use]
pub fn encrypt_with_log(writes: &[Write], suite: SupportedCipherSuite) -> (Vec<Write>, String) {
    let lines = Arc::<Lines>::default();
    let mut ends = connect(suite, &lines).expect("a valid configuration");
    let mut wire = Vec::new();
    flush(&mut ends, &mut wire);
    for (i, (dials, bytes)) in writes.iter().enumerate() {
        let end = &mut ends[usize::from(!dials)];
        if i == writes.len() / 2 && suite.tls13().is_some() {
            end.refresh_traffic_keys().expect("the handshake is over");
        }
        end.writer().write_all(bytes).expect("it is in memory");
        flush(&mut ends, &mut wire);
    }
    (wire, lines.0.lock().expect("no panic").clone())
}

#[expect(deprecated, reason = "the other provider needs a C++ toolchain")]
fn connect(
    suite: SupportedCipherSuite,
    lines: &Arc<Lines>,
) -> Result<[Connection; 2], Box<dyn Error>> {
    let provider =
        Arc::new(CryptoProvider { cipher_suites: vec![suite], ..ring::default_provider() });
    let own = rcgen::generate_simple_self_signed(["n2".to_owned()])?;
    let mut roots = rustls::RootCertStore::empty();
    roots.add(own.cert.der().clone())?;
    let mut client = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[suite.version()])?
        .with_root_certificates(roots)
        .with_no_client_auth();
    client.key_log = lines.clone();
    let server = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[suite.version()])?
        .with_no_client_auth()
        .with_single_cert(
            vec![own.cert.der().clone()],
            own.signing_key.serialize_der().try_into()?,
        )?;
    let client = ClientConnection::new(Arc::new(client), "n2".try_into()?)?;
    Ok([client.into(), ServerConnection::new(Arc::new(server))?.into()])
}

/// Passes records until neither end has any.
fn flush(ends: &mut [Connection; 2], wire: &mut Vec<Write>) {
    while let Some(from) = ends.iter().position(|end| end.wants_write()) {
        let mut bytes = Vec::new();
        ends[from].write_tls(&mut bytes).expect("it is in memory");
        let (to, mut rest) = (&mut ends[1 - from], &bytes[..]);
        while !rest.is_empty() {
            to.read_tls(&mut rest).expect("it is in memory");
            let state = to.process_new_packets().expect("valid records");
            let mut plain = vec![0; state.plaintext_bytes_to_read()];
            to.reader().read_exact(&mut plain).expect("it is there");
        }
        wire.push((from == 0, bytes));
    }
}
