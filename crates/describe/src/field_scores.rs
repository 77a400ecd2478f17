//! Chooses among the readings of a field by how well each fits Raft on the whole capture.

/// How a reading fits.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Score {
    pub(super) tests: usize,
    /// The tests in which it contradicts Raft.
    pub(super) misfits: usize,
    /// How many values it has. A constant contradicts nothing, and shows nothing.
    pub(super) variety: usize,
}

impl Score {
    pub(super) const fn with_variety(variety: usize) -> Self {
        Self { tests: 0, misfits: 0, variety }
    }

    pub(super) fn test(&mut self, holds: bool) {
        self.tests += 1;
        self.misfits += usize::from(!holds);
    }

    /// Not all tests have to pass: the system may have the bugs that are looked for.
    pub(super) const fn fits(self) -> bool {
        self.tests > 0 && self.misfits * 10 <= self.tests
    }

    const fn is_clean(self) -> bool {
        self.tests > 0 && self.misfits * 100 <= self.tests
    }

    const fn is_rival_of(self, best: Self) -> bool {
        self.misfits <= 3 * best.misfits && self.variety * 2 > best.variety
    }
}

/// The reading that fits best.
#[derive(Clone, Copy, Debug)]
pub(super) struct Choice<T> {
    pub(super) best: T,
    /// Why it is only a guess, if it is.
    pub(super) doubt: Option<&'static str>,
}

impl<T> Choice<T> {
    /// A reading that its name shows.
    pub(super) const fn named(best: T) -> Self {
        Self { best, doubt: None }
    }

    /// `None` if no reading fits. Of equal ones it is the first.
    pub(super) fn among(all: impl IntoIterator<Item = (T, Score)>) -> Option<Self> {
        let mut all = Vec::from_iter(all.into_iter().filter(|(_, score)| score.fits()));
        all.sort_by_key(|(_, score)| (score.misfits, std::cmp::Reverse(score.variety)));
        let mut all = all.into_iter();
        let (best, score) = all.next()?;
        let doubt = if all.any(|(_, other)| other.is_rival_of(score)) {
            Some("another field fits as well")
        } else {
            (!score.is_clean()).then_some("some messages contradict it")
        };
        Some(Self { best, doubt })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choice(all: &[(usize, usize)]) -> Option<(usize, bool)> {
        let score = |&(misfits, variety)| Score { tests: 200, misfits, variety };
        Choice::among(all.iter().map(score).enumerate()).map(|it| (it.best, it.doubt.is_some()))
    }

    #[test]
    fn a_reading_is_certain_only_if_it_is_clean_and_has_no_rival() {
        assert_eq!(choice(&[(1, 9), (0, 9)]), Some((1, false)));
        assert_eq!(choice(&[(0, 1), (0, 9)]), Some((1, false)), "a constant is no rival");
        assert_eq!(choice(&[(0, 9), (0, 8)]), Some((0, true)));
        assert_eq!(choice(&[(1, 9), (3, 9)]), Some((0, true)));
        assert_eq!(choice(&[(9, 9), (90, 9)]), Some((0, true)));
        assert_eq!(choice(&[(90, 9)]), None);
    }
}
