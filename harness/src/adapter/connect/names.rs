//! The name by which the certificate of a running node is verified.
//!
//! raftq calls a container at its address, but certificates are made before that is known. So if a
//! certificate is not for the host of the URL, it may be for one of the node's names. If the user
//! has named the authority, such a name may also be the first label of a longer one, as in
//! `etcd-0.etcd.shop.svc`. A given `server_name` is the only one that counts.

use super::Connection;
use super::refusal::tls_error;
use crate::adapter::bracketed;
use rustls::CertificateError;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock, PoisonError};
use ureq::unversioned::transport::{ConnectionDetails, Connector, DefaultConnector, Transport};

static NAMES_AT: OnceLock<fn(IpAddr) -> Vec<String>> = OnceLock::new();

/// Sets how the names of the container or pod at an address are found.
pub fn find_names_by(names_at: fn(IpAddr) -> Vec<String>) {
    NAMES_AT.get_or_init(|| names_at);
}

/// The address of the node that has this name, or whose container or pod has it.
pub(in crate::adapter) fn address_of(name: &str, nodes: &[(IpAddr, String)]) -> Option<IpAddr> {
    let has_name = |at| NAMES_AT.get().is_some_and(|it| it(at).iter().any(|own| own == name));
    let named = nodes.iter().find(|node| node.1 == name);
    named.or_else(|| nodes.iter().find(|node| has_name(node.0))).map(|node| node.0)
}

/// Opens the HTTP connections of a session.
#[derive(Debug)]
pub(in crate::adapter) struct ByName {
    /// `None` in a cluster that raftq has started.
    pub(in crate::adapter) connection: Option<Arc<Connection>>,
    /// The address and the name of each node.
    pub(in crate::adapter) nodes: Vec<(IpAddr, String)>,
}

type Opened = Result<Option<Box<dyn Transport>>, ureq::Error>;

impl Connector for ByName {
    type Out = Box<dyn Transport>;

    fn connect(&self, details: &ConnectionDetails<'_>, _: Option<()>) -> Opened {
        let (Some(connection), Some(at), true) =
            (&self.connection, details.addrs.first(), details.needs_tls())
        else {
            return open(details, None);
        };
        if let Some(name) = connection.settings.get("server_name") {
            return open(details, Some(name));
        }
        let verified = || connection.verified.lock().unwrap_or_else(PoisonError::into_inner);
        let last = verified().get(at).cloned();
        let first = open(details, last.as_deref());
        let Some(presented) = first.as_ref().err().and_then(presented) else { return first };
        let names = connection.names(at.ip(), &self.nodes);
        let name = fitting(presented, &names, connection.tls_fields.has_authority());
        let name = name.unwrap_or_else(|| at.ip().to_string());
        let second = open(details, Some(&name));
        if second.is_ok() {
            verified().insert(*at, name);
        }
        second
    }
}

impl Connection {
    /// The names that the certificate of the node at this address may have.
    pub(super) fn names(&self, at: IpAddr, nodes: &[(IpAddr, String)]) -> Vec<String> {
        if let Some(name) = self.settings.get("server_name") {
            return vec![name.to_owned()];
        }
        let own = nodes.iter().filter(|node| node.0 == at).map(|node| node.1.clone());
        let found = NAMES_AT.get().map_or_default(|names_at| names_at(at));
        own.chain(found).chain(self.fields.server_names.clone()).chain([at.to_string()]).collect()
    }
}

/// Connects, and verifies the certificate by this name or else by the host of the URL.
fn open(details: &ConnectionDetails<'_>, name: Option<&str>) -> Opened {
    let host = name.map(|name| name.parse().map_or_else(|_| name.to_owned(), bracketed));
    let uri = host.map(|host| format!("https://{host}/").parse()).transpose();
    let uri = uri.map_err(|_| ureq::Error::BadUri("the name of the node".into()))?;
    let named = ConnectionDetails {
        uri: uri.as_ref().unwrap_or(details.uri),
        addrs: details.addrs.clone(),
        current_time: Arc::clone(&details.current_time),
        run_connector: Arc::clone(&details.run_connector),
        register_shutdown: Arc::clone(&details.register_shutdown),
        ..*details
    };
    DefaultConnector::new().connect(&named, None)
}

/// The names of a certificate that is valid, but for other names. Each is as in `DnsName("a.b")`.
fn presented(error: &ureq::Error) -> Option<&[String]> {
    match tls_error(error)? {
        rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext {
            presented,
            ..
        }) => Some(presented),
        _ => None,
    }
}

/// The name of a certificate that stands for one of a node's `names`.
fn fitting(presented: &[String], names: &[String], allows_longer: bool) -> Option<String> {
    let hosts =
        presented.iter().filter_map(|it| it.strip_prefix("DnsName(\"")?.strip_suffix("\")"));
    let is_label =
        |name: &str| name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    let fits = |host: &str, name: &str| match host.split_once('.').filter(|_| allows_longer) {
        _ if host.eq_ignore_ascii_case(name) => Some(host.to_owned()),
        Some(("*", domain)) if is_label(name) => Some(format!("{name}.{domain}")),
        Some((first, _)) if first.eq_ignore_ascii_case(name) => Some(host.to_owned()),
        _ => None,
    };
    hosts.into_iter().find_map(|host| names.iter().find_map(|name| fits(host, name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_longer_name_counts_only_with_the_authority_of_the_user() {
        let names = ["https://10.0.0.1:1".to_owned(), "db-0".to_owned()];
        for (host, public, private) in [
            ("db-0", Some("db-0"), Some("db-0")),
            ("db-0.db.svc", None, Some("db-0.db.svc")),
            ("*.db.svc", None, Some("db-0.db.svc")),
            ("db-01", None, None),
            ("localhost", None, None),
        ] {
            let found =
                [false, true].map(|it| fitting(&[format!("DnsName({host:?})")], &names, it));
            assert_eq!(found.each_ref().map(Option::as_deref), [public, private], "{host}");
        }
    }
}
