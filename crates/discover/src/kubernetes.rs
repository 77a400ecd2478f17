//! The API of Kubernetes: with kubectl and its credentials, or inside a pod with that pod's service
//! account.

use super::pinned::{self, Context};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use raftq_common::Error;
use raftq_common::error::Context as _;
use raftq_common::time::Nanos;
use raftq_core::rules::locator::Deployment;
use raftq_kernel::net::container;
use serde_json::Value;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use ureq::tls::{Certificate, RootCerts};

/// Where a pod has the files of its service account.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// How long a request may take.
const REQUEST_MAX: Nanos = Nanos::from_secs(20);

/// A pod that has an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    /// `NAMESPACE/NAME`.
    pub name: String,
    /// Its addresses.
    pub addresses: Vec<IpAddr>,
    /// The Kubernetes node that it runs on.
    pub host: String,
    /// The names and images of its containers.
    pub programs: Vec<String>,
}

/// Whether this process uses the service account of its pod. Like kubectl, it prefers a kubeconfig.
#[must_use]
pub fn is_inside() -> bool {
    static IS_INSIDE: OnceLock<bool> = OnceLock::new();
    let set = |name| std::env::var_os(name).filter(|it| !it.is_empty());
    let has_config = || {
        set("KUBECONFIG").is_some()
            || set("HOME").is_some_and(|home| Path::new(&home).join(".kube/config").exists())
    };
    *IS_INSIDE.get_or_init(|| {
        set("KUBERNETES_SERVICE_HOST").is_some() && Path::new(ACCOUNT).is_dir() && !has_config()
    })
}

/// The context that kubectl had when raftq first needed it.
fn context() -> Result<Context, Error> {
    let mut pinned = pinned::lock();
    if let Some(context) = &pinned.context {
        return Ok(context.clone());
    }
    let mut view = Command::new("kubectl");
    let config =
        run(view.args(["config", "view", "--output=json"]).stdin(Stdio::null()), REQUEST_MAX)?;
    let config: Value = serde_json::from_str(&config).context(|| "kubectl config view".into())?;
    let entry = |kind: &str, name: &Value| {
        let found = items(&config[format!("{kind}s")]).find(|it| it["name"] == *name);
        found.map_or(Value::Null, |it| it[kind].clone())
    };
    let name = &config["current-context"];
    let own = entry("context", name);
    let context = Context {
        name: text(name).into(),
        server: text(&entry("cluster", &own["cluster"])["server"]).into(),
        namespace: text(&own["namespace"]).into(),
    };
    Ok(pinned.context.insert(context).clone())
}

/// The options that keep kubectl in that context, also if its name is given to another cluster.
pub(super) fn pinning_options() -> Result<Vec<String>, Error> {
    let Context { name, server, .. } = context()?;
    let known = [("context", name), ("server", server)].into_iter().filter(|it| !it.1.is_empty());
    Ok(known.map(|(option, value)| format!("--{option}={value}")).collect())
}

/// Runs kubectl in the pinned context, and returns what it prints.
pub fn kubectl(args: &[&str], input: Stdio, limit: Nanos) -> Result<String, Error> {
    run(Command::new("kubectl").args(pinning_options()?).args(args).stdin(input), limit)
}

fn run(kubectl: &mut Command, limit: Nanos) -> Result<String, Error> {
    let done = container::call(kubectl, limit);
    let done = done.ok_or_else(|| Error::new("kubectl is not in the PATH"))?;
    let hint = "check kubectl's context; sudo needs --preserve-env=KUBECONFIG";
    done.map_err(|why| match why.to_string() {
        why if why.contains("from server") => Error::new(format!("kubectl: {why}")),
        why => Error::with_hint(format!("kubectl: {why}"), hint),
    })
}

/// Makes a request without a body; `verb` is `get` or `delete`.
pub fn request(verb: &str, path: &str) -> Result<Value, Error> {
    let text = if is_inside() {
        from_inside(verb, path).context(|| format!("the Kubernetes API, {path}"))?
    } else {
        kubectl(&[verb, "--raw", path], Stdio::null(), REQUEST_MAX)?
    };
    serde_json::from_str(&text).context(|| format!("the response to {path}"))
}

fn from_inside(verb: &str, path: &str) -> Result<String, Box<dyn std::error::Error>> {
    let file = |name| fs::read_to_string(Path::new(ACCOUNT).join(name));
    let [host, port] = ["HOST", "PORT"].map(|it| std::env::var(format!("KUBERNETES_SERVICE_{it}")));
    let at = std::net::SocketAddr::new(host?.parse()?, port?.parse()?);
    let pem = file("ca.crt")?;
    let roots = ureq::tls::parse_pem(pem.as_bytes()).filter_map(|item| match item {
        Ok(ureq::tls::PemItem::Certificate(one)) => Some(Certificate::to_owned(&one)),
        _ => None,
    });
    let tls = raftq_harness::adapter::tls_builder().root_certs(RootCerts::from(roots)).build();
    let config = ureq::Agent::config_builder().tls_config(tls).proxy(None).max_redirects(0);
    let agent = config.timeout_global(Some(REQUEST_MAX.into())).build().new_agent();
    let request = ureq::http::Request::builder()
        .method(verb.to_uppercase().as_str())
        .uri(format!("https://{at}{path}"))
        .header("Authorization", format!("Bearer {}", file("token")?.trim()));
    Ok(agent.run(request.body(())?)?.body_mut().read_to_string()?)
}

/// The namespace that is meant where none is named.
fn default_namespace() -> String {
    let own = if is_inside() {
        fs::read_to_string(Path::new(ACCOUNT).join("namespace")).ok()
    } else {
        context().ok().map(|it| it.namespace)
    };
    own.map(|it| it.trim().to_owned()).filter(|it| !it.is_empty()).unwrap_or("default".into())
}

/// The path of the objects of a kind in a namespace, or of the one with a name.
fn path(api: &str, kind: &str, namespace: Option<&str>, name: &str) -> Result<String, Error> {
    let namespace = namespace.map_or_else(default_namespace, str::to_owned);
    let is_name = |text: &&str| container::is_name(text) && !text.contains('/');
    match [&*namespace, name].iter().find(|it| !it.is_empty() && !is_name(it)) {
        Some(wrong) => Err(Error::input(format!("{wrong:?} is not a name in Kubernetes"))),
        None => {
            Ok(format!("/{api}/namespaces/{namespace}/{kind}/{name}").trim_end_matches('/').into())
        }
    }
}

fn path_of_pod(name: &str) -> Result<String, Error> {
    let (namespace, name) = name.split_once('/').map_or((None, name), |it| (Some(it.0), it.1));
    path("api/v1", "pods", namespace, name)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The name of the `StatefulSet` that a pod belongs to.
fn stateful_set(pod: &Value) -> Option<&str> {
    let mut owners = items(&pod["metadata"]["ownerReferences"]);
    owners.find(|owner| owner["kind"] == "StatefulSet")?["name"].as_str()
}

impl Pod {
    /// The one with this name: `NAME` or `NAMESPACE/NAME`.
    pub fn named(name: &str) -> Result<Self, Error> {
        Self::read(&request("get", &path_of_pod(name)?)?)
    }

    /// All of a `StatefulSet` or with some labels. Fails unless each of them has an address: rules
    /// would not apply to one that is left out.
    pub fn all(deployment: &Deployment) -> Result<Vec<Self>, Error> {
        let list = |namespace: Option<&str>, labels: &str| {
            let labels = utf8_percent_encode(labels, NON_ALPHANUMERIC);
            let all = path("api/v1", "pods", namespace, "")?;
            let found = request("get", &format!("{all}?labelSelector={labels}"))?;
            let has_ended =
                |pod: &&Value| ["Succeeded", "Failed"].contains(&text(&pod["status"]["phase"]));
            Ok::<Vec<Value>, Error>(
                items(&found["items"]).filter(|it| !has_ended(it)).cloned().collect(),
            )
        };
        let pods = match deployment {
            Deployment::Compose(_) => Vec::new(),
            Deployment::Selector { labels, namespace } => list(namespace.as_deref(), labels)?,
            Deployment::StatefulSet { name, namespace } => {
                let set = request(
                    "get",
                    &path("apis/apps/v1", "statefulsets", namespace.as_deref(), name)?,
                )?;
                let mut pods = list(namespace.as_deref(), "statefulset.kubernetes.io/pod-name")?;
                pods.retain(|pod| stateful_set(pod) == Some(name));
                let replicas = set["spec"]["replicas"].as_u64().unwrap_or(1);
                if (pods.len() as u64) < replicas {
                    let why = format!("{deployment} has {} of its {replicas} pods", pods.len());
                    return Err(Error::with_hint(why, "wait until all of them run"));
                }
                pods
            }
        };
        pods.iter().map(Self::read).collect()
    }

    fn read(pod: &Value) -> Result<Self, Error> {
        let [namespace, name] = ["namespace", "name"].map(|key| text(&pod["metadata"][key]));
        let name = format!("{namespace}/{name}");
        let addresses =
            items(&pod["status"]["podIPs"]).filter_map(|it| text(&it["ip"]).parse().ok());
        let addresses: Vec<IpAddr> = addresses.collect();
        if addresses.is_empty() {
            let why = format!("the pod {name} has no address");
            return Err(Error::with_hint(why, "wait until it runs"));
        }
        let containers = items(&pod["spec"]["containers"]);
        let programs = containers.flat_map(|one| [text(&one["name"]), text(&one["image"])]);
        let programs = programs.filter_map(|it| it.rsplit('/').next()).map(str::to_owned).collect();
        Ok(Self { name, addresses, host: text(&pod["spec"]["nodeName"]).into(), programs })
    }
}

/// After each kill the kubelet waits twice as long, up to five minutes. A new pod starts at once,
/// so this deletes a waiting one, if a `StatefulSet` creates it again and no data ends with it.
/// Returns whether it did.
#[must_use]
pub fn end_back_off(name: &str) -> bool {
    let is_deleted = |path: String| {
        let pod = request("get", &path).ok()?;
        let mut states = items(&pod["status"]["containerStatuses"]);
        let waits = states.any(|it| it["state"]["running"].is_null() && it["restartCount"] != 0);
        let has_data = |it: &Value| it.get("emptyDir").or(it.get("ephemeral")).is_some();
        let may =
            waits && stateful_set(&pod).is_some() && !items(&pod["spec"]["volumes"]).any(has_data);
        may.then(|| request("delete", &path).ok())?
    };
    name.contains('/') && path_of_pod(name).ok().and_then(is_deleted).is_some()
}
