//! Files that mean harm: bombs, files that are two things at once, headers that lie, lists that lead elsewhere. Each is refused, or what is shown
//! of it is a picture or film like any other.

use super::*;

/// What is in those that are something else, too: it must not get out.
const FOREIGN: &[u8] = b"steal()";

/// What becomes of it: width, height and length (ms) of what is shown, or why it is refused.
type Told = Result<(u32, u32, Option<u64>), &'static str>;
type Evil = (&'static str, Vec<u8>, Told);

fn is_in(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// A chunk of a PNG.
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

/// A PNG that says to be so large, and of such colours, and has next to nothing in it.
fn bomb(w: u32, h: u32, [depth, colours]: [u8; 2]) -> Vec<u8> {
    let png = photo(8, 8, ImageFormat::Png);
    let size = [w.to_be_bytes(), h.to_be_bytes(), [depth, colours, 0, 0]].concat();
    [&png[..8], &chunk(b"IHDR", &[&size[..], &[0]].concat()), &png[33..]].concat()
}

const RGB: [u8; 2] = [8, 2];

/// A photo with one more chunk.
fn with(name: &[u8; 4], content: &[u8]) -> Vec<u8> {
    let png = photo(64, 64, ImageFormat::Png);
    [&png[..33], &chunk(name, content), &png[33..]].concat()
}

/// 64 MB of nothing, as PNGs pack it.
fn packed() -> Vec<u8> {
    let mut png = Cursor::new(Vec::new());
    let black = DynamicImage::new_luma8(8_000, 8_000);
    black.write_to(&mut png, ImageFormat::Png).unwrap();
    let (png, mut packed) = (png.into_inner(), Vec::new());
    let mut rest = &png[8..];
    while let Some((length, after)) = rest.split_first_chunk::<4>() {
        let (name, after) = after.split_at(4);
        let (content, after) = after.split_at(u32::from_be_bytes(*length) as usize);
        if name == b"IDAT" {
            packed.extend(content);
        }
        rest = &after[4..];
    }
    packed
}

/// A photo of 8,000 by 8,000, gone over a thousand times, says its header. It is one of 64 by 64.
fn scans() -> Vec<u8> {
    let mut jpeg = photo(64, 64, ImageFormat::Jpeg);
    let at = |jpeg: &[u8], marker: u8| jpeg.windows(2).position(|two| two == [0xff, marker]).unwrap();
    let size = at(&jpeg, 0xc0) + 5;
    jpeg[size..size + 4].copy_from_slice(&[0x1f, 0x40, 0x1f, 0x40]);
    let (head, scan) = jpeg.split_at(at(&jpeg, 0xda));
    let scan = &scan[..scan.len() - 2];
    [head, &scan.repeat(1_000), b"\xff\xd9"].concat()
}

/// A WebP of 64 by 64 with these chunks.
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
/// `/*` is its width, and what follows is a comment to whoever reads it as a script.
const SCRIPT: &[u8] =
    b"GIF89a/*\x01\0\x80\0\0\0\0\0\xff\xff\xff!\xfe\x0f*/=1;steal();/*\0,\0\0\0\0\x01\0\x01\0\0\x02\x02D\x01\0;*/";
const GIF: &[u8] = b"GIF89a\xff\xff\xff\xff\x80\0\0\0\0\0\xff\xff\xff,\0\0\0\0\xff\xff\xff\xff\0\x02\x02D\x01\0;";

fn pictures() -> Vec<Evil> {
    let [jpeg, png, plain] = [ImageFormat::Jpeg, ImageFormat::Png, ImageFormat::WebP].map(|kind| photo(64, 64, kind));
    let within = [&GIF[..6], b"\x10\0\x10\0", &GIF[10..]].concat();
    let comment = [&b"\xff\xfe\0\x29"[..], PAGE].concat();
    let larger = b"VP8 \x0a\0\0\0\x10\0\0\x9d\x01\x2a\xff\x3f\xff\x3f";
    let endless = [&plain[12..], b"EXIF\xf0\xff\xff\xff"].concat();
    let shown = |w, h| Told::Ok((w, h, None));
    let table: [Evil; 28] = [
        ("30000 by 30000 pixels", bomb(30_000, 30_000, RGB), Err("too_large")),
        ("one row of a billion pixels", bomb(1 << 30, 1, RGB), Err("too_large")),
        ("no pixels", bomb(0, 5, RGB), Err("damaged")),
        ("too many in a square", bomb(16_000, 16_000, RGB), Err("too_large")),
        (
            "eight bytes for each of 63,992,000 pixels",
            bomb(8_000, 7_999, [16, 6]),
            Err("too_large"),
        ),
        // As large as those of phones with 64 megapixels.
        ("a photo without an end", bomb(9_248, 6_944, RGB), Err("damaged")),
        ("a GIF of 65535 by 65535", GIF.into(), Err("too_large")),
        ("the same in one of 16 by 16", within, Err("too_large")),
        ("a photo in a thousand scans", scans(), Err("too_large")),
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
        ("a drawing with a script", SVG.into(), Err("kind")),
        ("a document with a script", PDF.into(), Err("kind")),
        ("a page", PAGE.into(), Err("kind")),
        ("an archive", ZIP.into(), Err("kind")),
        ("a film", ftyp(b""), Err("kind")),
        // Read as a picture's size, `<scr` is 29,500 by 29,283.
        (
            "a page that begins like a GIF",
            b"GIF89a<script>steal()</script>".into(),
            Err("too_large"),
        ),
        ("a GIF that is a script", SCRIPT.into(), shown(1_920, 1)),
        (
            "a photo that is a page",
            [&jpeg[..2], &comment, &jpeg[2..]].concat(),
            shown(64, 64),
        ),
        ("a photo that is an archive", [&png[..], ZIP].concat(), shown(64, 64)),
        ("a photo that is a document", [&plain[..], PDF].concat(), shown(64, 64)),
        (
            "a photo with a drawing in it",
            with(b"iTXt", &[&b"a\0\0\0\0\0"[..], SVG].concat()),
            shown(64, 64),
        ),
        (
            "a colour profile of 64 MB in some KB",
            with(b"iCCP", &[&b"a\0\0"[..], &packed()].concat()),
            shown(64, 64),
        ),
        ("a thread", photo(16, 16_383, ImageFormat::Png), shown(16, 16_383)),
    ];
    table.into()
}

/// As ffmpeg makes it of what is described.
fn film(source: &str, kind: &str) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("film").with_extension(kind);
    let made = [
        &["-f", "lavfi", "-i", source, "-pix_fmt", "yuv420p", "-c:v", "libx264"][..],
        &[
            "-preset",
            "ultrafast",
            "-metadata",
            "comment=steal()",
            path.to_str().unwrap(),
        ],
    ];
    ffmpeg(&made.concat());
    std::fs::read(path).unwrap()
}

/// A film with another content of the first box on that path.
fn changed(mut list: &[u8], path: &[&[u8; 4]], change: &dyn Fn(&[u8]) -> Vec<u8>) -> Vec<u8> {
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
            deeper => changed(&one[8..], deeper, change),
        };
        all.extend(u32::try_from(content.len() + 8).unwrap().to_be_bytes());
        all.extend(path[0]);
        all.extend(content);
    }
    assert!(found, "a film has a box {path:?}");
    all
}

/// A film that is cut so often, each time to all of itself.
fn edited(film: &[u8], times: u32) -> Vec<u8> {
    let list = |_: &[u8]| {
        [
            &[0; 4][..],
            &times.to_be_bytes(),
            &b"\0\0\x07\xd0\0\0\0\0\0\x01\0\0".repeat(times as usize),
        ]
        .concat()
    };
    changed(film, &[b"moov", b"trak", b"edts", b"elst"], &list)
}

/// A Matroska that says to last so long.
fn lasting(film: &[u8], ms: f64) -> Vec<u8> {
    let at = film.windows(3).position(|three| three == b"\x44\x89\x88").unwrap() + 3;
    [&film[..at], &ms.to_be_bytes(), &film[at + 8..]].concat()
}

/// What ffmpeg finds no film in.
fn no_films() -> Vec<Evil> {
    // A movie box that refers to another file.
    let elsewhere =
        ftyp(b"\0\0\0\x30moov\0\0\0\x28trak\0\0\0\x20dinf\0\0\0\x18dref\0\0\0\0\0\0\0\x01url file:///etc/passwd");
    let table: [Evil; 14] = [
        ("a playlist that reaches out", PLAYLIST.into(), Err("kind")),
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
            "a session's description",
            b"v=0\nc=IN IP4 192.0.2.1\nm=video 9 RTP/AVP 96\n".into(),
            Err("kind"),
        ),
        ("a drawing", SVG.into(), Err("kind")),
        ("a photo", photo(64, 64, ImageFormat::Jpeg), Err("kind")),
        ("nothing", Vec::new(), Err("damaged")),
        ("only a name", ftyp(b""), Err("damaged")),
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
        ("a film in another file", elsewhere, Err("damaged")),
        (
            "noise behind a film's first bytes",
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

fn films() -> Vec<Evil> {
    let (mp4, mkv) = (
        film("testsrc=s=64x48:r=10:d=2", "mp4"),
        film("testsrc=s=64x48:r=1:d=900", "mkv"),
    );
    let tracks = |moov: &[u8]| {
        let at = moov.windows(4).position(|four| four == b"trak").unwrap() - 4;
        let length = u32::from_be_bytes(*moov[at..].first_chunk().unwrap()) as usize;
        [moov, &moov[at..at + length].repeat(3_000)].concat()
    };
    let sample = [b"moov", b"trak", b"mdia", b"minf", b"stbl", b"stsd"];
    let wide = |stsd: &[u8]| [&stsd[..40], &30_000_u16.to_be_bytes().repeat(2), &stsd[44..]].concat();
    let page = [&b"\0\0\0\x2ffree"[..], PAGE].concat();
    let shown = |ms| Told::Ok((64, 48, Some(ms)));
    let table: [Evil; 11] = [
        ("half a film", mp4[..mp4.len() / 2].to_vec(), Err("damaged")),
        (
            "8192 by 8192 pixels",
            film("color=s=8192x8192:r=5:d=0.2", "mp4"),
            Err("too_large"),
        ),
        (
            "three thousand tracks",
            changed(&mp4, &[b"moov"], &tracks),
            Err("too_large"),
        ),
        ("one that says to last 700 s", lasting(&mkv, 700e3), Err("too_long")),
        // As those do that browsers record.
        (
            "one that doesn't say how long it lasts",
            lasting(&mkv, f64::INFINITY),
            shown(600_000),
        ),
        (
            "one that says to end before it begins",
            lasting(&mkv, -5e3),
            Err("damaged"),
        ),
        ("15 minutes that say to be 2 s", lasting(&mkv, 2e3), shown(600_000)),
        (
            "one that says to be 30000 wide",
            changed(&mp4, &sample, &wide),
            shown(2_000),
        ),
        ("one that is cut a hundred times", edited(&mp4, 100), shown(200_000)),
        (
            "a thousand pictures a second",
            film("testsrc=s=64x48:r=1000:d=2", "mp4"),
            shown(2_000),
        ),
        ("a film that is a page", [&mp4[..], &page].concat(), shown(2_000)),
    ];
    table.into()
}

/// What lies there for everybody is what it is called, to its last byte, and has nothing in it that came with the file.
fn is_clean(folder: &std::path::Path, what: &str) {
    let files = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    // What is still being written has another name.
    for path in files.filter(|path| !path.to_string_lossy().contains('#')) {
        let bytes = std::fs::read(&path).unwrap();
        let is_whole = match path.extension().and_then(|kind| kind.to_str()) {
            Some("webp") => bytes.starts_with(b"RIFF") && bytes[4..8] == (bytes.len() as u32 - 8).to_le_bytes(),
            Some("avif") => bytes[4..].starts_with(b"ftypavif"),
            Some("ts") => bytes.len().is_multiple_of(188) && bytes.chunks(188).all(|packet| packet[0] == b'G'),
            Some("m3u8") => bytes.starts_with(b"#EXTM3U"),
            _ => false,
        };
        assert!(is_whole && !is_in(&bytes, FOREIGN), "{what}: {}", path.display());
    }
}

async fn check(kind: Kind, table: Vec<Evil>) {
    let dir = tempfile::tempdir().unwrap();
    let store = store(dir.path());
    for (n, (what, bytes, told)) in table.into_iter().enumerate() {
        let upload = format!("evil{n}");
        send(&store, &upload, bytes).await;
        let shown = work(&store, &upload, "lot", kind, |_| {}).await;
        let told = told.map_err(Failed::for_good);
        let size = shown.as_ref().map(|shown| (shown.w, shown.h, shown.film_ms));
        assert_eq!(size, told.as_ref().copied(), "{what}");
        if let Ok(shown) = shown {
            assert!(shown.blur.len() < 3_000, "{what}: it stands in a log");
            is_clean(&dir.path().join("items/lot").join(&upload), what);
        }
    }
}

#[tokio::test]
async fn files_that_mean_harm_are_refused() {
    check(Kind::Picture, pictures()).await;
    check(Kind::Film, no_films()).await;
    check(Kind::Film, films()).await;
}

/// All that its thread holds at once is counted, as it was asked for.
#[test]
fn no_picture_takes_more_memory_than_it_may() {
    for (what, bytes, _) in pictures() {
        // A decoder that panics is one that refuses.
        let make = || drop(std::panic::catch_unwind(|| resize::make_here(&bytes)));
        let taken = allocation_counter::measure(make).bytes_max;
        assert!(taken <= resize::BYTES_MAX, "{what}: {taken} bytes");
    }
}

/// It would keep a core busy for as long as it may.
#[tokio::test]
async fn a_film_without_an_end_to_its_edits_is_stopped() {
    let dir = tempfile::tempdir().unwrap();
    let film = edited(&film("testsrc=s=64x48:r=10:d=2", "mp4"), 300_000);
    std::fs::write(dir.path().join("in"), film).unwrap();
    let read = ["-nostdin", "-v", "error", "-f", "mov", "-i", "in", "-f", "null", "-"].map(str::to_owned);
    let bounds = sandbox::Bounds {
        work_s: 1,
        ..sandbox::Bounds::of(60)
    };
    let ran = sandbox::run(dir.path(), bounds, "ffmpeg", &read, |_| {}).await;
    assert_eq!(ran, Err(Failed::for_good("too_large")));
}
