//! Per-pod dataplane token for an injected sidecar, stored in a Secret that the pod owns.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::core::ObjectMeta;
use kube::{Resource as _, ResourceExt as _};

use super::observed::SlimPod;
use crate::cluster::{FIELD_MANAGER, MANAGED_BY_LABEL};
use crate::control_plane::{ProxyKey, ProxyKeys};
use crate::injection::{SECRET_ANNOTATION, SECRET_PREFIX, TOKEN_GATE};
use crate::proxy::{CA_FILE, TOKEN_FILE};

/// Token lifetime. A token is renewed after half of it.
pub(super) const TOKEN_TTL: Duration = Duration::from_secs(30 * 24 * 3600);

/// A token that this process has issued to a pod.
#[derive(Clone, Copy, Debug)]
pub(super) struct IssuedPodToken {
    pub(super) issued_at: Timestamp,
    /// The zone's newest signing key before the token was issued, if known.
    pub(super) key: Option<ProxyKey>,
}

impl SlimPod {
    /// Returns the name of the token Secret that the pod mounts.
    pub(super) fn token_secret_name(&self) -> Option<&str> {
        let name = self.annotations().get(SECRET_ANNOTATION)?;
        // Permission to create pods must not allow overwriting other Secrets.
        name.starts_with(SECRET_PREFIX).then_some(name.as_str())
    }

    /// Returns `true` if the pod cannot be scheduled until it has a token.
    pub(super) fn is_gated(&self) -> bool {
        self.spec
            .scheduling_gates
            .iter()
            .any(|gate| gate.name == TOKEN_GATE)
    }

    /// Returns `true` if the pod needs a new token. `issued` is its last token. A token signed with
    /// an older key than the mesh's newest is replaced.
    ///
    /// A pod with an IP address received a token at creation, because it cannot start without the
    /// Secret. If `issued` is unknown, the pod's age is used as the token's age, so Secrets never
    /// have to be read.
    pub(super) fn needs_token(
        &self,
        issued: Option<IssuedPodToken>,
        now: Timestamp,
        keys: &ProxyKeys,
        mesh: &str,
    ) -> bool {
        if self.token_secret_name().is_none() || self.is_terminating() || self.has_terminated() {
            return false;
        }
        // k8s-openapi uses an older version of jiff. Kubernetes stores whole seconds.
        let created = self
            .creation_timestamp()
            .and_then(|time| Timestamp::from_second(time.0.as_second()).ok());
        let has_started = !self.status.pod_ip.is_empty();
        // A token older than the pod was for an earlier pod with the same name, as in a
        // StatefulSet. That pod's deletion may have been missed.
        let issued =
            issued.filter(|issued| created.is_none_or(|created| issued.issued_at >= created));
        let (since, is_current) = match (issued, created) {
            // Timestamps cannot tell those pods apart within a second, or if clocks differ.
            (Some(issued), _) if !self.is_gated() => {
                (issued.issued_at, keys.is_newest(mesh, issued.key))
            }
            (_, Some(created)) if has_started => (created, keys.is_unchanged_since(mesh, created)),
            _ => return true,
        };
        !is_current || now.duration_since(since).unsigned_abs() > TOKEN_TTL / 2
    }

    /// Builds the token Secret, owned by the pod.
    pub(super) fn token_secret(&self, token: &str, ca: &str) -> Secret {
        let data = [(TOKEN_FILE, token), (CA_FILE, ca)];
        Secret {
            metadata: ObjectMeta {
                name: self.token_secret_name().map(str::to_owned),
                namespace: self.namespace(),
                labels: Some([(MANAGED_BY_LABEL.to_owned(), FIELD_MANAGER.to_owned())].into()),
                owner_references: self.owner_ref(&()).map(|owner| vec![owner]),
                ..ObjectMeta::default()
            },
            data: Some(
                data.map(|(key, text)| (key.to_owned(), ByteString(text.into())))
                    .into(),
            ),
            ..Secret::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pod_gets_token_before_start_and_at_half_life() {
        let pod = |secret: &str, ip: &str| -> SlimPod {
            let meta = json!({ "name": "a", "creationTimestamp": "2026-12-01T00:00:00Z", "annotations": { SECRET_ANNOTATION: secret } });
            serde_json::from_value(json!({ "metadata": meta, "status": { "podIP": ip } })).unwrap()
        };
        let at = |day: u8| format!("2026-12-{day:02}T12:00:00Z").parse().unwrap();
        let needs = |pod: &SlimPod, issued_at: Option<Timestamp>, now| {
            let issued = issued_at.map(|issued_at| IssuedPodToken {
                issued_at,
                key: None,
            });
            pod.needs_token(issued, now, &ProxyKeys::default(), "shop")
        };
        let new = pod("torii-proxy-7f", "");
        assert!(needs(&new, None, at(1)));
        assert!(!needs(&new, Some(at(1)), at(1)));
        let mut gated = new.clone();
        gated.spec.scheduling_gates =
            serde_json::from_value(json!([{ "name": TOKEN_GATE }])).unwrap();
        assert!(needs(&gated, Some(at(1)), at(1)));
        let before = "2026-11-30T12:00:00Z".parse().unwrap();
        assert!(
            needs(&new, Some(before), at(1)),
            "the token was for an earlier pod"
        );
        let running = pod("torii-proxy-7f", "10.1.0.7");
        assert!(!needs(&running, None, at(2)));
        assert!(needs(&running, None, at(17)));
        assert!(!needs(&running, Some(at(17)), at(20)));
        assert!(!needs(&pod("admin-password", ""), None, at(1)));
        // The signing key was rotated on December 5.
        let name = "dataplane-token-signing-key-shop-1000001";
        let keys = ProxyKeys::from_secrets(&[
            json!({ "mesh": "shop", "name": name, "creationTime": at(5) }),
        ]);
        let issued = |key| {
            Some(IssuedPodToken {
                issued_at: at(5),
                key,
            })
        };
        let needs = |issued| running.needs_token(issued, at(6), &keys, "shop");
        assert!(needs(None));
        assert!(
            needs(issued(None)),
            "the token was issued before the new key was observed"
        );
        assert!(!needs(issued(keys.newest("shop"))));
    }
}
