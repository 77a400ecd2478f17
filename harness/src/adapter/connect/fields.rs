//! The section `connect` of an adapter file: how its system takes credentials.

use crate::adapter::request::RequestSpec;
use crate::adapter::texts::{Expression, Template};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

/// How the system takes the credentials that a user gives for a running cluster. Requests have them
/// as `connect.user`, `connect.password` and `connect.token`.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub(in crate::adapter) struct ConnectFields {
    /// The environment variables of the system's own client, each with the setting that it gives,
    /// such as `ETCDCTL_CACERT: cacert`. `not skip_verify` inverts a switch. `tls` also takes an
    /// address, with its scheme and port.
    #[serde(default)]
    pub(in crate::adapter) variables: BTreeMap<String, String>,
    /// Prefixes of those variables, each with one that the client tries first: `VAULT_: BAO_`.
    #[serde(default)]
    pub(in crate::adapter) preferred_prefixes: BTreeMap<String, String>,
    /// The variables by which that client chooses where its keys are, and which the adapter does
    /// not follow. While one is set, raftq writes nothing.
    #[serde(default)]
    pub(in crate::adapter) unsupported_variables: Vec<String>,
    /// Where that client saves its login.
    pub(in crate::adapter) saved_login: Option<SavedLoginFields>,
    /// Further settings, with their defaults. Templates have them as `connect.NAME`.
    #[serde(default)]
    pub(in crate::adapter) options: BTreeMap<String, String>,
    /// Headers of every request. One whose settings are missing is left out.
    #[serde(default)]
    pub(in crate::adapter) headers: BTreeMap<String, Template>,
    /// How a node gives a token for the user and the password.
    pub(in crate::adapter) login: Option<LoginFields>,
    /// The error responses that mean that the credentials are missing, wrong, or not enough.
    #[serde(default)]
    pub(in crate::adapter) denied: Vec<Denial>,
    /// The names in the certificates of all nodes, if the system prescribes them.
    #[serde(default)]
    pub(in crate::adapter) server_names: Vec<String>,
}

impl ConnectFields {
    /// The same with the preferred name of each variable, if that is set.
    pub(super) fn with_preferred(&self, is_set: impl Fn(&str) -> bool) -> Self {
        let preferred = |name: &String| {
            let all = self.preferred_prefixes.iter();
            all.filter_map(|(usual, other)| Some(format!("{other}{}", name.strip_prefix(usual)?)))
                .find(|it| is_set(it))
                .unwrap_or_else(|| name.clone())
        };
        let variables = self.variables.iter().map(|(name, it)| (preferred(name), it.clone()));
        Self { variables: variables.collect(), ..self.clone() }
    }
}

/// A file in which a client saves its login. Paths are relative to the user's home directory.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(in crate::adapter) struct SavedLoginFields {
    /// The file. If there are several, `*` stands for the name of the selected one.
    pub(in crate::adapter) file: String,
    /// The environment variable with that name.
    pub(in crate::adapter) name_variable: Option<String>,
    /// The file with that name, if the variable is not set.
    pub(in crate::adapter) name_file: Option<String>,
    /// The keys of a JSON file, each with the setting that it gives. Default: the file is a token.
    #[serde(default)]
    pub(in crate::adapter) keys: BTreeMap<String, String>,
}

/// The request with which raftq logs in at a node, each time that the node asks for it.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(in crate::adapter) struct LoginFields {
    /// Whether an error response to another request asks for a login. raftq then sends that request
    /// again, so it must have had no effect.
    pub(in crate::adapter) when: Expression,
    /// The request.
    #[serde(flatten)]
    pub(in crate::adapter) ask: RequestSpec,
    /// The token in its response. It becomes `connect.token` for that node.
    pub(in crate::adapter) token: Expression,
    /// Whether an error response to it means that the node takes only tokens of other nodes.
    pub(in crate::adapter) elsewhere: Option<Expression>,
}

/// An error response that denies access.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(in crate::adapter) struct Denial {
    /// The condition for this entry.
    pub(in crate::adapter) when: Expression,
    /// What the user can do, such as the permissions to grant.
    #[serde(default)]
    pub(in crate::adapter) hint: String,
}
