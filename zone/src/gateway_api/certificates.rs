//! Finds the listeners whose certificates clients reject, or soon will. Pure: no I/O, clock or
//! randomness.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;

use torii_auth::Validity;
use torii_auth::validity::limiting_intermediate;
use torii_gateway_api::{ResolvedCertificate, ResolvedListener};
use torii_ir::ResourceRef;
use torii_resource::ResourceKey;
use torii_translate::tls::listener_mismatch;

/// The warnings of the listeners that have any, by Gateway or ListenerSet and then by listener name.
pub(super) type ListenerWarnings = BTreeMap<ResourceKey, BTreeMap<Arc<str>, CertificateWarning>>;

/// What is wrong with the certificates of a listener.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct CertificateWarning {
    pub(super) message: String,
    /// Whether one has expired or is not valid yet.
    pub(super) is_outdated: bool,
    /// Whether one is outdated, or none has the listener's hostname.
    pub(super) is_rejected: bool,
}

/// Checks certificates, and parses each only once.
#[derive(Debug, Default)]
pub(super) struct CertificateChecker {
    /// By TLSSecret.
    parsed: BTreeMap<ResourceRef, (Arc<ResolvedCertificate>, Option<Validity>)>,
}

impl CertificateChecker {
    /// Returns the warnings about the certificates of `listeners` at the time `now`.
    pub(super) fn check<'a>(
        &mut self,
        listeners: impl Iterator<Item = &'a ResolvedListener>,
        now: Timestamp,
    ) -> ListenerWarnings {
        let mut previous = std::mem::take(&mut self.parsed);
        let mut warnings = ListenerWarnings::new();
        for listener in listeners {
            let mut found = Vec::from_iter(listener_mismatch(listener));
            let is_mismatch = !found.is_empty();
            let mut is_outdated = false;
            for resolved in &listener.certificates {
                let secret = &resolved.source.resource;
                let (_, validity) = self.parsed.entry(secret.clone()).or_insert_with(|| {
                    let unchanged = previous.remove(secret).filter(|(old, _)| old == resolved);
                    unchanged.unwrap_or_else(|| {
                        let chain = resolved.certificate.chain.as_bytes();
                        (resolved.clone(), Validity::common_to_pem(chain))
                    })
                });
                is_outdated |= validity
                    .is_some_and(|validity| now < validity.from || validity.is_expired(now));
                if let Some(problem) = validity.and_then(|validity| date_problem(validity, now)) {
                    let secret = &resolved.secret;
                    let intermediate = validity
                        .filter(|validity| validity.from <= now)
                        .and_then(|_| limiting_intermediate(resolved.certificate.chain.as_bytes()));
                    let certificate = intermediate.map_or_else(
                        || "certificate".to_owned(),
                        |subject| format!("intermediate CA {subject:?}"),
                    );
                    found.push(format!(
                        "the {certificate} in Secret {secret} {problem}: replace it"
                    ));
                }
            }
            if !found.is_empty() {
                let owner = warnings.entry(listener.source.resource.key()).or_default();
                let warning = CertificateWarning {
                    message: found.join("; "),
                    is_outdated,
                    is_rejected: is_outdated || is_mismatch,
                };
                owner.insert(listener.name.clone(), warning);
            }
        }
        warnings
    }
}

/// Names a time and not a duration, so that the status is not written again as time passes.
fn date_problem(validity: Validity, now: Timestamp) -> Option<String> {
    if now < validity.from {
        Some(format!("is not valid before {:.0}", validity.from))
    } else if validity.is_expired(now) {
        Some(format!("expired at {:.0}", validity.until))
    } else {
        let is_due = validity.expires_soon(now);
        is_due.then(|| format!("expires at {:.0}", validity.until))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use torii_auth::tls::Ca;
    use torii_gateway_api::ListenerProtocol;
    use torii_ir::tls::ServerCertificate;
    use torii_resource::gateway_api::NamespacedName;

    use super::*;

    fn at(days: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + days * 86_400).unwrap()
    }

    /// Returns a listener for `a.test` with a certificate for `host` that is issued on day 0.
    fn listener(host: &str, days: u32) -> ResolvedListener {
        let ca = Ca::generate("test", at(0)).unwrap();
        let lifetime = Duration::from_secs(86_400) * days;
        let issued = ca.issue("a", [host], lifetime, at(0)).unwrap();
        let source = |kind, name: &str| {
            let (mesh, name) = (Arc::default(), name.into());
            ResourceRef { kind, mesh, name }.field("spec")
        };
        let certificate = ResolvedCertificate {
            server_name: None,
            source: source("TLSSecret", "site.shop"),
            secret: NamespacedName::new("shop", "site"),
            certificate: ServerCertificate {
                chain: issued.certificate_pem,
                hosts: vec![host.to_owned()],
                ..ServerCertificate::placeholder("")
            },
        };
        ResolvedListener {
            source: source("Gateway", "edge.shop"),
            name: "https".into(),
            port: 443,
            protocol: ListenerProtocol::Https,
            hostname: "a.test".into(),
            certificates: vec![Arc::new(certificate)],
            client_validation: None,
            tls_options: None,
            ordered_hostnames: Vec::new(),
            policies: Arc::default(),
            routes: imbl::OrdMap::new(),
        }
    }

    #[test]
    fn warning_follows_time_and_renewal() {
        let mut checker = CertificateChecker::default();
        let mut warning = |listener: &ResolvedListener, day| {
            let mut warnings = checker.check([listener].into_iter(), at(day));
            let edge = warnings.remove(&ResourceKey::new("Gateway", "", "edge.shop"));
            edge.map(|edge| edge["https"].message.clone())
        };
        let short = listener("a.test", 30);
        assert_eq!(warning(&short, 1), None);
        for (day, expected) in [
            (-5, "shop/site is not valid before"),
            (28, "shop/site expires at"),
            (31, "shop/site expired at"),
        ] {
            assert!(warning(&short, day).unwrap().contains(expected), "{day}");
        }
        assert_eq!(warning(&listener("a.test", 90), 31), None);
        let mismatch = warning(&listener("b.test", 90), 31).unwrap();
        assert!(mismatch.contains("no certificate matches a.test"));
    }
}
