//! Describes what happened to a packet: one word for programs, and a few for people.

use raftq_common::time::Nanos;
use raftq_core::engine::{Extras, Keep, Verdict};

/// What happened to a packet, and why, if its rule does not explain it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It got this verdict from the engine.
    Judged(Verdict),
    /// It was to be held, but the limit of held packets was reached.
    Overflowed,
    /// A node at one of its ends is silent.
    Silent,
    /// This direction of its connection was stalled before.
    Stalled(Verdict),
    /// Its sender is unknown.
    Unattributed {
        /// Whether such packets are dropped.
        drop: bool,
    },
    /// It could not be read; such packets pass.
    Unreadable,
    /// It is no IP packet. raftq never sees such packets.
    Other,
}

impl Fate {
    /// One word for what happened, whatever the reason.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Judged(verdict) | Self::Stalled(verdict) => word(verdict),
            Self::Overflowed | Self::Silent => "dropped",
            Self::Unattributed { drop } => word(if drop { Verdict::Drop } else { Verdict::Accept }),
            Self::Unreadable | Self::Other => "accepted",
        }
    }

    /// Whether the remark continues its word without a comma, as in "held until".
    pub(crate) fn takes_remark_as_object(self) -> bool {
        let (Self::Judged(verdict) | Self::Stalled(verdict)) = self else { return false };
        matches!(verdict, Verdict::Hold(_) | Verdict::Reject(_))
    }

    /// When it is due, if it is held for a time.
    #[must_use]
    pub fn due(self) -> Option<Nanos> {
        match self {
            Self::Judged(Verdict::Hold(keep)) => Some(keep.due).filter(|due| *due < Nanos::MAX),
            _ => None,
        }
    }

    /// The details that follow the word, for people. `now` is the time of the packet. Times count
    /// from `zero`.
    #[must_use]
    pub fn remark(self, now: Nanos, zero: Nanos) -> String {
        match self {
            Self::Judged(Verdict::Hold(Keep { due, trim, .. })) => {
                let trimmed = if trim { ", its data dropped" } else { "" };
                if due == Nanos::MAX {
                    return format!("until a rule releases it{trimmed}");
                }
                let delay = due.saturating_sub(now);
                let millis = format!("{}.{:03}", delay.0 / 1_000_000, delay.0 / 1_000 % 1_000);
                format!("for {millis} ms, due {}{trimmed}", seconds(due.saturating_sub(zero)))
            }
            Self::Judged(Verdict::Reset { seq }) => format!("at {seq}"),
            Self::Judged(Verdict::Reject(with)) => format!("with {}", with.word()),
            Self::Judged(_) => String::new(),
            Self::Overflowed => "the limit of held packets is reached".into(),
            Self::Silent => "a node is silent".into(),
            Self::Stalled(_) => "behind a stall".into(),
            Self::Unattributed { .. } => "its sender is unknown".into(),
            Self::Unreadable => "it is unreadable".into(),
            Self::Other => "no IP".into(),
        }
    }
}

fn word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Accept => "accepted",
        Verdict::Drop => "dropped",
        Verdict::Trim => "trimmed",
        Verdict::Reset { .. } => "reset",
        Verdict::Hold(_) => "held",
        Verdict::Reject(_) => "rejected",
        Verdict::Ask { .. } => "asked for",
    }
}

/// What else happens to a packet, a few words each.
#[must_use]
pub fn extras(extras: &Extras) -> Vec<String> {
    let mut words = Vec::new();
    words.extend(extras.mark.map(|mark| format!("marked {:#x}/{:#x}", mark.value, mark.mask)));
    words.extend(extras.damage.map(|damage| {
        let sum = if damage.fixes_checksum { "right" } else { "wrong" };
        if damage.one_bit {
            let bit = damage.bits % (u64::from(damage.to - damage.from) * 8);
            return format!("bit {bit} of its payload changed, checksum {sum}");
        }
        format!("bytes {}..{} of its payload changed, checksum {sum}", damage.from, damage.to)
    }));
    words.extend(extras.copies.map(|copies| {
        let plural = if copies.count == 1 { "copy" } else { "copies" };
        let after = copies.after.0 / 1_000;
        format!("{} {plural}, {}.{:03} ms later", copies.count, after / 1_000, after % 1_000)
    }));
    words
}

/// A time in seconds with six decimals, truncated, without floating point.
#[must_use]
pub fn seconds(time: Nanos) -> String {
    format!("{}.{:06}", time.0 / 1_000_000_000, time.0 / 1_000 % 1_000_000)
}
