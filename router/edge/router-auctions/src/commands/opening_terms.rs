//! The price and time that a seller sets as a lot starts. They become an edit of its draft.
//!
//! The price cannot rise once the lot has pre-bids. A raise would discard some and make the others pay more, and
//! refusing only the raises that discard one would let the seller search for the hidden amounts.

use super::submit_action;
use crate::{AuctionsState, queries::auction_body, show_rules};
use auction::{Action, AuctionId, AuctionView, Definition, Phase, Reason};
use router_auth::User;
use router_core::{
    dto::Amount,
    http::{
        IdempotencyKey,
        problem::Problem,
        text::{invalid, money},
    },
    ports::Freshness,
};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// The terms with which to start a lot. An absent field keeps its value.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OpeningTerms {
    /// In minor units. It cannot rise if the lot has pre-bids.
    #[schema(value_type = Option<u64>, maximum = 1_000_000_000_000_000_u64)]
    start_price: Option<Amount>,
    /// One second to thirty days.
    #[schema(minimum = 1_000, maximum = 2_592_000_000_u64)]
    duration_ms: Option<u64>,
}

impl OpeningTerms {
    /// The lot's definition with this price and time, or `None` if it has them.
    fn change(&self, view: &AuctionView) -> Result<Option<Definition>, Problem> {
        let mut definition = view.definition.clone();
        let terms = &mut definition.terms;
        if let Some(amount) = self.start_price {
            terms.start_price = money("start_price", amount)?;
        }
        terms.duration_ms = self.duration_ms.unwrap_or(terms.duration_ms);
        Ok((definition != view.definition).then_some(definition))
    }

    /// Gives a show's lot these terms. A repeat changes nothing, also once the lot has started.
    #[erased::boxed]
    pub async fn apply(&self, state: &Arc<AuctionsState>, user: &User, lot: &AuctionId) -> Result<(), Problem> {
        let mut view = state.routes.read(lot, Freshness::Linearizable).await?;
        if let Some(definition) = self.change(&view)? {
            let edited = self.edit(state, user, &view, definition).await;
            view = state.routes.read(lot, Freshness::Linearizable).await?;
            // A rejection does not matter if a concurrent repeat has made the same edit.
            if self.change(&view)?.is_some() {
                edited?;
                return Err(Problem::reason(Reason::Stale).with_detail("the lot was edited meanwhile"));
            }
        }
        show_rules::refresh_lot(&state.commerce, lot, &auction_body(&state.routes, &view)).await
    }

    async fn edit(
        &self,
        state: &Arc<AuctionsState>,
        user: &User,
        view: &AuctionView,
        definition: Definition,
    ) -> Result<(), Problem> {
        if view.phase != Phase::Draft {
            return Err(Problem::reason(Reason::WrongPhase).with_detail("the lot has started with other terms"));
        }
        definition.validate()?;
        commerce_core::chargeable::check_terms(&state.commerce, &definition.terms)?;
        let is_raise = definition.terms.start_price > view.definition.terms.start_price;
        let action = Action::SetOpeningTerms {
            version: view.version,
            start_price: definition.terms.start_price,
            duration_ms: definition.terms.duration_ms,
        };
        let submitted = submit_action(state, user, view.id.clone(), IdempotencyKey(None), action);
        match Box::pin(submitted).await {
            Err(problem) if is_raise && problem.code == Reason::Invalid.code() => {
                Err(invalid("start_price", "cannot rise, because the lot has pre-bids"))
            }
            result => result.map(drop),
        }
    }
}
