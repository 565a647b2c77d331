//! The seller's identity on a lot and on an order. An edge caches it for a minute, so an audience causes no reads.

use auction::Id;
use commerce::{
    Context,
    identity::{self, BusinessDetails, IdentityTerms},
};
use router_core::{http::problem::Problem, seller_identity::SaleIdentity, util::shared_cache::SharedCache};
use router_users::seller_bodies::sale_identity;
use std::time::Duration;

const CAPACITY: usize = 1_024;
/// A revision never changes, but it can be rejected, and its account erased.
const MAX_AGE: Duration = Duration::from_secs(60);

#[derive(Clone, Default)]
struct Disclosure {
    details: Option<BusinessDetails>,
    is_withheld: bool,
}

/// Disclosed identities, by their seller and revision.
pub struct IdentityCache(SharedCache<(Id, u64), Disclosure, Problem>);

impl Default for IdentityCache {
    fn default() -> IdentityCache {
        IdentityCache(SharedCache::new(CAPACITY))
    }
}

impl IdentityCache {
    async fn read(&self, cx: &Context, seller: &Id, terms: IdentityTerms) -> Result<Disclosure, Problem> {
        if !terms.is_disclosed {
            return Ok(Disclosure::default());
        }
        let load = async {
            let is_withheld = identity::status_of(cx, seller).await?.is_withheld(terms.revision);
            let details = identity::at_sale(cx, seller, terms).await?;
            Ok(Disclosure { details, is_withheld })
        };
        let key = (seller.clone(), terms.revision);
        Box::pin(self.0.get(&key, |_, age| age < MAX_AGE, load)).await
    }

    /// For the public, who no longer see rejected details, or those of an erased account.
    pub(crate) async fn of_lot(
        &self,
        cx: &Context,
        seller: &Id,
        terms: Option<IdentityTerms>,
    ) -> Result<Option<SaleIdentity>, Problem> {
        let Some(terms) = terms else { return Ok(None) };
        let Disclosure { details, is_withheld } = self.read(cx, seller, terms).await?;
        Ok(Some(sale_identity(terms, details.filter(|_| !is_withheld))))
    }

    /// For an order's parties. It omits details that cannot be read, because the response to an action must not fail.
    pub(crate) async fn of_order(
        &self,
        cx: &Context,
        seller: &Id,
        terms: Option<IdentityTerms>,
    ) -> Option<SaleIdentity> {
        let terms = terms?;
        let disclosure = self.read(cx, seller, terms).await.unwrap_or_default();
        Some(sale_identity(terms, disclosure.details))
    }
}
