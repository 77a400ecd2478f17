//! Turns the files of a run into reports for people and for machines.
//!
//! ```text
//! story.rs       all data of the page, on one timeline
//! directory.rs   checks whether a directory belongs to a run, and lists its files
//! builder.rs     builds the story from a directory: what exists, what is missing, what is left out
//! clocks.rs      converts the clocks of the files to one
//! summary.rs     reads summary.json;  events.rs  reads events.jsonl
//! wire.rs        reads wire.jsonl
//! history.rs     reads clients' operations;  trace.rs  reads packets, and finds the fate of
//!                messages
//! logs.rs        the lines of nodes' logs, with their times
//! violations.rs  violations in order of time;  lead.rs  the first one, for terminal and page
//! bands.rs       rules and faults;  lanes.rs  states of nodes;  time_points.rs  points in time
//! downtime.rs    the outages of the user's application
//! downsample.rs  keeps a limited number of items of a stream
//! page.rs        the page: the verdict as plain HTML, everything else drawn from the story
//! html.rs        templates, which show all values from a run as text
//! cause/         the terms, roles and logs of all nodes before a violation
//! compare/       compares runs: did a change make the cluster better or worse?
//! ```
//!
//! All results depend only on the directory: a report that is made again has the same bytes.

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

mod bands;
mod builder;
pub mod cause;
mod clocks;
pub mod compare;
mod directory;
mod downsample;
mod downtime;
mod events;
mod history;
mod html;
mod lanes;
pub mod lead;
mod logs;
pub mod page;
pub mod story;
mod summary;
mod time_points;
mod trace;
mod violations;
mod wire;

pub use builder::read_story;
pub use directory::{Unreadable, is_recorded};
pub use violations::{gist, headline};

use raftq_results::ownership;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use story::Story;

pub use raftq_results::directory::REPORT;

/// Writes the page of a run to `out`, or into the run's directory. Returns its path.
pub fn write(story: &Story, directory: &Path, out: Option<&Path>) -> Result<PathBuf, Unreadable> {
    let path = out.map_or_else(|| directory.join(REPORT), Path::to_owned);
    ownership::expect_file(&path);
    let page = page::page(story);
    let unwritable = |e: io::Error| {
        let why = format!("cannot write {} ({e})", path.display());
        Unreadable::new(why, "name another file with --out")
    };
    // The page is renamed into place, so that a reader who opens it meanwhile gets a complete page,
    // old or new. A target that is no regular file, such as /dev/stdout, is written directly.
    if path.exists() && !path.is_file() {
        return fs::write(&path, page).map_err(unwritable).map(|()| path.clone());
    }
    let mut beside = path.clone().into_os_string();
    beside.push(".part");
    let written = fs::write(&beside, page).and_then(|()| fs::rename(&beside, &path));
    written.map_err(|e| {
        let _ = fs::remove_file(&beside);
        unwritable(e)
    })?;
    Ok(path)
}
