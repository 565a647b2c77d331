//! The edge's side of chat: rejects a message if it can, and otherwise forwards it to the leader that sequences it.

use crate::{
    ports::ChatPolicy,
    room::{ChatRefusal, Rooms},
};
use auction::AuctionId;
use router_auth::{rate_limits::RateLimits, text::CleanText};
use router_core::{
    http::problem::{EdgeCode, Problem},
    ports::{ChatMessage, Chats, PortError, Refusal},
    routing::{RouteError, ShardRouter},
};
use std::sync::Arc;

/// Posts chat messages.
pub struct ChatService {
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub chats: Arc<dyn Chats>,
    pub rooms: Arc<Rooms>,
    pub policy: Arc<dyn ChatPolicy>,
}

impl ChatService {
    /// Sends a chat message to the shard leader for sequencing. `authorize` may read from the shard, so it runs only
    /// within the sender's rate limit. It returns the name to post under.
    pub async fn post(
        &self,
        auction: &AuctionId,
        mut message: ChatMessage,
        authorize: impl Future<Output = Result<CleanText, Problem>>,
    ) -> Result<ChatMessage, Problem> {
        self.limits.check_chat(&message.from)?;
        message.name = authorize.await?.into_string();
        let room = self.rooms.get(auction);
        let admitted = room.as_ref().map(|room| room.screen_chat(&message)).transpose();
        let _in_flight = admitted.map_err(|refusal| match refusal {
            ChatRefusal::Muted => Problem::edge(EdgeCode::Muted),
            ChatRefusal::SlowMode => Problem::edge(EdgeCode::SlowMode),
            ChatRefusal::Rate => Problem::rate(1_000),
        })?;
        self.policy.check(auction, &message).await?;
        if self.rooms.removals.is_removed_retry(auction, &message).await {
            return Ok(message);
        }
        let shard = self.routes.shard_of(auction);
        let chats = &self.chats;
        let response = self.routes.at_leader(shard, |node| {
            let message = message.clone();
            async move {
                match chats.post(node, auction, message).await {
                    // A rejection with a known code is final and must not be retried.
                    Err(PortError::Refused(Refusal::Reason(reason))) => Ok(Err(Problem::reason(reason))),
                    Err(PortError::Refused(Refusal::SlowMode)) => Ok(Err(Problem::edge(EdgeCode::SlowMode))),
                    Err(PortError::Refused(Refusal::Muted)) => Ok(Err(Problem::edge(EdgeCode::Muted))),
                    Err(PortError::Refused(Refusal::BannedWord)) => Ok(Err(Problem::edge(EdgeCode::BannedWord))),
                    Err(PortError::Refused(Refusal::BannedName)) => Ok(Err(Problem::edge(EdgeCode::BannedName))),
                    other => other.map(Ok),
                }
            }
        });
        response.await.map_err(|why: RouteError| Problem::from(why))?
    }
}
