//! The HTTP problem of each commerce error.

use crate::{
    http::problem::{EdgeCode, Problem},
    routing::RouteError,
};
use auction::Reason;
use commerce_types::error::{Error, ShowRefusal};

impl From<Error> for Problem {
    fn from(error: Error) -> Problem {
        let problem = match &error {
            Error::NotSold => return Problem::edge(EdgeCode::NotSold),
            Error::Declined => return Problem::edge(EdgeCode::Declined),
            Error::DiskFull => return RouteError::DiskFull.into(),
            Error::Timeout => return Problem::edge(EdgeCode::Timeout),
            Error::Rejected(number) => return Problem::reason(Reason::from_number(*number).unwrap_or(Reason::Invalid)),
            Error::Show(ShowRefusal::Ended) => return Problem::edge(EdgeCode::ShowEnded),
            Error::Show(ShowRefusal::LotRunning) => return Problem::edge(EdgeCode::LotRunning),
            Error::Show(ShowRefusal::QueueEmpty) => return Problem::edge(EdgeCode::QueueEmpty),
            Error::Show(ShowRefusal::InShow(_)) => Problem::edge(EdgeCode::InShow),
            Error::Show(ShowRefusal::Full(_)) => Problem::edge(EdgeCode::ShowFull),
            Error::Show(ShowRefusal::TooMany(_)) => Problem::edge(EdgeCode::TooManyShows),
            Error::Show(ShowRefusal::LabelTaken(_)) => Problem::edge(EdgeCode::LabelTaken),
            Error::NotFound(_) => Problem::reason(Reason::NotFound),
            Error::Forbidden(_) => Problem::reason(Reason::Auth),
            Error::WrongState(_) | Error::PaymentPageOpen => Problem::reason(Reason::WrongPhase),
            Error::Stale(_) => Problem::reason(Reason::Stale),
            Error::Invalid { .. } => Problem::reason(Reason::Invalid),
            Error::Limit(_) => Problem::reason(Reason::Limit),
            Error::NeedsVersion(_) | Error::NewerFormat(_) | Error::Corrupt(_) | Error::Unbalanced(_) => {
                Problem::edge(EdgeCode::Unavailable)
            }
            Error::Unavailable(_) => Problem {
                retry_after_s: Some(1),
                ..Problem::edge(EdgeCode::Unavailable)
            },
        };
        problem.with_detail(error.to_string())
    }
}
