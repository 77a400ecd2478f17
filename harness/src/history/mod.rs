//! The history of a run: the operations of clients and their responses. The checkers judge a run by
//! it.
//!
//! ```text
//! event     one line of `history.jsonl`
//! call      an invocation with its completion
//! file      reads a file as text (gzip, encodings, standard input) and detects its format
//! lines     converts raftq's own `history.jsonl` to calls
//! stored    keeps the values of calls in little memory; abridged: parses long ones quickly
//! doubts    adds to the header what only the run knew
//! function  the operation that a line names
//! shape     the values that a workload allows
//! jepsen    converts histories of Jepsen and Knossos to calls
//! edn       the notation that Jepsen and Knossos use, and JSON as the same values
//! ```

mod abridged;
mod call;
mod doubts;
mod edn;
mod event;
mod file;
mod function;
mod jepsen;
mod lines;
pub mod shape;
mod stored;

pub use call::{Call, Calls};
pub use doubts::record_doubts;
pub use event::{Event, Header, Kind, VERSION};
pub use file::{Formats, read, value};
pub use function::Function;
pub use stored::Stored;

/// Why a history whose end is missing cannot hold.
const CUT_OFF: &str = "nothing contradicts so far, but the file is cut off, and the rest was not \
                       seen; to judge only this part, make it a complete file";

/// An error in a file, with its position. Lines and columns count from 1.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Place {
    line: usize,
    column: Option<usize>,
    what: String,
}

impl Place {
    fn line(line: usize, what: String) -> Self {
        Self { line, column: None, what }
    }
}
