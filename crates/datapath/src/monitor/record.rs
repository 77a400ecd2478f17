//! Writes the file of recorded messages (`core/observe/file.rs` has its lines). It is compressed
//! with gzip if its name says so.

use flate2::Compression;
use flate2::write::GzEncoder;
use raftq_core::observe::Event;
use raftq_core::observe::file::{self, Header};
use raftq_results::stored_run::decompressed;
use std::fs::File;
use std::io::{self, BufRead, BufWriter, Read, Seek, Write};
use std::path::{Path, PathBuf};

/// Lower levels leave more than a tenth of some protocols' lines.
const LEVEL: Compression = Compression::new(7);

const BUFFER: usize = 64 << 10;

/// A file that counts its bytes.
struct Counting(File, u64);

impl Write for Counting {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).inspect(|n| self.1 += *n as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

enum Output {
    Plain(BufWriter<Counting>),
    Compressed(Box<BufWriter<GzEncoder<Counting>>>),
}

/// A file that is being written. After a failed write nothing more is written. It is opened only
/// once: the thread that writes it has no capabilities, and may not reach its path.
pub(super) struct Record {
    path: PathBuf,
    header: Header,
    lines: file::Writer,
    output: Output,
    has_new_lines: bool,
    failed: Option<io::Error>,
}

impl Record {
    pub(super) fn create(path: &Path, header: Header) -> io::Result<Self> {
        let file = File::options().read(true).write(true).create(true).truncate(true).open(path)?;
        Self::begin(file, path, header)
    }

    fn begin(file: File, path: &Path, header: Header) -> io::Result<Self> {
        let file = Counting(file, 0);
        let output = if path.extension().is_some_and(|it| it == "gz") {
            let file = BufWriter::with_capacity(BUFFER, GzEncoder::new(file, LEVEL));
            Output::Compressed(Box::new(file))
        } else {
            Output::Plain(BufWriter::new(file))
        };
        let (path, line, lines) = (path.to_owned(), header.line(), file::Writer::new(&header));
        let mut record = Self { path, header, lines, output, has_new_lines: true, failed: None };
        writeln!(record.writer(), "{line}").map(|()| record)
    }

    fn writer(&mut self) -> &mut dyn Write {
        match &mut self.output {
            Output::Plain(file) => file,
            Output::Compressed(file) => file,
        }
    }

    /// The size of the file, without what is buffered.
    pub(super) fn bytes(&self) -> u64 {
        self.file().1
    }

    fn file(&self) -> &Counting {
        match &self.output {
            Output::Plain(file) => file.get_ref(),
            Output::Compressed(file) => file.get_ref().get_ref(),
        }
    }

    pub(super) fn put(&mut self, event: &Event) {
        if self.failed.is_none() {
            let line = self.lines.line(event);
            self.failed = writeln!(self.writer(), "{line}").err();
            self.has_new_lines = true;
        }
    }

    /// Makes the lines so far readable, in case raftq is killed.
    pub(super) fn flush(&mut self) {
        if self.failed.is_none() && std::mem::take(&mut self.has_new_lines) {
            self.failed = self.writer().flush().err();
        }
    }

    /// The rules' clock has started so long after reading began. A file has its times on that
    /// clock, so its lines until now are written again.
    pub(super) fn set_lead(&mut self, lead_ns: u64) {
        match self.end().and_then(|()| self.rewritten(lead_ns)) {
            Ok(record) => *self = record,
            Err(e) => self.failed = Some(e),
        }
    }

    fn rewritten(&self, lead_ns: u64) -> io::Result<Self> {
        let (mut file, mut before) = (self.file().0.try_clone()?, Vec::new());
        file.rewind()?;
        (&file).take(self.bytes()).read_to_end(&mut before)?;
        file.rewind()?;
        file.set_len(0)?;
        let mut lines = decompressed(io::Cursor::new(before))?.lines();
        let header = Header { lead_ns, ..self.header.clone() };
        let mut record = Self::begin(file, &self.path, header)?;
        let first = lines.next().transpose()?.unwrap_or_default();
        let mut reader = file::Reader::new(&first).map_err(io::Error::other)?;
        for line in lines {
            reader.event(&line?).map_err(io::Error::other)?.iter().for_each(|it| record.put(it));
        }
        Ok(record)
    }

    fn end(&mut self) -> io::Result<()> {
        self.failed.take().map_or_else(|| self.writer().flush(), Err)?;
        match &mut self.output {
            Output::Plain(_) => Ok(()),
            Output::Compressed(file) => file.get_mut().try_finish(),
        }
    }

    /// Why the file is incomplete, if it is.
    pub(super) fn finish(mut self) -> Option<String> {
        self.end().err().map(|why| format!("{} is incomplete: {why}", self.path.display()))
    }
}
