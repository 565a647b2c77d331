//! Unreliable outside services: a payment provider with its own books, two webhook endpoints, and Web Push.

use crate::{mutants::Mutant, node::Node, world::sleep_ms};
use auction::{Id, Money};
use commerce::{
    inbox::{Activity, ActivityKind},
    ports::{
        Charges, DeliveryResult, Endpoint, Notifier, Payments, Payouts, ProviderBooks, SavedMethods, WebhookSender,
        payments::{AuthorizeRequest, PaymentError, TransferRequest},
    },
};
use std::collections::BTreeMap;

pub(crate) const ENDPOINTS: [&str; 2] = ["shop", "warehouse"];
/// Longer than the timeout of a provider call.
const HANG_MS: u64 = 12_000;

/// What the provider has done with one authorization.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Hold {
    pub(crate) authorized: Money,
    pub(crate) paid_out: Money,
    pub(crate) commission: Money,
    pub(crate) refunded: Money,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct HoldBooks {
    pub(crate) holds: BTreeMap<String, Hold>,
    /// The arguments that each idempotency key came with.
    keys: BTreeMap<String, String>,
    /// The keys that came again with other arguments.
    pub(crate) reused_keys: Vec<String>,
}

pub(crate) fn hold_id(key: &str) -> String {
    format!("hold-{key}")
}

impl HoldBooks {
    pub(crate) fn is_new(&mut self, key: &str, arguments: String) -> bool {
        let earlier = self.keys.insert(key.into(), arguments.clone());
        if earlier.as_ref().is_some_and(|earlier| *earlier != arguments) {
            self.reused_keys.push(key.into());
        }
        earlier.is_none()
    }
}

/// A webhook that an endpoint has accepted.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Delivery {
    pub(crate) endpoint: String,
    pub(crate) id: String,
    pub(crate) body: String,
}

impl Node {
    /// Calls a service. `None` if the call failed, before or after it took effect.
    pub(crate) async fn call_service<T>(&self, serve: impl FnOnce() -> T) -> Option<T> {
        self.crash_point().await;
        if self.world.fault("service error", 8) {
            return None;
        }
        let response = serve();
        if self.world.fault("service hang", 30) {
            sleep_ms(HANG_MS).await;
            return None;
        }
        self.crash_point().await;
        (!self.world.fault("lost service response", 8)).then_some(response)
    }

    /// Makes a transfer once per key, at the provider that is no card processor.
    async fn transfer(&self, request: &TransferRequest<'_>, book: impl FnOnce(&mut Hold)) -> ProviderResult<String> {
        let forgets_keys = self.world.config.mutant == Some(Mutant::ProviderIgnoresKeys);
        let transfer = || {
            let books = &mut self.world.state().provider;
            if books.is_new(request.key, format!("{request:?}")) || forgets_keys {
                book(books.holds.entry(request.hold.into()).or_default());
            }
            String::new()
        };
        self.call_service(transfer).await.ok_or(PaymentError::Unavailable)
    }

    /// A card processor compares only the amount of a refund or a reversal that it finds under its key.
    fn note_key(&self, request: &TransferRequest<'_>) {
        let arguments = format!(
            "{} {} {}",
            request.hold,
            request.line,
            request.amount - request.commission
        );
        self.world.state().provider.is_new(request.key, arguments);
    }
}

type ProviderResult<T = ()> = Result<T, PaymentError>;

#[erased::boxed]
impl Payments for Node {
    fn name(&self) -> &'static str {
        "stripe"
    }

    fn is_direct(&self) -> bool {
        !self.world.config.has_provider
    }

    fn charges(&self) -> Option<&dyn Charges> {
        self.world.config.has_cards.then_some(self)
    }

    fn saved_methods(&self) -> Option<&dyn SavedMethods> {
        let config = &self.world.config;
        (config.has_cards && config.profile.saves_cards()).then_some(self)
    }

    fn payouts(&self) -> Option<&dyn Payouts> {
        self.world.config.has_cards.then_some(self)
    }

    fn tax(&self) -> Option<&dyn commerce_types::tax::Tax> {
        self.world.config.has_cards.then_some(self)
    }

    fn books(&self) -> Option<&dyn ProviderBooks> {
        let config = &self.world.config;
        (config.has_cards && config.profile.has_books()).then_some(self)
    }

    async fn authorize(&self, request: &AuthorizeRequest<'_>) -> ProviderResult<String> {
        let authorize = || {
            let books = &mut self.world.state().provider;
            let is_new = books.is_new(request.key, format!("{request:?}"));
            if request.method == "declined" {
                return Err(PaymentError::Declined);
            }
            if is_new {
                books.holds.entry(hold_id(request.key)).or_default().authorized = request.amount;
            }
            Ok(hold_id(request.key))
        };
        self.call_service(authorize).await.ok_or(PaymentError::Unavailable)?
    }

    async fn pay_out(&self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        if self.world.config.has_cards {
            return self.call_processor(|processor| processor.pay_out(request)).await?;
        }
        assert_eq!(request.destination, "");
        let book = |hold: &mut Hold| {
            hold.paid_out += request.amount;
            hold.commission += request.commission;
        };
        self.transfer(request, book).await
    }

    async fn reverse_payout(&self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        if self.world.config.has_cards {
            self.note_key(request);
            let has_reserves = self.world.state().processor.has_connected_reserves;
            let seen = match has_reserves {
                true => Some(
                    self.call_processor(|processor| processor.account_of(request.hold).clone())
                        .await?,
                ),
                false => None,
            };
            return self
                .call_processor(|processor| processor.reverse(request, seen))
                .await?;
        } else if self.world.config.mutant == Some(Mutant::ReversalDropped) {
            return Ok(String::new());
        }
        // Only a mutant can take back more than was paid out.
        let book = |hold: &mut Hold| {
            hold.paid_out = hold.paid_out.wrapping_sub(request.amount);
            hold.commission = hold.commission.wrapping_sub(request.commission);
        };
        self.transfer(request, book).await
    }

    async fn refund(&self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        if self.world.config.has_cards {
            self.note_key(request);
            return self.call_processor(|processor| processor.refund(request)).await?;
        }
        self.transfer(request, |hold| hold.refunded += request.amount).await
    }

    async fn capture(&self, _: &str) -> ProviderResult {
        unreachable!("only the router captures the holds of cluster version 5")
    }

    async fn release(&self, _: &str) -> ProviderResult {
        unreachable!("only the router releases the holds of cluster version 5")
    }

    async fn void(&self, key: &str) -> ProviderResult {
        let void = || _ = self.world.state().provider.holds.remove(&hold_id(key));
        self.call_service(void).await.ok_or(PaymentError::Unavailable)
    }
}

#[erased::boxed]
impl WebhookSender for Node {
    fn endpoints(&self) -> Vec<Endpoint> {
        let endpoint = |id: &str| Endpoint {
            id: id.into(),
            revision: String::new(),
        };
        ENDPOINTS.map(endpoint).into()
    }

    async fn send(&self, endpoint: &str, id: &str, body: &str) -> DeliveryResult {
        let (endpoint, id, body) = (endpoint.into(), id.into(), body.into());
        let accept = || self.world.state().deliveries.push(Delivery { endpoint, id, body });
        if self.call_service(accept).await.is_some() || self.world.config.mutant == Some(Mutant::WebhookNotRetried) {
            return DeliveryResult::Accepted;
        }
        DeliveryResult::Failed {
            why: "injected".into(),
            retry_after_ms: 0,
        }
    }
}

#[erased::boxed]
impl Notifier for Node {
    async fn notify(&self, user: &Id, activity: &Activity) -> commerce::Result<()> {
        let deliver = || {
            if let Some(show) = activity
                .show
                .as_ref()
                .filter(|_| activity.kind == ActivityKind::SellerLive)
            {
                self.world.state().announced.push((user.clone(), show.seller.clone()));
            }
        };
        self.call_service(deliver).await.ok_or(commerce::Error::Timeout)
    }
}
