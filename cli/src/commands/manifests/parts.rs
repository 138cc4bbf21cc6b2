//! Splits and joins request bodies. Each document keeps its text and its location.

use torii_resource::{Document, format};

use super::Manifests;

impl Manifests {
    /// Adds the documents of `other`.
    pub(in crate::commands) fn append(&mut self, other: &Self) {
        self.push(&other.body, &other.entries, &other.documents);
    }

    /// Returns the selected documents, and the others. A list is selected only if all its items are.
    pub(in crate::commands) fn partition(
        self,
        is_selected: impl Fn(&Document) -> bool,
    ) -> (Self, Self) {
        let mut selected = Self::default();
        if !self.documents.iter().any(&is_selected) {
            return (selected, self);
        }
        let mut others = Self::default();
        let mut remaining = self.entries.iter().copied();
        let mut text = String::new();
        // In YAML, a marker at the start of a line ends a document, even within a scalar.
        for line in self.body.split_inclusive('\n').chain(["..."]) {
            let marker = line.split([' ', '\t', '\r', '\n']).next();
            if matches!(marker, Some("---" | "...")) {
                // Comments and directives stay with the next document.
                let count = format::parse_values(&text, "").map_or(0, |values| values.len());
                if count > 0 {
                    let entries: Vec<_> = remaining.by_ref().take(count).collect();
                    let are_selected = entries.iter().all(|entry| {
                        entry.is_some_and(|index| is_selected(&self.documents[index]))
                    });
                    let part = if are_selected {
                        &mut selected
                    } else {
                        &mut others
                    };
                    part.push(&text, &entries, &self.documents);
                    text.clear();
                }
            }
            if marker == Some("...") {
                text.clear();
            } else {
                text.push_str(line);
            }
        }
        // A document that was left out would be pruned.
        if remaining.next().is_some() {
            return (Self::default(), self);
        }
        (selected, others)
    }

    /// Adds a text. Its `entries` are indexes into `documents`.
    fn push(&mut self, text: &str, entries: &[Option<usize>], documents: &[Document]) {
        if self.body.ends_with('\n') {
            self.body.push_str("...\n");
        } else if !self.body.is_empty() {
            self.body.push_str("\n...\n");
        }
        self.body.push_str(text);
        for entry in entries {
            self.entries.push(entry.map(|_| self.documents.len()));
            self.documents
                .extend(entry.map(|index| documents[index].clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_keep_their_documents_and_locations() {
        let text = "# meshes\n---\ntype: Mesh\nname: a\n--- {type: Zone, name: z}\n...\n%YAML 1.2\n---\ntype: Mesh\nname: b";
        let mut all = Manifests::from_text(text.to_owned()).unwrap();
        let location = all.locate(2, "name");
        all.append(&Manifests::from_text("{type: Zone, name: west}".to_owned()).unwrap());
        let (zones, meshes) =
            all.partition(|document| document.resource.key.kind.as_str() == "Zone");
        assert_eq!(meshes.locate(1, "name"), location);
        for (part, expected) in [(zones, ["z", "west"]), (meshes, ["a", "b"])] {
            let sent = Manifests::from_text(part.body).unwrap();
            let names: Vec<_> = sent.keys().map(|key| key.name.as_str()).collect();
            assert_eq!(names, expected);
        }
    }
}
