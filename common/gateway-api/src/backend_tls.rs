//! Resolves BackendTLSPolicies, and selects the one that applies to a port of a Service.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::gateway_api::status::{ACCEPTED, ApiCondition, ParentStatus};
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta};
use torii_resource::hostname;

use crate::model::ResolvedBackendTls;
use crate::multimap::MultiMap;
use crate::objects::ApiObject;
use crate::reference::{ApiFailure, ObjectReader, resolved_refs};

/// A BackendTLSPolicy, valid or not.
#[derive(Clone, Debug)]
pub(crate) struct CheckedTlsPolicy {
    pub(crate) meta: SourceMeta,
    /// Services and the [`backend_name`] of Hosts, each with the port if the policy applies to only one.
    pub(crate) targets: Vec<(NamespacedName, Option<String>)>,

    /// The other targets, each with its index. It cannot apply to them, so connections to them fail.
    unsupported: Vec<(usize, api::PolicyTarget)>,
    /// Its status while no Gateway uses it. For a global policy, only all zones together can tell.
    pub(crate) unused: Option<ParentStatus>,
    /// Connections to the targets fail while this is an error.
    pub(crate) tls: Result<Arc<ResolvedBackendTls>, ApiFailure>,
    unresolved: Vec<ApiFailure>,
}

impl CheckedTlsPolicy {
    pub(crate) fn new(
        policy: &ApiObject<api::BackendTLSPolicy>,
        reader: &mut ObjectReader<'_>,
    ) -> Self {
        let spec = &policy.spec.validation;
        let namespace = &policy.meta.name.namespace;
        let (ca, unresolved) = reader.ca_bundle(
            &policy.meta,
            &spec.ca_certificate_refs,
            "spec.validation.caCertificateRefs",
            "InvalidKind",
        );
        let tls = validate(spec).and_then(|(dns_names, uris)| {
            if let Some(cause) = policy.unknown.in_object() {
                let message = format!("{cause}; requests to the targets fail");
                return Err(ApiFailure::new("Invalid", message));
            }
            if ca.is_none() && !spec.ca_certificate_refs.is_empty() {
                let message = "there is no valid CA certificate, so requests to the targets fail";
                return Err(ApiFailure::new("NoValidCACertificate", message));
            }
            Ok(Arc::new(ResolvedBackendTls {
                source: policy.field("spec.validation"),
                hostname: spec.hostname.to_ascii_lowercase(),
                ca,
                skips_verification: skips_verification(spec),
                dns_names,
                uris,
                options: (!policy.spec.options.is_empty()).then(|| policy.field("spec.options")),
            }))
        });
        let mut targets = Vec::new();

        let mut unsupported = Vec::new();
        for (index, target) in policy.spec.target_refs.iter().enumerate() {
            if target.is_service() {
                let service = NamespacedName::new(namespace, &target.name);
                targets.push((service, target.section_name.clone()));
            } else if let Some((name, port)) = target.host() {
                let host = backend_name(namespace, api::HOST_KIND, &name);
                targets.push((host, port.map(|port| port.to_string())));
            } else {
                unsupported.push((index, target.clone()));
            }
        }
        Self {
            meta: policy.meta.clone(),
            targets,
            unsupported,
            unused: if policy.meta.is_global {
                None
            } else {
                policy.spec.unused_host()
            },
            tls,
            unresolved,
        }
    }

    /// Returns the names of its Services, and the [`backend_name`] of each other target.
    fn backends(&self) -> impl Iterator<Item = NamespacedName> {
        let services = self.targets.iter().map(|(service, _)| service.clone());
        let namespace = &self.meta.name.namespace;
        let others = self.unsupported.iter();
        services
            .chain(others.map(|(_, target)| backend_name(namespace, &target.kind, &target.name)))
    }

    /// Returns an entry of the status for the first target that is no Service or Host.
    pub(crate) fn unsupported_ancestor(&self) -> Option<ParentStatus> {
        let (index, target) = self.unsupported.first()?;
        let message = format!(
            "spec.targetRefs[{index}].kind: {}; requests to {} {} fail",
            api::PolicyTarget::UNSUPPORTED,
            target.kind,
            target.name
        );
        Some(target.status(ApiFailure::new("Invalid", message).condition(ACCEPTED)))
    }
}

/// Returns the name by which the policies of a namespace are found for a backend that is no Service. No
/// Service has such a name.
pub(crate) fn backend_name(namespace: &str, kind: &str, name: &str) -> NamespacedName {
    NamespacedName::new(namespace, &format!("{kind}:{}", name.to_ascii_lowercase()))
}

/// Gateway API lets an implementation add values with its own prefix to `wellKnownCACertificates`.
fn skips_verification(spec: &api::BackendValidation) -> bool {
    spec.ca_certificate_refs.is_empty()
        && spec.well_known_ca_certificates.as_deref() == Some("torii.io/insecure-skip-verify")
}

/// Returns the DNS names and the URIs that a certificate may have.
fn validate(spec: &api::BackendValidation) -> Result<(Vec<String>, Vec<String>), ApiFailure> {
    let invalid = |message: &str| {
        Err(ApiFailure::new(
            "Invalid",
            format!("spec.validation.{message}"),
        ))
    };
    let Some(sni) = hostname::normalize(&spec.hostname).filter(|name| !name.starts_with('*'))
    else {
        return invalid("hostname: must be a DNS name");
    };
    if skips_verification(spec) {
        if !spec.subject_alt_names.is_empty() {
            return invalid(
                "subjectAltNames: cannot be checked without a CA: remove them, or set caCertificateRefs",
            );
        }
        return Ok(Default::default());
    }
    if spec.ca_certificate_refs.is_empty()
        && spec.well_known_ca_certificates.as_deref() != Some("System")
    {
        return invalid(
            "wellKnownCACertificates: must be System or torii.io/insecure-skip-verify unless caCertificateRefs is set",
        );
    }
    let mut dns_names = Vec::new();
    let mut uris = Vec::new();
    for (index, name) in spec.subject_alt_names.iter().enumerate() {
        match (name.r#type.as_str(), &name.hostname, &name.uri) {
            ("Hostname", Some(name), _) if !name.is_empty() => dns_names.push(name.clone()),
            ("URI", _, Some(uri)) if !uri.is_empty() => uris.push(uri.clone()),
            _ => {
                return invalid(&format!(
                    "subjectAltNames[{index}]: must be a Hostname or a URI"
                ));
            }
        }
    }
    if spec.subject_alt_names.is_empty() {
        dns_names.push(sni);
    }
    Ok((dns_names, uris))
}

/// All BackendTLSPolicies.
#[derive(Clone, Debug, Default)]
pub(crate) struct TlsPolicyTable {
    by_key: BTreeMap<ResourceKey, CheckedTlsPolicy>,
    by_service: MultiMap<NamespacedName, ResourceKey>,
}

impl TlsPolicyTable {
    /// Adds, replaces or removes a policy. Returns the backends that either version targets.
    pub(crate) fn put(
        &mut self,
        key: &ResourceKey,
        new: Option<CheckedTlsPolicy>,
    ) -> Vec<NamespacedName> {
        let mut services = Vec::new();
        if let Some(old) = self.by_key.remove(key) {
            for service in old.backends() {
                self.by_service.remove(service.clone(), key.clone());
                services.push(service);
            }
        }
        for service in new.iter().flat_map(CheckedTlsPolicy::backends) {
            self.by_service.insert(service.clone(), key.clone());
            services.push(service);
        }
        self.by_key.extend(new.map(|new| (key.clone(), new)));
        services
    }

    pub(crate) fn get(&self, key: &ResourceKey) -> Option<&CheckedTlsPolicy> {
        self.by_key.get(key)
    }

    pub(crate) fn of_service<'a>(
        &'a self,
        service: &NamespacedName,
    ) -> impl Iterator<Item = &'a CheckedTlsPolicy> + use<'a> {
        let keys = self.by_service.get(service);
        keys.filter_map(|key| self.by_key.get(key))
    }

    fn oldest(&self, service: &NamespacedName, port: Option<&str>) -> Option<&CheckedTlsPolicy> {
        let policies = self.of_service(service).filter(|policy| {
            policy
                .targets
                .iter()
                .any(|(name, section)| name == service && section.as_deref() == port)
        });
        policies.min_by_key(|policy| policy.meta.precedence())
    }

    /// Returns the policy of a port. One that names the port wins over one for the whole Service.
    pub(crate) fn of_port(
        &self,
        service: &NamespacedName,
        port: &str,
    ) -> Option<&CheckedTlsPolicy> {
        self.oldest(service, Some(port))
            .or_else(|| self.oldest(service, None))
    }

    /// Returns the conditions of a policy. `has_port` tells whether a Service has a named port.
    pub(crate) fn conditions(
        &self,
        policy: &CheckedTlsPolicy,
        has_port: impl Fn(&NamespacedName, &str) -> bool,
    ) -> Vec<ApiCondition> {
        let failure = policy.targets.iter().find_map(|(service, port)| {
            if let Some(port) = port.as_deref().filter(|port| !has_port(service, port)) {
                let message = format!("Service {service} has no port named {port}");
                return Some(ApiFailure::new("TargetNotFound", message));
            }
            let winner = &self.oldest(service, port.as_deref())?.meta;
            let message = format!(
                "the older BackendTLSPolicy {} applies to {service}",
                winner.name
            );
            (winner.key != policy.meta.key).then(|| ApiFailure::new("Conflicted", message))
        });
        let failure = policy.tls.as_ref().err().or(failure.as_ref());
        vec![
            failure.map_or_else(|| ApiCondition::ok(ACCEPTED), |why| why.condition(ACCEPTED)),
            resolved_refs(&policy.unresolved),
        ]
    }
}
