//! Why a node does not accept raftq as a client, and what the user can do about it.

use super::Connection;
use crate::Error;
use crate::text::shown;
use rustls::AlertDescription::{InternalError, ProtocolVersion};
use std::fmt::Write as _;

/// A failure that no further attempt cures.
#[derive(Debug, Clone)]
pub(in crate::adapter) enum Refusal {
    /// The node's response, and the adapter's hint for it.
    Login { response: String, hint: String },
    /// Why raftq has rejected the node's certificate.
    Certificate(String),
    /// How the node has ended the handshake.
    ClientCertificate(String),
    /// The node uses TLS, and raftq does not.
    NeedsTls,
    /// The reverse.
    NoTls,
}

impl Refusal {
    /// The refusal that an error of the HTTP library shows, if any.
    pub(in crate::adapter) fn of_http(error: &ureq::Error) -> Option<Self> {
        match tls_error(error)? {
            why @ rustls::Error::InvalidCertificate(_) => Some(Self::Certificate(why.to_string())),
            rustls::Error::AlertReceived(InternalError | ProtocolVersion) => None,
            why @ rustls::Error::AlertReceived(_) => Some(Self::ClientCertificate(why.to_string())),
            _ => None,
        }
    }

    /// The refusal that a driver reports with `denied`.
    pub(in crate::adapter) fn of_driver(denied: &str, why: String) -> Self {
        match denied {
            "certificate" => Self::Certificate(why),
            "client certificate" => Self::ClientCertificate(why),
            "no tls" => Self::NoTls,
            _ => Self::Login { response: why, hint: String::new() },
        }
    }
}

pub(super) fn tls_error(error: &ureq::Error) -> Option<&rustls::Error> {
    let ureq::Error::Io(cause) = error else { return None };
    cause.get_ref()?.downcast_ref()
}

const LOGIN: [&str; 5] = ["user", "password", "password_file", "token", "token_file"];
const CERTIFICATES: [&str; 3] = ["cacert", "cert", "key"];

impl Connection {
    /// The error for a refusal by this node.
    pub(in crate::adapter) fn explain(&self, node: &str, refusal: &Refusal) -> Error {
        let has = |names: &[&str]| self.settings.has_any(names);
        let (what, hint) = match refusal {
            Refusal::Login { response, hint } if has(&["password", "token"]) => (
                format!("denies access with these credentials{}: {response}", self.origin(&LOGIN)),
                if hint.is_empty() { "check the credentials".into() } else { hint.clone() },
            ),
            Refusal::Login { response, hint } => {
                let mut options = self.login().to_owned();
                if let Some(path) = self.saved_login.as_ref().map(|it| it.display().to_string()) {
                    let _ = write!(options, ", or --connect saved_login=true for {}", shown(&path));
                }
                let how = self.how_to_give(&options, &LOGIN);
                let both = if hint.is_empty() { how } else { format!("{how}; {hint}") };
                (format!("needs a login: {response}"), both)
            }
            Refusal::Certificate(why) if has(&["cacert", "capath"]) => (
                format!("has a certificate that raftq cannot verify: {why}"),
                format!(
                    "check the authority{}, or pass a name of the certificate with --server-name",
                    self.origin(&["cacert", "capath"])
                ),
            ),
            Refusal::Certificate(why) => (
                format!("has a certificate that raftq cannot verify: {why}"),
                self.how_to_give("its authority with --cacert", &["cacert"]),
            ),
            Refusal::ClientCertificate(why) if has(&["cert"]) => (
                format!("has refused the client certificate{}: {why}", self.origin(&["cert"])),
                "pass one that the node's authority has signed for clients".into(),
            ),
            Refusal::ClientCertificate(why) => (
                format!("needs a client certificate: {why}"),
                self.how_to_give("--cert and --key", &["cert", "key"]),
            ),
            Refusal::NeedsTls if self.uses_tls => ("uses TLS".into(), "write https://".into()),
            Refusal::NeedsTls => (
                "uses TLS".into(),
                self.how_to_give("--cacert, and if needed --cert and --key", &CERTIFICATES),
            ),
            Refusal::NoTls => (
                format!(
                    "does not use TLS, which was asked for{}",
                    self.origin(&["tls", "cacert", "cert", "server_name"])
                ),
                "pass its port for TLS with --client-port, or --connect tls=false".into(),
            ),
        };
        Error::input_with_hint(shown(&format!("{node} {what}")), hint)
    }

    /// The options for the kinds of login that the adapter has.
    fn login(&self) -> &'static str {
        let reads = |setting| self.fields.variables.values().any(|it| it == setting);
        match (reads("user"), reads("token")) {
            (true, false) => "--user NAME:PASSWORD",
            (false, true) => "--token-file FILE",
            _ => "--user NAME:PASSWORD or --token-file FILE",
        }
    }

    fn how_to_give(&self, options: &str, settings: &[&str]) -> String {
        let mut hint = format!("pass {options}");
        let names = self.variables_of(settings);
        if !names.is_empty() {
            let all = names.join(",");
            let _ =
                write!(hint, "; or use variables, which sudo drops without --preserve-env={all}");
        }
        hint
    }

    /// Names the variables that have given these settings: the user may not think of them.
    pub(super) fn origin(&self, settings: &[&str]) -> String {
        let mut names = self.variables_of(settings);
        names.retain(|name| self.variables.iter().any(|used| used == name));
        if names.is_empty() { String::new() } else { format!(" (from {})", names.join(", ")) }
    }

    fn variables_of(&self, settings: &[&str]) -> Vec<&str> {
        let all = self.fields.variables.iter();
        all.filter(|(_, it)| settings.contains(&it.as_str())).map(|it| it.0.as_str()).collect()
    }
}
