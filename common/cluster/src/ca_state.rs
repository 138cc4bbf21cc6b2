//! State of the cluster CA rotation, both replicated and as applied on this node.
//!
//! [`ca_rotation`](crate::ca_rotation) implements the phases.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};

use torii_api::admin::expiry;
pub use torii_api_types::ca::CaRotationPhase;
use torii_auth::TrustBundle;
use torii_auth::tls::{CertificateInfo, ReloadableTrustStore, certificates_from_pem};
use torii_resource::ResourceKey;
use torii_resource::kinds::{Config, GlobalSecret, TRUST_BUNDLE_CONFIG};
use torii_store::View;

use crate::ClusterKind;

/// Name of the GlobalSecret that holds the key of the cluster CA, which signs the certificates of
/// new nodes.
pub const CA_KEY: &str = "cluster-ca-key";

/// Metadata key of the private key (PEM) of a zone's first CA, which also signs the certificates of its nodes.
/// The key of a later CA is in [`CA_KEY`].
pub const ZONE_CA_KEY: &str = "cluster/ca-key";

/// The replicated state of a CA rotation. Zones read the trust bundle from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaRotation {
    /// The current phase.
    #[serde(rename = "step")]
    pub phase: CaRotationPhase,
    /// The CAs to trust in this phase.
    #[serde(flatten)]
    pub trust_bundle: TrustBundle,
}

/// The rotation state that this node has applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedTrustBundle {
    /// The replicated state.
    pub rotation: CaRotation,
    /// Digest of the trust bundle.
    pub digest: String,
    /// Name of the issuing CA.
    pub issuer: String,
}

/// The CAs that this node trusts, and the rotation state that it has applied. Cheap to clone.
#[derive(Clone, Debug)]
pub struct CurrentTrust {
    /// Verifies the other nodes.
    pub trust_store: ReloadableTrustStore,
    /// `None` until the first rotation.
    pub applied: watch::Sender<Option<Arc<AppliedTrustBundle>>>,
    /// Notified when the node's certificate is replaced.
    pub renewed: Arc<Notify>,
}

impl CurrentTrust {
    /// Starts with `trust_store` and no applied rotation.
    pub fn new(trust_store: ReloadableTrustStore) -> Self {
        Self {
            trust_store,
            applied: watch::Sender::new(None),
            renewed: Arc::default(),
        }
    }

    /// Subscribes to the applied rotation state.
    pub fn subscribe(&self) -> watch::Receiver<Option<Arc<AppliedTrustBundle>>> {
        self.applied.subscribe()
    }

    /// Signals that the node's certificate was replaced.
    pub fn notify_renewed(&self) {
        self.renewed.notify_one();
    }
}

impl CaRotation {
    /// Adds the digest and the name of the issuing CA.
    pub fn into_applied(self) -> AppliedTrustBundle {
        let issuer = self
            .trust_bundle
            .trusted
            .first()
            .map(|pem| common_name(pem));
        AppliedTrustBundle {
            digest: self.trust_bundle.digest(),
            issuer: issuer.unwrap_or_default(),
            rotation: self,
        }
    }
}

/// Returns the common name of the first certificate in `pem`.
fn common_name(pem: &str) -> String {
    let certificates = certificates_from_pem(pem.as_bytes()).unwrap_or_default();
    let info = certificates
        .first()
        .and_then(|certificate| CertificateInfo::parse(certificate).ok());
    info.map(|info| info.common_name).unwrap_or_default()
}

/// Returns the key of the resource that stores the rotation state.
pub fn rotation_key(kind: ClusterKind) -> ResourceKey {
    match kind {
        // Zones receive this Config.
        ClusterKind::Global => ResourceKey::of::<Config>("", TRUST_BUNDLE_CONFIG),
        // Only the zone has it, and it is in the zone's backup file.
        ClusterKind::Zone => ResourceKey::of::<GlobalSecret>("", "zone-ca-rotation"),
    }
}

/// Returns the rotation state in `view`, or `None` if the CA has never been rotated.
pub fn load(view: &View, kind: ClusterKind) -> Option<CaRotation> {
    let key = rotation_key(kind);
    let json = match kind {
        ClusterKind::Global => view.get(&key)?.decode::<Config>().ok()?.config,
        ClusterKind::Zone => secret_text(view, &key.name)?,
    };
    serde_json::from_str(&json).ok()
}

/// Returns the content of the GlobalSecret `name`, if it is text.
pub fn secret_text(view: &View, name: &str) -> Option<String> {
    let secret = view.get(&ResourceKey::of::<GlobalSecret>("", name))?;
    String::from_utf8(secret.decode::<GlobalSecret>().ok()?.data?).ok()
}

/// Returns the CA certificates (PEM) that clients must trust. `initial` is that of the first CA.
pub fn trust_bundle_pem(view: &View, kind: ClusterKind, initial: &str) -> String {
    match load(view, kind) {
        Some(rotation) => rotation.trust_bundle.bundle(),
        None => initial.to_owned(),
    }
}

/// Returns the certificate (PEM) of the CA that issues certificates. `initial` is that of the first CA.
pub fn issuing_ca_pem(view: &View, kind: ClusterKind, initial: &str) -> String {
    let first =
        load(view, kind).and_then(|rotation| rotation.trust_bundle.trusted.into_iter().next());
    first.unwrap_or_else(|| initial.to_owned())
}

/// Returns a status warning while a rotation is in progress.
pub fn rotation_warning(view: &View, kind: ClusterKind) -> Option<String> {
    let phase = load(view, kind)?.phase;
    (phase != CaRotationPhase::Complete).then(|| {
        format!("a cluster CA rotation is in progress. Run `torii {kind} ca` to see what it is waiting for, and add --rotate to continue it")
    })
}

/// Exports the expiry time of a CA certificate (PEM) as a metric.
pub fn record_ca_expiry(ca_pem: &str) {
    let credential = expiry::control_plane_ca("the cluster", ca_pem);
    expiry::record_metrics(&credential.into_iter().collect::<Vec<_>>());
}
