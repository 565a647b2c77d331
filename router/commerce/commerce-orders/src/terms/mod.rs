//! A seller's settings, and the sale terms that a lot takes from them when it opens.
//!
//! The terms are frozen by the first of: the job that follows the opening, a bidder's first read, and the handover.
//! Each uses the rates that were in force at the opening, so a seller cannot slip a change in before the job.
//!
//! A pre-bid commits its bidder before the opening, so the lot's terms cannot get worse for them: its shipping fees are
//! capped, its right of withdrawal stays, and a tax that it did not add is included in the price.

pub(crate) mod lot_rates;

use self::lot_rates::LotRates;
use auction::{AuctionId, AuctionView, Currency, Id, Money, Phase};
use commerce_core::{
    context::{Conditional, Context, Operation, Transaction},
    jobs::JobVersion,
    ports::Consistency,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
    site,
};
use commerce_types::error::Result;
use commerce_types::etag::Etag;
use commerce_types::returns::ReturnTerms;
use commerce_types::shipping::{Fees, RateTable, Zone};
use order_model::SaleTerms;
use serde::{Deserialize, Serialize};

const SETTINGS_RECORD: &str = "settings";
/// Replaced rates that are kept. A lot's terms are frozen within moments, so only the latest matter.
const MAX_EARLIER_RATES: usize = 16;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<SellerSettings>().kind::<SaleTerms>();
    registry.operation::<ReplaceSettings>().operation::<FreezeTerms>();
    registry.kind::<FeeCap>().kind::<LotRates>().operation::<CapFees>();
}

/// A seller's shipping fees in one currency, in minor units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShippingRate {
    /// The currency.
    pub currency: Currency,
    /// The fee for a parcel's first lot.
    pub fee: Money,
    /// The fee for each further lot.
    pub additional_fee: Money,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct EarlierRates {
    until_ms: u64,
    shipping: Vec<ShippingRate>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    zones: Vec<Zone>,
}

/// A seller's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SellerSettings {
    /// At most one rate per currency. Shipping is free in other currencies.
    pub shipping: Vec<ShippingRate>,
    /// How to pay the seller directly.
    pub payment_instructions: String,
    /// Oldest first. Since format 2.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier_rates: Vec<EarlierRates>,
    /// The sender on packing slips. Since format 3.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub return_address: String,
    /// The rates that differ by destination. Since format 4.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zones: Vec<Zone>,
}

impl RecordKind for SellerSettings {
    const KIND: &'static str = "seller_settings";
    const FORMAT: u32 = 4;
    const EXPORT: Export = Export::Section("seller_settings");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;

    fn format(&self) -> u32 {
        if !self.zones.is_empty() || self.earlier_rates.iter().any(|rates| !rates.zones.is_empty()) {
            return 4;
        }
        match (self.return_address.is_empty(), self.earlier_rates.is_empty()) {
            (false, _) => 3,
            (true, false) => 2,
            (true, true) => 1,
        }
    }
}

impl SellerSettings {
    /// Reads a seller's settings.
    #[erased::boxed]
    pub async fn of(cx: &Context, seller: &Id) -> Result<SellerSettings> {
        let stored = cx.records.get::<SellerSettings>(seller, SETTINGS_RECORD).await?;
        Ok(stored.map(|stored| stored.value).unwrap_or_default())
    }

    /// The tag of what the seller can edit.
    #[must_use]
    pub fn etag(&self) -> Etag {
        Etag::of(&(
            &self.shipping,
            &self.payment_instructions,
            &self.return_address,
            &self.zones,
        ))
    }

    /// Reads the settings of the seller whose partition the transaction is in.
    pub async fn read(tx: &mut Transaction<'_>) -> Result<SellerSettings> {
        Ok(tx.get(SETTINGS_RECORD).await?.unwrap_or_default())
    }

    /// The terms of a lot that opens at `at_ms`.
    async fn site_terms_at(&self, cx: &Context, currency: Currency, at_ms: u64) -> Result<SaleTerms> {
        let (own, rules) = (self.terms_at(cx, currency, at_ms), site::fee_rules(cx, at_ms).await?);
        let amounts = rules.of(currency);
        // Without a provider, the operator pays no processor, and a seller must not be shown such a fee.
        let has_provider = !cx.ports.payments.is_direct();
        let processing = amounts.filter(|_| has_provider);
        Ok(SaleTerms {
            base_fee: rules.cap_shipping(currency, own.base_fee.get()).into(),
            additional_fee: rules.cap_shipping(currency, own.additional_fee.get()).into(),
            commission_bps: site::commission_bps(cx, at_ms).await?,
            min_commission: amounts.map_or(0, |fees| fees.min_commission).into(),
            processing_bps: if has_provider { rules.processing_bps } else { 0 },
            processing_fixed: processing.map_or(0, |fees| fees.processing_fixed).into(),
            ..own
        })
    }

    /// The rate table of a lot that opens at `at_ms`. `None` if the fees of its terms apply everywhere.
    async fn rates_at(
        &self,
        cx: &Context,
        currency: Currency,
        at_ms: u64,
        cap: Option<&FeeCap>,
    ) -> Result<Option<RateTable>> {
        let current = site::current(cx).await?;
        if !current.shipping.is_enabled {
            return Ok(None);
        }
        let earlier = self.earlier_rates.iter().find(|rates| at_ms < rates.until_ms);
        let zones = earlier.map_or(&self.zones, |rates| &rates.zones);
        let terms = self.site_terms_at(cx, currency, at_ms).await?;
        let mut rates = RateTable::new(fees_of(&terms), zones, &current.shipping, currency);
        rates.cap_fees(site::fee_rules(cx, at_ms).await?.cap_shipping(currency, Money::MAX));
        if let Some(cap) = cap.filter(|cap| cap.currency == currency) {
            let flat = RateTable::flat(Fees {
                base: cap.fee,
                additional: cap.additional_fee,
            });
            rates = rates.honoring(cap.rates.as_ref().unwrap_or(&flat));
        }
        rates.exclude(&current.shipping.excluded_countries);
        let standard = fees_of(&capped(terms, cap, currency));
        Ok((rates.as_flat() != Some(standard)).then_some(rates))
    }

    /// The terms of a lot that opens at `at_ms`, on a site without settings.
    #[must_use]
    pub fn terms_at(&self, cx: &Context, currency: Currency, at_ms: u64) -> SaleTerms {
        let earlier = self.earlier_rates.iter().find(|rates| at_ms < rates.until_ms);
        let rates = earlier.map_or(&self.shipping, |rates| &rates.shipping);
        let rate = rates.iter().find(|rate| rate.currency == currency);
        SaleTerms {
            base_fee: rate.map_or(0, |rate| rate.fee).into(),
            additional_fee: rate.map_or(0, |rate| rate.additional_fee).into(),
            commission_bps: cx.options.commission_bps,
            payout_delay_ms: cx.options.payout_delay_ms,
            ..SaleTerms::default()
        }
    }
}

/// Replaces a seller's settings, which the caller has validated. Lots that have opened keep their terms.
#[derive(Serialize, Deserialize)]
pub struct ReplaceSettings {
    /// The seller.
    pub seller: Id,
    /// The new rates.
    pub shipping: Vec<ShippingRate>,
    /// The new instructions.
    pub payment_instructions: String,
    /// The new return address. `None` keeps the present one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub return_address: Option<String>,
    /// The new zones. `None` keeps the present ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zones: Option<Vec<Zone>>,
}

#[erased::boxed]
impl Operation for ReplaceSettings {
    const NAME: &'static str = "seller.replace_settings";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut settings = SellerSettings::read(tx).await?;
        let shipping = std::mem::replace(&mut settings.shipping, self.shipping.clone());
        let zones = settings.zones.clone();
        if let Some(new) = &self.zones {
            settings.zones.clone_from(new);
        }
        if shipping != self.shipping || zones != settings.zones {
            let (earlier, until_ms) = (&mut settings.earlier_rates, tx.now_ms());
            earlier.push(EarlierRates {
                until_ms,
                shipping,
                zones,
            });
            earlier.drain(..earlier.len().saturating_sub(MAX_EARLIER_RATES));
        }
        settings.payment_instructions.clone_from(&self.payment_instructions);
        if let Some(address) = &self.return_address {
            settings.return_address.clone_from(address);
        }
        tx.put(SETTINGS_RECORD, &settings).await
    }
}

#[erased::boxed]
impl Conditional for ReplaceSettings {
    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        Ok(SellerSettings::read(tx).await?.etag())
    }
}

/// Named after a lot: the best terms at which it has taken a pre-bid.
#[derive(Serialize, Deserialize)]
struct FeeCap {
    currency: Currency,
    fee: Money,
    additional_fee: Money,
    /// The lowest fees to each destination, if they differ. Since format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rates: Option<RateTable>,
    /// The time of the first pre-bid with `rates`. Since format 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    since_ms: Option<u64>,
    /// A pre-bidder has seen no tax on top of the price.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    adds_no_tax: bool,
    /// The longest right of withdrawal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    returns: Option<ReturnTerms>,
}

impl RecordKind for FeeCap {
    const KIND: &'static str = "fee_cap";
    const FORMAT: u32 = 2;
    const EXPORT: Export = Export::Omitted("public, and served with each lot");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("the lot's terms are frozen");

    fn format(&self) -> u32 {
        if self.rates.is_some() { 2 } else { 1 }
    }
}

fn fees_of(terms: &SaleTerms) -> Fees {
    Fees {
        base: terms.base_fee.get(),
        additional: terms.additional_fee.get(),
    }
}

/// A cap in another currency is void, because editing the currency discards the pre-bids.
fn capped(mut terms: SaleTerms, cap: Option<&FeeCap>, currency: Currency) -> SaleTerms {
    let Some(cap) = cap.filter(|cap| cap.currency == currency) else {
        return terms;
    };
    terms.base_fee = terms.base_fee.min(cap.fee.into());
    terms.additional_fee = terms.additional_fee.min(cap.additional_fee.into());
    if let Some(sale) = terms.tax.as_mut().and_then(|tax| tax.sale.as_mut()) {
        sale.is_inclusive |= cap.adds_no_tax;
    }
    if cap.returns.map(|own| own.withdrawal_ms) > terms.returns.map(|own| own.withdrawal_ms) {
        terms.returns = cap.returns;
    }
    terms
}

/// Adds the tax and the right of withdrawal, which depend on the identity in `terms`.
async fn with_tax_and_returns(cx: &Context, seller: &Id, terms: SaleTerms, at_ms: u64) -> Result<SaleTerms> {
    Ok(SaleTerms {
        tax: crate::tax::terms(cx, seller, &terms, at_ms).await?,
        returns: site::current(cx).await?.returns.terms(terms.is_trader()),
        ..terms
    })
}

/// Keeps a lot's terms from getting worse for a buyer than they are now. Does nothing once they are frozen.
#[derive(Serialize, Deserialize)]
pub struct CapFees {
    /// The lot's seller.
    pub seller: Id,
    /// The lot.
    pub auction: AuctionId,
    /// The lot's currency.
    pub currency: Currency,
}

#[erased::boxed]
impl Operation for CapFees {
    const NAME: &'static str = "lot.cap_fees";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let (name, currency) = (self.auction.as_str(), self.currency);
        if tx.get::<SaleTerms>(name).await?.is_some() {
            return Ok(());
        }
        let (settings, cap) = (SellerSettings::read(tx).await?, tx.get::<FeeCap>(name).await?);
        let mut shown = settings.site_terms_at(tx.context(), currency, u64::MAX).await?;
        shown.identity = commerce_identity::selling::freeze(tx).await?;
        let shown = with_tax_and_returns(tx.context(), &self.seller, shown, u64::MAX).await?;
        let terms = capped(shown, cap.as_ref(), currency);
        let rates = settings
            .rates_at(tx.context(), currency, u64::MAX, cap.as_ref())
            .await?;
        let since_ms = cap.and_then(|cap| cap.since_ms).unwrap_or_else(|| tx.now_ms());
        let cap = FeeCap {
            since_ms: rates.is_some().then_some(since_ms),
            rates,
            currency,
            fee: terms.base_fee.get(),
            additional_fee: terms.additional_fee.get(),
            adds_no_tax: terms.tax.and_then(|tax| tax.sale).is_none_or(|sale| sale.is_inclusive),
            returns: terms.returns,
        };
        tx.put(name, &cap).await
    }
}

/// Returns a lot's terms, and freezes them if that has not happened yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct FreezeTerms {
    pub(super) seller: Id,
    pub(super) auction: AuctionId,
    pub(super) currency: Currency,
    pub(super) opened_ms: u64,
    /// The revision of the site's settings that the caller has read since the opening, or 0.
    #[serde(default)]
    pub(super) site_revision: u64,
    /// A job that has nothing else left to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) job: Option<JobVersion>,
}

#[erased::boxed]
impl Operation for FreezeTerms {
    const NAME: &'static str = "lot.freeze_terms";
    type Output = SaleTerms;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<SaleTerms> {
        let name = self.auction.as_str();
        if let Some(terms) = tx.get(name).await? {
            return Ok(terms);
        }
        let (cx, settings) = (tx.context(), SellerSettings::read(tx).await?);
        if site::current(cx).await?.revision < self.site_revision {
            site::refresh(cx, Consistency::Leader).await?;
        }
        let terms = settings.site_terms_at(cx, self.currency, self.opened_ms).await?;
        let cap = tx.get::<FeeCap>(name).await?;
        let rates = settings
            .rates_at(cx, self.currency, self.opened_ms, cap.as_ref())
            .await?;
        let terms = SaleTerms {
            identity: commerce_identity::selling::freeze(tx).await?,
            deadlines: Some(crate::balances::deadlines(tx).await?),
            earnings: crate::balances::earning_terms(cx),
            has_rate_table: rates.is_some(),
            ..terms
        };
        let terms = with_tax_and_returns(cx, &self.seller, terms, self.opened_ms).await?;
        let mut terms = capped(terms, cap.as_ref(), self.currency);
        if let Some(returns) = &mut terms.returns {
            returns.is_seller_trusted = crate::balances::PayoutStanding::read(tx).await?.skips_withdrawal_wait;
        }
        if let Some(rates) = rates {
            let bids_from_ms = cap.and_then(|cap| cap.since_ms).unwrap_or(self.opened_ms);
            tx.put(name, &LotRates { rates, bids_from_ms }).await?;
        }
        tx.delete::<FeeCap>(name).await?;
        tx.put(name, &terms).await?;
        if let Some(job) = &self.job {
            job.complete(tx).await?;
        }
        Ok(terms)
    }
}

/// When an auction opened, by the wall clock. `None` if it has not.
#[erased::boxed]
pub async fn opened_ms(cx: &Context, view: &AuctionView) -> Result<Option<u64>> {
    if matches!(view.phase, Phase::Draft | Phase::Scheduled) {
        return Ok(None);
    }
    let first = cx.ports.cluster.events(&view.id, 0, 1, 1).await?;
    let open = first
        .first()
        .filter(|event| matches!(event.kind, auction::EventKind::Open(_)));
    Ok(open.map(|event| event.at_ms.unwrap_or_else(|| cx.now_ms())))
}

/// A lot's terms, and whether they are frozen. Until the lot opens, they follow the seller's settings and its cap.
#[erased::boxed]
pub async fn of_lot(cx: &Context, view: &AuctionView) -> Result<(SaleTerms, bool)> {
    freeze(cx, view, None).await
}

/// The rate table that goes with a result of [`of_lot`]. `None` if the fees of `terms` apply everywhere.
#[erased::boxed]
pub async fn rates_of_lot(
    cx: &Context,
    view: &AuctionView,
    terms: &SaleTerms,
    is_frozen: bool,
) -> Result<Option<RateTable>> {
    let seller = &view.definition.seller;
    if terms.has_rate_table {
        let frozen = cx.records.get::<LotRates>(seller, view.id.as_str()).await?;
        return Ok(frozen.map(|frozen| frozen.value.rates));
    }
    if is_frozen || !site::ships_by_destination(cx) {
        return Ok(None);
    }
    let settings = SellerSettings::of(cx, seller).await?;
    let cap = cx.records.get::<FeeCap>(seller, view.id.as_str()).await?;
    let cap = cap.map(|cap| cap.value);
    settings
        .rates_at(cx, view.definition.terms.currency, u64::MAX, cap.as_ref())
        .await
}

/// Like [`of_lot`]. A commit that freezes the terms also completes `job`.
#[erased::boxed]
pub async fn freeze(cx: &Context, view: &AuctionView, job: Option<JobVersion>) -> Result<(SaleTerms, bool)> {
    let (seller, currency) = (view.definition.seller.clone(), view.definition.terms.currency);
    let Some(opened_ms) = opened_ms(cx, view).await? else {
        let settings = SellerSettings::of(cx, &seller).await?;
        let cap = cx.records.get::<FeeCap>(&seller, view.id.as_str()).await?;
        let mut terms = settings.site_terms_at(cx, currency, u64::MAX).await?;
        terms.identity = commerce_identity::selling::preview(cx, &seller).await?;
        let terms = with_tax_and_returns(cx, &seller, terms, u64::MAX).await?;
        return Ok((capped(terms, cap.as_ref().map(|cap| &cap.value), currency), false));
    };
    // A plain read does not wait for the seller's lock, behind which orders queue. Frozen terms never change.
    let records = cx.records.with_consistency(Consistency::Leader);
    if let Some(frozen) = records.get::<SaleTerms>(&seller, view.id.as_str()).await? {
        return Ok((frozen.value, true));
    }
    let freeze = FreezeTerms {
        seller,
        auction: view.id.clone(),
        currency,
        opened_ms,
        // Read here, because the operation holds up the seller's orders.
        site_revision: site::latest_revision(cx).await.unwrap_or(0),
        job,
    };
    Ok((cx.call(&freeze).await?, true))
}
