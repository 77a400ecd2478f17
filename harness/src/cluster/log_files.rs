//! Keeps the log files that a node has written below its data directory.

use nix::fcntl::OFlag;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Limits: the bytes from the end of one file, those of all files, and the entries that are seen.
const FILE_MAX: u64 = 16 << 20;
const ALL_MAX: u64 = 64 << 20;
const ENTRIES_MAX: usize = 10_000;

/// The disk of a node may hang.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Appends each log below `data` to the same path below `to`. Errors are ignored: no verdict
/// depends on these files.
pub(super) fn keep(data: PathBuf, to: PathBuf) {
    let (done, ended) = crossbeam_channel::bounded::<()>(0);
    let _ = std::thread::Builder::new().name("log files".into()).spawn(move || {
        copy_all(&data, &to);
        drop(done);
    });
    let _ = ended.recv_timeout(WAIT_MAX);
}

fn copy_all(data: &Path, to: &Path) {
    let (mut open, mut entries, mut left) = (vec![PathBuf::new()], ENTRIES_MAX, ALL_MAX);
    while let Some(directory) = open.pop() {
        for entry in
            fs::read_dir(data.join(&directory)).into_iter().flatten().flatten().take(entries)
        {
            entries -= 1;
            let path = directory.join(entry.file_name());
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => open.push(path),
                Ok(kind) if kind.is_file() && left > 0 && is_log(&path) => {
                    left -= copy(&entry.path(), &to.join(path), left.min(FILE_MAX)).unwrap_or(0);
                }
                _ => {}
            }
        }
    }
}

/// Whether `log` or `logs` is a word of the path, as in `node.log.1` or `logs/out.txt`.
fn is_log(path: &Path) -> bool {
    let path = path.to_string_lossy().to_lowercase();
    path.split(|c: char| !c.is_alphabetic()).any(|word| matches!(word, "log" | "logs"))
}

/// Copies the end of a file, unless it is binary like most logs of Raft. Returns the bytes copied.
fn copy(from: &Path, to: &Path, most: u64) -> io::Result<u64> {
    let no_link = OFlag::O_NOFOLLOW.bits();
    let (mut file, mut head) =
        (File::options().read(true).custom_flags(no_link).open(from)?, [0; 256]);
    let length = file.read_at(&mut head, 0)?;
    if length == 0 || head[..length].iter().any(|byte| *byte < b'\t') {
        return Ok(0);
    }
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(most)))?;
    to.parent().map_or(Ok(()), fs::create_dir_all)?;
    let mut kept = File::options().create(true).append(true).custom_flags(no_link).open(to)?;
    io::copy(&mut file.take(most), &mut kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_logs_with_text_are_kept_and_those_of_a_wiped_node_continue() {
        let [data, to] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let (data, to) = (data.path(), to.path());
        fs::create_dir(data.join("logs")).expect("a directory");
        for (name, text) in [("n.log", "a"), ("logs/out", "b"), ("wal.log", "\0"), ("catalog", "c")]
        {
            fs::write(data.join(name), text).expect("a file");
        }
        std::os::unix::fs::symlink("catalog", data.join("link.log")).expect("a link");
        copy_all(data, to);
        copy_all(data, to);
        let kept = ["n.log", "logs/out"].map(|it| fs::read_to_string(to.join(it)).expect("a log"));
        assert_eq!(kept, ["aa", "bb"]);
        assert_eq!(fs::read_dir(to).expect("a directory").count(), 2);
    }
}
