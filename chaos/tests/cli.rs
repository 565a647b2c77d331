//! The `chaos` command line.

#![allow(clippy::unwrap_used)]

use std::process::Command;

#[test]
fn check_fails_and_names_a_history_that_it_cannot_read() {
    let dir = tempfile::tempdir().unwrap();
    let mut check = Command::new(env!("CARGO_BIN_EXE_chaos"));
    let output = check
        .arg("check")
        .arg(dir.path().join("missing.jsonl"))
        .output()
        .unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(
        !output.status.success() && report.contains("missing.jsonl"),
        "{output:?}"
    );
}
