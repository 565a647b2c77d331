//! Keeps every task of the host on the runtime that opened it, whichever thread calls into the host.
//!
//! A node opens its host on a runtime of its own, so that Raft never queues behind clients' sockets and requests.

use futures_util::future::BoxFuture;
use std::future::poll_fn;
use tokio::runtime::Handle;

/// Polls `work` on the calling task, but lets it spawn its tasks, timers and sockets on `runtime`.
pub(crate) async fn within<T>(runtime: &Handle, mut work: BoxFuture<'_, T>) -> T {
    poll_fn(|cx| {
        let _entered = runtime.enter();
        work.as_mut().poll(cx)
    })
    .await
}
