//! Checks for every `summary.json`: it matches its schema, and reading it loses nothing.

use raftq_experiment::verdict;
use raftq_experiment::verdict::Summary;
use raftq_results::stored_run::StoredRun;
use serde_json::Value;
use std::fs;
use std::path::Path;

/// Reads the summary in a run's directory with raftq's own reader, and checks it against its
/// schema.
pub fn stored(directory: &Path) -> Summary {
    let text = fs::read_to_string(directory.join(verdict::SUMMARY)).expect("a summary");
    let document: Value = serde_json::from_str(&text).expect("JSON");
    let wrong = strangers(&document);
    assert!(wrong.is_empty(), "not as the schema says:\n{}\n{text}", wrong.join("\n"));
    let summary = StoredRun::at(directory).summary().expect("a summary");
    // A field that is only written, or only read, would be lost here.
    assert!(summary.json() == text, "read and written again it differs:\n{}", summary.json());
    summary
}

/// What the schema does not allow, with the place of each.
pub fn strangers(document: &Value) -> Vec<String> {
    let schema: Value = serde_json::from_str(&verdict::schema()).expect("JSON");
    let schema = jsonschema::validator_for(&schema).expect("a schema");
    schema.iter_errors(document).map(|e| format!("{}: {e}", e.instance_path())).collect()
}
