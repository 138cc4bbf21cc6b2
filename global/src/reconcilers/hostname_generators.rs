//! Creates the default HostnameGenerators that Kuma zones need (names §4.2).
//!
//! A Kuma zone assigns a hostname to another zone's MeshService only through a HostnameGenerator
//! from its global control plane. Kuma's global control plane creates five. Without them, such a
//! service has a VIP in the zone but no hostname.

use bytes::Bytes;
use jiff::Timestamp;
use serde_json::json;

use torii_api::resources::system_change;
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::{Resource, ResourceKey, Stamp, registry};
use torii_store::{Proposal, ResourceChange, View};

const GENERATOR_KIND: &str = "HostnameGenerator";
/// Kinds that get their hostnames from HostnameGenerators.
const SERVICE_KINDS: [&str; 3] = ["MeshService", "MeshExternalService", "MeshMultiZoneService"];
/// Metadata key that records that the defaults were created, so that a deleted generator is not
/// recreated.
const CREATED_KEY: &str = "hostname-generators";

/// A default HostnameGenerator.
struct Generator {
    name: &'static str,
    /// The selector key of the kind that it applies to.
    kind: &'static str,
    /// Labels to match in addition to `kuma.io/origin`.
    labels: &'static [(&'static str, &'static str)],
    template: &'static str,
}

const GENERATORS: [Generator; 5] = [
    Generator {
        name: "synced-universal-mesh-service",
        kind: "meshService",
        labels: &[("kuma.io/env", "universal")],
        template: "{{ .DisplayName }}.svc.{{ .Zone }}.mesh.local",
    },
    Generator {
        name: "synced-kube-mesh-service",
        kind: "meshService",
        labels: &[
            ("kuma.io/env", "kubernetes"),
            ("k8s.kuma.io/is-headless-service", "false"),
        ],
        template: "{{ .DisplayName }}.{{ .Namespace }}.svc.{{ .Zone }}.mesh.local",
    },
    Generator {
        name: "synced-headless-kube-mesh-service",
        kind: "meshService",
        labels: &[
            ("kuma.io/env", "kubernetes"),
            ("k8s.kuma.io/is-headless-service", "true"),
        ],
        template: "{{ label \"statefulset.kubernetes.io/pod-name\" }}.{{ label \"k8s.kuma.io/service-name\" }}.{{ .Namespace }}.svc.\
                   {{ .Zone }}.mesh.local",
    },
    Generator {
        name: "synced-mesh-multi-zone-service",
        kind: "meshMultiZoneService",
        labels: &[],
        template: "{{ .DisplayName }}.mzsvc.mesh.local",
    },
    Generator {
        name: "synced-mesh-external-service",
        kind: "meshExternalService",
        labels: &[],
        template: "{{ .DisplayName }}.extsvc.mesh.local",
    },
];

/// Creates the default generators once a resource needs them. Deployments that use none of these
/// kinds get no generators.
#[derive(Debug)]
pub(crate) struct HostnameGeneratorReconciler;

impl Reconciler for HostnameGeneratorReconciler {
    const NAME: &'static str = "hostname-generators";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        changed.before.is_none() && SERVICE_KINDS.contains(&changed.key.kind.as_str())
    }

    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let mut services = SERVICE_KINDS.into_iter().flat_map(|kind| view.list(kind));
        if view.metadata_value(CREATED_KEY).is_some() || services.next().is_none() {
            return ReconcilePlan::default();
        }
        let missing = GENERATORS.iter().map(Generator::to_resource);
        let missing = missing.filter(|generator| view.get(&generator.key).is_none());
        let in_use = registry::by_name(GENERATOR_KIND)
            .and_then(|kind| system_change::mark_in_use(view, &kind.descriptor));
        let created = (CREATED_KEY.to_owned(), Some(Bytes::from_static(b"1")));
        ReconcilePlan {
            proposal: Proposal {
                changes: missing.map(system_change::create).collect(),
                metadata: in_use.into_iter().chain([created]).collect(),
                ..Proposal::default()
            },
            ..ReconcilePlan::default()
        }
    }
}

impl Generator {
    fn to_resource(&self) -> Resource {
        let mut match_labels = json!({ "kuma.io/origin": "global" });
        for (key, value) in self.labels {
            match_labels[*key] = json!(value);
        }
        let selector = json!({ self.kind: { "matchLabels": match_labels } });
        let spec = json!({ "selector": selector, "template": self.template });
        Resource {
            key: ResourceKey::new(GENERATOR_KIND, "", self.name),
            labels: [].into(),
            spec: Bytes::from(spec.to_string()),
            created: Stamp::default(),
            modified: Stamp::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::{Mode, format::universal};
    use torii_store::KeyPrecondition;

    use super::*;

    fn service() -> Resource {
        Resource {
            key: ResourceKey::new("MeshService", "default", "backend"),
            spec: Bytes::from_static(b"{}"),
            ..GENERATORS[0].to_resource()
        }
    }

    #[test]
    fn generators_are_created_only_when_service_kinds_exist() {
        let reconcile =
            |view: &View| HostnameGeneratorReconciler.reconcile(view, Timestamp::UNIX_EPOCH);
        assert!(reconcile(&View::from_iter([])).is_empty());
        let created = reconcile(&View::from_iter([service()])).proposal;
        assert_eq!(created.changes.len(), 5);
        assert!(
            created
                .changes
                .iter()
                .all(|change| change.expect == KeyPrecondition::Absent)
        );
        assert!(created.metadata.contains_key(CREATED_KEY));
        // An existing generator with the same name is not overwritten.
        let existing = GENERATORS[1].to_resource();
        let view = View::from_iter([service(), existing]);
        assert_eq!(reconcile(&view).proposal.changes.len(), 4);
    }

    #[test]
    fn default_generators_pass_admission() {
        for generator in GENERATORS.iter().map(Generator::to_resource) {
            let spec = std::str::from_utf8(&generator.spec).unwrap();
            let text = format!(
                "type: {GENERATOR_KIND}\nname: {}\nspec: {spec}",
                generator.key.name
            );
            let parsed = universal::parse(&text, "test").unwrap().remove(0).resource;
            torii_resource::admit(&parsed, None, &Mode::Global).unwrap();
        }
    }
}
