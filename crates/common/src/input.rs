//! Reads files that a user names, with limits on time and memory.
//!
//! Opening a pipe that has no writer fails after [`WRITER_MAX`]. A file that repeats one byte
//! [`SAME_MAX`] times in a row is an error: it is damaged, sparse, or a device such as `/dev/zero`.
//! No valid input of raftq, compressed or not, contains such a run.

use crate::clock::{Deadline, pause};
use nix::fcntl::OFlag;
use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::Duration;

/// The limit of repetitions of one byte in a row.
pub const SAME_MAX: u64 = 1 << 20;

/// How long to wait for a writer to open a pipe.
pub const WRITER_MAX: Duration = Duration::from_secs(3);

/// The interval between checks for a writer.
const STEP: Duration = Duration::from_millis(20);

/// The size limit of documents that raftq has written, such as summaries, in bytes.
pub const DOCUMENT_MAX: u64 = 64 << 20;

/// A reader that fails when one byte is repeated too often.
#[derive(Debug)]
pub struct Input<R> {
    inner: R,
    /// The byte that was read while waiting for a writer.
    first: Option<u8>,
    /// The last byte, and how many times in a row it was read.
    last: (u8, u64),
    /// The number of bytes read so far.
    read: u64,
}

impl<R> Input<R> {
    /// Checks the bytes of another reader, such as a decompressor.
    pub fn new(inner: R) -> Self {
        Self { inner, first: None, last: (0, 0), read: 0 }
    }

    fn look(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Some(&last) = bytes.last() else { return Ok(()) };
        let before = if last == self.last.0 { self.last.1 } else { 0 };
        let other = bytes.iter().rposition(|byte| *byte != last);
        let same = other.map_or(before + bytes.len() as u64, |at| (bytes.len() - 1 - at) as u64);
        self.read += bytes.len() as u64;
        self.last = (last, same);
        if same < SAME_MAX {
            return Ok(());
        }
        let from = self.read - same;
        let why = format!(
            "from byte {from} on it has only the byte 0x{last:02x}: it is damaged, or a sparse file"
        );
        Err(io::Error::new(ErrorKind::InvalidData, why))
    }
}

impl<R: Read> Read for Input<R> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let n = match (self.first.take_if(|_| !to.is_empty()), to.first_mut()) {
            (Some(first), Some(place)) => {
                *place = first;
                1
            }
            _ => self.inner.read(to)?,
        };
        self.look(&to[..n])?;
        Ok(n)
    }
}

/// Opens a file, a pipe or a device for reading.
pub fn open(path: &Path) -> io::Result<Input<File>> {
    let mut options = OpenOptions::new();
    let file = options.read(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(path)?;
    let kind = file.metadata()?.file_type();
    if kind.is_dir() {
        return Err(io::Error::new(ErrorKind::IsADirectory, "it is a directory"));
    }
    let first = if kind.is_fifo() { await_writer(&file)? } else { None };
    rustix::io::ioctl_fionbio(&file, false)?;
    Ok(Input { first, ..Input::new(file) })
}

/// Waits until a pipe has a writer. Returns the first byte if it was read while waiting.
fn await_writer(mut pipe: &File) -> io::Result<Option<u8>> {
    let deadline = Deadline::after(WRITER_MAX);
    let mut byte = [0];
    loop {
        match pipe.read(&mut byte) {
            Ok(0) if deadline.passed() => {
                let why = format!("it is a pipe that was not written to for {WRITER_MAX:?}");
                return Err(io::Error::new(ErrorKind::TimedOut, why));
            }
            Ok(0) => pause(STEP),
            Ok(_) => return Ok(Some(byte[0])),
            Err(e) if e.kind() == ErrorKind::WouldBlock => return Ok(None),
            Err(e) if e.kind() == ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
}

/// Reads a whole file of at most `max` bytes. A larger file is an error of the kind `FileTooLarge`.
pub fn read(path: &Path, max: u64) -> io::Result<Vec<u8>> {
    let file = open(path)?;
    // The length is not known in advance for pipes and for files that grow.
    if file.inner.metadata()?.len() > max {
        return Err(too_large(max));
    }
    let mut bytes = Vec::new();
    file.take(max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max { Err(too_large(max)) } else { Ok(bytes) }
}

/// Reads a UTF-8 document that raftq has written, up to [`DOCUMENT_MAX`] bytes.
pub fn document(path: &Path) -> io::Result<String> {
    let bytes = read(path, DOCUMENT_MAX)?;
    String::from_utf8(bytes).map_err(|e| io::Error::new(ErrorKind::InvalidData, e))
}

fn too_large(max: u64) -> io::Error {
    let why = format!("it is larger than {} MiB", max.div_ceil(1 << 20));
    io::Error::new(ErrorKind::FileTooLarge, why)
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::stat::Mode;
    use std::io::Write;
    use tempfile::tempdir;

    #[test]
    fn a_file_without_an_end_is_given_up_at_once() {
        let error = read(Path::new("/dev/zero"), 1 << 40).expect_err("it has no end").to_string();
        assert!(error.contains("from byte 0 on it has only the byte 0x00"), "{error}");
        let scratch = tempdir().expect("a directory");
        let path = scratch.path().join("sparse");
        let mut file = File::create(&path).expect("a file");
        file.write_all(b"begins well\n").expect("a line");
        file.set_len(100 << 30).expect("no room is taken");
        assert_eq!(read(&path, 1 << 30).expect_err("large").kind(), ErrorKind::FileTooLarge);
        let error = read(&path, 1 << 40).expect_err("holes").to_string();
        assert!(error.contains("from byte 12 on"), "{error}");
    }

    #[test]
    fn a_pipe_is_read_if_something_writes_to_it() {
        let scratch = tempdir().expect("a directory");
        let path = scratch.path().join("pipe");
        nix::unistd::mkfifo(&path, Mode::S_IRWXU).expect("a pipe");
        assert_eq!(read(&path, 9).expect_err("nobody writes").kind(), ErrorKind::TimedOut);
        let to = path.clone();
        let writer = std::thread::spawn(move || std::fs::write(to, "some text"));
        assert_eq!(read(&path, 9).expect("a text"), b"some text");
        writer.join().expect("it ends").expect("it was read");
    }

    #[test]
    fn what_is_repeated_for_less_than_that_is_read() {
        let bytes = [vec![b' '; SAME_MAX as usize - 1], b"\n".to_vec()].concat().repeat(3);
        let mut read = Vec::new();
        Input::new(&bytes[..]).read_to_end(&mut read).expect("it is whole");
        assert_eq!(read, bytes);
        Input::new(&vec![b' '; SAME_MAX as usize][..]).read_to_end(&mut read).expect_err("long");
    }
}
