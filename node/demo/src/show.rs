//! The demo's shows: a seller streams each item while it is up for bids, and relists it for a later round.

use crate::crowd::Crowd;
use crate::guests::ClientFactory;
use crate::items::{CRAFTS, Item, VINTAGE};
use crate::sellers::Sellers;
use crate::video::{Audience, ClockClip, DemoPublisher};
use anyhow::{Context as _, Result};
use client::media::PublisherOptions;
use client::wire::{NewAuction, Rush};
use client::{Api, LotStatus, SeededRng, Session, Show, ShowPhase};
use reqwest::Method;
use serde_json::json;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// How long the seller presents an item before bidding opens.
const INTRODUCTION: Duration = Duration::from_secs(4);
/// How long a result is celebrated before the next item appears.
const CELEBRATION: Duration = Duration::from_secs(5);
/// Lots after which the show ends and another one starts. A show holds at most 100.
const LOTS_PER_SHOW: usize = 96;

/// A show that its seller runs again and again.
pub(crate) struct ShowSeries {
    pub(crate) seller: &'static str,
    title: &'static str,
    category: &'static str,
    lots: &'static [(Item, &'static [u8])],
    bots: usize,
    /// Whether a bot watches on every node.
    is_relayed: bool,
}

/// The first has the larger audience, so the home page features it.
pub(crate) static SHOWS: [ShowSeries; 2] = [
    ShowSeries {
        seller: "Sodam",
        title: "소담공방 도자기 라이브 · Korean ceramics and lacquerware",
        category: "art",
        lots: &CRAFTS,
        bots: 6,
        is_relayed: true,
    },
    ShowSeries {
        seller: "Dongmyo",
        title: "동묘 빈티지 라이브 · Vintage cameras and pens",
        category: "collectibles",
        lots: &VINTAGE,
        bots: 2,
        is_relayed: false,
    },
];

fn lot(item: &Item, id: &str) -> NewAuction {
    NewAuction {
        rush: Some(Rush {
            cut_ppm_max: 300_000,
            cut_per_raise_ppm: 1_500_000,
            floor_ms: 10_000,
        }),
        ..item.auction(id, 90_000)
    }
}

/// Creates a show with one lot of each item.
async fn prepare(series: &ShowSeries, sellers: &Sellers, seller: &Session, api: &Api) -> Result<Show> {
    // A visitor may have removed the category in the site's settings.
    let site = sellers.call(seller, Method::GET, "site", None).await?;
    let mut categories = site["categories"].as_array().into_iter().flatten();
    let is_offered = categories.any(|category| category["id"] == series.category);
    let details = json!({
        "title": series.title,
        "description": "Pieces from our shop, one after another. Every bid cuts the clock.",
        "category": is_offered.then_some(series.category),
    });
    let created = sellers.call(seller, Method::POST, "shows", Some(details)).await;
    let show: Show = serde_json::from_value(created.context("creating a show")?)?;
    for (n, (item, _)) in series.lots.iter().enumerate() {
        let id = format!("lot{n}-{}", show.id);
        api.create(&lot(item, &id)).await.context("creating a lot")?;
        item.upload_photo(api, &seller.token, &id).await;
        api.add_lot(&show.id, &id, None).await.context("adding a lot")?;
    }
    Ok(show)
}

/// A show in progress.
struct Broadcast {
    series: &'static ShowSeries,
    clients: ClientFactory,
    api: Api,
    id: String,
    clip: watch::Sender<ClockClip>,
    crowd: Crowd,
}

/// Runs one show from its creation to its end.
pub(crate) async fn run(
    clients: &ClientFactory,
    sellers: &Sellers,
    series: &'static ShowSeries,
    rng: SeededRng,
    bots: bool,
    stop: &CancellationToken,
) -> Result<()> {
    let seller = sellers.sign_in(series.seller).await?;
    let api = clients.api().with_token(&seller.token);
    let mut crowd = Crowd::sign_in(clients, if bots { series.bots } else { 0 }, rng).await?;
    let id = prepare(series, sellers, &seller, &api).await?.id;
    let ended = stop.child_token();
    let _stop_bots = ended.clone().drop_guard();
    crowd.chat(&id, &ended);
    if bots && series.is_relayed {
        erased::spawn(Audience::sign_in(clients, &id).await?.run(ended.clone()));
    }
    let (_, first_video) = series.lots[0];
    let (clip, clips) = watch::channel(ClockClip::parse(first_video)?);
    let options = PublisherOptions {
        clip: first_video.into(),
        // Silence would be two thirds of the packets, which the demo's unoptimised build relays to every node.
        audio: false,
        ..PublisherOptions::default()
    };
    let video = DemoPublisher::publish(clients, 0, &id, &seller.token, options)?;
    let mut broadcast = Broadcast {
        series,
        clip,
        clients: clients.clone(),
        api,
        id,
        crowd,
    };
    let played = tokio::select! {
        () = broadcast.sell_all(&ended) => Ok(()),
        played = video.play_on_time(clips) => played,
    };
    let result = broadcast.api.end_show(&broadcast.id).await;
    video.stop().await;
    played.and(result.map(drop).context("ending a show"))
}

impl Broadcast {
    /// Each round starts from the show's state, so the audience keeps its show after a failure.
    async fn sell_all(&mut self, stop: &CancellationToken) {
        while !stop.is_cancelled() {
            match self.sell_next(stop).await {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => tracing::warn!(error = %format!("{error:#}"), "a demo lot failed; retrying"),
            }
            sleep(CELEBRATION).await;
        }
    }

    /// Presents the next item and sells it. Returns false if the show is over.
    async fn sell_next(&mut self, stop: &CancellationToken) -> Result<bool> {
        let show = self.api.show(&self.id).await.context("reading the show")?;
        let next = show.lots.iter().find(|lot| lot.status != LotStatus::Closed);
        let Some(next) = next.filter(|_| show.phase != ShowPhase::Ended) else {
            return Ok(false);
        };
        // A visitor who enters as the seller can add lots, which have no video and attract no bots.
        let known = self.series.lots.iter().find(|(item, _)| item.title == next.title);
        if let Some((_, video)) = known {
            self.clip.send_replace(ClockClip::parse(video)?);
        }
        if next.status == LotStatus::Queued {
            sleep(INTRODUCTION).await;
            let started = self.api.next_lot(&self.id, show.last.as_deref()).await;
            started.context("starting a lot")?;
        }
        let closed = stop.child_token();
        let _stop_bidders = closed.clone().drop_guard();
        if let Some((item, _)) = known {
            self.crowd.bid(&next.auction, item, &closed);
        }
        self.clients.wait_for_close(&next.auction, &closed).await;
        if known.is_some() && show.lots.len() < LOTS_PER_SHOW {
            let relisted = self.api.relist_lot(&self.id, &next.auction).await;
            relisted.context("relisting a lot")?;
        }
        Ok(true)
    }
}
