//! Finds the ACMECertificates of a listener, and decides what the status says about an order.

use std::sync::Arc;

use torii_ir::edge::Challenge;
use torii_resource::edge::{ACMECertificate, ACMEStatus};
use torii_resource::gateway_api::status::{ACCEPTED, ApiCondition};
use torii_resource::gateway_api::{NamespacedName, SourceMeta};
use torii_resource::hostname::covers;

use crate::dependencies::ResolverInput;
use crate::model::ResolvedCertificate;
use crate::objects::{ApiObject, ApiObjects};
use crate::reference::{ApiFailure, ObjectReader};

/// An ACMECertificate, or why it is invalid.
pub(crate) type CertificateObject = ApiObject<Result<ACMECertificate, String>>;

impl ApiObjects {
    /// Returns the state of the orders for the current version of a certificate.
    fn acme_state(&self, certificate: &CertificateObject) -> Option<&ACMEStatus> {
        let state = &self
            .acme_statuses
            .written_with(&certificate.meta.name, &certificate.meta)?
            .spec;
        (state.request_id == certificate.spec.as_ref().ok()?.request_id()).then_some(state)
    }

    /// Returns the answer to a certificate's HTTP-01 challenges, once it has an account.
    pub(crate) fn challenge(&self, certificate: &CertificateObject) -> Option<Challenge> {
        if certificate.spec.as_ref().ok()?.dns01.is_some() {
            return None;
        }
        let thumbprint = self.acme_state(certificate)?.thumbprint.as_deref()?;
        // It becomes part of a format string.
        let is_valid = thumbprint
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        is_valid.then(|| Challenge {
            source: certificate.field("spec.dnsNames"),
            thumbprint: thumbprint.into(),
        })
    }

    /// Returns the conditions of a certificate. `unanswered` says why a gateway does not answer one of its
    /// challenges.
    pub(crate) fn acme_conditions(
        &self,
        certificate: &CertificateObject,
        unanswered: Option<&ApiFailure>,
    ) -> Vec<ApiCondition> {
        if let Err(cause) = &certificate.spec {
            return vec![ApiFailure::new("Invalid", cause).condition(ACCEPTED)];
        }
        if let Some(cause) = self.budgets.policy_rejection(&certificate.meta.key) {
            return vec![ApiFailure::over_budget(&cause).condition(ACCEPTED)];
        }
        if certificate
            .spec
            .as_ref()
            .is_ok_and(|spec| spec.dns_names.is_empty())
        {
            // The certificate of each route has its own status.
            return vec![ApiCondition::ok(ACCEPTED)];
        }
        let state = self.acme_state(certificate).cloned().unwrap_or_default();
        let accepted = match (unanswered, &state.thumbprint, &state.error) {
            (Some(why), ..) => why.condition(ACCEPTED),
            (None, None, None) => {
                ApiFailure::pending("the account at the CA is being created").condition(ACCEPTED)
            }
            (None, ..) => ApiCondition::ok(ACCEPTED),
        };
        vec![accepted, state.condition()]
    }
}

impl<'a> ObjectReader<'a> {
    /// Returns the certificates that write a Secret, the oldest first.
    pub(super) fn certificates_for(
        &mut self,
        secret: &NamespacedName,
        from_global: bool,
    ) -> Vec<&'a Arc<CertificateObject>> {
        self.inputs.insert(ResolverInput::Orders(secret.clone()));
        let objects = self.objects;
        let all = objects
            .certificates_by_secret
            .get(secret)
            .filter_map(|key| objects.certificates.get(key));
        let mut found: Vec<_> = all
            .filter(|certificate| from_global || !certificate.meta.is_global)
            .collect();
        for certificate in &found {
            self.depend_on("ACMEStatus", &certificate.meta.name);
        }
        found.sort_by_cached_key(|certificate| certificate.meta.precedence());
        found
    }

    /// Returns why a Secret that is being ordered does not exist yet. Returns `None` if nothing orders it.
    pub(crate) fn order_state(
        &mut self,
        secret: &NamespacedName,
        from_global: bool,
        has_option: bool,
    ) -> Option<ApiFailure> {
        let pending = ApiFailure::pending(format!(
            "the certificate for Secret {secret} is being ordered"
        ));
        let certificates = self.certificates_for(secret, from_global);
        if certificates.is_empty() {
            return has_option.then_some(pending);
        }
        let Some(writer) = certificates.iter().find(|found| writes_secret_name(found)) else {
            return Some(ApiFailure::pending(
                "no hostname of a route has a certificate yet: add a route, or see `torii get acmecertificates`",
            ));
        };
        if self
            .objects
            .acme_state(writer)
            .is_none_or(|state| state.error.is_none())
        {
            return Some(pending);
        }
        let name = &writer.meta.name;
        let message =
            format!("ACMECertificate {name} has not written Secret {secret}: see its status");
        Some(ApiFailure::new("InvalidCertificateRef", message).caused_by("ACMECertificate", name))
    }

    /// Returns what `routeHostnames` has ordered for the listener of `owner` that has the wildcard
    /// `hostname` and refers to `secret`.
    pub(crate) fn route_certificates(
        &mut self,
        owner: &SourceMeta,
        secret: &NamespacedName,
        hostname: &str,
    ) -> RouteCertificates {
        let mut found = RouteCertificates::default();
        for order in self.certificates_for(secret, owner.is_global) {
            found.expects_secret |= writes_secret_name(order);
            let Ok(spec) = &order.spec else {
                continue;
            };
            found.allowed.extend_from_slice(&spec.route_hostnames);
            let Some(server_name) = spec.route_hostname().filter(|name| covers(hostname, name))
            else {
                continue;
            };
            let key = &order.meta.key;
            self.inputs.insert(ResolverInput::Policy(key.clone()));
            if self.objects.budgets.policy_rejection(key).is_some() {
                continue;
            }
            let name = NamespacedName::new(&secret.namespace, &spec.written_secret());
            self.depend_on("TLSSecret", &name);
            let Some(stored) = self.objects.secrets.written_with(&name, &order.meta) else {
                continue;
            };
            let parsed = &stored.spec.server;
            if let (Ok(certificate), _) | (_, Some(certificate)) =
                (&parsed.current, &parsed.previous)
            {
                found.issued.push(Arc::new(ResolvedCertificate {
                    server_name: Some(server_name.into()),
                    ..ResolvedCertificate::clone(certificate)
                }));
            }
        }
        found
    }
}

/// The certificates for the hostnames of one listener's routes.
#[derive(Debug, Default)]
pub(crate) struct RouteCertificates {
    /// The entries of `routeHostnames`.
    pub(crate) allowed: Vec<String>,
    pub(crate) issued: Vec<Arc<ResolvedCertificate>>,
    /// Whether the Secret that the listener refers to is ordered too.
    pub(crate) expects_secret: bool,
}

fn writes_secret_name(certificate: &CertificateObject) -> bool {
    certificate
        .spec
        .as_ref()
        .is_ok_and(|spec| !spec.for_routes && !spec.dns_names.is_empty())
}
