//! What a hunt prints at its start, while it runs, and at its end.

use super::Hunt;
use super::time_spent::TimeSpent;
use crate::jobs::Jobs;
use crate::plan::Plan;
use crate::runs::Runs;
use crate::space::Space;
use crate::state::State;
use crate::state::result::Ending;
use crate::{fault, finds, page};
use raftq_common::text::counted;
use raftq_common::{Error, clock};
use raftq_control::status::{self, Status};
use raftq_kernel::terminal::color::{Line, TextStyle, bar};
use raftq_kernel::terminal::output::Output;
use std::time::Duration;

/// So long after `--for`, a hunt says why it has not ended.
const SILENT_OVERRUN: Duration = Duration::from_secs(3);

impl Hunt {
    /// `capacity` is that of a fleet.
    pub(super) fn say_start(
        &self,
        space: &Space,
        capacity: Option<usize>,
        jobs: &Jobs,
        status: &mut Status,
    ) {
        let count = capacity.map_or_else(|| jobs.text(), |it| format!("{it} at a time"));
        let seconds = self.lasts.as_secs();
        status.say(&format!("hunting for {seconds} s; Ctrl-C ends it"));
        status.step(&format!(
            "clusters: {count}; faults: {}",
            fault::list(space.faults.iter().copied())
        ));
    }

    /// The search has `lasted` so long.
    pub(super) fn show_progress(
        &self,
        (state, runs): (&State, &mut Runs<Plan>),
        lasted: Duration,
        (status, time): (&mut Status, &mut TimeSpent),
    ) {
        let is_late = lasted > self.lasts.saturating_add(SILENT_OVERRUN);
        if is_late && time.add_extra("waited for its last runs") {
            let runs = counted(runs.count(), "run");
            status.say(&format!("--for is over; waiting for {runs} to heal and be judged"));
        }
        if !status.is_due(clock::now_ns()) {
            return;
        }
        let left = self.lasts.saturating_sub(lasted).as_secs_f64();
        let share = 1.0 - left / self.lasts.as_secs_f64().max(1e-3);
        let time = if left > 0.0 { format!("{left:.0} s left") } else { "finishing".into() };
        let all = finds::by_bug(&state.found);
        let found = all.values().filter(|all| !all.iter().all(|it| state.known.has(it))).count();
        let rounds = counted(state.episodes + runs.episodes(), "round");
        let style = if found > 0 { TextStyle::Bad } else { TextStyle::Plain };
        let line = Line::new()
            .piece("hunting", TextStyle::Strong, 9)
            .piece(bar(share, 12), TextStyle::Quiet, 1)
            .piece(time, TextStyle::Plain, 7)
            .piece(format!("{rounds} of faults"), TextStyle::Plain, 5)
            .piece(counted(found, "find"), style, 8);
        status.put_line(&line);
    }

    /// `options` name the running cluster.
    pub(super) fn print_result(
        &self,
        (state, time): (&mut State, &TimeSpent),
        options: &[String],
    ) -> Result<(), Error> {
        time.update(state);
        state.save(&self.out)?;
        if state.count() > 0 {
            page::save(state, &self.out, options)?;
        }
        let overrun = &time.overrun(time.elapsed(), self.lasts);
        let ending = Ending { out: &self.out, options, overrun, is_verbose: status::is_verbose() };
        let mut output = Output::for_stdout();
        state.write_result(&mut output, ending);
        status::print_result(false, &output.finish());
        Ok(())
    }
}
