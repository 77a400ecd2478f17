//! Errors as sentences, from the outermost step to the cause.
//!
//! Callers do not distinguish kinds of errors: they are only shown to the user, and contain what
//! failed and what to do.

use std::any::Any;
use std::fmt;

/// A failure of raftq or of its host. Its text should say what to do next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    what: String,
    interruption: bool,
}

/// The result type of nearly every function in this package.
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// Creates an error without a further cause.
    pub fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), interruption: false }
    }

    /// Creates an error for a step that was cut short because the program was interrupted.
    pub fn interruption(what: impl Into<String>) -> Self {
        Self { what: what.into(), interruption: true }
    }

    /// Whether this was created by [`Error::interruption`], and so is not a failure.
    #[must_use]
    pub fn is_interruption(&self) -> bool {
        self.interruption
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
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
            let interruption = own.is_some_and(Error::is_interruption);
            Error { what: format!("{}: {cause}", what()), interruption }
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
