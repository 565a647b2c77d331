//! The Web Push channel (RFC 8030), and the source of the transient notices about auctions.
//!
//! ```text
//!   changed accounts --> `audiences` --> `tracker` --> queue --> `inbox::deliver` --> `notifier` --> `sender`
//! ```
//!
//! The leader of an account's shard notifies that user, so responsibility fails over with leadership. Changes are
//! collected for `push_poll_ms`, so a burst of bids is one notification. Delivery is best effort: nothing waits for it. A
//! new leader does not know what its predecessor has sent, so it reports the last `RECENT_MS` again.

mod audiences;
mod backlog;
pub mod handlers;
pub mod notifier;
mod sender;
mod stalled_shards;
mod tracker;

pub use sender::PushSender;

use auction::{AuctionView, Id};
use commerce_core::{
    context::Context,
    inbox::{self, Activity, ActivityKind},
};
use futures_util::{StreamExt, future::join_all};
use marketplace::account::{Account, AccountOp, PushSubscription};
use router_auth::signer::Signer;
use router_core::{metrics, routing::ShardRouter, util::time::wall_ms};
use router_users::account_store::AccountStore;
use sender::SendOutcome;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{sync::mpsc, time};
use tokio_stream::wrappers::ReceiverStream;

/// Notifications beyond this are dropped.
const QUEUE_CAPACITY: usize = 4_096;
const MAX_CONCURRENT_SENDS: usize = 16;
const MAX_ATTEMPTS: u32 = 4;

/// Sends notifications. Also the state of the subscription endpoints.
pub struct PushService {
    pub routes: Arc<ShardRouter>,
    pub signer: Arc<Signer>,
    pub accounts: Arc<AccountStore>,
    pub sender: PushSender,
}

/// Sends the notices about auctions until the edge is dropped.
#[erased::boxed]
pub async fn run(state: Weak<PushService>, commerce: Weak<Context>, interval: Duration) {
    let (queue, receiver) = mpsc::channel(QUEUE_CAPACITY);
    erased::spawn(async move {
        let deliver = |(user, notice): (Id, Activity)| deliver(&commerce, user, notice);
        ReceiverStream::new(receiver)
            .for_each_concurrent(MAX_CONCURRENT_SENDS, deliver)
            .await;
    });
    let notify = |account: &Account, view: &AuctionView, kind: ActivityKind| {
        let notice = Activity::new(kind, view.id.as_str(), wall_ms()).in_auction(view, view.price);
        if queue.try_send((account.id.clone(), notice)).is_err() {
            metrics::push("full");
        }
    };
    tracker::run(state, interval, &notify).await;
}

async fn deliver(commerce: &Weak<Context>, user: Id, notice: Activity) {
    let Some(cx) = commerce.upgrade() else { return };
    if inbox::deliver(&cx, &user, notice).await.is_err() {
        metrics::push("lost");
    }
}

async fn send_to_devices(state: &PushService, account: &Account, text: &[u8]) {
    let mut sends = Vec::new();
    for (id, session) in &account.sessions {
        if let Some(to) = &session.push {
            sends.push(send_to_device(state, &account.id, id, to, text));
        }
    }
    join_all(sends).await;
}

/// Sends a notification, with retries. Removes a subscription that the service reports as gone.
async fn send_to_device(state: &PushService, account: &Id, session: &Id, to: &PushSubscription, text: &[u8]) {
    for attempt in 0..MAX_ATTEMPTS {
        if attempt > 0 {
            time::sleep(Duration::from_secs(1 << (attempt - 1))).await;
        }
        match state.sender.send(to, text).await {
            SendOutcome::Accepted => return metrics::push("sent"),
            SendOutcome::Gone => {
                metrics::push("gone");
                let session = session.clone();
                // This fails if the session has ended, which removed the subscription anyway.
                let _ = state
                    .accounts
                    .command(account, AccountOp::SetPush { session, to: None })
                    .await;
                return;
            }
            SendOutcome::Refused => return metrics::push("refused"),
            SendOutcome::Withheld => return,
            SendOutcome::Retry => {}
        }
    }
    metrics::push("lost");
}
