//! The zone's CA certificate, where ingresses and egresses of the chart read it: they wait for it.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use torii_runtime::Backoff;

use crate::api::{ClusterApi, Collection, WatchTarget, WatcherEvent, follow};
use crate::proxy::CA;

const SECRET: &str = "torii-zone-authority";

/// Keeps the certificate (PEM) in a Secret, also when somebody deletes that. Does not end.
pub(crate) async fn show(api: &ClusterApi, namespace: &str, ca: &str) {
    let collection = &Collection::of::<Secret>(Some(namespace));
    let secret = &json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": SECRET, "namespace": namespace },
        "data": { CA: BASE64.encode(ca) },
    });
    let followed = WatchTarget {
        fields: format!("metadata.name={SECRET}"),
        ..WatchTarget::all(collection.clone())
    };
    let look = |seen: WatcherEvent<Value>| async move {
        let known = match &seen {
            WatcherEvent::All(found) => found.first(),
            WatcherEvent::Now(found) => Some(found),
            WatcherEvent::Gone(_) => None,
        };
        if known.is_none_or(|known| known["data"][CA] != secret["data"][CA]) {
            write(api, collection, secret).await;
        }
        true
    };
    follow(api.clone(), followed, look).await;
}

async fn write(api: &ClusterApi, collection: &Collection, secret: &Value) {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(60));
    while let Err(error) = api.apply::<Value>(collection, SECRET, secret).await {
        tracing::warn!(%error, "the Secret {SECRET} is not written: new ingresses and egresses wait for it");
        backoff.wait().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fakes::FakeApiServer;

    #[tokio::test]
    async fn whoever_waits_for_the_authority_gets_it_also_after_somebody_has_deleted_it() {
        let (cluster, api) = FakeApiServer::open().await;
        let secret = ("secrets", "system", SECRET);
        let is_there = || cluster.until(secret, |secret| secret["data"][CA] == "cGVt");
        let scene = async {
            is_there().await;
            cluster.delete(secret.0, secret.1, secret.2);
            is_there().await;
        };
        tokio::select! {
            () = show(&api, "system", "pem") => panic!("it has ended"),
            () = scene => {}
        }
    }
}
