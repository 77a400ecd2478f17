//! Checks the conditions of `where` against each other, and compiles them.

use super::messages;
use super::protocol::DeclaredProtocol;
use crate::packet::Proto;
use crate::rules::actions::Written;
use crate::rules::conditions::Where;
use crate::rules::conditions::packet::{ContainsFields, PacketConditions};
use crate::rules::file::{At, RuleEntry};
use crate::rules::model::pattern::Pattern;
use crate::rules::table::{Action, Bounds, Filter};
use crate::rules::values::shared_data::Collected;
use crate::yaml::diagnostic::{Diagnostic, Span};

/// The largest packet on a loopback interface, in bytes with headers.
const SIZE_MAX: u64 = 65_535 + 40;

pub(crate) fn filter(
    entry: &RuleEntry,
    spoken: DeclaredProtocol,
    collected: &mut Collected<'_>,
    push: &mut impl FnMut(Diagnostic),
) -> Filter {
    let tcp = messages::only_tcp(entry, push).then_some(Proto::Tcp);
    let Some(written) = &entry.r#where else { return Filter { proto: tcp, ..Filter::default() } };
    messages::counts(written, push);
    let tcp = tcp.or_else(|| of_tcp(written, push));
    Filter {
        proto: written.proto.map(|proto| proto.value).or(tcp),
        narrow: narrow(entry, written, collected, push),
        message: messages::filter(written, spoken, push),
        every_nth: written.every_nth.map(|nth| nth.value),
        first: written.first.map(|first| first.value),
        port: written.port.map(|port| port.value),
        flow: written.flow.map(|flow| flow.value),
        // A chance of 100% is no condition. Without it, the queue need not split packets.
        chance: written.chance.map(|chance| chance.value.0).filter(|share| *share < 1 << 32),
    }
}

/// Conditions that only TCP packets can meet.
fn of_tcp(written: &Where, push: &mut impl FnMut(Diagnostic)) -> Option<Proto> {
    let flags = written.flags.as_ref().map(|at| (at.span, "flags"));
    let (span, key) = flags.or(written.offset.as_ref().map(|at| (at.span, "offset")))?;
    if let Some(proto) = written.proto.filter(|proto| proto.value == Proto::Udp) {
        let wrong = Diagnostic::error(format!("UDP has no {key}: the rule can never match"));
        let help = "leave `proto` out, or the condition";
        push(wrong.at(span).first(proto.span).field(format!("where.{key}")).help(help));
    }
    Some(Proto::Tcp)
}

fn narrow(
    entry: &RuleEntry,
    written: &Where,
    collected: &mut Collected<'_>,
    push: &mut impl FnMut(Diagnostic),
) -> PacketConditions {
    let mut never = |bounds: Bounds, span: Span, most: u64, key: &str| {
        if bounds.least > most {
            let wrong = format!("no packet has more than {most} bytes: the rule can never match");
            push(
                Diagnostic::error(wrong)
                    .at(span)
                    .field(format!("where.{key}"))
                    .help("a GSO packet counts as a whole; its segments are smaller"),
            );
        }
    };
    for (bounds, key) in [(written.size, "size"), (written.payload, "payload")] {
        if let Some(at) = bounds {
            never(at.value, at.span, SIZE_MAX, key);
        }
    }
    too_little(entry, written, push);
    PacketConditions {
        dialled: written.dialled_by.map(|at| at.value),
        size: written.size.map(|at| at.value),
        payload: written.payload.map(|at| at.value),
        offset: written.offset.map(|at| at.value),
        flags: written.flags.map(|at| at.value),
        dscp: written.dscp.map(|at| at.value),
        ecn: written.ecn.map(|at| at.value),
        pattern: written.contains.as_ref().and_then(|at| {
            let ContainsFields { bytes, at: from } = &at.value;
            let pattern = Pattern { bytes: bytes.value.clone(), at: from.map(|from| from.value) };
            collected.pattern(At { value: pattern, span: at.span }, push)
        }),
    }
}

/// Reports payload sizes that are too small for the bytes that the rule searches or changes.
fn too_little(entry: &RuleEntry, written: &Where, push: &mut impl FnMut(Diagnostic)) {
    let Some(payload) = written.payload else { return };
    let contains = written.contains.as_ref().map(|at| {
        let fields = &at.value;
        let from = fields.at.map_or(0, |at| u64::from(at.value));
        (at.span, "where.contains", from + fields.bytes.value.len() as u64)
    });
    let corrupts = entry.r#do.iter().filter_map(|step| match &step.value {
        Written::Done(Action::Corrupt(corrupt)) => {
            Some((step.span, "do.corrupt", corrupt.least_payload()))
        }
        _ => None,
    });
    for (span, field, least) in contains.into_iter().chain(corrupts) {
        if payload.value.most < least {
            let wrong = format!(
                "this matches only payloads of at least {least} bytes, so it can never match"
            );
            let help = "allow longer payloads, or match a shorter part";
            push(Diagnostic::error(wrong).at(span).first(payload.span).field(field).help(help));
        }
    }
}
