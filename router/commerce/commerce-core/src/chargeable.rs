//! Refuses a lot or a shipping rate that the card processor could not charge. Without a processor, everything passes.

use crate::{context::Context, ports::Charges};
use auction::{Currency, Money, Terms, money::MONEY_MAX};
use commerce_types::error::{Error, Result};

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
        Some(price) => check(cards, terms.currency, price, field),
        None => Ok(()),
    })
}

/// Checks a shipping rate. A fee has no minimum, because it is charged together with a price.
pub fn check_shipping_rate(cx: &Context, currency: Currency, fee: Money, additional_fee: Money) -> Result<()> {
    let Some(cards) = cx.ports.payments.charges() else {
        return Ok(());
    };
    let chargeable = chargeable_amount(cards, currency, "shipping.currency")?;
    check(cards, currency, fee.max(chargeable), "shipping.fee")?;
    check(
        cards,
        currency,
        additional_fee.max(chargeable),
        "shipping.additional_fee",
    )
}

fn check(cards: &dyn Charges, currency: Currency, amount: Money, field: &str) -> Result<()> {
    let checked = cards.check_amount(currency, amount);
    checked.map_err(|why| Error::invalid(field, why))
}

/// The smallest power of ten that the processor can charge. If there is none, the currency is at fault.
fn chargeable_amount(cards: &dyn Charges, currency: Currency, field: &str) -> Result<Money> {
    let mut powers = (0..=MONEY_MAX.ilog10()).map(|exponent| 10_u64.pow(exponent));
    let amount = powers.find(|amount| cards.check_amount(currency, *amount).is_ok());
    let amount = amount.unwrap_or(1);
    check(cards, currency, amount, field).map(|()| amount)
}
