//! Serves the HLS files of streams that are published to this node.

use crate::Media;
use crate::hls::{HlsError, HlsFile, HlsRequest};

impl Media {
    /// Returns one HLS file of the auction's stream. A request for `index.m3u8` starts the packager. A request for a
    /// file that is about to exist is held, for less than 10 s. Cancel-safe.
    #[erased::boxed]
    pub async fn hls(&self, auction: &str, request: &HlsRequest) -> Result<HlsFile, HlsError> {
        let hub = self.inner.hubs.lock().get(auction).cloned();
        let hub = hub.ok_or(HlsError::NotFound)?;
        self.inner.hls.serve(&hub, request).await
    }

    /// Whether this node is packaging the auction's stream for HLS.
    pub fn is_packaging(&self, auction: &str) -> bool {
        self.inner.hls.is_packaging(auction)
    }
}
