//! The differences in which a Kuma zone does not do what the spec says. They fail `--wait`, so a rule
//! belongs here only if its condition leaves little doubt.

use serde_json::Value;
use torii_resource::meta::label;

use super::{ANY_KIND, DifferenceRule, HTTP_ROUTE, Subject, find, has, items, text};

pub(super) const BY_NAME: &str = "a reference by name also finds the resource of that name in each proxy's own zone; in multi-zone Kuma it finds nothing, so select it by labels";

pub(super) const RULES: &[DifferenceRule] = &[
    (
        ANY_KIND,
        |subject| subject.is_synced && names_resource(subject),
        BY_NAME,
    ),
    (
        HTTP_ROUTE,
        |subject| {
            subject.selects_gateways()
                && subject
                    .rules()
                    .any(|rule| has(rule, "requestRedirect") && has(rule, "backendRefs"))
        },
        "a redirect wins over backendRefs; Kuma's gateways forward the request",
    ),
    (
        HTTP_ROUTE,
        |subject| {
            subject.selects_gateways()
                && find(subject.spec, "requestMirror", &|mirror| {
                    has(mirror, "port") || has(mirror, "labels")
                })
        },
        "a mirror with a port or labels goes to that service; Kuma's gateways take its name as a service tag",
    ),
    (
        HTTP_ROUTE,
        |subject| {
            subject.selects_gateways()
                && find(subject.spec, "queryParams", &|list| {
                    let is_regex = |parameter: &Value| parameter["type"] == "RegularExpression";
                    items(list).len() > 1 && items(list).iter().any(is_regex)
                })
        },
        "every query parameter must match; Kuma's gateways lose some next to a regular expression",
    ),
    (
        &["MeshTLS", "MeshTrafficPermission"],
        |subject| !subject.mesh.has_mtls && !subject.mesh.has("MeshIdentity"),
        "the mesh has no mTLS, so a sidecar that must deny some clients denies all; Kuma ignores the policy",
    ),
    (
        &[
            "MeshFaultInjection",
            "MeshRateLimit",
            "MeshTimeout",
            "MeshTrafficPermission",
        ],
        |subject| {
            subject.mesh.has_mtls && find(subject.spec, "spiffeID", &|id| id["type"] == "Exact")
        },
        "an Exact spiffeID matches certificates of the Mesh's mtls backend, and can allow more clients; in Kuma it matches none of them",
    ),
    (
        &["MeshRetry"],
        |subject| find(subject.spec, "numRetries", &|retries| *retries == 0),
        "numRetries: 0 turns off retries; in Kuma a less specific policy still applies",
    ),
    (
        &["MeshRetry"],
        |subject| {
            has(subject.spec, "retriableResponseHeaders")
                || find(subject.spec, "retryOn", &|list| {
                    items(list).contains(&"Canceled".into())
                })
        },
        "retriableResponseHeaders and the gRPC status Canceled cause retries; Kuma ignores them",
    ),
    (
        &["MeshExternalService"],
        |subject| !subject.mesh.uses_egress,
        "is reached directly, because the mesh has no routing.zoneEgress; in Kuma it is unreachable",
    ),
    (
        &["TrafficPermission"],
        |subject| has(&subject.spec["sources"], label::MESH),
        "kuma.io/mesh in a source restricts cross-mesh listeners; Kuma ignores it",
    ),
    (
        &["MeshProxyPatch"],
        |subject| {
            subject.spec["targetRef"]["kind"] == "MeshGateway" && has(subject.spec, "virtualHost")
        },
        "virtualHost modifications apply to gateways; Kuma ignores them",
    ),
    (
        &["MeshProxyPatch"],
        |subject| {
            let lacks_hash = |name: &Value| {
                let parts = text(name).split_once(':');
                parts.is_some_and(|(gateway, _)| subject.mesh.gateways.contains(gateway))
            };
            subject.is_synced
                && (find(subject.spec, "listenerName", &lacks_hash)
                    || find(subject.spec, "listener", &|listener| {
                        lacks_hash(&listener["match"]["name"])
                    }))
        },
        "a gateway's listener matches with and without the hash in its name; in multi-zone Kuma only with it, so use the name that Kuma shows",
    ),
];

/// Returns whether a policy names a Dataplane or a service resource. In a backend, a MeshService
/// without a port is a service tag (targetref §3.6). In `to`, it can be one unless the mesh has only
/// MeshServices.
pub(super) fn names_resource(subject: &Subject<'_>) -> bool {
    let spec = subject.spec;
    let is_service = |reference: &Value| {
        names(reference, "MeshExternalService") || names(reference, "MeshMultiZoneService")
    };
    let is_backend = |backend: &Value| {
        is_service(backend) || names(backend, "MeshService") && has(backend, "port")
    };
    names(&spec["targetRef"], "Dataplane")
        || subject.to().any(|to| is_service(&to["targetRef"]))
        || subject.mesh.has_only_mesh_services && names_destination_service(spec)
        || find(spec, "backendRefs", &|list| {
            items(list).iter().any(is_backend)
        })
        || find(spec, "backendRef", &is_backend)
}

/// Returns whether an item of `to` names a MeshService.
pub(super) fn names_destination_service(spec: &Value) -> bool {
    let mut to = items(&spec["to"]).iter();
    to.any(|to| names(&to["targetRef"], "MeshService"))
}

fn names(reference: &Value, kind: &str) -> bool {
    reference["name"].is_string() && reference["kind"] == kind
}
