//! Finds the order that a request names, the caller's role in it, and what that role may see.

use super::{
    balances::{Funds, PayoutBlock, Wait},
    exclusions,
    guests::party_ids,
    handover::await_handover,
    operations::LoadOrder,
    records::{Offer, Purchase, Sale, list_name},
    store,
    terms::SellerSettings,
};
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    guest_owner::check_impartial,
    ports::Consistency,
    records::Page,
    seller_moderation::SellerLists,
    seller_status::SellerStatus,
};
use commerce_types::{
    error::{Error, Result},
    ids::is_registered,
};
use order_model::{Actor, LineIndex, Order, PaymentMode, Role};
use serde::{Deserialize, Serialize};

/// How many of a buyer's latest purchases are searched for an auction that its shard has lost.
const PURCHASES_TO_SEARCH: usize = 1_000;

/// An authenticated user.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Caller {
    /// The user's id.
    pub id: Id,
    /// Whether the user's stored role is operator.
    pub is_operator: bool,
}

/// Names a line by its lot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OrderRef {
    /// The lot.
    pub auction: AuctionId,
    /// The offer's number. By default, a buyer means their own latest offer, and anyone else the latest of all.
    pub offer: Option<u32>,
}

/// An order as one caller may see it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OrderView {
    /// The order.
    pub order: Order,
    /// The index of the line that the request named.
    pub line: LineIndex,
    /// The caller and their role.
    pub actor: Actor,
    /// All offers of the lot, and the bidders who can still get one. Not for a buyer's eyes.
    pub sale: Sale,
    /// How buyers pay.
    pub mode: PaymentMode,
    /// How to pay the seller. Empty if the seller can no longer sell, or the address is in an excluded country.
    pub payment_instructions: String,
    /// Where a return goes. Empty without the right to one, or if the seller has given no address.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub return_address: String,
    /// Whether the seller may still be paid.
    pub is_seller_active: bool,
    /// Why the seller's due payouts are not made. It is read only while the line has a payout to come.
    #[serde(default)]
    pub payout_block: Option<PayoutBlock>,
    /// What the line's earnings wait for in the seller's balance. `None` for the buyer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch_wait: Option<Wait>,
}

/// An order reference with everything that authorizes access to it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Access {
    pub(super) seller: Id,
    pub(super) target: OrderRef,
    pub(super) caller: Caller,
    /// The ids that the caller acts for.
    pub(super) party_ids: Vec<Id>,
}

impl Access {
    pub(super) async fn new(cx: &Context, target: &OrderRef, caller: &Caller) -> Result<Access> {
        let (seller, party_ids, erased_ms) = tokio::try_join!(
            cx.ports.cluster.seller_of(&target.auction),
            party_ids(cx, &caller.id),
            previous_account_erased_ms(cx, &caller.id)
        )?;
        let seller = match seller {
            Some(seller) => seller,
            None => seller_of_lost_auction(cx, &target.auction, &party_ids).await?,
        };
        if let Some(erased_ms) = erased_ms
            && is_erased_purchase(cx, &seller, &target.auction, &caller.id, erased_ms).await?
        {
            return Err(Error::NotSold);
        }
        Ok(Access {
            seller,
            target: target.clone(),
            caller: caller.clone(),
            party_ids,
        })
    }

    /// The offer that the caller means, and their role in it. To anyone else, the order does not exist.
    pub(super) fn select<'a>(&self, sale: &'a Sale) -> Result<(&'a Offer, Role)> {
        let is_named = |offer: &&Offer| self.target.offer.is_none_or(|number| number == offer.number);
        let mut named = sale.offers.iter().rev().filter(is_named);
        if let Some(own) = named.clone().find(|offer| self.party_ids.contains(&offer.buyer)) {
            return Ok((own, Role::Buyer));
        }
        let role = match self.party_ids.contains(&self.seller) {
            true => Role::Seller,
            false if self.caller.is_operator => self.staff_role(sale)?,
            false => return Err(Error::NotSold),
        };
        let latest = sale.offers.last().ok_or(Error::NotSold)?.number;
        let unknown = || Error::Stale(format!("offer: the current offer is {latest}"));
        Ok((named.next().ok_or_else(unknown)?, role))
    }

    /// The role of an operator who is no party to the sale.
    pub(super) fn staff_role(&self, sale: &Sale) -> Result<Role> {
        let role = self.cashier_role(sale)?;
        check_impartial(&self.party_ids, std::slice::from_ref(&self.seller)).map(|()| role)
    }

    /// The role for recording an external payment or granting a refund. Neither sends money to the seller, so the seller
    /// may have it, as on a site that one person runs. No buyer of any offer may: one offer's end decides the next.
    pub(super) fn cashier_role(&self, sale: &Sale) -> Result<Role> {
        if !self.caller.is_operator {
            return Err(Error::Forbidden("requires the operator role".into()));
        }
        let buyers: Vec<Id> = sale.offers.iter().map(|offer| offer.buyer.clone()).collect();
        check_impartial(&self.party_ids, &buyers).map(|()| Role::Operator)
    }

    /// `None` if the sale has not been handed over.
    pub(super) async fn view(&self, tx: &mut Transaction<'_>) -> Result<Option<OrderView>> {
        let Some(mut sale) = tx.get::<Sale>(self.target.auction.as_str()).await? else {
            // The handover checks this again. A repeat would queue behind the imports, and could be shed there.
            tx.accept_stale_reads();
            return Ok(None);
        };
        let (at, role) = self.select(&sale).map(|(offer, role)| (offer.at, role))?;
        let status = SellerStatus::read(tx).await?;
        let order = store::load(tx, at.order).await?;
        let is_seller_active = !status.is_banned;
        let line = &order.lines[at.line];
        let payout_block = match role != Role::Buyer && !line.is_paid_out() && !order.payout_flows(at.line).is_empty() {
            true => PayoutBlock::check(tx, status).await?.err(),
            false => None,
        };
        let mut batch_wait = None;
        if role != Role::Buyer && line.awaits_batch() {
            let destination = PayoutBlock::check(tx, status).await?;
            batch_wait = Some(Funds::read(tx, order.currency).await?.wait_of_lot(&destination));
        }
        if role != Role::Buyer
            && !sale.runners_up.is_empty()
            && (line.state().is_ended() || line.is_overdue(tx.now_ms()))
        {
            let barred = tx.get::<SellerLists>("").await?.unwrap_or_default().barred;
            sale.runners_up.retain(|bidder| !barred.contains(bidder));
        }
        let settings = SellerSettings::read(tx).await?;
        let instructions = settings.payment_instructions;
        let may_pay = is_seller_active && !is_unpaid_and_excluded(tx.context(), &order, at.line);
        let return_address = match line.terms.returns {
            None => String::new(),
            Some(_) if settings.return_address.is_empty() => {
                commerce_identity::trader_address(tx, line.terms.identity).await?
            }
            Some(_) => settings.return_address,
        };
        Ok(Some(OrderView {
            order,
            line: at.line,
            actor: Actor {
                id: self.caller.id.clone(),
                role,
            },
            sale,
            mode: store::payment_mode(tx.context()),
            payment_instructions: if may_pay { instructions } else { String::new() },
            return_address,
            is_seller_active,
            payout_block,
            batch_wait,
        }))
    }

    /// Runs an operation on the order, after the handover if its job has not run yet.
    pub(super) async fn call<T, O>(&self, cx: &Context, operation: &O) -> Result<T>
    where
        O: Operation<Output = Option<T>>,
    {
        if let Some(output) = cx.call(operation).await? {
            return Ok(output);
        }
        if !await_handover(cx, &self.target.auction).await? {
            return Err(Error::NotSold);
        }
        let is_behind = || Error::Unavailable("the seller's shard does not have the order yet".into());
        cx.call(operation).await?.ok_or_else(is_behind)
    }
}

/// For a user who has signed in again after an erasure, the time of that erasure. The new account has the same id, but
/// none of the erased one's purchases.
async fn previous_account_erased_ms(cx: &Context, user: &Id) -> Result<Option<u64>> {
    if !is_registered(user) {
        return Ok(None);
    }
    let records = cx.records.with_consistency(Consistency::Leader);
    let stored = records.get::<SellerStatus>(user, "").await?;
    let status = stored.map(|stored| stored.value).unwrap_or_default();
    let has_left = status.has_left(cx, user).await?;
    Ok(status.erased_ms.filter(|_| !has_left))
}

/// Whether an erasure at `at_ms` has taken the lot out of `buyer`'s purchases.
async fn is_erased_purchase(cx: &Context, seller: &Id, lot: &AuctionId, buyer: &Id, at_ms: u64) -> Result<bool> {
    let sale = cx.records.get::<Sale>(seller, lot.as_str()).await?;
    let offers = sale.map(|sale| sale.value.offers).unwrap_or_default();
    let Some(at) = offers.iter().rfind(|offer| offer.buyer == *buyer).map(|offer| offer.at) else {
        return Ok(false);
    };
    let load = LoadOrder {
        seller: seller.clone(),
        order: at.order,
    };
    let order = cx.call(&load).await?;
    let line = &order.lines[at.line];
    // A later offer to a runner-up has the time of the close too, but is listed.
    Ok(line.created_ms <= at_ms && cx.records.get::<Purchase>(buyer, &list_name(line)).await?.is_none())
}

/// An order outlives an auction that a recovery has lost. Its parties then find it through their own partitions.
async fn seller_of_lost_auction(cx: &Context, auction: &AuctionId, party_ids: &[Id]) -> Result<Id> {
    for id in party_ids {
        if cx.records.get::<Sale>(id, auction.as_str()).await?.is_some() {
            return Ok(id.clone());
        }
        let purchases = cx.records.list::<Purchase>(id, Page::last(PURCHASES_TO_SEARCH)).await?;
        let mut purchases = purchases.into_iter();
        if let Some(found) = purchases.find(|entry| entry.name.split('.').nth(1) == Some(auction.as_str())) {
            return Ok(found.value.seller);
        }
    }
    Err(Error::NotSold)
}

pub(super) fn is_unpaid_and_excluded(cx: &Context, order: &Order, line: LineIndex) -> bool {
    order.lines[line].is_payable()
        && order
            .address_of(line)
            .is_some_and(|address| exclusions::covers(cx, address))
}
