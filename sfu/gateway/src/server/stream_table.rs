//! Limits the streams, and gives each room to its newest encoder.
//!
//! An encoder that changes networks reconnects before its old connection has timed out. The new connection stops the
//! old relay and waits for it to end, so a room never has two WHIP sessions or two transcoders.
//!
//! Two encoders with one key would replace each other forever. So once a room has been taken from an encoder that was
//! still sending, its new encoder keeps it for as long as that one sends.

use crate::metrics;
use crate::rate_limit::SellerLimiter;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Keeps one seller with many listings from filling the gateway.
const MAX_STREAMS_PER_SELLER: usize = 8;
/// Each connection gets a new work budget and writes to the log. The edges limit only each key, and a seller can have many.
const CLAIM_INTERVAL: Duration = Duration::from_millis(500);
const CLAIM_BURST: u32 = 32;
/// An encoder whose last data is older has lost its connection.
const SENDING: Duration = Duration::from_secs(1);
/// How long after a rival's last attempt the room stays with its encoder, and how long the seller is warned.
const CONTESTED: Duration = Duration::from_secs(300);
const RIVAL_SHOWN: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum StreamLimit {
    #[error("the gateway has reached its limit of {0} streams")]
    Total(usize),
    #[error("the seller has reached the limit of {0} streams")]
    Seller(usize),
    #[error("the seller reconnects too often")]
    Rate,
    #[error("another encoder is streaming with this key; stop that one first")]
    SecondEncoder,
}

pub(super) struct StreamTable {
    max_streams: usize,
    stop_all: CancellationToken,
    rooms: Mutex<HashMap<String, RoomEntry>>,
    limiter: Mutex<SellerLimiter>,
}

#[derive(Default)]
struct RoomEntry {
    seller: String,
    claims: usize,
    stop_newest: CancellationToken,
    newest: Arc<Mutex<EncoderActivity>>,
    /// When a connection last arrived while another was sending.
    contested_at: Option<Instant>,
    /// Held by the connection whose relay is running.
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// What the table and a connection know of each other.
#[derive(Default)]
pub(super) struct EncoderActivity {
    pub(super) received_at: Option<Instant>,
    rival_refused_at: Option<Instant>,
}

impl EncoderActivity {
    pub(super) fn has_rival(&self) -> bool {
        is_within(self.rival_refused_at, RIVAL_SHOWN)
    }
}

fn is_within(event: Option<Instant>, span: Duration) -> bool {
    event.is_some_and(|at| at.elapsed() < span)
}

/// A connection's place in the table, until it is dropped.
pub(super) struct StreamClaim {
    /// Cancelled when a newer connection claims the room, or the gateway stops.
    pub(super) stop: CancellationToken,
    pub(super) activity: Arc<Mutex<EncoderActivity>>,
    table: Arc<StreamTable>,
    room: String,
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl StreamTable {
    pub(super) fn new(max_streams: usize, stop_all: CancellationToken) -> Arc<StreamTable> {
        Arc::new(StreamTable {
            max_streams,
            stop_all,
            rooms: Mutex::default(),
            limiter: Mutex::new(SellerLimiter::new(CLAIM_BURST, CLAIM_INTERVAL)),
        })
    }

    /// A takeover adds no stream, so the limits on streams do not refuse it.
    pub(super) fn claim(self: &Arc<Self>, room: &str, seller: &str) -> Result<StreamClaim, StreamLimit> {
        if !self.limiter.lock().admit(seller, Instant::now().into_std()) {
            return Err(StreamLimit::Rate);
        }
        let mut rooms = self.rooms.lock();
        if !rooms.contains_key(room) {
            if rooms.len() >= self.max_streams {
                return Err(StreamLimit::Total(self.max_streams));
            }
            if rooms.values().filter(|entry| entry.seller == seller).count() >= MAX_STREAMS_PER_SELLER {
                return Err(StreamLimit::Seller(MAX_STREAMS_PER_SELLER));
            }
        }
        let entry = rooms.entry(room.to_owned()).or_default();
        let is_sending = is_within(entry.newest.lock().received_at, SENDING);
        if is_sending && is_within(entry.contested_at.replace(Instant::now()), CONTESTED) {
            entry.newest.lock().rival_refused_at = Some(Instant::now());
            return Err(StreamLimit::SecondEncoder);
        }
        entry.newest = Arc::default();
        entry.seller = seller.to_owned();
        entry.claims += 1;
        entry.stop_newest.cancel();
        entry.stop_newest = self.stop_all.child_token();
        let claim = StreamClaim {
            stop: entry.stop_newest.clone(),
            activity: entry.newest.clone(),
            table: self.clone(),
            room: room.to_owned(),
            turn: entry.turn.clone(),
        };
        metrics::set_streams(rooms.len());
        Ok(claim)
    }
}

impl StreamClaim {
    /// Waits until the room's previous relay has ended. Returns `None` if this claim is stopped first.
    pub(super) async fn wait_for_turn(&self) -> Option<tokio::sync::OwnedMutexGuard<()>> {
        tokio::select! {
            biased;
            () = self.stop.cancelled() => None,
            turn = self.turn.clone().lock_owned() => Some(turn),
        }
    }
}

impl Drop for StreamClaim {
    fn drop(&mut self) {
        let mut rooms = self.table.rooms.lock();
        let Some(entry) = rooms.get_mut(&self.room) else { return };
        entry.claims -= 1;
        if entry.claims == 0 {
            rooms.remove(&self.room);
            metrics::set_streams(rooms.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    #[test]
    fn limits_refuse_a_new_stream_but_not_a_takeover() {
        let table = StreamTable::new(9, CancellationToken::new());
        let _claims: Vec<_> = (0..8)
            .map(|n| table.claim(&format!("lot-{n}"), "ann").unwrap())
            .collect();
        assert_eq!(table.claim("ninth", "ann").err(), Some(StreamLimit::Seller(8)));
        let last = table.claim("vase", "bob").unwrap();
        assert!(table.claim("lot-0", "ann").is_ok());
        assert_eq!(table.claim("lamp", "cho").err(), Some(StreamLimit::Total(9)));
        drop(last);
        assert!(table.claim("lamp", "cho").is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_newest_claim_runs_and_only_after_the_previous_relay() {
        let table = StreamTable::new(1, CancellationToken::new());
        let first = table.claim("lamp", "ann").unwrap();
        let running = first.wait_for_turn().await.unwrap();
        let second = table.claim("lamp", "ann").unwrap();
        let third = table.claim("lamp", "ann").unwrap();
        assert!(first.stop.is_cancelled());
        assert!(second.wait_for_turn().await.is_none());
        drop(second);
        assert!(timeout(Duration::from_secs(60), third.wait_for_turn()).await.is_err());
        drop(running);
        assert!(third.wait_for_turn().await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn of_two_sending_encoders_the_newer_keeps_the_room_until_it_falls_silent() {
        let table = StreamTable::new(1, CancellationToken::new());
        let send = |claim: &StreamClaim| claim.activity.lock().received_at = Some(Instant::now());
        let laptop = table.claim("lamp", "ann").unwrap();
        send(&laptop);
        let phone = table.claim("lamp", "ann").unwrap();
        assert!(laptop.stop.is_cancelled() && !phone.activity.lock().has_rival());
        for _ in 0..500 {
            tokio::time::advance(Duration::from_secs(2)).await;
            send(&phone);
            assert_eq!(table.claim("lamp", "ann").err(), Some(StreamLimit::SecondEncoder));
        }
        assert!(!phone.stop.is_cancelled() && phone.activity.lock().has_rival());
        tokio::time::advance(SENDING).await;
        assert!(table.claim("lamp", "ann").is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_seller_who_keeps_reconnecting_is_refused_and_keeps_the_stream() {
        let table = StreamTable::new(2, CancellationToken::new());
        let claims: Vec<_> = (0..100).filter_map(|_| table.claim("lamp", "ann").ok()).collect();
        assert_eq!(claims.len(), 32);
        assert!(!claims[31].stop.is_cancelled());
        assert!(table.claim("vase", "bob").is_ok());
        drop(claims);
        tokio::time::advance(Duration::from_millis(500)).await;
        assert!(table.claim("lamp", "ann").is_ok());
        assert!(table.claim("lamp", "ann").is_err());
    }
}
