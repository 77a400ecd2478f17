//! The fields of one kind of message, and those that have no role yet.

use super::field_scores::{Choice, Score};
use super::names::{has, last_step};
use super::samples::{ITEM, Leaf, Sample};
use std::collections::BTreeSet;

/// The most numbers of a message that are tried for a role.
const NUMBERS_MAX: usize = 24;

/// Words in the names of fields that are about something other than the sender.
const NOT_OWN: [&str; 6] = ["prev", "last", "commit", "request", "conflict", "match"];

/// Whether a field is the sender's own, and has one of these names.
pub(super) fn is_own(path: &str, names: &[&str]) -> bool {
    names.contains(&last_step(path).as_str()) && !has(path, &NOT_OWN)
}

pub(super) struct FreeFields<'s> {
    pub(super) samples: &'s [Sample],
    /// The shortest paths first.
    pub(super) free: Vec<&'s str>,
    has_names: bool,
}

impl<'s> FreeFields<'s> {
    pub(super) fn of(samples: &'s [Sample]) -> Self {
        let paths = samples.iter().flat_map(|it| it.fields.keys()).map(String::as_str);
        let mut free = Vec::from_iter(BTreeSet::from_iter(paths));
        free.sort_by_key(|path| (path.matches('.').count(), path.len()));
        let has_names = free.iter().any(|it| !it.contains('@') && it.contains(char::is_alphabetic));
        Self { samples, free, has_names }
    }

    pub(super) fn leaves(&self, path: &'s str) -> impl Iterator<Item = &'s Leaf> + use<'s> {
        self.samples.iter().filter_map(move |sample| sample.fields.get(path))
    }

    fn is_number(&self, path: &'s str) -> bool {
        let is_small = |leaf: &Leaf| matches!(leaf, Leaf::Null | Leaf::Number(0..0xffff_ffff));
        !path.contains("u8@")
            && self.leaves(path).all(is_small)
            && self.samples.iter().any(|sample| sample.number(path) > 0)
    }

    /// The free numbers whose paths begin with `start`.
    pub(super) fn numbers_in(&self, start: &str) -> Vec<&'s str> {
        let all =
            self.free.iter().copied().filter(|it| it.starts_with(start) && self.is_number(it));
        all.take(NUMBERS_MAX).collect()
    }

    /// The free numbers outside of lists.
    pub(super) fn numbers(&self) -> Vec<&'s str> {
        Vec::from_iter(self.numbers_in("").into_iter().filter(|path| !path.contains(ITEM)))
    }

    /// The free fields that are only true or false, or else only 0 or 1.
    pub(super) fn flags(&self) -> Vec<&'s str> {
        let is_bool = |path: &&'s str| self.leaves(path).all(|it| matches!(it, Leaf::Bool(_)));
        let bools = Vec::from_iter(self.free.iter().copied().filter(is_bool));
        let is_bit = |path: &&str| self.samples.iter().all(|sample| sample.number(path) < 2);
        if bools.is_empty() { self.numbers().into_iter().filter(is_bit).collect() } else { bools }
    }

    pub(super) fn take(&mut self, path: &'s str) -> &'s str {
        // In a fixed layout, the numbers that overlap it are none.
        let offset = |path: &str| path.split_once('@').and_then(|it| it.1.parse::<usize>().ok());
        let overlaps =
            |other| offset(path).zip(offset(other)).is_some_and(|it| it.0.abs_diff(it.1) < 8);
        self.free.retain(|other| *other != path && !overlaps(other));
        path
    }

    /// The free fields outside of lists whose names fit.
    pub(super) fn all_named(&self, fits: impl Fn(&str) -> bool) -> Vec<&'s str> {
        let is_named = |path: &&str| self.has_names && !path.contains(ITEM) && fits(path);
        self.free.iter().copied().filter(is_named).collect()
    }

    /// Takes the first of them.
    pub(super) fn named(&mut self, fits: impl Fn(&str) -> bool) -> Option<&'s str> {
        self.all_named(fits).first().map(|path| self.take(path))
    }

    /// Takes the field of a role: the only one with a fitting name, or else the one that behaves
    /// best, of those with such names or of all numbers.
    pub(super) fn choose(
        &mut self,
        named: &[&'s str],
        score: impl FnOnce(&[&'s str]) -> Vec<(&'s str, Score)>,
    ) -> Option<Choice<&'s str>> {
        let choice = match *named {
            [] => Choice::among(score(&self.numbers()))?,
            [only] => Choice::named(only),
            [first, ..] => Choice::among(score(named))
                .unwrap_or(Choice { best: first, doubt: Some("several names fit") }),
        };
        self.take(choice.best);
        Some(choice)
    }

    /// As a description has it. A field that is left out when it is 0 gets a default.
    pub(super) fn written(&self, path: &str) -> String {
        let is_there = |sample: &Sample| {
            let mut fields = sample.fields.iter();
            fields.any(|(own, leaf)| own == path || (*leaf == Leaf::Null && path.starts_with(own)))
        };
        if self.has_names && !self.samples.iter().all(is_there) {
            format!("{{ field: {path}, default: 0 }}")
        } else {
            path.to_owned()
        }
    }
}

/// Scores each path by itself.
pub(super) fn each<'s>(
    score: impl Fn(&'s str) -> Score,
) -> impl FnOnce(&[&'s str]) -> Vec<(&'s str, Score)> {
    move |paths| paths.iter().map(|path| (*path, score(path))).collect()
}
