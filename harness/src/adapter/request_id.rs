//! `request_id` and `request_number` for templates. Many systems respond to a request whose id they
//! have seen before with the earlier result.

use crate::clock::since_1970;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// The advice for a read that returns an earlier result.
pub(crate) const REPEATED_ID: &str = "if requests have an id, each needs its own: use \
    `{{ request_id }}` or `{{ request_number }}` in the adapter";

/// A new id in the form of a UUID, and a new number. A cluster that raftq did not start may
/// remember earlier runs, so its numbers begin at the time in microseconds, which is below 2^53.
pub(super) fn next(is_ours: bool) -> (String, u64) {
    static COUNT: AtomicU64 = AtomicU64::new(1);
    static START_NS: LazyLock<u64> = LazyLock::new(|| since_1970().0);
    let (count, start) = (COUNT.fetch_add(1, Ordering::Relaxed), *START_NS);
    let (high, middle, low) = (start >> 32, (start >> 16) & 0xffff, (start >> 4) & 0xfff);
    let id = format!("{high:08x}-{middle:04x}-4{low:03x}-8000-{count:012x}");
    (id, if is_ours { count } else { start / 1000 + count })
}

/// Whether a template is only the number, which JSON then has without quotes.
pub(super) fn is_number(template: &str) -> bool {
    let inner = template.strip_prefix("{{").and_then(|it| it.strip_suffix("}}"));
    inner.is_some_and(|it| it.trim() == "request_number")
}
