//! The result of comparing the proxies of an installation, and the differences that an operator accepts.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::json;
use torii_client::table::TextTable;
use torii_resource::ResourceKey;
use torii_resource::text::short_list;

use super::comparison::{Difference, Differences, Effect, digest};
use super::report::{MigrationReport, MigrationStatus};
use super::settings::ChangedSettings;

/// Number of hexadecimal digits in the ID of a difference.
const ID_LENGTH: usize = 12;

/// Collects the results of the proxies and zones. Proxies are named `ZONE/MESH/NAME`, with the kind in
/// place of the mesh for an ingress or egress.
#[derive(Default)]
pub struct FindingsBuilder {
    /// By field, change and values.
    rows: BTreeMap<[String; 3], Finding>,
    findings: Findings,
}

/// All differences of an installation.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Findings {
    /// Number of proxies that were compared.
    pub compared: usize,
    /// The differences that prevent the migration, and what could not be read.
    pub blocking: Vec<Finding>,
    accepted: Vec<Finding>,
    /// The number of proxies for each reason.
    harmless: BTreeMap<String, usize>,
    /// The proxy and the reason of each harmless difference that applications can notice.
    #[serde(skip)]
    noticeable: Vec<(String, String)>,
    /// The changed settings that do not block, by zone.
    settings: BTreeMap<String, Vec<String>>,
    /// The proxies that could not be read, whether or not that is accepted.
    not_compared: Vec<String>,
    /// The accepted IDs that no difference has.
    pub unused_accepts: Vec<String>,
    /// The zones that Torii does not have, whose own resources were read from Kuma.
    zones_from_kuma: Vec<String>,
    /// The proxies of other zones, by their backends that only the zone that will stop serves.
    dependents: BTreeMap<String, BTreeSet<String>>,
}

/// One change from one value to another, wherever it occurs.
#[derive(Serialize)]
pub struct Finding {
    /// Covers the places and both values, so that an operator accepts only what was shown.
    id: String,
    field: String,
    difference: String,
    /// By proxy or zone.
    places: BTreeMap<String, BTreeSet<String>>,
    #[serde(skip)]
    kind: &'static str,
    #[serde(skip)]
    effect: Effect,
}

impl FindingsBuilder {
    /// Adds the result for a proxy.
    pub fn add_proxy(&mut self, proxy: &str, differences: Differences) {
        self.findings.compared += 1;
        for (reason, is_noticeable) in differences.harmless {
            if is_noticeable {
                self.findings
                    .noticeable
                    .push((proxy.to_owned(), reason.clone()));
            }
            *self.findings.harmless.entry(reason).or_default() += 1;
        }
        for difference in differences.blocking {
            self.add("Proxy", proxy, difference);
        }
    }

    /// Adds a proxy that could not be compared.
    pub fn add_unreadable_proxy(&mut self, proxy: &str, reason: &str) {
        self.findings.not_compared.push(proxy.to_owned());
        self.add("Proxy", proxy, unreadable(proxy, "configuration", reason));
    }

    /// Adds the settings of a zone.
    pub fn add_settings(&mut self, zone: &str, settings: ChangedSettings) {
        self.findings
            .settings
            .insert(zone.to_owned(), settings.reported);
        for difference in settings.blocking {
            self.add("Zone", zone, difference);
        }
    }

    /// Adds a zone whose `subject`, such as `settings`, could not be compared.
    pub fn add_unreadable_zone(&mut self, zone: &str, subject: &str, reason: &str) {
        self.add("Zone", zone, unreadable(zone, subject, reason));
    }

    /// Records that what was written in a zone was read from Kuma.
    pub fn add_zone_from_kuma(&mut self, zone: &str) {
        self.findings.zones_from_kuma.push(zone.to_owned());
    }

    /// Records that a proxy has a backend that only the zone that will stop serves.
    pub fn add_dependent(&mut self, backend: String, proxy: &str) {
        self.findings
            .dependents
            .entry(backend)
            .or_default()
            .insert(proxy.to_owned());
    }

    fn add(&mut self, kind: &'static str, name: &str, difference: Difference) {
        let Difference {
            place,
            field,
            change,
            values,
            effect,
        } = difference;
        let row = self
            .rows
            .entry([field.clone(), change.clone(), values])
            .or_insert_with(|| Finding {
                id: String::new(),
                field,
                difference: change,
                places: BTreeMap::new(),
                kind,
                effect,
            });
        row.effect = row.effect.max(effect);
        row.places.entry(name.to_owned()).or_default().insert(place);
    }

    /// Gives each difference its ID. Those in `accepted` do not block.
    pub fn finish(self, accepted: &[String]) -> Findings {
        let mut findings = self.findings;
        findings.unused_accepts = accepted.to_vec();
        for ([field, change, values], mut row) in self.rows {
            // The text of an error can vary from one attempt to the next.
            let stable = (row.effect != Effect::Unknown).then_some(change);
            row.id = digest(&json!([field, stable, values, row.places]));
            row.id.truncate(ID_LENGTH);
            findings.unused_accepts.retain(|id| *id != row.id);
            if accepted.contains(&row.id) {
                findings.accepted.push(row);
            } else {
                findings.blocking.push(row);
            }
        }
        findings
    }
}

fn unreadable(name: &str, subject: &str, reason: &str) -> Difference {
    let change = format!("could not be compared: {reason}");
    Difference {
        effect: Effect::Unknown,
        ..Difference::new(String::new(), subject, change, &json!(name))
    }
}

impl Finding {
    fn describe(&self) -> String {
        format!("{} {}", self.field, self.difference)
    }

    fn add_to(&self, report: &mut MigrationReport, status: MigrationStatus, remark: &str) {
        for (name, places) in &self.places {
            let mut place = first_of(places.iter());
            if !place.is_empty() {
                place.push_str(": ");
            }
            let detail = format!("{place}{} ({remark})", self.describe());
            report.add(status, &ResourceKey::new(self.kind, "", name), detail);
        }
    }
}

impl Findings {
    /// Returns a line for each proxy or zone that could not be read, unless that is accepted.
    pub fn unreadable(&self) -> Vec<String> {
        let rows = self
            .blocking
            .iter()
            .filter(|row| row.effect == Effect::Unknown);
        rows.map(|row| format!("{}: {}", first_of(row.places.keys()), row.describe()))
            .collect()
    }

    /// Adds the findings to the report of an import.
    pub fn add_to(&self, report: &mut MigrationReport) {
        for row in &self.blocking {
            if row.effect == Effect::AwaitsProxies {
                row.add_to(
                    report,
                    MigrationStatus::Differs,
                    "until the new zone has proxies",
                );
            } else {
                row.add_to(
                    report,
                    MigrationStatus::Blocking,
                    &format!("--accept {}", row.id),
                );
            }
        }
        for row in &self.accepted {
            row.add_to(report, MigrationStatus::Differs, "accepted");
        }
        for (proxy, reason) in &self.noticeable {
            report.add(
                MigrationStatus::Differs,
                &ResourceKey::new("Proxy", "", proxy),
                reason,
            );
        }
        for (zone, settings) in &self.settings {
            for setting in settings {
                report.add(
                    MigrationStatus::Differs,
                    &ResourceKey::new("Zone", "", zone),
                    setting,
                );
            }
        }
    }

    /// Renders the tables and a summary.
    pub fn render(&self, color: bool) -> String {
        let mut harmless = TextTable::new(&["PROXIES", "HARMLESS"], color);
        for (reason, count) in &self.harmless {
            harmless.plain_row([&count.to_string(), reason].map(String::as_str));
        }
        let mut settings = TextTable::new(&["ZONE", "SETTING"], color);
        for (zone, changed) in &self.settings {
            for setting in changed {
                settings.plain_row([zone, setting].map(String::as_str));
            }
        }
        let mut tables = vec![harmless, settings];
        for (title, rows) in [("ACCEPTED", &self.accepted), ("BLOCKING", &self.blocking)] {
            let mut table = TextTable::new(&["ID", "PROXY", "PLACE", title], color);
            for row in rows {
                let places: BTreeSet<_> = row.places.values().flatten().collect();
                let proxy = first_of(row.places.keys());
                let place = first_of(places.into_iter());
                table.plain_row([&row.id, &proxy, &place, &row.describe()].map(String::as_str));
            }
            tables.push(table);
        }
        let mut table = TextTable::new(&["ONLY IN THE OLD ZONE", "BACKEND OF"], color);
        for (backend, proxies) in &self.dependents {
            table.plain_row([backend, &first_of(proxies.iter())].map(String::as_str));
        }
        tables.push(table);
        tables.retain(|table| !table.is_empty());
        let mut sections: Vec<_> = tables.iter().map(TextTable::render).collect();
        if !self.zones_from_kuma.is_empty() {
            sections.push(format!(
                "Torii does not have these zones yet, so what was written in them was read from Kuma: {}",
                self.zones_from_kuma.join(", ")
            ));
        }
        sections.push(format!(
            "compared {} of {} proxies: {} blocking, {} accepted and {} harmless differences",
            self.compared,
            self.compared + self.not_compared.len(),
            self.blocking.len(),
            self.accepted.len(),
            self.harmless.len()
        ));
        sections.join("\n\n")
    }
}

fn first_of<'a>(items: impl Iterator<Item = &'a String>) -> String {
    short_list(items, ", ", 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(proxies: &[&str], script: &str, accepted: &[String]) -> Findings {
        let mut builder = FindingsBuilder::default();
        for proxy in proxies {
            let lost = |field| {
                Difference::new(
                    "listener a".to_owned(),
                    field,
                    "disappears".to_owned(),
                    &json!(script),
                )
            };
            let blocking = vec![lost("lua"), lost("wasm")];
            builder.add_proxy(
                proxy,
                Differences {
                    blocking,
                    ..Differences::default()
                },
            );
        }
        builder.add_unreadable_proxy("east/default/gone", script);
        builder.finish(accepted)
    }

    #[test]
    fn accepted_id_covers_only_what_was_shown() {
        let all = findings(&["a", "b"], "v1", &[]);
        assert_eq!((all.blocking.len(), all.unreadable().len()), (3, 1));
        let ids = [all.blocking[0].id.clone(), all.blocking[1].id.clone()];
        let fields = |found: Findings| -> Vec<_> {
            found.blocking.into_iter().map(|row| row.field).collect()
        };
        assert_eq!(fields(findings(&["a", "b"], "v1", &ids)), ["wasm"]);
        for changed in [
            findings(&["a", "b"], "v2", &ids),
            findings(&["a", "b", "c"], "v1", &ids),
        ] {
            assert_eq!(changed.unused_accepts, ids[1..]);
            assert_eq!(fields(changed), ["lua", "wasm"]);
        }
    }
}
