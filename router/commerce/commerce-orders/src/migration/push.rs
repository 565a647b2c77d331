//! The jobs by which releases 0.3.0 and 0.4.0 sent push messages. None is scheduled, but stored ones still run.

use crate::{aftersale::unread::unread_thread, guests::same_person, records::LotLink, related::unread::job_key};
use auction::{AuctionId, Currency, Id, Money};
use commerce_core::{
    context::Context,
    inbox::{self, Activity, ActivityKind, OrderLink},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::Role;
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.job::<NotifyBuyer>().job::<NotifyParticipant>();
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Payload {
    Offered {
        auction: AuctionId,
        amount: Money,
        currency: Currency,
    },
    PaymentDeclined {
        auction: AuctionId,
        amount: Money,
    },
    DeliveryReported {
        auction: AuctionId,
        offer: u32,
        title: String,
    },
}

#[derive(Serialize, Deserialize)]
struct NotifyBuyer {
    line: String,
    buyer: Id,
    notification: Payload,
}

impl NotifyBuyer {
    async fn activity(&self, cx: &Context, seller: &Id) -> Result<Option<Activity>> {
        let (kind, auction, amount) = match &self.notification {
            Payload::Offered { auction, amount, .. } => (ActivityKind::Offered, auction, *amount),
            Payload::PaymentDeclined { auction, amount } => (ActivityKind::PaymentDeclined, auction, *amount),
            Payload::DeliveryReported { auction, offer, title } => {
                let mut activity = Activity::new(ActivityKind::Delivered, "", cx.now_ms()).titled(title);
                // A push message names an order by its lot and offer, and not by its id.
                activity.order = Some(OrderLink {
                    seller: seller.clone(),
                    id: 0,
                    auction: auction.clone(),
                    offer: *offer,
                    more_lots: 0,
                });
                return Ok(Some(activity));
            }
        };
        let view = cx.ports.cluster.auction(auction, Consistency::Leader).await?;
        Ok(view.map(|view| Activity::new(kind, "", cx.now_ms()).in_auction(&view, amount)))
    }
}

impl Job for NotifyBuyer {
    const TYPE: &'static str = "order.notify";

    fn queue(&self) -> String {
        "notifications".into()
    }

    fn key(&self) -> String {
        self.line.clone()
    }
}

#[erased::boxed]
impl RunJob for NotifyBuyer {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        if let Some(activity) = self.activity(cx, attempt.partition).await? {
            inbox::push::send(cx, &self.buyer, &activity).await?;
        }
        Ok(JobOutcome::Done)
    }
}

#[derive(Serialize, Deserialize)]
struct NotifyParticipant {
    order: u64,
    role: Role,
}

impl Job for NotifyParticipant {
    const TYPE: &'static str = "thread.notify";

    fn queue(&self) -> String {
        "notifications".into()
    }

    fn key(&self) -> String {
        job_key(self.order, self.role)
    }
}

#[erased::boxed]
impl RunJob for NotifyParticipant {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        if let Some(thread) = unread_thread(cx, attempt.partition, self.order, self.role).await?
            && let Some(recipient) = thread.participant(self.role)
        {
            let LotLink { auction, offer, title } = thread.lot.clone();
            let mut activity = Activity::new(ActivityKind::Message, "", cx.now_ms()).titled(&title);
            activity.order = Some(OrderLink {
                seller: attempt.partition.clone(),
                id: self.order,
                auction,
                offer,
                more_lots: 0,
            });
            // Only an account has devices, and it may have claimed the guest who is the participant.
            for id in same_person(cx, &recipient.id).await? {
                inbox::push::send(cx, &id, &activity).await?;
            }
        }
        Ok(JobOutcome::Done)
    }
}
