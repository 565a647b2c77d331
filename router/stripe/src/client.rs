//! What every call needs: the API, the site's identity, and the metadata that leads from an object back to its order.

use crate::{
    api::{Api, objects::Metadata},
    profile::Profile,
    settings::{Mode, Settings},
};
use arc_swap::ArcSwapOption;
use auction::Id;
use commerce_types::cards::PaymentRef;

const SITE: &str = "rushroom_site";
const USER: &str = "rushroom_user";
const SELLER: &str = "rushroom_seller";
const ORDER: &str = "rushroom_order";
const PAYMENT: &str = "rushroom_payment";
const EPOCH: &str = "rushroom_restore_epoch";
pub(crate) const KEY: &str = "rushroom_key";
pub(crate) const LINE: &str = "rushroom_line";

/// The metadata of a new object.
pub(crate) type Tags = Vec<(&'static str, String)>;

pub(crate) struct Client {
    pub(crate) api: Api,
    pub(crate) mode: Mode,
    pub(crate) site: String,
    /// The part of the profile that the operator has set.
    pub(crate) configured: Profile,
    /// `None` until it has been read from Stripe.
    pub(crate) profile: ArcSwapOption<Profile>,
    public_url: String,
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
            },
            profile: ArcSwapOption::empty(),
            public_url: settings.public_url,
        })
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
        let metadata = self.own(metadata)?;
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
