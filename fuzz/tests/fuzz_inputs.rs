//! Runs every target with the inputs in `inputs/TARGET/`: a small sample, and those that failed
//! before.

use std::fs;
use std::path::Path;

#[test]
fn every_target_takes_its_inputs() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("inputs");
    for (name, target) in raftq_fuzz::TARGETS {
        let directory = directory.join(name);
        let mut inputs = 0;
        for input in
            fs::read_dir(&directory).unwrap_or_else(|e| panic!("{}: {e}", directory.display()))
        {
            let input = input.expect("readable").path();
            println!("{}", input.display());
            target(&fs::read(&input).expect("readable"));
            inputs += 1;
        }
        assert!(inputs > 0, "no input in {}", directory.display());
    }
}
