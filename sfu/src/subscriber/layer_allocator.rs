//! Offers a stream's layers to a viewer's congestion controller, within its preference and its worker's load.

use crate::stream::{LiveStream, MediaClock, Track};
use forward::congestion::controller::CongestionController;
use forward::congestion::dynacast::UNLIMITED_HEIGHT;
use forward::congestion::ladder::{Ladder, Quality};
use forward::congestion::simulcast::{Layer, MaxLayer};
use std::sync::Arc;

/// A viewer's upper limit on the simulcast layer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LayerPreference {
    /// The highest layer that the connection sustains.
    #[default]
    Best,
    /// At most the lowest layer that has this height.
    MaxHeight(u16),
    /// At most the layer with this RID.
    Layer(String),
}

/// The video that a viewer should receive.
pub(crate) struct Allocation {
    pub(crate) quality: Quality,
    /// The lowest layer, unless the quality names another.
    pub(crate) track: Arc<Track>,
}

/// One viewer's congestion control and layer selection.
#[derive(Default)]
pub(crate) struct LayerAllocator {
    pub(crate) congestion: CongestionController,
    pub(crate) preference: LayerPreference,
    /// Layers to drop because the viewer's worker is overloaded.
    pub(crate) shed_layers: u8,
}

impl LayerAllocator {
    fn limit(&self, live: &LiveStream) -> MaxLayer {
        match &self.preference {
            LayerPreference::Best => MaxLayer::Unlimited,
            LayerPreference::MaxHeight(height) => MaxLayer::Height(*height),
            LayerPreference::Layer(name) => {
                let tracks = live.tracks.load();
                let named = tracks.iter().find(|track| track.layer == *name);
                // An unknown RID sets no limit.
                named.map_or(MaxLayer::Unlimited, |track| MaxLayer::Track(track.number))
            }
        }
    }

    /// The frame height that the viewer asks for, regardless of its bandwidth and of the layers being sent.
    pub(crate) fn wanted_height(&self, live: &LiveStream, now: u64) -> u16 {
        match self.limit(live) {
            MaxLayer::Unlimited => UNLIMITED_HEIGHT,
            MaxLayer::Height(height) => height,
            MaxLayer::Track(number) => {
                // A relay does not know the height of a layer that has been paused since it subscribed.
                let height = live.track(number).map(|track| track.layer_status(now).height);
                height.filter(|height| *height > 0).unwrap_or(UNLIMITED_HEIGHT)
            }
        }
    }

    /// `simulcast` holds the active layers of `live`, if it has any. `None` if the stream has no video.
    pub(crate) fn allocate(&mut self, live: &LiveStream, simulcast: &[Layer], clock: MediaClock) -> Option<Allocation> {
        let single;
        let layers = if simulcast.is_empty() {
            single = [live.video()?.layer_status(clock.ms())];
            &single[..]
        } else {
            simulcast
        };
        let lowest = live.track(layers[0].track)?;
        if lowest.is_withheld() {
            return Some(Allocation {
                quality: Quality::Paused,
                track: lowest,
            });
        }
        let ladder = Ladder {
            layers,
            cap: self.limit(live).lowered(self.shed_layers, layers),
            base_percent: lowest.read(|state| state.temporal.base_percent()),
        };
        self.congestion.advance(clock.us());
        let quality = self.congestion.allocate(&ladder)?;
        let track = match quality {
            Quality::Full(number) => live.track(number)?,
            Quality::BaseFrames | Quality::Paused => lowest,
        };
        Some(Allocation { quality, track })
    }
}
