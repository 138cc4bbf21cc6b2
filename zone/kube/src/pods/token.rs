//! Identity of an injected pod's proxy: a token for this pod alone, in a Secret that goes with it.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::observed::SlimPod;
use crate::api::MANAGER;
use crate::control_plane::{ProxyKey, ProxyKeys};
use crate::injection::{SECRET_ANNOTATION, SECRET_PREFIX};
use crate::proxy::{CA, TOKEN};

/// Validity of a token; a new one is made after half of that.
pub(super) const LIFE: Duration = Duration::from_secs(30 * 24 * 3600);

/// A token that a pod has got since we have started.
#[derive(Clone, Copy, Debug)]
pub(super) struct IssuedPodToken {
    pub(super) made: Timestamp,
    /// The zone's newest key before it was asked for, if one was known.
    pub(super) key: Option<ProxyKey>,
}

impl SlimPod {
    /// The Secret that it waits for.
    pub(super) fn secret(&self) -> Option<&str> {
        let name = self.metadata.annotations.get(SECRET_ANNOTATION)?;
        // Whoever may create pods must not have other Secrets overwritten.
        name.starts_with(SECRET_PREFIX).then_some(name.as_str())
    }

    /// Whether it needs a token now. `given`: its last one. One of an older key than the newest of its mesh is replaced.
    ///
    /// A pod with an address has had one when it was created: before that nothing of it runs. What came after that nobody has
    /// to read from Secrets: a pod that is old enough gets a new one.
    pub(super) fn needs_token(
        &self,
        given: Option<IssuedPodToken>,
        now: Timestamp,
        (keys, mesh): (&ProxyKeys, &str),
    ) -> bool {
        if self.secret().is_none() || self.is_leaving() || self.has_ended() {
            return false;
        }
        let created = self.metadata.creation_timestamp.as_deref();
        let created: Option<Timestamp> = created.and_then(|time| time.parse().ok());
        let has_begun = !self.status.pod_ip.is_empty();
        // An older one was for another pod of its name, as those of StatefulSets have: nobody may have seen that one go.
        let given = given.filter(|given| created.is_none_or(|created| given.made >= created));
        let (since, is_good) = match (given, created.filter(|_| has_begun)) {
            (Some(given), _) => (given.made, keys.still_sign_with(mesh, given.key)),
            (None, Some(created)) => (created, keys.have_signed_since(mesh, created)),
            (None, None) => return true,
        };
        !is_good || now.duration_since(since).unsigned_abs() > LIFE / 2
    }

    /// The Secret, owned by the pod.
    pub(super) fn identity(&self, token: &str, ca: &str) -> Value {
        let meta = &self.metadata;
        json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {
                "name": self.secret(),
                "namespace": meta.namespace,
                "labels": { "app.kubernetes.io/managed-by": MANAGER },
                "ownerReferences": [{ "apiVersion": "v1", "kind": "Pod", "name": meta.name, "uid": meta.uid }],
            },
            "data": { TOKEN: BASE64.encode(token), CA: BASE64.encode(ca) },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_gets_a_token_before_it_runs_and_another_in_time() {
        let pod = |secret: &str, ip: &str| -> SlimPod {
            let meta = json!({ "name": "a", "creationTimestamp": "2026-12-01T00:00:00Z", "annotations": { SECRET_ANNOTATION: secret } });
            serde_json::from_value(json!({ "metadata": meta, "status": { "podIP": ip } })).unwrap()
        };
        let at = |day: u8| format!("2026-12-{day:02}T12:00:00Z").parse().unwrap();
        let needs = |pod: &SlimPod, made: Option<Timestamp>, now| {
            let given = made.map(|made| IssuedPodToken { made, key: None });
            pod.needs_token(given, now, (&ProxyKeys::default(), "shop"))
        };
        let new = pod("torii-proxy-7f", "");
        assert!(needs(&new, None, at(1)));
        assert!(!needs(&new, Some(at(1)), at(1)));
        let before = "2026-11-30T12:00:00Z".parse().unwrap();
        assert!(needs(&new, Some(before), at(1)), "that was another pod");
        let running = pod("torii-proxy-7f", "10.1.0.7");
        assert!(!needs(&running, None, at(2)));
        assert!(needs(&running, None, at(17)));
        assert!(!needs(&running, Some(at(17)), at(20)));
        assert!(!needs(&pod("admin-password", ""), None, at(1)));
        // The zone signs with another key since the fifth.
        let name = "dataplane-token-signing-key-shop-1000001";
        let keys =
            ProxyKeys::among(&[json!({ "mesh": "shop", "name": name, "creationTime": at(5) })]);
        let given = |key| Some(IssuedPodToken { made: at(5), key });
        let needs = |given| running.needs_token(given, at(6), (&keys, "shop"));
        assert!(needs(None));
        assert!(
            needs(given(None)),
            "it was asked for before the key was told"
        );
        assert!(!needs(given(keys.newest("shop"))));
    }
}
