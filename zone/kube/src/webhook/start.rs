//! Starts the webhook server, and keeps the API server's trust in it up to date.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use tokio::net::TcpListener;
use tokio::sync::SetOnce;
use torii_runtime::{Backoff, Readiness, TaskRule, Tasks};

use super::certs::{WebhookCerts, update_ca_bundle};
use super::server::{router, serve};
use super::{AdmissionValidator, Injector};
use crate::cluster::ReadinessHold;
use crate::config::KubeFlags;

/// Starts the webhook server in the background, and returns its PEM-encoded CA certificate, which
/// is set once the server listens.
///
/// Every failure is retried and the process is not ready meanwhile, because pods that need a
/// sidecar cannot be created without the webhook. The controllers do not wait for it.
pub(crate) fn start(
    flags: &KubeFlags,
    client: &Client,
    tasks: &Tasks,
    readiness: &Readiness,
    validator: AdmissionValidator,
    injector: Option<Injector>,
) -> Arc<SetOnce<String>> {
    let mut hold = ReadinessHold::new(readiness, "webhook");
    let ca = Arc::new(SetOnce::new());
    let flags = flags.clone();
    let client = client.clone();
    let stop = tasks.shutdown().token();
    let published = Arc::clone(&ca);
    tasks.spawn("webhook", TaskRule::ESSENTIAL, async move {
        let listening = stop.run_until_cancelled(listen_with_retry(&flags, &client, &hold));
        let Some((listener, certs)) = listening.await else {
            return io::Result::Ok(());
        };
        // Cannot fail, because only this task sets the value.
        let _ = published.set(certs.ca_pem);
        hold.release();
        serve(listener, certs.tls, router(validator, injector), stop).await
    });
    ca
}

async fn listen_with_retry(
    flags: &KubeFlags,
    client: &Client,
    hold: &ReadinessHold,
) -> (TcpListener, WebhookCerts) {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    loop {
        let error = match listen(flags, client).await {
            Ok(listening) => return listening,
            Err(error) => error,
        };
        tracing::warn!(error, "failed to start the webhook; retrying");
        hold.explain(&error);
        backoff.wait().await;
    }
}

async fn listen(flags: &KubeFlags, client: &Client) -> Result<(TcpListener, WebhookCerts), String> {
    let certs = WebhookCerts::load_or_create(client, &flags.namespace, &flags.webhook_service)
        .await
        .map_err(|error| error.to_string())?;
    let address = flags.webhook_address;
    let listener = TcpListener::bind(address).await.map_err(|error| {
        format!("failed to listen on {address}: {error}. Free the port or set --webhook-address")
    })?;
    Ok((listener, certs))
}

/// Keeps the `caBundle` of the webhook configurations called `name` up to date, including after a
/// reinstall. Releases `hold` after the first update. Never returns.
pub(crate) async fn sync_ca_bundle(
    client: Client,
    name: String,
    ca: Arc<SetOnce<String>>,
    mut hold: ReadinessHold,
) {
    const SYNC_INTERVAL: Duration = Duration::from_secs(60);
    hold.explain("waiting for the webhook to start");
    let ca = ca.wait().await;
    let mut backoff = Backoff::new(Duration::from_millis(200), SYNC_INTERVAL);
    loop {
        match update_ca_bundle(&client, &name, ca).await {
            Ok(()) => {
                hold.release();
                backoff.reset();
                tokio::time::sleep(SYNC_INTERVAL).await;
            }
            // Until this succeeds, pods that need a sidecar cannot be created.
            Err(error) => {
                tracing::warn!(%error, "failed to update webhook caBundle; retrying");
                hold.explain(&error.to_string());
                backoff.wait().await;
            }
        }
    }
}
