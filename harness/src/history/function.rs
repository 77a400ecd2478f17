//! The `f` of a line in a history: which operation a client called.

use raftq_common::keyword::Keyword;
use serde::{Deserialize, Serialize};

/// The called function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Keyword", into = "Keyword")]
pub enum Function {
    /// Reads a register, list, set, counter or file.
    Read,
    /// Writes a register or file.
    Write,
    /// Compares and sets a register.
    Cas,
    /// Appends to a list.
    Append,
    /// Adds to a set or counter.
    Add,
    /// Creates a directory.
    Make,
    /// Lists a directory.
    List,
    /// Removes the value of a register, or a file.
    Remove,
    /// A function that only one workload has, such as `enqueue`.
    OfWorkload(Keyword),
}

impl Function {
    /// A function of one workload.
    #[must_use]
    pub const fn of_workload(name: &str) -> Self {
        Self::OfWorkload(Keyword::new(name))
    }

    /// The name of the function in histories and scenarios.
    #[must_use]
    pub fn word(&self) -> &str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Cas => "cas",
            Self::Append => "append",
            Self::Add => "add",
            Self::Make => "make",
            Self::List => "list",
            Self::Remove => "remove",
            Self::OfWorkload(name) => name.as_str(),
        }
    }
}

impl From<Keyword> for Function {
    fn from(name: Keyword) -> Self {
        use Function::{Add, Append, Cas, List, Make, Read, Remove, Write};
        let (shared, text) = ([Read, Write, Cas, Append, Add, Make, List, Remove], name.as_str());
        shared.into_iter().find(|f| f.word() == text).unwrap_or(Self::OfWorkload(name))
    }
}

impl From<Function> for Keyword {
    fn from(f: Function) -> Self {
        Self::new(f.word())
    }
}
