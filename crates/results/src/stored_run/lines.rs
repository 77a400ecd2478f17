//! Reads files that are written line by line. If raftq was killed, the last line may be incomplete.

use flate2::bufread::MultiGzDecoder;
use raftq_common::input::Input;
use serde::de::DeserializeOwned;
use std::io::{self, BufRead, BufReader, Read};

const GZIP: [u8; 2] = [0x1f, 0x8b];

const BUFFER: usize = 64 << 10;

/// Decompresses a file if it is in gzip format.
pub fn decompressed(file: impl Read + 'static) -> io::Result<Box<dyn BufRead>> {
    let mut file = BufReader::with_capacity(BUFFER, file);
    Ok(if file.fill_buf()?.starts_with(&GZIP) {
        Box::new(BufReader::with_capacity(BUFFER, Input::new(MultiGzDecoder::new(file))))
    } else {
        Box::new(file)
    })
}

/// Why [`Lines::parse`] has stopped.
#[derive(Debug)]
pub enum End {
    /// All lines were parsed.
    Complete,
    /// All lines were parsed but the last, which has this number and is incomplete.
    Truncated(u64),
    /// A line is invalid, for this reason.
    Invalid(String),
    /// The line of this number cannot be read.
    Unreadable(u64, io::Error),
}

/// The remaining lines of a file.
pub struct Lines {
    file: Box<dyn BufRead>,
    /// The number of lines that were read.
    count: u64,
}

impl Lines {
    /// The lines of a buffered file.
    #[must_use]
    pub fn new(file: Box<dyn BufRead>) -> Self {
        Self { file, count: 0 }
    }

    pub(super) fn of(file: impl Read + 'static) -> Self {
        Self::new(Box::new(BufReader::with_capacity(BUFFER, file)))
    }

    /// Reads the first line. It is empty if the file is.
    pub fn header(&mut self) -> io::Result<String> {
        let mut line = Vec::new();
        self.count += 1;
        self.file.read_until(b'\n', &mut line)?;
        Ok(String::from_utf8_lossy(&line).into_owned())
    }

    /// Passes each line to `parse`, with its number, up to the first invalid one.
    pub fn parse(mut self, mut parse: impl FnMut(u64, &str) -> Result<(), String>) -> End {
        let (mut line, mut number) = (Vec::new(), self.count);
        loop {
            line.clear();
            number += 1;
            match self.file.read_until(b'\n', &mut line) {
                Ok(0) => return End::Complete,
                Ok(_) => {}
                // The end of a compressed file is missing, and with it the end of the last line.
                Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => {
                    return End::Truncated(number);
                }
                Err(e) => return End::Unreadable(number, e),
            }
            let text = str::from_utf8(&line).map_err(|e| format!("line {number}: not UTF-8 ({e})"));
            match text.and_then(|text| parse(number, text)) {
                Ok(()) => {}
                Err(_) if !line.ends_with(b"\n") => return End::Truncated(number),
                Err(why) => return End::Invalid(why),
            }
        }
    }

    /// Parses each line that is not empty as JSON, with `None` for an invalid one.
    pub fn json<T: DeserializeOwned>(self) -> impl Iterator<Item = Option<T>> {
        self.bytes().filter(|line| !line.is_empty()).map(|line| serde_json::from_slice(&line).ok())
    }

    /// The lines without their ends, as far as the file can be read.
    pub(super) fn bytes(self) -> impl Iterator<Item = Vec<u8>> {
        self.file.split(b'\n').map_while(Result::ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use std::io::{Cursor, Write as _};

    fn lines(bytes: &[u8]) -> Lines {
        Lines::new(decompressed(Cursor::new(bytes.to_vec())).expect("it is in memory"))
    }

    fn lists(bytes: &[u8]) -> (usize, End) {
        let mut count = 0;
        let end = lines(bytes).parse(|number, line| {
            serde_json::from_str::<Vec<u8>>(line).map_err(|_| format!("line {number}"))?;
            count += 1;
            Ok(())
        });
        (count, end)
    }

    #[test]
    fn only_the_last_line_may_be_incomplete() {
        assert!(matches!(lists(b"[1]\n[2]"), (2, End::Complete)));
        assert!(matches!(lists(b"[1]\n[2"), (1, End::Truncated(2))));
        assert!(matches!(lists(b"[1]\n\"\xc3"), (1, End::Truncated(2))));
        assert!(matches!(lists(b"[1]\n[2\n[3]\n"), (1, End::Invalid(why)) if why == "line 2"));
        assert!(matches!(lists(b"\xc3\n[2]\n"), (0, End::Invalid(why)) if why.contains("UTF-8")));
    }

    #[test]
    fn a_compressed_file_without_its_end_is_truncated() {
        let mut file = GzEncoder::new(Vec::new(), Compression::fast());
        file.write_all(b"[1]\n[2]\n").and_then(|()| file.flush()).expect("it is in memory");
        assert!(matches!(lists(file.get_ref()), (2, End::Truncated(3))));
    }

    #[test]
    fn json_continues_after_an_invalid_line() {
        let all: Vec<Option<u8>> = lines(b"1\n\nx\n3").json().collect();
        assert_eq!(all, [Some(1), None, Some(3)]);
    }
}
