//! Runs raftq with files as users really have them. `tests/cli/inputs/NAME.trycmd` has the commands
//! with their expected output and exit code, and runs in `NAME.in/`, which has the files. `[..]`
//! matches any text within a line, `...` any lines.
//!
//! Inputs that need root or a cluster are in `tests/systems/inputs/`.

#[test]
fn every_input_has_the_expected_result() {
    trycmd::TestCases::new().case("tests/cli/inputs/*.trycmd");
}
