//! The protocol of a hunt whose adapter has none: its proposal, and what a correction changes.

use super::Hunt;
use super::time_spent::TimeSpent;
use crate::fault::Fault;
use crate::finds::{self, ViolatingRun};
use crate::plan::Plan;
use crate::runs::Runs;
use crate::space::Space;
use crate::state::State;
use crate::survey;
use crate::symptom::violated;
use raftq_common::Error;
use raftq_common::text::shown;
use raftq_control::status::Status;
use raftq_core::wire::{Guarantees, Invariant, Protocol};
use raftq_describe::proposal::contradicts;
use raftq_results::directory::SCENARIO;
use raftq_results::harm::Harm;
use raftq_scenario::{Replacements, Scenario};

impl Hunt {
    /// Lets the runs of an adapter without a protocol read the wire, if one proves itself.
    pub(super) fn find_protocol(
        &self,
        space: &mut Space,
        state: &mut State,
        runs: &mut Runs<Plan>,
        (status, time): (&mut Status, &TimeSpent),
    ) -> Result<(), Error> {
        let Some(adapter) = space.unread.take() else { return Ok(()) };
        let (file, kept) = (self.out.join(survey::FILE), self.out.join(survey::RUN));
        if !file.exists() && state.count() == 0 {
            status.say("the adapter has no `protocol`: capturing writes and elections to find it");
            let scenario =
                survey::scenario(&adapter, &state.cluster, space.faults.contains(&Fault::Kill));
            runs.options = vec!["--survey".into()];
            runs.start(Plan { scenario: scenario.clone(), ..Plan::default() }, &scenario)?;
            let Some((plan, ended)) = runs.wait() else { return Ok(()) };
            time.update(state);
            let described = match &ended.result {
                // The nodes of a fleet need not run here.
                Err(error) if self.fleet.is_none() => return Err(error.clone()),
                Err(error) => Err(error.clone()),
                Ok(summary) => {
                    state.is_in_memory = summary.is_in_memory;
                    state.learn_failover(survey::failover_ms(&ended.run()));
                    state.learn_responses(summary.calls.iter().map(|(_, counts)| counts));
                    survey::keep_capture(&ended.run(), &kept)?;
                    if violated(summary).next().is_some() {
                        self.record(state, &plan, &ended, status)?;
                    }
                    survey::describe(&adapter, &self.out)
                }
            };
            let note = match described {
                Ok(proposal) => format!("{}; it is in {}", proposal.choice, file.display()),
                Err(error) if adapter.leader_source().is_none() => {
                    let message = format!("nothing shows the leader, so no hunt begins: {error}");
                    return Err(Error::input(message));
                }
                Err(error) => format!("the messages between the nodes are not read: {error}"),
            };
            status.say(&note);
            state.notes = [note].into();
            state.save(&self.out)?;
        }
        survey::known(&self.out)?.into_iter().for_each(|protocol| space.read_with(protocol));
        Ok(())
    }

    /// Takes back what the messages seemed to show, if they are read in another way `now`. It may
    /// have been true all the same, so its scenario is the first to run.
    pub(super) fn withdraw_misread(&self, state: &mut State, now: Protocol, status: &mut Status) {
        let Ok(capture) = survey::recording(&self.out.join(survey::RUN)) else { return };
        let is_corrected = |found: &&ViolatingRun| {
            let path = self.out.join(&found.name).join(SCENARIO);
            let (scenario, _) = Scenario::load(&path, &Replacements::default()).ok()?;
            let old = scenario.load_adapter().ok()?.protocol()?;
            let is_changed = || contradicts(&capture, old, now).is_ok_and(|is| is);
            Some(old != now && (asks_less(old, now, found.symptom()) || is_changed()))
        };
        for runs in [&mut state.found, &mut state.suspicions] {
            let mut withdrawn = Vec::new();
            for (name, all) in finds::by_bug(runs) {
                // Not each run has kept its directory.
                let is_misread = || all.iter().find_map(is_corrected) == Some(true);
                if Harm::is_on_wire(all[0].symptom()) && is_misread() {
                    let name = shown(&name);
                    status.say(&format!(
                        "`{name}` is dropped: it rested on the old description; its scenario will \
                         run again"
                    ));
                    let file = all.iter().find_map(|found| self.as_found(found).ok());
                    let plan =
                        file.map(|it| Plan { scenario: it.scenario.json(), ..Plan::default() });
                    state.planned.splice(..0, plan.filter(|plan| plan.check_adapter().is_ok()));
                    withdrawn.extend(all.iter().map(|found| found.run()));
                }
            }
            runs.retain_mut(|found| !withdrawn.contains(&found.run()) || found.forget_messages());
        }
    }
}

/// Whether a violation of the `old` protocol may be none of the `new` one, for the same messages.
fn asks_less(old: Protocol, new: Protocol, violated: &str) -> bool {
    let [old, new] = [old.quirks, new.quirks];
    let is_lost = |word: &&str| old.guarantees.has(word) && !new.guarantees.has(word);
    Invariant::ALL.into_iter().any(|it| it.word() == violated && !new.checks(it))
        || Guarantees::WORDS.iter().any(is_lost)
        || old.quorums != new.quorums
}
