//! The names of Kuma's newer services, in Kuma's zones (names §4.2).
//!
//! A zone of Kuma's gives a MeshService of another zone a name only by a HostnameGenerator of its global. Kuma's global makes five;
//! without them such a service has an address there, and nobody can ask for it.

use bytes::Bytes;
use jiff::Timestamp;
use serde_json::json;

use torii_api::resources::system_change;
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::{Resource, ResourceKey, Stamp, registry};
use torii_store::{Proposal, ResourceChange, View};

const GENERATOR: &str = "HostnameGenerator";
/// The kinds that get names by them.
const NAMED: [&str; 3] = ["MeshService", "MeshExternalService", "MeshMultiZoneService"];
/// Mark of a global that has made them. Who deletes one means it.
const MADE: &str = "hostname-generators";

/// A HostnameGenerator.
struct Generator {
    name: &'static str,
    /// The kind that it is for, as selectors call it.
    kind: &'static str,
    /// Labels that services of that kind have beside their origin.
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

/// Wants them once there is anything to name. A site without Kuma's newer services has none.
#[derive(Debug)]
pub(crate) struct HostnameGenerators;

impl Reconciler for HostnameGenerators {
    const NAME: &'static str = "hostnames";

    fn concerns(&self, changed: &ResourceChange) -> bool {
        changed.before.is_none() && NAMED.contains(&changed.key.kind.as_str())
    }

    fn wish(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let mut named = NAMED.into_iter().flat_map(|kind| view.list(kind));
        if view.mark(MADE).is_some() || named.next().is_none() {
            return ReconcilePlan::default();
        }
        let missing = GENERATORS.iter().map(Generator::resource);
        let missing = missing.filter(|one| view.get(&one.key).is_none());
        let in_use = registry::by_name(GENERATOR)
            .and_then(|kind| system_change::in_use(view, &kind.descriptor));
        let made = (MADE.to_owned(), Some(Bytes::from_static(b"1")));
        ReconcilePlan {
            proposal: Proposal {
                changes: missing.map(system_change::create).collect(),
                marks: in_use.into_iter().chain([made]).collect(),
                ..Proposal::default()
            },
            ..ReconcilePlan::default()
        }
    }
}

impl Generator {
    fn resource(&self) -> Resource {
        let mut wanted = json!({ "kuma.io/origin": "global" });
        for (key, value) in self.labels {
            wanted[*key] = json!(value);
        }
        let selector = json!({ self.kind: { "matchLabels": wanted } });
        let spec = json!({ "selector": selector, "template": self.template });
        Resource {
            key: ResourceKey::new(GENERATOR, "", self.name),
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
            ..GENERATORS[0].resource()
        }
    }

    #[test]
    fn a_site_with_newer_services_gets_what_names_them_and_others_get_nothing() {
        let wish = |view: &View| HostnameGenerators.wish(view, Timestamp::UNIX_EPOCH);
        assert!(wish(&View::from_iter([])).is_empty());
        let made = wish(&View::from_iter([service()])).proposal;
        assert_eq!(made.changes.len(), 5);
        assert!(
            made.changes
                .iter()
                .all(|change| change.expect == KeyPrecondition::Absent)
        );
        assert!(made.marks.contains_key(MADE));
        // What the operator has under that name stays.
        let own = GENERATORS[1].resource();
        let view = View::from_iter([service(), own]);
        assert_eq!(wish(&view).proposal.changes.len(), 4);
    }

    #[test]
    fn they_are_as_writers_would_have_to_write_them() {
        for one in GENERATORS.iter().map(Generator::resource) {
            let spec = std::str::from_utf8(&one.spec).unwrap();
            let text = format!("type: {GENERATOR}\nname: {}\nspec: {spec}", one.key.name);
            let parsed = universal::parse(&text, "test").unwrap().remove(0).resource;
            torii_resource::admit(&parsed, None, &Mode::Global).unwrap();
        }
    }
}
