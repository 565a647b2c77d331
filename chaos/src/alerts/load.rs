//! Background load and fixtures for the alert scenarios. Failed requests are expected and ignored.

use anyhow::{Context as _, Result};
use client::{Api, Role, wire::NewAuction};
use harness::upload;
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;

/// Running load. Dropping it stops the tasks.
pub(super) struct Load(#[allow(dead_code)] JoinSet<()>);

fn auction(id: &str, duration_ms: u64) -> NewAuction {
    NewAuction {
        id: Some(id.into()),
        title: "Load".into(),
        currency: "KRW".into(),
        start_price: 100,
        increments: Some(vec![[0, 1]]),
        duration_ms,
        guests: Some(true),
        ..NewAuction::default()
    }
}

/// Starts `bidders` clients that bid continuously on eight auctions, about one per shard.
pub(super) async fn bids(api: &Api, name: &str, bidders: usize) -> Result<Load> {
    let seller = api.guest("load", Role::Seller).await?;
    let selling = api.with_token(&seller.token);
    let mut tasks = JoinSet::new();
    for n in 0..bidders {
        let id: Arc<str> = format!("{name}-{}", n % 8).into();
        if n < 8 {
            selling.create(&auction(&id, 3_600_000)).await?;
            selling.start(&id).await?;
        }
        let session = api.guest(&format!("b{n}"), Role::Bidder).await?;
        let (api, name) = (api.with_token(&session.token), name.to_owned());
        tasks.spawn(async move {
            let mut amount = 100;
            for k in 0..=u64::MAX {
                match api.bid(&id, amount, &format!("{name}-{n}-{k}")).await {
                    Ok(verdict) => amount = amount.max(verdict.price) + 1,
                    // Others have probably raised the price meanwhile.
                    Err(_) => amount += 10,
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        });
    }
    Ok(Load(tasks))
}

/// Creates drafts with long descriptions, which grow the WAL regardless of the bid rate limit.
pub(super) async fn drafts(api: &Api, name: &str, sellers: usize) -> Result<Load> {
    let mut tasks = JoinSet::new();
    for n in 0..sellers {
        let session = api.guest(&format!("d{n}"), Role::Seller).await?;
        let (api, name) = (api.with_token(&session.token), name.to_owned());
        tasks.spawn(async move {
            for k in 0..=u64::MAX {
                let draft = NewAuction {
                    description: Some("a very long story ".repeat(200)),
                    ..auction(&format!("{name}-draft-{n}-{k}"), 3_600_000)
                };
                // A leader that is low on disk space rejects these until leadership moves.
                let _ = api.create(&draft).await;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        });
    }
    Ok(Load(tasks))
}

/// Starts one-second auctions continuously, from `sellers` clients.
pub(super) async fn closes(api: &Api, name: &str, sellers: usize) -> Result<Load> {
    let mut tasks = JoinSet::new();
    for n in 0..sellers {
        let session = api.guest(&format!("s{n}"), Role::Seller).await?;
        let (api, name) = (api.with_token(&session.token), name.to_owned());
        tasks.spawn(async move {
            for k in 0..=u64::MAX {
                let id = format!("{name}-{n}-{k}");
                if api.create(&auction(&id, 1_000)).await.is_ok() {
                    let _ = api.start(&id).await;
                }
                tokio::time::sleep(Duration::from_millis(300)).await;
            }
        });
    }
    Ok(Load(tasks))
}

/// Creates an auction with one bid, cancels it and returns its id.
pub(super) async fn closed_auction(api: &Api, id: &str) -> Result<String> {
    let seller = api.guest("over", Role::Seller).await?;
    let selling = api.with_token(&seller.token);
    selling.create(&auction(id, 3_600_000)).await?;
    selling.start(id).await?;
    let bidder = api.guest("over", Role::Bidder).await?;
    api.with_token(&bidder.token).bid(id, 100, "only").await?;
    selling.cancel(id, "enough").await?;
    Ok(id.to_owned())
}

/// One white pixel, as GIF.
const PIXEL_GIF: &[u8] = b"GIF89a\x01\0\x01\0\x80\0\0\xff\xff\xff\0\0\0,\0\0\0\0\x01\0\x01\0\0\x02\x02D\x01\0;";

/// An item's only uploaded image, accessed as its seller.
pub(super) struct UploadedImage {
    http: reqwest::Client,
    token: String,
    /// URL of the item's media list.
    list: String,
    id: String,
}

/// Creates an item and uploads an image to the first node.
pub(super) async fn upload_image(api: &Api, id: &str) -> Result<UploadedImage> {
    let seller = api.guest("picture", Role::Seller).await?;
    api.with_token(&seller.token).create(&auction(id, 3_600_000)).await?;
    let (http, gif) = (reqwest::Client::new(), bytes::Bytes::from_static(PIXEL_GIF));
    Ok(UploadedImage {
        id: upload(&http, api, &seller.token, id, &gif, gif.len()).await?,
        list: format!("{}/api/v1/auctions/{id}/media", api.nodes()[0]),
        token: seller.token,
        http,
    })
}

impl UploadedImage {
    /// The status of the image's media job.
    pub(super) async fn job_status(&self) -> Result<String> {
        let list = self.http.get(&self.list).bearer_auth(&self.token);
        let media: serde_json::Value = list.send().await?.error_for_status()?.json().await?;
        let work = media["items"][0]["work"].as_str();
        work.map(str::to_owned)
            .with_context(|| format!("the item has no image: {media}"))
    }

    pub(super) async fn delete(&self) -> Result<()> {
        let request = self.http.delete(format!("{}/{}", self.list, self.id));
        request.bearer_auth(&self.token).send().await?.error_for_status()?;
        Ok(())
    }
}
