//! The result of a hunt, as it is printed.

use super::{State, TRACED, whole_line};
use crate::finds::{self, ViolatingRun};
use crate::required_disk;
use crate::runs::first_line;
use raftq_report::headline;
use raftq_results::commands::privileged;
use raftq_results::outcome::UNDECIDED;
use std::collections::BTreeSet;
use std::path::Path;

impl State {
    /// The result. `options` name the cluster, if it ran already.
    pub(crate) fn text(&self, out: &Path, options: &[String]) -> String {
        let mut lines = vec![format!(
            "\nRuns: {} in {:.0} s, with {}",
            self.count(),
            self.seconds,
            self.effort()
        )];
        lines.extend(self.program.iter().map(|it| format!("  program   {}", it.text())));
        lines.extend(self.runs.iter().map(|(word, runs)| format!("  {word:9} {runs}")));
        lines.extend(
            self.notes
                .iter()
                .chain(&self.adjustments)
                .map(|note| format!("  note      {}", whole_line(note))),
        );
        if self.new_finds() == 0 && self.episodes > 0 {
            let made: Vec<_> = self
                .coverage
                .moves()
                .iter()
                .map(|(name, it)| format!("{name} ({} of {})", it.1, it.0))
                .collect();
            let line = format!("\nMoves that reached their situation: {}", made.join(", "));
            lines.extend((!made.is_empty()).then_some(line));
            let unreached = self.unreached().join("; ");
            lines.extend((!unreached.is_empty()).then(|| format!("Never reached: {unreached}")));
            let untested = self.invariants.iter().filter(|it| !it.1).map(|it| it.0.as_str());
            let untested = whole_line(&untested.collect::<Vec<_>>().join(", "));
            lines.extend((!untested.is_empty()).then(|| format!("Never tested: {untested}")));
        }
        lines.extend(self.coverage.lines());
        lines.extend(self.progress_lines());
        lines.extend(self.reach.unreachable().iter().map(|it| format!("Not reachable: {it}")));
        let unmatched = whole_line(&self.known.unmatched(&self.found).join(", "));
        if self.new_finds() > 0 && !unmatched.is_empty() {
            lines.push(format!("\nIn --known, but the name of no find: {unmatched}"));
        }
        if self.exit_code() == UNDECIDED {
            lines.push(format!("\nundecided: {}", self.why_undecided()));
        }
        for (name, all) in finds::by_bug(&self.fixed) {
            lines.push(format!("\nfixed: {}\n  {}", first_line(&name), whole_line(&all[0].doubt)));
        }
        for (word, runs) in [("suspicion", &self.suspicions), ("violated", &self.found)] {
            for (name, all) in finds::by_bug(runs) {
                lines.extend(self.find_text((word, &name), &all, out, options));
            }
        }
        let out = out.display();
        lines.push(format!("\nThe same command goes on with this hunt, which is in {out}"));
        lines.extend((self.count() > 0).then(|| format!("  page      {out}/hunt.html")));
        lines.join("\n") + "\n"
    }

    fn why_undecided(&self) -> String {
        let values = whole_line(&self.coverage.never_started().join(", "));
        if self.has_suspicions() {
            "a suspicion is neither confirmed nor ruled out".into()
        } else if !values.is_empty() {
            format!("no cluster has started with {values}; see the notes, and check the adapter")
        } else if self.judged() == 0 && !self.found.is_empty() {
            "a known find has ended each run; hunt for longer".into()
        } else if self.judged() == 0 && self.runs.contains_key(TRACED) {
            "the runs have only traced file operations; hunt for longer".into()
        } else if self.held() > 0 && self.has_missed_selection() {
            "nothing that --moves names was tried; hunt for longer".into()
        } else {
            format!("{} of {} runs held; more than half have to", self.held(), self.judged())
        }
    }

    /// How much of the search is done, and where the time has gone.
    pub(crate) fn progress_lines(&self) -> Vec<String> {
        let progress =
            self.coverage.progress(&self.efforts, self.seconds).filter(|_| self.episodes > 0);
        let all =
            [progress, self.coverage.settings_line(), self.unused_words(), self.time_use.line()];
        all.into_iter().flatten().map(|line| whole_line(&line)).collect()
    }

    fn unused_words(&self) -> Option<String> {
        let unused = self.untried_words();
        (!unused.is_empty()).then(|| format!("In --moves, but not tried: {}", unused.join(", ")))
    }

    /// The lines about one find, of which these are the runs.
    fn find_text(
        &self,
        (word, name): (&str, &str),
        all: &[&ViolatingRun],
        out: &Path,
        options: &[String],
    ) -> Vec<String> {
        let new = all.iter().find(|found| !self.known.has(found));
        let (first, times) = (new.unwrap_or(&all[0]), all.len());
        let (word, name) = (if new.is_some() { word } else { "known" }, first_line(name));
        let at = out.join(&first.name).display().to_string();
        let mut lines = vec![
            format!("\n{word}: {name} ({times}x, first after {:.0} s)", first.seconds),
            format!("  {}", whole_line(headline(&first.detail))),
        ];
        let mut add = |label: &str, text: &str| {
            lines.extend((!text.is_empty()).then(|| format!("  {label:9} {}", whole_line(text))));
        };
        add("doubt", &first.doubt);
        first.panics.iter().for_each(|it| add("log", it));
        add("after", &first.moves.join(", "));
        add("settings", &Vec::from_iter(first.settings.clone()).join(", "));
        first.files.iter().for_each(|it| add("files", it));
        add("checks", &first.checks);
        if new.is_none() {
            let moves: BTreeSet<_> = all.iter().flat_map(|found| found.moves.clone()).collect();
            add("matched", "by its name alone, which another bug may share");
            add("all moves", &Vec::from_iter(moves).join(", "));
        }
        for line in finds::further_symptoms(first, all) {
            add("also", &line);
        }
        if all.iter().all(|found| found.run() <= self.earlier) {
            add("earlier", "found before the hunt was resumed");
        }
        add("disk", &required_disk::text(all).filter(|_| !self.is_in_memory).unwrap_or_default());
        add("report", &format!("{at}/report.html"));
        let retested = out.join(format!("{}-again/report.html", all[0].run()));
        if retested.exists() {
            add("retested", &retested.to_string_lossy());
        }
        add("again", &privileged(&[&["run".to_owned(), format!("{at}.yaml")], options].concat()));
        // `raftq shrink` starts clusters of its own.
        if options.is_empty() && !first.is_unproven {
            add("reduce", &privileged(&["shrink", &at]));
        }
        lines
    }
}
