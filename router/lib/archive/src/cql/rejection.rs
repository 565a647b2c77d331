//! Distinguishes a write that the database refuses for its content from an outage.
//!
//! CQL reports both an oversized key and a missing table as `Invalid`. Such an error therefore counts as a rejection
//! only if every table accepts a harmless write right afterwards.

use crate::{ArchiveError, failed, rejected};
use scylla::{
    client::session::Session,
    errors::{DbError, ExecutionError, RequestAttemptError},
};

/// Deletes of partitions that never exist, one for each table that a write can touch.
const CANARIES: [&str; 6] = [
    "DELETE FROM auctions WHERE id = ' '",
    "DELETE FROM lists WHERE list = ' ' AND span = 0 AND part = 0",
    "DELETE FROM spans WHERE list = ' '",
    "DELETE FROM events WHERE auction = ' ' AND part = 0",
    "DELETE FROM notes WHERE list = ' ' AND span = 0",
    "DELETE FROM news WHERE part = -1",
];

/// Converts a write error. A rejection is provisional until [`confirm`] has checked it.
pub(super) fn classify(error: ExecutionError) -> ArchiveError {
    match error {
        ExecutionError::BadQuery(_)
        | ExecutionError::LastAttemptError(RequestAttemptError::DbError(DbError::Invalid, _)) => rejected(error),
        _ => failed(error),
    }
}

/// Turns a rejection into an outage unless the database accepts other writes.
pub(super) async fn confirm(session: &Session, result: Result<(), ArchiveError>) -> Result<(), ArchiveError> {
    if matches!(result, Err(ArchiveError::Rejected(_))) {
        for canary in CANARIES {
            session.query_unpaged(canary, ()).await.map_err(failed)?;
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_invalid_requests_are_rejections() {
        let from_server = |error| ExecutionError::LastAttemptError(RequestAttemptError::DbError(error, String::new()));
        assert!(matches!(
            classify(from_server(DbError::Invalid)),
            ArchiveError::Rejected(_)
        ));
        for outage in [
            from_server(DbError::Overloaded),
            from_server(DbError::Unauthorized),
            from_server(DbError::ServerError),
            ExecutionError::EmptyPlan,
            ExecutionError::RequestTimeout(std::time::Duration::ZERO),
        ] {
            assert!(matches!(classify(outage), ArchiveError::Unavailable(_)));
        }
    }
}
