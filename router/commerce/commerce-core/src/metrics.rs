//! The crate's metrics.

use commerce_types::cards::Chargeback;
use metrics::{counter, gauge};
use std::collections::BTreeMap;

metric_table::declare! {
    pub const TABLE;

    JOBS: Counter = "rushroom_commerce_jobs_total",
        "Runs of background jobs for orders, payments, webhooks and erasure, by type and outcome: done, failed (will be retried)";
    WEBHOOKS: Counter = "rushroom_edge_webhook_deliveries_total",
        "Webhook attempts by outcome: delivered, failed (will be retried), dropped";
    MAIL: Counter = "rushroom_commerce_emails_total",
        "Attempts to send an e-mail by outcome: sent, refused (no such mailbox), rejected (another permanent refusal), deferred, unanswered, failed (the connection, the login or the sender)";
    FAILING_PAYMENT_JOBS: Gauge = "rushroom_commerce_failing_payment_jobs",
        "Jobs on this node whose last six or more runs failed, by queue: charges (with their tax quotes), tax (filings), transfers (payouts, refunds, reversals), processor (saved cards, payout accounts)";
    WAITING_REVIEWS: Gauge = "rushroom_commerce_waiting_reviews",
        "Balances that wait for the staff, or soon will wait for a limit. One node reports them all, and the others 0";
    WAITING_BANK_TRANSFERS: Gauge = "rushroom_commerce_waiting_bank_transfers",
        "Sellers' balances that wait for staff to export a bank file, in the shards that this node leads";
    UNBALANCED: Counter = "rushroom_commerce_unbalanced_commits_total",
        "Changes of an order that were refused because they would not conserve money";
    CHARGEBACKS: Counter = "rushroom_commerce_chargebacks_total",
        "Chargebacks by the state that they entered: open, won, lost";
    PROCESSOR_WEBHOOKS: Counter = "rushroom_commerce_processor_webhooks_total",
        "Webhooks from the card processor by outcome: accepted, rejected (invalid signature or body), failed (the processor will retry)";
}

/// The queues whose jobs call the payment provider.
pub(crate) const PAYMENT_QUEUES: [&str; 4] = ["charges", "tax", "transfers", "processor"];

/// Exports series at zero, so that an alert on a counter's increase catches the first increment.
pub fn initialize() {
    counter!(UNBALANCED).increment(0);
    for outcome in ["sent", "refused", "rejected", "deferred", "unanswered", "failed"] {
        counter!(MAIL, "outcome" => outcome).increment(0);
    }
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

pub(crate) fn unbalanced_commit() {
    counter!(UNBALANCED).increment(1);
}

/// Counts an attempt to send an e-mail.
pub fn mail(outcome: &'static str) {
    counter!(MAIL, "outcome" => outcome).increment(1);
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

/// Publishes the number of exposures that wait for a review.
pub fn waiting_reviews(count: usize) {
    gauge!(WAITING_REVIEWS).set(count as f64);
}

/// Publishes the number of balances that wait for a bank file.
pub fn waiting_bank_transfers(count: usize) {
    gauge!(WAITING_BANK_TRANSFERS).set(count as f64);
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

/// Counts a webhook from the card processor.
pub fn processor_webhook(outcome: &'static str) {
    counter!(PROCESSOR_WEBHOOKS, "outcome" => outcome).increment(1);
}
