//! Checks the permissions that the roles of older charts lack.
//!
//! After an update of only the image, nothing else would report them in time. Only the leader uses
//! them, and a missing permission to create Events hides the failures that the others cause.
//! Holding back readiness also stops a rolling update at its first pod.

use std::time::Duration;

use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use kube::{Api, Client};
use torii_runtime::Backoff;

use crate::cluster::{ApiError, ReadinessHold, WatchScope, post_params};

/// Verb, resource and API group of a permission in the watched namespaces.
type RequiredAccess = (&'static str, &'static str, &'static str);

const ALWAYS: &[RequiredAccess] = &[("create", "events", "events.k8s.io")];
const WITH_PROXIES: &[RequiredAccess] = &[
    ("patch", "pods", ""),
    ("get", "secrets", ""),
    ("list", "endpointslices", "discovery.k8s.io"),
    ("watch", "endpointslices", "discovery.k8s.io"),
    ("watch", "daemonsets", "apps"),
    ("watch", "poddisruptionbudgets", "policy"),
];

/// Returns when the service account has the permissions. Until then, `hold` names the missing ones.
pub(crate) async fn wait_until_granted(
    client: Client,
    scope: WatchScope,
    runs_proxies: bool,
    hold: ReadinessHold,
) {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    loop {
        let reason = match find_missing(&client, &scope, runs_proxies).await {
            Ok(missing) if missing.is_empty() => return,
            Ok(missing) => format!(
                "the ClusterRole of torii-kube does not allow: {}. Upgrade the Helm chart or \
                 torii-kube.yaml to the version of the image",
                missing.join(", ")
            ),
            Err(error) => format!("failed to check permissions: {error}"),
        };
        tracing::warn!(reason, "waiting for permissions");
        hold.explain(&reason);
        backoff.wait().await;
    }
}

/// Returns each missing permission in the form that `kubectl auth can-i` accepts.
async fn find_missing(
    client: &Client,
    scope: &WatchScope,
    runs_proxies: bool,
) -> Result<Vec<String>, ApiError> {
    let api = Api::all(client.clone());
    let with_proxies = if runs_proxies { WITH_PROXIES } else { &[] };
    let mut missing = Vec::new();
    for &(verb, resource, group) in ALWAYS.iter().chain(with_proxies) {
        let review = SelfSubjectAccessReview {
            spec: SelfSubjectAccessReviewSpec {
                resource_attributes: Some(ResourceAttributes {
                    namespace: scope.required_namespace().map(str::to_owned),
                    verb: Some(verb.to_owned()),
                    resource: Some(resource.to_owned()),
                    group: Some(group.to_owned()),
                    ..ResourceAttributes::default()
                }),
                non_resource_attributes: None,
            },
            ..SelfSubjectAccessReview::default()
        };
        let review = api.create(&post_params(), &review).await?;
        if !review.status.is_some_and(|status| status.allowed) {
            let permission = format!("{verb} {resource}.{group}");
            missing.push(permission.trim_end_matches('.').to_owned());
        }
    }
    Ok(missing)
}
