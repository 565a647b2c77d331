//! Publishes the number of payment jobs that keep failing, on which the alerts for stuck payments rest.

use commerce::Commerce;
use std::{sync::Weak, time::Duration};

const INTERVAL: Duration = Duration::from_secs(5);

/// Runs until the edge is dropped.
#[erased::boxed]
pub async fn run(commerce: Weak<Commerce>) {
    while let Some(failing) = commerce.upgrade().map(|commerce| commerce.failing_jobs()) {
        commerce::metrics::failing_payment_jobs(&failing);
        tokio::time::sleep(INTERVAL).await;
    }
}
