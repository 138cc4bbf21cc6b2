//! Dataplane token for a gateway's pods. It is stored in a Secret and renewed before it expires.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;

use super::observed::ObservedInstance;
use super::template::TemplateMeta;
use super::workload::GatewayWorkload;
use crate::control_plane::ProxyKey;
use crate::proxy::{CA_FILE, TOKEN_FILE};

/// Token lifetime. A token is renewed after half of it.
pub(crate) const TOKEN_TTL: Duration = Duration::from_secs(30 * 24 * 3600);
/// How far the clocks of two replicas may differ before one replaces the tokens of the other.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(60);
/// Deployment annotation that describes the token in the Secret, so the controller does not have
/// to watch Secrets.
pub(super) const TOKEN_ANNOTATION: &str = "torii.io/proxy-token";

/// Claims and expiry of the token in an instance's Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TokenAnnotation {
    /// Mesh of the gateway proxies.
    pub(crate) mesh: String,
    /// Tags of the gateway proxies, as `KEY=VALUE` separated by commas.
    pub(crate) tags: String,
    /// Digest of the zone's CA certificate, which is stored in the same Secret.
    pub(crate) ca_digest: String,
    /// Expiry time of the token.
    pub(crate) expires_at: Timestamp,
    /// The zone's newest signing key before the token was issued, if known.
    pub(crate) key: Option<ProxyKey>,
}

impl TokenAnnotation {
    /// Returns the annotation that the Deployment should have, and whether a new token must be
    /// issued.
    ///
    /// The current token is kept if its claims match, more than half of its lifetime remains, and
    /// its signing key is not being retired.
    pub(super) fn desired(
        mesh: &str,
        tags: &str,
        ca_digest: &str,
        observed: &ObservedInstance,
        now: Timestamp,
    ) -> (Self, bool) {
        let deployment = observed.deployment.as_ref();
        let annotation =
            deployment.and_then(|deployment| deployment.annotations().get(TOKEN_ANNOTATION));
        let current = annotation.and_then(|annotation| Self::parse(annotation));
        let reusable = current.filter(|current| {
            (
                current.mesh.as_str(),
                current.tags.as_str(),
                current.ca_digest.as_str(),
            ) == (mesh, tags, ca_digest)
                && now
                    .saturating_add(TOKEN_TTL / 2)
                    .is_ok_and(|renewal_horizon| renewal_horizon < current.expires_at)
                // A token from a clock that was ahead is not valid yet.
                && current.expires_at.duration_since(now).unsigned_abs() <= TOKEN_TTL + CLOCK_TOLERANCE
                && observed.keys.is_newest(mesh, current.key)
        });
        match reusable {
            Some(current) => (current, false),
            None => {
                let expires_at = now.saturating_add(TOKEN_TTL).unwrap_or(Timestamp::MAX);
                let new = Self {
                    mesh: mesh.to_owned(),
                    tags: tags.to_owned(),
                    ca_digest: ca_digest.to_owned(),
                    // Truncate to whole seconds, as in the annotation.
                    expires_at: Timestamp::from_second(expires_at.as_second())
                        .unwrap_or(expires_at),
                    key: observed.keys.newest(mesh),
                };
                (new, true)
            }
        }
    }

    fn parse(annotation: &str) -> Option<Self> {
        let mut fields = annotation.split(' ');
        Some(Self {
            mesh: fields.next()?.to_owned(),
            tags: fields.next()?.to_owned(),
            ca_digest: fields.next()?.to_owned(),
            expires_at: fields.next()?.parse().ok()?,
            key: fields.next().and_then(ProxyKey::parse),
        })
    }
}

impl fmt::Display for TokenAnnotation {
    /// Formats the annotation value.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            mesh,
            tags,
            ca_digest,
            expires_at,
            key,
        } = self;
        write!(f, "{mesh} {tags} {ca_digest} {expires_at}")?;
        key.map_or(Ok(()), |key| write!(f, " {key}"))
    }
}

/// Returns the name of the token Secret of the workload with this name.
pub(crate) fn secret_name(workload: &str) -> String {
    format!("{workload}-torii-proxy")
}

/// Builds the Secret that the gateway pods mount.
pub(crate) fn build_secret(workload: &GatewayWorkload, token: &str, ca: &str) -> Secret {
    let data = [(TOKEN_FILE, token), (CA_FILE, ca)]
        .map(|(key, text)| (key.to_owned(), ByteString(text.as_bytes().to_vec())));
    Secret {
        metadata: workload.object_meta(secret_name(&workload.name), TemplateMeta::default()),
        data: Some(BTreeMap::from(data)),
        ..Secret::default()
    }
}
