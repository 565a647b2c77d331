//! Structural checks of the repository: file and function length, and banned calls in the pure cores.
//!
//! Each check lists all violations at once, as `path:line: what`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Maximum lines per source file.
const LINES_MAX: usize = 700;
/// Maximum lines per function, from `fn` to the closing brace. Clippy's lint for this does not cover tests.
const FN_LINES_MAX: usize = 70;
/// Maximum Rust files per directory.
const FILES_MAX: usize = 15;
/// Extensions of the other source files to which `LINES_MAX` applies.
const OTHER_SOURCES: &[&str] = &["ts", "tsx", "js", "mjs", "py", "sh", "css"];
/// The directory of scripts without an extension, which are recognized by their `#!` line.
const SCRIPTS: &str = ".ci";

/// The sans-IO cores, which must be deterministic.
const CORES: &[&str] = &[
    "raft-store/auction/src",
    "raft-store/marketplace/src",
    "raft-store/placement/src",
    "router/commerce/order-model/src",
    "sfu/forward/src",
];
/// The cores that run on every replica or for every packet.
const NO_FLOATS: &[&str] = &[
    "raft-store/auction/src",
    "raft-store/marketplace/src",
    "sfu/forward/src",
];

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .unwrap()
        .to_path_buf()
}

/// A source file: its path from the root, its text, and its lines with comments, strings and unit tests blanked.
pub(crate) struct Source {
    pub(crate) path: String,
    pub(crate) text: String,
    pub(crate) code: Vec<String>,
}

pub(crate) fn sources() -> Vec<Source> {
    let mut files = Vec::new();
    walk(&root(), &["rs"], &mut files);
    files.sort();
    assert!(
        files.len() > 50,
        "the walk found only {} files: is the root right?",
        files.len()
    );
    let read = |path: PathBuf| {
        let text = std::fs::read_to_string(&path).unwrap();
        let path = path.strip_prefix(root()).unwrap().display().to_string();
        let code = code(&path, &text);
        Source { path, text, code }
    };
    files.into_iter().map(read).collect()
}

fn walk(dir: &Path, endings: &[&str], out: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            if !name.starts_with('.') && !matches!(name.as_str(), "target" | "node_modules" | "out" | "dist") {
                walk(&path, endings, out);
            }
        } else if path
            .extension()
            .is_some_and(|e| endings.iter().any(|ending| e == *ending))
        {
            out.push(path);
        }
    }
}

/// The lines of a file without comments, strings and `#[cfg(test)]` items. Relies on rustfmt's layout: an item ends at
/// the first line with its attribute's indentation that ends in `;`, `,` or `}`.
fn code(path: &str, text: &str) -> Vec<String> {
    if path.ends_with("/tests.rs") || path.contains("/tests/") {
        return Vec::new();
    }
    let mut test_item_indent = None;
    let lines = text.lines().map(|line| {
        let line = uncommented(line);
        let indent = line.len() - line.trim_start().len();
        if test_item_indent.is_none() && line.trim() != "#[cfg(test)]" {
            return line;
        }
        if *test_item_indent.get_or_insert(indent) == indent && line.trim_end().ends_with([';', ',', '}']) {
            test_item_indent = None;
        }
        String::new()
    });
    lines.collect()
}

#[test]
fn the_scanner_skips_only_the_items_that_are_for_tests() {
    let text = "\
#[cfg(test)]
mod tests;
use first;
struct Second {
    #[cfg(test)]
    lookups: u32,
    third: u32,
}
#[cfg(test)]
#[derive(Debug)]
fn helper(
    skipped: u32,
) {
    if skipped {
    }
}
fn fourth() {}
";
    let mut kept = code("src/lib.rs", text);
    assert_eq!(kept.len(), text.lines().count(), "line numbers must not change");
    kept.retain(|line| !line.is_empty());
    let expected = [
        "use first;",
        "struct Second {",
        "    third: u32,",
        "}",
        "fn fourth() {}",
    ];
    assert_eq!(kept, expected);
}

/// The line without its `//` comment and string literals.
fn uncommented(line: &str) -> String {
    let (mut out, mut quoted, mut chars) = (String::new(), false, line.chars().peekable());
    while let Some(c) = chars.next() {
        match c {
            '\\' if quoted => {
                chars.next();
            }
            // A quote char literal isn't the start of a string.
            '\'' if !quoted && chars.peek() == Some(&'"') => {
                chars.next();
            }
            '"' => quoted = !quoted,
            '/' if !quoted && chars.peek() == Some(&'/') => break,
            c if !quoted => out.push(c),
            _ => {}
        }
    }
    out
}

fn offenders(rule: &str, of: impl Fn(&Source) -> Vec<(usize, String)>) {
    let mut found = Vec::new();
    for source in sources() {
        found.extend(
            of(&source)
                .into_iter()
                .map(|(line, what)| format!("{}:{line}: {what}", source.path)),
        );
    }
    assert!(found.is_empty(), "{rule}:\n{}", found.join("\n"));
}

/// The lines of code that contain one of `words` as a whole word.
fn lines_with(source: &Source, words: &[&str]) -> Vec<(usize, String)> {
    let hit = |line: &str| words.iter().find(|w| has_word(line, w)).copied();
    let lines = source.code.iter().enumerate();
    lines
        .filter_map(|(i, line)| hit(line).map(|w| (i + 1, format!("`{w}`"))))
        .collect()
}

fn has_word(line: &str, word: &str) -> bool {
    let part = |c: char| c.is_alphanumeric() || c == '_';
    line.match_indices(word).any(|(at, _)| {
        let before = line[..at].chars().next_back().is_some_and(part);
        let after = line[at + word.len()..].chars().next().is_some_and(part);
        !(before || after && word.ends_with(part))
    })
}

fn inside(source: &Source, directories: &[&str]) -> bool {
    directories.iter().any(|f| source.path.starts_with(f))
}

#[test]
fn every_file_has_a_module_comment() {
    offenders("a file starts with a `//!` comment that states its purpose", |s| {
        let opens = s.text.starts_with("//!") && s.text.lines().next().is_some_and(|l| l.len() > 12);
        if opens && !s.text.starts_with("//! placeholder") {
            vec![]
        } else {
            vec![(1, "no module comment".into())]
        }
    });
}

/// The header of the web app's generated OpenAPI types, which are exempt from `LINES_MAX`.
const GENERATED: &str = "/**\n * This file was auto-generated by openapi-typescript.";

#[test]
fn files_are_within_the_line_limit() {
    let mut files = scripts();
    walk(&root(), OTHER_SOURCES, &mut files);
    assert!(
        files.len() > 20,
        "the walk found only {} files beside Rust's",
        files.len()
    );
    walk(&root(), &["rs"], &mut files);
    let mut long = Vec::new();
    for path in files {
        let text = std::fs::read_to_string(&path).unwrap();
        if text.starts_with(GENERATED) {
            continue;
        }
        let lines = text.lines().count();
        if lines > LINES_MAX {
            long.push(format!("{}: {lines} lines", path.display()));
        }
    }
    assert!(
        long.is_empty(),
        "a file has at most {LINES_MAX} lines:\n{}",
        long.join("\n")
    );
}

#[test]
fn directories_are_within_the_file_limit() {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for source in sources() {
        *counts
            .entry(source.path.rsplit_once('/').unwrap().0.into())
            .or_default() += 1;
    }
    counts.retain(|_, files| *files > FILES_MAX);
    assert!(counts.is_empty(), "group these directories by feature: {counts:?}");
}

/// The scripts under `SCRIPTS`.
fn scripts() -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut directories = vec![root().join(SCRIPTS)];
    while let Some(dir) = directories.pop() {
        for entry in std::fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                directories.push(path);
            } else if std::fs::read(&path).unwrap().starts_with(b"#!") {
                found.push(path);
            }
        }
    }
    found
}

#[test]
fn functions_are_within_the_line_limit() {
    offenders("a function has at most 70 lines", |s| {
        functions(&s.text)
            .into_iter()
            .filter(|(_, _, lines)| *lines > FN_LINES_MAX)
            .map(|(at, name, lines)| (at, format!("`{name}` has {lines} lines")))
            .collect()
    });
}

/// The start line, name and length of every function with a body. Relies on rustfmt's layout: a body ends at the first
/// closing brace with the indentation of its `fn` line.
fn functions(text: &str) -> Vec<(usize, String, usize)> {
    let lines: Vec<&str> = text.lines().collect();
    let mut found = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let bare = line.trim_start();
        let indent = &line[..line.len() - bare.len()];
        let Some(name) = fn_name(bare) else { continue };
        for (n, end) in lines[at..].iter().enumerate() {
            let inner = end.strip_prefix(indent).unwrap_or_default();
            let no_body = inner.ends_with(';') && !inner.starts_with(' ');
            if no_body || n == 0 && inner.ends_with('}') {
                break;
            }
            if inner == "}" {
                found.push((at + 1, name.to_string(), n + 1));
                break;
            }
        }
    }
    found
}

/// The name, if the line opens a function.
fn fn_name(line: &str) -> Option<&str> {
    let (before, after) = line.split_once("fn ")?;
    let opening = |word: &str| {
        matches!(word, "const" | "async" | "unsafe" | "extern" | "\"C\"" | "default") || word.starts_with("pub")
    };
    let opens = before
        .split_whitespace()
        .all(|word| opening(word) || matches!(word, "super)" | "crate)"));
    let name = after.split(|c: char| !c.is_alphanumeric() && c != '_').next();
    name.filter(|name| opens && !name.is_empty())
}

#[test]
fn the_scanner_measures_whole_functions() {
    let text = "fn one() {\n    1\n}\n\nimpl X {\n    pub(crate) async fn two(\n        a: u8,\n    ) -> u8 {\n        if a {\n        }\n    }\n    \
                fn none(&self);\n    fn short() {}\n    pub const fn three() {\n    }\n}\n// a fn in a comment\nlet f: fn() = one;\n";
    let seen = functions(text);
    let expect = [
        (1, "one".to_string(), 3),
        (6, "two".to_string(), 6),
        (14, "three".to_string(), 2),
    ];
    assert_eq!(seen, expect);
}

#[test]
fn cores_use_no_clock_randomness_or_io() {
    offenders(
        "a core takes time and randomness as arguments, and never iterates in hash order",
        |s| {
            let banned = [
                "Instant::now",
                "SystemTime",
                "HashMap",
                "HashSet",
                "rand",
                "std::fs",
                "std::net",
                "std::thread",
                "tokio",
            ];
            if inside(s, CORES) {
                lines_with(s, &banned)
            } else {
                vec![]
            }
        },
    );
}

#[test]
fn cores_compute_in_integers() {
    offenders("auction and forward have no floats", |s| {
        if inside(s, NO_FLOATS) {
            lines_with(s, &["f32", "f64"])
        } else {
            vec![]
        }
    });
}

#[test]
fn proposals_carry_their_term() {
    offenders(
        "openraft's client_write is unguarded: propose with `write().with_leader`",
        |s| lines_with(s, &["client_write", "client_write_many", "client_write_ff"]),
    );
}

/// Tokio does not wait for such a task before it shuts down its timers, so the task panics at its next sleep.
#[test]
fn no_task_blocks_in_place() {
    offenders("use `spawn_blocking`", |s| lines_with(s, &["block_in_place"]));
}

#[test]
fn metrics_are_declared_in_one_file_per_crate() {
    offenders("metrics live in metrics.rs", |s| {
        let words = [
            "counter!",
            "gauge!",
            "histogram!",
            "describe_counter!",
            "describe_gauge!",
            "describe_histogram!",
        ];
        if s.path.ends_with("/metrics.rs") {
            vec![]
        } else {
            lines_with(s, &words)
        }
    });
}

#[test]
fn there_are_no_stubs_or_ignored_tests() {
    offenders("no stubs, no skipped tests", |s| {
        let mut found = lines_with(s, &["todo!", "unimplemented!"]);
        let skipped = s
            .text
            .lines()
            .enumerate()
            .filter(|(_, l)| l.trim_start().starts_with("#[ignore"));
        found.extend(skipped.map(|(i, _)| (i + 1, "a skipped test".to_string())));
        found
    });
}

/// Cargo does not discover the files of a `tests` directory that is built as one binary.
#[test]
fn every_test_file_is_declared() {
    offenders("`main.rs` declares every test file in its directory", |s| {
        let (directory, file) = s.path.rsplit_once('/').unwrap();
        let main = std::fs::read_to_string(root().join(directory).join("main.rs"));
        let line = format!("mod {};", file.trim_end_matches(".rs"));
        if directory.contains("/tests") && file != "main.rs" && main.is_ok_and(|main| !main.contains(&line)) {
            vec![(1, "it never runs".into())]
        } else {
            vec![]
        }
    });
}

#[test]
fn proto_packages_match_their_directories() {
    let mut wrong = Vec::new();
    let mut directories = vec![root().join("proto/rushroom")];
    while let Some(dir) = directories.pop() {
        for entry in std::fs::read_dir(&dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                directories.push(path);
                continue;
            }
            let directory = dir
                .strip_prefix(root().join("proto"))
                .unwrap()
                .display()
                .to_string()
                .replace('/', ".");
            if !std::fs::read_to_string(&path)
                .unwrap()
                .contains(&format!("\npackage {directory};"))
            {
                wrong.push(path.display().to_string());
            }
        }
    }
    assert!(wrong.is_empty(), "package = folder: {}", wrong.join(", "));
}

#[test]
fn the_scanner_ignores_comments_and_strings() {
    let table = [
        ("let x = 1; // HashMap", "let x = 1; "),
        (r#"say("HashMap // no");"#, "say();"),
        ("'\"'; HashMap", "'; HashMap"),
    ];
    for (line, expect) in table {
        assert_eq!(uncommented(line), expect, "{line}");
    }
    assert!(has_word("use rand::Rng", "rand") && !has_word("operand", "rand") && !has_word("randy", "rand"));
    assert!(has_word("metrics::counter!(X)", "counter!") && !has_word("encounter!(X)", "counter!"));
}

/// Whether a function `name` exists with a test attribute above it, or in the list of a `scenarios!`.
fn is_test(texts: &[String], name: &str) -> bool {
    texts.iter().any(|text| {
        text.find(&format!("fn {name}(")).is_some_and(|at| {
            let above = text[..at].rsplit("\n\n").next().unwrap_or_default();
            let is_scenario = text.contains("\nscenarios! {") && text.contains(&format!("\n    {name},\n"));
            is_scenario || ["#[test]", "#[tokio::test"].iter().any(|mark| above.contains(mark))
        })
    })
}

/// The spans between backticks.
fn quoted(text: &str) -> Vec<String> {
    text.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Every test and file that `chaos/README.md` cites must exist.
#[test]
fn tests_cited_by_the_guarantees_exist() {
    let texts: Vec<String> = sources().into_iter().map(|source| source.text).collect();
    let page = std::fs::read_to_string(root().join("chaos/README.md")).unwrap();
    let words = quoted(&page).into_iter().filter(|word| !word.contains(' '));
    let (files, words): (BTreeSet<String>, BTreeSet<String>) = words.partition(|word| word.contains('/'));
    let tests: Vec<&String> = words.iter().filter(|word| word.contains('_')).collect();
    assert!(tests.len() > 80, "{} tests: is the page gone?", tests.len());
    let no_test = tests.into_iter().filter(|name| !is_test(&texts, name));
    let missing: Vec<&String> = no_test
        .chain(files.iter().filter(|path| !root().join(path).exists()))
        .collect();
    assert!(missing.is_empty(), "no such tests or files: {missing:#?}");
}

/// Every file and test that the table in `raft-store/src/clock/mod.rs` cites must exist.
#[test]
fn each_claim_about_the_clock_has_code_and_a_test() {
    let root = root().join("raft-store");
    let header = std::fs::read_to_string(root.join("src/clock/mod.rs")).unwrap();
    let tests: Vec<String> = sources().into_iter().map(|source| source.text).collect();
    let rows: Vec<Vec<&str>> = header
        .lines()
        .filter_map(|line| line.strip_prefix("//! | "))
        .map(|line| line.trim_end_matches(" |").split(" | ").collect())
        .skip(1)
        .collect();
    assert!(rows.len() > 20, "{} rows: is the table gone?", rows.len());
    let mut missing = Vec::new();
    for row in rows {
        let [claim, code, named] = row[..] else {
            panic!("no row of three: {row:?}")
        };
        for path in quoted(code) {
            if !root.join(&path).exists() && !root.join("src").join(&path).exists() {
                missing.push(format!("{claim}: no file {path}"));
            }
        }
        let named = quoted(named);
        if named.is_empty() {
            missing.push(format!("{claim}: no test is named"));
        }
        missing.extend(
            named
                .iter()
                .filter(|name| !is_test(&tests, name))
                .map(|name| format!("{claim}: no test {name}")),
        );
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}
