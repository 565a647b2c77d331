//! The API's form of the site's fee rules.

use auction::Currency;
use commerce_core::{
    chargeable::check_shipping_rate,
    context::Context,
    site::{CurrencyFees, FeeRules},
};
use router_core::{
    http::{
        problem::Problem,
        text::{check_count, in_range, invalid},
    },
    util::currency::is_iso_4217,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const MAX_CURRENCIES: usize = 30;
const MAX_PROCESSING_BPS: u32 = 2_000;
const MAX_AMOUNT: u64 = 1_000_000_000;

/// What sellers pay beyond the commission's rate, and what they may charge for shipping.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SiteFees {
    /// The seller's fee for a payment through the provider, in hundredths of a percent of the price and the shipping.
    #[schema(maximum = 2_000)]
    processing_bps: u32,
    /// Other currencies have no minimum, no fixed fee and no cap.
    #[schema(max_items = 30)]
    currencies: Vec<SiteCurrencyFees>,
}

/// The amounts of the fee rules in one currency, in minor units.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SiteCurrencyFees {
    /// ISO 4217 currency code.
    #[schema(pattern = "^[A-Z]{3}$")]
    currency: String,
    /// The least commission on a lot, unless its price is lower.
    #[serde(default)]
    #[schema(maximum = 1_000_000_000)]
    min_commission: u64,
    /// The fixed part of the processing fee, once for each payment.
    #[serde(default)]
    #[schema(maximum = 1_000_000_000)]
    processing_fixed: u64,
    /// The highest shipping fee of a lot. `null` is no cap, and 0 makes shipping free. A seller can save a higher rate,
    /// and their lots then charge the cap.
    #[schema(maximum = 1_000_000_000)]
    max_shipping: Option<u64>,
}

impl From<&FeeRules> for SiteFees {
    fn from(rules: &FeeRules) -> SiteFees {
        let amounts = |fees: &CurrencyFees| SiteCurrencyFees {
            currency: fees.currency.as_str().into(),
            min_commission: fees.min_commission,
            processing_fixed: fees.processing_fixed,
            max_shipping: fees.max_shipping,
        };
        SiteFees {
            processing_bps: rules.processing_bps,
            currencies: rules.currencies.iter().map(amounts).collect(),
        }
    }
}

impl SiteFees {
    pub(super) fn validate(&self, cx: &Context) -> Result<FeeRules, Problem> {
        in_range("fees.processing_bps", self.processing_bps, 0..=MAX_PROCESSING_BPS)?;
        check_count("fees.currencies", self.currencies.len(), MAX_CURRENCIES)?;
        let mut rules = FeeRules {
            processing_bps: self.processing_bps,
            currencies: Vec::new(),
        };
        for (index, input) in self.currencies.iter().enumerate() {
            let fees = input.validate(cx, &format!("fees.currencies[{index}]"))?;
            if rules.of(fees.currency).is_some() {
                let cause = format!("{} is listed twice", input.currency);
                return Err(invalid(&format!("fees.currencies[{index}].currency"), &cause));
            }
            rules.currencies.push(fees);
        }
        Ok(rules)
    }
}

impl SiteCurrencyFees {
    fn validate(&self, cx: &Context, path: &str) -> Result<CurrencyFees, Problem> {
        let refuse = |field: &str, cause: &str| invalid(&format!("{path}.{field}"), cause);
        let currency = Currency::parse(&self.currency).filter(|_| is_iso_4217(&self.currency));
        let currency = currency.ok_or_else(|| refuse("currency", "must be a current ISO 4217 code, such as USD"))?;
        let amounts = [
            ("min_commission", self.min_commission),
            ("processing_fixed", self.processing_fixed),
            ("max_shipping", self.max_shipping.unwrap_or(0)),
        ];
        for (field, amount) in amounts {
            in_range(&format!("{path}.{field}"), amount, 0..=MAX_AMOUNT)?;
        }
        // The cap becomes a lot's shipping fee, and some currencies can be charged only in round amounts.
        if let Some(cap) = self.max_shipping
            && check_shipping_rate(cx, currency, cap, 0).is_err()
        {
            let cause = format!("the card processor cannot charge this amount of {}", self.currency);
            return Err(refuse("max_shipping", &cause));
        }
        Ok(CurrencyFees {
            currency,
            min_commission: self.min_commission,
            processing_fixed: self.processing_fixed,
            max_shipping: self.max_shipping,
        })
    }
}
