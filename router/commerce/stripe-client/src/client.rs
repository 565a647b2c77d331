//! What every call needs: the API, the site's identity, and the metadata that leads from an object back to its order.

use crate::{
    api::{Api, Endpoint, Request, objects::Metadata},
    settings::{Mode, Settings},
};
use arc_swap::ArcSwapOption;
use auction::Id;
use commerce_types::cards::PaymentRef;
use tokio::sync::{Mutex, MutexGuard};

const SITE: &str = "rushroom_site";
const USER: &str = "rushroom_user";
const SELLER: &str = "rushroom_seller";
const ORDER: &str = "rushroom_order";
const PAYMENT: &str = "rushroom_payment";
const EPOCH: &str = "rushroom_restore_epoch";
pub(crate) const KEY: &str = "rushroom_key";
pub(crate) const LINE: &str = "rushroom_line";
/// Connected accounts share this many locks (lock striping).
const ACCOUNT_LOCKS: usize = 64;

/// The metadata of a new object.
pub(crate) type Tags = Vec<(&'static str, String)>;

/// Upper-case codes, from the settings or else from Stripe. A list is empty while it is unknown, and then allows all.
#[derive(Clone, Debug, Default)]
pub(crate) struct Profile {
    pub(crate) currencies: Vec<String>,
    pub(crate) payout_countries: Vec<String>,
    /// The account's own. Empty while it is unknown.
    pub(crate) country: String,
}

impl Profile {
    pub(crate) fn can_pay(&self, country: &str) -> bool {
        self.payout_countries.is_empty() || self.payout_countries.iter().any(|payable| payable == country)
    }
}

pub(crate) struct Client {
    pub(crate) api: Api,
    pub(crate) mode: Mode,
    pub(crate) site: String,
    /// The part of the profile that the operator has set.
    pub(crate) configured: Profile,
    /// `None` until it has been read from Stripe.
    pub(crate) profile: ArcSwapOption<Profile>,
    public_url: String,
    account_locks: Vec<Mutex<()>>,
}

impl Client {
    pub(crate) fn new(settings: Settings) -> Result<Client, String> {
        let mode = Mode::of_key(&settings.secrets.api_key);
        Ok(Client {
            mode: mode.ok_or("the Stripe key must start with sk_test_, sk_live_, rk_test_ or rk_live_")?,
            api: Api::new(&settings.url, settings.secrets)?,
            site: settings.site,
            configured: Profile {
                currencies: settings.currencies,
                payout_countries: settings.payout_countries,
                country: String::new(),
            },
            profile: ArcSwapOption::empty(),
            public_url: settings.public_url,
            account_locks: (0..ACCOUNT_LOCKS).map(|_| Mutex::new(())).collect(),
        })
    }

    /// Serializes this node's calls that read a connected account's balance and then debit it.
    pub(crate) async fn lock_account(&self, account: &str) -> MutexGuard<'_, ()> {
        let hash: usize = account.bytes().map(usize::from).sum();
        self.account_locks[hash % ACCOUNT_LOCKS].lock().await
    }

    /// Starts the request for a Checkout Session. Some accounts enable Managed Payments by default,
    /// which would make Stripe the merchant of record, and can neither save a card nor fund a transfer.
    pub(crate) fn new_session(&self) -> Request<'_> {
        let request = self.api.request(Endpoint::CreateSession);
        request.param("managed_payments[enabled]", false)
    }

    /// The URL of a path on the site. No path can change its host.
    pub(crate) fn site_url(&self, path: &str) -> String {
        format!("{}/{}", self.public_url, path.trim_start_matches('/'))
    }

    pub(crate) fn user_tags(&self, user: &Id) -> Tags {
        vec![(SITE, self.site.clone()), (USER, user.to_string())]
    }

    pub(crate) fn payment_tags(&self, payment: &PaymentRef) -> Tags {
        vec![
            (SITE, self.site.clone()),
            (SELLER, payment.seller.to_string()),
            (ORDER, payment.order.to_string()),
            (PAYMENT, payment.payment.to_string()),
            (EPOCH, payment.restore_epoch.to_string()),
        ]
    }

    pub(crate) fn transfer_tags(&self, key: &str, line: &str) -> Tags {
        vec![
            (SITE, self.site.clone()),
            (KEY, key.to_owned()),
            (LINE, line.to_owned()),
        ]
    }

    /// The user of an object. `None` if it has none, or belongs to another site.
    pub(crate) fn user_of(&self, metadata: &Metadata) -> Option<Id> {
        Id::parse(self.own(metadata)?.get(USER)?)
    }

    /// The payment of an object. `None` if it has none, or belongs to another site.
    pub(crate) fn payment_of(&self, metadata: &Metadata) -> Option<PaymentRef> {
        Client::payment_of_any_site(self.own(metadata)?)
    }

    pub(crate) fn other_site_of(&self, metadata: &Metadata) -> Option<String> {
        metadata.get(SITE).filter(|site| *site != self.site).map(String::from)
    }

    pub(crate) fn payment_of_any_site(metadata: &Metadata) -> Option<PaymentRef> {
        metadata.get(SITE)?;
        Some(PaymentRef {
            seller: Id::parse(metadata.get(SELLER)?)?,
            order: metadata.get(ORDER)?.parse().ok()?,
            payment: metadata.get(PAYMENT)?.parse().ok()?,
            restore_epoch: metadata.get(EPOCH).map_or(Ok(0), str::parse).ok()?,
        })
    }

    pub(crate) fn owns(&self, metadata: &Metadata) -> bool {
        self.own(metadata).is_some()
    }

    fn own<'a>(&self, metadata: &'a Metadata) -> Option<&'a Metadata> {
        (metadata.get(SITE)? == self.site).then_some(metadata)
    }
}
