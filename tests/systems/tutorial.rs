//! Every command of the tutorial does what the tutorial says.

use crate::own_raft::shell;
use raftq_harness::owner::Scratch;

const TUTORIAL: &str = include_str!("../../docs/tutorial.md");

#[test]
fn each_step_ends_as_described() {
    let directory = Scratch::new("rqunit").expect("a directory");
    let blocks = TUTORIAL.split("\n```").skip(1).step_by(2);
    let commands = Vec::from_iter(blocks.flat_map(str::lines).filter(|line| !line.is_empty()));
    assert_eq!(commands.len(), 8, "{commands:#?}");
    let mut said = String::new();
    for command in commands {
        let code;
        (code, said) = shell(directory.path(), command);
        assert_eq!(code, Some(command.ends_with("# exit code 1").into()), "{command}\n{said}");
        assert!(code == Some(0) || said.starts_with("violated: "), "{command}\n{said}");
    }
    assert!(said.starts_with("fixed: "), "{said}");
}
