//! Checks that the top-level modules of every crate form layers: no import cycle, directly or through a re-export of
//! the crate root. Test code is exempt.

use crate::tidy::{Source, sources};
use std::collections::{BTreeMap, BTreeSet};

/// Directories that are checked at every depth too. In these, a file may not use an item that its parent defines.
const LAYERED_DIRECTORIES: &[&str] = &["node/rushroom-cli/src/admin/"];
/// The readers and converters of older releases' commerce data.
const MIGRATION: &str = "router/commerce/commerce-orders/src/migration/";
/// The files that assemble an edge, and so may import it. Other code calls the hook in `commerce_orders::old_data`.
const MIGRATION_USERS: &[&str] = &[
    "router/commerce/commerce-orders/src/lib.rs",
    "router/commerce/src/service.rs",
    "router/src/edge.rs",
    "router/src/held_money.rs",
    "router/src/leftovers.rs",
    "router/src/lib.rs",
];
/// The parent's name in the graph of a nested module.
const PARENT: &str = "mod";

/// For each child of a module, the siblings that it uses.
type Graph = BTreeMap<String, BTreeSet<String>>;

fn is_separator(c: char) -> bool {
    !c.is_alphanumeric() && c != '_'
}

fn identifiers(text: &str) -> impl Iterator<Item = &str> {
    text.split(is_separator).filter(|word| !word.is_empty())
}

/// The module of a file, by its path below `src`.
fn module_of(file: &str) -> Vec<&str> {
    match file.trim_end_matches(".rs").trim_end_matches("/mod") {
        "lib" | "main" => Vec::new(),
        path => path.split('/').collect(),
    }
}

/// Resolves the path or `{…}` group at the start of `text` against `base`, and appends each result to `paths`.
fn resolve<'a>(text: &'a str, mut base: Vec<&'a str>, paths: &mut Vec<Vec<&'a str>>) {
    if text.starts_with('{') {
        let mut depth = 0;
        for (at, c) in text.char_indices() {
            depth += i32::from(c == '{') - i32::from(c == '}');
            match (depth, c) {
                (0, _) => break,
                (1, '{' | ',') => resolve(text[at + 1..].trim_start(), base.clone(), paths),
                _ => {}
            }
        }
        return;
    }
    let segment = text.split(is_separator).next().unwrap();
    match segment {
        "crate" => base.clear(),
        "super" => base.truncate(base.len().saturating_sub(1)),
        "" if text.starts_with('*') => base.push("*"),
        "" | "self" => {}
        name => base.push(name),
    }
    match text[segment.len()..].strip_prefix("::") {
        Some(rest) => resolve(rest, base, paths),
        None => paths.push(base),
    }
}

/// Every path in a file that starts with `crate` or `super`, relative to the crate root.
fn used_paths<'a>(file: &'a str, code: &'a str) -> Vec<Vec<&'a str>> {
    let mut paths = Vec::new();
    for (at, _) in code.match_indices("crate::").chain(code.match_indices("super::")) {
        if !code[..at].ends_with("::") {
            resolve(&code[at..], module_of(file), &mut paths);
        }
    }
    paths
}

/// The segment of `path` that follows `parent`.
fn child_of<'a>(parent: &[&str], path: &[&'a str]) -> Option<&'a str> {
    path.get(parent.len()).copied().filter(|_| path.starts_with(parent))
}

/// Builds the graph of `parent`'s children from the code of a crate's files, by their paths below `src`.
fn module_graph(parent: &[&str], files: &[(&str, String)]) -> Graph {
    let modules: BTreeSet<&str> = files
        .iter()
        .filter_map(|file| child_of(parent, &module_of(file.0)))
        .collect();
    let roots = files.iter().filter(|file| module_of(file.0) == parent);
    let mut reexports = BTreeMap::new();
    for import in roots.flat_map(|root| root.1.split("use ").skip(1)) {
        let path = import.split(';').next().unwrap();
        let mut words = identifiers(path).skip_while(|word| ["crate", "self"].contains(word));
        if let Some(module) = words.next().filter(|word| modules.contains(*word)) {
            reexports.extend(words.map(|word| (word, module)));
        }
    }
    let owner = |name: &str| {
        let module = modules.get(name).or_else(|| reexports.get(name)).copied();
        module.or((!parent.is_empty()).then_some(PARENT))
    };
    let mut graph = Graph::from([(PARENT.to_owned(), modules.iter().map(ToString::to_string).collect())]);
    for (file, code) in files {
        let Some(from) = child_of(parent, &module_of(file)) else {
            continue;
        };
        let paths = used_paths(file, code);
        let used = paths.iter().filter_map(|path| owner(child_of(parent, path)?));
        let others = used.filter(|to| *to != from).map(str::to_owned);
        graph.entry(from.to_owned()).or_default().extend(others);
    }
    graph
}

/// The imports that are part of a cycle, as `from -> to`.
fn cyclic_imports(graph: &Graph) -> Vec<String> {
    let reaches = |start: &String, goal: &String| {
        let mut seen = BTreeSet::new();
        let mut stack = vec![start];
        while let Some(module) = stack.pop() {
            stack.extend(graph[module].iter().filter(|next| seen.insert(*next)));
        }
        seen.contains(goal)
    };
    let imports = graph
        .iter()
        .flat_map(|(from, used)| used.iter().map(move |to| (from, to)));
    let cyclic = imports.filter(|(from, to)| reaches(to, from));
    cyclic.map(|(from, to)| format!("{from} -> {to}")).collect()
}

#[test]
fn modules_have_no_import_cycle() {
    let sources = sources();
    for directory in LAYERED_DIRECTORIES {
        let exists = sources.iter().any(|source| source.path.starts_with(directory));
        assert!(exists, "{directory} has no Rust file");
    }
    let mut crates: BTreeMap<&str, Vec<(&str, String)>> = BTreeMap::new();
    let mut parents = BTreeSet::new();
    for Source { path, code, .. } in &sources {
        if let Some((name, file)) = path.split_once("/src/") {
            crates.entry(name).or_default().push((file, code.join("\n")));
            parents.insert((name, Vec::new()));
            if LAYERED_DIRECTORIES.iter().any(|directory| path.starts_with(directory)) {
                parents.insert((name, module_of(file)));
            }
        }
    }
    assert!(crates.len() > 15, "only {} crates were found", crates.len());
    let mut report = Vec::new();
    for (name, parent) in parents {
        let cyclic = cyclic_imports(&module_graph(&parent, &crates[name]));
        if !cyclic.is_empty() {
            report.push(format!("{name}/src/{}: {}", parent.join("/"), cyclic.join(", ")));
        }
    }
    assert!(report.is_empty(), "import cycles:\n{}", report.join("\n"));
}

#[test]
fn only_the_assembly_of_an_edge_imports_the_migration() {
    let sources = sources();
    assert!(sources.iter().any(|source| source.path.starts_with(MIGRATION)));
    let is_ordinary =
        |path: &str| path.starts_with("router/") && path.contains("/src/") && !path.starts_with(MIGRATION);
    let imports = |line: &String| line.contains("migration::");
    let users = sources
        .iter()
        .filter(|source| is_ordinary(&source.path) && source.code.iter().any(imports));
    let mut users: Vec<&str> = users.map(|source| source.path.as_str()).collect();
    users.sort_unstable();
    assert_eq!(users, MIGRATION_USERS);
}

#[test]
fn cycles_are_found_through_groups_and_reexports() {
    let cycles_with = |storage: &str| {
        cyclic_imports(&module_graph(
            &[],
            &[
                ("lib.rs", "pub use host::{Host, ReadError};".into()),
                (
                    "host/mod.rs",
                    "use crate::{\n    config::{A, B},\n    storage::Wal,\n};".into(),
                ),
                ("config.rs", String::new()),
                ("storage/wal.rs", storage.into()),
            ],
        ))
    };
    let cycle = ["host -> storage", "storage -> host"];
    assert!(cycles_with("use crate::{config::{A, host},};\nlet host = 1;").is_empty());
    assert_eq!(cycles_with("fn f(_: crate::host::Host) {}"), cycle);
    assert_eq!(cycles_with("use crate::{config::A, ReadError};"), cycle);
}

#[test]
fn cycles_are_found_in_nested_modules() {
    let cycles_with = |mode: &str| {
        let files = [
            ("admin/mod.rs", "pub use args::AdminArgs;\nfn helper() {}".into()),
            ("admin/args.rs", "use super::restore::Mode;".into()),
            ("admin/restore/mode.rs", mode.into()),
        ];
        cyclic_imports(&module_graph(&["admin"], &files))
    };
    let cycle = ["args -> restore", "restore -> args"];
    assert!(cycles_with("use super::args;\nuse crate::args::A;").is_empty());
    assert_eq!(cycles_with("use super::super::args::A;"), cycle);
    assert_eq!(cycles_with("use crate::{print, admin::{args::A},};"), cycle);
    assert_eq!(cycles_with("use crate::admin::AdminArgs;"), cycle);
    for import in ["use crate::admin::helper;", "use super::super::*;"] {
        assert!(cycles_with(import).contains(&"restore -> mod".to_owned()), "{import}");
    }
}
