//! The state of the nodes, and the requests of responses.

use super::super::file::{Header, Writer, read};
use super::super::{ClusterState, ReportedRole, Role};
use super::{events, names};
use crate::packet::NodeId;
use crate::wire::Position;

/// The cluster after a script, which follows this group.
fn after(script: &str, group: Option<&str>) -> ClusterState {
    let header = Header { group: group.map(Into::into), ..Header::new("etcd", names()) };
    let mut cluster = header.cluster();
    for event in &events(script) {
        cluster.see(event);
    }
    cluster
}

#[test]
fn a_node_has_its_role_until_it_shows_another() {
    let mut script = String::new();
    for (line, role, term, vote) in [
        ("n1>n2 beat 2", Role::Leader, 2, None),
        ("n2>n3 append 3 at 0/0", Role::Leader, 2, None),
        ("n1>n2 took 3 0", Role::Follower, 3, None),
        // It was overtaken.
        ("n1>n3 beat 2", Role::Follower, 3, None),
        ("n1>n2 prevote 4", Role::Candidate, 3, None),
        ("n1>n2 vote 4", Role::Candidate, 4, Some(1)),
        ("n1>n3 refused 4", Role::Candidate, 4, Some(1)),
        ("n1>n2 declined 4 0", Role::Candidate, 4, Some(1)),
        ("n1>n3 granted 5", Role::Follower, 5, Some(3)),
        ("end n1", Role::Down, 5, Some(3)),
        ("start n1", Role::Follower, 5, Some(3)),
    ] {
        script = format!("{script}\n{line}");
        let node = after(&script, None).nodes[1];
        assert_eq!(
            (node.role, node.term, node.vote),
            (role, Some(term), vote.map(NodeId)),
            "{line}"
        );
    }
}

#[test]
fn a_follower_has_what_it_has_confirmed_until_it_returns_in_an_earlier_term() {
    let script = "n1>n2 append 5 at 7/3 + 8/5a commit 7
                  n1>n2 append 5 at 8/5 + 9/5b commit 8
                  n2>n1 took 5 8
                  start n2";
    for (term, last, commit) in [(5, Some(Position { index: 8, term: 5 }), 7), (1, None, 0)] {
        let mut cluster = after(script, None);
        cluster.hear(2, ReportedRole::Follower, Some(term));
        let node = cluster.nodes[2];
        assert_eq!((node.term, node.last, node.commit), (Some(term), last, commit));
    }
}

#[test]
fn the_named_group_is_followed_or_else_the_first_that_is_not_the_systems_own() {
    let script = "n1>n2 beat 9 in _meta_\nn1>n2 beat 2 in a\nn1>n2 beat 3 in b1";
    let terms = [None, Some("_meta_"), Some("b*")].map(|it| after(script, it).nodes[1].term);
    assert_eq!(terms, [2, 9, 3].map(Some));
}

#[test]
fn a_response_in_a_record_names_its_request() {
    let script = "n1>n2 vote 5 last 7/3
                  n2>n1 granted 5
                  n1>n2 append 5 at 7/3 + 8/5a
                  n1>n2 append 5 at 8/5 + 9/5b
                  n2>n1 took 5 9
                  n1>n3 append 5 at 8/5 + 9/5b
                  n3>n1 declined 5 8
                  n1>n3 append 5 at 7/3 + 8/5a
                  miss 1
                  n3>n1 took 5 8";
    let mut writer = Writer::new(&Header::new("etcd", names()));
    let numbers = |event| {
        let line: serde_json::Value = serde_json::from_str(&writer.line(event)).expect("JSON");
        line["answers"].as_u64().unwrap_or(0)
    };
    let all: Vec<_> = events(script).iter().map(numbers).collect();
    assert_eq!(all, [0, 1, 0, 0, 4, 0, 6, 0, 0, 0]);
}

#[test]
fn a_record_from_which_a_message_was_taken_is_rejected() {
    let header = Header::new("etcd", names());
    let (mut writer, script) = (Writer::new(&header), "n1>n2 beat 2\nn2>n1 alive 2\nn1>n2 beat 2");
    let lines: Vec<String> = events(script).iter().map(|event| writer.line(event)).collect();
    let error = |lines: &[&str]| read(&format!("{}\n{}", header.line(), lines.join("\n"))).err();
    assert_eq!(error(&[&lines[0], &lines[1], &lines[2]]), None);
    let cut = error(&[&lines[0], &lines[2]]).expect("an error").to_string();
    assert!(cut.starts_with("line 3: message 3 follows message 1"), "{cut}");
    let joined = error(&[&lines[0], &header.line()]).expect("an error").to_string();
    assert!(joined.starts_with("line 3: another record begins"), "{joined}");
}
