//! Makes and finds a payment's tax transactions. No call returns an entry before the bookmark leads to it.

use super::{
    amounts::{divide_refund, sum},
    bookmark::{self, Bookmark},
    objects::{TaxLine, TaxTransaction, all_lines},
};
use crate::{
    api::{Endpoint, Error, Request, Result},
    attempts::{joined_value, split_value},
    client::Client,
    currency,
};
use auction::Money;
use commerce_types::tax::{
    MAX_PARTIAL_REVERSALS, Reversal, TaxEntry, TaxEntryKind, TaxedAmount, TaxedPayment, can_reverse, reversal_count,
};

/// Numbered keys with `id:net:tax:kind` for each entry, separated by commas. The last is the reversal itself, without
/// an id. The kind is `sale`, `refund`, or the id that it undoes.
const ENTRIES: &str = "rushroom_entries_";

fn reference(payment: &TaxedPayment, number: usize) -> String {
    match number {
        0 => payment.reference.clone(),
        _ => format!("{}-{number}", payment.reference),
    }
}

fn encode(entry: &TaxEntry) -> String {
    let kind = match &entry.kind {
        TaxEntryKind::Sale => "sale",
        TaxEntryKind::Reversal => "refund",
        TaxEntryKind::Undo(id) => id.as_str(),
    };
    format!("{}:{}:{}:{kind}", entry.id, entry.amount.net, entry.amount.tax)
}

fn parse(text: &str, own_id: &str) -> Option<TaxEntry> {
    let mut fields = text.split(':');
    Some(TaxEntry {
        id: fields.next().filter(|id| !id.is_empty()).unwrap_or(own_id).into(),
        amount: TaxedAmount {
            net: fields.next()?.parse().ok()?,
            tax: fields.next()?.parse().ok()?,
        },
        kind: match fields.next()? {
            "sale" => TaxEntryKind::Sale,
            "refund" => TaxEntryKind::Reversal,
            id => TaxEntryKind::Undo(id.into()),
        },
    })
}

async fn get(client: &Client, id: &str) -> Result<TaxTransaction> {
    let request = client.api.request_on(Endpoint::GetTaxTransaction, id);
    request.array("expand", &["line_items"]).send().await
}

/// The line items in a fixed order, and then the shipping cost.
async fn lines_of(client: &Client, transaction: TaxTransaction) -> Result<Vec<TaxLine>> {
    let listing = client
        .api
        .request_on(Endpoint::ListTaxTransactionLines, &transaction.id);
    let mut lines = all_lines(transaction.line_items, listing).await?;
    lines.sort_by(|a, b| a.reference.cmp(&b.reference));
    lines.extend(transaction.shipping_cost);
    Ok(lines)
}

fn amounts_of(lines: &[TaxLine], payment: &TaxedPayment) -> Vec<TaxedAmount> {
    lines.iter().map(|line| line.taxed(payment.currency)).collect()
}

/// What a transaction's lines add up to.
pub(crate) async fn booked_amount(client: &Client, payment: &TaxedPayment, id: &str) -> Result<TaxedAmount> {
    let lines = lines_of(client, get(client, id).await?).await?;
    Ok(sum(&amounts_of(&lines, payment)))
}

async fn sale_entry(client: &Client, payment: &TaxedPayment, sale: TaxTransaction) -> Result<TaxEntry> {
    let id = sale.id.clone();
    let amount = sum(&amounts_of(&lines_of(client, sale).await?, payment));
    let kind = TaxEntryKind::Sale;
    Ok(TaxEntry { id, kind, amount })
}

/// The entries that end with this one. An operator can edit the bookmark, so the reference is checked.
async fn entries_up_to(client: &Client, payment: &TaxedPayment, id: &str) -> Result<Vec<TaxEntry>> {
    let last = get(client, id).await?;
    if last.reference == payment.reference {
        return Ok(vec![sale_entry(client, payment, last).await?]);
    }
    let text = joined_value(ENTRIES, &last.metadata);
    let entries: Option<Vec<TaxEntry>> = text.split(',').map(|entry| parse(entry, id)).collect();
    entries
        .filter(|entries| last.reference == reference(payment, entries.len() - 1))
        .ok_or_else(|| Error::Unexpected(format!("{id} is not a tax transaction of {}", payment.reference)))
}

/// Repeats a reversal that has been begun, because nothing else reveals whether Stripe has made it.
pub(crate) async fn look_up(client: &Client, payment: &TaxedPayment) -> Result<Vec<TaxEntry>> {
    let marked = bookmark::read(client, payment).await?;
    let mut entries = match &marked {
        Some(marked) => entries_up_to(client, payment, &marked.last).await?,
        None => Vec::new(),
    };
    if let Some(last) = payment
        .known_entries
        .last()
        .filter(|_| payment.known_entries.len() > entries.len())
    {
        return entries_up_to(client, payment, last).await;
    }
    if let Some(begun) = marked.and_then(|marked| marked.begun) {
        let prepared = prepare(client, payment, &entries, &begun).await?;
        entries.push(prepared.send(client, payment).await?);
    }
    Ok(entries)
}

pub(crate) async fn record(client: &Client, payment: &TaxedPayment) -> Result<TaxEntry> {
    // A caller that is behind must not move the bookmark back.
    if let Some(marked) = bookmark::read(client, payment).await? {
        return Ok(entries_up_to(client, payment, &marked.last).await?.remove(0));
    }
    bookmark::ensure_holder(client, payment).await?;
    let request = client
        .api
        .request(Endpoint::CreateTaxTransaction)
        .param("calculation", &payment.quote)
        .array("expand", &["line_items"]);
    sale_entry(client, payment, create(client, payment, request, 0).await?).await
}

pub(crate) async fn reverse(
    client: &Client,
    payment: &TaxedPayment,
    entries: &[TaxEntry],
    reversal: &Reversal,
) -> Result<TaxEntry> {
    // A caller that is behind must not move the bookmark back.
    if let Some(taken) = Box::pin(look_up(client, payment)).await?.get(entries.len()) {
        return Ok(taken.clone());
    }
    let last = entries
        .last()
        .ok_or_else(|| impossible(payment, "it is not recorded"))?;
    let prepared = prepare(client, payment, entries, reversal).await?;
    let begun = Bookmark {
        last: last.id.clone(),
        begun: Some(reversal.clone()),
    };
    bookmark::write(client, payment, &begun).await?;
    prepared.send(client, payment).await
}

/// The transaction that a refusal names, if it has this reference.
///
/// Stripe documents no code for a reference that is taken. Its message has the only trace of a transaction whose id never
/// arrived, as after an HTTP 500.
async fn named_in(client: &Client, refusal: &Error, reference: &str) -> Result<Option<TaxTransaction>> {
    let message = refusal.reason();
    let words = message.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    let ids: Vec<&str> = words.filter(|word| word.starts_with("tax_")).collect();
    for id in ids {
        match get(client, id).await {
            Ok(found) if found.reference == reference => return Ok(Some(found)),
            Err(error) if !error.is_missing() => return Err(error),
            _ => {}
        }
    }
    Ok(None)
}

async fn create(
    client: &Client,
    payment: &TaxedPayment,
    request: Request<'_>,
    number: usize,
) -> Result<TaxTransaction> {
    let reference = reference(payment, number);
    let request = request.param("reference", &reference);
    let made: TaxTransaction = match request.send_under_next_key(&reference).await {
        Err(error) if error.is_refusal() => named_in(client, &error, &reference).await?.ok_or_else(|| {
            Error::Unexpected(format!(
                "{} If Stripe's Dashboard has a tax transaction with the reference {reference}, set the metadata {} \
                 of {} to its id",
                error.reason(),
                bookmark::KEY,
                bookmark::holder(payment)
            ))
        })?,
        made => made?,
    };
    bookmark::write(client, payment, &Bookmark::at(&made.id)).await?;
    Ok(made)
}

struct PreparedReversal<'a> {
    request: Request<'a>,
    number: usize,
    /// Without its id.
    entry: TaxEntry,
}

impl PreparedReversal<'_> {
    async fn send(self, client: &Client, payment: &TaxedPayment) -> Result<TaxEntry> {
        let id = create(client, payment, self.request, self.number).await?.id;
        Ok(TaxEntry { id, ..self.entry })
    }
}

fn impossible(payment: &TaxedPayment, why: &str) -> Error {
    Error::Invalid(format!("the tax of {} cannot be reversed: {why}", payment.reference))
}

/// The same arguments always give the same request. `entries` is not empty.
async fn prepare<'a>(
    client: &'a Client,
    payment: &TaxedPayment,
    entries: &[TaxEntry],
    reversal: &Reversal,
) -> Result<PreparedReversal<'a>> {
    let mut request = client.api.request(Endpoint::CreateTaxReversal);
    let mut entry = TaxEntry {
        id: String::new(),
        kind: TaxEntryKind::Reversal,
        amount: TaxedAmount::default(),
    };
    match reversal {
        Reversal::Undo(id) => {
            let undone = entries.iter().find(|other| other.id == *id);
            entry.amount = undone
                .ok_or_else(|| impossible(payment, "the reversal to undo is unknown"))?
                .amount;
            entry.kind = TaxEntryKind::Undo(id.clone());
            request = request.param("mode", "full").param("original_transaction", id);
        }
        Reversal::Refund(amount) if reversal_count(entries) >= MAX_PARTIAL_REVERSALS => {
            if !can_reverse(entries, *amount) {
                let why = format!("Stripe allows only {MAX_PARTIAL_REVERSALS} partial reversals");
                return Err(impossible(payment, &why));
            }
            entry.amount = *amount;
            request = request
                .param("mode", "full")
                .param("original_transaction", &entries[0].id);
        }
        Reversal::Refund(amount) => {
            let lines = lines_of(client, get(client, &entries[0].id).await?).await?;
            let shares = divide_refund(&amounts_of(&lines, payment), entries, *amount);
            let shares = shares.ok_or_else(|| impossible(payment, "the refunds exceed the recorded sale"))?;
            entry.amount = *amount;
            request = request
                .param("mode", "partial")
                .param("original_transaction", &entries[0].id);
            request = with_shares(request, payment, &lines, shares)?;
        }
    }
    let history: Vec<String> = entries.iter().chain([&entry]).map(encode).collect();
    Ok(PreparedReversal {
        request: request.map("metadata", &split_value(ENTRIES, &history.join(","))),
        number: entries.len(),
        entry,
    })
}

/// With `flat_amount`, Stripe would round the tax differently from the ledger.
fn with_shares<'a>(
    mut request: Request<'a>,
    payment: &TaxedPayment,
    lines: &[TaxLine],
    shares: Vec<TaxedAmount>,
) -> Result<Request<'a>> {
    let negated = |amount: Money| -> Result<String> {
        let scaled = currency::to_stripe(payment.currency, amount).map_err(Error::Invalid)?;
        Ok((-i128::from(scaled)).to_string())
    };
    let affected = lines
        .iter()
        .zip(shares)
        .filter(|(_, share)| *share != TaxedAmount::default());
    for (at, (line, share)) in affected.enumerate() {
        let included = if line.is_inclusive() { share.tax } else { 0 };
        let mut fields = vec![
            ("amount", negated(share.net + included)?),
            ("amount_tax", negated(share.tax)?),
        ];
        request = if line.id.is_empty() {
            request.map("shipping_cost", &fields)
        } else {
            fields.extend([
                ("original_line_item", line.id.clone()),
                ("reference", line.reference.clone()),
            ]);
            request.map(&format!("line_items[{at}]"), &fields)
        };
    }
    Ok(request)
}
