//! Features of dependencies: what one member's tests are built with is what the tests of all are built with.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use std::collections::BTreeSet;
use std::process::Command;

/// Edges of the dependency tree that tests are built with.
const TESTS: &str = "normal,dev";

/// Each package with its features, one a line, as the members that `chosen` names need them.
fn packages(edges: &str, chosen: &[&str]) -> BTreeSet<String> {
    let tree = Command::new(env!("CARGO"))
        .args(["tree", "--offline", "--locked", "--color=never"])
        .args(["--edges", edges, "--prefix=none"])
        .args(["--format={p} with features {f}"])
        .args(chosen)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    assert!(
        tree.status.success(),
        "{}",
        String::from_utf8_lossy(&tree.stderr)
    );
    let text = String::from_utf8(tree.stdout).unwrap();
    // A star marks what stands there before.
    let lines = text.lines().map(|line| line.trim_end_matches(" (*)"));
    lines.map(str::to_owned).collect()
}

#[test]
fn tests_of_one_member_compile_no_dependency_again() {
    let all = packages(TESTS, &["--workspace"]);
    let members: BTreeSet<_> = all
        .iter()
        .filter(|line| line.starts_with("torii-"))
        .filter_map(|line| line.split(' ').next())
        .collect();
    assert!(members.len() > 10, "members: {members:?}");
    for member in members {
        let own = packages(TESTS, &["--package", member]);
        let other: Vec<_> = own.difference(&all).collect();
        assert!(
            other.is_empty(),
            "`cargo test -p {member}` compiles these again. Name what they lack in common/level/Cargo.toml, and \
             torii-level in the member's dev-dependencies: {other:#?}"
        );
    }
}

/// Cargo chooses the features of macros and build scripts apart, and compiles a package twice when they differ.
#[test]
fn macros_and_build_scripts_are_made_of_what_tests_are() {
    let all = packages("normal,build,dev", &["--workspace"]);
    let mut known = BTreeSet::new();
    let twice: Vec<_> = all
        .iter()
        .filter_map(|line| line.split(" with features ").next())
        .map(|package| package.trim_end_matches(" (proc-macro)"))
        .filter(|package| !known.insert(*package))
        .collect();
    assert!(
        twice.is_empty(),
        "these are compiled twice. Name what one of both lacks in common/level/Cargo.toml, in [dependencies] for tests and in \
         [build-dependencies] for macros and build scripts: {twice:#?}"
    );
}

#[test]
fn the_demo_is_built_as_tests_are() {
    let makefile = include_str!("../../../Makefile");
    let value = |line: &'static str| line.strip_prefix("AS_TESTS := ");
    let features = makefile.lines().find_map(value).unwrap();
    let build = ["--package=torii-cli", "--package=torii-level"];
    let chosen: Vec<&str> = build.into_iter().chain(features.split(' ')).collect();
    let demo = packages("normal", &chosen);
    let all = packages(TESTS, &["--workspace"]);
    let other: Vec<_> = demo.difference(&all).collect();
    assert!(
        other.is_empty(),
        "`make build` compiles these for itself: change AS_TESTS in the Makefile, or common/level/Cargo.toml: {other:#?}"
    );
}
