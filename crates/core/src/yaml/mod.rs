//! Parses and validates YAML, for rule files, scenarios, adapters and protocol descriptions. Every
//! value keeps its position, and a file gets all its errors at once.
//!
//! ```text
//! source        a text with its name and its lines
//! document      the text as a tree
//! syntax_error  why a text is not YAML; typos: the usual mistakes
//! diagnostic    errors and warnings, with their positions
//! validate      checks of keys, words and numbers, with "did you mean"
//! duration      the parser of durations
//! reader        reads a tree field by field, and reports what is invalid
//! schema        checks a tree against a JSON schema
//! word          types whose values are written as words
//! ```

pub mod diagnostic;
pub mod document;
pub mod duration;
pub mod reader;
pub mod schema;
pub mod source;
mod syntax_error;
pub(crate) mod typos;
pub mod validate;
pub mod word;
