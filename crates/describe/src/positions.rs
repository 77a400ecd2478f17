//! How well fields behave as positions in a log: the previous entry, the index and the term of an
//! entry, the commit index, and the last entry of a candidate.

use super::field_scores::Score;
use super::samples::{Leaf, Sample};
use super::terms::Requests;
use std::collections::{BTreeMap, BTreeSet};

/// The appends of a capture, as far as their fields are known.
#[derive(Clone, Copy)]
pub(super) struct Appends<'s> {
    pub(super) all: Requests<'s>,
    /// The path of their entries, if that was found.
    pub(super) list: Option<&'s str>,
}

/// An append, read with some field as its previous index.
struct Placed<'s> {
    sample: &'s Sample,
    term: u64,
    previous: u64,
    count: u64,
    /// The highest index that was sent before it.
    sent: u64,
    /// The same before its term. `None` in the first term, whose beginning may be missing.
    inherited: Option<u64>,
}

fn variety(samples: &[Sample], path: &str) -> usize {
    BTreeSet::from_iter(samples.iter().map(|sample| sample.number(path))).len()
}

/// An index has more values than a flag or an id.
fn of_index(samples: &[Sample], path: &str) -> Option<Score> {
    Some(Score::with_variety(variety(samples, path))).filter(|score| score.variety > 3)
}

impl<'s> Appends<'s> {
    fn placed(self, previous: &'s str) -> impl Iterator<Item = Placed<'s>> {
        let (mut highest, mut inherited) = (None::<u64>, BTreeMap::new());
        self.all.samples.iter().map(move |sample| {
            let (term, previous) = (sample.number(self.all.term), sample.number(previous));
            let count = self.list.map_or(0, |list| sample.number(list));
            let is_new = !inherited.contains_key(&term);
            // A new leader may have entries that it has not sent.
            let sent = highest.unwrap_or(0).max(if is_new { previous } else { 0 });
            let inherited = *inherited.entry(term).or_insert(highest.map(|_| sent));
            highest = Some(sent.max(previous.saturating_add(count)));
            Placed { sample, term, previous, count, sent, inherited }
        })
    }

    /// The text in the first entry of an append. Its numbers may be flags that a node changes.
    fn content(self, sample: &'s Sample) -> Vec<&'s Leaf> {
        let inner = sample.fields.iter().filter(|it| it.0.starts_with(self.list.unwrap_or("$$")));
        inner.map(|(_, leaf)| leaf).filter(|leaf| matches!(leaf, Leaf::Text(_))).collect()
    }

    /// How each of `paths` fits as the previous index. `inner` are the numbers of an entry.
    pub(super) fn of_previous(self, paths: &[&'s str], inner: &[&str]) -> Vec<(&'s str, Score)> {
        // If entries have their own indexes, those decide.
        let pairs = paths.iter().flat_map(|path| inner.iter().map(move |own| (*path, *own)));
        let scored = pairs.map(|(path, own)| (self.of_entry_index(path, own), own));
        let own = scored.filter(|it| it.0.fits()).min_by_key(|it| it.0.misfits).map(|it| it.1);
        let mut all = Vec::new();
        for path in paths {
            let Some(mut score) = of_index(self.all.samples, path) else { continue };
            let (mut contents, mut places) = (BTreeMap::new(), BTreeSet::new());
            for Placed { sample, term, previous, count, sent, .. } in self.placed(path) {
                score.test(previous <= sent || self.list.is_none());
                if count > 0 {
                    let content = self.content(sample);
                    places.insert((term, content.clone(), previous));
                    score.test(
                        *contents.entry((term, previous)).or_insert(content.clone()) == content,
                    );
                    score.test(own.is_none_or(|own| sample.number(own) == previous + 1));
                }
            }
            all.push((*path, score, places.len()));
        }
        // An entry that is sent again has the same position. Equal commands move for all readings.
        let fewest = all.iter().filter(|it| it.1.fits()).map(|it| it.2).min().unwrap_or(0);
        let moved = |(path, mut score, places): (_, Score, usize)| {
            score.misfits += places.saturating_sub(fewest);
            (path, score)
        };
        all.into_iter().map(moved).collect()
    }

    /// How a field of the first entry fits as its index.
    pub(super) fn of_entry_index(self, previous: &'s str, path: &str) -> Score {
        let mut score = of_index(self.all.samples, path).unwrap_or_default();
        for append in self.placed(previous).filter(|append| append.count > 0) {
            score.test(append.sample.number(path) == append.previous + 1 && score.variety > 0);
        }
        score
    }

    /// How a field fits as the term of the entry `offset` after the previous one.
    pub(super) fn of_term(self, previous: &'s str, offset: u64, path: &str) -> Score {
        let (mut score, mut known) = (Score::with_variety(1), BTreeMap::new());
        for append in self.placed(previous).filter(|append| append.count >= offset) {
            let (index, own) = (append.previous + offset, append.sample.number(path));
            let is_new = append.inherited.is_some_and(|last| index > last);
            let is_same = *known.entry((append.term, index)).or_insert(own) == own;
            let is_possible = if is_new { own == append.term } else { own <= append.term };
            score.test(is_same && is_possible && (own > 0 || index <= 1));
        }
        score
    }

    /// How a field fits as the commit index: it only rises, and only to entries that were sent.
    pub(super) fn of_commit(self, previous: &'s str, path: &str) -> Score {
        let Some(mut score) = of_index(self.all.samples, path) else { return Score::default() };
        let mut last = BTreeMap::new();
        for Placed { sample, term, sent, .. } in self.placed(previous) {
            let commit = sample.number(path);
            let before = last.insert((term, sample.ends), commit).unwrap_or(0);
            score.test(commit >= before && (commit <= sent || self.list.is_none()));
        }
        score
    }

    /// The same for a field of heartbeats.
    pub(super) fn of_heartbeat(self, previous: &'s str, samples: &[Sample], path: &str) -> Score {
        let Some(mut score) = of_index(samples, path) else { return Score::default() };
        let mut appends = self.placed(previous).peekable();
        let mut sent = None;
        for heartbeat in samples {
            while let Some(append) = appends.next_if(|it| it.sample.position < heartbeat.position) {
                sent = Some(append.sent.max(append.previous + append.count));
            }
            sent.inspect(|sent| score.test(heartbeat.number(path) <= *sent));
        }
        score
    }

    /// How two fields fit as the last entry of a candidate: its first append follows that entry,
    /// or one that it has added as a leader.
    pub(super) fn of_candidate(
        self,
        previous: [&'s str; 2],
        votes: Requests<'_>,
        last: [&str; 2],
    ) -> Score {
        let stood = |vote: &'_ Sample| {
            ((vote.sender(), vote.number(votes.term)), last.map(|path| vote.number(path)))
        };
        let mut open = BTreeMap::from_iter(votes.samples.iter().map(stood));
        let mut score = Score::with_variety(variety(votes.samples, last[0]));
        for sample in self.all.samples {
            let (term, first) =
                (sample.number(self.all.term), previous.map(|it| sample.number(it)));
            let Some(last) = open.get(&(sample.sender(), term)).copied() else { continue };
            // A heartbeat may name no entry.
            if first[0] > 0 || last[0] == 0 {
                open.remove(&(sample.sender(), term));
                score.test(first == last || first == [last[0] + 1, term]);
            }
        }
        score
    }

    /// How two fields fit as the last entry of a snapshot: appends have named the same entry.
    pub(super) fn of_snapshot(
        self,
        previous: [&str; 2],
        samples: &[Sample],
        last: [&str; 2],
    ) -> Score {
        let read = |paths: [&str; 2], it: &Sample| paths.map(|path| it.number(path));
        let named = BTreeSet::from_iter(self.all.samples.iter().map(|it| read(previous, it)));
        let mut score = Score::with_variety(variety(samples, last[0]));
        for own in samples.iter().map(|sample| read(last, sample)) {
            score.test(own[0] > 1 && named.contains(&own));
        }
        score
    }
}
