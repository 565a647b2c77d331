//! Runs the whole payment flow against an operator's Stripe sandbox, with the code that a node uses.
//!
//! Stripe has no API to complete its hosted pages, so the operator opens three of them. Each call that moves money is
//! made twice, and Stripe's records must show it once. The objects get a site identity of their own, which a running
//! site ignores.

use crate::{
    accounts,
    api::{self, Error},
    attempts, charges, checks,
    client::Client,
    currency, records,
    settings::{Mode, Settings},
    transfers::{self, RefundStatus},
};
use auction::{Currency, Id, Money};
use commerce_types::{
    cards::{
        CardSetup, ChargeOutcome, ChargeRequest, ChargeSource, ChargedLot, DeclineReason, PaymentRef, PreparedCharge,
    },
    ids::fixed_id,
    payments::TransferRequest,
};
use std::fmt::Debug;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The price, the commission and the partial refund, as multiples of the currency's minimum charge.
const PRICE: Money = 40;
const COMMISSION: Money = 4;
const PARTIAL_REFUND: Money = 10;

/// How to run the test.
#[derive(Clone, Debug)]
pub struct Options {
    /// The country of the seller's new payout account.
    pub country: String,
    /// A connected account that has finished onboarding, to use instead of a new one.
    pub account: Option<String>,
    /// How long to wait for the operator to finish a page, or for Stripe to finish a refund or open a dispute.
    pub timeout: Duration,
    /// The interval at which to poll meanwhile.
    pub poll_interval: Duration,
}

/// What the test tells the operator.
#[derive(Clone, Copy, Debug)]
pub enum Progress<'a> {
    /// This step has passed.
    Passed(&'a str),
    /// The test waits until the operator has finished a page.
    Visit {
        /// The page.
        url: &'a str,
        /// What to do there.
        instructions: &'a str,
    },
}

/// Runs the steps in turn, and fails with the first that fails. With a live key it fails before any request.
pub async fn run(
    mut settings: Settings,
    options: &Options,
    report: &(dyn Fn(Progress<'_>) + Sync),
) -> Result<(), String> {
    if Mode::of_key(&settings.secrets.api_key) != Some(Mode::Test) {
        return Err(
            "set payments.stripe_secret_key to a sandbox's key (sk_test_); this test never runs with a live key".into(),
        );
    }
    settings.site = format!("sandbox-test-{:016x}", rand::random::<u64>());
    let client = Client::new(settings)?;
    let currency = choose_currency(&client).await;
    let currency = currency.map_err(|error| format!("read the account's balance: {}", error.explain()))?;
    report(Progress::Passed(&format!(
        "Stripe accepts the test key; the test uses {}",
        currency.as_str()
    )));
    let test = Test {
        unit: currency::minimum(currency)?,
        user: fixed_id("sandbox-test"),
        client,
        currency,
        options,
        report,
    };
    Box::pin(test.run()).await
}

async fn choose_currency(client: &Client) -> api::Result<Currency> {
    let settled = checks::settlement_currencies(client).await?;
    let code = client
        .currencies
        .iter()
        .chain(&settled)
        .find(|code| currency::is_supported(code));
    let currency = code.and_then(|code| Currency::parse(code));
    currency.ok_or_else(|| Error::Unexpected("it has no supported currency".into()))
}

fn expect<T: PartialEq + Debug>(found: T, expected: T) -> api::Result<()> {
    if found == expected {
        Ok(())
    } else {
        Err(Error::Unexpected(format!("expected {expected:?}, found {found:?}")))
    }
}

fn yesterday_ms() -> u64 {
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    now.saturating_sub(Duration::from_hours(24)).as_millis() as u64
}

struct Test<'a> {
    client: Client,
    user: Id,
    currency: Currency,
    /// The currency's minimum charge.
    unit: Money,
    options: &'a Options,
    report: &'a (dyn Fn(Progress<'_>) + Sync),
}

impl Test<'_> {
    async fn run(&self) -> Result<(), String> {
        let client = &self.client;
        let customer = self
            .step("create a customer", accounts::create_customer(client, &self.user))
            .await?;
        let card = self.step("save a card", self.save_card(&customer)).await?;
        let hold = self
            .step("charge the saved card once", self.charge(1, &customer, &card))
            .await?;
        let declined = self.decline(2, &customer, "pm_card_chargeCustomerFail", DeclineReason::Declined);
        self.step("cancel a declined charge", declined).await?;
        let reason = DeclineReason::AuthenticationRequired;
        let unauthenticated = self.decline(3, &customer, "pm_card_authenticationRequired", reason);
        self.step("cancel a charge that needs 3-D Secure", unauthenticated)
            .await?;
        self.step("close an unpaid payment page", self.abandon_page(4)).await?;
        self.step("pay on a payment page", self.pay_on_page(5)).await?;
        let account = self.step("get a payout account ready", self.payout_account()).await?;
        self.step("pay the seller once", self.pay_out(&hold, &account)).await?;
        let partial = self.refund(&hold, 0, PARTIAL_REFUND);
        self.step("refund a part and reverse that part of the payout, once", partial)
            .await?;
        let rest = self.refund(&hold, PARTIAL_REFUND, PRICE);
        self.step("refund the rest and reverse the rest of the payout, once", rest)
            .await?;
        self.step("list the charge for reconciliation", self.find_in_list(&hold))
            .await?;
        self.step("find the charge as a restore does", self.find_attempt(&hold))
            .await?;
        self.step("read a chargeback", self.chargeback(6, &customer)).await?;
        self.step("remove the card and the customer", self.remove(&customer, &card))
            .await
    }

    async fn step<T>(&self, name: &str, work: impl Future<Output = api::Result<T>>) -> Result<T, String> {
        let value = work.await.map_err(|error| format!("{name}: {}", error.explain()))?;
        (self.report)(Progress::Passed(name));
        Ok(value)
    }

    async fn wait_for<T, F: Future<Output = api::Result<Option<T>>>>(&self, poll: impl Fn() -> F) -> api::Result<T> {
        let deadline = Instant::now() + self.options.timeout;
        while Instant::now() < deadline {
            if let Some(value) = poll().await? {
                return Ok(value);
            }
            sleep(self.options.poll_interval).await;
        }
        Err(Error::Unexpected(format!(
            "not finished within {:?}",
            self.options.timeout
        )))
    }

    async fn save_card(&self, customer: &str) -> api::Result<String> {
        let page = accounts::start_card_setup(&self.client, &self.user, customer, "/").await?;
        let instructions = "Save the card 4242 4242 4242 4242, with any future date and any CVC";
        (self.report)(Progress::Visit {
            url: &page.url,
            instructions,
        });
        self.wait_for(|| async {
            match accounts::card_setup(&self.client, &page.id).await? {
                CardSetup::Open => Ok(None),
                CardSetup::Saved(card) => Ok(Some(card.id)),
                CardSetup::Expired => Err(Error::Unexpected("the page ended without a card".into())),
            }
        })
        .await
    }

    fn lots(&self) -> Vec<ChargedLot> {
        vec![ChargedLot {
            auction: fixed_id("test-lot"),
            offer: 1,
            buyer: self.user.clone(),
            price: PRICE * self.unit,
            shipping_fee: 0,
            has_base_fee: true,
            commission_bps: 0,
        }]
    }

    async fn prepare(&self, order: u64, source: &ChargeSource) -> api::Result<PreparedCharge> {
        let (seller, name) = (self.user.clone(), format!("TEST-{order}"));
        let request = ChargeRequest {
            key: &name,
            payment: PaymentRef::new(seller, order, 0),
            lots: &self.lots(),
            amount: PRICE * self.unit,
            currency: self.currency,
            order_number: &name,
            source,
            return_path: "/",
        };
        charges::prepare(&self.client, &request).await
    }

    async fn outcome(&self, charge: &PreparedCharge) -> api::Result<ChargeOutcome> {
        self.wait_for(|| async {
            let outcome = charges::collect(&self.client, charge).await?;
            Ok((outcome != ChargeOutcome::Pending).then_some(outcome))
        })
        .await
    }

    async fn try_card(&self, order: u64, customer: &str, card: &str) -> api::Result<(PreparedCharge, ChargeOutcome)> {
        let (customer, card) = (customer.to_owned(), card.to_owned());
        let charge = self.prepare(order, &ChargeSource::SavedCard { customer, card }).await?;
        let outcome = self.outcome(&charge).await?;
        Ok((charge, outcome))
    }

    async fn charge(&self, order: u64, customer: &str, card: &str) -> api::Result<String> {
        let (charge, outcome) = self.try_card(order, customer, card).await?;
        expect(&outcome, &ChargeOutcome::Paid(charge.id.clone()))?;
        expect(self.outcome(&charge).await?, outcome)?;
        self.expect_record(&charge.id, 0, 0).await?;
        Ok(charge.id)
    }

    async fn decline(&self, order: u64, customer: &str, card: &str, reason: DeclineReason) -> api::Result<()> {
        expect(
            self.try_card(order, customer, card).await?.1,
            ChargeOutcome::Failed(reason),
        )
    }

    async fn abandon_page(&self, order: u64) -> api::Result<()> {
        let page = self.prepare(order, &ChargeSource::PaymentPage).await?;
        expect(charges::collect(&self.client, &page).await?, ChargeOutcome::Pending)?;
        expect(
            charges::close(&self.client, &page).await?,
            ChargeOutcome::Failed(DeclineReason::Abandoned),
        )
    }

    async fn pay_on_page(&self, order: u64) -> api::Result<()> {
        let page = self.prepare(order, &ChargeSource::PaymentPage).await?;
        let instructions = "Pay with the card 4000 0027 6000 3184, and complete 3-D Secure";
        let url = page.url.as_deref().unwrap_or_default();
        (self.report)(Progress::Visit { url, instructions });
        let ChargeOutcome::Paid(hold) = self.outcome(&page).await? else {
            return Err(Error::Unexpected("the page ended unpaid".into()));
        };
        self.expect_record(&hold, 0, 0).await?;
        expect(charges::close(&self.client, &page).await?, ChargeOutcome::Paid(hold))
    }

    async fn payout_account(&self) -> api::Result<String> {
        let client = &self.client;
        if let Some(account) = &self.options.account {
            return match accounts::is_payout_account_ready(client, account).await? {
                true => Ok(account.clone()),
                false => Err(Error::Unexpected(format!("{account} has not finished onboarding"))),
            };
        }
        let account = accounts::create_payout_account(client, &self.user, &self.options.country).await?;
        let url = &accounts::onboarding_url(client, &account, "/").await?;
        let instructions =
            &format!("Complete the form with Stripe's test data. Later runs can use --account {account}");
        (self.report)(Progress::Visit { url, instructions });
        self.wait_for(|| async { Ok(accounts::is_payout_account_ready(client, &account).await?.then_some(())) })
            .await?;
        Ok(account)
    }

    /// A transfer of `units` of the price, with its share of the commission.
    fn transfer<'a>(&self, hold: &'a str, key: &'a str, units: Money) -> TransferRequest<'a> {
        TransferRequest {
            hold,
            key,
            line: "lot",
            amount: units * self.unit,
            currency: self.currency,
            commission: units * COMMISSION / PRICE * self.unit,
            destination: "",
        }
    }

    async fn pay_out(&self, hold: &str, destination: &str) -> api::Result<()> {
        let payout = TransferRequest {
            destination,
            ..self.transfer(hold, "payout", PRICE)
        };
        // The second key stands for one that Stripe has pruned: only the list of transfers can prevent a repeat.
        for key in ["payout", "payout-again"] {
            transfers::pay_out(&self.client, &TransferRequest { key, ..payout.clone() }).await?;
        }
        self.expect_record(hold, 0, PRICE - COMMISSION).await
    }

    /// Raises the refunded total from `before` to `after` units.
    async fn refund(&self, hold: &str, before: Money, after: Money) -> api::Result<()> {
        let key = format!("refund-{after}");
        let transfer = self.transfer(hold, &key, after - before);
        for _ in 0..2 {
            let status = self.wait_for(|| async {
                let status = transfers::refund(&self.client, &transfer).await?;
                Ok((status != RefundStatus::Pending).then_some(status))
            });
            expect(status.await?, RefundStatus::Succeeded)?;
            transfers::reverse_payout(&self.client, &transfer).await?;
        }
        self.expect_record(hold, after, (PRICE - after) * (PRICE - COMMISSION) / PRICE)
            .await
    }

    async fn expect_record(&self, hold: &str, refunded: Money, paid_out: Money) -> api::Result<()> {
        let describe = |[amount, refunded, paid_out]: [Money; 3]| {
            format!("{amount} charged, {refunded} refunded, {paid_out} paid out")
        };
        let record = records::charge(&self.client, hold).await?;
        let record =
            record.ok_or_else(|| Error::Unexpected(format!("{hold} is not a successful charge of this test")))?;
        let expected = [PRICE, refunded, paid_out].map(|units| units * self.unit);
        expect(
            describe([record.amount, record.refunded, record.paid_out]),
            describe(expected),
        )
    }

    async fn find_in_list(&self, hold: &str) -> api::Result<()> {
        let (since_ms, mut cursor) = (yesterday_ms(), None);
        loop {
            let page = records::page(&self.client, since_ms, cursor.as_deref()).await?;
            if page.charges.iter().any(|charge| charge.hold == hold) {
                return Ok(());
            }
            cursor = Some(
                page.next
                    .ok_or_else(|| Error::Unexpected(format!("{hold} is not listed")))?,
            );
        }
    }

    async fn find_attempt(&self, hold: &str) -> api::Result<()> {
        let (since_ms, mut cursor) = (yesterday_ms(), None);
        loop {
            let page = attempts::page(&self.client, since_ms, cursor.as_deref()).await?;
            if let Some(found) = page.attempts.into_iter().find(|attempt| attempt.id == hold) {
                return expect((found.is_paid, found.lots), (true, self.lots()));
            }
            let missing = || Error::Unexpected(format!("{hold} is not listed"));
            cursor = Some(page.next.ok_or_else(missing)?);
        }
    }

    async fn chargeback(&self, order: u64, customer: &str) -> api::Result<()> {
        let hold = self.charge(order, customer, "pm_card_createDispute").await?;
        self.wait_for(|| records::chargeback(&self.client, &hold))
            .await
            .map(drop)
    }

    async fn remove(&self, customer: &str, card: &str) -> api::Result<()> {
        for _ in 0..2 {
            accounts::remove_card(&self.client, card).await?;
        }
        for _ in 0..2 {
            accounts::delete_customer(&self.client, customer).await?;
        }
        Ok(())
    }
}
