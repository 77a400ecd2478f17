//! Every command of the tutorial does what the tutorial says.

use raftq_harness::owner::Scratch;
use std::process::Command;

const TUTORIAL: &str = include_str!("../../docs/tutorial.md");

#[test]
fn each_step_ends_as_described() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let blocks = TUTORIAL.split("\n```").skip(1).step_by(2);
    let commands: Vec<&str> =
        blocks.flat_map(str::lines).filter(|line| line.starts_with("raftq ")).collect();
    assert_eq!(commands.len(), 5, "{commands:#?}");
    for command in commands {
        let (command, expected) = command.split_once("# exit code ").unwrap_or((command, "0"));
        let args: Vec<&str> = command.split_whitespace().skip(1).collect();
        let mut raftq = Command::new(env!("CARGO_BIN_EXE_raftq"));
        let output = raftq.args(&args).current_dir(directory.path()).output().expect("raftq runs");
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said);
        let code = output.status.code().map(|code| code.to_string());
        assert_eq!(code.as_deref(), Some(expected), "{command}\n{said}");
        assert!(expected == "0" || said.contains("linearizable"), "{command}\n{said}");
    }
}
