//! Starts the worker threads: `Options::send_threads` send workers, and a handshake worker for every four of them.

use crate::config::Options;
use crate::net::receive_batch::ReceiveBatch;
use crate::net::tcp::TcpConnections;
use crate::stream::MediaClock;
use crate::worker::Worker;
use crate::worker::inbox::inbox;
use crate::worker::listeners::Listeners;
use crate::worker::mux::ViewerMux;
use std::io;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};

const SEND_WORKERS_PER_HANDSHAKER: usize = 4;

pub(crate) fn start(
    options: &Arc<Options>,
    listeners: &Listeners,
    clock: MediaClock,
) -> io::Result<(Arc<ViewerMux>, Vec<JoinHandle<()>>)> {
    let tcp = Arc::new(TcpConnections::new(options));
    let egresses: Vec<_> = listeners.egresses(&tcp)?.into_iter().map(Arc::new).collect();
    let send_workers = egresses.len();
    let inboxes = (0..send_workers + send_workers.div_ceil(SEND_WORKERS_PER_HANDSHAKER))
        .map(|_| inbox(options.worker_queue.max(16)))
        .collect::<io::Result<Vec<_>>>()?;
    let (senders, inboxes): (Vec<_>, Vec<_>) = inboxes.into_iter().unzip();
    let mux = Arc::new(ViewerMux::new(senders, send_workers, options.viewers_max, tcp));
    let mut threads = Vec::new();
    for (index, inbox) in inboxes.into_iter().enumerate() {
        let (name, receive_batch) = match index.checked_sub(send_workers) {
            None => (format!("media-lane-{index}"), Some(ReceiveBatch::new()?)),
            Some(handshaker) => (format!("media-joins-{handshaker}"), None),
        };
        // A handshake worker sends through a send worker's sockets.
        let egress = egresses[index % send_workers].clone();
        let worker = Worker::new(index, inbox, egress, receive_batch, mux.clone(), options.clone(), clock);
        threads.push(Builder::new().name(name).spawn(move || worker.run())?);
    }
    Ok((mux, threads))
}
