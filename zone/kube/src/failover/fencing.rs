//! End of the pod that led before, when it lives on. Cut off from the API server it does not know that its Lease is another one's: proxies that it
//! keeps would have the cluster as it was. So it is told directly; it ends, and leaves what it has.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use http::Uri;
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;
use tokio::time::Instant;
use torii_auth::tls::write_private;
use torii_runtime::Backoff;

use super::identity_secret::ZoneIdentitySecret;
use super::standby_snapshot::FILE;
use crate::api::{ClusterApi, Collection};
use crate::config::FailoverFlags;

/// Time for which the pod is looked for. Most often it is gone, and another one of its name stands by.
const PATIENCE: Duration = Duration::from_secs(120);

/// Tells the pod `before` that this one leads, until it has heard or was not found for long. `led` is there as soon as what this pod has is newer
/// than what the other one leaves.
pub(super) async fn relieve(api: &ClusterApi, flags: &FailoverFlags, led: &Path, before: &str) {
    let Some(address) = &flags.leader_address else {
        return;
    };
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        match ask(api, flags, address, before).await {
            Ok(None) => return,
            Ok(Some(copy)) => {
                tracing::warn!(
                    pod = before,
                    "the pod that led before was still there: it has ended its work"
                );
                // Without a pause after this look: nobody is between them who takes old copies away.
                if !led.exists()
                    && let Err(error) = write_private(&flags.data_dir.join(FILE), &copy)
                {
                    tracing::warn!(%error, "what it had is not kept: what this pod has may be a second older");
                }
                return;
            }
            Err(reason) => {
                tracing::debug!(
                    reason,
                    pod = before,
                    "the pod that led before does not answer"
                );
            }
        }
        backoff.wait().await;
    }
}

/// Asks the pod to end its work, and returns what it leaves; `None`: there is no such pod.
async fn ask(
    api: &ClusterApi,
    flags: &FailoverFlags,
    address: &Uri,
    pod: &str,
) -> Result<Option<bytes::Bytes>, String> {
    let pods = Collection::of::<Pod>(Some(&flags.namespace));
    let found: Option<Value> = api
        .get(&pods, pod)
        .await
        .map_err(|error| error.to_string())?;
    let Some(found) = found else { return Ok(None) };
    let ip = found["status"]["podIP"].as_str().unwrap_or_default();
    let ip: IpAddr = ip.parse().map_err(|_| "it has no address".to_owned())?;
    let zone = ZoneIdentitySecret::find(api, &flags.namespace).await;
    let zone = zone.map_err(|error| error.to_string())?;
    let zone = zone.ok_or("no pod has led yet")?.plane_in(ip, address)?;
    let left = zone.succeed(&flags.identity).await;
    left.map(Some).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use axum::Router;
    use axum::extract::Query;
    use axum::routing::post;
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use jiff::Timestamp;
    use serde_json::json;
    use torii_auth::tls::{Ca, ClientAuth, TlsIdentity, server_config};
    use torii_runtime::{ServeOptions, Shutdown};

    use super::*;
    use crate::failover::first_pod;
    use crate::fakes::FakeApiServer;

    /// Control plane in a pod of its own. Its certificate has the name of the Service.
    async fn control_plane(ca: &Ca, router: Router) -> u16 {
        let hour = Duration::from_secs(3600);
        let issued = ca.issue("control plane", ["torii.system"], hour, Timestamp::now());
        let issued = issued.unwrap();
        let (chain, key) = (issued.certificate_pem, issued.key_pem);
        let identity = TlsIdentity::from_pem(chain.as_bytes(), key.as_bytes()).unwrap();
        let tls = server_config(identity, ClientAuth::None).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (stop, options) = (Shutdown::new().token(), ServeOptions::new("test"));
        tokio::spawn(torii_runtime::serve_tls(
            listener, tls, router, stop, options,
        ));
        port
    }

    #[tokio::test]
    async fn the_pod_that_led_before_ends_and_leaves_what_it_has() {
        torii_auth::tls::install_provider();
        let ca = Ca::generate("zone", Timestamp::now()).unwrap();
        let succeed = |Query(asked): Query<Vec<(String, String)>>| async move {
            format!("left for {}", asked[0].1)
        };
        let router = Router::new().route("/torii/standby", post(succeed));
        let port = control_plane(&ca, router).await;
        let (cluster, api) = FakeApiServer::open().await;
        let meta = json!({ "name": "pod-1", "namespace": "system" });
        let status = json!({ "podIP": "127.0.0.1" });
        cluster.put("pods", json!({ "metadata": meta, "status": status }));
        let data = [
            ("ca.crt", ca.certificate_pem()),
            ("admin-token", "a.b.c"),
            ("ca.key", "key"),
            ("own.backup", "own"),
        ];
        let data = data.map(|(name, text)| (name.to_owned(), STANDARD.encode(text).into()));
        let data = serde_json::Map::from_iter(data);
        let meta = json!({ "name": "torii-zone", "namespace": "system" });
        cluster.put("secrets", json!({ "metadata": meta, "data": data }));

        let folder = tempfile::tempdir().unwrap();
        let address = format!("https://torii.system:{port}").parse().unwrap();
        let flags = FailoverFlags {
            leader_address: Some(address),
            ..first_pod(folder.path())
        };
        let (led, copy) = (folder.path().join("lead.yaml"), folder.path().join(FILE));
        // Pods that are gone are not looked for.
        relieve(&api, &flags, &led, "pod-2").await;
        assert!(!copy.exists());
        relieve(&api, &flags, &led, "pod-1").await;
        assert_eq!(fs::read_to_string(&copy).unwrap(), "left for pod-0");

        // What this pod has is newer by then.
        fs::remove_file(&copy).unwrap();
        fs::write(&led, "").unwrap();
        relieve(&api, &flags, &led, "pod-1").await;
        assert!(!copy.exists());
    }
}
