//! The crate's metrics.

use crate::ports::cards::Chargeback;
use metrics::{counter, describe_counter, describe_gauge, gauge};
use std::collections::BTreeMap;

const JOBS: &str = "rushroom_commerce_jobs_total";
const WEBHOOKS: &str = "rushroom_edge_webhook_deliveries_total";
const FAILING_PAYMENT_JOBS: &str = "rushroom_commerce_failing_payment_jobs";
const CHARGEBACKS: &str = "rushroom_commerce_chargebacks_total";
const PROCESSOR_WEBHOOKS: &str = "rushroom_commerce_processor_webhooks_total";

/// The queues whose jobs call the payment provider.
const PAYMENT_QUEUES: [&str; 3] = ["charges", "transfers", "processor"];

/// Registers the descriptions with the installed recorder.
pub fn describe() {
    describe_counter!(
        JOBS,
        "Runs of background jobs for orders, payments, webhooks and erasure, by type and outcome: done, failed (will be retried)"
    );
    describe_counter!(
        WEBHOOKS,
        "Webhook attempts by outcome: delivered, failed (will be retried), dropped"
    );
    describe_gauge!(
        FAILING_PAYMENT_JOBS,
        "Jobs on this node whose last six or more runs failed, by queue: charges, transfers (payouts, refunds, reversals), processor (saved cards, payout accounts)"
    );
    describe_counter!(
        CHARGEBACKS,
        "Chargebacks by the state that they entered: open, won, lost"
    );
    describe_counter!(
        PROCESSOR_WEBHOOKS,
        "Webhooks from the card processor by outcome: accepted, rejected (invalid signature or body), failed (the processor will retry)"
    );
    // Start at zero, so that an alert on a counter's increase catches the first increment.
    for state in ["open", "won", "lost"] {
        counter!(CHARGEBACKS, "state" => state).increment(0);
    }
    for outcome in ["delivered", "failed", "dropped"] {
        counter!(WEBHOOKS, "outcome" => outcome).increment(0);
    }
    for outcome in ["accepted", "rejected", "failed"] {
        counter!(PROCESSOR_WEBHOOKS, "outcome" => outcome).increment(0);
    }
}

pub(crate) fn job(job_type: &'static str, outcome: &'static str) {
    counter!(JOBS, "type" => job_type, "outcome" => outcome).increment(1);
}

/// Counts an attempt to deliver a webhook.
pub fn webhook(outcome: &'static str) {
    counter!(WEBHOOKS, "outcome" => outcome).increment(1);
}

/// Publishes the payment queues of `Commerce::failing_jobs`.
pub fn failing_payment_jobs(by_queue: &BTreeMap<String, usize>) {
    for queue in PAYMENT_QUEUES {
        gauge!(FAILING_PAYMENT_JOBS, "queue" => queue).set(by_queue.get(queue).copied().unwrap_or(0) as f64);
    }
}

/// Counts a chargeback that has entered this state.
pub fn chargeback(state: Chargeback) {
    let state = match state {
        Chargeback::Open => "open",
        Chargeback::Won => "won",
        Chargeback::Lost => "lost",
    };
    counter!(CHARGEBACKS, "state" => state).increment(1);
}

pub(crate) fn processor_webhook(outcome: &'static str) {
    counter!(PROCESSOR_WEBHOOKS, "outcome" => outcome).increment(1);
}
