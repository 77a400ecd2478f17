//! Checks trees of files, path by path.
//!
//! Operations on different paths are independent, except for listings, which observe several paths
//! at the same time. So the history is processed in order of time with a *world*: for each path all
//! its possible states ([`Configurations`]), and the listings that have not taken effect yet. When
//! a listing takes effect, only those states of each path remain that match the listing.
//!
//! The time at which a listing took effect is unknown, so there may be several worlds. It is enough
//! to try the times just before an operation ends: an operation that begins only adds
//! possibilities, so a listing can always wait until then.
//!
//! If no world is left, no order explains the responses. A world is dropped if another one covers
//! it: the other has no additional pending listings, and each of its paths has at least the same
//! possibilities.

use super::budget::{BudgetExhausted, Meter};
use super::operation::Operation;
use super::path_states::{Configurations, Effect, Path};
use super::state::{Action, Listing};
use crate::number::to_u32;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

/// A possible situation at one time.
#[derive(Debug, Clone)]
struct Configuration {
    /// Listings that have begun and have not taken effect yet.
    to_come: Vec<u32>,
    paths: Vec<Rc<Configurations>>,
}

/// The role of an operation in this check.
#[derive(Debug, Clone, Copy)]
enum Role {
    /// An operation on a path.
    On { path: u32, operation: u32 },
    /// A listing.
    Lists(u32),
    /// A read without a response, which is ignored.
    Nothing,
}

/// The paths in a directory, by the names that listings show. All other names are always absent.
type Names = BTreeMap<u32, Vec<u32>>;

/// A listing. Its paths are indexes into [`Configuration::paths`].
struct Seen<'o> {
    directory: Option<u32>,
    /// Whether the directory is the root or occurs in the history.
    may_exist: bool,
    names: Option<&'o [u32]>,
    shows: Rc<Names>,
}

struct Files<'o> {
    paths: Vec<Path>,
    listings: Vec<Seen<'o>>,
    roles: Vec<Role>,
}

/// Whether an order exists.
pub(super) fn decide(
    operations: &[&Operation<'_>],
    initial: &BTreeMap<u32, u32>,
    meter: &mut Meter<'_>,
) -> Result<bool, BudgetExhausted> {
    let files = Files::new(operations, initial);
    let mut events: Vec<(u64, bool, u32)> = Vec::with_capacity(operations.len() * 2);
    for (i, operation) in operations.iter().enumerate() {
        events.push((operation.begin, false, to_u32(i)));
        events.extend(operation.end.map(|end| (end, true, to_u32(i))));
    }
    // At the same time, beginnings come before ends, because both orders are possible then.
    events.sort_unstable();
    let paths = files.paths.iter().map(|path| Rc::new(path.at_first())).collect();
    let mut worlds = vec![Configuration { to_come: Vec::new(), paths }];
    for (_, is_end, operation) in events {
        match files.roles[operation as usize] {
            Role::On { path, operation } => {
                if is_end && files.is_listed(&worlds, path) {
                    worlds = files.list(worlds, meter)?;
                }
                files.change(&mut worlds, path, is_end, operation, meter)?;
            }
            Role::Lists(listing) if is_end => {
                worlds = files.list(worlds, meter)?;
                worlds.retain(|world| !world.to_come.contains(&listing));
            }
            Role::Lists(listing) => {
                for world in &mut worlds {
                    world.to_come.push(listing);
                }
            }
            Role::Nothing => {}
        }
        if worlds.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

impl<'o> Files<'o> {
    fn new(operations: &'o [&'o Operation<'o>], initial: &BTreeMap<u32, u32>) -> Self {
        let mut by_path: BTreeMap<u32, Vec<(usize, Effect)>> =
            initial.keys().map(|path| (*path, Vec::new())).collect();
        for (i, operation) in operations.iter().enumerate() {
            if let Some((path, effect)) = Effect::of(&operation.action) {
                let counts = operation.end.is_some() || !operation.action.only_reads();
                by_path.entry(path).or_default().extend(counts.then_some((i, effect)));
            }
        }
        let mut roles = vec![Role::Nothing; operations.len()];
        let (mut paths, mut places) = (Vec::new(), HashMap::new());
        for (name, on_it) in by_path {
            let ends = on_it.iter().map(|(i, effect)| (*effect, operations[*i].end));
            let (path, numbers) = Path::new(initial.get(&name).copied(), &ends.collect::<Vec<_>>());
            for ((i, _), operation) in on_it.iter().zip(numbers) {
                roles[*i] = Role::On { path: to_u32(paths.len()), operation };
            }
            places.insert(name, to_u32(paths.len()));
            paths.push(path);
        }
        let mut by_directory: HashMap<Option<u32>, Rc<Names>> = HashMap::new();
        let mut listings = Vec::new();
        for (i, operation) in operations.iter().enumerate() {
            let (Action::List(listing), Some(_)) = (&operation.action, operation.end) else {
                continue;
            };
            let Listing { directory, names, .. } = listing;
            let shows = by_directory.entry(*directory).or_insert_with(|| {
                let mut shows = listing.by_name();
                shows.retain(|_, paths| {
                    *paths = paths.iter().filter_map(|path| places.get(path).copied()).collect();
                    !paths.is_empty()
                });
                Rc::new(shows)
            });
            let place = directory.and_then(|directory| places.get(&directory).copied());
            roles[i] = Role::Lists(to_u32(listings.len()));
            listings.push(Seen {
                directory: place,
                may_exist: directory.is_none() || place.is_some(),
                names: names.as_deref(),
                shows: Rc::clone(shows),
            });
        }
        Self { paths, listings, roles }
    }

    /// Whether a pending listing in any of these worlds observes this path.
    fn is_listed(&self, worlds: &[Configuration], path: u32) -> bool {
        let sees = |listing: &Seen<'_>| {
            listing.directory == Some(path)
                || listing.shows.values().any(|paths| paths.binary_search(&path).is_ok())
        };
        worlds.iter().flat_map(|w| &w.to_come).any(|l| sees(&self.listings[*l as usize]))
    }

    /// Processes the beginning or end of an operation on a path.
    fn change(
        &self,
        worlds: &mut Vec<Configuration>,
        path: u32,
        is_end: bool,
        operation: u32,
        meter: &mut Meter<'_>,
    ) -> Result<(), BudgetExhausted> {
        let (at, path) = (path as usize, &self.paths[path as usize]);
        // Most worlds share the possible states of most paths, so each is computed once.
        let mut known: Vec<(Rc<Configurations>, Rc<Configurations>)> = Vec::new();
        for world in worlds.iter_mut() {
            let before = &world.paths[at];
            if let Some((_, next)) = known.iter().find(|(from, _)| Rc::ptr_eq(from, before)) {
                world.paths[at] = Rc::clone(next);
                continue;
            }
            let next = Rc::new(if is_end {
                Path::end(before, operation)
            } else {
                path.begin(before, operation, meter)?
            });
            known.push((Rc::clone(before), Rc::clone(&next)));
            world.paths[at] = next;
        }
        worlds.retain(|world| !world.paths[at].is_empty());
        meter.spend(worlds.len() as u64 + 1)
    }

    /// Returns all worlds that are possible if any pending listings take effect now, in any order.
    fn list(
        &self,
        mut todo: Vec<Configuration>,
        meter: &mut Meter<'_>,
    ) -> Result<Vec<Configuration>, BudgetExhausted> {
        let mut known: Vec<Configuration> = Vec::new();
        while let Some(world) = todo.pop() {
            let (n, paths) = (known.len(), world.paths.len());
            meter.spend(1 + (n * paths) as u64)?;
            meter.remember(n, n * paths * size_of::<Rc<Configurations>>())?;
            if known.iter().any(|other| self.covers(other, &world)) {
                continue;
            }
            known.retain(|other| !self.covers(&world, other));
            for (i, listing) in world.to_come.iter().enumerate() {
                let mut next = world.clone();
                next.to_come.remove(i);
                todo.extend(self.seen(next, &self.listings[*listing as usize], meter)?);
            }
            known.push(world);
        }
        Ok(known)
    }

    fn covers(&self, one: &Configuration, other: &Configuration) -> bool {
        one.to_come.iter().all(|listing| other.to_come.contains(listing))
            && one
                .paths
                .iter()
                .zip(&other.paths)
                .zip(&self.paths)
                .all(|((one, other), path)| Rc::ptr_eq(one, other) || path.covers_all(one, other))
    }

    /// Applies a listing to a world. The result is several worlds if a name may come from one path
    /// or another.
    fn seen(
        &self,
        world: Configuration,
        listing: &Seen<'_>,
        meter: &mut Meter<'_>,
    ) -> Result<Vec<Configuration>, BudgetExhausted> {
        let Some(names) = listing.names else {
            return match listing.directory {
                Some(directory) => self.only(vec![world], directory, false, meter),
                None if listing.may_exist => Ok(Vec::new()),
                None => Ok(vec![world]),
            };
        };
        if !listing.may_exist || !names.iter().all(|name| listing.shows.contains_key(name)) {
            return Ok(Vec::new());
        }
        let mut worlds = vec![world];
        if let Some(directory) = listing.directory {
            worlds = self.only(worlds, directory, true, meter)?;
        }
        for (name, paths) in &*listing.shows {
            if names.binary_search(name).is_err() {
                for path in paths {
                    worlds = self.only(worlds, *path, false, meter)?;
                }
                continue;
            }
            for world in std::mem::take(&mut worlds) {
                if paths.iter().any(|path| !world.paths[*path as usize].may_be(false)) {
                    worlds.push(world);
                    continue;
                }
                for path in paths {
                    worlds.extend(self.only(vec![world.clone()], *path, true, meter)?);
                }
            }
        }
        Ok(worlds)
    }

    /// Keeps only the possibilities in which a path exists, or in which it does not.
    fn only(
        &self,
        mut worlds: Vec<Configuration>,
        path: u32,
        there: bool,
        meter: &mut Meter<'_>,
    ) -> Result<Vec<Configuration>, BudgetExhausted> {
        let at = path as usize;
        worlds.retain(|world| world.paths[at].may_be(there));
        for world in &mut worlds {
            if world.paths[at].may_be(!there) {
                let left = self.paths[at].seen(&world.paths[at], there, meter)?;
                if left != *world.paths[at] {
                    world.paths[at] = Rc::new(left);
                }
            }
        }
        meter.spend(1 + worlds.len() as u64)?;
        Ok(worlds)
    }
}
