//! The lines of the nodes' logs, each with its time. The times come from an index of the logs'
//! sizes (`logs.jsonl`), so that no timestamps of the tested system have to be parsed.

use super::story::{LogLines, Micros, PanicInfo};
use raftq_harness::cluster::Panic;
use raftq_results::stored_run::StoredRun;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::PathBuf;

/// Logs are read in blocks of this many bytes, and a page has so many blocks of all nodes.
const BLOCK: u64 = 8 << 10;
const BLOCKS_MAX: usize = 512;

/// The longest line, in characters.
const LINE_MAX: usize = 600;

/// The line in the place of those for which the page has no room.
const LEFT_OUT: &str = "--- raftq: the next lines are only in the file";

/// The logs of a run.
#[derive(Debug, Default)]
pub(super) struct Logs {
    all: Vec<Log>,
    /// When indexing stopped, if that was before the end of the run.
    pub(super) until: Option<Micros>,
}

#[derive(Debug)]
struct Log {
    node: usize,
    path: PathBuf,
    /// Its sizes, in order of time.
    sizes: Vec<(Micros, u64)>,
}

impl Logs {
    /// Reads the index. Without one, no line has a time.
    pub(super) fn read(run: StoredRun<'_>, nodes: &[String]) -> Self {
        let (mut sizes, mut until) = (BTreeMap::<String, Vec<_>>::new(), None);
        for grown in run.log_sizes() {
            let at = super::clocks::of_run(grown.run_ns);
            until = until.or(grown.is_last.then_some(at));
            sizes.entry(grown.node).or_default().push((at, grown.bytes));
        }
        let all = nodes.iter().enumerate().filter_map(|(node, name)| {
            let sizes = sizes.remove(name).unwrap_or_default();
            Some(Log { node, path: run.node_log(name)?, sizes })
        });
        Self { all: all.collect(), until }
    }

    /// The main panic of each node, the earliest first.
    pub(super) fn panics(&self, nodes: &[String]) -> Vec<PanicInfo> {
        let of_log = |log: &Log| {
            // The files of a run have no secrets.
            let panic = Panic::first_in(&nodes[log.node], &log.path, str::to_owned)?;
            let at = log.time_of(panic.byte).unwrap_or(-1);
            Some(PanicInfo { at, node: log.node, text: panic.to_string() })
        };
        let mut all: Vec<PanicInfo> = self.all.iter().filter_map(of_log).collect();
        all.sort_by_key(|panic| (panic.at < 0, panic.at));
        all
    }

    /// Returns the lines of all nodes in order of time, and how many bytes were left out. Of a long
    /// log the parts around `moments` are kept, of which the first are the most important.
    pub(super) fn lines(&self, moments: &[Micros]) -> (LogLines, u64) {
        let (mut all, mut left_out) = (Vec::new(), 0);
        for log in &self.all {
            let length = log.path.metadata().map_or(0, |file| file.len());
            let size = log.sizes.last().map_or(0, |(_, size)| length.min(*size));
            let blocks = log.blocks(size, moments, BLOCKS_MAX / self.all.len());
            let mut shown = 0;
            for part in blocks.chunk_by(|one, next| one + 1 == *next) {
                let (from, to) = (part[0] * BLOCK, size.min((part[part.len() - 1] + 1) * BLOCK));
                shown += to - from;
                let lines = log.lines(from, to, to < size).unwrap_or_default();
                all.extend(lines.into_iter().map(|(at, text)| (at, log.node, text)));
            }
            left_out += size - shown;
        }
        all.sort_by_key(|(at, ..)| *at);
        let (at, node, text) = all.into_iter().collect();
        (LogLines { at, node, text }, left_out)
    }
}

impl Log {
    /// When this byte was first seen in the log.
    fn time_of(&self, byte: u64) -> Option<Micros> {
        self.sizes.get(self.sizes.partition_point(|(_, size)| *size <= byte)).map(|(at, _)| *at)
    }

    /// The numbers of at most about `most` blocks, in order.
    fn blocks(&self, size: u64, moments: &[Micros], most: usize) -> Vec<u64> {
        let count = size.div_ceil(BLOCK);
        if count <= most as u64 {
            return (0..count).collect();
        }
        let mut blocks = BTreeSet::new();
        for moment in moments {
            if blocks.len() >= most {
                break;
            }
            let before = self.sizes.partition_point(|(at, _)| at < moment).checked_sub(1);
            let block = before.map_or(0, |i| self.sizes[i].1) / BLOCK;
            blocks.extend(block.saturating_sub(1)..count.min(block + 2));
        }
        Vec::from_iter(blocks)
    }

    /// The whole lines between two bytes. With `is_cut`, the last line says that more follow.
    fn lines(&self, from: u64, to: u64, is_cut: bool) -> Option<Vec<(Micros, String)>> {
        let (mut file, mut bytes) = (File::open(&self.path).ok()?, Vec::new());
        file.seek(SeekFrom::Start(from)).ok()?;
        file.take(to - from).read_to_end(&mut bytes).ok()?;
        let (mut lines, mut next) = (Vec::new(), from);
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            let begin = next;
            next += line.len() as u64;
            if (begin == from && from > 0) || (is_cut && !line.ends_with(b"\n")) {
                continue;
            }
            let text = String::from_utf8_lossy(line);
            let text = text.chars().filter(|c| !c.is_control() || *c == '\t').take(LINE_MAX);
            lines.push((self.time_of(begin)?, text.collect()));
        }
        lines.extend(self.time_of(to).filter(|_| is_cut).map(|at| (at, LEFT_OUT.to_owned())));
        Some(lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_results::directory::{LOGS, NODES};
    use raftq_results::sampler::LogSize;
    use std::fs;

    /// The logs of these nodes, each with a line at each of its times in milliseconds.
    fn logs(all: &[(&str, Vec<(u64, String)>)]) -> (tempfile::TempDir, Vec<String>, Logs) {
        let (directory, mut index) = (tempfile::tempdir().expect("a directory"), String::new());
        fs::create_dir(directory.path().join(NODES)).expect("a directory");
        for (node, lines) in all {
            let mut log = String::new();
            for (ms, line) in lines {
                log.extend([line.as_str(), "\n"]);
                let (run_ns, node, bytes) = (ms * 1_000_000, (*node).to_owned(), log.len() as u64);
                let grown = LogSize { run_ns, node, bytes, is_last: false };
                index += &(serde_json::to_string(&grown).expect("a line") + "\n");
            }
            fs::write(directory.path().join(format!("nodes/{node}.log")), log).expect("a log");
        }
        fs::write(directory.path().join(LOGS), index + "{\"run_ns\":9").expect("an index");
        let nodes: Vec<String> = all.iter().map(|(node, _)| (*node).to_owned()).collect();
        let logs = Logs::read(StoredRun::at(directory.path()), &nodes);
        (directory, nodes, logs)
    }

    #[test]
    fn the_lines_of_all_nodes_are_merged_by_time_and_a_panic_has_its_time() {
        let (_directory, nodes, logs) = logs(&[
            ("n1", vec![(1, "up".into()), (5, "\u{1b}".to_owned() + &"x".repeat(1_000))]),
            ("n2", vec![(2, "up too".into()), (3, "panic: no entry".into())]),
            ("../outside", vec![(4, "panic: of another directory".into())]),
        ]);
        let (lines, left_out) = logs.lines(&[]);
        assert_eq!((lines.at, left_out), (vec![1_000, 2_000, 3_000, 5_000], 0));
        assert_eq!(lines.node, [0, 1, 1, 0]);
        assert_eq!(lines.text, ["up", "up too", "panic: no entry", "x".repeat(LINE_MAX).as_str()]);
        let panic = PanicInfo { at: 3_000, node: 1, text: "n2.log:2: panic: no entry".into() };
        assert_eq!(logs.panics(&nodes), [panic]);
    }

    #[test]
    fn of_a_long_log_whole_lines_around_the_first_moments_are_kept() {
        let line = |ms: u64| (ms, format!("{ms:05} {}", "x".repeat(493)));
        let (_directory, _, logs) = logs(&[("n1", (0..12_000).map(line).collect())]);
        // All of these moments would cover the whole log.
        let moments: Vec<Micros> = (0..1_200).rev().map(|i| i * 10_000).collect();
        let (lines, left_out) = logs.lines(&[&[100_000], moments.as_slice()].concat());
        let has = |ms: Micros| lines.at.contains(&(ms * 1_000));
        assert!(has(90) && has(110) && has(11_999) && !has(1_000));
        assert!((1_700_000..1_900_000).contains(&left_out), "{left_out}");
        assert_eq!(lines.text.iter().filter(|text| *text == LEFT_OUT).count(), 1);
        for (at, text) in lines.at.iter().zip(&lines.text).filter(|it| it.1 != LEFT_OUT) {
            assert_eq!(*text, line(at.cast_unsigned() / 1_000).1);
        }
    }
}
