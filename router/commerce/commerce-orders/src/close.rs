//! The result of a closed auction, as the handover needs it. It is final, so any node may read it at any time.

use super::{
    guests::same_person,
    records::ShowOrder,
    store,
    terms::{self, FreezeTerms},
};
use auction::{AuctionView, Id, Money, Outcome, Phase};
use commerce_core::{
    close_time::closed_ms,
    context::{Context, Transaction},
    inbox::results,
    jobs::JobVersion,
};
use commerce_types::{
    error::{Error, Result},
    ids::{ShowId, is_rehearsal},
};
use marketplace::outbox::{AUCTION_CLOSED, AUCTION_QUEUE, JOB_KIND, job_name};
use order_model::{Line, LineTax, MAX_LINES, Order, SaleTerms};
use serde::{Deserialize, Serialize};

/// The close of an auction.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Close {
    pub(super) lot: FreezeTerms,
    pub(super) title: String,
    pub(super) closing_hash: String,
    pub(super) restore_epoch: u64,
    pub(super) closed_ms: u64,
    /// `None` if the auction did not sell.
    pub(super) win: Option<Win>,
    /// The job that the close wrote has not finished. Otherwise the sale has been handed over, or it predates the
    /// outbox, or a restore has lost its order.
    pub(super) has_job: bool,
    /// That job, unless it also has a show to update or bidders to notify, or a restore may have given it to another
    /// close.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) job: Option<JobVersion>,
    /// The lot required a saved card and address, and its winner has removed one since bidding.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) lacks_card: bool,
}

/// The winner of an auction, or the bidder to whom an older release last offered it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Win {
    pub(super) buyer: Id,
    /// The buyer, followed by the other ids of the same person.
    pub(super) buyer_ids: Vec<Id>,
    pub(super) offer: u32,
    pub(super) price: Money,
    pub(super) runners_up: Vec<Id>,
    pub(super) show: Option<ShowId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lot_number: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lot_label: Option<String>,
    /// The category of the show, or empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) category: String,
    pub(super) stored: StoredProgress,
}

/// How far an older release took the order. The fields are those of `marketplace::order::Order`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct StoredProgress {
    pub(super) stage: String,
    pub(super) due_ms: Option<u64>,
    pub(super) hold: String,
    pub(super) changed_ms: u64,
}

/// Whether the auction has closed with a winner who must pay. A rehearsal's lot never has.
pub fn is_sold(view: &AuctionView) -> bool {
    view.phase == Phase::Closed(Outcome::Sold) && !is_rehearsal(&view.id)
}

/// The start of the auction's hash, which tells its close from another one after a restore.
pub fn closing_hash(view: &AuctionView) -> String {
    hex::encode(&view.hash[..8])
}

/// Reads a closed auction.
pub(super) async fn read(cx: &Context, view: &AuctionView) -> Result<Close> {
    let job = job_name(AUCTION_QUEUE, AUCTION_CLOSED, "");
    let (opened_ms, closed_ms, job, win) = tokio::try_join!(
        terms::opened_ms(cx, view),
        closed_ms(cx, view),
        cx.records.get_raw(JOB_KIND, &view.id, &job),
        read_win(cx, view),
    )?;
    let is_plain_sale = view.truncations.is_empty()
        && win.as_ref().is_some_and(|win| win.show.is_none())
        && results::kind_of(cx, view).is_none();
    Ok(Close {
        lot: FreezeTerms {
            seller: view.definition.seller.clone(),
            auction: view.id.clone(),
            currency: view.definition.terms.currency,
            opened_ms: opened_ms.unwrap_or_default(),
            site_revision: 0,
            job: None,
        },
        title: view.definition.title.clone(),
        closing_hash: closing_hash(view),
        restore_epoch: view.truncations.iter().map(|(epoch, _)| *epoch).max().unwrap_or(0),
        closed_ms,
        win,
        has_job: job.is_some(),
        job: job.as_ref().filter(|_| is_plain_sale).map(JobVersion::from),
        lacks_card: false,
    })
}

async fn read_win(cx: &Context, view: &AuctionView) -> Result<Option<Win>> {
    if !is_sold(view) {
        return Ok(None);
    }
    let read_buyer = async {
        let stored = cx.ports.cluster.stored_order(&view.id).await?;
        let stored = stored.map_err(Error::rejected)?;
        let buyer_ids = same_person(cx, &stored.buyer).await?;
        Ok((stored, buyer_ids))
    };
    let ((stored, buyer_ids), show) = tokio::try_join!(read_buyer, commerce_shows::show_of(cx, &view.id))?;
    Ok(Some(Win {
        buyer: stored.buyer.clone(),
        buyer_ids,
        offer: stored.offer,
        price: stored.amount,
        runners_up: stored.runners_up.iter().map(|(bidder, _)| bidder.clone()).collect(),
        lot_number: show.as_ref().and_then(|show| show.lot(&view.id)?.number),
        lot_label: show.as_ref().and_then(|show| show.lot(&view.id)?.label.clone()),
        category: show
            .as_ref()
            .and_then(|show| show.details.category.clone())
            .unwrap_or_default(),
        show: show.map(|show| show.id),
        stored: StoredProgress {
            stage: stored.status.as_str().into(),
            due_ms: stored.due_ms,
            hold: stored.hold.clone(),
            changed_ms: stored.changed_ms,
        },
    }))
}

impl Close {
    /// The line of a sale that nobody has acted on.
    pub(super) fn line(&self, win: &Win, offer: u32, terms: SaleTerms) -> Line {
        Line {
            closing_hash: self.closing_hash.clone(),
            title: self.title.clone(),
            lot_number: win.lot_number,
            lot_label: win.lot_label.clone(),
            tax: LineTax::in_category(if terms.tax.is_some() { &win.category } else { "" }),
            created_ms: self.closed_ms,
            ..Line::new(
                self.lot.auction.clone(),
                offer,
                win.buyer.clone(),
                win.price.into(),
                terms,
            )
        }
    }

    /// The names under which the buyer's order in the lot's show may be indexed. Empty outside a show.
    fn show_order_names(&self) -> Vec<String> {
        let Some((win, show)) = self.win.as_ref().and_then(|win| Some((win, win.show.as_ref()?))) else {
            return Vec::new();
        };
        let name = |buyer: &Id| format!("{show}.{buyer}.{}", self.lot.currency.as_str());
        win.buyer_ids.iter().map(name).collect()
    }

    /// Whether the two sales belong in one order.
    pub(super) fn shares_order(&self, other: &Close) -> bool {
        let names = self.show_order_names();
        self.lot.auction == other.lot.auction || other.show_order_names().iter().any(|name| names.contains(name))
    }

    /// The buyer's order in the lot's show if it has space for `lines` more, or else a new one.
    pub(super) async fn order_to_join(&self, tx: &mut Transaction<'_>, lines: usize) -> Result<Order> {
        let names = self.show_order_names();
        for name in &names {
            let Some(entry) = tx.get::<ShowOrder>(name).await? else {
                continue;
            };
            let order = store::load(tx, entry.order).await?;
            let takes_table = order.rate_tables.len() < crate::lot_rates::MAX_TABLES_PER_ORDER;
            if order.lines.len() + lines <= MAX_LINES && takes_table && !order.is_erasure_pending {
                return Ok(order);
            }
        }
        let show = self.win.as_ref().and_then(|win| win.show.clone());
        let id = tx.next_published_sequence().await?;
        let order = Order::new(id, self.lot.seller.clone(), self.lot.currency, show);
        if let Some(name) = names.first() {
            tx.put(name, &ShowOrder { order: order.id }).await?;
        }
        Ok(order)
    }
}
