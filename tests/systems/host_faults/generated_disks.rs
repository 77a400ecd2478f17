//! A sample of `make test-disks`.

use raftq_testkit::{RAFTQ, cli};
use std::process::Command;

#[test]
fn random_file_operations_do_what_linux_and_the_manual_say() {
    let main = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/disks/main.py");
    let mut test = Command::new("python3");
    test.args(["-B", main, RAFTQ, "--seed", "0", "--count", "150", "--reduce", "10"]);
    let (code, out, err) = cli::printed(&mut test);
    assert!(code == Some(0) && out.contains("crashes on own"), "{out}{err}");
}
