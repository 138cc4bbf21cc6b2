//! Finds the listeners whose certificates clients reject, or soon will. Pure: no I/O, clock or
//! randomness.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use imbl::OrdMap;
use jiff::Timestamp;

use torii_api_types::gateway_api::changed_entries;
use torii_auth::Validity;
use torii_auth::validity::limiting_intermediate;
use torii_gateway_api::{ResolvedListener, ResolvedListeners};
use torii_resource::ResourceKey;
use torii_translate::tls::listener_mismatch;

use super::tracker::ResolvedGateways;

/// The warnings of the listeners that have any, by Gateway or ListenerSet and then by listener name.
pub(super) type ListenerWarnings = OrdMap<ResourceKey, BTreeMap<Arc<str>, CertificateWarning>>;

/// What is wrong with the certificates of a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CertificateWarning {
    pub(super) message: String,
    /// Whether one has expired or is not valid yet.
    pub(super) is_outdated: bool,
    /// Whether one is outdated, or none has the listener's hostname.
    pub(super) is_rejected: bool,
}

/// A listener, and the validity of each of its certificates.
#[derive(Debug)]
struct DatedListener {
    listener: Arc<ResolvedListener>,
    validities: Vec<Option<Validity>>,
}

/// The key of a Gateway or ListenerSet, and the name of a listener.
type ListenerKey = (ResourceKey, Arc<str>);

fn key_of(listener: &ResolvedListener) -> ListenerKey {
    (listener.source.resource.key(), Arc::clone(&listener.name))
}

/// Checks the listeners that have changed, and all of them when the time passes a date of a certificate.
#[derive(Debug, Default)]
pub(super) struct CertificateChecker {
    gateways: ResolvedGateways,
    listeners: BTreeMap<ListenerKey, DatedListener>,
    warnings: ListenerWarnings,
    /// The times for which `warnings` is right.
    period: Range<Timestamp>,
}

impl CertificateChecker {
    /// Returns the warnings about the certificates of `gateways` at the time `now`.
    pub(super) fn check(
        &mut self,
        gateways: &ResolvedGateways,
        now: Timestamp,
    ) -> ListenerWarnings {
        let previous = std::mem::replace(&mut self.gateways, gateways.clone());
        let none = ResolvedListeners::default();
        let mut removed = Vec::new();
        let mut added = Vec::new();
        for (name, current) in changed_entries(&previous, gateways) {
            let before = previous
                .get(name)
                .map_or(&none, |gateway| &gateway.listeners);
            let after = current.map_or(&none, |gateway| &gateway.listeners);
            for change in after.changes_since(before) {
                removed.extend(change.before.cloned());
                added.extend(change.after.cloned());
            }
        }
        self.update(&removed, &added, now)
    }

    /// A changed listener is in both `removed` and `added`.
    fn update(
        &mut self,
        removed: &[Arc<ResolvedListener>],
        added: &[Arc<ResolvedListener>],
        now: Timestamp,
    ) -> ListenerWarnings {
        let mut dirty = Vec::new();
        let mut parsed: BTreeMap<&str, Option<Validity>> = BTreeMap::new();
        for listener in removed {
            let key = key_of(listener);
            if let Some(old) = self.listeners.remove(&key) {
                let chains = listener
                    .certificates
                    .iter()
                    .map(|resolved| resolved.certificate.chain.as_str());
                parsed.extend(chains.zip(old.validities));
            }
            dirty.push(key);
        }
        for listener in added {
            let mut validities = Vec::with_capacity(listener.certificates.len());
            for resolved in &listener.certificates {
                let chain = resolved.certificate.chain.as_str();
                validities.push(
                    *parsed
                        .entry(chain)
                        .or_insert_with(|| Validity::common_to_pem(chain.as_bytes())),
                );
            }
            dirty.push(key_of(listener));
            self.listeners.insert(
                key_of(listener),
                DatedListener {
                    listener: Arc::clone(listener),
                    validities,
                },
            );
        }
        if !self.period.contains(&now) {
            self.period = Timestamp::MIN..Timestamp::MAX;
            dirty.extend(self.listeners.keys().cloned());
        }
        for key in dirty {
            self.check_listener(key, now);
        }
        self.warnings.clone()
    }

    fn check_listener(&mut self, key: ListenerKey, now: Timestamp) {
        let mut of_owner = self.warnings.remove(&key.0).unwrap_or_default();
        of_owner.remove(&key.1);
        if let Some(dated) = self.listeners.get(&key) {
            for validity in dated.validities.iter().flatten() {
                for date in [validity.from, validity.warning_start(), validity.until] {
                    if date <= now {
                        self.period.start = self.period.start.max(date);
                    } else {
                        self.period.end = self.period.end.min(date);
                    }
                }
            }
            if let Some(warning) = dated.warning(now) {
                of_owner.insert(key.1, warning);
            }
        }
        if !of_owner.is_empty() {
            self.warnings.insert(key.0, of_owner);
        }
    }
}

impl DatedListener {
    fn warning(&self, now: Timestamp) -> Option<CertificateWarning> {
        let mut found: Vec<_> = listener_mismatch(&self.listener).into_iter().collect();
        let is_mismatch = !found.is_empty();
        let mut is_outdated = false;
        for (resolved, validity) in self.listener.certificates.iter().zip(&self.validities) {
            is_outdated |=
                validity.is_some_and(|validity| now < validity.from || validity.is_expired(now));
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
        (!found.is_empty()).then(|| CertificateWarning {
            message: found.join("; "),
            is_outdated,
            is_rejected: is_outdated || is_mismatch,
        })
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
    use torii_gateway_api::{ListenerProtocol, ResolvedCertificate};
    use torii_ir::ResourceRef;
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
            let mesh = Arc::default();
            let name = name.into();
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
            routes: OrdMap::new(),
        }
    }

    #[test]
    fn warning_follows_time_and_renewal() {
        let mut checker = CertificateChecker::default();
        let mut known = Vec::new();
        let mut warning = |listener: &ResolvedListener, day| {
            let before = std::mem::replace(&mut known, vec![Arc::new(listener.clone())]);
            let mut warnings = if before == known {
                checker.update(&[], &[], at(day))
            } else {
                checker.update(&before, &known, at(day))
            };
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
