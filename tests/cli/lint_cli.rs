//! `raftq lint` as a command: which output goes where, and the exit codes.

use raftq_testkit::cli::{Printed, raftq};

fn lint(args: &[&str]) -> Printed {
    raftq(&[&["lint"], args].concat())
}

#[test]
fn tables_go_to_stdout_and_diagnostics_to_stderr() {
    let (code, tables, errors) = lint(&["rules/slow.yaml"]);
    assert!(tables.starts_with("rules/slow.yaml: 3 nodes, 1 rule"));
    assert_eq!((code, errors.as_str()), (Some(0), ""));
    let (code, tables, errors) = lint(&["crates/core/tests/lint/unknown_node.yaml"]);
    assert_eq!((code, tables.as_str()), (Some(4), ""));
    assert!(errors.contains("crates/core/tests/lint/unknown_node.yaml:7:11"), "{errors}");
    assert!(!errors.contains('\x1b'), "a pipe gets no colours: {errors}");
    let (code, tables, errors) = lint(&["crates/core/tests/lint/one_way_drop.yaml"]);
    assert!(code == Some(0) && errors.starts_with("warning: ") && !tables.is_empty());
}

#[test]
fn adapters_are_checked_as_well() {
    let (code, shown, errors) = lint(&["adapters/etcd/adapter.yaml"]);
    assert!(code == Some(0) && shown.contains("offers read, write, cas, create"), "{errors}");
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("a.yaml");
    std::fs::write(&file, "about: x\nnode: { program: x }\noperations: {}\n").expect("a file");
    let (code, _, errors) = lint(&[file.to_str().expect("UTF-8")]);
    assert!(code == Some(4) && errors.contains("a.yaml:2:7: node needs `ports`"), "{errors}");
}

#[test]
fn one_bad_file_among_many_fails() {
    let (code, tables, _) =
        lint(&["rules/slow.yaml", "crates/core/tests/lint/empty.yaml", "rules/halves.yaml"]);
    assert_eq!(code, Some(4));
    assert!(tables.contains("rules/slow.yaml: ") && tables.contains("rules/halves.yaml: "));
}

#[test]
fn a_set_need_not_concern_every_file_but_needs_nodes() {
    let (code, _, errors) = lint(&["rules/slow.yaml", "rules/partition.yaml", "--set=victim=n2"]);
    assert_eq!((code, errors.as_str()), (Some(0), ""));
    let (_, _, errors) = lint(&["rules/slow.yaml", "rules/halves.yaml", "--set=victim=n2"]);
    assert_eq!(errors.matches("no rule uses this group").count(), 2);
    let (code, _, errors) = lint(&["rules/partition.yaml", "--set", "victim"]);
    assert!(code != Some(0) && errors.contains("victim=n2"), "{errors}");
}

#[test]
fn a_cluster_of_ones_own() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("cluster.yaml");
    std::fs::write(&path, "cluster: { nodes: { a: 127.0.0.1:1, b: 127.0.0.1:2 } }\n")
        .expect("a temporary file");
    let path = path.to_str().expect("a plain path");
    let (code, table, errors) =
        lint(&["rules/partition.yaml", "--cluster", path, "--set=victim=b"]);
    assert!(code == Some(0) && table.contains("  a          -     drop"), "{errors}");
}

#[test]
fn json_holds_tables_and_diagnostics() {
    let (code, json, _) =
        lint(&["--json", "rules/one-way.yaml", "crates/core/tests/lint/unknown_node.yaml"]);
    assert_eq!(code, Some(4));
    let json: serde_json::Value = serde_json::from_str(&json).expect("valid JSON");
    assert_eq!(json[0]["table"]["rules"][0]["links"][0], serde_json::json!(["n2", "n1"]));
    assert_eq!(json[0]["table"]["rules"][0]["at_ns"], 2_000_000_000_u64);
    assert!(json[1]["table"].is_null());
    assert_eq!(json[1]["diagnostics"][0]["line"], 7);
    let help = json[1]["diagnostics"][0]["help"].as_str().expect("a hint");
    assert!(help.starts_with("the nodes are n1, n2, n3;"), "{help}");
}
