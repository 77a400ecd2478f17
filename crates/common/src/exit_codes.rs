//! The exit codes of raftq.

/// All checks hold.
pub const HOLDS: u8 = 0;
/// A cluster violated its promises.
pub const VIOLATED: u8 = 1;
/// The result is undecided: packets were lost, a cut leaked, or the cluster was undisturbed for a
/// time, because raftq was stopped or its rules were removed.
pub const UNDECIDED: u8 = 2;
/// A rule never matched.
pub const NEVER_MATCHED: u8 = 3;
/// Invalid input.
pub const BAD_INPUT: u8 = 4;
/// A problem of the host.
pub const ENVIRONMENT: u8 = 5;
