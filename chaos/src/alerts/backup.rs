//! The alert scenario for continuous backup: off at first, then on a disk that fills up.

use super::AlertTest;
use super::faults::SmallDisk;
use anyhow::Result;
use std::time::Duration;

const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// Leaves backup off again, as the other scenarios expect.
pub(super) async fn full_store(test: &mut AlertTest) -> Result<()> {
    test.start_timer();
    test.expect_firing("three nodes without backup.url", &["RushroomBackupOff"])
        .await?;
    let store = test.dir.join("backup");
    let disk = SmallDisk::mount(&store)?;
    let section = format!("\n[backup]\nurl = {}\n", local_cluster::toml_path("file://", &store));
    reconfigure(test, |text| text + &section).await?;
    let result = fill_and_clear(test, &disk).await;
    reconfigure(test, |text| text.replace(&section, "")).await?;
    result
}

async fn fill_and_clear(test: &mut AlertTest, disk: &SmallDisk) -> Result<()> {
    test.start_timer();
    test.expect_resolved(&["RushroomBackupOff"]).await?;
    let alerts = ["RushroomTaskFailing/backup", "RushroomBackupStale"];
    test.start_timer();
    disk.fill_until(0)?;
    test.expect_firing("a full disk as the backup store", &alerts).await?;
    test.start_timer();
    disk.clear()?;
    test.expect_resolved(&alerts).await
}

/// Edits the configuration of each node, with a rolling restart.
async fn reconfigure(test: &mut AlertTest, edit: impl Fn(String) -> String) -> Result<()> {
    for id in 1..=3 {
        let (path, _) = test.cluster.files(id)?;
        std::fs::write(&path, edit(std::fs::read_to_string(&path)?))?;
        test.cluster.stop(id, STOP_TIMEOUT).await?;
        test.cluster.spawn(id)?;
        test.cluster.all_ready().await?;
    }
    Ok(())
}
