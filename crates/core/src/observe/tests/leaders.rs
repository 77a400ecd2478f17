//! The leader, and the changes that the verdict loop gets.

use super::super::{Event, Leaders, Role, Transition, adopted_term};
use super::events;
use crate::packet::NodeId;
use crate::wire::{Group, Kind, Message, Position};

/// Passes a script to `leaders`. Returns the changes of each line.
fn receive(leaders: &mut Leaders, script: &str) -> Vec<Vec<Transition>> {
    let heard = events(script).into_iter().map(|event| {
        let Event::Seen(seen) = event else { panic!("messages only") };
        leaders.receive(seen.from, &seen.message, &seen.entries).iter().collect()
    });
    heard.collect()
}

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

#[test]
fn terms_may_begin_again_after_all_data_is_lost() {
    let after = |script| {
        let mut leaders = Leaders::default();
        receive(&mut leaders, "n1>n2 beat 5");
        leaders.all_wiped();
        let transitions = receive(&mut leaders, script).concat();
        let elected = |it: &&Transition| {
            matches!(it, Transition::LeaderElected { .. }) && leaders.is_watched(it.term())
        };
        (leaders.leader(), transitions.iter().filter(elected).count())
    };
    assert_eq!(after("n1>n2 beat 5\nn2>n1 vote 1 last 0/0\nn2>n1 beat 1"), (Some((N2, 1)), 1));
    assert_eq!(after("n2>n1 beat 5"), (Some((N2, 5)), 1));
    // The nodes got their data back from each other.
    assert_eq!(after("n1>n2 beat 5"), (Some((N1, 5)), 0));
    assert_eq!(after("n2>n1 beat 6\nn1>n2 beat 5"), (Some((N2, 6)), 1));
}

#[test]
fn an_election_turns_step_by_step() {
    let mut leaders = Leaders::default();
    let transitions = receive(
        &mut leaders,
        "
        n2>n1 prevote 5 last 3/4
        n2>n1 vote 5 last 3/4
        n2>n3 vote 5 last 3/4
        n1>n2 granted 5
        n2>n1 append 5 at 2/4 + 3/4
        n2>n1 append 5 at 3/4 + 4/5
        n2>n1 append 5 at 4/5 + 5/5
        ",
    );
    assert_eq!(
        transitions,
        [
            vec![],
            vec![
                Transition::TermChange { term: 5, by: N2 },
                Transition::ElectionStarted { node: N2, term: 5 }
            ],
            vec![],
            vec![],
            vec![Transition::LeaderElected { node: N2, term: 5 }],
            vec![Transition::FirstEntry { node: N2, term: 5 }],
            vec![],
        ]
    );
    assert_eq!(leaders.leader(), Some((N2, 5)));
    assert_eq!((leaders.role(N2), leaders.role(N1)), (Role::Leader, Role::Follower));
    assert_eq!(
        (leaders.role(NodeId(3)), leaders.role(NodeId(500))),
        (Role::Unknown, Role::Unknown)
    );
    // One message can show all of it.
    let transitions = receive(&mut leaders, "n1>n2 append 7 at 4/5 + 5/7");
    let term = 7;
    assert_eq!(
        transitions[0],
        [
            Transition::TermChange { term, by: N1 },
            Transition::LeaderElected { node: N1, term },
            Transition::FirstEntry { node: N1, term },
        ]
    );
}

#[test]
fn an_old_leader_is_not_believed_and_a_candidate_is_one() {
    let mut leaders = Leaders::default();
    receive(&mut leaders, "n1>n2 beat 4\nn2>n1 vote 5 last 3/4");
    assert_eq!((leaders.role(N1), leaders.role(N2)), (Role::Leader, Role::Candidate));
    assert_eq!(leaders.leader(), Some((N1, 4)), "nobody else was heard to lead");
    receive(&mut leaders, "n2>n1 beat 5\nn1>n2 beat 4\nn1>n3 append 4 at 1/1 + 2/4");
    assert_eq!(leaders.leader(), Some((N2, 5)));
    assert_eq!((leaders.role(N1), leaders.role(N2)), (Role::Follower, Role::Leader));
    assert_eq!(leaders.term(), 5);
    // A leader that requests votes again is a candidate.
    receive(&mut leaders, "n2>n1 vote 6 last 3/4");
    assert_eq!(leaders.role(N2), Role::Candidate);
}

#[test]
fn a_leader_without_a_node_leads_once_its_node_is_known() {
    let mut leaders = Leaders::default();
    let beat = Message { term: Some(3), ..Message::new(Kind::Heartbeat) };
    assert!(leaders.receive(None, &beat, &[]).is_empty());
    assert_eq!((leaders.leader(), leaders.term()), (None, 3));
    let transitions: Vec<Transition> = leaders.receive(Some(N1), &beat, &[]).iter().collect();
    let term = 3;
    assert_eq!(
        transitions,
        [Transition::TermChange { term, by: N1 }, Transition::LeaderElected { node: N1, term }]
    );
}

#[test]
fn a_change_shown_by_an_unknown_sender_is_reported_with_the_next_known_one() {
    let mut leaders = Leaders::default();
    receive(&mut leaders, "n1>n2 beat 2");
    let term = 3;
    let vote = Message { term: Some(term), ..Message::new(Kind::VoteRequest) };
    let previous = Some(Position { index: 1, term });
    let append = Message { entries: 1, previous, kind: Kind::Append, ..vote };
    let mut transitions =
        |from, message| leaders.receive(from, &message, &[]).iter().collect::<Vec<_>>();
    assert_eq!(transitions(None, vote), []);
    // A message of an older term shows nothing new.
    let beat = Message { term: Some(2), ..Message::new(Kind::Heartbeat) };
    assert_eq!(transitions(Some(N1), beat), []);
    let started = Transition::ElectionStarted { node: N2, term };
    assert_eq!(transitions(Some(N2), vote), [Transition::TermChange { term, by: N2 }, started]);
    assert_eq!(transitions(Some(N1), vote), []);
    assert_eq!(transitions(None, append), []);
    let node = N2;
    assert_eq!(
        transitions(Some(N2), append),
        [Transition::LeaderElected { node, term }, Transition::FirstEntry { node, term }]
    );
    assert_eq!(transitions(Some(N2), append), []);
}

#[test]
fn each_group_has_terms_that_were_there_before() {
    let mut leaders = Leaders::default();
    receive(&mut leaders, "n1>n2 beat 57 in _meta_");
    assert!(!leaders.is_watched(57) && leaders.is_watched(58));
    receive(&mut leaders, "n2>n3 beat 3 in S-R3F-a");
    assert!(!leaders.is_watched(3) && leaders.is_watched(4));
    let mut leaders = Leaders::default();
    receive(&mut leaders, "n2>n3 vote 3 last 0/0");
    assert!(!leaders.is_watched(2) && leaders.is_watched(3));
}

#[test]
fn the_group_that_counts_is_the_first_without_an_underscore_or_the_one_asked_for() {
    let script = "
        n1>n2 beat 4 in _meta_
        n2>n1 beat 2 in S-R3F-one
        n3>n1 beat 9 in S-R3F-two
    ";
    let led = |group: Option<&str>| {
        let mut leaders = Leaders::of(group);
        receive(&mut leaders, script);
        leaders.leader()
    };
    assert_eq!(led(None), Some((N2, 2)));
    assert_eq!(led(Some("_meta_")), Some((N1, 4)));
    assert_eq!(led(Some("S-R3F-t*")), Some((NodeId(3), 9)));
    assert_eq!(led(Some("C-*")), None);
    let mut leaders = Leaders::default();
    assert_eq!(receive(&mut leaders, "n1>n2 beat 4 in _meta_")[0].len(), 2);
    assert_eq!(leaders.leader(), Some((N1, 4)), "the only one there is");
}

#[test]
fn the_group_asked_for_finds_a_place_among_many() {
    let mut leaders = Leaders::of(Some("wanted"));
    for i in 0..40 {
        receive(&mut leaders, &format!("n1>n2 beat 4 in group{i}"));
    }
    assert_eq!(leaders.leader(), None);
    receive(&mut leaders, "n2>n1 beat 2 in wanted");
    assert_eq!(leaders.leader(), Some((N2, 2)));
}

#[test]
fn only_adopted_terms_count_as_the_senders() {
    let term = |kind, granted| {
        adopted_term(&Message { term: Some(5), granted, ..Message::new(kind) }).is_some()
    };
    let adopted: Vec<Kind> = Kind::ALL.into_iter().filter(|&kind| term(kind, None)).collect();
    let not = [Kind::PreVoteRequest, Kind::PreVoteResponse, Kind::Other];
    assert_eq!(adopted.len() + not.len(), Kind::ALL.len());
    assert!(not.iter().all(|kind| !adopted.contains(kind)));
    // hashicorp/raft refuses a pre-vote with the term that it was asked about.
    assert!(!term(Kind::PreVoteResponse, Some(false)) && !term(Kind::PreVoteResponse, Some(true)));
    assert_eq!(adopted_term(&Message { term: Some(0), ..Message::new(Kind::Heartbeat) }), None);
}

#[test]
fn answers_whose_group_is_not_known_take_no_place_and_never_count() {
    let mut leaders = Leaders::default();
    let lost = Message { group: Group::UNKNOWN, ..Message::new(Kind::AppendResponse) };
    assert!(leaders.receive(Some(N1), &lost, &[]).is_empty());
    let refused = Message { kind: Kind::VoteResponse, granted: Some(false), term: Some(9), ..lost };
    assert!(leaders.receive(Some(N1), &refused, &[]).is_empty());
    assert_eq!((leaders.group(), leaders.term()), (None, 0));
    // Neither does a group in which no adopted term was seen.
    receive(&mut leaders, "n1>n2 other 3 in S-R3F-quiet\nn1>n2 beat 4 in S-R3F-one");
    assert_eq!(leaders.group(), Some(Group::named(b"S-R3F-one")));
    assert_eq!(leaders.leader(), Some((N1, 4)));
}
