//! The show of a run with regions. Its seller signs in at the home region, which places the show and its lots there.

use crate::run::testbed::retry;
use anyhow::{Context as _, Result, ensure};
use client::{Api, NewShow, Role, wire::Auction};
use std::time::Duration;

/// How long a lot may take to start, across faults.
const START_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub(crate) struct HostedShow {
    pub(crate) id: String,
    /// The seller's token.
    pub(crate) token: String,
}

impl HostedShow {
    /// The first node of `api` must be in the home region.
    pub(crate) async fn create(api: &Api) -> Result<HostedShow> {
        let token = api.pinned(0).guest("host", Role::Seller).await?.token;
        let details = NewShow {
            title: "Around the world".into(),
            ..NewShow::default()
        };
        let show = api.with_token(&token).create_show(&details).await;
        let id = show.context("creating the show")?.id;
        Ok(HostedShow { id, token })
    }

    /// Queues the draft `lot`, and starts it once the show has seen the previous lot close.
    pub(crate) async fn start_lot(&self, api: &Api, lot: &str) -> Result<Auction> {
        let previous = api.add_lot(&self.id, lot, None).await?.last;
        let start = async || {
            api.next_lot(&self.id, previous.as_deref()).await?;
            let auction = api.auction(lot).await?;
            ensure!(auction.seq > 0, "the lot has not opened");
            Ok(auction)
        };
        retry(START_TIMEOUT, POLL_INTERVAL, start).await
    }
}
