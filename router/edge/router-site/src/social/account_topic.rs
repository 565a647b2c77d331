//! The `me` topic of the socket: tells a user that their auctions or notifications have changed.

use super::{Social, live_sellers, notifications};
use auction::Id;
use futures_util::{StreamExt as _, stream};
use marketplace::{account::AccountOp, topic::Topic};
use placement::NodeId;
use router_core::http::problem::Problem;
use router_watch::{ChangeStream, ShardTopic, TopicSource, Update, fingerprint};
use std::{collections::HashMap, sync::Arc};

pub fn source(state: Arc<Social>) -> TopicSource<Id> {
    Box::new(move |user, publisher| {
        let state = state.clone();
        let alerts_guard = live_sellers::listen(&state, &publisher.updates);
        Box::pin(async move {
            publisher.follow(Box::new(AccountTopic { state, user })).await;
            drop(alerts_guard);
        })
    })
}

struct AccountTopic {
    state: Arc<Social>,
    user: Id,
}

#[erased::boxed]
impl ShardTopic for AccountTopic {
    async fn changes(&self) -> Result<ChangeStream, Problem> {
        let AccountTopic { state, user } = self;
        let account = state.routes.changes(Topic::Account(user.clone()));
        let records = state.routes.changes(Topic::Records(user.clone()));
        Ok(stream::select(account, records).boxed())
    }

    async fn read(&self, _: NodeId) -> Result<Update, Problem> {
        Ok(Update::Private {
            what: "me",
            a: None,
            parties: account(&self.state, &self.user).await?,
        })
    }
}

/// The account's owner, by its auctions and notifications. A gap in the watch then disturbs no page.
async fn account(state: &Social, user: &Id) -> Result<HashMap<Id, u64>, Problem> {
    let account = match state.accounts.command(user, AccountOp::Read).await {
        Ok(account) => account,
        Err(Problem { code: "no_account", .. }) => return Ok(HashMap::new()),
        Err(problem) => return Err(problem),
    };
    let auctions: Vec<_> = account
        .auctions
        .iter()
        .map(|(id, entry)| (id, entry.relations.0))
        .collect();
    let notified = notifications::version(&state.commerce.records, user).await?;
    Ok(HashMap::from([(user.clone(), fingerprint((auctions, notified)))]))
}
