//! The key `require`: what has to happen in a run, or it has not tested what it was written for.

use raftq_core::wire::Kind;

/// Something that has to happen after the rules have started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Situation {
    /// A leader is elected.
    Election,
    /// A message of this kind reaches a node.
    Message(Kind),
}

impl Situation {
    /// Its word in files and in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Election => "election",
            Self::Message(kind) => kind.word(),
        }
    }

    pub(super) fn words() -> impl Iterator<Item = (&'static str, Self)> + Clone {
        let messages = Kind::ALL.into_iter().filter(|kind| *kind != Kind::Other).map(Self::Message);
        std::iter::once(Self::Election)
            .chain(messages)
            .map(|situation| (situation.word(), situation))
    }
}
