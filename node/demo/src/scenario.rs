//! The demo's seeded workload. Each series of auctions has its own terms, and bots bid and chat. The first
//! series also has live video.
//!
//! Everything uses the public protocol, as a browser would.

use crate::guests::ClientFactory;
use crate::video::DemoPublisher;
use anyhow::{Context as _, Result};
use client::bots::{Bidder, BidderOptions, Chatter, ChatterOptions, Watcher};
use client::wire::{NewAuction, Rush, SoftClose};
use client::{Role, SeededRng};
use std::time::{Duration, UNIX_EPOCH};
use tokio_util::sync::CancellationToken;

/// Pause between two auctions of a series.
const INTERVAL: Duration = Duration::from_secs(8);
/// Retry delay after a failed round, for example while a node is down.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The items and terms of one series of auctions.
struct AuctionSeries {
    slug: &'static str,
    titles: &'static [&'static str],
    start_price: u64,
    step: u64,
    duration_ms: u64,
    rush: Option<(u64, u64, u64)>,
    soft_close: Option<(u64, u64, u32)>,
    bidders: u64,
    video: bool,
    /// Delay of a scheduled start. 0 starts the auction immediately.
    scheduled_ms: u64,
}

const SERIES: &[AuctionSeries] = &[
    AuctionSeries {
        slug: "rush",
        titles: &[
            "달항아리 · Moon jar, white porcelain",
            "청자 매병 · Celadon vase",
            "나전칠기함 · Mother-of-pearl box",
        ],
        start_price: 100_000,
        step: 5_000,
        duration_ms: 240_000,
        rush: Some((300_000, 1_500_000, 15_000)),
        soft_close: None,
        bidders: 5,
        video: true,
        scheduled_ms: 0,
    },
    AuctionSeries {
        slug: "soft",
        titles: &[
            "필름 카메라 · Film camera, 1974",
            "턴테이블 · Turntable, belt drive",
            "만년필 · Fountain pen, gold nib",
        ],
        start_price: 50_000,
        step: 1_000,
        duration_ms: 150_000,
        rush: None,
        soft_close: Some((15_000, 20_000, 5)),
        bidders: 4,
        video: false,
        scheduled_ms: 0,
    },
    AuctionSeries {
        slug: "fixed",
        titles: &[
            "한정판 운동화 · Sneakers, limited",
            "수제 도마 · Walnut board, handmade",
            "산양삼 세트 · Wild ginseng set",
        ],
        start_price: 30_000,
        step: 1_000,
        duration_ms: 120_000,
        rush: None,
        soft_close: None,
        bidders: 3,
        video: false,
        scheduled_ms: 45_000,
    },
];

/// Display names of the bots.
const NAMES: &[&str] = &[
    "Minji", "Jun", "Sora", "Haru", "Yuna", "Ken", "Mina", "Taeo", "Rin", "Dana", "Jiho", "Aoi",
];

/// Runs all series until `stop` is cancelled.
pub(crate) async fn run(clients: ClientFactory, seed: u64, bots: bool, stop: CancellationToken) {
    let tasks = SERIES.iter().enumerate().map(|(i, series)| {
        let (clients, stop) = (clients.clone(), stop.clone());
        async move {
            let rng = SeededRng::new(seed).fork(i as u64);
            for n in 0_u64.. {
                let round = round(&clients, series, n, rng.fork(n), bots, &stop);
                let pause = match round.await {
                    Ok(()) => INTERVAL,
                    Err(error) => {
                        tracing::warn!(series = series.slug, error = %format!("{error:#}"), "a demo auction failed; retrying");
                        RETRY_DELAY
                    }
                };
                tokio::select! { () = stop.cancelled() => return, () = tokio::time::sleep(pause) => {} }
            }
        }
    });
    futures_util::future::join_all(tasks).await;
}

/// Wall-clock time in Unix milliseconds.
pub(crate) fn wall_ms() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64)
}

fn definition(series: &AuctionSeries, n: u64, id: &str) -> NewAuction {
    let title = series.titles[(n as usize) % series.titles.len()];
    NewAuction {
        id: Some(id.to_string()),
        title: title.to_string(),
        description: Some("데모 상품입니다. A demo item: nothing is really sold.".into()),
        currency: "KRW".into(),
        start_price: series.start_price,
        increments: Some(vec![[0, series.step], [series.start_price * 5, series.step * 5]]),
        duration_ms: series.duration_ms,
        rush: series.rush.map(|(cut_ppm_max, cut_per_raise_ppm, floor_ms)| Rush {
            cut_ppm_max,
            cut_per_raise_ppm,
            floor_ms,
        }),
        soft_close: series
            .soft_close
            .map(|(window_ms, reset_to_ms, extensions_max)| SoftClose {
                window_ms,
                reset_to_ms,
                extensions_max,
            }),
        guests: Some(true),
        ..NewAuction::default()
    }
}

/// Runs one auction from creation to close.
async fn round(
    clients: &ClientFactory,
    series: &AuctionSeries,
    n: u64,
    mut rng: SeededRng,
    bots: bool,
    stop: &CancellationToken,
) -> Result<()> {
    let seller = clients.sign_in("Seller", Role::Seller).await?;
    let api = clients.api().with_token(&seller.token);
    // The timestamp keeps ids unique when the demo runs again in the same directory.
    let id = format!("{}-{n}-{}", series.slug, wall_ms() / 1000);
    api.create(&definition(series, n, &id))
        .await
        .context("creating an auction")?;
    let video = if series.video {
        Some(DemoPublisher::publish(clients, 0, &id, &seller.token)?)
    } else {
        None
    };
    if series.scheduled_ms > 0 {
        api.schedule(&id, wall_ms() + series.scheduled_ms)
            .await
            .context("scheduling an auction")?;
    } else {
        api.start(&id).await.context("starting an auction")?;
    }
    // The guard stops the bots when the round ends.
    let round_ended = stop.child_token();
    let guard = round_ended.clone().drop_guard();
    if bots {
        spawn_bots(clients, series, &id, &mut rng, &round_ended).await?;
    }
    let (socket, notices) = clients.connect(None, 0, rng.next_u64());
    let watched = Watcher::new(socket, notices, id.clone()).run(round_ended.clone()).await;
    tracing::info!(auction = id, events = watched.events, "a demo auction closed");
    drop(guard);
    if let Some(video) = video {
        video.stop().await;
    }
    Ok(())
}

async fn spawn_bots(
    clients: &ClientFactory,
    series: &AuctionSeries,
    id: &str,
    rng: &mut SeededRng,
    round_ended: &CancellationToken,
) -> Result<()> {
    for i in 0..series.bidders {
        let name = rng.pick(NAMES).copied().unwrap_or("Mina");
        let guest = clients.guest(name, i as usize, rng.next_u64()).await?;
        let options = BidderOptions {
            auction: id.to_string(),
            user: guest.session.user.id.clone(),
            seed: rng.next_u64(),
            think_min: Duration::from_millis(1_500),
            think_max: Duration::from_millis(9_000),
            eager: 2,
            budget: series.start_price * rng.between(3, 12),
            bids_max: 200,
        };
        tokio::spawn(Bidder::new(guest.socket, guest.notices, options).run(round_ended.clone()));
    }
    for i in 0..2_usize {
        let name = rng.pick(NAMES).copied().unwrap_or("Haru");
        let guest = clients.guest(name, i + 1, rng.next_u64()).await?;
        let options = ChatterOptions {
            auction: id.to_string(),
            seed: rng.next_u64(),
            pause_min: Duration::from_secs(3),
            pause_max: Duration::from_secs(14),
            phrases: Vec::new(),
            lines_max: 100,
        };
        tokio::spawn(Chatter::new(guest.socket, guest.notices, options).run(round_ended.clone()));
    }
    Ok(())
}
