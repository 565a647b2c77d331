//! A ticket: the signed terms of one charge. It is both `PreparedCharge::id` and the payment's `customData`.
//!
//! The buyer's browser passes `customData` to PortOne, so it can be forged. The signature proves that the site wrote
//! the terms. The payment id is the ticket's hash, which binds each to the other.

use crate::{
    api::{Error, Result, objects::Payment, timestamps},
    client::{Client, token_in},
    signing::{self, Claims},
};
use auction::{AuctionId, Currency, Id, Money};
use commerce_types::{
    cards::{ChargeRequest, ChargeSource, ChargedLot, PaymentRef},
    ids::short_hash,
    tax::ChargedTax,
};
use serde::{Deserialize, Serialize};
use std::{mem::take, time::Duration};

/// How long a payment page stays open.
pub(crate) const PAGE_LIFETIME: Duration = Duration::from_hours(24);
/// PortOne documents no limit for `customData`. This one holds an order's 100 lots, even if they share no terms.
const MAX_TOKEN_BYTES: usize = 80 << 10;
/// With the prefix, an id has 38 letters and digits. The strictest gateways allow 40.
const ID_HASH_BYTES: usize = 18;
const ID_PREFIX: &str = "rr";

/// Its JSON is a stored format, in orders and at PortOne.
#[derive(Serialize, Deserialize)]
pub(crate) struct Terms {
    pub(crate) site: String,
    pub(crate) payment: PaymentRef,
    pub(crate) amount: Money,
    pub(crate) currency: Currency,
    pub(crate) source: ChargeSource,
    pub(crate) return_path: String,
    order_number: String,
    prepared_ms: u64,
    nonce: u32,
    shared: Vec<SharedTerms>,
    lots: Vec<LotRow>,
}

impl Claims for Terms {
    const PURPOSE: &'static str = "charge";
}

/// What the lots of an order usually have in common. The tax has no amounts.
#[derive(PartialEq, Serialize, Deserialize)]
struct SharedTerms {
    buyer: Id,
    commission_bps: u32,
    tax: Option<ChargedTax>,
}

/// A lot as an array, which is a fraction of its size as an object. [`LotRow::unpack`] names the columns.
#[derive(Serialize, Deserialize)]
struct LotRow(AuctionId, u32, Money, Money, bool, (Money, Money), usize);

impl LotRow {
    fn pack(lot: ChargedLot, shared: &mut Vec<SharedTerms>) -> LotRow {
        let ChargedLot {
            auction,
            offer,
            buyer,
            price,
            shipping_fee,
            has_base_fee,
            commission_bps,
            mut tax,
        } = lot;
        let amounts = tax.as_mut().and_then(|tax| tax.amounts.as_mut());
        let tax_amounts = amounts.map_or((0, 0), |own| (take(&mut own.on_price), take(&mut own.on_shipping)));
        let terms = SharedTerms {
            buyer,
            commission_bps,
            tax,
        };
        let known = shared.iter().position(|known| *known == terms);
        let index = known.unwrap_or_else(|| {
            shared.push(terms);
            shared.len() - 1
        });
        LotRow(auction, offer, price, shipping_fee, has_base_fee, tax_amounts, index)
    }

    fn unpack(&self, shared: &[SharedTerms]) -> Option<ChargedLot> {
        let LotRow(ref auction, offer, price, shipping_fee, has_base_fee, tax_amounts, index) = *self;
        let terms = shared.get(index)?;
        let mut tax = terms.tax.clone();
        if let Some(amounts) = tax.as_mut().and_then(|tax| tax.amounts.as_mut()) {
            (amounts.on_price, amounts.on_shipping) = tax_amounts;
        }
        Some(ChargedLot {
            auction: auction.clone(),
            offer,
            buyer: terms.buyer.clone(),
            price,
            shipping_fee,
            has_base_fee,
            commission_bps: terms.commission_bps,
            tax,
        })
    }
}

pub(crate) struct Ticket {
    pub(crate) token: String,
    pub(crate) payment_id: String,
    pub(crate) terms: Terms,
}

/// Whether a ticket can have this payment id.
pub(crate) fn is_payment_id(id: &str) -> bool {
    id.strip_prefix(ID_PREFIX)
        .is_some_and(|hash| hash.len() == 2 * ID_HASH_BYTES && hash.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

impl Ticket {
    pub(crate) fn issue(client: &Client, request: &ChargeRequest<'_>, prepared_ms: u64) -> Result<Ticket> {
        let mut shared = Vec::new();
        let lots = request
            .lots
            .iter()
            .map(|lot| LotRow::pack(lot.clone(), &mut shared))
            .collect();
        let terms = Terms {
            site: client.site.clone(),
            payment: request.payment.clone(),
            amount: request.amount,
            currency: request.currency,
            source: request.source.clone(),
            return_path: request.return_path.into(),
            order_number: request.order_number.into(),
            prepared_ms,
            nonce: rand::random(),
            shared,
            lots,
        };
        let token = client.sign(&terms)?;
        if token.len() > MAX_TOKEN_BYTES {
            return Err(Error::Invalid(format!(
                "the charge's lots need more than {MAX_TOKEN_BYTES} bytes"
            )));
        }
        Ticket::decode(&token)
    }

    /// Does not check the signature.
    pub(crate) fn decode(token: &str) -> Result<Ticket> {
        let terms = signing::decode::<Terms>(token);
        Ok(Ticket {
            terms: terms.ok_or_else(|| Error::Invalid("the charge was not prepared for PortOne".into()))?,
            payment_id: format!("{ID_PREFIX}{}", short_hash(token, ID_HASH_BYTES)),
            token: token.into(),
        })
    }

    /// The ticket of a payment whose id is in the site's records. The hash suffices, so that a lost signing secret
    /// blocks no refund.
    pub(crate) fn of_known(payment_id: &str, custom_data: Option<&str>) -> Option<Ticket> {
        Ticket::decode(&token_in(custom_data)?)
            .ok()
            .filter(|ticket| ticket.payment_id == payment_id)
    }

    /// The ticket of a payment that a webhook or a listing names. It may have another site's name.
    pub(crate) fn verified(client: &Client, payment_id: &str, custom_data: Option<&str>) -> Option<Ticket> {
        Ticket::of_known(payment_id, custom_data).filter(|ticket| client.has_signed::<Terms>(&ticket.token))
    }

    /// Like [`Ticket::verified`], for this site only.
    pub(crate) fn own(client: &Client, payment_id: &str, custom_data: Option<&str>) -> Option<Ticket> {
        Ticket::verified(client, payment_id, custom_data).filter(|ticket| ticket.terms.site == client.site)
    }

    pub(crate) fn is_carried_by(&self, payment: &Payment) -> bool {
        token_in(payment.custom_data.as_deref()).is_some_and(|token| token == self.token)
    }

    pub(crate) fn has_amount_of(&self, payment: &Payment) -> bool {
        payment.amount.total == self.terms.amount && payment.currency == self.terms.currency.as_str()
    }

    pub(crate) fn is_for_page(&self) -> bool {
        self.terms.source == ChargeSource::PaymentPage
    }

    pub(crate) fn is_expired(&self) -> bool {
        timestamps::age(self.terms.prepared_ms) > PAGE_LIFETIME
    }

    pub(crate) fn is_payable_by(&self, user: &Id) -> bool {
        if self.terms.payment.is_for_debt() {
            return *user == self.terms.payment.seller;
        }
        self.terms.shared.iter().any(|terms| terms.buyer == *user)
    }

    /// NICE refuses a hyphen.
    pub(crate) fn order_name(&self) -> String {
        format!("주문 {}", self.terms.order_number.replace('-', " "))
    }

    pub(crate) fn lots(&self) -> Vec<ChargedLot> {
        let lots: Option<Vec<_>> = self
            .terms
            .lots
            .iter()
            .map(|row| row.unpack(&self.terms.shared))
            .collect();
        lots.unwrap_or_default()
    }
}
