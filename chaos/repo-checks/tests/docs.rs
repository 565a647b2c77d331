//! The manual stays consistent with the tree: links resolve, and the paths that it names exist.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

fn stdout(command: &mut Command) -> String {
    let output = command.current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The lines of a Markdown file that are outside fenced code blocks.
fn prose(page: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(page).unwrap();
    let mut fenced = false;
    let lines = text.lines().filter(|line| {
        let is_fence = line.trim_start().starts_with("```");
        fenced ^= is_fence;
        !fenced && !is_fence
    });
    lines.map(str::to_owned).collect()
}

/// The anchors that GitHub gives the headings of a page.
fn anchors(page: &Path) -> BTreeSet<String> {
    let anchor = |heading: &str| {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
    };
    let lines = prose(page);
    let headings = lines.iter().filter(|line| line.starts_with('#'));
    headings.map(|heading| anchor(heading)).collect()
}

fn resolves(page: &Path, link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = match path {
        "" => page.to_owned(),
        path => page.parent().unwrap().join(path),
    };
    target.exists() && (anchor.is_empty() || anchors(&target).contains(anchor))
}

#[test]
fn every_relative_link_resolves() {
    let listed = stdout(Command::new("git").args(["ls-files", "*.md"]));
    let pages: Vec<PathBuf> = listed.lines().map(|path| root().join(path)).collect();
    let (mut checked, mut broken) = (0, Vec::new());
    for page in &pages {
        let text = prose(page).join("\n");
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            checked += 1;
            if !resolves(page, link) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(checked > 100, "only {checked} links were found");
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

/// Alerts, error messages and comments name pages by their path in the repository.
#[test]
fn every_page_that_the_code_names_exists() {
    let pattern = "docs/[a-z0-9/-]+[.]md(#[a-z0-9-]+)?";
    let search = ["grep", "-IoE", pattern, "--", ":!*.md", ":!node/compat/released"];
    let found = stdout(Command::new("git").args(search));
    let references: Vec<(&str, &str)> = found.lines().filter_map(|line| line.split_once(':')).collect();
    assert!(references.len() > 100, "only {} were found", references.len());
    let readme = root().join("README.md");
    let broken: Vec<_> = references.iter().filter(|(_, link)| !resolves(&readme, link)).collect();
    assert!(broken.is_empty(), "no such pages or sections: {broken:#?}");
}

#[test]
fn source_paths_in_the_architecture_page_exist() {
    let text = prose(&root().join("docs/architecture.md")).join("\n");
    let paths: Vec<&str> = text
        .split('`')
        .skip(1)
        .step_by(2)
        .filter(|span| span.contains('/'))
        .collect();
    assert!(paths.len() > 30, "only {} paths were found", paths.len());
    let missing: Vec<&str> = paths.into_iter().filter(|path| !root().join(path).exists()).collect();
    assert!(missing.is_empty(), "no such paths: {missing:?}");
}
