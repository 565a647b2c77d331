//! The latency of a checkout of ten lots and of the seller's confirmation, when the nodes are far apart.
//!
//! Each node is reached through a TCP proxy that delays both directions. Clients are next to their node.
//!
//! The result is the median of nine orders. The checkout is sent 2 s after the last close, or at once. In the second
//! case, its first attempt does not find the last lot, so it waits for the handover and runs again.

use super::{
    cost::rounded,
    shop::{NODES, Shop, User},
};
use crate::setup::median;
use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use std::{io, path::Path, time::Duration};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

/// The round trip of a call to each node.
const ROUND_TRIPS_MS: [u64; 3] = [40, 70, 100];
const LOTS: usize = 10;
/// Orders per measurement. Their parties and lots hash to different shards.
const ORDERS: usize = 9;
/// Stands in for the time that a buyer takes to enter an address.
const TYPING_TIME: Duration = Duration::from_secs(2);

pub(super) async fn measure(dir: &Path, shards: u32, results: &mut Value) -> Result<()> {
    let (mut listeners, mut ports, mut proxies) = (Vec::new(), Vec::new(), JoinSet::new());
    for node in NODES {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        ports.push((node, listener.local_addr()?.port()));
        listeners.push(listener);
    }
    let mut shop = Shop::start(dir, shards, None, ports).await?;
    for ((node, listener), round_trip_ms) in NODES.into_iter().zip(listeners).zip(ROUND_TRIPS_MS) {
        proxies.spawn(proxy(
            listener,
            shop.cluster.grpc(node)?,
            Duration::from_millis(round_trip_ms / 2),
        ));
    }
    shop.wait_until_ready().await?;
    let shows = try_join_all((0..2 * ORDERS).map(|number| Show::run(&shop, number))).await?;
    for (shows, (suffix, pause)) in shows
        .chunks(ORDERS)
        .zip([("", TYPING_TIME), ("_at_close", Duration::ZERO)])
    {
        let (mut times, mut failures) = (Vec::new(), 0);
        for show in shows {
            match show.finish(pause).await {
                Ok(time) => times.push(time),
                Err(error) => {
                    eprintln!("{error:#}");
                    failures += 1;
                }
            }
        }
        let [checkout, confirmation] =
            [0, 1].map(|step| median(times.iter().map(|time| time[step].as_millis() as f64)));
        results[format!("distant_checkout_ms{suffix}")] = json!(checkout);
        results[format!("distant_confirmation_ms{suffix}")] = json!(confirmation);
        results[format!("distant_checkout_ratio{suffix}")] =
            json!(checkout.zip(confirmation).map(|(a, b)| rounded(a / b)));
        results[format!("distant_failures{suffix}")] = json!(failures);
    }
    shop.ensure_no_panics()
}

/// A show in which one buyer has won all lots but the last, which is live.
struct Show {
    seller: User,
    buyer: User,
    lots: Vec<String>,
}

impl Show {
    async fn run(shop: &Shop, number: usize) -> Result<Show> {
        let seller = shop.user(&format!("host{number}"), number).await?;
        let buyer = shop.user(&format!("fan{number}"), number).await?;
        let show = seller.post("shows", json!({"title": "Cameras"})).await?;
        let show = show["id"].as_str().context("the show has no id")?;
        let lots: Vec<String> = (0..LOTS).map(|lot| format!("lot-{number}-{lot}")).collect();
        for lot in &lots {
            seller.list(lot, Some(lot)).await?;
            seller
                .post(&format!("shows/{show}/lots"), json!({"auction": lot}))
                .await?;
        }
        let next = format!("shows/{show}/next");
        seller.post(&next, json!({})).await?;
        for lot in &lots[..LOTS - 1] {
            buyer.buy(lot).await?;
            seller.post(&next, json!({"after": lot})).await?;
        }
        Ok(Show { seller, buyer, lots })
    }

    /// Buys the last lot. Returns the durations of the checkout, which follows after `pause`, and of the confirmation.
    async fn finish(&self, pause: Duration) -> Result<[Duration; 2]> {
        self.buyer.buy(&self.lots[LOTS - 1]).await?;
        sleep(pause).await;
        let started_at = Instant::now();
        self.buyer.check_out(&self.lots, 1).await?;
        let checkout = started_at.elapsed();
        self.buyer.act(&self.lots, "report_payment").await?;
        let started_at = Instant::now();
        self.seller.act(&self.lots, "confirm_payment").await?;
        Ok([checkout, started_at.elapsed()])
    }
}

async fn proxy(listener: TcpListener, target: String, delay: Duration) {
    let mut connections = JoinSet::new();
    while let Ok((mut caller, _)) = listener.accept().await {
        let target = target.clone();
        connections.spawn(async move {
            let mut node = TcpStream::connect(target).await?;
            caller.set_nodelay(true).and(node.set_nodelay(true))?;
            let ((from_caller, to_caller), (from_node, to_node)) = (caller.split(), node.split());
            tokio::try_join!(
                copy_delayed(from_caller, to_node, delay),
                copy_delayed(from_node, to_caller, delay)
            )
        });
    }
}

async fn copy_delayed(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, delay: Duration) -> io::Result<()> {
    let (queue, mut chunks) = mpsc::channel::<(Instant, Vec<u8>)>(1024);
    let read = async move {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = from.read(&mut buffer).await?;
            if length == 0
                || queue
                    .send((Instant::now() + delay, buffer[..length].to_vec()))
                    .await
                    .is_err()
            {
                return io::Result::Ok(());
            }
        }
    };
    let write = async {
        while let Some((due_at, chunk)) = chunks.recv().await {
            sleep_until(due_at).await;
            to.write_all(&chunk).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}
