//! When a rule is active: one window, or one that repeats, fixed or drawn from the seed.
//!
//! A window is a pure function of time: every caller gets the same activations, in any order of
//! calls. Random values are hashes of (seed, rule's name, number of the activation), evenly
//! distributed over their range. So that any time is found quickly, distances repeat after 1,024
//! activations; the lengths of activations never do.

use crate::rules::actions::process_action::ProcessAction;
use crate::time::Nanos;
use raftq_common::number::to_u64;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// After this many activations the same distances are used again.
const ROUND: u64 = 1_024;

/// Nanoseconds of a millisecond.
const MILLI: u64 = 1_000_000;

/// The shortest `for` and `every`: the verdict loop runs before everything else, and shorter times
/// would keep it from processing packets.
pub(crate) const TIME_MIN: Nanos = Nanos::from_millis(1);

/// A period of time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Phase {
    /// Its name, unique in the table.
    pub name: String,
    /// When it begins.
    pub start: Nanos,
    /// When it ends, exclusive.
    pub end: Nanos,
}

/// When a rule is active, counted from the moment the first table came into force.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Window {
    /// Start of the first activation; for a range, the value that was drawn.
    pub at: Nanos,
    /// Length of each activation, the shortest if it is random; `None`: until the end.
    pub lasts: Option<Nanos>,
    /// Time between the starts of two activations, the shortest if it is random; never less than
    /// the length of an activation.
    pub every: Option<Nanos>,
    /// Number of activations; `None`: one without `every`, unlimited with it.
    pub times: Option<u32>,
    /// The random parts, drawn for each activation.
    pub draws: Option<Draws>,
    /// From then on no activation starts, and the last one ends; [`Nanos::MAX`] for "never".
    pub until: Nanos,
}

/// The random parts, drawn for each activation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Draws {
    /// The key of the draws, from the seed and the rule's name.
    pub key: u64,
    /// The most that is added to `lasts`.
    pub lasts: Nanos,
    /// The most that is added to `every`.
    pub every: Nanos,
    /// Whether each activation lasts until the next one begins.
    pub whole: bool,
}

/// One activation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Activation {
    /// Its number, from 0.
    pub number: u64,
    /// When it starts.
    pub start: Nanos,
    /// When it ends, exclusive; [`Nanos::MAX`] for "never".
    pub end: Nanos,
}

/// What a draw is for; part of the hash.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub(crate) enum Part {
    At = 0,
    Lasts = 1,
    Every = 2,
}

/// The `number`-th random time of its kind, evenly from 0 to `most`, both included. In whole
/// milliseconds if `most` is, so that it is easy to read.
pub(crate) fn drawn(key: u64, part: Part, number: u64, most: Nanos) -> Nanos {
    if most == Nanos::ZERO {
        return Nanos::ZERO;
    }
    let mut bytes = [0; 9];
    bytes[..8].copy_from_slice(&number.to_le_bytes());
    bytes[8] = part as u8;
    let unit = if most.0.is_multiple_of(MILLI) { MILLI } else { 1 };
    let values = u128::from(most.0 / unit) + 1;
    let bits = u128::from(xxh3_64_with_seed(&bytes, key));
    Nanos(((bits * values) >> 64) as u64 * unit)
}

/// The key of all draws of a rule's times.
pub(crate) fn key(name: &str, seed: u64) -> u64 {
    xxh3_64_with_seed(name.as_bytes(), seed)
}

impl Window {
    /// Always active.
    pub const ALWAYS: Self = Self {
        at: Nanos::ZERO,
        lasts: None,
        every: None,
        times: None,
        draws: None,
        until: Nanos::MAX,
    };

    /// Never active.
    pub const NEVER: Self = Self { at: Nanos(u64::MAX / 2), lasts: Some(Nanos(1)), ..Self::ALWAYS };

    /// The value of `at` for a rule that becomes active only by a switch.
    pub const SWITCH: Nanos = Nanos(u64::MAX - 1);

    /// Whether it becomes active only when it is switched on by name.
    #[must_use]
    pub fn by_switch(&self) -> bool {
        self.at == Self::SWITCH
    }

    /// The activation that covers time `t`, or else the next one after it: `(start, end)`. `None`
    /// if no activation is left, or if their length is 0. `end` is exclusive, [`Nanos::MAX`] for
    /// "never".
    #[must_use]
    pub fn activation(&self, t: Nanos) -> Option<(Nanos, Nanos)> {
        self.covering(t).map(|it| (it.start, it.end))
    }

    /// The same, with its number.
    #[must_use]
    pub fn covering(&self, t: Nanos) -> Option<Activation> {
        let last = self.last_number().filter(|_| !self.by_switch())?;
        // The last one that started by `t`, or the next one if that is over.
        let number = self.number(t).min(last);
        [Some(number), number.checked_add(1)].into_iter().flatten().find_map(|number| {
            // A start beyond the end of the clock does not count.
            let start = self.start(number).filter(|_| number <= last)?;
            let end = self.end_of(number, start);
            (t < end && start < end).then_some(Activation { number, start, end })
        })
    }

    /// When an activation that started at `start` ends, even if it started later than planned.
    #[must_use]
    pub fn end_of(&self, number: u64, start: Nanos) -> Nanos {
        self.length(number).map_or(Nanos::MAX, |lasts| start + lasts).min(self.until)
    }

    /// Whether each activation ends by itself.
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        self.lasts.is_some() || self.until < Nanos::MAX
    }

    /// The random part of the length of the `number`-th activation.
    #[must_use]
    pub fn longer(&self, number: u64) -> Nanos {
        self.draws.map_or(Nanos::ZERO, |it| drawn(it.key, Part::Lasts, number, it.lasts))
    }

    /// When the last activation of a fault ends. A fault that is over at once ends at its start.
    /// [`Nanos::MAX`] if it waits to be switched on.
    #[must_use]
    pub fn end_of_fault(&self, action: ProcessAction) -> Nanos {
        let at_once = action.undone_by().is_none() && self.lasts.is_none() && !self.by_switch();
        if at_once { self.at } else { self.end() }
    }

    /// When the last activation ends; [`Nanos::MAX`] for "never".
    #[must_use]
    pub fn end(&self) -> Nanos {
        if self.by_switch() {
            return Nanos::MAX;
        }
        let by_until = match self.until {
            Nanos::MAX => u64::MAX,
            until => self.number(Nanos(until.0.saturating_sub(1))),
        };
        let last = match (self.every, self.times) {
            (None, _) => 0,
            (Some(_), None) => by_until,
            (Some(_), Some(times)) => u64::from(times.saturating_sub(1)).min(by_until),
        };
        if last == u64::MAX {
            return Nanos::MAX;
        }
        self.start(last).map_or(Nanos::MAX, |start| self.end_of(last, start))
    }

    /// The number of the last activation; `None` if there is no activation.
    fn last_number(&self) -> Option<u64> {
        match (self.every, self.times) {
            (None, _) => Some(0),
            (Some(_), None) => Some(u64::MAX),
            (Some(_), Some(times)) => u64::from(times).checked_sub(1),
        }
    }

    /// The shortest distance between two starts, and the draws that add to it.
    fn period(&self) -> (u64, Option<Draws>) {
        let least = self.every.unwrap_or(Nanos::MAX).0.max(1);
        (least, self.draws.filter(|it| self.every.is_some() && it.every > Nanos::ZERO))
    }

    /// The time from the start of an activation to that of the next one.
    fn distance(least: u64, draws: &Draws, number: u64) -> u128 {
        let more = drawn(draws.key, Part::Every, number % ROUND, draws.every);
        u128::from(least) + u128::from(more.0)
    }

    fn length(&self, number: u64) -> Option<Nanos> {
        let lasts = self.lasts?;
        match (self.draws, self.period()) {
            (Some(Draws { whole: true, .. }), (least, Some(draws))) => {
                let distance = Self::distance(least, &draws, number);
                Some(Nanos(u64::try_from(distance).unwrap_or(u64::MAX)))
            }
            _ => Some(lasts + self.longer(number)),
        }
    }

    /// The last activation that has started by `t`, if their number were unlimited; else the first.
    fn number(&self, t: Nanos) -> u64 {
        let since = t.saturating_sub(self.at).0;
        let (least, Some(draws)) = self.period() else { return since / self.period().0 };
        let since = u128::from(since);
        let mut sum = 0;
        for number in 0..ROUND {
            sum += Self::distance(least, &draws, number);
            if sum > since {
                return number;
            }
        }
        let (rounds, rest) = (since / sum, since % sum);
        let mut sum = 0;
        let in_round = (0..ROUND).find(|&number| {
            sum += Self::distance(least, &draws, number);
            sum > rest
        });
        // `rest` is shorter than a round of distances, so there always is one.
        to_u64(rounds).saturating_mul(ROUND).saturating_add(in_round.unwrap_or(ROUND - 1))
    }

    /// When an activation starts; `None` beyond the end of the clock.
    fn start(&self, number: u64) -> Option<Nanos> {
        let behind = match self.period() {
            (least, None) => least.checked_mul(number)?,
            (least, Some(draws)) => {
                let sum = |of: u64| (0..of).map(|n| Self::distance(least, &draws, n)).sum::<u128>();
                let rounds = u128::from(number / ROUND);
                let whole = if rounds == 0 { 0 } else { rounds.checked_mul(sum(ROUND))? };
                u64::try_from(whole.checked_add(sum(number % ROUND))?).ok()?
            }
        };
        Some(Nanos(behind.checked_add(self.at.0)?))
    }
}
