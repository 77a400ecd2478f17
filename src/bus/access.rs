//! Where a fleet's server is, and how to log in there.

use async_nats::{ConnectOptions, ServerAddr};
use nkeys::KeyPair;
use percent_encoding::percent_decode_str;
use raftq_common::error::{Context, Error, Result};
use raftq_common::{input, text};
use std::fmt;
use std::path::{Path, PathBuf};

/// The largest file with a key or with certificates.
const FILE_MAX: u64 = 16 << 20;

/// Where a fleet's server is, and how to log in there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// URLs of the server, or of several servers of one NATS cluster.
    pub urls: Vec<String>,
    /// The first word of all subjects, which separates the fleets that use one server.
    pub prefix: String,
    /// A credentials file, as `nsc` writes it.
    pub credentials: Option<PathBuf>,
    /// A file with the seed of an `NKey`.
    pub nkey: Option<PathBuf>,
    /// A file with the certificate of the authority that has signed the server's.
    pub ca: Option<PathBuf>,
    /// Files with a client certificate and its key.
    pub certificate: Option<(PathBuf, PathBuf)>,
}

impl Access {
    /// The addresses of the servers.
    pub fn servers(&self) -> Result<Vec<ServerAddr>> {
        let read = |url: &String| {
            let wrong = || {
                format!(
                    "{:?} is not the URL of a NATS server, such as nats://HOST:4222",
                    without_login(url)
                )
            };
            url.parse::<ServerAddr>().context(wrong)
        };
        if self.urls.is_empty() {
            return Err(Error::new("no server is given"));
        }
        self.urls.iter().map(read).collect()
    }

    /// Checks the URLs and the files, without connecting.
    pub fn check(&self) -> Result<()> {
        self.options().map(drop)
    }

    pub(crate) fn options(&self) -> Result<ConnectOptions> {
        let mut options = ConnectOptions::new();
        // The client library ignores this part of a URL.
        let plain = |part| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let servers = self.servers()?;
        match servers.iter().find_map(|server| Some((server.username()?, server.password()))) {
            Some((user, Some(password))) => {
                options = options.user_and_password(plain(user), plain(password));
            }
            Some((token, None)) => options = options.token(plain(token)),
            None => {}
        }
        if let Some(path) = &self.credentials {
            let wrong = || format!("{} is not a NATS credentials file", path.display());
            options = options.credentials(&(read(path)? + "\n")).context(wrong)?;
        }
        if let Some(path) = &self.nkey {
            let wrong = || Error::new(format!("{} has no NKEY seed (SU...)", path.display()));
            let text = read(path)?;
            let seed = text.split_whitespace().find(|word| KeyPair::from_seed(word).is_ok());
            options = options.nkey(seed.ok_or_else(wrong)?.to_owned());
        }
        if let Some(path) = &self.ca {
            options = options.add_root_certificates(pem(path)?).require_tls(true);
        }
        if let Some((certificate, key)) = &self.certificate {
            options =
                options.add_client_certificate(pem(certificate)?, pem(key)?).require_tls(true);
        }
        Ok(options)
    }
}

impl fmt::Display for Access {
    /// The servers, without passwords.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |url: &String| match url.parse::<ServerAddr>() {
            Ok(server) => format!("{}:{}", server.host(), server.port()),
            Err(_) => without_login(url).to_owned(),
        };
        f.write_str(&self.urls.iter().map(shown).collect::<Vec<_>>().join(", "))
    }
}

/// Creates a user's NKEY. Returns its public key and its seed.
pub fn new_key() -> Result<(String, String)> {
    let pair = KeyPair::new_user();
    Ok((pair.public_key(), pair.seed().context(|| "cannot create a key".into())?))
}

fn without_login(url: &str) -> &str {
    url.rsplit('@').next().unwrap_or(url)
}

fn read(path: &Path) -> Result<String> {
    let failed = || format!("cannot read {}", path.display());
    text::decode(input::read(path, FILE_MAX).context(failed)?).context(failed)
}

/// Checks a file that the client library reads each time it connects.
fn pem(path: &Path) -> Result<PathBuf> {
    let bytes =
        input::read(path, FILE_MAX).context(|| format!("cannot read {}", path.display()))?;
    if bytes.split(|byte| *byte == b'\n').any(|line| line.starts_with(b"-----BEGIN ")) {
        return Ok(path.to_owned());
    }
    let path = path.display();
    Err(Error::new(format!("{path} is not a PEM file in ASCII, without a byte order mark")))
}
