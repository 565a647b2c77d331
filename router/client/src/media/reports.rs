//! An interceptor that observes incoming RTCP sender reports and PLIs, and a delay estimate based on the reports.

use parking_lot::Mutex;
use rtc::interceptor::{Interceptor, Packet, Slot, StreamInfo, TaggedPacket};
use rtc::rtcp::payload_feedbacks::picture_loss_indication::PictureLossIndication;
use rtc::rtcp::sender_report::SenderReport;
use rtc::sansio::Protocol;
use rtc::shared::error::Error;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Notify;

/// The interceptor position closest to the network.
pub(super) const SLOT: Slot = Slot::Custom(500);
/// Number of packets over which the minimum delay is taken.
const RECENT: usize = 50;

/// NTP time (32.32 fixed point) and RTP timestamp of the latest sender report, by SSRC.
#[derive(Clone, Default)]
pub(super) struct SenderReports(Arc<Mutex<HashMap<u32, (u64, u32)>>>);

/// Estimates a track's delay from capture to arrival.
pub(super) struct DelayEstimator {
    sender_reports: SenderReports,
    rate: u32,
    recent: VecDeque<i64>,
}

impl DelayEstimator {
    pub(super) fn new(sender_reports: SenderReports, rate: u32) -> DelayEstimator {
        DelayEstimator {
            sender_reports,
            rate,
            recent: VecDeque::new(),
        }
    }

    /// Records a packet that arrived at `now` (µs). Once the window is full, returns its minimum delay in µs. The zero
    /// is arbitrary but shared by all tracks.
    pub(super) fn packet(&mut self, ssrc: u32, timestamp: u32, now: i64) -> Option<i64> {
        let (ntp, rtp) = self.sender_reports.0.lock().get(&ssrc).copied()?;
        let ticks = i64::from(timestamp.wrapping_sub(rtp) as i32);
        let captured = ((u128::from(ntp) * 1_000_000) >> 32) as i64 + ticks * 1_000_000 / i64::from(self.rate);
        self.recent.push_back(now - captured);
        if self.recent.len() > RECENT {
            self.recent.pop_front();
        }
        self.recent
            .iter()
            .min()
            .copied()
            .filter(|_| self.recent.len() == RECENT)
    }
}

/// Records sender reports, signals keyframe requests and passes all packets through.
#[derive(Default)]
pub(super) struct ReportInterceptor {
    sender_reports: SenderReports,
    keyframe_requests: Arc<Notify>,
    inward: VecDeque<TaggedPacket>,
    outward: VecDeque<TaggedPacket>,
}

impl ReportInterceptor {
    pub(super) fn new(sender_reports: SenderReports, keyframe_requests: Arc<Notify>) -> ReportInterceptor {
        ReportInterceptor {
            sender_reports,
            keyframe_requests,
            ..ReportInterceptor::default()
        }
    }
}

impl Protocol<TaggedPacket, TaggedPacket, ()> for ReportInterceptor {
    type Rout = TaggedPacket;
    type Wout = TaggedPacket;
    type Eout = ();
    type Error = Error;
    type Time = Instant;

    fn handle_read(&mut self, message: TaggedPacket) -> Result<(), Error> {
        if let Packet::Rtcp(packets) = &message.message.packet {
            if packets
                .iter()
                .any(|packet| packet.as_any().is::<PictureLossIndication>())
            {
                self.keyframe_requests.notify_one();
            }
            for report in packets
                .iter()
                .filter_map(|packet| packet.as_any().downcast_ref::<SenderReport>())
            {
                let mut sender_reports = self.sender_reports.0.lock();
                // A connection has few streams, so bound the map against a peer that invents SSRCs.
                if sender_reports.len() < 16 || sender_reports.contains_key(&report.ssrc) {
                    sender_reports.insert(report.ssrc, (report.ntp_time, report.rtp_time));
                }
            }
        }
        self.inward.push_back(message);
        Ok(())
    }

    fn poll_read(&mut self) -> Option<TaggedPacket> {
        self.inward.pop_front()
    }

    fn handle_write(&mut self, message: TaggedPacket) -> Result<(), Error> {
        self.outward.push_back(message);
        Ok(())
    }

    fn poll_write(&mut self) -> Option<TaggedPacket> {
        self.outward.pop_front()
    }
}

impl Interceptor for ReportInterceptor {
    fn bind_local_stream(&mut self, _: &StreamInfo) {}
    fn unbind_local_stream(&mut self, _: &StreamInfo) {}
    fn bind_remote_stream(&mut self, _: &StreamInfo) {}
    fn unbind_remote_stream(&mut self, _: &StreamInfo) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_the_minimum_delay_once_the_window_is_full() {
        let sender_reports = SenderReports::default();
        sender_reports.0.lock().insert(7, (10 << 32, 900_000));
        let mut delay = DelayEstimator::new(sender_reports, 90_000);
        for n in 0..49 {
            assert_eq!(delay.packet(7, 900_000, 10_000_000 + 500 + n), None);
        }
        assert_eq!(delay.packet(8, 0, 0), None, "no sender report for this SSRC");
        // Captured a second after the report and delayed by 300 µs.
        assert_eq!(delay.packet(7, 990_000, 11_000_300), Some(300));
    }
}
