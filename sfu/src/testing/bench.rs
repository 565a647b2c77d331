//! The packet path by itself: pictures that are here already, to viewers whose sockets nobody reads.
//!
//! ```text
//!   stage.push, packet by packet --> ring --(all threads at once)--> each viewer: rewrite, seal, one call into the kernel
//! ```
//!
//! It is what a lane does when it is called, without its queue. Threads share what lanes share: the stage, the ring, the
//! socket. All begin a picture together and the slowest ends it, so what is measured is a picture's way to everybody.

use crate::MediaError;
use crate::net::send_batch::{Exit, Outbox};
use crate::stream::Clock;
use crate::subscriber::{Batches, Viewer};
use crate::testing::fixtures::{packet_of, stage, viewer};
use crate::transport::ice_lite::Identity;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};

/// Bytes of a packet: a browser's.
const PACKET: usize = 1_180;
/// The first pictures make room for all others, and fill the sockets that nobody reads.
const WARM: u64 = 60;

/// What is sent, and by whom.
#[derive(Clone, Copy, Debug)]
pub struct Show {
    /// Threads that send.
    pub threads: usize,
    /// Viewers, spread evenly over them.
    pub viewers: usize,
    /// Packets of a picture.
    pub packets: u64,
    /// Pictures that are measured.
    pub pictures: u64,
}

/// Packets that were sent, and the time that it took.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sent {
    /// To all viewers.
    pub packets: u64,
    /// From the moment at which a picture was here to its last packet's leaving, summed.
    pub took: Duration,
}

/// Sends a show. Errors: no socket, no certificate.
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
            // Before the barrier: behind it this thread may have to wait for a core that a lane has already.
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
