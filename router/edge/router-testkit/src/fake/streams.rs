//! A fake SFU.

use super::Fake;
use auction::AuctionId;
use parking_lot::Mutex;
use placement::NodeId;
use router::ports::{
    CaptureMapping, EncoderStatus, HlsError, HlsFile, HlsRequest, LayerLimit, MediaAnswer, MediaRefusal, PortError,
    Refusal, Streams,
};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;

/// The SFU's test controls.
#[derive(Default)]
pub struct FakeSfu {
    hls_requests: watch::Sender<usize>,
    is_holding_hls: watch::Sender<bool>,
    ingest_reports: Mutex<BTreeMap<AuctionId, String>>,
    full_region: Mutex<Option<String>>,
    is_reserve_short: Mutex<bool>,
}

impl FakeSfu {
    pub fn hls_requests(&self) -> usize {
        *self.hls_requests.borrow()
    }

    pub async fn wait_for_hls_requests(&self, count: usize) {
        let mut requests = self.hls_requests.subscribe();
        requests.wait_for(|requests| *requests >= count).await.unwrap();
    }

    pub fn hold_hls(&self, is_holding: bool) {
        self.is_holding_hls.send_replace(is_holding);
    }

    /// Leaves the region only its reserved capacity.
    pub fn fill_region(&self, region: &str) {
        *self.full_region.lock() = Some(region.to_owned());
    }

    /// Leaves the full region only half of its reserve.
    pub fn use_half_of_reserve(&self) {
        *self.is_reserve_short.lock() = true;
    }
}

#[erased::boxed]
impl Streams for Fake {
    async fn publish(&self, auction: &AuctionId, _: Option<&str>, offer: String) -> Result<MediaAnswer, PortError> {
        if offer.starts_with("v=0") {
            Ok(MediaAnswer {
                session: format!("pub-{auction}"),
                sdp: "v=0 answer".into(),
            })
        } else {
            Err(PortError::Refused(Refusal::Other("not an offer".into())))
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
            Err(PortError::Refused(Refusal::Other("not an offer".into())))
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
            (Some(_), None) => Err(PortError::Refused(MediaRefusal::BadRequest.because("they go together"))),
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

    async fn put_ingest_report(&self, auction: &AuctionId, report: String) {
        self.sfu.ingest_reports.lock().insert(auction.clone(), report);
    }

    async fn ingest_report(&self, auction: &AuctionId) -> Option<(String, Duration)> {
        Some((self.sfu.ingest_reports.lock().get(auction)?.clone(), Duration::ZERO))
    }

    async fn encoder_status(&self, _: &AuctionId, _: NodeId) -> Result<EncoderStatus, PortError> {
        Ok(EncoderStatus {
            codec_unfit_for_hls: true,
            unwatched_layers: 0b110,
            ..EncoderStatus::default()
        })
    }

    /// The file's name selects the outcome, and the body describes the request.
    async fn hls(&self, auction: &AuctionId, origin: NodeId, request: HlsRequest) -> Result<HlsFile, HlsError> {
        self.sfu.hls_requests.send_modify(|count| *count += 1);
        let mut is_holding = self.sfu.is_holding_hls.subscribe();
        is_holding.wait_for(|is_holding| !*is_holding).await.unwrap();
        let HlsRequest {
            file,
            msn,
            part,
            is_closed,
        } = request;
        let max_age_s = match (file.as_str(), msn, part) {
            ("live/moving.m4s", ..) if origin == NodeId(2) => return Err(HlsError::Unavailable),
            ("live/last.m4s", ..) if !is_closed => return Err(HlsError::NotFound),
            ("g/expired.m4s" | "live/expired.m4s", ..) => return Err(HlsError::NotFound),
            ("g/late.m4s", ..) => return Err(HlsError::Timeout),
            ("g/busy.m4s", ..) => return Err(HlsError::Busy),
            ("g/unreachable.m4s", ..) => return Err(HlsError::Unavailable),
            ("g/vp8.m3u8", ..) => return Err(HlsError::UnsupportedCodec("VP8".into())),
            (_, None, Some(_)) => return Err(HlsError::BadRequest("_HLS_part needs _HLS_msn".into())),
            (_, Some(_), _) => 12,
            ("index.m3u8", ..) => 1,
            ("g/v.m3u8", ..) => 0,
            _ => 60,
        };
        Ok(HlsFile {
            body: format!("{auction} {} {file} {msn:?} {part:?}", origin.0).into(),
            max_age: Duration::from_secs(max_age_s),
        })
    }

    fn has_spare_capacity(&self, region: Option<&str>) -> bool {
        region.is_none() || self.sfu.full_region.lock().as_deref() != region
    }

    fn can_lend_reserve(&self, region: Option<&str>) -> bool {
        self.has_spare_capacity(region) || !*self.sfu.is_reserve_short.lock()
    }

    fn capture_mapping(&self, session: &str) -> Option<CaptureMapping> {
        session.starts_with("view-").then(|| CaptureMapping {
            rtp: 7,
            rate: 90_000,
            hop_delays_us: vec![12_500, 40_000],
            is_video_paused: session.ends_with("-paused"),
        })
    }
}
