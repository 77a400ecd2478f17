//! URLs of nodes: parsing, resolving and replacing their host.

use crate::{Error, Result};
use std::net::{SocketAddr, ToSocketAddrs};

/// A node's address, written as `http://HOST:PORT`, `https://HOST:PORT` or `HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Endpoint<'u> {
    /// `http` or `https`, if the URL contains it.
    pub(super) scheme: Option<&'static str>,
    /// `HOST:PORT` as written.
    pub(super) host: &'u str,
}

impl<'u> Endpoint<'u> {
    pub(super) fn parse(url: &'u str) -> Result<Self> {
        let (scheme, rest) = match url.split_once("://") {
            Some(("http", rest)) => (Some("http"), rest),
            Some(("https", rest)) => (Some("https"), rest),
            // The clients of NATS write this, and its adapter takes only the host and the port.
            Some(("nats", rest)) => (None, rest),
            Some((scheme, _)) => {
                return Err(unfit(url, &format!("raftq supports http and https, not {scheme}")));
            }
            None => (None, url),
        };
        if rest.contains('@') {
            // The URL is not part of this error, because it contains a password.
            return Err(Error::new(
                "user and password in a URL are not supported; pass them with --user",
            ));
        }
        let host = rest.trim_end_matches('/');
        let port = host.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        match port {
            Some(_) => Ok(Self { scheme, host }),
            None => Err(unfit(url, "write http://HOST:PORT")),
        }
    }

    /// The host without brackets, and the port.
    pub(super) fn host_and_port(&self) -> (&'u str, u16) {
        let (host, port) = self.host.rsplit_once(':').unwrap_or_default();
        (host.trim_matches(['[', ']']), port.parse().unwrap_or_default())
    }

    /// The URL without a path.
    pub(super) fn url(&self) -> String {
        format!("{}://{}", self.scheme.unwrap_or("http"), self.host)
    }

    /// Resolves the host. IPv4 is preferred, because `localhost` often has an address of each kind
    /// and servers listen on the IPv4 one.
    pub(super) fn address(&self) -> Result<SocketAddr> {
        let found = self.host.to_socket_addrs().map_err(|e| unfit(self.host, &e.to_string()))?;
        let found: Vec<SocketAddr> = found.collect();
        let v4 = found.iter().find(|address| address.is_ipv4());
        v4.or(found.first()).copied().ok_or_else(|| unfit(self.host, "the host has no address"))
    }
}

fn unfit(url: &str, why: &str) -> Error {
    Error::new(format!("`{url}` is not a URL of a node: {why}"))
}

/// Replaces the scheme and host of `base` with those of another URL, if `base` points to `host`.
/// Otherwise `base` is unchanged, for example if it points to a monitoring port.
pub(super) fn moved(base: &str, host: &str, to: &str) -> String {
    let rest = base.split_once("://").and_then(|(_, rest)| rest.strip_prefix(host));
    match rest.filter(|rest| rest.is_empty() || rest.starts_with('/')) {
        Some(path) => format!("{to}{path}"),
        None => base.to_owned(),
    }
}
