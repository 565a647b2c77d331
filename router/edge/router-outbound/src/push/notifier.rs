//! Implements the push channel of `commerce` with Web Push.

use super::{PushService, send_to_devices};
use auction::Id;
use commerce_core::{inbox::Activity, ports::Notifier};
use commerce_types::error::{Error, Result};
use marketplace::account::AccountOp;
use router_core::util::ids::is_registered;
use std::sync::Arc;

pub struct PushNotifier {
    pub service: Arc<PushService>,
    /// Renders a notice. The wording is in a higher crate, with that of e-mail.
    pub payload: fn(&Activity) -> String,
}

#[erased::boxed]
impl Notifier for PushNotifier {
    async fn notify(&self, user: &Id, activity: &Activity) -> Result<()> {
        if !is_registered(user) {
            return Ok(());
        }
        let account = match self.service.accounts.command(user, AccountOp::Read).await {
            Ok(account) => account,
            Err(problem) if problem.status < 500 => return Ok(()),
            Err(_) => return Err(Error::Unavailable("cannot read the account for a notification".into())),
        };
        send_to_devices(&self.service, &account, (self.payload)(activity).as_bytes()).await;
        Ok(())
    }
}
