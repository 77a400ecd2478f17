//! The live view: what a running raftq sees and does, on a terminal.
//!
//! ```text
//! feed.rs     threads that read snapshots from the control socket, and switch rules
//! pair.rs     two snapshots, and the rates between them
//! view.rs     what the user has selected, and what keys do
//! draw/       draws a frame from snapshots and selections; no I/O
//! theme.rs    colours, or none
//! screen.rs   the terminal: set up, drawn on, and restored on every way out
//! ```
//!
//! It is an ordinary client of the API: it reads and changes only what the API allows, so that
//! watching disturbs nothing. `draw/` and `view.rs` are pure and tested as text.

pub mod draw;
pub mod feed;
pub mod pair;
pub mod screen;
pub mod theme;
pub mod view;
