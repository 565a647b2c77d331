//! A seller's statement about a chargeback, and the job that submits it. `aftersale::evidence` runs that job.

use crate::records::sortable;
use commerce_core::{
    context::Transaction,
    jobs::Job,
    records::{Erasure, Export, RecordKind, Retention},
};
use commerce_types::{
    activity::{Chargeback, DisputeRecord},
    error::Result,
    ids::short_hash,
};
use order_model::{Order, PaymentIndex};
use serde::{Deserialize, Serialize};

/// Named by the key of its [`SubmitEvidence`].
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct SellerStatement {
    /// Empty if the seller has written none.
    pub text: String,
    /// The submission that has read the text. An inquiry that becomes a chargeback has another.
    pub submission_ms: Option<u64>,
}

impl RecordKind for SellerStatement {
    const KIND: &'static str = "chargeback_statement";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("the bank decides");
}

/// Submits the evidence for one dispute.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SubmitEvidence {
    /// The order's id.
    pub order: u64,
    /// The disputed payment.
    pub payment: PaymentIndex,
    /// The provider's id of the dispute.
    pub dispute: String,
}

impl SubmitEvidence {
    /// The job for a dispute of one of an order's payments.
    pub(crate) fn new(order: &Order, payment: PaymentIndex, dispute: &DisputeRecord) -> SubmitEvidence {
        SubmitEvidence {
            order: order.id,
            payment,
            dispute: dispute.id.clone(),
        }
    }

    /// What the order knows about the dispute.
    pub(crate) fn dispute_in<'a>(&self, order: &'a Order) -> Option<&'a DisputeRecord> {
        let disputes = &order.payments.get(self.payment.0)?.facts.disputes;
        disputes.iter().find(|own| own.id == self.dispute)
    }
}

impl Job for SubmitEvidence {
    const TYPE: &'static str = "order.submit_evidence";

    fn queue(&self) -> String {
        "processor".into()
    }

    fn key(&self) -> String {
        format!("{}.{}", sortable(self.order), short_hash(&self.dispute, 8))
    }
}

/// Keeps a job scheduled for each dispute that awaits evidence, and deletes the statement of one that is decided.
pub(super) async fn track(tx: &mut Transaction<'_>, before: Option<&Order>, order: &Order) -> Result<()> {
    for payment in order.payments_where(|_| true) {
        for dispute in &order.payments[payment].facts.disputes {
            let job = SubmitEvidence::new(order, payment, dispute);
            let known = before.and_then(|before| job.dispute_in(before));
            match dispute.submission_ms() {
                same if same == known.and_then(DisputeRecord::submission_ms) => {}
                Some(due_ms) => tx.schedule_at(&job, due_ms.max(tx.now_ms()))?,
                None => tx.unschedule(&job),
            }
            if dispute.status != Chargeback::Open && known.is_some_and(|own| own.status == Chargeback::Open) {
                tx.delete::<SellerStatement>(&job.key()).await?;
            }
        }
    }
    Ok(())
}
