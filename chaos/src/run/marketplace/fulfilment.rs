//! Takes the lots that one buyer has won in a show from checkout to delivery, as one parcel.
//!
//! The clients also test the guarantees of C20. They hang up on a request before they repeat it, and send it once more
//! after the next step. The buyer watches the parcel throughout. If it has a single lot, the buyer cancels while the
//! seller confirms the payment.
//!
//! With a card processor, a parcel ends at its checkout. The card workload makes the payments.

use super::orders::{OrderClient, OrderRequest};
use crate::run::Recorder;
use anyhow::Result;
use client::SeededRng;
use harness::clock;
use judge::history::{ORDER_STATUSES, OrderAction, OrderState, ParcelState, Record};
use reqwest::Method;
use serde_json::json;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// The steps after which an order awaits its payment, and after which it is paid, as indexes of `ORDER_STATUSES`.
const CHECKED_OUT: usize = 1;
const PAID: usize = 3;
/// The time between two steps. All steps take about as long as a show, so some order is nearly always in progress.
const THINK_MS: (u64, u64) = (1_000, 4_000);
const WATCH_INTERVAL: Duration = Duration::from_millis(100);

/// One parcel and its parties.
pub(super) struct Fulfilment<'a> {
    pub(super) client: &'a OrderClient,
    pub(super) recorder: &'a Recorder,
    /// The parties' tokens.
    pub(super) buyer: &'a str,
    pub(super) seller: &'a str,
    pub(super) pays_directly: bool,
    pub(super) lots: Vec<String>,
}

/// How a parcel ended.
#[derive(Default)]
pub(super) struct FinishedParcel {
    pub(super) lots: Vec<String>,
    /// The acknowledged steps.
    pub(super) steps: usize,
    pub(super) canceled: bool,
    /// The acknowledged actions whose webhooks are guaranteed.
    pub(super) actions: Vec<OrderAction>,
}

impl FinishedParcel {
    /// Reads and records the order of each lot.
    pub(super) async fn record(&self, client: &OrderClient, token: &str, recorder: &Recorder) -> Result<()> {
        for a in &self.lots {
            let (state, canceled) = (client.read(token, a, self.steps).await?, self.canceled);
            recorder.write(&Record::OrderState(OrderState { canceled, ..state }));
        }
        Ok(())
    }
}

/// A request, and the event that it causes.
struct Step<'a> {
    event: &'static str,
    request: OrderRequest<'a>,
}

impl<'a> Fulfilment<'a> {
    /// After `stop`, the remaining steps follow each other without a pause.
    pub(super) async fn run(self, rng: SeededRng, stop: &CancellationToken) -> Result<FinishedParcel> {
        tokio::select! {
            finished = self.take_steps(rng, stop) => finished,
            Err(error) = self.watch() => Err(error),
        }
    }

    async fn take_steps(&self, mut rng: SeededRng, stop: &CancellationToken) -> Result<FinishedParcel> {
        let mut parcel = FinishedParcel {
            lots: self.lots.clone(),
            ..FinishedParcel::default()
        };
        let (mut previous, mut latency): (Option<Step<'_>>, _) = (None, Duration::from_millis(10));
        let last_step = if self.pays_directly {
            ORDER_STATUSES.len() - 1
        } else {
            CHECKED_OUT
        };
        while parcel.steps < last_step && !parcel.canceled {
            let think = Duration::from_millis(rng.between(THINK_MS.0, THINK_MS.1));
            stop.run_until_cancelled(tokio::time::sleep(think)).await;
            let (step, node) = (self.step(parcel.steps), rng.below(1 << 16) as usize);
            if parcel.steps == CHECKED_OUT && self.lots.len() == 1 {
                self.race(&mut parcel, node).await?;
            } else {
                // The previous step's latency spreads the disconnects over the lifetime of a request.
                let delay = Duration::from_micros(rng.below(latency.as_micros() as u64 + 1));
                let first_sent = clock::now();
                let hung_up = self.client.hang_up(&step.request, node, delay).await;
                let began = Instant::now();
                let action = self.send(&step, node + 1, hung_up, false).await?;
                latency = began.elapsed();
                for a in self.lots.iter().filter(|_| action.ok) {
                    self.recorder.acknowledge(first_sent, format!("{} {a}", step.event));
                }
                parcel.actions.extend(action.ok.then_some(action));
                parcel.steps += 1;
                if let Some(late) = previous.replace(step) {
                    self.send(&late, node + 2, false, false).await?;
                }
            }
            parcel.record(self.client, self.buyer, self.recorder).await?;
        }
        Ok(parcel)
    }

    /// The buyer cancels at one node while the seller confirms the payment at another.
    async fn race(&self, parcel: &mut FinishedParcel, node: usize) -> Result<()> {
        let cancel = self.action("canceled", self.buyer, json!({ "action": "cancel" }));
        let confirm = self.step(PAID - 1);
        let (cancel, confirm) = tokio::try_join!(
            self.send(&cancel, node, false, true),
            self.send(&confirm, node + 1, false, true)
        )?;
        // If neither succeeded, C20 reports it.
        parcel.canceled = !confirm.ok;
        if confirm.ok {
            parcel.steps = PAID;
        }
        parcel
            .actions
            .extend([cancel, confirm].into_iter().filter(|action| action.ok));
        Ok(())
    }

    async fn send(&self, step: &Step<'_>, node: usize, hung_up: bool, raced: bool) -> Result<OrderAction> {
        let (status, body) = self.client.send(&step.request, node).await?;
        let action = OrderAction {
            lots: self.lots.clone(),
            event: step.event.into(),
            ok: status.is_success(),
            code: body["code"].as_str().map(String::from),
            hung_up,
            raced,
        };
        self.recorder.write(&Record::OrderAction(action.clone()));
        Ok(action)
    }

    /// The step that follows `done` others.
    fn step(&self, done: usize) -> Step<'a> {
        match done {
            0 => {
                let address = json!({
                    "name": "Kim Minji", "phone": "010-1234-5678", "country": "KR", "postal_code": "04524",
                    "line1": "110 Sejong-daero, Jung-gu, Seoul",
                });
                let body = json!({ "address": address, "lots": self.lots });
                let mut step = self.action("checked_out", self.buyer, body);
                (step.request.method, step.request.path) = (Method::PUT, format!("orders/{}/checkout", self.lots[0]));
                step
            }
            1 => self.action("payment_reported", self.buyer, json!({ "action": "report_payment" })),
            2 => self.action("paid", self.seller, json!({ "action": "confirm_payment" })),
            3 => {
                let body = json!({ "action": "ship", "carrier": "CJ", "tracking_number": "1234567890" });
                self.action("shipped", self.seller, body)
            }
            _ => self.action("delivered", self.buyer, json!({ "action": "confirm_delivery" })),
        }
    }

    fn action(&self, event: &'static str, token: &'a str, body: serde_json::Value) -> Step<'a> {
        let request = OrderRequest {
            method: Method::POST,
            path: format!("orders/{}/actions", self.lots[0]),
            token,
            body: Some(body),
            key: Some(format!("{}-{event}", self.lots[0])),
        };
        Step { event, request }
    }

    /// Reads the parcel through each of its lots and at each node in turn, and records every change.
    async fn watch(&self) -> Result<()> {
        let mut last = Vec::new();
        for (turn, a) in self.lots.iter().cycle().enumerate() {
            tokio::time::sleep(WATCH_INTERVAL).await;
            if self.lots.len() == 1 {
                continue;
            }
            let request = OrderRequest::get(format!("orders/{a}"), self.buyer);
            let page = self.client.call(&request, turn + turn / self.lots.len()).await?;
            let lots = page["parcel_lots"].as_array().into_iter().flatten();
            let statuses: Vec<String> = lots
                .map(|lot| lot["state"].as_str().unwrap_or_default().into())
                .collect();
            if statuses != last {
                last.clone_from(&statuses);
                let lots = self.lots.clone();
                self.recorder
                    .write(&Record::ParcelState(ParcelState { lots, statuses }));
            }
        }
        Ok(())
    }
}
