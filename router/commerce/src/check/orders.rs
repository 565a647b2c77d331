//! The invariants that start from a seller's order: its auctions and jobs, the staff's queue and the unread threads.

use super::{
    auctions::closed_job,
    buyers,
    reader::{Reader, is_live},
    sums::parts,
    suspect::{Remedy, Suspect, name_of},
    violation::Code,
};
use auction::{Id, Phase};
use commerce_core::{context::Operation as _, records::RecordKind};
use commerce_orders::{
    aftersale::{
        disputes::{OpenDispute, QueuedDispute, SyncDispute},
        thread::Thread,
        unread::{SyncUnread, UnreadThread},
    },
    close::{closing_hash, is_sold},
    handover::realign_sale,
    lost_jobs,
    records::{LineRef, Sale},
};
use commerce_types::error::{Error, Result};
use order_model::{LineState, Order};

/// The order has its jobs. Each live line is the current offer of a sold auction, and its buyer's partition agrees.
pub(super) async fn order<'a>(reader: &Reader<'a>, seller: &Id, name: &str) -> Result<Vec<Suspect<'a>>> {
    let Some(stored) = reader.records.get::<Order>(seller, name).await? else {
        return Ok(Vec::new());
    };
    let order = stored.value;
    let mut suspects = parts::of_order(reader, &order, stored.version).await?;
    suspects.extend(jobs_of_order(reader, &order, stored.version).await?);
    for line in 0..order.lines.len() {
        let (sale, purchase) = tokio::try_join!(
            sale_of_line(reader, &order, line),
            buyers::purchase_of_line(reader, &order, line)
        )?;
        suspects.extend(sale.into_iter().chain(purchase));
    }
    let outcomes = buyers::outcomes_of_order(reader, &order).await?;
    suspects.extend(outcomes);
    Ok(suspects)
}

async fn jobs_of_order<'a>(reader: &Reader<'a>, order: &Order, version: u64) -> Result<Option<Suspect<'a>>> {
    let missing = lost_jobs::find(&reader.records, order).await?;
    let Some(line) = order.lines.first().filter(|_| !missing.is_empty()) else {
        return Ok(None);
    };
    let object = buyers::order_object(&line.auction, line.offer);
    let description = format!("It waits for jobs that are not scheduled: {}.", missing.join(", "));
    let remedy = Remedy::repair(
        "Schedule the jobs, which then make any charge, payout or refund that is due.",
        lost_jobs::reschedule(reader.cx, order.seller.clone(), order.id),
    );
    let mut suspect = Suspect::new(Code::JobMissing, object, description, remedy).at_version(version);
    for job in missing {
        suspect = suspect.unless_job(&order.seller, job);
    }
    Ok(Some(suspect))
}

async fn sale_of_line<'a>(reader: &Reader<'a>, order: &Order, at: usize) -> Result<Option<Suspect<'a>>> {
    let (seller, line) = (&order.seller, &order.lines[at]);
    if !is_live(line) {
        return Ok(None);
    }
    let object = buyers::order_object(&line.auction, line.offer);
    let (sale, view) = tokio::try_join!(
        reader.get::<Sale>(seller, line.auction.as_str()),
        reader.auction_of(seller, &line.auction)
    )?;
    let current = sale.and_then(|sale| sale.offers.last().map(|offer| offer.at));
    if current.is_none_or(|current| (current.order, current.line.0) != (order.id, at)) {
        let description = "It is live, but is not its auction's current offer.";
        let remedy = Remedy::Manual("Cancel or refund this order.");
        return Ok(Some(Suspect::new(Code::DuplicateOrder, object, description, remedy)));
    }
    let Some(view) = view else {
        // The order is the only remaining record of a real sale, so it stands.
        let remedy = Remedy::Manual("The order stands. Have its parties complete it, or cancel it.");
        let suspect = Suspect::new(Code::OrderWithoutAuction, object, "Its auction does not exist.", remedy);
        return Ok((line.undisputed_state() != LineState::Delivered).then_some(suspect));
    };
    let description = match view.phase {
        _ if is_sold(&view) && closing_hash(&view) == line.closing_hash => return Ok(None),
        Phase::Closed(_) => "It is live, but its auction has closed differently.",
        _ => "It is live, but its auction has not closed.",
    };
    let remedy = match line.is_payable() {
        true => Remedy::repair(
            "Cancel the unpaid order.",
            realign_sale(reader.cx, seller.clone(), line.auction.clone()),
        ),
        false => Remedy::Manual(
            "The buyer has paid. Refund the order. If its auction closes first, that refunds it, or disputes it if it \
             has shipped.",
        ),
    };
    let suspect = Suspect::new(Code::OrderWithoutSale, object, description, remedy);
    Ok(Some(suspect.unless_job(&line.auction, closed_job())))
}

/// An open dispute is in the staff's queue. The queue drops resolved disputes whenever it is listed.
pub(super) async fn dispute<'a>(reader: &Reader<'a>, seller: &Id, name: &str) -> Result<Vec<Suspect<'a>>> {
    let Some(dispute) = reader.get::<OpenDispute>(seller, name).await? else {
        return Ok(Vec::new());
    };
    let at = name.split_once('.').and_then(|(order, line)| {
        let (order, line) = (order.parse().ok()?, order_model::LineIndex(line.parse().ok()?));
        Some(LineRef { order, line })
    });
    let at = at.ok_or_else(|| Error::Corrupt(OpenDispute::KIND.into()))?;
    let sync = SyncDispute::new(seller, at, &dispute);
    let entry = reader
        .get::<QueuedDispute>(sync.partition(), &sync.entry_name())
        .await?;
    if entry.is_some() {
        return Ok(Vec::new());
    }
    let (object, job) = (
        buyers::order_object(&dispute.lot.auction, dispute.lot.offer),
        name_of(&sync),
    );
    let remedy = Remedy::run_job("Add the dispute to the queue.", reader.cx, seller, sync);
    let description = "Its dispute is missing from the staff's queue.";
    let suspect = Suspect::new(Code::DisputeNotQueued, object, description, remedy);
    Ok(vec![suspect.unless_job(seller, job)])
}

/// A thread with unread messages is in its reader's list. The list drops read threads whenever it is shown.
pub(super) async fn thread<'a>(reader: &Reader<'a>, seller: &Id, name: &str) -> Result<Vec<Suspect<'a>>> {
    let Some(thread) = reader.get::<Thread>(seller, name).await? else {
        return Ok(Vec::new());
    };
    let order = name.parse().map_err(|_| Error::Corrupt(Thread::KIND.into()))?;
    let mut suspects = Vec::new();
    for (role, participant) in thread.participants() {
        let (user, sync) = (&participant.id, SyncUnread::new(order, role, participant));
        if participant.unread.is_empty()
            || (reader.get::<UnreadThread>(user, &sync.entry_name(seller)).await?).is_some()
            || reader.erased_ms(user).await?.is_some()
        {
            continue;
        }
        let (object, job) = (
            buyers::order_object(&thread.lot.auction, thread.lot.offer),
            name_of(&sync),
        );
        let description = format!("Its thread is missing from the unread threads of {user}.");
        let remedy = Remedy::run_job("Add the thread to the list.", reader.cx, seller, sync);
        suspects.push(Suspect::new(Code::UnreadThreadMissing, object, description, remedy).unless_job(seller, job));
    }
    Ok(suspects)
}
