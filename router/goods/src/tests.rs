//! Real pictures and films.

#![allow(clippy::unwrap_used)]

mod malicious;

use super::*;
use bytes::Bytes;
use futures_util::stream;
use image::{DynamicImage, ImageFormat, RgbImage};
use object_store::{local::LocalFileSystem, path::Path};
use std::{io::Cursor, process::Command, sync::Arc};

fn store(dir: &std::path::Path) -> Store {
    let objects = LocalFileSystem::new_with_prefix(dir)
        .unwrap()
        .with_automatic_cleanup(true);
    Store::new(Arc::new(objects), Path::default(), None, true)
}

/// A picture that is red at its top and blue below.
fn photo(w: u32, h: u32, format: ImageFormat) -> Vec<u8> {
    let pixels = RgbImage::from_fn(w, h, |_, y| {
        if y < h / 2 { [200, 20, 20] } else { [20, 20, 200] }.into()
    });
    let mut bytes = Cursor::new(Vec::new());
    DynamicImage::ImageRgb8(pixels).write_to(&mut bytes, format).unwrap();
    bytes.into_inner()
}

async fn send(store: &Store, upload: &str, bytes: Vec<u8>) {
    let head = Head {
        auction: "lot".into(),
        owner: "sue".into(),
        // It is told, and no path.
        name: "../../a.jpg".into(),
        metadata: None,
        bytes: bytes.len() as u64,
        since_ms: 0,
    };
    store.begin(upload, &head).await.unwrap();
    let room = bytes.len() as u64;
    let body = stream::iter([Ok::<_, ()>(Bytes::from(bytes))]);
    assert_eq!(store.take(upload, 0, room, body).await.unwrap(), room);
}

async fn file(store: &Store, good: &str, name: &str) -> Vec<u8> {
    use futures_util::TryStreamExt as _;
    let size = store.size("lot", good, name).await.unwrap().unwrap();
    let parts: Vec<Bytes> = store
        .read("lot", good, name, 0..size)
        .await
        .unwrap()
        .try_collect()
        .await
        .unwrap();
    parts.concat()
}

#[tokio::test]
async fn a_photo_is_made_upright_smaller_and_says_nothing_of_its_camera() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let plain = photo(2_400, 1_600, ImageFormat::Jpeg);
    // EXIF: turned by a quarter, and a word that must not get out.
    let exif = [
        &b"Exif\0\0MM\0\x2a\0\0\0\x08\0\x02"[..],
        b"\x01\x12\0\x03\0\0\0\x01\0\x06\0\0",
        b"\x01\x0f\0\x02\0\0\0\x10\0\0\0\x26",
        b"\0\0\0\0SECRETCAMERA123\0",
    ]
    .concat();
    let length = u16::try_from(exif.len() + 2).unwrap().to_be_bytes();
    let turned = [&plain[..2], b"\xff\xe1", &length, &exif, &plain[2..]].concat();
    send(&store, "a", turned).await;
    let shown = work(&store, "a", "lot", Kind::Picture, |_| {}).await.unwrap();
    assert_eq!(
        (shown.w, shown.h, shown.sizes.as_slice()),
        (1_600, 2_400, &[320, 960, 1_600][..]),
        "upright"
    );
    assert!(
        shown.blur.starts_with("data:image/webp;base64,") && shown.blur.len() < 600,
        "{}",
        shown.blur
    );
    for width in shown.sizes {
        let bytes = file(&store, "a", &format!("w{width}.webp")).await;
        assert!(!bytes.windows(6).any(|part| part == b"SECRET"));
        let picture = image::load_from_memory(&bytes).unwrap();
        assert_eq!(picture.width(), width);
        // What was the top is on the right now.
        let right = picture.to_rgb8().get_pixel(width - 5, picture.height() / 2).0;
        assert!(right[0] > 150 && right[2] < 90, "{right:?}");
    }
}

/// Runs ffmpeg; what it gives out.
fn ffmpeg(args: &[&str]) -> Vec<u8> {
    let ran = Command::new("ffmpeg")
        .args(["-v", "error"])
        .args(args)
        .output()
        .unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    ran.stdout
}

#[tokio::test]
async fn a_picture_gets_smaller_once_it_can_be_seen_and_looks_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let drawn = [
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
    let drawn = Bytes::from(ffmpeg(&drawn));
    let made = resize::make(drawn.clone()).await.unwrap();
    for (name, bytes) in made.files {
        store.put("lot", "a", &name, bytes).await.unwrap();
    }
    avif::add(&store, "lot", "a", made.plain.unwrap()).await.unwrap();
    for width in [1_200, 960, 320] {
        let webp = file(&store, "a", &format!("w{width}.webp")).await;
        let name = format!("w{width}.avif");
        // A small one may be as small already.
        let Some(size) = store.size("lot", "a", &name).await.unwrap() else {
            assert!(width < 1_200);
            continue;
        };
        assert!(size < webp.len() as u64, "{width}: {size} bytes");
        let path = dir.path().join("items/lot/a").join(name);
        let seen = ffmpeg(&["-i", path.to_str().unwrap(), "-f", "rawvideo", "-pix_fmt", "rgb24", "-"]);
        let webp = image::load_from_memory(&webp).unwrap().to_rgb8().into_raw();
        assert_eq!(seen.len(), webp.len(), "{width}");
        let off: u64 = seen.iter().zip(&webp).map(|(a, b)| u64::from(a.abs_diff(*b))).sum();
        assert!(off < 6 * webp.len() as u64, "{width}: {off} in {}", webp.len());
    }
    // Whoever takes it away meanwhile has taken all of it away.
    store.drop("lot", "a").await.unwrap();
    let again = resize::make(drawn).await.unwrap().plain.unwrap();
    avif::add(&store, "lot", "a", again).await.unwrap();
    assert_eq!(store.size("lot", "a", "w1200.avif").await.unwrap(), None);
}

#[tokio::test]
async fn an_upload_goes_on_where_it_broke_off() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let all: Vec<u8> = (0..9_000_000_u32).map(|n| (n / 7) as u8).collect();
    let head = Head {
        auction: "lot".into(),
        owner: "sue".into(),
        name: "a".into(),
        metadata: Some("filename YQ==".into()),
        bytes: 9_000_000,
        since_ms: 5,
    };
    store.begin("u", &head).await.unwrap();
    assert_eq!(store.head("u").await.unwrap(), Some(head));
    assert_eq!(
        (store.head("x").await.unwrap(), store.offset("u").await.unwrap()),
        (None, 0)
    );
    let parts = all.chunks(1_000_000).map(|part| Ok(Bytes::copy_from_slice(part)));
    let broken = parts.take(5).chain([Err("gone")]);
    assert_eq!(
        store.take("u", 0, 9_000_000, stream::iter(broken)).await.unwrap(),
        5_000_000
    );
    assert_eq!(store.offset("u").await.unwrap(), 5_000_000);
    // More than there is room for isn't taken.
    let rest = [
        Ok::<_, ()>(Bytes::copy_from_slice(&all[5_000_000..])),
        Ok(Bytes::from_static(b"more")),
    ];
    assert_eq!(
        store.take("u", 5_000_000, 4_000_000, stream::iter(rest)).await.unwrap(),
        9_000_000
    );
    assert!(store.whole("u", u64::MAX).await.unwrap() == all);
    assert!(store.stale(1).await.unwrap().is_empty());
    assert_eq!(store.stale(u64::MAX).await.unwrap(), ["u"]);
    store.end("u").await.unwrap();
    assert_eq!(store.head("u").await.unwrap(), None);
}

#[tokio::test]
async fn what_is_left_of_a_broken_upload_does_not_stop_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let all: Vec<u8> = (0..16 << 20_u32).map(|n| (n / 7) as u8).collect();
    let parts = |from: usize, each| {
        all[from..]
            .chunks(each)
            .map(|part| Ok::<_, ()>(Bytes::copy_from_slice(part)))
    };
    let room = all.len() as u64;
    store.take("u", 0, room, stream::iter(parts(0, 1 << 20))).await.unwrap();
    // Two pieces are written at a time: the second was lost, the third and the fourth weren't.
    let mut files = std::fs::read_dir(dir.path().join("uploads/u")).unwrap();
    let second = |file: &std::fs::DirEntry| {
        file.file_name()
            .to_string_lossy()
            .starts_with(&format!("{:016x}", 4 << 20))
    };
    std::fs::remove_file(files.find_map(|file| file.ok().filter(second)).unwrap().path()).unwrap();
    assert_eq!(store.offset("u").await.unwrap(), 4 << 20);
    let rest = stream::iter(parts(4 << 20, 5 << 20));
    assert_eq!(store.take("u", 4 << 20, room - (4 << 20), rest).await.unwrap(), room);
    assert_eq!(store.offset("u").await.unwrap(), room);
    // Whoever waited for the connection that broke writes what came of it, late: a part of what is here.
    let late = stream::iter(parts(4 << 20, 1 << 20).take(1));
    store.take("u", 4 << 20, room, late).await.unwrap();
    assert_eq!(store.offset("u").await.unwrap(), room);
    assert!(store.whole("u", u64::MAX).await.unwrap() == all);
    assert_eq!(store.first("u").await.unwrap(), all[..SNIFF]);
}

#[tokio::test]
async fn what_a_file_is_is_seen_however_small_its_pieces_are() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    for at in 0..100 {
        let byte = stream::iter([Ok::<_, ()>(Bytes::from(vec![u8::try_from(at).unwrap()]))]);
        assert_eq!(store.take("u", at, 1, byte).await.unwrap(), at + 1);
    }
    assert_eq!(
        store.first("u").await.unwrap(),
        (0..100).collect::<Vec<u8>>()[..SNIFF.min(100)]
    );
}

fn ftyp(rest: &[u8]) -> Vec<u8> {
    [b"\0\0\0\x14ftypisom\0\0\0\0isom", rest].concat()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_film_is_made_and_its_maker_reaches_nothing() {
    assert_eq!(sandbox::ready().await, Ok(()), "ffmpeg and bubblewrap are there");
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    let film = dir.path().join("film.mp4");
    // With a cover and subtitles, as editors add them.
    let drawn = "-f lavfi -i testsrc=s=1280x720:d=6 -f lavfi -i sine=d=6 -f lavfi -i color=d=0.04 -f srt -i";
    let words = "data:,1\n00:00:00,000 --> 00:00:04,000\nSECRET\n";
    let kept = "-map 0 -map 1 -map 2 -map 3 -pix_fmt yuv420p -c:v libx264 -preset ultrafast -c:v:1 png \
        -pix_fmt:v:1 rgb24 -disposition:v:1 attached_pic -c:s mov_text -metadata comment=SECRET";
    let args = drawn.split(' ').chain([words]).chain(kept.split(' '));
    ffmpeg(&args.chain([film.to_str().unwrap()]).collect::<Vec<_>>());
    send(&store, "f", std::fs::read(&film).unwrap()).await;
    let done = std::sync::atomic::AtomicU32::new(0);
    let shown = work(&store, "f", "lot", Kind::Film, |ppm| {
        done.store(ppm, std::sync::atomic::Ordering::Relaxed);
    })
    .await
    .unwrap();
    assert_eq!((shown.w, shown.h, shown.film_ms), (1_280, 720, Some(6_000)));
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

    // What runs in there sees no files of ours and no other process.
    let tries = format!(
        "
import os
for path in '/etc/passwd', '/root', '/home', '/tmp', '/var', '{}': os.path.exists(path) and print(path)
try: os.kill({}, 0)
except OSError: print(*sorted(os.listdir('/work')))
",
        film.display(),
        std::process::id()
    );
    let (beside, mut said) = (tempfile::tempdir().unwrap(), Vec::new());
    std::fs::write(beside.path().join("in"), "a film").unwrap();
    let ran = sandbox::run(
        beside.path(),
        sandbox::Bounds::of(20),
        "python3",
        &["-c".into(), tries],
        |line| {
            said.push(line.to_owned());
        },
    )
    .await;
    assert_eq!((ran, said), (Ok(()), vec!["in".to_owned()]));
}
