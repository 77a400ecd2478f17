//! Checks what rules require of Raft: messages in `where`, and the events of `on`.

use super::processes;
use super::protocol::{DeclaredProtocol, wrong_group};
use crate::packet::Proto;
use crate::rules::actions::{DropFields, Written};
use crate::rules::conditions::Where;
use crate::rules::file::{At, RuleEntry, Times};
use crate::rules::model::raft_conditions::Event;
use crate::rules::table::window::TIME_MIN;
use crate::rules::table::{MessageFilter, On};
use crate::rules::values::scalar::show;
use crate::time::Nanos;
use crate::wire::{Groups, Kind};
use crate::yaml::diagnostic::Diagnostic;

/// The conditions of `where` on messages; `None` if there are none.
pub(crate) fn filter(
    written: &Where,
    spoken: DeclaredProtocol,
    push: &mut impl FnMut(Diagnostic),
) -> Option<MessageFilter> {
    let kinds = written.message.as_deref();
    let spans = [
        kinds.and_then(|kinds| kinds.first()).map(|kind| kind.span),
        written.term.map(|at| at.span),
        written.entries.map(|at| at.span),
        written.from_role.map(|at| at.span),
        written.granted.map(|at| at.span),
        written.for_read.map(|at| at.span),
        written.group.as_ref().map(|at| at.span),
    ];
    let keys = ["message", "term", "entries", "from_role", "granted", "for_read", "group"];
    let (span, key) = spans.into_iter().zip(keys).find_map(|(span, key)| Some((span?, key)))?;
    if let Some(wrong) = spoken.needs(&format!("`{key}`"), span) {
        push(wrong.field(format!("where.{key}")));
    }
    let quirks = spoken.protocol.map_or_default(|it| it.quirks);
    if quirks.has_program {
        let wrong = Diagnostic::error("a decoder program reads a message after it has passed");
        let help = "use roles and events, or conditions on packets such as `payload`";
        push(wrong.at(span).field(format!("where.{key}")).help(help));
    }
    if let Some(proto) = written.proto.filter(|it| it.value == Proto::Udp && !quirks.has_datagrams)
    {
        let wrong =
            Diagnostic::error("Raft messages are sent over TCP: over UDP this never matches");
        push(wrong.at(proto.span).first(span).field("where.proto").help("leave `proto` out"));
    }
    let kinds = kinds.map_or(MessageFilter::ANY.kinds, |kinds| {
        kinds.iter().fold(0, |bits, kind| bits | 1 << kind.value as u8)
    });
    let filter = MessageFilter {
        kinds,
        term: written.term.map(|at| at.value),
        entries: written.entries.map(|at| at.value),
        from_role: written.from_role.map(|at| at.value),
        granted: written.granted.map(|at| at.value),
        for_read: written.for_read.map(|at| at.value),
        group: written.group.as_ref().map(|at| Groups::of(&at.value)),
    };
    let none = |kinds: &[Kind]| !kinds.iter().any(|kind| filter.has(*kind));
    let granting = [
        Kind::VoteResponse,
        Kind::PreVoteResponse,
        Kind::AppendResponse,
        Kind::HeartbeatResponse,
        Kind::SnapshotResponse,
        Kind::Other,
    ];
    if let Some(granted) = written.granted.filter(|_| none(&granting)) {
        let wrong = Diagnostic::error("these messages neither grant nor refuse a vote");
        let help = "`granted` is for responses, such as message: vote_answer";
        push(wrong.at(granted.span).first(span).field("where.granted").help(help));
    }
    let some = written.entries.filter(|entries| entries.value.least > 0);
    if let Some(entries) = some.filter(|_| none(&[Kind::Append, Kind::Other])) {
        let wrong = Diagnostic::error("these messages never have entries");
        let help = "use message: append_entries";
        push(wrong.at(entries.span).first(span).field("where.entries").help(help));
    }
    let at_term = |wrong: &str| written.term.map(|at| Diagnostic::error(wrong).at(at.span));
    if let Some(wrong) = senseless_term(&filter, spoken).and_then(at_term) {
        let help = "leave `term` out, or name other messages";
        push(wrong.first(span).field("where.term").help(help));
    }
    let group = written.group.as_ref().filter(|_| !spoken.has_no_protocol);
    if let Some(wrong) = group.and_then(|group| wrong_group(group, spoken)) {
        push(wrong.field("where.group"));
    }
    Some(filter)
}

/// Why no message that the filter matches can have a term within its bounds.
fn senseless_term(filter: &MessageFilter, spoken: DeclaredProtocol) -> Option<&'static str> {
    let bounds = filter.term?;
    let only = |kinds: &[Kind]| filter.kinds().all(|kind| kinds.contains(&kind));
    let quirks = spoken.protocol.map(|protocol| protocol.quirks);
    if quirks.is_some_and(|it| it.timeout_now_has_no_term) && only(&[Kind::TimeoutNow]) {
        return Some("`timeout_now` has no term in this protocol: the rule can never match");
    }
    let never_answers_0 = quirks.is_some_and(|it| !it.response_may_have_term_0);
    let asks = [
        Kind::VoteRequest,
        Kind::PreVoteRequest,
        Kind::Append,
        Kind::Heartbeat,
        Kind::Snapshot,
        Kind::TimeoutNow,
    ];
    let is_0 = bounds.most == 0 && (never_answers_0 || only(&asks));
    is_0.then_some("terms begin with 1: the rule can never match")
}

/// Reports counts that match nothing or everything.
pub(crate) fn counts(written: &Where, push: &mut impl FnMut(Diagnostic)) {
    if let Some(first) = written.first.filter(|first| first.value == 0) {
        let wrong = Diagnostic::error("`first: 0` matches nothing");
        push(wrong.at(first.span).field("where.first").help("write at least 1"));
    }
    if let Some(nth) = written.every_nth.filter(|nth| nth.value < 2) {
        let wrong = match nth.value {
            0 => Diagnostic::error("`every_nth: 0` matches nothing"),
            _ => Diagnostic::error("`every_nth: 1` matches every packet"),
        };
        push(wrong.at(nth.span).field("where.every_nth").help("write at least 2, or leave it out"));
    }
}

/// The event that activates a rule; `None` if it is activated by time.
pub(crate) fn on(
    entry: &RuleEntry,
    spoken: DeclaredProtocol,
    push: &mut impl FnMut(Diagnostic),
) -> Option<On> {
    let Some(on) = entry.on else {
        if let Some(after) = entry.after {
            let wrong = Diagnostic::error("`after` needs `on`: it counts from an event");
            let help = "name the event, such as on: leader_elected; times from the start are `at`";
            push(wrong.at(after.span).field("after").help(help));
        }
        let without_end = entry.times.filter(|times| times.value == Times::Unlimited);
        if let Some(times) = without_end.filter(|_| entry.every.is_none()) {
            let wrong = Diagnostic::error("`times` needs `every` or `on`");
            let help = "write how often it starts, such as every: 30s";
            push(wrong.at(times.span).field("times").help(help));
        }
        return None;
    };
    let wrong = match on.value {
        Event::LeaderElected | Event::TermChange => spoken.needs_roles("an event", on.span),
        event => spoken.needs("an event", on.span).filter(|_| !event.is_of_harness()),
    };
    if let Some(wrong) = wrong {
        push(wrong.field("on"));
    }
    for (time, field) in [(entry.at, "at"), (entry.every, "every")] {
        let Some(time) = time else { continue };
        let message = format!("`{field}` cannot be combined with `on`");
        let help = match field {
            "at" => "for a time after the event use `after`",
            _ => "the rule starts with each such event, and `times` limits how often",
        };
        push(Diagnostic::error(message).at(time.span).first(on.span).field(field).help(help));
    }
    let short = |after: &At<Nanos>| after.value > Nanos::ZERO && after.value < TIME_MIN;
    if let Some(after) = entry.after.filter(short) {
        let message = format!("{} is shorter than 1ms", show(after.value));
        let help = "write 0s to start with the very packet of the event, or at least 1ms";
        push(Diagnostic::error(message).at(after.span).field("after").help(help));
    }
    let links = entry.from.is_some() || entry.to.is_some() || entry.between.is_some();
    let is_fault = processes::is_meant(entry);
    Some(On {
        event: on.value,
        after: entry.after.map_or(Nanos::ZERO, |after| after.value),
        lasts: entry.r#for.map(|lasts| lasts.value.low).filter(|_| !is_fault),
        times: match entry.times.map(|times| times.value) {
            None => Some(1),
            Some(Times::Number(n)) => Some(n),
            Some(Times::Unlimited) => None,
        },
        fires: is_fault && !links && entry.r#where.is_none(),
    })
}

/// Whether an action works only with TCP. Reports such actions in rules for UDP.
pub(crate) fn only_tcp(entry: &RuleEntry, push: &mut impl FnMut(Diagnostic)) -> bool {
    let of_tcp = |step: &&At<Written>| match &step.value {
        Written::Done(action) => action.properties().only_tcp,
        Written::Hold(fields) => fields.is_late,
        _ => false,
    };
    let heals =
        |step: &&At<Written>| matches!(step.value, Written::Drop(DropFields { heal: Some(_), .. }));
    let proto = entry.r#where.as_ref().and_then(|written| written.proto);
    let udp = proto.filter(|proto| proto.value == Proto::Udp);
    if let (Some(step), Some(udp)) = (entry.r#do.iter().find(heals), udp) {
        let wrong = Diagnostic::error("UDP has no connections that could be reset at the end");
        push(wrong.at(step.span).first(udp.span).field("do").help("leave `heal` out"));
    }
    let Some(step) = entry.r#do.iter().find(of_tcp) else { return false };
    let proto = entry.r#where.as_ref().and_then(|written| written.proto);
    if let Some(proto) = proto.filter(|proto| proto.value == Proto::Udp) {
        let wrong = Diagnostic::error("UDP has no connections to reset or to stall");
        let help = "use `drop`, which loses a datagram for good";
        push(wrong.at(step.span).first(proto.span).field("do").help(help));
    }
    true
}

/// Warns that a dropped message is not lost.
pub(crate) fn warn_of_drop(entry: &RuleEntry, push: &mut impl FnMut(Diagnostic)) {
    let is_drop = |step: &&At<Written>| matches!(step.value, Written::Drop(_));
    let Some(drop) = entry.r#do.iter().find(is_drop) else { return };
    let wrong = "a dropped message is not lost: TCP sends its segment again, and it arrives late";
    let help = "use `stall` to lose it and everything behind it, or `reset` to end its connection \
                too";
    push(Diagnostic::warning(wrong).at(drop.span).field("do").help(help));
}
