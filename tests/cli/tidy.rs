//! Checks of the project's conventions: module layers, unsafe code, sizes, shipped files.

use raftq::rules::{Inputs, SetArg, Source};
use raftq::scenario::{Replacements, Scenario};
use raftq_harness::adapter::Adapter;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("a directory of the project").flatten() {
        let path = entry.path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|e| e == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

fn sources() -> Vec<(PathBuf, String)> {
    let directories = ["src", "adapters", "harness/src", "harness/tests", "bench/src", "tests"];
    directories
        .iter()
        .flat_map(|directory| files(&root().join(directory), "rs"))
        .map(|path| {
            let text = fs::read_to_string(&path).expect("a source file");
            (path.strip_prefix(root()).expect("inside the project").to_owned(), text)
        })
        .collect()
}

/// The modules, the packages and the modules of `core`, from the top. Each may import only from
/// those after it.
const LAYERS: [&str; 27] = [
    "lib",
    "main",
    "bin",
    "cli",
    "hunt",
    "report",
    "watch",
    "simulate",
    "experiment",
    "fleet",
    "control",
    "nemesis",
    "attach",
    "datapath",
    "results",
    "scenario",
    "api",
    "bus",
    "host",
    "kernel",
    "engine",
    "observe",
    "rules",
    "yaml",
    "wire",
    "packet",
    "common",
];

/// The part of a source file that belongs to the program: without its tests.
fn product<'t>(path: &Path, text: &'t str) -> &'t str {
    let name = path.file_stem().and_then(|name| name.to_str()).unwrap_or_default();
    if name.ends_with("tests") || path.iter().any(|part| part == "tests") {
        return "";
    }
    text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default()
}

/// The directories that a line of code names: `crate::NAME`, `raftq_core::NAME` or `raftq_NAME::`.
fn imports(code: &str) -> impl Iterator<Item = &str> {
    let word =
        |text: &'_ str| text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    ["crate::", "raftq_core::", "raftq_"].into_iter().flat_map(move |before| {
        let names = code.match_indices(before).map(move |(at, _)| &code[at + before.len()..]);
        names.map(move |name| &name[..word(name)])
    })
}

/// Prints the graph with `--nocapture`.
#[test]
fn directories_import_only_from_those_below() {
    let place = |name: &str| LAYERS.iter().position(|layer| *layer == name);
    let mut graph = vec![BTreeSet::new(); LAYERS.len()];
    let mut wrong = Vec::new();
    for (path, text) in sources().iter().filter(|(path, _)| path.starts_with("src")) {
        let mut parts = path.iter().skip(1).filter_map(|part| part.to_str());
        let part = parts.find(|part| !["crates", "core"].contains(part)).expect("a file in src/");
        let own = place(part.trim_end_matches(".rs"));
        let own = own.unwrap_or_else(|| panic!("{}: in no layer", path.display()));
        for (i, line) in product(path, text).lines().enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            for name in imports(code) {
                // A module of the package itself, such as `kernel`'s own `process`.
                let Some(other) = place(name) else { continue };
                if other < own {
                    wrong.push(format!("{}:{}: {}", path.display(), i + 1, line.trim()));
                } else if other > own {
                    graph[own].insert(LAYERS[other]);
                }
            }
        }
    }
    for (layer, uses) in LAYERS.iter().zip(&graph) {
        println!("{layer:<10} -> {}", uses.iter().copied().collect::<Vec<_>>().join(" "));
    }
    assert!(graph.iter().map(BTreeSet::len).sum::<usize>() > 60, "the imports are not found");
    assert!(wrong.is_empty(), "imports from a higher directory:\n{}", wrong.join("\n"));
}

#[test]
fn unsafe_code_stays_in_the_kernel_shell_and_gives_its_reason() {
    for (path, text) in sources() {
        // The harness starts processes inside namespaces, and tests count allocations. Each place
        // gives its reason.
        for (i, line) in text.lines().enumerate() {
            let code = line.split("//").next().unwrap_or_default().trim();
            let words = ["unsafe {", "unsafe impl", "unsafe fn", "unsafe extern"];
            if !words.iter().any(|word| code.contains(word)) || code.contains('"') {
                continue;
            }
            let place = format!("{}:{}", path.display(), i + 1);
            if path.starts_with("src") {
                assert!(path.starts_with("src/crates/kernel"), "{place}: unsafe outside the shell");
            }
            let before: Vec<&str> = text.lines().take(i).collect();
            let near = &before[before.len().saturating_sub(12)..];
            assert!(
                near.iter().any(|l| l.contains("SAFETY:")),
                "{place}: unsafe without a SAFETY comment"
            );
        }
    }
}

#[test]
fn every_file_says_what_it_is_and_fits() {
    let mut wrong = Vec::new();
    for (path, text) in sources() {
        let place = path.display();
        if !text.starts_with("//!") {
            wrong.push(format!("{place}: opens without saying what it is"));
        }
        if text.lines().count() > 600 {
            wrong.push(format!("{place}: over 600 lines, a second subject?"));
        }
        for (i, line) in text.lines().enumerate() {
            let width = line.chars().count();
            if width > 100 && !line.contains("http") {
                wrong.push(format!("{place}:{}: {width} columns", i + 1));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_shipped_rule_file_compiles_and_names_its_schema() {
    let shipped = files(&root().join("rules"), "yaml");
    assert!(shipped.len() >= 6, "the shipped files are found: {shipped:?}");
    for path in shipped {
        let text = fs::read_to_string(&path).expect("a shipped file");
        let name = path.display().to_string();
        let victim = text.contains("victim").then(|| SetArg::parse("victim=n2").expect("a set"));
        // A rule file without a cluster is for an existing cluster, which then has a leader.
        let found = "cluster: { nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1, c: 10.0.0.3:1 } }";
        let has_no_cluster = !text.contains("\ncluster:");
        let inputs = Inputs {
            rules: Source::new(&name, &text),
            cluster: has_no_cluster.then(|| Source::new("found", found)),
            sets: victim.into_iter().collect(),
            knows_leader: has_no_cluster,
            seed: None,
        };
        let compiled = inputs.compile();
        assert!(compiled.is_ok(), "{}", compiled.expect_err("checked").render(false));
        assert!(
            text.starts_with("# yaml-language-server: $schema=schema.json\n"),
            "{name}: does not name its schema for editors"
        );
    }
}

#[test]
fn every_shipped_scenario_loads_with_its_adapter() {
    let directories = ["tests/scenarios", "finds"];
    let shipped: Vec<PathBuf> =
        directories.iter().flat_map(|directory| files(&root().join(directory), "yaml")).collect();
    assert!(shipped.len() >= 20, "the shipped files are found: {shipped:?}");
    for path in shipped {
        let loaded = Scenario::load(&path, &Replacements::default());
        let (scenario, _) = loaded.unwrap_or_else(|wrong| panic!("{}", wrong.render(false)));
        let adapter = Adapter::load(&scenario.adapter);
        adapter.unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    }
}

/// raftq runs with glibc 2.31 if it was built with that. With a newer one the linker uses newer
/// versions of functions that existed before; these are listed.
#[test]
fn the_binary_needs_no_function_that_came_after_glibc_2_31() {
    const MOVED: [&str; 24] = [
        "__libc_start_main",
        "dlsym",
        "fstat",
        "fstat64",
        "fstatat",
        "fstatat64",
        "lstat",
        "lstat64",
        "pthread_attr_getguardsize",
        "pthread_attr_getstack",
        "pthread_attr_setstacksize",
        "pthread_create",
        "pthread_detach",
        "pthread_getattr_np",
        "pthread_join",
        "pthread_key_create",
        "pthread_key_delete",
        "pthread_kill",
        "pthread_once",
        "pthread_setname_np",
        "pthread_setspecific",
        "pthread_sigmask",
        "stat",
        "stat64",
    ];
    let binary = env!("CARGO_BIN_EXE_raftq");
    let output = Command::new("readelf").args(["-W", "--dyn-syms", binary]).output();
    let output = output.expect("binutils are there, since the compiler links with them");
    let symbols = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(symbols.contains(" UND "), "no undefined symbol in {binary}:\n{symbols}");
    let newer = |symbol: &&str| {
        let (name, version) = symbol.split_once("@GLIBC_2.")?;
        let minor: u32 = version.split('.').next()?.parse().ok()?;
        (minor > 31 && !MOVED.contains(&name)).then_some(())
    };
    let needed = symbols.lines().filter(|line| line.contains(" UND "));
    let needed = needed.filter_map(|line| line.split_whitespace().nth(7));
    let newer: Vec<&str> = needed.filter(|symbol| newer(symbol).is_some()).collect();
    assert!(newer.is_empty(), "call these by their system call's number: {newer:?}");
}
