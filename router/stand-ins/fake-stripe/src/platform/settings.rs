//! How Stripe has set up the platform's own account. Real accounts differ in each of these ways.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The countries among which Stripe transfers across borders: the US, the UK, Canada, Switzerland and the EEA.
const CROSS_BORDER: &str = "US GB CA CH AT BE BG CY CZ DE DK EE ES FI FR GR HR HU IE IS IT LI LT LU LV MT NL NO PL PT \
                            RO SE SI SK";

/// The APIs with which the platform may create connected accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccountsApi {
    /// Either.
    Both,
    /// Only `/v1/accounts`, as on an older platform.
    V1,
    /// Only `/v2/core/accounts`, as on a new platform.
    V2,
    /// Neither, because the account has not signed up for Connect.
    None,
}

/// The platform's account. The default refuses as little as possible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent switches")]
pub struct AccountSettings {
    /// Its country, in upper case. It determines the countries to which it can transfer.
    pub country: String,
    /// Its settlement currencies, in lower case. A charge in another currency is converted to the first.
    pub currencies: Vec<String>,
    /// The types of payment methods that are enabled in its Dashboard, such as `card` and `ideal`.
    pub payment_methods: Vec<String>,
    /// If false, charges fail with "Your account cannot currently make live charges".
    pub charges_enabled: bool,
    /// Whether Managed Payments applies to a Checkout Session that does not disable it.
    pub managed_payments: bool,
    /// How it may create connected accounts.
    pub accounts_api: AccountsApi,
    /// Whether a connected account may request `transfers` without `card_payments`.
    pub transfers_only_approved: bool,
    /// Whether a reversal may make a connected account's balance negative, at the platform's risk.
    pub connected_reserves: bool,
    /// How long a charge's funds are pending, so that only a transfer from that charge can use them.
    pub pending_days: u16,
    /// Whether a connected account's balance goes to its bank a day after it has become available.
    pub daily_payouts: bool,
    /// Whether the available balance must cover a refund, which is pending until then, and negative connected balances.
    pub needs_cover: bool,
    /// Whether `charge.updated` announces the fee of each charge, as with asynchronous capture.
    pub announces_fees: bool,
    /// Whether Stripe Tax is set up.
    pub tax_active: bool,
    /// Whether the refusal of a tax transaction's reference names the transaction that has it. Stripe has been seen to,
    /// but does not document it.
    pub names_taken_references: bool,
    /// Its tax registrations, such as `KR` or `US-CA`, with their rates in parts per million.
    pub tax_rates_ppm: BTreeMap<String, u32>,
    /// The prefixes of the paths for which the API key has no permission.
    pub denied_paths: Vec<String>,
}

impl Default for AccountSettings {
    fn default() -> AccountSettings {
        AccountSettings {
            country: "US".into(),
            currencies: ["usd", "eur", "gbp", "jpy", "krw"].map(String::from).into(),
            payment_methods: vec!["card".into()],
            charges_enabled: true,
            managed_payments: false,
            accounts_api: AccountsApi::Both,
            transfers_only_approved: true,
            connected_reserves: true,
            pending_days: 0,
            daily_payouts: false,
            needs_cover: false,
            announces_fees: false,
            tax_active: true,
            names_taken_references: true,
            tax_rates_ppm: BTreeMap::from([("DE".into(), 190_000), ("KR".into(), 100_000), ("US-CA".into(), 72_500)]),
            denied_paths: Vec::new(),
        }
    }
}

impl AccountSettings {
    /// An account whose money moves as it does by default at Stripe in the US.
    #[must_use]
    pub fn stripe_defaults() -> AccountSettings {
        AccountSettings {
            pending_days: 2,
            daily_payouts: true,
            needs_cover: true,
            announces_fees: true,
            ..AccountSettings::default()
        }
    }

    /// A US account as Stripe opens it today: it settles in USD, and has Managed Payments, only Accounts v2, and no
    /// approval for accounts that only receive transfers.
    #[must_use]
    pub fn newly_opened() -> AccountSettings {
        AccountSettings {
            currencies: vec!["usd".into()],
            managed_payments: true,
            accounts_api: AccountsApi::V2,
            transfers_only_approved: false,
            ..AccountSettings::default()
        }
    }

    pub(super) fn settlement_currency<'a>(&'a self, currency: &'a str) -> &'a str {
        match self.currencies.first() {
            Some(default) if !self.currencies.iter().any(|own| own == currency) => default,
            _ => currency,
        }
    }

    pub(super) fn can_transfer_to(&self, country: &str) -> bool {
        let is_listed = |country: &str| CROSS_BORDER.split(' ').any(|listed| listed == country);
        country == self.country || (is_listed(country) && is_listed(&self.country))
    }
}

/// Whether Stripe offers connected accounts in a country. The list is abridged.
pub(super) fn has_connect(country: &str) -> bool {
    let mut countries = CROSS_BORDER
        .split(' ')
        .chain(["AU", "BR", "HK", "JP", "MX", "NZ", "SG"]);
    countries.any(|listed| listed == country)
}
