//! Checks of the workspace's crates: their dependencies, and the maps that list them.

use crate::tidy::{root, sources};
use cargo_metadata::{Dependency, DependencyKind, MetadataCommand, Package};
use std::collections::BTreeMap;

/// The top-level directories. A crate depends only on crates in its own directory and in earlier ones.
const LAYERS: &[&str] = &["proto", "raft-store", "sfu", "router", "node", "chaos"];
/// Maximum shipped crates in one chain of dependencies, which cargo cannot compile in parallel.
const CHAIN_MAX: usize = 16;
/// Maximum shipped crates that an edit of `order-model` recompiles.
const ORDER_MODEL_REBUILDS_MAX: usize = 14;
/// The crates that take a bid from its socket to its shard. They reach commerce only through ports.
const BID_PATH: &[&str] = &["router-core", "router-auth", "router-live", "router-socket"];

/// The workspace crates that each crate may depend on, as drawn in docs/architecture.md. A name that ends in `*` stands
/// for a family of crates, and the first matching row applies.
#[rustfmt::skip]
const ALLOWED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("proto", &["erased"]),
    ("erased-macros", &[]),
    ("erased", &["erased-macros"]),
    ("media-sandbox", &[]),
    ("metric-table", &[]),
    ("auction", &[]),
    ("marketplace", &["auction"]),
    ("placement", &[]),
    ("disk", &[]),
    ("block-tree", &["auction", "disk"]),
    ("raft-store", &["auction", "block-tree", "disk", "marketplace", "placement", "proto", "erased", "metric-table"]),
    ("forward", &[]),
    ("sfu", &["forward", "placement", "proto", "erased", "metric-table"]),
    ("gateway", &["erased", "forward", "media-sandbox", "metric-table"]),
    ("admission", &["erased", "metric-table"]),
    ("egress", &["placement"]),
    ("api", &[]),
    ("client", &["api"]),
    ("pem-file", &[]),
    ("bank-file", &[]),
    ("archive", &["egress", "erased", "pem-file", "placement", "metric-table"]),
    ("media-store", &["erased", "media-sandbox"]),
    ("site-types", &["auction"]),
    ("commerce-types", &["auction", "erased", "marketplace", "site-types"]),
    ("order-model", &["auction", "commerce-types", "marketplace"]),
    ("commerce*", &[
        "admission", "api", "auction", "commerce-*", "erased", "marketplace", "metric-table", "order-model",
        "site-types",
    ]),
    ("portone-client", &["auction", "commerce-types", "egress", "erased"]),
    ("stripe-client", &["auction", "commerce-types", "egress", "erased"]),
    ("fake-login", &["client"]),
    ("fake-provider", &[]),
    ("fake-portone", &["fake-provider"]),
    ("fake-stripe", &["fake-provider"]),
    ("router-testkit", &[
        "api", "archive", "auction", "commerce-core", "erased", "marketplace", "placement", "router", "testkit",
    ]),
    // Features register their topics in `router-watch`, so the socket imports none but live auctions.
    ("router-socket", &[
        "admission", "api", "auction", "erased", "marketplace", "placement", "router-auth", "router-core",
        "router-ephemeral", "router-live", "router-watch", "site-types",
    ]),
    ("router*", &[
        "api", "archive", "auction", "commerce*", "marketplace", "media-store", "metric-table", "placement", "proto",
        "admission", "bank-file", "egress", "erased", "router-*", "site-types",
    ]),
    ("web-bundle", &["router-core"]),
    ("local-cluster", &[]),
    ("demo", &["auction", "erased", "placement", "client", "fake-login", "fake-portone", "fake-stripe", "local-cluster"]),
    ("rushroom-*", &[
        "api", "archive", "auction", "commerce-core", "commerce-types", "demo", "erased", "marketplace", "media-store",
        "metric-table", "pem-file", "placement", "proto", "raft-store", "router*", "rushroom-*", "sfu", "stripe-client",
        "admission", "bank-file", "block-tree", "client", "egress", "gateway", "portone-client",
    ]),
    ("node", &["rushroom-cli", "web-bundle"]),
    ("emulator", &[]),
    ("judge", &[]),
    ("testkit", &[]),
    ("repo-checks", &[]),
    ("test-features", &[]),
    ("harness", &["client", "judge", "local-cluster"]),
    ("forwarder", &[]),
    ("bench", &["client", "fake-login", "harness", "local-cluster", "placement", "proto"]),
    ("chaos", &[
        "auction", "bench", "client", "harness", "emulator", "erased", "fake-login", "fake-portone", "fake-stripe",
        "judge", "local-cluster",
    ]),
    ("fuzz", &["forward", "gateway", "raft-store", "router-socket", "sfu", "testkit"]),
    ("sim", &["auction", "marketplace", "placement", "client", "judge", "raft-store", "testkit"]),
];

/// What tests may use in addition. Every matching row applies.
#[rustfmt::skip]
const ALLOWED_IN_TESTS: &[(&str, &[&str])] = &[
    ("*", &["client", "emulator", "fake-portone", "fake-stripe", "local-cluster", "testkit"]),
    // A feature's integration tests run in the whole edge, and with the real payment provider.
    ("router*", &["router", "router-testkit", "stripe-client"]),
    ("router-accounts", &["fake-login"]),
    ("router-orders", &["portone-client"]),
    ("portone-client", &["placement"]),
    ("stripe-client", &["order-model"]),
    ("web-bundle", &["router", "router-testkit"]),
    ("node", &["*"]),
    ("test-features", &["*"]),
];

fn packages() -> Vec<Package> {
    let mut command = MetadataCommand::new();
    command.manifest_path(root().join("Cargo.toml")).no_deps();
    command.other_options(vec!["--offline".into()]).exec().unwrap().packages
}

fn matches(pattern: &str, name: &str) -> bool {
    pattern
        .strip_suffix('*')
        .map_or(pattern == name, |prefix| name.starts_with(prefix))
}

fn is_for_tests(dependency: &Dependency) -> bool {
    dependency.kind == DependencyKind::Development
}

/// A path in the repository, from its root.
fn relative(path: &cargo_metadata::camino::Utf8Path) -> String {
    path.strip_prefix(root()).unwrap().to_string()
}

fn directory(package: &Package) -> String {
    relative(package.manifest_path.parent().unwrap())
}

#[test]
fn crates_depend_only_on_allowed_crates() {
    let mut wrong = Vec::new();
    for package in packages() {
        let row = ALLOWED_DEPENDENCIES.iter().find(|row| matches(row.0, &package.name));
        let (_, allowed) = row.unwrap_or_else(|| panic!("{} is not in ALLOWED_DEPENDENCIES", package.name));
        let in_tests = ALLOWED_IN_TESTS.iter().filter(|row| matches(row.0, &package.name));
        let in_tests: Vec<&str> = in_tests.flat_map(|row| row.1).copied().collect();
        for dependency in package.dependencies.iter().filter(|d| d.path.is_some()) {
            let is_in = |patterns: &[&str]| patterns.iter().any(|pattern| matches(pattern, &dependency.name));
            if !(is_in(allowed) || is_for_tests(dependency) && is_in(&in_tests)) {
                wrong.push(format!("{} -> {}", package.name, dependency.name));
            }
        }
    }
    assert!(wrong.is_empty(), "forbidden dependencies: {}", wrong.join(", "));
}

#[test]
fn every_crate_has_the_name_of_its_directory() {
    let mut packages = packages();
    packages.retain(|package| directory(package).rsplit('/').next() != Some(package.name.as_str()));
    let misnamed: Vec<String> = packages.iter().map(directory).collect();
    assert!(misnamed.is_empty(), "rename the crate or its directory: {misnamed:?}");
}

#[test]
fn no_crate_depends_on_a_later_directory() {
    let layer = |path: &str| {
        LAYERS
            .iter()
            .position(|top| path.split('/').next() == Some(top))
            .unwrap()
    };
    let mut wrong = Vec::new();
    for package in packages().iter().filter(|package| package.name != "router-testkit") {
        for dependency in package.dependencies.iter().filter(|d| !is_for_tests(d)) {
            let is_above = |path| layer(&relative(path)) > layer(&directory(package));
            if dependency.path.as_deref().is_some_and(is_above) || dependency.name == "router-testkit" {
                wrong.push(format!("{} -> {}", package.name, dependency.name));
            }
        }
    }
    assert!(wrong.is_empty(), "upward dependencies: {}", wrong.join(", "));
}

#[test]
fn crates_of_the_edge_and_the_node_are_on_the_map() {
    let mut wrong = Vec::new();
    let mut checked = 0;
    for package in packages() {
        let directory = directory(&package);
        let Some((top @ ("router" | "node"), inner)) = directory.split_once('/') else {
            continue;
        };
        checked += 1;
        let map = std::fs::read_to_string(root().join(top).join("README.md")).unwrap();
        if !map.contains(&format!("| `{inner}` |")) {
            wrong.push(format!("{top}/README.md does not list {inner}"));
        }
    }
    assert!(checked > 30, "only {checked} crates were found");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// `test = false` saves a second compilation of a crate. Cargo would then skip its unit tests without a warning.
#[test]
fn a_crate_has_unit_tests_exactly_if_cargo_builds_them() {
    let sources = sources();
    let mut wrong = Vec::new();
    for package in packages() {
        let src = format!("{}/src/", directory(&package));
        let mut files = sources.iter().filter(|source| source.path.starts_with(&src));
        let has_tests = files.any(|file| file.text.contains("#[test]") || file.text.contains("#[tokio::test"));
        let mut targets = package.targets.iter();
        let is_built = targets.any(|target| target.test && relative(&target.src_path).starts_with(&src));
        match (has_tests, is_built) {
            (true, false) => wrong.push(format!("the tests in {src} never run: move them to `tests`")),
            (false, true) => wrong.push(format!("{src} has no tests: set `test = false`")),
            _ => {}
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The crates that a build of `root` compiles, each with the length of the longest chain from `root` to it.
fn compiled_for<'a>(packages: &'a [Package], root: &'a str) -> BTreeMap<&'a str, usize> {
    let mut chains = BTreeMap::new();
    let mut pending = vec![(root, 1)];
    while let Some((name, length)) = pending.pop() {
        let Some(package) = packages.iter().find(|package| package.name == name) else {
            continue;
        };
        if chains.get(name).is_none_or(|known| *known < length) {
            chains.insert(name, length);
            let dependencies = package.dependencies.iter().filter(|d| !is_for_tests(d));
            pending.extend(dependencies.map(|dependency| (dependency.name.as_str(), length + 1)));
        }
    }
    chains
}

#[test]
fn the_shipped_crates_form_no_long_chain() {
    let packages = packages();
    let chains = compiled_for(&packages, "node");
    assert!(chains.len() > 40, "only {} crates were found", chains.len());
    assert!(chains.values().all(|length| *length <= CHAIN_MAX), "{chains:?}");
}

#[test]
fn the_bid_path_builds_without_commerce() {
    let packages = packages();
    let is_commerce = |package: &&Package| package.manifest_path.as_str().contains("/router/commerce/");
    let commerce = Vec::from_iter(packages.iter().filter(is_commerce).map(|package| package.name.as_str()));
    assert!(
        commerce.contains(&"commerce") && commerce.contains(&"order-model"),
        "{commerce:?}"
    );
    let mut wrong = Vec::new();
    for name in BID_PATH {
        let compiled = compiled_for(&packages, name);
        assert!(compiled.contains_key(name), "there is no crate {name}");
        let imported = Vec::from_iter(compiled.into_keys().filter(|other| commerce.contains(other)));
        if !imported.is_empty() {
            wrong.push(format!("{name} depends on {}; use a port", imported.join(", ")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn an_edit_of_the_gateway_recompiles_only_the_crates_that_start_it() {
    let packages = packages();
    let mut rebuilt = Vec::from_iter(compiled_for(&packages, "node").into_keys());
    rebuilt.retain(|name| compiled_for(&packages, name).contains_key("gateway"));
    assert_eq!(rebuilt, ["gateway", "node", "rushroom-app", "rushroom-cli"]);
}

#[test]
fn an_edit_of_the_order_model_recompiles_few_crates() {
    let packages = packages();
    let mut rebuilt = Vec::from_iter(compiled_for(&packages, "node").into_keys());
    rebuilt.retain(|name| compiled_for(&packages, name).contains_key("order-model"));
    assert!(rebuilt.contains(&"router-orders"), "{rebuilt:?}");
    assert!(rebuilt.len() <= ORDER_MODEL_REBUILDS_MAX, "{rebuilt:?}");
}
