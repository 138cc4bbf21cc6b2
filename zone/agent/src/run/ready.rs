//! Tells the service how far a worker has got.

use std::time::Duration;

use tokio::time::Instant;

use torii_runtime::rejection_log::untrusted_message;

use crate::worker::{Event, Events};
use crate::{EnvoyAdmin, ReadinessCheck, XdsCache, XdsProxy};

/// Time in which a rejected resource may still be accepted.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Envoy has no notification for its readiness or for warming listeners.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits until Envoy is ready and has a version of everything that its predecessor had. Envoy alone
/// is ready even if it rejected all resources.
///
/// # Errors
/// Returns the rejection of a resource that stays missing.
pub(super) async fn wait_for_successor(
    readiness: &ReadinessCheck,
    cache: &XdsCache,
    admin: &EnvoyAdmin,
) -> Result<(), String> {
    let mut deadline = None;
    loop {
        let was_complete = cache.lost_resource().is_none();
        // A listener that is accepted after Envoy's start is not part of its readiness.
        let is_ready = readiness.is_ready().await
            && (deadline.is_none() || !admin.has_warming_listeners().await.unwrap_or(true));
        match cache.lost_resource() {
            Some(lost) => {
                let deadline = deadline.get_or_insert_with(|| Instant::now() + REJECTION_TIMEOUT);
                if lost.is_final || Instant::now() >= *deadline {
                    let error = untrusted_message(&lost.error);
                    return Err(format!("the new Envoy rejected {}: {error}", lost.name));
                }
            }
            None if is_ready && was_complete => return Ok(()),
            None => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Reports that the worker is ready, and then where its configuration comes from and when it changes.
pub(super) async fn report_status(xds_proxy: &XdsProxy, events: &Events) {
    let cache = xds_proxy.cache();
    events.send(Event::Ready).await;
    let report_change = async {
        cache.has_changed().await;
        events.send(Event::Changed).await;
    };
    let request_reloads = async {
        loop {
            xds_proxy.wants_reload().await;
            events.send(Event::NeedsReload).await;
        }
    };
    tokio::join!(report_source(cache, events), report_change, request_reloads);
}

async fn report_source(cache: &XdsCache, events: &Events) {
    let mut serving_saved = cache.serving_saved();
    loop {
        let status = match *serving_saved.borrow_and_update() {
            Some(time) => {
                format!("serving the configuration saved at {time}, until the zone responds")
            }
            None => "serving the zone's configuration".to_owned(),
        };
        events.send(Event::Status(status)).await;
        if serving_saved.changed().await.is_err() {
            return;
        }
    }
}
