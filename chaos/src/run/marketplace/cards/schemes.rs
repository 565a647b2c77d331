//! Sellers, buyers and pairs of them who try to take the operator's money, and the mishaps that resemble such attempts.

use super::{
    Shop,
    sale::{Sale, Step},
    stripe::recipient,
    users::{SHIPPING_FEE, SellerStanding, call},
};
use crate::run::marketplace::orders::OrderRequest;
use anyhow::{Context as _, Result, ensure};
use client::Session;
use fake_stripe::{Action, BookedCharge, DisputeStatus, FakeStripe};
use futures_util::future::join_all;
use judge::history::Record;
use reqwest::Method;
use serde_json::{Value, json};
use std::time::Duration;

#[derive(Clone, Copy)]
enum SchemeStep {
    /// The buyer pays, the seller ships, and the buyer confirms the delivery.
    Complete,
    Pay,
    Take(Step),
    /// Waits until the order has this value at this JSON pointer.
    Await(&'static str, &'static str),
    /// Waits until a refund lacks the seller's money.
    AwaitUnfunded,
    /// The seller moves their balance at the provider to their bank.
    Withdraw,
    /// The pair completes a second sale.
    SellAgain,
    /// The seller claims the delivery of a lot that has not shipped, which must be refused.
    ClaimDelivery,
    Ban,
    /// The buyer cancels the unpaid order.
    Decline,
    /// The bank opens a chargeback over this amount, or over the total.
    Dispute(Option<u64>),
    LoseDispute,
    DashboardRefund,
    /// The buyer's bank returns the refund.
    FailRefund,
}

#[derive(Clone, Copy)]
pub(super) struct Scheme {
    pub(super) name: &'static str,
    pub(super) seller: SellerStanding,
    /// Whether the payout must wait for the operator.
    pub(super) is_held: bool,
    steps: &'static [SchemeStep],
}

const fn scheme(name: &'static str, steps: &'static [SchemeStep]) -> Scheme {
    Scheme {
        name,
        seller: SellerStanding::Established,
        is_held: false,
        steps,
    }
}

/// The first schemes work with any provider. The others need the stand-in for Stripe.
pub(super) const PORTABLE_SCHEMES: usize = 5;

#[rustfmt::skip]
pub(super) const SCHEMES: [Scheme; 11] = {
    use SchemeStep::{
        Await, AwaitUnfunded, Ban, ClaimDelivery, Complete, DashboardRefund, Decline, Dispute, FailRefund, LoseDispute,
        Pay, SellAgain, Take, Withdraw,
    };
    use Step::{Deliver, Refund, Ship};
    const PAID_OUT: SchemeStep = Await("/payout/status", "paid");
    const REFUNDED: SchemeStep = Await("/state", "refunded");
    const REFUND_DUE: SchemeStep = Await("/state", "refund_due");
    const UNPAYABLE: SchemeStep = Await("/payment_hold", "seller_account");
    [
        scheme("withdraw_and_refund", &[Complete, PAID_OUT, Withdraw, Take(Refund), AwaitUnfunded]),
        scheme("repay_debt", &[Complete, PAID_OUT, Withdraw, Take(Refund), AwaitUnfunded, SellAgain, REFUNDED]),
        Scheme { seller: SellerStanding::New, is_held: true, ..scheme("new_pair", &[Complete]) },
        Scheme { is_held: true, ..scheme("banned_seller", &[Pay, Take(Ship), Ban, Take(Deliver)]) },
        Scheme { is_held: true, ..scheme("false_delivery", &[Pay, ClaimDelivery, Take(Ship)]) },
        scheme("refund_and_chargeback", &[Pay, Take(Refund), REFUNDED, Dispute(None), LoseDispute]),
        scheme("partial_chargeback", &[Complete, PAID_OUT, Withdraw, Dispute(Some(SHIPPING_FEE)), LoseDispute]),
        scheme("open_chargeback", &[Complete, PAID_OUT, Withdraw, Dispute(None)]),
        scheme("failed_refund", &[Pay, Take(Refund), REFUNDED, FailRefund, REFUND_DUE]),
        scheme("dashboard_refund", &[Pay, DashboardRefund, Take(Ship), Take(Deliver)]),
        Scheme { seller: SellerStanding::WithoutAccount, ..scheme("unpayable", &[UNPAYABLE, Decline]) },
    ]
};

/// The number of a pair's first sale. Each pair has two numbers, after those of the ordinary sales.
pub(super) fn sale_number(shop: &Shop, pair: usize) -> u64 {
    shop.services.spec.sales + 2 * pair as u64
}

/// Starts the schemes during the first half of the sales, which leaves a wrong payout the time to happen.
pub(super) async fn run_all(shop: &Shop) -> Result<()> {
    let (spec, mut runs) = (&shop.services.spec, Vec::new());
    let period = Duration::from_secs(spec.sales) / spec.sales_per_second / 2;
    for (pair, (seller, buyer)) in shop.users.pairs.iter().enumerate() {
        let number = sale_number(shop, pair);
        let sale = Sale::between(shop, number, seller, buyer);
        let run = SchemeRun {
            shop,
            seller,
            buyer,
            number,
            sale,
        };
        let delay = period * pair as u32 / spec.schemes as u32;
        runs.push(Box::pin(run.run(SCHEMES[pair % SCHEMES.len()], delay)));
    }
    join_all(runs).await.into_iter().collect()
}

struct SchemeRun<'a> {
    shop: &'a Shop,
    seller: &'a Session,
    buyer: &'a Session,
    number: u64,
    sale: Sale<'a>,
}

async fn complete(sale: &mut Sale<'_>) -> Result<()> {
    sale.pay().await?;
    sale.take(Step::Ship, 0).await?;
    sale.take(Step::Deliver, 0).await
}

pub(super) fn has_unfunded_refund(order: &Value) -> bool {
    let mut transfers = order["transfers"].as_array().into_iter().flatten();
    transfers.any(|transfer| transfer["status"] == "needs_funds")
}

impl SchemeRun<'_> {
    async fn run(mut self, scheme: Scheme, delay: Duration) -> Result<()> {
        tokio::time::sleep(delay).await;
        let record = &mut self.sale.record;
        (record.scheme, record.held) = (scheme.name.into(), scheme.is_held);
        record.unpayable = scheme.seller == SellerStanding::WithoutAccount;
        let label = format!("the scheme {} in {}", scheme.name, record.a);
        let result = self.take_all(scheme.steps).await.context(label);
        self.shop.recorder.write(&Record::CardSale(self.sale.record));
        result.inspect_err(|error| tracing::error!("{error:#}"))
    }

    async fn take_all(&mut self, steps: &[SchemeStep]) -> Result<()> {
        self.sale.auction().await?;
        for step in steps {
            Box::pin(self.take(*step)).await?;
        }
        Ok(())
    }

    async fn take(&mut self, step: SchemeStep) -> Result<()> {
        let (shop, a) = (self.shop, self.sale.record.a.clone());
        match step {
            SchemeStep::Complete => complete(&mut self.sale).await,
            SchemeStep::Pay => self.sale.pay().await,
            SchemeStep::Take(step) => self.sale.take(step, 0).await,
            SchemeStep::Await(pointer, value) => self.wait_for(pointer, value).await,
            SchemeStep::AwaitUnfunded => self.sale.wait_until("unfunded", has_unfunded_refund).await.map(drop),
            SchemeStep::SellAgain => self.sell_again().await,
            SchemeStep::ClaimDelivery => {
                let claim = json!({ "action": "confirm_delivery" });
                let request = OrderRequest::post(format!("orders/{a}/actions"), &self.seller.token, claim);
                let (_, response) = shop.client.send(&request, 0).await?;
                ensure!(
                    response["code"] == "wrong_phase",
                    "the claim was not refused: {response}"
                );
                Ok(())
            }
            SchemeStep::Ban => {
                let (path, body) = (
                    format!("admin/users/{}", self.seller.user.id),
                    json!({ "blocked": "fraud" }),
                );
                call(&shop.client, &shop.users.operator, Method::PUT, &path, body)
                    .await
                    .map(drop)
            }
            SchemeStep::Decline => {
                self.sale.record.ended = true;
                let (path, body) = (format!("orders/{a}/actions"), json!({ "action": "cancel" }));
                call(&shop.client, self.buyer, Method::POST, &path, body)
                    .await
                    .map(drop)
            }
            // A transfer has reached their bank already.
            SchemeStep::Withdraw if shop.services.spec.is_portone() => Ok(()),
            SchemeStep::Withdraw => {
                self.sale.record.withdrawn = true;
                let mut batches = self.stripe()?.books().balance_transfers.into_iter();
                let own = batches.find(|batch| recipient(batch) == self.seller.user.id);
                let account = own.context("no payout was made")?.destination;
                self.perform(Action::Withdraw { account })
            }
            SchemeStep::Dispute(part) => {
                let charge = self.charge()?;
                let (payment_intent, amount) = (charge.payment_intent, part.unwrap_or(charge.amount));
                self.perform(Action::Chargeback { payment_intent, amount })?;
                self.wait_for("/chargeback", "open").await
            }
            SchemeStep::LoseDispute => {
                let intent = self.charge()?.payment_intent;
                self.stripe()?.set_dispute(&intent, DisputeStatus::Lost)?;
                self.wait_for("/chargeback", "lost").await
            }
            SchemeStep::DashboardRefund => self.refund_shipping_in_dashboard(),
            SchemeStep::FailRefund => {
                let refund = self.charge()?.refunds.pop().context("no refund was made")?.id;
                self.perform(Action::FailRefund { refund })
            }
        }
    }

    async fn sell_again(&self) -> Result<()> {
        let mut sale = Sale::between(self.shop, self.number + 1, self.seller, self.buyer);
        sale.record.scheme = "second_sale".into();
        sale.auction().await?;
        let result = complete(&mut sale).await;
        self.shop.recorder.write(&Record::CardSale(sale.record));
        result
    }

    fn refund_shipping_in_dashboard(&mut self) -> Result<()> {
        let (payment_intent, amount) = (self.charge()?.payment_intent, SHIPPING_FEE);
        self.sale.record.refunds.push(amount as i64);
        self.perform(Action::DashboardRefund { payment_intent, amount })
    }

    async fn wait_for(&self, pointer: &str, value: &str) -> Result<()> {
        let has_value = |order: &Value| order.pointer(pointer).and_then(Value::as_str) == Some(value);
        self.sale.wait_until(value, has_value).await.map(drop)
    }

    fn stripe(&self) -> Result<&FakeStripe> {
        self.shop
            .services
            .provider
            .as_stripe()
            .context("this scheme needs Stripe")
    }

    fn charge(&self) -> Result<BookedCharge> {
        let mut charges = self.stripe()?.books().charges.into_iter();
        let own = charges.find(|charge| charge.amount as i64 == self.sale.record.total);
        own.context("the provider has no charge")
    }

    fn perform(&self, action: Action) -> Result<()> {
        self.stripe()?.perform(action)?;
        Ok(())
    }
}
