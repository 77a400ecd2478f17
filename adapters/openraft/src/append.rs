//! The response to an append on the wire. Openraft leaves its format to the transport.

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use openraft::type_config::alias::{LogIdOf, VoteOf};
use serde::{Deserialize, Serialize};

use crate::Types;

/// `protocol` of the adapter reads these names.
#[derive(Serialize, Deserialize)]
pub(crate) enum AppendResponse {
    Success,
    Conflict,
    HigherVote(VoteOf<Types>),
}

impl From<AppendResult<Types>> for AppendResponse {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

/// The entries that a response refers to.
pub(crate) struct Sent {
    previous: Option<LogIdOf<Types>>,
    last: Option<LogIdOf<Types>>,
}

impl Sent {
    pub(crate) fn of(request: &AppendEntriesRequest<Types>) -> Self {
        let previous = request.prev_log_id;
        Self { previous, last: request.entries.last().map(|entry| entry.log_id).or(previous) }
    }

    /// `None` for a conflict with the start of the log, which no follower can have.
    pub(crate) fn result(self, response: &AppendResponse) -> Option<AppendResult<Types>> {
        Some(match response {
            AppendResponse::Success => Ok(self.last),
            AppendResponse::Conflict => {
                Err(AppendError::Conflict { log_id: self.previous?, hint: None })
            }
            AppendResponse::HigherVote(vote) => Err(AppendError::HigherVote(*vote)),
        })
    }
}
