//! The HostnameGenerators that a control plane creates, as Kuma does (targetref §1.5).

use serde_json::json;

use super::HostnameGenerator;
use crate::json_kind::JsonKind as _;
use crate::kind::Mode;
use crate::labels::{ENV_KUBERNETES, ENV_UNIVERSAL, ORIGIN_GLOBAL, ORIGIN_ZONE};
use crate::meta::{Resource, ResourceKey, Stamp, label};

struct Generator {
    name: &'static str,
    /// The selector key of the kind that it applies to.
    kind: &'static str,
    /// Labels to match in addition to `kuma.io/origin`.
    labels: &'static [(&'static str, &'static str)],
    template: &'static str,
}

const GLOBAL: &[Generator] = &[
    Generator {
        name: "synced-universal-mesh-service",
        kind: "meshService",
        labels: &[(label::ENV, ENV_UNIVERSAL)],
        template: "{{ .DisplayName }}.svc.{{ .Zone }}.mesh.local",
    },
    Generator {
        name: "synced-kube-mesh-service",
        kind: "meshService",
        labels: &[
            (label::ENV, ENV_KUBERNETES),
            (label::HEADLESS_SERVICE, "false"),
        ],
        template: "{{ .DisplayName }}.{{ .Namespace }}.svc.{{ .Zone }}.mesh.local",
    },
    Generator {
        name: "synced-headless-kube-mesh-service",
        kind: "meshService",
        labels: &[
            (label::ENV, ENV_KUBERNETES),
            (label::HEADLESS_SERVICE, "true"),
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

const ZONE: &[Generator] = &[
    Generator {
        name: "local-mesh-external-service",
        kind: "meshExternalService",
        labels: &[],
        template: "{{ .DisplayName }}.extsvc.mesh.local",
    },
    // A Torii zone can have both pods and machines. Kubernetes names the Services of the former.
    Generator {
        name: "local-universal-mesh-service",
        kind: "meshService",
        labels: &[(label::ENV, ENV_UNIVERSAL)],
        template: "{{ .DisplayName }}.svc.mesh.local",
    },
];

impl HostnameGenerator {
    /// Returns the default generators of a control plane.
    pub fn defaults(mode: &Mode) -> impl Iterator<Item = Resource> {
        let (generators, origin) = match mode {
            Mode::Global => (GLOBAL, ORIGIN_GLOBAL),
            Mode::Zone(_) => (ZONE, ORIGIN_ZONE),
        };
        generators.iter().map(move |generator| {
            let mut match_labels = json!({ label::ORIGIN: origin });
            for (key, value) in generator.labels {
                match_labels[*key] = json!(value);
            }
            let selector = json!({ generator.kind: { "matchLabels": match_labels } });
            let spec = json!({ "selector": selector, "template": generator.template });
            let mut resource = Resource {
                key: ResourceKey::new(Self::DESCRIPTOR.name, "", generator.name),
                labels: [].into(),
                spec: spec.to_string().into(),
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            if let Mode::Zone(zone) = mode {
                let labels = [
                    (label::ORIGIN, origin),
                    (label::ZONE, zone),
                    (label::ENV, ENV_UNIVERSAL),
                ];
                resource.labels.extend(labels);
            }
            resource
        })
    }
}
