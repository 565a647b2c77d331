//! Why the server refuses a Raft request. The peer receives the message as `Response.refused`.

use crate::{
    codec::DecodeError,
    group::{AccessError, participation::ParticipationError},
};
use proto::raft::v1::response;
use std::fmt::Display;

#[derive(Debug, thiserror::Error)]
pub(super) enum RequestError {
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    #[error(transparent)]
    Participation(#[from] ParticipationError),
    #[error("the request has no body")]
    NoBody,
    #[error("not an append")]
    NotAppend,
    #[error("this replica did not receive the leader's last entry in time")]
    BehindLeader,
    #[error("vote rejected: the current leader is alive")]
    LeaderAlive,
    #[error("this node is shutting down")]
    ShuttingDown,
    #[error("this node is too unhealthy to lead")]
    Unhealthy,
    #[error("the append session has ended")]
    SessionEnded,
    /// openraft failed, usually because the replica has stopped.
    #[error("{0}")]
    Raft(String),
}

impl RequestError {
    pub(super) fn raft(error: impl Display) -> RequestError {
        RequestError::Raft(error.to_string())
    }

    pub(super) fn into_response(self) -> response::Body {
        response::Body::Refused(self.to_string())
    }
}
