//! The response to a chargeback. A bank accepts one submission, so it waits for the seller's statement and for further
//! tracking until shortly before the deadline. The provider's record says whether it has been made, so neither a lost
//! response nor a restore repeats it.

use super::{evidence_text, messages::read_page, thread::Message};
use crate::{
    access::{Caller, OrderRef, OrderView},
    actions,
    jobs::payments::HOUR_MS,
    provider,
    related::evidence::{SellerStatement, SubmitEvidence},
    store,
};
use auction::Id;
use commerce_core::{
    context::{Conditional, Context, Operation, Transaction},
    jobs::{Job as _, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    registry::Registry,
};
use commerce_types::{
    activity::DisputeRecord,
    charges::DisputeEvidence,
    error::{Error, Result},
    etag::{Etag, Precondition},
    payments::PaymentError,
};
use order_model::{LineState, Order, PaymentIndex, Role};
use serde::{Deserialize, Serialize};

/// The newest messages that are read for the evidence.
const MAX_MESSAGES: u32 = 100;
/// How long before its deadline a dispute without a defence is checked again.
const LAST_CHECK_LEAD_MS: u64 = 6 * HOUR_MS;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<SellerStatement>().job::<SubmitEvidence>();
    registry.operation::<WriteStatement>().operation::<BeginSubmission>();
}

/// An inquiry or a chargeback, with the seller's statement.
pub struct ChargebackCase {
    /// What the provider has reported.
    pub dispute: DisputeRecord,
    /// Empty if there is none.
    pub statement: String,
}

impl ChargebackCase {
    /// The tag of the statement.
    #[must_use]
    pub fn etag(&self) -> Etag {
        Etag::of(&self.statement)
    }
}

fn disputes_of(view: &OrderView) -> Vec<(SubmitEvidence, &DisputeRecord)> {
    let mut disputes = Vec::new();
    for part in &view.order.lines[view.line].funding {
        for dispute in &view.order.payments[part.payment].facts.disputes {
            disputes.push((SubmitEvidence::new(&view.order, part.payment, dispute), dispute));
        }
    }
    disputes
}

/// Lists the disputes of a lot's payments, for its seller or an operator.
#[erased::boxed]
pub async fn list(cx: &Context, view: &OrderView) -> Result<Vec<ChargebackCase>> {
    if view.actor.role == Role::Buyer {
        return Err(Error::Forbidden(
            "only the seller and operators see the response to a chargeback".into(),
        ));
    }
    let mut cases = Vec::new();
    for (job, dispute) in disputes_of(view) {
        let stored = cx
            .records
            .get::<SellerStatement>(&view.order.seller, &job.key())
            .await?;
        cases.push(ChargebackCase {
            dispute: dispute.clone(),
            statement: stored.map(|own| own.value.text).unwrap_or_default(),
        });
    }
    Ok(cases)
}

/// Replaces the seller's statement about a dispute. The caller has validated its text.
#[erased::boxed]
pub async fn write_statement(
    cx: &Context,
    target: &OrderRef,
    caller: &Caller,
    dispute: &str,
    text: String,
    precondition: &Precondition,
) -> Result<()> {
    let view = actions::read(cx, target, caller).await?;
    if view.actor.role != Role::Seller {
        return Err(Error::Forbidden("only the seller writes this statement".into()));
    }
    let found = disputes_of(&view).into_iter().find(|(_, own)| own.id == dispute);
    let (job, _) = found.ok_or_else(|| Error::invalid("chargeback", "the order has no chargeback with this id"))?;
    let seller = view.order.seller.clone();
    cx.call_if(&WriteStatement { seller, job, text }, precondition).await
}

#[derive(Serialize, Deserialize)]
struct WriteStatement {
    seller: Id,
    job: SubmitEvidence,
    text: String,
}

#[erased::boxed]
impl Operation for WriteStatement {
    const NAME: &'static str = "evidence.write_statement";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let order = store::load(tx, self.job.order).await?;
        let submission_ms = self.job.dispute_in(&order).and_then(DisputeRecord::submission_ms);
        let mut statement = tx.get::<SellerStatement>(&self.job.key()).await?.unwrap_or_default();
        if statement.text == self.text {
            return Ok(());
        } else if submission_ms.is_none() || submission_ms == statement.submission_ms {
            return Err(Error::WrongState("this chargeback accepts no further evidence".into()));
        }
        statement.text.clone_from(&self.text);
        tx.put(&self.job.key(), &statement).await
    }
}

#[erased::boxed]
impl Conditional for WriteStatement {
    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        let statement = tx.get::<SellerStatement>(&self.job.key()).await?;
        Ok(Etag::of(&statement.unwrap_or_default().text))
    }
}

/// Reads the texts and closes the statement, so that none is accepted and then left out. `None` if no evidence is due.
#[derive(Serialize, Deserialize)]
struct BeginSubmission {
    seller: Id,
    job: SubmitEvidence,
}

#[derive(Serialize, Deserialize)]
struct PartyTexts {
    statement: String,
    messages: Vec<Message>,
}

#[erased::boxed]
impl Operation for BeginSubmission {
    const NAME: &'static str = "evidence.begin_submission";
    type Output = Option<PartyTexts>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<PartyTexts>> {
        let order = store::load(tx, self.job.order).await?;
        let mut statement = tx.get::<SellerStatement>(&self.job.key()).await?.unwrap_or_default();
        statement.submission_ms = self.job.dispute_in(&order).and_then(DisputeRecord::submission_ms);
        if statement.submission_ms.is_none() {
            return Ok(None);
        }
        let messages = read_page(tx, order.id, u32::MAX, MAX_MESSAGES).await?;
        tx.put(&self.job.key(), &statement).await?;
        Ok(Some(PartyTexts {
            statement: statement.text,
            messages,
        }))
    }
}

/// Whether the buyer has got anything for a payment: a lot whose sale stands, or a refund. Otherwise they are right, and
/// contesting would only delay their money and risk a further fee.
fn has_defence(order: &Order, payment: PaymentIndex) -> bool {
    order.flows_of_payment(payment).iter().any(|flow| {
        let state = order.lines[flow.line].undisputed_state();
        matches!(state, LineState::Shipped | LineState::Delivered) || !flow.returned().is_zero()
    })
}

async fn gather(cx: &Context, order: &Order, job: &SubmitEvidence, texts: PartyTexts) -> Result<DisputeEvidence> {
    let lines = order.lines_where(|line| line.funding.iter().any(|part| part.payment == job.payment));
    let mut bids = Vec::new();
    for at in &lines {
        let line = &order.lines[*at];
        let auction = cx.ports.cluster.auction(&line.auction, Consistency::Leader).await?;
        bids.extend(auction.map(|view| evidence_text::bids(line, view.bids, &cx.options.public_url)));
    }
    Ok(DisputeEvidence {
        bid_log: evidence_text::join(&bids, "\n"),
        messages: evidence_text::thread(&texts.messages),
        seller_statement: texts.statement,
        ..evidence_text::sale(order, &lines)
    })
}

#[erased::boxed]
impl RunJob for SubmitEvidence {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let mut order = provider::load(cx, attempt.partition, self.order).await?;
        provider::sync(cx, &mut order, self.payment).await?;
        let times = self
            .dispute_in(&order)
            .and_then(|own| own.submission_ms().zip(own.evidence_due_ms));
        let Some((submission_ms, deadline_ms)) = times else {
            return Ok(JobOutcome::Done);
        };
        if cx.now_ms() < submission_ms {
            return Ok(JobOutcome::RunAt(submission_ms));
        }
        if !has_defence(&order, self.payment) {
            // The lot may still ship during an inquiry.
            let last_check_ms = deadline_ms.saturating_sub(LAST_CHECK_LEAD_MS);
            return Ok(if cx.now_ms() < last_check_ms {
                JobOutcome::RunAt(last_check_ms)
            } else {
                JobOutcome::Done
            });
        }
        let begin = BeginSubmission {
            seller: order.seller.clone(),
            job: self.clone(),
        };
        let Some(texts) = cx.call(&begin).await? else {
            return Ok(JobOutcome::Done);
        };
        if cx.now_ms() > deadline_ms {
            tracing::error!(
                dispute = self.dispute,
                "a chargeback's deadline has passed without evidence"
            );
            return Ok(JobOutcome::Done);
        }
        let evidence = gather(cx, &order, self, texts).await?;
        match provider::with_timeout(cx, provider::processor(cx)?.submit_evidence(&self.dispute, &evidence)).await {
            Err(PaymentError::Refused(reason)) => {
                let why = format!(
                    "the evidence for {} was refused ({reason}); submit it in the provider's dashboard",
                    self.dispute
                );
                return Ok(JobOutcome::Blocked(cx.now_ms() + HOUR_MS, why));
            }
            result => result?,
        }
        provider::sync(cx, &mut order, self.payment).await?;
        Ok(JobOutcome::Done)
    }
}
