//! The quote that a taxed line needs before any payment can begin.
//!
//! A quote belongs to its *basis*: the address, and the lots that one payment would cover with their amounts. No rule
//! invalidates a quote. It stops counting when the order's state has another basis.

use super::{cards, checkout::reset_parcels_without_base_fee};
use crate::{
    action::{EventKind, TaxAction},
    draft::Draft,
    state::{CancelReason, Deadline, Line, LineIndex, LineState, Money, Order, QuoteRef, Stage},
};
use commerce_types::{
    address::Address,
    cards::ChargeSource,
    error::{Cause, Error, Result},
    ids::short_hash,
    tax::{LotTax, TaxQuote},
};

/// Half of the time for which the port must honour a quote. The rest is for the payment and its recording.
const QUOTE_LIFETIME_MS: u64 = 30 * 86_400_000;

/// The taxed lines that one payment would cover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaxBasis {
    /// Identifies the rest.
    pub hash: String,
    /// At least one line.
    pub lines: Vec<LineIndex>,
    /// Where they go.
    pub address: Address,
}

impl Order {
    /// `None` unless the line is payable, has an address, and is paid together with a taxed line.
    fn tax_basis(&self, line: LineIndex) -> Option<TaxBasis> {
        let own = &self.lines[line];
        let is_due = own.is_payable() && own.state() == LineState::AwaitingPayment;
        let address = self.address_of(line).filter(|_| is_due)?;
        let lines = Some(self.taxed_with(line)).filter(|lines| !lines.is_empty())?;
        let place = [
            &address.country,
            &address.region,
            &address.postal_code,
            &address.city,
            &address.line1,
        ];
        let mut parts: Vec<String> = place.into_iter().cloned().collect();
        for other in lines.iter().map(|at| &self.lines[*at]) {
            parts.push(format!(
                "{} {} {}",
                other.transfer_name(),
                other.price,
                other.shipping_fee
            ));
        }
        Some(TaxBasis {
            hash: short_hash(&parts.join("\n"), 8),
            lines,
            address: address.clone(),
        })
    }

    fn taxed_with(&self, line: LineIndex) -> Vec<LineIndex> {
        let mut lines = self.payable_with(line);
        lines.retain(|at| self.lines[*at].sale_tax().is_some());
        lines
    }

    fn tax_bases(&self) -> Vec<TaxBasis> {
        let mut bases: Vec<TaxBasis> = Vec::new();
        for at in self.lines_where(|line| line.sale_tax().is_some()) {
            if !bases.iter().any(|basis| basis.lines.contains(&at)) {
                bases.extend(self.tax_basis(at));
            }
        }
        bases
    }

    fn is_quoted(&self, basis: &TaxBasis, now_ms: u64) -> bool {
        let is_current = |quote: &QuoteRef| quote.basis == basis.hash && now_ms < quote.expires_ms;
        basis
            .lines
            .iter()
            .all(|at| self.lines[*at].tax.quote.as_ref().is_some_and(is_current))
    }

    /// What must be quoted before it can be paid.
    #[must_use]
    pub fn unquoted(&self, now_ms: u64) -> Vec<TaxBasis> {
        let mut bases = self.tax_bases();
        bases.retain(|basis| !self.is_quoted(basis, now_ms));
        bases
    }

    /// Whether the amount that is due for a line still lacks a tax.
    #[must_use]
    pub fn lacks_tax(&self, line: LineIndex) -> bool {
        let is_unquoted = |at: &LineIndex| self.lines[*at].tax.quote.is_none();
        self.lines[line].is_payable() && self.taxed_with(line).iter().any(is_unquoted)
    }

    /// The id of the quote for a payable line's payment, which may be empty. Fails if a quote is missing.
    pub(crate) fn quote_to_pay(&self, line: LineIndex, now_ms: u64) -> Result<String> {
        let Some(first) = self.taxed_with(line).first().map(|at| &self.lines[*at].tax) else {
            return Ok(String::new());
        };
        match (self.tax_basis(line), &first.quote) {
            (Some(basis), Some(quote)) if self.is_quoted(&basis, now_ms) => Ok(quote.id.clone()),
            (Some(_), None) => Err(Error::Unavailable(
                "the tax is still being calculated; nothing has been charged".into(),
            )),
            _ => Err(Error::WrongState(
                "the buyer must check out, so that the tax can be calculated".into(),
            )),
        }
    }

    /// Refuses to send a paid parcel where its tax would have been different.
    pub(crate) fn check_same_tax_at(&self, line: LineIndex, address: &Address) -> Result<()> {
        let paid = self.parcel_lines(line, |other| !other.funding.is_empty() && !other.state().is_ended());
        let scope = paid
            .iter()
            .filter_map(|at| Some(self.lines[*at].tax.amounts.as_ref()?.scope))
            .max();
        match scope.zip(self.address_of(line)) {
            Some((scope, old)) if !scope.is_same_at(old, address) => Err(Error::invalid(
                "address",
                "is outside the area for which tax was charged; contact the site's staff",
            )
            .because(Cause::TaxDiffers)),
            _ => Ok(()),
        }
    }

    /// Drops the quotes that no longer count, and notes which lines wait for one. It runs after every rule.
    pub(crate) fn review_quotes(&mut self, now_ms: u64) {
        let waiting: Vec<LineIndex> = self
            .unquoted(now_ms)
            .into_iter()
            .flat_map(|basis| basis.lines)
            .collect();
        for at in self.line_indexes() {
            let has_address = self.address_of(at).is_some();
            let line = &mut self.lines[at];
            if line.state() == LineState::Canceled {
                let is_stalled = stall_ms(line, now_ms).is_some();
                let is_untried = line.tax.charges_when_quoted && line.cancel_reason() == Some(CancelReason::Expired);
                line.is_excused |= is_stalled || is_untried || line.tax.is_refusal_excused;
            }
            let is_waiting = waiting.contains(&at);
            let is_outdated = is_waiting || !has_address;
            let is_payable = line.is_payable();
            if is_outdated && is_payable {
                line.tax.amounts = None;
            }
            if is_outdated || line.state().is_paid() || line.state().is_ended() {
                line.tax.quote = None;
            }
            line.tax.waiting_since_ms = is_waiting.then_some(line.tax.waiting_since_ms.unwrap_or(now_ms));
            line.tax.is_address_refused &= !has_address;
            line.tax.is_refusal_excused &= !has_address;
            line.tax.charges_when_quoted &= is_payable && has_address;
        }
    }
}

/// How long a line has waited for its quote, if that is too long to be normal.
fn stall_ms(line: &Line, now_ms: u64) -> Option<u64> {
    let waited_ms = now_ms.saturating_sub(line.tax.waiting_since_ms?);
    (waited_ms >= cards::STALLED_AFTER_MS).then_some(waited_ms)
}

/// Ends the wait of the lines with this basis, and returns them. There are none if the order has changed meanwhile.
fn end_wait(draft: &mut Draft<'_>, hash: &str) -> Option<Vec<LineIndex>> {
    let basis = draft
        .order
        .unquoted(draft.now_ms)
        .into_iter()
        .find(|basis| basis.hash == hash)?;
    let stalls = basis
        .lines
        .iter()
        .filter_map(|at| stall_ms(&draft.order.lines[*at], draft.now_ms));
    if let Some(waited_ms) = stalls.max() {
        let delayed = draft.order.payable_with(basis.lines[0]);
        for at in &delayed {
            let line = &mut draft.order.lines[*at];
            line.is_excused = true;
            if let Deadline::Expires(due_ms) = &mut line.deadline {
                *due_ms += waited_ms;
            }
        }
        draft.record(EventKind::DeadlineChanged, &delayed);
    }
    Some(basis.lines)
}

pub(crate) fn apply(draft: &mut Draft<'_>, action: &TaxAction) -> Result<()> {
    match action {
        TaxAction::StoreQuote { basis, quote, source } => store_quote(draft, basis, quote, source.as_ref())?,
        TaxAction::RefuseAddress { basis, is_excused } => refuse_address(draft, basis, *is_excused),
        TaxAction::NoteEntries { payment, filing } => {
            let known = &mut draft.payment(*payment)?.tax;
            if known.quote == filing.quote && known.entries.len() < filing.entries.len() {
                known.clone_from(filing);
            }
        }
    }
    Ok(())
}

fn store_quote(draft: &mut Draft<'_>, basis: &str, quote: &TaxQuote, source: Option<&ChargeSource>) -> Result<()> {
    let Some(lines) = end_wait(draft, basis) else {
        return Ok(());
    };
    let fits = |(at, tax): (&LineIndex, &LotTax)| {
        let line = &draft.order.lines[*at];
        tax.on_price <= line.price.get() && tax.on_shipping <= line.shipping_fee.get()
    };
    if lines.len() != quote.lots.len() || !lines.iter().zip(&quote.lots).all(fits) {
        return Err(Error::Unavailable(
            "the tax quote does not match the order's lots".into(),
        ));
    }
    for (at, amounts) in lines.iter().zip(&quote.lots) {
        let line = &mut draft.order.lines[*at];
        line.tax.amounts = Some(amounts.clone());
        line.tax.quote = Some(QuoteRef {
            id: quote.id.clone(),
            basis: basis.into(),
            expires_ms: draft.now_ms + QUOTE_LIFETIME_MS,
        });
        // The seller may have seen the amount of the earlier quote.
        if line.tax.was_quoted && !line.added_tax().is_zero() {
            line.amount_raised_ms = Some(draft.now_ms);
        }
        line.tax.was_quoted = true;
    }
    let mut automatic = draft.order.payable_with(lines[0]);
    draft.record(EventKind::CheckedOut, &automatic);
    automatic.retain(|at| std::mem::take(&mut draft.order.lines[*at].tax.charges_when_quoted));
    if source.is_none() && !automatic.is_empty() {
        // The card is gone, so the deadline is the buyer's to meet. This event tells them.
        draft.record(EventKind::DeadlineChanged, &automatic);
    }
    match automatic.last().zip(source) {
        Some((at, source)) => cards::begin_automatically(draft, *at, source),
        None => Ok(()),
    }
}

/// Sends the lines back to checkout, where the buyer gives another address.
fn refuse_address(draft: &mut Draft<'_>, basis: &str, is_excused: bool) {
    let Some(lines) = end_wait(draft, basis) else {
        return;
    };
    for at in &lines {
        let line = &mut draft.order.lines[*at];
        line.progress.stage = Stage::AwaitingCheckout;
        line.parcel = None;
        line.shipping_fee = Money::ZERO;
        line.has_base_fee = false;
        line.tax.is_address_refused = true;
        line.tax.is_refusal_excused = is_excused;
    }
    draft.record(EventKind::CheckoutReset, &lines);
    reset_parcels_without_base_fee(draft);
}
