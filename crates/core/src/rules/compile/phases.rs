//! Phases: named periods of time, one after the other, to which rules can belong.
//!
//! A compiled rule does not refer to its phase: its window has its own place in time, and ends with
//! the phase. The table keeps the names and times of phases only to show them.

use crate::rules::file::{PhaseEntry, RuleEntry};
use crate::rules::table::window::{Part, Phase, TIME_MIN, drawn, key};
use crate::rules::values::scalar::show;
use crate::time::Nanos;
use crate::yaml::diagnostic::{Diagnostic, Sink, nearest, quote};

/// Limit of phases in a file.
const PHASES_MAX: usize = 1_000;

/// A phase with its times, and the shortest length that its file allows.
struct Placed {
    phase: Phase,
    shortest: Nanos,
}

/// All phases of a file.
#[derive(Default)]
pub(crate) struct Phases {
    placed: Vec<Placed>,
    /// Names of phases with errors, so that they are not reported as unknown.
    broken: Vec<String>,
}

impl Phases {
    /// Determines the times of a file's phases. Random ones depend on the seed and the phase's
    /// name.
    pub(crate) fn new(entries: &[PhaseEntry], seed: u64, sink: &mut Sink) -> Self {
        let mut phases = Self::default();
        if let Some(entry) = entries.get(PHASES_MAX) {
            let message = format!("{} phases exceed the limit of {PHASES_MAX}", entries.len());
            sink.push(Diagnostic::error(message).at(entry.span).field("phases"));
        }
        for (i, entry) in entries.iter().enumerate() {
            let Some(name) = &entry.name else { continue };
            let before = sink.errors();
            let same = |former: &&PhaseEntry| {
                former.name.as_ref().is_some_and(|former| former.value == name.value)
            };
            if let Some(first) = entries[..i].iter().find(same).and_then(|it| it.name.as_ref()) {
                let message = format!("two phases have the name {}", quote(&name.value));
                let wrong = Diagnostic::error(message).at(name.span).first(first.span);
                let help = "give each phase its own name; rules refer to it";
                sink.push(wrong.field("phases").help(help));
                continue;
            }
            match phases.place(entry, &name.value, seed, sink) {
                Some(placed) if sink.errors() == before => phases.placed.push(placed),
                _ => phases.broken.push(name.value.clone()),
            }
        }
        phases
    }

    fn place(&self, entry: &PhaseEntry, name: &str, seed: u64, sink: &mut Sink) -> Option<Placed> {
        let mut wrong = |span, field: &str, message: String, help: &str| {
            sink.push(Diagnostic::error(message).at(span).field(field).help(help));
        };
        let lasts = entry.r#for?;
        if lasts.value.low < TIME_MIN {
            let message = format!("the phase {} is shorter than 1ms", quote(name));
            wrong(lasts.span, "phases.for", message, "write at least 1ms");
        }
        let former = self.placed.last();
        if let (Some(at), Some(overlap)) = (entry.at, entry.overlap) {
            let message = "`overlap` cannot be combined with `at`".to_owned();
            let help = "`at` counts from the start of the rules, `overlap` from the end of the \
                        previous phase";
            sink.push(
                Diagnostic::error(message)
                    .at(overlap.span)
                    .first(at.span)
                    .field("phases.overlap")
                    .help(help),
            );
            return None;
        }
        if let Some(overlap) = entry.overlap {
            match former {
                None if self.broken.is_empty() => {
                    let message = "there is no previous phase to overlap".to_owned();
                    wrong(overlap.span, "phases.overlap", message, "leave `overlap` out");
                }
                Some(former) if overlap.value > former.shortest => {
                    let (name, length) = (quote(&former.phase.name), show(former.shortest));
                    let message = format!(
                        "{} is longer than {name}, which may last {length}",
                        show(overlap.value)
                    );
                    let help = "overlap by less, or set the start with `at`";
                    wrong(overlap.span, "phases.overlap", message, help);
                }
                _ => {}
            }
        }
        let key = key(name, seed ^ PHASE);
        let behind = former.map_or(Nanos::ZERO, |former| former.phase.end);
        let start = match (entry.at, entry.overlap) {
            (Some(at), _) => at.value.low + drawn(key, Part::At, 0, at.value.width()),
            (None, Some(overlap)) => behind.saturating_sub(overlap.value),
            (None, None) => behind,
        };
        let length = lasts.value.low + drawn(key, Part::Lasts, 0, lasts.value.width());
        let phase = Phase { name: name.to_owned(), start, end: start + length };
        Some(Placed { phase, shortest: lasts.value.low })
    }

    /// The period in which an entry can be active: its phase, or always.
    pub(crate) fn of(
        &self,
        entry: &RuleEntry,
        push: &mut impl FnMut(Diagnostic),
    ) -> (Nanos, Nanos) {
        const ALWAYS: (Nanos, Nanos) = (Nanos::ZERO, Nanos::MAX);
        let Some(name) = &entry.r#in else { return ALWAYS };
        let Some(placed) = self.placed.iter().find(|it| it.phase.name == name.value) else {
            if !self.broken.contains(&name.value) {
                push(self.unknown(name.value.as_str()).at(name.span).field("in"));
            }
            return ALWAYS;
        };
        let behind = [
            ("at", entry.at.map(|at| (at.span, at.value.high))),
            ("after", entry.after.map(|after| (after.span, after.value))),
        ];
        for (field, time) in behind {
            let Some((span, most)) = time.filter(|(_, most)| *most >= placed.shortest) else {
                continue;
            };
            let (phase, length) = (quote(&placed.phase.name), show(placed.shortest));
            let message =
                format!("{} is after the end of {phase}, which may last only {length}", show(most));
            let help = match field {
                "at" => "in a phase `at` counts from its start: write less, or leave `in` out",
                _ => "a rule ends with its phase: write less, or leave `in` out",
            };
            push(Diagnostic::error(message).at(span).field(field).help(help));
        }
        (placed.phase.start, placed.phase.end)
    }

    fn unknown(&self, name: &str) -> Diagnostic {
        let names = || self.placed.iter().map(|it| it.phase.name.as_str());
        let wrong = Diagnostic::error(format!("unknown phase {}", quote(name)));
        match nearest(name, names()) {
            Some(near) => wrong.help(format!("did you mean {}?", quote(near))),
            None if self.placed.is_empty() => {
                wrong.help("add `phases: [{ name: NAME, for: 10s }]` at the top of the file")
            }
            None => {
                wrong.help(format!("the phases are {}", names().collect::<Vec<_>>().join(", ")))
            }
        }
    }

    /// The valid phases, in the order of the file.
    pub(crate) fn into_vec(self) -> Vec<Phase> {
        self.placed.into_iter().map(|it| it.phase).collect()
    }
}

/// Makes the draws of a phase differ from those of a rule with the same name.
const PHASE: u64 = 0x7068_6173_6500_0000;
