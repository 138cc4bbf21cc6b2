//! `service-upstream` annotations for ingress controllers (kubernetes §2.7). They make a controller
//! send to the Service IP, and so through the mesh, instead of directly to pod IPs.

use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;

use super::observed::{SlimService, StringMap, parse_bool};

const SERVICE_UPSTREAM_ANNOTATIONS: [&str; 2] = [
    "ingress.kubernetes.io/service-upstream",
    "nginx.ingress.kubernetes.io/service-upstream",
];

/// Returns the annotations that a Service is missing. Values that the user has set are kept.
pub(super) fn missing_annotations(
    service: &SlimService,
    namespace: Option<&Namespace>,
) -> StringMap {
    let labels = namespace.and_then(|namespace| namespace.metadata.labels.as_ref());
    let in_mesh = labels.is_some_and(|labels| {
        matches!(
            parse_bool("kuma.io/sidecar-injection", labels),
            Ok(Some(true))
        )
    });
    let annotations = service.annotations();
    let is_gateway = annotations
        .get("kuma.io/gateway")
        .is_some_and(|kind| kind == "builtin");
    // Treat an invalid value as ignored. It is reported when the Service's pods are converted.
    let is_excluded = service.is_external_name() || service.is_ignored().unwrap_or(true);
    if !in_mesh || is_gateway || is_excluded || service.metadata.deletion_timestamp.is_some() {
        return StringMap::new();
    }
    let keys = SERVICE_UPSTREAM_ANNOTATIONS
        .iter()
        .filter(|key| !annotations.contains_key(**key));
    keys.map(|key| ((*key).to_owned(), "true".to_owned()))
        .collect()
}
