//! The planes in the pod of `torii-kube run`: how they are reached, and when that has to be done anew.

use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use torii_resource::Descriptor;
use torii_runtime::Backoff;

use crate::config::KubeFlags;
use crate::control_plane::{ConnectedControlPlane, ControlPlaneError};
use crate::resource_sync;

/// Interval at which the plane is asked whether it is there, and time without an answer after which another replica is to work,
/// whose own may be.
const ASKED: Duration = Duration::from_secs(5);
const LOST: Duration = Duration::from_secs(20);

/// The plane that takes what kubectl writes, and the zone whose gateways run here when that is another one.
pub(crate) struct ControlPlaneClients {
    pub(crate) plane: ConnectedControlPlane,
    pub(crate) zone: Option<ConnectedControlPlane>,
}

impl ControlPlaneClients {
    /// Waits for them.
    pub(crate) async fn reach(flags: &KubeFlags) -> Self {
        Self {
            plane: reach(&flags.plane_context).await,
            zone: match &flags.zone_context {
                Some(context) => Some(reach(context).await),
                None => None,
            },
        }
    }

    pub(crate) fn zone(&self) -> Option<&ConnectedControlPlane> {
        let is_zone = |plane: &&ConnectedControlPlane| plane.status.role == "zone";
        self.zone
            .as_ref()
            .or_else(|| Some(&self.plane).filter(is_zone))
    }

    /// The kinds that each of them takes. A global takes no Dataplanes, for one: a zone in the same pod does.
    pub(crate) fn takers(&self) -> Vec<(&ConnectedControlPlane, Vec<&'static Descriptor>)> {
        let zone = self.zone.as_ref().map(|zone| (zone, zone.status.mode()));
        let mode = self.plane.status.mode();
        let is_zones = |kind: &&Descriptor| {
            let beside = zone.as_ref().map(|(_, mode)| mode);
            resource_sync::taker(kind, &mode, beside) != &mode
        };
        let (zones, own): (Vec<_>, Vec<_>) = resource_sync::kinds().partition(is_zones);
        let beside = zone.as_ref().map(|(zone, _)| (*zone, zones));
        [(&self.plane, own)].into_iter().chain(beside).collect()
    }

    /// Returns, with the reason, when they have to be reached anew: that brings another token, and the authorities of today.
    pub(crate) async fn lost(&self) -> &'static str {
        let mut answered = Instant::now();
        // Digest of the authorities of which the global knows that we trust them.
        let mut told = None;
        while answered.elapsed() < LOST {
            sleep(ASKED).await;
            let beside = async { greet(self.zone.as_ref()?).await };
            let (answer, beside) = tokio::join!(greet(&self.plane), beside);
            let mut answers = answer.iter().chain(&beside);
            if answers.any(|answer| answer.as_ref().is_err_and(ControlPlaneError::is_of_token)) {
                return "the control plane does not know our token any more";
            }
            // After the answer: a node names authorities when its folder has them, so those that it has named are ours.
            if self.plane.has_other_authorities() {
                return "the global has other authorities";
            }
            let Some(Ok(named)) = answer else { continue };
            if let Some(digest) = named.filter(|named| told.as_ref() != Some(named))
                && let Ok(Ok(())) = timeout(ASKED, self.plane.tell_learnt(&digest)).await
            {
                told = Some(digest);
            }
            answered = Instant::now();
        }
        "the control plane does not answer"
    }
}

/// Returns a plane's answer to a greeting; `None`: it takes too long.
async fn greet(
    reached: &ConnectedControlPlane,
) -> Option<Result<Option<String>, ControlPlaneError>> {
    timeout(ASKED, reached.plane.greet()).await.ok()
}

/// Waits for a plane that is being started, too: its first start writes the file.
async fn reach(context: &Path) -> ConnectedControlPlane {
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
    let mut told = String::new();
    loop {
        let reason = match ConnectedControlPlane::at(context).await {
            Ok(reached) => return reached,
            Err(reason) => reason,
        };
        if reason != told {
            tracing::info!(reason, "waiting for the control plane");
            told = reason;
        }
        backoff.wait().await;
    }
}
