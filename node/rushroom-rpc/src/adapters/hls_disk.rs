//! The standby of a cluster's only SFU: a file for each HLS timeline, from which playlists continue after a restart.
//!
//! The files have no media and are not synced. No player would wait for the machine to boot.

use auction::Id;
use erased::spawn_blocking;
use prost::Message as _;
use proto::shard::v1 as pb;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// As long as another SFU keeps a copy.
const RETAINED: Duration = Duration::from_secs(30);

struct Directory {
    path: PathBuf,
    is_failing: bool,
}

/// The lock outlives a caller that times out, so a stalled disk blocks one thread, and writes stay in order.
pub(super) struct DiskStandby(Arc<Mutex<Directory>>);

impl DiskStandby {
    pub(super) fn new(path: PathBuf) -> DiskStandby {
        DiskStandby(Arc::new(Mutex::new(Directory {
            path,
            is_failing: false,
        })))
    }

    pub(super) async fn save(&self, timeline: pb::HlsTimeline) -> Option<pb::SaveHlsTimelineReply> {
        let id = Id::parse(&timeline.auction)?;
        let mut dir = self.0.clone().lock_owned().await;
        let saving = spawn_blocking(move || {
            let result = replace(&dir.path, id.as_str(), &timeline.encode_to_vec());
            let was_failing = std::mem::replace(&mut dir.is_failing, result.is_err());
            if !was_failing && let Err(error) = &result {
                let path = dir.path.display();
                tracing::warn!(%error, %path, "cannot save HLS playlists, so they will not survive a restart");
            }
            result.is_ok()
        });
        saving.await.ok()?.then(pb::SaveHlsTimelineReply::default)
    }

    /// Also deletes the expired files. Every timeline starts with this call, so they cannot pile up.
    pub(super) async fn load(&self, auction: &str) -> Option<pb::HlsTimeline> {
        let id = Id::parse(auction)?;
        let dir = self.0.clone().lock_owned().await;
        let loading = spawn_blocking(move || {
            let mut found = None;
            for file in fs::read_dir(&dir.path).ok()?.flatten() {
                if age(&file).is_none_or(|age| age >= RETAINED) {
                    let _ = fs::remove_file(file.path());
                } else if file.file_name() == id.as_str() {
                    found = fs::read(file.path()).ok();
                }
            }
            pb::HlsTimeline::decode(found?.as_slice()).ok()
        });
        loading.await.ok()?.filter(|timeline| timeline.auction == auction)
    }
}

fn age(file: &fs::DirEntry) -> Option<Duration> {
    file.metadata().ok()?.modified().ok()?.elapsed().ok()
}

fn replace(dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let partial = dir.join(".partial");
    fs::write(&partial, bytes)?;
    fs::rename(partial, dir.join(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;

    fn timeline(auction: &str, next_part: u64) -> pb::HlsTimeline {
        pb::HlsTimeline {
            auction: auction.to_owned(),
            next_part,
            ..pb::HlsTimeline::default()
        }
    }

    #[tokio::test]
    async fn the_next_process_gets_the_newest_timeline_unless_it_is_expired_or_corrupt() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("hls");
        let before = DiskStandby::new(dir.clone());
        assert_eq!(before.load("lamp").await, None);
        for (auction, part) in [("lamp", 1), ("lamp", 2), ("old", 1)] {
            assert!(before.save(timeline(auction, part)).await.is_some());
        }
        assert!(before.save(timeline("../lamp", 1)).await.is_none());
        let old = fs::File::open(dir.join("old")).unwrap();
        old.set_modified(SystemTime::now() - RETAINED).unwrap();
        fs::write(dir.join("empty"), b"").unwrap();
        fs::write(dir.join("corrupt"), [0xff; 9]).unwrap();

        let after = DiskStandby::new(dir.clone());
        assert_eq!(after.load("lamp").await, Some(timeline("lamp", 2)));
        assert!(!dir.join("old").exists());
        for auction in ["old", "empty", "corrupt"] {
            assert_eq!(after.load(auction).await, None, "{auction}");
        }
    }
}
