//! Account data export: the profile, related auctions, orders, bids and chat messages as one JSON document.
//!
//! The export is never truncated. Lists are read page by page under backpressure from the client. If a read fails, the
//! response is aborted and is not valid JSON.

mod dto;

use super::profile;
use auction::{EventKind, Id};
use axum::{
    body::{Body, Bytes},
    extract::State,
    http::header,
    response::IntoResponse,
};
use commerce::{
    orders::{aftersale::privacy::orders_to_export, guests::party_ids},
    payout_accounts::PayoutAccount,
    records::Page,
    site::{applications, consents::Consents},
    wallet::Wallet,
};
use dto::{BidBody, ExportBody, ExportedPhoto, ExportedRecord, RelatedAuctionBody, WaitingPreBid};
use futures_util::{StreamExt, stream};
use marketplace::account::{Account, AccountOp, AuctionRef, Relations};
use router_auctions::{bidders_api::standing::BidderRecord, lists::AuctionLists};
use router_auth::TokenUser;
use router_core::{
    http::problem::{Problem, Problems},
    options::Options,
    ports::Freshness,
    records::OwnChatRecord,
    routing::{RouteError, ShardRouter},
};
use router_history::{HistoryState, archive_unavailable};
use router_inbox::{activity, email_settings::EmailSettings};
use router_orders::{
    aftersale::dto::{OrderMessage, OrderRating},
    orders::{ListScope, OrdersState, SaleSummary, settings::SellerSettings},
    payments_api::{payout_account::PayoutAccountBody, wallet::WalletBody},
};
use router_shows::search::{SearchState, scatter_gather::ListReader};
use router_site::{
    site::{applications::ApplicationBody, consents::AcceptedDocument},
    social::{Social, follows, images, profiles, reminders, saved_shows, user_directory},
};
use router_users::account_store::AccountStore;
use serde::Serialize;
use std::{collections::BTreeSet, io, mem, sync::Arc};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// Rows per list read.
const PAGE_SIZE: u32 = 100;
/// Events per read.
const EVENT_BATCH: usize = 500;

/// State of the export endpoint.
pub struct ExportState {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub accounts: Arc<AccountStore>,
    pub orders: Arc<OrdersState>,
    pub auction_lists: Arc<AuctionLists>,
    pub search: Arc<SearchState>,
    pub history: Arc<HistoryState>,
    pub social: Arc<Social>,
}

/// Export all data of the caller's account.
///
/// The response is streamed, and breaks off if a part cannot be read, so treat invalid JSON as a failure. `records` has
/// its values as they are stored, so their fields can change between releases.
#[utoipa::path(get, path = "/api/v1/me/export", tag = "export",
    responses((status = 200, body = ExportBody), Problems<401, 403, 503>))]
pub async fn export(
    State(state): State<Arc<ExportState>>,
    TokenUser(user): TokenUser,
) -> Result<impl IntoResponse, Problem> {
    let account = state.accounts.own_command(&user, AccountOp::Read).await?;
    let (out, mut chunks) = mpsc::channel(1);
    erased::spawn(write(state, account, out));
    // A failure before the first chunk can still be an ordinary error response.
    let first = chunks.recv().await.transpose()?;
    let rest = ReceiverStream::new(chunks).map(|chunk| chunk.map_err(|why| io::Error::other(why.code)));
    let body = stream::iter(first.map(Ok)).chain(rest);
    let attachment = "attachment; filename=\"rushroom-account.json\"";
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (header::CONTENT_DISPOSITION, attachment),
    ];
    Ok((headers, Body::from_stream(body)))
}

/// Streams the export until it is complete or the client disconnects.
async fn write(state: Arc<ExportState>, account: Arc<Account>, out: mpsc::Sender<Result<Bytes, Problem>>) {
    let mut file = ExportWriter {
        state,
        account,
        out: out.clone(),
        text: String::new(),
        separator: "",
    };
    let written = tokio::select! {
        written = file.write() => written,
        () = out.closed() => return,
    };
    if let Err(why) = written {
        // The client may already be gone.
        let _ = out.send(Err(why)).await;
    }
}

/// Incremental writer of the JSON document.
struct ExportWriter {
    state: Arc<ExportState>,
    account: Arc<Account>,
    out: mpsc::Sender<Result<Bytes, Problem>>,
    /// Output that is not yet sent.
    text: String,
    /// Separator before the next array element.
    separator: &'static str,
}

impl ExportWriter {
    async fn write(&mut self) -> Result<(), Problem> {
        let account = profile::AccountBody::from(&*self.account);
        let account = serde_json::to_string(&account).unwrap_or_default();
        self.text.push_str(account.strip_suffix('}').unwrap_or_default());
        let who = self.account.id.clone();
        self.profile(&who).await?;
        let bid_on = self.auctions().await?;
        self.orders().await?;
        self.checkouts().await?;
        self.after_sale(&who).await?;
        self.payment_details(&who).await?;
        self.records(&who).await?;
        self.begin("bids");
        for auction in &bid_on {
            self.bids(auction).await?;
        }
        self.text.push(']');
        self.pre_bids(&who).await?;
        self.messages().await?;
        self.text.push('}');
        self.send().await;
        Ok(())
    }

    async fn profile(&mut self, who: &Id) -> Result<(), Problem> {
        let social = &self.state.social;
        let bio = profiles::bio(social, who).await?;
        let recent_handles = crate::handles::reservation::recent(&self.state.accounts, who).await?;
        let email = user_directory::email(social, who).await?;
        let email_settings = EmailSettings::of(&social.commerce, who).await?;
        let activity = activity::of_user(&social.commerce, who).await?;
        let following = follows::followed_sellers(social, who).await?;
        let images = images::export(&social.commerce.records, who).await?;
        let reminders = reminders::of_user(&social.commerce.records, who).await?;
        let saved_shows = saved_shows::of_user(&social.commerce, who).await?;
        let consents = AcceptedDocument::all(&Consents::of(&social.commerce, who).await?);
        let application = applications::of(&social.commerce, who).await?;
        let application = application.map(|application| ApplicationBody::new(who, application));
        let fields = serde_json::json!({
            "saved_shows": saved_shows,
            "bio": bio, "email": email, "following": following, "images": images, "reminders": reminders,
            "consents": consents, "seller_application": application, "recent_handles": recent_handles,
            "email_settings": email_settings, "activity": activity,
        });
        for (name, value) in fields.as_object().into_iter().flatten() {
            self.text.push_str(&format!(",\"{name}\":{value}"));
        }
        Ok(())
    }

    fn begin(&mut self, list: &str) {
        self.text.push_str(&format!(",\"{list}\":["));
        self.separator = "";
    }

    fn row(&mut self, row: &impl Serialize) {
        self.text.push_str(mem::replace(&mut self.separator, ","));
        self.text.push_str(&serde_json::to_string(row).unwrap_or_default());
    }

    async fn send(&mut self) {
        if !self.text.is_empty() {
            let text = mem::take(&mut self.text);
            // If the client is gone, the caller cancels this future.
            let _ = self.out.send(Ok(text.into())).await;
        }
    }

    /// Writes the auctions in the account's index and older ones from the archive. Returns those that the user bid on.
    async fn auctions(&mut self) -> Result<BTreeSet<Id>, Problem> {
        let state = self.state.clone();
        let account = self.account.clone();
        self.begin("auctions");
        let mut bid_on = BTreeSet::new();
        for (id, related) in &account.auctions {
            self.row(&RelatedAuctionBody::of(id, *related));
            if related.relations.any(Relations::BIDS) {
                bid_on.insert(id.clone());
            }
        }
        for (kind, relations) in [("seller", Relations::SELLS), ("bidder", Relations::BIDS)] {
            let list = [format!("{kind}/{}", account.id)];
            let mut lists = ListReader::of(&state.search)?;
            let mut after = None;
            loop {
                let chunk = lists.next_batch(&list, after.as_ref(), PAGE_SIZE as usize).await?;
                if !lists.missing.is_empty() {
                    return Err(archive_unavailable());
                }
                for row in chunk.rows {
                    let Some(id) = Id::parse(&row.auction) else { continue };
                    let since_ms = row.at_ms;
                    if !account.auctions.contains_key(&id) {
                        self.row(&RelatedAuctionBody::of(&id, AuctionRef { relations, since_ms }));
                    }
                    if relations == Relations::BIDS {
                        bid_on.insert(id);
                    }
                }
                self.send().await;
                after = chunk.next;
                if after.is_none() {
                    break;
                }
            }
        }
        self.text.push(']');
        Ok(bid_on)
    }

    async fn orders(&mut self) -> Result<(), Problem> {
        let orders = self.state.orders.clone();
        let scope = ListScope::Both(self.account.id.clone());
        let mut next = None::<String>;
        self.begin("orders");
        loop {
            let (rows, more) = orders.lines(&scope, next.as_deref(), PAGE_SIZE as usize).await?;
            rows.iter().for_each(|row| self.row(&SaleSummary::of(row)));
            self.send().await;
            next = more;
            if next.is_none() {
                break;
            }
        }
        self.text.push(']');
        Ok(())
    }

    /// Writes the user's chat messages from the archive.
    async fn messages(&mut self) -> Result<(), Problem> {
        let list = format!("said/{}", self.account.id);
        let mut next = None::<String>;
        self.begin("messages");
        loop {
            let page = router_history::handlers::page::<OwnChatRecord>(
                &self.state.history,
                &list,
                Some(PAGE_SIZE),
                next.as_deref(),
                true,
            );
            let (rows, more) = page.await?;
            rows.iter().for_each(|row| self.row(row));
            self.send().await;
            next = more;
            if next.is_none() {
                break;
            }
        }
        self.text.push(']');
        Ok(())
    }

    /// Writes the user's shipping addresses and seller settings.
    async fn checkouts(&mut self) -> Result<(), Problem> {
        let orders = self.state.orders.clone();
        let who = self.account.id.clone();
        self.begin("checkouts");
        for checkout in orders.checkouts(&who).await? {
            self.row(&checkout);
        }
        let settings = serde_json::to_string(&SellerSettings::of(&orders.commerce, &who).await?).unwrap_or_default();
        self.text.push_str(&format!("],\"seller_settings\":{settings}"));
        Ok(())
    }

    /// Writes the saved address and card, and the status of the payout account.
    async fn payment_details(&mut self, who: &Id) -> Result<(), Problem> {
        let cx = &self.state.orders.commerce;
        let wallet = serde_json::json!(WalletBody::from(Wallet::stored(cx, who).await?));
        let account = serde_json::json!(PayoutAccountBody::from(PayoutAccount::in_use(cx, who).await?));
        let bidding = serde_json::json!(BidderRecord::read(&self.state.options.bidders, cx, who).await?);
        self.text.push_str(&format!(
            ",\"wallet\":{wallet},\"payout_account\":{account},\"bidding\":{bidding}"
        ));
        Ok(())
    }

    /// Writes the records of every kind that declares `Export::Verbatim`.
    async fn records(&mut self, who: &Id) -> Result<(), Problem> {
        let cx = self.state.orders.commerce.clone();
        self.text.push_str(",\"records\":{");
        let mut comma = "";
        for kind in &cx.exported_kinds {
            self.text.push_str(mem::replace(&mut comma, ","));
            self.text.push_str(&format!("\"{kind}\":["));
            self.separator = "";
            self.records_of_kind(who, kind).await?;
            self.text.push(']');
        }
        self.text.push('}');
        Ok(())
    }

    async fn records_of_kind(&mut self, who: &Id, kind: &str) -> Result<(), Problem> {
        let mut after = None::<String>;
        loop {
            let page = Page {
                after: after.as_deref(),
                ..Page::first(PAGE_SIZE as usize)
            };
            let records = self.state.orders.commerce.records.list_raw(kind, who, page).await?;
            after = records.get(PAGE_SIZE as usize - 1).map(|last| last.name.clone());
            for record in records {
                let json =
                    String::from_utf8(record.value.to_vec()).map_err(|_| commerce::Error::Corrupt(kind.into()))?;
                self.row(&ExportedRecord {
                    name: record.name,
                    json,
                });
            }
            if after.is_none() {
                return Ok(());
            }
            self.send().await;
        }
    }

    /// Writes the threads of the user's orders, and the user's ratings.
    async fn after_sale(&mut self, who: &Id) -> Result<(), Problem> {
        let commerce = self.state.orders.commerce.clone();
        let orders = orders_to_export(&commerce, who).await?;
        let mut ratings = Vec::new();
        let mut photos = Vec::new();
        self.begin("order_messages");
        for read in &orders {
            let order = commerce.call(read).await?;
            for message in order.messages {
                for number in &message.photos {
                    photos.push((read, String::from(&message.auction), *number));
                }
                self.row(&OrderMessage::from(message));
            }
            ratings.extend(order.rating.map(OrderRating::from));
            self.send().await;
        }
        self.text.push(']');
        self.begin("order_photos");
        for (read, auction, number) in photos {
            if let Some(photo) = read.photo(&commerce, number).await? {
                let url = format!("data:image/webp;base64,{}", photo.webp);
                self.row(&ExportedPhoto { auction, number, url });
                self.send().await;
            }
        }
        self.text
            .push_str(&format!("],\"ratings\":{}", serde_json::json!(ratings)));
        Ok(())
    }

    /// Writes the pre-bids of the user and of their claimed guests.
    async fn pre_bids(&mut self, who: &Id) -> Result<(), Problem> {
        let state = self.state.clone();
        let cx = &state.social.commerce;
        self.begin("pre_bids");
        for bidder in party_ids(cx, who).await? {
            for view in commerce::accounts::pre_bid_auctions(cx, &bidder).await? {
                if let Some(amount) = state.routes.standing(&view.id, &bidder).await?.pre_bid {
                    let auction = String::from(&view.id);
                    self.row(&WaitingPreBid { auction, amount });
                }
            }
        }
        self.text.push(']');
        Ok(())
    }

    /// Writes the user's bids in one auction.
    async fn bids(&mut self, auction: &Id) -> Result<(), Problem> {
        let state = self.state.clone();
        let view = match state.routes.read(auction, Freshness::AtLeast(0)).await {
            // The auction's record no longer exists.
            Err(RouteError::NotFound | RouteError::Lost) => return Ok(()),
            read => read?,
        };
        let mut after_seq = 0;
        let mut epoch_ms = None;
        while after_seq < view.seq {
            // Share the permits with list requests, so that an export cannot starve them.
            let permit = state.auction_lists.page_permits.acquire().await.ok();
            let events = state.routes.events(auction, after_seq, EVENT_BATCH, view.seq).await?;
            drop(permit);
            for event in &events {
                let amount = match &event.kind {
                    EventKind::Bid { amount, .. } => *amount,
                    EventKind::Raise { .. } => event.price,
                    EventKind::Open(_) => {
                        epoch_ms = event.at_ms.map(|at_ms| at_ms.saturating_sub(event.shard_time.0));
                        continue;
                    }
                    EventKind::ClockStall { duration_ms } => {
                        epoch_ms = epoch_ms.map(|epoch_ms| epoch_ms + duration_ms);
                        continue;
                    }
                    _ => continue,
                };
                if event.actor.as_ref() != Some(&self.account.id) {
                    continue;
                }
                let max = view.proxy_bids.iter().find(|maximum| maximum.seq == event.seq);
                self.row(&BidBody {
                    auction: auction.into(),
                    seq: event.seq,
                    at_ms: epoch_ms.map(|epoch_ms| epoch_ms + event.shard_time.0),
                    amount,
                    max: max.map(|maximum| maximum.amount),
                });
            }
            self.send().await;
            after_seq = events.last().map_or(u64::MAX, |event| event.seq);
        }
        Ok(())
    }
}
