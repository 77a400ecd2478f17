//! The thread that writes recorded packets to files.

use super::merge::Merge;
use super::pcap::Pcapng;
use super::{BYTES, CaptureOptions, Kind, Pcap, RING, Record, Shared, Tracer, lines};
use crossbeam_channel::{Receiver, bounded};
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use raftq_kernel::process::capabilities::{self, limit_thread};
use raftq_results::capture::{Captured, Traced};
use rtrb::{Consumer, RingBuffer};
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// How many records are read at once from each ring, if there are two.
const BATCH: usize = 64;

/// How long the writer rests when there is nothing to write.
const IDLE: Duration = Duration::from_millis(10);

/// The writing end of a trace. Dropping it, too, waits until everything is written.
#[derive(Debug)]
pub struct TraceWriter {
    thread: Option<JoinHandle<Put>>,
    shared: Arc<Shared>,
}

/// The results of all files.
#[derive(Debug, Default)]
pub struct Written {
    /// The JSON lines, if they were requested.
    pub traced: Option<Traced>,
    /// Why they are incomplete, if they are.
    pub untraced: Option<io::Error>,
    /// The packets with their bytes.
    pub captured: Option<Captured>,
}

/// What the thread returns.
#[derive(Debug, Default)]
struct Put {
    lines: Option<io::Result<u64>>,
    captured: Option<Captured>,
}

/// Names of nodes and rules, for the files.
#[derive(Clone, Debug)]
pub struct Names {
    tables: Arc<std::sync::Mutex<Vec<Arc<Table>>>>,
}

impl Names {
    /// The names of the first table.
    #[must_use]
    pub fn new(table: Arc<Table>) -> Self {
        Self { tables: Arc::new(std::sync::Mutex::new(vec![table])) }
    }

    /// The names of the next table; add it before the table is put in force.
    pub fn add(&self, table: Arc<Table>) {
        self.tables.lock().unwrap_or_else(std::sync::PoisonError::into_inner).push(table);
    }

    fn get(&self, index: u32) -> Option<Arc<Table>> {
        let tables = self.tables.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        tables.get(index as usize).cloned()
    }
}

/// An open trace.
#[derive(Debug)]
pub struct Opened {
    /// For the verdict loop.
    pub tracer: Tracer,
    /// For the thread that reads copies, if they are captured.
    pub of_copies: Option<Tracer>,
    /// The thread that writes.
    pub writer: TraceWriter,
}

/// Opens the files and starts the thread that writes them. The old contents of a file stay until
/// the clock starts ([`Tracer::start`]); if it never does, the file does not change. Errors name
/// the file.
pub fn open(asked: &CaptureOptions<'_>, names: Names) -> Result<Opened, (PathBuf, io::Error)> {
    let sink = |path: &Path| Sink::open(path).map_err(|e| (path.to_owned(), e));
    let lines = asked.lines.map(sink).transpose()?;
    let pcap = asked.pcap.map(|pcap| Ok((sink(pcap.path)?, About::of(&pcap)))).transpose()?;
    let shared = Arc::new(Shared::default());
    let side = || {
        let (ring, records) = bounded(RING);
        let (bytes, taken) = asked.pcap.is_some().then(|| RingBuffer::new(BYTES)).unzip();
        let tracer = Tracer {
            ring,
            bytes,
            lines: asked.lines.is_some(),
            captures_all: asked.pcap.is_some_and(|pcap| pcap.all),
            is_survey: asked.pcap.is_some_and(|pcap| pcap.is_survey),
            has_copies: asked.copies,
            shared: Arc::clone(&shared),
            table: 0,
        };
        (tracer, Side { records, bytes: taken })
    };
    let (tracer, judged) = side();
    let (of_copies, copies) = asked.copies.then(side).unzip();
    let thread = {
        let shared = Arc::clone(&shared);
        let source = Source { judged, copies, names, shared };
        std::thread::Builder::new()
            .name("raftq-trace".into())
            .spawn(move || {
                limit_thread(capabilities::FILES, None);
                source.write_all(lines, pcap)
            })
            .map_err(|e| (asked.lines.unwrap_or(Path::new("packets")).to_owned(), e))?
    };
    Ok(Opened { tracer, of_copies, writer: TraceWriter { thread: Some(thread), shared } })
}

/// The file, not changed so far.
struct Sink {
    file: File,
    /// Its path, if raftq created it.
    new: Option<PathBuf>,
}

impl Sink {
    fn open(path: &Path) -> io::Result<Self> {
        match OpenOptions::new().write(true).create_new(true).open(path) {
            Ok(file) => Ok(Self { file, new: Some(path.to_owned()) }),
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {
                Ok(Self { file: OpenOptions::new().write(true).open(path)?, new: None })
            }
            Err(e) => Err(e),
        }
    }

    fn begin(self) -> io::Result<BufWriter<File>> {
        // A pipe or a device cannot be truncated.
        if self.file.metadata()?.is_file() {
            self.file.set_len(0)?;
        }
        Ok(BufWriter::new(self.file))
    }

    fn leave(self) -> io::Result<()> {
        self.new.map_or(Ok(()), fs::remove_file)
    }
}

/// The header of a packet capture.
struct About {
    title: String,
    all: bool,
    max: u64,
}

impl About {
    fn of(pcap: &Pcap<'_>) -> Self {
        Self { title: pcap.title.to_owned(), all: pcap.all, max: pcap.max }
    }
}

impl TraceWriter {
    /// Waits until everything is written. Call this after the loop has ended.
    #[must_use]
    pub fn finish(mut self) -> Written {
        let Put { lines, captured } = self.join();
        let get = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let Shared { lost, answers_lost, .. } = &*self.shared;
        let (lost, answers_lost) = (get(lost), get(answers_lost));
        let traced = |packets| Traced { packets, lost, answers_lost };
        match lines.transpose() {
            Ok(lines) => Written { traced: lines.map(traced), untraced: None, captured },
            Err(e) => Written { traced: None, untraced: Some(e), captured },
        }
    }

    fn join(&mut self) -> Put {
        self.shared.finished.store(true, Ordering::Release);
        let Some(thread) = self.thread.take() else { return Put::default() };
        thread.join().unwrap_or_else(|_| {
            let why = "the thread that writes packets panicked";
            Put { lines: Some(Err(io::Error::other(why))), captured: None }
        })
    }
}

impl Drop for TraceWriter {
    fn drop(&mut self) {
        if let Some(Err(e)) = self.join().lines {
            log::error!("the trace is incomplete: {e}");
        }
    }
}

/// The records of one thread, and the bytes of their packets.
struct Side {
    records: Receiver<Record>,
    bytes: Option<Consumer<u8>>,
}

/// The source of records.
struct Source {
    judged: Side,
    copies: Option<Side>,
    names: Names,
    shared: Arc<Shared>,
}

/// A file of JSON lines that is being written.
struct Lines {
    out: BufWriter<File>,
    packets: u64,
}

impl Lines {
    fn take(&mut self, record: &Record, start: Nanos, table: &Table) -> io::Result<()> {
        lines::write(&mut self.out, record, start, Some(table))?;
        self.packets += u64::from(record.kind == Kind::Packet);
        Ok(())
    }

    fn finish(mut self, shared: &Shared) -> io::Result<u64> {
        let lost = shared.lost.load(Ordering::Relaxed);
        let answers_lost = shared.answers_lost.load(Ordering::Relaxed);
        if lost + answers_lost > 0 {
            writeln!(self.out, "{{\"lost\":{lost},\"answers_lost\":{answers_lost}}}")?;
        }
        self.out.flush()?;
        Ok(self.packets)
    }
}

impl Source {
    fn write_all(mut self, lines: Option<Sink>, pcap: Option<(Sink, About)>) -> Put {
        let start = loop {
            match self.shared.start.load(Ordering::Acquire) {
                0 if self.shared.finished.load(Ordering::Acquire) => {
                    let left = pcap.map_or(Ok(()), |(sink, _)| sink.leave());
                    let lines = lines.map(|sink| sink.leave().and(left).map(|()| 0));
                    return Put { lines, captured: None };
                }
                0 => std::thread::park_timeout(IDLE),
                start => break Nanos(start),
            }
        };
        let Some(mut table) = self.names.get(0) else { return Put::default() };
        let mut lines = lines.map(|sink| Ok(Lines { out: sink.begin()?, packets: 0 }));
        let mut pcap = pcap.map(|(sink, about)| {
            let About { title, all, max } = about;
            let head = format!("{title}, seed {}; {}", table.seed, if all { ALL } else { SOME });
            Pcapng::new(sink.begin(), &table, &head, clock::since_1970(), all, max)
        });
        let (mut index, mut merge) = (0, Merge::default());
        // If this receiver blocked, the loop would have to take a lock to wake it. So it polls, and
        // the ring holds records in between.
        loop {
            let Some((record, bytes)) = self.next(&mut merge) else {
                if self.is_over() {
                    break;
                }
                if let Some(pcap) = &mut pcap {
                    pcap.rest(clock::now_ns());
                }
                std::thread::park_timeout(IDLE);
                continue;
            };
            if record.table != index {
                index = record.table;
                table = self.names.get(index).unwrap_or(table);
            }
            if let Some(Ok(open)) = lines.as_mut().filter(|_| record.lined)
                && let Err(e) = open.take(&record, start, &table)
            {
                lines = Some(Err(e));
            }
            if let Some(pcap) = &mut pcap {
                pcap.take(record, bytes, &table);
            }
        }
        Put {
            lines: lines.map(|lines| lines.and_then(|lines| lines.finish(&self.shared))),
            captured: pcap.map(|pcap| pcap.finish(self.shared.uncaptured.load(Ordering::Relaxed))),
        }
    }

    /// The next record to write, with its bytes; `None` if there is none at present.
    fn next(&mut self, merge: &mut Merge) -> Option<(Record, Option<Vec<u8>>)> {
        let Some(other) = &mut self.copies else { return self.judged.next() };
        // Both rings are read by turns, so that neither gets full.
        for _ in 0..BATCH {
            // What is left in the rings is counted as missing once they are full.
            if merge.is_full() {
                break;
            }
            let (judged, copied) = (self.judged.next(), other.next());
            if judged.is_none() && copied.is_none() {
                break;
            }
            if let Some((record, bytes)) = judged {
                merge.judged(record, bytes);
            }
            if let Some((record, bytes)) = copied {
                merge.copied(record, bytes);
            }
        }
        let over = self.is_over();
        merge.next((!over).then(clock::now_ns))
    }

    /// Whether no more records come.
    fn is_over(&self) -> bool {
        let is_empty = |side: &Side| side.records.is_empty();
        self.shared.finished.load(Ordering::Acquire)
            && is_empty(&self.judged)
            && self.copies.as_ref().is_none_or(is_empty)
    }
}

impl Side {
    /// The next record, with the bytes of its packet, which were put into the ring before it.
    fn next(&mut self) -> Option<(Record, Option<Vec<u8>>)> {
        let record = self.records.try_recv().ok()?;
        let bytes = record.taken.map(|len| {
            let mut bytes = vec![0; len as usize];
            let ring = self.bytes.as_mut().expect("packets with bytes have a ring for them");
            let whole = ring.pop_entire_slice(&mut bytes);
            whole.expect("a packet's bytes are put in before its record");
            bytes
        });
        Some((record, bytes))
    }
}

const ALL: &str = "all packets that raftq saw";
const SOME: &str = "the packets that raftq disturbed";
