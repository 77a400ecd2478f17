//! Where a fleet's server is, and how to log in there.

use crate::keys::{FILE_MAX, SigningKey, read};
use async_nats::{ConnectOptions, ServerAddr};
use nkeys::KeyPair;
use percent_encoding::percent_decode_str;
use raftq_common::error::{Context, Error, Result};
use raftq_common::input;
use std::fmt;
use std::path::{Path, PathBuf};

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
    /// A file with a token on one line, or a user and a password on two.
    pub login: Option<PathBuf>,
    /// A file with the key with which a controller signs its orders.
    pub signing_key: Option<PathBuf>,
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
        self.options().and_then(|_| self.signer()).map(drop)
    }

    /// Reads the signing key, if there is one.
    pub fn signer(&self) -> Result<Option<SigningKey>> {
        self.signing_key.as_deref().map(SigningKey::read).transpose()
    }

    /// The login in the URLs, as the text of a file for [`Self::login`].
    pub fn login_in_urls(&self) -> Result<Option<String>> {
        let plain = |part| percent_decode_str(part).decode_utf8_lossy();
        Ok(self.servers()?.iter().find_map(|server| {
            let first = plain(server.username()?).into_owned();
            Some(first + "\n" + &server.password().map_or_default(plain))
        }))
    }

    /// The URLs without logins, separated by commas.
    #[must_use]
    pub fn public_urls(&self) -> String {
        let public = |url: &String| match url.split_once("://") {
            Some((scheme, rest)) => format!("{scheme}://{}", without_login(rest)),
            None => without_login(url).to_owned(),
        };
        self.urls.iter().map(public).collect::<Vec<_>>().join(",")
    }

    pub(crate) fn options(&self) -> Result<ConnectOptions> {
        let mut options = ConnectOptions::new();
        // The client library ignores the login in a URL.
        let mut login = self.login_in_urls()?;
        if let Some(path) = &self.login {
            let text = read(path)?.trim_end_matches(['\r', '\n']).to_owned();
            if !(1..=2).contains(&text.lines().count()) {
                let path = path.display();
                let right = "a token on one line, or a user and a password on two";
                return Err(Error::new(format!("{path} is not a login; write {right}")));
            }
            login = Some(text);
        }
        let mut lines = login.iter().flat_map(|text| text.lines()).map(str::to_owned);
        match (lines.next(), lines.next()) {
            (Some(user), Some(password)) => options = options.user_and_password(user, password),
            (Some(token), None) => options = options.token(token),
            (None, _) => {}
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

fn without_login(url: &str) -> &str {
    url.rsplit('@').next().unwrap_or(url)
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

#[cfg(test)]
mod tests {
    use super::*;

    fn access(url: &str) -> Access {
        Access { urls: vec![url.into()], ..Access::default() }
    }

    #[test]
    fn the_login_in_a_url_is_used_and_never_shown() {
        let known = access("nats://ann:s%40cret@host:4222");
        assert_eq!(known.login_in_urls(), Ok(Some("ann\ns@cret".into())));
        assert_eq!(
            (known.to_string(), known.public_urls()),
            ("host:4222".into(), "nats://host:4222".into())
        );
        let error = access("ftp://ann:secret@host").check().expect_err("it is not NATS");
        assert!(!error.to_string().contains("secret"), "{error}");
    }

    #[test]
    fn a_login_has_one_line_or_two_however_they_end() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("login");
        for (text, is_login) in [
            ("token", true),
            ("\u{feff}ann\r\npassword\r\n", true),
            ("", false),
            ("a\nb\nc", false),
        ] {
            std::fs::write(&path, text).expect("a file");
            let checked = Access { login: Some(path.clone()), ..access("nats://host") }.check();
            assert_eq!(checked.is_ok(), is_login, "{text:?}: {checked:?}");
        }
    }
}
