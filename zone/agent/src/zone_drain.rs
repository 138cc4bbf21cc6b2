//! The second step of a zone's drain: Envoy asks its clients to reconnect (decision 046).
//!
//! The zone puts the time of that step into the gateway's runtime layer. It is therefore part of the saved
//! configuration, and needs no control plane once the drain has begun.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use jiff::Timestamp;
use prost::{Message as _, Name as _};
use tokio::sync::watch;

use torii_ir::Drain;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use torii_proto::envoy::service::runtime::v3::Runtime;

use crate::EnvoyAdmin;

/// How often the time is compared with the clock, which can be set, and a failed request is repeated.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Updates `closes_at` from a response to Envoy.
pub(crate) fn observe(
    response: &DeltaDiscoveryResponse,
    closes_at: &watch::Sender<Option<Timestamp>>,
) {
    if response.type_url != Runtime::type_url() || response.resources.is_empty() {
        return;
    }
    let time = response.resources.iter().find_map(|resource| {
        let runtime = Runtime::decode(&resource.resource.as_ref()?.value[..]).ok()?;
        match runtime.layer?.fields.remove(Drain::RUNTIME_KEY)?.kind? {
            Kind::StringValue(seconds) => Timestamp::from_second(seconds.parse().ok()?).ok(),
            _ => None,
        }
    });
    closes_at.send_replace(time);
}

/// Whether Envoy's health check fails only because its zone is drained. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClosingConnections(Arc<AtomicBool>);

/// Clears the state when the proxy begins to shut down, so that it stops being ready.
struct ClearOnDrop<'a>(&'a AtomicBool);

impl Drop for ClearOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

impl ClosingConnections {
    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Makes Envoy close its connections while `closes_at` is in the past. Drop the future before Envoy is
    /// drained for a shutdown.
    pub(crate) async fn follow(
        &self,
        mut closes_at: watch::Receiver<Option<Timestamp>>,
        admin: &EnvoyAdmin,
    ) -> ! {
        let _clear = ClearOnDrop(&self.0);
        let mut is_closing = false;
        loop {
            let time = *closes_at.borrow_and_update();
            let is_due = time.is_some_and(|time| time <= Timestamp::now());
            if is_due != is_closing {
                // The state is set for at least as long as the health check fails.
                self.0.store(true, Ordering::Relaxed);
                match admin.set_health_check(!is_due).await {
                    Ok(()) => {
                        is_closing = is_due;
                        tracing::info!(is_closing, "applied the drain of the zone to connections");
                    }
                    Err(error) => tracing::warn!(%error, "failed to apply the drain of the zone"),
                }
            }
            self.0.store(is_due || is_closing, Ordering::Relaxed);
            let is_waiting = is_closing != time.is_some();
            tokio::select! {
                Ok(()) = closes_at.changed() => {}
                () = tokio::time::sleep(CHECK_INTERVAL), if is_waiting => {}
                else => std::future::pending().await,
            }
        }
    }
}
