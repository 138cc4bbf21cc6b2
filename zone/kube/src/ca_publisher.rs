//! Publishes the zone's CA certificate in a Secret. The chart's zone ingress and egress pods wait
//! for that Secret.

use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::core::ObjectMeta;
use kube::{Api, Client};
use torii_runtime::Backoff;

use crate::cluster::{self, watch_named};
use crate::proxy::CA_FILE;

const SECRET_NAME: &str = "torii-zone-authority";

/// Writes the PEM certificate to the Secret and restores it if it is changed or deleted. Never
/// returns.
pub(crate) async fn publish(client: Client, namespace: String, ca: String) {
    let ca = ByteString(ca.into_bytes());
    let mut versions = watch_named(
        Api::<Secret>::namespaced(client.clone(), &namespace),
        SECRET_NAME,
    );
    let secret = Secret {
        metadata: ObjectMeta {
            name: Some(SECRET_NAME.to_owned()),
            namespace: Some(namespace),
            ..ObjectMeta::default()
        },
        data: Some([(CA_FILE.to_owned(), ca.clone())].into()),
        ..Secret::default()
    };
    while let Some(current) = versions.next().await {
        if current
            .and_then(|current| current.data?.remove(CA_FILE))
            .as_ref()
            != Some(&ca)
        {
            apply_with_retry(&client, &secret).await;
        }
    }
}

async fn apply_with_retry(client: &Client, secret: &Secret) {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(60));
    while let Err(error) = cluster::apply(client, secret).await {
        tracing::warn!(%error, "failed to write Secret {SECRET_NAME}; new zone ingress and egress pods cannot start without it");
        backoff.wait().await;
    }
}
