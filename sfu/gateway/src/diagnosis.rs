//! What the gateway reports to the seller's studio about a stream. The names are part of the HTTP API.

use serde::Serialize;

/// Why viewers get no video or no audio.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Problem {
    UnsupportedCodec,
    BFrames,
    NoVideo,
    NoKeyframe,
    Overloaded,
    UndecodableAudio,
    ServerUnavailable,
    Other,
}

impl Problem {
    pub(crate) const ALL: [Problem; 8] = [
        Problem::UnsupportedCodec,
        Problem::BFrames,
        Problem::NoVideo,
        Problem::NoKeyframe,
        Problem::Overloaded,
        Problem::UndecodableAudio,
        Problem::ServerUnavailable,
        Problem::Other,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Problem::UnsupportedCodec => "unsupported_codec",
            Problem::BFrames => "b_frames",
            Problem::NoVideo => "no_video",
            Problem::NoKeyframe => "no_keyframe",
            Problem::Overloaded => "overloaded",
            Problem::UndecodableAudio => "undecodable_audio",
            Problem::ServerUnavailable => "server_unavailable",
            Problem::Other => "other",
        }
    }
}

/// Why a stream that plays is worse than it could be.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Warning {
    NoLowLayer,
    HighBitrate,
    PacketLoss,
    SecondEncoder,
}

impl Warning {
    pub(crate) const ALL: [Warning; 4] = [
        Warning::NoLowLayer,
        Warning::HighBitrate,
        Warning::PacketLoss,
        Warning::SecondEncoder,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Warning::NoLowLayer => "no_low_layer",
            Warning::HighBitrate => "high_bitrate",
            Warning::PacketLoss => "packet_loss",
            Warning::SecondEncoder => "second_encoder",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn logs_and_metrics_use_the_names_of_the_api() {
        assert_eq!(json!(Problem::ALL), json!(Problem::ALL.map(Problem::name)));
        assert_eq!(json!(Warning::ALL), json!(Warning::ALL.map(Warning::name)));
    }
}
