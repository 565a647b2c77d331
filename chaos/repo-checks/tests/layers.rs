//! Checks that the top-level modules of every crate form layers: no import cycle, directly or through a re-export of
//! the crate root. Test code is exempt, and so is `compat`, whose deprecated aliases are re-exported at their
//! released paths.

use crate::tidy::{Source, sources};
use std::collections::{BTreeMap, BTreeSet};

/// Modules that are one layer, and may import each other.
#[rustfmt::skip]
const SINGLE_LAYERS: &[(&str, &[&str])] = &[
    // The table of keys generates its parser, and the sources suggest the key that a misspelling is closest to.
    ("node/rushroom-config", &["keys", "resolve", "source"]),
    // A commit of an order schedules jobs, which commit to orders.
    ("router/commerce/commerce-orders", &[
        "actions", "aftersale", "close", "effects", "handover", "lists", "migration", "provider", "sellers", "store",
    ]),
];

/// For each top-level module, the top-level modules that it uses.
type Graph = BTreeMap<String, BTreeSet<String>>;

fn identifiers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_')
        .filter(|word| !word.is_empty())
}

/// The first segment of every path that follows `prefix`, including each path of a `{…}` group.
fn names_after<'a>(code: &'a str, prefix: &str) -> Vec<&'a str> {
    let mut names = Vec::new();
    for rest in code.split(prefix).skip(1) {
        names.extend(identifiers(rest).next());
        let mut depth = 0;
        for (at, c) in rest.char_indices() {
            depth += i32::from(c == '{') - i32::from(c == '}');
            if depth == 0 {
                break;
            }
            if depth == 1 && c == ',' && !rest[at + 1..].trim_start().starts_with('}') {
                names.extend(identifiers(&rest[at..]).next());
            }
        }
    }
    names
}

/// Builds a crate's graph from the code of its files, by their paths below `src`.
fn module_graph(files: &[(&str, String)]) -> Graph {
    let module_of = |path: &str| identifiers(path).next().unwrap().to_owned();
    let (roots, files): (Vec<_>, Vec<_>) = files.iter().partition(|file| ["lib.rs", "main.rs"].contains(&file.0));
    let modules: BTreeSet<String> = files.iter().map(|file| module_of(file.0)).collect();
    let mut reexports = BTreeMap::new();
    for import in roots.iter().flat_map(|root| root.1.split("use ").skip(1)) {
        let path = import.split(';').next().unwrap();
        let mut words = identifiers(path).skip_while(|word| ["crate", "self"].contains(word));
        if let Some(module) = words.next().filter(|word| modules.contains(*word)) {
            reexports.extend(words.map(|word| (word, module)));
        }
    }
    let mut graph = Graph::new();
    for (path, code) in files {
        let from = module_of(path);
        let mut names = names_after(code, "crate::");
        if [format!("{from}.rs"), format!("{from}/mod.rs")].contains(&path.to_string()) {
            names.extend(names_after(code, "super::"));
        }
        let used = names.into_iter().filter_map(|name| {
            let module = modules.get(name).map(String::as_str);
            module.or_else(|| reexports.get(name).copied())
        });
        let used: Vec<String> = used.filter(|to| *to != from).map(str::to_owned).collect();
        graph.entry(from).or_default().extend(used);
    }
    graph
}

/// The imports that are part of a cycle, as `from -> to`.
fn cyclic_imports(graph: &Graph) -> Vec<String> {
    let reaches = |start: &String, goal: &String| {
        let (mut seen, mut stack) = (BTreeSet::new(), vec![start]);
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
fn top_level_modules_have_no_import_cycle() {
    let sources = sources();
    let mut crates: BTreeMap<&str, Vec<(&str, String)>> = BTreeMap::new();
    for Source { path, code, .. } in &sources {
        if let Some((name, file)) = path.split_once("/src/")
            && !file.starts_with("compat")
        {
            crates.entry(name).or_default().push((file, code.join("\n")));
        }
    }
    assert!(crates.len() > 15, "only {} crates were found", crates.len());
    let mut report = Vec::new();
    for (name, files) in crates {
        let layer = SINGLE_LAYERS
            .iter()
            .find(|row| row.0 == name)
            .map_or(&[][..], |row| row.1);
        let mut cyclic = cyclic_imports(&module_graph(&files));
        cyclic.retain(|import| !import.split(" -> ").all(|module| layer.contains(&module)));
        if !cyclic.is_empty() {
            report.push(format!("{name}: {}", cyclic.join(", ")));
        }
    }
    assert!(report.is_empty(), "import cycles:\n{}", report.join("\n"));
}

#[test]
fn cycles_are_found_through_groups_and_reexports() {
    let cycles_with = |storage: &str| {
        cyclic_imports(&module_graph(&[
            ("lib.rs", "pub use host::{Host, ReadError};".into()),
            (
                "host/mod.rs",
                "use crate::{\n    config::{A, B},\n    storage::Wal,\n};".into(),
            ),
            ("config.rs", String::new()),
            ("storage/wal.rs", storage.into()),
        ]))
    };
    let cycle = ["host -> storage", "storage -> host"];
    assert!(cycles_with("use crate::{config::{A, host},};\nlet host = 1;").is_empty());
    assert_eq!(cycles_with("fn f(_: crate::host::Host) {}"), cycle);
    assert_eq!(cycles_with("use crate::{config::A, ReadError};"), cycle);
}
