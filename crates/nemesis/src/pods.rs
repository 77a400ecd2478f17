//! What the kubelet may do to a node during a fault: a liveness probe that fails restarts its
//! container, after the container's `preStop` hook.

use super::foreign::seems_to_leave;
use super::permission::FaultFlags;
use raftq_common::Error;
use raftq_common::text::shown;
use raftq_controller::job::may_end_node;
use raftq_controller::quorum::may_cut;
use raftq_core::rules::Table;
use raftq_core::rules::table::Node;
use raftq_discover::{kubernetes, pinned};
use serde_json::Value;

/// The pods of a cluster before the first fault.
#[derive(Debug, Default)]
pub struct Pods {
    all: Vec<Pod>,
    /// Why one of them could not be read.
    unread: Option<String>,
    /// Whether raftq has found them through the API of Kubernetes.
    has_api: bool,
}

#[derive(Debug, PartialEq, Eq)]
struct Pod {
    /// `NAMESPACE/NAME`.
    name: String,
    /// A pod that replaces it has another one.
    uid: Value,
    restarts: u64,
    /// Whether it has a liveness probe that may depend on its peers.
    is_probed: bool,
    /// Whether a container with such a probe seems to leave its cluster when it is stopped.
    leaves: bool,
}

impl Pods {
    /// Reads those of the nodes that are pods.
    pub(super) fn look(nodes: &[Node]) -> Self {
        let has_api = pinned::has_context() || kubernetes::is_inside();
        let mut pods = Self { has_api, ..Self::default() };
        for name in nodes.iter().filter_map(Node::container).filter(|it| it.contains('/')) {
            match has_api.then(|| Pod::read(name)).flatten() {
                Some(Ok(pod)) => pods.all.push(pod),
                Some(Err(why)) => pods.unread = Some(why),
                None => pods.unread = Some(format!("raftq has not read the pod {}", shown(name))),
            }
        }
        pods
    }

    /// What the user has to know before the first fault.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let why = self.unread.as_ref()?;
        Some(format!("{why}, so it does not know what a failed liveness probe would cause"))
    }

    /// Refuses a table whose faults may make the kubelet take a member out of the cluster.
    pub(super) fn admit(&self, table: &Table, allows: FaultFlags) -> Result<(), Error> {
        let is_felt = table.rules.iter().any(may_cut) || !table.faults.is_empty();
        if !is_felt || allows.is_disposable() {
            return Ok(());
        }
        self.danger(table.requires_steady_state).map_or(Ok(()), |(why, remedy)| {
            let hint = format!("{remedy}, or pass --disposable if the cluster may be lost");
            Err(Error::input_with_hint(why, hint))
        })
    }

    /// Why a fault may cost a member, and the remedy. Other files than those that require a steady
    /// state may name pods on a host without kubectl.
    fn danger(&self, requires_steady_state: bool) -> Option<(String, &'static str)> {
        if let Some(pod) = self.all.iter().find(|it| it.leaves) {
            let why = format!(
                "a fault may fail the liveness probe of {}, whose preStop hook seems to take the \
                 node out of its cluster",
                shown(&pod.name)
            );
            return Some((why, "remove the hook or the probe"));
        }
        let remedy = if self.has_api {
            "check that you may `get` these pods"
        } else {
            "name the pods with `statefulset` or `selector`, so that raftq asks kubectl"
        };
        let why = self.warning().filter(|_| self.has_api || requires_steady_state)?;
        Some((why, remedy))
    }

    /// What a fault may cause, as a sentence.
    #[must_use]
    pub fn lasting_effects(&self) -> Option<String> {
        let names: Vec<_> =
            self.all.iter().filter(|it| it.is_probed).map(|it| shown(&it.name)).collect();
        let names = Some(names.join(", ")).filter(|it| !it.is_empty())?;
        Some(format!("the kubelet restarts a container whose liveness probe fails, as in {names}"))
    }

    /// A warning for each pod that the kubelet has restarted since. Not if the rules end nodes.
    #[must_use]
    pub fn restarts(&self, ends_nodes: bool) -> Vec<String> {
        let restarted = |before: &Pod| before.change(Pod::read(&before.name)?);
        self.all.iter().filter(|_| !ends_nodes).filter_map(restarted).collect()
    }
}

/// Whether restarts are what a table asks for.
#[must_use]
pub fn ends_nodes(table: &Table) -> bool {
    table.faults.iter().any(may_end_node)
}

impl Pod {
    /// `None` if that is the name of a container.
    fn read(name: &str) -> Option<Result<Self, String>> {
        let (namespace, own) = name.split_once('/')?;
        let pod = kubernetes::request("get", &format!("/api/v1/namespaces/{namespace}/pods/{own}"));
        let unread = |e: Error| shown(&format!("raftq cannot read {name} ({})", e.message)).into();
        Some(pod.map(|pod| Self::of(name, &pod)).map_err(unread))
    }

    /// What has happened to it until now, as a sentence.
    fn change(&self, now: Result<Self, String>) -> Option<String> {
        let name = shown(&self.name);
        let times = match now.map(|it| (it.uid, it.restarts.saturating_sub(self.restarts))) {
            Err(why) => return Some(format!("{why}, so it may have been restarted")),
            Ok((uid, _)) if uid != self.uid => return Some(format!("{name} was replaced")),
            Ok((_, 0)) => return None,
            Ok((_, 1)) => "once".into(),
            Ok((_, count)) => format!("{count} times"),
        };
        let why = if self.is_probed { ", perhaps because its liveness probe failed" } else { "" };
        Some(format!("{name} was restarted {times}{why}"))
    }

    fn of(name: &str, pod: &Value) -> Self {
        let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
        let mut probed = items(&pod["spec"]["containers"]);
        // A port stays open without peers.
        probed.retain(|it| {
            it["livenessProbe"].is_object() && it["livenessProbe"]["tcpSocket"].is_null()
        });
        let statuses = items(&pod["status"]["containerStatuses"]);
        Self {
            name: name.to_owned(),
            uid: pod["metadata"]["uid"].clone(),
            restarts: statuses.iter().filter_map(|it| it["restartCount"].as_u64()).sum(),
            is_probed: !probed.is_empty(),
            leaves: probed.iter().any(|it| seems_to_leave(&it["lifecycle"]["preStop"].to_string())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_the_same_pod_without_a_restart_gives_no_warning() {
        let pod = |uid: &str, restarts: u64| {
            let status = json!({ "containerStatuses": [{ "restartCount": restarts }] });
            Pod::of("a/b", &json!({ "metadata": { "uid": uid }, "status": status }))
        };
        for (now, expected) in [
            (Ok(pod("x", 2)), None),
            (Ok(pod("x", 3)), Some("a/b was restarted once")),
            (Ok(pod("y", 0)), Some("a/b was replaced")),
            (Err("unread".into()), Some("unread, so it may have been restarted")),
        ] {
            assert_eq!(pod("x", 2).change(now).as_deref(), expected);
        }
    }

    #[test]
    fn a_pod_that_was_not_read_is_dangerous() {
        let unread = |has_api| Pods { all: Vec::new(), unread: Some("unread".into()), has_api };
        assert!(unread(true).danger(false).is_some_and(|it| it.1.contains("`get`")));
        assert!(unread(false).danger(true).is_some_and(|it| it.1.contains("`selector`")));
        assert!(unread(false).danger(false).is_none() && unread(false).warning().is_some());
        assert_eq!(Pods::default().danger(true), None);
    }

    #[test]
    fn a_hook_is_dangerous_only_if_a_probe_can_trigger_it() {
        let (http, tcp) = (json!({ "httpGet": { "path": "/health" } }), json!({ "tcpSocket": {} }));
        for (probe, hook, leaves) in [
            (&http, "etcdctl member remove $ID", true),
            (&http, "sleep 5", false),
            (&tcp, "consul leave", false),
            (&Value::Null, "consul leave", false),
        ] {
            let lifecycle = json!({ "preStop": { "exec": { "command": ["sh", "-c", hook] } } });
            let containers = json!([{ "livenessProbe": probe, "lifecycle": lifecycle }]);
            let pod = Pod::of("a/b", &json!({ "spec": { "containers": containers } }));
            assert_eq!(pod.leaves, leaves, "{probe} {hook}");
        }
    }
}
