//! The user's credentials for a running cluster, and the errors that mean that a node refuses them.

use async_nats::rustls::client::WebPkiServerVerifier;
use async_nats::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use async_nats::rustls::pki_types::pem::PemObject as _;
use async_nats::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use async_nats::rustls::{
    self, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};
use async_nats::{ConnectError, ConnectErrorKind, ConnectOptions};
use serde::Deserialize;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

/// `connect` in the first line from raftq.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Credentials {
    user: Option<String>,
    password: Option<String>,
    token: Option<String>,
    /// A file with a JWT and its seed; empty if there is none.
    creds_file: String,
    tls: bool,
    cacert: Option<PathBuf>,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
    /// The node's certificate has to be for one of these.
    server_names: Vec<String>,
}

impl Credentials {
    pub(crate) fn options(&self) -> io::Result<ConnectOptions> {
        let options = match (self.user.clone().zip(self.password.clone()), self.token.clone()) {
            (Some((user, password)), _) => ConnectOptions::with_user_and_password(user, password),
            (None, Some(token)) => ConnectOptions::with_token(token),
            (None, None) if self.creds_file.is_empty() => ConnectOptions::new(),
            (None, None) => {
                let named = |e| io::Error::other(format!("{}: {e}", self.creds_file));
                let text = std::fs::read_to_string(&self.creds_file).map_err(named)?;
                ConnectOptions::with_credentials(&text).map_err(named)?
            }
        };
        let options = options.require_tls(self.tls);
        Ok(match (&self.cacert, self.cert.clone().zip(self.key.clone())) {
            _ if !self.tls => options,
            (Some(ca), _) => options.tls_client_config(self.config(ca).map_err(io::Error::other)?),
            (None, Some((cert, key))) => options.add_client_certificate(cert, key),
            (None, None) => options,
        })
    }

    #[expect(deprecated, reason = "it is the provider of the client library")]
    fn config(&self, ca: &Path) -> Result<ClientConfig, Box<dyn Error + Send + Sync>> {
        let read =
            |path: &Path| CertificateDer::pem_file_iter(path)?.collect::<Result<Vec<_>, _>>();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(read(ca)?);
        let names = self.server_names.iter().filter_map(|it| it.clone().try_into().ok()).collect();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let inner = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone());
        let verifier = Arc::new(AnyOf { names, inner: inner.build()? });
        let builder = ClientConfig::builder_with_provider(provider);
        let builder = builder.with_safe_default_protocol_versions()?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        Ok(match self.cert.as_deref().zip(self.key.as_deref()) {
            Some((cert, key)) => {
                builder.with_client_auth_cert(read(cert)?, PrivateKeyDer::from_pem_file(key)?)?
            }
            None => builder.with_no_client_auth(),
        })
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

/// The word for `denied`, if the error is a refusal.
pub(crate) fn denied(error: &ConnectError) -> Option<&'static str> {
    if error.kind() == ConnectErrorKind::AuthorizationViolation {
        return Some("login");
    }
    match error.source()?.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref()? {
        rustls::Error::InvalidCertificate(_) => Some("certificate"),
        rustls::Error::AlertReceived(_) => Some("client certificate"),
        rustls::Error::InvalidMessage(_) => Some("no tls"),
        _ => None,
    }
}

/// The usual verification, by the node's names instead of the address that was dialled.
#[derive(Debug)]
struct AnyOf {
    names: Vec<ServerName<'static>>,
    inner: Arc<WebPkiServerVerifier>,
}

impl ServerCertVerifier for AnyOf {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        dialled: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verify = |name: &ServerName<'_>| {
            self.inner.verify_server_cert(certificate, chain, name, ocsp, now)
        };
        self.names.iter().map(verify).reduce(Result::or).unwrap_or_else(|| verify(dialled))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
