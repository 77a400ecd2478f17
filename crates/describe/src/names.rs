//! What the name of a call, a type or a key says about the kind of its messages.

use raftq_core::wire::Kind;

/// Lower case letters and digits.
pub(super) fn plain(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

/// Whether a path contains one of these words.
pub(super) fn has(path: &str, words: &[&str]) -> bool {
    let path = plain(path);
    words.iter().any(|word| path.contains(word))
}

pub(super) fn last_step(path: &str) -> String {
    plain(path.rsplit('.').next().unwrap_or(path))
}

pub(super) fn kind_of(name: &str, is_response: bool) -> Kind {
    // The name of a service says nothing about its methods.
    let mut parts = name.rsplit(['/', '.']).filter(|part| part.contains(char::is_alphabetic));
    let name = plain(parts.next().unwrap_or(name));
    let has = |words: &[&str]| words.iter().any(|word| name.contains(word));
    let request = match () {
        () if has(&["client", "putappend", "forward", "voter"])
            && !has(&["voterequest", "voteres", "voterep", "voterpc", "votereq"]) =>
        {
            Kind::Other
        }
        () if has(&["prevote"]) => Kind::PreVoteRequest,
        () if has(&["vote", "campaign"]) => Kind::VoteRequest,
        () if has(&["append", "replicate", "logre"]) => Kind::Append,
        () if has(&["heartbeat"]) => Kind::Heartbeat,
        () if has(&["snapshot"]) => Kind::Snapshot,
        () if has(&["timeoutnow", "becomeleader"]) => Kind::TimeoutNow,
        () => Kind::Other,
    };
    let responds = is_response
        || has(&["reply", "resp", "result", "answer", "ack", "grant", "deny", "denied", "reject"])
        || name.ends_with("res");
    if responds { request.response().unwrap_or(Kind::Other) } else { request }
}

/// Whether it is the name of a message of Raft.
pub(super) fn is_named(name: &str) -> bool {
    kind_of(name, false) != Kind::Other
}
