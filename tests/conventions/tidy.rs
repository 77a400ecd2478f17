//! Checks of the project's conventions: unsafe code, sizes, shipped files.

use raftq_harness::adapter::Adapter;
use raftq_scenario::{Replacements, Scenario};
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
    let directories = ["src", "crates", "adapters", "harness", "bench", "fuzz", "tests"];
    directories
        .iter()
        .flat_map(|directory| files(&root().join(directory), "rs"))
        .map(|path| {
            let text = fs::read_to_string(&path).expect("a source file");
            (path.strip_prefix(root()).expect("inside the project").to_owned(), text)
        })
        .collect()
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
            let is_test = path.iter().any(|part| part.to_string_lossy().starts_with("test"));
            if (path.starts_with("src") || path.starts_with("crates")) && !is_test {
                assert!(path.starts_with("crates/kernel/src"), "{place}: unsafe outside the shell");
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

/// `cargo package` takes no file from outside a package's directory.
#[test]
fn packages_have_current_copies_of_the_files_that_they_embed() {
    for (original, copy) in [
        ("docs/openapi.yaml", "crates/control/src/api/openapi.yaml"),
        ("ci/daemonset.yml", "crates/fleet/src/setup/daemonset.yml"),
    ] {
        let read = |path| fs::read(root().join(path)).expect(path);
        assert!(read(original) == read(copy), "run: cp {original} {copy}");
    }
}
