//! Type-erased futures and tasks, which keep async code from being compiled many times.
//!
//! The body of an `async fn` is compiled in each crate that awaits it, at that crate's optimisation level. Tokio's task
//! harness is compiled for each type of future that is spawned. A box stops both, for one allocation. The path of a bid
//! has an allocation budget, so it uses nothing from this crate.

use futures_util::{FutureExt, future::BoxFuture};
use tokio::task::{AbortHandle, JoinSet};

/// Makes an `async fn` return a boxed `Send` future, so that only its own crate compiles its body. Put it on async
/// functions that other crates call. It cannot handle generics, `'_` or a `self` type such as `&Arc<Self>`.
pub use async_recursion::async_recursion as boxed;

/// Like `tokio::spawn`, for a task that is never joined.
pub fn spawn(task: impl Future + Send + 'static) {
    spawn_erased(task.map(drop).boxed());
}

#[inline(never)]
fn spawn_erased(task: BoxFuture<'static, ()>) {
    tokio::spawn(task);
}

/// Spawns boxed tasks on a [`JoinSet`].
pub trait JoinSetExt {
    /// Like [`JoinSet::spawn`].
    fn spawn_boxed(&mut self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle;
}

impl JoinSetExt for JoinSet<()> {
    fn spawn_boxed(&mut self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        spawn_erased_on(self, task.boxed())
    }
}

#[inline(never)]
fn spawn_erased_on(tasks: &mut JoinSet<()>, task: BoxFuture<'static, ()>) -> AbortHandle {
    tasks.spawn(task)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn a_task_runs_without_a_handle() {
        let (sender, receiver) = oneshot::channel();
        spawn(async move { sender.send(7) });
        assert_eq!(receiver.await, Ok(7));
    }

    #[tokio::test]
    async fn a_task_of_a_set_ends_with_the_set() {
        let (sender, receiver) = oneshot::channel::<()>();
        let mut tasks = JoinSet::new();
        tasks.spawn_boxed(async move {
            let _held = sender;
            std::future::pending::<()>().await;
        });
        drop(tasks);
        assert!(receiver.await.is_err());
    }
}
