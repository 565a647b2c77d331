//! The staff's list of exposures and of the money that waits for a person, and the limits that resume it.
//!
//! ```text
//!   resume    the job that follows a change of an exposure      index     the staff's list, worst first
//! ```

pub mod index;
mod resume;

use crate::{
    balances::{
        risk::{Exposure, ExposureBook, ExposureKey, ReviewExposure},
        waits::{self, StaffWait},
    },
    jobs::payments::wake_seller,
};
use auction::{Id, money::MONEY_MAX};
use commerce_core::{
    context::{Conditional, Operation, Transaction},
    guest_owner::check_not_a_party,
    records::Page,
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result, check_range},
    etag::Etag,
};
use order_model::{Money, Party};
use serde::{Deserialize, Serialize};

/// More than two for each currency that exists.
const MAX_BOOKS: usize = 1_000;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ReadExposures>().operation::<SetLimit>();
    index::register(registry);
    resume::register(registry);
}

/// An exposure, and whose it is.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UserExposure {
    /// Whose it is.
    pub key: ExposureKey,
    /// The figures.
    pub exposure: Exposure,
    /// The user's money that waits for a person.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits: Vec<StaffWait>,
}

impl UserExposure {
    /// The limit that staff have set, if any.
    #[must_use]
    pub fn staff_limit(&self) -> Option<Money> {
        self.exposure.is_staff_limit.then_some(self.exposure.limit)
    }

    /// The tag of that limit.
    #[must_use]
    pub fn etag(&self) -> Etag {
        Etag::of(&self.staff_limit())
    }

    async fn read(tx: &mut Transaction<'_>, key: ExposureKey) -> Result<UserExposure> {
        let book = key.book(tx).await?;
        let exposure = key.exposure_of(tx, &book).await?;
        let waits = waits::read(tx, &key, &book).await?;
        Ok(UserExposure { key, exposure, waits })
    }
}

/// Reads all of a user's exposures. The caller must be staff.
#[derive(Serialize, Deserialize)]
pub struct ReadExposures(pub Id);

#[erased::boxed]
impl Operation for ReadExposures {
    const NAME: &'static str = "exposure.read";
    const IS_READ_ONLY: bool = true;
    type Output = Vec<UserExposure>;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Vec<UserExposure>> {
        let mut found = Vec::new();
        for book in tx.list::<ExposureBook>(Page::first(MAX_BOOKS)).await? {
            if let Some(key) = ExposureKey::of_book(&self.0, &book.name) {
                found.push(UserExposure::read(tx, key).await?);
            }
        }
        Ok(found)
    }
}

/// Sets a user's limit, and resumes what then fits. The caller has checked the operator's role.
#[derive(Serialize, Deserialize)]
pub struct SetLimit {
    /// Whose limit.
    pub key: ExposureKey,
    /// In minor units. `None` returns to the automatic limit.
    pub limit: Option<u64>,
    /// The operator.
    pub by: Id,
}

#[erased::boxed]
impl Operation for SetLimit {
    const NAME: &'static str = "exposure.set_limit";
    type Output = UserExposure;

    fn partition(&self) -> &Id {
        &self.key.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<UserExposure> {
        let cx = tx.context();
        let key = self.key.clone();
        check_not_a_party(cx, &self.by, std::slice::from_ref(&key.user)).await?;
        check_range("limit", self.limit.unwrap_or(0), 0..=MONEY_MAX)?;
        if cx.balance_policy().is_none() {
            let why = "this site does not pay sellers from a balance, so it has no exposure limits";
            return Err(Error::WrongState(why.into()));
        }
        let mut book = key.book(tx).await?;
        book.staff_limit = self.limit.map(Money::new);
        tx.put(&key.book_name(), &book).await?;
        key.note_change(tx).await?;
        tx.schedule(&ReviewExposure::once(&key))?;
        if key.party == Party::Seller {
            wake_seller(tx)?;
        }
        UserExposure::read(tx, key).await
    }
}

#[erased::boxed]
impl Conditional for SetLimit {
    const IS_REPLACEMENT: bool = true;

    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        Ok(Etag::of(&self.key.book(tx).await?.staff_limit))
    }
}
