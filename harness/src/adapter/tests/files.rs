//! Adapter files: the shipped ones, their schema, and reporting all errors at once.

use super::*;

#[test]
fn every_shipped_adapter_and_each_of_its_variants_loads() {
    for name in shipped() {
        let adapter = Adapter::load(name).expect("a shipped adapter");
        let is_special =
            ["consul", "kafka", "ovsdb", "rabbitmq", "seaweedfs", "vault"].contains(&name);
        assert!(is_special || adapter.promises().len() == 6, "{name} offers everything");
        assert!(adapter.promises().contains_key(&Operation::Write), "{name} can be probed");
        for variant in adapter.variants() {
            let what = format!("{name}:{variant}");
            let loaded = Adapter::load(&what).unwrap_or_else(|e| panic!("{what}: {e}"));
            assert_eq!(loaded.name(), what);
        }
    }
}

#[test]
fn every_shipped_file_names_its_schema() {
    for name in shipped() {
        let path = format!("{}/../adapters/{name}/adapter.yaml", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(&path).expect("a shipped file");
        assert!(text.starts_with("# yaml-language-server: $schema=../schema.json\n"), "{path}");
    }
}

#[test]
fn the_sections_that_the_document_shows_are_right() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../adapters/README.md");
    let text = std::fs::read_to_string(path).expect("the document");
    let blocks = |mark: &str| {
        let parts = text.split(mark).skip(1);
        parts.map(|part| part.split("```").next().unwrap_or_default().to_owned()).collect()
    };
    let (whole, sections): (Vec<String>, Vec<String>) = (blocks("```yaml\n"), blocks("```yml\n"));
    // One of the sections has its own `base`.
    let whole: Vec<&str> = whole[0].lines().filter(|line| !line.starts_with("base:")).collect();
    let file = whole.join("\n") + "\n" + &sections.concat();
    let templates = Templates::new();
    let checked = check::read(&file, "README.md", &["stale"], &templates);
    let checked = checked.unwrap_or_else(|e| panic!("{e}"));
    assert_eq!((sections.len(), checked.file.secrets.len()), (6, 2));
    assert_eq!(checked.file.operations[&Operation::Read].promise, Promise::Stale);
}

#[test]
fn the_checked_in_schema_is_this_one() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../adapters/schema.json");
    let stored = std::fs::read_to_string(path).unwrap_or_default();
    assert!(
        stored == schema(),
        "adapters/schema.json is out of date: \
         cargo run -- lint --adapter-schema > adapters/schema.json"
    );
}

fn message(text: &str) -> String {
    read(text, &[]).expect_err("refused").to_string()
}

#[test]
fn a_wrong_file_is_reported_with_the_position_and_the_nearest_word() {
    for (from, to, parts) in [
        ("answers:", "anwsers:", vec!["a.yaml:10:5: operations.write: ", "mean `answers`?"]),
        ("  write:", "  writes:", vec!["a.yaml:6:3: operations: ", "did you mean `write`?"]),
        ("is: done", "is: don", vec!["a.yaml:11:36: ", "did you mean `done`?"]),
        ("is: done", "when: 1 +", vec!["a.yaml:"]),
        ("promise: linearizable", "promise: 7", vec!["a.yaml:7:14: ", "expected text, found 7"]),
        ("put:", "get: /\n    put:", vec!["a.yaml:9:5: ", "exactly one of get, put"]),
        ("'{{ value }}'", "'{{ value'", vec!["a.yaml:9:11: operations.write.body: "]),
        ("body:", "stdin:", vec!["a.yaml:9:5: ", "`stdin` can only be used with a command"]),
        ("put: '/{{ key | percent }}'", "driver: write", vec!["there is no `driver` at the top"]),
        ("client: 2", "client: 70000", vec!["a.yaml:2:48: node.ports.client: "]),
        ("peer: 1, ", "", vec!["a.yaml:2:", "node.ports needs `peer`"]),
        ("base: ", "bases: ", vec!["a.yaml:3:1: ", "did you mean `base`?"]),
        (
            "{ program: sh, ",
            "{ program: sh, start_within: 3 years, ",
            vec!["not a duration such as"],
        ),
    ] {
        let text = own(WRITE);
        assert!(text.contains(from), "{from} is in the file");
        let said = message(&text.replacen(from, to, 1));
        for part in parts {
            assert!(said.contains(part), "{from} -> {to}: {part} is missing:\n{said}");
        }
    }
    assert!(message("about: [").contains("a.yaml:"), "what is no YAML has a place, too");
}

#[test]
fn all_errors_of_a_file_are_reported_at_once() {
    let text = own(WRITE).replace("about", "abuot").replace("is: refused", "is: refusd");
    let said = message(&text.replace("leads: 'true'", "leeds: 'true'").replace("peer: 1, ", ""));
    assert!(said.lines().count() >= 4, "{said}");
    for part in ["`abuot`", "`refusd`", "`leeds`", "needs `peer`"] {
        assert!(said.contains(part), "{part} is missing:\n{said}");
    }
}

#[test]
fn errors_in_all_variants_are_reported_at_their_position() {
    let text = own(WRITE) + "variants:\n  fast:\n    node: { more_arg: [a] }\n";
    let said = message(&text);
    assert!(said.contains("a.yaml:16:13: node: unknown key `more_arg`"), "{said}");
    assert_eq!(said.lines().count(), 1, "{said}");
    let said = read(&own(WRITE), &["fast"]).expect_err("refused").to_string();
    assert!(said.contains("no variant"), "{said}");
    let said = read(&text.replace("more_arg", "more_args"), &["fats"]).expect_err("refused");
    assert!(said.to_string().contains("did you mean `fast`?"), "{said}");
}

#[test]
fn variants_add_their_arguments_and_the_last_one_counts_for_the_rest() {
    let text = own(WRITE)
        + "variants:\n  a: { node: { more_args: [one], env: { X: a } } }\n  \
           b: { node: { more_args: [two], env: { X: b } } }\n";
    let adapter = read(&text, &["a", "b"]).expect("an adapter");
    let place = NodePlace {
        name: "n1".into(),
        address: Ipv4Addr::LOCALHOST.into(),
        ports: adapter.ports().clone(),
        data: PathBuf::new(),
        netns: None,
        url: None,
    };
    let launch = adapter.launch(&[place], 0, &Joining::new(1)).expect("a launch");
    assert_eq!(launch.args, ["one", "two"]);
    assert_eq!(launch.env, [("X".to_owned(), "b".to_owned())]);
}

#[test]
fn a_node_that_starts_alone_has_to_show_that_it_leads() {
    let node = "node: { program: sh, ports: { peer: 1 }, first_starts_alone: true }\n";
    let error = read(node, &[]).expect_err("no status");
    assert!(error.message.contains("node.first_starts_alone: nothing shows"), "{error}");
    assert!(read(&format!("{node}operations:\n{WRITE}"), &[]).is_ok());
}

#[test]
fn an_upgrade_has_to_change_the_nodes() {
    let upgrade = |from, to| Adapter::load(from).expect("shipped").with_upgrade(Some(to));
    assert!(upgrade("kafka:v4.0", "v4.4").expect("another release").has_upgrade());
    for (from, to) in [("kafka", "v4.4"), ("etcd:v3.7", "v3.7")] {
        let why = upgrade(from, to).expect_err("the same release").to_string();
        assert!(why.contains("changes nothing"), "{why}");
    }
}
