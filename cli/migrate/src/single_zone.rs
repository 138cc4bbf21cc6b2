//! Follows the services of a Kuma without a global control plane. It never connects to Torii, and its
//! proxies are replaced with new ones, so only the import can tell what has to move.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torii_api_types::status::{ProxyState, Status};
use torii_resource::tags::SERVICE;

use crate::imported::secret_data;
use crate::items;
use crate::options::ImportOptions;
use crate::ownership::is_in_selected_mesh;
use crate::source::KumaDocument;

/// Returns the name of the GlobalSecret that lists the services of a mesh, as JSON strings `MESH/SERVICE`.
pub fn record_name(mesh: &str) -> String {
    format!("migrated.services.{mesh}")
}

/// Returns the services in such a GlobalSecret.
///
/// # Errors
/// Fails if its data is not a list of strings.
pub fn parse_record(secret: &Value) -> Result<BTreeSet<String>, serde_json::Error> {
    serde_json::from_slice(&secret_data(secret))
}

/// Returns the services that have a Dataplane, by mesh.
pub(crate) fn services<'a>(
    documents: &'a [KumaDocument],
    options: &ImportOptions,
) -> BTreeMap<&'a str, BTreeSet<String>> {
    let mut services: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for document in documents {
        if document.kind() != "Dataplane" || !is_in_selected_mesh(document, options) {
            continue;
        }
        let mesh = document.key.mesh.as_str();
        let networking = &document.spec()["networking"];
        for holder in items(&networking["inbound"])
            .iter()
            .chain([&networking["gateway"]])
        {
            if let Some(service) = holder["tags"][SERVICE].as_str() {
                services
                    .entry(mesh)
                    .or_default()
                    .insert(format!("{mesh}/{service}"));
            }
        }
    }
    services
}

/// Returns those of `services` that have no acknowledged proxy in Torii.
pub(crate) fn missing(mut services: BTreeSet<String>, status: &Status) -> BTreeSet<String> {
    for proxy in status.zones.iter().flat_map(|zone| &zone.proxies) {
        if proxy.state == ProxyState::Acknowledged {
            for service in &proxy.services {
                services.remove(&format!("{}/{service}", proxy.mesh()));
            }
        }
    }
    services
}
