//! Checks of the project's own files: imports, sizes, and the examples and links of the manual.

mod cycles;
mod docs;
mod invariant_table;
mod makefile;
mod tidy;
