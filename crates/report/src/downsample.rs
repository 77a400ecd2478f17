//! Keeps a limited number of items of a stream. If there are too many, it keeps only every second,
//! fourth, eighth and so on, preferring items that matter. The choice depends only on the stream.

/// The kept items of a stream.
#[derive(Debug)]
pub(super) struct Downsampled<T> {
    max: usize,
    kept: Vec<Kept<T>>,
    /// For items that matter, and for others: how many came, and n, where every n-th is kept.
    seen: [u64; 2],
    strides: [u64; 2],
}

#[derive(Debug)]
struct Kept<T> {
    nth: u64,
    matters: bool,
    item: T,
}

impl<T> Downsampled<T> {
    /// Keeps at most `max` items at any time, and at least one.
    pub(super) fn new(max: usize) -> Self {
        Self { max: max.max(1), kept: Vec::new(), seen: [0, 0], strides: [1, 1] }
    }

    /// Adds the next item. `matters` is set for items that a reader looks for.
    pub(super) fn push(&mut self, matters: bool, item: T) {
        let seen = &mut self.seen[usize::from(!matters)];
        let nth = *seen;
        *seen += 1;
        if self.keeps(nth, matters) {
            self.kept.push(Kept { nth, matters, item });
            while self.kept.len() > self.max {
                self.thin_out();
            }
        }
    }

    fn keeps(&self, nth: u64, matters: bool) -> bool {
        nth.is_multiple_of(self.strides[usize::from(!matters)])
    }

    fn thin_out(&mut self) {
        let others = self.kept.iter().filter(|kept| !kept.matters).count();
        // A quarter of the room is for the other items, so that the whole stream stays visible.
        let which = usize::from(others > self.max / 4);
        self.strides[which] *= 2;
        let strides = self.strides;
        self.kept.retain(|kept| kept.nth.is_multiple_of(strides[usize::from(!kept.matters)]));
    }

    /// Returns the kept items in their order, and how many were left out.
    pub(super) fn finish(self) -> (Vec<T>, u64) {
        let (kept, left_out) = self.weighed();
        (kept.into_iter().map(|(item, _)| item).collect(), left_out)
    }

    /// Like `finish`, but each item has the number of items of its class that it represents,
    /// including itself. A count of only the kept items would be too low.
    pub(super) fn weighed(self) -> (Vec<(T, u32)>, u64) {
        let left_out = self.seen.iter().sum::<u64>() - self.kept.len() as u64;
        // The last strides apply to all kept items, because the list is thinned whenever a stride
        // grows.
        let weights = self.strides.map(|stride| u32::try_from(stride).unwrap_or(u32::MAX));
        let weigh = |kept: Kept<T>| (kept.item, weights[usize::from(!kept.matters)]);
        (self.kept.into_iter().map(weigh).collect(), left_out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn below_the_limit_everything_is_kept() {
        let mut thin = Downsampled::new(10);
        (0..10).for_each(|i| thin.push(i % 3 == 0, i));
        assert_eq!(thin.finish(), ((0..10).collect(), 0));
    }

    #[test]
    fn beyond_it_what_matters_is_kept_first_and_the_others_evenly() {
        let mut thin = Downsampled::new(100);
        (0..10_000).for_each(|i| thin.push((500..560).contains(&i), i));
        let (kept, left_out) = thin.finish();
        assert!(kept.len() <= 100 && kept.len() as u64 + left_out == 10_000, "{kept:?}");
        assert!((500..560).all(|i| kept.contains(&i)), "{kept:?}");
        let others: Vec<i32> = kept.into_iter().filter(|i| !(500..560).contains(i)).collect();
        assert!(others.len() > 10 && others.last() > Some(&9_000), "to the end: {others:?}");
    }

    #[test]
    fn weights_make_up_for_what_is_left_out() {
        let mut thin = Downsampled::new(100);
        (0..10_000_u32).for_each(|i| thin.push((500..560).contains(&i), i));
        let (kept, left_out) = thin.weighed();
        assert!(left_out > 9_000);
        let sum = |matters: bool| -> u32 {
            let of = |(i, _): &&(u32, u32)| (500..560).contains(i) == matters;
            kept.iter().filter(of).map(|(_, weight)| weight).sum()
        };
        assert_eq!(sum(true), 60, "what matters is all there, and stands for itself: {kept:?}");
        let stride = kept[0].1;
        assert!(stride > 1 && (9_940..9_940 + stride).contains(&sum(false)), "{kept:?}");
    }

    #[test]
    fn where_too_much_matters_that_is_thinned_as_well() {
        let mut thin = Downsampled::new(100);
        (0..10_000).for_each(|i| thin.push(i % 2 == 1, i));
        let (kept, left_out) = thin.finish();
        assert!(kept.len() <= 100 && left_out >= 9_900);
        let (odd, even): (Vec<i32>, Vec<i32>) = kept.iter().partition(|i| **i % 2 == 1);
        assert!(!odd.is_empty() && !even.is_empty(), "{kept:?}");
    }
}
