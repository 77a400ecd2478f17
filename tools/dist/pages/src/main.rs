//! `raftq-pages DIR`: writes raftq's manual pages, and completions for bash, fish and zsh, into a
//! directory as they belong into `/usr/share`.

use clap_complete::{Shell, generate_to};
use std::path::{Path, PathBuf};
use std::{fs, io};

fn main() -> io::Result<()> {
    let directory = std::env::args_os().nth(1).map(PathBuf::from);
    let directory = directory.ok_or_else(|| io::Error::other("usage: raftq-pages DIR"))?;
    write(&directory)
}

fn write(directory: &Path) -> io::Result<()> {
    let manual = directory.join("man/man1");
    fs::create_dir_all(&manual)?;
    clap_mangen::generate_to(raftq::cli::command(), &manual)?;
    for (shell, place) in [
        (Shell::Bash, "bash-completion/completions"),
        (Shell::Fish, "fish/vendor_completions.d"),
        (Shell::Zsh, "zsh/vendor-completions"),
    ] {
        let place = directory.join(place);
        fs::create_dir_all(&place)?;
        let file = generate_to(shell, &mut raftq::cli::command(), "raftq", &place)?;
        // bash looks for a file with the name of the command.
        if shell == Shell::Bash {
            fs::rename(file, place.join("raftq"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_command_has_its_page_and_is_completed() {
        let directory = tempfile::tempdir().expect("a directory");
        super::write(directory.path()).expect("pages");
        let read = |file: &str| std::fs::read_to_string(directory.path().join(file)).expect(file);
        let completions = read("bash-completion/completions/raftq");
        let command = raftq::cli::command();
        for command in command.get_subcommands().filter(|command| !command.is_hide_set()) {
            let name = command.get_name();
            let about = command.get_about().expect("a description").to_string();
            let first = about.split_whitespace().next().expect("a word");
            assert!(read(&format!("man/man1/raftq-{name}.1")).contains(first), "{name}");
            assert!(completions.contains(&format!("raftq,{name})")), "{name}");
        }
    }
}
