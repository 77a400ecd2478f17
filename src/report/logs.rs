//! Excerpts of nodes' logs around events. They are found by an index of the logs' sizes over time
//! (`logs.jsonl`), so that no timestamps of the tested system have to be parsed.

use super::story::{Excerpt, Micros};
use crate::results::directory::is_plain;
use crate::results::sampler::{LOGS, LogSize};
use raftq_harness::input;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

/// The most excerpts of a page.
const EXCERPTS_MAX: usize = 80;

/// How long before and after an event the lines of a log are shown.
const BEFORE: Micros = 500_000;
const BEHIND: Micros = 500_000;

/// The longest time until the index records a new line, on a busy machine.
const LOOK: Micros = 100_000;

/// The most bytes and lines of an excerpt.
const BYTES_MAX: u64 = 12_288;
const LINES_MAX: usize = 60;

/// The longest line, in characters.
const LINE_MAX: usize = 400;

/// The index: the sizes of each node's log, in order of time.
#[derive(Debug, Default)]
pub(super) struct Logs {
    sizes: BTreeMap<String, Vec<(Micros, u64)>>,
    /// When indexing stopped, if that was before the end of the run.
    pub(super) until: Option<Micros>,
}

/// An event for which a node's log is shown.
#[derive(Clone, Debug)]
pub(super) struct Wanted {
    /// Which node.
    pub(super) node: usize,
    /// When.
    pub(super) at: Micros,
    /// Its priority; 0 is the most important.
    pub(super) rank: u8,
    /// The event in words.
    pub(super) why: String,
}

/// The most bytes of an index that are read.
const INDEX_MAX: u64 = 512 << 20;

impl Logs {
    /// Reads the index; it is empty if there is no file.
    pub(super) fn read(directory: &Path) -> Self {
        let mut logs = Self::default();
        let Ok(file) = input::open(&directory.join(LOGS)) else { return logs };
        for line in BufReader::new(file.take(INDEX_MAX)).split(b'\n').map_while(Result::ok) {
            // The last line of a run that was killed may be cut.
            let Ok(grown) = serde_json::from_slice::<LogSize>(&line) else { continue };
            let at = super::clocks::of_run(grown.run_ns);
            if grown.is_last {
                logs.until = Some(at);
            }
            logs.sizes.entry(grown.node).or_default().push((at, grown.bytes));
        }
        logs
    }

    /// The range of bytes that a node logged between `from` and `to`.
    fn bytes(&self, node: &str, from: Micros, to: Micros) -> Option<(u64, u64)> {
        let sizes = self.sizes.get(node)?;
        let size = |at: Micros| {
            sizes.partition_point(|(t, _)| *t <= at).checked_sub(1).map_or(0, |i| sizes[i].1)
        };
        // A line may be recorded up to `LOOK` after it was written.
        let (from, to) = (size(from), size(to + LOOK));
        (from < to).then_some((from, to))
    }

    /// Returns what nodes logged around these events, in order of time, and how many excerpts were
    /// left out because of the limit. The least important ones are left out first.
    pub(super) fn excerpts(
        &self,
        directory: &Path,
        nodes: &[String],
        wanted: &[Wanted],
    ) -> (Vec<Excerpt>, usize) {
        let mut excerpts: Vec<Excerpt> = Vec::new();
        let mut left_out = 0;
        let mut wanted: Vec<&Wanted> = wanted.iter().collect();
        if wanted.len() > EXCERPTS_MAX {
            wanted.sort_by_key(|one| one.rank);
        }
        for one in wanted {
            let Some(name) = nodes.get(one.node) else { continue };
            // A name that is a path could show files from outside this run.
            if !is_plain(name) {
                continue;
            }
            // The same lines are already shown, for another event at about this time.
            let is_shown =
                |shown: &Excerpt| shown.node == one.node && (one.at - shown.at).abs() < BEHIND;
            if excerpts.iter().any(is_shown) {
                continue;
            }
            let bytes = self.bytes(name, one.at - BEFORE, one.at + BEHIND);
            let Some((from, to)) = bytes else { continue };
            let middle = self.bytes(name, 0, one.at).map_or(0, |(_, size)| size).clamp(from, to);
            if excerpts.len() == EXCERPTS_MAX {
                left_out += 1;
                continue;
            }
            let file = format!("nodes/{name}.log");
            if let Some((lines, cut)) = lines(&directory.join(&file), from, middle, to) {
                let Wanted { node, at, why, .. } = one.clone();
                excerpts.push(Excerpt { node, at, why, file, lines, cut });
            }
        }
        excerpts.sort_by_key(|excerpt| excerpt.at);
        (excerpts, left_out)
    }
}

/// Returns whole lines around the byte `middle`, within `from` and `to`, and whether some were left
/// out. Too many lines are cut at both ends. None if the file cannot be read or has no text there.
fn lines(path: &Path, from: u64, middle: u64, to: u64) -> Option<(Vec<String>, bool)> {
    let half = BYTES_MAX / 2;
    let (first, last) = (from.max(middle.saturating_sub(half)), to.min(middle + half));
    let mut file = Some(path).filter(|path| path.is_file()).map(File::open)?.ok()?;
    file.seek(SeekFrom::Start(first)).ok()?;
    let mut bytes = Vec::new();
    file.take(last - first).read_to_end(&mut bytes).ok()?;
    let ends = (first > from, last < to);
    if ends.0 {
        // The first line is incomplete.
        let begin = bytes.iter().position(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        bytes.drain(..begin);
    }
    if ends.1 {
        // The last line is incomplete.
        let end = bytes.iter().rposition(|byte| *byte == b'\n').unwrap_or(bytes.len());
        bytes.truncate(end);
    }
    let before = usize::try_from(middle - first).unwrap_or(usize::MAX);
    let text = String::from_utf8_lossy(&bytes);
    let all: Vec<&str> = text.lines().collect();
    // The index of the line at `middle`, as exactly as whole lines allow.
    let head = bytes.len().min(before);
    let at = bytes[..head].split(|byte| *byte == b'\n').count() - 1;
    let begin = at.saturating_sub(LINES_MAX / 2).min(all.len().saturating_sub(LINES_MAX));
    let shown = all.iter().skip(begin).take(LINES_MAX);
    let lines: Vec<String> = shown
        .map(|line| {
            let short = line.chars().filter(|c| !c.is_control() || *c == '\t');
            short.take(LINE_MAX).collect()
        })
        .collect();
    let cut = ends.0 || ends.1 || all.len() > LINES_MAX;
    (!lines.is_empty()).then_some((lines, cut))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grown(ms: u64, node: &str, bytes: u64) -> String {
        let grown = LogSize { run_ns: ms * 1_000_000, node: node.into(), bytes, is_last: false };
        serde_json::to_string(&grown).expect("a line") + "\n"
    }

    fn text(lines: usize, line: impl Fn(usize) -> String) -> String {
        (0..lines).map(line).collect::<Vec<_>>().join("\n") + "\n"
    }

    fn wanted(node: usize, ms: i64, why: &str) -> Wanted {
        Wanted { node, at: ms * 1_000, rank: 1, why: why.into() }
    }

    #[test]
    fn an_excerpt_of_a_node_that_says_much_has_the_event_in_its_middle() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("log");
        let log = text(400, |i| format!("line {i:03}"));
        std::fs::write(&path, &log).expect("a log");
        let (from, middle, to) = (0, 200 * 9, 400 * 9);
        let (shown, cut) = lines(&path, from, middle, to).expect("lines");
        assert!(cut && shown.len() == LINES_MAX, "{}", shown.len());
        for line in ["line 199", "line 200", "line 201"] {
            assert!(shown.iter().any(|one| one == line), "{line}: {shown:?}");
        }
        // The lines are long, so that the limit of bytes applies.
        let log = text(400, |i| format!("{i:03} {}", "x".repeat(395)));
        std::fs::write(&path, &log).expect("a log");
        let (shown, cut) = lines(&path, 0, 200 * 400, 400 * 400).expect("lines");
        assert!(cut && shown.iter().any(|line| line.starts_with("200 ")), "{shown:?}");
        assert!(shown.iter().all(|line| line.len() == 399), "whole lines only");
    }

    #[test]
    fn past_the_limit_what_matters_least_is_left_out() {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(directory.path().join("nodes")).expect("a directory");
        let times = 0..i64::try_from(EXCERPTS_MAX).expect("few") + 20;
        let log = text(times.clone().count(), |i| format!("line {i:03}"));
        std::fs::write(directory.path().join("nodes/n1.log"), &log).expect("a log");
        let at = |i: i64| 10_000 + i * 2_000;
        let log_size = |i: i64| (i.cast_unsigned() + 1) * 9;
        let grow = |i: i64| grown(at(i).cast_unsigned(), "n1", log_size(i));
        std::fs::write(directory.path().join(LOGS), times.clone().map(grow).collect::<String>())
            .expect("an index");
        // Only the last event is a death.
        let mut events: Vec<Wanted> = times.map(|i| wanted(0, at(i), "an election")).collect();
        let last = events.last_mut().expect("some");
        (last.rank, last.why) = (0, "died".into());
        let logs = Logs::read(directory.path());
        let (excerpts, left_out) = logs.excerpts(directory.path(), &["n1".to_owned()], &events);
        assert_eq!((excerpts.len(), left_out), (EXCERPTS_MAX, 20));
        assert_eq!(excerpts.last().map(|one| one.why.as_str()), Some("died"));
        assert!(excerpts.is_sorted_by_key(|one| one.at));
    }

    #[test]
    fn a_name_that_leads_elsewhere_is_no_file_of_the_run() {
        assert!(is_plain("n1"));
        for name in ["../n1", "/etc/passwd", "a/b", "..", "", "n1/"] {
            assert!(!is_plain(name), "{name}");
        }
    }

    #[test]
    fn an_excerpt_has_the_lines_of_that_node_around_the_event() {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(directory.path().join("nodes")).expect("a directory");
        let log = text(10, |i| format!("line {i}"));
        std::fs::write(directory.path().join("nodes/n2.log"), log).expect("a log");
        let index = grown(1_000, "n2", 7) + &grown(3_000, "n2", 28) + &grown(5_000, "n2", 70);
        std::fs::write(directory.path().join(LOGS), index + "{\"run_ns\":9").expect("an index");
        let nodes = ["n1".to_owned(), "n2".to_owned()];
        let logs = Logs::read(directory.path());
        let events = [
            wanted(0, 3_000, "of a node without a log"),
            wanted(1, 3_100, "killed"),
            wanted(1, 3_200, "the same lines"),
            wanted(1, 9_000, "nothing was logged"),
        ];
        let (excerpts, left_out) = logs.excerpts(directory.path(), &nodes, &events);
        assert_eq!((excerpts.len(), left_out), (1, 0), "{excerpts:?}");
        let Excerpt { node, why, file, lines, cut, .. } = &excerpts[0];
        assert_eq!((*node, why.as_str(), file.as_str()), (1, "killed", "nodes/n2.log"));
        assert_eq!(lines.first().map(String::as_str), Some("line 1"));
        assert!(!*cut && lines.len() == 3, "and none of much later: {lines:?}");
    }

    #[test]
    fn long_excerpts_and_lines_are_cut_and_say_so() {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(directory.path().join("nodes")).expect("a directory");
        let log = format!("{}\u{1b}[31mred\n", "x".repeat(1_000)).repeat(20);
        std::fs::write(directory.path().join("nodes/n1.log"), &log).expect("a log");
        std::fs::write(directory.path().join(LOGS), grown(10, "n1", log.len() as u64)).expect("it");
        let logs = Logs::read(directory.path());
        let nodes = ["n1".to_owned()];
        let (excerpts, _) = logs.excerpts(directory.path(), &nodes, &[wanted(0, 10, "all")]);
        let Excerpt { lines, cut, .. } = &excerpts[0];
        // Half of the limit is for lines before the event, and nothing was logged after it.
        assert!(*cut && lines.len() == 6, "{}", lines.len());
        assert!(lines.iter().all(|line| line.chars().count() == LINE_MAX));
    }
}
