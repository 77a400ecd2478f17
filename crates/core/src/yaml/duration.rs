//! Parses durations, for all files, flags and API requests.
//!
//! All arithmetic is in whole numbers: the same text gives the same value everywhere.

use super::diagnostic::quote;
use super::validate::{InvalidValue, decimal_comma};
use raftq_common::number::to_u32;
use std::time::Duration;

const NANOS_PER_SECOND: u128 = 1_000_000_000;

/// More decimals have no effect in nanoseconds, and could overflow.
const DECIMALS_MAX: usize = 18;

/// The names of each unit of time, and its size. The first name is the one that raftq prints.
const UNITS: [(&[&str], u64); 6] = [
    (&["ns", "nsec", "nsecs", "nanosecond", "nanoseconds"], 1),
    (&["us", "µs", "μs", "usec", "usecs", "microsecond", "microseconds"], 1_000),
    (&["ms", "msec", "msecs", "millisecond", "milliseconds"], 1_000_000),
    (&["s", "sec", "secs", "second", "seconds"], 1_000_000_000),
    (&["m", "min", "mins", "minute", "minutes"], 60_000_000_000),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600_000_000_000),
];

/// The size of a unit of time. Case is ignored, but `M` is refused: minutes, or a mistyped `ms`.
fn unit_of_time(unit: &str) -> Option<u64> {
    let small = unit.to_lowercase();
    let named = UNITS.iter().find(|(names, _)| names.contains(&small.as_str()));
    named.filter(|_| unit != "M").map(|(_, size)| *size)
}

/// Reads `10s`, `1.5s`, `.5s`, `1m30s` or `20 ms`. The caller applies its own upper limit.
pub fn parse(text: &str) -> Result<Duration, InvalidValue> {
    let text = text.trim();
    if text.starts_with('-') {
        let help = format!("write {}", text.trim_start_matches('-'));
        return Err(InvalidValue::new("a duration cannot be negative", help));
    }
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    let (mut rest, mut total) = (text, 0_u128);
    loop {
        let (whole, behind) = split_digits(rest);
        let (decimals, behind) = behind.strip_prefix('.').map_or(("", behind), split_digits);
        // Only the first number may begin with its point: `5s.10s` is a mistyped range.
        if whole.is_empty() && (decimals.is_empty() || rest.len() < text.len()) {
            return Err(malformed(text));
        }
        let behind = behind.trim_start();
        let ends = |c: char| c.is_ascii_digit() || c == '.' || c.is_whitespace();
        let (unit, next) = behind.split_at(behind.find(ends).unwrap_or(behind.len()));
        if unit.is_empty() {
            if next.starts_with('.') {
                return Err(malformed(text));
            }
            let help = format!("write {text}s for seconds, or {text}ms for milliseconds");
            return Err(InvalidValue::new("this duration has no unit", help));
        }
        if unit.starts_with(',') {
            return Err(decimal_comma());
        }
        if unit.strip_suffix('-').is_some_and(|unit| unit_of_time(unit).is_some()) {
            let help = "where a range is allowed, write it with two points, such as 5s..10s";
            return Err(InvalidValue::new("a duration cannot contain `-`", help));
        }
        let size = unit_of_time(unit).ok_or_else(|| {
            let why = format!("{} is not a unit of time", quote(unit));
            InvalidValue::new(why, "units are ns, us, ms, s, m (minutes) and h")
        })?;
        total = total.saturating_add(nanoseconds(whole, decimals, size.into()));
        rest = next.trim_start();
        if rest.is_empty() {
            let fraction = to_u32(total % NANOS_PER_SECOND);
            let seconds = u64::try_from(total / NANOS_PER_SECOND);
            return seconds.map(|seconds| Duration::new(seconds, fraction)).map_err(|_| too_long());
        }
    }
}

/// The error for a text that does not have the form of a duration.
pub(crate) fn malformed(text: &str) -> InvalidValue {
    if text.contains(',') {
        return decimal_comma();
    }
    InvalidValue::new("this is not a duration", "write a number and its unit, such as 10s")
}

/// The error for a duration beyond the limit of rules, or beyond that of the type.
pub(crate) fn too_long() -> InvalidValue {
    InvalidValue::new("this duration is longer than a year", "write at most 8760h")
}

/// The digits at the start of a text, and the rest.
fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

/// `whole.decimals` times a unit, rounded down.
fn nanoseconds(whole: &str, decimals: &str, unit: u128) -> u128 {
    let append =
        |sum: u128, digit: u8| sum.saturating_mul(10).saturating_add((digit - b'0').into());
    let number = |digits: &str| digits.bytes().fold(0, append);
    let decimals = &decimals[..decimals.len().min(DECIMALS_MAX)];
    let fraction = number(decimals) * unit / 10_u128.pow(to_u32(decimals.len()));
    number(whole).saturating_mul(unit).saturating_add(fraction)
}
