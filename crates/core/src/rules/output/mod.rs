//! A compiled table for `raftq lint`: as text (`text.rs`), and as JSON.

pub(crate) mod json;
pub(crate) mod matrix;
mod steps;
pub(crate) mod text;
