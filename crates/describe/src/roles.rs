//! Finds which field of a kind of message is its term, its commit index and so on: by its name, and
//! where fields have numbers for names, by how their values change.

use super::content;
use super::names::{has, last_step, plain};
use super::samples::{ITEM, Leaf, Sample};
use super::shapes::Shape;
use raftq_core::wire::Kind;
use std::collections::{BTreeMap, BTreeSet};

/// The fields of a kind as they are written in a description, in order. A key that comes twice
/// has a second choice.
pub(super) type Fields = Vec<(&'static str, String)>;

/// Words in the names of fields that are about something other than the sender.
const NOT_OWN: [&str; 6] = ["prev", "last", "commit", "request", "conflict", "match"];

struct Finder<'s> {
    samples: &'s [Sample],
    /// The fields that have no role yet, the shortest paths first.
    free: Vec<&'s str>,
    has_names: bool,
}

impl<'s> Finder<'s> {
    fn leaves(&self, path: &'s str) -> impl Iterator<Item = &'s Leaf> {
        self.samples.iter().filter_map(move |sample| sample.fields.get(path))
    }

    fn is_number(&self, path: &'s str) -> bool {
        let is_small = |leaf: &Leaf| matches!(leaf, Leaf::Null | Leaf::Number(0..0xffff_ffff));
        self.leaves(path).all(is_small)
            && self.samples.iter().any(|it| self.has_names || it.number(path) > 0)
    }

    fn take(&mut self, path: Option<&'s str>) -> Option<&'s str> {
        self.free.retain(|own| Some(*own) != path);
        path
    }

    /// Takes the first field outside of lists whose name fits.
    fn named(&mut self, fits: impl Fn(&str) -> bool) -> Option<&'s str> {
        let path = self
            .free
            .iter()
            .copied()
            .find(|path| self.has_names && !path.contains(ITEM) && fits(path));
        self.take(path)
    }

    /// Takes the number with the highest score, if fields have no names.
    fn best<S: Ord>(&mut self, score: impl Fn(&str) -> Option<S>) -> Option<&'s str> {
        let numbers = self
            .free
            .iter()
            .copied()
            .rev()
            .filter(|path| !self.has_names && !path.contains("u8@") && self.is_number(path));
        let path = numbers
            .filter_map(|path| Some((score(path)?, path)))
            .max_by(|a, b| a.0.cmp(&b.0))
            .map(|it| it.1);
        // In a fixed layout, the numbers that overlap it are none.
        let offset = |path: &str| path.split_once('@').and_then(|it| it.1.parse::<usize>().ok());
        if let Some(own) = path.and_then(offset) {
            self.free.retain(|other| offset(other).is_none_or(|at| at.abs_diff(own) >= 8));
        }
        self.take(path)
    }

    /// A field that is left out when it is 0 gets a default.
    fn written(&self, path: &'s str) -> String {
        let is_there = |it: &Sample| {
            it.fields
                .iter()
                .any(|(own, leaf)| own == path || (*leaf == Leaf::Null && path.starts_with(own)))
        };
        if self.has_names && !self.samples.iter().all(is_there) {
            format!("{{ field: {path}, default: 0 }}")
        } else {
            path.to_owned()
        }
    }

    fn count(&self, holds: impl Fn(&Sample) -> bool) -> usize {
        self.samples.iter().filter(|sample| holds(sample)).count()
    }

    fn entries(&mut self, [term, previous, group]: [Option<&str>; 3]) -> Option<Vec<String>> {
        let is_list = |path: &&str| self.leaves(path).any(|leaf| matches!(leaf, Leaf::List(1..)));
        let varies =
            |path: &&str| self.count(|it| it.number(path) == 0) > 0 || has(path, &["entr", "log"]);
        let list = self.free.iter().copied().filter(is_list).find(varies)?;
        let start = format!("{list}.{ITEM}.");
        let start = if self.free.iter().any(|it| it.starts_with(&start)) {
            start
        } else {
            format!("{list}.")
        };
        let filled: Vec<&Sample> = self.samples.iter().filter(|it| it.number(list) > 0).collect();
        let inner: Vec<&str> =
            self.free.iter().filter_map(|path| path.strip_prefix(&start)).collect();
        let find = |name: &str, value: &dyn Fn(&Sample) -> Option<u64>| {
            let follows = |path: &str| {
                filled
                    .iter()
                    .filter(|it| Some(it.number(&format!("{start}{path}"))) == value(it))
                    .count()
                    * 2
                    > filled.len()
            };
            inner.iter().copied().find(|path| {
                let own = last_step(path);
                if own.contains(char::is_alphabetic) { own.contains(name) } else { follows(path) }
            })
        };
        let index = find("index", &|it| Some(it.number(previous?) + 1));
        let term = find("term", &|it| Some(it.number(term?))).filter(|term| Some(*term) != index);
        let copy = |sample: &&'s Sample| {
            let own = |path: &str| sample.number(&format!("{start}{path}"));
            let index = previous.map(|it| sample.number(it)).or_else(|| index.map(own));
            let fields = sample.fields.iter();
            let fields = fields.filter_map(|(path, leaf)| Some((path.strip_prefix(&start)?, leaf)));
            ((group.and_then(|it| sample.fields.get(it)), index, term.map(own)), fields.collect())
        };
        let own: Vec<&str> = [index, term].into_iter().flatten().collect();
        let (hash, mutable) = content::sort(filled.iter().map(copy), &own);
        // An index that does not prove itself is no content either, unless it is within a command.
        let outer = index.filter(|it| !it.contains('.'));
        let [keys, keys_without_index] = [None, outer].map(|index| {
            let ignore: Vec<&str> = mutable.iter().copied().chain(index).collect();
            format!(", hash: [{}], ignore: [{}]", hash.join(", "), ignore.join(", "))
        });
        let [term, index] = [("term", term), ("index", index)]
            .map(|(key, path)| path.map_or(String::new(), |path| format!(", {key}: {path}")));
        self.free.retain(|path| !path.starts_with(&start));
        let mut choices =
            vec![[&*term, &index, &keys].concat(), term + &keys_without_index, String::new()];
        choices.dedup();
        Some(choices.iter().map(|keys| format!("{{ each: {list}{keys} }}")).collect())
    }

    fn granted(&mut self, to: Option<&str>) -> Option<String> {
        if let Some(path) = self.named(|path| has(&last_step(path), &["reject", "denied"])) {
            return Some(format!("{{ not: {path} }}"));
        }
        if let Some(path) = self
            .named(|it| has(&last_step(it), &["grant", "succe", "accept"]) || last_step(it) == "ok")
        {
            return Some(self.written(path));
        }
        let is_flag = |path: &&'s str| self.leaves(path).all(|it| matches!(it, Leaf::Bool(_)));
        if let [only] = self.free.iter().copied().filter(is_flag).collect::<Vec<_>>()[..] {
            return Some(self.written(only));
        }
        // The response may name the member that got the vote.
        if let Some((path, to)) =
            to.and_then(|to| Some((self.named(|it| last_step(it).starts_with("vote"))?, to)))
        {
            return Some(format!("{{ field: {path}, same_as: {to} }}"));
        }
        let is_word = |text: &str| ["ok", "success"].contains(&plain(text).as_str());
        let is_good = |leaf: &&Leaf| matches!(leaf, Leaf::Text(text) if is_word(text));
        if let Some((path, Leaf::Text(good))) =
            self.free.iter().find_map(|path| Some((path, self.leaves(path).find(is_good)?)))
        {
            return Some(format!("{{ field: {path}, is: {good} }}"));
        }
        let samples = self.samples;
        let ones = |path: &str| {
            samples
                .iter()
                .try_fold(0, |sum, it| (it.number(path) < 2).then(|| sum + it.number(path)))
        };
        self.best(ones).map(str::to_owned)
    }
}

/// How often a field falls from one frame to the next, and how many values it has.
fn course(samples: &[Sample], path: &str) -> (usize, usize) {
    let values: Vec<u64> = samples.iter().map(|sample| sample.number(path)).collect();
    (
        values.windows(2).filter(|pair| pair[1] < pair[0]).count(),
        values.iter().collect::<BTreeSet<_>>().len(),
    )
}

/// `terms` are those of the kinds before it; this adds its own. `likely` is the field that behaves
/// as its term.
pub(super) fn find(shape: &Shape, likely: Option<&str>, terms: &mut BTreeSet<u64>) -> Fields {
    let (kind, samples) = (shape.kind, shape.samples.as_slice());
    let paths: BTreeSet<&str> =
        samples.iter().flat_map(|it| it.fields.keys()).map(String::as_str).collect();
    let mut free: Vec<&str> = paths.into_iter().collect();
    free.sort_by_key(|path| (path.matches('.').count(), path.len()));
    let has_names = free.iter().any(|it| !it.contains('@') && it.contains(char::is_alphabetic));
    let mut finder = Finder { samples, free, has_names };
    let sum = |path: &str| samples.iter().map(|it| it.number(path)).sum::<u64>();
    let is_own = |path: &str, names: &[&str]| {
        names.contains(&last_step(path).as_str()) && !has(path, &NOT_OWN)
    };
    // A term is rarely 0, has the fewest values, and hardly falls. Of such fields it is the
    // largest.
    let term = finder
        .named(|it| is_own(it, &["term", "currentterm", "leaderterm", "candidateterm", "epoch"]))
        .or_else(|| {
            finder.named(|it| {
                has(&last_step(it), &["term"]) && !has(it, &["prev", "last", "log", "conflict"])
            })
        })
        .or_else(|| finder.named(|it| Some(it) == likely))
        .or_else(|| finder.best(|it| (Some(it) == likely).then_some(())))
        .or_else(|| {
            finder.best(|path| {
                let (falls, values) = course(samples, path);
                let known = samples.iter().filter(|it| terms.contains(&it.number(path))).count();
                let is_term = samples.iter().all(|it| it.number(path) < 256)
                    && samples.iter().filter(|it| it.number(path) > 0).count() * 2 > samples.len()
                    && (values < 12 || known * 2 > samples.len());
                is_term.then(|| {
                    (
                        known * 4 / samples.len(),
                        falls * 10 <= samples.len(),
                        terms.is_empty().then(|| (std::cmp::Reverse(values), sum(path))),
                        // A flag that is set looks like the first term.
                        values,
                    )
                })
            })
        });
    terms.extend(samples.iter().filter_map(|sample| Some(sample.number(term?))));
    let leaders =
        ["leaderid", "leader", "leadername", "candidateid", "candidate", "candidatename", "nodeid"];
    let from = finder.named(|it| is_own(it, &["from", "src", "source", "sender"]));
    let from = from.or_else(|| finder.named(|it| !kind.is_response() && is_own(it, &leaders)));
    let to = finder.named(|it| is_own(it, &["to", "dest", "dst", "target"]));
    let group = finder
        .named(|it| is_own(it, &["group", "groupid", "shard", "shardid", "regionid", "cluster"]));
    let simple = [("term", term), ("from", from), ("to", to), ("group", group)];
    let mut fields: Fields =
        simple.iter().filter_map(|(key, path)| Some((*key, finder.written((*path)?)))).collect();
    if kind.is_response() {
        fields.extend(finder.granted(to).map(|it| ("granted", it)));
    }
    let words: &[&str] = if kind == Kind::Append { &["pre", "base"] } else { &["last", "log"] };
    let is_position = |path: &str, ends: &[&str]| {
        has(path, words) && ends.iter().any(|end| plain(path).ends_with(end))
    };
    if matches!(kind, Kind::Append | Kind::VoteRequest | Kind::PreVoteRequest | Kind::Snapshot) {
        let index = finder
            .named(|it| is_position(it, &["index", "idx", "entry", "len", "length"]))
            .or_else(|| finder.best(|it| Some((course(samples, it).1, sum(it)))));
        let near = |path: &str| {
            samples
                .iter()
                .all(|it| Some(it.number(path)) <= term.map(|term| it.number(term)))
                .then(|| sum(path))
        };
        let of_index = finder.named(|it| is_position(it, &["term"])).or_else(|| finder.best(near));
        if let Some((index, term)) = index.zip(of_index) {
            fields.push((
                "previous",
                format!("{{ index: {}, term: {} }}", finder.written(index), finder.written(term)),
            ));
        }
        if kind == Kind::Append {
            let entries = finder.entries([term, index, group]).into_iter().flatten();
            fields.extend(entries.map(|it| ("entries", it)));
        }
    }
    if matches!(kind, Kind::Append | Kind::Heartbeat) {
        let nulls: BTreeMap<&str, bool> = finder
            .free
            .iter()
            .map(|path| (*path, finder.leaves(path).all(|it| *it == Leaf::Null)))
            .collect();
        let commit = finder.named(|it| {
            has(it, &["commit"]) && !has(&last_step(it), &["term", "node"]) && !nulls[it]
        });
        let commit = commit
            .or_else(|| finder.best(|it| Some(course(samples, it).1).filter(|values| *values > 2)));
        fields.extend(commit.map(|path| ("commit", finder.written(path))));
    }
    if matches!(kind, Kind::VoteRequest | Kind::VoteResponse) {
        fields.extend(
            finder.named(|path| has(path, &["prevote"])).map(|path| ("pre_vote", path.to_owned())),
        );
    }
    fields
}
