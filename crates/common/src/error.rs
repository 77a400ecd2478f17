//! The error type for users: what went wrong, from the outermost step to the cause, and a hint.

use crate::exit_codes::{BAD_INPUT, ENVIRONMENT, UNDECIDED};
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::fmt;

/// Why raftq cannot go on: invalid input, an interruption, or a failure of raftq or its host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Error {
    /// What went wrong, as a sentence without its full stop.
    pub message: String,
    /// What the user can do, likewise; empty if the message says it, or nothing helps.
    pub hint: String,
    /// The exit code of a raftq that ends with this error.
    pub code: u8,
}

/// A result with this error, unless another is named.
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// An error without a hint.
    pub fn new(message: impl Into<String>) -> Self {
        Self::with_hint(message, "")
    }

    /// An error with what the user can do about it.
    pub fn with_hint(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { message: message.into(), hint: hint.into(), code: ENVIRONMENT }
    }

    /// An error in a file or an argument.
    pub fn input(message: impl Into<String>) -> Self {
        Self::input_with_hint(message, "")
    }

    /// The same, with what the user can do about it.
    pub fn input_with_hint(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { code: BAD_INPUT, ..Self::with_hint(message, hint) }
    }

    /// An error for a step that was cut short because raftq was interrupted.
    pub fn interruption(message: impl Into<String>) -> Self {
        Self { code: UNDECIDED, ..Self::new(message) }
    }

    /// Whether this was created by [`Error::interruption`], and so is not a failure.
    #[must_use]
    pub fn is_interruption(&self) -> bool {
        self.code == UNDECIDED
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.hint.is_empty() { "" } else { "; " };
        write!(f, "{}{separator}{}", self.message, self.hint)
    }
}

impl std::error::Error for Error {}

/// Adds the failed step to an error.
pub trait Context<T> {
    /// Puts `what` in front of the error's text. `what` is called only if there is an error.
    fn context(self, what: impl FnOnce() -> String) -> Result<T>;
}

impl<T, E: fmt::Display + 'static> Context<T> for std::result::Result<T, E> {
    fn context(self, what: impl FnOnce() -> String) -> Result<T> {
        self.map_err(|cause| {
            let own = (&cause as &dyn Any).downcast_ref::<Error>();
            let code = own.map_or(ENVIRONMENT, |own| own.code);
            Error { code, ..Error::new(format!("{}: {cause}", what())) }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interruption_stays_one_in_its_context() {
        let of = |error: Error| Err::<(), _>(error).context(|| "n1".into()).expect_err("it is one");
        assert!(of(Error::interruption("interrupted")).is_interruption());
        assert!(!of(Error::new("the disk is full")).is_interruption());
        assert_eq!(of(Error::new("the disk is full")).to_string(), "n1: the disk is full");
    }
}
