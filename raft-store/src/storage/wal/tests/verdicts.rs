//! Checks the verdicts of `wal::inspect` against what recovery actually returns for each shard.
//!
//! The inspector reads real files, so each corrupted WAL is copied to a directory. A bit flip in a footer or a
//! checkpoint copy may leave every shard sound, but a shard that lost data must never be reported as sound.

use super::{
    corruption::{GROUPS, build_wal_with},
    crash::open,
};
use crate::storage::wal::inspect::{self, WalVerdict};
use disk::faulty::FaultyDisk;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

fn name(path: &Path) -> &std::ffi::OsStr {
    path.file_name().unwrap()
}

fn put(dir: &Path, files: &[(PathBuf, Vec<u8>)]) {
    for (path, file) in files {
        std::fs::write(dir.join(name(path)), file).unwrap();
    }
}

/// Counts each shard's verdict in `seen`, and asserts that none is better than the result of recovery.
fn check(
    dir: &Path,
    disk: &FaultyDisk,
    state: &super::model::ModelState,
    seen: &mut BTreeMap<WalVerdict, usize>,
    what: &str,
) {
    let report = inspect::read(dir).unwrap_or_else(|error| panic!("{what}: {error}"));
    let found = open(&disk.after_process_crash()).map(|(_, found)| found);
    for group in 0..GROUPS {
        let verdict = report.verdict(Some(group)).unwrap_or(WalVerdict::Damaged);
        *seen.entry(verdict).or_default() += 1;
        if verdict == WalVerdict::Damaged {
            continue;
        }
        let found = found
            .as_ref()
            .unwrap_or_else(|error| panic!("{what}: group {group} is {verdict:?}, and the WAL does not open: {error}"));
        let has = found.get(&group);
        assert!(
            !has.is_some_and(|of| of.corrupt),
            "{what}: group {group} is {verdict:?}, but corrupt"
        );
        if verdict == WalVerdict::Sound {
            assert_eq!(has, state.get(&group), "{what}: group {group} is reported as sound");
        }
    }
    let (whole, worst) = (
        report.verdict(None),
        (0..GROUPS).filter_map(|g| report.verdict(Some(g))).max(),
    );
    assert!(whole >= worst, "{what}: the log is {whole:?}, a shard in it {worst:?}");
}

#[test]
fn shard_is_reported_sound_only_if_it_lost_nothing() {
    let log = build_wal_with(11, 7, true, 1800);
    let files = log.disk.segments();
    let dir = tempfile::tempdir().unwrap();
    put(dir.path(), &files);
    let mut seen = BTreeMap::new();
    check(dir.path(), &log.disk, &log.state, &mut seen, "whole");
    assert_eq!(seen.keys().collect::<Vec<_>>(), [&WalVerdict::Sound]);
    for (path, file) in &files {
        let used = file.iter().rposition(|byte| *byte != 0).unwrap() + 9;
        for at in (0..used.min(file.len())).step_by(3) {
            let mut flipped = file.clone();
            flipped[at] ^= 1 << (at % 8);
            let disk = log.disk.after_process_crash();
            disk.overwrite(path, flipped.clone());
            put(dir.path(), &[(path.clone(), flipped)]);
            check(
                dir.path(),
                &disk,
                &log.state,
                &mut seen,
                &format!("{} byte {at}", path.display()),
            );
        }
        put(dir.path(), &[(path.clone(), file.clone())]);
    }
    let of = |verdict| seen.get(&verdict).copied().unwrap_or(0);
    let (sound, torn, damaged) = (of(WalVerdict::Sound), of(WalVerdict::Torn), of(WalVerdict::Damaged));
    assert!(
        sound > 500 && torn > 20 && damaged > 200,
        "{sound} sound, {torn} torn, {damaged} damaged"
    );
}

#[test]
fn missing_segment_is_reported_as_damaged() {
    let log = build_wal_with(41, 60, true, 8192);
    let files = log.disk.segments();
    let dir = tempfile::tempdir().unwrap();
    for (path, file) in &files {
        put(dir.path(), &files);
        std::fs::remove_file(dir.path().join(name(path))).unwrap();
        let disk = log.disk.after_process_crash();
        disk.delete_file(path);
        let what = format!("without {}", path.display());
        check(dir.path(), &disk, &log.state, &mut BTreeMap::new(), &what);
        let verdict = inspect::read(dir.path()).unwrap().verdict(None);
        assert_eq!(verdict, Some(WalVerdict::Damaged), "{what}");
        put(dir.path(), &[(path.clone(), file.clone())]);
    }
}
