//! The steps of a start that depend on whether another host has led the zone.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::{self, Next};

use torii_auth::token::{self, ZoneClaims};
use torii_runtime::{Readiness, ServeOptions, Shutdown, ShutdownReason, bind, serve_plain};
use torii_store::Store;
use torii_telemetry::diagnostics;
use torii_telemetry::metrics::Metrics;

use super::{ZoneStartError, kuma_import};
use crate::api::routes::ZoneRouteState;
use crate::config::ZoneConfig;
use crate::failover::data_dir::DataDir;
use crate::failover::peer::Peer;
use crate::failover::replication::ReplicationTracker;
use crate::failover::standby;
use crate::kds_client::KdsClient;
use crate::kds_client::KdsClientStatus;

/// Why a zone control plane has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZoneExit {
    /// It was asked to stop, or a component failed.
    Stopped,
    /// Its peer leads the zone. The process must start again, and is then the standby.
    SteppedDown,
}

/// This process, from the time that it may run the zone.
pub(super) struct Leader {
    config: Arc<ZoneConfig>,
    peer: Option<Peer>,
    /// Whether it continues from the state of its peer.
    is_takeover: bool,
}

impl Leader {
    /// Waits until the zone's peer, if it has one, does not lead. Returns `None` on shutdown.
    pub(super) async fn elect(
        config: &Arc<ZoneConfig>,
        metrics: &Metrics,
        shutdown: &Shutdown,
    ) -> Result<Option<Self>, ZoneStartError> {
        let dir = DataDir::new(&config.data_dir);
        let mut peer = config
            .peer
            .clone()
            .map(|url| Peer::new(url, config.name.clone(), config.data_dir.clone()));
        if let Some(peer) = &mut peer {
            if let Some(file) = dir.missing_identity() {
                return Err(ZoneStartError::MissingIdentity(file));
            }
            // Otherwise a bad token file would show only in the takeover.
            if let Some(path) = config.token_file.as_ref().filter(|_| !dir.was_leader()) {
                let claims = token::read_claims::<ZoneClaims>(&token::from_file(path)?);
                if let Some(claims) = claims.filter(|claims| claims.zone != config.name) {
                    return Err(ZoneStartError::ForeignToken(path.clone(), claims.zone));
                }
            }
            stand_by(peer, config, metrics, shutdown).await?;
        }
        if shutdown.is_stopping() {
            return Ok(None);
        }
        // An operator may have removed --peer from a standby to make it the only host.
        let is_takeover = (peer.is_some() || dir.is_standby())
            && dir.begin_takeover().map_err(ZoneStartError::Takeover)?;
        Ok(Some(Self {
            config: Arc::clone(config),
            peer,
            is_takeover,
        }))
    }

    /// Restores what only the standby snapshot has, and returns the tracker for the zone's writes.
    pub(super) async fn restore(&self, store: &Store) -> ReplicationTracker {
        let restored = if self.is_takeover {
            standby::restore_own_resources(store, &self.config.data_dir).await
        } else {
            standby::restore_cluster_objects(store, &self.config.data_dir).await
        };
        if let Err(error) = restored {
            tracing::warn!(%error, "failed to restore the zone's own resources from the standby snapshot");
        }
        if self.peer.is_none() {
            return ReplicationTracker::default();
        }
        let view = store.view();
        let last_write = view
            .iter()
            .map(|resource| resource.modified.time.as_second())
            .max();
        ReplicationTracker::with_peer(last_write.filter(|_| !self.is_takeover))
    }

    /// Waits for the shutdown, and starts it if the peer leads.
    pub(super) async fn run(self, kds_client: &KdsClient, state: Arc<ZoneRouteState>) -> ZoneExit {
        let (shutdown, dir) = (state.shutdown.clone(), DataDir::new(&self.config.data_dir));
        let finish_takeover = async {
            if self.is_takeover {
                kds_client.wait_until_serving().await;
                if let Err(error) = dir.finish_takeover() {
                    // The next start would delete the store, with every write since now.
                    let (task, error) = ("takeover".to_owned(), error.to_string());
                    shutdown.stop(ShutdownReason::Failed { task, error });
                }
            }
            shutdown.stopping().await;
        };
        let Some(peer) = self.peer else {
            finish_takeover.await;
            return ZoneExit::Stopped;
        };
        tokio::select! {
            biased;
            () = finish_takeover => ZoneExit::Stopped,
            () = peer.lead(state) => {
                shutdown.stop(ShutdownReason::Requested("the failover, to start again as the standby".to_owned()));
                ZoneExit::SteppedDown
            }
        }
    }
}

/// Serves the diagnostics port until this host must lead, or until the shutdown.
async fn stand_by(
    peer: &mut Peer,
    config: &ZoneConfig,
    metrics: &Metrics,
    shutdown: &Shutdown,
) -> Result<(), ZoneStartError> {
    let listener = bind(config.diagnostics, "diagnostics", "--diagnostics-port").await?;
    let readiness = Readiness::new();
    let blocker = readiness.register("standby");
    blocker.block("this host is the standby, and serves the zone only if its peer fails");
    let stop = shutdown.token().child_token();
    let router = diagnostics::router(readiness, metrics.clone());
    let options = ServeOptions::for_unauthenticated("diagnostics");
    let standing_by = async {
        stop.run_until_cancelled(peer.stand_by()).await;
        stop.cancel();
    };
    if let (Err(error), ()) = tokio::join!(
        serve_plain(listener, router, stop.clone(), options),
        standing_by
    ) {
        tracing::warn!(%error, "the standby's diagnostics port failed");
    }
    Ok(())
}

/// Refuses the streams of proxies until the zone has rendered its first state. A zone that has only
/// its own keys and resources would accept some of them, and remove their listeners.
pub(super) fn refuse_until_ready(
    streams: Router,
    readiness: Readiness,
    status: tokio::sync::watch::Receiver<KdsClientStatus>,
) -> Router {
    streams.layer(middleware::from_fn(move |request: Request, next: Next| {
        let (blockers, awaits_import) = (readiness.status(), status.borrow().awaits_import);
        async move {
            let reason = if blockers.is_empty() && !awaits_import {
                return next.run(request).await;
            } else if blockers
                .iter()
                .all(|(name, _)| name == kuma_import::BLOCKER)
            {
                "the zone is waiting for the resources of the Kuma zone that it replaces"
            } else {
                "the zone has not yet synced from a global control plane"
            };
            tonic::Status::unavailable(reason).into_http::<Body>()
        }
    }))
}
