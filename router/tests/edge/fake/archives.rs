//! The nodes' embedded archives, which an edge reads through its chat port.

use archive::{Archive, Cursor, Record};
use async_trait::async_trait;
use auction::AuctionId;
use futures_util::stream::BoxStream;
use placement::NodeId;
use router::ports::{ChatMessage, Chats, PortError};
use std::collections::BTreeMap;

/// Archives by node id. A node without one is unreachable, and so is every chat.
pub(crate) struct NodeArchives(pub(crate) BTreeMap<u64, Archive>);

#[async_trait]
impl Chats for NodeArchives {
    async fn post(&self, node: NodeId, _: &AuctionId, _: ChatMessage) -> Result<ChatMessage, PortError> {
        Err(PortError::Unreachable(node.0))
    }

    async fn follow(
        &self,
        node: NodeId,
        _: &AuctionId,
        _: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        Err(PortError::Unreachable(node.0))
    }

    async fn archive_records(
        &self,
        node: NodeId,
        list: &str,
        after: Option<Cursor>,
        limit: usize,
    ) -> Result<Vec<Record>, PortError> {
        let archive = self.0.get(&node.0).ok_or(PortError::Unreachable(node.0))?;
        Ok(archive.records(list, after, limit).await.unwrap())
    }
}
