//! A fake SFU.

use super::Fake;
use async_trait::async_trait;
use auction::AuctionId;
use placement::NodeId;
use router::ports::{CaptureMapping, LayerLimit, MediaAnswer, PortError, Streams};

#[async_trait]
impl Streams for Fake {
    async fn publish(&self, auction: &AuctionId, _: Option<&str>, offer: String) -> Result<MediaAnswer, PortError> {
        if offer.starts_with("v=0") {
            Ok(MediaAnswer {
                session: format!("pub-{auction}"),
                sdp: "v=0 answer".into(),
            })
        } else {
            Err(PortError::Refused("not an offer".into()))
        }
    }

    async fn watch(
        &self,
        auction: &AuctionId,
        _: Option<NodeId>,
        _: Option<&str>,
        offer: String,
    ) -> Result<MediaAnswer, PortError> {
        if offer.starts_with("v=0") {
            Ok(MediaAnswer {
                session: format!("view-{auction}"),
                sdp: "v=0 answer".into(),
            })
        } else {
            Err(PortError::Refused("not an offer".into()))
        }
    }

    async fn patch(&self, session: &str, fragment: String) -> Result<Option<String>, PortError> {
        if !session.starts_with("pub-") {
            return Err(PortError::NotFound);
        }
        let value = |name: &str| fragment.lines().find_map(|line| line.strip_prefix(name));
        // Every peer's current ufrag is `here`.
        match (value("a=ice-ufrag:"), value("a=ice-pwd:")) {
            (None | Some("here"), _) => Ok(None),
            (Some(_), Some(_)) => Ok(Some("a=ice-ufrag:ours\r\n".into())),
            (Some(_), None) => Err(PortError::Refused("bad_request: they go together".into())),
        }
    }

    async fn select_layer(&self, session: &str, choice: LayerLimit) -> Result<(), PortError> {
        // The session id encodes the expected choice.
        let expected = match session {
            "view-best" => LayerLimit::Best,
            "view-rows" => LayerLimit::MaxHeight(360),
            "view-name" => LayerLimit::Layer("q".into()),
            _ => return Err(PortError::NotFound),
        };
        assert_eq!(choice, expected);
        Ok(())
    }

    async fn end(&self, session: &str) -> Result<(), PortError> {
        if session.starts_with("pub-") {
            Ok(())
        } else {
            Err(PortError::NotFound)
        }
    }

    fn capture_mapping(&self, session: &str) -> Option<CaptureMapping> {
        session.starts_with("view-").then(|| CaptureMapping {
            rtp: 7,
            rate: 90_000,
            hop_delays_us: vec![12_500, 40_000],
        })
    }
}
