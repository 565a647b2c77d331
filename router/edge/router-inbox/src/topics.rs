//! The `inbox` and `staff` topics of the socket, which tell a page to read its badges again.

use crate::{staff, state::InboxState};
use auction::Id;
use futures_util::{StreamExt as _, stream};
use marketplace::topic::Topic;
use placement::NodeId;
use router_core::{
    frames::{ServerFrame, encode},
    http::problem::Problem,
};
use router_watch::{ChangeStream, ShardTopic, TopicSource, Update, fingerprint};
use std::{collections::HashMap, sync::Arc};

pub fn inbox_source(state: Arc<InboxState>) -> TopicSource<Id> {
    Box::new(move |user, publisher| {
        let state = state.clone();
        publisher.follow(Box::new(InboxTopic { state, user }))
    })
}

struct InboxTopic {
    state: Arc<InboxState>,
    user: Id,
}

#[erased::boxed]
impl ShardTopic for InboxTopic {
    async fn changes(&self) -> Result<ChangeStream, Problem> {
        Ok(self.state.routes.changes(Topic::Records(self.user.clone())))
    }

    async fn read(&self, _: NodeId) -> Result<Update, Problem> {
        Ok(Update::Private {
            what: "inbox",
            a: None,
            parties: inbox(&self.state, &self.user).await?,
        })
    }
}

/// The inbox's owner, unless it is empty. Most viewers then get no frame, and request nothing.
async fn inbox(state: &InboxState, user: &Id) -> Result<HashMap<Id, u64>, Problem> {
    let inbox = commerce::inbox::Inbox::of(&state.commerce, user).await?;
    let owner = (inbox.latest > 0).then(|| (user.clone(), fingerprint((inbox.latest, inbox.unread))));
    Ok(owner.into_iter().collect())
}

pub fn staff_source(state: Arc<InboxState>) -> TopicSource<()> {
    Box::new(move |(), publisher| {
        let state = state.clone();
        publisher.follow(Box::new(StaffTopic { state }))
    })
}

struct StaffTopic {
    state: Arc<InboxState>,
}

#[erased::boxed]
impl ShardTopic for StaffTopic {
    async fn changes(&self) -> Result<ChangeStream, Problem> {
        let partitions = staff::partitions().into_iter();
        let changes = partitions.map(|id| self.state.routes.changes(Topic::Records(id)));
        Ok(stream::select_all(changes).boxed())
    }

    async fn read(&self, _: NodeId) -> Result<Update, Problem> {
        // The time stands in for a fingerprint, which would reveal the lengths to a token whose role was revoked.
        let version = Some(format!("{:x}", self.state.commerce.now_ms()));
        Ok(Update::Public(encode(&ServerFrame::Invalidate {
            what: "staff",
            a: None,
            version,
        })))
    }
}
