//! The shard backend of a node without the `shard` role. It responds as a shard node does for a shard that it lacks.

use crate::grpc::{ClockReading, ShardBackend};
use auction::{AuctionId, AuctionView, Command, Event, FeedItem, FeedPosition, Id, Reply, Verdict};
use futures_util::stream::BoxStream;
use placement::ShardId;
use raft_store::codec::EncodedCommand;
use router_core::ports::{Freshness, PortError};
use std::sync::Arc;
use tokio::sync::watch;

pub struct NoReplicas;

fn not_here<T>() -> Result<T, PortError> {
    Err(PortError::NotLeader { hint: None })
}

#[erased::boxed]
impl ShardBackend for NoReplicas {
    async fn submit(&self, _: ShardId, _: u64, _: EncodedCommand) -> Reply {
        Reply::NotLeader { hint: None, term: 0 }
    }

    fn local_verdict(&self, _: ShardId, _: &Command) -> Option<Verdict> {
        None
    }

    fn wake(&self, _: ShardId) {}

    async fn final_view(&self, _: ShardId, _: &AuctionId) -> Option<AuctionView> {
        None
    }

    async fn read(&self, _: ShardId, _: &AuctionId, _: Freshness) -> Result<AuctionView, PortError> {
        not_here()
    }

    async fn list(&self, _: ShardId) -> Result<Vec<AuctionView>, PortError> {
        not_here()
    }

    async fn closed_ids(
        &self,
        _: ShardId,
        _: Option<&Id>,
        _: Option<&AuctionId>,
        _: usize,
    ) -> Result<Vec<AuctionId>, PortError> {
        not_here()
    }

    async fn events(&self, _: ShardId, _: &AuctionId, _: u64, _: usize) -> Result<Vec<Arc<Event>>, PortError> {
        not_here()
    }

    async fn follow(
        &self,
        _: ShardId,
        _: &AuctionId,
        _: Option<FeedPosition>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError> {
        not_here()
    }

    fn wall_ms(&self) -> u64 {
        rushroom_storage::wall_clock::wall_ms()
    }

    fn clock_readings(&self) -> Vec<ClockReading> {
        Vec::new()
    }

    fn quiesced(&self) -> Option<watch::Receiver<u64>> {
        None
    }
}
