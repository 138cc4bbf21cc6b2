//! Tells the service how far a worker has got.

use std::time::Duration;

use tokio::time::Instant;

use torii_runtime::rejection_log::untrusted_message;

use crate::worker::{Event, Events};
use crate::{EnvoyAdmin, XdsCache};

/// Time in which a rejected listener may still be accepted: the zone sends it again alone and without
/// its logs, and the agent tries the saved version.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Waits until Envoy has a version of every listener. Envoy is ready even if it rejected them all.
///
/// # Errors
/// Returns the rejection of a listener that stays missing.
pub(super) async fn wait_for_listeners(cache: &XdsCache, admin: &EnvoyAdmin) -> Result<(), String> {
    let deadline = Instant::now() + REJECTION_TIMEOUT;
    let mut was_rejected = false;
    while let Some((name, error)) = cache.missing_listener() {
        if Instant::now() >= deadline {
            let error = untrusted_message(&error);
            return Err(format!(
                "the new Envoy rejected the listener {name}: {error}"
            ));
        }
        was_rejected = true;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    // A listener that is accepted after Envoy's start is not part of its readiness.
    while was_rejected && admin.has_warming_listeners().await.unwrap_or(true) {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Reports that the worker is ready, and then where its configuration comes from.
pub(super) async fn report_status(cache: &XdsCache, events: &Events) {
    events.send(Event::Ready).await;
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
