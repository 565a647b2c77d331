//! The jobs that call the tax port. `tax` runs them.

use super::payments::CHARGE_QUEUE;
use commerce_core::jobs::Job;
use order_model::PaymentIndex;
use serde::{Deserialize, Serialize};

/// Gets the quotes that an order's lines wait for.
#[derive(Serialize, Deserialize)]
pub(crate) struct QuoteTax {
    /// The order's id.
    pub order: u64,
}

impl Job for QuoteTax {
    const TYPE: &'static str = "order.quote_tax";

    fn queue(&self) -> String {
        CHARGE_QUEUE.into()
    }

    fn key(&self) -> String {
        self.order.to_string()
    }
}

/// Records a payment at the tax service, and reverses what its buyer has got back.
#[derive(Serialize, Deserialize)]
pub struct FileTax {
    /// The order's id.
    pub order: u64,
    /// The payment.
    pub payment: PaymentIndex,
}

impl FileTax {
    /// The job for one payment.
    #[must_use]
    pub fn new(order: u64, payment: PaymentIndex) -> FileTax {
        FileTax { order, payment }
    }
}

impl Job for FileTax {
    const TYPE: &'static str = "order.file_tax";

    fn queue(&self) -> String {
        "tax".into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.order, self.payment.0)
    }
}
