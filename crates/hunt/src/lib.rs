//! Finds violations and reduces them, by many runs of changed scenarios.
//!
//! Each run is a `raftq run` of an ordinary scenario file, in a process of its own. So whatever is
//! found here can be repeated without this code.
//!
//! ```text
//! campaign.rs         makes one run after the other, and keeps the violations
//! campaign/           confirms, reduces and retests them
//! program_files.rs    whether the program has changed
//! state.rs            what it has done and learnt;  page.rs  the same as a page
//! symptom.rs          what a run has violated;  doubts.rs  what it may have
//! blame.rs            which fault has led to that
//! finds.rs            which violations are one bug, and which are known
//! state/              what a user reads about them;  fault_words.rs  faults in plain words
//! jobs.rs             how many runs fit on the host
//! attempts.rs         gives more time to moves that miss their situation
//! survey.rs           finds the protocol of an adapter that has none
//! snapshot_check.rs   whether an adapter leads to snapshots
//! space.rs            what is possible in its runs;  loads.rs  their clients
//! planner/            chooses the setup and the episodes of each run
//! setup.rs            the cluster, disks and clients of a run;  plan.rs  a run that has not begun
//! settings.rs         draws the values that an adapter lists;  calls.rs  the calls that it lists
//! picker.rs           gives each goal its share, by weight and measured cost
//! coverage/           what they have reached;  time_use.rs  where their time has gone
//! moves/              what each move does
//! pairs/              each fault in each situation, and at each file operation
//! target_messages.rs  how a move provokes the message that it aims at
//! script.rs           writes their steps;  step.rs  one of them;  fault.rs  the kinds of faults
//! situations.rs       what a run has shown
//! shrink/             tries smaller scenarios (reductions.rs, episodes.rs: which ones)
//! editable_scenario.rs  a scenario that is being changed;  candidates.rs  runs several of them
//! trigger.rs          what has happened in the rounds that failed
//! retest/             whether a find is fixed;  find_file.rs  reads one
//! needs.rs            the evidence that a fix needs;  stretch.rs  its runs with longer faults
//! violation_rate.rs   whether one of them is as good as the last
//! survivable.rs       which faults a correct system survives
//! diagram.rs          the messages and calls that led to a violation
//! runs.rs             runs in parallel
//! yaml.rs             writes scenarios;  written_time.rs  a time in one
//! ```

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

mod attempts;
mod blame;
mod calls;
pub mod campaign;
mod candidates;
mod coverage;
mod diagram;
mod doubts;
mod editable_scenario;
mod episodes;
mod fault;
mod fault_words;
mod find_file;
pub mod finds;
#[cfg(test)]
mod generated_evidence;
#[cfg(test)]
mod generated_runs;
mod jobs;
mod loads;
mod moves;
mod needs;
mod page;
mod pairs;
mod picker;
mod plan;
mod planner;
mod program_files;
mod reductions;
mod required_disk;
pub mod retest;
mod runs;
mod script;
mod settings;
mod setup;
pub mod shrink;
mod situations;
pub mod snapshot_check;
mod space;
mod state;
mod step;
mod stretch;
pub mod survey;
mod survivable;
mod symptom;
mod target_messages;
mod this_host;
mod time_use;
mod trigger;
mod violation_rate;
mod written_time;
mod yaml;

pub use fault::names as fault_names;
pub use planner::MoveSelection;
