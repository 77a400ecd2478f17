//! The links, rule files, scenarios and commands in README and docs work.

use raftq_core::rules::{Inputs, Source};
use raftq_scenario::{Replacements, Scenario};
use std::collections::HashMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn pages() -> Vec<(PathBuf, String)> {
    let docs = fs::read_dir(root().join("docs")).expect("a directory of the project");
    let docs = docs.map(|entry| entry.expect("a readable directory").path());
    let single =
        ["README.md", "ARCHITECTURE.md", "SECURITY.md", "adapters/README.md", "bench/README.md"];
    let all = single.iter().map(|name| root().join(name)).chain(docs);
    let all = all.filter(|path| path.extension().is_some_and(|extension| extension == "md"));
    let read = |path: PathBuf| {
        let text = fs::read_to_string(&path).expect("a page");
        (path, text)
    };
    all.map(read).collect()
}

/// The code blocks with this word after the opening fence.
fn blocks<'t>(text: &'t str, kind: &str) -> Vec<&'t str> {
    let parts = text.split("\n```").skip(1).step_by(2);
    let opened = parts.filter_map(|part| part.split_once('\n'));
    opened.filter(|(word, _)| *word == kind).map(|(_, block)| block).collect()
}

/// The anchor of a heading in links.
fn anchor(heading: &str) -> String {
    let words = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = words.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

#[test]
fn results_in_the_manual_are_parts_of_real_ones() {
    let snapshots = fs::read_dir(root().join("tests/systems/outputs")).expect("the snapshots");
    let read = |entry: std::io::Result<fs::DirEntry>| fs::read_to_string(entry?.path());
    let snapshots = snapshots.map(read).collect::<Result<Vec<_>, _>>().expect("their texts");
    let mut checked = 0;
    for (path, text) in &pages() {
        for block in blocks(text, "console") {
            assert!(snapshots.iter().any(|it| it.contains(block)), "{}: {block}", path.display());
            checked += 1;
        }
    }
    assert!(checked >= 6, "{checked}");
}

#[test]
fn links_lead_somewhere() {
    let pages = pages();
    let mut checked = 0;
    let mut wrong = Vec::new();
    for (path, text) in &pages {
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if link.starts_with("http") {
                continue;
            }
            checked += 1;
            let (file, place) = link.split_once('#').unwrap_or((link, ""));
            let directory = path.parent().expect("a page is in a directory");
            let target = if file.is_empty() { path.clone() } else { directory.join(file) };
            let exists = target.exists()
                && (place.is_empty()
                    || fs::read_to_string(&target).is_ok_and(|text| {
                        text.lines().any(|line| line.starts_with('#') && anchor(line) == place)
                    }));
            if !exists {
                wrong.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert!(checked > 50, "only {checked} links were found");
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn rules_and_scenarios_are_accepted() {
    let directory = tempfile::tempdir().expect("a scratch directory");
    let mut counts = HashMap::new();
    for (path, text) in pages().iter().filter(|(path, _)| !path.ends_with("adapters/README.md")) {
        for block in blocks(text, "yaml") {
            let has = |key: &str| block.lines().any(|line| line.starts_with(key));
            let page = path.display();
            if has("scrape_configs:") {
                continue;
            }
            if has("load:") || has("checks:") {
                let rest = "cluster: { adapter: embedded }\nload: { workload: register }\n";
                let file = directory.path().join("scenario.yaml");
                let rest = if has("load:") { "" } else { rest };
                fs::write(&file, format!("{rest}{block}")).expect("a file is written");
                let loaded = Scenario::load(&file, &Replacements::default());
                assert!(loaded.is_ok(), "{page}: {}", loaded.expect_err("checked").render(false));
                *counts.entry("scenarios").or_insert(0) += 1;
                continue;
            }
            let found = "cluster: { protocol: etcd, nodes: { n1: 10.0.0.1:1, n2: 10.0.0.2:1, \
                         n3: 10.0.0.3:1 } }";
            let some = "rules: [{ name: some, do: { delay: 1ms } }]";
            let has_cluster = has("cluster:");
            let inputs = Inputs {
                earlier_groups: [].into(),
                locator: None,
                rules: Source::new("example", if has("rules:") { block } else { some }),
                cluster: match (has_cluster, has("rules:")) {
                    (true, true) => None,
                    (true, false) => Some(Source::new("cluster", block)),
                    (false, _) => Some(Source::new("found", found)),
                },
                sets: Vec::new(),
                knows_leader: !has_cluster,
                seed: None,
            };
            let compiled = inputs.compile();
            assert!(compiled.is_ok(), "{page}: {}", compiled.expect_err("checked").render(false));
            *counts.entry("rules").or_insert(0) += 1;
        }
    }
    assert!(counts["scenarios"] >= 3 && counts["rules"] >= 5, "{counts:?}");
}

/// The commands in blocks without a language, one per line.
fn commands(text: &str) -> Vec<String> {
    let shown = blocks(text, "").join("\n").replace("\\\n", " ");
    let lines = shown.lines().map(|line| line.split(" #").next().unwrap_or_default().trim());
    let lines = lines.map(|line| line.strip_prefix("sudo ").unwrap_or(line));
    lines.filter(|l| l.starts_with("raftq ") || l.starts_with("make ")).map(str::to_owned).collect()
}

#[test]
#[ignore = "needs make; make test runs it"]
fn commands_are_understood() {
    let directory = tempfile::tempdir().expect("a scratch directory");
    // The only files that are looked at while the arguments are parsed.
    fs::create_dir(directory.path().join("bin")).expect("a directory is made");
    for (name, mode) in [("token", 0o600), ("bin/etcd", 0o700)] {
        let file = directory.path().join(name);
        fs::write(&file, "0123456789abcdef").expect("a file is written");
        fs::set_permissions(&file, Permissions::from_mode(mode)).expect("its mode is set");
    }
    let mut checked = 0;
    for (path, text) in pages() {
        for command in commands(&text) {
            // Arguments are parsed up to `--help`: an invalid one before it is an error. `make -n`
            // only prints what it would do.
            let (line, place) = match command.strip_prefix("raftq ") {
                Some(arguments) => {
                    (format!("set -f; exec \"$RAFTQ\" {arguments} --help"), directory.path())
                }
                None => (command.replacen("make", "make --dry-run", 1), root()),
            };
            let ran = Command::new("sh")
                .args(["-c", &line])
                .current_dir(place)
                .env("RAFTQ", env!("CARGO_BIN_EXE_raftq"))
                .output()
                .expect("a shell");
            let said = String::from_utf8_lossy(&ran.stderr);
            assert!(ran.status.success(), "{}: `{command}`: {said}", path.display());
            checked += 1;
        }
    }
    assert!(checked >= 25, "only {checked} commands were found");
}

#[test]
fn every_key_of_the_schemas_is_in_the_docs() {
    fn collect(schema: &serde_json::Value, keys: &mut Vec<String>) {
        keys.extend(schema["properties"].as_object().into_iter().flat_map(|it| it.keys().cloned()));
        let maps = schema.as_object().into_iter().flat_map(|it| it.values());
        maps.chain(schema.as_array().into_iter().flatten()).for_each(|it| collect(it, keys));
    }
    let docs: String = pages().into_iter().map(|(_, text)| text).collect();
    let is_named = |key: &String| {
        [
            format!("`{key}`"),
            format!(".{key}`"),
            format!(" {key}:"),
            format!("`{key}:"),
            format!("\n{key}:"),
        ]
        .iter()
        .any(|form| docs.contains(form))
    };
    for file in ["tests/scenarios/schema.json", "adapters/schema.json", "rules/schema.json"] {
        let (text, mut keys) = (fs::read(root().join(file)).expect("a schema"), Vec::new());
        collect(&serde_json::from_slice(&text).expect("JSON"), &mut keys);
        assert!(keys.len() > 30, "{file}: {keys:?}");
        keys.retain(|key| !is_named(key));
        assert!(keys.is_empty(), "{file}: no page has {keys:?}");
    }
}
