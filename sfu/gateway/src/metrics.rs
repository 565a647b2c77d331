//! The gateway's metrics. It describes them itself, so that only a process that runs a gateway exports them.

use crate::diagnosis::{Problem, Warning};
use metric_table::MetricKind;
use metrics::{Counter, Gauge, counter, gauge};

metric_table::declare! {
    const TABLE;

    STREAMS: Gauge = "rushroom_gateway_streams", "Encoders that are connected to the gateway with a valid key";
    STREAM_LIMIT: Gauge = "rushroom_gateway_stream_limit", "Maximum streams of the gateway";
    PROBLEMS: Gauge = "rushroom_gateway_stream_problems", "Streams that lack video or audio, by problem";
    WARNINGS: Gauge = "rushroom_gateway_stream_warnings",
        "Degraded streams, by warning: no_low_layer, high_bitrate, packet_loss, second_encoder or source_lagging";
    REFUSALS: Counter = "rushroom_gateway_refusals_total",
        "Refused connections, by protocol and cause: limit, timeout, protocol, key or cluster";
    RECEIVED: Counter = "rushroom_gateway_received_bytes_total", "Video and audio received from encoders";
    DAMAGE: Counter = "rushroom_gateway_damaged_frames_total", "Frames dropped because SRT lost some of their data";
    WHIP_SESSIONS: Counter = "rushroom_gateway_whip_sessions_total", "WHIP sessions that the gateway started";
    TRANSCODERS: Gauge = "rushroom_gateway_transcoders", "Running video transcoders";
    TRANSCODER_LIMIT: Gauge = "rushroom_gateway_transcoder_limit", "Maximum video transcoders";
}

/// The edges derive this warning from the stream, so it is not a [`Warning`] that the gateway reports.
const SOURCE_LAGGING: &str = "source_lagging";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Protocol {
    Rtmp,
    Srt,
}

impl Protocol {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Protocol::Rtmp => "rtmp",
            Protocol::Srt => "srt",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RefusalCause {
    Limit,
    Timeout,
    Protocol,
    Key,
    /// The cluster could not check the key.
    Cluster,
}

impl RefusalCause {
    pub(crate) const ALL: [RefusalCause; 5] = [Self::Limit, Self::Timeout, Self::Protocol, Self::Key, Self::Cluster];

    fn name(self) -> &'static str {
        match self {
            RefusalCause::Limit => "limit",
            RefusalCause::Timeout => "timeout",
            RefusalCause::Protocol => "protocol",
            RefusalCause::Key => "key",
            RefusalCause::Cluster => "cluster",
        }
    }
}

/// Describes the metrics and exports every series, so that an alert can detect its first increase.
pub(crate) fn initialize(stream_limit: usize) {
    for metric in TABLE {
        match metric.kind {
            MetricKind::Counter => metrics::describe_counter!(metric.name, metric.help),
            MetricKind::Gauge => metrics::describe_gauge!(metric.name, metric.help),
            MetricKind::Histogram => metrics::describe_histogram!(metric.name, metric.help),
        }
    }
    gauge!(STREAM_LIMIT).set(stream_limit as f64);
    for name in [STREAMS, TRANSCODERS, TRANSCODER_LIMIT] {
        gauge!(name).increment(0.0);
    }
    for name in [RECEIVED, DAMAGE, WHIP_SESSIONS] {
        counter!(name).increment(0);
    }
    for cause in RefusalCause::ALL {
        refusals(Protocol::Rtmp, cause).increment(0);
        refusals(Protocol::Srt, cause).increment(0);
    }
    for problem in Problem::ALL {
        streams_with_problem(problem).increment(0.0);
    }
    for warning in Warning::ALL.map(Warning::name).into_iter().chain([SOURCE_LAGGING]) {
        streams_with_warning(warning).increment(0.0);
    }
}

fn refusals(protocol: Protocol, cause: RefusalCause) -> Counter {
    counter!(REFUSALS, "protocol" => protocol.name(), "cause" => cause.name())
}

fn streams_with_problem(problem: Problem) -> Gauge {
    gauge!(PROBLEMS, "problem" => problem.name())
}

fn streams_with_warning(warning: &'static str) -> Gauge {
    gauge!(WARNINGS, "warning" => warning)
}

pub(crate) fn count_refusal(protocol: Protocol, cause: RefusalCause) {
    refusals(protocol, cause).increment(1);
}

pub(crate) fn count_received_bytes(bytes: usize) {
    counter!(RECEIVED).increment(bytes as u64);
}

pub(crate) fn count_damage() {
    counter!(DAMAGE).increment(1);
}

pub(crate) fn count_whip_session() {
    counter!(WHIP_SESSIONS).increment(1);
}

pub(crate) fn set_streams(streams: usize) {
    gauge!(STREAMS).set(streams as f64);
}

pub(crate) fn set_transcoders(running: usize, limit: usize) {
    gauge!(TRANSCODERS).set(running as f64);
    gauge!(TRANSCODER_LIMIT).set(limit as f64);
}

/// One stream's share of the gauges of problems and warnings, which lasts until it is dropped.
#[derive(Default)]
pub(crate) struct StreamGauges {
    problem: Option<Problem>,
    warnings: Vec<Warning>,
    is_lagging: bool,
}

impl StreamGauges {
    pub(crate) fn update(&mut self, problem: Option<Problem>, warnings: &[Warning], is_lagging: bool) {
        if self.problem == problem && self.warnings == warnings && self.is_lagging == is_lagging {
            return;
        }
        let updated = StreamGauges {
            problem,
            warnings: warnings.to_vec(),
            is_lagging,
        };
        updated.adjust(1.0);
        *self = updated;
    }

    fn adjust(&self, change: f64) {
        if let Some(problem) = self.problem {
            streams_with_problem(problem).increment(change);
        }
        for warning in &self.warnings {
            streams_with_warning(warning.name()).increment(change);
        }
        if self.is_lagging {
            streams_with_warning(SOURCE_LAGGING).increment(change);
        }
    }
}

impl Drop for StreamGauges {
    fn drop(&mut self) {
        self.adjust(-1.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use metrics_exporter_prometheus::PrometheusBuilder;

    #[test]
    fn a_stream_counts_only_in_its_current_state() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let raised = || -> Vec<String> {
            let page = recorder.handle().render();
            let samples = page
                .lines()
                .filter(|line| line.starts_with("rushroom") && !line.ends_with(" 0"));
            samples.map(str::to_owned).collect()
        };
        metrics::with_local_recorder(&recorder, || {
            let mut gauges = StreamGauges::default();
            gauges.update(Some(Problem::BFrames), &[Warning::PacketLoss], true);
            assert_eq!(raised().len(), 3);
            gauges.update(None, &[Warning::PacketLoss], false);
            assert_eq!(
                raised(),
                [r#"rushroom_gateway_stream_warnings{warning="packet_loss"} 1"#]
            );
        });
        assert!(raised().is_empty());
    }
}
