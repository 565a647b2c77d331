//! Connected accounts and their links, in API v1 and v2, and the platform's own account and webhook endpoints.

use super::settings::has_connect;
use super::table::Resource;
use super::{API_VERSION, AccountsApi, Call, Platform, currency};
use crate::error::{ApiError, ApiResult};
use crate::params::{Metadata, Params, missing};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;

const LINK_LIFETIME_S: u64 = 300;
const V2_TRANSFERS: &str = "configuration[recipient][capabilities][stripe_balance][stripe_transfers][requested]";
const V2_CARD_PAYMENTS: &str = "configuration[merchant][capabilities][card_payments][requested]";
const NO_CONNECT: &str = "You can only create new accounts if you've signed up for Connect.";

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
        let params = &call.params;
        match self.settings.accounts_api {
            AccountsApi::Both | AccountsApi::V1 => {}
            AccountsApi::None => return Err(ApiError::invalid(NO_CONNECT)),
            AccountsApi::V2 => {
                return Err(ApiError::invalid(
                    "Stripe no longer recommends Accounts v1 for new Connect integrations. Create connected accounts \
                     with POST /v2/core/accounts instead, or enable Accounts v1 support in the Dashboard.",
                ));
            }
        }
        let requested = |name: &str| params.flag(&format!("capabilities[{name}][requested]"));
        let (transfers, card_payments) = (requested("transfers")?, requested("card_payments")?);
        if transfers && !card_payments && !self.settings.transfers_only_approved {
            return Err(ApiError::invalid(
                "Your platform needs approval for accounts to have requested the `transfers` capability without the \
                 `card_payments` capability.",
            ));
        }
        let country = params
            .get("country")
            .unwrap_or(&self.settings.country)
            .to_ascii_uppercase();
        if !self.offers_accounts_in(&country) {
            let error = ApiError::invalid(format!("{country} is not currently supported by Stripe."));
            return Err(error.code("country_unsupported").param("country"));
        }
        self.add_account(country, [transfers, card_payments], params)
    }

    pub(super) fn create_account_v2(&mut self, call: &Call) -> ApiResult {
        self.check_v2()?;
        let params = &call.params;
        let (transfers, card_payments) = (params.flag(V2_TRANSFERS)?, params.flag(V2_CARD_PAYMENTS)?);
        if transfers && params.get("contact_email").is_none() {
            let message = "If configuration.recipient is supplied, the Account must have a contact email.";
            return Err(ApiError::invalid(message).code("invalid_fields"));
        }
        let is_ours = |name: &str| params.get(&format!("defaults[responsibilities][{name}]")) == Some("application");
        if params.get("dashboard") == Some("express") && !(is_ours("fees_collector") && is_ours("losses_collector")) {
            let error = ApiError::invalid("With the Express Dashboard, the platform must collect fees and losses.");
            return Err(error.code("account_controller_express_dash_without_application_losses_or_fees"));
        }
        let country = params.required("identity[country]")?.to_ascii_uppercase();
        if !self.offers_accounts_in(&country) {
            let error = ApiError::invalid(format!("stripe_transfers is not available in country {country}."));
            return Err(error.code("capability_not_available_in_country"));
        }
        if transfers && !card_payments && !self.settings.transfers_only_approved {
            let error = ApiError::invalid("The stripe_transfers capability cannot be requested without card_payments.");
            return Err(error.code("capability_not_available_without_other_capability"));
        }
        let account = self.add_account(country, [transfers, card_payments], params)?;
        Ok(json!({"id": account["id"], "object": "v2.core.account", "metadata": account["metadata"]}))
    }

    /// Only its refusal is modelled.
    pub(super) fn list_accounts_v2(&mut self, _: &Call) -> ApiResult {
        self.check_v2().map(|()| json!({"data": [], "next_page_url": null}))
    }

    fn check_v2(&self) -> ApiResult<()> {
        let code = match self.settings.accounts_api {
            AccountsApi::Both | AccountsApi::V2 => return Ok(()),
            AccountsApi::V1 => "accounts_v2_access_blocked",
            AccountsApi::None => "non_connect_platform_accounts_v2_access_blocked",
        };
        Err(ApiError::invalid("Accounts v2 is not enabled for your platform.").code(code))
    }

    /// Stripe may create an account to which the platform then cannot transfer.
    fn offers_accounts_in(&self, country: &str) -> bool {
        country == self.settings.country || has_connect(country)
    }

    fn add_account(&mut self, country: String, requested: [bool; 2], params: &Params) -> ApiResult {
        let names = ["transfers", "card_payments"].into_iter().zip(requested);
        let capabilities = names.filter(|(_, is_requested)| *is_requested);
        let account = Account {
            country,
            capabilities: capabilities.map(|(name, _)| (name.into(), "inactive".into())).collect(),
            details_submitted: false,
            charges_enabled: false,
            payouts_enabled: false,
        };
        let account = self.new_object(params.metadata("metadata")?, account);
        Ok(self.accounts.insert(account).to_json())
    }

    pub(super) fn get_own_account(&mut self, _: &Call) -> ApiResult {
        let settings = &self.settings;
        Ok(json!({
            "id": "acct_platform", "object": "account", "country": settings.country, "payouts_enabled": true,
            "default_currency": settings.currencies.first(), "charges_enabled": settings.charges_enabled,
        }))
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
        let country = &account.fields.country;
        if !self.settings.can_transfer_to(country) {
            let message = format!("Funds can't be sent to accounts located in {country} from your platform's region.");
            return Err(ApiError::invalid(message).code("transfers_not_allowed"));
        }
        Ok(())
    }

    pub(super) fn create_account_link(&mut self, call: &Call) -> ApiResult {
        let params = &call.params;
        params
            .one_of("type", &["account_onboarding"])?
            .ok_or_else(|| missing("type"))?;
        // Reports differ on whether this works for an account of API v2, so the stand-in takes the stricter case.
        if self.settings.accounts_api == AccountsApi::V2 {
            return Err(ApiError::invalid(
                "Create this account's links with POST /v2/core/account_links.",
            ));
        }
        self.add_link(params, str::to_owned)
    }

    pub(super) fn create_account_link_v2(&mut self, call: &Call) -> ApiResult {
        self.check_v2()?;
        let (params, name) = (&call.params, |name: &str| {
            format!("use_case[account_onboarding][{name}]")
        });
        let use_case = params.one_of("use_case[type]", &["account_onboarding"])?;
        use_case.ok_or_else(|| missing("use_case[type]"))?;
        let capabilities = &self.accounts.get(params.required("account")?)?.fields.capabilities;
        let configurations = name("configurations");
        let configurations = params.array(&configurations);
        let is_applied = |(configuration, capability): (&str, &str)| {
            configurations.contains(&configuration) == capabilities.contains_key(capability)
        };
        if ![("recipient", "transfers"), ("merchant", "card_payments")]
            .into_iter()
            .all(is_applied)
        {
            let error = ApiError::invalid("The configurations must match those that are applied to the account.");
            return Err(error.code("configs_must_match_to_use_account_links"));
        }
        self.add_link(params, name)
    }

    /// `full_name` gives the parameter's name for one of the link's URLs.
    fn add_link(&mut self, params: &Params, full_name: impl Fn(&str) -> String) -> ApiResult {
        let link = AccountLink {
            account: params.required("account")?.to_owned(),
            return_url: params.url(&full_name("return_url"))?,
            refresh_url: params.url(&full_name("refresh_url"))?,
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
        let (account, return_url) = (link.account.clone(), link.return_url.clone());
        self.set_verified(&account, true).map(|()| return_url)
    }

    pub(super) fn set_verified(&mut self, id: &str, is_verified: bool) -> ApiResult<()> {
        let account = self.accounts.get_mut(id)?;
        for status in account.fields.capabilities.values_mut() {
            *status = if is_verified { "active" } else { "inactive" }.into();
        }
        account.fields.details_submitted |= is_verified;
        account.fields.payouts_enabled = is_verified;
        account.fields.charges_enabled = is_verified && account.fields.capabilities.contains_key("card_payments");
        let account = account.to_json();
        self.emit("account.updated", account);
        Ok(())
    }

    pub(super) fn create_login_link(&mut self, call: &Call) -> ApiResult {
        if !self.accounts.get(&call.id)?.fields.details_submitted {
            let message = "Cannot create a login link for an account that has not completed onboarding.";
            return Err(ApiError::invalid(message));
        }
        let url = format!("{}/dashboard/{}", self.base_url, call.id);
        Ok(json!({"object": "login_link", "created": self.now_s, "url": url}))
    }

    /// A connected account's balance, as its dashboard shows it.
    pub(crate) fn describe_balance(&self, id: &str) -> ApiResult<String> {
        self.accounts.get(id)?;
        let describe = |(code, amount): (&String, &i64)| {
            let sign = if *amount < 0 { "-" } else { "" };
            format!("{sign}{}", currency::format(amount.unsigned_abs(), code))
        };
        let balances = self.connected_balances.get(id);
        let amounts = balances.map(|balances| balances.iter().map(describe).collect::<Vec<_>>());
        Ok(amounts.map_or_else(|| "0".into(), |amounts| amounts.join(", ")))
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
