//! Predicts the MeshServices that zones generate because of a change (targetref §5.1).

use std::collections::BTreeSet;

use serde_json::json;

use super::ReferenceCheck;
use crate::json_kind::JsonKind as _;
use crate::kinds::{Dataplane, Mesh, MeshService};
use crate::labels::{ENV_UNIVERSAL, MANAGED_BY_GENERATOR, ORIGIN_ZONE, is_dns_label};
use crate::meta::label;
use crate::tags::SERVICE;
use crate::{Kind as _, Mode, Resource, ResourceKey, Stamp};

/// Returns a MeshService for each inbound whose Dataplane or Mesh is written, with only what a
/// reference can select. `resources` are those after the change.
pub(super) fn mesh_services(check: &ReferenceCheck<'_>, resources: &[&Resource]) -> Vec<Resource> {
    let of_kind = |kind: &'static str| {
        let all = resources.iter().copied();
        all.filter(move |resource| resource.key.kind.as_str() == kind)
    };
    // A Mesh that the author may not read is assumed to generate services.
    let disabled: BTreeSet<&ResourceKey> = of_kind(Mesh::DESCRIPTOR.name)
        .filter(|mesh| !Mesh::generates_services(mesh))
        .map(|mesh| &mesh.key)
        .collect();
    let mut services = Vec::new();
    for dataplane in of_kind(Dataplane::DESCRIPTOR.name) {
        let mesh = ResourceKey::of::<Mesh>("", &dataplane.key.mesh);
        let is_changed =
            check.changes.contains_key(&dataplane.key) || check.changes.contains_key(&mesh);
        if !is_changed || disabled.contains(&mesh) {
            continue;
        }
        let zone = match check.mode {
            Mode::Zone(zone) => zone.as_str(),
            Mode::Global => dataplane.label(label::ZONE).unwrap_or_default(),
        };
        let spec = dataplane.decode::<Dataplane>().unwrap_or_default();
        for inbound in spec.networking.unwrap_or_default().inbound {
            let Some(name) = inbound.tags.get(SERVICE).filter(|name| is_dns_label(name)) else {
                continue;
            };
            let labels = [
                (label::ENV, ENV_UNIVERSAL),
                (label::MANAGED_BY, MANAGED_BY_GENERATOR),
                (label::MESH, mesh.name.as_str()),
                (label::ORIGIN, ORIGIN_ZONE),
                (label::ZONE, zone),
            ];
            let spec = json!({ "ports": [{ "name": inbound.name, "port": inbound.port }] });
            services.push(Resource {
                key: ResourceKey::new(MeshService::DESCRIPTOR.name, &mesh.name, name),
                labels: labels.into_iter().collect(),
                spec: spec.to_string().into(),
                created: Stamp::default(),
                modified: Stamp::default(),
            });
        }
    }
    services
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::format::universal;

    const BATCH: &str = "
{type: Mesh, name: default, meshServices: {mode: Exclusive}}
---
{type: Dataplane, mesh: default, name: web-1, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: web}}]}}
---
{type: MeshHTTPRoute, mesh: default, name: all, spec: {targetRef: {kind: Mesh}, to: [{targetRef: {kind: MeshService, name: web}, rules: [
  {matches: [{path: {type: PathPrefix, value: /}}], default: {backendRefs: [{kind: MeshService, name: web, port: 80}]}}]}]}}
";

    #[test]
    fn service_generated_from_same_batch_is_not_missing() {
        for (batch, count) in [
            (BATCH.to_owned(), 0),
            (BATCH.replace("Exclusive", "Disabled"), 1),
            (BATCH.replace("port: 80}", "port: 81}"), 1),
        ] {
            let mut changes = BTreeMap::new();
            for document in universal::parse(&batch, "test").unwrap() {
                let parsed = document.resource;
                let resource = Resource {
                    key: parsed.key.clone(),
                    labels: parsed.labels,
                    spec: parsed.spec,
                    created: Stamp::default(),
                    modified: Stamp::default(),
                };
                changes.insert(parsed.key, Some(resource));
            }
            let check = ReferenceCheck {
                mode: &Mode::Zone("east".to_owned()),
                is_kubernetes: false,
                stored: &[],
                changes: &changes,
            };
            let warnings = check.run(|_| true).warnings;
            assert_eq!(warnings.len(), count, "{warnings:?}");
        }
    }
}
