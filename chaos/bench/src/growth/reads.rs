//! Measures a running site: idle, under each request of the growth test's list, and under page loads.

use super::{
    cost::{COUNTERS, Cost, ThreadTimes},
    fill::{Contents, OPERATOR_NAME},
    history::{BEST_BUYER, LARGE_SELLER, REGULARS, SELLERS, account_name},
    site::Site,
    user::User,
};
use crate::overload::page;
use anyhow::{Context as _, Result, bail, ensure};
use reqwest::Method;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// A test keeps this list equal to the API's GET operations.
const REQUESTS: &str = include_str!("../../../../router/tests/growth/requests.txt");
const REPEATS_MAX: u64 = 60;
const TIME_PER_REQUEST: Duration = Duration::from_millis(300);
/// Refills a user's quota.
const QUOTA_PAUSE: Duration = Duration::from_secs(4);
const PRICE: u64 = 1_000;
/// Queries that only the oldest lot matches.
const OLDEST_LOT_SEARCHES: [(&str, &str); 5] = [
    ("word", "astrolabe"),
    ("common_and_rare_word", "vintage+astro"),
    ("prefix", "astrol"),
    ("typo", "astrolbae&fuzzy=true"),
    ("korean", "혼천의"),
];

pub(super) struct Reads {
    /// Per second.
    pub(super) idle: Cost,
    pub(super) page_load: Cost,
    pub(super) requests: Vec<MeasuredRequest>,
    /// Whether each kind of search has the oldest lot on its first page.
    pub(super) finds_oldest: Vec<(&'static str, bool)>,
}

pub(super) struct MeasuredRequest {
    pub(super) path: &'static str,
    /// It reads all history, or a list that a small site has not filled.
    pub(super) may_grow: bool,
    /// `None` if the binary lacks the route.
    pub(super) cost: Option<Cost>,
}

/// Runs `load`, which returns its number of operations.
async fn cost_of(site: &Site, load: impl Future<Output = Result<u64>>) -> Result<Cost> {
    let before = site.metrics().await?;
    let cpu = ThreadTimes::now(&site.pids())?;
    let started_at = Instant::now();
    let operations = Box::pin(load).await? as f64;
    let per_s = operations / started_at.elapsed().as_secs_f64();
    let cpu_us = cpu.elapsed()?.as_secs_f64() * 1e6 / operations;
    let metrics = site.metrics().await?.since(&before);
    Ok(Cost {
        cpu_us,
        counts: COUNTERS.map(|(_, metric)| metrics.sum(metric).map(|total| total / operations)),
        response_bytes: 0,
        per_s,
    })
}

pub(super) async fn measure(site: &Site, contents: &Contents, duration: Duration) -> Result<Reads> {
    let wait = async {
        sleep(duration).await;
        Ok(duration.as_secs())
    };
    let idle = cost_of(site, wait).await?;
    let users = User::sign_in_all(site, 0..SELLERS + REGULARS).await?;
    let requests = Box::pin(measure_requests(site, contents, &users)).await?;
    let mut finds_oldest = Vec::new();
    for (kind, query) in OLDEST_LOT_SEARCHES {
        let found = users[LARGE_SELLER].get(&format!("search?q={query}")).await?;
        finds_oldest.push((kind, found["items"][0]["auction"]["id"] == contents.oldest_lot));
    }
    let urls: Vec<String> = site.nodes.iter().map(|node| node.http.clone()).collect();
    let tokens: Vec<&str> = users[SELLERS..].iter().map(|user| user.token.as_str()).collect();
    let page_load = cost_of(site, Box::pin(page::load_for(&urls, &tokens, "live", duration))).await;
    Ok(Reads {
        idle,
        page_load: page_load.context("loading the room page")?,
        requests,
        finds_oldest,
    })
}

/// Creates what is open on a site of any size, and returns the id of the next show.
async fn open_lots(seller: &User, buyer: &User) -> Result<String> {
    for (lot, bid) in [("live", PRICE / 2), ("unpaid", PRICE)] {
        seller.list(lot, "Vintage lamp", PRICE).await?;
        seller.start(lot).await?;
        buyer.bid(lot, bid).await?;
    }
    seller.list("queued", "Vintage vase", PRICE).await?;
    seller.create_show("queued").await
}

async fn measure_requests(site: &Site, contents: &Contents, users: &[User]) -> Result<Vec<MeasuredRequest>> {
    let seller = &users[LARGE_SELLER];
    let buyer = &users[BEST_BUYER];
    let staff = User::sign_in(site, OPERATOR_NAME, 0).await?;
    let next_show = open_lots(seller, buyer).await?;
    let handle = account_name(LARGE_SELLER);
    let names = [
        ("{lot}", contents.oldest_lot.as_str()),
        ("{show}", contents.oldest_show.as_str()),
        ("{order}", contents.oldest_order.as_str()),
        ("{tracking}", contents.oldest_tracking.as_str()),
        ("{next_show}", next_show.as_str()),
        ("{seller}", seller.id.as_str()),
        ("{buyer}", buyer.id.as_str()),
        ("{handle}", handle.as_str()),
        ("{live}", "live"),
        ("{unpaid}", "unpaid"),
        ("{shard}", "1"),
        ("{document}", "terms"),
    ];
    site.wait_until_quiet().await?;
    let mut requests = Vec::new();
    for line in REQUESTS.lines() {
        let mut words = line.split(' ');
        let user = match words.next() {
            Some("buyer") => buyer,
            Some("seller") => seller,
            Some("staff") => &staff,
            _ => continue,
        };
        let path = words.next().context("a request has no path")?;
        let note = words.next().unwrap_or_default();
        let status = note.strip_prefix("status=").unwrap_or("200").parse()?;
        let filled = names
            .iter()
            .fold(path.to_owned(), |path, &(name, value)| path.replace(name, value));
        requests.push(MeasuredRequest {
            path,
            may_grow: note == "all" || note.starts_with("window="),
            cost: Box::pin(measure_request(site, user, &filled, status)).await?,
        });
    }
    Ok(requests)
}

/// The mean includes the first request, so work that a cache hides from the others still counts.
async fn measure_request(site: &Site, user: &User, path: &str, expected: u16) -> Result<Option<Cost>> {
    // A run that exhausts the user's quota is discarded. The last try is for a route with a small quota.
    for repeats in [REPEATS_MAX, REPEATS_MAX, 1] {
        let mut status = expected;
        let mut body = bytes::Bytes::new();
        let load = async {
            let deadline = Instant::now() + TIME_PER_REQUEST;
            let mut sent = 0;
            while sent == 0 || (sent < repeats && status == expected && Instant::now() < deadline) {
                sent += 1;
                let response = user.request(Method::GET, &page::uncached(path, sent)).send().await?;
                status = response.status().as_u16();
                body = response.bytes().await?;
            }
            anyhow::Ok(sent)
        };
        let cost = cost_of(site, load).await?;
        let text = String::from_utf8_lossy(&body);
        match status {
            429 => sleep(QUOTA_PAUSE).await,
            404 if text.contains("no_such_path") => return Ok(None),
            _ => {
                ensure!(status == expected, "GET {path} failed with {status}: {text}");
                return Ok(Some(Cost {
                    response_bytes: body.len(),
                    ..cost
                }));
            }
        }
    }
    bail!("GET {path} stays rate-limited")
}
