//! Succession of the cluster's authority (CA) by another one, as the replicated state and this node have it.
//!
//! Steps and what each takes are in `authorities`.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};

use torii_api::admin::expiry;
pub use torii_api_types::ca::CaRotationPhase;
use torii_auth::TrustBundle;
use torii_auth::tls::{CertificateInfo, ReloadableTrustStore, certificates_from_pem};
use torii_resource::ResourceKey;
use torii_resource::kinds::{AUTHORITIES, Config};
use torii_store::View;

/// Succession of authorities, as the replicated state says it. Zones read the authorities out of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CaRotation {
    pub(crate) step: CaRotationPhase,
    #[serde(flatten)]
    pub(crate) authorities: TrustBundle,
}

/// Authorities that this node has taken over from the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AppliedTrustBundle {
    pub(crate) succession: CaRotation,
    pub(crate) digest: String,
    /// Name of the authority that issues.
    pub(crate) issuer: String,
}

/// Authorities that this node trusts, and what it knows of the succession. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct CurrentTrust {
    pub(crate) trusted: ReloadableTrustStore,
    pub(crate) taken: watch::Sender<Option<Arc<AppliedTrustBundle>>>,
    /// The node has another certificate.
    pub(crate) renewed: Arc<Notify>,
}

impl CurrentTrust {
    /// Of a node that trusts these.
    pub(crate) fn new(trusted: ReloadableTrustStore) -> Self {
        Self {
            trusted,
            taken: watch::Sender::new(None),
            renewed: Arc::default(),
        }
    }

    /// Returns the authorities that were taken over; changes with them.
    pub(crate) fn taken(&self) -> watch::Receiver<Option<Arc<AppliedTrustBundle>>> {
        self.taken.subscribe()
    }

    /// The node has another certificate.
    pub(crate) fn renewed(&self) {
        self.renewed.notify_one();
    }
}

impl CaRotation {
    pub(crate) fn taken(self) -> AppliedTrustBundle {
        let issuer = self.authorities.trusted.first().map(|pem| name(pem));
        AppliedTrustBundle {
            digest: self.authorities.digest(),
            issuer: issuer.unwrap_or_default(),
            succession: self,
        }
    }
}

/// Common name of the first certificate of a PEM text.
fn name(pem: &str) -> String {
    let certificates = certificates_from_pem(pem.as_bytes()).unwrap_or_default();
    let info = certificates
        .first()
        .and_then(|one| CertificateInfo::read(one).ok());
    info.map(|info| info.common_name).unwrap_or_default()
}

/// Returns the key under which the state has the succession.
pub(crate) fn key() -> ResourceKey {
    ResourceKey::of::<Config>("", AUTHORITIES)
}

/// The succession in a state; none: the cluster has the authority that it began with.
pub(crate) fn of(view: &View) -> Option<CaRotation> {
    let config = view.get(&key())?.decode::<Config>().ok()?;
    serde_json::from_str(&config.config).ok()
}

/// Returns what an operator should know while a succession is under way.
pub(crate) fn warning(view: &View) -> Option<String> {
    let step = of(view)?.step;
    (step != CaRotationPhase::Done).then(|| {
        "the cluster's CA is being succeeded by another one: `torii global authority` says who is waited for, and with --rotate it \
         goes on"
            .to_owned()
    })
}

/// Puts into the metrics when an authority (PEM) ends.
pub(crate) fn measure(authority: &str) {
    let end = expiry::of_authority("the cluster", authority);
    expiry::measure(&end.into_iter().collect::<Vec<_>>());
}
