//! Certificates for `https://`: which authorities raftq trusts, and how it identifies itself.
//!
//! ```yaml
//! tls: { ca: certs/ca.pem, cert: certs/client.pem, key: certs/client-key.pem }
//! ```

use crate::error::Context;
use crate::{Error, Result, input};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::{Error as PemError, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, InconsistentKeys, RootCertStore};
use schemars::JsonSchema;
use serde::Deserialize;
use std::path::Path;
use std::sync::Arc;
use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig, TlsConfigBuilder};

/// What each configuration of ureq that may use TLS begins with: ureq has no provider of its own.
#[must_use]
pub fn tls_builder() -> TlsConfigBuilder {
    TlsConfig::builder().unversioned_rustls_crypto_provider(provider())
}

#[expect(deprecated, reason = "the other provider is a large C library")]
pub(super) fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    rustls::crypto::ring::default_provider().into()
}

/// The section `tls` of an adapter file. Paths are relative to that file.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub(super) struct TlsFields {
    /// A PEM file with the authorities that sign the nodes' certificates. Default: the authorities
    /// that browsers trust.
    ca: Option<String>,
    /// A PEM file with raftq's own certificate, for nodes that require one.
    cert: Option<String>,
    /// A PEM file with the private key of `cert`.
    key: Option<String>,
    /// Whether all certificates of nodes are accepted without verification.
    #[serde(default)]
    insecure: bool,
}

impl TlsFields {
    /// The same with the files that a user has given for a running cluster.
    pub(super) fn with(
        &self,
        ca: Option<&str>,
        cert: Option<&str>,
        key: Option<&str>,
        skips_verify: bool,
    ) -> Self {
        let mut all = self.clone();
        if let Some(ca) = ca {
            (all.ca, all.insecure) = (Some(ca.into()), false);
        }
        if cert.or(key).is_some() {
            (all.cert, all.key) = (cert.map(Into::into), key.map(Into::into));
        }
        all.insecure |= skips_verify;
        all
    }

    /// Whether only chosen authorities are trusted, and not the public ones.
    pub(super) fn has_authority(&self) -> bool {
        self.ca.is_some()
    }

    /// Reads the files. Returns an error with the key that it belongs to.
    pub(super) fn config(&self, directory: &Path) -> Result<TlsConfig, (&'static str, Error)> {
        let mut config = tls_builder().disable_verification(self.insecure);
        let mut roots = RootCertStore::empty();
        if let Some(name) = &self.ca {
            let found = certificates(&directory.join(name)).map_err(|e| ("ca", e))?;
            for one in &found {
                let added = roots.add(one.clone());
                added.context(|| name.clone()).map_err(|e| ("ca", e))?;
            }
            config = config.root_certs(RootCerts::new_with_certs(&owned(&found)));
        }
        match (&self.cert, &self.key) {
            (None, None) => {}
            (Some(_), None) => return Err(("cert", Error::new("`cert` needs its `key`"))),
            (None, Some(_)) => return Err(("key", Error::new("`key` needs its `cert`"))),
            (Some(cert), Some(key)) => {
                let chain = certificates(&directory.join(cert)).map_err(|e| ("cert", e))?;
                let (private, own) = private_key(&directory.join(key)).map_err(|e| ("key", e))?;
                fits(chain.clone(), &private)
                    .context(|| format!("{key} does not belong to {cert}"))
                    .map_err(|e| ("key", e))?;
                config = config.client_cert(Some(ClientCert::new_with_certs(&owned(&chain), own)));
            }
        }
        Ok(config.build())
    }

    /// The same for gRPC.
    pub(super) fn for_grpc(&self, directory: &Path) -> Result<Arc<ClientConfig>> {
        let ca = self.ca.as_ref().ok_or_else(|| Error::new("gRPC over TLS needs `tls.ca`"))?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&directory.join(ca))?);
        let builder = ClientConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().context(|| "TLS".into())?;
        let builder = builder.with_root_certificates(roots);
        let mut config = match self.cert.as_ref().zip(self.key.as_ref()) {
            None => builder.with_no_client_auth(),
            Some((cert, key)) => {
                let (key, _) = private_key(&directory.join(key))?;
                let chain = certificates(&directory.join(cert))?;
                builder.with_client_auth_cert(chain, key).context(|| cert.clone())?
            }
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }
}

/// The largest size of a certificate file. The authorities of a host take 300 KB.
const PEM_MAX: u64 = 16 << 20;

fn owned(certificates: &[CertificateDer<'_>]) -> Vec<Certificate<'static>> {
    certificates.iter().map(|one| Certificate::from_der(one).to_owned()).collect()
}

/// The text of a file, also if an editor has saved it with a BOM or as UTF-16.
fn pem(path: &Path) -> Result<Vec<u8>> {
    let bytes = input::read(path, PEM_MAX).context(|| path.display().to_string())?;
    Ok(crate::text::decode(bytes.clone()).map_or(bytes, String::into_bytes))
}

/// The certificates in a file, or in all files of a directory.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let name = || path.display().to_string();
    let found = match std::fs::read_dir(path) {
        Err(_) => pem(path)?,
        Ok(entries) => {
            let files = entries.flatten().map(|it| it.path()).filter(|it| it.is_file());
            files.map(|it| pem(&it)).collect::<Result<Vec<_>>>()?.join(&b'\n')
        }
    };
    let found = CertificateDer::pem_slice_iter(&found).collect::<Result<Vec<_>, _>>();
    let found = found.context(name)?;
    if found.is_empty() {
        return Err(Error::new(format!("{} has no certificate in PEM format", path.display())));
    }
    Ok(found)
}

/// Reads a private key, in the types of both libraries.
fn private_key(path: &Path) -> Result<(PrivateKeyDer<'static>, PrivateKey<'static>)> {
    let name = || path.display().to_string();
    let pem = pem(path)?;
    let key = PrivateKeyDer::from_pem_slice(&pem).map_err(|e| match e {
        PemError::NoItemsFound => Error::new(format!(
            "{} has no private key in PEM format; an encrypted one has to be decrypted first",
            path.display()
        )),
        e => Error::new(format!("{}: {e}", path.display())),
    })?;
    Ok((key, PrivateKey::from_pem(&pem).context(name)?))
}

/// Checks that a key belongs to a certificate. The HTTP library would panic if it did not.
fn fits(
    chain: Vec<CertificateDer<'static>>,
    key: &PrivateKeyDer<'static>,
) -> Result<(), rustls::Error> {
    match CertifiedKey::new(chain, any_supported_type(key)?).keys_match() {
        Err(rustls::Error::InconsistentKeys(InconsistentKeys::Unknown)) => Ok(()),
        fits => fits,
    }
}
