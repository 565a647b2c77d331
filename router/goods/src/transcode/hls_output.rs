//! What ffmpeg has made of a film, as it lies in the cage's folder: whoever took it over in there may have left anything.

use crate::{Failed, sandbox::brought, kind};
use std::path::Path;

/// Most files: ten minutes in three sizes are some 460.
const PIECES_MAX: usize = 1_000;
const PIECE: &str = "video/mp2t";
const PLAYLIST: &str = "application/vnd.apple.mpegurl";

/// What was made, the playlist that names the others last, and how long it is, s. True until somebody runs in there again.
pub(super) async fn made(out: &Path) -> Result<(Vec<String>, f64), Failed> {
    let names = names(out).await?;
    let seconds = length(out, &names).await?;
    Ok((names, seconds))
}

/// Pieces and playlists, and nothing else.
async fn names(out: &Path) -> Result<Vec<String>, Failed> {
    let damaged = || Failed::for_good("damaged");
    // Nor is it a link.
    if !tokio::fs::symlink_metadata(out).await.is_ok_and(|is| is.is_dir()) {
        return Err(damaged());
    }
    let mut entries = tokio::fs::read_dir(out).await.map_err(Failed::for_now)?;
    let mut names = Vec::new();
    while let Some(entry) = entries.next_entry().await.map_err(Failed::for_now)? {
        let name = entry.file_name().into_string().map_err(|_| damaged())?;
        if !matches!(kind(&name), PIECE | PLAYLIST) || names.len() == PIECES_MAX {
            return Err(damaged());
        }
        names.push(name);
    }
    names.sort_by_key(|name| (kind(name) == PLAYLIST, name == "index.m3u8"));
    Ok(names)
}

/// How long a film has become, s, whatever its file said. Its playlists may name what lies beside them and nothing else: whoever took over
/// their maker could send all viewers anywhere.
async fn length(out: &Path, names: &[String]) -> Result<f64, Failed> {
    let damaged = || Failed::for_good("damaged");
    let mut longest = 0.0_f64;
    for name in names.iter().filter(|name| kind(name) == PLAYLIST) {
        let list = brought(&out.join(name)).await?;
        let list = std::str::from_utf8(&list).map_err(|_| damaged())?;
        let mut seconds = 0.0;
        for line in list.lines().filter(|line| !line.is_empty()) {
            if let Some(piece) = line.strip_prefix("#EXTINF:") {
                seconds += piece.trim_end_matches(',').parse::<f64>().map_err(|_| damaged())?;
            } else if line.contains("URI") || !line.starts_with('#') && !names.iter().any(|name| name == line) {
                return Err(damaged());
            }
        }
        longest = longest.max(seconds);
    }
    // One without a frame to show is none.
    (longest > 0.0 && longest.is_finite())
        .then_some(longest)
        .ok_or_else(damaged)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// What somebody left in the cage's folder who took over ffmpeg.
    #[tokio::test]
    async fn playlists_lead_nowhere_else() {
        let list = |lines: &str| format!("#EXTM3U\n#EXTINF:4.000000,\n0_0000.ts\n{lines}\n#EXT-X-ENDLIST\n");
        // name | what is in it | how long that is, s
        for (name, text, told) in [
            ("0.m3u8", list("#EXTINF:1.500000,\n0_0000.ts"), Some(5.5)),
            ("0.m3u8", list("http://192.0.2.1/0.ts"), None),
            ("0.m3u8", list("//192.0.2.1/0.ts"), None),
            ("0.m3u8", list("../../other/0_0000.ts"), None),
            ("0.m3u8", list("#EXT-X-KEY:METHOD=AES-128,URI=\"//192.0.2.1\""), None),
            ("0.m3u8", list("#EXTINF:inf,"), None),
            ("0.m3u8", "#EXTM3U\n".into(), None),
            ("index.html", "<script>".into(), None),
            ("list.json", "[]".into(), None),
            ("w320.webp", "RIFF".into(), None),
        ] {
            let dir = tempfile::tempdir().unwrap();
            std::fs::write(dir.path().join("0_0000.ts"), "G").unwrap();
            std::fs::write(dir.path().join(name), &text).unwrap();
            let long = made(dir.path()).await.map(|(_, seconds)| seconds);
            assert_eq!(long, told.ok_or(Failed::for_good("damaged")), "{name}: {text}");
        }
    }
}
