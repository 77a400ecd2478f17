//! The result of a hunt, as it is printed: the verdict, the finds, what could not be judged, and
//! the next command.

use super::find_story::{FindStory, Row, Standing};
use super::{HELD, State, TRACED, whole_line};
use crate::finds;
use crate::runs::first_line;
use raftq_common::text::{abridged, counted, first_of};
use raftq_harness::adapter::SMALL_LOG;
use raftq_harness::history::shape::text;
use raftq_harness::input;
use raftq_kernel::terminal::output::Output;
use raftq_results::outcome::{HOLDS, UNDECIDED, VIOLATED};
use std::path::Path;

/// Without `--verbose`: the characters of a row, the items of a list, and the number of notes.
const ROW_MAX: usize = 125;
const ITEMS_MAX: usize = 3;
const NOTES_MAX: usize = 3;

/// Why a hunt has ended early.
pub(crate) const REBUILT: &str =
    "the program has changed during the hunt; the same command goes on with the new build";

/// The largest file with the reason why a run has no verdict.
const REASON_MAX: u64 = 4 << 20;

/// What a result needs besides the state of its hunt.
#[derive(Clone, Copy)]
pub(crate) struct Ending<'h> {
    pub(crate) out: &'h Path,
    /// The options that name the cluster, if it ran already.
    pub(crate) options: &'h [String],
    /// Why the command has taken longer than `--for`, if it has.
    pub(crate) overrun: &'h str,
    pub(crate) is_verbose: bool,
}

impl State {
    /// Writes the result.
    pub(crate) fn write_result(&self, output: &mut Output, ending: Ending<'_>) {
        let Ending { out, options, overrun, is_verbose } = ending;
        let stories = FindStory::all(self, out, options);
        let (word, why) = self.verdict(&stories);
        output.verdict(word, &why);
        if let Some(program) = &self.program {
            output.whole_row("program", &program.text());
        }
        if self.exit_code() == UNDECIDED {
            output.row("tested", &self.tested());
        }
        output.row("time", overrun);
        if is_verbose {
            self.write_details(output);
        } else if self.new_finds() == 0 {
            self.write_effort(output, out);
        }
        for (name, all) in finds::by_bug(&self.fixed) {
            output.gap();
            output.verdict("fixed", &first_line(&name));
            output.sentence(&whole_line(&all[0].doubt));
        }
        for (number, story) in (1..).zip(&stories) {
            story.write(output, number, out, is_verbose);
        }
        output.gap();
        if self.new_finds() > 0 && !is_verbose {
            let open = self.without_verdict().map(|open| open + "; the page says why");
            output.row("runs", &open.unwrap_or_default());
        }
        let unmatched = whole_line(&self.known.unmatched(&self.found).join(", "));
        if self.new_finds() > 0 && !unmatched.is_empty() {
            output.row("warning", &format!("in --known, but the name of no find: {unmatched}"));
        }
        if self.count() > 0 {
            output.whole_row("page", &out.join("hunt.html").to_string_lossy());
        }
        let label = if self.new_finds() > 0 { "more" } else { "next" };
        output.row(label, "the same command goes on with this hunt; --verbose shows all");
    }

    /// The word of its verdict, and the rest of that sentence.
    pub(crate) fn verdict(&self, stories: &[FindStory]) -> (&'static str, String) {
        let effort = self.tested();
        let new = stories.iter().filter(|story| story.standing == Standing::Violated).count();
        match self.exit_code() {
            VIOLATED if new == 1 => ("violated", format!("1 find in {effort}")),
            VIOLATED => ("violated", format!("{new} finds in {effort}; the worst comes first")),
            HOLDS if self.found.is_empty() => ("holds", format!("nothing found in {effort}")),
            HOLDS => ("holds", format!("nothing new found in {effort}")),
            _ => ("undecided", self.why_undecided()),
        }
    }

    fn tested(&self) -> String {
        let adapter = text(&self.cluster["adapter"]);
        // Only some runs have that variant.
        let adapter = adapter.trim_end_matches(&format!(":{SMALL_LOG}"));
        let adapter = adapter.rsplit('/').next().unwrap_or_default();
        let runs = counted(self.count() - self.outdated(), "run");
        if self.outdated() > 0 {
            return format!("{runs} of {adapter} since its last change");
        }
        format!("{runs} of {adapter} ({:.0} s)", self.seconds)
    }

    fn write_effort(&self, output: &mut Output, out: &Path) {
        for (label, text) in self.effort_rows(out, ITEMS_MAX) {
            output.row(
                label,
                &abridged(&text, if label == "reason" { 2 * ROW_MAX } else { ROW_MAX }),
            );
        }
        for note in self.adjustments.iter().chain(&self.notes).take(NOTES_MAX) {
            output.row("note", &abridged(&whole_line(note), ROW_MAX));
        }
    }

    /// What was tried, and what was not. Lists have at most so many `items`.
    pub(crate) fn effort_rows(&self, out: &Path, items: usize) -> Vec<Row> {
        let mut rows = Vec::new();
        if self.episodes > 0 {
            let leaders = counted(self.leaders, "change") + " of the leader";
            let leaders = (self.leaders > 0).then(|| format!(", with {leaders}"));
            let faults = counted(self.episodes, "round") + " of faults";
            rows.push(("tried", faults + &leaders.unwrap_or_default()));
            rows.extend(
                self.coverage.progress(&self.efforts, self.seconds).map(|it| ("progress", it)),
            );
        }
        let untested = self.invariants.iter().filter(|(_, is_tested)| !**is_tested);
        let untested = Vec::from_iter(untested.map(|(name, _)| name.as_str()));
        let untested = [untested, self.untried_words()].concat();
        rows.push(("untested", first_of(&untested, items, ", ")));
        if let Some(open) = self.without_verdict() {
            let held = self.runs.get(HELD).unwrap_or(&0);
            rows.push(("runs", format!("{held} held, {open}")));
            rows.extend(self.last_reason(out).map(|reason| ("reason", reason)));
        }
        rows.retain(|(_, text)| !text.is_empty());
        rows.into_iter().map(|(label, text)| (label, whole_line(&text))).collect()
    }

    /// How many runs were undecided and have failed, if any.
    fn without_verdict(&self) -> Option<String> {
        let count = |word| Some(format!("{} {word}", self.runs.get(word)?));
        let all = Vec::from_iter(["undecided", "failed"].into_iter().filter_map(count));
        (!all.is_empty()).then(|| all.join(", "))
    }

    /// Why a run had no verdict, as the last file that was kept for such a run says.
    fn last_reason(&self, out: &Path) -> Option<String> {
        let names = (1..=self.count())
            .rev()
            .flat_map(|number| ["undecided", "failed"].map(|word| format!("{number}-{word}.txt")));
        let name = names.into_iter().find(|name| out.join(name).is_file())?;
        let text = input::read(&out.join(&name), REASON_MAX).ok()?;
        Some(format!("{name}: {}", first_line(&String::from_utf8_lossy(&text))))
    }

    fn write_details(&self, output: &mut Output) {
        let mut lines = vec![format!("\nRuns: {}, with {}", self.count(), self.effort())];
        lines.extend(self.runs.iter().map(|(word, runs)| format!("  {word:9} {runs}")));
        let notes = self.notes.iter().chain(&self.adjustments);
        lines.extend(notes.map(|note| format!("  note      {}", whole_line(note))));
        if self.episodes > 0 {
            let made = self.coverage.moves().into_iter();
            let made = made.map(|(name, (made, reached))| format!("{name} ({reached} of {made})"));
            let untested = self.invariants.iter().filter(|it| !it.1).map(|it| it.0.as_str());
            let lists = [
                ("Moves that reached their situation", Vec::from_iter(made).join(", ")),
                ("Never reached", self.unreached().join("; ")),
                ("Never tested", Vec::from_iter(untested).join(", ")),
            ];
            let lists = lists.into_iter().filter(|(_, list)| !list.is_empty());
            lines.extend(lists.map(|(head, list)| whole_line(&format!("{head}: {list}"))));
            let progress = self.coverage.progress(&self.efforts, self.seconds);
            lines.extend(progress.map(|progress| format!("Progress: {progress}")));
        }
        lines.extend(self.coverage.lines());
        lines.extend(self.detail_lines());
        lines.extend(self.reach.unreachable().iter().map(|it| format!("Not reachable: {it}")));
        output.lines(&lines.join("\n"));
    }

    fn why_undecided(&self) -> String {
        let values = whole_line(&self.coverage.never_started().join(", "));
        if self.is_rebuilt {
            REBUILT.into()
        } else if self.has_suspicions() {
            "a suspicion is neither confirmed nor ruled out".into()
        } else if !values.is_empty() {
            format!("no cluster has started with {values}; see the notes, and check the adapter")
        } else if self.judged() == 0 && !self.found.is_empty() {
            "a known find has ended each run; hunt for longer".into()
        } else if self.judged() == 0 && self.runs.contains_key(TRACED) {
            "the runs have only traced file operations; hunt for longer".into()
        } else if self.held() > 0 && self.has_missed_selection() {
            "nothing that --moves names was tried; hunt for longer".into()
        } else if self.count() == 0 {
            "no run has ended".into()
        } else {
            format!("only {} of {} held", self.held(), counted(self.judged(), "run"))
        }
    }

    /// Which settings and words of `--moves` were not tried, and where the time has gone.
    pub(crate) fn detail_lines(&self) -> Vec<String> {
        let unused = self.untried_words().join(", ");
        let unused = (!unused.is_empty()).then(|| format!("In --moves, but not tried: {unused}"));
        let all = [self.coverage.settings_line(), unused, self.time_use.line()];
        all.into_iter().flatten().map(|line| whole_line(&line)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::finds::{Reduced, ViolatingRun};
    use raftq_harness::adapter::Program;

    fn reduced(faults: Vec<String>, are_needed: bool) -> Reduced {
        Reduced { faults: Some(faults), are_needed, is_measured: true, ..Reduced::default() }
    }

    /// A run that has as much to say as any can.
    fn found(number: u64, names: [&str; 3]) -> ViolatingRun {
        let long = |word: &str| format!("{word} ").repeat(80);
        let faults =
            Vec::from_iter((0..9).map(|_| "a partition between 2 nodes and the others".into()));
        ViolatingRun {
            name: format!("{number}-invariants"),
            detail: long(names[0]),
            symptoms: names.map(|name| (name.into(), long(name))).into(),
            after: "power_failure".into(),
            is_strict: Some(true),
            panics: vec![long("panic"); 3],
            files: vec![long("file"); 3],
            settings: [long("setting")].into(),
            reduced: Some(reduced(faults, true)),
            ..ViolatingRun::default()
        }
    }

    fn result(state: &State) -> String {
        let mut output = Output::with_width(80);
        let overrun = "225 s instead of 150 s: it has also waited for its last runs";
        let ending = Ending { out: "runs/h".as_ref(), options: &[], overrun, is_verbose: false };
        state.write_result(&mut output, ending);
        output.finish()
    }

    fn state(held: u64) -> State {
        let notes = (0..9).map(|number| format!("note {number} ").repeat(50)).collect();
        let runs = [(HELD.into(), held), ("undecided".into(), 1)].into();
        State {
            runs,
            notes,
            episodes: 99,
            leaders: 9,
            program: Some(Program::default()),
            ..State::default()
        }
    }

    #[test]
    fn two_finds_fit_into_forty_lines_and_the_worse_comes_first() {
        let all = [["one_vote", "recovers", "set"], ["terms_hold", "durable", "processes"]];
        let found = (1..).zip(all).map(|(number, names)| found(number, names)).collect();
        let text = result(&State { found, ..state(0) });
        assert!(text.lines().count() <= 40, "{text}");
        let headings = Vec::from_iter(text.lines().filter(|it| it.starts_with(['1', '2'])));
        assert_eq!(headings[0], "1. Acknowledged writes were lost", "{text}");
        assert!(text.contains("name      terms_hold after power_failure ("), "{text}");
    }

    #[test]
    fn a_find_says_what_its_messages_rest_on_also_if_clients_saw_something_worse() {
        let remark = "; this rests on the description that raftq has proposed, so compare that \
                      with the source";
        let detail = "entry 1 differs ".repeat(12) + remark;
        for others in [vec![], vec![("durable".into(), "a write is gone".into())]] {
            let symptoms = [vec![("log_matching".into(), detail.clone())], others].concat();
            let one = ViolatingRun { detail: detail.clone(), symptoms, ..ViolatingRun::default() };
            let text = result(&State { found: vec![one], ..state(0) });
            assert!(text.contains("the description that raftq has proposed"), "{text}");
        }
    }

    #[test]
    fn a_hunt_that_holds_fits_into_twenty_lines() {
        let text = result(&state(9));
        assert!(text.starts_with("holds: nothing found") && text.lines().count() <= 20, "{text}");
    }

    #[test]
    fn a_fault_is_only_called_needed_if_runs_have_shown_that() {
        let label = |reduced| {
            let one =
                ViolatingRun { reduced, faults: vec!["a kill".into()], ..found(1, ["set"; 3]) };
            let text = result(&State { found: vec![one], ..state(0) });
            (text.contains("  needs  "), text.contains("strict disk"))
        };
        let reduced = |are_needed| reduced(vec!["a kill".into()], are_needed);
        assert_eq!([None, Some(reduced(false))].map(label), [(false, false); 2]);
        assert!(label(Some(reduced(true))).0);
    }
}
