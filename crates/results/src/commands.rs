//! Command lines that raftq prints for the user to paste.

use super::ownership;
use std::borrow::Cow;
use std::path::Path;
use std::sync::OnceLock;

static PROGRAM: OnceLock<String> = OnceLock::new();

/// Commands name raftq by its path from now on, if it was started by one: it may not be installed.
pub fn set_program(started_as: &Path) {
    let path = std::path::absolute(started_as).ok();
    let is_path = started_as.components().count() > 1 && !started_as.starts_with("/proc");
    if let Some(path) = path.filter(|_| is_path) {
        PROGRAM.get_or_init(|| path.display().to_string());
    }
}

/// Quotes a word for a shell's command line if necessary.
#[must_use]
pub fn quoted(word: &str) -> Cow<'_, str> {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+:,@%=".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.into();
    }
    format!("'{}'", word.replace('\'', "'\\''")).into()
}

/// raftq with these arguments.
#[must_use]
pub fn raftq<S: AsRef<str>>(words: &[S]) -> String {
    let program = PROGRAM.get().map_or("raftq", String::as_str);
    let all = std::iter::once(program).chain(words.iter().map(AsRef::as_ref));
    all.map(quoted).collect::<Vec<_>>().join(" ")
}

/// Whether this process was started by sudo.
#[must_use]
pub fn is_under_sudo() -> bool {
    ownership::calling_ids().is_some()
}

/// A command that starts or disturbs a cluster: with sudo, if this process has needed that.
#[must_use]
pub fn privileged<S: AsRef<str>>(words: &[S]) -> String {
    format!("{}{}", if is_under_sudo() { "sudo " } else { "" }, raftq(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_each_word_as_it_was() {
        assert_eq!(raftq(&["check", "runs/1-storm"]), "raftq check runs/1-storm");
        let words = ["my run's", "", "$HOME `id` *", "a\\b\"c", "~", "é;#"];
        let line = format!("raftq() {{ printf '%s\\n' \"$@\"; }}; {}", raftq(&words));
        let done = std::process::Command::new("sh").args(["-c", &line]).output().expect("sh");
        assert_eq!(String::from_utf8_lossy(&done.stdout).lines().collect::<Vec<_>>(), words);
    }
}
