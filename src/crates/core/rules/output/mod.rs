//! A compiled table for `raftq lint`: as text (`matrix.rs`), and as JSON.

pub(crate) mod json;
pub(crate) mod matrix;
