//! Refuses a lot or a shipping rate that the card processor could not charge. Without a processor, everything passes.

use crate::{context::Context, ports::Charges};
use auction::{Currency, Money, Terms, money::MONEY_MAX};
use commerce_types::error::{Error, Result};
use std::ops::RangeInclusive;

/// Checks a lot's currency and prices. No sale, not even a second-chance offer, is below the start price, so that price
/// must reach the processor's minimum even if the reserve does.
pub fn check_terms(cx: &Context, terms: &Terms) -> Result<()> {
    let Some(cards) = cx.ports.payments.charges() else {
        return Ok(());
    };
    if let Some(why) = cards.limits().payout_obstacle.filter(|_| !cx.pays_by_bank_file()) {
        return Err(Error::WrongState(format!("this site cannot pay its sellers: {why}")));
    }
    let chargeable = chargeable_amount(cards, terms.currency, "currency")?;
    let prices = [
        ("start_price", Some(terms.start_price)),
        // A reserve below the start price has no effect.
        ("reserve", terms.reserve.map(|reserve| reserve.amount.max(chargeable))),
        ("buy_now", terms.buy_now),
    ];
    prices.into_iter().try_for_each(|(field, price)| match price {
        Some(price) => check(cards, terms.currency, price, chargeable, field),
        None => Ok(()),
    })
}

/// Checks a shipping rate. A fee has no minimum, because it is charged together with a price.
pub fn check_shipping_rate(cx: &Context, currency: Currency, fee: Money, additional_fee: Money) -> Result<()> {
    let Some(cards) = cx.ports.payments.charges() else {
        return Ok(());
    };
    let chargeable = chargeable_amount(cards, currency, "shipping.currency")?;
    check(cards, currency, fee.max(chargeable), chargeable, "shipping.fee")?;
    check(
        cards,
        currency,
        additional_fee.max(chargeable),
        chargeable,
        "shipping.additional_fee",
    )
}

/// The prices that the processor can charge. `None` without a processor, or if it does not take the currency.
#[must_use]
pub fn price_range(cx: &Context, currency: Currency) -> Option<RangeInclusive<Money>> {
    let cards = cx.ports.payments.charges()?;
    let chargeable = chargeable_amount(cards, currency, "currency").ok()?;
    let is_accepted = |amount| cards.check_amount(currency, amount).is_ok();
    Some(nearest_accepted(0, chargeable, is_accepted)..=nearest_accepted(MONEY_MAX + 1, chargeable, is_accepted))
}

/// A refusal names the bound that lies between `amount` and `chargeable`, which the processor accepts.
fn check(cards: &dyn Charges, currency: Currency, amount: Money, chargeable: Money, field: &str) -> Result<()> {
    cards.check_amount(currency, amount).map_err(|why| {
        let bound = nearest_accepted(amount, chargeable, |amount| {
            cards.check_amount(currency, amount).is_ok()
        });
        Error::invalid(field, why).outside(amount, bound..=bound)
    })
}

/// Bisects for the accepted amount that is nearest to a refused one. The accepted amounts form one range.
fn nearest_accepted(mut refused: Money, mut accepted: Money, is_accepted: impl Fn(Money) -> bool) -> Money {
    while refused.abs_diff(accepted) > 1 {
        let middle = refused.midpoint(accepted);
        if is_accepted(middle) {
            accepted = middle;
        } else {
            refused = middle;
        }
    }
    accepted
}

/// The smallest power of ten that the processor can charge. If there is none, the currency is at fault.
fn chargeable_amount(cards: &dyn Charges, currency: Currency, field: &str) -> Result<Money> {
    let mut powers = (0..=MONEY_MAX.ilog10()).map(|exponent| 10_u64.pow(exponent));
    let amount = powers.find(|amount| cards.check_amount(currency, *amount).is_ok());
    let amount = amount.unwrap_or(1);
    let checked = cards.check_amount(currency, amount);
    checked.map(|()| amount).map_err(|why| Error::invalid(field, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bisection_finds_both_ends_of_the_range() {
        let is_accepted = |amount| (50..=99_999_999).contains(&amount);
        for (refused, bound) in [(0, 50), (49, 50), (100_000_000, 99_999_999), (MONEY_MAX, 99_999_999)] {
            assert_eq!(nearest_accepted(refused, 100, is_accepted), bound);
        }
    }
}
