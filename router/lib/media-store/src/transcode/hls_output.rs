//! Validates the HLS files that ffmpeg wrote. They are untrusted, because the input may have compromised ffmpeg.

use crate::{ProcessError, content_type, sandbox::read_output};
use std::path::Path;

/// Maximum number of files. Ten minutes in three renditions take about 460.
const FILES_MAX: usize = 1_000;
const SEGMENT: &str = "video/mp2t";
const PLAYLIST: &str = "application/vnd.apple.mpegurl";

/// Returns the file names in upload order (the master playlist last) and the duration in seconds. The result holds only
/// until the sandbox runs in this directory again.
pub(super) async fn validate(out: &Path) -> Result<(Vec<String>, f64), ProcessError> {
    let names = list_files(out).await?;
    let seconds = check_playlists(out, &names).await?;
    Ok((names, seconds))
}

/// Lists the directory, failing on anything but segments and playlists.
async fn list_files(out: &Path) -> Result<Vec<String>, ProcessError> {
    let damaged = || ProcessError::permanent("damaged");
    // The directory itself must not be a symlink.
    if !tokio::fs::symlink_metadata(out)
        .await
        .is_ok_and(|metadata| metadata.is_dir())
    {
        return Err(damaged());
    }
    let mut entries = tokio::fs::read_dir(out).await.map_err(ProcessError::transient)?;
    let mut names = Vec::new();
    while let Some(entry) = entries.next_entry().await.map_err(ProcessError::transient)? {
        let name = entry.file_name().into_string().map_err(|_| damaged())?;
        if !matches!(content_type(&name), SEGMENT | PLAYLIST) || names.len() == FILES_MAX {
            return Err(damaged());
        }
        names.push(name);
    }
    names.sort_by_key(|name| (content_type(name) == PLAYLIST, name == "index.m3u8"));
    Ok(names)
}

/// Returns the longest playlist's duration in seconds. Fails if a playlist references anything but its sibling files,
/// since that could direct viewers to any URL.
async fn check_playlists(out: &Path, names: &[String]) -> Result<f64, ProcessError> {
    let damaged = || ProcessError::permanent("damaged");
    let mut longest = 0.0_f64;
    for name in names.iter().filter(|name| content_type(name) == PLAYLIST) {
        let playlist = read_output(&out.join(name)).await?;
        let playlist = std::str::from_utf8(&playlist).map_err(|_| damaged())?;
        let mut seconds = 0.0;
        for line in playlist.lines().filter(|line| !line.is_empty()) {
            if let Some(duration) = line.strip_prefix("#EXTINF:") {
                seconds += duration.trim_end_matches(',').parse::<f64>().map_err(|_| damaged())?;
            } else if line.contains("URI") || !line.starts_with('#') && !names.iter().any(|name| name == line) {
                return Err(damaged());
            }
        }
        longest = longest.max(seconds);
    }
    // A video without frames is invalid.
    (longest > 0.0 && longest.is_finite())
        .then_some(longest)
        .ok_or_else(damaged)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Files that a compromised ffmpeg could leave behind.
    #[tokio::test]
    async fn rejects_external_references_and_unexpected_files() {
        let playlist = |lines: &str| format!("#EXTM3U\n#EXTINF:4.000000,\n0_0000.ts\n{lines}\n#EXT-X-ENDLIST\n");
        // File name, content, expected duration in seconds.
        for (name, text, expected) in [
            ("0.m3u8", playlist("#EXTINF:1.500000,\n0_0000.ts"), Some(5.5)),
            ("0.m3u8", playlist("http://192.0.2.1/0.ts"), None),
            ("0.m3u8", playlist("//192.0.2.1/0.ts"), None),
            ("0.m3u8", playlist("../../other/0_0000.ts"), None),
            (
                "0.m3u8",
                playlist("#EXT-X-KEY:METHOD=AES-128,URI=\"//192.0.2.1\""),
                None,
            ),
            ("0.m3u8", playlist("#EXTINF:inf,"), None),
            ("0.m3u8", "#EXTM3U\n".into(), None),
            ("index.html", "<script>".into(), None),
            ("list.json", "[]".into(), None),
            ("w320.webp", "RIFF".into(), None),
        ] {
            let dir = tempfile::tempdir().unwrap();
            std::fs::write(dir.path().join("0_0000.ts"), "G").unwrap();
            std::fs::write(dir.path().join(name), &text).unwrap();
            let duration = validate(dir.path()).await.map(|(_, seconds)| seconds);
            assert_eq!(
                duration,
                expected.ok_or(ProcessError::permanent("damaged")),
                "{name}: {text}"
            );
        }
    }
}
