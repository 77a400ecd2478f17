//! Judges a history on a separate thread, so that progress is shown and Ctrl-C ends it at once.

use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_control::status::Status;
use raftq_harness::check::{Judgement, Progress, Watch};
use raftq_kernel::terminal::color::{Line, TextStyle};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Progress is shown once judging has taken this long.
const SHOWN_AFTER: Nanos = Nanos::from_secs(1);

/// Interval at which Ctrl-C and the progress are checked.
const LOOK: Duration = Duration::from_millis(20);

/// How long an interrupted checker may take to return its partial result.
const ENDS_WITHIN: Nanos = Nanos::from_millis(500);

/// Why there is no judgement.
#[derive(Debug)]
pub enum NotJudged {
    /// The history cannot be judged.
    Input(raftq_common::Error),
    /// It was interrupted before there was any result.
    Interrupted,
    /// No thread could be started, or the checker panicked.
    Failed(String),
}

/// Judges the history in the file `path` by calling `work`. Once `interrupted` returns true, the
/// objects that are not judged yet are undecided.
pub fn judge(
    path: &Path,
    status: &mut Status,
    mut interrupted: impl FnMut() -> bool,
    work: impl FnOnce(Watch<'_>) -> raftq_common::Result<Judgement> + Send + 'static,
) -> Result<Judgement, NotJudged> {
    let (progress, end) = (Arc::new(Mutex::new(None)), Arc::new(AtomicBool::new(false)));
    let (results, result) = mpsc::channel();
    let judge = {
        let (progress, end) = (Arc::clone(&progress), Arc::clone(&end));
        move || {
            let mut watch = |now: &Progress| {
                *progress.lock().unwrap_or_else(PoisonError::into_inner) = Some(now.clone());
                if end.load(Ordering::Relaxed) {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            };
            // Sending fails if `judge` no longer waits for an interrupted checker.
            let _ = results.send(work(&mut watch));
        }
    };
    let thread = std::thread::Builder::new().name("judge".into()).spawn(judge);
    thread.map_err(|e| NotJudged::Failed(format!("cannot start a thread ({e})")))?;
    let began = clock::now_ns();
    let mut ends_at = None;
    let judged = loop {
        match result.recv_timeout(LOOK) {
            Ok(judged) => break judged.map_err(NotJudged::Input),
            Err(RecvTimeoutError::Disconnected) => {
                break Err(NotJudged::Failed("the checker panicked".into()));
            }
            Err(RecvTimeoutError::Timeout) => {}
        }
        let now = clock::now_ns();
        if ends_at.is_none() && interrupted() {
            end.store(true, Ordering::Relaxed);
            ends_at = Some(now + ENDS_WITHIN);
        }
        if ends_at.is_some_and(|end| now >= end) {
            break Err(NotJudged::Interrupted);
        }
        if now.saturating_sub(began) >= SHOWN_AFTER && status.is_due(now) {
            let progress = progress.lock().unwrap_or_else(PoisonError::into_inner).clone();
            status.put_line(&line(path, progress.as_ref()));
        }
    };
    status.clear();
    judged
}

/// The progress line: the file, the current object, and how much is done.
fn line(path: &Path, progress: Option<&Progress>) -> Line {
    let file = path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned();
    let Some(progress) = progress else {
        return Line::new().piece(format!("reading {file}"), TextStyle::Strong, 9);
    };
    let Progress { object, done, objects, used, explains } = progress;
    let what = if *explains { "violated; searching for the smallest contradiction" } else { "" };
    Line::new()
        .piece(format!("judging {file}"), TextStyle::Strong, 7)
        .piece(format!("{done} of {objects} objects done"), TextStyle::Plain, 6)
        .piece(object.as_str(), TextStyle::Plain, 8)
        .piece(what, TextStyle::Bad, 4)
        .piece(format!("{:.0} % of its budget", used * 100.0), TextStyle::Plain, 5)
}

#[cfg(test)]
mod tests {
    use super::{NotJudged, judge, line};
    use raftq_control::status::Status;
    use raftq_harness::check::{Budget, Progress, Verdict, Watch};
    use raftq_harness::workloads::judge_watched;
    use std::fmt::Write as _;
    use std::path::Path;

    /// 40 concurrent additions, and a read of a sum that no subset of them gives.
    fn endless() -> String {
        let mut text = "{\"raftq_history\":1,\"workload\":\"counter\"}\n".to_owned();
        let mut line = |process: u32, kind: &str, f: &str, value: u64| {
            let _ = writeln!(
                text,
                "{{\"t\":{process},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\
                 \"key\":\"k\",\"value\":{value}}}"
            );
        };
        (0..40).for_each(|i| line(i, "invoke", "add", 2 << i));
        line(50, "invoke", "read", 0);
        line(50, "ok", "read", 3);
        text
    }

    #[test]
    fn an_interrupted_judgement_is_undecided_and_says_how_far_it_was() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("history.jsonl");
        std::fs::write(&path, endless()).expect("a file");
        let budget = Budget { configurations: usize::MAX };
        let judged = |path: &Path, interrupted: bool| {
            let file = path.to_owned();
            let work = move |watch: Watch<'_>| judge_watched(&file, budget, watch);
            judge(path, &mut Status::new(true), || interrupted, work)
        };
        let judgement = judged(&path, true).expect("a judgement");
        let worst = judgement.worst().expect("a check");
        let Verdict::Undecided { why } = &worst.verdict else { panic!("{judgement:?}") };
        assert!(why.contains("interrupted while judging key k: 0 of 1 objects"), "{why}");
        let missing = judged(&directory.path().join("no"), false);
        assert!(matches!(missing, Err(NotJudged::Input(_))), "{missing:?}");
    }

    #[test]
    fn the_line_names_the_object_and_how_far_it_is() {
        let path = Path::new("run/history.jsonl");
        assert_eq!(line(path, None).plain(), "reading history.jsonl");
        let object = "key k3".to_owned();
        let mut progress = Progress { object, done: 3, objects: 9, used: 0.41, explains: false };
        let shown = line(path, Some(&progress));
        assert_eq!(
            shown.plain(),
            "judging history.jsonl  3 of 9 objects done  key k3  41 % of its budget"
        );
        assert_eq!(shown.fitted(40, false), "judging history.jsonl  key k3");
        progress.explains = true;
        assert!(line(path, Some(&progress)).plain().contains("violated; searching for"));
    }
}
