//! Runs the embedded cluster with further keys in its adapter.

use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::{Ran, run_text, run_text_without_root};
use serde_json::{Value, json};
use std::fs;

pub(super) const EMBEDDED: &str = include_str!("../../../adapters/embedded/adapter.yaml");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Privileges {
    Root,
    /// fanotify cannot be used.
    UserNamespace,
}

impl Privileges {
    /// The keys are those of `node`.
    pub(super) fn run(
        self,
        directory: &Scratch,
        keys: &[(&str, Value)],
        nodes: usize,
        steps: &[Value],
    ) -> Ran {
        let keys: Vec<_> = keys.iter().map(|(key, value)| format!("{key}: {value}\n  ")).collect();
        let path = directory.path().join("adapter.yaml");
        let adapter = EMBEDDED.replace("join_args:", &(keys.concat() + "join_args:"));
        fs::write(&path, adapter).expect("it is written");
        let steps: Vec<_> =
            steps.iter().flat_map(|it| [it.clone(), json!({ "until": "done" })]).collect();
        let cluster = format!("adapter: {}, nodes: {nodes}", path.display());
        // In a register, the next write may hide a lost one before any read sees that.
        let text = format!(
            "cluster: {{ {cluster} }}
load: {{ workload: set, clients: 2, rate: 50, mix: {{ add: 1 }} }}
warm_up: 300ms
settle: 300ms
steps: {}
checks: [durable, recovers]
",
            json!(steps)
        );
        if self == Self::Root { run_text(&text, &[]) } else { run_text_without_root(&text) }
    }
}

/// A command that has the data directory in `$0`, and the node's name in `$1`.
pub(super) fn shell(script: &str) -> Value {
    json!([{ "command": ["sh", "-c", script, "{{ node.data }}", "{{ node.name }}"] }])
}
