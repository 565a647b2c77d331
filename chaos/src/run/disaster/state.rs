//! Reads, through the public API, which of a run's facts are true in a restored cluster.
//!
//! The cluster's own jobs and timers run meanwhile. Effects are therefore read before their causes, so that a close
//! between two reads cannot look like an order without one.

use crate::run::{
    marketplace::{OrderClient, OrderRequest, items, outcome, read_pages, text},
    recorder::Inventory,
};
use anyhow::{Context as _, Result, ensure};
use client::{Api, ApiError, LotStatus, wire::Event};
use judge::history::RestoredCluster;
use reqwest::StatusCode;
use serde_json::Value;
use std::{collections::BTreeSet, time::Duration};

/// The facts that a row of a seller's orders shows, by the field that is then set.
const ORDER_FACTS: [(&str, &str); 4] = [
    ("address", "checked_out"),
    ("paid_ms", "paid"),
    ("shipped_ms", "shipped"),
    ("delivered_ms", "delivered"),
];

struct StateReader<'a> {
    api: &'a Api,
    client: OrderClient,
    inventory: &'a Inventory,
    state: RestoredCluster,
}

pub(super) async fn read(api: &Api, inventory: &Inventory, staff_token: &str) -> Result<RestoredCluster> {
    let mut reader = StateReader {
        api,
        client: OrderClient::new(api.nodes())?,
        inventory,
        state: RestoredCluster::default(),
    };
    for token in inventory.sellers.values().collect::<BTreeSet<_>>() {
        reader.read_orders(token).await?;
    }
    for id in inventory.subjects("show") {
        reader.read_show(id).await.with_context(|| format!("show {id}"))?;
    }
    for a in inventory.subjects("photo") {
        reader.read_photos(a).await.with_context(|| format!("photos of {a}"))?;
    }
    for (a, token) in &inventory.sellers {
        let read = reader.read_auction(a, token).await;
        read.with_context(|| format!("auction {a}"))?;
    }
    reader.read_accounts(staff_token).await?;
    Ok(reader.state)
}

fn if_found<T>(result: Result<T, ApiError>) -> Result<Option<T>> {
    match result {
        Err(error) if error.code() == Some("not_found") => Ok(None),
        result => Ok(Some(result?)),
    }
}

impl StateReader<'_> {
    async fn get_if_found(&self, path: String, token: &str) -> Result<Option<Value>> {
        let request = OrderRequest::get(path, token);
        let (status, body) = self.client.send(&request, 0).await?;
        let is_expected = status.is_success() || status == StatusCode::NOT_FOUND;
        ensure!(is_expected, "GET /api/v1/{} was refused: {body}", request.path);
        Ok(status.is_success().then_some(body))
    }

    async fn read_orders(&mut self, token: &str) -> Result<()> {
        for row in items(&read_pages(&self.client, token, "me/sales?limit=50").await?) {
            let (a, buyer, facts) = (text(&row["auction"]), &row["buyer"]["id"], &mut self.state.facts);
            let sale = outcome(buyer.as_str(), row["amount"].as_u64().unwrap_or_default());
            facts.push(format!("ordered {a} {sale}"));
            let steps = ORDER_FACTS.iter().filter(|(field, _)| !row[field].is_null());
            facts.extend(steps.map(|(_, kind)| format!("{kind} {a}")));
        }
        Ok(())
    }

    async fn read_show(&mut self, id: &str) -> Result<()> {
        let Some(show) = if_found(self.api.show(id).await)? else {
            return Ok(());
        };
        let facts = &mut self.state.facts;
        facts.push(format!("show {id}"));
        facts.extend(show.ended_at_ms.map(|_| format!("ended {id}")));
        for lot in &show.lots {
            let a = &lot.auction;
            facts.push(format!("queued {a} {id}"));
            if !matches!(lot.status, LotStatus::Queued | LotStatus::Skipped) {
                facts.push(format!("started {a} {id}"));
            }
            if lot.status == LotStatus::Closed {
                let sale = outcome(lot.winner.as_deref(), lot.price.unwrap_or_default());
                facts.push(format!("result {a} {sale}"));
            }
        }
        Ok(())
    }

    async fn read_photos(&mut self, a: &str) -> Result<()> {
        let token = self.inventory.sellers.get(a).context("it has no seller")?;
        let gallery = self.get_if_found(format!("auctions/{a}/media"), token).await?;
        for item in items(gallery.as_slice()) {
            let id = text(&item["id"]);
            self.state.facts.push(format!("photo {a} {id}"));
            if item["work"] != "ready" {
                continue;
            }
            self.state.facts.push(format!("photo_ready {a} {id}"));
            if let Err(error) = self.open_photo(item).await {
                let problem = format!("the photo {id} of {a} does not open: {error:#}");
                self.state.broken_photos.push(problem);
            }
        }
        Ok(())
    }

    /// Downloads and decodes every size of a photo, at every node.
    async fn open_photo(&self, item: &Value) -> Result<()> {
        let http = client::tls::http().timeout(Duration::from_secs(10)).build()?;
        let widths = item["shown"]["sizes"].as_array().filter(|widths| !widths.is_empty());
        for width in widths.context("it has no sizes")? {
            for node in self.api.nodes() {
                let url = format!("{node}{}/w{width}.webp", text(&item["at"]));
                let file = http.get(url).send().await?.error_for_status()?.bytes().await?;
                let found = image::load_from_memory(&file)?.width();
                ensure!(*width == found, "its size {width} is {found} pixels wide");
            }
        }
        Ok(())
    }

    async fn read_auction(&mut self, a: &str, token: &str) -> Result<()> {
        let api = self.api.with_token(token);
        let Some(auction) = if_found(api.auction(a).await)? else {
            return Ok(());
        };
        let state = &mut self.state;
        state.facts.push(format!("created {a}"));
        if auction.seq == 0 {
            return Ok(());
        }
        state.facts.push(format!("opened {a}"));
        if auction.is_closed() {
            let sale = outcome(auction.leader.as_deref(), auction.price);
            state.facts.push(format!("closed {a} {sale}"));
        }
        let export = api.export(a, false).await?;
        let mut lines = export.lines();
        let header: Value = serde_json::from_str(lines.next().context("the export is empty")?)?;
        let was_open = header["cuts"][0]["after"].as_u64().is_some_and(|after| after > 0);
        if was_open && auction.phase != "paused" {
            state.resumed.push(a.into());
        }
        let mut bids = lines.map(serde_json::from_str).collect::<Result<Vec<Event>, _>>()?;
        bids.retain(|event| ["bid", "raise"].contains(&&*event.ty));
        let ids = bids.iter().filter_map(|bid| bid.id.as_ref());
        state.facts.extend(ids.map(|id| format!("bid {a} {id}")));
        state.last_bids.extend(bids.pop().map(|bid| (a.into(), bid.seq, bid.h)));
        Ok(())
    }

    async fn read_accounts(&mut self, token: &str) -> Result<()> {
        let pages = read_pages(&self.client, token, "admin/audit?kind=action&limit=50").await?;
        let entries: Vec<_> = items(&pages).map(|entry| text(&entry["what"])).collect();
        let audited = self.inventory.subjects("audit").into_iter();
        let audited = audited.filter(|id| entries.iter().any(|what| what.contains(id)));
        self.state.facts.extend(audited.map(|id| format!("audit {id}")));
        for kind in ["account", "banned", "erased"] {
            for id in self.inventory.subjects(kind) {
                let account = self.get_if_found(format!("admin/users/{id}"), token).await?;
                let is_true = match kind {
                    "account" => account.is_some(),
                    "banned" => account.is_some_and(|account| account["blocked"].is_string()),
                    _ => account.is_none(),
                };
                self.state.facts.extend(is_true.then(|| format!("{kind} {id}")));
            }
        }
        Ok(())
    }
}
