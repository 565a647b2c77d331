//! Type-erased futures and tasks, which keep async code from being compiled many times.
//!
//! The body of an `async fn` is compiled in each crate that awaits it, at that crate's optimisation level. Tokio's task
//! harness is compiled for each type of future that is spawned. A box stops both, for one allocation. The path of a bid
//! has an allocation budget, so its functions are not boxed, and it spawns no task with this crate.

use futures_util::FutureExt;
use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::task::{AbortHandle, JoinError, JoinHandle, JoinSet};

/// Put it on async functions that other crates call, so that only their own crate compiles them. On a trait and its
/// implementations, it replaces `async_trait`.
///
/// The future and all borrowed arguments share one lifetime: the function's first lifetime parameter, or a new one.
/// No bound is added, so a generic argument that is passed by value needs its own, such as `T: Send + 'static`.
pub use erased_macros::boxed;
pub use futures_util::future::BoxFuture;

/// Like `tokio::spawn`, for a task whose output is not needed.
pub fn spawn(task: impl Future + Send + 'static) -> JoinHandle<()> {
    spawn_erased(task.map(drop).boxed())
}

#[inline(never)]
fn spawn_erased(task: BoxFuture<'static, ()>) -> JoinHandle<()> {
    tokio::spawn(task)
}

/// Like `tokio::task::spawn_blocking`: the work starts at once, and continues if the future is dropped.
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> BlockingTask<T> {
    BlockingTask {
        task: spawn_blocking_erased(Box::new(move || Box::new(work()))),
        output: PhantomData,
    }
}

type AnyOutput = Box<dyn Any + Send>;

#[inline(never)]
fn spawn_blocking_erased(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> JoinHandle<AnyOutput> {
    tokio::task::spawn_blocking(work)
}

/// The result of [`spawn_blocking`].
pub struct BlockingTask<T> {
    task: JoinHandle<AnyOutput>,
    output: PhantomData<fn() -> T>,
}

impl<T: 'static> Future for BlockingTask<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let output = ready!(self.task.poll_unpin(cx))?;
        match output.downcast() {
            Ok(output) => Poll::Ready(Ok(*output)),
            Err(_) => unreachable!("`spawn_blocking` boxes a `T`"),
        }
    }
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
