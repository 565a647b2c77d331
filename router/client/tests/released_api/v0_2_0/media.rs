//! The items of `client::media` in 0.2.0. Generated: see `main.rs`.

fn alias_http_signal(value: client::media::HttpSignal) -> client::media::HttpSignaling {
    value
}

fn call_http_signaling_new(urls: Vec<String>, token: Option<String>) {
    let _: Result<client::media::HttpSignaling, client::media::MediaClientError> =
        client::media::HttpSignaling::new(urls, token);
}

fn call_on_frame_new(callback: impl Fn(client::media::VideoFrame) + Send + Sync + 'static) {
    let _: client::media::OnFrame = client::media::OnFrame::new(callback);
}

fn alias_on_picture(value: client::media::OnPicture) -> client::media::OnFrame {
    value
}

fn alias_picture(value: client::media::Picture) -> client::media::VideoFrame {
    value
}

fn call_publisher_play(this: &client::media::Publisher, clip: &bytes::Bytes) {
    let _: Result<(), client::media::MediaClientError> = client::media::Publisher::play(this, clip);
}

fn fields_of_publisher_options(value: client::media::PublisherOptions) {
    let _: bytes::Bytes = value.clip;
    let _: bool = value.audio;
    let _: std::net::IpAddr = value.bind;
    let _: Option<client::media::OnFrame> = value.on_picture;
    let _ = client::media::PublisherOptions { ..value };
}

fn alias_seen(value: client::media::Seen) -> client::media::ViewerStats {
    value
}

fn fields_of_video_frame(value: client::media::VideoFrame) {
    let _: Option<u16> = value.number;
    let _: bool = value.keyframe;
    let _: std::time::Instant = value.at;
    let _ = client::media::VideoFrame { ..value };
}

fn call_viewer_seen(this: &client::media::Viewer) {
    let _: tokio::sync::watch::Receiver<client::media::ViewerStats> = client::media::Viewer::seen(this);
}

fn fields_of_viewer_options(value: client::media::ViewerOptions) {
    let _: std::net::IpAddr = value.bind;
    let _: Option<client::media::OnFrame> = value.on_picture;
    let _ = client::media::ViewerOptions { ..value };
}

fn fields_of_viewer_stats(value: client::media::ViewerStats) {
    let _: bool = value.connected;
    let _: u64 = value.connections;
    let _: u64 = value.packets;
    let _: u64 = value.audio_packets;
    let _: u64 = value.frames;
    let _: u64 = value.keyframes;
    let _: u64 = value.missing;
    let _: Option<u16> = value.picture;
    let _: Option<std::time::Duration> = value.opened_after;
    let _: Option<std::time::Duration> = value.first_frame_after;
    let _: Option<i64> = value.video_late_us;
    let _: Option<i64> = value.audio_late_us;
    let _ = client::media::ViewerStats { ..value };
}

fn fields_of_vp8_complete_frame(value: client::media::vp8::CompleteFrame) {
    let _: Option<u16> = value.picture;
    let _: bool = value.keyframe;
    let _ = client::media::vp8::CompleteFrame { ..value };
}

fn call_vp8_frames_packet(
    this: &mut client::media::vp8::Frames,
    sequence: u16,
    timestamp: u32,
    marker: bool,
    payload: &[u8],
) {
    let _: Option<client::media::vp8::CompleteFrame> =
        client::media::vp8::Frames::packet(this, sequence, timestamp, marker, payload);
}

fn alias_vp8_whole(value: client::media::vp8::Whole) -> client::media::vp8::CompleteFrame {
    value
}
