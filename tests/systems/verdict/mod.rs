//! A run holds only if raftq has looked: at the whole wire, at every node, and with every check
//! that the scenario names.

mod clients;
mod evidence;
mod limits;
mod nodes;
mod situations;
mod wire;

use raftq_testkit::experiment::{Ran, root, run_text};

/// A short run of the embedded node, without its rules.
const EMBEDDED: &str = "\
cluster: { adapter: embedded }
load: { workload: register, clients: 2, rate: 40 }
warm_up: 200ms
settle: 200ms
";

/// Runs `flawed.py`, with this flaw on these nodes from the start of the rules on.
fn run_flawed(flaw: &str, nodes: &str, more_rules: &str) -> Ran {
    let adapter = root().join("tests/systems/verdict/flawed.yaml");
    let scenario = format!(
        "cluster: {{ adapter: '{}', optional: any }}
load: {{ workload: register, clients: 1, keys: 1, rate: 10, timeout: 5s }}
warm_up: 1s
settle: 200ms
recovers_within: 8s
rules:
  - {{ node: {nodes}, do: {{ command: 'touch \"$NODE_DATA/{flaw}\"' }}, at: 0s, for: 100ms }}
{more_rules}",
        adapter.display()
    );
    run_text(&scenario, &[])
}

/// The kinds of a run's gaps. Each has to have a cause and a time.
fn gaps(summary: &serde_json::Value) -> Vec<String> {
    let kind = |gap: &serde_json::Value| {
        assert!(gap["cause"].as_str().is_some_and(|cause| cause.len() > 10), "{gap}");
        assert!(gap["from_s"].is_f64() && gap["from_s"].as_f64() <= gap["to_s"].as_f64(), "{gap}");
        gap["missing"].as_str().expect("a word").to_owned()
    };
    summary["gaps"].as_array().into_iter().flatten().map(kind).collect()
}
