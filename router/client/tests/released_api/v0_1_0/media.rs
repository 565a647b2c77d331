//! The items of `client::media` in 0.1.0. Generated: see `main.rs`.

const _: &[u8] = client::media::CLIP;

fn call_http_signal_new(urls: Vec<String>, token: Option<String>) {
    let _: Result<client::media::HttpSignal, client::media::MediaClientError> =
        client::media::HttpSignal::new(urls, token);
}

fn variant_media_client_error_web_rtc() {
    let _ = |f0: String| client::media::MediaClientError::WebRtc(f0);
}

fn variant_media_client_error_refused(value: client::media::MediaClientError) {
    if let client::media::MediaClientError::Refused { status, body, .. } = &value {
        let _: u16 = *status;
        let _: String = *body;
    }
}

fn variant_media_client_error_no_answer() {
    let _ = |f0: String| client::media::MediaClientError::NoAnswer(f0);
}

fn variant_media_client_error_bad_clip() {
    let _ = |f0: &'static str| client::media::MediaClientError::BadClip(f0);
}

fn call_on_picture_new(tell: impl Fn(client::media::Picture) + Send + Sync + 'static) {
    let _: client::media::OnPicture = client::media::OnPicture::new(tell);
}

fn fields_of_picture(value: client::media::Picture) {
    let _: Option<u16> = value.number;
    let _: bool = value.keyframe;
    let _: std::time::Instant = value.at;
    let _ = client::media::Picture { ..value };
}

fn call_publisher_start(options: client::media::PublisherOptions, signal: std::sync::Arc<dyn client::media::Signal>) {
    let _: Result<client::media::Publisher, client::media::MediaClientError> =
        client::media::Publisher::start(options, signal);
}

fn call_publisher_sent(this: &client::media::Publisher) {
    let _: tokio::sync::watch::Receiver<u64> = client::media::Publisher::sent(this);
}

async fn call_publisher_stop(this: client::media::Publisher) {
    let _: () = crate::send(client::media::Publisher::stop(this)).await;
}

async fn call_publisher_leave(this: client::media::Publisher) {
    let _: () = crate::send(client::media::Publisher::leave(this)).await;
}

fn fields_of_publisher_options(value: client::media::PublisherOptions) {
    let _: bytes::Bytes = value.clip;
    let _: bool = value.audio;
    let _: std::net::IpAddr = value.bind;
    let _: Option<client::media::OnPicture> = value.on_picture;
    let _ = client::media::PublisherOptions { ..value };
}

fn fields_of_seen(value: client::media::Seen) {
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
    let _ = client::media::Seen { ..value };
}

struct MinimalSignal;

impl client::media::Signal for MinimalSignal {
    fn offer<'life0, 'async_trait>(
        self: &'life0 Self,
        _: String,
    ) -> std::pin::Pin<
        Box<dyn Future<Output = Result<(String, String), client::media::MediaClientError>> + Send + 'async_trait>,
    >
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        unreachable!()
    }
    fn end<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 str,
    ) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        unreachable!()
    }
}

struct FullSignal;

impl client::media::Signal for FullSignal {
    fn offer<'life0, 'async_trait>(
        self: &'life0 Self,
        _: String,
    ) -> std::pin::Pin<
        Box<dyn Future<Output = Result<(String, String), client::media::MediaClientError>> + Send + 'async_trait>,
    >
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        unreachable!()
    }
    fn end<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 str,
    ) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        unreachable!()
    }
    fn left(self: &Self) {
        unreachable!()
    }
}

fn object_signal()
where
    dyn client::media::Signal: Send + Sync + 'static,
{
}

fn call_viewer_start(options: client::media::ViewerOptions, signal: std::sync::Arc<dyn client::media::Signal>) {
    let _: client::media::Viewer = client::media::Viewer::start(options, signal);
}

fn call_viewer_seen(this: &client::media::Viewer) {
    let _: tokio::sync::watch::Receiver<client::media::Seen> = client::media::Viewer::seen(this);
}

async fn call_viewer_stop(this: client::media::Viewer) {
    let _: () = crate::send(client::media::Viewer::stop(this)).await;
}

fn fields_of_viewer_options(value: client::media::ViewerOptions) {
    let _: std::net::IpAddr = value.bind;
    let _: Option<client::media::OnPicture> = value.on_picture;
    let _ = client::media::ViewerOptions { ..value };
}

fn fields_of_ivf_clip(value: client::media::ivf::Clip) {
    let _: Vec<bytes::Bytes> = value.frames;
    let _: (u32, u32) = value.rate;
    let _ = client::media::ivf::Clip { ..value };
}

fn call_ivf_clip_parse(file: &bytes::Bytes) {
    let _: Result<client::media::ivf::Clip, client::media::MediaClientError> = client::media::ivf::Clip::parse(file);
}

fn fields_of_vp8_descriptor(value: client::media::vp8::Descriptor) {
    let _: bool = value.starts;
    let _: Option<u16> = value.picture;
    let _: bool = value.keyframe;
    let _ = client::media::vp8::Descriptor { ..value };
}

fn call_vp8_frames_packet(
    this: &mut client::media::vp8::Frames,
    sequence: u16,
    timestamp: u32,
    marker: bool,
    payload: &[u8],
) {
    let _: Option<client::media::vp8::Whole> =
        client::media::vp8::Frames::packet(this, sequence, timestamp, marker, payload);
}

fn call_vp8_frames_missing(this: &client::media::vp8::Frames) {
    let _: u64 = client::media::vp8::Frames::missing(this);
}

const _: usize = client::media::vp8::PAYLOAD_MAX;

fn fields_of_vp8_whole(value: client::media::vp8::Whole) {
    let _: Option<u16> = value.picture;
    let _: bool = value.keyframe;
    let _ = client::media::vp8::Whole { ..value };
}

fn call_vp8_descriptor(payload: &[u8]) {
    let _: Option<client::media::vp8::Descriptor> = client::media::vp8::descriptor(payload);
}

fn call_vp8_packetise(frame: &bytes::Bytes, picture: u16) {
    let _: Vec<bytes::Bytes> = client::media::vp8::packetise(frame, picture);
}
