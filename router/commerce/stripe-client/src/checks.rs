//! Read-only checks of the Stripe account, for `rushroom doctor`: its key and state, Connect, webhooks and tax.

use crate::{
    api::{
        Endpoint, Error,
        objects::{Account, WebhookEndpoint},
    },
    client::Client,
    currency, profile,
    settings::{Mode, Settings},
    tax::{objects::Registration, quotes},
    webhook::{ACTIVITY_EVENTS, FEE_EVENT},
};
use serde::de::IgnoredAny;

const WEBHOOK_PATH: &str = "/api/v1/payments/stripe/webhook";
/// The events that the endpoint for the platform's own account must send.
const PLATFORM_EVENTS: [&str; 5] = [
    "checkout.session.completed",
    "checkout.session.expired",
    "payment_intent.succeeded",
    "charge.dispute.created",
    "charge.dispute.closed",
];
/// The lists that payouts and reconciliation read, and for which a restricted key needs a permission.
const LISTS: [(Endpoint, &str); 6] = [
    (Endpoint::ListBalanceTransactions, "balance transactions"),
    (Endpoint::ListDisputes, "disputes"),
    (Endpoint::ListEvents, "events"),
    (Endpoint::ListFraudWarnings, "early fraud warnings"),
    (Endpoint::ListRefunds, "refunds"),
    (Endpoint::ListTransfers, "transfers"),
];
/// What filing tax reads, with an id that names nothing. Stripe checks the key's permission before the id.
const TAX_READS: [(Endpoint, &str, &str); 2] = [
    (
        Endpoint::GetTaxTransaction,
        "tax_0",
        "Tax Calculations and Transactions",
    ),
    (Endpoint::GetProduct, "rushroom_0", "Products"),
];
/// The event that the endpoint for connected accounts must send.
const CONNECT_EVENT: &str = "account.updated";

/// The result of one check.
#[derive(Debug, PartialEq, Eq)]
pub enum Check {
    /// What was found.
    Passed(String),
    /// A risk.
    Warning(Problem),
    /// Payments will not work.
    Failed(Problem),
}

/// What is wrong, and what to do about it.
#[derive(Debug, PartialEq, Eq)]
pub struct Problem {
    /// What is wrong. It contains no secret.
    pub message: String,
    /// What to do.
    pub fix: String,
}

fn problem(message: impl Into<String>, fix: impl Into<String>) -> Problem {
    Problem {
        message: message.into(),
        fix: fix.into(),
    }
}

/// Runs all checks. Stripe does not reveal an endpoint's signing secret, so no check can confirm those.
#[erased::boxed]
pub async fn run(settings: Settings) -> Vec<Check> {
    let secrets = settings.secrets.webhook_secrets.len();
    let client = match Client::new(settings) {
        Ok(client) => client,
        Err(cause) => return vec![Check::Failed(problem(cause, "check the payments.stripe_* settings"))],
    };
    let mode = if client.mode == Mode::Live {
        "live key"
    } else {
        "test key, which moves no real money"
    };
    let currencies = match profile::settlement_currencies(&client).await {
        Ok(settled) => check_currencies(&client.configured.currencies, &settled),
        Err(error) if error.status() == Some(403) => unreadable("the balance", &error),
        Err(error) if error.status() == Some(401) => {
            let fix = "set payments.stripe_secret_key to a current key from Stripe's Dashboard";
            return vec![Check::Failed(problem(format!("Stripe rejects the key: {error}"), fix))];
        }
        Err(error) => {
            let fix = "check payments.stripe_url, and that this machine can reach it";
            return vec![Check::Failed(problem(error.to_string(), fix))];
        }
    };
    let mut checks = vec![Check::Passed(format!("Stripe accepts the {mode}")), currencies];
    match profile::own_account(&client).await {
        Ok(account) => checks.extend(check_account(&client, &account)),
        Err(error) => checks.push(unreadable("the account's country and state", &error)),
    }
    checks.push(check_connect(&client).await);
    checks.extend(check_lists(&client).await);
    checks.extend(check_tax(&client).await);
    match client.api.request(Endpoint::ListWebhookEndpoints).list().await {
        Ok(endpoints) => checks.extend(check_webhooks(&endpoints, &client.site_url(WEBHOOK_PATH), secrets)),
        Err(error) => checks.push(unreadable("the webhook endpoints", &error)),
    }
    checks
}

/// Compares the site's payouts with the rules for the account's country. `wait_days` is the longest time from a charge
/// to its batch, without the reserve. [`run`] reports an account that cannot be read.
#[erased::boxed]
pub async fn check_payouts(settings: Settings, wait_days: u64, reserve_days: u64) -> Option<Check> {
    let country = profile::own_account(&Client::new(settings).ok()?).await.ok()?.country?;
    if let Some(why) = profile::payout_obstacle(&country) {
        let message = format!("no seller can be paid, so no lot can be listed: {why}");
        return Some(Check::Failed(problem(message, "set payments.payouts to bank_file")));
    }
    let limit_days = profile::holding_days(&country)?;
    let rule = format!("Stripe lets a platform in {country} hold a seller's money for {limit_days} days");
    if wait_days > limit_days {
        let fix = "shorten orders.ship_days, orders.complete_days and the payout delays, or ask Stripe for longer";
        let message = format!("{rule}, but a payout can take {wait_days}");
        return Some(Check::Warning(problem(message, fix)));
    }
    (wait_days + reserve_days >= limit_days)
        .then(|| Check::Passed(format!("{rule}, so the reserve ends before payments.reserve_days")))
}

fn check_account(client: &Client, account: &Account) -> Vec<Check> {
    let (payable, configured) = (profile::payout_countries(account), &client.configured.payout_countries);
    let country = account.country.as_deref().unwrap_or("an unknown country");
    let beyond: Vec<&str> = configured
        .iter()
        .filter(|code| !payable.contains(code))
        .map(String::as_str)
        .collect();
    let mut checks = vec![if beyond.is_empty() {
        let countries = if configured.is_empty() { &payable } else { configured };
        Check::Passed(format!(
            "the account is in {country}, and pays sellers in {}",
            countries.join(", ")
        ))
    } else {
        let message = format!(
            "by default, Stripe does not transfer from {country} to {}",
            beyond.join(", ")
        );
        let fix = "unless Stripe has enabled that for you, remove it from payments.stripe_payout_countries";
        Check::Warning(problem(message, fix))
    }];
    let interval = account.settings["payouts"]["schedule"]["interval"].as_str();
    if let Some(interval) = interval.filter(|interval| *interval != "manual") {
        let message = format!("Stripe pays your balance to your bank {interval}, including the money of your sellers");
        let fix = "choose manual payouts in Stripe's Dashboard, or a minimum balance that covers what you owe";
        checks.push(Check::Warning(problem(message, fix)));
    }
    // A sandbox takes test charges whatever this field says.
    if client.mode == Mode::Live && !account.charges_enabled {
        let fix = "activate the account in Stripe's Dashboard, and provide what it asks for";
        checks.push(Check::Failed(problem("the account cannot make live charges", fix)));
    }
    checks
}

/// Only creating an account would show which capabilities it needs, and a node finds that out by itself.
async fn check_connect(client: &Client) -> Check {
    let request = client.api.request(Endpoint::ListAccountsV2).param("limit", 1);
    let Err(error) = request.send::<IgnoredAny>().await else {
        return Check::Passed("the account can use Accounts v2 for sellers".into());
    };
    match error.code() {
        Some("accounts_v2_access_blocked") => {
            Check::Passed("sellers get Accounts v1, because v2 is not enabled".into())
        }
        Some("non_connect_platform_accounts_v2_access_blocked") => Check::Failed(problem(
            format!(
                "the account is not a Connect platform, so no seller can be paid: {}",
                error.reason()
            ),
            "set up Connect in Stripe's Dashboard, and complete the platform profile",
        )),
        _ => unreadable("connected accounts with API v2", &error),
    }
}

async fn check_lists(client: &Client) -> Vec<Check> {
    let mut checks = Vec::new();
    for (endpoint, name) in LISTS {
        match client
            .api
            .request(endpoint)
            .param("limit", 1)
            .send::<IgnoredAny>()
            .await
        {
            Ok(_) => {}
            Err(error) if error.status() == Some(403) => {
                let message = format!("the key may not read {name}, so payouts will wait: {}", error.reason());
                checks.push(Check::Failed(problem(
                    message,
                    "give the restricted key this permission",
                )));
            }
            Err(error) => checks.push(unreadable(name, &error)),
        }
    }
    checks
}

/// Only the cluster knows whether the site uses Stripe Tax, so nothing here is a failure.
async fn check_tax(client: &Client) -> Vec<Check> {
    let setup = match quotes::setup(client).await {
        Ok(Ok(setup)) => setup,
        Ok(Err(why)) => {
            return vec![Check::Passed(format!(
                "{why}, which matters only if the site's tax source is `provider`"
            ))];
        }
        Err(error) => return vec![unreadable("the tax settings", &error)],
    };
    let mut checks = vec![match setup.defaults["tax_code"].as_str() {
        Some(code) => Check::Passed(format!("Stripe Tax uses {code} for categories without a tax code")),
        None => Check::Warning(problem(
            "Stripe Tax has no default product tax code",
            "choose one in Stripe's Dashboard",
        )),
    }];
    let request = client
        .api
        .request(Endpoint::ListTaxRegistrations)
        .param("status", "active");
    checks.push(match request.list::<Registration>().await {
        Ok(active) if active.is_empty() => Check::Warning(problem(
            "Stripe Tax has no active registration, so it calculates no tax",
            "if the site uses Stripe Tax, add your registrations in Stripe's Dashboard",
        )),
        Ok(active) => {
            let places: Vec<String> = active.iter().map(Registration::describe).collect();
            Check::Passed(format!("Stripe Tax collects only for {}", places.join(", ")))
        }
        Err(error) => unreadable("the tax registrations", &error),
    });
    for (endpoint, id, name) in TAX_READS {
        checks.push(match client.api.request_on(endpoint, id).send::<IgnoredAny>().await {
            Err(error) if error.status() == Some(403) => Check::Warning(problem(
                format!("the key may not read {name}"),
                "if the site uses Stripe Tax, let the restricted key write them",
            )),
            Err(error) if !error.is_refusal() => unreadable(name, &error),
            _ => Check::Passed(format!("the key may read {name}; Stripe Tax also needs to write them")),
        });
    }
    checks
}

fn unreadable(what: &str, error: &Error) -> Check {
    let fix = "if the key is restricted, give it read access, or check this in Stripe's Dashboard";
    Check::Warning(problem(format!("cannot read {what}: {error}"), fix))
}

/// Stripe converts a charge in another currency, and then refuses a transfer from it in the original currency.
fn check_currencies(allowed: &[String], settled: &[String]) -> Check {
    let list = settled.join(", ");
    let unsettled = allowed.iter().filter(|code| !settled.contains(code));
    let unsettled = unsettled.map(String::as_str).collect::<Vec<_>>().join(", ");
    if allowed.is_empty() && !settled.iter().any(|code| currency::is_supported(code)) {
        let message = format!("no lot can be listed, because the account's currencies ({list}) are not supported");
        Check::Failed(problem(message, "add a supported settlement currency at Stripe"))
    } else if unsettled.is_empty() {
        Check::Passed(format!("the account has balances in {list}"))
    } else {
        let message = format!("the account has no balance in {unsettled}, so sellers' payouts in it may fail");
        let fix = "add it as a settlement currency at Stripe, or remove it from payments.stripe_currencies";
        Check::Warning(problem(message, fix))
    }
}

fn check_webhooks(endpoints: &[WebhookEndpoint], url: &str, secrets: usize) -> Vec<Check> {
    let ours = || {
        endpoints
            .iter()
            .filter(|endpoint| endpoint.url == url && endpoint.status == "enabled")
    };
    let is_sent = |event: &str, is_connect: bool| {
        let matching = ours().filter(|endpoint| endpoint.application.is_some() == is_connect);
        matching
            .flat_map(|endpoint| &endpoint.enabled_events)
            .any(|enabled| enabled == event || enabled == "*")
    };
    let missing: Vec<&str> = PLATFORM_EVENTS
        .into_iter()
        .filter(|event| !is_sent(event, false))
        .collect();
    let mut checks = vec![if missing.is_empty() {
        Check::Passed(format!("Stripe sends payment events to {url}"))
    } else {
        let message = format!("no enabled webhook endpoint sends {} to {url}", missing.join(", "));
        Check::Failed(problem(
            message,
            "add an endpoint for your account with this URL and these events",
        ))
    }];
    let is_missing = |event: &&str| !PLATFORM_EVENTS.contains(event) && !is_sent(event, false);
    let late: Vec<&str> = ACTIVITY_EVENTS
        .into_iter()
        .chain([FEE_EVENT])
        .filter(is_missing)
        .collect();
    if !late.is_empty() {
        let message = format!("no enabled webhook endpoint sends {} to {url}", late.join(", "));
        let fix =
            "add these events, or the ledger will learn late of refunds, reversed payouts, fees and fraud warnings";
        checks.push(Check::Warning(problem(message, fix)));
    }
    if !is_sent(CONNECT_EVENT, true) {
        let message = format!("no enabled webhook endpoint sends {CONNECT_EVENT} of connected accounts to {url}");
        checks.push(Check::Warning(problem(
            message,
            "add one, or payouts to newly verified sellers will be late",
        )));
    }
    if ours().count() > secrets {
        let message = format!(
            "{} endpoints have this URL, each with its own signing secret",
            ours().count()
        );
        checks.push(Check::Failed(problem(
            message,
            "list every one in payments.stripe_webhook_secret",
        )));
    }
    checks
}

#[cfg(test)]
mod tests {
    use super::*;

    fn letter(check: &Check) -> char {
        match check {
            Check::Passed(_) => '.',
            Check::Warning(_) => 'w',
            Check::Failed(_) => 'X',
        }
    }

    #[test]
    fn both_endpoints_need_our_url_their_events_and_a_secret() {
        let endpoint = |url: &str, status: &str, events: &[&str], application: Option<&str>| WebhookEndpoint {
            id: "we_1".into(),
            url: url.into(),
            status: status.into(),
            enabled_events: events.iter().map(ToString::to_string).collect(),
            application: application.map(String::from),
        };
        let platform = |events: &[&str]| endpoint("ours", "enabled", events, None);
        let connect = |events: &[&str]| endpoint("ours", "enabled", events, Some("ca_1"));
        let all = [&PLATFORM_EVENTS[..], &ACTIVITY_EVENTS, &[FEE_EVENT]].concat();
        for (endpoints, secrets, expected) in [
            (vec![platform(&all), connect(&[CONNECT_EVENT])], 2, "."),
            (vec![platform(&all), connect(&[CONNECT_EVENT])], 1, ".X"),
            (vec![platform(&PLATFORM_EVENTS), connect(&[CONNECT_EVENT])], 2, ".w"),
            (vec![platform(&["*"])], 1, ".w"),
            (vec![connect(&["*"])], 1, "Xw"),
            (vec![platform(&all[1..]), connect(&["*"])], 2, "X"),
            (vec![endpoint("ours", "disabled", &["*"], None)], 1, "Xww"),
            (vec![endpoint("theirs", "enabled", &["*"], None)], 1, "Xww"),
        ] {
            let checks = check_webhooks(&endpoints, "ours", secrets);
            assert_eq!(checks.iter().map(letter).collect::<String>(), expected, "{checks:?}");
        }
    }

    #[test]
    fn a_currency_without_a_balance_is_a_warning() {
        let codes = |list: &str| list.split_whitespace().map(String::from).collect::<Vec<_>>();
        let outcome = |allowed| letter(&check_currencies(&codes(allowed), &codes("USD EUR")));
        assert_eq!(["EUR", "USD KRW", ""].map(outcome), ['.', 'w', '.']);
        assert_eq!(letter(&check_currencies(&[], &codes("KWD"))), 'X');
    }
}
