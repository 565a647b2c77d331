//! Connected accounts and their onboarding links, and the platform's own balance and webhook endpoints.

use super::table::Resource;
use super::{API_VERSION, Call, Platform};
use crate::error::{ApiError, ApiResult};
use crate::params::{Metadata, missing};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;

const LINK_LIFETIME_S: u64 = 300;

#[derive(Serialize, Deserialize)]
pub(super) struct Account {
    country: String,
    /// The requested capabilities: `inactive` until onboarding is complete, and then `active`.
    capabilities: BTreeMap<String, String>,
    details_submitted: bool,
    charges_enabled: bool,
    payouts_enabled: bool,
}

impl Resource for Account {
    const OBJECT: &str = "account";
    const ID_PREFIX: &str = "acct";
}

#[derive(Serialize, Deserialize)]
pub(super) struct AccountLink {
    account: String,
    return_url: String,
    refresh_url: String,
    expires_at: u64,
}

impl Resource for AccountLink {
    const OBJECT: &str = "account_link";
    const ID_PREFIX: &str = "link";
}

impl Platform {
    pub(super) fn create_account(&mut self, call: &Call) -> ApiResult {
        let country = call.params.get("country").unwrap_or("US").to_ascii_uppercase();
        if country.len() != 2 || !country.bytes().all(|byte| byte.is_ascii_uppercase()) {
            let error = ApiError::invalid(format!("Country '{country}' is unknown."));
            return Err(error.code("country_unsupported").param("country"));
        }
        let mut capabilities = BTreeMap::new();
        for name in ["transfers", "card_payments"] {
            if call.params.flag(&format!("capabilities[{name}][requested]"))? {
                capabilities.insert(name.to_owned(), "inactive".to_owned());
            }
        }
        let account = Account {
            country,
            capabilities,
            details_submitted: false,
            charges_enabled: false,
            payouts_enabled: false,
        };
        let account = self.new_object(call.params.metadata("metadata")?, account);
        Ok(self.accounts.insert(account).to_json())
    }

    pub(super) fn get_account(&mut self, call: &Call) -> ApiResult {
        Ok(self.accounts.get(&call.id)?.to_json())
    }

    pub(super) fn check_destination(&self, id: &str) -> ApiResult<()> {
        let account = self.accounts.get(id).map_err(|error| error.param("destination"))?;
        if account.fields.capabilities.get("transfers").map(String::as_str) != Some("active") {
            let error = ApiError::invalid("Your destination account needs to have the transfers capability enabled.");
            return Err(error.code("insufficient_capabilities_for_transfer"));
        }
        Ok(())
    }

    pub(super) fn create_account_link(&mut self, call: &Call) -> ApiResult {
        let params = &call.params;
        params
            .one_of("type", &["account_onboarding"])?
            .ok_or_else(|| missing("type"))?;
        let link = AccountLink {
            account: params.required("account")?.to_owned(),
            return_url: params.url("return_url")?,
            refresh_url: params.url("refresh_url")?,
            expires_at: self.now_s + LINK_LIFETIME_S,
        };
        self.accounts
            .get(&link.account)
            .map_err(|error| error.param("account"))?;
        let link = self.new_object(Metadata::new(), link);
        let link = self.account_links.insert(link);
        Ok(json!({
            "object": "account_link",
            "created": link.created,
            "expires_at": link.fields.expires_at,
            "url": format!("{}/onboard/{}", self.base_url, link.id),
        }))
    }

    /// Where to send the visitor of a link that has been used or has expired. `None` while it is valid.
    pub(crate) fn link_refresh_url(&self, id: &str) -> ApiResult<Option<String>> {
        let link = &self.account_links.get(id)?.fields;
        Ok((link.expires_at <= self.now_s).then(|| link.refresh_url.clone()))
    }

    /// The seller submits their details. Returns the URL to continue at.
    pub(crate) fn complete_onboarding(&mut self, id: &str) -> ApiResult<String> {
        if let Some(refresh_url) = self.link_refresh_url(id)? {
            return Ok(refresh_url);
        }
        let link = &mut self.account_links.get_mut(id)?.fields;
        link.expires_at = 0;
        let return_url = link.return_url.clone();
        let account = self.accounts.get_mut(&link.account)?;
        for status in account.fields.capabilities.values_mut() {
            *status = "active".into();
        }
        account.fields.details_submitted = true;
        account.fields.payouts_enabled = true;
        account.fields.charges_enabled = account.fields.capabilities.contains_key("card_payments");
        let account = account.to_json();
        self.emit("account.updated", account);
        Ok(return_url)
    }

    /// Everything is pending, because charges never settle here.
    pub(super) fn get_balance(&mut self, _: &Call) -> ApiResult {
        let mut sums: BTreeMap<&str, i128> = BTreeMap::new();
        for charge in self
            .charges
            .iter()
            .map(|charge| &charge.fields)
            .filter(|charge| charge.paid)
        {
            let dispute = self.dispute_status(&charge.payment_intent);
            let is_withdrawn = dispute.is_some_and(|status| status.blocks_refunds());
            let kept = if is_withdrawn {
                0
            } else {
                charge.amount - charge.amount_refunded
            };
            *sums.entry(&charge.currency).or_default() += i128::from(kept) - i128::from(charge.amount_transferred);
        }
        let entry = |currency: &str, amount: i128| json!({"amount": amount, "currency": currency});
        let available: Vec<_> = sums.keys().map(|currency| entry(currency, 0)).collect();
        let pending: Vec<_> = sums.iter().map(|(currency, sum)| entry(currency, *sum)).collect();
        Ok(json!({"object": "balance", "livemode": false, "available": available, "pending": pending}))
    }

    pub(super) fn list_webhook_endpoints(&mut self, _: &Call) -> ApiResult {
        let endpoints = self.webhook_urls.iter().enumerate().map(|(index, url)| {
            json!({
                "id": format!("we_{index}"), "object": "webhook_endpoint", "api_version": API_VERSION, "created": 0,
                "enabled_events": ["*"], "livemode": false, "metadata": {}, "status": "enabled", "url": url,
            })
        });
        let data: Vec<_> = endpoints.collect();
        Ok(json!({"object": "list", "url": "/v1/webhook_endpoints", "data": data, "has_more": false}))
    }
}
