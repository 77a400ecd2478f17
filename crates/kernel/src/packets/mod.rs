//! Packets outside the queue: those that raftq sends itself (`inject`), and copies (`tap`).

pub mod inject;
pub mod tap;
