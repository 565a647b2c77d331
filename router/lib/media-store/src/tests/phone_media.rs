//! Photos and videos as phones, cameras and editors write them. Each shows four flat quadrants, whose sRGB colours are
//! checked in the renditions.

use super::*;
use image::{ImageEncoder, codecs::jpeg::JpegEncoder};
use moxcms::ColorProfile;
use std::{fs, path::PathBuf};
use tempfile::TempDir;

/// Colours from top left to bottom right.
type Quadrants = [[u8; 3]; 4];

const SRGB: Quadrants = [[200, 40, 40], [40, 160, 60], [40, 60, 200], [230, 200, 40]];
/// The same colours in Display P3, and in BT.2100 PQ and HLG with white at 203 nits, by the standards' formulas.
const P3: Quadrants = [[184, 56, 49], [80, 158, 73], [44, 59, 192], [225, 201, 77]];
const PQ: Quadrants = [[122, 80, 67], [97, 119, 84], [78, 77, 131], [138, 134, 87]];
const HLG: Quadrants = [[156, 65, 47], [92, 143, 68], [65, 63, 180], [177, 168, 68]];
/// Signal values, primaries and transfer function.
const TAGGED: [(Quadrants, &str, &str); 3] = [
    (P3, "smpte432", "iec61966-2-1"),
    (PQ, "bt2020", "smpte2084"),
    (HLG, "bt2020", "arib-std-b67"),
];
/// Allowed error per channel. Unconverted Display P3 is off by 40, and unconverted HDR by more than 50.
const TOLERANCE: u8 = 8;
const HDR_TOLERANCE: u8 = 24;

/// A 1536x1152 HEIC in tiles of 512 pixels, stored sideways with an `irot` property.
const TILED_HEIC: &[u8] = include_bytes!("tiled-rotated.heic");
/// A 64x48 JPEG with a press-like CMYK profile, and its colours according to Little CMS.
const CMYK_JPEG: &[u8] = include_bytes!("cmyk.jpg");
const CMYK_IN_SRGB: Quadrants = [[39, 173, 231], [231, 39, 137], [38, 164, 43], [34, 23, 124]];
const H264: &str = "-pix_fmt yuv420p -c:v libx264 -preset ultrafast";

fn quadrants(w: u32, h: u32, colors: Quadrants) -> RgbImage {
    RgbImage::from_fn(w, h, |x, y| colors[(2 * y / h * 2 + 2 * x / w) as usize].into())
}

fn assert_colors(image: &RgbImage, expected: Quadrants, tolerance: u8, what: &str) {
    let (w, h) = image.dimensions();
    let found = [(1, 1), (3, 1), (1, 3), (3, 3)].map(|(x, y)| image.get_pixel(x * w / 4, y * h / 4).0);
    let mut channels = found.as_flattened().iter().zip(expected.as_flattened());
    let is_close = channels.all(|(found, expected)| found.abs_diff(*expected) <= tolerance);
    assert!(is_close, "{what}: {found:?}, expected {expected:?}");
}

/// A store, and a directory in which to generate its uploads.
struct Studio {
    dir: TempDir,
    store: MediaStore,
}

impl Studio {
    /// The directory starts with `source.png`.
    fn new(w: u32, h: u32, colors: Quadrants) -> Studio {
        let dir = tempfile::tempdir().unwrap();
        quadrants(w, h, colors).save(dir.path().join("source.png")).unwrap();
        let store = store(dir.path());
        Studio { dir, store }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs a command line in the directory and returns its stdout.
    fn run(&self, line: &str) -> Vec<u8> {
        let mut words = line.split_whitespace();
        let mut command = Command::new(words.next().unwrap());
        let output = command.args(words).current_dir(self.dir.path()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    /// Runs ffmpeg and returns the file that it wrote.
    fn encode(&self, args: &str, name: &str) -> Vec<u8> {
        self.run(&format!("ffmpeg -v error -y {args} {name}"));
        fs::read(self.path(name)).unwrap()
    }

    /// Processes a file as the upload `a`, replacing any earlier one.
    async fn process(&self, bytes: &[u8]) -> Result<MediaInfo, ProcessError> {
        self.store.delete_upload("a").await.unwrap();
        upload_file(&self.store, "a", bytes.to_vec()).await;
        process(&self.store, "a", "lot", sniff(bytes).unwrap(), |_| {}).await
    }

    /// Processes a file, and checks the size and colours of its largest rendition or poster.
    async fn check(&self, bytes: &[u8], size: (u32, u32), colors: Quadrants, tolerance: u8) -> MediaInfo {
        let info = self.process(bytes).await.unwrap();
        let webp = file(&self.store, "a", &format!("w{}.webp", info.w)).await;
        let image = image::load_from_memory(&webp).unwrap().to_rgb8();
        assert_eq!((info.w, info.h), size);
        assert!(image.width() == size.0 && image.height().abs_diff(size.1) <= 1);
        assert_colors(&image, colors, tolerance, "image");
        info
    }

    /// These entries of the best HLS rendition's first stream of a type (`v` or `a`), separated by commas.
    fn hls_stream(&self, kind: &str, entries: &str) -> String {
        let csv = self.run(&format!(
            "ffprobe -v error -of csv=p=0 -select_streams {kind} -show_entries stream={entries} \
             items/lot/a/0.m3u8"
        ));
        let csv = String::from_utf8(csv).unwrap();
        csv.lines().next().unwrap_or_default().trim_end_matches(',').to_owned()
    }

    fn first_hls_frame(&self) -> RgbImage {
        let png = self.encode("-i items/lot/a/0_0000.ts -frames:v 1", "frame.png");
        image::load_from_memory(&png).unwrap().to_rgb8()
    }
}

/// ffmpeg arguments for 10-bit output with this colour description.
fn tagged(primaries: &str, transfer: &str) -> String {
    format!(
        "-vf scale=out_color_matrix=bt2020,setparams=colorspace=bt2020nc:color_primaries={primaries}:\
         color_trc={transfer} -pix_fmt yuv420p10le"
    )
}

fn jpeg_with_profile(image: &DynamicImage, icc: Vec<u8>) -> Vec<u8> {
    let mut jpeg = Vec::new();
    let mut encoder = JpegEncoder::new_with_quality(&mut jpeg, 95);
    encoder.set_icc_profile(icc).unwrap();
    image.write_with_encoder(encoder).unwrap();
    jpeg
}

#[tokio::test]
async fn heic_and_avif_are_decoded_upright() {
    let studio = Studio::new(640, 480, SRGB);
    studio.check(TILED_HEIC, (1_536, 1_152), SRGB, TOLERANCE).await;
    let avif = studio.encode("-i source.png -pix_fmt yuv420p -cpu-used 8", "photo.avif");
    studio.check(&avif, (640, 480), SRGB, TOLERANCE).await;
}

#[tokio::test]
async fn icc_profiles_are_converted_to_srgb() {
    let studio = Studio::new(2, 2, SRGB);
    let photo = DynamicImage::ImageRgb8(quadrants(64, 48, P3));
    let p3 = jpeg_with_profile(&photo, ColorProfile::new_display_p3().encode().unwrap());
    studio.check(&p3, (64, 48), SRGB, TOLERANCE).await;
    studio.check(CMYK_JPEG, (64, 48), CMYK_IN_SRGB, TOLERANCE).await;

    let gray = |levels: [u8; 4]| levels.map(|level| [level; 3]);
    let linear = DynamicImage::ImageRgb8(quadrants(64, 48, gray([13, 55, 134, 255]))).grayscale();
    let linear = jpeg_with_profile(&linear, ColorProfile::new_gray_with_gamma(1.0).encode().unwrap());
    studio
        .check(&linear, (64, 48), gray([64, 128, 192, 255]), TOLERANCE)
        .await;

    let unreadable = jpeg_with_profile(&photo, vec![7; 500]);
    studio.check(&unreadable, (64, 48), P3, TOLERANCE).await;
}

#[tokio::test]
async fn wide_gamut_and_hdr_photos_are_converted_to_srgb() {
    for (signal, primaries, transfer) in TAGGED {
        let studio = Studio::new(320, 180, signal);
        let args = format!("-i source.png {} -cpu-used 8", tagged(primaries, transfer));
        let avif = studio.encode(&args, "photo.avif");
        studio.check(&avif, (320, 180), SRGB, HDR_TOLERANCE).await;
    }
}

#[tokio::test]
async fn a_200_megapixel_photo_is_scaled_down_outside_this_process() {
    let studio = Studio::new(2, 2, SRGB);
    studio.run("vips zoom source.png photo.jpg 8160 6120");
    let jpeg = fs::read(studio.path("photo.jpg")).unwrap();
    let sandboxed = decode::DecoderChoice::Vips(decode::VipsInput::Large);
    assert_eq!(decode::choose_decoder(&jpeg), Ok(sandboxed));
    studio.check(&jpeg, (1_920, 1_440), SRGB, TOLERANCE).await;
}

#[tokio::test]
async fn a_tall_image_keeps_its_proportions_and_most_of_its_width() {
    let studio = Studio::new(2, 2, SRGB);
    studio.run("vips zoom source.png tall.jpg 50 10000");
    let jpeg = fs::read(studio.path("tall.jpg")).unwrap();
    let info = studio.check(&jpeg, (81, 16_200), SRGB, TOLERANCE).await;
    assert_eq!(info.sizes, [81]);
}

#[test]
fn a_refusal_names_its_limit() {
    let too_large = crate::describe_limit("too_large").unwrap();
    for limit in ["250 megapixels", "32766 pixels a side", "8192x4352"] {
        assert!(too_large.contains(limit), "{too_large}");
    }
    assert!(crate::describe_limit("too_long").unwrap().contains(" 600 seconds"));
    assert_eq!(crate::describe_limit("damaged"), None);
}

#[test]
fn images_past_the_limits_are_refused_from_their_headers() {
    // The grid's `ispe` property: its stored width and height.
    let size = [1_152_u32.to_be_bytes(), 1_536_u32.to_be_bytes()].concat();
    let at = TILED_HEIC.windows(8).position(|bytes| bytes == size).unwrap();
    for (w, h, is_refused) in [
        (16_320_u32, 12_240_u32, false),
        (16_000, 16_000, true),
        (100, 32_766, false),
        (100, 32_767, true),
    ] {
        let heic = [
            &TILED_HEIC[..at],
            &w.to_be_bytes(),
            &h.to_be_bytes(),
            &TILED_HEIC[at + 8..],
        ]
        .concat();
        let expected = is_refused.then(|| ProcessError::permanent("too_large"));
        assert_eq!(decode::choose_decoder(&heic).err(), expected, "{w}x{h}");
    }
}

#[tokio::test]
async fn truncated_files_are_refused() {
    let studio = Studio::new(2, 2, SRGB);
    let still = "-f lavfi -i testsrc2=s=320x240 -frames:v 1";
    let video = format!("-f lavfi -i testsrc2=s=320x240:d=2 {H264}");
    for (name, args) in [
        ("a.jpg", still.to_owned()),
        ("a.png", still.to_owned()),
        ("a.gif", still.to_owned()),
        ("a.webp", still.to_owned()),
        ("a.avif", format!("{still} -cpu-used 8")),
        ("a.mp4", format!("{video} -movflags faststart")),
        ("fragmented.mp4", format!("{video} -movflags frag_keyframe+empty_moov")),
        ("a.mkv", video),
    ] {
        let whole = studio.encode(&args, name);
        assert_eq!(studio.process(&whole).await.map(|info| info.w), Ok(320), "{name}");
        let half = studio.process(&whole[..whole.len() / 2]).await;
        assert_eq!(half, Err(ProcessError::permanent("damaged")), "{name}");
    }
    for end in 12..TILED_HEIC.len() {
        let result = decode::choose_decoder(&TILED_HEIC[..end]);
        assert_eq!(result, Err(ProcessError::permanent("damaged")), "{end} bytes of HEIC");
    }
}

#[tokio::test]
async fn wide_gamut_and_hdr_videos_and_their_posters_become_bt709() {
    for (signal, primaries, transfer) in TAGGED {
        let studio = Studio::new(640, 360, signal);
        let args = format!("-loop 1 -i source.png -t 0.2 {}", tagged(primaries, transfer));
        let video = studio.encode(&format!("{args} -c:v libx265 -preset ultrafast"), "video.mov");
        studio.check(&video, (640, 360), SRGB, HDR_TOLERANCE).await;
        assert_colors(&studio.first_hls_frame(), SRGB, HDR_TOLERANCE, transfer);
        let tags = studio.hls_stream("v", "pix_fmt,color_space,color_transfer,color_primaries");
        assert_eq!(tags, "yuv420p,bt709,bt709,bt709", "{transfer}");
    }
}

#[tokio::test]
async fn an_8k_video_is_scaled_down() {
    let studio = Studio::new(16, 16, SRGB);
    let args = format!("-loop 1 -i source.png -frames:v 2 -vf scale=7680:4320:flags=neighbor {H264}");
    let video = studio.encode(&args, "video.mp4");
    studio.check(&video, (1_920, 1_080), SRGB, TOLERANCE).await;
    assert_eq!(studio.hls_stream("v", "width,height"), "1920,1080");
}

#[tokio::test]
async fn stills_and_slideshows_play_to_their_end_at_a_normal_frame_rate() {
    let studio = Studio::new(64, 48, SRGB);
    for (name, args, seconds) in [
        ("still.mp4", "-i source.png -f lavfi -i sine=d=6", 6),
        ("no-duration.mkv", "-i source.png -f lavfi -i sine=d=6 -live 1", 6),
        ("silent.mp4", "-i source.png", 1),
        ("slides.mp4", "-loop 1 -r 0.5 -i source.png -t 12", 12),
    ] {
        let video = studio.encode(&format!("{args} {H264}"), name);
        let info = studio.check(&video, (64, 48), SRGB, TOLERANCE).await;
        let duration_ms = info.duration_ms.unwrap();
        assert!(duration_ms.abs_diff(seconds * 1_000) <= 100, "{name}: {duration_ms} ms");
        let rate = studio.hls_stream("v", "r_frame_rate");
        assert!(matches!(rate.as_str(), "25/1" | "30/1"), "{name}: {rate}");
    }
}

#[tokio::test]
async fn non_square_pixels_become_square() {
    let studio = Studio::new(720, 480, SRGB);
    for (pixel_aspect, poster, hls) in [("32/27", (853, 480), "640,360,1:1"), ("8/9", (640, 480), "480,360,1:1")] {
        let args = format!("-loop 1 -i source.png -t 0.2 -vf setsar={pixel_aspect} {H264}");
        studio
            .check(&studio.encode(&args, "video.mp4"), poster, SRGB, TOLERANCE)
            .await;
        assert_eq!(studio.hls_stream("v", "width,height,sample_aspect_ratio"), hls);
    }
}

#[tokio::test]
async fn a_track_with_an_unlisted_codec_is_skipped() {
    let studio = Studio::new(64, 48, SRGB);
    let inputs = "-loop 1 -i source.png -f lavfi -i sine -t 1 -map 0 -map 1";
    for (audio, expected) in [
        ("-c:a pcm_f32be", "aac"),
        ("-map 1 -c:a:0 adpcm_ima_qt -c:a:1 aac", "aac"),
        ("-c:a adpcm_ima_qt", ""),
    ] {
        let video = studio.encode(&format!("{inputs} {audio} {H264}"), "video.mov");
        studio.check(&video, (64, 48), SRGB, TOLERANCE).await;
        assert_eq!(studio.hls_stream("a", "codec_name"), expected, "{audio}");
    }
    let unlisted_video = studio.encode(&format!("{inputs} -c:v qtrle"), "video.mov");
    assert_eq!(
        studio.process(&unlisted_video).await,
        Err(ProcessError::permanent("kind"))
    );
}
