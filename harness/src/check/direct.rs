//! Checks that need no search: acknowledged data that is missing, data that no client wrote, and
//! data that was read and then disappeared.

use super::evidence::{Evidence, Line, shortened, text};
use super::operation::{self, Object, Operation};
use super::state::{Action, Listing};
use super::{Check, Verdict};
use crate::parallel;
use raftq_common::check::CheckName;
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap, HashSet};

/// A contradiction within an object: a description, and the operations that show it.
pub(crate) type Contradiction<'o> = Option<(String, Vec<&'o Operation<'o>>)>;

/// A check that is violated if `look` finds a contradiction in an object.
pub(crate) fn check<'o>(
    name: CheckName,
    objects: &'o [Object<'o>],
    look: impl Fn(&'o Object<'o>) -> Contradiction<'o> + Sync,
) -> Check {
    let first = |some: &'o [Object<'o>]| some.iter().find_map(|it| Some((it, look(it)?)));
    let found = match operation::batches(objects) {
        Some(all) => parallel::in_order(all, |some, _| first(some), |all| all.flatten().next()),
        None => first(objects),
    };
    let verdict = match found {
        None => Verdict::Holds,
        Some((object, (summary, shown))) => {
            let last = shown.len().saturating_sub(1);
            let anomaly = shown.last().map_or_default(|it| it.call.f.word().to_owned());
            let lines = shown.into_iter().enumerate().map(|(i, operation)| Line {
                process: operation.call.process,
                node: operation.call.node.as_deref().map(str::to_owned),
                text: text(operation.call, operation.end.is_some()),
                begin: operation.begin,
                end: operation.end,
                blamed: i == last,
            });
            let (object, lines) = (object.name.clone(), lines.collect());
            Verdict::Violated { evidence: Evidence { object, anomaly, summary, lines } }
        }
    };
    let operations = objects.iter().map(|object| object.operations.len()).sum();
    Check { name, verdict, operations, objects: objects.len() }
}

/// Checks reads that may be stale: the value must have been requested by a client before the read
/// ended. `None` if no such read is promised.
pub(crate) fn stale_reads(objects: &[Object<'_>]) -> Option<Check> {
    let any = objects.iter().flat_map(|o| &o.operations).any(|operation| !operation.judged);
    any.then(|| check(CheckName::StaleReads, objects, never_there))
}

/// Something that a read can return, and that a client must have requested.
#[derive(Clone, PartialEq, Eq, Hash)]
enum ReadItem {
    Value(u32),
    Content(u32, u32),
    /// A file or directory, whatever its contents.
    Path(u32),
}

fn never_there<'o>(object: &'o Object<'o>) -> Contradiction<'o> {
    let mut begun: HashMap<ReadItem, &Operation<'_>> = HashMap::new();
    for operation in &object.operations {
        let things: &[ReadItem] = match operation.action {
            Action::Write(Some(value)) | Action::Cas(_, Some(value)) => &[ReadItem::Value(value)],
            Action::Make(path) => &[ReadItem::Path(path)],
            Action::WriteFile(path, content) => {
                &[ReadItem::Content(path, content), ReadItem::Path(path)]
            }
            _ => &[],
        };
        for thing in things {
            begun.entry(thing.clone()).or_insert(operation);
        }
    }
    // For each directory, the paths behind each name that listings can show.
    let mut shown: HashMap<Option<u32>, BTreeMap<u32, Vec<u32>>> = HashMap::new();
    object.operations.iter().find_map(|read| {
        let by_then = |thing: &ReadItem| match begun.get(thing) {
            None => Some(("a read returned a value that was never written", vec![read])),
            Some(write) if read.end? < write.begin => {
                Some(("a read returned a value that was written only later", vec![*write, read]))
            }
            Some(_) => None,
        };
        let (what, shown) = match &read.action {
            Action::Read(Some(value)) => by_then(&ReadItem::Value(*value))?,
            Action::ReadFile(path, Some(content)) => by_then(&ReadItem::Content(*path, *content))?,
            Action::List(listing @ Listing { directory, names: Some(names), .. }) => {
                let shown = shown.entry(*directory).or_insert_with(|| listing.by_name());
                let absent = directory.and_then(|path| by_then(&ReadItem::Path(path)));
                // A name is correct if any path behind it was created by then.
                let mut wrong = names.iter().filter_map(|name| {
                    let paths = shown.get(name).into_iter().flatten();
                    let mut found = paths.map(|path| by_then(&ReadItem::Path(*path)));
                    let none = ("a listing has a name that was never created", vec![read]);
                    found.try_fold(none, |_, wrong| wrong)
                });
                absent.or_else(|| wrong.next())?
            }
            _ => return None,
        };
        Some((what.to_owned(), shown))
    })
}

/// Finds an element that is missing although it was acknowledged or read before, or that was never
/// added. `read` returns the elements of a read.
pub(crate) fn contents<'o>(
    object: &'o Object<'o>,
    read: impl Fn(&'o Action) -> Option<&'o Vec<u32>>,
) -> Contradiction<'o> {
    // `added` contains the first request to add each element. `must` contains the earliest time
    // from which every read must return the element, and the operation that proves it.
    let mut added: FxHashMap<u32, &Operation<'_>> = FxHashMap::default();
    let mut must: FxHashMap<u32, (u64, &Operation<'_>)> = FxHashMap::default();
    for operation in &object.operations {
        let (Action::Put(element) | Action::Append(element)) = operation.action else { continue };
        added.entry(element).or_insert(operation);
        if let Some(end) = operation.end {
            let first = must.entry(element).or_insert((end, operation));
            if end < first.0 {
                *first = (end, operation);
            }
        }
    }
    let mut reads: Vec<(&Operation<'_>, &Vec<u32>)> =
        object.operations.iter().filter_map(|o| Some((o, read(&o.action)?))).collect();
    reads.sort_by_key(|(o, _)| o.end);
    for (by, elements) in &reads {
        let Some(end) = by.end else { continue };
        for element in *elements {
            match added.get(element) {
                None => {
                    let which = phantom(object, by);
                    let what = format!(
                        "{which} was read, and it was never added, or its addition was rejected"
                    );
                    return Some((what, vec![by]));
                }
                Some(add) if end < add.begin => {
                    let which = shortened(add.call.asked.to_string());
                    let what = format!("{which} was read before it was added");
                    return Some((what, vec![*by, add]));
                }
                Some(_) => {}
            }
            let seen = must.entry(*element).or_insert((end, by));
            if end < seen.0 {
                *seen = (end, by);
            }
        }
    }
    let mut must: Vec<_> = must.into_iter().collect();
    must.sort_unstable_by_key(|(element, (since, _))| (*since, *element));
    // A stale read may miss any element.
    for (by, elements) in reads.into_iter().filter(|(by, _)| by.judged) {
        let has: FxHashSet<u32> = elements.iter().copied().collect();
        let mut due = must.iter().take_while(|(_, (since, _))| *since < by.begin);
        if let Some((element, (_, says))) = due.find(|(element, _)| !has.contains(element)) {
            let add = added.get(element).copied();
            let which = add.map_or("an element".into(), |add| add.call.asked.to_string());
            let which = shortened(which);
            let what = if says.action.only_reads() {
                format!("{which} was read, and a later read does not have it: it disappeared")
            } else {
                format!("{which} was acknowledged, and a later read does not have it: it was lost")
            };
            let mut shown: Vec<&Operation<'_>> = add.into_iter().collect();
            if says.action.only_reads() {
                shown.push(says);
            }
            shown.push(by);
            return Some((what, shown));
        }
    }
    None
}

/// The element of a read that no client is known to have added, as text for the user. The whole
/// response may be too long to show.
fn phantom(object: &Object<'_>, read: &Operation<'_>) -> String {
    let adds = object.operations.iter().filter(|o| !o.action.only_reads());
    let asked: HashSet<&Value> = adds.map(|o| &*o.call.asked).collect();
    let mut elements = read.call.answer.as_array().into_iter().flatten();
    let found = elements.find(|element| !asked.contains(element));
    found.map_or("an element".into(), |element| shortened(element.to_string()))
}

/// Finds one of the chosen reads of a counter whose sum the additions do not allow.
pub(crate) fn impossible_sum<'o>(
    object: &'o Object<'o>,
    chosen: fn(&Operation<'_>) -> bool,
) -> Contradiction<'o> {
    let begun = Added::by(object, |add| Some(add.begin));
    let ended = Added::by(object, |add| add.end);
    object.operations.iter().filter(|read| chosen(read)).find_map(|read| {
        let (Action::ReadSum(sum), Some(end)) = (&read.action, read.end) else { return None };
        let (may_less, may_more) = begun.until(end);
        // A stale read may miss any addition.
        let since = if read.judged { read.begin } else { 0 };
        let (less, more) = since.checked_sub(1).map_or((0, 0), |until| ended.until(until));
        // Additions that certainly happened count fully, and all others may be missing.
        let (least, most) = (may_less + more, may_more + less);
        (!(least..=most).contains(&i128::from(*sum))).then(|| {
            let what =
                format!("the sum {sum} was read; the additions until then allow {least} to {most}");
            (what, vec![read])
        })
    })
}

/// The total of additions up to each time, in order of time: the sum of all negative ones, and the
/// sum of all positive ones.
struct Added(Vec<(u64, i128, i128)>);

impl Added {
    fn by(object: &Object<'_>, moment: impl Fn(&Operation<'_>) -> Option<u64>) -> Self {
        let added = object.operations.iter().filter_map(|operation| match operation.action {
            Action::Add(value) => Some((moment(operation)?, i128::from(value))),
            _ => None,
        });
        let mut all: Vec<_> = added.map(|(t, value)| (t, value.min(0), value.max(0))).collect();
        all.sort_unstable();
        let mut sums = (0, 0);
        for (_, less, more) in &mut all {
            sums = (sums.0 + *less, sums.1 + *more);
            (*less, *more) = sums;
        }
        Self(all)
    }

    /// Both sums at time `t`, including additions at `t`.
    fn until(&self, t: u64) -> (i128, i128) {
        let n = self.0.partition_point(|(moment, ..)| *moment <= t);
        n.checked_sub(1).map_or((0, 0), |last| (self.0[last].1, self.0[last].2))
    }
}
