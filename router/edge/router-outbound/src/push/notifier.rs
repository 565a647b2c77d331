//! Delivers the notifications of `commerce` by Web Push.

use super::{NotificationKind, PushService, deliver, for_each_session, notifications};
use async_trait::async_trait;
use auction::Id;
use commerce_core::ports::{Notification, Notifier};
use futures_util::future::join_all;
use marketplace::account::AccountOp;
use router_core::{ports::Freshness, routing::RouteError, util::ids::is_registered};
use std::sync::Arc;

pub struct PushNotifier(pub Arc<PushService>);

#[async_trait]
impl Notifier for PushNotifier {
    async fn notify(&self, user: &Id, notification: &Notification) -> commerce_types::error::Result<()> {
        if !is_registered(user) {
            return Ok(());
        }
        let unavailable = |what: &str| {
            commerce_types::error::Error::Unavailable(format!("cannot read the {what} for a notification"))
        };
        let account = match self.0.accounts.command(user, AccountOp::Read).await {
            Ok(account) => account,
            Err(problem) if problem.status < 500 => return Ok(()),
            Err(_) => return Err(unavailable("account")),
        };
        let service = Arc::downgrade(&self.0);
        let send = |text: serde_json::Value| {
            let messages = for_each_session(&account, &text.to_string().into_bytes().into());
            join_all(messages.into_iter().map(|message| deliver(&service, message)))
        };
        let (kind, auction, amount) = match notification {
            Notification::Offered { auction, amount, .. } => (NotificationKind::Offered, auction, amount),
            Notification::PaymentDeclined { auction, amount } => (NotificationKind::Declined, auction, amount),
            Notification::Live { show, title, seller } => {
                send(serde_json::json!({"kind": "live", "show": show, "title": title, "seller": seller})).await;
                return Ok(());
            }
            Notification::Reminder { show, auction, title } => {
                send(serde_json::json!({"kind": "reminder", "show": show, "auction": auction, "title": title})).await;
                return Ok(());
            }
            Notification::Message { auction, offer, title }
            | Notification::DeliveryReported { auction, offer, title } => {
                let is_message = matches!(notification, Notification::Message { .. });
                let kind = if is_message { "message" } else { "delivered" };
                send(serde_json::json!({"kind": kind, "auction": auction, "offer": offer, "title": title})).await;
                return Ok(());
            }
        };
        let view = match self.0.routes.read(auction, Freshness::AtLeast(0)).await {
            Ok(view) => view,
            Err(RouteError::NotFound | RouteError::Lost) => return Ok(()),
            Err(_) => return Err(unavailable("auction")),
        };
        let messages = notifications(&account, &view, kind, *amount);
        join_all(messages.into_iter().map(|message| deliver(&service, message))).await;
        Ok(())
    }
}
