//! The Raft protocol that a rule file names.

use crate::membership::Quorums;
use crate::rules::file::{At, Cluster};
use crate::rules::table::Table;
use crate::wire::message::PREFIX_MAX;
use crate::wire::{Protocol, protocols};
use crate::yaml::diagnostic::{Diagnostic, Sink, Span, quote};

/// The protocol in the file's `cluster`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DeclaredProtocol {
    pub(crate) protocol: Option<Protocol>,
    /// Whether there is no protocol, as opposed to one that was refused.
    pub(crate) has_no_protocol: bool,
    /// Whether the nodes are asked who leads.
    pub(crate) can_ask: bool,
}

/// The protocol of a cluster, and the group whose leader is meant by `leader`.
pub(crate) fn spoken(
    cluster: Option<&Cluster>,
    can_ask: bool,
    sink: &mut Sink,
) -> (DeclaredProtocol, Option<String>) {
    let Some(cluster) = cluster else { return (DeclaredProtocol::default(), None) };
    let protocol = cluster.protocol.map(|at| at.value);
    let spoken = DeclaredProtocol { protocol, has_no_protocol: cluster.has_no_protocol, can_ask };
    let group = cluster.group.as_ref();
    if let Some(wrong) = group.and_then(|group| wrong_group(group, spoken)) {
        sink.push(wrong.field("cluster.group"));
    }
    (spoken, group.map(|group| group.value.clone()))
}

impl DeclaredProtocol {
    /// The same for what the nodes also report when they are asked.
    pub(crate) fn needs_roles(self, what: &str, span: Span) -> Option<Diagnostic> {
        self.needs(what, span).filter(|_| !self.can_ask)
    }

    /// Returns an error if something needs the cluster's messages, and no protocol is given.
    pub(crate) fn needs(self, what: &str, span: Span) -> Option<Diagnostic> {
        let words = protocols::names(|_| true);
        let wrong = format!("{what} needs a protocol, and the cluster has none");
        let help = format!("add `protocol:` to `cluster`: one of {words}, or a description");
        self.has_no_protocol.then(|| Diagnostic::error(wrong).at(span).help(help))
    }
}

/// Warns of declared quorums that these voters cannot form, or that need not share a voter. It is
/// no error, because a file need not list all members.
pub(crate) fn warn_of_quorums(table: &Table, cluster: &Cluster, sink: &mut Sink) {
    let membership = table.membership();
    let Some((quorums, protocol)) = membership.quorums.zip(cluster.protocol) else { return };
    let (Quorums { elect, commit }, voters) = (quorums, membership.size());
    let (what, help) = if elect.max(commit) > voters {
        ("are impossible", "no quorum may exceed the voters: correct it, or list all members")
    } else if !quorums.intersect(voters) && !protocol.value.quirks.named_groups {
        ("do not intersect", "`elect` plus `commit`, and twice `elect`, have to exceed the voters")
    } else {
        return;
    };
    let message =
        format!("quorums of {elect} to elect and {commit} to commit {what} among {voters} voters");
    let warning = Diagnostic::warning(message).at(protocol.span);
    sink.push(warning.field("cluster.protocol.quorums").help(help));
}

pub(crate) fn wrong_group(group: &At<String>, spoken: DeclaredProtocol) -> Option<Diagnostic> {
    if let Some(wrong) = spoken.needs("a group", group.span) {
        return Some(wrong);
    }
    if group.value.strip_suffix('*').is_some_and(|start| start.len() > PREFIX_MAX) {
        let message =
            format!("only the first {PREFIX_MAX} bytes of a group's name can be compared");
        let help = format!("end it with `*` after at most {PREFIX_MAX} bytes");
        return Some(Diagnostic::error(message).at(group.span).help(help));
    }
    let protocol = spoken.protocol.filter(|protocol| !protocol.quirks.named_groups)?;
    let message = format!("{} has one Raft group, without a name", quote(protocol.name));
    let named = protocols::names(|it| it.quirks.named_groups);
    let help = format!("leave `group` out: it is for {named}, and descriptions with a `group`");
    Some(Diagnostic::error(message).at(group.span).help(help))
}
