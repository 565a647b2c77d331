//! Malicious uploads: decompression bombs, polyglots, false headers and playlists with external references. Each is
//! either rejected or yields ordinary renditions.

use super::*;

/// The payload of the polyglot files. It must not appear in any rendition.
const PAYLOAD: &[u8] = b"steal()";

/// The output's width, height and duration (ms), or the rejection code.
type Expected = Result<(u32, u32, Option<u64>), &'static str>;
type Case = (&'static str, Vec<u8>, Expected);

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// Encodes a PNG chunk.
fn chunk(name: &[u8; 4], content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).unwrap().to_be_bytes();
    let named = [&name[..], content].concat();
    let crc = named.iter().fold(!0_u32, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte), |crc, _| {
            if crc & 1 == 1 { crc >> 1 ^ 0xedb8_8320 } else { crc >> 1 }
        })
    });
    [&length[..], &named, &(!crc).to_be_bytes()].concat()
}

/// A PNG that declares these dimensions, bit depth and colour type, but has almost no data.
fn png_bomb(w: u32, h: u32, [depth, colours]: [u8; 2]) -> Vec<u8> {
    let png = photo(8, 8, ImageFormat::Png);
    let size = [w.to_be_bytes(), h.to_be_bytes(), [depth, colours, 0, 0]].concat();
    [&png[..8], &chunk(b"IHDR", &[&size[..], &[0]].concat()), &png[33..]].concat()
}

const RGB: [u8; 2] = [8, 2];

/// A PNG with one extra chunk.
fn png_with_chunk(name: &[u8; 4], content: &[u8]) -> Vec<u8> {
    let png = photo(64, 64, ImageFormat::Png);
    [&png[..33], &chunk(name, content), &png[33..]].concat()
}

/// A zlib stream that inflates to 64 MB.
fn zlib_bomb() -> Vec<u8> {
    let mut png = Cursor::new(Vec::new());
    let black = DynamicImage::new_luma8(8_000, 8_000);
    black.write_to(&mut png, ImageFormat::Png).unwrap();
    let (png, mut zlib_bomb) = (png.into_inner(), Vec::new());
    let mut rest = &png[8..];
    while let Some((length, after)) = rest.split_first_chunk::<4>() {
        let (name, after) = after.split_at(4);
        let (content, after) = after.split_at(u32::from_be_bytes(*length) as usize);
        if name == b"IDAT" {
            zlib_bomb.extend(content);
        }
        rest = &after[4..];
    }
    zlib_bomb
}

/// A 64x64 JPEG altered to declare 8000x8000 pixels and 1,000 scans.
fn jpeg_scan_bomb() -> Vec<u8> {
    let mut jpeg = photo(64, 64, ImageFormat::Jpeg);
    let at = |jpeg: &[u8], marker: u8| jpeg.windows(2).position(|two| two == [0xff, marker]).unwrap();
    let size = at(&jpeg, 0xc0) + 5;
    jpeg[size..size + 4].copy_from_slice(&[0x1f, 0x40, 0x1f, 0x40]);
    let (head, scan) = jpeg.split_at(at(&jpeg, 0xda));
    let scan = &scan[..scan.len() - 2];
    [head, &scan.repeat(1_000), b"\xff\xd9"].concat()
}

/// A 64x64 extended WebP with these chunks.
fn webp(flags: u8, chunks: &[u8]) -> Vec<u8> {
    let head = [
        &b"WEBPVP8X\x0a\0\0\0"[..],
        &[flags, 0, 0, 0, 63, 0, 0, 63, 0, 0],
        chunks,
    ]
    .concat();
    let length = u32::try_from(head.len()).unwrap().to_le_bytes();
    [&b"RIFF"[..], &length, &head].concat()
}

const PLAYLIST: &[u8] = b"#EXTM3U\n#EXT-X-TARGETDURATION:1\n#EXTINF:1,\nhttp://192.0.2.1/steal\n#EXT-X-ENDLIST\n";
const FILES: &[u8] = b"#EXTM3U\n#EXTINF:1,\nfile:///etc/passwd\n#EXTINF:1,\nsubfile,,start,0,end,9,,:/etc/passwd\n\
    #EXTINF:1,\ncrypto:data:,\n";
const SVG: &[u8] = br#"<svg xmlns="http://www.w3.org/2000/svg" onload="steal()"/>"#;
const PDF: &[u8] = b"%PDF-1.4\n1 0 obj<</OpenAction<</S/JavaScript/JS(steal())>>>>endobj\n";
const ZIP: &[u8] = b"PK\x03\x04\x0a\0\0\0\0\0\0\0\0\0\0\0\0\0\x07\0\0\0\x07\0\0\0\x01\0\0\0asteal()";
const PAGE: &[u8] = b"<!doctype html><script>steal()</script>";
/// A GIF/JavaScript polyglot: its width bytes are `/*`, which opens a comment.
const SCRIPT: &[u8] =
    b"GIF89a/*\x01\0\x80\0\0\0\0\0\xff\xff\xff!\xfe\x0f*/=1;steal();/*\0,\0\0\0\0\x01\0\x01\0\0\x02\x02D\x01\0;*/";
const GIF: &[u8] = b"GIF89a\xff\xff\xff\xff\x80\0\0\0\0\0\xff\xff\xff,\0\0\0\0\xff\xff\xff\xff\0\x02\x02D\x01\0;";

fn image_cases() -> Vec<Case> {
    let [jpeg, png, plain] = [ImageFormat::Jpeg, ImageFormat::Png, ImageFormat::WebP].map(|kind| photo(64, 64, kind));
    let within = [&GIF[..6], b"\x10\0\x10\0", &GIF[10..]].concat();
    let comment = [&b"\xff\xfe\0\x29"[..], PAGE].concat();
    let larger = b"VP8 \x0a\0\0\0\x10\0\0\x9d\x01\x2a\xff\x3f\xff\x3f";
    let endless = [&plain[12..], b"EXIF\xf0\xff\xff\xff"].concat();
    let ok = |w, h| Expected::Ok((w, h, None));
    let table: [Case; 28] = [
        ("30000 by 30000 pixels", png_bomb(30_000, 30_000, RGB), Err("too_large")),
        ("a billion pixels wide", png_bomb(1 << 30, 1, RGB), Err("too_large")),
        ("no pixels", png_bomb(0, 5, RGB), Err("damaged")),
        ("too many in a square", png_bomb(16_000, 16_000, RGB), Err("too_large")),
        // Too large for this process, so it is the sandboxed decoder that finds the data missing.
        (
            "eight bytes for each of 63,992,000 pixels",
            png_bomb(8_000, 7_999, [16, 6]),
            Err("damaged"),
        ),
        // The size of a 64-megapixel phone photo, which is within the limits.
        ("a truncated photo", png_bomb(9_248, 6_944, RGB), Err("damaged")),
        ("a GIF of 65535 by 65535", GIF.into(), Err("too_large")),
        ("the same in one of 16 by 16", within, Err("too_large")),
        ("a photo in a thousand scans", jpeg_scan_bomb(), Err("too_large")),
        ("a WebP with a larger one in it", webp(0, larger), Err("too_large")),
        ("a WebP with gigabytes of EXIF", webp(8, &endless), Err("damaged")),
        ("half a photo's header", jpeg[..30].to_vec(), Err("damaged")),
        (
            "noise behind a photo's first bytes",
            [&jpeg[..4], &[0x5a; 9_000]].concat(),
            Err("damaged"),
        ),
        ("nothing", Vec::new(), Err("kind")),
        ("a playlist", PLAYLIST.into(), Err("kind")),
        ("an SVG with a script", SVG.into(), Err("kind")),
        ("a PDF with a script", PDF.into(), Err("kind")),
        ("an HTML page", PAGE.into(), Err("kind")),
        ("a ZIP archive", ZIP.into(), Err("kind")),
        ("a video", ftyp(b""), Err("kind")),
        // Read as dimensions, `<scr` is 29,500 by 29,283.
        (
            "an HTML page that begins like a GIF",
            b"GIF89a<script>steal()</script>".into(),
            Err("too_large"),
        ),
        ("a GIF that is a script", SCRIPT.into(), ok(1_920, 1)),
        (
            "a photo that is an HTML page",
            [&jpeg[..2], &comment, &jpeg[2..]].concat(),
            ok(64, 64),
        ),
        ("a photo that is a ZIP", [&png[..], ZIP].concat(), ok(64, 64)),
        ("a photo that is a PDF", [&plain[..], PDF].concat(), ok(64, 64)),
        (
            "a photo with an SVG in it",
            png_with_chunk(b"iTXt", &[&b"a\0\0\0\0\0"[..], SVG].concat()),
            ok(64, 64),
        ),
        (
            "a colour profile of 64 MB in some KB",
            png_with_chunk(b"iCCP", &[&b"a\0\0"[..], &zlib_bomb()].concat()),
            ok(64, 64),
        ),
        ("a narrow image", photo(16, 16_383, ImageFormat::Png), ok(16, 16_383)),
    ];
    table.into()
}

/// Encodes a video from an ffmpeg `lavfi` source.
fn encode_video(source: &str, kind: &str) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("film").with_extension(kind);
    let args = [
        &["-f", "lavfi", "-i", source, "-pix_fmt", "yuv420p", "-c:v", "libx264"][..],
        &[
            "-preset",
            "ultrafast",
            "-metadata",
            "comment=steal()",
            path.to_str().unwrap(),
        ],
    ];
    ffmpeg(&args.concat());
    std::fs::read(path).unwrap()
}

/// Replaces the content of the first MP4 box at `path`.
fn replace_box(mut list: &[u8], path: &[&[u8; 4]], change: &dyn Fn(&[u8]) -> Vec<u8>) -> Vec<u8> {
    let (mut all, mut found) = (Vec::new(), false);
    while let Some(length) = list.first_chunk() {
        let (one, rest) = list.split_at(u32::from_be_bytes(*length) as usize);
        list = rest;
        if found || one[4..8] != *path[0] {
            all.extend(one);
            continue;
        }
        found = true;
        let content = match &path[1..] {
            [] => change(&one[8..]),
            deeper => replace_box(&one[8..], deeper, change),
        };
        all.extend(u32::try_from(content.len() + 8).unwrap().to_be_bytes());
        all.extend(path[0]);
        all.extend(content);
    }
    assert!(found, "missing box {path:?}");
    all
}

/// Gives an MP4 an edit list that plays the whole video `times` times.
fn with_edit_list(video: &[u8], times: u32) -> Vec<u8> {
    let list = |_: &[u8]| {
        [
            &[0; 4][..],
            &times.to_be_bytes(),
            &b"\0\0\x07\xd0\0\0\0\0\0\x01\0\0".repeat(times as usize),
        ]
        .concat()
    };
    replace_box(video, &[b"moov", b"trak", b"edts", b"elst"], &list)
}

/// Overwrites a Matroska file's declared duration.
fn with_duration(video: &[u8], ms: f64) -> Vec<u8> {
    let at = video.windows(3).position(|three| three == b"\x44\x89\x88").unwrap() + 3;
    [&video[..at], &ms.to_be_bytes(), &video[at + 8..]].concat()
}

/// Files that contain no decodable video.
fn non_video_cases() -> Vec<Case> {
    // A `moov` box with an external data reference.
    let elsewhere =
        ftyp(b"\0\0\0\x30moov\0\0\0\x28trak\0\0\0\x20dinf\0\0\0\x18dref\0\0\0\0\0\0\0\x01url file:///etc/passwd");
    let table: [Case; 14] = [
        ("a playlist with an external URL", PLAYLIST.into(), Err("kind")),
        ("a playlist of a node's files", FILES.into(), Err("kind")),
        (
            "a list of files",
            b"ffconcat version 1.0\nfile /etc/passwd\n".into(),
            Err("kind"),
        ),
        (
            "a manifest",
            b"<?xml version='1.0'?><MPD><BaseURL>http://192.0.2.1/</BaseURL></MPD>".into(),
            Err("kind"),
        ),
        (
            "an SDP file",
            b"v=0\nc=IN IP4 192.0.2.1\nm=video 9 RTP/AVP 96\n".into(),
            Err("kind"),
        ),
        ("an SVG", SVG.into(), Err("kind")),
        ("a photo", photo(64, 64, ImageFormat::Jpeg), Err("kind")),
        ("nothing", Vec::new(), Err("damaged")),
        ("only an ftyp box", ftyp(b""), Err("damaged")),
        (
            "a box longer than the file",
            ftyp(b"\x7f\xff\xff\xffmoov"),
            Err("damaged"),
        ),
        (
            "a box shorter than itself",
            ftyp(b"\0\0\0\x01moov\0\0\0\0\0\0\0\x01"),
            Err("damaged"),
        ),
        ("a video in another file", elsewhere, Err("damaged")),
        (
            "noise behind a video's first bytes",
            ftyp(&[0xa5; 100_000]),
            Err("damaged"),
        ),
        (
            "noise as Matroska",
            [&b"\x1a\x45\xdf\xa3"[..], &[0x99; 50_000]].concat(),
            Err("damaged"),
        ),
    ];
    table.into()
}

fn video_cases() -> Vec<Case> {
    let (mp4, mkv) = (
        encode_video("testsrc=s=64x48:r=10:d=2", "mp4"),
        encode_video("testsrc=s=64x48:r=1:d=900", "mkv"),
    );
    let tracks = |moov: &[u8]| {
        let at = moov.windows(4).position(|four| four == b"trak").unwrap() - 4;
        let length = u32::from_be_bytes(*moov[at..].first_chunk().unwrap()) as usize;
        [moov, &moov[at..at + length].repeat(3_000)].concat()
    };
    let sample = [b"moov", b"trak", b"mdia", b"minf", b"stbl", b"stsd"];
    let wide = |stsd: &[u8]| [&stsd[..40], &30_000_u16.to_be_bytes().repeat(2), &stsd[44..]].concat();
    let page = [&b"\0\0\0\x2ffree"[..], PAGE].concat();
    let ok = |ms| Expected::Ok((64, 48, Some(ms)));
    let table: [Case; 11] = [
        ("half a video", mp4[..mp4.len() / 2].to_vec(), Err("damaged")),
        (
            "8192 by 8192 pixels",
            encode_video("color=s=8192x8192:r=5:d=0.2", "mp4"),
            Err("too_large"),
        ),
        (
            "three thousand tracks",
            replace_box(&mp4, &[b"moov"], &tracks),
            Err("too_large"),
        ),
        (
            "a declared duration of 700 s",
            with_duration(&mkv, 700e3),
            Err("too_long"),
        ),
        // Like a browser recording.
        ("no declared duration", with_duration(&mkv, f64::INFINITY), ok(600_000)),
        ("a negative duration", with_duration(&mkv, -5e3), Err("damaged")),
        ("15 minutes declared as 2 s", with_duration(&mkv, 2e3), ok(600_000)),
        (
            "a declared width of 30000",
            replace_box(&mp4, &sample, &wide),
            ok(2_000),
        ),
        ("an edit list of 100 entries", with_edit_list(&mp4, 100), ok(200_000)),
        (
            "1000 frames a second",
            encode_video("testsrc=s=64x48:r=1000:d=2", "mp4"),
            ok(2_000),
        ),
        ("a video that is an HTML page", [&mp4[..], &page].concat(), ok(2_000)),
    ];
    table.into()
}

/// Asserts that every stored file has the format of its extension and contains none of the injected payload.
fn assert_clean(dir: &std::path::Path, what: &str) {
    let files = std::fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    // The store writes to temporary names that contain `#`.
    for path in files.filter(|path| !path.to_string_lossy().contains('#')) {
        let bytes = std::fs::read(&path).unwrap();
        let is_well_formed = match path.extension().and_then(|kind| kind.to_str()) {
            Some("webp") => bytes.starts_with(b"RIFF") && bytes[4..8] == (bytes.len() as u32 - 8).to_le_bytes(),
            Some("avif") => bytes[4..].starts_with(b"ftypavif"),
            Some("ts") => bytes.len().is_multiple_of(188) && bytes.chunks(188).all(|packet| packet[0] == b'G'),
            Some("m3u8") => bytes.starts_with(b"#EXTM3U"),
            _ => false,
        };
        assert!(
            is_well_formed && !contains(&bytes, PAYLOAD),
            "{what}: {}",
            path.display()
        );
    }
}

async fn check(kind: MediaKind, table: Vec<Case>) {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    for (n, (what, bytes, expected)) in table.into_iter().enumerate() {
        let upload = format!("evil{n}");
        upload_file(&store, &upload, bytes).await;
        let result = process(&store, &upload, "lot", kind, |_| {}).await;
        let expected = expected.map_err(ProcessError::permanent);
        let size = result.as_ref().map(|info| (info.w, info.h, info.duration_ms));
        assert_eq!(size, expected.as_ref().copied(), "{what}");
        if let Ok(info) = result {
            assert!(
                info.blur.len() < 3_000,
                "{what}: the placeholder is too large for the log"
            );
            assert_clean(&dir.path().join("items/lot").join(&upload), what);
        }
    }
}

#[tokio::test]
async fn malicious_files_are_rejected_or_sanitized() {
    check(MediaKind::Image, image_cases()).await;
    check(MediaKind::Video, non_video_cases()).await;
    check(MediaKind::Video, video_cases()).await;
}

/// Measures the peak of the bytes allocated on this thread.
#[test]
fn no_image_exceeds_the_memory_limit() {
    for (what, bytes, _) in image_cases() {
        // A decoder panic counts as a rejection.
        let make = || drop(std::panic::catch_unwind(|| crate::photo::render_blocking(&bytes, None)));
        let peak = allocation_counter::measure(make).bytes_max;
        assert!(peak <= decode::BYTES_MAX, "{what}: {peak} bytes");
    }
}

/// Without the CPU limit, this file would keep a core busy almost indefinitely.
#[tokio::test]
async fn a_huge_edit_list_hits_the_cpu_limit() {
    let dir = tempfile::tempdir().unwrap();
    let video = with_edit_list(&encode_video("testsrc=s=64x48:r=10:d=2", "mp4"), 300_000);
    std::fs::write(dir.path().join("in"), video).unwrap();
    let read = ["-nostdin", "-v", "error", "-f", "mov", "-i", "in", "-f", "null", "-"].map(str::to_owned);
    let limits = sandbox::Limits {
        cpu_s: 1,
        ..sandbox::Limits::with_cpu_s(60)
    };
    let result = sandbox::run(dir.path(), limits, "ffmpeg", &read, |_| {}).await;
    assert_eq!(result, Err(ProcessError::permanent("too_large")));
}
