//! The guarantees that an alarm rests on. The generated test removes all others, and requires that
//! the violation is still found.

use super::variations::may_precede_storage;
use super::{Invariant, Seen};
use crate::wire::{Guarantees, Kind};

/// Those of the `declared` guarantees that may be needed for a violation with this evidence.
pub(super) fn of(invariant: Invariant, evidence: &[Seen], declared: Guarantees) -> Guarantees {
    use Invariant::{
        AcceptsLeader, AcceptsMatch, CommitsOwnTerm, KeepsEntries, LeaderCompleteness, LogMatching,
        MajorityCommits, MajorityElects, OneChange, OneVote, TermsHold, VotesUpToDate,
    };
    let is = |some: &[Invariant]| some.contains(&invariant);
    let any = |fits: &dyn Fn(&Seen) -> bool| evidence.iter().any(fits);
    let has = |kind| any(&|seen| seen.message.kind == kind);
    let has_response = has(Kind::AppendResponse) || has(Kind::HeartbeatResponse);
    let stands_again = invariant == TermsHold
        && has(Kind::VoteRequest)
        && !any(&|seen| seen.message.term != evidence[0].message.term);
    let reads_appends = stands_again
        || (invariant == CommitsOwnTerm && has_response)
        || (invariant.needs_all_messages() && invariant != MajorityElects);
    // Commits show who the voters are.
    let reads_commits = reads_appends || invariant == MajorityElects;
    let reads_responses = reads_appends && invariant != OneChange;
    let reads_refusal =
        invariant == KeepsEntries && any(&|seen| seen.message.granted == Some(false));
    let reads_order = invariant == KeepsEntries && !any(&|seen| seen.flow != evidence[0].flow);
    let needed = Guarantees {
        stores_term_first: is(&[OneVote, TermsHold, AcceptsLeader])
            && any(&|seen| may_precede_storage(seen.message.kind)),
        stores_own_vote_first: invariant == OneVote && has(Kind::VoteRequest),
        stands_in_new_term: stands_again,
        pre_vote_has_next_term: invariant == TermsHold && has(Kind::PreVoteRequest),
        vote_has_new_term: is(&[OneVote, MajorityElects, VotesUpToDate]),
        response_has_own_term: reads_commits || (invariant == TermsHold && has_response),
        response_has_new_term: reads_responses,
        catch_up_is_visible: reads_commits,
        other_has_no_entries: is(&[AcceptsMatch, KeepsEntries, VotesUpToDate]),
        only_leaders_send_snapshots: invariant == AcceptsMatch || has(Kind::Snapshot),
        all_get_content: invariant == LogMatching,
        log_begins_at_1: reads_responses
            && any(&|seen| seen.message.previous.is_some_and(|previous| previous.index == 0)),
        configurations_differ: invariant == OneChange,
        responds_on_connection: reads_responses && !declared.responds_in_order,
        responds_in_order: reads_responses,
        index_is_match: reads_responses,
        index_is_last: is(&[KeepsEntries, AcceptsLeader]),
        index_limits_commit: invariant == LeaderCompleteness && has_response,
        refusal_has_last_index: reads_refusal,
        refusal_names_previous: reads_refusal,
        compares_empty_appends: reads_responses && !declared.index_is_match,
        heartbeats_acknowledge_nothing: reads_responses
            && is(&[
                MajorityCommits,
                CommitsOwnTerm,
                Invariant::LeaderReacts,
                KeepsEntries,
                VotesUpToDate,
            ]),
        requests_keep_order: reads_order && any(&|seen| !seen.message.kind.is_response()),
        responses_keep_order: reads_order && any(&|seen| seen.message.kind.is_response()),
        calls_keep_order: reads_order && any(&|seen| seen.message.exchange.is_some()),
    };
    Guarantees::of(|word| needed.has(word) && declared.has(word))
}
