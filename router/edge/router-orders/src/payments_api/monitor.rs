//! Publishes the number of payment jobs that keep failing and of limits and payouts that wait for staff, for alerts.

use commerce::{Commerce, bank::WaitingTransfer, orders::reviews::index::WaitingReview};
use std::{sync::Weak, time::Duration};

const INTERVAL: Duration = Duration::from_secs(5);

/// Runs until the edge is dropped.
#[erased::boxed]
pub async fn run(commerce: Weak<Commerce>) {
    while let Some(service) = commerce.upgrade() {
        commerce::metrics::failing_payment_jobs(&service.failing_jobs());
        commerce::metrics::waiting_reviews(service.records.led::<WaitingReview>().await.len());
        commerce::metrics::waiting_bank_transfers(service.records.led::<WaitingTransfer>().await.len());
        drop(service);
        tokio::time::sleep(INTERVAL).await;
    }
}
