//! Propagates a request's priority class and deadline with its calls, and carries a refusal back.

use admission::{Busy, Class, Controller, Work, work};
use router_core::ports::Refusal;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Status, codegen::http::HeaderMap, metadata::AsciiMetadataValue};

const CLASS_KEY: &str = "rushroom-class";
const RETRY_AFTER_KEY: &str = "rushroom-retry-after-ms";
/// A unary call's equivalent of `Call.waited_ms`.
const WAITED_KEY: &str = "rushroom-waited-ms";

/// The terms on which a call may be refused.
#[derive(Clone, Copy)]
pub(crate) struct CallPriority {
    pub(crate) class: Class,
    pub(crate) waited_ms: u32,
}

impl CallPriority {
    /// That of the current request, if another node may refuse its next call. Only an order's waits share one limit.
    pub(crate) fn current() -> Option<CallPriority> {
        let class = work::class_for_calls()?;
        let waited_ms = match class {
            Class::Order => u32::try_from(work::waited().as_millis()).unwrap_or(u32::MAX),
            _ => 0,
        };
        Some(CallPriority { class, waited_ms })
    }

    /// `None` for an empty or unknown class, whose call is never refused.
    pub(crate) fn parse(class: &str, waited_ms: u32) -> Option<CallPriority> {
        Class::parse(class).map(|class| CallPriority { class, waited_ms })
    }
}

/// A call on behalf of the current request. It times out after `timeout`, or at that request's deadline.
pub(crate) fn request<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(work::time_left().map_or(timeout, |left| left.min(timeout)));
    if let Some(CallPriority { class, waited_ms }) = CallPriority::current() {
        let metadata = request.metadata_mut();
        metadata.insert(CLASS_KEY, AsciiMetadataValue::from_static(class.name()));
        if waited_ms > 0 {
            metadata.insert(WAITED_KEY, waited_ms.into());
        }
    }
    request
}

/// The class of an incoming call, if it may be refused.
pub(crate) fn class_of(headers: &HeaderMap) -> Option<CallPriority> {
    let waited_ms = headers.get(WAITED_KEY).and_then(|ms| ms.to_str().ok()?.parse().ok());
    CallPriority::parse(headers.get(CLASS_KEY)?.to_str().ok()?, waited_ms.unwrap_or(0))
}

/// Runs an incoming call, which may be refused if it has a class. At its deadline it is dropped, wherever it waits.
pub(crate) async fn run_call<T>(
    admission: Option<(Controller, CallPriority)>,
    deadline: Option<Instant>,
    call: impl Future<Output = T>,
) -> Result<T, Status> {
    let admitted = async move {
        let Some((admission, CallPriority { class, waited_ms })) = admission else {
            return Ok(call.await);
        };
        let in_slot = async {
            let _slot = admission.admit_remote(class).await?;
            Ok::<T, Busy>(call.await)
        };
        let waited = Duration::from_millis(waited_ms.into());
        let (response, busy) = Work::remote(class, deadline).having_waited(waited).run(in_slot).await;
        busy.map_or(response, Err)
    };
    let outcome = match deadline {
        Some(deadline) => timeout_at(deadline, admitted).await,
        None => Ok(admitted.await),
    };
    // The status that tonic's own server returns.
    outcome
        .map_err(|_| Status::cancelled("Timeout expired"))?
        .map_err(refusal)
}

fn refusal(busy: Busy) -> Status {
    let mut status = Status::resource_exhausted(Refusal::Overloaded.to_string());
    status
        .metadata_mut()
        .insert(RETRY_AFTER_KEY, busy.retry_after_ms.into());
    status
}

/// If a call failed with a refusal, records it in the current request.
pub(crate) fn note_refusal(status: &Status) {
    let delay = status.metadata().get(RETRY_AFTER_KEY);
    if let Some(retry_after_ms) = delay.and_then(|delay| delay.to_str().ok()?.parse().ok()) {
        work::note_refusal(Busy { retry_after_ms });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_leader_gets_only_the_rest_of_an_orders_wait() {
        for waited_ms in [0, 1_200] {
            let edge = Work::new(Class::Order, None).having_waited(Duration::from_millis(waited_ms));
            let (call, _) = edge.run(async { request((), Duration::from_secs(5)) }).await;
            let headers = call.into_parts().0.into_headers();
            assert_eq!(headers[CLASS_KEY], "order");
            let admission = class_of(&headers).map(|priority| (Controller::new(1), priority));
            let waited = run_call(admission, None, async { work::waited() }).await;
            assert_eq!(waited.unwrap(), Duration::from_millis(waited_ms));
        }
    }
}
