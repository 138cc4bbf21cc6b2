//! Identity of a gateway's pods: a token for their service, in a Secret that is renewed in time.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::deployment::managed;
use super::desired::ObservedInstance;
use super::spec::GatewayInstance;
use crate::control_plane::ProxyKey;
use crate::proxy::{CA, TOKEN};

/// Validity of a token; a new one is made after half of that.
pub(crate) const LIFE: Duration = Duration::from_secs(30 * 24 * 3600);
/// The annotation of the Deployment that says what the Secret has: so that nobody has to read it.
pub(super) const MARK: &str = "torii.io/proxy-token";

/// Claims and expiry of the token that an instance's Secret has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TokenAnnotation {
    /// Mesh of the proxies.
    pub(crate) mesh: String,
    /// Their `kuma.io/service`.
    pub(crate) service: String,
    /// Digest of the zone's CA certificate, which is beside the token.
    pub(crate) authority: String,
    /// Expiry of the token.
    pub(crate) until: Timestamp,
    /// The zone's newest key before the token was asked for, if one was known.
    pub(crate) key: Option<ProxyKey>,
}

impl TokenAnnotation {
    /// The one that is there if it is good for a while, and of a key that the zone will not delete soon; else a new one. And whether it is new.
    pub(super) fn wanted(
        (mesh, service, authority): (&str, &str, &str),
        live: &ObservedInstance,
        now: Timestamp,
    ) -> (Self, bool) {
        let deployment = live.deployment.as_ref();
        let mark = deployment.and_then(|live| live.metadata.annotations.get(MARK));
        let known = mark.and_then(|mark| Self::read(mark));
        let good = known.filter(|known| {
            (
                known.mesh.as_str(),
                known.service.as_str(),
                known.authority.as_str(),
            ) == (mesh, service, authority)
                && now
                    .saturating_add(LIFE / 2)
                    .is_ok_and(|soon| soon < known.until)
                && live.keys.still_sign_with(mesh, known.key)
        });
        match good {
            Some(known) => (known, false),
            None => {
                let until = now.saturating_add(LIFE).unwrap_or(Timestamp::MAX);
                let new = Self {
                    mesh: mesh.to_owned(),
                    service: service.to_owned(),
                    authority: authority.to_owned(),
                    // As it is written: without fractions.
                    until: Timestamp::from_second(until.as_second()).unwrap_or(until),
                    key: live.keys.newest(mesh),
                };
                (new, true)
            }
        }
    }

    fn read(mark: &str) -> Option<Self> {
        let mut words = mark.split(' ');
        Some(Self {
            mesh: words.next()?.to_owned(),
            service: words.next()?.to_owned(),
            authority: words.next()?.to_owned(),
            until: words.next()?.parse().ok()?,
            key: words.next().and_then(ProxyKey::read),
        })
    }
}

impl fmt::Display for TokenAnnotation {
    /// Writes the value of the annotation.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            mesh,
            service,
            authority,
            until,
            key,
        } = self;
        write!(f, "{mesh} {service} {authority} {until}")?;
        key.map_or(Ok(()), |key| write!(f, " {key}"))
    }
}

/// The name of an instance's Secret.
pub(super) fn secret_name(instance: &GatewayInstance) -> String {
    format!("{}-torii-proxy", instance.name())
}

/// The Secret that the pods have in a volume.
pub(crate) fn secret(instance: &GatewayInstance, token: &str, ca: &str) -> Secret {
    let data = [(TOKEN, token), (CA, ca)]
        .map(|(key, text)| (key.to_owned(), ByteString(text.as_bytes().to_vec())));
    Secret {
        metadata: ObjectMeta {
            name: Some(secret_name(instance)),
            namespace: Some(instance.namespace().to_owned()),
            labels: Some(managed()),
            owner_references: Some(vec![instance.owner()]),
            ..ObjectMeta::default()
        },
        data: Some(BTreeMap::from(data)),
        ..Secret::default()
    }
}
