//! Computes CA rotation phase transitions and finds the nodes, clients and users that block them.
//! Pure: no I/O, clock or randomness.

use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;

use torii_api::resources::system_change::{copy, remove};
use torii_api::tokens::token_records::TokenRecord;
use torii_api_types::status::{ReportedZone, ZoneKind};
use torii_auth::tls::{Ca, TlsError, certificates_from_pem, fingerprint};
use torii_auth::{TokenKind, TrustBundle};
use torii_proto::kuma::system::v1alpha1 as system;
use torii_resource::kinds::{Config, GlobalSecret};
use torii_resource::{Resource, ResourceKey};
use torii_store::{Change, Proposal, View};

use crate::ClusterKind;
use crate::ca_state::{
    self, AppliedTrustBundle, CA_KEY, CaRotation, CaRotationPhase, ZONE_CA_KEY, rotation_key,
};

/// Name of the GlobalSecret that holds the key of the next CA.
const NEXT_CA_KEY: &str = "cluster-ca-key-next";
/// Metadata key prefix, followed by a node name. The value is the applied bundle digest and the
/// issuer of the node's certificate.
const NODE_PREFIX: &str = "authorities/node/";
/// Metadata key prefix, followed by a user token ID. The value is the digest of the bundle that the
/// user's context trusts.
const USER_PREFIX: &str = "authorities/user/";
/// Metadata key prefix, followed by the name of a client or user. The value is the digest of the bundle that
/// an operator installed by hand.
const ASSUMED_PREFIX: &str = "authorities/informed/";

/// A zone of a global control plane, or a proxy of a zone.
#[derive(Clone, Debug)]
pub struct CaClient {
    /// The name of the zone, or the ID of the proxy.
    pub name: String,
    /// The digest of the trust bundle that it has saved. Empty if it has none.
    pub trust_bundle_digest: String,
    /// Whether it can get a bundle.
    pub state: CaClientState,
}

/// Whether a client can get a new trust bundle from its control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaClientState {
    /// It gets the bundle at once.
    Connected,
    /// It gets the bundle when it reconnects.
    Disconnected,
    /// It is one of Kuma's programs, which only read their CA file.
    Kuma,
}

impl From<ReportedZone> for CaClient {
    fn from(zone: ReportedZone) -> Self {
        Self {
            state: match (zone.kind, zone.connected) {
                (ZoneKind::Kuma, _) => CaClientState::Kuma,
                (_, Some(true)) => CaClientState::Connected,
                _ => CaClientState::Disconnected,
            },
            name: zone.name,
            trust_bundle_digest: zone.trust_bundle_digest,
        }
    }
}

/// Returns the keys of the global CA's resources. They belong to this cluster's nodes, so a restore
/// must not replace them.
pub fn ca_resource_keys() -> Vec<ResourceKey> {
    let rotation = rotation_key(ClusterKind::Global);
    vec![secret_key(CA_KEY), secret_key(NEXT_CA_KEY), rotation]
}

fn secret_key(name: &str) -> ResourceKey {
    ResourceKey::of::<GlobalSecret>("", name)
}

/// Returns the metadata entry that records a node's applied bundle and the issuer of its
/// certificate.
pub(super) fn node_ack(node: &str, applied: &AppliedTrustBundle, issuer: &str) -> (String, Bytes) {
    let value = format!("{} {issuer}", applied.digest);
    (format!("{NODE_PREFIX}{node}"), value.into())
}

/// Returns the metadata entry that records the bundle trusted by the context that holds a user
/// token.
pub(super) fn user_ack(token: &str, digest: &str) -> (String, Bytes) {
    (format!("{USER_PREFIX}{token}"), digest.to_owned().into())
}

/// Returns the metadata entries for clients and users whose CA file the operator has updated by hand.
///
/// # Errors
/// Returns the first name that matches neither a client nor a token.
pub(super) fn assume_trusted(
    digest: &str,
    names: &[String],
    clients: &[CaClient],
    tokens: &[TokenRecord],
) -> Result<BTreeMap<String, Option<Bytes>>, String> {
    let is_known = |name: &String| {
        clients.iter().any(|client| client.name == *name)
            || tokens.iter().any(|token| token.name == *name)
    };
    if let Some(unknown) = names.iter().find(|name| !is_known(name)) {
        return Err(unknown.clone());
    }
    let metadata = names.iter().map(|name| {
        let value = Bytes::from(digest.to_owned());
        (format!("{ASSUMED_PREFIX}{name}"), Some(value))
    });
    Ok(metadata.collect())
}

/// Returns the members that are not ready for the next phase.
pub(super) fn pending_nodes<'a>(
    view: &View,
    applied: &AppliedTrustBundle,
    members: impl Iterator<Item = &'a str>,
) -> Vec<String> {
    let is_ready = |node: &str| {
        let entry = view
            .metadata_value(&format!("{NODE_PREFIX}{node}"))
            .and_then(|entry| std::str::from_utf8(entry).ok());
        let recorded = entry.and_then(|entry| entry.split_once(' '));
        recorded.is_some_and(|(digest, issuer)| {
            digest == applied.digest
                && (applied.rotation.phase != CaRotationPhase::Reissue || issuer == applied.issuer)
        })
    };
    let pending = members.filter(|node| !is_ready(node));
    pending.map(str::to_owned).collect()
}

/// Describes each client and user that does not trust the new CA yet and would lose access once nodes
/// present its certificates.
pub(super) fn pending_clients(
    view: &View,
    kind: ClusterKind,
    digest: &str,
    clients: &[CaClient],
    tokens: &[TokenRecord],
) -> Vec<String> {
    let manual_fix = |name: &str| {
        format!(
            "write the output of `torii {kind} ca --bundle` to its CA file, then confirm with --assume-trusted {name}"
        )
    };
    let is_assumed_trusted = |name: &str| {
        let entry = view.metadata_value(&format!("{ASSUMED_PREFIX}{name}"));
        entry.is_some_and(|entry| **entry == *digest.as_bytes())
    };
    let noun = match kind {
        ClusterKind::Global => "zone",
        ClusterKind::Zone => "proxy",
    };
    let mut pending = Vec::new();
    for CaClient {
        name,
        trust_bundle_digest,
        state,
    } in clients
    {
        if trust_bundle_digest == digest || is_assumed_trusted(name) {
            continue;
        }
        pending.push(match state {
            CaClientState::Kuma => format!(
                "{noun} {name} runs Kuma and cannot update its trust bundle automatically: {}",
                manual_fix(name)
            ),
            CaClientState::Connected => format!(
                "{noun} {name} has not acknowledged the new CA. Check its log, or {}",
                manual_fix(name)
            ),
            CaClientState::Disconnected => format!(
                "{noun} {name} is not connected and will receive the new CA when it reconnects. If it is decommissioned, delete it"
            ),
        });
    }
    let user = TokenKind::User.to_string();
    let tokens = tokens.iter().filter(|token| {
        let entry = view.metadata_value(&format!("{USER_PREFIX}{}", token.id));
        token.kind == user
            && !token.revoked
            && entry.is_none_or(|entry| **entry != *digest.as_bytes())
            && !is_assumed_trusted(&token.name)
    }).map(|token| {
        format!(
            "user {} has not run `torii` with token {} (expires {:.0}) since the rotation started. If the token is used by another client, {}",
            token.name,
            token.id,
            token.expires,
            manual_fix(&token.name)
        )
    });
    pending.extend(tokens);
    pending
}

/// Starts the `Trust` phase, which adds the new CA to the bundle after the current CA (PEM).
pub(super) fn start_trust_phase(
    view: &View,
    kind: ClusterKind,
    current: &str,
    new: &Ca,
) -> Proposal {
    let retired = ca_state::load(view, kind).map(|previous| previous.trust_bundle.retired);
    let rotation = CaRotation {
        phase: CaRotationPhase::Trust,
        trust_bundle: TrustBundle {
            trusted: vec![current.to_owned(), new.certificate_pem().to_owned()],
            retired: retired.unwrap_or_default(),
        },
    };
    let key = put_secret(view, NEXT_CA_KEY, new.key_pem().into_bytes());
    Proposal {
        changes: [put_rotation(view, kind, &rotation), key]
            .into_iter()
            .flatten()
            .collect(),
        ..Proposal::default()
    }
}

/// Starts the `Reissue` phase, in which the new CA's key replaces the old one. Returns `None` if
/// the new key is missing.
pub(super) fn start_reissue_phase(
    view: &View,
    kind: ClusterKind,
    mut rotation: CaRotation,
) -> Option<Proposal> {
    rotation.phase = CaRotationPhase::Reissue;
    rotation.trust_bundle.trusted.reverse();
    let next = view.get(&secret_key(NEXT_CA_KEY))?;
    let data = next.decode::<GlobalSecret>().ok()?.data?;
    let key = put_secret(view, CA_KEY, data);
    let changes = [put_rotation(view, kind, &rotation), key, Some(remove(next))];
    Some(Proposal {
        changes: changes.into_iter().flatten().collect(),
        metadata: [(ZONE_CA_KEY.to_owned(), None)].into(),
        ..Proposal::default()
    })
}

/// Completes the rotation: retires the old CA and deletes the acknowledgments.
///
/// # Errors
/// Fails if a certificate cannot be parsed.
pub(super) fn complete_rotation(
    view: &View,
    kind: ClusterKind,
    mut rotation: CaRotation,
) -> Result<Proposal, TlsError> {
    rotation.phase = CaRotationPhase::Complete;
    let current = rotation.trust_bundle.trusted.len().min(1);
    let old = rotation.trust_bundle.trusted.split_off(current);
    for pem in old {
        let certificates = certificates_from_pem(pem.as_bytes())?;
        let fingerprints = certificates.iter().map(fingerprint);
        rotation.trust_bundle.retired.extend(fingerprints);
    }
    let metadata = view.metadata().map(|(name, _)| name);
    let recorded = metadata.filter(|name| {
        [NODE_PREFIX, USER_PREFIX, ASSUMED_PREFIX]
            .iter()
            .any(|prefix| name.starts_with(prefix))
    });
    let metadata: BTreeMap<_, _> = recorded.map(|name| (name.to_owned(), None)).collect();
    Ok(Proposal {
        changes: put_rotation(view, kind, &rotation).into_iter().collect(),
        metadata,
        ..Proposal::default()
    })
}

/// Returns a unique name for the next CA, so that the issuer of a certificate identifies its CA.
pub(super) fn next_ca_name(now: Timestamp) -> String {
    format!("{} {}", crate::init::CA_NAME, now.as_millisecond())
}

fn put_rotation(view: &View, kind: ClusterKind, rotation: &CaRotation) -> Option<Change> {
    // Serialization cannot fail because the value contains only strings.
    let config = serde_json::to_string(rotation).unwrap_or_default();
    let key = rotation_key(kind);
    if kind == ClusterKind::Zone {
        return put_secret(view, &key.name, config.into_bytes());
    }
    let resource = Resource::new::<Config>("", &key.name, &system::Config { config });
    copy(resource, view.get(&key).map(|stored| &**stored))
}

pub(super) fn put_secret(view: &View, name: &str, data: Vec<u8>) -> Option<Change> {
    let spec = system::Secret { data: Some(data) };
    let resource = Resource::new::<GlobalSecret>("", name, &spec);
    copy(
        resource,
        view.get(&secret_key(name)).map(|stored| &**stored),
    )
}

#[cfg(test)]
mod tests;
