//! Films: cut into pieces of four seconds, in up to three sizes, as HLS plays them; and a picture of each.

mod hls_output;

use crate::{
    Failed, Made, Store,
    sandbox::{self, Bounds, brought},
    resize, sniff,
};
use serde::Deserialize;
use std::path::Path;

/// Longest film.
const LONGEST_S: f64 = 600.0;
/// Longest side, pixels. Frames within a film may be larger than it says: those aren't read.
const SIDE_MAX: u32 = 4_096;
/// What a camera or an editor writes. ffmpeg knows hundreds more, and they are where its holes were.
const CODECS: &str = "h264,hevc,libdav1d,libaom-av1,vp8,vp9,prores,mjpeg,mpeg4,mpeg2video,h263,aac,mp3float,mp3,opus,libopus,vorbis,\
    flac,alac,ac3,eac3,dca,amrnb,amrwb,pcm_s16le,pcm_s16be,pcm_s24le,pcm_s24be,pcm_s32le,pcm_f32le,pcm_u8,pcm_mulaw,pcm_alaw";
/// What editors add: covers and subtitles. They aren't read, but `ffprobe` begins to, and fails if it may not.
const ADDED: &str = "png,mov_text,srt,subrip,ass,ssa,webvtt,text";
/// Tracks: sound, subtitles, what a camera measured.
const TRACKS_MAX: &str = "64";
/// Threads of each that reads, changes or writes. By itself it takes as many as there are cores, each with memory of its own: on a large machine
/// more than a cage has.
const THREADS: &str = "4";
/// Rows of a size, its bits a second, and the same for sound.
const SIZES: [(u32, u32); 3] = [(1_080, 4_500), (720, 2_500), (360, 800)];
/// A look at what a film is, and the longest answer to it.
const LOOK: Bounds = Bounds::of(20);
const SAID_MAX: usize = 64 << 10;
/// What a second of a film may take, s of processors. One of 2160 rows at 60 a second took 8.
const WORK: f64 = 20.0;

#[derive(Deserialize)]
struct Probed {
    #[serde(default)]
    streams: Vec<Track>,
    format: Format,
}

#[derive(Deserialize)]
struct Track {
    codec_type: Option<String>,
    width: Option<u32>,
    height: Option<u32>,
}

#[derive(Deserialize)]
struct Format {
    duration: Option<String>,
}

/// What is known of a film before it is touched.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Facts {
    seconds: f64,
    /// The shorter side.
    rows: u32,
    has_sound: bool,
}

fn text(args: &[&str]) -> Vec<String> {
    args.iter().map(|arg| (*arg).to_owned()).collect()
}

/// How ffmpeg is told to read: by this reader only, from this file only.
fn input(demuxer: &str, codecs: &str) -> Vec<String> {
    [
        text(&["-protocol_whitelist", "file", "-codec_whitelist", codecs]),
        text(&["-max_streams", TRACKS_MAX, "-threads", THREADS]),
        text(&["-f", demuxer, "-i", "in"]),
    ]
    .concat()
}

/// No frame is larger than this, whatever a film says of itself.
fn no_larger() -> Vec<String> {
    vec!["-max_pixels".into(), (SIDE_MAX * SIDE_MAX).to_string()]
}

fn facts(said: &str) -> Result<Facts, Failed> {
    let damaged = || Failed::for_good("damaged");
    let probed: Probed = serde_json::from_str(said).map_err(|_| damaged())?;
    let of = |kind: &str| {
        probed
            .streams
            .iter()
            .find(|track| track.codec_type.as_deref() == Some(kind))
    };
    let picture = of("video").ok_or_else(damaged)?;
    let (Some(w), Some(h)) = (picture.width, picture.height) else {
        return Err(damaged());
    };
    let seconds: f64 = match &probed.format.duration {
        Some(text) => text.parse().map_err(|_| damaged())?,
        // A browser that records one can't know at its beginning. Where it gets too long it is cut (`recipe`).
        None => LONGEST_S,
    };
    if !seconds.is_finite() || seconds <= 0.0 {
        return Err(damaged());
    }
    if w.max(h) > SIDE_MAX || w.min(h) < 16 {
        return Err(Failed::for_good("too_large"));
    }
    if seconds > LONGEST_S {
        return Err(Failed::for_good("too_long"));
    }
    Ok(Facts {
        seconds,
        rows: w.min(h),
        has_sound: of("audio").is_some(),
    })
}

/// Sizes that a film is made in: none larger than it is, one at least.
fn sizes(rows: u32) -> Vec<(u32, u32)> {
    let mut sizes: Vec<(u32, u32)> = SIZES.into_iter().filter(|(size, _)| *size <= rows).collect();
    if sizes.is_empty() {
        sizes.push((rows / 2 * 2, SIZES[2].1));
    }
    sizes
}

/// What makes all pieces in one go.
fn recipe(demuxer: &str, facts: Facts) -> Vec<String> {
    let sizes = sizes(facts.rows);
    let split: String = (0..sizes.len()).map(|n| format!("[in{n}]")).collect();
    let mut graph = format!(
        "[0:v:0]fps=fps='min(30,source_fps)',format=yuv420p,split={}{split}",
        sizes.len()
    );
    let (mut maps, mut rates, mut streams) = (Vec::new(), Vec::new(), Vec::new());
    for (n, (rows, kbps)) in sizes.iter().enumerate() {
        // By the shorter side, whichever way it was held.
        graph += &format!(";[in{n}]scale=w='if(gt(iw,ih),-2,{rows})':h='if(gt(iw,ih),{rows},-2)'[v{n}]");
        maps.extend(["-map".into(), format!("[v{n}]")]);
        let rate = |name: &str, kbps: u32| [format!("-{name}:v:{n}"), format!("{kbps}k")];
        rates.extend(
            [
                rate("b", *kbps),
                rate("maxrate", kbps * 5 / 4),
                rate("bufsize", kbps * 2),
            ]
            .concat(),
        );
        streams.push(if facts.has_sound {
            format!("v:{n},a:{n}")
        } else {
            format!("v:{n}")
        });
    }
    if facts.has_sound {
        maps.extend(sizes.iter().flat_map(|_| ["-map".into(), "0:a:0".into()]));
    }
    [
        text(&["-nostdin", "-v", "error", "-progress", "pipe:1"]),
        text(&["-filter_complex_threads", THREADS]),
        no_larger(),
        // However short it says to be.
        text(&["-t", &LONGEST_S.to_string()]),
        input(demuxer, CODECS),
        text(&["-map_metadata", "-1", "-map_chapters", "-1", "-filter_complex", &graph]),
        maps,
        text(&["-threads", THREADS, "-c:v", "libx264", "-preset", "veryfast"]),
        text(&["-profile:v", "high", "-force_key_frames", "expr:gte(t,n_forced*4)"]),
        rates,
        text(&["-c:a", "aac", "-b:a", "96k", "-ac", "2", "-ar", "48000"]),
        text(&["-f", "hls", "-hls_time", "4", "-hls_playlist_type", "vod"]),
        text(&["-hls_segment_filename", "out/%v_%04d.ts"]),
        text(&["-master_pl_name", "index.m3u8"]),
        text(&["-var_stream_map", &streams.join(" "), "out/%v.m3u8"]),
    ]
    .concat()
}

/// Makes the film that lies in `dir` as `in`; its pieces are stored as soon as they are all there.
pub(crate) async fn make(
    store: &Store,
    auction: &str,
    upload: &str,
    dir: &Path,
    tell: impl Fn(u32) + Send + Sync,
) -> Result<Made, Failed> {
    sandbox::ready().await.map_err(Failed::for_now)?;
    let demuxer = demuxer(&dir.join("in")).await?;
    let mut said = String::new();
    // Nothing of its tags: there may be any number.
    let wanted = "stream=codec_type,width,height:format=duration";
    let look = ["-v", "error", "-of", "json", "-show_entries", wanted].map(str::to_owned);
    sandbox::run(
        dir,
        LOOK,
        "ffprobe",
        &[look.to_vec(), input(demuxer, &format!("{CODECS},{ADDED}"))].concat(),
        |line| {
            if said.len() < SAID_MAX {
                said += line;
            }
        },
    )
    .await?;
    let facts = facts(&said)?;
    tokio::fs::create_dir(dir.join("out")).await.map_err(Failed::for_now)?;
    let bounds = Bounds::of(60 + (WORK * facts.seconds) as u64);
    let heard = |line: &str| {
        let time = line.strip_prefix("out_time_us=").and_then(|us| us.parse::<f64>().ok());
        if let Some(us) = time {
            tell((us / facts.seconds).clamp(0.0, 990_000.0) as u32);
        }
    };
    sandbox::run(dir, bounds, "ffmpeg", &recipe(demuxer, facts), heard).await?;
    let out = dir.join("out");
    let (_, seconds) = hls_output::made(&out).await?;
    let still = [
        text(&["-nostdin", "-v", "error", "-ss", &format!("{:.3}", seconds / 10.0)]),
        no_larger(),
        input(demuxer, CODECS),
        text(&["-frames:v", "1", "-c:v", "png", "-pix_fmt", "rgb24"]),
        text(&["-f", "image2", "still.png"]),
    ];
    // It may have to read from the film's first frame on, and says nothing meanwhile.
    let silent = bounds.longest;
    sandbox::run(dir, Bounds { silent, ..bounds }, "ffmpeg", &still.concat(), |_| {}).await?;
    let mut made = resize::make(brought(&dir.join("still.png")).await?).await?;
    // Whoever took it over could write to the pieces, too. Now nobody can.
    let (names, seconds) = hls_output::made(&out).await?;
    made.shown.film_ms = Some((seconds * 1_000.0).round() as u64);
    for name in names {
        let piece = brought(&out.join(&name)).await?;
        let put = store.put(auction, upload, &name, piece).await;
        put.map_err(Failed::for_now)?;
    }
    Ok(made)
}

/// By the file's first bytes: nothing else is even tried.
async fn demuxer(file: &Path) -> Result<&'static str, Failed> {
    use tokio::io::AsyncReadExt as _;
    let mut first = [0; crate::SNIFF];
    let mut file = tokio::fs::File::open(file).await.map_err(Failed::for_now)?;
    file.read_exact(&mut first)
        .await
        .map_err(|_| Failed::for_good("damaged"))?;
    match sniff(&first) {
        Some(crate::Kind::Film) if first.starts_with(b"\x1a\x45\xdf\xa3") => Ok("matroska"),
        Some(crate::Kind::Film) => Ok("mov"),
        _ => Err(Failed::for_good("kind")),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_film_is_made_in_sizes_that_it_has() {
        let rows = |rows| sizes(rows).into_iter().map(|(rows, _)| rows).collect::<Vec<_>>();
        assert_eq!(
            [rows(2_160), rows(1_079), rows(240), rows(241)],
            [vec![1_080, 720, 360], vec![720, 360], vec![240], vec![240]]
        );
    }

    #[test]
    fn what_a_film_says_of_itself_is_held_against_bounds() {
        let said = |seconds: &str, w: u32, kind: &str| {
            let text = format!(
                r#"{{"streams":[{{"codec_type":"{kind}","width":{w},"height":480}}],"format":{{"duration":"{seconds}"}}}}"#
            );
            facts(&text).map(|facts| facts.rows).map_err(|failed| failed.why)
        };
        let no = |why: &str| Err(why.to_owned());
        assert_eq!(said("2.5", 640, "video"), Ok(480));
        assert_eq!(said("601", 640, "video"), no("too_long"));
        assert_eq!(said("inf", 640, "video"), no("damaged"));
        assert_eq!(said("-1", 640, "video"), no("damaged"));
        assert_eq!(said("1", 5_000, "video"), no("too_large"));
        assert_eq!(said("1", 640, "audio"), no("damaged"));
        assert_eq!(facts("{}").map_err(|failed| failed.why), Err("damaged".into()));
    }
}
