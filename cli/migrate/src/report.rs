//! The report of an import: one row for each group of resources with the same outcome.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use torii_client::table::TextTable;
use torii_client::terminal::TextStyle;
use torii_resource::ResourceKey;
use torii_resource::text::short_list;

/// Number of names that a row of the table shows.
const SHOWN_NAMES: usize = 2;

/// What a row says about its resources. Those that need attention come last, next to the prompt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum MigrationStatus {
    /// Written to Torii.
    Imported,
    /// One of Torii's defaults, which the import deletes.
    Removed,
    /// Not written, because it does not belong on this control plane.
    Skipped,
    /// The control plane accepts it with a warning.
    Warning,
    /// Has a kind or a field that this version does not know.
    Unknown,
    /// Behaves differently than in Kuma.
    Differs,
    /// Seems to be absent from the input. Prevents the import unless the operator allows it.
    Missing,
    /// Rejected. Prevents the import unless the operator skips it.
    Invalid,
    /// Restricts access for a Kuma zone, but not for the zone that replaces it. Prevents the import.
    Uncovered,
    /// A proxy would decide otherwise than under Kuma, or could not be compared. Prevents the import.
    Blocking,
}

impl MigrationStatus {
    fn cell(self) -> (&'static str, Option<TextStyle>) {
        match self {
            Self::Imported => ("imported", Some(TextStyle::Good)),
            Self::Removed => ("removed", None),
            Self::Skipped => ("skipped", Some(TextStyle::Faint)),
            Self::Warning => ("warning", Some(TextStyle::Warning)),
            Self::Unknown => ("unknown", Some(TextStyle::Warning)),
            Self::Differs => ("differs", Some(TextStyle::Warning)),
            Self::Missing => ("missing", Some(TextStyle::Bad)),
            Self::Invalid => ("invalid", Some(TextStyle::Bad)),
            Self::Uncovered => ("uncovered", Some(TextStyle::Bad)),
            Self::Blocking => ("blocking", Some(TextStyle::Bad)),
        }
    }
}

/// Resources of one kind with the same status and detail.
#[derive(Debug, Serialize)]
pub struct MigrationRow<'a> {
    pub(super) status: MigrationStatus,
    pub(super) kind: &'a str,
    /// `MESH/NAME`, or `NAME` for kinds without a mesh.
    pub(super) names: &'a BTreeSet<String>,
    pub(super) detail: &'a str,
}

/// Everything that an import has to say about its input. Never contains a spec.
#[derive(Clone, Debug, Default)]
pub struct MigrationReport {
    /// The names for each status, kind and detail.
    rows: BTreeMap<(MigrationStatus, String, String), BTreeSet<String>>,
    /// The details whose names the table never abbreviates.
    unabbreviated: BTreeSet<String>,
}

impl MigrationReport {
    /// Adds a resource to the row with this status and detail.
    pub fn add(&mut self, status: MigrationStatus, key: &ResourceKey, detail: impl Into<String>) {
        let name = match key.mesh.as_str() {
            "" => key.name.clone(),
            mesh => format!("{mesh}/{}", key.name),
        };
        let row = (status, key.kind.as_str().to_owned(), detail.into());
        self.rows.entry(row).or_default().insert(name);
    }

    /// Adds a resource that the operator must edit, so that the table always shows its name.
    pub(super) fn add_by_name(
        &mut self,
        status: MigrationStatus,
        key: &ResourceKey,
        detail: String,
    ) {
        self.unabbreviated.insert(detail.clone());
        self.add(status, key, detail);
    }

    /// Returns the rows, ordered by status.
    pub fn rows(&self) -> impl Iterator<Item = MigrationRow<'_>> {
        self.rows
            .iter()
            .map(|((status, kind, detail), names)| MigrationRow {
                status: *status,
                kind,
                names,
                detail,
            })
    }

    /// Returns a copy without the rows of this status.
    #[must_use]
    pub fn without(&self, status: MigrationStatus) -> Self {
        let mut report = self.clone();
        report.rows.retain(|row, _| row.0 != status);
        report
    }

    /// Returns the number of resources with this status.
    pub fn count(&self, status: MigrationStatus) -> usize {
        let rows = self.rows().filter(|row| row.status == status);
        let resources = rows.flat_map(|row| row.names.iter().map(move |name| (row.kind, name)));
        resources.collect::<BTreeSet<_>>().len()
    }

    /// Returns `KIND NAME: DETAIL` for each resource with this status.
    pub fn describe(&self, status: MigrationStatus) -> Vec<String> {
        let mut lines = Vec::new();
        for row in self.rows().filter(|row| row.status == status) {
            let line = |name| format!("{} {name}: {}", row.kind, row.detail);
            lines.extend(row.names.iter().map(line));
        }
        lines
    }

    /// Renders the table. It abbreviates lists of names, except for those that need an edit.
    pub fn render(&self, color: bool) -> String {
        let mut table = TextTable::new(&["STATUS", "KIND", "NAMES", "DETAIL"], color);
        for row in self.rows() {
            let cells = if row.status >= MigrationStatus::Missing
                || self.unabbreviated.contains(row.detail)
            {
                row.names.iter().map(ToString::to_string).collect()
            } else {
                vec![short_list(row.names, ", ", SHOWN_NAMES)]
            };
            for names in &cells {
                let rest = [row.kind, names, row.detail].map(|text| (text, None));
                table.row([row.status.cell()].into_iter().chain(rest));
            }
        }
        table.render()
    }
}
