//! Decides which ACME challenges a gateway answers, and what the status says about an order.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_ir::edge::{Challenge, Challenges};
use torii_resource::ResourceKey;
use torii_resource::edge::{ACMECertificate, ACMEStatus};
use torii_resource::gateway_api::NamespacedName;
use torii_resource::gateway_api::status::{ACCEPTED, ApiCondition, ISSUED};
use torii_resource::hostname::{covers, specificity};

use crate::dependencies::ResolverInput;
use crate::gateway::GatewayListeners;
use crate::model::ListenerProtocol;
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

    /// Returns the answer to a certificate's challenges, once it has an account.
    pub(crate) fn challenge(&self, certificate: &CertificateObject) -> Option<Challenge> {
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
        let state = self.acme_state(certificate).cloned().unwrap_or_default();
        let accepted = match (unanswered, &state.thumbprint, &state.error) {
            (Some(why), ..) => why.condition(ACCEPTED),
            (None, None, None) => {
                ApiFailure::pending("the account at the CA is being created").condition(ACCEPTED)
            }
            (None, ..) => ApiCondition::ok(ACCEPTED),
        };
        let issued = match (state.not_after, state.error) {
            (None, None) => {
                ApiFailure::pending("the certificate is being ordered").condition(ISSUED)
            }
            (None, Some(cause)) => ApiCondition::new(ISSUED, false, "OrderFailed", cause),
            (Some(time), None) => ApiCondition::new(
                ISSUED,
                true,
                "Issued",
                format!("the certificate expires at {time}"),
            ),
            (Some(time), Some(cause)) => ApiCondition::new(
                ISSUED,
                false,
                "RenewalFailed",
                format!("the certificate that expires at {time} stays in use: {cause}"),
            ),
        };
        vec![accepted, issued]
    }
}

impl<'a> ObjectReader<'a> {
    /// Returns the certificates that write a Secret, the oldest first.
    fn certificates_for(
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
            .filter(|own| from_global || !own.meta.is_global)
            .collect();
        for certificate in &found {
            self.depend_on("ACMEStatus", &certificate.meta.name);
        }
        found.sort_by_cached_key(|own| own.meta.precedence());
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
        let Some(certificate) = self.certificates_for(secret, from_global).first().copied() else {
            return has_option.then_some(pending);
        };
        Some(
            match self
                .objects
                .acme_state(certificate)
                .and_then(|state| state.error.as_ref())
            {
                Some(cause) => ApiFailure::new(
                    "InvalidCertificateRef",
                    format!(
                        "ACMECertificate {} has not written Secret {secret}: {cause}",
                        certificate.meta.name
                    ),
                ),
                None => pending,
            },
        )
    }
}

/// The challenges that one Gateway answers.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct GatewayChallenges {
    pub(crate) answered: Challenges,
    /// The certificates that its listeners use, each with why it leaves a challenge unanswered.
    pub(crate) certificates: BTreeMap<ResourceKey, Option<ApiFailure>>,
}

impl GatewayChallenges {
    /// A certificate gets the challenge of a name only if the listener that serves the name uses its
    /// Secret. Otherwise any namespace could get a certificate for any hostname of a shared Gateway.
    pub(crate) fn new(gateway: &GatewayListeners, reader: &mut ObjectReader<'_>) -> Self {
        let owned = gateway.owners.iter().flat_map(|owner| {
            owner
                .listeners
                .iter()
                .map(move |listener| (owner, listener))
        });
        let accepted: Vec<_> = owned
            .filter_map(|(owner, listener)| Some((owner, listener, listener.accepted()?)))
            .collect();
        let serving = |name: &str, is_tls: bool| {
            let matching = accepted.iter().filter(|(.., own)| {
                covers(&own.hostname, name)
                    && if is_tls {
                        own.protocol.is_tls()
                    } else {
                        own.protocol == ListenerProtocol::Http
                    }
            });
            matching
                .min_by_key(|(.., own)| specificity(&own.hostname))
                .map(|(.., own)| own.hostname.clone())
        };
        let mut challenges = Self::default();
        for (owner, listener, own) in &accepted {
            let certificates = listener
                .secrets
                .iter()
                .flat_map(|secret| reader.certificates_for(secret, owner.meta.is_global));
            for certificate in certificates.collect::<Vec<_>>() {
                let mut failure = None;
                let names = certificate.spec.iter().flat_map(|spec| &spec.dns_names);
                for name in names.filter(|name| serving(name, true).as_ref() == Some(&own.hostname))
                {
                    if serving(name, false).is_none() {
                        let message = format!(
                            "Gateway {} has no HTTP listener for {name}, which the challenge needs: add one on port 80",
                            gateway.gateway.meta.name
                        );
                        failure = Some(ApiFailure::new("NoHTTPListener", message));
                    } else if let Some(challenge) = reader.objects.challenge(certificate) {
                        let first = challenges
                            .answered
                            .entry(name.as_str().into())
                            .or_insert_with(|| challenge.clone());
                        if first.thumbprint != challenge.thumbprint {
                            let message = format!(
                                "{} also orders {name}, with another account: use one certificate",
                                first.source.resource
                            );
                            failure = Some(ApiFailure::new("Conflicted", message));
                        }
                    }
                }
                let known = challenges
                    .certificates
                    .entry(certificate.meta.key.clone())
                    .or_default();
                *known = known.take().or(failure);
            }
        }
        challenges
    }
}
