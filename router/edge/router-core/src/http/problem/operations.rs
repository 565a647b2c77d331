//! The HTTP problem of each error of an operation on records.

use crate::http::problem::{EdgeCode, Problem};
use auction::Reason;
use axum::http::StatusCode;
use site_types::error::{Bound, Error, ShowRefusal};

impl From<Error> for Problem {
    fn from(error: Error) -> Problem {
        let problem = match &error {
            Error::Explained { error, cause, limit } => {
                return Problem {
                    cause: Some(*cause),
                    limit: limit.map(Box::new),
                    ..Problem::from(Error::clone(error))
                };
            }
            Error::Invalid { field, why, bound } => {
                let mut problem = Problem::reason(Reason::Invalid).with_field(field, why);
                match bound {
                    Some(Bound::AtLeast(minimum)) => problem.minimum = Some(Box::new(*minimum)),
                    Some(Bound::AtMost(limit)) => problem.limit = Some(Box::new(*limit)),
                    None => {}
                }
                return problem;
            }
            Error::NotSold => return Problem::edge(EdgeCode::NotSold),
            Error::Declined => return Problem::edge(EdgeCode::Declined),
            Error::DiskFull => return Problem::disk_full(),
            Error::Timeout => return Problem::edge(EdgeCode::Timeout),
            Error::Rejected(number) => return Problem::reason(Reason::from_number(*number).unwrap_or(Reason::Invalid)),
            Error::Show(ShowRefusal::Ended) => return Problem::edge(EdgeCode::ShowEnded),
            Error::Show(ShowRefusal::LotRunning) => return Problem::edge(EdgeCode::LotRunning),
            Error::Show(ShowRefusal::QueueEmpty) => return Problem::edge(EdgeCode::QueueEmpty),
            Error::Show(ShowRefusal::InShow(_)) => Problem::edge(EdgeCode::InShow),
            Error::Show(ShowRefusal::Full(_)) => Problem::edge(EdgeCode::ShowFull),
            Error::Show(ShowRefusal::TooMany(limit)) => Problem::edge(EdgeCode::TooManyShows).with_limit(*limit),
            Error::Show(ShowRefusal::LabelTaken(_)) => Problem::edge(EdgeCode::LabelTaken),
            Error::NotFound(_) => Problem::reason(Reason::NotFound),
            Error::Forbidden(_) => Problem::reason(Reason::Auth),
            Error::WrongState(_) | Error::PaymentPageOpen => Problem::reason(Reason::WrongPhase),
            Error::Stale(_) => Problem::reason(Reason::Stale),
            Error::PreconditionFailed => Problem {
                status: StatusCode::PRECONDITION_FAILED.as_u16(),
                ..Problem::reason(Reason::Stale)
            },
            Error::Limit(_) => Problem::reason(Reason::Limit),
            Error::NewerFormat(_) | Error::Corrupt(_) | Error::Unbalanced(_) => Problem::edge(EdgeCode::Unavailable),
            Error::Unavailable(_) => Problem {
                retry_after_s: Some(1),
                ..Problem::edge(EdgeCode::Unavailable)
            },
        };
        problem.with_detail(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use site_types::error::Cause;

    #[test]
    fn a_cause_and_a_limit_change_nothing_else_in_a_problem() {
        let plain = Error::invalid("amount", "is too large");
        let mut expected = json!(Problem::from(plain.clone()));
        assert_eq!(expected["type"], "/problems/invalid");
        assert_eq!(expected["field"], "amount");
        assert_eq!(expected["detail"], "amount: is too large");
        expected["cause"] = json!("payout_too_large");
        expected["limit"] = json!(0);
        assert_eq!(
            json!(Problem::from(plain.exceeding(Cause::PayoutTooLarge, 0))),
            expected
        );
    }
}
