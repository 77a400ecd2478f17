//! The one YAML reader of raftq, for rule files, scenarios and adapters. Every value keeps its
//! position, and a file gets all its errors at once.
//!
//! ```text
//! source        a text with its name and its lines
//! document      the text as a tree
//! syntax_error  why a text is not YAML; typos: the usual mistakes
//! diagnostic    errors and warnings, with their positions
//! word          types whose values are written as words
//! ```

pub mod diagnostic;
pub mod document;
pub mod source;
mod syntax_error;
pub(crate) mod typos;
pub mod word;
