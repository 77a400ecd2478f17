//! How raftq connects to a cluster that it did not start: the user gives credentials, certificates
//! and ports once, and the adapter says only how its system takes them.
//!
//! ```text
//! settings  what the user gives, by options, a file or variables
//! fields    the section `connect` of an adapter
//! saved     the login that the system's own client has saved
//! names     the name by which a node's certificate is verified
//! tokens    the login at each node
//! refusal   why a node does not accept raftq, with a hint
//! ```

mod fields;
mod names;
mod refusal;
mod saved;
mod settings;
mod tokens;

use super::tls::TlsFields;
use super::{Adapter, Inner};
use crate::text::shown;
use crate::{Error, Result};
use minijinja::{Value, context};
use saved::SavedLogin;
use settings::{COMMON, SECRETS, boolean, given};
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};
use ureq::tls::TlsConfig;

pub(super) use fields::{ConnectFields, LoginFields};
pub use names::find_names_by;
pub(super) use names::{ByName, address_of};
pub(super) use refusal::Refusal;
pub use settings::Settings;
pub(super) use tokens::NoToken;

/// The settings that ask for TLS.
const CERTIFICATES: [&str; 5] = ["cacert", "capath", "cert", "key", "server_name"];

/// The connection of an adapter and its copies. It is set up when a running node is first called.
pub(super) type Lazy = Arc<OnceLock<Result<Arc<Connection>>>>;

/// The settings for one adapter, and what its nodes have made of them.
pub(super) struct Connection {
    pub(super) settings: Settings,
    pub(super) fields: ConnectFields,
    /// The variables that have given a setting.
    variables: Vec<String>,
    /// The port in the variable with the cluster's address.
    pub(super) variable_port: Option<u16>,
    /// The file with a saved login, if there is one.
    saved_login: Option<PathBuf>,
    /// The settings over the adapter's defaults, for templates.
    values: Value,
    /// Whether the settings ask for TLS.
    pub(super) uses_tls: bool,
    pub(super) tls_fields: TlsFields,
    pub(super) tls: TlsConfig,
    /// The name by which the certificate at an address was verified last.
    verified: Mutex<BTreeMap<SocketAddr, String>>,
    pub(super) tokens: Arc<tokens::Tokens>,
    /// For each node that has taken or refused a write, the error if it has refused the last one.
    pub(super) writes: Mutex<BTreeMap<String, Option<Error>>>,
    /// Whether any request has succeeded.
    pub(super) was_answered: AtomicBool,
}

impl Connection {
    /// Combines the given settings with those of the adapter's variables.
    pub(super) fn new(
        adapter: &Inner,
        given: &Settings,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        let fields = adapter.file.connect.with_preferred(|name| variable(name).is_some());
        let (mut settings, variables) = with_variables(given, &fields, &variable)?;
        let saved = fields.saved_login.as_ref().and_then(|it| SavedLogin::find(it, &variable));
        let saved_login = saved.as_ref().map(|it| it.path.clone()).filter(|it| it.is_file());
        if given.get("saved_login").and_then(boolean).unwrap_or(saved.iter().any(|it| it.is_named))
        {
            let why = || format!("the adapter {} has no saved login", adapter.source.name);
            settings = settings.over(saved.ok_or_else(|| Error::input(why()))?.read()?);
        }
        let mut addresses = fields.variables.iter().filter(|(_, setting)| *setting == "tls");
        let variable_port = addresses.find_map(|(name, _)| {
            variable(name)?.trim_end_matches('/').rsplit_once(':')?.1.parse().ok()
        });
        check_names(&settings, adapter)?;
        check_anonymous(given, adapter)?;
        check_used(given, adapter)?;
        let settings = settings.with_secrets()?;
        for secret in SECRETS.iter().filter_map(|[secret, _]| settings.get(secret)) {
            adapter.secrets.add_credential(secret);
        }
        let has_certificates = settings.has_any(&CERTIFICATES) || given.is_on("skip_verify");
        let uses_tls = settings.get("tls").map_or(has_certificates, |it| it == "true");
        let [ca, ca_directory, cert, key] =
            ["cacert", "capath", "cert", "key"].map(|it| settings.get(it).filter(|_| uses_tls));
        let values = fields.options.iter().chain(&settings.0);
        let mut connection = Self {
            values: values.map(|(name, value)| (name.as_str(), value.as_str())).collect(),
            tls_fields: adapter.file.tls.with(
                ca.or(ca_directory),
                cert,
                key,
                settings.is_on("skip_verify"),
            ),
            tls: adapter.tls.clone(),
            settings,
            fields,
            variables,
            variable_port,
            saved_login,
            uses_tls,
            verified: Mutex::default(),
            tokens: Arc::default(),
            writes: Mutex::default(),
            was_answered: AtomicBool::new(false),
        };
        connection.tls = connection.tls_fields.config(&adapter.folder).map_err(|(_, why)| {
            let origin = connection.origin(&CERTIFICATES);
            Error::input(format!("the certificates{origin}: {why}"))
        })?;
        Ok(connection)
    }

    /// Adds `connect` to the fields of a request, with the token of a login if there is one.
    pub(super) fn add_to(&self, token: Option<&str>, fields: &Value) -> Value {
        let own = token.map(|token| context! { token, ..self.values.clone() });
        context! { connect => own.unwrap_or_else(|| self.values.clone()), ..fields.clone() }
    }

    /// What a driver gets in its first line.
    pub(super) fn for_driver(&self, at: IpAddr, nodes: &[(IpAddr, String)]) -> serde_json::Value {
        let server_names = if self.uses_tls { self.names(at, nodes) } else { Vec::new() };
        let mut all = serde_json::json!(self.values);
        (all["tls"], all["server_names"]) = (self.uses_tls.into(), server_names.into());
        all
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").field("settings", &self.settings).finish_non_exhaustive()
    }
}

/// The given settings over those of the variables, and the variables that have given one.
fn with_variables(
    given: &Settings,
    fields: &ConnectFields,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(Settings, Vec<String>)> {
    let set = fields.variables.iter().filter_map(|(name, setting)| {
        let value = variable(name).filter(|it| !it.is_empty())?;
        let (setting, value) = match setting.strip_prefix("not ") {
            Some(switch) => (switch, boolean(&value).map_or(value, |it| (!it).to_string())),
            None if setting == "tls" => {
                // Certificates on the command line are meant for this cluster.
                let uses = means_tls(&value).filter(|it| *it || !given.has_any(&CERTIFICATES))?;
                ("tls", uses.to_string())
            }
            None => (setting.as_str(), value),
        };
        let is_overruled = setting == "skip_verify" && given.has_any(&["cacert", "capath"]);
        (!is_overruled).then(|| (name.clone(), (setting.to_owned(), value)))
    });
    let (mut variables, set): (Vec<String>, Vec<_>) = set.unzip();
    let settings = given.clone().over(Settings::of(set, Path::new(""))?);
    variables.retain(|name| {
        let setting = fields.variables[name].as_str();
        settings.has_any(&[setting]) && !given.has_any(&[setting])
    });
    Ok((settings, variables))
}

/// Whether a variable that is a switch or a URL asks for TLS. `None` if it leaves that open.
fn means_tls(value: &str) -> Option<bool> {
    let value = value.to_ascii_lowercase();
    let asks =
        value == "1" || ["true", "https://", "tls://"].iter().any(|it| value.starts_with(it));
    (asks || value.starts_with("http://")).then_some(asks)
}

/// Rejects the settings that a driver with `anonymous` would ignore.
fn check_anonymous(given: &Settings, adapter: &Inner) -> Result<()> {
    let is_anonymous = adapter.file.driver.as_ref().is_some_and(|driver| driver.anonymous);
    let is_ignored = |name: &&str| match *name {
        "tls" | "skip_verify" | "saved_login" => given.is_on(name),
        _ => given.has_any(&[name]),
    };
    COMMON.into_iter().find(is_ignored).filter(|_| is_anonymous).map_or(Ok(()), |name| {
        let adapter = &adapter.source.name;
        Err(Error::input_with_hint(
            format!("the adapter {adapter} has neither logins nor TLS, and cannot use `{name}`"),
            "leave it out; for nodes that need it, name them in a rule file, and use no adapter",
        ))
    })
}

/// Credentials that no request would have must not be ignored. A driver gets all settings.
fn check_used(given: &Settings, adapter: &Inner) -> Result<()> {
    let http_only = ["capath", "skip_verify"].into_iter().find(|name| given.has_any(&[name]));
    if let Some(name) = http_only.filter(|_| adapter.file.driver.is_some()) {
        let why = format!("the adapter {} cannot use `{name}`", adapter.source.name);
        return Err(Error::input_with_hint(why, "pass the authority's file with --cacert"));
    }
    let is_used = |name: &str| {
        let forms = [format!(".{name}"), format!("['{name}']"), format!("[\"{name}\"]")];
        let has_it = |text: &str| forms.iter().any(|it| text.contains(&format!("connect{it}")));
        adapter.file.driver.is_some()
            || has_it(&adapter.source.text)
            || adapter.file.extended_text().is_some_and(has_it)
    };
    let mut all = ["user", "password", "token"].into_iter();
    all.find(|name| given.get(name).is_some() && !is_used(name)).map_or(Ok(()), |name| {
        Err(Error::input_with_hint(
            format!("the adapter {} cannot log in with a {name}", adapter.source.name),
            format!("leave the {name} out, or use `connect.{name}` in an adapter of your own"),
        ))
    })
}

/// A misspelled setting must not be ignored.
fn check_names(settings: &Settings, adapter: &Inner) -> Result<()> {
    let mut known: Vec<String> = COMMON.map(String::from).into();
    let ports = adapter.file.node.ports.keys().map(String::as_str).filter(|it| *it != "client");
    known.extend(["client"].into_iter().chain(ports).map(|name| format!("{name}_port")));
    known.extend(adapter.file.connect.options.keys().cloned());
    settings.0.keys().find(|name| !known.contains(name)).map_or(Ok(()), |name| {
        Err(Error::input_with_hint(
            format!("the adapter {} has no setting `{}`", adapter.source.name, shown(name)),
            format!("there are {}", known.join(", ")),
        ))
    })
}

/// The port with this name, if the user has given it.
pub(super) fn given_port(name: &str) -> Option<u16> {
    given().get(&format!("{name}_port"))?.parse().ok()
}

impl Adapter {
    pub(super) fn connection(&self) -> Result<Arc<Connection>> {
        let new = || {
            let given = given().clone();
            Connection::new(&self.inner, &given, |name| std::env::var(name).ok()).map(Arc::new)
        };
        self.inner.connection.get_or_init(new).clone()
    }

    /// Fails if a variable would have the system's own client write to another place than raftq.
    pub fn check_variables(&self) -> Result<()> {
        let is_set = |name: &&String| std::env::var_os(name).is_some_and(|it| !it.is_empty());
        self.inner.file.connect.unsupported_variables.iter().find(is_set).map_or(Ok(()), |name| {
            Err(Error::input_with_hint(
                format!("{} is set, and the adapter {} cannot use it", shown(name), self.name()),
                "unset it to let raftq write to the default place; `raftq cut` writes nothing",
            ))
        })
    }

    /// Whether requests have a password or a token, and the user has not named their port.
    #[must_use]
    pub fn guesses_port_for_secrets(&self) -> bool {
        let secrets = ["password", "token", "creds_file"];
        given_port("client").is_none()
            && self.connection().is_ok_and(|it| it.settings.has_any(&secrets))
    }

    /// Makes the port in a variable that of all nodes, if it `fits` and the user has given none.
    pub fn adopt_port_if(&self, fits: impl FnOnce(u16) -> bool) -> bool {
        let is_new = |port: &u16| given_port("client").is_none() && *port != self.ports()["client"];
        let port = self.connection().ok().and_then(|it| it.variable_port).filter(is_new);
        let Some(port) = port.filter(|port| fits(*port)) else { return false };
        given().0.insert("client_port".into(), port.to_string());
        true
    }

    /// `https` if the clients of a running cluster use it, or else `http`.
    #[must_use]
    pub fn scheme(&self) -> &'static str {
        let is_tls = self.inner.file.base.as_ref().is_some_and(|it| it.0.starts_with("https:"));
        if is_tls || self.connection().is_ok_and(|it| it.uses_tls) { "https" } else { "http" }
    }

    /// The settings that may be stored: all but passwords and tokens. `None` if it has none at all.
    #[must_use]
    pub fn public_settings(&self) -> Option<Settings> {
        let mut all = self.connection().ok()?.settings.clone();
        all.0.extend(given_port("client").map(|port| ("client_port".into(), port.to_string())));
        if all.0.is_empty() {
            return None;
        }
        all.0.retain(|name, _| SECRETS.iter().all(|[secret, _]| secret != name));
        Some(all)
    }

    /// The URL at which raftq calls a member that reports `url`. Some systems report neither their
    /// scheme nor their port, so that the adapter can only assume them.
    pub(super) fn client_url(&self, url: String, asked_by_tls: bool) -> String {
        let usual = self.ports_of(0, 0).map(|ports| format!(":{}", ports["client"]));
        let host = usual.ok().and_then(|port| url.strip_suffix(&port));
        let url = match host.zip(given_port("client")) {
            Some((host, port)) => format!("{host}:{port}"),
            None => url,
        };
        if asked_by_tls && self.connection().is_ok_and(|it| it.uses_tls) {
            return format!("https://{}", url.split_once("://").map_or(&*url, |(_, rest)| rest));
        }
        url
    }
}
