//! Publishes the zone's CA certificate in a Secret. The chart's zone ingress and egress pods wait
//! for that Secret.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use torii_runtime::Backoff;

use crate::api::{ClusterApi, Collection, WatchTarget, WatcherEvent, watch_objects};
use crate::proxy::CA_FILE;

const SECRET_NAME: &str = "torii-zone-authority";

/// Writes the PEM certificate to the Secret and restores it if it is changed or deleted. Never
/// returns.
pub(crate) async fn publish(api: &ClusterApi, namespace: &str, ca: &str) {
    let collection = &Collection::builtin::<Secret>(Some(namespace));
    let secret = &json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": SECRET_NAME, "namespace": namespace },
        "data": { CA_FILE: BASE64.encode(ca) },
    });
    let target = WatchTarget {
        fields: format!("metadata.name={SECRET_NAME}"),
        ..WatchTarget::all(collection.clone())
    };
    let on_event = |event: WatcherEvent<Value>| async move {
        let current = match &event {
            WatcherEvent::Listed(secrets) => secrets.first(),
            WatcherEvent::Applied(object) => Some(object),
            WatcherEvent::Deleted(_) => None,
        };
        if current.is_none_or(|current| current["data"][CA_FILE] != secret["data"][CA_FILE]) {
            apply_with_retry(api, collection, secret).await;
        }
        true
    };
    watch_objects(api.clone(), target, on_event).await;
}

async fn apply_with_retry(api: &ClusterApi, collection: &Collection, secret: &Value) {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(60));
    while let Err(error) = api.apply::<Value>(collection, SECRET_NAME, secret).await {
        tracing::warn!(%error, "failed to write Secret {SECRET_NAME}; new zone ingress and egress pods cannot start without it");
        backoff.wait().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fakes::FakeApiServer;

    #[tokio::test]
    async fn ca_secret_is_recreated_after_deletion() {
        let (cluster, api) = FakeApiServer::start().await;
        let secret = ("secrets", "system", SECRET_NAME);
        let wait_for_secret =
            || cluster.wait_for(secret, |secret| secret["data"][CA_FILE] == "cGVt");
        let scenario = async {
            wait_for_secret().await;
            cluster.delete(secret.0, secret.1, secret.2);
            wait_for_secret().await;
        };
        tokio::select! {
            () = publish(&api, "system", "pem") => panic!("the publisher exited"),
            () = scenario => {}
        }
    }
}
