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
use crate::net::send_batch::{Exit, Outbox};
use crate::stream::Clock;
use crate::subscriber::{Batches, Viewer};
use crate::testing::fixtures::{packet_of, stage, viewer};
use crate::transport::ice_lite::Identity;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};

/// A typical packet size from a browser.
const PACKET: usize = 1_180;
/// Unmeasured frames that grow the buffers and fill the receiving sockets.
const WARM: u64 = 60;

/// Parameters of one benchmark run.
#[derive(Clone, Copy, Debug)]
pub struct Show {
    /// Sending threads.
    pub threads: usize,
    /// Viewers, spread evenly over the threads.
    pub viewers: usize,
    /// Packets per frame.
    pub packets: u64,
    /// Frames to measure.
    pub pictures: u64,
}

/// The result of one benchmark run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sent {
    /// Packets sent to all viewers.
    pub packets: u64,
    /// Sum over all frames of the time from cached to fully sent.
    pub took: Duration,
}

/// Runs the benchmark. Fails if a socket or the certificate cannot be created.
pub fn send(show: &Show) -> Result<Sent, MediaError> {
    let unavailable = |error: std::io::Error| MediaError::Unavailable(error.to_string());
    let (stage, live, track, _) = stage();
    let identity = Arc::new(Identity::generate()?);
    let ours = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).map_err(unavailable)?;
    ours.set_nonblocking(true).map_err(unavailable)?;
    let exit = Exit::new(ours).map_err(unavailable)?;
    let (mut deaf, mut lanes) = (Vec::new(), Vec::new());
    lanes.resize_with(show.threads.max(1), Vec::new);
    for number in 0..show.viewers {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).map_err(unavailable)?;
        let to = socket.local_addr().map_err(unavailable)?;
        lanes[number % show.threads.max(1)].push(viewer(number as u64 + 1, &stage, &identity, to));
        deaf.push(socket);
    }
    let clock = Clock(Instant::now());
    let (begins, ends) = (Barrier::new(lanes.len() + 1), Barrier::new(lanes.len() + 1));
    let pictures = WARM + show.pictures;
    let lane = |mut viewers: Vec<Viewer>| {
        let (mut batches, mut outbox, mut packets) = (Batches::default(), Outbox::default(), 0);
        for picture in 0..pictures {
            begins.wait();
            for viewer in &mut viewers {
                let pumped = viewer.pump(clock, &mut batches, &mut outbox);
                packets += if picture < WARM { 0 } else { pumped.sent };
                exit.flush(&mut outbox);
            }
            batches.clear();
            ends.wait();
        }
        packets
    };
    let (lane, mut sent) = (&lane, Sent::default());
    std::thread::scope(|scope| {
        let lanes: Vec<_> = lanes
            .drain(..)
            .map(|viewers| scope.spawn(move || lane(viewers)))
            .collect();
        for picture in 0..pictures {
            for n in 0..show.packets {
                let (number, last) = (picture * show.packets + n, n + 1 == show.packets);
                stage.push(
                    &live,
                    &track,
                    number,
                    packet_of(number as u16, number == 0, last, PACKET),
                );
            }
            // Read the clock before the barrier: after it, this thread may have to wait for a core.
            let began = Instant::now();
            begins.wait();
            ends.wait();
            if picture >= WARM {
                sent.took += began.elapsed();
            }
        }
        sent.packets = lanes.into_iter().filter_map(|lane| lane.join().ok()).sum();
    });
    Ok(sent)
}
