//! Distance between three regions: propagation delay, jitter, and packet loss as TCP shows it.
//!
//! ```text
//!   writer --> lost? wait for the retransmission --> turmoil link: RTT/2 + jitter --> reader
//!              (later bytes queue behind it)
//! ```
//!
//! Node 1 and edge 0 are in the first region, node 2 and edge 1 in the second, and so on in turn. Links within a region
//! are those of a LAN. A LAN has no `Topology`, so this module changes none of its seeds.
//!
//! Every loss waits for a retransmission timeout (RFC 6298, with Linux's 200 ms minimum for the variance term). That is
//! pessimistic: real TCP repairs a loss somewhat sooner if later segments follow it. Congestion control is not
//! modelled, and the edges' datagrams are delayed but never lost.

use client::SeededRng;
use std::{fmt, io, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    sync::mpsc,
    time::Instant,
};

pub(crate) const REGIONS: usize = 3;
/// The longest round trip that the product supports.
pub(crate) const ROUND_TRIP_MAX_MS: u64 = 300;
/// One continent, three continents, the longest supported distance, and two nodes in one region with a distant third.
const ROUND_TRIPS_MS: [[u64; REGIONS]; 4] = [[40, 70, 100], [130, 180, 240], [300, 300, 300], [0, 200, 200]];
/// The retransmission timeout exceeds the round trip by this much.
const RTO_MARGIN_MS: u64 = 200;
/// The retransmission timeout of a connection that has not measured its round trip yet.
const INITIAL_RTO_MS: u64 = 1_000;
/// Each read of up to this many bytes is one segment, which is lost or delivered as a whole.
const SEGMENT_BYTES: usize = 1_400;
/// Segments that can wait behind a lost one before the writer is blocked.
const SEND_WINDOW: usize = 1_024;

/// The links between the regions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Topology {
    /// Between regions 1 and 2, 1 and 3, and 2 and 3. 0 joins the two into one LAN.
    pub(crate) round_trips_ms: [u64; REGIONS],
    pub(crate) loss_percent: u64,
}

impl Topology {
    /// Any eight consecutive seeds cover every topology, with and without loss. The next eight rotate the regions.
    pub(crate) fn of_seed(seed: u64) -> Topology {
        let mut round_trips_ms = ROUND_TRIPS_MS[(seed % 4) as usize];
        round_trips_ms.rotate_left((seed / 8) as usize % REGIONS);
        Topology {
            round_trips_ms,
            loss_percent: seed / 4 % 2,
        }
    }

    /// The link between two nodes or edges, by their indexes. `None` on a LAN.
    pub(crate) fn link(&self, a: usize, b: usize) -> Option<Link> {
        let (a, b) = (a % REGIONS, b % REGIONS);
        let round_trip_ms = if a == b { 0 } else { self.round_trips_ms[a + b - 1] };
        (round_trip_ms > 0).then_some(Link {
            round_trip_ms,
            loss_percent: self.loss_percent,
        })
    }

    /// The longest round trip, including jitter.
    pub(crate) fn longest_round_trip_ms(&self) -> u64 {
        let links = [(0, 1), (0, 2), (1, 2)]
            .into_iter()
            .filter_map(|(a, b)| self.link(a, b));
        links.map(Link::round_trip_max_ms).max().unwrap_or(0)
    }
}

impl fmt::Display for Topology {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c] = self.round_trips_ms;
        write!(f, "round trips of {a}, {b} and {c} ms, {} % loss", self.loss_percent)
    }
}

/// A link between two regions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Link {
    /// Without jitter.
    pub(crate) round_trip_ms: u64,
    pub(crate) loss_percent: u64,
}

impl Link {
    /// The least and the greatest one-way latency. Turmoil draws between them exponentially, with a mean of a fifth.
    pub(crate) fn latency_ms(self) -> [u64; 2] {
        let least = self.round_trip_ms.div_ceil(2);
        [least, least + self.round_trip_ms / 10]
    }

    pub(crate) fn round_trip_max_ms(self) -> u64 {
        2 * self.latency_ms()[1]
    }

    /// How much later a segment arrives if it is lost once.
    pub(crate) fn rto_ms(self) -> u64 {
        self.round_trip_ms + RTO_MARGIN_MS
    }

    /// Draws the time that a segment spends waiting for retransmissions. The timeout doubles with each loss.
    fn loss_delay(self, mut rto_ms: u64, rng: &mut SeededRng) -> Duration {
        let mut delay_ms = 0;
        while rng.chance(self.loss_percent) {
            delay_ms += rto_ms;
            rto_ms *= 2;
        }
        Duration::from_millis(delay_ms)
    }

    /// Draws the time that a connection needs beyond its TCP round trip: lost SYNs, and a TLS 1.3 handshake.
    pub(crate) fn handshake_delay(self, rng: &mut SeededRng) -> Duration {
        let flights = [INITIAL_RTO_MS, INITIAL_RTO_MS, self.rto_ms(), self.rto_ms()];
        let lost: Duration = flights.into_iter().map(|rto_ms| self.loss_delay(rto_ms, rng)).sum();
        lost + Duration::from_millis(self.round_trip_ms)
    }

    /// Copies one direction of a connection until it ends. A lost segment delays itself and all that follow it.
    pub(crate) async fn send(
        self,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
        mut rng: SeededRng,
    ) -> io::Result<()> {
        let (window, mut unsent) = mpsc::channel::<(Instant, Vec<u8>)>(SEND_WINDOW);
        let read = async move {
            let mut buffer = vec![0; SEGMENT_BYTES];
            while let len @ 1.. = from.read(&mut buffer).await? {
                let due = Instant::now() + self.loss_delay(self.rto_ms(), &mut rng);
                if window.send((due, buffer[..len].to_vec())).await.is_err() {
                    break;
                }
            }
            io::Result::Ok(())
        };
        let write = async move {
            while let Some((due, segment)) = unsent.recv().await {
                if due > Instant::now() {
                    tokio::time::sleep_until(due).await;
                }
                to.write_all(&segment).await?;
            }
            to.shutdown().await
        };
        tokio::try_join!(read, write).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pair_of_regions_has_its_own_round_trip() {
        let topology = Topology::of_seed(1);
        let round_trip = |a, b| topology.link(a, b).map(|link| link.round_trip_ms);
        assert_eq!(
            [(0, 1), (2, 0), (1, 2), (3, 1), (3, 0)].map(|(a, b)| round_trip(a, b)),
            [Some(130), Some(180), Some(240), Some(130), None]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_segment_arrives_in_order_after_a_timeout_that_doubles() {
        let link = Link {
            round_trip_ms: 100,
            loss_percent: 30,
        };
        let ((mut writer, from), (to, mut reader)) = (tokio::io::duplex(64), tokio::io::duplex(64));
        tokio::spawn(link.send(from, to, SeededRng::new(1)));
        let mut delays = std::collections::BTreeSet::new();
        for _ in 0..100 {
            let sent = Instant::now();
            for byte in [1, 2] {
                writer.write_u8(byte).await.unwrap();
                tokio::task::yield_now().await;
            }
            assert_eq!(reader.read_u16().await.unwrap(), 0x0102);
            delays.insert(sent.elapsed().as_millis());
        }
        assert_eq!(delays.into_iter().take(4).collect::<Vec<_>>(), [0, 300, 900, 2_100]);
    }
}
