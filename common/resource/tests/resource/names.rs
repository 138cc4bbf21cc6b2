//! Checks that public type names are unique in the workspace, so that searches, logs and compiler
//! errors are unambiguous. Types that are private or `pub(super)` may have any name, and so may
//! those of `zone/ir` and of Gateway API's schema, which are written as `ir::Route` and
//! `gateway_api::Gateway` where they could be ambiguous.

#![allow(clippy::unwrap_used, reason = "test helpers")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// Returns the name of the `pub` or `pub(crate)` type that a line declares.
fn declared_type(line: &str) -> Option<&str> {
    let item = ["pub ", "pub(crate) "]
        .iter()
        .find_map(|visibility| line.strip_prefix(visibility))?;
    let name = ["struct ", "enum ", "trait ", "type ", "union "]
        .iter()
        .find_map(|kind| item.strip_prefix(kind))?;
    let end = name.find(|c: char| c != '_' && !c.is_ascii_alphanumeric());
    Some(&name[..end.unwrap_or(name.len())])
}

/// Collects the types declared under `dir`, each with the files that declare it. `in_src` is true
/// under a crate's `src`.
fn collect(dir: &Path, in_src: bool, found: &mut BTreeMap<String, Vec<String>>) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            let skipped = name.starts_with('.')
                || ["target", "tests", "fuzz", "ir"].contains(&&*name)
                || path.ends_with("resource/src/gateway_api");
            if !skipped {
                collect(&path, in_src || name == "src", found);
            }
        } else if in_src && name.ends_with(".rs") && name != "tests.rs" {
            let text = fs::read_to_string(&path).unwrap();
            for name in text.lines().filter_map(declared_type) {
                let files = found.entry(name.to_owned()).or_default();
                files.push(path.display().to_string());
            }
        }
    }
}

#[test]
fn public_type_names_are_unique() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut found = BTreeMap::new();
    collect(&root, false, &mut found);
    assert!(
        found.len() > 500,
        "found only {} types: wrong directory",
        found.len()
    );
    found.retain(|_, files| files.len() > 1);
    assert!(
        found.is_empty(),
        "these type names are declared more than once; make them specific, as in `ProxyIdentity`: {found:#?}"
    );
}

#[test]
fn scanner_recognizes_all_declaration_forms() {
    let names = |text: &'static str| text.lines().filter_map(declared_type).collect::<Vec<_>>();
    let public = "pub struct A;\npub enum B {\npub(crate) struct C<'a> {\npub trait D: Send {\npub(crate) type E = u8;";
    assert_eq!(names(public), ["A", "B", "C", "D", "E"]);
    let others =
        "struct A;\npub(super) enum B {\n    pub struct C;\npub fn d() {}\n/// pub struct E;";
    assert!(names(others).is_empty());
}
