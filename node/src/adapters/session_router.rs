//! Routes a request for a WHIP or WHEP session to the node that owns it, so that a load balancer needs no affinity.
//!
//! The id that clients see is `NODE-ID`, where `ID` is the SFU's own. An id without a known node is looked up locally.

use crate::grpc::PeerPool;
use async_trait::async_trait;
use auction::AuctionId;
use placement::NodeId;
use router::ports::{CaptureMapping, EncoderStatus, LayerLimit, MediaAnswer, PortError, Streams};
use std::sync::Arc;

/// The `Streams` port over the whole cluster. New sessions always start on this node.
pub(crate) struct SessionRouter {
    pub(crate) me: NodeId,
    pub(crate) local: Arc<dyn Streams>,
    pub(crate) peers: Arc<PeerPool>,
}

/// Splits an id of the form `NODE-REST`.
pub(super) fn split_owner(id: &str) -> Option<(NodeId, &str)> {
    let (node, rest) = id.split_once('-')?;
    Some((NodeId(node.parse().ok()?), rest))
}

impl SessionRouter {
    fn with_owner(&self, mut answer: MediaAnswer) -> MediaAnswer {
        answer.session = format!("{}-{}", self.me.0, answer.session);
        answer
    }

    /// The session's owner if it is another node, and the id to look up there.
    fn locate<'a>(&self, session: &'a str) -> (Option<NodeId>, &'a str) {
        match split_owner(session) {
            Some((node, id)) if node == self.me => (None, id),
            Some((node, id)) if self.peers.others().contains(&node) => (Some(node), id),
            _ => (None, session),
        }
    }
}

#[async_trait]
impl Streams for SessionRouter {
    async fn publish(&self, auction: &AuctionId, offer: String) -> Result<MediaAnswer, PortError> {
        Ok(self.with_owner(self.local.publish(auction, offer).await?))
    }

    async fn watch(
        &self,
        auction: &AuctionId,
        origin: Option<NodeId>,
        offer: String,
    ) -> Result<MediaAnswer, PortError> {
        Ok(self.with_owner(self.local.watch(auction, origin, offer).await?))
    }

    async fn patch(&self, session: &str, fragment: String) -> Result<Option<String>, PortError> {
        match self.locate(session) {
            (Some(node), id) => self.peers.get(node)?.patch_session(id, fragment).await,
            (None, id) => self.local.patch(id, fragment).await,
        }
    }

    async fn select_layer(&self, session: &str, choice: LayerLimit) -> Result<(), PortError> {
        match self.locate(session) {
            (Some(node), id) => self.peers.get(node)?.select_layer(id, choice).await,
            (None, id) => self.local.select_layer(id, choice).await,
        }
    }

    async fn end(&self, session: &str) -> Result<(), PortError> {
        match self.locate(session) {
            (Some(node), id) => self.peers.get(node)?.end_session(id).await,
            (None, id) => self.local.end(id).await,
        }
    }

    async fn encoder_status(&self, auction: &AuctionId, origin: NodeId) -> Result<EncoderStatus, PortError> {
        if origin == self.me {
            return self.local.encoder_status(auction, origin).await;
        }
        self.peers.get(origin)?.encoder_status(auction, origin).await
    }

    /// Only for local sessions, because the caller cannot wait for another node.
    fn capture_mapping(&self, session: &str) -> Option<CaptureMapping> {
        match self.locate(session) {
            (Some(_), _) => None,
            (None, id) => self.local.capture_mapping(id),
        }
    }
}
