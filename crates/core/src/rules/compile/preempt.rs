//! Finds rules that can never match, because an earlier rule always takes their packets.
//!
//! Each earlier rule is examined by itself, not several together. Of the rules that end the
//! processing of a packet, only the first [`ENDING_MAX`] are compared with later ones, so that
//! thousands of rules do not take quadratic time. It is a warning, not a proof.

use super::compiled::Compiled;
use crate::rules::table::{Filter, Rule, Window};
use crate::yaml::diagnostic::{Diagnostic, Sink, quote};

/// Limit of rules that end the processing of a packet and are compared with all later ones.
const ENDING_MAX: usize = 128;

/// Warns of each rule that can never match.
pub(crate) fn warn(rules: &[Compiled<'_>], sink: &mut Sink) {
    let mut ending: Vec<&Compiled<'_>> = Vec::new();
    for later in rules {
        let former = ending.iter().find(|former| preempts(former, later));
        if let Some(former) = former {
            let message = format!(
                "it never matches: {} takes every packet before it",
                quote(&former.rule.name)
            );
            let span = |c: &Compiled<'_>| c.entry.name.as_ref().map_or(c.entry.span, |n| n.span);
            sink.push(
                Diagnostic::warning(message)
                    .at(span(later))
                    .first(span(former))
                    .rule(later.rule.name.as_str())
                    .help("rules are tried in the order of the file: put the narrower one first"),
            );
        } else if ending.len() < ENDING_MAX && later.rule.ends() {
            ending.push(later);
        }
    }
}

fn preempts(former: &Compiled<'_>, later: &Compiled<'_>) -> bool {
    // A rule whose times or links are not known in advance may leave packets to others.
    let timed = former.rule.on.is_none() && !former.rule.window.by_switch();
    let sure = timed && former.rule.sides.is_none();
    sure && is_weaker(&former.rule, &later.rule)
        && covers(&former.rule.window, &later.rule.window)
        && former.reach.covers(&later.reach)
}

/// Whether the earlier rule's filter matches everything that the later one's does.
fn is_weaker(former: &Rule, later: &Rule) -> bool {
    let (f, l): (&Filter, &Filter) = (&former.filter, &later.filter);
    // The age of a flow counts from the rule's own activation, so it can be compared only between
    // rules that become active together.
    let same_age = f.flow == l.flow && former.window == later.window;
    f.chance.is_none()
        && f.message.is_none()
        && f.first.is_none()
        && (f.narrow.is_nothing() || f.narrow == l.narrow)
        && f.every_nth.is_none()
        && (f.proto.is_none() || f.proto == l.proto)
        && (f.port.is_none() || f.port == l.port)
        && (f.flow.is_none() || same_age)
}

/// Whether the earlier rule is active whenever the later one is.
fn covers(former: &Window, later: &Window) -> bool {
    if former == later {
        return true;
    }
    let end = later.end();
    let open = former.activation(later.at);
    open.is_some_and(|(start, until)| start <= later.at && end <= until)
}
