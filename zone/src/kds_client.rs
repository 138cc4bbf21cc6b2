//! Following a global: one connection, three streams on it, each with its own retries.
//!
//! What to follow and what to refuse is decided in `torii-sync`. Losing the global changes nothing that the zone serves.

mod attestation;
mod connect;
mod global_to_zone;
mod ingest;
mod query_stream;
mod standby_fallback;
mod status_stream;
mod zone_to_global;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use torii_api::ServerInfo;
use torii_auth::{TrustBundle, Validity};
use torii_kds::kuma::ZoneInstanceId;
use torii_kds::receiver::InvalidResource;
use torii_proto::torii::status::v1::{Problem, Severity};
use torii_resource::{KindName, ResourceKey, kinds};
use torii_runtime::{Backoff, clock};
use torii_store::{Error, Store};

use crate::api::proxy_query::ProxyQueryHandler;
use crate::config::{GlobalAddress, ZoneConfig};
use crate::engine;
use crate::engine::problems::problem;
use crate::failover::replication::ReplicationTracker;
use crate::metrics;
use crate::proxies::attestation::AttestationTokens;
use crate::proxies::inventory::ProxyInventory;
use crate::proxies::name_conflicts::NameConflicts;
use crate::storage::replica;
use ingest::PendingFenceState;
use standby_fallback::FailedAttempts;

pub(crate) use ingest::accept_global;

/// First and longest pause between two attempts.
const PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(10));

/// Relation of the zone to its global, for status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KdsClientStatus {
    /// Address of the global that the zone follows now; empty while it follows none.
    pub(crate) connected_to: String,
    /// Since when, in milliseconds since 1970; 0 before the first time.
    pub(crate) connected_at_unix_ms: u64,
    /// Why what the global sends is refused or held; empty when it is not.
    pub(crate) guard: String,
    /// Something is held on the stream that runs now: storing other types does not clear `guard`.
    pub(crate) holds: bool,
    /// Why the last attempt failed; empty while connected.
    pub(crate) error: String,
    /// From when until when the zone's token is good, as the file has it; `None` without one.
    pub(crate) token: Option<Validity>,
    /// Resources of the global that are not taken over: unreadable, or a resource of the zone has their name.
    pub(crate) conflicts: BTreeSet<InvalidResource>,
    /// Why the global does not have all of the zone's resources, by their types.
    pub(crate) refused: BTreeMap<KindName, String>,
    /// Why the last stream to offer them has ended, until there is another.
    pub(crate) unoffered: String,
    /// Since when the global is not followed, for a zone that goes on with what its standby had.
    pub(crate) inherited: Option<Timestamp>,
}

/// End of a connection to a global, or of the attempt at one.
#[derive(Debug)]
struct Parting {
    reason: String,
    /// Another process has the zone's name there.
    is_taken: bool,
}

impl From<String> for Parting {
    fn from(reason: String) -> Self {
        Self {
            reason,
            is_taken: false,
        }
    }
}

impl KdsClientStatus {
    /// The zone follows a global, or goes on following it.
    fn connect(&mut self, address: &str) {
        if self.connected_to.is_empty() {
            let now = clock::now().as_millisecond();
            self.connected_at_unix_ms = now.try_into().unwrap_or_default();
        }
        address.clone_into(&mut self.connected_to);
        self.error.clear();
    }

    /// The global has all of a type, or refuses some.
    fn refuse(&mut self, type_name: &KindName, refusal: Option<String>) {
        match refusal {
            Some(reason) => self.refused.insert(type_name.clone(), reason),
            None => self.refused.remove(type_name),
        };
    }

    /// Problems with what the zone lacks of its global, or has not taken over, and the global of the zone.
    pub(crate) fn problems(&self, zone: &str) -> impl Iterator<Item = Problem> {
        let zone = ResourceKey::of::<kinds::Zone>("", zone);
        let inherited = self.inherited.map(|since| {
            let reason = format!(
                "until a global is followed the zone goes on with what the control plane before this one had at {since:.0}"
            );
            problem(&zone, Severity::Notice, "", reason)
        });
        let is_heard = self.unoffered.is_empty() || self.connected_to.is_empty();
        let unoffered = (!is_heard).then(|| {
            let reason = format!(
                "the global, and other zones, hear nothing new of the proxies here: {}",
                self.unoffered
            );
            problem(&zone, Severity::Degraded, "", reason)
        });
        let conflicts = self.conflicts.iter().map(|refused| {
            let key = refused.key.as_ref();
            Problem {
                kind: refused.type_name.to_string(),
                mesh: key.map(|key| key.mesh.to_string()).unwrap_or_default(),
                name: key.map(|key| key.name.to_string()).unwrap_or_default(),
                reason: format!("not taken over from the global: {}", refused.reason),
                severity: Severity::Degraded.into(),
                ..Problem::default()
            }
        });
        let refused = self.refused.iter().map(|(type_name, reason)| Problem {
            kind: type_name.to_string(),
            reason: format!("the global does not take all that this zone has: {reason}"),
            severity: Severity::Degraded.into(),
            ..Problem::default()
        });
        let zone = inherited.into_iter().chain(unoffered);
        zone.chain(conflicts).chain(refused)
    }
}

/// State that every stream needs. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct KdsClient {
    pub(crate) config: Arc<ZoneConfig>,
    pub(crate) store: Store,
    pub(crate) engine: engine::EngineHandle,
    pub(crate) census: ProxyInventory,
    /// Answers to what the global may ask.
    pub(crate) insight: ProxyQueryHandler,
    /// Tokens that show the global that proxies of a mesh are wanted here.
    pub(crate) vouchers: AttestationTokens,
    /// Proxies that are refused for their names.
    pub(crate) rivals: NameConflicts,
    pub(crate) about: Arc<ServerInfo>,
    /// Identity of this process, which tells the zone from another that has its name by mistake.
    pub(crate) process: Arc<ZoneInstanceId>,
    pub(crate) standing: Arc<watch::Sender<KdsClientStatus>>,
    /// Told when an operator has accepted the global: try again at once.
    pub(crate) again: Arc<Notify>,
    /// Transactions that are being stored; at most one.
    pub(crate) storing: TaskTracker,
    /// Second copies of the zone's own resources, as the global has them.
    pub(crate) second_copies: ReplicationTracker,
    /// Progress with the global beyond what the store says.
    pub(crate) unstored: Arc<PendingFenceState>,
}

impl KdsClient {
    /// Follows a global until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        // Closed only means that `wait` may return; spawning goes on.
        self.storing.close();
        self.follow(stop).await;
        if let Err(error) = self.come_to_rest().await {
            tracing::debug!(%error, "how far the global was followed is not stored: the next start begins earlier");
        }
    }

    /// Returns when the store has all that the last stream has brought.
    async fn come_to_rest(&self) -> Result<(), Error> {
        self.storing.wait().await;
        ingest::settle(&self.store, &self.unstored).await
    }

    async fn follow(&self, stop: CancellationToken) {
        let mut backoff = Backoff::new(PAUSE.0, PAUSE.1);
        let mut silence = FailedAttempts::new();
        for address in turns(&self.config) {
            let parting = tokio::select! {
                () = stop.cancelled() => return,
                parting = self.attempt(address) => parting,
                () = self.again.notified() => {
                    self.not_following(None);
                    backoff.reset();
                    continue;
                }
            };
            let error = parting.reason;
            let news = error != self.standing.borrow().error;
            if news {
                tracing::warn!(global = %address, %error, "not following the global: serving what is stored");
            } else {
                tracing::debug!(global = %address, %error, "still not following the global");
            }
            if self.not_following(Some(error)) {
                backoff.reset();
            }
            silence.note(parting.is_taken);
            tokio::select! {
                () = stop.cancelled() => return,
                () = backoff.wait() => {}
                () = silence.lasts(self.config.globals.len()) => self.inherit().await,
                () = self.again.notified() => backoff.reset(),
            }
        }
    }

    /// Makes one connection; returns why it ended.
    async fn attempt(&self, address: &GlobalAddress) -> Parting {
        let channel = match connect::channel(&self.config, &self.authorities(), address).await {
            Ok(channel) => channel,
            Err(error) => return error.to_string().into(),
        };
        let offering = async {
            // A zone that lost its disk would tell the global that it has nothing, and the global would believe it.
            if !replica::followed(&self.store.view()) {
                self.has_followed().await;
            }
            retry(|| async {
                let reason = zone_to_global::run(self, channel.clone()).await;
                self.set(|standing| standing.unoffered.clone_from(&reason));
                reason
            })
            .await
        };
        let telling = retry(|| status_stream::run(self, channel.clone()));
        let vouching = retry(|| attestation::run(self, channel.clone()));
        let answering = async {
            // Another one's global is told nothing.
            self.has_followed().await;
            retry(|| query_stream::run(self, channel.clone())).await
        };
        tokio::select! {
            parting = global_to_zone::run(self, address, channel.clone()) => parting,
            never = offering => match never {},
            never = telling => match never {},
            never = vouching => match never {},
            never = answering => match never {},
        }
    }

    /// Authorities of the global, as it has said itself; nothing while it has its first one.
    fn authorities(&self) -> TrustBundle {
        let key = ResourceKey::of::<kinds::Config>("", kinds::AUTHORITIES);
        let view = self.store.view();
        let config = view
            .get(&key)
            .and_then(|it| it.decode::<kinds::Config>().ok());
        let read = config.and_then(|config| serde_json::from_str(&config.config).ok());
        read.unwrap_or_default()
    }

    /// Returns when everything is stored that a global sent first.
    pub(crate) async fn has_followed(&self) {
        let mut standing = self.standing.subscribe();
        // Never closed: this upstream has the other end.
        let _ = standing
            .wait_for(|standing| !standing.connected_to.is_empty())
            .await;
    }

    /// Returns when there is something to serve from: that, or what a standby had.
    pub(crate) async fn has_begun(&self) {
        let mut standing = self.standing.subscribe();
        // As above.
        let _ = standing
            .wait_for(|standing| !standing.connected_to.is_empty() || standing.inherited.is_some())
            .await;
    }

    /// Notes that no global is followed, and why; returns whether one was.
    fn not_following(&self, error: Option<String>) -> bool {
        let followed = !self.standing.borrow().connected_to.is_empty();
        self.set(|standing| {
            standing.connected_to.clear();
            standing.unoffered.clear();
            if let Some(error) = error {
                standing.error = error;
            }
        });
        followed
    }

    fn set(&self, change: impl FnOnce(&mut KdsClientStatus)) {
        self.standing.send_if_modified(|standing| {
            let before = standing.clone();
            change(standing);
            metrics::connected(!standing.connected_to.is_empty());
            metrics::guarded(!standing.guard.is_empty());
            *standing != before
        });
    }
}

/// Streams that are not the one that is followed fail and come back on their own (kds §10.2 P11). Never returns.
async fn retry<F: Future<Output = String>>(mut stream: impl FnMut() -> F) -> Infallible {
    let mut backoff = Backoff::new(PAUSE.0, PAUSE.1);
    loop {
        let started = tokio::time::Instant::now();
        let error = stream().await;
        tracing::debug!(%error, "stream to the global ended");
        if started.elapsed() > PAUSE.1 {
            backoff.reset();
        }
        backoff.wait().await;
    }
}

/// The nodes of the global, again and again. Zones spread over them by their names.
fn turns(config: &ZoneConfig) -> impl Iterator<Item = &GlobalAddress> {
    let first = config
        .name
        .bytes()
        .fold(0, |sum, byte| (sum * 31 + usize::from(byte)) % 65_521);
    let nodes = config.globals.len();
    let first = first.checked_rem(nodes).unwrap_or_default();
    config.globals.iter().cycle().skip(first)
}
