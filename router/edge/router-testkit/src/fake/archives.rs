//! The nodes' embedded archives, which an edge reads through its chat port.

use archive::{Archive, AuctionState, Cursor, Phase, Record};
use auction::AuctionId;
use futures_util::stream::BoxStream;
use placement::NodeId;
use router::ports::{ChatMessage, Chats, PortError};
use std::collections::{BTreeMap, BTreeSet};

/// Archives by node id. A node without one is unreachable, and so is every chat.
pub struct NodeArchives(pub BTreeMap<u64, Archive>);

#[erased::boxed]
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

/// An archive record of an auction that started at `minute`.
pub fn seen(id: &str, phase: Phase, title: &str, price: u64, minute: u64) -> AuctionState {
    AuctionState {
        auction: id.into(),
        version: 1,
        seq: 2,
        phase,
        title: title.into(),
        seller: "sue".into(),
        currency: "KRW".into(),
        price,
        start_ms: None,
        shard_time_ms: 1_000,
        started_at: Some((minute * 60_000, 0)),
        stalled_ms: 0,
        body: format!("{{\"id\":\"{id}\"}}"),
        bidders: BTreeSet::new(),
        events: Vec::new(),
        order: None,
    }
}
