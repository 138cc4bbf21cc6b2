//! Elects the leader among the two control planes of a zone on VMs (decision 039).
//!
//! A standby follows its peer for as long as that serves, and leads otherwise. There is no arbiter, so
//! both may lead for a while. Each leader therefore keeps asking for its peer, and [`must_step_down`]
//! decides between them.

use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::Uri;
use tokio::time::{Instant, sleep};

use torii_api_types::maintenance::ZoneLeader;
use torii_auth::KeyRing;
use torii_auth::token::UserClaims;
use torii_client::context::{ControlPlaneTarget, RedactedString};
use torii_client::{ConnectVia, RestClient};
use torii_runtime::clock;

use crate::api::routes::ZoneRouteState;
use crate::failover::data_dir::DataDir;
use crate::storage::local_state;

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Time without a leader after which a standby takes over. It is that of the Lease on Kubernetes, and
/// outlasts a restart of the leader.
pub(super) const TAKEOVER_DELAY: Duration = Duration::from_secs(15);
/// The user that the audit log shows for the peer's requests.
const USER: &str = "zone-peer";
/// A standby signs a new token whenever it stops following.
const TOKEN_LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// The zone's other control plane.
#[derive(Debug)]
pub(crate) struct Peer {
    url: Uri,
    zone: String,
    data_dir: PathBuf,
    /// Kept until the peer rejects its token.
    client: Option<RestClient>,
    last_error: String,
}

/// What the peer does.
enum Probe {
    Leads(ZoneLeader, Box<RestClient>),
    /// It runs, but this host cannot be its standby.
    Rejects(String),
    /// It is a standby, is down, or cannot be reached.
    Absent(String),
}

impl Peer {
    pub(crate) fn new(url: Uri, zone: String, data_dir: PathBuf) -> Self {
        Self {
            url,
            zone,
            data_dir,
            client: None,
            last_error: String::new(),
        }
    }

    /// Follows the peer, and returns when this host must lead.
    pub(crate) async fn stand_by(&mut self) {
        let dir = DataDir::new(&self.data_dir);
        let delay = if dir.was_leader() {
            Duration::ZERO
        } else {
            TAKEOVER_DELAY
        };
        let mut deadline = Instant::now() + delay;
        loop {
            let (mut reason, is_present) = match self.probe().await {
                // Either store may be the newer one, which `must_step_down` decides.
                Probe::Leads(leader, _) if leader.resumed_from.is_some() && dir.may_be_newest() => {
                    tracing::info!(peer = %self.url, "the peer has also started from its own store; comparing the two");
                    return;
                }
                Probe::Leads(leader, client) if leader.serving => {
                    self.client = None;
                    (follow(&client, &dir).await, true)
                }
                Probe::Leads(..) => ("it has no configuration to serve".to_owned(), false),
                Probe::Rejects(reason) => (reason, true),
                Probe::Absent(reason) => (reason, false),
            };
            if is_present {
                deadline = Instant::now() + TAKEOVER_DELAY;
            } else if !dir.has_state() {
                // The peer would return as the standby, and delete the only copy.
                reason.push_str(". This host has not copied the zone's state, so it cannot take over. If the peer is lost for good, start without --peer");
            } else if Instant::now() >= deadline {
                tracing::info!(peer = %self.url, reason, "the peer does not lead; leading the zone");
                return;
            }
            if reason != self.last_error {
                tracing::warn!(peer = %self.url, reason, "failed to follow the leader; retrying");
                self.last_error = reason;
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Reports whether this leader has a standby, and returns when it must become one itself.
    pub(crate) async fn lead(mut self, state: Arc<ZoneRouteState>) {
        let dir = DataDir::new(&self.data_dir);
        loop {
            let probe = self.probe().await;
            let own = state.leader();
            let has_standby = match &probe {
                Probe::Leads(peer, _) if must_step_down(&own, peer) => {
                    tracing::warn!(peer = %self.url, "the peer also leads the zone; becoming its standby");
                    if let Err(error) = dir.record_step_down() {
                        tracing::warn!(%error, "failed to record the step down in the data directory");
                    }
                    return;
                }
                Probe::Leads(..) | Probe::Rejects(_) => false,
                Probe::Absent(_) => state.replication.has_standby(state.store.view().revision()),
            };
            let missing = (!has_standby).then(|| self.url.to_string());
            state.kds_status.send_if_modified(|status| {
                std::mem::replace(&mut status.missing_standby, missing.clone()) != missing
            });
            sleep(PROBE_INTERVAL).await;
        }
    }

    async fn probe(&mut self) -> Probe {
        let client = match self.client.take().map_or_else(|| self.connect(), Ok) {
            Ok(client) => client,
            Err(reason) => return Probe::Absent(reason),
        };
        let probe = match tokio::time::timeout(PROBE_TIMEOUT, client.zone_leader(false)).await {
            Ok(Ok(leader)) if leader.zone != self.zone => Probe::Rejects(format!(
                "it runs the zone {}, not {}; correct --name or --peer",
                leader.zone, self.zone
            )),
            // Its writes would not wait for this host.
            Ok(Ok(leader)) if !leader.has_peer => {
                Probe::Rejects("it has no --peer; set that to this host".to_owned())
            }
            Ok(Ok(leader)) => Probe::Leads(leader, Box::new(client.clone())),
            Ok(Err(error)) if error.status().is_some() => {
                return Probe::Rejects(format!(
                    "{}. If the zone's user signing key was replaced while this host was down, copy {} from the leader again",
                    error.summary(),
                    local_state::FILE_NAME
                ));
            }
            Ok(Err(error)) => Probe::Absent(error.summary()),
            Err(_) => Probe::Absent(format!("no response within {PROBE_TIMEOUT:?}")),
        };
        self.client = Some(client);
        probe
    }

    /// Returns a client with a token that this host signs itself. Both hosts have the zone's keys, so
    /// there is no further credential that could expire.
    fn connect(&self) -> Result<RestClient, String> {
        let read_error = |error: io::Error| {
            format!(
                "failed to read the zone's keys in {}: {error}",
                self.data_dir.display()
            )
        };
        let secrets =
            local_state::read(&self.data_dir.join(local_state::FILE_NAME)).map_err(read_error)?;
        let claims = UserClaims {
            name: USER.to_owned(),
            ..UserClaims::admin()
        };
        let token =
            KeyRing::from_resources(secrets.iter()).issue(&claims, clock::now(), TOKEN_LIFETIME);
        let ca = std::fs::read_to_string(self.data_dir.join(torii_auth::local_ca::CA_CERTIFICATE));
        let target = ControlPlaneTarget {
            addresses: vec![self.url.clone()],
            ca: ca.map_err(read_error)?,
            token: Some(RedactedString::new(
                &token.map_err(|error| error.to_string())?,
            )),
            warnings: Vec::new(),
            origin: None,
        };
        let client =
            RestClient::via(&target, &ConnectVia::Direct).map_err(|error| error.summary())?;
        Ok(client.with_retry_timeout(Duration::ZERO))
    }
}

/// Copies the leader's state until that fails or the leader stops responding, and returns why.
async fn follow(leader: &RestClient, dir: &DataDir) -> String {
    let has_snapshot = AtomicBool::new(false);
    let has_snapshot = &has_snapshot;
    let save = |snapshot: Bytes| async move {
        // After the snapshot, so that it is at least as new.
        let local_state = leader
            .standby_local_state()
            .await
            .map_err(|error| error.summary())?;
        let dir = dir.clone();
        let saved = tokio::task::spawn_blocking(move || dir.save(&snapshot, &local_state)).await;
        let saved = saved.map_err(io::Error::other).flatten();
        saved.map_err(|error| format!("failed to save the leader's state: {error}"))?;
        if !has_snapshot.swap(true, Ordering::Relaxed) {
            tracing::info!("following the leader as its standby");
        }
        Ok(())
    };
    let heartbeat = async {
        loop {
            sleep(PROBE_INTERVAL).await;
            let is_following = has_snapshot.load(Ordering::Relaxed);
            let response =
                tokio::time::timeout(PROBE_TIMEOUT, leader.zone_leader(is_following)).await;
            let response = response.map_err(|_| format!("no response within {PROBE_TIMEOUT:?}"))?;
            response.map_err(|error| error.summary())?;
            if is_following {
                dir.record_contact()
                    .map_err(|error| format!("failed to update the snapshot: {error}"))?;
            }
        }
    };
    let ended: Result<Infallible, String> = tokio::select! {
        ended = leader.replicate_standby(save) => ended,
        ended = heartbeat => ended,
    };
    let Err(reason) = ended;
    reason
}

/// Returns whether `own` must become the standby of `peer`. At most one of two leaders must, and a
/// process that is its own peer never does.
fn must_step_down(own: &ZoneLeader, peer: &ZoneLeader) -> bool {
    // When both hosts start at once from their own stores, the global control plane admits either.
    let both_resumed = own.resumed_from.is_some() && peer.resumed_from.is_some();
    let rank = |leader: &ZoneLeader| {
        let newest = leader.resumed_from.filter(|_| both_resumed);
        (
            leader.serving,
            newest,
            leader.connected,
            leader.proxies,
            leader.instance.clone(),
        )
    };
    peer.serving && own.instance != peer.instance && rank(own) < rank(peer)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader(
        instance: &str,
        connected: bool,
        proxies: u64,
        resumed_from: Option<i64>,
    ) -> ZoneLeader {
        ZoneLeader {
            instance: instance.to_owned(),
            serving: true,
            connected,
            proxies,
            resumed_from,
            ..ZoneLeader::default()
        }
    }

    #[test]
    fn exactly_one_of_two_leaders_steps_down() {
        let empty = ZoneLeader::default();
        for (winner, loser) in [
            (leader("a", false, 0, None), empty.clone()),
            (leader("a", true, 0, None), leader("b", false, 9, Some(5))),
            (leader("a", false, 2, None), leader("b", false, 1, None)),
            (
                leader("a", false, 0, Some(6)),
                leader("b", true, 9, Some(5)),
            ),
            (leader("b", false, 0, None), leader("a", false, 0, None)),
        ] {
            assert!(
                must_step_down(&loser, &winner) && !must_step_down(&winner, &loser),
                "{winner:?}"
            );
        }
        let other = ZoneLeader {
            instance: "b".to_owned(),
            ..empty.clone()
        };
        assert!(
            !must_step_down(&empty, &other),
            "neither has anything to copy"
        );
        assert!(!must_step_down(
            &leader("a", true, 1, None),
            &leader("a", true, 2, None)
        ));
    }
}
