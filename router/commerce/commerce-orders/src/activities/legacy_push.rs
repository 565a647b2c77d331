//! The job by which orders reach the push channel below cluster version 8, where the inbox cannot schedule its own.

use auction::{AuctionId, Currency, Id, Money};
use commerce_core::{
    context::{Context, Transaction},
    inbox::{self, Activity, ActivityKind, OrderLink},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
};
use commerce_types::error::Result;
use order_model::{Event, EventKind, Order, Role};
use serde::{Deserialize, Serialize};

/// The format of releases 0.3.0 and 0.4.0.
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
pub(crate) struct NotifyBuyer {
    line: String,
    buyer: Id,
    notification: Payload,
}

pub(crate) fn schedule(tx: &mut Transaction<'_>, order: &Order, event: &Event) -> Result<()> {
    let Some(at) = event.lines.last().filter(|_| !inbox::has_channels(tx.context())) else {
        return Ok(());
    };
    let line = &order.lines[*at];
    let auction = line.auction.clone();
    let has_cards = tx.context().ports.payments.charges().is_some();
    let notification = match event.kind {
        EventKind::Created if line.offer > 1 => Payload::Offered {
            auction,
            amount: line.price.get(),
            currency: order.currency,
        },
        EventKind::PaymentDeclined if has_cards => Payload::PaymentDeclined {
            auction,
            amount: event.amount.get(),
        },
        EventKind::Delivered if event.actor.role == Role::Seller => Payload::DeliveryReported {
            auction,
            offer: line.offer,
            title: line.title.clone(),
        },
        _ => return Ok(()),
    };
    tx.schedule(&NotifyBuyer {
        line: line.key(),
        buyer: line.buyer.clone(),
        notification,
    })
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
