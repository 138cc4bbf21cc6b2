//! Finds and reads the files given with `-f`, and names everything that it skips.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use crate::error::Failure;

/// A file that was read.
#[derive(Debug)]
pub(in crate::commands) struct InputFile {
    /// Its path, for messages.
    pub(in crate::commands) name: String,
    pub(in crate::commands) text: String,
    /// Index of the path that it was found under.
    pub(super) argument: usize,
}

/// A file or directory that adds nothing to the input.
#[derive(Debug)]
pub(in crate::commands) struct SkippedPath {
    pub(super) name: String,
    pub(super) reason: String,
    /// Whether it would be read if it had any content.
    pub(super) is_empty: bool,
}

impl SkippedPath {
    /// Returns whether its name starts with a dot, as that of an editor's swap file does.
    pub(in crate::commands) fn is_hidden(&self) -> bool {
        Path::new(&self.name)
            .file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
    }

    pub(in crate::commands) fn empty(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            reason: "it has no documents".to_owned(),
            is_empty: true,
        }
    }
}

impl fmt::Display for SkippedPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: skipped: {}", self.name, self.reason)
    }
}

/// Reads files. `-` is standard input. A directory expands to the `.yaml`, `.yml` and `.json` files
/// in it and in its subdirectories, sorted by path. `warn` receives each skipped entry.
pub(in crate::commands) fn read_files(
    paths: &[PathBuf],
    warn: &mut dyn FnMut(SkippedPath),
) -> Result<Vec<InputFile>, Failure> {
    let mut files = Vec::new();
    let mut walk = Walk {
        visited: BTreeMap::new(),
        warn,
    };
    for (argument, path) in paths.iter().enumerate() {
        let mut add = |name, text| {
            files.push(InputFile {
                name,
                text,
                argument,
            });
        };
        let name = path.display().to_string();
        if name.starts_with("https://") || name.starts_with("http://") {
            return Err(Failure::Usage(format!(
                "URLs are not supported; review {name} and then run `curl -fsSL {name} | torii apply -f -`"
            )));
        }
        if name == "-" {
            let name = "standard input";
            let mut text = String::new();
            io::stdin()
                .read_to_string(&mut text)
                .map_err(|error| read_error(Path::new(name), error))?;
            add(name.to_owned(), text);
        } else if path.is_dir() {
            let real = canonicalize(path)?;
            walk.visited.insert(real.clone(), path.clone());
            for file in walk.files_in(path, &real)? {
                add(file.display().to_string(), read(&file)?);
            }
        } else {
            add(name, read(path)?);
        }
    }
    Ok(files)
}

/// A search of directories that follows symbolic links.
struct Walk<'a> {
    /// The path by which each file and directory was first reached, by its canonical path.
    visited: BTreeMap<PathBuf, PathBuf>,
    warn: &'a mut dyn FnMut(SkippedPath),
}

impl Walk<'_> {
    /// Returns the files to read in `dir`, whose canonical path is `real_dir`.
    fn files_in(&mut self, dir: &Path, real_dir: &Path) -> Result<Vec<PathBuf>, Failure> {
        let mut entries = fs::read_dir(dir)
            .and_then(|entries| {
                let paths = entries.map(|entry| entry.map(|entry| entry.path()));
                paths.collect::<io::Result<Vec<_>>>()
            })
            .map_err(|error| read_error(dir, error))?;
        entries.sort_unstable();
        if entries.is_empty() {
            (self.warn)(SkippedPath::empty(&dir.display().to_string()));
        }
        let mut files = Vec::new();
        for path in entries {
            let name = path.file_name().unwrap_or_default();
            if name.as_encoded_bytes().starts_with(b".") {
                self.skip(&path, "it is hidden");
                continue;
            }
            // A broken link is an error, because it may stand for resources that would be pruned.
            let real = canonicalize(&path)?;
            let is_dir = real.is_dir();
            if !(is_dir || real.is_file() && is_manifest(&path)) {
                self.skip(&path, "it is not a .yaml, .yml or .json file");
            } else if real_dir.starts_with(&real) {
                self.skip(&path, "it links to a directory that contains it");
            } else if let Some(first) = self.visited.get(&real) {
                let reason = format!("it was already read as {}", first.display());
                self.skip(&path, &reason);
            } else {
                self.visited.insert(real.clone(), path.clone());
                if is_dir {
                    files.extend(self.files_in(&path, &real)?);
                } else {
                    files.push(path);
                }
            }
        }
        Ok(files)
    }

    fn skip(&mut self, path: &Path, reason: &str) {
        (self.warn)(SkippedPath {
            name: path.display().to_string(),
            reason: reason.to_owned(),
            is_empty: false,
        });
    }
}

fn is_manifest(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    ["yaml", "yml", "json"]
        .iter()
        .any(|known| extension.eq_ignore_ascii_case(known))
}

fn canonicalize(path: &Path) -> Result<PathBuf, Failure> {
    fs::canonicalize(path).map_err(|error| read_error(path, error))
}

pub(in crate::commands) fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(|error| read_error(path, error))
}

fn read_error(path: &Path, source: io::Error) -> Failure {
    Failure::Read {
        path: path.to_owned(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn every_entry_of_directory_is_read_once_or_named() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("git");
        for file in [
            "git/b.yaml",
            "git/a.JSON",
            "git/b.yaml.orig",
            "git/teams/blog/route.yml",
            "git/.github/workflows/ci.yaml",
            "shared/gateway.yaml",
            "outside.yaml",
        ] {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        fs::create_dir(dir.join("submodule")).unwrap();
        for (link, target) in [
            ("c.yaml", "b.yaml"),
            ("parent", ".."),
            ("shared", "../shared"),
            ("../shared/back", "../git"),
        ] {
            symlink(target, dir.join(link)).unwrap();
        }
        let relative = |text: &str| text.replace(&format!("{}/", root.path().display()), "");
        let paths = [dir.clone()];
        let mut warnings = Vec::new();
        let files = read_files(&paths, &mut |warning| {
            warnings.push(relative(&warning.to_string()))
        })
        .unwrap();
        assert_eq!(
            Vec::from_iter(files.iter().map(|file| relative(&file.name))),
            [
                "git/a.JSON",
                "git/b.yaml",
                "git/shared/gateway.yaml",
                "git/teams/blog/route.yml"
            ]
        );
        assert_eq!(
            warnings,
            [
                "git/.github: skipped: it is hidden",
                "git/b.yaml.orig: skipped: it is not a .yaml, .yml or .json file",
                "git/c.yaml: skipped: it was already read as git/b.yaml",
                "git/parent: skipped: it links to a directory that contains it",
                "git/shared/back: skipped: it was already read as git",
                "git/submodule: skipped: it has no documents",
            ]
        );

        symlink("missing", dir.join("broken")).unwrap();
        let error = read_files(&paths, &mut drop).unwrap_err().to_string();
        assert!(error.contains("git/broken"), "{error}");
    }
}
