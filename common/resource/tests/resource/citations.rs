//! Checks that every cited section of the Kuma specification exists.
//!
//! A citation is the name of a page in `docs/kuma-spec`, followed by `§` and a section number.

#![allow(clippy::unwrap_used, reason = "test helpers")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

const SPEC_DIR: &str = "docs/kuma-spec";

fn repository_root() -> PathBuf {
    fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).unwrap()
}

/// Reads the files under `dir` that have one of `extensions`, skipping build output.
fn read_files(dir: &Path, extensions: &[&str]) -> BTreeMap<PathBuf, String> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            if name != "target" && (!name.starts_with('.') || name == ".github") {
                files.extend(read_files(&path, extensions));
            }
        } else if extensions.iter().any(|extension| name.ends_with(extension)) {
            let text = fs::read_to_string(&path).unwrap();
            files.insert(path, text);
        }
    }
    files
}

/// Returns the section numbers of each page of the specification.
fn spec_sections() -> BTreeMap<String, Vec<String>> {
    let number = |line: &str| {
        Some(
            line.split_whitespace()
                .nth(1)?
                .trim_end_matches('.')
                .to_owned(),
        )
    };
    read_files(&repository_root().join(SPEC_DIR), &[".md"])
        .into_iter()
        .map(|(path, text)| {
            let headings = text.lines().filter(|line| line.starts_with("##"));
            let name = path.file_stem().unwrap().to_string_lossy().into_owned();
            (name, headings.filter_map(number).collect())
        })
        .collect()
}

/// Returns the line, document and section of each citation in `text`. Consecutive sections belong to
/// the same document, even if an item such as `P2` separates them.
fn citations(text: &str) -> Vec<(usize, String, String)> {
    let mut found = Vec::new();
    let mut document = String::new();
    let mut previous = "";
    for (number, line) in text.lines().enumerate() {
        let line = line.trim_start().trim_start_matches(['/', '!', '#', '*']);
        for word in line.split_whitespace() {
            if word.contains('§') {
                if document.is_empty() && word.starts_with('§') && !previous.ends_with(':') {
                    let name = previous.trim_matches(|c: char| !c.is_alphanumeric());
                    name.clone_into(&mut document);
                }
                for section in word.split('§').skip(1) {
                    let end = section.find(|c: char| c != '.' && !c.is_ascii_alphanumeric());
                    let section = section[..end.unwrap_or(section.len())].trim_end_matches('.');
                    found.push((number + 1, document.clone(), section.to_owned()));
                }
            } else if word != "and" && !is_item(word) {
                document.clear();
            }
            previous = word;
        }
    }
    found
}

/// Returns whether `word` names an item within a section, such as `P2`.
fn is_item(word: &str) -> bool {
    let mut chars = word.chars();
    chars.next().is_some_and(|c| c.is_ascii_uppercase())
        && chars.next().is_some_and(|c| c.is_ascii_digit())
}

/// Returns whether `document` is a paper or an RFC number.
fn is_external(document: &str) -> bool {
    matches!(document, "Raft" | "dissertation") || document.parse::<u32>().is_ok()
}

#[test]
fn cited_sections_exist() {
    let root = repository_root();
    let spec = spec_sections();
    let mut missing = Vec::new();
    let mut count = 0;
    for (path, text) in read_files(&root, &[".rs", ".md", ".proto", ".toml", ".sh"]) {
        if path.ends_with("resource/citations.rs") {
            continue;
        }
        // A page of the specification cites its own sections without a name.
        let in_spec = path.parent().unwrap().ends_with(SPEC_DIR);
        let page = in_spec.then(|| path.file_stem().unwrap().to_string_lossy());
        for (line, document, section) in citations(&text) {
            let sections = spec.get(&document).or_else(|| spec.get(page.as_deref()?));
            count += 1;
            if !is_external(&document) && sections.is_none_or(|all| !all.contains(&section)) {
                let path = path.strip_prefix(&root).unwrap().display();
                missing.push(format!("{path}:{line}: {document} §{section}"));
            }
        }
    }
    assert!(
        count > 400,
        "found only {count} citations; the parser is broken"
    );
    assert!(
        missing.is_empty(),
        "sections not found:\n{}",
        missing.join("\n")
    );
}

#[test]
fn parser_finds_all_citation_forms() {
    let text = "/// Both (kds §1.2-§1.4, §3 P1, and §10.2;\n//! policies §4.1). RFC 3986 §2.3. Unnamed: (§9).";
    let found: Vec<_> = citations(text)
        .into_iter()
        .map(|(line, document, section)| format!("{line} {document} {section}"))
        .collect();
    assert_eq!(
        found,
        [
            "1 kds 1.2",
            "1 kds 1.4",
            "1 kds 3",
            "1 kds 10.2",
            "2 policies 4.1",
            "2 3986 2.3",
            "2  9"
        ]
    );
}
