//! What the user has declared has to be observed, or the run does not hold.

mod adapters;
mod coverage;
mod descriptions;
mod faults;
mod liveness;
mod members;
mod mistakes;
mod rules;

use raftq_harness::owner::Scratch;
use raftq_testkit::experiment::root;
use raftq_testkit::{RAFTQ, cli};
use std::process::Command;

/// Runs a script of `played/` under `raftq exec`. Returns the exit code and all output.
fn played(script: &str, args: &[&str]) -> (i32, String) {
    let out = Scratch::new("rqunit").expect("a directory");
    let mut command = Command::new(RAFTQ);
    command.args(["exec", "--out"]).arg(out.path()).args(["--", "python3", "-B", script]);
    command.args(args).current_dir(root().join("tests/systems/proof/played"));
    let (code, out, err) = cli::printed(&mut command);
    (code.expect("raftq was not killed"), out + &err)
}
