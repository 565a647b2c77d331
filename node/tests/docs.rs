//! The generated references in the manual are current.

use std::path::Path;
use std::process::Command;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

fn stdout(command: &mut Command) -> String {
    let output = command.current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_generated_references_are_current() {
    let mut config = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    config.args(["config", "doc"]);
    let mut metrics = Command::new("python3");
    metrics.arg(".ci/metrics_doc.py");
    for (page, mut generator) in [("config.md", config), ("metrics.md", metrics)] {
        let committed = std::fs::read_to_string(root().join("docs/reference").join(page)).unwrap();
        assert!(
            stdout(&mut generator) == committed,
            "docs/reference/{page} is stale: replace it with the output of {generator:?}"
        );
    }
}
