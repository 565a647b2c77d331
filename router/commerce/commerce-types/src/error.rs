//! The errors of commerce operations, and of calls to a payment provider.

pub use site_types::error::{Cause, Error, Result, ShowRefusal, check_range, no_such_show};

/// Why a provider call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PaymentError {
    /// The user's own input was refused, such as a card. No fault of the operator's account is reported like this.
    #[error("declined")]
    Declined,
    /// The provider has refused the call for this reason, and **no money has moved or will move** under its key. The
    /// reason is for operators, and holds no secret.
    #[error("the payment provider refused the request: {0}")]
    Refused(String),
    /// The provider has accepted a refund, and will report its end. The text says why it waits, and may be empty.
    /// `processing` means that the wait is usual, and is not reported for a week.
    #[error("the refund is pending at the payment provider: {0}")]
    Pending(String),
    /// The outcome is unknown, and the call should be retried.
    #[error("the payment provider is unavailable")]
    Unavailable,
}

impl From<PaymentError> for Error {
    /// A refusal that the caller has not handled is retried like an outage, so that the stuck job raises an alert.
    fn from(error: PaymentError) -> Error {
        match error {
            PaymentError::Declined | PaymentError::Refused(_) => {
                Error::Unavailable("the payment provider refused the request".into())
            }
            PaymentError::Pending(_) | PaymentError::Unavailable => Error::Unavailable(error.to_string()),
        }
    }
}
