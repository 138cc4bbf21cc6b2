//! Checks feature unification: one member's tests must build dependencies with the same features as
//! the whole workspace.

#![allow(clippy::unwrap_used, reason = "test helpers")]

use std::collections::BTreeSet;
use std::process::Command;

/// Dependency kinds that tests are built with.
const TEST_EDGES: &str = "normal,dev";

/// Returns each package with its features, as resolved for the cargo package selection `selection`.
fn packages(edges: &str, selection: &[&str]) -> BTreeSet<String> {
    let tree = Command::new(env!("CARGO"))
        .args(["tree", "--offline", "--locked", "--color=never"])
        .args(["--edges", edges, "--prefix=none"])
        .args(["--format={p} with features {f}"])
        .args(selection)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    assert!(
        tree.status.success(),
        "{}",
        String::from_utf8_lossy(&tree.stderr)
    );
    let text = String::from_utf8(tree.stdout).unwrap();
    // `cargo tree` marks repeated subtrees with `(*)`.
    let lines = text.lines().map(|line| line.trim_end_matches(" (*)"));
    lines.map(str::to_owned).collect()
}

#[test]
fn member_tests_do_not_recompile_dependencies() {
    let all = packages(TEST_EDGES, &["--workspace"]);
    let members: BTreeSet<_> = all
        .iter()
        .filter(|line| line.starts_with("torii-"))
        .filter_map(|line| line.split(' ').next())
        .collect();
    assert!(members.len() > 10, "members: {members:?}");
    for member in members {
        let member_packages = packages(TEST_EDGES, &["--package", member]);
        let recompiled: Vec<_> = member_packages.difference(&all).collect();
        assert!(
            recompiled.is_empty(),
            "`cargo test -p {member}` recompiles these packages. Add their missing features to common/workspace-hack/Cargo.toml, and torii-workspace-hack to the member's dev-dependencies: {recompiled:#?}"
        );
    }
}

/// Cargo resolves features of proc macros and build scripts separately, and compiles a package
/// twice if they differ.
#[test]
fn build_dependencies_use_same_features_as_tests() {
    let all = packages("normal,build,dev", &["--workspace"]);
    let mut seen = BTreeSet::new();
    let duplicates: Vec<_> = all
        .iter()
        .filter_map(|line| line.split(" with features ").next())
        .map(|package| package.trim_end_matches(" (proc-macro)"))
        .filter(|package| !seen.insert(*package))
        .collect();
    assert!(
        duplicates.is_empty(),
        "these packages are compiled twice. Add the missing features to common/workspace-hack/Cargo.toml, under [dependencies] for tests and [build-dependencies] for proc macros and build scripts: {duplicates:#?}"
    );
}

#[test]
fn demo_build_uses_same_features_as_tests() {
    let makefile = include_str!("../../../Makefile");
    let value = |line: &'static str| line.strip_prefix("AS_TESTS := ");
    let features = makefile.lines().find_map(value).unwrap();
    let build = ["--package=torii-cli", "--package=torii-workspace-hack"];
    let selection: Vec<&str> = build.into_iter().chain(features.split(' ')).collect();
    let demo = packages("normal", &selection);
    let all = packages(TEST_EDGES, &["--workspace"]);
    let recompiled: Vec<_> = demo.difference(&all).collect();
    assert!(
        recompiled.is_empty(),
        "`make build` compiles these packages separately. Change AS_TESTS in the Makefile, or common/workspace-hack/Cargo.toml: {recompiled:#?}"
    );
}
