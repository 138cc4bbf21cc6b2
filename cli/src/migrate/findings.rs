//! The result of comparing the proxies of an installation.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use torii_resource::ResourceKey;

use super::decisions::{DecisionDifference, Effect};
use super::report::{MigrationReport, MigrationStatus};
use crate::output::table::TextTable;

/// Proxies are named `ZONE/MESH/NAME`, with the kind in place of the mesh for an ingress or egress.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Findings {
    /// Number of proxies that were compared.
    pub(crate) compared: usize,
    pub(crate) blocking: Vec<ProxyDifference>,
    harmless: Vec<ProxyDifference>,
    /// The reason, by proxy.
    pub(crate) not_compared: BTreeMap<String, String>,
    /// The zones that Torii does not have, whose own resources were read from Kuma.
    pub(crate) zones_from_kuma: Vec<String>,
    /// The proxies of other zones, by their backends that only the zone that will stop serves.
    pub(crate) dependents: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Serialize)]
pub(crate) struct ProxyDifference {
    proxy: String,
    #[serde(flatten)]
    difference: DecisionDifference,
}

impl Findings {
    pub(crate) fn add(&mut self, proxy: String, result: Result<Vec<DecisionDifference>, String>) {
        let differences = match result {
            Ok(differences) => differences,
            Err(reason) => {
                self.not_compared.insert(proxy, reason);
                return;
            }
        };
        self.compared += 1;
        for difference in differences {
            let list = match difference.effect {
                Effect::Harmless => &mut self.harmless,
                _ => &mut self.blocking,
            };
            list.push(ProxyDifference {
                proxy: proxy.clone(),
                difference,
            });
        }
    }

    /// Adds the findings to the report of an import. A proxy that was not compared prevents the
    /// import, and so does a difference from `least` upwards.
    pub(crate) fn add_to(&self, report: &mut MigrationReport, least: Effect) {
        let key = |proxy: &str| ResourceKey::new("Proxy", "", proxy);
        for ProxyDifference { proxy, difference } in &self.blocking {
            let status = if difference.effect >= least {
                MigrationStatus::Blocking
            } else {
                MigrationStatus::Differs
            };
            let (listener, case) = (&difference.listener, first_of(&difference.cases));
            let detail = format!("listener {listener}, {case}: {}", difference.difference);
            report.add(status, &key(proxy), detail);
        }
        for (proxy, reason) in &self.not_compared {
            let detail = format!("could not be compared: {reason}");
            report.add(MigrationStatus::Blocking, &key(proxy), detail);
        }
    }

    pub(crate) fn render(&self, color: bool) -> String {
        let mut tables = Vec::new();
        for (title, rows) in [("HARMLESS", &self.harmless), ("BLOCKING", &self.blocking)] {
            let mut table = TextTable::new(&["PROXY", "LISTENER", "CASE", title], color);
            for ProxyDifference { proxy, difference } in rows {
                let case = first_of(&difference.cases);
                table.plain_row(
                    [proxy, &difference.listener, &case, &difference.difference]
                        .map(String::as_str),
                );
            }
            tables.push(table);
        }
        let mut table = TextTable::new(&["ONLY IN THE OLD ZONE", "BACKEND OF"], color);
        for (backend, proxies) in &self.dependents {
            table.plain_row([backend, &first_of(proxies)].map(String::as_str));
        }
        let tables = tables.iter().chain([&table]);
        let mut sections: Vec<_> = tables
            .filter(|table| !table.is_empty())
            .map(TextTable::render)
            .collect();
        if !self.zones_from_kuma.is_empty() {
            sections.push(format!(
                "Torii does not have these zones yet, so what was written in them was read from Kuma: {}",
                self.zones_from_kuma.join(", ")
            ));
        }
        sections.push(format!(
            "compared {} of {} proxies: {} blocking and {} harmless differences",
            self.compared,
            self.compared + self.not_compared.len(),
            self.blocking.len(),
            self.harmless.len()
        ));
        sections.join("\n\n")
    }
}

fn first_of(items: &BTreeSet<String>) -> String {
    let first = items.first().cloned().unwrap_or_default();
    match items.len() {
        0 | 1 => first,
        count => format!("{first} and {} more", count - 1),
    }
}
