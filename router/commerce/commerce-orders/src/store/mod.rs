//! The only code that writes an order. The new state, its history, its ledger entry and its effects share one commit.

pub(crate) mod operations;

use super::{
    balances,
    debts::funding,
    exclusions,
    jobs::{
        orders::{ExpireOrder, ExpirePersonalData, IndexPurchase},
        payments::{
            CollectPayments, MakeTransfers, ReleasePayouts, read_fee_later, schedule_call, wake_seller,
            watch_chargebacks,
        },
        tax::{FileTax, QuoteTax},
    },
    outcomes::outcomes,
    records::{LedgerEntry, LineRef, OpenOrder, Purchase, RetainedOrder, list_name, sortable},
    related::{
        self,
        lost_charges::{earlier_charge, scan_pending},
    },
    webhook_events::order_webhooks,
};
use auction::Id;
use commerce_core::{
    context::{Context, Transaction},
    records::Page,
    webhooks,
};
use commerce_types::cards::{ChargeOutcome, DeclineReason};
use commerce_types::error::{Error, Result};
use commerce_types::tax::TaxPosting;
use order_model as model;
use order_model::{
    Action, Actor, Effect, EventKind, FundingAction, LineIndex, LineState, Order, PaymentMode, Request, RestoreAction,
    Role, Transition, ledger::Balances,
};

const PAGE_SIZE: usize = 200;

/// How new payments are made with the configured provider.
pub(crate) fn payment_mode(cx: &Context) -> PaymentMode {
    if cx.ports.payments.is_direct() {
        PaymentMode::Direct
    } else {
        PaymentMode::Provider
    }
}

/// Reads an order that an index or a job names.
pub(crate) async fn load(tx: &mut Transaction<'_>, id: u64) -> Result<Order> {
    let order = tx.get::<Order>(&sortable(id)).await?;
    order.ok_or_else(|| Error::NotFound(format!("there is no order {id}")))
}

/// Visits the id of each unfinished order, even after one has failed, and returns the first error.
pub(crate) async fn for_each_open_order<F>(cx: &Context, seller: &Id, visit: impl Fn(u64) -> F) -> Result<()>
where
    F: Future<Output = Result<()>>,
{
    let mut result = Ok(());
    let mut after = None;
    loop {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(PAGE_SIZE)
        };
        let open = cx.records.list::<OpenOrder>(seller, page).await?;
        for entry in &open {
            result = result.and(visit(entry.value.order).await);
        }
        if open.len() < PAGE_SIZE {
            return result;
        }
        after = open.last().map(|entry| entry.name.clone());
    }
}

/// Applies an action of a job, and saves the result.
pub(crate) async fn apply_as_system(tx: &mut Transaction<'_>, at: LineRef, action: Action) -> Result<Order> {
    let order = load(tx, at.order).await?;
    let transition = model::apply(&order, &system_request(tx, at.line, action))?;
    save(tx, transition).await
}

/// Raises the format of these orders. That posts their earlier losses, so their money moves only after the last one.
pub(crate) async fn upgrade_orders(tx: &mut Transaction<'_>, ids: &[u64]) -> Result<()> {
    let mut upgraded = Vec::new();
    for id in ids {
        let order = load(tx, *id).await?;
        let transition = model::apply(&order, &system_request(tx, LineIndex(0), Action::Upgrade))?;
        upgraded.push(write_checked(tx, transition).await?);
    }
    for order in upgraded {
        advance_money(tx, order).await?;
    }
    Ok(())
}

fn system_request(tx: &Transaction<'_>, line: LineIndex, action: Action) -> Request {
    request(tx, Actor::system(), line, action)
}

/// A request without an id.
pub(crate) fn request(tx: &Transaction<'_>, actor: Actor, line: LineIndex, action: Action) -> Request {
    Request {
        actor,
        line,
        action,
        id: None,
        mode: payment_mode(tx.context()),
        now_ms: tx.now_ms(),
    }
}

/// Requests an order's due payouts if the seller may be paid, and funds its refunds.
pub(super) async fn advance_money(tx: &mut Transaction<'_>, mut order: Order) -> Result<Order> {
    if order.next_payout_ms().is_some_and(|due_ms| due_ms <= tx.now_ms())
        && let Some(destination) = balances::order_destination(tx, &order).await?
        && let Some(debt) = balances::deductible_debt(tx, &order).await?
    {
        let request = system_request(tx, LineIndex(0), Action::ReleasePayouts { destination, debt });
        order = write(tx, model::apply(&order, &request)?).await?;
    }
    Box::pin(fund_refunds(tx, order)).await
}

/// Without a policy, a refund has no deadline, and waits until the seller owes nothing.
async fn fund_refunds(tx: &mut Transaction<'_>, mut order: Order) -> Result<Order> {
    let is_waiting = order.line_indexes().any(|at| order.has_unfunded_refund(at));
    let Some(policy) = tx.context().balance_policy() else {
        if !is_waiting || !balances::is_solvent(tx, order.currency).await? {
            return Ok(order);
        }
        let request = system_request(tx, LineIndex(0), Action::FundRefunds);
        return write(tx, model::apply(&order, &request)?).await;
    };
    if order.has_outdated_refund_deadline() || (is_waiting && !order.is_v3()) {
        let due_ms = tx.now_ms() + policy.refund_deadline_ms;
        let request = system_request(
            tx,
            LineIndex(0),
            Action::Funding(FundingAction::SetDeadlines { due_ms }),
        );
        order = write(tx, model::apply(&order, &request)?).await?;
    }
    for line in funding::lines_to_fund(tx, policy, &order).await? {
        let request = system_request(tx, line, Action::Funding(FundingAction::Fund));
        order = write(tx, model::apply(&order, &request)?).await?;
    }
    Ok(order)
}

/// Buffers all of a transition, and returns the new order.
pub(crate) async fn save(tx: &mut Transaction<'_>, transition: Transition) -> Result<Order> {
    let order = write_checked(tx, transition).await?;
    advance_money(tx, order).await
}

/// Buffers a transition, and applies the checks that need other records: restore scans, limits and excluded countries.
async fn write_checked(tx: &mut Transaction<'_>, mut transition: Transition) -> Result<Order> {
    check_scanned(tx, &transition).await?;
    funding::check_grant(tx, &mut transition).await?;
    exclusions::excuse(tx.context(), &mut transition);
    let added = transition.effects.iter().filter_map(|effect| match effect {
        Effect::IndexLine(line) => Some(*line),
        _ => None,
    });
    let added: Vec<LineIndex> = added.collect();
    let starts_charge = transition.effects.contains(&Effect::Collect);
    let mut order = write(tx, transition).await?;
    if starts_charge {
        order = Box::pin(withdraw_excluded_charges(tx, order)).await?;
        order = hold_beyond_seller_limit(tx, order).await?;
    }
    for line in added {
        if let Some(earlier) = earlier_charge(tx, &order.lines[line]).await? {
            let hold = system_request(tx, line, Action::AfterRestore(RestoreAction::Hold(earlier)));
            order = write(tx, model::apply(&order, &hold)?).await?;
        }
    }
    Ok(order)
}

/// Withdraws a charge that starts after its parcel's country was excluded, such as one that waited for a payout account.
async fn withdraw_excluded_charges(tx: &mut Transaction<'_>, mut order: Order) -> Result<Order> {
    for payment in exclusions::pending_payments(tx.context(), &order) {
        let withdraw = Action::FinishCharge {
            payment,
            prepared: None,
            outcome: ChargeOutcome::Failed(DeclineReason::Abandoned),
        };
        let request = system_request(tx, LineIndex(0), withdraw);
        order = write(tx, model::apply(&order, &request)?).await?;
    }
    Ok(order)
}

/// Withdraws new charges, in the commit that starts them, while their fees take the seller over their limit.
async fn hold_beyond_seller_limit(tx: &mut Transaction<'_>, mut order: Order) -> Result<Order> {
    if !order.has_limits() {
        return Ok(order);
    }
    for payment in order.pending_authorizations().into_iter().rev() {
        let exposure = balances::risk::exposure(tx, order.currency).await?;
        if exposure.amount <= exposure.charge_limit {
            break;
        }
        let party = model::Party::Seller;
        let hold = system_request(tx, LineIndex(0), Action::HoldCharge { payment, party });
        order = write(tx, model::apply(&order, &hold)?).await?;
    }
    Ok(order)
}

/// Refuses to end an unpaid sale until the card payments that a restore has lost are known. It may have been paid.
async fn check_scanned(tx: &Transaction<'_>, transition: &Transition) -> Result<()> {
    let lines = &transition.order.lines;
    let ends_unpaid = transition.events.iter().any(|event| {
        event.kind == EventKind::Canceled && event.lines.iter().any(|at| lines[*at].state() == LineState::Canceled)
    });
    let needs_scan = ends_unpaid && tx.context().ports.payments.charges().is_some();
    if needs_scan && tx.last_restore().await?.is_some_and(|restore| !restore.is_scanned) {
        return Err(scan_pending());
    }
    Ok(())
}

/// Names the provider of each payment that this commit begins. A migrated payment began under an unknown one.
async fn name_provider(tx: &mut Transaction<'_>, order: &mut Order, events: &[model::Event]) -> Result<()> {
    let mut unnamed =
        order.payments_where(|own| own.method == model::PaymentMethod::Provider && own.provider.is_empty());
    if unnamed.is_empty() || events.iter().any(|event| event.kind == EventKind::Migrated) {
        return Ok(());
    }
    if let Some(before) = tx.get::<Order>(&sortable(order.id)).await? {
        unnamed.retain(|at| at.0 >= before.payments.len());
    }
    for at in unnamed {
        order.payments[at].provider = tx.context().ports.payments.name().into();
    }
    Ok(())
}

async fn write(tx: &mut Transaction<'_>, transition: Transition) -> Result<Order> {
    let Transition {
        mut order,
        events,
        postings,
        tax,
        references,
        effects,
    } = transition;
    let name = sortable(order.id);
    name_provider(tx, &mut order, &events).await?;
    related::before_save(tx, &order, &events).await?;
    balances::count_marked_earnings(tx, &order).await?;
    let is_buyer_synced = crate::outcomes::syncs_claim(tx, &order);
    let is_claim_changed = balances::risk::track(tx, &order, is_buyer_synced).await?;
    tx.put(&name, &order).await?;
    balances::count_order(tx, &order).await?;
    if order.is_open() {
        tx.put(&name, &OpenOrder::of(&order)).await?;
    } else {
        tx.delete::<OpenOrder>(&name).await?;
    }
    let mut sequences = Vec::new();
    for event in &events {
        let sequence = tx.next_published_sequence().await?;
        tx.append(&format!("{name}.{}", sortable(sequence)), event)?;
        sequences.push(sequence);
    }
    crate::activities::record(tx, &order, &events, &sequences).await?;
    // A base fee that moves to another lot can change the tax report without changing an account.
    if !postings.is_empty() || !tax.is_empty() {
        post(tx, &order, &events, postings, tax, references).await?;
    } else if is_claim_changed {
        balances::risk::note_change(tx, order.currency).await?;
    } else if !order.payments.is_empty() {
        balances::waits::note(tx, order.currency).await?;
    }
    let is_by_user = events.iter().any(|event| event.actor.role != Role::System);
    for effect in effects {
        match effect {
            Effect::Publish(at) => publish(tx, &order, &events[at], sequences[at])?,
            Effect::IndexLine(line) => index_line(tx, &order, line, &events).await?,
            Effect::SetDeadline(Some(due_ms)) => tx.schedule_at(&ExpireOrder { order: order.id }, due_ms)?,
            Effect::SetDeadline(None) => tx.unschedule(&ExpireOrder { order: order.id }),
            Effect::SetPayoutTime(due_ms) => {
                let (seller, order) = (order.seller.clone(), order.id);
                match due_ms {
                    Some(due_ms) => tx.schedule_at(&ReleasePayouts { seller, order }, due_ms)?,
                    None => tx.unschedule(&ReleasePayouts { seller, order }),
                }
            }
            Effect::Collect => schedule_call(tx, &CollectPayments { order: order.id }, is_by_user)?,
            Effect::QuoteTax => schedule_call(tx, &QuoteTax { order: order.id }, is_by_user)?,
            Effect::FileTax(payment) => tx.schedule(&FileTax::new(order.id, payment))?,
            Effect::Refresh(payment) => read_fee_later(tx, &order, payment)?,
            Effect::Transfer => {
                let is_by_request = tx.context().ports.payments.charges().is_none();
                schedule_call(tx, &MakeTransfers { order: order.id }, is_by_request)?;
            }
            Effect::MoveRetention { from_ms, to_ms } => move_retention(tx, order.id, from_ms, to_ms).await?,
        }
    }
    Ok(order)
}

async fn post(
    tx: &mut Transaction<'_>,
    order: &Order,
    events: &[model::Event],
    postings: Balances,
    tax: Vec<TaxPosting>,
    references: Vec<String>,
) -> Result<()> {
    let cause = events.first();
    // Otherwise all sales of older releases would be reported on the day of the upgrade.
    let migration = cause.filter(|event| event.kind == EventKind::Migrated);
    let migrated_line = migration.and_then(|event| event.lines.first().copied());
    let reported_ms = migrated_line.map_or(tx.now_ms(), |at| order.lines[at].created_ms);
    let lines = cause.map_or_else(|| order.line_indexes().collect(), |event| event.lines.clone());
    let entry = LedgerEntry {
        order: order.id,
        cause: cause.map(|event| event.kind),
        lots: lines.into_iter().map(|at| order.lines[at].auction.clone()).collect(),
        currency: order.currency,
        at_ms: tx.now_ms(),
        postings,
        tax,
        references,
        seller_entry: None,
    };
    if balances::post(tx, &entry, reported_ms).await? {
        wake_seller(tx)?;
    }
    let paid_out = order.lines.iter().filter(|line| line.is_paid_out());
    match paid_out.filter_map(|line| line.delivered_ms).min() {
        Some(delivered_ms) => balances::note_payout(tx, delivered_ms).await,
        None => Ok(()),
    }
}

fn publish(tx: &mut Transaction<'_>, order: &Order, event: &model::Event, sequence: u64) -> Result<()> {
    for webhook in order_webhooks(order, event, sequence) {
        webhooks::publish(tx, &webhook)?;
    }
    for outcome in outcomes(order, event) {
        tx.schedule(&outcome)?;
    }
    if event.kind == EventKind::ChargebackOpened {
        watch_chargebacks(tx, order)?;
    }
    Ok(())
}

async fn index_line(tx: &mut Transaction<'_>, order: &Order, line: LineIndex, events: &[model::Event]) -> Result<()> {
    let is_migrated = events.iter().any(|event| event.kind == EventKind::Migrated);
    let added_ms = if is_migrated { 0 } else { tx.now_ms() };
    let (at, own) = (LineRef { order: order.id, line }, &order.lines[line]);
    tx.put(&list_name(own), &at).await?;
    index_purchase(tx, order, line, added_ms)
}

/// Lists a line among its buyer's purchases. An erasure of the account after `added_ms` covers the order.
pub(crate) fn index_purchase(tx: &mut Transaction<'_>, order: &Order, line: LineIndex, added_ms: u64) -> Result<()> {
    let (at, own) = (LineRef { order: order.id, line }, &order.lines[line]);
    tx.schedule(&IndexPurchase {
        buyer: own.buyer.clone(),
        name: list_name(own),
        // A migrated line has no `added_ms`, and is not news.
        activity: (added_ms > 0).then(|| crate::activities::of_new_line(order, line)),
        purchase: Purchase {
            seller: order.seller.clone(),
            at,
            added_ms,
        },
    })
}

async fn move_retention(tx: &mut Transaction<'_>, order: u64, from_ms: Option<u64>, to_ms: Option<u64>) -> Result<()> {
    if let Some(since_ms) = from_ms {
        tx.delete::<RetainedOrder>(&RetainedOrder { order, since_ms }.name())
            .await?;
    }
    let Some(since_ms) = to_ms else { return Ok(()) };
    let (retained, oldest) = (
        RetainedOrder { order, since_ms },
        tx.list::<RetainedOrder>(Page::first(1)).await?,
    );
    tx.put(&retained.name(), &retained).await?;
    // The job waits for the oldest entry, and then finds the next one by itself.
    if oldest.first().is_none_or(|oldest| since_ms < oldest.value.since_ms) {
        let due_ms = ExpirePersonalData::next_run_ms(tx.context(), since_ms);
        tx.schedule_at(&ExpirePersonalData {}, due_ms)?;
    }
    Ok(())
}
