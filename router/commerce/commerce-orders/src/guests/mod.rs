//! Moves a guest's orders into an account.
//!
//! An auction's history is immutable and keeps the guest's id. The account therefore claims that id, and acts for it in
//! every order, including those of auctions that close later. The claim is one commit in the guest's partition, and a
//! job lists the guest in the account's. Another job records the claim in the guest's auctions (`bids`).

mod bids;
mod rescan;

pub use commerce_core::guest_owner::{
    ClaimedGuest, GuestOwner, MAX_GUESTS, OWNER_RECORD, check_not_a_party, party_ids, same_person,
};
pub use rescan::RescanClaims;

use auction::{Id, Reason};
use bids::ClaimBids;
use commerce_core::{
    bidders::reviews,
    context::{Context, Operation, Transaction},
    guest_name::GuestName,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<GuestOwner>().kind::<ClaimedGuest>().kind::<GuestName>();
    registry
        .operation::<ClaimGuest>()
        .job::<ClaimGuest>()
        .job::<ClaimBids>();
    registry.operation::<RescanClaims>().job::<RescanClaims>();
}

/// Makes `account` the owner of `guest`. The caller has verified that one person holds both. Idempotent.
#[erased::boxed]
pub async fn claim(cx: &Context, account: &Id, guest: &Id) -> Result<()> {
    let ids = party_ids(cx, account).await?;
    if ids.len() > MAX_GUESTS && !ids.contains(guest) {
        return Err(Error::Limit(format!("an account can claim {MAX_GUESTS} guests")));
    }
    let claim = ClaimGuest {
        account: account.clone(),
        guest: guest.clone(),
    };
    cx.call(&claim).await?;
    claim.list_guest(cx).await?;
    ClaimBids::new(account, guest).try_now(cx).await;
    Ok(())
}

/// The operation that claims a guest, and the job that finishes the claim.
#[derive(Serialize, Deserialize)]
pub struct ClaimGuest {
    /// The account that claims.
    pub account: Id,
    /// The guest whose purchases it claims.
    pub guest: Id,
}

impl ClaimGuest {
    async fn list_guest(&self, cx: &Context) -> Result<()> {
        cx.records
            .put(&self.account, self.guest.as_str(), &ClaimedGuest {})
            .await
    }
}

#[erased::boxed]
impl Operation for ClaimGuest {
    const NAME: &'static str = "guest.claim";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.guest
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        match tx.get::<GuestOwner>(OWNER_RECORD).await? {
            Some(owner) if owner.account == self.account => Ok(()),
            Some(_) => Err(Error::rejected(Reason::Taken)),
            None => {
                let account = self.account.clone();
                tx.put(OWNER_RECORD, &GuestOwner { account }).await?;
                commerce_core::inbox::move_to(tx, &self.account).await?;
                tx.schedule(&ClaimBids::new(&self.account, &self.guest))?;
                tx.schedule(self)
            }
        }
    }
}

impl Job for ClaimGuest {
    const TYPE: &'static str = "guest.list";

    fn queue(&self) -> String {
        "indexes".into()
    }
}

#[erased::boxed]
impl RunJob for ClaimGuest {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        self.list_guest(cx).await?;
        // The strikes of the two ids now add up.
        reviews::request(cx, &self.account).await.map(|()| JobOutcome::Done)
    }
}
