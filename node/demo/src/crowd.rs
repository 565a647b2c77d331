//! The demo's bots: guests who chat in a show or an auction, and bid.

use crate::guests::ClientFactory;
use crate::items::Item;
use anyhow::Result;
use client::bots::{Bidder, BidderOptions, Chatter, ChatterOptions};
use client::{Role, SeededRng, Session};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Display names of the bots.
const NAMES: &[&str] = &[
    "Minji", "Jun", "Sora", "Haru", "Yuna", "Ken", "Mina", "Taeo", "Rin", "Dana", "Jiho", "Aoi",
];

/// A group of signed-in bots.
pub(crate) struct Crowd {
    clients: ClientFactory,
    guests: Vec<Session>,
    rng: SeededRng,
}

impl Crowd {
    pub(crate) async fn sign_in(clients: &ClientFactory, size: usize, mut rng: SeededRng) -> Result<Crowd> {
        let first = rng.below(NAMES.len() as u64) as usize;
        let mut guests = Vec::new();
        for index in first..first + size {
            guests.push(clients.sign_in(NAMES[index % NAMES.len()], Role::Bidder).await?);
        }
        let clients = clients.clone();
        Ok(Crowd { clients, guests, rng })
    }

    /// Has every bot join a show or an auction and chat there, until `stop` is cancelled.
    pub(crate) fn chat(&mut self, room: &str, stop: &CancellationToken) {
        for (node, guest) in self.guests.iter().enumerate() {
            let (socket, events) = self
                .clients
                .connect(Some(guest.token.clone()), node, self.rng.next_u64());
            let options = ChatterOptions {
                auction: room.to_owned(),
                seed: self.rng.next_u64(),
                pause_min: Duration::from_secs(3),
                pause_max: Duration::from_secs(40),
                phrases: Vec::new(),
                lines_max: u64::MAX,
            };
            erased::spawn(Chatter::new(socket, events, options).run(stop.clone()));
        }
    }

    /// Has every bot bid in an auction, until it closes or `stop` is cancelled.
    pub(crate) fn bid(&mut self, auction: &str, item: &Item, stop: &CancellationToken) {
        for (node, guest) in self.guests.iter().enumerate() {
            let (socket, events) = self
                .clients
                .connect(Some(guest.token.clone()), node, self.rng.next_u64());
            let options = BidderOptions {
                auction: auction.to_owned(),
                user: guest.user.id.clone(),
                seed: self.rng.next_u64(),
                think_min: Duration::from_secs(3),
                think_max: Duration::from_secs(20),
                eager: 2,
                budget: item.start_price * self.rng.between(2, 5),
                bids_max: 200,
            };
            erased::spawn(Bidder::new(socket, events, options).run(stop.clone()));
        }
    }
}
