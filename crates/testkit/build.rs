//! Passes on where the project and its binary are. Cargo gives these paths only to the tests of
//! the package `raftq` itself.

use std::env;
use std::path::Path;

fn main() {
    let above = |variable: &str, levels: usize| {
        let path = env::var(variable).expect("cargo sets it");
        Path::new(&path).ancestors().nth(levels).expect("it is nested").display().to_string()
    };
    println!("cargo::rustc-env=RAFTQ_ROOT={}", above("CARGO_MANIFEST_DIR", 2));
    // OUT_DIR is target/PROFILE/build/PACKAGE/HASH/out.
    println!("cargo::rustc-env=RAFTQ_BINARY={}/raftq", above("OUT_DIR", 4));
    println!("cargo::rerun-if-changed=build.rs");
}
