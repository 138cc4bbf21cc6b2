//! Admits the proxies of the Kuma zone that this zone has replaced (decision 056).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use tonic::Status;
use torii_api_types::adoption::ZoneTakeover;
use torii_api_types::status::ProblemCode;
use torii_auth::ProxyToken;
use torii_auth::token::issued_at;
use torii_index::ProxyId;
use torii_resource::ResourceKey;
use torii_resource::kinds::GlobalSecret;
use torii_runtime::clock;
use torii_store::View;

use super::ProxyAdmission;
use crate::proxies::authn::TokenRules;

/// Name of the GlobalSecret that spreads a takeover over time. Its data is a JSON object with the
/// seconds that each proxy waits after the secret's creation, by proxy ID.
pub const KUMA_BATCHES_SECRET: &str = "migrated.kuma-batches";

/// When the proxies of the Kuma zone are admitted. Until then, they serve Kuma's configuration.
#[derive(Default)]
pub(super) struct Batches {
    start: Timestamp,
    delays: BTreeMap<String, u32>,
}

impl Batches {
    /// Reads the secret. Without it, no proxy waits.
    pub(super) fn load(view: &View) -> Self {
        let read = || {
            let secret = view.get(&ResourceKey::of::<GlobalSecret>("", KUMA_BATCHES_SECRET))?;
            let data = secret.decode::<GlobalSecret>().ok()?.data?;
            Some(Self {
                start: secret.created.time,
                delays: serde_json::from_slice(&data).ok()?,
            })
        };
        read().unwrap_or_default()
    }

    /// Returns how much longer a proxy waits.
    pub(super) fn wait(&self, id: &ProxyId) -> Duration {
        let delay = self
            .delays
            .get(&id.to_string())
            .copied()
            .unwrap_or_default();
        let elapsed =
            Duration::try_from(clock::now().duration_since(self.start)).unwrap_or_default();
        Duration::from_secs(u64::from(delay)).saturating_sub(elapsed)
    }
}

/// The proxies that have restarted before their batch, and so have nothing to serve while they wait.
/// Clones share the same state.
#[derive(Clone, Default)]
pub(crate) struct RestartedProxies(Arc<Mutex<BTreeSet<ProxyId>>>);

impl RestartedProxies {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<ProxyId>> {
        // The set is consistent after every statement, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProxyAdmission {
    fn takeover(&self) -> Option<ZoneTakeover> {
        let view = self.store.view();
        let stored = view.get(&ZoneTakeover::key(self.zone()))?;
        Some(ZoneTakeover::from_resource(stored))
    }

    /// Reports the rejection of a proxy that has never been admitted, and so has no row in status,
    /// but may serve a configuration from Kuma.
    pub(super) fn report_kuma_rejection(&self, id: &ProxyId, reason: &str) {
        if self.takeover().is_none() || self.view().get(&id.key()).is_none() {
            return;
        }
        let status = self.engine.status().borrow().clone();
        if !status.gateways.contains_key(id) && !status.sidecars.contains(id) {
            let reason = format!("the zone rejects this proxy: {reason}");
            self.rejections
                .record(id, ProblemCode::ProxyRejected, &reason);
        }
    }

    /// Returns the rules for a token. One that the Kuma zone would have accepted keeps Kuma's, and so
    /// do its successors.
    pub(crate) fn token_rules(&self, token: &ProxyToken) -> TokenRules {
        if let ProxyToken::Dataplane(token) = token
            && let Some(takeover) = self.takeover()
            && let Some(original) = token.global_token()
            // Only Kuma has issued tokens without this claim.
            && issued_at(original).unwrap_or_default() <= takeover.since
        {
            TokenRules::Kuma
        } else if self.allow_name_only_tokens {
            TokenRules::NameOnly
        } else {
            TokenRules::Strict
        }
    }

    /// Lets a proxy that starts now connect ahead of its batch.
    pub(crate) fn record_bootstrap(&self, id: &ProxyId) {
        if !Batches::load(&self.store.view()).wait(id).is_zero() {
            self.restarted.lock().insert(id.clone());
        }
    }

    /// Turns a proxy away until the time of its batch.
    pub(super) fn check_batch(&self, id: &ProxyId) -> Result<(), Status> {
        let wait = Batches::load(&self.store.view()).wait(id);
        if wait.is_zero() || self.restarted.lock().contains(id) {
            return Ok(());
        }
        let minutes = wait.as_secs() / 60 + 1;
        Err(Status::unavailable(format!(
            "its batch of the takeover starts within {minutes} min"
        )))
    }
}
