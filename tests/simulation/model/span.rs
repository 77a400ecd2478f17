//! Times and facts that are known only roughly.

use crate::history::NEVER;
use crate::script::Ms;
use std::fmt;
use std::ops::Add;

/// The earliest and the latest time of something.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) lo: Ms,
    pub(super) hi: Ms,
}

impl Span {
    pub(super) const NEVER: Self = Self { lo: NEVER, hi: NEVER };

    pub(super) fn new(lo: Ms, hi: Ms) -> Self {
        Self { lo: lo.min(NEVER), hi: hi.min(NEVER) }
    }

    pub(super) fn at(t: Ms) -> Self {
        Self::new(t, t)
    }

    pub(super) fn min(self, other: Self) -> Self {
        Self::new(self.lo.min(other.lo), self.hi.min(other.hi))
    }

    pub(super) fn max(self, other: Self) -> Self {
        Self::new(self.lo.max(other.lo), self.hi.max(other.hi))
    }

    pub(super) fn wider(self, by: Ms) -> Self {
        Self { lo: self.lo - by, hi: self.hi + by }
    }

    pub(super) fn or_later(self, by: Ms) -> Self {
        Self::new(self.lo, self.hi + by)
    }

    pub(super) fn has(self, t: Ms) -> bool {
        self.lo <= t && t <= self.hi
    }

    pub(super) fn meets(self, other: Self) -> bool {
        self.lo <= other.hi && other.lo <= self.hi
    }

    pub(super) fn is_between(self, start: Self, end: Self) -> Truth {
        Truth::of(start.lo <= self.hi && self.lo <= end.hi, start.hi < self.lo && self.hi < end.lo)
    }
}

impl Add for Span {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self::new(self.lo + other.lo, self.hi + other.hi)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show = |t: Ms| if t < NEVER { t.to_string() } else { "never".into() };
        write!(f, "{}..{}", show(self.lo), show(self.hi))
    }
}

/// `min` is "and", and `max` is "or".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Truth {
    #[default]
    No,
    Maybe,
    Yes,
}

impl Truth {
    pub(super) fn of(is_possible: bool, is_certain: bool) -> Self {
        match (is_possible, is_certain) {
            (false, _) => Self::No,
            (true, false) => Self::Maybe,
            (true, true) => Self::Yes,
        }
    }

    pub(super) fn not(self) -> Self {
        Self::of(self != Self::Yes, self == Self::No)
    }
}
