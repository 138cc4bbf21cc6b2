//! The files of `-f`: read, parsed here for errors with file and line, and put together into one body.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use clap::Args;
use torii_resource::format::{self, DocumentLocation, ParseMode, ParsedDocument, ReadOptions};
use torii_resource::{Document, ResourceKey};

use crate::error::Failure;

/// Files to read, as `apply` and `diff` take them.
#[derive(Args, Debug)]
pub(super) struct ManifestArgs {
    /// File, folder of files, or - for standard input; YAML or JSON, any number of documents
    #[arg(
        short = 'f',
        long = "file",
        value_name = "FILE",
        required_unless_present = "more"
    )]
    files: Vec<PathBuf>,

    /// Files, also without -f
    #[arg(value_name = "FILE")]
    more: Vec<PathBuf>,
}

impl ManifestArgs {
    /// All of them, in their order.
    pub(super) fn paths(&self) -> Vec<PathBuf> {
        self.files.iter().chain(&self.more).cloned().collect()
    }
}

/// The documents of all files together.
#[derive(Debug)]
pub(super) struct Manifests {
    /// Text with everything that the files have, in their order.
    pub(super) body: String,
    documents: Vec<Document>,
    /// For each entry of the body its document; none where it was passed over.
    entries: Vec<Option<usize>>,
    passed_over: Vec<String>,
}

impl Manifests {
    /// Reads files; `-` is standard input, a folder stands for its `.yaml`, `.yml` and `.json` files by name.
    pub(super) fn read(paths: &[PathBuf], purpose: ParseMode) -> Result<Self, Failure> {
        let mut texts = Vec::new();
        for path in paths {
            let text = path.to_string_lossy();
            if text.starts_with("https://") || text.starts_with("http://") {
                return Err(Failure::Usage(format!(
                    "{text} is not read from here: look at it first, then `curl -fsSL {text} | torii apply -f -`"
                )));
            }
            if path.as_os_str() == "-" {
                let mut text = String::new();
                let name = "standard input";
                io::stdin()
                    .read_to_string(&mut text)
                    .map_err(|error| unreadable(Path::new(name), error))?;
                texts.push((name.to_owned(), text));
            } else if path.is_dir() {
                for file in files_of(path)? {
                    texts.push((file.display().to_string(), read(&file)?));
                }
            } else {
                texts.push((path.display().to_string(), read(path)?));
            }
        }
        Self::parse(&texts, purpose)
    }

    fn parse(texts: &[(String, String)], purpose: ParseMode) -> Result<Self, Failure> {
        let mut sources = Self {
            body: String::new(),
            documents: Vec::new(),
            entries: Vec::new(),
            passed_over: Vec::new(),
        };
        let options = ReadOptions {
            purpose,
            lines: true,
            ..ReadOptions::default()
        };
        let mut wrong = Vec::new();
        for (file, text) in texts {
            let entries = match format::entries(text, file, &options) {
                Ok(entries) => entries,
                Err(error) => {
                    wrong.push(error.to_string());
                    continue;
                }
            };
            if entries.is_empty() {
                continue;
            }
            entries.into_iter().for_each(|entry| match entry {
                ParsedDocument::Resource(document) => {
                    sources.entries.push(Some(sources.documents.len()));
                    sources.documents.push(document);
                }
                ParsedDocument::PassedOver(place, reason) => {
                    sources.entries.push(None);
                    let told = format!("{place}: passed over: {reason}");
                    sources.passed_over.push(told);
                }
                ParsedDocument::Refused(refused) => wrong.push(refused.to_string()),
            });
            if !sources.body.is_empty() {
                // The end of a document: behind it the next file may begin as every file may, with a byte order mark or directives.
                sources.body.push_str("\n...\n");
            }
            sources.body.push_str(text);
        }
        if !wrong.is_empty() {
            return Err(Failure::Other(wrong.join("\n")));
        }
        if sources.documents.is_empty() {
            return Err(Failure::Usage(sources.nothing()));
        }
        Ok(sources)
    }

    fn nothing(&self) -> String {
        let mut text = "there is no document in what -f names".to_owned();
        for told in &self.passed_over {
            text.push_str(&format!("\n{told}"));
        }
        text
    }

    /// Returns the file, document and line of a field, for errors; `number` is that of the entry in the body, from 0.
    pub(super) fn place(&self, number: usize, field: &str) -> String {
        let document = self.entries.get(number).copied().flatten();
        document
            .and_then(|document| self.documents.get(document))
            .map_or_else(String::new, |document| {
                // The control plane names the resource itself.
                let place = DocumentLocation {
                    resource: String::new(),
                    ..document.place_of(field)
                };
                place.to_string()
            })
    }

    /// The documents, in their order.
    pub(super) fn documents(&self) -> &[Document] {
        &self.documents
    }

    /// Warnings about documents that are accepted or passed over, each with its place.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let documents = self.documents.iter().flat_map(|document| {
            let warnings = document.warnings.iter();
            warnings.map(|warning| format!("{}: {warning}", document.place))
        });
        self.passed_over.iter().cloned().chain(documents)
    }

    /// The resources, in their order.
    pub(super) fn keys(&self) -> impl DoubleEndedIterator<Item = &ResourceKey> {
        self.documents.iter().map(|document| &document.resource.key)
    }
}

fn files_of(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).map_err(|error| unreadable(folder, error))? {
        let path = entry.map_err(|error| unreadable(folder, error))?.path();
        let extension = path.extension().and_then(|extension| extension.to_str());
        if path.is_file() && matches!(extension, Some("yaml" | "yml" | "json")) {
            files.push(path);
        }
    }
    files.sort_unstable();
    Ok(files)
}

fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(|error| unreadable(path, error))
}

fn unreadable(path: &Path, source: io::Error) -> Failure {
    Failure::Read {
        path: path.to_owned(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(texts: &[(&str, &str)]) -> Result<Manifests, Failure> {
        let texts: Vec<_> = texts
            .iter()
            .map(|(file, text)| ((*file).to_owned(), (*text).to_owned()))
            .collect();
        Manifests::parse(&texts, ParseMode::Write)
    }

    const MESH: &str = "type: Mesh\nname: a\n";

    #[test]
    fn documents_of_several_files_keep_their_file_and_number() {
        let two = format!("{MESH}---\ntype: Zone\nname: z\n");
        let json = r#"{"type": "Mesh", "name": "b"}"#;
        let sources = parse(&[
            ("one.yaml", &two),
            ("empty.yaml", "# nothing\n"),
            ("two.json", json),
            // As editors of Windows write files, and as the first page of YAML has it.
            ("marked.yaml", &format!("\u{feff}{MESH}")),
            ("directed.yaml", &format!("%YAML 1.2\n---\n{MESH}")),
        ])
        .unwrap();
        assert!(
            sources.place(1, "").starts_with("one.yaml, document 2"),
            "{}",
            sources.place(1, "")
        );
        assert!(
            sources.place(2, "").starts_with("two.json"),
            "{}",
            sources.place(2, "")
        );
        assert_eq!(sources.place(9, ""), "");
        let keys: Vec<_> = sources.keys().map(ToString::to_string).collect();
        assert_eq!(keys, ["Mesh a", "Zone z", "Mesh b", "Mesh a", "Mesh a"]);
        let whole = format::universal::parse(&sources.body, "body").unwrap();
        assert_eq!(whole.len(), 5, "{}", sources.body);
    }

    #[test]
    fn a_wrong_document_is_named_with_its_file_before_anything_is_sent() {
        let error =
            parse(&[("one.yaml", MESH), ("two.yaml", "type: Mesh\nnmae: b\n")]).unwrap_err();
        assert!(error.to_string().contains("two.yaml"), "{error}");
    }

    #[test]
    fn wrong_documents_of_all_files_are_named_at_once() {
        let error = parse(&[
            ("one.yaml", "type: Mesh\nname: a\nmtsl: {}\n"),
            (
                "two.yaml",
                "type: Mush\nname: b\n---\ntype: Zone\nname: c\nenable: 1\n",
            ),
        ]);
        let error = error.unwrap_err().to_string();
        let lines: Vec<_> = error.lines().collect();
        assert_eq!(lines.len(), 3, "{error}");
        assert!(lines[0].starts_with("one.yaml, line 3: "), "{error}");
        assert!(
            lines[2].starts_with("two.yaml, document 2, line 6: "),
            "{error}"
        );
    }

    #[test]
    fn what_was_passed_over_keeps_its_number_in_the_body() {
        let text = format!(
            "apiVersion: v1\nkind: Service\nmetadata: {{name: s}}\n---\n{MESH}mtls: {{}}\n"
        );
        let sources = parse(&[("one.yaml", &text)]).unwrap();
        assert_eq!(sources.place(0, ""), "");
        assert_eq!(
            sources.place(1, "mtls.backends"),
            "one.yaml, document 2, line 7"
        );
        assert_eq!(
            sources.warnings().collect::<Vec<_>>(),
            [
                "one.yaml, line 1: Service s: passed over: it is for Kubernetes, not for a control plane"
            ]
        );
    }

    #[test]
    fn a_key_that_is_there_twice_is_told_with_its_place() {
        let sources = parse(&[
            ("one.yaml", MESH),
            ("two.yaml", "type: Mesh\nname: b\nname: c\n"),
        ]);
        let told: Vec<_> = sources.unwrap().warnings().collect();
        assert_eq!(
            told,
            [
                "two.yaml, line 1: Mesh c: name: \"name\" is there more than once: the last one counts"
            ]
        );
    }

    #[test]
    fn no_document_at_all_is_a_usage_error() {
        assert_eq!(
            parse(&[("one.yaml", "---\n")]).unwrap_err().exit().code(),
            2
        );
    }

    #[test]
    fn a_folder_stands_for_its_documents_by_name() {
        let folder = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("b.yaml", MESH),
            ("a.json", r#"{"type":"Zone","name":"z"}"#),
            ("c.txt", "no"),
        ] {
            fs::write(folder.path().join(file), text).unwrap();
        }
        let sources = Manifests::read(&[folder.path().to_owned()], ParseMode::Write).unwrap();
        let keys: Vec<_> = sources.keys().map(ToString::to_string).collect();
        assert_eq!(keys, ["Zone z", "Mesh a"]);
    }
}
