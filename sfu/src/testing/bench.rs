//! Benchmark of the send path: cached frames are sent to viewers whose sockets are never read.
//!
//! ```text
//!   hub.push per packet --> ring --(all threads at once)--> per viewer: rewrite, encrypt, one system call
//! ```
//!
//! This is a worker's response to a wakeup, without its queue. The threads share the hub, ring and socket, as workers
//! do. They start each frame together and the slowest ends it, so the result is the time to deliver a frame to all
//! viewers.

use crate::MediaError;
use crate::net::send_batch::{Egress, SendBatch};
use crate::stream::MediaClock;
use crate::subscriber::{ReadCache, Viewer};
use crate::testing::fixtures::{hub, packet_of, viewer};
use crate::transport::ice_lite::DtlsIdentity;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};

/// A typical packet size from a browser.
const PACKET_BYTES: usize = 1_180;
/// Unmeasured frames that grow the buffers and fill the receiving sockets.
const WARMUP_FRAMES: u64 = 60;

/// Parameters of one benchmark run.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// Sending threads.
    pub threads: usize,
    /// Viewers, spread evenly over the threads.
    pub viewers: usize,
    /// Packets per frame.
    pub packets: u64,
    /// Frames to measure.
    pub frames: u64,
}

/// The result of one benchmark run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Measurement {
    /// Packets sent to all viewers.
    pub packets: u64,
    /// Sum over all frames of the time from cached to fully sent.
    pub took: Duration,
}

/// Runs the benchmark. Fails if a socket or the certificate cannot be created.
pub fn send(workload: &Workload) -> Result<Measurement, MediaError> {
    let unavailable = |error: std::io::Error| MediaError::Unavailable(error.to_string());
    let (hub, live, track, _) = hub();
    let identity = Arc::new(DtlsIdentity::generate()?);
    let ours = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).map_err(unavailable)?;
    ours.set_nonblocking(true).map_err(unavailable)?;
    let egress = Egress::new(ours).map_err(unavailable)?;
    let (mut sinks, mut workers) = (Vec::new(), Vec::new());
    workers.resize_with(workload.threads.max(1), Vec::new);
    for number in 0..workload.viewers {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).map_err(unavailable)?;
        let to = socket.local_addr().map_err(unavailable)?;
        workers[number % workload.threads.max(1)].push(viewer(number as u64 + 1, &hub, &identity, to));
        sinks.push(socket);
    }
    let clock = MediaClock(Instant::now());
    let (begins, ends) = (Barrier::new(workers.len() + 1), Barrier::new(workers.len() + 1));
    let total_frames = WARMUP_FRAMES + workload.frames;
    let worker = |mut viewers: Vec<Viewer>| {
        let (mut reads, mut send_batch, mut packets) = (ReadCache::default(), SendBatch::default(), 0);
        for frame in 0..total_frames {
            begins.wait();
            for viewer in &mut viewers {
                let outcome = viewer.send_pending(clock, None, &mut reads, &mut send_batch);
                packets += if frame < WARMUP_FRAMES { 0 } else { outcome.sent };
                egress.flush(&mut send_batch);
            }
            reads.clear();
            ends.wait();
        }
        packets
    };
    let (worker, mut sent) = (&worker, Measurement::default());
    std::thread::scope(|scope| {
        let workers: Vec<_> = workers
            .drain(..)
            .map(|viewers| scope.spawn(move || worker(viewers)))
            .collect();
        for frame in 0..total_frames {
            for n in 0..workload.packets {
                let (number, last) = (frame * workload.packets + n, n + 1 == workload.packets);
                hub.push(
                    &live,
                    &track,
                    number,
                    packet_of(number as u16, number == 0, last, PACKET_BYTES),
                );
            }
            // Read the clock before the barrier: after it, this thread may have to wait for a core.
            let began = Instant::now();
            begins.wait();
            ends.wait();
            if frame >= WARMUP_FRAMES {
                sent.took += began.elapsed();
            }
        }
        sent.packets = workers.into_iter().filter_map(|worker| worker.join().ok()).sum();
    });
    Ok(sent)
}
