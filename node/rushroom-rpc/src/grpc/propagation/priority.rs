//! Propagates a request's priority class and deadline with its calls, and carries a refusal back.

use admission::{Busy, Class, Controller, Work, work};
use router_core::ports::Refusal;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Status, codegen::http::HeaderMap, metadata::MetadataValue};

const CLASS_KEY: &str = "rushroom-class";
const RETRY_AFTER_KEY: &str = "rushroom-retry-after-ms";

/// A call on behalf of the current request. It times out after `timeout`, or at that request's deadline.
pub(crate) fn request<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(work::time_left().map_or(timeout, |left| left.min(timeout)));
    if let Some(class) = work::class_for_calls() {
        request
            .metadata_mut()
            .insert(CLASS_KEY, MetadataValue::from_static(class.name()));
    }
    request
}

/// The class of an incoming call, if it may be refused.
pub(crate) fn class_of(headers: &HeaderMap) -> Option<Class> {
    Class::parse(headers.get(CLASS_KEY)?.to_str().ok()?)
}

/// Runs an incoming call, which may be refused if it has a class. At its deadline it is dropped, wherever it waits.
pub(crate) async fn run_call<T>(
    admission: Option<(Controller, Class)>,
    deadline: Option<Instant>,
    call: impl Future<Output = T>,
) -> Result<T, Status> {
    let admitted = async move {
        let Some((admission, class)) = admission else {
            return Ok(call.await);
        };
        let _slot = admission.admit_remote(class).await?;
        let (response, busy) = Work::remote(class, deadline).run(call).await;
        busy.map_or(Ok(response), Err)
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
