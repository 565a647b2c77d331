//! Reading an order and acting on it.
//!
//! A request finds the seller and the caller's ids concurrently, and then runs one operation: three sequential round
//! trips between nodes, including the replication of the commit, whatever the number of lots.

use super::{
    access::{Access, Caller, OrderRef, OrderView, is_unpaid_and_excluded},
    bank::returned,
    exclusions,
    handover::await_handover,
    pages::{self, CombinedPayment},
    provider,
    records::Sale,
    store, tax,
};
use auction::Id;
use commerce_core::{
    context::{Conditional, Context, Operation, Transaction},
    guest_owner::check_impartial,
    ports::Consistency,
    registry::Registry,
    wallet::Wallet,
};
use commerce_types::{
    cards::ChargeSource,
    error::{Cause, Error, Result},
    etag::{Etag, Precondition},
};
use futures_util::future::try_join_all;
use order_model as model;
use order_model::{Action, ActionName, LineState, PaymentMode, PaymentStatus, Request, ReturnStep, Role};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The payment method that stands for the buyer's saved card.
const SAVED_CARD: &str = "saved_card";
/// How long a buyer's read waits for the state of their payment page.
const PAGE_REFRESH_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ReadOrder>().operation::<ApplyAction>();
}

/// Reads an order for its buyer, its seller or an operator.
#[erased::boxed]
pub async fn read(cx: &Context, target: &OrderRef, caller: &Caller) -> Result<OrderView> {
    let operation = ReadOrder(Access::new(cx, target, caller).await?);
    operation.0.call(cx, &operation).await
}

/// Like [`read`], but a buyer who returns from a payment page need not wait for the processor's webhook, and
/// an operator sees what the processor has recorded for the order's charges.
#[erased::boxed]
pub async fn read_refreshed(cx: &Context, target: &OrderRef, caller: &Caller) -> Result<OrderView> {
    let mut view = read(cx, target, caller).await?;
    let payment = view.order.lines[view.line]
        .payment()
        .filter(|_| view.actor.role == Role::Buyer);
    if let Some(page) = payment.filter(|at| view.order.payments[*at].is_on_page()) {
        let refresh = tokio::time::timeout(PAGE_REFRESH_TIMEOUT, provider::collect(cx, &mut view.order, page));
        if let Ok(Err(error)) = refresh.await {
            tracing::debug!(auction = %target.auction, %error, "a payment page is left to its job");
        }
    }
    if view.actor.role == Role::Buyer {
        let quote = tokio::time::timeout(PAGE_REFRESH_TIMEOUT, tax::quote_for_buyer(cx, &mut view.order));
        if quote.await.is_err() {
            tracing::debug!(auction = %target.auction, "an order is shown without its tax");
        }
    }
    let is_staff = view.actor.role == Role::Operator && cx.ports.payments.charges().is_some();
    if let Some(payment) = view.order.lines[view.line].payment().filter(|_| is_staff) {
        let refresh = tokio::time::timeout(PAGE_REFRESH_TIMEOUT, provider::sync(cx, &mut view.order, payment));
        if let Ok(Err(error)) = refresh.await {
            tracing::debug!(auction = %target.auction, %error, "an order is shown without reading its charge");
        }
    }
    Ok(view)
}

#[derive(Serialize, Deserialize)]
struct ReadOrder(Access);

#[erased::boxed]
impl Operation for ReadOrder {
    const NAME: &'static str = "order.read";
    const IS_READ_ONLY: bool = true;
    type Output = Option<OrderView>;

    fn partition(&self) -> &Id {
        &self.0.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<OrderView>> {
        let Some(mut view) = self.0.view(tx).await? else {
            return Ok(None);
        };
        if view.actor.role != Role::Buyer && view.batch_wait.is_none() {
            view.batch_wait = returned::wait_of_lot(tx, &view.order, view.line).await?;
        }
        Ok(Some(view))
    }
}

/// The tag of what a decision on a lot rests on: its state, refunds, return, address and shipment.
#[must_use]
pub fn order_etag(view: &OrderView) -> Etag {
    let line = &view.order.lines[view.line];
    let parcel = view.order.parcel_of(view.line);
    let withdrawal = line.withdrawal.as_ref();
    Etag::of(&(
        (
            line.offer,
            line.state(),
            line.undisputed_state(),
            line.refunded(),
            line.refund_offer,
        ),
        withdrawal.map(|withdrawal| (withdrawal.stage, &withdrawal.tracking_number)),
        parcel.map(|parcel| (&parcel.address, &parcel.carrier, &parcel.tracking_number)),
    ))
}

/// Runs an operation on an order. A caller with a tag has read the order, which therefore needs no handover.
pub(crate) async fn call_if<T, O>(
    cx: &Context,
    access: &Access,
    operation: &O,
    precondition: &Precondition,
) -> Result<T>
where
    O: Conditional<Output = Option<T>>,
{
    if !precondition.is_set() {
        return access.call(cx, operation).await;
    }
    cx.call_if(operation, precondition).await?.ok_or(Error::NotSold)
}

/// Applies an action in one commit, and then makes the provider calls that follow from it. If one of those fails, the
/// error is transient, the action stands, and a job repeats the call. A card processor's transfers are left to the job.
///
/// `key` is the client's idempotency key. Without one, only this node's own retries are recognized.
#[erased::boxed]
pub async fn act(
    cx: &Context,
    target: &OrderRef,
    caller: &Caller,
    action: Action,
    key: Option<&str>,
) -> Result<OrderView> {
    act_if(cx, target, caller, action, key, &Precondition::default()).await
}

fn request_id(target: &OrderRef, caller: &Caller, action: ActionName, key: &str) -> String {
    commerce_types::ids::short_hash(&format!("{} {} {action:?} {key}", caller.id, target.auction), 8)
}

/// Whether the request with this key has changed the order already, so that it will change nothing.
#[must_use]
pub fn is_repeat(view: &OrderView, target: &OrderRef, caller: &Caller, action: &Action, key: &str) -> bool {
    let id = request_id(target, caller, action.name(), key);
    view.order.requests.contains(&id)
}

/// Like [`act`], unless the order has changed since it was read.
#[erased::boxed]
pub async fn act_if(
    cx: &Context,
    target: &OrderRef,
    caller: &Caller,
    action: Action,
    key: Option<&str>,
    precondition: &Precondition,
) -> Result<OrderView> {
    let is_payment = action.name() == ActionName::Pay;
    let key = key.map_or_else(|| cx.ports.cluster.random_up_to(u64::MAX).to_string(), String::from);
    let request_id = request_id(target, caller, action.name(), &key);
    let (access, action) = tokio::try_join!(Access::new(cx, target, caller), with_card(cx, caller, action))?;
    let operation = ApplyAction {
        access,
        action,
        request_id,
    };
    Box::pin(operation.close_partial_pages(cx)).await?;
    let mut view = match operation.call(cx, precondition).await {
        Err(Error::PaymentPageOpen) => {
            let mut view = read(cx, target, caller).await?;
            let name = operation.action.name();
            for payment in view.order.blocking_charges(view.line, view.actor.role, name) {
                provider::close_page(cx, &mut view.order, payment).await?;
            }
            operation.call(cx, precondition).await?
        }
        view => view?,
    };
    if operation.action.name() == ActionName::Checkout {
        tax::quote_for_buyer(cx, &mut view.order).await;
        if view.order.lines[view.line].tax.is_address_refused {
            let why = "its tax cannot be determined; check the region and the postal code";
            return Err(Error::invalid("address", why).because(Cause::TaxUnknown));
        }
    }
    let authorization = view.order.lines[view.line].payment().filter(|_| is_payment);
    if let Some(payment) = authorization {
        provider::collect(cx, &mut view.order, payment).await?;
    }
    if is_payment {
        view.order.lines[view.line].check_within_limits()?;
    }
    let mut transfers = view.order.ready_transfers().into_iter();
    if cx.ports.payments.charges().is_none() && transfers.any(|at| view.order.transfers[at].line == view.line) {
        provider::make_transfers(cx, &mut view.order).await?;
    }
    match authorization.map(|payment| view.order.payments[payment].status()) {
        Some(PaymentStatus::Failed) => Err(Error::Declined),
        // A repeat of a request whose payment has since been declined.
        None if is_payment && view.mode == PaymentMode::Provider => Err(Error::Declined),
        _ => Ok(view),
    }
}

/// With a card processor, a payment is a charge of the saved card or a payment page.
async fn with_card(cx: &Context, caller: &Caller, action: Action) -> Result<Action> {
    let (uses_saved_card, amount) = match &action {
        _ if cx.ports.payments.charges().is_none() => return Ok(action),
        Action::Pay { method, amount } => (method == SAVED_CARD, *amount),
        Action::PayWithoutCheckout { .. } => (true, None),
        _ => return Ok(action),
    };
    let mut source = ChargeSource::PaymentPage;
    if uses_saved_card {
        let saved = Wallet::of(cx, &caller.id).await?.charge_source();
        source = saved.ok_or_else(|| Error::invalid("method", "there is no saved card; pay on a payment page"))?;
    }
    Ok(Action::Charge { source, amount })
}

#[derive(Serialize, Deserialize)]
struct ApplyAction {
    access: Access,
    action: Action,
    request_id: String,
}

impl ApplyAction {
    /// Lets a new charge cover the lots of the parcel's open pages too.
    async fn close_partial_pages(&self, cx: &Context) -> Result<()> {
        let confirmed = match &self.action {
            Action::Charge { amount, .. } if pages::is_usual(cx) => *amount,
            _ => return Ok(()),
        };
        let mut view = self.access.call(cx, &ReadOrder(self.access.clone())).await?;
        if view.actor.role == Role::Buyer
            && !view.order.requests.contains(&self.request_id)
            && let Some(combined) = CombinedPayment::of(cx, &view.order, view.line)
        {
            combined.close_pages(cx, &mut view.order, confirmed).await?;
            tax::quote_for_buyer(cx, &mut view.order).await;
        }
        Ok(())
    }

    /// Runs the operation. A checkout may name lots that have just closed, and are not in the order yet.
    async fn call(&self, cx: &Context, precondition: &Precondition) -> Result<OrderView> {
        let lots = match (call_if(cx, &self.access, self, precondition).await, &self.action) {
            (Err(Error::Invalid { field, .. }), Action::Checkout { lots, .. }) if field == "lots" => lots,
            (result, _) => return result,
        };
        let (seller, records) = (&self.access.seller, cx.records.with_consistency(Consistency::Leader));
        let reads: Vec<_> = lots
            .iter()
            .map(|lot| records.get::<Sale>(seller, lot.as_str()))
            .collect();
        let sales = try_join_all(reads).await?;
        for (lot, sale) in lots.iter().zip(sales) {
            if sale.is_none() && !await_handover(cx, lot).await? {
                break;
            }
        }
        call_if(cx, &self.access, self, precondition).await
    }

    /// The offer that this request has already changed. If the request names none, the lot may have a newer one by now.
    async fn applied_to(&self, tx: &mut Transaction<'_>, view: &OrderView) -> Result<Option<u32>> {
        if view.order.requests.contains(&self.request_id) {
            return Ok(Some(view.order.lines[view.line].offer));
        }
        let offers = view.sale.offers.iter();
        for offer in offers.filter(|offer| self.access.target.offer.is_none() && offer.at.order != view.order.id) {
            let order = store::load(tx, offer.at.order).await?;
            if order.requests.contains(&self.request_id) {
                return Ok(Some(offer.number));
            }
        }
        Ok(None)
    }
}

/// The buyer of a banned seller need not wait for the shipping deadline, and is not to blame for cancelling.
fn effective_action(view: &OrderView, action: &Action) -> Action {
    match action {
        Action::Cancel if view.actor.role == Role::Buyer && !view.is_seller_active => Action::Abandon,
        Action::Return {
            step: ReturnStep::Withdraw { .. },
            lots,
        } => {
            let has_shipped = view.order.lines[view.line].undisputed_state() != LineState::Paid;
            let is_excused = !view.is_seller_active || (has_shipped && view.return_address.is_empty());
            Action::Return {
                step: ReturnStep::Withdraw { is_excused },
                lots: lots.clone(),
            }
        }
        other => other.clone(),
    }
}

/// A seller or an operator can still record a payment that has been made, and then refund it.
fn check_not_excluded(cx: &Context, view: &OrderView, action: &Action) -> Result<()> {
    let is_excluded = match action {
        Action::Checkout { address, .. } | Action::CorrectAddress { address } => exclusions::covers(cx, address),
        _ => {
            matches!(action.name(), ActionName::Pay | ActionName::ReportPayment)
                && is_unpaid_and_excluded(cx, &view.order, view.line)
        }
    };
    if is_excluded {
        return Err(Error::invalid(
            "destination",
            "this site does not ship to that country; give another address",
        ));
    }
    Ok(())
}

/// The checks that need more than the order itself. Returns the role in which the caller acts.
fn authorize(access: &Access, view: &OrderView, action: &Action) -> Result<Role> {
    let line = &view.order.lines[view.line];
    let latest = view.sale.offers.last().map_or(1, |offer| offer.number);
    if let Action::MarkPaid { .. } = action {
        // The site will pay this money to the seller, who must not be the one to say that it has arrived.
        if access.caller.is_operator && line.terms.earnings.is_some_and(|terms| terms.covers_marked_payments) {
            check_impartial(&access.party_ids, std::slice::from_ref(&access.seller))?;
        }
        // A payment that names no offer was made when there was only one.
        let is_current = access.target.offer.unwrap_or(1) == latest;
        if !is_current && (access.target.offer.is_none() || line.state() == LineState::Canceled) {
            return Err(Error::Stale(format!("offer: the current offer is {latest}")));
        }
    }
    let is_payment = matches!(
        action.name(),
        ActionName::Checkout | ActionName::Pay | ActionName::ReportPayment
    );
    if is_payment && line.is_payable() && !view.is_seller_active {
        return Err(Error::WrongState(
            "the seller can no longer sell; do not pay them".into(),
        ));
    }
    let is_staff_decision = matches!(
        action,
        Action::MarkPaid { .. } | Action::ResolveDispute { refund: true }
    );
    if is_staff_decision && access.caller.is_operator {
        return access.cashier_role(&view.sale);
    }
    Ok(view.actor.role)
}

#[erased::boxed]
impl Conditional for ApplyAction {
    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        Ok(self.access.view(tx).await?.as_ref().map_or_else(Etag::none, order_etag))
    }
}

#[erased::boxed]
impl Operation for ApplyAction {
    const NAME: &'static str = "order.apply";
    type Output = Option<OrderView>;

    fn partition(&self) -> &Id {
        &self.access.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<OrderView>> {
        let Some(mut view) = self.access.view(tx).await? else {
            return Ok(None);
        };
        if let Some(offer) = self.applied_to(tx, &view).await? {
            let mut access = self.access.clone();
            access.target.offer = Some(offer);
            return access.view(tx).await;
        }
        view.actor.role = authorize(&self.access, &view, &self.action)?;
        check_not_excluded(tx.context(), &view, &self.action)?;
        if let (Action::Charge { .. }, Some(cards)) = (&self.action, tx.context().ports.payments.charges())
            && view.order.lines[view.line].is_payable()
        {
            let checked = cards.check_amount(view.order.currency, view.order.amount_due(view.line).get());
            checked.map_err(|why| Error::invalid("amount", why))?;
        }
        let request = Request {
            id: Some(self.request_id.clone()),
            ..store::request(tx, view.actor.clone(), view.line, effective_action(&view, &self.action))
        };
        view.order = store::save(tx, model::apply(&view.order, &request)?).await?;
        Ok(Some(view))
    }
}
