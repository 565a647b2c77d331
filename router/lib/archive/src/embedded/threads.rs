//! Limits the threads that use redb. The allocator keeps freed pages for each thread, so memory grows with their number.

use crate::{ArchiveError, failed};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, mpsc},
};
use tokio::sync::Semaphore;

const READERS_MAX: usize = 8;

type Job = Box<dyn FnOnce() + Send>;

pub(super) struct Threads {
    readers: Arc<Semaphore>,
    write_turn: Arc<Semaphore>,
    /// The writer thread ends when this is dropped.
    writer: mpsc::SyncSender<Job>,
}

impl Threads {
    pub(super) fn start() -> std::io::Result<Threads> {
        let (writer, jobs) = mpsc::sync_channel::<Job>(1);
        std::thread::Builder::new().name("archive".into()).spawn(move || {
            for job in jobs {
                // The thread outlives a job that panics. Its caller finds its channel closed.
                let _ = catch_unwind(AssertUnwindSafe(job));
            }
        })?;
        Ok(Threads {
            readers: Arc::new(Semaphore::new(READERS_MAX)),
            write_turn: Arc::new(Semaphore::new(1)),
            writer,
        })
    }

    pub(super) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ArchiveError> {
        run_blocking(&self.readers, work).await
    }

    /// Runs `work` on the writer thread. A blocking task waits for it, and so do a shutdown and a paused test clock.
    pub(super) async fn write<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let (reply, result) = mpsc::sync_channel(1);
        let job: Job = Box::new(move || {
            let _ = reply.send(work());
        });
        let writer = self.writer.clone();
        let wait = move || writer.send(job).ok().and_then(|()| result.recv().ok());
        run_blocking(&self.write_turn, wait)
            .await?
            .ok_or_else(|| failed("a write panicked"))
    }
}

/// Holds a permit until `work` ends, even if the caller is cancelled.
async fn run_blocking<T: Send + 'static>(
    permits: &Arc<Semaphore>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ArchiveError> {
    let permit = permits.clone().acquire_owned().await.map_err(failed)?;
    let task = erased::spawn_blocking(move || {
        let _permit = permit;
        work()
    });
    task.await.map_err(failed)
}
