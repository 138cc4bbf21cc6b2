//! Annotations for ingress controllers (kubernetes §2.7): they are to send to the Service, which leads into the mesh, and not
//! past it to its pods.

use super::observed::{SlimService, StringMap, switch};
use crate::gateway_instance::NamespaceMeta;

const MARKS: [&str; 2] = [
    "ingress.kubernetes.io/service-upstream",
    "nginx.ingress.kubernetes.io/service-upstream",
];

/// The annotations that a Service still needs. What somebody says himself stays.
pub(super) fn missing(service: &SlimService, namespace: Option<&NamespaceMeta>) -> StringMap {
    let labels = namespace.and_then(|namespace| namespace.metadata.labels.as_ref());
    let in_mesh = labels.is_some_and(|labels| {
        matches!(switch("kuma.io/sidecar-injection", labels), Ok(Some(true)))
    });
    let annotations = &service.metadata.annotations;
    let is_gateway = annotations
        .get("kuma.io/gateway")
        .is_some_and(|kind| kind == "builtin");
    // A wrong word is no yes here: whoever reads the pods of the Service says what is wrong with it.
    let stays_out = service.is_external_name() || service.is_ignored().unwrap_or(true);
    if !in_mesh || is_gateway || stays_out || service.metadata.deletion_timestamp.is_some() {
        return StringMap::new();
    }
    let marks = MARKS
        .iter()
        .filter(|mark| !annotations.contains_key(**mark));
    marks
        .map(|mark| ((*mark).to_owned(), "true".to_owned()))
        .collect()
}
