//! The handover of a closed auction to its seller's partition, where the sale becomes a line of an order. Any node may
//! run it any number of times. The close's job and the winner's first request share one run at the auction's leader.

use super::{
    close::{self, Close, Win},
    exclusions,
    lot_rates::{self, LotRates},
    old_data, outcomes, pages, provider,
    records::{LineRef, Offer, Sale},
    store,
};
use admission::work;
use auction::{AuctionId, AuctionView, Id, Phase};
use commerce_core::{
    context::{Context, Operation, Procedure, Transaction},
    payout_accounts::PayoutAccount,
    ports::Consistency,
    registry::Registry,
    seller_status::SellerStatus,
    wallet::Wallet,
};
use commerce_types::{
    cards::ChargeSource,
    error::{Error, Result},
    ids::is_registered,
    shipping::Destination,
};
use futures_util::future::BoxFuture;
use order_model as model;
use order_model::{
    Action, Actor, Address, CancelReason, Deadline, EarlierCharge, Line, LineIndex, Order, RestoreAction,
};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<RecordClose>().operation::<WithdrawSale>();
    registry.procedure::<AwaitHandover>();
}

/// Hands an auction over if it has closed. Returns whether it sold.
#[erased::boxed]
pub async fn hand_over(cx: &Context, auction: &AuctionId) -> Result<bool> {
    let Some(view) = cx.ports.cluster.auction(auction, Consistency::Linearizable).await? else {
        return Ok(false);
    };
    let record_if_new = async {
        if recorded_hash(cx, &view).await? == Some(close::closing_hash(&view)) {
            return Ok(());
        }
        record_close(cx, &view).await
    };
    run_once(cx, &view, Box::pin(record_if_new)).await
}

/// Like [`hand_over`], for the close's job, which has made a linearizable read of the auction. It does not first look
/// for the sale, because the job is normally the first to arrive and the winner is waiting.
#[erased::boxed]
pub async fn hand_over_view(cx: &Context, view: &AuctionView) -> Result<bool> {
    run_once(cx, view, Box::pin(record_close(cx, view))).await
}

/// Runs `handover` if the auction needs one, or joins the one that is running. Returns whether the auction sold.
async fn run_once(cx: &Context, view: &AuctionView, handover: BoxFuture<'_, Result<()>>) -> Result<bool> {
    let is_sold = close::is_sold(view);
    // A close without a sale matters only if it replaces one from before a restore.
    let may_supersede = matches!(view.phase, Phase::Closed(_)) && !view.truncations.is_empty();
    if is_sold || may_supersede {
        let key = format!("handover {} {}", view.id, close::closing_hash(view));
        cx.single_flight(&key, handover).await?;
    }
    Ok(is_sold)
}

/// Like [`hand_over`], for a request that has found no sale. It joins the job's handover if that is running.
pub(super) async fn await_handover(cx: &Context, auction: &AuctionId) -> Result<bool> {
    let is_sold = cx.delegate(&AwaitHandover(auction.clone())).await?;
    if is_sold {
        // A request that has only joined another's handover must not be refused behind the rest of the scan either.
        work::stop_shedding();
    }
    Ok(is_sold)
}

#[derive(Serialize, Deserialize)]
struct AwaitHandover(AuctionId);

#[erased::boxed]
impl Procedure for AwaitHandover {
    const NAME: &'static str = "order.await_handover";
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn run(&self, cx: &Context) -> Result<bool> {
        hand_over(cx, &self.0).await
    }
}

/// The closing hash of the auction's sale, if its seller has one.
async fn recorded_hash(cx: &Context, view: &AuctionView) -> Result<Option<String>> {
    // A stale read misses a sale, which the transaction then finds. Only a restore can undo one that was recorded.
    let records = cx.records.with_consistency(match view.truncations.is_empty() {
        true => Consistency::Leader,
        false => Consistency::Linearizable,
    });
    let sale = records.get::<Sale>(&view.definition.seller, view.id.as_str()).await?;
    Ok(sale.map(|sale| sale.value.closing_hash))
}

async fn record_close(cx: &Context, view: &AuctionView) -> Result<()> {
    let winner = view.leader.as_ref().filter(|_| close::is_sold(view));
    let (close, mut saved) = tokio::try_join!(close::read(cx, view), SavedCheckout::of(cx, winner))?;
    if close::is_sold(view) && !close.has_job && recorded_hash(cx, view).await?.is_none() {
        return old_data::hook(cx)?.import_sale(cx, close).await;
    }
    // An older release may have offered the lot to a runner-up.
    let buyer = close.win.as_ref().map(|win| &win.buyer);
    if buyer != winner {
        saved = SavedCheckout::of(cx, buyer).await?;
    }
    let needs_card = view.definition.terms.vetting.as_ref().is_some_and(|it| it.needs_card);
    let saves_cards = cx.ports.payments.saved_methods().is_some();
    let lacks_card = needs_card && saves_cards && saved.as_ref().is_none_or(|saved| saved.source.is_none());
    cx.call(&RecordClose(Close { lacks_card, ..close }, saved)).await
}

/// Makes a seller's sale agree with its auction after a restore, without moving money: it cancels no paid order, and
/// charges no saved card.
#[erased::boxed]
pub async fn realign_sale(cx: &Context, seller: Id, auction: AuctionId) -> Result<()> {
    let read = || cx.ports.cluster.auction(&auction, Consistency::Linearizable);
    let is_own_sale = |view: &AuctionView| close::is_sold(view) && view.definition.seller == seller;
    // The sale is read first. It is written after its close, so it cannot be newer than the auction.
    let known = cx.records.get::<Sale>(&seller, auction.as_str()).await?;
    if let Some(known) = &known {
        let current = read().await?.filter(is_own_sale);
        if current.is_some_and(|view| close::closing_hash(&view) == known.value.closing_hash) {
            return Ok(());
        }
        let withdraw = WithdrawSale {
            seller: seller.clone(),
            auction: auction.clone(),
            closing_hash: known.value.closing_hash.clone(),
        };
        cx.call(&withdraw).await?;
    }
    // The auction may have closed meanwhile, with the hash that was just withdrawn.
    let Some(view) = read().await?.filter(is_own_sale) else {
        return Ok(());
    };
    match close::read(cx, &view).await? {
        close if known.is_some() => cx.call(&RecordClose(close, None)).await,
        close if close.has_job => Ok(()),
        close => old_data::hook(cx)?.import_sale(cx, close).await,
    }
}

/// Cancels the unpaid offer of a close that a restore has undone, and forgets that close.
#[derive(Serialize, Deserialize)]
struct WithdrawSale {
    seller: Id,
    auction: AuctionId,
    closing_hash: String,
}

#[erased::boxed]
impl Operation for WithdrawSale {
    const NAME: &'static str = "order.withdraw_sale";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let sale = tx.get::<Sale>(self.auction.as_str()).await?;
        let Some(sale) = sale.filter(|sale| sale.closing_hash == self.closing_hash) else {
            return Ok(());
        };
        if let Some(at) = sale.offers.last().map(|offer| offer.at) {
            let order = store::load(tx, at.order).await?;
            let line = &order.lines[at.line];
            if line.is_payable() {
                store::apply_as_system(tx, at, Action::Supersede).await?;
            } else if !line.undisputed_state().is_ended() && !line.is_replaced {
                return Err(Error::WrongState("the buyer has paid meanwhile".into()));
            }
            store::apply_as_system(tx, at, Action::MarkReplaced).await?;
        }
        let withdrawn = Sale {
            offers: sale.offers,
            ..Sale::default()
        };
        tx.put(self.auction.as_str(), &withdrawn).await
    }
}

/// What a winner has saved for checkouts.
#[derive(Serialize, Deserialize)]
struct SavedCheckout {
    address: Address,
    source: Option<ChargeSource>,
    /// A time before the wallet was read.
    read_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    moved_ms: Option<u64>,
}

impl SavedCheckout {
    async fn of(cx: &Context, buyer: Option<&Id>) -> Result<Option<SavedCheckout>> {
        let Some(buyer) = buyer.filter(|buyer| is_registered(buyer)) else {
            return Ok(None);
        };
        let read_ms = cx.now_ms();
        let wallet = Wallet::of(cx, buyer).await?;
        let source = cx.ports.payments.saved_methods().and(wallet.charge_source());
        Ok(wallet.address.map(|address| SavedCheckout {
            address,
            source,
            read_ms,
            moved_ms: wallet.moved_ms,
        }))
    }

    /// Prices a copy of the order for the address that the win would go to. Returns `false` if the winner must check out:
    /// the lot does not ship there, or their card would pay more for shipping than they saw when they bid.
    async fn price(&self, tx: &mut Transaction<'_>, won: &mut Order, line: LineIndex) -> Result<bool> {
        let frozen = LotRates::of(tx, &won.lines[line]).await?;
        let Some(frozen) = frozen.filter(|_| won.lines[line].is_payable()) else {
            return Ok(true);
        };
        let quote = won.quote(line, true)?;
        let paid_address = quote.address.as_ref().filter(|_| quote.is_address_locked);
        let destination = Destination::from(paid_address.unwrap_or(&self.address));
        let Some(fees) = won.fees_to(line, &destination) else {
            return Ok(false);
        };
        // The room shows the fees to the saved address, which need not be the paid parcel's.
        let shown = won.fees_to(line, &Destination::from(&self.address));
        let joins_as_shown = paid_address.is_some() && shown.is_none_or(|shown| fees.additional <= shown.additional);
        won.price_for(&[line], &destination)?;
        Ok(self.source.is_none() || joins_as_shown || !frozen.may_surprise(fees, self.moved_ms))
    }

    async fn check_out(&self, tx: &mut Transaction<'_>, at: LineRef) -> Result<()> {
        let mut won = store::load(tx, at.order).await?;
        if exclusions::covers(tx.context(), &self.address) && exclusions::affects(tx.context(), &won, at.line) {
            return Ok(());
        }
        if !self.price(tx, &mut won, at.line).await? {
            // Otherwise changing the address would be a way to keep winning without being charged.
            if self.source.is_some() {
                outcomes::stop_bids(tx, &won, at.line)?;
            }
            return Ok(());
        }
        // The edge and the leader may be configured differently for a moment.
        let cx = tx.context();
        let source = self.source.clone();
        let source = source.filter(|_| provider::can_charge_automatically(cx, &won, at.line));
        let address = self.address.clone();
        let order = store::apply_as_system(tx, at, Action::CheckOutWin { address, source }).await?;
        // The account may have been erased since the read, and that erasure must reach this copy of the address.
        store::index_purchase(tx, &order, at.line, self.read_ms)
    }
}

/// Records a close in the seller's partition, with the winner's checkout and the start of their charge.
#[derive(Serialize, Deserialize)]
struct RecordClose(Close, Option<SavedCheckout>);

#[erased::boxed]
impl Operation for RecordClose {
    const NAME: &'static str = "order.record_close";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0.lot.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let (close, name) = (&self.0, self.0.lot.auction.as_str());
        let mut sale = match tx.get::<Sale>(name).await? {
            Some(sale) if sale.closing_hash == close.closing_hash || sale.restore_epoch > close.restore_epoch => {
                return Ok(());
            }
            None if close.win.is_none() => return Ok(()),
            sale => sale.unwrap_or_default(),
        };
        let is_kept = match sale.offers.last() {
            Some(earlier) => keep_or_supersede(tx, earlier.at, close).await?,
            None => false,
        };
        (sale.closing_hash, sale.restore_epoch) = (close.closing_hash.clone(), close.restore_epoch);
        sale.runners_up = close.win.iter().flat_map(|win| win.runners_up.clone()).collect();
        if let Some(win) = close.win.as_ref().filter(|_| !is_kept) {
            let number = sale.offers.last().map_or(1, |offer| offer.number + 1);
            let line = close.line(win, number, close.lot.apply(tx).await?);
            let order = close.order_to_join(tx, 1).await?;
            let at = add_line(tx, &order, line, &Actor::system()).await?;
            hold_if_paid_before(tx, &sale, win, at).await?;
            let status = SellerStatus::refresh(tx).await?;
            let cx = tx.context();
            // A request that was authorized before the seller's erasure can open a lot after it.
            if !status.can_sell_lot(close.lot.opened_ms) || status.has_left(cx, &close.lot.seller).await? {
                let reason = CancelReason::SellerUnavailable;
                store::apply_as_system(tx, at, Action::CancelUnpaid { reason }).await?;
            } else if let Some(saved) = &self.1 {
                saved.check_out(tx, at).await?;
            }
            if close.lacks_card {
                let won = store::load(tx, at.order).await?;
                outcomes::stop_bids(tx, &won, at.line)?;
            }
            let buyer = win.buyer.clone();
            sale.offers.push(Offer { number, buyer, at });
        }
        // The job would still have to send `auction.closed`.
        if let Some(job) = &close.job
            && tx.context().ports.webhooks.endpoints().is_empty()
        {
            job.complete(tx).await?;
        }
        tx.put(name, &sale).await
    }
}

/// Decides about the line of a close that a restore has discarded. Returns whether it stands for the new close too.
async fn keep_or_supersede(tx: &mut Transaction<'_>, at: LineRef, close: &Close) -> Result<bool> {
    let order = store::load(tx, at.order).await?;
    let line = &order.lines[at.line];
    let is_same_sale = |win: &Win| (&win.buyer, win.price) == (&line.buyer, line.price.get());
    if close.win.as_ref().is_some_and(is_same_sale) && !line.is_replaced && !line.undisputed_state().is_ended() {
        let closing_hash = close.closing_hash.clone();
        store::apply_as_system(tx, at, Action::AfterRestore(RestoreAction::KeepSale { closing_hash })).await?;
        return Ok(true);
    }
    store::apply_as_system(tx, at, Action::Supersede).await?;
    store::apply_as_system(tx, at, Action::MarkReplaced).await?;
    Ok(false)
}

/// Keeps a winner from being charged again if they have paid by card for a superseded line of the same lot.
async fn hold_if_paid_before(tx: &mut Transaction<'_>, sale: &Sale, win: &Win, at: LineRef) -> Result<()> {
    let mut found = None;
    for offer in sale.offers.iter().filter(|offer| win.buyer_ids.contains(&offer.buyer)) {
        let order = store::load(tx, offer.at.order).await?;
        let payment = order.payment_of(offer.at.line);
        if payment.is_some_and(|paid| paid.hold().is_some()) {
            found = match order.lines[offer.at.line].state().is_ended() {
                true => found.or(Some(EarlierCharge::Returned)),
                false => Some(EarlierCharge::Unsettled),
            };
        }
    }
    let Some(earlier) = found.filter(|_| tx.context().ports.payments.charges().is_some()) else {
        return Ok(());
    };
    // A lost charge may have put the line on hold already.
    if store::load(tx, at.order).await?.lines[at.line].earlier_charge != Some(EarlierCharge::Unsettled) {
        store::apply_as_system(tx, at, Action::AfterRestore(RestoreAction::Hold(earlier))).await?;
    }
    Ok(())
}

/// Adds a line with the default deadline. Its buyer is not charged while the seller has no payout account.
pub(super) async fn add_line(tx: &mut Transaction<'_>, order: &Order, line: Line, actor: &Actor) -> Result<LineRef> {
    let cx = tx.context();
    let needs_account = cx.pays_balances() && !cx.ports.payments.is_direct();
    let is_unpayable = needs_account && PayoutAccount::ready_id(tx).await?.is_none();
    let mut line = Line {
        deadline: Deadline::Expires(tx.now_ms() + cx.options.payment_period_ms),
        awaits_payout_account: is_unpayable,
        is_excused: is_unpayable,
        ..line
    };
    let mut order = order.clone();
    pages::deadlines::extend_for_new_line(tx, &mut order)?;
    lot_rates::attach(tx, &mut order, &mut line).await?;
    let added = model::add_line(&order, line, actor, tx.now_ms())?;
    store::save(tx, added).await?;
    Ok(LineRef {
        order: order.id,
        line: LineIndex(order.lines.len()),
    })
}
