//! `raftq fleet up --kubernetes`: an agent on every node, and their server, in a namespace of their
//! own. The keys are secrets there, so access to the fleet is a matter of Kubernetes' roles.

use super::Progress;
use super::keys::{self, LOGIN, PORT, PUBLIC, SERVER, SIGNING};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use nix::sys::memfd::{MFdFlags, memfd_create};
use raftq_bus::{Access, Bus};
use raftq_common::Error;
use raftq_common::clock::{Deadline, pause};
use raftq_common::error::Context as _;
use raftq_common::time::Nanos;
use raftq_discover::forward::Forward;
use raftq_discover::kubernetes::{is_inside, kubectl, request};
use raftq_harness::owner::Scratch;
use serde_json::json;
use std::fs::{self, File};
use std::io::{Seek as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::OnceLock;
use std::time::Duration;

/// What `--fleet` takes for this fleet.
pub const URL: &str = "kubernetes";

/// The image that `make dist` builds.
pub const IMAGE: &str = concat!("localhost/raftq:", env!("CARGO_PKG_VERSION"));

const NAMESPACE: &str = "raftq";
const SERVICE: &str = "raftq-server";

/// The label of what `down` may delete.
const OURS: (&str, &str) = ("app.kubernetes.io/managed-by", "raftq");

const AGENTS: &str = include_str!("daemonset.yml");
const OTHERS: &str = include_str!("kubernetes.yml");

/// How long pods may take to start or to end, including the download of an image.
const WITHIN: Duration = Duration::from_secs(180);

fn run(args: &[&str], input: Stdio) -> Result<String, Error> {
    let args = [&["--namespace", NAMESPACE], args].concat();
    kubectl(&args, input, Nanos::from(WITHIN) + Nanos::from_secs(20))
}

/// A file that no other process can open by a name, and that ends with this one.
fn in_memory(bytes: &[u8]) -> Result<File, Error> {
    let made = || -> std::io::Result<File> {
        let mut file = File::from(memfd_create("raftq", MFdFlags::MFD_CLOEXEC)?);
        file.set_permissions(fs::Permissions::from_mode(0o600))?;
        file.write_all(bytes).and_then(|()| file.rewind()).map(|()| file)
    };
    made().context(|| "cannot create a file in memory".into())
}

fn url_inside() -> String {
    format!("nats://{SERVICE}.{NAMESPACE}.svc:{PORT}")
}

/// Creates everything, and waits until all agents are connected. After an error it is removed.
pub fn up(image: &str, server_image: &str, say: Progress<'_>) -> Result<(), Error> {
    let labels = json!({ OURS.0: OURS.1, "pod-security.kubernetes.io/enforce": "privileged" });
    let metadata = json!({ "name": NAMESPACE, "labels": labels });
    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata });
    let create = |text: &str| run(&["create", "--filename=-"], in_memory(text.as_bytes())?.into());
    let manifests = manifests(image, server_image)?;
    create(&namespace.to_string()).map_err(|error| match error.message {
        why if why.contains("AlreadyExists") => Error::with_hint(
            format!("the namespace {NAMESPACE} exists"),
            "if it has a fleet, `raftq fleet down --kubernetes` removes it",
        ),
        message => Error { message, ..error },
    })?;
    say(&format!("created the namespace {NAMESPACE}; waiting for the server and the agents"));
    let started = create(&manifests).and_then(|_| await_agents());
    let agents = started.inspect_err(|_| down(say).unwrap_or_else(|e| say(&e.to_string())))?;
    say(&format!("{agents} agents follow orders signed with the secret raftq-controller"));
    Ok(())
}

fn manifests(image: &str, server_image: &str) -> Result<String, Error> {
    let directory = Scratch::new("rqkeys")?;
    keys::create(directory.path())?;
    let read = |name| fs::read_to_string(directory.path().join(name)).context(|| "a key".into());
    let secret = |name: &str, data| {
        let metadata = json!({ "name": name });
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data })
    };
    let secrets = [
        secret(SERVICE, json!({ SERVER: read(SERVER)? })),
        secret(
            "raftq-fleet",
            json!({ "url": url_inside(), LOGIN: read(LOGIN)?, PUBLIC: read(PUBLIC)? }),
        ),
        secret("raftq-controller", json!({ LOGIN: read(LOGIN)?, SIGNING: read(SIGNING)? })),
    ];
    // A JSON string is also a YAML string.
    let mut agents = AGENTS.replace(IMAGE, &json!(image).to_string());
    if !image.starts_with("localhost/") {
        agents = agents.replace("imagePullPolicy: Never", "imagePullPolicy: IfNotPresent");
    }
    let others = OTHERS.replace("SERVER_IMAGE", &json!(server_image).to_string());
    // kubectl reads a text that begins with a brace as JSON.
    let all = [others].into_iter().chain(secrets.map(|it| it.to_string())).chain([agents]);
    Ok(all.collect::<Vec<_>>().join("\n---\n"))
}

/// Returns their number.
fn await_agents() -> Result<usize, Error> {
    let deadline = Deadline::after(WITHIN);
    let wanted = loop {
        let pods = request("get", &format!("/api/v1/namespaces/{NAMESPACE}/pods"))?;
        let path = format!("/apis/apps/v1/namespaces/{NAMESPACE}/daemonsets/raftq-agent");
        let wanted =
            request("get", &path)?["status"]["desiredNumberScheduled"].as_u64().unwrap_or(0);
        let pods = pods["items"].as_array().into_iter().flatten();
        let wanted = wanted.saturating_sub(on_absent_nodes(pods.clone()));
        let states: Vec<_> = pods.map(|pod| &pod["status"]["containerStatuses"][0]).collect();
        let ready = states.iter().filter(|state| state["ready"] == true).count();
        if wanted > 0 && ready as u64 > wanted {
            break ready - 1;
        }
        let mut waiting = states.iter().map(|state| &state["state"]["waiting"]);
        let failed = waiting.find_map(|it| it["message"].as_str().zip(it["reason"].as_str()));
        if failed.is_some_and(|(_, reason)| reason.contains("Image")) || deadline.passed() {
            let why = failed.map_or("not all pods are ready in time", |(message, _)| message);
            let hint = "each node needs both images: docs/kubernetes.md";
            return Err(Error::with_hint(raftq_common::text::shown(why), hint));
        }
        pause(Duration::from_millis(500));
    };
    let bus = Bus::connect(&access()?, "raftq fleet up")?;
    loop {
        let mut count = 0;
        let take = |_: &[u8]| {
            count += 1;
            count >= wanted
        };
        let (hello, second) = (crate::messages::HELLO, Duration::from_secs(1));
        bus.ask_all(hello, crate::messages::GREETING.into(), second, Duration::ZERO, take)?;
        if count >= wanted {
            return Ok(count);
        }
        if deadline.passed() {
            let why = format!("{count} of {wanted} agents reach {}", url_inside());
            return Err(Error::with_hint(
                why,
                "the nodes have to reach pods and the cluster's DNS",
            ));
        }
        pause(Duration::from_millis(200));
    }
}

/// How many of these pods are agents on nodes that are not ready. They never start.
fn on_absent_nodes<'a>(pods: impl Iterator<Item = &'a serde_json::Value>) -> u64 {
    let nodes = request("get", "/api/v1/nodes").unwrap_or_default();
    let is_absent = |node: &&serde_json::Value| {
        let mut conditions = node["status"]["conditions"].as_array().into_iter().flatten();
        conditions.any(|it| it["type"] == "Ready" && it["status"] != "True")
    };
    let absent = nodes["items"].as_array().into_iter().flatten().filter(is_absent);
    let absent: Vec<_> = absent.map(|node| &node["metadata"]["name"]).collect();
    let agents = pods.filter(|pod| pod["metadata"]["ownerReferences"][0]["kind"] == "DaemonSet");
    agents.filter(|pod| absent.contains(&&pod["spec"]["nodeName"])).count() as u64
}

/// Deletes what [`up`] has created, and nothing else.
pub fn down(say: Progress<'_>) -> Result<(), Error> {
    let (selector, timeout) =
        (format!("--selector={}={}", OURS.0, OURS.1), format!("--timeout={WITHIN:?}"));
    let kinds = "namespaces,clusterroles,clusterrolebindings";
    let deleted = run(&["delete", kinds, &selector, &timeout, "--output=name"], Stdio::null())?;
    if deleted.trim().is_empty() {
        return Err(Error::with_hint("this cluster has no fleet", "check kubectl's context"));
    }
    say("everything is removed");
    Ok(())
}

/// How a controller reaches the fleet. The keys and the forwarded port last as long as the process.
pub fn access() -> Result<Access, Error> {
    static KEPT: OnceLock<([File; 2], Option<Forward>)> = OnceLock::new();
    if KEPT.get().is_none() {
        let path = format!("/api/v1/namespaces/{NAMESPACE}/secrets/raftq-controller");
        let secret = request("get", &path).map_err(|error| match error.message {
            why if why.contains("NotFound") => {
                Error::with_hint("this cluster has no fleet", "run `raftq fleet up --kubernetes`")
            }
            message => Error { message, ..error },
        })?;
        let file = |name: &str| {
            let text = secret["data"][name].as_str().unwrap_or_default();
            in_memory(&BASE64_STANDARD.decode(text).context(|| format!("`{name}` of {path}"))?)
        };
        let files = [file(LOGIN)?, file(SIGNING)?];
        let forward = || Forward::start(NAMESPACE, &format!("service/{SERVICE}"), PORT);
        let forward = (!is_inside()).then(forward).transpose()?;
        KEPT.get_or_init(|| (files, forward));
    }
    let (files, forward) = KEPT.get().expect("it was just set");
    let [nkey, signing_key] =
        files.each_ref().map(|it| Some(PathBuf::from(format!("/proc/self/fd/{}", it.as_raw_fd()))));
    let url = forward.as_ref().map_or_else(url_inside, |it| format!("nats://{}", it.at));
    Ok(Access { urls: vec![url], prefix: "raftq".into(), nkey, signing_key, ..Access::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agents_get_their_image_and_never_the_signing_key() {
        let all = manifests("registry.example/raftq:1", "nats:2").expect("keys");
        assert!(all.contains("image: \"registry.example/raftq:1\"") && !all.contains(IMAGE));
        let with_key: Vec<_> = all.lines().filter(|it| it.contains("\"controller.key\"")).collect();
        assert!(matches!(with_key[..], [only] if only.contains("raftq-controller")));
    }
}
