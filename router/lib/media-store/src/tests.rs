//! End-to-end tests with real images and videos.

mod malicious;
mod phone_media;

use super::*;
use bytes::Bytes;
use futures_util::stream;
use image::{DynamicImage, ImageFormat, RgbImage};
use object_store::{local::LocalFileSystem, path::Path};
use std::{io::Cursor, process::Command, sync::Arc};

fn store(dir: &std::path::Path) -> MediaStore {
    let objects = LocalFileSystem::new_with_prefix(dir)
        .unwrap()
        .with_automatic_cleanup(true);
    MediaStore::new(Arc::new(objects), Path::default(), None, true)
}

/// An image whose top half is red and bottom half blue.
fn photo(w: u32, h: u32, format: ImageFormat) -> Vec<u8> {
    let pixels = RgbImage::from_fn(w, h, |_, y| {
        if y < h / 2 { [200, 20, 20] } else { [20, 20, 200] }.into()
    });
    let mut bytes = Cursor::new(Vec::new());
    DynamicImage::ImageRgb8(pixels).write_to(&mut bytes, format).unwrap();
    bytes.into_inner()
}

async fn upload_file(store: &MediaStore, upload: &str, bytes: Vec<u8>) {
    let head = UploadMeta {
        auction: "lot".into(),
        owner: "sue".into(),
        // The file name is metadata and is never used as a path.
        name: "../../a.jpg".into(),
        metadata: None,
        bytes: bytes.len() as u64,
        since_ms: 0,
    };
    store.create_upload(upload, &head).await.unwrap();
    let length = bytes.len() as u64;
    let body = stream::iter([Ok::<_, ()>(Bytes::from(bytes))]);
    assert_eq!(store.append(upload, 0, length, body).await.unwrap(), length);
}

async fn file(store: &MediaStore, media_id: &str, name: &str) -> Vec<u8> {
    use futures_util::TryStreamExt as _;
    let size = store.size("lot", media_id, name).await.unwrap().unwrap();
    let parts: Vec<Bytes> = store
        .read("lot", media_id, name, 0..size)
        .await
        .unwrap()
        .try_collect()
        .await
        .unwrap();
    parts.concat()
}

#[tokio::test]
async fn a_photo_is_rotated_resized_and_stripped_of_exif() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let original = photo(2_400, 1_600, ImageFormat::Jpeg);
    // EXIF with a 90° rotation and a camera name that must not leak.
    let exif = [
        &b"Exif\0\0MM\0\x2a\0\0\0\x08\0\x02"[..],
        b"\x01\x12\0\x03\0\0\0\x01\0\x06\0\0",
        b"\x01\x0f\0\x02\0\0\0\x10\0\0\0\x26",
        b"\0\0\0\0SECRETCAMERA123\0",
    ]
    .concat();
    let length = u16::try_from(exif.len() + 2).unwrap().to_be_bytes();
    let rotated = [&original[..2], b"\xff\xe1", &length, &exif, &original[2..]].concat();
    upload_file(&store, "a", rotated).await;
    let info = process(&store, "a", "lot", MediaKind::Image, |_| {}).await.unwrap();
    assert_eq!(
        (info.w, info.h, info.sizes.as_slice()),
        (1_600, 2_400, &[320, 960, 1_600][..]),
        "upright"
    );
    assert!(
        info.blur.starts_with("data:image/webp;base64,") && info.blur.len() < 600,
        "{}",
        info.blur
    );
    for width in info.sizes {
        let bytes = file(&store, "a", &format!("w{width}.webp")).await;
        assert!(!bytes.windows(6).any(|part| part == b"SECRET"));
        let decoded = image::load_from_memory(&bytes).unwrap();
        assert_eq!(decoded.width(), width);
        // The red top half is now on the right.
        let right = decoded.to_rgb8().get_pixel(width - 5, decoded.height() / 2).0;
        assert!(right[0] > 150 && right[2] < 90, "{right:?}");
    }
}

/// Runs ffmpeg outside the sandbox and returns its stdout.
fn ffmpeg(args: &[&str]) -> Vec<u8> {
    let result = Command::new("ffmpeg")
        .args(["-v", "error"])
        .args(args)
        .output()
        .unwrap();
    assert!(result.status.success(), "{}", String::from_utf8_lossy(&result.stderr));
    result.stdout
}

#[tokio::test]
async fn avif_is_smaller_than_webp_and_looks_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let source = [
        "-f",
        "lavfi",
        "-i",
        "testsrc2=s=1200x800",
        "-frames:v",
        "1",
        "-f",
        "image2pipe",
        "-c:v",
        "png",
        "-",
    ];
    let source = Bytes::from(ffmpeg(&source));
    let renditions = crate::photo::render(source.clone()).await.unwrap();
    for (name, bytes) in renditions.files {
        store.put("lot", "a", &name, bytes).await.unwrap();
    }
    avif::encode(&store, "lot", "a", renditions.avif_input.unwrap())
        .await
        .unwrap();
    for width in [1_200, 960, 320] {
        let webp = file(&store, "a", &format!("w{width}.webp")).await;
        let name = format!("w{width}.avif");
        // At a small size, AVIF may be no smaller than WebP.
        let Some(size) = store.size("lot", "a", &name).await.unwrap() else {
            assert!(width < 1_200);
            continue;
        };
        assert!(size < webp.len() as u64, "{width}: {size} bytes");
        let path = dir.path().join("items/lot/a").join(name);
        let avif_pixels = ffmpeg(&["-i", path.to_str().unwrap(), "-f", "rawvideo", "-pix_fmt", "rgb24", "-"]);
        let webp = image::load_from_memory(&webp).unwrap().to_rgb8().into_raw();
        assert_eq!(avif_pixels.len(), webp.len(), "{width}");
        let total_diff: u64 = avif_pixels
            .iter()
            .zip(&webp)
            .map(|(a, b)| u64::from(a.abs_diff(*b)))
            .sum();
        assert!(
            total_diff < 6 * webp.len() as u64,
            "{width}: {total_diff} in {}",
            webp.len()
        );
    }
    // An image that is deleted during encoding leaves no AVIF behind.
    store.delete_media("lot", "a").await.unwrap();
    let again = crate::photo::render(source).await.unwrap().avif_input.unwrap();
    avif::encode(&store, "lot", "a", again).await.unwrap();
    assert_eq!(store.size("lot", "a", "w1200.avif").await.unwrap(), None);
}

#[tokio::test]
async fn an_interrupted_upload_resumes() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let all: Vec<u8> = (0..9_000_000_u32).map(|n| (n / 7) as u8).collect();
    let head = UploadMeta {
        auction: "lot".into(),
        owner: "sue".into(),
        name: "a".into(),
        metadata: Some("filename YQ==".into()),
        bytes: 9_000_000,
        since_ms: 5,
    };
    store.create_upload("u", &head).await.unwrap();
    assert_eq!(store.upload_meta("u").await.unwrap(), Some(head));
    assert_eq!(
        (store.upload_meta("x").await.unwrap(), store.offset("u").await.unwrap()),
        (None, 0)
    );
    let parts = all.chunks(1_000_000).map(|part| Ok(Bytes::copy_from_slice(part)));
    let broken = parts.take(5).chain([Err("gone")]);
    assert_eq!(
        store.append("u", 0, 9_000_000, stream::iter(broken)).await.unwrap(),
        5_000_000
    );
    assert_eq!(store.offset("u").await.unwrap(), 5_000_000);
    // Bytes beyond the upload's length are discarded.
    let rest = [
        Ok::<_, ()>(Bytes::copy_from_slice(&all[5_000_000..])),
        Ok(Bytes::from_static(b"more")),
    ];
    assert_eq!(
        store
            .append("u", 5_000_000, 4_000_000, stream::iter(rest))
            .await
            .unwrap(),
        9_000_000
    );
    assert!(store.read_upload("u", u64::MAX).await.unwrap() == all);
    // A directory that cannot be listed does not hide the other uploads.
    std::fs::create_dir(dir.path().join("uploads/a")).unwrap();
    std::os::unix::fs::symlink("loop", dir.path().join("uploads/a/loop")).unwrap();
    assert!(store.stale_uploads(1).await.unwrap().is_empty());
    assert_eq!(store.stale_uploads(u64::MAX).await.unwrap(), ["u"]);
    store.delete_upload("u").await.unwrap();
    assert_eq!(store.upload_meta("u").await.unwrap(), None);
}

#[test]
fn leftover_temporary_files_are_deleted_but_not_the_volumes_own() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["lost+found", ".tmp1/out"] {
        std::fs::create_dir_all(dir.path().join(name)).unwrap();
    }
    std::fs::write(dir.path().join(".tmp2"), "x").unwrap();
    store(dir.path()).with_scratch_dir(dir.path()).unwrap();
    let left = std::fs::read_dir(dir.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name());
    assert_eq!(left.collect::<Vec<_>>(), ["lost+found"]);
}

#[tokio::test]
async fn an_upload_resumes_despite_missing_and_overlapping_chunks() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let all: Vec<u8> = (0..16 << 20_u32).map(|n| (n / 7) as u8).collect();
    let parts = |from: usize, each| {
        all[from..]
            .chunks(each)
            .map(|part| Ok::<_, ()>(Bytes::copy_from_slice(part)))
    };
    let length = all.len() as u64;
    store
        .append("u", 0, length, stream::iter(parts(0, 1 << 20)))
        .await
        .unwrap();
    // Chunks are written concurrently, so the second can be lost while the third and fourth survive.
    let mut files = std::fs::read_dir(dir.path().join("uploads/u")).unwrap();
    let second = |file: &std::fs::DirEntry| {
        file.file_name()
            .to_string_lossy()
            .starts_with(&format!("{:016x}", 4 << 20))
    };
    std::fs::remove_file(files.find_map(|file| file.ok().filter(second)).unwrap().path()).unwrap();
    assert_eq!(store.offset("u").await.unwrap(), 4 << 20);
    let rest = stream::iter(parts(4 << 20, 5 << 20));
    assert_eq!(
        store.append("u", 4 << 20, length - (4 << 20), rest).await.unwrap(),
        length
    );
    assert_eq!(store.offset("u").await.unwrap(), length);
    // The broken connection's handler writes its partial chunk late, overlapping stored data.
    let late = stream::iter(parts(4 << 20, 1 << 20).take(1));
    store.append("u", 4 << 20, length, late).await.unwrap();
    assert_eq!(store.offset("u").await.unwrap(), length);
    assert!(store.read_upload("u", u64::MAX).await.unwrap() == all);
    assert_eq!(store.magic_bytes("u").await.unwrap(), all[..SNIFF_BYTES]);
}

#[tokio::test]
async fn appending_does_not_list_the_chunks_that_this_node_has_seen() {
    let dir = tempfile::tempdir().unwrap();
    let (here, elsewhere) = (store(dir.path()), store(dir.path()));
    let ten_bytes = || stream::iter([Ok::<_, ()>(Bytes::from(vec![7; 10]))]);
    for (node, at) in [(&here, 0), (&here, 10), (&elsewhere, 20)] {
        assert_eq!(node.offset_for_append("u", at).await.unwrap(), at);
        assert_eq!(node.append("u", at, 100 - at, ten_bytes()).await.unwrap(), at + 10);
    }
    // A client that repeats its last request learns of the other node's chunk.
    assert_eq!(here.offset_for_append("u", 20).await.unwrap(), 30);
    here.append("u", 30, 70, ten_bytes()).await.unwrap();
    // Without the first chunk, any listing from the start finds the offset 0.
    let chunks = std::fs::read_dir(dir.path().join("uploads/u")).unwrap();
    std::fs::remove_file(chunks.map(|chunk| chunk.unwrap().path()).min().unwrap()).unwrap();
    assert_eq!(here.offset("u").await.unwrap(), 0);
    for node in [&here, &elsewhere] {
        assert_eq!(node.offset_for_append("u", 40).await.unwrap(), 40);
    }
}

#[tokio::test]
async fn magic_bytes_are_read_across_tiny_chunks() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    for at in 0..100 {
        let byte = stream::iter([Ok::<_, ()>(Bytes::from(vec![u8::try_from(at).unwrap()]))]);
        assert_eq!(store.append("u", at, 1, byte).await.unwrap(), at + 1);
    }
    assert_eq!(
        store.magic_bytes("u").await.unwrap(),
        (0..100).collect::<Vec<u8>>()[..SNIFF_BYTES.min(100)]
    );
}

fn ftyp(rest: &[u8]) -> Vec<u8> {
    [b"\0\0\0\x14ftypisom\0\0\0\0isom", rest].concat()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_video_is_transcoded_in_an_isolated_sandbox() {
    assert_eq!(
        sandbox::FFMPEG.ready(&std::env::temp_dir()).await,
        Ok(()),
        "ffmpeg and bubblewrap must be installed"
    );
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let video = dir.path().join("film.mp4");
    // With cover art and subtitles, as video editors add them.
    let source = "-f lavfi -i testsrc=s=1280x720:d=6 -f lavfi -i sine=d=6 -f lavfi -i color=d=0.04 -f srt -i";
    let subtitles = "data:,1\n00:00:00,000 --> 00:00:04,000\nSECRET\n";
    let output_args = "-map 0 -map 1 -map 2 -map 3 -pix_fmt yuv420p -c:v libx264 -preset ultrafast -c:v:1 png \
        -pix_fmt:v:1 rgb24 -disposition:v:1 attached_pic -c:s mov_text -metadata comment=SECRET";
    let args = source.split(' ').chain([subtitles]).chain(output_args.split(' '));
    ffmpeg(&args.chain([video.to_str().unwrap()]).collect::<Vec<_>>());
    upload_file(&store, "f", std::fs::read(&video).unwrap()).await;
    let done = std::sync::atomic::AtomicU32::new(0);
    let info = process(&store, "f", "lot", MediaKind::Video, |ppm| {
        done.store(ppm, std::sync::atomic::Ordering::Relaxed);
    })
    .await
    .unwrap();
    assert_eq!((info.w, info.h, info.duration_ms), (1_280, 720, Some(6_000)));
    assert!(done.into_inner() > 500_000);
    let index = String::from_utf8(file(&store, "f", "index.m3u8").await).unwrap();
    assert_eq!(index.matches("#EXT-X-STREAM-INF").count(), 2, "{index}");
    let list = String::from_utf8(file(&store, "f", "1.m3u8").await).unwrap();
    assert!(list.contains("1_0001.ts") && list.contains("#EXT-X-ENDLIST"), "{list}");
    assert!(
        !file(&store, "f", "0_0000.ts")
            .await
            .windows(6)
            .any(|part| part == b"SECRET")
    );

    // A sandboxed process sees no host files and no other process.
    let script = format!(
        "
import os
for path in '/etc/passwd', '/root', '/home', '/tmp', '/var', '{}': os.path.exists(path) and print(path)
try: os.kill({}, 0)
except OSError: print(*sorted(os.listdir('/work')))
",
        video.display(),
        std::process::id()
    );
    let (work_dir, mut lines) = (tempfile::tempdir().unwrap(), Vec::new());
    std::fs::write(work_dir.path().join("in"), "a film").unwrap();
    let result = sandbox::run(
        work_dir.path(),
        sandbox::Limits::with_cpu_s(20),
        "python3",
        &["-c".into(), script],
        |line| {
            lines.push(line.to_owned());
        },
    )
    .await;
    assert_eq!((result, lines), (Ok(()), vec!["in".to_owned()]));
}
