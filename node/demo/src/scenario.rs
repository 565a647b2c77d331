//! The demo's seeded workload: shows with live video, and two series of stand-alone auctions with other closing rules.
//!
//! Everything uses the public protocol, as a browser would.

use crate::crowd::Crowd;
use crate::guests::ClientFactory;
use crate::items::{Item, RECORD, WRISTWATCH};
use crate::sellers::Sellers;
use crate::show;
use anyhow::{Context as _, Result};
use client::SeededRng;
use client::wire::{NewAuction, SoftClose};
use std::time::{Duration, UNIX_EPOCH};
use tokio_util::sync::CancellationToken;

/// Pause between two shows, or two auctions of a series.
const INTERVAL: Duration = Duration::from_secs(8);
/// Retry delay after a failed round, for example while a node is down.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Failures in a row at which a series is reported as an error. Fewer are expected while a node is down.
const FAILURES_REPORTED: u32 = 15;
const BOTS: usize = 3;

/// An item that is auctioned again and again.
struct AuctionSeries {
    slug: &'static str,
    seller: &'static str,
    item: Item,
    duration_ms: u64,
    soft_close: Option<SoftClose>,
    /// Delay of a scheduled start. 0 starts the auction immediately.
    scheduled_ms: u64,
}

const SOFT_CLOSE: AuctionSeries = AuctionSeries {
    slug: "soft",
    seller: "Euljiro",
    item: WRISTWATCH,
    duration_ms: 150_000,
    soft_close: Some(SoftClose {
        window_ms: 15_000,
        reset_to_ms: 20_000,
        extensions_max: 5,
    }),
    scheduled_ms: 0,
};

const FIXED_DEADLINE: AuctionSeries = AuctionSeries {
    slug: "fixed",
    seller: "Inkwell",
    item: RECORD,
    duration_ms: 120_000,
    soft_close: None,
    scheduled_ms: 45_000,
};

/// Runs the shows and the series until `stop` is cancelled.
pub(crate) async fn run(clients: ClientFactory, sellers: Sellers, seed: u64, bots: bool, stop: CancellationToken) {
    let (clients, sellers, stop) = (&clients, &sellers, &stop);
    let rng = |series: u64, round: u64| SeededRng::new(seed).fork(series).fork(round);
    let (soft, fixed) = (&SOFT_CLOSE, &FIXED_DEADLINE);
    // Without bots, a second stream would have no audience.
    let shows = if bots { &show::SHOWS[..] } else { &show::SHOWS[..1] };
    let (mut shippers, mut broadcasts) = (vec![soft.seller, fixed.seller], Vec::new());
    for (number, series) in (3..).zip(shows) {
        shippers.push(series.seller);
        broadcasts.push(repeat("show", move |n| {
            Box::pin(show::run(clients, sellers, series, rng(number, n), bots, stop))
        }));
    }
    let shippers = shippers.into_iter().filter(|_| sellers.have_accounts());
    let shipping = shippers.map(|name| repeat("shipping", move |_| Box::pin(sellers.ship_orders(name))));
    let all = futures_util::future::join4(
        futures_util::future::join_all(shipping),
        futures_util::future::join_all(broadcasts),
        repeat(soft.slug, |n| {
            Box::pin(sell(clients, sellers, soft, rng(1, n), bots, stop))
        }),
        repeat(fixed.slug, |n| {
            Box::pin(sell(clients, sellers, fixed, rng(2, n), bots, stop))
        }),
    );
    stop.run_until_cancelled(all).await;
}

/// Runs numbered rounds forever.
async fn repeat<F: Future<Output = Result<()>>>(series: &str, round: impl Fn(u64) -> F) {
    let mut failures = 0;
    for n in 0..=u64::MAX {
        let pause = match round(n).await {
            Ok(()) => {
                failures = 0;
                INTERVAL
            }
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(series, error, "a demo round failed; retrying");
                failures += 1;
                if failures == FAILURES_REPORTED {
                    tracing::error!(series, error, "a demo seller keeps failing; still retrying");
                }
                RETRY_DELAY
            }
        };
        tokio::time::sleep(pause).await;
    }
}

/// Wall-clock time in Unix milliseconds.
pub(crate) fn wall_ms() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64)
}

/// Runs one auction from creation to close.
async fn sell(
    clients: &ClientFactory,
    sellers: &Sellers,
    series: &AuctionSeries,
    rng: SeededRng,
    bots: bool,
    stop: &CancellationToken,
) -> Result<()> {
    let seller = sellers.sign_in(series.seller).await?;
    let api = clients.api().with_token(&seller.token);
    let mut crowd = Crowd::sign_in(clients, if bots { BOTS } else { 0 }, rng).await?;
    // The timestamp keeps ids unique when the demo runs again in the same directory.
    let id = format!("{}-{}", series.slug, wall_ms() / 1000);
    let auction = NewAuction {
        soft_close: series.soft_close,
        ..series.item.auction(&id, series.duration_ms)
    };
    api.create(&auction).await.context("creating an auction")?;
    series.item.upload_photo(&api, &seller.token, &id).await;
    if series.scheduled_ms > 0 {
        let scheduled = api.schedule(&id, wall_ms() + series.scheduled_ms).await;
        scheduled.context("scheduling an auction")?;
    } else {
        api.start(&id).await.context("starting an auction")?;
    }
    let closed = stop.child_token();
    let _stop_bots = closed.clone().drop_guard();
    crowd.chat(&id, &closed);
    crowd.bid(&id, &series.item, &closed);
    clients.wait_for_close(&id, &closed).await;
    Ok(())
}
